//! The rules for many customers in one queue: rates and holds of groups, lifetimes, failure hooks and replacements.
//!
//! `model.rs` has seeded runs against a reference model. The other files have named cases.

mod hooks;
mod lifetimes;
mod model;
pub(crate) mod stored;
mod submissions;
mod throttles;

use std::sync::Arc;

use job_core::{Failure, FailureClass, Hooks, Job, NewJob, State, Word};
use queue_core::{Claimant, Command, EnqueueEntry, Handle, JobLimits, Outcome, Rate, WorkerReport};

use crate::job_queue::{JobQueue, entry};

/// A lease that outlasts every test that does not wait for its end.
const LEASE_SECONDS: u32 = 40_000;

/// Returns a worker that has a default hook, or none.
pub(crate) fn claimant(has_hook: bool) -> Claimant {
    Claimant {
        name: Word::known("worker"),
        hooks: has_hook.then(|| Arc::new(Hooks::All)),
    }
}

/// Returns a job of the kind `export` in a group, with `change` applied. The empty name stands for no group.
fn job(id: usize, group: &str, change: impl FnOnce(&mut NewJob)) -> EnqueueEntry {
    let mut entry = entry(id, |spec| spec.kind = Some(Word::known("export")));
    entry.group = (!group.is_empty()).then(|| group.into());
    change(entry.job.as_mut().unwrap());
    entry
}

fn expiring(id: usize, seconds: u32) -> EnqueueEntry {
    job(id, "a", |job| job.extras.expires_seconds = Some(seconds))
}

const fn hold(seconds: u32) -> WorkerReport {
    WorkerReport::Snooze {
        seconds,
        holds_group: true,
        is_unstarted: false,
    }
}

fn retry(seconds: u32) -> WorkerReport {
    WorkerReport::Fail {
        failure: Failure::new(FailureClass::Transient, Word::known("down"), "the bank is down"),
        retry_after_seconds: Some(seconds),
        backoff: None,
        detail: None,
        max_attempts: None,
    }
}

fn per_group(jobs: u32, per_seconds: u32) -> JobLimits {
    JobLimits {
        rate_per_group: Some(Rate { jobs, per_seconds }),
        ..JobLimits::default()
    }
}

impl JobQueue {
    fn set_limits(&mut self, limits: JobLimits) {
        let queue = self.home;
        self.node
            .apply(&Command::LimitJobs { queue, limits })
            .outcome
            .unwrap();
    }

    /// Advances both clocks, and ticks.
    fn pass(&mut self, millis: u64) {
        self.node.wall += millis;
        self.node.tick(millis);
        self.node.partition.check_invariants();
    }

    fn claim_command(&self, worker: Option<Claimant>, max: u32, lease_seconds: u32) -> Command {
        Command::Receive {
            queue: self.home,
            max,
            visibility_timeout_seconds: Some(lease_seconds),
            is_long_poll: false,
            attempt: None,
            name: 0,
            worker,
        }
    }

    /// Claims all available jobs, and returns each as its worker sees it.
    fn claim_as(&mut self, worker: Claimant, lease_seconds: u32) -> Vec<((usize, Handle), Job)> {
        let claim = self.claim_command(Some(worker), 10_000, lease_seconds);
        let Ok(Outcome::Received(taken)) = self.node.apply(&claim).outcome else {
            panic!("the claim was rejected");
        };

        let jobs = taken
            .into_iter()
            .map(|taken| (taken.handle, taken.claim.unwrap().job.unwrap()));
        jobs.map(|(handle, job)| ((job.spec.id.parse().unwrap(), handle), job))
            .collect()
    }

    /// Claims the only available job with a worker that has a hook.
    fn claim_with_hook(&mut self) -> ((usize, Handle), Job) {
        let mut claimed = self.claim_as(claimant(true), LEASE_SECONDS);
        assert_eq!(claimed.len(), 1);
        claimed.remove(0)
    }

    fn state(&self, id: usize) -> State {
        self.job(id).unwrap().state
    }

    fn error_code(&self, id: usize) -> String {
        self.job(id).unwrap().error_code().unwrap().to_owned()
    }
}
