//! Lists a workflow's parts (steps, children, signals and timers) for `jobs show`, and replays a workflow's quarantined
//! children.

use rest_model::job::JobsQuery;
use rest_model::parts::PartsQuery;
use rest_model::replay::{ReplayInput, ReplayedJob};
use rest_model::route::Nothing;
use rest_model::routes::{Job, JobWithTimeline, ListJobs, ListParts, Part, QueuePath, ReplayJob, ShowJob};
use rest_model::timeline::JobQuery;
use serde_json::json;

use super::fields::merge;
use super::name::{HasName, JobName};
use super::printed::{self, Output, tenant_option};
use super::rows::{self, SHOWN_MAX};
use crate::connection::request::{Answer, Request, documents, read_rows};
use crate::connection::session::Session;
use crate::display::output::{counted, or_dash};
use crate::display::progress::Progress;
use crate::display::terminal::blank;
use crate::display::verbatim;
use crate::invocation::dry_run;
use crate::invocation::failure::{Failure, Kind};

const PAGE: usize = 1_000;

/// Shows a job with its first `SHOWN_MAX` workflow rows and all failed steps, or with all rows if `wants_all` is set.
/// The JSON output also has the stored parts in `listed_parts`. With `wants_payload`, the job's unread messages follow.
pub(super) fn show(
    session: &mut Session,
    mut job: Answer<JobWithTimeline>,
    wants_all: bool,
    wants_payload: bool,
) -> Result<Output, Failure> {
    if job.workflow().parts > Some(0) {
        let max = if wants_all { usize::MAX } else { SHOWN_MAX };
        let mut parts = list(session, &job.name(), None, max)?;
        // The server lists steps first, so unshown steps can exist only if the last part shown is a step.
        if !wants_all && parts.get(SHOWN_MAX - 1).is_some_and(|last| last.kind == "step") {
            let others = list(session, &job.name(), Some("step"), usize::MAX)?
                .into_iter()
                .skip(SHOWN_MAX);
            let failed_step = job.summary().failed_step.as_deref();
            parts.extend(others.filter(|step| step.state == "failed" || Some(&*step.name) == failed_step));
        }
        merge(&mut job.document, json!({ "listed_parts": documents(&parts) }));
    }

    if job
        .summary()
        .wait
        .as_ref()
        .is_some_and(|wait| wait.reason == "snoozed")
    {
        let is_held_back = is_listed_as_held_back(session, &job);
        if let Some(wait) = job
            .reply
            .job
            .summary
            .as_mut()
            .and_then(|summary| summary.wait.as_mut())
        {
            wait.held_back = Some(is_held_back);
        }
    }

    let mut text = printed::job(&job, &tenant_option(session));
    text += &rows::table(session, &job.reply.job, &mut job.document, wants_all)?;

    if wants_payload && job.workflow().unread > Some(0) {
        let messages = unread_messages(session, &job.name())?;
        text.push('\n');
        text.extend(messages.iter().map(unread_line));

        let rows = messages.into_iter().map(|message| message.document).collect();
        verbatim::insert_list(&mut job.document, "unread_messages", rows);
    }
    Ok(Output::new("jobs.show", text, job.document))
}

/// Returns the unread messages of a job with their values, the oldest first.
fn unread_messages(session: &mut Session, job: &JobName) -> Result<Vec<Answer<Part>>, Failure> {
    let query = PartsQuery {
        kind: Some("unread".to_owned()),
        output: true,
        ..PartsQuery::default()
    };

    // The server lists the messages channel by channel.
    let mut messages = read_pages(session, job, query, usize::MAX)?;
    messages.sort_by_key(|message| message.started);
    Ok(messages)
}

/// Formats an unread message. The value is JSON, as `jobs send --output` takes it.
fn unread_line(message: &Answer<Part>) -> String {
    let channel = or_dash(message.channel.as_ref());
    let value = verbatim::field(&message.document, "output");
    let value = value.unwrap_or_else(|| message.document["output"].to_string());
    printed::labelled(&[("unread", format!("{channel}  {value}"))])
}

/// Returns whether a circuit breaker holds back a snoozed job, which the jobs API reports only in lists. If the list
/// cannot be read, the job is shown as snoozed.
fn is_listed_as_held_back(session: &mut Session, job: &Job) -> bool {
    // Of all ids with this prefix, the exact id sorts first.
    let query = JobsQuery {
        prefix: job.id.to_string(),
        max: Some(1),
        ..JobsQuery::default()
    };
    let Ok(page) = session.rest_fetch::<ListJobs>(&QueuePath::new(&*job.queue), &query) else {
        return false;
    };

    let wait = page
        .jobs
        .first()
        .and_then(|listed| listed.summary().wait.as_ref());
    wait.is_some_and(|wait| wait.held_back == Some(true))
}

