//! Routes a request within one partition: to this node's owner if this node is the leader, and otherwise to the
//! leader's owner.
//!
//! A request is forwarded at most one hop. The handling of a failure depends on whether the request may have taken
//! effect:
//! - A request that no leader accepted is retried at the current leader, up to a timeout.
//! - A request that may have been accepted is not retried.
//! - A long poll is the exception. No messages have reached its client, so the poll continues at the next leader with
//!   its remaining time.
//!
//! No request waits long for a former leader, whether that is this node or another.

mod wait_limit;

use std::sync::Arc;
use std::time::Duration;

use admission::{Permit, Resource};
use bytes::Bytes;
use futures_util::future::BoxFuture;
use queue_core::{AttributeChange, Command, PlacementChange, QueueError, TransferStep};
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout};
use tracing::{debug, error};

use self::wait_limit::WaitLimit;
use crate::encryption::DecryptError;
use crate::handle::call::{self, stop_before};
use crate::partition::{PartitionHandle, Status, Window};
use crate::protocol::{
    Answer, BrokerError, ForwardError, Forwarder, Input, LocalRead, ReadRequest, Reply, Request,
    decode_outdated, decode_reply, encode_fenced,
};

/// Total time for which a request is retried while no leader accepts it.
pub(super) const RETRY_TIMEOUT: Duration = Duration::from_secs(2);
/// Initial delay between two attempts. The delay doubles up to [`RETRY_DELAY_MAX`].
const RETRY_DELAY_MIN: Duration = Duration::from_millis(10);
/// Maximum delay between two attempts.
const RETRY_DELAY_MAX: Duration = Duration::from_millis(100);
/// Timeout for another node's response, in addition to the wait time of a long poll.
pub(super) const FORWARD_TIMEOUT: Duration = Duration::from_secs(10);
/// Timeout for a follower to catch up with the leader before a local read.
pub(super) const CATCH_UP_TIMEOUT: Duration = Duration::from_millis(250);

/// The path by which requests reach one partition.
#[derive(Clone, Copy)]
pub(super) struct Route<'a> {
    pub(super) partition: &'a Arc<PartitionHandle>,
    /// Whether each request wakes the commit thread, instead of leaving that to the reactor.
    pub(super) kicks: bool,
}

impl<'a> Route<'a> {
    /// Sends a request to the partition's leader, and returns the typed response.
    pub(super) async fn send_request<A: Answer>(self, request: Request) -> Result<A, BrokerError> {
        stop_before(&request).await;
        let _permit = self.reserve(&request)?;
        let _pending = self.partition.resources().drain.begin_request()?;
        let reply = self.send_to_leader_boxed(request).await;
        Ok(A::from_reply(
            reply.map_err(|error| self.partition.explain(error))?,
        )?)
    }

    /// Reads from this node's state, without involving the leader.
    pub(super) async fn read_local<A: Answer>(self, read: LocalRead) -> Result<A, BrokerError> {
        let reply = self.send_to_local_owner(Request::LocalRead(read)).await;
        Ok(A::from_reply(
            reply.map_err(|error| self.partition.explain(error))?,
        )?)
    }

    /// Waits until this node has applied every entry that the leader has applied so far.
    pub(super) async fn catch_up(self) -> Result<(), BrokerError> {
        let last = self.send_request(Request::Read(ReadRequest::LastEntry)).await?;
        self.partition.applied(last).await;
        self.await_baseline().await?;
        // Set the flag here and not only in the startup task, because a readiness probe can catch up before that task
        // does.
        self.partition.set_caught_up();
        Ok(())
    }

    /// Waits for the data keys that the texts in a reply need. The leader's reply can arrive before the log entry with
    /// a new key.
    pub(super) async fn await_keys_of(self, reply: &mut Reply) {
        let keyring = &self.partition.resources().keyring;
        if keyring.decrypt_texts(reply) == Err(DecryptError::NoKey)
            && !keyring.is_locked()
            && Box::pin(timeout(RETRY_TIMEOUT, self.catch_up())).await != Ok(Ok(()))
        {
            debug!("this node has not caught up with the data keys of an answer");
        }
    }

