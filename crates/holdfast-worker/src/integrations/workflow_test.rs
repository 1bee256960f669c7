//! The test kit for workflows: runs a workflow and its children in memory, with a crash after the code of each step.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use ::client::FiniteValue;
use jiff::{SignedDuration, Timestamp};
use job_core::{JobId, State};
use serde::Serialize;
use serde_json::value::{RawValue, to_raw_value};
use serde_json::{Value, json};

use crate::client::part::{Part, PartError, Selection, Wait, WaitKind};
use crate::replay::job::{Claim, Claimed, ClaimedError};
use crate::replay::memory::{Memory, NOW};
use crate::values::completion::Completion;
use crate::values::error::{CANCELLED, JobError};
use crate::values::new_job::NewJob;
use crate::values::recorded::encode;
use crate::worker::attempt::{Attempt, AttemptOutcome};
use crate::worker::handler::Handler;
use crate::worker::ledger::{HttpLedger, Ledger};
use crate::worker::task_handler::TaskHandler;

/// Runs a workflow without a server, on a clock that jumps to the end of each wait.
///
/// ```
/// # use std::time::Duration;
/// # use holdfast_worker::testing::WorkflowTest;
/// # use holdfast_worker::{Handler, Job};
/// # async fn test() {
/// let order = Handler::workflow(async |job: Job<u32>, _| {
///     job.steps().sleep("cool-off", Duration::from_secs(3_600)).await?;
///     job.steps().signal::<bool>("approved", None).await
/// });
/// let test = WorkflowTest::new().handle("order", order).signal("approved", true);
/// assert_eq!(test.run_twice("order", 7).await.completion.output, true);
/// # }
/// ```
#[must_use = "nothing runs until `run_twice` is awaited"]
pub struct WorkflowTest<L = HttpLedger> {
    ledger: Arc<L>,
    handlers: BTreeMap<String, Handler<L>>,
    signals: BTreeMap<String, Box<RawValue>>,
    messages: Vec<(String, Box<RawValue>)>,
    /// The name of the wait at which a job is cancelled.
    cancelled_wait: Option<String>,
}

/// A job under test.
struct TestJob {
    submission: Value,
    memory: Memory,
    /// The quarantined children, which a rollback or a cancel of this job cancels.
    children: RefCell<Vec<(Part, TestJob)>>,
}

/// The result of a workflow under test.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct WorkflowRun {
    /// The final state: succeeded, quarantined or cancelled. It is waiting if the undo of a cancelled child has failed.
    pub state: State,
    /// The error code of a quarantined job.
    pub code: Option<String>,
    /// The output and the follow-ups that the workflow succeeded with.
    pub completion: Completion,
    /// The steps at which the workflow crashed, in order. Each crash came after the step's code and before its record.
    pub crashed: Vec<String>,
    /// Total time that the clock jumped for the workflow's own sleeps and timeouts. Children and the backoff of
    /// steps are not included.
    pub waited: Duration,
    /// The workflow's steps, children, signals and timers, with outputs.
    pub parts: Vec<Part>,
}

impl WorkflowTest {
    /// Creates a test without handlers.
    pub fn new() -> Self {
        Self::with_ledger(HttpLedger)
    }
}

impl Default for WorkflowTest {
    fn default() -> Self {
        Self::new()
    }
}

impl<L: Ledger> WorkflowTest<L> {
    /// Creates a test without handlers that uses a custom ledger, which must be empty.
    pub fn with_ledger(ledger: L) -> Self {
        Self {
            ledger: Arc::new(ledger),
            handlers: BTreeMap::new(),
            signals: BTreeMap::new(),
            messages: Vec::new(),
            cancelled_wait: None,
        }
    }

    /// Adds the handler for a kind, in all queues and payload versions. A job whose kind has no handler is quarantined.
    pub fn handle(mut self, kind: &str, handler: Handler<L>) -> Self {
        self.handlers.insert(kind.to_owned(), handler);
        self
    }

    /// Adds the handler of a task, like [`Self::handle`].
    pub fn handle_task(self, TaskHandler { task, handler }: TaskHandler<L>) -> Self {
        self.handle(&task.kind, handler)
    }

