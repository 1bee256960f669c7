//! How many bytes of message contents are in flight inside the server: on their way in until they are durable, and on
//! their way out until they were handed to the client. Bounded for all, and for each tenant, which leaves room for the
//! others whatever it sends or reads.
//!
//! A client decides how long its answer stays in flight. So the answers that other tenants' clients are reading limit only large
//! users. The server bounds their sum by closing connections.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::Instant;
use turns::Turns;
use types::TenantId;

use crate::protocol::share::{self, Shortage};

/// Most reads of contents that wait for storage at once. Each takes a thread, and the allocator keeps megabytes for each thread.
const READS_MAX: usize = 16;
/// So many bytes always find room, unless they are more than one part in so many of it. The limit on requests bounds their sum.
const SMALL_BYTES: u64 = 8 * 1024;
const SMALL_PARTS: u64 = 4_096;
/// An account that holds more than this is a large user. It is enough for one message, unless that is mostly escapes.
const MODEST_BYTES: u64 = 3 << 20;
/// Large users leave this much free, or a quarter of the budget if that is less.
const KEPT_BYTES: u64 = 8 << 20;
/// A refusal of a longer answer shortens the next ones. The unread answers of others shorten none below it.
const LONG_BYTES: u64 = 1 << 20;
/// A batch leaves this much of its account's share to the account's other calls.
const SPARE_BYTES: u64 = 2 << 20;
/// The longest that one message becomes in an answer.
const ESCAPED_BYTES_MAX: u64 = 6 << 20;
/// How long an account's receives stay short after a long answer was refused. SDKs wait up to 20 s before they retry.
const SHORT_FOR: Duration = Duration::from_secs(30);

/// Most bytes that may be in flight.
#[derive(Debug, Clone, Copy)]
pub struct BudgetLimits {
    /// For all tenants together.
    pub bytes_max: u64,
    /// For one of them, besides its share of the rest.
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

impl BudgetLimits {
    const fn half(self) -> u64 {
        self.bytes_max / 2
    }

    fn small(self) -> u64 {
        SMALL_BYTES.min(self.bytes_max / SMALL_PARTS)
    }

    /// Returns an account's share while the other accounts hold `others`.
    fn share(self, others: u64) -> u64 {
        let left = self.bytes_max.saturating_sub(others);
        let unkept = left.saturating_sub(KEPT_BYTES.min(self.bytes_max / 4));
        (left / 2).min(unkept.max(MODEST_BYTES))
    }

    /// Says whether an account that holds `own` may take `more`. Of what the `others` hold, `inside` does not wait for a client.
    fn check(self, others: u64, inside: u64, own: u64, more: u64) -> Result<(), Shortage> {
        if own > 0 && own + more > self.tenant_bytes_max {
            return Err(Shortage::Own);
        }
        if more <= self.small() {
            return Ok(());
        }
        if own + more <= MODEST_BYTES {
            return share::check(self.bytes_max, inside + own, own, more);
        }
        // An answer that exceeds every share passes while the server is quiet.
        let is_alone = own == 0 && others <= self.bytes_max / 8;
        let share = self.share(if own == 0 { inside } else { others });
        match is_alone || own + more <= share {
            true => Ok(()),
            false => Err(Shortage::Own),
        }
    }
}

/// Counts what is in flight.
#[derive(Debug)]
pub(crate) struct Budget {
    limits: BudgetLimits,
    held: Mutex<Held>,
    reads: Turns,
}

#[derive(Debug, Default)]
struct Held {
    /// The sum of all tenants, each up to its half. One answer can be longer, and must not take the others' room with it.
    bytes: u64,
    /// The sum of the reservations that do not wait for a client.
    inside: u64,
    /// Tenants that hold something.
    by_tenant: BTreeMap<TenantId, u64>,
    /// Tenants that were refused a long answer, and until when their receives stay short.
    short_until: BTreeMap<TenantId, Instant>,
}

impl Held {
    fn of(&self, tenant: TenantId) -> u64 {
        self.by_tenant.get(&tenant).copied().unwrap_or(0)
    }

    fn set(&mut self, tenant: TenantId, bytes: u64, limits: BudgetLimits) {
        let before = match bytes {
            0 => self.by_tenant.remove(&tenant),
            _ => self.by_tenant.insert(tenant, bytes),
        };
        self.bytes = self.bytes - before.unwrap_or(0).min(limits.half()) + bytes.min(limits.half());
    }
}

/// Bytes that count as in flight until this is dropped.
#[derive(Debug)]
pub(crate) struct Reserved {
    budget: Arc<Budget>,
    tenant: TenantId,
    bytes: u64,
    /// How many of them count in [`Held::inside`].
    inside: u64,
}

impl Reserved {
    /// Returns a future that runs a read when it is the account's turn.
    pub(crate) fn in_turn<F: Future>(&self, read: F) -> impl Future<Output = F::Output> + use<F> {
        let (budget, tenant) = (Arc::clone(&self.budget), self.tenant);
        async move {
            let _turn = budget.reads.next(tenant.as_u64()).await;
            read.await
        }
    }

