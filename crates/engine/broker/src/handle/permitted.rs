//! Rechecks a caller's rights where they may have changed: during a long poll, and on a follower that lags.

use std::time::Duration;

use futures_util::future::BoxFuture;
use tokio::time::{Instant, sleep_until, timeout};
use types::{QueueKey, QueueName, TenantId, WallTime, limits};

use crate::handle::broker::Broker;
use crate::handle::call;
use crate::handle::receive::ReceiveOptions;
use crate::handle::route::{CATCH_UP_TIMEOUT, RETRY_TIMEOUT, Retries, read_reply};
use crate::handle::take::ReceivedBatch;
use crate::protocol::{
    BrokerError, Leader, ReadRequest, Reply, Request, decode_outdated, encode_fenced, encode_request,
};

/// Delay after each recheck of a receive's right, so that constant policy changes cannot keep the server busy.
const RECHECK_DELAY: Duration = Duration::from_millis(250);

/// A caller's permission to receive messages, as decided when the request arrived, with the means to recheck the
/// permission during a long poll.
#[derive(Debug)]
pub struct Right<F> {
    /// The caller's account.
    pub account: TenantId,
    /// The value of [`Broker::rights_seen`] before the request was authorized.
    pub seen: u64,
    /// The time at which the permission expires, if any.
    pub ends: Option<WallTime>,
    /// A function that rechecks the permission. It returns the new expiry time, or the reason for the denial.
    pub check: F,
}

impl Broker {
    /// Returns the number of rights changes so far. Read this before authorizing a request, to detect all later
    /// changes.
    pub fn rights_seen(&self) -> u64 {
        self.resources().right_changes.seen()
    }

    /// Returns the fence for [`track_call`](crate::track_call): the current value of the permission-change counter,
    /// with which a call detects that its authorization is outdated.
    ///
    /// Returns `None` on a single node. Also returns `None` with several partitions, because the other partitions must
    /// keep serving while the first one, which has the keys, is unavailable.
    pub fn fence(&self) -> Option<u64> {
        (!self.is_alone() && !self.is_partitioned()).then(|| self.rights_seen())
    }

    /// Catches up with the leader's changes to operators and accounts, and fails if this node cannot apply the changes
    /// in time. Use this before authorizing a call that cannot be repeated if its authorization turns out to be
    /// outdated.
    ///
    /// If no leader responds promptly, returns a fence (the permission-change counter from `Broker::fence`) instead of
    /// failing, because operators need their tokens most during an outage.
    pub async fn refresh_rights(&self) -> Result<Option<u64>, BrokerError> {
        let first = self.first();
        let Some(leader) = first.forwarder() else {
            return Ok(None);
        };
        if first.leads() {
            return Ok(None);
        }

        let request = encode_fenced(
            Some(first.rights().last_applied()),
            &Request::Read(ReadRequest::LastEntry),
        );
        let answer = leader.forward(request.into(), CATCH_UP_TIMEOUT, None).await;

        if let Some(changed) = answer.as_deref().ok().and_then(decode_outdated) {
            let applied = timeout(RETRY_TIMEOUT, first.applied(changed)).await;
            return applied.map(|()| None).map_err(|_| BrokerError::NoLeader);
        }

        let is_confirmed = matches!(read_reply(answer), Ok(Reply::LastEntry(_)));
        Ok(if is_confirmed { None } else { self.fence() })
    }

    /// Confirms that the running call's denial was based on current keys and policies. If those have changed since the
    /// call began, [`must_repeat`](crate::must_repeat) returns true afterwards.
    ///
    /// Fails if this node cannot catch up. The denial must then not be reported as permanent.
    pub async fn confirm_refusal(&self) -> Result<(), BrokerError> {
        let Some(seen) = call::unconfirmed_since() else {
            return Ok(());
        };
        if self.is_alone() {
            return Ok(());
        }

        self.learn_rights().await?;
        if self.rights_seen() as u32 != seen {
            call::outdate();
        }
        Ok(())
    }