    /// Sends this signal to each job that waits for it. A wait for any other signal times out.
    ///
    /// # Panics
    /// If the value cannot be written as JSON.
    pub fn signal(mut self, name: &str, value: impl Serialize) -> Self {
        let value = encode(&value).expect("the value must be JSON");
        self.signals.insert(name.to_owned(), value);
        self
    }

    /// Puts this message into the inbox of each job before the job starts. A `select` takes the messages in the order
    /// of these calls, and then the signals. A wait that finds nothing times out.
    ///
    /// # Panics
    /// If the value cannot be written as JSON.
    pub fn send(mut self, channel: &str, value: impl Serialize) -> Self {
        let value = encode(&value).expect("the value must be JSON");
        self.messages.push((channel.to_owned(), value));
        self
    }

    /// Cancels a job when it is suspended at the sleep, signal, receive, select, gather or backoff with this name. The
    /// job's due undos then run.
    pub fn cancel_at(mut self, wait: &str) -> Self {
        self.cancelled_wait = Some(wait.to_owned());
        self
    }

    /// Runs a job until it succeeds or is quarantined. The job crashes once after the code of each step, before the
    /// step is recorded, so each step's code runs at least twice with the same key. Children run the same way, and end
    /// before their `gather` times out. A follow-up is returned but not run, even if it continues the job. The
    /// failure hook of a quarantined job runs once.
    ///
    /// # Panics
    /// If the payload cannot be written as JSON.
    pub async fn run_twice(&self, kind: &str, payload: impl Serialize) -> WorkflowRun {
        let payload = serde_json::to_string(&FiniteValue(&payload)).expect("the payload must be JSON");
        let job = json!({ "id": "workflow", "queue": "test", "kind": kind, "body": payload });
        self.run(&self.submit(job)).await
    }

    /// Runs a job like [`Self::run_twice`], with its group, metadata and other options.
    ///
    /// # Panics
    /// If the job's id or backoff is not valid.
    pub async fn run_job_twice(&self, job: &NewJob) -> WorkflowRun {
        let mut submission = job.encode().expect("the job must be valid");
        submission["queue"] = job
            .origin
            .as_ref()
            .map_or("test", |task| task.queue.as_str())
            .into();
        self.run(&self.submit(submission)).await
    }

    fn submit(&self, submission: Value) -> TestJob {
        let text = |field: &str| submission[field].as_str().unwrap_or_default();
        let id: JobId = text("id").parse().expect("the job's id must be valid");
        let memory = Memory::new(id, text("body"));
        memory.parts().crashed = Some(Vec::new());
        memory.parts().inbox.clone_from(&self.messages);

        let own_limit = submission["max_attempts"]
            .as_u64()
            .and_then(|attempts| attempts.try_into().ok());
        if let Some(attempts) = own_limit.or_else(|| self.handlers.get(text("kind"))?.max_attempts) {
            memory.job().max_attempts = attempts;
        }
        TestJob {
            submission,
            memory,
            children: RefCell::default(),
        }
    }

    async fn run(&self, test_job: &TestJob) -> WorkflowRun {
        let TestJob {
            submission, memory, ..
        } = test_job;
        let text = |field: &str| submission[field].as_str().unwrap_or_default();
        let unsupported = Handler::unsupported();
        let handler = self.handlers.get(text("kind")).unwrap_or(&unsupported);

        let mut completion = Completion::default();
        let mut last_error = None;
        while let Some(mut claim) = test_job.claim(memory) {
            claim.backoff = claim.backoff.or(handler.backoff);
            let attempt = self.attempt(Claimed::in_memory(claim, memory, handler.is_workflow));
            last_error = deliver(memory, &attempt, handler).await;
            completion = attempt.job.draft().completion.clone();

            if self.is_cancel_due(memory) {
                memory.parts().cancel();
                if memory.parts().marks.is_empty() {
                    return WorkflowRun::new(memory, completion, Some(State::Cancelled));
                }
            } else if memory.parts().is_suspended && !self.wake(test_job).await {
                return WorkflowRun::new(memory, completion, Some(State::Waiting));
            }
        }

        let is_cancelled = memory.parts().is_cancelling && memory.job().error_code() == Some(CANCELLED);
        let run = WorkflowRun::new(memory, completion, is_cancelled.then_some(State::Cancelled));
        if let (State::Quarantined, Some(hook)) = (run.state, &handler.hook) {
            Box::pin(self.run_hook(test_job, hook, last_error)).await;
        }
        run
    }

