//! The description of one change for the audit log, and the wording that all descriptions share.

use std::collections::BTreeSet;
use std::fmt::Display;

use queue_core::{FILTERED_GROUP_TAG, REJECTED_SUFFIX, Texts, UNREAD_TAG, note_text};

/// Maximum length of one value in a description, so that a long policy leaves space for the other values.
const VALUE_BYTES_MAX: usize = 400;
/// The first word of the note about the start of an operation.
pub const OPERATION_STARTED: &str = "started ";
/// The text between the description and the id in a note about an operation.
pub const BEFORE_OPERATION_ID: &str = ", operation ";
/// The actions whose rejection is recorded.
const DESTRUCTIVE: [&str; 7] = [
    "queue.purge",
    "queue.delete",
    "topic.delete",
    "subscription.delete",
    "group.delete",
    "archive.delete",
    "schedule.delete",
];

/// A change that a call has made, as the audit log shows it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AuditedChange {
    /// The code of the action, such as `queue.purge`.
    pub action: &'static str,
    /// The changed resource, starting with its account.
    pub target: String,
    /// The changed values and the outcome; never a secret or a message body.
    pub detail: String,
}

impl AuditedChange {
    pub(super) fn new(action: &'static str, target: &impl Display, detail: String) -> Self {
        Self {
            action,
            target: target.to_string(),
            detail,
        }
    }

    pub(super) fn is_destructive(&self) -> bool {
        DESTRUCTIVE.contains(&self.action)
    }
}

/// Returns the detail of the note about the start of an operation, by which the admin API finds the operations whose
/// outcome it must record. `plan` continues the word "started", as in `to delete 5 messages`.
pub fn start_detail(plan: &str, id: impl Display) -> String {
    format!("{OPERATION_STARTED}{plan}{BEFORE_OPERATION_ID}{id}")
}

/// Returns the stored action and the detail of the audit note about a rejected call.
pub fn rejection_texts(action: &str, reason: &str) -> (String, String) {
    (
        format!("{action}{REJECTED_SUFFIX}"),
        format!("rejected: {reason}"),
    )
}

/// A list of changed values, each with its old and its new value.
#[derive(Debug, Default)]
pub(super) struct Differences(Vec<String>);

impl Differences {
    /// Adds a value if it has changed. `None` is a value that is not set.
    pub(super) fn compare(&mut self, name: &str, old: Option<&str>, new: Option<&str>) {
        let shown = |value: &str| note_text(value, VALUE_BYTES_MAX);

        self.0.push(match (old, new) {
            (None, Some(new)) => format!("{name} set to {}", shown(new)),
            (Some(old), None) => format!("{name} removed (was {})", shown(old)),
            (Some(old), Some(new)) if old != new => format!("{name} from {} to {}", shown(old), shown(new)),
            (Some(_), Some(_)) | (None, None) => return,
        });
    }

    /// Compares two lists that have the same names in the same order.
    pub(super) fn compare_all<const N: usize>(&mut self, old: &Values<N>, new: &Values<N>) {
        for ((name, old), (_, new)) in old.iter().zip(new) {
            self.compare(name, old.as_deref(), new.as_deref());
        }
    }

    /// Compares two sets of tags, without the tags that the server maintains.
    pub(super) fn compare_tags(&mut self, old: &Texts, new: &Texts) {
        for name in names_in(old, new) {
            if !is_server_tag(name) {
                self.compare(&format!("tag {name}"), text_of(old, name), text_of(new, name));
            }
        }
    }

    pub(super) fn push(&mut self, text: String) {
        self.0.push(text);
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn text(&self) -> String {
        self.0.join(", ")
    }

    /// Returns the change that the values describe, or `None` if no value has changed.
    pub(super) fn change(&self, action: &'static str, target: &impl Display) -> Option<AuditedChange> {
        (!self.is_empty()).then(|| AuditedChange::new(action, target, self.text()))
    }
}

/// The settings of a resource, by name.
pub(super) type Values<const N: usize> = [(&'static str, Option<String>); N];

/// Returns whether the server sets and removes a tag by itself, during sends and receives.
pub(super) fn is_server_tag(name: &str) -> bool {
    name == UNREAD_TAG || name == FILTERED_GROUP_TAG
}

/// Returns the names that occur in either map.
pub(super) fn names_in<'a>(old: &'a Texts, new: &'a Texts) -> BTreeSet<&'a str> {
    old.keys().chain(new.keys()).map(|name| &**name).collect()
}

pub(super) fn text_of<'a>(texts: &'a Texts, name: &str) -> Option<&'a str> {
    texts.get(name).map(|text| &**text)
}

/// Returns a number with its noun, such as `1 message` or `2 messages`.
pub(super) fn counted(count: u64, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}
