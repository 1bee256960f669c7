//! Caches and indexes that are kept between requests, so that identical queries share one result.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use diagnosis::findings::{OnsetTimes, QueueFindings};
use diagnosis::samples::Sample;
use job_core::{BusyWorker, Outline};
use parking_lot::Mutex;
use queue_core::{Retries, Usage};
use types::{QueueId, TenantId};

use crate::protocol::answer::AdminAnswer;
use crate::state::found_jobs::{FoundGroups, FoundJobs};
use crate::state::recent::ResultCache;

/// Cache lifetime of a result, as a multiple of the time taken to compute the result. With 100, a repeated search of
/// all jobs takes one percent of a core.
const SHARED_FOR_COSTS: u32 = 100;

/// The usage of each account.
pub(crate) type Usages = BTreeMap<TenantId, Usage>;

/// Cached results and indexes of one partition, shared by all requests.
#[derive(Debug, Default)]
pub(crate) struct Lookups {
    pub(crate) outline: Mutex<Outline>,
    pub(crate) jobs: ResultCache<SharedAnswer<FoundJobs>>,
    pub(crate) quarantines: ResultCache<SharedAnswer<FoundGroups>>,
    pub(crate) workers: ResultCache<SharedAnswer<Vec<BusyWorker>>>,
    pub(crate) retries: ResultCache<SharedAnswer<BTreeMap<QueueId, Retries>>>,
    /// Lock that allows only one `/find` search at a time.
    pub(crate) find_turn: tokio::sync::Mutex<()>,
    /// Lock held while matching jobs are counted or their inputs are searched.
    pub(crate) count_turn: tokio::sync::Mutex<()>,
    /// Lock held while a bulk action selects its jobs, so that waiting requests do not each hold a list of jobs.
    pub(crate) pick_turn: tokio::sync::Mutex<()>,
    /// The usage of all accounts, with the sample from which the usage was computed.
    pub(crate) usages: Mutex<(Weak<Sample>, Arc<Usages>)>,
    pub(crate) findings: tokio::sync::Mutex<(Weak<Sample>, Arc<QueueFindings>, OnsetTimes)>,
}

impl Lookups {
    /// Clears the cached job searches, quarantine groups, workers and retry data, so that the next callers get fresh results.
    pub(crate) fn forget(&self) {
        self.jobs.forget();
        self.quarantines.forget();
        self.workers.forget();
        self.retries.forget();
    }
}

/// A cached result, with the time at which the result was computed and the duration of the computation.
#[derive(Debug)]
pub(crate) struct SharedAnswer<A> {
    pub(crate) answer: A,
    made: Instant,
    cost: Duration,
}

impl<A> SharedAnswer<A> {
    pub(crate) fn age_seconds(&self) -> f64 {
        self.made.elapsed().as_millis() as f64 / 1_000.0
    }
}

impl<A> ResultCache<SharedAnswer<A>> {
    /// Returns a result that is at most `max_age` seconds old, or older if the result was expensive to compute. Without
    /// `max_age`, the result is fresh. `compute` also returns its computation time, excluding any time spent waiting.
    pub(crate) async fn share(
        &self,
        question: &(impl Debug + Sync),
        max_age: Option<u32>,
        compute: impl Future<Output = Result<(A, Duration), AdminAnswer>>,
    ) -> Result<Arc<SharedAnswer<A>>, AdminAnswer> {
        let is_usable =
            |is_young, last: &SharedAnswer<A>| is_young || last.made.elapsed() < last.cost * SHARED_FOR_COSTS;
        let make = async {
            let (answer, cost) = compute.await?;
            let made = Instant::now();
            Ok(SharedAnswer { answer, made, cost })
        };
        Ok(self
            .get(format!("{question:?}"), max_age, is_usable, make)
            .await?
            .1)
    }
}
