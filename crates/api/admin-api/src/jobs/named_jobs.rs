//! The jobs that a bulk action names by id, each with the state in which the operator saw it.

use std::collections::BTreeMap;

use admin_model::jobs::NamedJob;
use broker::{Broker, BrokerError};
use futures_util::future::join_all;
use job_core::{Job, JobsSnapshot, SkipReason};
use queue_core::QueueError;
use types::{QueueKey, TenantId};

use crate::jobs::matches::Match;
use crate::jobs::row::job_state;
use crate::protocol::answer::AdminAnswer;
use crate::protocol::refusals::refused;

/// Number of jobs that are read at once, so that the account's other calls are not crowded out.
const READS_AT_ONCE: usize = 100;

/// The named jobs that the action has not selected so far, by queue and id.
pub(super) struct NamedJobs<'a> {
    left: BTreeMap<&'a str, BTreeMap<&'a str, &'a NamedJob>>,
}

impl<'a> NamedJobs<'a> {
    pub(super) fn new(jobs: &'a [NamedJob]) -> Self {
        let mut left = BTreeMap::<_, BTreeMap<_, _>>::new();
        for job in jobs {
            left.entry(job.queue.as_str())
                .or_default()
                .insert(job.id.as_str(), job);
        }
        Self { left }
    }

    /// Selects a job of `snapshot` if it is named, and still is as the operator saw it. Returns whether it was selected.
    pub(super) fn take(&mut self, snapshot: &JobsSnapshot, found: &Match<'_>) -> bool {
        let Some(of_queue) = self.left.get_mut(found.queue.name.as_str()) else {
            return false;
        };
        let Some(&named) = of_queue.get(&*found.id) else {
            return false;
        };

        let is_selected = snapshot
            .picked(found.pick)
            .is_some_and(|row| is_as_seen(named, &row.job));
        if is_selected {
            of_queue.remove(&*found.id);
        }
        is_selected
    }

    /// Returns the reason for each job that was not selected.
    pub(super) async fn skip_reasons(
        self,
        broker: &Broker,
        account: TenantId,
    ) -> Result<Vec<SkipReason>, AdminAnswer> {
        let left: Vec<&NamedJob> = self.left.into_values().flat_map(BTreeMap::into_values).collect();

        let mut reasons = Vec::with_capacity(left.len());
        for batch in left.chunks(READS_AT_ONCE) {
            let reads: Vec<_> = batch
                .iter()
                .map(|named| skip_reason(broker, account, named))
                .collect();
            for reason in join_all(reads).await {
                reasons.push(reason.map_err(|error| refused(&error))?);
            }
        }
        Ok(reasons)
    }
}

fn is_as_seen(named: &NamedJob, job: &Job) -> bool {
    named.state.is_none_or(|state| job_state(job.state) == state)
        && named.epoch.is_none_or(|epoch| epoch == job.epoch)
        && (named.wait_id.is_none() || named.wait_id == job.wait_id())
}

async fn skip_reason(broker: &Broker, tenant: TenantId, named: &NamedJob) -> Result<SkipReason, BrokerError> {
    let (Ok(name), Ok(id)) = (named.queue.parse(), named.id.parse()) else {
        return Ok(SkipReason::Gone);
    };
    let job = match broker.job(QueueKey { tenant, name }, id).await {
        Err(BrokerError::Queue(QueueError::NoSuchJob | QueueError::NoSuchQueue)) => None,
        answer => answer?.job,
    };

    Ok(match job {
        None => SkipReason::Gone,
        Some(job) if job.has_ended() => SkipReason::Ended,
        Some(job) if is_as_seen(named, &job) => SkipReason::WrongState,
        Some(_) => SkipReason::Changed,
    })
}
