//! Finds the worker whose jobs keep a queue's due messages waiting. This read-only view is for operators.

use std::sync::Arc;
use std::time::Duration;

use job_core::{Event, EventKind, Job, JobId, State};
use types::{QueueId, Sequence, Slot, Timestamp};

use crate::messages::header::{Delivery, NO_GROUP};
use crate::{Page, Partition, Queue};

/// Number of a queue's oldest messages that are inspected.
const OLDEST_MAX: usize = 128;
/// Time without a delivery, in the queue or in one group, after which the running jobs are taken as the cause.
const QUIET_MIN: Duration = Duration::from_secs(300);
/// Wait of the oldest due message from which its group is inspected, so that a queue that keeps up costs nothing.
const GROUP_WAIT_MIN: Duration = Duration::from_secs(60);
/// Maximum number of job ids that are listed.
const JOBS_MAX: usize = 3;

/// The worker that runs the oldest running job of a queue, or of one of the queue's groups.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OldestJobWorker {
    /// The worker's name, if it sent one.
    pub worker: Option<String>,
    /// The ids of the first few jobs that the worker runs.
    pub jobs: Vec<JobId>,
    /// The group that these jobs block, if they keep the queue's oldest due message from starting.
    pub group: Option<Arc<str>>,
}

impl OldestJobWorker {
    /// Describes the worker of the first of the `running` jobs.
    fn new(running: &[Job], group: Option<Arc<str>>) -> Option<Self> {
        let worker = worker_of(running.first()?);
        let own = running.iter().filter(|job| worker_of(job) == worker);

        Some(Self {
            worker: worker.map(str::to_owned),
            jobs: own.take(JOBS_MAX).map(|job| job.spec.id.clone()).collect(),
            group,
        })
    }
}

impl Partition {
    /// Returns the worker whose jobs block the group of the oldest `due` message. Otherwise returns the worker of the
    /// oldest running job, if messages wait and none has been delivered for a while.
    pub(super) fn oldest_job_worker(
        &self,
        id: QueueId,
        due: Option<(Duration, Slot)>,
        now: Timestamp,
    ) -> Option<OldestJobWorker> {
        let queue = self.queue(id)?;
        if queue.open_jobs == 0 || queue.running() == 0 || queue.counters.visible == 0 {
            return None;
        }

        let blocking = due.and_then(|(wait, slot)| self.group_blocker(queue, slot, wait));
        let is_quiet = queue
            .totals
            .last_received
            .is_none_or(|at| now.since(at) >= QUIET_MIN);
        if blocking.is_some() || !is_quiet {
            return blocking;
        }
        OldestJobWorker::new(&self.oldest_running_jobs(queue, None), None)
    }

    /// Returns the worker of the long jobs that fill the group of the message at `slot`, which has waited for `wait`.
    fn group_blocker(&self, queue: &Queue, slot: Slot, wait: Duration) -> Option<OldestJobWorker> {
        let group = self.slab.header(slot).group;
        if group == NO_GROUP || wait < GROUP_WAIT_MIN {
            return None;
        }

        let limit = if queue.is_fifo() {
            1
        } else {
            queue.limits().concurrency_per_group?
        };
        let name = &self.groups.get(group).name;
        if name.is_empty() {
            return None;
        }

        // A group whose jobs take turns is busy, not blocked.
        let mut running = self.oldest_running_jobs(queue, Some(group));
        running.retain(|job| self.attempt_age(job) >= wait.min(QUIET_MIN));
        if running.len() < limit as usize {
            return None;
        }
        OldestJobWorker::new(&running, Some(Arc::clone(name)))
    }

    /// Returns the running jobs among the queue's oldest messages, of one `group` or of all.
    fn oldest_running_jobs(&self, queue: &Queue, group: Option<u32>) -> Vec<Job> {
        let oldest = queue.entries(Page::After(Sequence(0)), OLDEST_MAX);

        let running = oldest.into_iter().flatten().filter_map(|(sequence, slot)| {
            let header = self.slab.find(queue.id(), sequence, slot)?;
            if header.delivery != Delivery::InFlight || group.is_some_and(|group| group != header.group) {
                return None;
            }
            self.job_in_hand(slot).filter(|job| job.state == State::Running)
        });
        running.collect()
    }

    /// Returns the time for which a job's current attempt has run.
    fn attempt_age(&self, job: &Job) -> Duration {
        let started = last_delivery(job).map_or(self.wall, |event| event.at);
        Duration::from_millis(self.wall.as_millis().saturating_sub(started.as_millis()))
    }
}

fn last_delivery(job: &Job) -> Option<Event<'_>> {
    let events = job.events.iter();
    events.filter(|event| event.kind == EventKind::Delivered).last()
}

fn worker_of(job: &Job) -> Option<&str> {
    last_delivery(job)?.word
}
