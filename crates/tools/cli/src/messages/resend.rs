//! `holdfast messages resend`: sends an edited copy of a message.

use std::collections::BTreeMap;
use std::path::PathBuf;

use admin_model::messages::{
    MessageContent, MessageQuery, MessagesQuery, PeekMessages, Resend, ResendMessage, ShowMessage,
};
use clap::Args;
use serde_json::Value;

use crate::connection::operator::with_schema;
use crate::connection::request::Answer;
use crate::display::output::print_part;
use crate::invocation::failure::{Failure, Kind};
use crate::invocation::queue_arg::queue_name;
use crate::messages::attribute;
use crate::messages::single::body_of;
use crate::transfer::{AdminQueue, MessageArg};

#[derive(Debug, Args)]
pub(super) struct Edits {
    /// The queue that holds the message.
    pub(super) queue: String,
    /// Sequence number or ID of the message.
    #[arg(value_parser = MessageArg::parse)]
    message: MessageArg,
    /// Destination queue, in the same account [default: the message's source queue].
    #[arg(long, value_name = "QUEUE")]
    to: Option<String>,
    /// New body; `-` reads standard input. In an SNS envelope, it replaces the published message.
    #[arg(long, conflicts_with = "body_file")]
    body: Option<String>,
    /// Reads the new body from a file.
    #[arg(long, value_name = "FILE")]
    body_file: Option<PathBuf>,
    /// Replaces the whole SNS envelope with the new body.
    #[arg(long)]
    envelope: bool,
    /// Adds or replaces an attribute; can be repeated.
    #[arg(long = "attr", value_name = "NAME[:TYPE]=VALUE", value_parser = attribute::parse)]
    attributes: Vec<(String, Value)>,
    /// Removes an attribute; can be repeated.
    #[arg(long, value_name = "NAME")]
    remove_attr: Vec<String>,
    /// Message group [default: the original's].
    #[arg(long)]
    group: Option<String>,
    /// Deletes the original after the copy was sent.
    #[arg(long)]
    delete_original: bool,
}

impl Edits {
    pub(super) fn run(&self, queue: &AdminQueue, as_json: bool) -> Result<String, Failure> {
        let has_body = self.body.is_some() || self.body_file.is_some();
        let mut body = has_body
            .then(|| body_of(None, self.body.as_deref(), self.body_file.as_deref()))
            .transpose()?;

        let first = MessagesQuery {
            max: Some(1),
            ..MessagesQuery::default()
        };
        let incarnation = queue.fetch::<PeekMessages>(&queue.path, &first)?.incarnation;

        let path = queue.message_path(queue.sequence(self.message)?);
        let whole = MessageQuery {
            reveal: true,
            ..MessageQuery::default()
        };
        let original = queue.fetch::<ShowMessage>(&path, &whole)?.reply.revealed;

        let has_envelope = original
            .as_ref()
            .is_some_and(|content| content.published.is_some());
        let published_body = body.take_if(|_| has_envelope && !self.envelope);
        let request = Resend {
            incarnation: Some(incarnation),
            destination: self.to.as_deref().map(|to| queue_name(to).to_owned()),
            body,
            published_body,
            attributes: Some(self.edit_attributes(original.as_ref())?),
            message_group_id: self.group.clone(),
            delete_original: self.delete_original,
        };

        let Answer {
            reply: resent,
            document,
        } = queue
            .send::<ResendMessage>(&path, &request)
            .map_err(|mut failure| {
                if failure.code() == "no_destination" {
                    failure.hint += " with --to";
                }
                failure
            })?;

        let fate = if resent.original_deleted {
            "deleted"
        } else {
            "kept"
        };
        let shown = if as_json {
            with_schema("messages.resend", document)
        } else {
            format!(
                "sent  message-id={}  queue={}  original={fate}\n",
                resent.message_id, resent.destination
            )
        };

        let Some(cause) = resent.delete_error else {
            return Ok(shown);
        };

        print_part(shown);
        let what = "the copy was sent, but deleting the original failed";
        Err(Failure::new(
            Kind::Partial,
            what,
            cause,
            "do not resend it; delete the original if it is still there",
        ))
    }

    fn edit_attributes(&self, original: Option<&MessageContent>) -> Result<BTreeMap<String, Value>, Failure> {
        let mut attributes = BTreeMap::new();
        for (name, one) in original.into_iter().flat_map(|content| &content.attributes) {
            attributes.insert(
                name.clone(),
                attribute::from_typed_value(&one.kind, attribute::shown_value(one)),
            );
        }

        for name in &self.remove_attr {
            attributes.remove(name).ok_or_else(|| {
                let cause = format!("it has no attribute {name:?}");
                Failure::new(
                    Kind::Usage,
                    "the message was not resent",
                    cause,
                    "check --remove-attr",
                )
            })?;
        }

        attributes.extend(self.attributes.iter().cloned());
        Ok(attributes)
    }
}
