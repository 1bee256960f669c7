//! Validation for dry runs. The server's `DryRun` action runs the real request up to its first write. The server makes
//! some checks only during the write, so this module repeats the common ones on the client.

use std::ops::RangeInclusive;

use client::{Action, Method};
use http::StatusCode;
use serde::Deserialize;
use serde_json::{Value, json};
use types::limits::{VISIBILITY_SECONDS, WAIT_SECONDS};

use crate::connection::call_input::CallInput;
use crate::connection::control;
use crate::connection::request::Answer;
use crate::connection::session::{Session, form, name_of};
use crate::connection::sqs::QueueAttributes;
use crate::display::output::complain;
use crate::invocation::failure::Failure;
use crate::queues::queue::attributes_of;
use crate::queues::subscribers::is_used_by_subscription;

/// The response that the server would send for a REST request.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct RestOutcome {
    status: Option<u16>,
    body: String,
}

impl Session {
    /// Validates an SQS action without performing it, and returns the error that the server would return.
    pub(crate) fn rehearse(&mut self, what: &str, action: Action, input: &Value) -> Result<(), Failure> {
        // The server has no dry run for a receive, so the parameters are checked here.
        let refusal = if action == Action::ReceiveMessage {
            receive_refusal(&CallInput::read(input))
        } else {
            let call = json!({ "Call": action.name(), "Input": input.to_string() });
            note_if_unsupported(self.exchange(what, Action::DryRun, &call, input))?;
            self.state_refusal(action, &CallInput::read(input))
        };

        refusal.map_or(Ok(()), |(code, message)| {
            Err(self.refusal(what, code, message, input))
        })
    }

    /// Validates an SNS action without performing it, and returns the error that the server would return.
    pub(crate) fn rehearse_sns(&mut self, what: &str, action: &str, input: &Value) -> Result<(), Failure> {
        let call = json!({ "Call": action, "Input": form(action, input) });
        note_if_unsupported(self.exchange_query(what, "sns", "DryRun", &call)).map(drop)
    }

    /// Validates a REST request without performing it, and returns the error that the server would return.
    pub(crate) fn rehearse_rest(&mut self, method: &Method, path: &str) -> Result<(), Failure> {
        let (name, input) = method.parts();
        let body = if input.is_null() {
            String::new()
        } else {
            input.to_string()
        };
        let call = json!({ "Call": name, "Path": path, "Input": body });

        let output = note_if_unsupported(self.call("cannot check the request", Action::DryRun, &call))?;
        let RestOutcome { status, body } = Answer::or_default(output).reply;
        match status.and_then(|status| StatusCode::from_u16(status).ok()) {
            Some(status) => control::document(&self.access.endpoint, status, body.as_bytes()).map(drop),
            None => Ok(()),
        }
    }

    /// Predicts the error code and message if the queue's current settings would make `action` fail. Returns `None` if
    /// no error is expected or the settings cannot be read.
    fn state_refusal(&mut self, action: Action, call: &CallInput) -> Option<(&'static str, String)> {
        let (url, present) = attributes_of(self, call.queue()?).ok()?;

        if action == Action::CreateQueue {
            let mut wanted = call.attributes.as_ref()?.iter();
            let (name, _) = wanted.find(|(name, value)| differs(value, &present.document[name]))?;
            let message = format!(
                "A queue already exists with the same name and a different value for attribute {name}"
            );
            Some(("QueueNameExists", message))
        } else if action == Action::SendMessage {
            send_refusal(call, &present).map(|message| ("InvalidParameterValue", message))
        } else if action == Action::StartMessageMoveTask {
            let message = "Source queue must be configured as a Dead Letter Queue.";
            let is_dead_letter_queue = !self.dead_letter_source_urls(&url).ok()?.is_empty()
                || is_used_by_subscription(self, name_of(&url)).ok()?;
            (!is_dead_letter_queue).then(|| ("InvalidParameterValue", message.to_owned()))
        } else {
            None
        }
    }
}

/// Prints a note and returns success if the server does not support dry runs, so that the user knows that the server
/// checked nothing. Passes any other result through.
fn note_if_unsupported(answer: Result<Value, Failure>) -> Result<Value, Failure> {
    match answer {
        Err(failure) if failure.is_unknown_action() => {
            complain("note: this server cannot check a dry run, so it may still refuse the change");
            Ok(Value::Null)
        }
        answered => answered,
    }
}

/// Returns whether two numeric or boolean attribute values differ. Other values are not compared, because only the
/// server can tell whether two policies are equivalent.
fn differs(wanted: &Value, present: &Value) -> bool {
    let plain = |value: &Value| {
        let text = value.as_str()?.to_ascii_lowercase();
        let flag = text.parse::<bool>().ok().map(u64::from);
        text.parse().ok().or(flag)
    };
    plain(wanted)
        .zip(plain(present))
        .is_some_and(|(wanted, present)| wanted != present)
}

fn receive_refusal(call: &CallInput) -> Option<(&'static str, String)> {
    let outside = |(name, value, range): (&str, Option<u64>, RangeInclusive<u32>)| {
        let value = value?;
        let max = *range.end();
        (value > max.into()).then(|| {
            format!("Value {value} for parameter {name} is invalid. Reason: Must be between 0 and {max}.")
        })
    };

    let ranges = [
        ("WaitTimeSeconds", call.wait_time_seconds, WAIT_SECONDS),
        ("VisibilityTimeout", call.visibility_timeout, VISIBILITY_SECONDS),
    ];
    Some(("InvalidParameterValue", ranges.into_iter().find_map(outside)?))
}

fn send_refusal(call: &CallInput, queue: &QueueAttributes) -> Option<String> {
    let length = |text: &Option<String>| text.as_ref().map_or(0, String::len);
    let attributes = || call.message_attributes.iter().flatten();
    let sizes =
        attributes().map(|(name, value)| name.len() + value.data_type.len() + length(&value.string_value));
    let max = queue.maximum_message_size?;
    if (length(&call.message_body) + sizes.sum::<usize>()) as u64 > max {
        return Some(format!("The message must not be longer than {max} bytes."));
    }

    let has_id =
        call.message_deduplication_id.is_some() || attributes().any(|(name, _)| name == "Holdfast.JobId");
    (queue.content_based_deduplication.as_deref() == Some("false") && !has_id)
        .then(|| "The queue should either have ContentBasedDeduplication enabled or MessageDeduplicationId provided explicitly".to_owned())
}
