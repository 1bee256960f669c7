//! `jobs signal`: sends a value to a workflow that waits for it.

use clap::Args;
use clap::builder::NonEmptyStringValueParser;
use rest_model::parts::SignalInput;
use rest_model::routes::{ShowJob, SignalJob, SignalPath};
use rest_model::timeline::JobQuery;
use serde_json::json;

use super::value;
use crate::connection::session::Session;
use crate::display::terminal::blank;
use crate::invocation::dry_run;
use crate::invocation::failure::Failure;
use crate::jobs::fields::merge;
use crate::jobs::name::JobName;
use crate::jobs::printed::{Output, tenant_option};

#[derive(Debug, Args)]
pub(in crate::jobs) struct NewSignal {
    /// Name of the signal, as the handler waits for it.
    #[arg(id = "signal", value_name = "NAME", value_parser = NonEmptyStringValueParser::new())]
    name: String,
    /// Value that the wait returns, up to 1 MiB; - reads it from standard input [default: null].
    #[arg(long, value_name = "JSON", allow_negative_numbers = true)]
    output: Option<String>,
}

impl NewSignal {
    /// Sends the signal. The JSON output is the server's record of the signal, plus the job's queue and id.
    pub(in crate::jobs) fn send(&self, session: &mut Session, job: &JobName) -> Result<Output, Failure> {
        let input = SignalInput {
            output: Some(value::parse(self.output.as_deref(), "signal")?),
        };
        let job = JobName::new(&session.own_queue(&job.queue)?, &job.id);

        if dry_run::is_dry_run() {
            // The server's dry run stops before the write that would detect a missing job, so fetch the job here.
            session.rest_fetch::<ShowJob>(&job.path(), &JobQuery::default())?;
        }

        let path = SignalPath {
            queue: job.queue.clone(),
            id: job.id.clone(),
            signal: self.name.clone(),
        };
        let sent = session.rest_send_with_nulls::<SignalJob>(&path, &input);
        let mut signal = sent.map_err(|failure| explained(failure, &job, &tenant_option(session)))?;

        merge(
            &mut signal.document,
            json!({ "job": { "queue": job.queue, "id": job.id } }),
        );
        let text = format!("{job} has the signal {}\n", blank(&signal.name));
        Ok(Output::new("jobs.signal", text, signal.document))
    }
}

fn explained(mut failure: Failure, name: &JobName, tenant: &str) -> Failure {
    failure.hint = match failure.code() {
        "too_late" => format!("see when the wait timed out: holdfast jobs timeline {name}{tenant}"),
        "job_conflict" => "a signal keeps its first value; repeat that value, or use another name".to_owned(),
        "job_ended" => format!("see how the job ended: holdfast jobs timeline {name}{tenant}"),
        _ => return failure,
    };
    failure
}