    /// Runs the failure hook of a quarantined job. The hook's outcome does not change the job.
    async fn run_hook(&self, test_job: &TestJob, hook: &Handler<L>, last_error: Option<JobError>) {
        let failed = test_job.memory.job().clone();
        let memory = Memory::new(failed.spec.id.clone(), "");
        let mut claim = test_job.claim(&memory).expect("a new job can be delivered");

        let detail =
            |read: fn(&JobError) -> Option<&str>| last_error.as_ref().and_then(read).map(str::to_owned);
        claim.on_failure = true;
        claim.attempt = failed.attempt;
        claim.error_code = failed.error_code().map(str::to_owned);
        claim.failed_step = last_error
            .as_ref()
            .and_then(JobError::failed_step)
            .map(|step| step.to_string());
        claim.error = failed.error.as_ref().map(|error| ClaimedError {
            code: error.code.to_string(),
            message: error.message().to_owned(),
            error_type: detail(JobError::error_type),
            stack: detail(JobError::stack),
        });

        let attempt = self.attempt(Claimed::in_memory(claim, &memory, false));
        attempt.run(|steps| hook.start(steps, &[])).await;
    }

    fn is_cancel_due(&self, memory: &Memory) -> bool {
        let parts = memory.parts();
        let is_chosen = |wait: &Wait| self.cancelled_wait.as_ref() == Some(&wait.name);
        parts.is_suspended && !parts.is_cancelling && parts.pending_waits().iter().any(is_chosen)
    }

    fn attempt(&self, job: Arc<Claimed>) -> Attempt<L> {
        Attempt {
            job,
            ledger: Arc::clone(&self.ledger),
            observer: Arc::new(|_| {}),
            queue_creator: None,
        }
    }

    /// Ends the first wait that is for children or for one of the test's signals. Otherwise the earliest wait times out.
    /// Returns false if the job can never wake.
    async fn wake(&self, job: &TestJob) -> bool {
        let memory = &job.memory;
        let waits = memory.parts().pending_waits();
        for wait in waits {
            let name = (wait.awaited == WaitKind::Signal).then(|| wait.of.as_ref().unwrap_or(&wait.name));
            let unused = wait
                .signals
                .iter()
                .filter(|signal| !memory.parts().has_won(signal));
            let signal = name
                .into_iter()
                .chain(unused)
                .find_map(|name| self.signals.get_key_value(name));
            if let Some((signal, value)) = signal {
                memory.parts().signal(signal, value.clone());
                break;
            }

            if wait.awaited == WaitKind::Gather {
                let children = memory.parts().open_children(&wait);
                for (part, submission) in children {
                    self.run_child(job, part, self.submit(job.adopt(submission)))
                        .await;
                }
                break;
            }

            if wait.awaited == WaitKind::CancelledChildren {
                for (part, child) in job.children.take() {
                    child.memory.parts().cancel_in_quarantine();
                    child
                        .memory
                        .requeue(child.submission["body"].as_str().unwrap_or_default());
                    self.run_child(job, part, child).await;
                }
                if !memory.parts().is_over(&wait) {
                    return false;
                }
            }
        }

        memory.parts().wake();
        true
    }

    async fn run_child(&self, parent: &TestJob, part: Part, child: TestJob) {
        let needs_no_worker = child.memory.parts().is_cancelling && child.memory.parts().marks.is_empty();
        let mut run = if needs_no_worker {
            WorkflowRun::new(&child.memory, Completion::default(), Some(State::Cancelled))
        } else {
            Box::pin(self.run(&child)).await
        };

        // A child that can never wake holds up its parent like a quarantined one.
        if matches!(run.state, State::Quarantined | State::Waiting) {
            run.state = State::Quarantined;
            parent.children.borrow_mut().push((part.clone(), child));
        }
        parent.memory.parts().update_child(ended(part, run));
    }
}