    /// Waits until this node has every key, operator and policy that the leader had when this was called.
    pub fn learn_rights(&self) -> BoxFuture<'_, Result<(), BrokerError>> {
        Box::pin(async move {
            let first = self.first();
            let is_current = match first.leader() {
                Some(Leader::Own) => first.leads(),
                Some(Leader::Other(_)) => false,
                // While the first partition has no leader, the other partitions use the keys that are already known.
                None => self.is_alone() || self.is_partitioned(),
            };
            if is_current {
                return Ok(());
            }

            let round = async {
                let caught_up = timeout(RETRY_TIMEOUT, self.catch_up_unfenced()).await;
                caught_up.unwrap_or(Err(BrokerError::NoLeader))
            };
            let caught_up = self.resources().catch_ups.join(round).await;
            caught_up.map_err(|error| first.explain(error))
        })
    }

    /// Catches up with the first partition without checking whether the running call's authorization is outdated,
    /// because other calls share the result.
    async fn catch_up_unfenced(&self) -> Result<(), BrokerError> {
        let first = self.first();
        let mut tries = Retries::begin();
        while let Some(leader) = first.forwarder() {
            if first.leads() && first.leader() == Some(Leader::Own) {
                break;
            }

            let request = encode_request(&Request::Read(ReadRequest::LastEntry));
            if let Ok(Reply::LastEntry(last)) =
                read_reply(leader.forward(request.into(), RETRY_TIMEOUT, None).await)
            {
                first.applied(last).await;
                break;
            }

            tries.pause(first).await?;
        }
        Ok(())
    }

    /// Receives messages for as long as the caller's `right` is valid. The messages come from the first non-empty queue
    /// among `key` and then `others`, which belong to the same account. [`ReceivedBatch::rank`] identifies that queue.
    ///
    /// The receive starts before the future is polled. Dropping the future gives back any messages that were taken.
    ///
    /// # Errors
    ///
    /// Returns the error from `right.check`. No messages are taken in that case.
    pub fn receive_while<E>(
        &self,
        key: QueueKey,
        others: Box<[QueueName]>,
        options: ReceiveOptions,
        right: Right<impl Fn() -> Result<Option<WallTime>, E>>,
    ) -> impl Future<Output = Result<Result<ReceivedBatch, BrokerError>, E>> {
        let accounts = [right.account, key.tenant];
        let is_long_poll = options.wait_seconds != Some(0);
        let mut receiving = self.receive_from(key, others, options);

        async move {
            let received = tokio::select! {
                biased;
                received = &mut receiving => received,
                reason = self.right_ended(&accounts, &right), if is_long_poll => return Err(reason),
            };

            if self.resources().right_changes.has_changed(accounts, right.seen) || self.is_over(right.ends) {
                // If the right has ended, dropping `received` gives the messages back.
                (right.check)()?;
            }

            if received.is_ok() {
                call::confirm();
            }
            Ok(received)
        }
    }

    /// Waits until the caller's permission has expired or been revoked, and returns the reason.
    async fn right_ended<E>(
        &self,
        accounts: &[TenantId; 2],
        right: &Right<impl Fn() -> Result<Option<WallTime>, E>>,
    ) -> E {
        let rights = &self.resources().right_changes;
        let mut seen = right.seen;
        let mut ends = right.ends;

        loop {
            // Box these futures: they are rarely needed, and would otherwise enlarge every waiting receive.
            match self.time_until(ends) {
                Some(left) => Box::pin(timeout(left, rights.changed(accounts, seen)))
                    .await
                    .unwrap_or_default(),
                None => rights.changed(accounts, seen).await,
            }

            let turn = Box::pin(rights.recheck_turn(accounts[1])).await;
            seen = rights.seen();
            match (right.check)() {
                Ok(until) => ends = until,
                Err(reason) => return reason,
            }
            drop(turn);

            Box::pin(sleep_until(Instant::now() + RECHECK_DELAY)).await;
        }
    }

    /// Returns the duration until `time`, or `None` if `time` is beyond the longest possible long poll.
    fn time_until(&self, time: Option<WallTime>) -> Option<Duration> {
        let left = Duration::from_millis(time?.as_millis().saturating_sub(self.wall_now().as_millis()));
        (left.as_secs() <= u64::from(*limits::WAIT_SECONDS.end())).then_some(left)
    }

    fn is_over(&self, time: Option<WallTime>) -> bool {
        time.is_some_and(|time| time <= self.wall_now())
    }
}
