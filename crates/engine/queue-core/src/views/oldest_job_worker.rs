//! Finds the worker that holds a queue's jobs while nothing is delivered. This read-only view is for operators.

use std::time::Duration;

use job_core::{EventKind, JobId, State};
use types::{QueueId, Sequence, Timestamp};

use crate::messages::header::Delivery;
use crate::{Page, Partition};

/// Number of a queue's oldest messages that are inspected.
const OLDEST_MAX: usize = 128;
/// Time without a delivery after which the messages are inspected, so that a busy queue costs nothing.
const QUIET_MIN: Duration = Duration::from_secs(300);
/// Maximum number of job ids that are listed.
const JOBS_MAX: usize = 3;

/// The worker that runs the oldest running job of a queue.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OldestJobWorker {
    /// The worker's name, if it sent one.
    pub worker: Option<String>,
    /// The ids of the first few jobs that the worker runs.
    pub jobs: Vec<JobId>,
}

impl Partition {
    /// Returns the worker of the oldest running job, if messages wait and none has been delivered for a while.
    pub(super) fn oldest_job_worker(&self, id: QueueId, now: Timestamp) -> Option<OldestJobWorker> {
        let queue = self.queue(id)?;
        let is_quiet = queue
            .totals
            .last_received
            .is_none_or(|at| now.since(at) >= QUIET_MIN);
        if !is_quiet || queue.open_jobs == 0 || queue.running() == 0 || queue.counters.visible == 0 {
            return None;
        }

        let oldest = queue.entries(Page::After(Sequence(0)), OLDEST_MAX)?;
        let running = oldest.into_iter().filter_map(|(sequence, slot)| {
            if self.slab.find(id, sequence, slot)?.delivery != Delivery::InFlight {
                return None;
            }
            self.job_in_hand(slot).filter(|job| job.state == State::Running)
        });

        let mut found: Option<OldestJobWorker> = None;
        for job in running {
            let delivery = job
                .events
                .iter()
                .filter(|event| event.kind == EventKind::Delivered)
                .last();
            let worker = delivery.and_then(|event| event.word);

            let found = found.get_or_insert_with(|| OldestJobWorker {
                worker: worker.map(str::to_owned),
                jobs: Vec::new(),
            });
            if found.worker.as_deref() == worker && found.jobs.len() < JOBS_MAX {
                found.jobs.push(job.spec.id.clone());
            }
        }
        found
    }
}