impl TestJob {
    /// Delivers the job from `memory`, with the fields of its submission.
    fn claim(&self, memory: &Memory) -> Option<Claim> {
        let submission = &self.submission;
        let text = |field: &str| submission[field].as_str().map(str::to_owned);
        let seconds = |field: &str| submission[field].as_i64().map(SignedDuration::from_secs);

        let created = self.memory.created;
        let run_at = text("run_at").and_then(|time| time.parse::<Timestamp>().ok());
        let delayed = created + seconds("delay_seconds").unwrap_or_default();
        let due = run_at.map_or(delayed, |time| time.max(created));

        Some(Claim {
            queue: text("queue").unwrap_or_default(),
            kind: text("kind"),
            group: text("group"),
            payload_version: serde_json::from_value(submission["payload_version"].clone()).ok(),
            metadata: serde_json::from_value(submission["metadata"].clone()).unwrap_or_default(),
            backoff: serde_json::from_value(submission["backoff"].clone()).ok(),
            parent: serde_json::from_value(submission["parent"].clone()).ok(),
            key: text("key"),
            returns: submission["returns"] == true,
            created: Some(created.to_string()),
            run_at: text("run_at"),
            expires_at: seconds("expires_seconds").map(|lifetime| (due + lifetime).to_string()),
            ..Claim::in_memory(memory, submission["body"].as_str().unwrap_or_default())?
        })
    }

    /// Adds to a child's submission the fields that the server takes from this job.
    fn adopt(&self, mut child: Value) -> Value {
        let parent = &self.submission;
        child["parent"] = json!({ "queue": parent["queue"], "id": parent["id"] });
        if child.get("group").is_none() {
            child["group"] = parent["group"].clone();
        }
        child
    }
}

impl WorkflowRun {
    /// Describes a job that has ended. `state` replaces the job's own, which knows neither cancels nor waits.
    fn new(memory: &Memory, completion: Completion, state: Option<State>) -> Self {
        let job = memory.job();
        let parts = memory.parts();
        let code = if state.is_none() {
            job.error_code().map(str::to_owned)
        } else {
            None
        };
        let state = state.unwrap_or(job.state);

        Self {
            state,
            code,
            completion: if state == State::Succeeded {
                completion
            } else {
                Completion::default()
            },
            crashed: parts.crashed.clone().unwrap_or_default(),
            waited: parts.waited,
            parts: parts.read(Selection::default()),
        }
    }
}

impl<L> fmt::Debug for WorkflowTest<L> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "WorkflowTest({:?})", self.handlers.keys())
    }
}

/// Runs one delivery and reports its outcome, unless it has crashed. Returns the handler's error.
async fn deliver<L: Ledger>(memory: &Memory, attempt: &Attempt<L>, handler: &Handler<L>) -> Option<JobError> {
    let ending = attempt.run(|steps| handler.start(steps, &[])).await;
    let error = match &ending {
        AttemptOutcome::Failed(error) => Some(error.duplicate()),
        AttemptOutcome::Done(_) | AttemptOutcome::Halted(_) | AttemptOutcome::TurnedAway(_) => None,
    };

    if attempt.job.lease.has_ended() {
        let mut job = memory.job();
        // Reset the count: concurrent steps crash in a row, which must not look like a job that crashes workers.
        job.crashes = 0;
        job.lapse(NOW).expect("the job is running");
    } else {
        attempt.report(ending, None).await;
    }
    error
}

fn ended(child: Part, run: WorkflowRun) -> Part {
    let exact = run.completion.exact_output().map(RawValue::to_owned);
    Part {
        state: run.state.name().to_owned(),
        error: run.code.map(|code| PartError { code, message: None }),
        output: exact.or_else(|| to_raw_value(&run.completion.output).ok()),
        ..child
    }
}