/// Replays the quarantined children of a job, and then the job itself if it is quarantined. The JSON output is the job
/// with the extra fields `replayed_children` and `skipped_children`.
pub(super) fn replay_children(
    session: &mut Session,
    job: &Job,
    accepts_path: bool,
    as_json: bool,
) -> Result<Output, Failure> {
    let name = job.name();
    let is_quarantined = job.state == "quarantined";
    let children = match job
        .workflow()
        .children
        .as_ref()
        .map(|children| children.quarantined)
    {
        Some(1..) => quarantined_below(session, &name)?,
        Some(0) | None => Vec::new(),
    };

    let Some(first) = children.first().or(is_quarantined.then_some(&name)) else {
        return Err(Failure::new(
            Kind::NotFound,
            "there is nothing to replay",
            format!(
                "{name} is {}, and none of its children is quarantined",
                blank(&job.state)
            ),
            format!("list its children: holdfast jobs show {name} --parts"),
        ));
    };

    if dry_run::is_dry_run() {
        let request = Request::for_jobs::<ReplayJob>(&first.path(), &Nothing {}, &ReplayInput::default());
        session.rehearse_rest(&request.method, &request.target)?;
    }
    dry_run::stop_before(|| {
        let then = if is_quarantined {
            ", then the job itself"
        } else {
            ""
        };
        let count = counted(children.len(), "quarantined child job");
        let change =
            json!({ "job": name.to_string(), "children": children.len(), "replays_job": is_quarantined });
        (format!("replay {count} of {name}{then}"), change)
    })?;

    let accept_path = accepts_path.then_some(true);
    let (replayed, skipped) = replay_each(session, &children, accept_path, as_json)?;
    if is_quarantined {
        let input = ReplayInput {
            accept_path,
            ..ReplayInput::default()
        };
        replay(session, &name, &input).map_err(|failure| after(replayed, failure))?;
    }

    let mut job = session.rest_fetch::<ShowJob>(&name.path(), &JobQuery::default())?;
    merge(
        &mut job.document,
        json!({ "replayed_children": replayed, "skipped_children": skipped }),
    );

    let text = format!(
        "replayed {}\n{}{}",
        counted(replayed, "child job"),
        printed::unwanted(skipped),
        printed::state(&job)
    );
    Ok(Output::new("jobs.replay", text, job.document))
}

/// Formats the state of a replayed job, and the numbers of steps, signals, children and messages that the replay dropped.
pub(super) fn with_dropped(job: &ReplayedJob<'static>) -> String {
    let Some(dropped) = &job.dropped else {
        return printed::state(job);
    };

    let messages = dropped.messages.map(|count| {
        format!(
            "dropped {} too: send again what the workflow needs\n",
            counted(count, "received message")
        )
    });
    format!(
        "{}dropped {}, {} and {}: the workflow starts over\n{}",
        printed::state(job),
        counted(dropped.steps, "step"),
        counted(dropped.signals, "signal"),
        counted(dropped.children, "child job"),
        messages.unwrap_or_default()
    )
}

/// Returns the quarantined descendants of `job` in replay order. A child that failed because of its own children comes
/// after those children, because the child would fail again if it were replayed first.
fn quarantined_below(session: &mut Session, job: &JobName) -> Result<Vec<JobName>, Failure> {
    let mut found = Vec::new();
    for child in list(session, job, Some("child"), usize::MAX)? {
        if child.state == "quarantined" {
            if child
                .error
                .as_ref()
                .is_some_and(|error| error.code == "child_failed")
            {
                found.extend(quarantined_below(session, &JobName::from_child(&child))?);
            }
            found.push(JobName::from_child(&child));
        }
    }
    Ok(found)
}

/// Replays each child. Returns the number of children replayed, and the number skipped because their parent has ended
/// or no longer waits for them.
fn replay_each(
    session: &mut Session,
    children: &[JobName],
    accept_path: Option<bool>,
    as_json: bool,
) -> Result<(u64, u64), Failure> {
    let progress = Progress::new("replaying", children.len() as u64, as_json).quiet_in_logs();
    let input = ReplayInput {
        if_wanted: Some(true),
        accept_path,
        ..ReplayInput::default()
    };
    let mut replayed = 0;
    let mut skipped = 0;
    for child in children {
        match replay(session, child, &input) {
            Ok(is_replayed) => replayed += u64::from(is_replayed),
            Err(failure) if failure.code() == "too_late" => skipped += 1,
            Err(failure) => return Err(after(replayed, failure)),
        }
        progress.add(1);
    }
    Ok((replayed, skipped))
}

/// Replays one job. Returns `false` if another client has replayed or discarded the job in the meantime.
fn replay(session: &mut Session, job: &JobName, input: &ReplayInput<'static>) -> Result<bool, Failure> {
    match session.rest_send::<ReplayJob>(&job.path(), &Nothing {}, input) {
        Err(failure) if ["not_quarantined", "job_ended"].contains(&failure.code()) => Ok(false),
        answer => answer.map(|_| true),
    }
}

fn after(replayed: u64, mut failure: Failure) -> Failure {
    if replayed > 0 {
        let count = counted(replayed, "child job");
        failure.hint += &format!("; then repeat the command, which has replayed {count} so far");
    }
    failure
}

fn list(
    session: &mut Session,
    job: &JobName,
    part_type: Option<&str>,
    max: usize,
) -> Result<Vec<Answer<Part>>, Failure> {
    let query = PartsQuery {
        kind: part_type.map(str::to_owned),
        ..PartsQuery::default()
    };
    read_pages(session, job, query, max)
}

fn read_pages(
    session: &mut Session,
    job: &JobName,
    mut query: PartsQuery,
    max: usize,
) -> Result<Vec<Answer<Part>>, Failure> {
    let mut parts = Vec::new();
    loop {
        query.max = Some((max - parts.len()).min(PAGE));
        let page = session.rest_fetch::<ListParts>(&job.path(), &query)?;
        parts.extend(page.raw_rows("parts"));

        query.after = page.reply.next;
        if query.after.is_none() || parts.len() >= max {
            return read_rows(parts);
        }
    }
}
