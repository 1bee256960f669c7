//! The test kit: crashes a handler after every step, without a server, so that a test can count its effects.
//!
//! [`WorkflowTest`] does the same for the durable steps of a workflow, and also runs children and sends signals.
//!
//! A crash drops the handler's future. Unlike in a real crash, destructors run.

use std::sync::Arc;

use ::client::FiniteValue;
pub use job_core::State;
use serde::Serialize;
use serde::de::DeserializeOwned;

pub use crate::integrations::workflow_test::{WorkflowRun, WorkflowTest};
use crate::replay::engine::drive;
use crate::replay::job::{Claim, Claimed, Job};
use crate::replay::lease::Halt;
use crate::replay::memory::{Memory, NOW, result_of};
pub use crate::values::completion::Completion;
use crate::values::error::JobError;
use crate::values::payload::decode;
use crate::values::result::ResultRef;
use crate::worker::attempt::{Attempt, invoke};
use crate::worker::event::{Boundary, Event, Observer};
use crate::worker::ledger::{HttpLedger, Ledger};
use crate::worker::steps::Steps;

/// The result of one test job, which was set to crash at a given step boundary.
#[derive(Debug, Clone)]
pub struct Run {
    /// The id of the job. Its queue is `test`.
    pub id: String,
    pub boundary: Boundary,
    /// False if the handler never reached the boundary, for example because it has no `effect`.
    pub was_killed: bool,
    /// The final state: succeeded or quarantined.
    pub state: State,
    pub result: Option<ResultRef>,
    /// The error code of a quarantined job.
    pub code: Option<String>,
}

/// Runs nine jobs with this payload. Each job crashes once, at a different [`Boundary`], and is then redelivered
/// without delay until it succeeds or is quarantined.
///
/// # Panics
/// If the payload cannot be written as JSON.
pub async fn kill_at_every_step<T: DeserializeOwned>(
    payload: impl Serialize,
    handler: impl AsyncFn(Job<T>, Steps) -> Result<(), JobError>,
) -> Vec<Run> {
    kill_at_every_step_with(HttpLedger, payload, handler).await
}

/// Runs [`kill_at_every_step`] with a custom ledger, which must be empty.
pub async fn kill_at_every_step_with<T: DeserializeOwned, L: Ledger>(
    ledger: L,
    payload: impl Serialize,
    handler: impl AsyncFn(Job<T>, Steps<L>) -> Result<(), JobError>,
) -> Vec<Run> {
    let runs = kill_at_every_step_with_completions(ledger, payload, handler).await;
    runs.into_iter().map(|(run, _)| run).collect()
}

/// Runs [`kill_at_every_step_with`], and also returns the output and follow-ups that each job succeeded with.
pub async fn kill_at_every_step_with_completions<T: DeserializeOwned, L: Ledger>(
    ledger: L,
    payload: impl Serialize,
    handler: impl AsyncFn(Job<T>, Steps<L>) -> Result<(), JobError>,
) -> Vec<(Run, Completion)> {
    let payload = serde_json::to_string(&FiniteValue(&payload)).expect("the payload must be JSON");
    let ledger = Arc::new(ledger);
    let mut runs = Vec::new();

    for boundary in Boundary::ALL {
        let id = format!("killed-when-{boundary:?}").to_lowercase();
        let memory = Memory::new(id.parse().expect("it has letters and hyphens only"), &payload);
        let mut was_killed = false;
        let mut completion = Completion::default();

        while let Some(claim) = Claim::in_memory(&memory, &payload) {
            let attempt = Attempt {
                job: Claimed::in_memory(claim, &memory, false),
                ledger: Arc::clone(&ledger),
                observer: killer((!was_killed).then_some(boundary)),
                queue_creator: None,
            };

            let is_killed = || attempt.job.lease.has_ended();
            let ending = attempt
                .run(async |steps| drive(&attempt.job, invoke(&handler, decode(&payload)?, steps)).await)
                .await;
            if is_killed() {
                memory.job().lapse(NOW).expect("the job is running");
            } else {
                attempt.report(ending, None).await;
            }

            if memory.job().state == State::Succeeded {
                completion = attempt.job.draft().completion.clone();
            }
            was_killed |= is_killed();
        }

        let job = memory.job();
        let code = job.error.as_ref().map(|error| error.code.to_string());
        let run = Run {
            id,
            boundary,
            was_killed,
            state: job.state,
            result: result_of(&job),
            code,
        };
        runs.push((run, completion));
    }
    runs
}

fn killer(at: Option<Boundary>) -> Observer {
    Arc::new(move |event| {
        if let Event::Reached(job, boundary) = event
            && at == Some(boundary)
        {
            job.lease.halt(Halt::Lost);
        }
    })
}
