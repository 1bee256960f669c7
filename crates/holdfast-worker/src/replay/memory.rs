//! An in-memory job that follows the same rules as a job on the server. The test kit uses this instead of HTTP.

mod parts;

use std::sync::{Arc, Mutex, MutexGuard};

use job_core::limits::{DELIVERIES_MAX, MAX_ATTEMPTS_DEFAULT, UNSUPPORTED_MAX};
use job_core::{
    Checkpoint, EventRefusal, Failure, FailureClass, Job, JobId, Moment, NewJob, OUT_OF_ATTEMPTS, Spec, Word,
};
use types::{Timestamp, WallTime};

use crate::client::part::{Additions, Page, WaitResponse, Waits};
use crate::replay::call::Call;
use crate::replay::carryover::Carryover;
use crate::replay::memory::parts::MemoryParts;
use crate::values::error::Error;
use crate::values::result::{ResultRef, Saved};

/// The fixed current time. Time does not pass in memory, because the test kit ends leases and delays itself.
pub(crate) const NOW: Moment = Moment {
    at: Timestamp::ZERO,
    wall: WallTime::from_millis(0),
    // The current rules apply, whichever level introduced them.
    level: u32::MAX,
};

#[derive(Clone)]
pub(crate) struct Memory {
    job: Arc<Mutex<Job>>,
    parts: Arc<Mutex<MemoryParts>>,
    postponements: Arc<Mutex<Postponements>>,
    /// The state that the test kit's single worker keeps between deliveries.
    pub(crate) carryover: Carryover,
    /// The real time at which the test submitted the job.
    pub(crate) created: jiff::Timestamp,
}

/// The number of deliveries that have postponed the job since its last progress. A server keeps such a job waiting, but
/// a test must end.
#[derive(Default)]
struct Postponements {
    snoozed: u32,
    unsupported: u8,
}

impl Memory {
    pub(crate) fn new(id: JobId, payload: &str) -> Self {
        let digest = Spec::digest_of(None, 1, payload.as_bytes());
        let spec = Spec {
            id,
            kind: None,
            payload_version: 1,
            digest,
            run_at: None,
        };

        let new = NewJob {
            spec,
            source: None,
            created: None,
            max_attempts: None,
            via: job_core::SubmissionSource::Call,
            extras: job_core::Extras::default(),
        };
        Self {
            job: Arc::new(Mutex::new(Job::new(new, MAX_ATTEMPTS_DEFAULT, NOW))),
            parts: Arc::default(),
            postponements: Arc::default(),
            carryover: Carryover::default(),
            created: jiff::Timestamp::now(),
        }
    }

    /// Returns a quarantined job to its queue with all its attempts, as a cancel does if undos are due.
    pub(crate) fn requeue(&self, payload: &str) {
        let mut job = self.job();
        let mut new = Self::new(job.spec.id.clone(), payload).job().clone();
        new.max_attempts = job.max_attempts;
        *job = new;
    }

    pub(crate) fn job(&self) -> MutexGuard<'_, Job> {
        self.job.lock().expect("no handler runs under this lock")
    }

    pub(crate) fn parts(&self) -> MutexGuard<'_, MemoryParts> {
        self.parts.lock().expect("no handler runs under this lock")
    }

    fn postponements(&self) -> MutexGuard<'_, Postponements> {
        self.postponements
            .lock()
            .expect("no handler runs under this lock")
    }

    fn advance(&self) {
        self.job().advance();
        *self.postponements() = Postponements::default();
    }

    pub(crate) fn add_parts(&self, new: Additions<'_>) -> Result<Page, Error> {
        let before = self.parts().count();
        let stored = self.parts().add(new)?;
        if self.parts().count() > before {
            self.advance();
        }
        Ok(stored)
    }

    pub(crate) fn wait(&self, waits: &Waits) -> Result<WaitResponse, Error> {
        let before = self.parts().count();
        let answer = self.parts().wait(waits);

        let is_suspended = answer.state != "running";
        if is_suspended {
            let snoozed = self.job().snooze(0, NOW);
            snoozed.map_err(|refused| Error::Setup(refused.to_string()))?;
        }

        if is_suspended || self.parts().count() > before {
            self.advance();
        }
        Ok(answer)
    }

    pub(crate) fn apply(&self, call: &Call<'_>) -> Result<(), EventRefusal> {
        if let Call::Heartbeat {
            checkpoint: Some(text),
            checkpoint_step: Some(step),
            ..
        } = call
        {
            self.parts().save_checkpoint(step, text);
            return Ok(());
        }

        let mut job = self.job();
        if let Some(failure) = self.postponements().count(call) {
            return job.fail(failure, None, NOW).map(drop);
        }

        match *call {
            Call::Heartbeat { checkpoint, .. } => job
                .heartbeat(checkpoint.map(|text| Checkpoint(text.into())), NOW)
                .map(drop),
            Call::Result(result) => job.set_result(stored(result), NOW),
            Call::Succeed(result, _) => job.succeed(result.map(stored), NOW).map(drop),
            Call::Fail {
                failure,
                retry_after_seconds,
                ..
            } => job.fail(failure.clone(), retry_after_seconds, NOW).map(drop),
            Call::Snooze(ref postponement) => job.snooze(postponement.seconds, NOW).map(drop),
        }
    }
}

impl Postponements {
    /// Counts a call that postpones the job. Returns the failure that quarantines the job instead, once the job has been
    /// postponed too often.
    fn count(&mut self, call: &Call<'_>) -> Option<Failure> {
        match call {
            Call::Snooze(_) => {
                self.snoozed += 1;
                let message = "the handler snoozes in every delivery";
                (self.snoozed >= DELIVERIES_MAX)
                    .then(|| Failure::new(FailureClass::Permanent, Word::known(OUT_OF_ATTEMPTS), message))
            }
            Call::Fail { failure, .. } if failure.class == FailureClass::Unsupported => {
                self.unsupported += 1;
                (self.unsupported >= UNSUPPORTED_MAX)
                    .then(|| Failure::new(FailureClass::Permanent, failure.code.clone(), failure.message()))
            }
            Call::Heartbeat { .. } | Call::Result(_) | Call::Succeed(..) | Call::Fail { .. } => None,
        }
    }
}

pub(crate) fn result_of(job: &Job) -> Option<ResultRef> {
    job.result.as_ref().map(|result| ResultRef {
        key: result.key.to_string(),
        saved: result.saved.map(|(sha256, size)| Saved::new(sha256, size)),
    })
}

fn stored(result: &ResultRef) -> job_core::ResultRef {
    let saved = result.saved.as_ref().map(|saved| {
        let hash: [u8; 32] = hex::FromHex::from_hex(saved.sha256()).expect("a checksum is hexadecimal");
        (hash, saved.size())
    });
    job_core::ResultRef {
        key: result.key.as_str().into(),
        saved,
    }
}
