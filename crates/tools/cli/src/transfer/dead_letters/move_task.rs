//! Starts a message move task on the server, follows its progress, and explains its failure.

use std::thread;
use std::time::{Duration, Instant};

use client::Action;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::leftovers;
use crate::connection::member::{Member, read_object};
use crate::connection::session::Session;
use crate::display::output::counted;
use crate::display::progress::Progress;
use crate::invocation::failure::{Failure, Kind};
use crate::invocation::interrupt::Interrupt;
use crate::invocation::queue_arg::queue_name;

/// Initial interval between polls of a redrive. It is short, because most redrives finish immediately.
const PAUSE_MIN: Duration = Duration::from_millis(20);
/// Maximum interval between polls of a redrive.
const PAUSE_MAX: Duration = Duration::from_millis(500);
/// Maximum time that `--wait` keeps polling an unavailable server. A redrive continues after a server restart.
const RETRY_TIMEOUT: Duration = Duration::from_secs(60);

/// The input of StartMessageMoveTask.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct StartInput<'a> {
    pub(crate) source_arn: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) destination_arn: Option<Option<String>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) max_number_of_messages_per_second: Option<u64>,
}

/// The output of ListMessageMoveTasks.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct ListOutput {
    results: Member,
}

/// A message move task, as listed by ListMessageMoveTasks. Also decodes the outputs of StartMessageMoveTask (only
/// `task_handle`) and CancelMessageMoveTask (only `moved`).
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(crate) struct Task {
    pub(crate) task_handle: Member,
    pub(crate) status: Member,
    pub(crate) destination_arn: Member,
    pub(crate) started_timestamp: Member,
    pub(crate) failure_reason: Member,
    #[serde(rename = "ApproximateNumberOfMessagesMoved")]
    pub(crate) moved: Member,
    #[serde(rename = "ApproximateNumberOfMessagesToMove")]
    pub(crate) to_move: Member,
}

/// Runs a redrive to one destination until it ends, and returns the number of moved messages. `queue` is the name or
/// URL of the dead-letter queue.
pub(super) fn run_to_end(
    session: &mut Session,
    queue: &str,
    [source_arn, destination_arn]: [&str; 2],
    rate: Option<u64>,
    is_silent: bool,
    interrupt: &Interrupt,
) -> Result<u64, Failure> {
    let name = queue_name(queue);
    let input = StartInput {
        source_arn: Some(source_arn),
        destination_arn: Some(Some(destination_arn.to_owned())),
        max_number_of_messages_per_second: rate,
    };

    let what = format!("cannot move the messages of {name}");
    let started: Task = read_object(session.call(&what, Action::StartMessageMoveTask, &json!(input))?);

    let handle = &started.task_handle;
    let task = watch(
        session,
        name,
        Some(source_arn),
        handle,
        is_silent,
        Some(interrupt),
    )?;
    completed(session, queue, &task)
}

/// Returns the list of recent [`Task`]s as raw JSON.
pub(crate) fn tasks_of(session: &mut Session, queue: &str, arn: Option<&str>) -> Result<Member, Failure> {
    let input = json!({ "SourceArn": arn, "MaxResults": 10 });
    let what = format!("cannot list the redrives of {queue}");
    let output = session.call(&what, Action::ListMessageMoveTasks, &input)?;
    Ok(read_object::<ListOutput>(output).results)
}

