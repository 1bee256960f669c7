//! Routes each request to its account's partition (the account's *home*), using this node's copy of the placement
//! table.
//!
//! That copy may be outdated, and an account is paused while it moves. In both cases the owner rejects the request
//! without any effect, and the request is routed again, up to a timeout.

use std::sync::Arc;

use futures_util::future::BoxFuture;
use queue_core::{Placement, QueueError};
use tokio::time::timeout;
use tracing::debug;
use types::{FreeTexts, PartitionId, TenantId};

use crate::handle::audit::AuditRecord;
use crate::handle::broker::Broker;
use crate::handle::call::{self, stop_before};
use crate::handle::route::{
    CATCH_UP_TIMEOUT, FORWARD_TIMEOUT, Retries, changes_rights, read_reply, reply_from_forward_error,
};
use crate::partition::{PartitionHandle, Status};
use crate::protocol::{Answer, BrokerError, Reply, Request, encode_request};

/// A response, and the partition that returned it.
type RoutedAnswer<A> = Result<(A, Arc<PartitionHandle>), BrokerError>;

impl Broker {
    /// Returns the placement table as this node has applied it.
    pub fn placement(&self) -> Arc<Placement> {
        self.resources().directory.placement()
    }

    /// Waits until [`Broker::placement`] differs from `seen`.
    pub async fn placement_changed(&self, seen: &Arc<Placement>) {
        self.resources().directory.placement_changed(seen).await;
    }

    /// Returns whether the deployment has several partitions.
    pub fn is_partitioned(&self) -> bool {
        self.resources().directory.is_partitioned()
    }

    /// Returns the partition that an account lives in.
    pub fn home(&self, account: TenantId) -> PartitionId {
        self.resources().directory.home(account)
    }

    /// Fails with [`BrokerError::NotHeld`] unless this node has the account's policies and topics, which are needed to
    /// authorize calls. Never fails with a single partition.
    pub fn require_held(&self, account: TenantId) -> Result<(), BrokerError> {
        if self.is_partitioned() {
            self.current_home(account).map(drop)
        } else {
            Ok(())
        }
    }

    /// Returns an account's partition, if this node's copy of the partition is certain to contain the account.
    pub(in crate::handle) fn current_home(
        &self,
        account: TenantId,
    ) -> Result<Arc<PartitionHandle>, BrokerError> {
        let home = self.held_home(account)?;

        // A move updates the placement table and the new partition in different logs, and a follower may apply the two
        // in either order.
        let may_lack_it = home.id() != PartitionId::FIRST
            && !home.leads()
            && self.resources().directory.has_switched(account);
        if may_lack_it {
            Err(BrokerError::NotHeld(home.id()))
        } else {
            Ok(home)
        }
    }

    /// Returns an account's partition. Fails with `NotHeld` unless the partition runs in this process and is usable.
    pub(in crate::handle) fn held_home(
        &self,
        account: TenantId,
    ) -> Result<Arc<PartitionHandle>, BrokerError> {
        if !self.is_partitioned() {
            return Ok(self.first_partition());
        }

        let id = self.home(account);
        let home = self.table().driver(id).map(|driver| driver.handle().clone());
        home.filter(|home| home.is_usable())
            .ok_or(BrokerError::NotHeld(id))
    }

    fn first_partition(&self) -> Arc<PartitionHandle> {
        self.table().first.handle().clone()
    }

    /// Returns whether this handle's partition is the account's home. During a move, another partition also has a copy
    /// of the account.
    pub(in crate::handle) fn is_home_of(&self, account: TenantId) -> bool {
        self.home(account) == self.partition_id()
    }

    /// Sends a request to the leader of the account's partition, and returns the typed response.
    ///
    /// This also reserves memory for the request, encrypts its contents, and writes the audit log.
    pub(in crate::handle) async fn send_request<A: Answer>(
        &self,
        mut request: Request,
    ) -> Result<A, BrokerError> {
        stop_before(&request).await;
        let _permit = self.route().reserve(&request)?;
        let _pending = self.resources().drain.begin_request()?;

        // The audit record compares plain texts, so it precedes the encryption.
        let mut trace = match AuditRecord::begin(self, &request) {
            Some(begun) => Some(begun.await),
            None => None,
        };
        call::attach_position(&mut request);

        if self.resources().keyring.encrypts()
            && (request.free_bytes() > 0 || request.has_plain_texts())
            && let Err(error) = self.encrypt(&mut request).await
        {
            if let Some(trace) = &mut trace {
                trace.discard();
            }
            return Err(error);
        }

        let is_write = matches!(request, Request::Write(_));
        let reply = if self.is_alone() {
            self.route().send_to_local_owner(request).await
        } else {
            self.send_to_home_boxed(request).await.map(|(reply, _)| reply)
        };

        let answer = reply.and_then(|mut reply| match self.decrypt_texts(&mut reply) {
            // A write has already taken effect, so return its response even if the texts stay encrypted.
            Err(error) if !is_write => Err(error),
            Ok(()) | Err(_) => Ok(A::from_reply(reply)?),
        });

        if let Some(mut trace) = trace {
            trace.end(answer.as_ref().err());
        }
        answer
    }

