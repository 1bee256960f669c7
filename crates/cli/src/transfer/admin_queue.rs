//! A queue as the admin API shows it, where reading a message is not a receive.

use admin_model::messages::{ExportPage, MessageCount, MessageFilter};
use clap::Args;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use types::MessageId;

use crate::connection::operator::{Operator, OperatorOptions, part, text};
use crate::connection::session::Account;
use crate::invocation::failure::{Failure, Kind};
use crate::invocation::queue_arg::queue_name;
use crate::queues::queue::pair;

/// The options that search the contents of messages.
#[derive(Debug, Default, Args)]
pub(crate) struct Search {
    /// Only messages with this text in the ID, body or an attribute, ignoring case; recorded in the audit log.
    #[arg(long, value_parser = clap::builder::NonEmptyStringValueParser::new())]
    pub(crate) text: Option<String>,
    /// Only messages with this exact attribute value.
    #[arg(long, value_name = "NAME=VALUE", value_parser = attribute_filter)]
    pub(crate) attr: Option<(String, String)>,
}

impl Search {
    pub(crate) const fn is_set(&self) -> bool {
        self.text.is_some() || self.attr.is_some()
    }

    /// Returns the filter for this search among the dead letters of one source queue, or among all messages.
    pub(crate) fn filter(&self, from: Option<&str>) -> MessageFilter {
        MessageFilter {
            text: self.text.clone(),
            attribute: self.attr.as_ref().map(|(name, value)| format!("{name}={value}")),
            source: from.map(|from| queue_name(from).to_owned()),
            ..MessageFilter::default()
        }
    }
}

/// Parses `NAME=VALUE`. No attribute is empty, so an empty value is a mistake, such as an unset shell variable.
fn attribute_filter(text: &str) -> Result<(String, String), String> {
    let (name, value) = pair(text)?;
    if value.is_empty() {
        return Err("the value is empty".to_owned());
    }
    Ok((name, value))
}

/// A message as the command line names it.
#[derive(Debug, Clone, Copy)]
pub(crate) enum MessageArg {
    Sequence(u64),
    Id(MessageId),
}

impl MessageArg {
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        let id = |_| text.to_ascii_lowercase().parse().map(Self::Id);
        let parsed = text.parse().map(Self::Sequence).or_else(id);
        parsed.map_err(|_| "expected a sequence number or a full message ID".to_owned())
    }
}

pub(crate) struct AdminQueue {
    pub(crate) operator: Operator,
    path: String,
}

impl AdminQueue {
    pub(crate) fn open(queue: &str, account: &Account, access: &OperatorOptions) -> Result<Self, Failure> {
        Ok(Self::new(
            Operator::open(access)?,
            &account.of(queue, access)?,
            queue,
        ))
    }

    /// `account` is already encoded for a path.
    pub(crate) fn new(operator: Operator, account: &str, queue: &str) -> Self {
        let path = format!("/queues/{account}/{}", part(queue_name(queue)));
        Self { operator, path }
    }

    pub(crate) fn get(&self, rest: &str) -> Result<Value, Failure> {
        self.operator
            .get(&format!("{}{rest}", self.path))
            .map_err(explain_unknown_path)
    }

    pub(crate) fn post(&self, rest: &str, body: Value) -> Result<Value, Failure> {
        self.operator
            .post(&format!("{}{rest}", self.path), body)
            .map_err(explain_unknown_path)
    }

    /// Reads a path below `messages/`. Older servers take only a number there; clap has checked all else that could be invalid.
    fn get_named(&self, rest: &str) -> Result<Value, Failure> {
        self.get(&format!("/messages/{rest}"))
            .map_err(|failure| match failure.kind == Kind::Usage {
                true => too_old(),
                false => failure,
            })
    }

    /// Returns the sequence number of a message, which takes a search if it is named by its ID.
    pub(crate) fn sequence(&self, message: MessageArg) -> Result<u64, Failure> {
        match message {
            MessageArg::Sequence(sequence) => Ok(sequence),
            MessageArg::Id(id) => typed(self.get_named(&id.to_string())?["sequence"].take()),
        }
    }

    /// Counts all matches, and pins the filter to them: with it, later calls leave out what arrives meanwhile.
    pub(crate) fn count(&self, filter: &mut MessageFilter) -> Result<MessageCount, Failure> {
        let mut count: MessageCount = self.page("count", filter)?;
        (filter.incarnation, filter.until) = (Some(count.incarnation), Some(count.until));
        while count.next.is_some() {
            let rest = MessageFilter {
                after: count.next,
                ..filter.clone()
            };
            count.add_page(self.page("count", &rest)?);
        }
        Ok(count)
    }

    pub(crate) fn export_page(&self, filter: &MessageFilter) -> Result<ExportPage, Failure> {
        self.page("export", filter)
    }

    fn page<T: DeserializeOwned>(&self, endpoint: &str, filter: &MessageFilter) -> Result<T, Failure> {
        let filter = json!(filter);
        let given = filter
            .as_object()
            .into_iter()
            .flatten()
            .filter(|(_, value)| !value.is_null());
        let query = Vec::from_iter(given.map(|(name, _)| format!("{name}={}", part(&text(&filter, name)))));
        typed(self.get_named(&format!("{endpoint}?{}", query.join("&")))?)
    }
}

/// Reads a response into its type.
pub(crate) fn typed<T: DeserializeOwned>(document: Value) -> Result<T, Failure> {
    serde_json::from_value(document).map_err(|error| {
        let hint = "check that the endpoint is a Holdfast server";
        Failure::new(
            Kind::Failed,
            "unexpected response from the server",
            error.to_string(),
            hint,
        )
    })
}

fn explain_unknown_path(failure: Failure) -> Failure {
    if failure.is_unknown_path() {
        too_old()
    } else {
        failure
    }
}

fn too_old() -> Failure {
    Failure::new(
        Kind::Precondition,
        "the server does not support this",
        "it runs an earlier version",
        "upgrade the server",
    )
}