    /// Makes the leader apply due timers, so that a following local read is up to date. Without a leader, the read sees
    /// the older state.
    pub(super) async fn settle(self) {
        if let Err(reason) = self.send_request::<()>(Request::Read(ReadRequest::Settle)).await {
            debug!(%reason, "timers were not applied before a local read");
        } else if self.partition.forwarder().is_some()
            && timeout(CATCH_UP_TIMEOUT, self.catch_up()).await != Ok(Ok(()))
        {
            debug!("this node has not caught up before a local read");
        }
    }

    /// Reserves memory for a request's contents in the account's in-flight budget.
    pub(super) fn reserve(self, request: &Request) -> Result<Option<Permit>, BrokerError> {
        let (Some(tenant), bytes @ 1..) = (request.tenant(), request.free_bytes()) else {
            return Ok(None);
        };
        let permit = self.partition.resources().contents.reserve(tenant, bytes as u64);
        permit.map(Some)
    }

    /// Sends a request to this node's owner, and waits for the reply.
    pub(super) async fn send_to_local_owner(self, request: Request) -> Result<Reply, BrokerError> {
        // Fail the probe of `Broker::is_answered` here, because a leader that can read but not commit would otherwise
        // pass.
        let is_probe = matches!(&request, Request::Read(read) if *read == ReadRequest::PROBE);
        if is_probe && self.partition.forwarder().is_some_and(Forwarder::is_stalled) {
            return Err(BrokerError::NoLeader);
        }

        if matches!(request, Request::AdvanceClock { .. }) {
            Box::pin(self.partition.await_confirmations()).await;
        }

        let wait_limit = WaitLimit::for_request(self.partition, &request);
        let answer = self.submit(request)?;
        if matches!(wait_limit, WaitLimit::Endless) {
            // The channel closes if the owner stops while holding the request.
            return answer.await.map_err(|_| BrokerError::Unknown);
        }

        // Boxed, so that the timeout logic does not enlarge the requests of a single node.
        Box::pin(wait_limit.wait(self.partition, answer)).await
    }

    /// Pushes a request into the owner's inbox, and returns the channel on which the reply arrives.
    pub(super) fn submit(self, request: Request) -> Result<oneshot::Receiver<Reply>, BrokerError> {
        match self.partition.status() {
            Status::Recovering => return Err(BrokerError::Recovering),
            Status::Stopped => return Err(BrokerError::Stopping),
            Status::Serving | Status::Stopping => {}
        }

        let (reply, answer) = oneshot::channel();
        let reply = Some(reply);
        self.partition.inbox().push(Input { request, reply })?;

        if self.kicks {
            self.partition.inbox().kick();
        }
        Ok(answer)
    }