    /// Sends a read or a [`Request::LocalRead`] to an account's partition. Returns the response and that partition.
    pub(in crate::handle) async fn send_routed<A: Answer>(&self, request: Request) -> RoutedAnswer<A> {
        let is_local_read = matches!(request, Request::LocalRead(_));
        let _pending = (!is_local_read)
            .then(|| self.resources().drain.begin_request())
            .transpose()?;

        let (mut reply, home) = self.send_to_home_boxed(request).await?;
        self.decrypt_texts(&mut reply)?;
        Ok((A::from_reply(reply)?, home))
    }

    /// Boxes [`Self::send_to_home`], so that its timers do not enlarge the request futures on a single node, and other
    /// crates do not compile the future again.
    fn send_to_home_boxed(&self, request: Request) -> BoxFuture<'_, RoutedAnswer<Reply>> {
        Box::pin(self.send_to_home(request))
    }

    /// Routes a request to its account's partition, and retries while the account moves.
    async fn send_to_home(&self, request: Request) -> RoutedAnswer<Reply> {
        let mut tries = None;
        loop {
            let account = request.account();
            if let Some(account) = account
                && self.is_partitioned()
                && request.creates()
            {
                Box::pin(self.place_new(account)).await?;
            }

            let home = match account {
                Some(account) => self.held_home(account)?,
                None if matches!(request, Request::Write(_)) => self.first_partition(),
                None => self.driver().handle().clone(),
            };

            let route = self.route_in(&home);
            let is_local_read = matches!(request, Request::LocalRead(_));
            if is_local_read && tries.is_some() {
                Box::pin(route.settle()).await;
            }
            let reply = if is_local_read {
                route.send_to_local_owner(request.clone()).await
            } else {
                route.send_to_leader(&request).await
            };

            let account = match (reply.map_err(|error| home.explain(error))?, account) {
                (Reply::Refused(QueueError::Elsewhere), Some(account)) => account,
                (mut reply, Some(_)) => {
                    call::note(&request, &reply);
                    route.await_keys_of(&mut reply).await;
                    return Ok((reply, home));
                }
                (reply, None) => return Ok((reply, home)),
            };

            let tries = tries.get_or_insert_with(Retries::begin);
            self.follow_move(account, home.id(), tries).await?;
        }
    }

    /// Waits before a retry, after partition `tried` reported that it does not serve the account. Fails once the
    /// retries have timed out.
    pub(in crate::handle) fn follow_move<'a>(
        &'a self,
        account: TenantId,
        tried: PartitionId,
        tries: &'a mut Retries,
    ) -> BoxFuture<'a, Result<(), BrokerError>> {
        Box::pin(async move {
            let pause = tries.next_pause().ok_or(BrokerError::Moving)?;

            let first = self.route_in(self.table().first.handle());
            if self.home(account) == tried && timeout(CATCH_UP_TIMEOUT, first.catch_up()).await != Ok(Ok(()))
            {
                debug!("this node has not caught up with the placement table");
            }

            let seen = self.placement();
            if seen.home(account) == tried {
                drop(timeout(pause, self.placement_changed(&seen)).await);
            }

            if self.home(account) != tried {
                // The new home partition will serve the account shortly, so retry soon.
                tries.reset_delay();
            }
            Ok(())
        })
    }

    /// Sends a request to a partition's leader, whether or not this node holds the partition.
    pub(in crate::handle) async fn send_to_partition(
        &self,
        id: PartitionId,
        request: Request,
    ) -> Result<Reply, BrokerError> {
        let mut tries = Retries::begin();
        loop {
            let held = self.table().driver(id).map(|driver| driver.handle().clone());
            if let Some(held) =
                held.filter(|held| id == PartitionId::FIRST || held.status() != Status::Recovering)
            {
                let reply = self.route_in(&held).send_to_leader(&request).await;
                if !held.is_released() || reply.is_ok() || reply == Err(BrokerError::Unknown) {
                    return reply.map_err(|error| held.explain(error));
                }
            }

            self.resources().drain.require_open()?;
            let connected = self.table().connected.get().ok_or(BrokerError::NotHeld(id))?;
            let forwarder = connected.forwarder(id);
            let answer = forwarder
                .forward(encode_request(&request).into(), FORWARD_TIMEOUT, None)
                .await;

            let reply = read_reply(answer).unwrap_or_else(reply_from_forward_error);
            if !matches!(reply, Reply::NotLeader { .. }) {
                if changes_rights(&request) {
                    forwarder.spread().await;
                }
                return Ok(reply);
            }

            let paused = tries.pause(self.first()).await;
            paused.map_err(|_| BrokerError::Unavailable(id))?;
        }
    }
}
