//! A message that has left a queue, with the options of its job.

use rest_model::routes::{JobPath, JobWithTimeline, ShowJob};
use rest_model::timeline::JobQuery;
use serde::Serialize;
use serde_json::{Map, Value, json};

use super::JOB_ID;
use crate::connection::member::read_object;
use crate::connection::request::Answer;
use crate::connection::session::name_of;
use crate::connection::sqs_message::SqsMessage;
use crate::invocation::failure::{Failure, Kind};
use crate::transfer::exported_job::{ExportedJob, JobFacts, Obstacles};
use crate::transfer::sender::{Queue, Sender};

/// One line of an export.
#[derive(Debug, Serialize)]
pub(in crate::transfer) struct Record {
    #[serde(flatten)]
    pub(in crate::transfer) message: SqsMessage,
    /// `None` for a plain message, and for a job that the server does not know.
    #[serde(rename = "Job", skip_serializing_if = "Option::is_none")]
    pub(in crate::transfer) job: Option<ExportedJob>,
}

impl Record {
    /// Fetches the job of a message of `queue`, if the message has one.
    pub(in crate::transfer) fn fetch(
        sender: &mut Sender,
        queue: &Queue,
        message: SqsMessage,
    ) -> Result<Self, Failure> {
        let published = published_job(&message);
        let home = dead_letter_source(&message).unwrap_or_else(|| name_of(&queue.url).to_owned());
        let found = match job_id(published.as_ref().unwrap_or(&message)) {
            Some(id) => show_job(sender, &home, id)?,
            None => None,
        };

        Ok(match found {
            Some(found) => Self {
                message: published.unwrap_or(message),
                job: Some(exported(found)),
            },
            None => Self { message, job: None },
        })
    }

    /// Counts the record's job in `obstacles` if it cannot be imported, and returns whether that is so.
    pub(in crate::transfer) fn note_obstacle(&self, obstacles: &mut Obstacles) -> bool {
        let id = job_id(&self.message).unwrap_or_default();
        self.job.as_ref().is_some_and(|job| obstacles.add(id, job))
    }
}

/// Returns the id of the job that a message carries.
pub(in crate::transfer) fn job_id(message: &SqsMessage) -> Option<&str> {
    message.message_attributes[JOB_ID]["StringValue"].as_str()
}

/// Returns the name of the queue that a dead letter came from.
pub(in crate::transfer) fn dead_letter_source(message: &SqsMessage) -> Option<String> {
    let arn = message.system_attributes().dead_letter_queue_source_arn;
    Some(arn.as_str()?.rsplit(':').next()?.to_owned())
}

/// Returns the message inside an SNS envelope, if it has a job id. A worker gets such a job without the envelope.
fn published_job(message: &SqsMessage) -> Option<SqsMessage> {
    let body = message.body.text();
    if !body.contains(JOB_ID) || job_id(message).is_some() {
        return None;
    }

    let envelope: Value = serde_json::from_str(body).ok()?;
    envelope["TopicArn"].as_str()?;
    let convert = |(name, attribute): (&String, &Value)| {
        let is_binary = attribute["Type"]
            .as_str()
            .is_some_and(|kind| kind.starts_with("Binary"));
        let field = if is_binary { "BinaryValue" } else { "StringValue" };
        (
            name.clone(),
            json!({ "DataType": attribute["Type"], field: attribute["Value"] }),
        )
    };
    let attributes: Map<_, _> = envelope["MessageAttributes"]
        .as_object()?
        .iter()
        .map(convert)
        .collect();

    let inner: SqsMessage =
        read_object(json!({ "Body": envelope["Message"], "MessageAttributes": attributes }));
    Some(SqsMessage {
        body: inner.body,
        message_attributes: inner.message_attributes,
        ..message.clone()
    })
}

/// Fetches a job. Returns `None` if the server does not know the job, or has no jobs at all.
pub(super) fn show_job(
    sender: &mut Sender,
    queue: &str,
    id: &str,
) -> Result<Option<Answer<JobWithTimeline>>, Failure> {
    if !sender.may_have_jobs() {
        return Ok(None);
    }

    let path = JobPath {
        queue: queue.to_owned(),
        id: id.to_owned(),
    };
    match sender.with_session(|session| session.rest_fetch::<ShowJob>(&path, &JobQuery::default())) {
        Ok(job) => Ok(Some(job)),
        // Other SQS servers may return anything at that path.
        Err(failure) if failure.is_unknown_path() || matches!(failure.kind, Kind::NotFound | Kind::Usage) => {
            Ok(None)
        }
        Err(failure) => Err(failure),
    }
}

fn exported(
    Answer {
        reply: mut job,
        document,
    }: Answer<JobWithTimeline>,
) -> ExportedJob {
    let options = std::mem::take(&mut job.job.options);
    let workflow = job.workflow();
    let has_workflow = workflow.parts.is_some()
        || workflow.unread.is_some()
        || workflow.waits.is_some()
        || workflow.waiting_for.is_some()
        || workflow.unfinished_steps.is_some()
        || workflow.undos.is_some();

    // An export from the previous release cannot tell whose limit it is, and keeps the number.
    let has_own_limit = document["own_max_attempts"] != false;
    let delayed_until = job.summary().wait.as_ref().and_then(|wait| wait.until);
    ExportedJob::from(JobFacts {
        options,
        max_attempts: has_own_limit.then_some(job.max_attempts),
        run_at: job.run_at.map(|time| time.0),
        delayed_until: delayed_until.map(|time| time.0),
        expires_at: job.expires_at.map(|time| time.0),
        events: job.timeline.iter().map(|event| &*event.event).collect(),
        has_workflow,
        has_parent: workflow.parent.is_some(),
    })
}
