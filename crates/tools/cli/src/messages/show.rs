//! `holdfast messages show`: prints one message, with its body formatted for reading.

use admin_model::messages::{Message, MessageAttribute, MessageQuery, ShowMessage};
use clap::Args;
use serde_json::Value;
use serde_json::value::RawValue;

use crate::connection::operator::with_schema;
use crate::display::output::complain;
use crate::display::terminal::escape;
use crate::invocation::failure::Failure;
use crate::messages::attribute::shown_value;
use crate::transfer::{AdminQueue, MessageArg};

/// Maximum indentation depth, which limits the output size for deeply nested JSON.
const DEPTH_MAX: usize = 20;

#[derive(Debug, Args)]
pub(super) struct Show {
    /// The queue.
    pub(super) queue: String,
    /// Sequence number or ID of the message.
    #[arg(value_name = "MESSAGE", value_parser = MessageArg::parse)]
    sequence: MessageArg,
    /// Shows the whole body and all attributes; recorded in the audit log.
    #[arg(long)]
    reveal: bool,
    /// Shows the SNS envelope instead of the published message; implies --reveal.
    #[arg(long, conflicts_with = "decode")]
    envelope: bool,
    /// Decodes a base64 body, and the arguments of a Celery task; implies --reveal.
    #[arg(long)]
    decode: bool,
}

impl Show {
    pub(super) fn run(&self, queue: &AdminQueue, as_json: bool) -> Result<String, Failure> {
        let reveal = self.reveal || self.envelope || self.decode;
        let path = queue.message_path(queue.sequence(self.sequence)?);
        let query = MessageQuery {
            reveal,
            ..MessageQuery::default()
        };
        let message = queue.fetch::<ShowMessage>(&path, &query)?;

        if as_json {
            return Ok(with_schema("messages.show", message.document));
        }

        if self.decode && decoded(&message).is_none() {
            complain("note: the server found no base64-encoded text, so the body is shown unchanged");
        }
        Ok(self
            .lines(&message)
            .iter()
            .map(|line| format!("{}\n", escape(line)))
            .collect())
    }

    fn lines(&self, message: &Message) -> Vec<String> {
        let mut lines = field_lines(message);
        let mut body = None;
        if let Some(content) = &message.revealed {
            lines.extend(content.attributes.iter().map(attribute_line));
            body = Some(content.body.as_str());
            if !self.envelope
                && let Some(published) = &content.published
            {
                lines.extend(
                    published
                        .subject
                        .iter()
                        .map(|subject| format!("subject: {subject}")),
                );
                lines.extend(published.attributes.iter().map(attribute_line));
                lines.push("envelope: SNS (show it with --envelope)".to_owned());
                body = Some(published.body.as_str());
            }
        }

        let decoded = decoded(message);
        if decoded.is_some() && !self.decode && !self.envelope {
            lines.push("encoding: looks like base64 (decode it with --decode)".to_owned());
        }

        let body = if self.decode { decoded.or(body) } else { body };
        match body.and_then(indented) {
            Some(json) => lines.extend(format!("body: {json}").lines().map(str::to_owned)),
            None => lines.push(format!("body: {}", body.unwrap_or("(hidden: --reveal)"))),
        }
        lines
    }
}

fn decoded(message: &Message) -> Option<&str> {
    message.revealed.as_ref()?.decoded.as_deref()
}

/// Returns a line for each field that has a value.
fn field_lines(message: &Message) -> Vec<String> {
    // Format the number as JSON does, so that whole seconds also have a decimal place.
    let visible_in = message
        .visible_in_seconds
        .map(|seconds| Value::from(seconds).to_string());
    let content = message.revealed.as_ref();
    let deduplication_id = content.and_then(|content| content.message_deduplication_id.clone());

    let fields = [
        ("sequence", Some(message.sequence.to_string())),
        ("message id", message.message_id.clone()),
        ("state", Some(message.state.to_string())),
        ("visible in seconds", visible_in),
        ("sent", Some(message.sent.clone())),
        ("receive count", Some(message.receive_count.to_string())),
        ("first received", message.first_received.clone()),
        (
            "message group id",
            message.message_group_id.as_deref().map(str::to_owned),
        ),
        ("message deduplication id", deduplication_id),
        ("dead letter source", message.dead_letter_source.clone()),
        ("cause", message.cause.clone()),
        ("topic", message.topic.clone()),
        ("body bytes", message.body_bytes.map(|bytes| bytes.to_string())),
    ];

    let line = |(name, value): (&str, Option<String>)| Some(format!("{name}: {}", value?));
    fields.into_iter().filter_map(line).collect()
}

fn attribute_line((name, attribute): (&String, &MessageAttribute)) -> String {
    format!(
        "attribute {name} ({}): {}",
        attribute.kind,
        shown_value(attribute)
    )
}

/// Pretty-prints JSON by changing only whitespace, so that numbers keep every digit. Returns `None` if the text is not
/// JSON.
fn indented(json: &str) -> Option<String> {
    serde_json::from_str::<&RawValue>(json).ok()?;

    let mut shown = String::new();
    let mut depth = 0_usize;
    let mut in_string = false;
    let mut is_escaped = false;

    for character in json.chars() {
        if in_string {
            in_string = is_escaped || character != '"';
            is_escaped = !is_escaped && character == '\\';
        } else if character.is_ascii_whitespace() {
            continue;
        } else {
            let has_opened = shown.ends_with(['{', '[']);
            let closes = matches!(character, '}' | ']');
            depth = depth + usize::from(has_opened) - usize::from(closes);
            if has_opened != closes || shown.ends_with(',') {
                shown.push('\n');
                shown += &"  ".repeat(depth.min(DEPTH_MAX));
            } else if shown.ends_with(':') {
                shown.push(' ');
            }
            in_string = character == '"';
        }

        shown.push(character);
    }
    Some(shown)
}