    /// Takes all of it over.
    pub(crate) fn take(&mut self) -> Self {
        Self {
            budget: Arc::clone(&self.budget),
            tenant: self.tenant,
            bytes: std::mem::take(&mut self.bytes),
            inside: std::mem::take(&mut self.inside),
        }
    }
}

impl Budget {
    pub(crate) fn new(limits: BudgetLimits) -> Self {
        Self {
            limits,
            held: Mutex::default(),
            reads: Turns::new(READS_MAX),
        }
    }

    /// Returns an empty reservation.
    pub(crate) fn nothing(self: &Arc<Self>, tenant: TenantId) -> Reserved {
        Reserved {
            budget: self.clone(),
            tenant,
            bytes: 0,
            inside: 0,
        }
    }

    /// Counts bytes of a tenant as in flight, unless that would be too many. What is alone is never too much.
    pub(crate) fn reserve(self: &Arc<Self>, tenant: TenantId, bytes: u64) -> Result<Reserved, Shortage> {
        let mut reserved = self.nothing(tenant);
        reserved.change(bytes)?;
        Ok(reserved)
    }

    /// Returns how many bytes a batch of a tenant should take at most, in place of `replaced` ones.
    fn share_left(&self, tenant: TenantId, replaced: u64) -> u64 {
        let (held, limits) = (self.lock(), self.limits);
        let own = held.of(tenant);
        let others = held.bytes - own.min(limits.half());
        let least = limits.share(others.min(held.inside)).min(LONG_BYTES);
        let share = limits.share(others).saturating_sub(SPARE_BYTES).max(least);
        share.saturating_sub(own - replaced).max(limits.small())
    }

    /// Notes that an answer was refused or lost as a whole. Its retry must ask for less.
    pub(crate) fn refused_whole(&self, tenant: TenantId, bytes: u64) {
        let (mut held, now) = (self.lock(), Instant::now());
        if bytes > LONG_BYTES && held.short_until.insert(tenant, now + SHORT_FOR).is_none() {
            held.short_until.retain(|_, until| now < *until);
        }
    }

    /// Returns how many of the `wanted` messages a receive should ask for, if its answer could be refused whole.
    pub(crate) fn messages_max(&self, tenant: TenantId, wanted: u32) -> u32 {
        let until = self.lock().short_until.get(&tenant).copied();
        if until.is_none_or(|until| until <= Instant::now()) {
            return wanted;
        }
        let fitting = (self.share_left(tenant, 0) / ESCAPED_BYTES_MAX).max(1);
        wanted.min(fitting.try_into().unwrap_or(wanted))
    }

