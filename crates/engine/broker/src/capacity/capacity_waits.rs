//! The owner's records of jobs that wait for capacity, kept from one check to the next.
//!
//! The records only avoid useless deliveries, so a new leader can start without them.

use std::collections::BTreeMap;
use std::time::Duration;

use job_core::{Ledger, Precedence, RowId, State};
use types::{LogIndex, TenantId};

use crate::capacity::admit::shortages::Need;

/// Time for which capacity is reserved for a woken job that has not retried yet. All workers may be busy.
const RESERVED_FOR: Duration = Duration::from_secs(5);
/// Initial backoff after a job was woken but still did not fit, for example because a child was larger than expected.
/// The backoff doubles each time.
const PAUSE_MIN: Duration = Duration::from_millis(500);
const PAUSE_MAX: Duration = Duration::from_secs(30);
/// Initial time for which a parent job is woken only if a whole group of children fits. After that, capacity for one
/// child is enough to wake the parent. The time doubles whenever the job has to wait again after a wake-up.
const BULK_WAIT_MIN: Duration = Duration::from_secs(5);
const BULK_WAIT_MAX: Duration = Duration::from_secs(300);
/// Time after which the record of a job is dropped if no check has seen the job waiting.
const REMEMBERED: Duration = Duration::from_secs(60);

/// The state that an owner keeps between two checks for jobs that wait for capacity.
#[derive(Debug, Default)]
pub(crate) struct CapacityWaits {
    /// The time of the last check, and the index of the last entry at that time.
    pub(crate) last_check: Option<(Duration, LogIndex)>,
    /// Number of finished workflows that the last check selected for removal, by account.
    pub(crate) taken: BTreeMap<TenantId, usize>,
    waiters: BTreeMap<(TenantId, RowId), WatchedJob>,
}

/// A job that waits for capacity, or was woken recently.
#[derive(Debug, Clone, Copy)]
struct WatchedJob {
    terms: WaitConditions,
    /// The time at which a check first saw the job's current wait. `seen` is the time of the latest such check.
    since: Duration,
    seen: Duration,
    pause: Duration,
    bulk_wait: Duration,
    /// The capacity that was reserved for the job when it was woken. `seen` is then the time of the wake-up.
    reserved: Option<Need>,
}

/// The circumstances in which a job waits for capacity. If a woken job waits again in the same circumstances, the
/// wake-up was useless.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct WaitConditions {
    pub(crate) parts: u32,
    pub(crate) precedence: Precedence,
    pub(crate) has_open_children: bool,
    pub(crate) bytes_max: Option<u64>,
}

impl CapacityWaits {
    /// Records that a job is waiting for capacity. Returns `None` during the job's backoff. Otherwise returns whether
    /// the job has waited so long that capacity for one child is enough to wake it.
    pub(crate) fn record_wait(
        &mut self,
        key: (TenantId, RowId),
        terms: WaitConditions,
        now: Duration,
    ) -> Option<bool> {
        let watched = self.waiters.entry(key).or_insert(WatchedJob {
            terms,
            since: now,
            seen: now,
            pause: Duration::ZERO,
            bulk_wait: BULK_WAIT_MIN,
            reserved: None,
        });

        if watched.reserved.take().is_some() {
            watched.since = now;
            watched.pause = (2 * watched.pause).clamp(PAUSE_MIN, PAUSE_MAX);
            watched.bulk_wait = (2 * watched.bulk_wait).min(BULK_WAIT_MAX);
        }
        if watched.terms != terms {
            watched.terms = terms;
            watched.pause = Duration::ZERO;
        }

        watched.seen = now;
        let waited = now.saturating_sub(watched.since);
        (waited >= watched.pause).then_some(waited >= watched.bulk_wait)
    }

    /// Reserves capacity for a job that is being woken. The job must have been passed to `record_wait` just before.
    pub(crate) fn reserve(&mut self, key: (TenantId, RowId), need: Need) {
        self.waiters
            .entry(key)
            .and_modify(|watched| watched.reserved = Some(need));
    }

    /// Returns the capacity reserved for the account's jobs that were woken recently and have not retried yet.
    pub(crate) fn reserved(&self, ledger: &Ledger, tenant: TenantId, now: Duration) -> Need {
        let has_not_tried = |row: RowId, watched: &WatchedJob| {
            ledger.try_read(row).is_some_and(|row| {
                matches!(row.job.state, State::Queued | State::Running)
                    && ledger.part_totals(&row.job).count() == watched.terms.parts
            })
        };

        let [first, last] = [0, u32::MAX].map(|row| (tenant, RowId::from_number(row)));
        self.waiters
            .range(first..=last)
            .filter(|(_, watched)| now.saturating_sub(watched.seen) < RESERVED_FOR)
            .filter_map(|((_, row), watched)| watched.reserved.filter(|_| has_not_tried(*row, watched)))
            .fold(Need::default(), |sum, need| sum + need)
    }

    pub(crate) fn forget_old(&mut self, now: Duration) {
        self.waiters
            .retain(|_, watched| now.saturating_sub(watched.seen) < REMEMBERED);
    }
}