    /// Boxes [`Self::send_to_leader`], which is recursive: catching up sends another request to the leader.
    fn send_to_leader_boxed(self, request: Request) -> BoxFuture<'a, Result<Reply, BrokerError>> {
        Box::pin(async move { self.send_to_leader(&request).await })
    }

    /// Sends a request to the leader, retrying across leader changes. The request is borrowed, so that the caller can
    /// retry in another partition.
    pub(super) async fn send_to_leader(self, request: &Request) -> Result<Reply, BrokerError> {
        let Some(forwarder) = self.partition.forwarder() else {
            return self.send_to_local_owner(request.clone()).await;
        };

        // A node below the baseline may still find out whether there is a leader, and how far that leader is ahead.
        let is_about_leader = matches!(request, Request::Read(read) if *read == ReadRequest::LastEntry || *read == ReadRequest::PROBE);
        if !is_about_leader {
            self.await_baseline().await?;
        }

        let mut tries = Retries::begin();
        loop {
            let reply = if self.partition.leads() {
                call::fence(self.partition)?;
                call::confirm();
                self.send_to_local_owner(request.clone()).await?
            } else {
                let entered = timeout(FORWARD_TIMEOUT, self.enter_window(request)).await;
                let _window = entered.map_err(|_| BrokerError::Throttled(Resource::InboxRequests))?;
                self.forward(request, FORWARD_TIMEOUT)
                    .await?
                    .unwrap_or_else(reply_from_forward_error)
            };

            if !matches!(reply, Reply::NotLeader { .. }) {
                if changes_rights(request) {
                    forwarder.spread().await;
                }
                return Ok(reply);
            }
            tries.pause(self.partition).await?;
        }
    }

    /// Waits until a request fits into its account's flow-control window on the link to the leader.
    async fn enter_window(self, request: &Request) -> Option<Permit<Window>> {
        let mut items = 1;
        if let Request::Write(write) = request
            && let Command::Enqueue { entries, .. } = &write.command
        {
            items = entries.len();
        }

        let resources = self.partition.resources();
        let window = (request.tenant()?, None);
        Some(resources.enter_window(window, items, request.weight()).await)
    }

    /// Forwards a request to the leader, and decodes the reply. The outer error ends the request. The inner error means
    /// that no usable response arrived, and the caller may decide to retry.
    pub(super) async fn forward(
        self,
        request: &Request,
        within: Duration,
    ) -> Result<Result<Reply, ForwardError>, BrokerError> {
        if self.partition.status() == Status::Recovering {
            return Err(BrokerError::Recovering);
        }

        // Check for shutdown again, because the request may have waited for its account's window.
        self.partition.resources().drain.require_open()?;
        if self.partition.inbox().is_closed() {
            return Err(BrokerError::Stopping);
        }
        let forwarder = self.partition.forwarder().ok_or(BrokerError::Stopping)?;

        let is_receive = matches!(request, Request::Receive(_));
        let receiver = if is_receive { request.tenant() } else { None };
        let arrival = receiver.map(|tenant| self.partition.resources().contents.clone().arrival(tenant));
        // A receive needs no fence (the leader's check for changed rights), because the caller's permission is
        // rechecked when the messages arrive.
        let fence = match receiver {
            Some(_) => None,
            None => call::fence(self.partition)?,
        };

        // Send the request, and stop waiting if the leader is replaced.
        let leader = forwarder.leader();
        let answer = forwarder.forward(encode_fenced(fence, request).into(), within, arrival);
        let answer = match leader {
            Some(leader) => tokio::select! {
                biased;
                answer = answer => answer,
                () = self.partition.departure(leader) => Err(ForwardError::Unknown),
            },
            None => answer.await,
        };

        // The leader found this call's authorization outdated. Apply the newer rights, so that the call can be
        // repeated.
        if let Some(changed) = answer.as_deref().ok().and_then(decode_outdated) {
            let applied = Box::pin(timeout(RETRY_TIMEOUT, self.partition.applied(changed))).await;
            return Err(applied.map_or(BrokerError::NoLeader, |()| call::outdate()));
        }
        if receiver.is_some() && answer.as_ref().is_ok_and(Bytes::is_empty) {
            // The `arrival` callback discarded the response, because the account is at its memory limit. The caller's
            // guard gives the messages back.
            return Err(BrokerError::Throttled(Resource::Contents));
        }

        let reply = read_reply(answer).map(|reply| at_level(self.partition.level(), request, reply));
        if receiver.is_none() && has_passed_fence(request, &reply) {
            call::confirm();
        }
        Ok(reply)
    }
}

/// Returns whether this reply ends the need for a fence, the leader's check that the call's authorization is current. A
/// read that names no account proves nothing about policies. A write that may have been executed ends fencing, because
/// the call must not be repeated.
fn has_passed_fence(request: &Request, reply: &Result<Reply, ForwardError>) -> bool {
    let is_write = matches!(request, Request::Write(_));
    match reply {
        Ok(Reply::NotLeader { .. }) | Err(ForwardError::NotSent | ForwardError::NoLeader) => false,
        Ok(_) => is_write || request.tenant().is_some(),
        Err(ForwardError::Unknown) => is_write,
    }
}

/// Decodes another node's response. An undecodable response counts as an unknown outcome.
pub(super) fn read_reply(answer: Result<Bytes, ForwardError>) -> Result<Reply, ForwardError> {
    decode_reply(&answer?).map_err(|reason| {
        error!(%reason, "an answer of another node cannot be read");
        ForwardError::Unknown
    })
}