    fn lock(&self) -> MutexGuard<'_, Held> {
        // Every change is whole: a panic elsewhere leaves the counts as they were.
        self.held.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Reserved {
    pub(crate) const fn bytes(&self) -> u64 {
        self.bytes
    }

    pub(crate) const fn tenant(&self) -> TenantId {
        self.tenant
    }

    /// Returns how many bytes this should count as at most, if it is a batch.
    pub(crate) fn share_max(&self) -> u64 {
        self.budget.share_left(self.tenant, self.bytes)
    }

    /// Counts as so many bytes from now on, unless that would be too many beside all others.
    pub(crate) fn change(&mut self, bytes: u64) -> Result<(), Shortage> {
        let limits = self.budget.limits;
        let mut held = self.budget.lock();
        let own = held.of(self.tenant);
        let (others, own) = (held.bytes - own.min(limits.half()), own - self.bytes);
        let inside = held.inside - self.inside;
        limits.check(others, others.min(inside), own, bytes)?;
        held.inside = inside + bytes;
        held.set(self.tenant, own + bytes, limits);
        drop(held);
        (self.bytes, self.inside) = (bytes, bytes);
        Ok(())
    }

    /// Notes that the bytes wait for a client from now on.
    pub(crate) fn wait_for_client(&mut self) {
        self.budget.lock().inside -= std::mem::take(&mut self.inside);
    }
}

impl Drop for Reserved {
    fn drop(&mut self) {
        let mut held = self.budget.lock();
        held.inside -= self.inside;
        let rest = held.of(self.tenant) - self.bytes;
        held.set(self.tenant, rest, self.budget.limits);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tenant(digits: &str) -> TenantId {
        digits.parse().unwrap()
    }

    #[test]
    fn one_tenant_leaves_room_for_the_others_and_all_stay_within_the_sum() {
        let limits = BudgetLimits {
            bytes_max: 100,
            tenant_bytes_max: 40,
        };
        let budget = Arc::new(Budget::new(limits));
        let (a, b, c) = (
            tenant("000000000001"),
            tenant("000000000002"),
            tenant("000000000003"),
        );
        let first = budget.reserve(a, 50).unwrap();
        assert_eq!(budget.reserve(a, 1).err(), Some(Shortage::Own));
        let second = budget.reserve(b, 25).unwrap();
        assert_eq!(budget.reserve(b, 1).err(), Some(Shortage::Own));
        assert_eq!(budget.reserve(c, 26).err(), Some(Shortage::All));
        let third = budget.reserve(c, 12).unwrap();
        drop(first);
        assert!(budget.reserve(a, 30).is_ok());
        drop((second, third));
        let alone = budget.reserve(a, 30).unwrap();
        assert_eq!(budget.reserve(a, 11).err(), Some(Shortage::Own), "its own limit");
        drop(alone);
        let held = budget.lock();
        assert_eq!((held.bytes, held.inside, held.by_tenant.len()), (0, 0, 0));
    }

    #[test]
    fn one_long_answer_leaves_the_others_their_half() {
        let budget = Arc::new(Budget::new(BudgetLimits::default()));
        let (a, b) = (tenant("000000000001"), tenant("000000000002"));
        for mebibytes in [129, 256, 1_000] {
            let _long = budget.reserve(a, mebibytes << 20).unwrap();
            assert_eq!(budget.reserve(b, 65 << 20).err(), Some(Shortage::Own));
            let others = Vec::from_iter((0..100).map_while(|_| budget.reserve(b, 1 << 20).ok()));
            assert_eq!(others.len(), 64);
        }
    }

    fn of_a_small_server() -> Arc<Budget> {
        Arc::new(Budget::new(BudgetLimits {
            bytes_max: 32 << 20,
            ..BudgetLimits::default()
        }))
    }

    proptest::proptest! {
        #[test]
        fn unread_answers_of_any_number_of_accounts_leave_room_for_one_more(
            lengths in proptest::collection::vec(1_u64..16 << 20, 1..40),
        ) {
            let (budget, mut unread) = (of_a_small_server(), Vec::new());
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
            lengths in proptest::collection::vec(MODEST_BYTES + 1..20 << 20, 1..40),
        ) {
            let budget = of_a_small_server();
            let answer = |(number, bytes)| budget.reserve(tenant(&format!("{number:012}")), bytes);
            let _long = Vec::from_iter((2..).zip(lengths).map(answer));
            let messages = [1 << 20; 3].map(|bytes| answer((1, bytes)));
            proptest::prop_assert!(messages.iter().all(Result::is_ok));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn receives_are_short_for_a_while_after_a_long_answer_was_refused() {
        let budget = of_a_small_server();
        let (a, b) = (tenant("000000000001"), tenant("000000000002"));
        let _long = budget.reserve(a, 16 << 20).unwrap();
        budget.refused_whole(a, LONG_BYTES);
        budget.refused_whole(b, 10 << 20);
        assert_eq!([a, b].map(|who| budget.messages_max(who, 10)), [10, 1]);
        tokio::time::advance(SHORT_FOR).await;
        assert_eq!(budget.messages_max(b, 10), 10);
    }

    #[test]
    fn the_longest_batch_leaves_its_account_room_for_a_send() {
        let budget = of_a_small_server();
        let _batches = Vec::from_iter((1..=8).map(|number| {
            let who = tenant(&format!("{number:012}"));
            let batch = budget.reserve(who, budget.share_left(who, 0)).unwrap();
            assert!(budget.reserve(who, 1 << 20).is_ok(), "account {number}");
            batch
        }));
    }

    #[test]
    fn small_contents_find_room_beside_large_ones() {
        let budget = Arc::new(Budget::new(BudgetLimits::default()));
        let (a, b) = (tenant("000000000001"), tenant("000000000002"));
        let _large = [
            budget.reserve(a, 156 << 20).unwrap(),
            budget.reserve(b, 64 << 20).unwrap(),
        ];
        assert!(budget.reserve(b, SMALL_BYTES).is_ok());
        assert_eq!(budget.reserve(b, SMALL_BYTES + 1).err(), Some(Shortage::Own));
    }

    #[tokio::test]
    async fn few_reads_wait_for_storage_at_once_and_accounts_take_turns() {
        let budget = Arc::new(Budget::new(BudgetLimits::default()));
        let ends = Arc::new(tokio::sync::Semaphore::new(0));
        let (begin, mut begun) = tokio::sync::mpsc::unbounded_channel();
        let (busy, quiet) = (tenant("000000000001"), tenant("000000000002"));
        for who in [busy; 10 * READS_MAX].into_iter().chain([quiet]) {
            let (ends, begin) = (ends.clone(), begin.clone());
            tokio::spawn(budget.reserve(who, 1).unwrap().in_turn(async move {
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
    fn what_is_larger_than_the_limit_passes_alone() {
        let limits = BudgetLimits {
            bytes_max: 10,
            tenant_bytes_max: 10,
        };
        let budget = Arc::new(Budget::new(limits));
        let a = tenant("000000000001");
        let mut large = budget.reserve(a, 1).unwrap();
        assert_eq!(large.change(1_000), Ok(()));
        assert!(budget.reserve(a, 1).is_err());
        drop(large);
        assert!(budget.reserve(a, 1).is_ok());
    }
}
