//! The memory budget for message contents in flight: incoming contents until they are durable, and outgoing contents
//! until the client has them.
//!
//! [`Resource::Contents`] defines the sharing rule. This module keeps receives small enough to satisfy that rule.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use admission::{Meters, Permit, Pool, Resource};
use bytes::Bytes;
use parking_lot::Mutex;
use tokio::time::Instant;
use turns::Turns;
use types::TenantId;

use crate::protocol::{Arrival, BrokerError, refusal_of_contents};

/// Maximum number of concurrent blocking reads of contents. Each read needs a thread, and the allocator keeps megabytes
/// for each thread.
const READS_MAX: usize = 16;
/// Length from which a leader's response counts against the memory budget as soon as it arrives. Shorter responses are
/// harmless, because each connection waits for at most one.
const COUNTED_BYTES_MIN: usize = 16 << 10;
/// Length above which a rejected response makes the account's next receives smaller. Also a floor for a receive's
/// memory share: responses that other accounts' clients have not read never push the share below this length.
const LONG_BYTES: u64 = 1 << 20;
/// Bytes of an account's share that a receive leaves free for the account's other calls.
const SPARE_BYTES: u64 = 2 << 20;
/// Maximum length of one message in a response, after escaping.
const ESCAPED_BYTES_MAX: u64 = 6 << 20;
/// Time for which an account's receives stay small after a long response was rejected. SDKs wait up to 20 s before they
/// retry.
const SHORT_FOR: Duration = Duration::from_secs(30);

/// Limits on the content bytes in flight.
#[derive(Debug, Clone, Copy)]
pub struct BudgetLimits {
    /// Limit for all tenants together.
    pub bytes_max: u64,
    /// Limit for one tenant, which is also restricted to its fair share of `bytes_max`.
    pub tenant_bytes_max: u64,
}

impl Default for BudgetLimits {
    fn default() -> Self {
        Self {
            bytes_max: 256 << 20,
            tenant_bytes_max: 128 << 20,
        }
    }
}

#[derive(Debug)]
pub(crate) struct ContentsPool {
    pool: Pool,
    reads: Turns,
    /// Accounts that had a long response rejected, each with the time until which its receives stay small.
    short_until: Mutex<BTreeMap<TenantId, Instant>>,
}

impl ContentsPool {
    pub(super) fn new(limits: BudgetLimits, meters: &Meters) -> Self {
        let rule = Resource::Contents.rule(limits.bytes_max);
        Self {
            pool: Pool::new(
                Resource::Contents,
                rule.with_account_max(limits.tenant_bytes_max),
                meters,
            ),
            reads: Turns::new(READS_MAX),
            short_until: Mutex::default(),
        }
    }

    pub(crate) fn empty_permit(&self, tenant: TenantId) -> Permit {
        self.pool.empty_permit(tenant)
    }

    pub(crate) fn reserve(&self, tenant: TenantId, bytes: u64) -> Result<Permit, BrokerError> {
        self.pool.try_acquire(tenant, bytes).map_err(refusal_of_contents)
    }

    /// Runs a blocking read once the account gets one of the [`READS_MAX`] read slots.
    pub(crate) async fn read<F: Future>(self: Arc<Self>, tenant: TenantId, read: F) -> F::Output {
        let _slot = self.reads.next(tenant.as_u64()).await;
        read.await
    }

    /// Returns a callback that charges the leader's response to a receive against the memory budget as soon as the
    /// response arrives. If the account is at its limit, the callback replaces the response with empty bytes.
    ///
    /// Counting cannot be left to the requesting connection, which may be paused while the link keeps delivering.
    pub(crate) fn arrival(self: Arc<Self>, tenant: TenantId) -> Arrival {
        Arc::new(move |answer: Bytes| {
            if answer.len() < COUNTED_BYTES_MIN {
                return answer;
            }

            let Ok(permit) = self.reserve(tenant, answer.len() as u64) else {
                self.record_rejected_response(tenant, answer.len() as u64);
                return Bytes::new();
            };
            Bytes::from_owner(CountedBytes {
                bytes: answer,
                _permits: permit,
            })
        })
    }

    /// Returns the maximum bytes that a batch of received messages may use for this account. `replaced` is the size of
    /// an existing reservation that the batch takes over.
    pub(crate) fn share_left(&self, tenant: TenantId, replaced: u64) -> u64 {
        let share = self.pool.share(tenant);
        let least = share.max_without_unread.min(LONG_BYTES);
        let max = share.max.saturating_sub(SPARE_BYTES).max(least);
        max.saturating_sub(share.own - replaced).max(share.small_request)
    }

