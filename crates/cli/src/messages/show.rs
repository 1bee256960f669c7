//! `holdfast messages show`: one message, with a readable body.

use clap::Args;
use serde_json::Value;
use serde_json::value::RawValue;

use crate::connection::operator::{text, with_schema};
use crate::display::output::complain;
use crate::display::terminal::escape;
use crate::invocation::failure::Failure;
use crate::messages::attribute::shown_value;
use crate::transfer::{AdminQueue, MessageArg};

const FIELDS: [&str; 12] = [
    "sequence",
    "message_id",
    "state",
    "visible_in_seconds",
    "sent",
    "receive_count",
    "first_received",
    "message_group_id",
    "message_deduplication_id",
    "dead_letter_source",
    "topic",
    "body_bytes",
];
/// Deepest indentation, which bounds the output for deeply nested JSON.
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
        let document = queue.get(&format!(
            "/messages/{}?reveal={reveal}",
            queue.sequence(self.sequence)?
        ))?;
        if as_json {
            return Ok(with_schema("messages.show", document));
        }
        if self.decode && document["decoded"].is_null() {
            complain("note: the server found no base64-encoded text, so the body is shown unchanged");
        }
        Ok(self
            .lines(&document)
            .iter()
            .map(|line| format!("{}\n", escape(line)))
            .collect())
    }

    fn lines(&self, document: &Value) -> Vec<String> {
        let fields = FIELDS.into_iter().filter(|name| !document[name].is_null());
        let mut lines = Vec::from_iter(
            fields.map(|name| format!("{}: {}", name.replace('_', " "), text(document, name))),
        );
        let published = document.get("published").filter(|_| !self.envelope);
        for holder in [document].into_iter().chain(published) {
            lines.extend(
                holder["subject"]
                    .as_str()
                    .map(|subject| format!("subject: {subject}")),
            );
            for (name, attribute) in holder["attributes"].as_object().into_iter().flatten() {
                lines.push(format!(
                    "attribute {name} ({}): {}",
                    text(attribute, "type"),
                    shown_value(attribute)
                ));
            }
        }
        lines.extend(published.map(|_| "envelope: SNS (show it with --envelope)".to_owned()));
        let decoded = document["decoded"].as_str();
        if decoded.is_some() && !self.decode && !self.envelope {
            lines.push("encoding: looks like base64 (decode it with --decode)".to_owned());
        }
        let body = decoded
            .filter(|_| self.decode)
            .or(published.unwrap_or(document)["body"].as_str());
        match body.and_then(indented) {
            Some(json) => lines.extend(format!("body: {json}").lines().map(str::to_owned)),
            None => lines.push(format!("body: {}", body.unwrap_or("(hidden: --reveal)"))),
        }
        lines
    }
}

/// Indents JSON by changing only white space, so that numbers keep every digit; `None` for other text.
fn indented(json: &str) -> Option<String> {
    serde_json::from_str::<&RawValue>(json).ok()?;
    let (mut shown, mut depth, mut in_string, mut is_escaped) = (String::new(), 0_usize, false, false);
    for character in json.chars() {
        if in_string {
            in_string = is_escaped || character != '"';
            is_escaped = !is_escaped && character == '\\';
        } else if character.is_ascii_whitespace() {
            continue;
        } else {
            let (has_opened, closes) = (shown.ends_with(['{', '[']), matches!(character, '}' | ']'));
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
