//! Changes that involve several partitions: updating the placement table (the map from accounts to partitions),
//! changing the accounts that a partition hosts, and changing an account whose queues and settings live in different
//! partitions.

use std::time::Duration;

use futures_util::future::BoxFuture;
use queue_core::{
    Command, HostChange, Mark, Operations, OperatorChange, PlacementChange, QueueError, Quotas,
};
use tokio::time::timeout;
use tracing::warn;
use types::{PartitionId, TenantId};

use crate::handle::broker::Broker;
use crate::handle::call::stop_before;
use crate::handle::route::Retries;
use crate::protocol::{Answer, BrokerError, ReadRequest, Reply, Request, Write};

/// Timeout for this node to apply a change that it has requested in the first partition.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(5);

impl Broker {
    /// Returns the operators' settings in this handle's partition, as far as this node has applied the log.
    pub fn operations(&self) -> Operations {
        self.own().operations()
    }

    /// Changes the placement table. Returns the number that the change yields (the epoch of an account move, or a
    /// partition number), or 0 if the change yields none. Afterwards, [`Broker::placement`] includes the change.
    pub async fn place(&self, change: PlacementChange) -> Result<u64, BrokerError> {
        let command = Command::Place(Box::new(change));
        let reply = self.write_in(PartitionId::FIRST, command).await?;

        // Catch up even if the change was rejected, because a rejection can mean that this node's placement table is
        // outdated.
        let has_caught_up = self.catch_up_with_first().await;
        let number = if reply == Reply::Done {
            0
        } else {
            u64::from_reply(reply)?
        };
        has_caught_up.then_some(number).ok_or(BrokerError::Unknown)
    }

    /// Changes the accounts that a partition hosts, whether or not this node holds the partition.
    pub async fn host(&self, id: PartitionId, change: HostChange) -> Result<(), BrokerError> {
        let reply = self.write_in(id, Command::Host(Box::new(change))).await?;
        Ok(<()>::from_reply(reply)?)
    }

    /// Returns an account's move status (`Mark`) in a partition, whether or not this node holds the partition.
    pub async fn mark(&self, id: PartitionId, tenant: TenantId) -> Result<Option<Mark>, BrokerError> {
        let reply = self
            .send_to_partition(id, Request::Read(ReadRequest::Mark { tenant }))
            .await?;
        Ok(Answer::from_reply(reply)?)
    }

    pub(in crate::handle) fn write_in(
        &self,
        id: PartitionId,
        command: Command,
    ) -> BoxFuture<'_, Result<Reply, BrokerError>> {
        Box::pin(async move {
            let request = Request::Write(Write { key: None, command });
            stop_before(&request).await;
            let _permit = self.route().reserve(&request)?;
            let _pending = self.resources().drain.begin_request()?;
            self.send_to_partition(id, request).await
        })
    }

    /// Catches up with the first partition, and returns whether that succeeded in time.
    fn catch_up_with_first(&self) -> BoxFuture<'_, bool> {
        Box::pin(async move {
            let first = self.route_in(self.table().first.handle());
            timeout(CATCH_UP_TIMEOUT, first.catch_up()).await == Ok(Ok(()))
        })
    }

    /// Returns the partitions that a new account should not go to.
    pub fn avoided_partitions(&self) -> Vec<PartitionId> {
        let connected = self.table().connected.get();
        connected.map(|connected| connected.avoided()).unwrap_or_default()
    }

    /// Returns the reason that a Redis-backed partition cannot commit, if this node knows the reason.
    pub fn outage(&self, id: PartitionId) -> Option<String> {
        self.table().connected.get()?.outage(id)
    }

    /// Assigns an account to a partition, unless the account is already assigned.
    pub(super) async fn place_new(&self, account: TenantId) -> Result<(), BrokerError> {
        let placement = self.placement();
        if placement.accounts.contains_key(&account) {
            return Ok(());
        }

        let avoid = self.avoided_partitions();
        match self.place(PlacementChange::Place { account, avoid }).await {
            // Report `Unavailable` and not `Unknown`: only the placement is uncertain, and the client's own request was
            // not executed.
            Err(BrokerError::Unknown) => return Err(BrokerError::Unavailable(PartitionId::FIRST)),
            placed => placed?,
        };

        if self.quotas_of(account) != Quotas::default() {
            self.copy_quotas(account).await;
        }
        Ok(())
    }

    /// Applies an operator's change.
    pub async fn operate(&self, change: OperatorChange) -> Result<(), BrokerError> {
        if let OperatorChange::SetQuotas { tenant, .. }
        | OperatorChange::ChangeQuotas { tenant, .. }
        | OperatorChange::DeleteTenant { tenant }
        | OperatorChange::RestoreTenant { tenant, .. } = &change
            && self.is_partitioned()
        {
            return self.change_account(*tenant, change).await;
        }
        self.send_request(Request::operate(change)).await
    }

    /// Applies a change to an account in the first partition, and then copies the account's quotas to its home
    /// partition (the partition with the account's queues).
    fn change_account(
        &self,
        account: TenantId,
        change: OperatorChange,
    ) -> BoxFuture<'_, Result<(), BrokerError>> {
        Box::pin(async move {
            if matches!(change, OperatorChange::DeleteTenant { .. }) {
                self.clear_home(account).await?;
            }

            self.send_request::<()>(Request::operate(change)).await?;
            if self.catch_up_with_first().await {
                self.copy_quotas(account).await;
            }
            Ok(())
        })
    }

    /// Deletes the dropped messages of an account that is about to be deleted, so that a later account with its id
    /// cannot read them. Fails if the account has a queue or topic.
    async fn clear_home(&self, account: TenantId) -> Result<(), BrokerError> {
        let mut cleared = None;
        // Repeat if the account has moved meanwhile, because its messages may have been copied first.
        loop {
            self.require_empty(account).await?;

            // The deletion itself clears the first partition, and is rejected for an account that is not managed.
            let home = self.home(account);
            let is_managed = self.first().operations().tenants.contains_key(&account);
            if home == PartitionId::FIRST || !is_managed || cleared == Some(home) {
                return Ok(());
            }

            let forget = Command::Operate(Box::new(OperatorChange::ForgetLosses(Some(account))));
            let reply = self.write_in(home, forget).await?;
            <()>::from_reply(reply)?;
            cleared = Some(home);
        }
    }

    /// Fails if an account has a queue or topic in its home partition, whether or not this node holds that partition.
    pub async fn require_empty(&self, tenant: TenantId) -> Result<(), BrokerError> {
        let mut tries = Retries::begin();
        loop {
            let home = self.home(tenant);
            let reply = self
                .send_to_partition(home, Request::Read(ReadRequest::RequireEmpty { tenant }))
                .await?;

            if reply != Reply::Refused(QueueError::Elsewhere) {
                return Ok(<()>::from_reply(reply)?);
            }
            self.follow_move(tenant, home, &mut tries).await?;
        }
    }

    fn quotas_of(&self, account: TenantId) -> Quotas {
        let accounts = self.first().operations().tenants;
        accounts
            .get(&account)
            .map(|managed| managed.quotas)
            .unwrap_or_default()
    }

    /// Copies an account's quotas to its home partition. If this fails, that partition's owner copies the quotas later.
    async fn copy_quotas(&self, account: TenantId) {
        let home = self.home(account);
        let quotas = self.quotas_of(account);
        if home != PartitionId::FIRST
            && let Err(reason) = self.host(home, HostChange::Quotas { account, quotas }).await
        {
            warn!(%account, partition = %home, %reason, "the quotas of an account have not reached its partition yet");
        }
    }
}
