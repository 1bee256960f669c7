//! Waits that end on a date, even while a fixture is stored in the repository.
//!
//! A set of waits and the backoff of a step follow the wall clock. Once such a wait has ended, a server wakes the job as
//! soon as it opens the store, so the recorded responses about the job no longer hold.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use serde_json::Value;

use super::call::{Call, Step};
use super::features::{job_options, rounds, sagas};
use super::transcript::remove;

/// Upper bound on the duration of a test, during which a wait must not end unexpectedly.
const MARGIN: Duration = Duration::from_secs(3_600);

/// The fields of a queue's entry in a list that change when one of its jobs wakes.
const COUNTS: [&str; 7] = [
    "delayed",
    "jobs",
    "oldest_age_seconds",
    "oldest_due_age_seconds",
    "state",
    "visible",
    "waiting_jobs",
];

/// A queue with a job whose wait ends on a date.
struct DatedQueue {
    name: &'static str,
    wait_seconds: u32,
    /// Whether the calls that run the job to its end get the same responses after the date.
    ends_alike: bool,
}

const DATED_QUEUES: [DatedQueue; 4] = [
    // A delayed job stays delayed, but no longer shows its wait once the date has passed.
    DatedQueue {
        name: "reports",
        wait_seconds: job_options::DELAY_SECONDS,
        ends_alike: true,
    },
    DatedQueue {
        name: "retries",
        wait_seconds: sagas::RETRY_SECONDS,
        ends_alike: true,
    },
    DatedQueue {
        name: "rounds",
        wait_seconds: rounds::WAIT_SECONDS,
        ends_alike: false,
    },
    DatedQueue {
        name: "listeners",
        wait_seconds: sagas::WAIT_SECONDS,
        ends_alike: false,
    },
];

impl DatedQueue {
    /// Returns the earliest date at which a wait can end, from the recorded creation time of the queue.
    fn earliest_end(&self, steps: &[Step]) -> Option<SystemTime> {
        let details = steps.iter().filter(|step| step.answer["name"] == self.name);
        let created = details
            .filter_map(|step| {
                step.answer["attributes"]["CreatedTimestamp"]
                    .as_str()?
                    .parse::<u64>()
                    .ok()
            })
            .min()?;
        Some(UNIX_EPOCH + Duration::from_secs(created + u64::from(self.wait_seconds)))
    }

    /// Returns whether the response to `call` is different once the wait has ended.
    fn affects(&self, call: &Call) -> bool {
        let (Call::Control { method, path, .. } | Call::Rest { method, path, .. }) = call else {
            return false;
        };
        path.split(['/', '?']).any(|part| part == self.name) && (method == "GET" || !self.ends_alike)
    }

    /// Removes the numbers that include the job from a list of queues or accounts.
    fn forget_counts(&self, answer: &mut Value) {
        if let Some(sums) = answer.get_mut("sums") {
            remove(sums, &COUNTS);
        }

        let accounts = answer.get_mut("tenants").and_then(Value::as_array_mut);
        for usage in accounts
            .into_iter()
            .flatten()
            .filter_map(|account| account.get_mut("usage"))
        {
            remove(usage, &["bytes"]);
        }

        let queues = answer.get_mut("queues").and_then(Value::as_array_mut);
        for queue in queues.into_iter().flatten() {
            if queue["name"] == self.name {
                remove(queue, &COUNTS);
            }
        }
    }
}

/// Removes the expectations about waits that have ended.
pub(super) fn forget_ended_waits(steps: &mut Vec<Step>) {
    let horizon = SystemTime::now() + MARGIN;
    for queue in &DATED_QUEUES {
        if queue.earliest_end(steps).is_some_and(|end| end <= horizon) {
            steps.retain(|step| !queue.affects(&step.call));
            for step in steps.iter_mut() {
                queue.forget_counts(&mut step.answer);
            }
        }
    }
}