/// The deadline and exponential backoff for retrying a request that no leader has accepted.
pub(super) struct Retries {
    until: Instant,
    pause: Duration,
}

impl Retries {
    pub(super) fn begin() -> Self {
        Self {
            until: Instant::now() + RETRY_TIMEOUT,
            pause: RETRY_DELAY_MIN,
        }
    }

    /// Restarts the deadline. The backoff is not reset, so that a request that always fails immediately cannot keep the
    /// leader busy.
    pub(super) fn extend_deadline(&mut self) {
        self.until = Instant::now() + RETRY_TIMEOUT;
    }

    /// Resets the backoff to the initial delay.
    pub(super) fn reset_delay(&mut self) {
        self.pause = RETRY_DELAY_MIN;
    }

    /// Returns the delay before the next attempt, or `None` if the deadline has passed.
    pub(super) fn next_pause(&mut self) -> Option<Duration> {
        let pause = self.pause;
        self.pause = (2 * pause).min(RETRY_DELAY_MAX);
        (Instant::now() < self.until).then_some(pause)
    }

    /// Waits before the next attempt. Fails if the deadline has passed, or if no attempt can succeed.
    pub(super) async fn pause(&mut self, partition: &PartitionHandle) -> Result<(), BrokerError> {
        if partition.forwarder().is_some_and(Forwarder::is_stranded) {
            return Err(BrokerError::NoLeader);
        }
        let pause = self.next_pause().ok_or(BrokerError::NoLeader)?;
        partition.pause(pause).await;
        Ok(())
    }
}

/// Turns a `NotTaken` reply into `LevelTooLow` if the request needs a feature level above `level`. A leader of the
/// previous release cannot decode such a request, and replies as if it were overloaded.
fn at_level(level: u32, request: &Request, reply: Reply) -> Reply {
    let is_too_new = || matches!(request, Request::Write(write) if level < write.command.level());
    if matches!(reply, Reply::NotTaken) && is_too_new() {
        Reply::Refused(QueueError::LevelTooLow)
    } else {
        reply
    }
}

/// Returns whether a request may change the rights that other nodes enforce for their clients.
pub(super) fn changes_rights(request: &Request) -> bool {
    let Request::Write(write) = request else {
        return false;
    };

    if let Command::CreateQueue { attributes, .. } | Command::SetQueueAttributes { attributes, .. } =
        &write.command
    {
        let is_policy = |change| {
            matches!(
                change,
                &AttributeChange::Policy(_) | &AttributeChange::PolicyFrom { .. }
            )
        };
        return attributes.iter().any(is_policy);
    }

    if let Command::Place(change) = &write.command {
        return !matches!(**change, PlacementChange::Progress { .. });
    }

    if let Command::Host(change) = &write.command {
        // Adopting or merging an account also imports the account's policies.
        return matches!(
            change.step(),
            Some(TransferStep::Adopt { .. } | TransferStep::Merge { .. })
        );
    }

    matches!(write.command, Command::Operate(_) | Command::DeleteQueue { .. })
}

/// Converts a failure to forward into the equivalent reply.
pub(super) fn reply_from_forward_error(loss: ForwardError) -> Reply {
    match loss {
        ForwardError::Unknown => Reply::Unknown,
        ForwardError::NotSent | ForwardError::NoLeader => Reply::NotLeader { wait_left: None },
    }
}

#[cfg(test)]
mod tests {
    use types::BASELINE;

    use super::*;
    use crate::protocol::Write;

    #[test]
    fn a_command_above_the_feature_level_is_not_reported_as_overload() {
        let command = Command::Tick;
        let write = Request::Write(Write { key: None, command });
        let too_low = Reply::Refused(QueueError::LevelTooLow);

        assert_eq!(at_level(BASELINE - 1, &write, Reply::NotTaken), too_low);
        assert_eq!(at_level(BASELINE, &write, Reply::NotTaken), Reply::NotTaken);
        assert_eq!(at_level(BASELINE - 1, &write, Reply::Done), Reply::Done);
    }
}
