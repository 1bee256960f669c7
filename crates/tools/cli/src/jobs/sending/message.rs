//! `jobs send`: adds a message to the inbox of a workflow.

use clap::Args;
use clap::builder::NonEmptyStringValueParser;
use rest_model::parts::InboxInput;
use rest_model::routes::{ChannelPath, SendToJob, ShowJob};
use rest_model::timeline::JobQuery;
use serde_json::json;

use super::value;
use crate::connection::session::Session;
use crate::display::shell::option;
use crate::display::terminal::blank;
use crate::invocation::dry_run;
use crate::invocation::failure::{Failure, Kind};
use crate::jobs::fields::{merge, random_id};
use crate::jobs::name::JobName;
use crate::jobs::printed::{Output, tenant_option};

#[derive(Debug, Args)]
pub(in crate::jobs) struct NewMessage {
    /// Channel from which the handler receives.
    #[arg(value_parser = NonEmptyStringValueParser::new())]
    channel: String,
    /// Value that the handler receives, up to 1 MiB; - reads it from standard input [default: null].
    #[arg(long, value_name = "JSON", allow_negative_numbers = true)]
    output: Option<String>,
    /// ID of the message; sending the same ID again has no effect [default: random].
    #[arg(long, value_name = "ID", value_parser = NonEmptyStringValueParser::new())]
    id: Option<String>,
}

impl NewMessage {
    /// Sends the message. The JSON output is the server's response, plus the job's queue and id.
    pub(in crate::jobs) fn send(&self, session: &mut Session, job: &JobName) -> Result<Output, Failure> {
        let output = value::parse(self.output.as_deref(), "message")?;
        let id = self.id.clone().map_or_else(random_id, Ok)?;
        let job = JobName::new(&session.own_queue(&job.queue)?, &job.id);

        if dry_run::is_dry_run() {
            // The server's dry run stops before the write that would detect a missing job, so fetch the job here.
            session.rest_fetch::<ShowJob>(&job.path(), &JobQuery::default())?;
        }

        let path = ChannelPath {
            queue: job.queue.clone(),
            id: job.id.clone(),
            channel: self.channel.clone(),
        };
        let input = InboxInput {
            output: Some(output),
            id: Some(id.clone()),
        };
        let sent = session.rest_send_with_nulls::<SendToJob>(&path, &input);
        let mut sent = sent.map_err(|failure| explained(failure, &job, &id, &tenant_option(session)))?;

        merge(
            &mut sent.document,
            json!({ "job": { "queue": job.queue, "id": job.id } }),
        );
        let text = format!("sent to the channel {} of {job}\n", blank(&sent.channel));
        Ok(Output::new("jobs.send", text, sent.document))
    }
}

fn explained(mut failure: Failure, name: &JobName, id: &str, tenant: &str) -> Failure {
    failure.hint = match failure.code() {
        "inbox_full" => format!("see what the job waits for: holdfast jobs show {name}{tenant}"),
        "job_conflict" => "an ID stands for one message; repeat its value, or use another ID".to_owned(),
        "job_ended" => format!("see how the job ended: holdfast jobs timeline {name}{tenant}"),
        _ if failure.kind == Kind::Unavailable => format!(
            "{}; then send it with {}, so that it is not added twice",
            failure.hint,
            option("id", id)
        ),
        _ => return failure,
    };
    failure
}
