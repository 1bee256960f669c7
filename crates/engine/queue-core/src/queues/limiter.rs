//! The limits of a queue's jobs, and their stored state. `rules/jobs/limits.rs` enforces the limits.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use types::QueueId;

use super::rate_window::{Rate, RateWindow};

/// Bytes charged for a queue's concurrency and rate limiter, assuming a full rate window.
pub(crate) const LIMITER_BYTES: u64 = 2_560;

/// The limits of a queue's jobs. The default has no limits.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "StoredLimits", into = "StoredLimits")]
pub struct JobLimits {
    /// Maximum number of messages that run (are leased) at once.
    pub concurrency: Option<u32>,
    /// Maximum number of messages per group that run at once. Does not apply to messages without a group.
    pub concurrency_per_group: Option<u32>,
    /// Maximum rate at which messages are delivered.
    pub rate: Option<Rate>,
    /// Maximum rate at which the messages of one group are delivered. Does not apply to messages without a group. This
    /// field and the next require feature level 27.
    pub rate_per_group: Option<Rate>,
    /// Time after which a quarantined job is discarded.
    pub quarantine_seconds: Option<u32>,
}

impl JobLimits {
    /// Returns whether any limit requires feature level 27.
    pub const fn needs_safe_defaults(&self) -> bool {
        self.rate_per_group.is_some() || self.quarantine_seconds.is_some()
    }

    /// Returns whether any limit can keep a message from starting.
    pub(crate) const fn restricts_starts(&self) -> bool {
        self.concurrency.is_some()
            || self.concurrency_per_group.is_some()
            || self.rate.is_some()
            || self.rate_per_group.is_some()
    }
}

/// The stored form of [`JobLimits`]. The first two variants are the format below feature level 27, which begins with an
/// optional `concurrency`.
#[derive(Serialize, Deserialize)]
enum StoredLimits {
    WithoutConcurrency(Option<u32>, Option<Rate>),
    WithConcurrency(u32, Option<u32>, Option<Rate>),
    Extended([Option<u32>; 3], [Option<Rate>; 2]),
}

impl From<JobLimits> for StoredLimits {
    fn from(limits: JobLimits) -> Self {
        let per_group = limits.concurrency_per_group;
        match limits.concurrency {
            concurrency if limits.needs_safe_defaults() => Self::Extended(
                [concurrency, per_group, limits.quarantine_seconds],
                [limits.rate, limits.rate_per_group],
            ),
            Some(concurrency) => Self::WithConcurrency(concurrency, per_group, limits.rate),
            None => Self::WithoutConcurrency(per_group, limits.rate),
        }
    }
}

impl From<StoredLimits> for JobLimits {
    fn from(stored: StoredLimits) -> Self {
        let ([concurrency, concurrency_per_group, quarantine_seconds], [rate, rate_per_group]) = match stored
        {
            StoredLimits::WithoutConcurrency(per_group, rate) => ([None, per_group, None], [rate, None]),
            StoredLimits::WithConcurrency(most, per_group, rate) => {
                ([Some(most), per_group, None], [rate, None])
            }
            StoredLimits::Extended(numbers, rates) => (numbers, rates),
        };
        Self {
            concurrency,
            concurrency_per_group,
            rate,
            rate_per_group,
            quarantine_seconds,
        }
    }
}

/// The limits of a queue, and the number of running messages.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct LimitsStatus {
    /// The limits.
    pub limits: JobLimits,
    /// Messages under a lease.
    pub running: u64,
}

/// The stored state of a queue that has limits.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Limiter {
    pub(crate) limits: JobLimits,
    pub(crate) window: RateWindow,
    /// FIFO groups taken out of the serving order because they are at their concurrency limit, which happens if
    /// messages received before the limit was set are still running. A group returns when one of its messages changes,
    /// or when the limits change.
    pub(crate) held_groups: BTreeSet<u32>,
}

/// The limiters of a snapshot, by queue.
pub(crate) type Limiters = BTreeMap<QueueId, Limiter>;
