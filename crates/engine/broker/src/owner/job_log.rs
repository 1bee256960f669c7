//! Logs and counts job events, on the node that proposed the command. Payloads, checkpoints and error texts are never
//! logged.

use std::collections::BTreeMap;
use std::time::Duration;

use job_core::{EventKind, Job, Row, RowId};
use queue_core::{Command, Partition, Queue};
use tracing::{Level, enabled, event, field, warn};
use types::{FreeText, TenantId};

use crate::encryption::Keyring;
use crate::owner::observer::JobCount;

/// Maximum number of `info` lines per account and second. Further lines are logged at `debug`, so that no account can
/// flood the log. Warnings about dropped jobs are thinned out above the same count.
const INFO_LINES_MAX: u32 = 100;
/// The codes with which the server itself quarantines a job.
const SERVER_CODES: [&str; 4] = ["max_attempts", "worker_crashed", "unsupported", "expired"];
/// The code with which the server discards a job on its own, without a request.
const DROP_CODE: &str = "content_lost";

/// The rate-limited logger of job events.
#[derive(Debug, Default)]
pub(crate) struct JobLog {
    second: u64,
    /// Number of events in the current second, by account and log level. Dropped jobs are counted under `warn`,
    /// separately from `info` events.
    events: BTreeMap<(Option<TenantId>, Level), u32>,
}

impl JobLog {
    /// Reports an event of the command that was just applied.
    pub(crate) fn report(
        &mut self,
        partition: &Partition,
        keyring: &Keyring,
        command: &Command,
        (row, event): (RowId, EventKind),
        now: Duration,
        counts: &mut Vec<JobCount>,
    ) {
        let is_routine = matches!(event, EventKind::Enqueued | EventKind::Delivered);
        if is_routine && !enabled!(target: "jobs", Level::DEBUG) {
            return;
        }

        let Some(Row { home, job, .. }) = partition.ledger().try_read(row) else {
            return;
        };

        let milliseconds = ends_run(event).then(|| run_millis(&job)).flatten();
        let has_code = matches!(
            event,
            EventKind::Failed | EventKind::Quarantined | EventKind::Discarded
        );
        let error = if has_code { job.error.as_ref() } else { None };
        let code = error.map(|error| &*error.code);
        counts.extend(milliseconds.map(JobCount::Ran));
        counts.extend(count_of(&job, event, code));

        let key = partition.queue(home.queue).map(Queue::key);
        let account = key.map(|key| key.tenant);
        if let Some(reason) = drop_reason(command, &job, event) {
            counts.push(JobCount::Dropped(reason));
            // Beyond the limit, log one line per doubling, which still shows how many jobs are dropped.
            let in_this_second = self.count(account, Level::WARN, now);
            if in_this_second <= INFO_LINES_MAX || in_this_second.is_power_of_two() {
                let queue = key.map(field::display);
                let kind = job.spec.kind.as_deref();
                warn!(
                    target: "jobs",
                    queue,
                    job_id = &*job.spec.id,
                    kind,
                    reason,
                    in_this_second,
                    "a job was discarded although nobody asked for it"
                );
                return;
            }
        }

        // This is a macro because the level of a log line must be a constant.
        macro_rules! log {
            ($level:expr) => {
                event!(
                    target: "jobs",
                    $level,
                    event = event.name(),
                    queue = key.map(field::display),
                    job_id = &*job.spec.id,
                    kind = job.spec.kind.as_deref(),
                    attempt = job.attempt,
                    code,
                    result_key = result_key(&job, keyring).as_deref(),
                    milliseconds,
                    "job event"
                )
            };
        }

        if matches!(event, EventKind::Quarantined | EventKind::LeaseExpired) && self.has_room(account, now) {
            log!(Level::INFO);
        } else {
            log!(Level::DEBUG);
        }
    }