    /// Records that a whole response was rejected or lost. If the response was longer than `LONG_BYTES`, the account's
    /// receives request fewer messages for `SHORT_FOR`.
    pub(crate) fn record_rejected_response(&self, tenant: TenantId, bytes: u64) {
        let mut short_until = self.short_until.lock();
        let now = Instant::now();
        if bytes > LONG_BYTES && short_until.insert(tenant, now + SHORT_FOR).is_none() {
            short_until.retain(|_, until| now < *until);
        }
    }

    /// Returns how many of the `wanted` messages to request, for a receive whose response can only be accepted or
    /// rejected whole.
    pub(crate) fn messages_max(&self, tenant: TenantId, wanted: u32) -> u32 {
        let until = self.short_until.lock().get(&tenant).copied();
        if until.is_none_or(|until| until <= Instant::now()) {
            return wanted;
        }

        let fitting = (self.share_left(tenant, 0) / ESCAPED_BYTES_MAX).max(1);
        wanted.min(fitting.try_into().unwrap_or(wanted))
    }
}

/// A buffer bundled with the budget permits that are released when the buffer is dropped.
pub(crate) struct CountedBytes<B, P> {
    pub(crate) bytes: B,
    pub(crate) _permits: P,
}

impl<B: AsRef<[u8]>, P> AsRef<[u8]> for CountedBytes<B, P> {
    fn as_ref(&self) -> &[u8] {
        self.bytes.as_ref()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const THROTTLED: BrokerError = BrokerError::Throttled(Resource::Contents);

    fn pool(limits: BudgetLimits) -> Arc<ContentsPool> {
        Arc::new(ContentsPool::new(limits, &Meters::default()))
    }

    fn tenant(digits: &str) -> TenantId {
        digits.parse().unwrap()
    }

    #[test]
    fn one_tenant_leaves_room_for_the_others_and_all_stay_within_the_sum() {
        let limits = BudgetLimits {
            bytes_max: 100,
            tenant_bytes_max: 40,
        };
        let budget = pool(limits);
        let a = tenant("000000000001");
        let b = tenant("000000000002");
        let c = tenant("000000000003");
        let first = budget.reserve(a, 50).unwrap();
        assert_eq!(budget.reserve(a, 1).err(), Some(THROTTLED));
        let second = budget.reserve(b, 25).unwrap();
        assert_eq!(budget.reserve(b, 1).err(), Some(THROTTLED));
        assert_eq!(budget.reserve(c, 26).err(), Some(BrokerError::Overloaded));
        let third = budget.reserve(c, 12).unwrap();
        drop(first);
        assert!(budget.reserve(a, 30).is_ok());
        drop((second, third));
        let alone = budget.reserve(a, 30).unwrap();
        assert_eq!(budget.reserve(a, 11).err(), Some(THROTTLED), "its own limit");
        drop(alone);
        assert_eq!(budget.pool.used(), 0);
    }

    #[test]
    fn one_large_response_leaves_half_of_the_pool_to_others() {
        let budget = pool(BudgetLimits::default());
        let a = tenant("000000000001");
        let b = tenant("000000000002");
        for mebibytes in [129, 256, 1_000] {
            let _long = budget.reserve(a, mebibytes << 20).unwrap();
            assert_eq!(budget.reserve(b, 65 << 20).err(), Some(THROTTLED));
            let others: Vec<_> = (0..100).map_while(|_| budget.reserve(b, 1 << 20).ok()).collect();
            assert_eq!(others.len(), 64);
        }
    }

    fn of_a_small_server() -> Arc<ContentsPool> {
        pool(BudgetLimits {
            bytes_max: 32 << 20,
            ..BudgetLimits::default()
        })
    }

    proptest::proptest! {
        #[test]
        fn unread_answers_of_any_number_of_accounts_leave_room_for_one_more(
            lengths in proptest::collection::vec(1_u64..16 << 20, 1..40),
        ) {
            let budget = of_a_small_server();
            let mut unread = Vec::new();
            for (number, bytes) in (1..).zip(lengths) {
                let who = tenant(&format!("{number:012}"));
                proptest::prop_assert!(budget.share_left(who, 0) >= LONG_BYTES);
                let mut answer = budget.reserve(who, bytes).unwrap();
                answer.wait_for_client();
                proptest::prop_assert!(budget.reserve(who, 16 << 20).is_err(), "its own count");
                unread.push(answer);
            }
        }

        #[test]
        fn long_answers_of_many_accounts_leave_room_for_single_messages(
            lengths in proptest::collection::vec((3_u64 << 20) + 1..20 << 20, 1..40),
        ) {
            let budget = of_a_small_server();
            let answer = |(number, bytes)| budget.reserve(tenant(&format!("{number:012}")), bytes);
            let _long: Vec<_> = (2..).zip(lengths).map(answer).collect();
            let messages = [1 << 20; 3].map(|bytes| answer((1, bytes)));
            proptest::prop_assert!(messages.iter().all(Result::is_ok));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn receives_are_short_for_a_while_after_a_long_answer_was_refused() {
        let budget = of_a_small_server();
        let a = tenant("000000000001");
        let b = tenant("000000000002");
        let _long = budget.reserve(a, 16 << 20).unwrap();
        budget.record_rejected_response(a, LONG_BYTES);
        budget.record_rejected_response(b, 10 << 20);
        assert_eq!([a, b].map(|who| budget.messages_max(who, 10)), [10, 1]);
        tokio::time::advance(SHORT_FOR).await;
        assert_eq!(budget.messages_max(b, 10), 10);
    }

    #[test]
    fn the_longest_batch_leaves_its_account_room_for_a_send() {
        let budget = of_a_small_server();
        let _batches: Vec<_> = (1..=8)
            .map(|number| {
                let who = tenant(&format!("{number:012}"));
                let batch = budget.reserve(who, budget.share_left(who, 0)).unwrap();
                assert!(budget.reserve(who, 1 << 20).is_ok(), "account {number}");
                batch
            })
            .collect();
    }

    #[test]
    fn small_contents_find_room_beside_large_ones() {
        let budget = pool(BudgetLimits::default());
        let a = tenant("000000000001");
        let b = tenant("000000000002");
        let _large = [
            budget.reserve(a, 156 << 20).unwrap(),
            budget.reserve(b, 64 << 20).unwrap(),
        ];
        assert!(budget.reserve(b, 8_192).is_ok());
        assert_eq!(budget.reserve(b, 8_192 + 1).err(), Some(THROTTLED));
    }

    #[tokio::test]
    async fn few_reads_wait_for_storage_at_once_and_accounts_take_turns() {
        let budget = pool(BudgetLimits::default());
        let ends = Arc::new(tokio::sync::Semaphore::new(0));
        let (begin, mut begun) = tokio::sync::mpsc::unbounded_channel();
        let busy = tenant("000000000001");
        let quiet = tenant("000000000002");
        for who in [busy; 10 * READS_MAX].into_iter().chain([quiet]) {
            let ends = ends.clone();
            let begin = begin.clone();
            tokio::spawn(budget.clone().read(who, async move {
                begin.send(who).unwrap();
                ends.acquire().await.unwrap().forget();
            }));
            tokio::task::yield_now().await;
        }
        let mut order = Vec::new();
        assert_eq!(begun.recv_many(&mut order, usize::MAX).await, READS_MAX);
        ends.add_permits(2);
        assert!([begun.recv().await, begun.recv().await].contains(&Some(quiet)));
    }

    #[test]
    fn a_reservation_above_the_limit_is_allowed_only_alone() {
        let limits = BudgetLimits {
            bytes_max: 10,
            tenant_bytes_max: 10,
        };
        let budget = pool(limits);
        let a = tenant("000000000001");
        let mut large = budget.reserve(a, 1).unwrap();
        assert_eq!(large.resize(1_000), Ok(()));
        assert!(budget.reserve(a, 1).is_err());
        drop(large);
        assert!(budget.reserve(a, 1).is_ok());
    }

    #[test]
    fn answers_that_wait_take_no_more_than_the_share_of_their_account() {
        let budget = pool(BudgetLimits {
            bytes_max: 8 << 20,
            tenant_bytes_max: 2 << 20,
        });
        let arrive = |digits: &str| budget.clone().arrival(tenant(digits))(vec![1; 1 << 20].into());
        let waiting = ["000000000001", "000000000001", "000000000001", "000000000002"].map(arrive);
        assert_eq!(
            waiting.each_ref().map(Bytes::is_empty),
            [false, false, true, false]
        );
        drop(waiting);
        assert!(!arrive("000000000001").is_empty());
    }
}
