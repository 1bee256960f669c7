//! The kinds of object that an action can concern, and the documents that show them.

use std::collections::BTreeMap;

use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};

/// The names in a request, keyed like the variables of a path, such as `tenant` and `queue`.
pub(super) type Names = BTreeMap<&'static str, String>;

/// The kind of object that a condition describes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Subject {
    Queue,
    Message,
    Job,
    Limits,
    QuarantineReplay,
    Schedule,
    Topic,
    Subscription,
    Account,
    Key,
    Role,
    Operator,
    Operation,
    Move,
}

/// The place of a subject that is a row of a list.
#[derive(Debug, Clone, Copy)]
pub(super) struct Row {
    /// The field of the document that holds the list.
    pub(super) list: &'static str,
    /// The field that identifies a row.
    pub(super) field: &'static str,
    /// The key in [`Names`] of that field's value.
    pub(super) variable: &'static str,
}

impl Subject {
    /// Returns the word for the subject in errors and in the OpenAPI description.
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Queue => "queue",
            Self::Message => "message",
            Self::Job => "job",
            Self::Limits => "set of limits",
            Self::QuarantineReplay => "replay",
            Self::Schedule => "schedule",
            Self::Topic => "topic",
            Self::Subscription => "subscription",
            Self::Account => "account",
            Self::Key => "key",
            Self::Role => "role",
            Self::Operator => "operator",
            Self::Operation => "operation",
            Self::Move => "move",
        }
    }

    /// Returns the path template of the `GET` that shows the subject.
    pub(super) const fn template(self) -> &'static str {
        match self {
            Self::Queue => "/api/v1/queues/{tenant}/{queue}",
            Self::Message => "/api/v1/queues/{tenant}/{queue}/messages/{sequence}",
            Self::Job => "/api/v1/tenants/{tenant}/jobs/{queue}/{id}",
            Self::Limits => "/api/v1/tenants/{tenant}/limits/{queue}",
            Self::QuarantineReplay => "/api/v1/tenants/{tenant}/quarantine/{queue}/replay",
            Self::Schedule => "/api/v1/schedules/{tenant}/{queue}/{name}",
            Self::Topic | Self::Subscription => "/api/v1/topics/{tenant}/{topic}/subscriptions",
            Self::Account => "/api/v1/tenants/{tenant}",
            Self::Key => "/api/v1/tenants/{tenant}/keys",
            Self::Role => "/api/v1/tenants/{tenant}/roles",
            Self::Operator => "/api/v1/operators",
            Self::Operation => "/api/v1/operations/{id}",
            Self::Move => "/api/v1/partitions/moves/{id}",
        }
    }

    /// Returns the subject's place in its document, or `None` if the subject is the whole document.
    pub(super) const fn row(self) -> Option<Row> {
        let (list, field, variable) = match self {
            Self::Subscription => ("subscriptions", "arn", "arn"),
            Self::Key => ("keys", "access_key_id", "key"),
            Self::Role => ("roles", "name", "role"),
            Self::Operator => ("operators", "name", "name"),
            Self::Queue
            | Self::Message
            | Self::Job
            | Self::Limits
            | Self::QuarantineReplay
            | Self::Schedule
            | Self::Topic
            | Self::Account
            | Self::Operation
            | Self::Move => return None,
        };
        Some(Row {
            list,
            field,
            variable,
        })
    }

    /// Returns whether the subject is stored in the first partition, and not with the queues of its account.
    pub(super) const fn is_in_first_partition(self) -> bool {
        matches!(
            self,
            Self::Account | Self::Key | Self::Role | Self::Operator | Self::Move
        )
    }

    /// Returns the path of the subject's document, or `None` if the request lacks a name that the path needs.
    pub(super) fn path(self, names: &Names) -> Option<String> {
        let segments = self
            .template()
            .split('/')
            .map(|segment| match variable_of(segment) {
                Some(variable) => {
                    let name = names.get(variable).filter(|name| !name.is_empty())?;
                    Some(utf8_percent_encode(name, NON_ALPHANUMERIC).to_string())
                }
                None => Some(segment.to_owned()),
            });
        let mut path = segments.collect::<Option<Vec<_>>>()?.join("/");

        // A queue's document lists the queue's dependents only on request, and a condition may name them.
        if self == Self::Queue {
            path.push_str("?deletion=true");
        }
        Some(path)
    }
}

/// Returns the name of the variable, if a segment of a path template is a variable.
pub(super) fn variable_of(segment: &str) -> Option<&str> {
    segment.strip_prefix('{')?.strip_suffix('}')
}