    /// Counts a line about an account, and returns whether the line may still be logged at `info`.
    pub(super) fn has_room(&mut self, account: Option<TenantId>, now: Duration) -> bool {
        self.count(account, Level::INFO, now) <= INFO_LINES_MAX
    }

    /// Counts an event of an account at a log level, and returns the count for the current second.
    fn count(&mut self, account: Option<TenantId>, level: Level, now: Duration) -> u32 {
        if std::mem::replace(&mut self.second, now.as_secs()) != now.as_secs() {
            self.events.clear();
        }
        let count = self.events.entry((account, level)).or_default();
        *count = count.saturating_add(1);
        *count
    }
}

/// Returns the reason if this event means that the server discarded the job on its own. The command is checked too,
/// because a caller may choose the same codes.
fn drop_reason(command: &Command, job: &Job, event: EventKind) -> Option<&'static str> {
    if event != EventKind::Discarded {
        return None;
    }

    let code = &job.error.as_ref()?.code;
    let is_asked = matches!(command, Command::Job { call, .. }
        if call.id == job.spec.id && call.step.discard_code() == Some(code));
    (**code == *DROP_CODE && !is_asked).then_some(DROP_CODE)
}

/// Returns the decrypted key of a job's result. Returns `None` if the job has no result, or if this node cannot decrypt
/// the key.
fn result_key(job: &Job, keyring: &Keyring) -> Option<FreeText> {
    let mut key = job.result.as_ref()?.key.clone();
    keyring.decrypt_texts(&mut key).ok().map(|()| key)
}

/// Returns whether the event marks the end of a handler's run.
const fn ends_run(event: EventKind) -> bool {
    matches!(
        event,
        EventKind::Succeeded | EventKind::Failed | EventKind::Continued
    )
}

/// Returns the time from the last delivery of a job to its last event.
fn run_millis(job: &Job) -> Option<u64> {
    let delivered = job
        .events
        .iter()
        .filter(|event| event.kind == EventKind::Delivered)
        .last()?;
    Some(job.events.iter().last()?.at.as_millis() - delivered.at.as_millis())
}

/// Returns whether the job's last failure was a timeout. The job's error code cannot show this, because the code
/// becomes `max_attempts` after the last attempt.
fn has_timed_out(job: &Job) -> bool {
    let failures = job.events.iter().filter(|event| event.kind == EventKind::Failed);
    failures.last().is_some_and(|event| event.word == Some("timeout"))
}

fn count_of(job: &Job, event: EventKind, code: Option<&str>) -> Option<JobCount> {
    match event {
        EventKind::Succeeded | EventKind::Cancelled | EventKind::Discarded => {
            Some(JobCount::Ended(event.name()))
        }

        EventKind::Quarantined => {
            let own = SERVER_CODES.into_iter().find(|own| Some(*own) == code);
            Some(JobCount::Quarantined(own.unwrap_or("worker")))
        }

        EventKind::Failed => has_timed_out(job).then_some(JobCount::TimedOut),
        EventKind::WaitStarted => job
            .awaited()
            .map(|first| JobCount::Wait(first.wait.target.name())),
        EventKind::PathChanged => Some(JobCount::PathChanged),
        EventKind::DuplicateSuppressed => Some(JobCount::Repeated),
        EventKind::LateCallRejected => Some(JobCount::LateCall),

        EventKind::Created
        | EventKind::OutboxPublished
        | EventKind::Enqueued
        | EventKind::Delivered
        | EventKind::ResultReserved
        | EventKind::ResultSaved
        | EventKind::RetryScheduled
        | EventKind::Snoozed
        | EventKind::LeaseExpired
        | EventKind::LeaseRegained
        | EventKind::CancelRequested
        | EventKind::Replayed
        | EventKind::RunRequested
        | EventKind::WaitEnded
        | EventKind::Continued
        | EventKind::Replaced
        | EventKind::HookDue
        | EventKind::HookRan
        | EventKind::HookFailed
        | EventKind::AckSent => None,
    }
}