/// Shows the progress of the task with this handle, and returns the task once it has ended.
pub(crate) fn watch(
    session: &mut Session,
    queue: &str,
    arn: Option<&str>,
    handle: &Value,
    is_silent: bool,
    interrupt: Option<&Interrupt>,
) -> Result<Task, Failure> {
    let progress = Progress::new("moving", 0, is_silent);
    let mut pause = PAUSE_MIN;
    let mut answered = Instant::now();
    let mut started = None;

    loop {
        match tasks_of(session, queue, arn) {
            Ok(tasks) => {
                answered = Instant::now();
                let tasks: Vec<Task> = tasks.into_objects();
                let Some(task) = tasks.iter().find(|task| *task.task_handle == *handle) else {
                    // A task loses its handle when it ends, and a newer task may have started since, so match by start
                    // time.
                    let mut ended = tasks.into_iter().filter(|task| task.task_handle.is_null());
                    let task =
                        ended.find(|task| started.is_none() || task.started_timestamp.as_u64() == started);
                    return Ok(task.unwrap_or_default());
                };

                started = task.started_timestamp.as_u64();
                if let Some(total) = task.to_move.as_u64() {
                    progress.set_total(total);
                }
                progress.set_done(moved(task));
            }
            Err(failure) if failure.kind == Kind::Unavailable && answered.elapsed() < RETRY_TIMEOUT => {}
            Err(failure) => {
                let hint = format!("the redrive was started; see: holdfast redrive list {queue}");
                return Err(Failure { hint, ..failure });
            }
        }

        if interrupt.is_some_and(Interrupt::is_requested) {
            return Err(Failure::new(
                Kind::Interrupted,
                "stopped waiting, but the server continues to move the messages",
                "a signal, such as Ctrl-C",
                format!("stop the server's move too: holdfast redrive cancel {queue}"),
            ));
        }

        thread::sleep(pause);
        pause = (pause * 2).min(PAUSE_MAX);
    }
}

/// Returns the number of messages that an ended task has moved, or an error if the task did not complete.
pub(crate) fn completed(session: &mut Session, queue: &str, task: &Task) -> Result<u64, Failure> {
    let status = task.status.as_str().unwrap_or("no longer listed");
    if status == "COMPLETED" {
        return Ok(moved(task));
    }

    let reason = task.failure_reason.as_str();
    let reason = reason.map_or_else(String::new, |reason| format!(": {reason}"));
    let messages = counted(moved(task), "message");
    let mut cause = format!("{} after {messages}{reason}", status.to_lowercase());

    let hint = if has_failed(task) {
        let (left, remedy) = explain(session, queue, task);
        cause.extend(left.map(|left| format!("; {left}")));
        remedy
    } else {
        "messages that were already moved stay moved; start the redrive again for the rest".to_owned()
    };

    let what = format!("the redrive of {} did not complete", queue_name(queue));
    let kind = if moved(task) > 0 {
        Kind::Partial
    } else {
        Kind::Failed
    };
    Err(Failure::new(kind, what, cause, hint))
}

pub(crate) fn has_failed(task: &Task) -> bool {
    task.status.as_str() == Some("FAILED")
}

/// Returns a description of the messages that a failed task could not return, if any are left, and a remedy.
pub(crate) fn explain(session: &mut Session, queue: &str, task: &Task) -> (Option<String>, String) {
    let name = queue_name(queue);
    let choose_destination = leftovers::choose_destination(name);
    if task.destination_arn.is_string() {
        return (None, choose_destination);
    }

    let url = session.queue_url(queue).ok();
    let Some(mut stuck) = url.and_then(|url| leftovers::count(session, &url)) else {
        let total = task.to_move.as_u64().unwrap_or_default();
        let messages = counted(total.saturating_sub(moved(task)), "message");
        let left = format!("left: about {messages} whose queue or subscription is gone, or that had none");
        let sources = format!("an operator can list them by source: holdfast messages sources {name}");
        return (Some(left), format!("{choose_destination}; {sources}"));
    };

    if stuck.iter().any(|leftover| !leftover.exists) {
        stuck.retain(|leftover| !leftover.exists);
    }
    let left = (!stuck.is_empty()).then(|| format!("left: {}", leftovers::describe(&stuck)));
    (left, leftovers::remedy(&stuck, name))
}

fn moved(task: &Task) -> u64 {
    task.moved.as_u64().unwrap_or_default()
}
