//! The sentence of a finding, and the parts that the findings of several subjects share.

use super::list::Finding;
use super::numbers::Numbers;
use crate::english::{counted, duration, grouped, name_list};

/// The English description of a problem.
#[derive(Debug)]
pub(super) struct Sentence {
    pub(super) text: String,
    pub(super) variant: Option<String>,
}

impl From<String> for Sentence {
    fn from(text: String) -> Self {
        Self { text, variant: None }
    }
}

impl From<&str> for Sentence {
    fn from(text: &str) -> Self {
        text.to_owned().into()
    }
}

/// Returns a sentence that has a translation of its own, under the key `CODE.NAME`.
pub(super) fn variant(name: &str, text: impl Into<String>) -> Sentence {
    Sentence {
        text: text.into(),
        variant: Some(name.to_owned()),
    }
}

/// Formats a number with a noun, such as `1,200 messages`, if the number is known.
pub(super) fn amount(number: Option<u64>, noun: &str) -> Option<String> {
    Some(counted(grouped(number?), noun))
}

/// Joins `lead` and `value`, or returns an empty string if there is no value.
pub(super) fn clause(lead: &str, value: Option<impl AsRef<str>>) -> String {
    value.map_or_else(String::new, |value| [lead, value.as_ref()].concat())
}

/// Describes the reason that messages were or will be dropped.
pub(super) fn drop_reason(numbers: &Numbers) -> Option<&str> {
    Some(match numbers.loss.as_deref()? {
        "expired" => "expired in the queue",
        "delivery_denied" => "denied by its policy",
        "delivery_no_queue" => "the queue does not exist",
        "delivery_invalid" => "the queue does not accept this kind of message",
        "webhook_failed" => "the webhook failed every retry",
        "unsubscribed" => "the webhook subscription was removed",
        "inbox_unread" => "left unread by ended jobs",
        "dropped_expired" => "not returned in time",
        "dropped_evicted" => "evicted for lack of space",
        other => other,
    })
}

/// Describes lost messages, jobs, runs or writes. Each cause of loss is a variant.
pub(super) fn loss(finding: &Finding) -> Option<Sentence> {
    let cause = finding.numbers.loss.as_deref()?;
    let text = loss_text(cause, &finding.numbers, &duration(finding.age_seconds))?;
    Some(variant(cause, text))
}

fn loss_text(cause: &str, numbers: &Numbers, age: &str) -> Option<String> {
    let writes = |event| Some(format!("{event} {age} ago; acknowledged writes may be missing"));

    let (noun, outcome) = match cause {
        "content_lost" => ("message", "lost to damaged storage"),
        "purged" => ("message", "purged"),
        "queue_deleted" => ("message", "deleted with the queue"),
        "unsubscribed" => ("message", "deleted with a webhook subscription"),
        "deleted" => ("message", "deleted by an operator"),
        "job_cancelled" => ("job", "cancelled"),
        "job_discarded" => ("job", "discarded"),
        "inbox_unread" => ("message", "left unread by ended jobs"),
        "tick_missed" => ("scheduled run", "missed"),
        "tick_overlap" => ("overlapping run", "skipped"),
        "schedule_deleted" => return deleted_schedules(numbers, age),
        "log_repaired" => return writes("a repair truncated the log"),
        "cluster_recovered" => return writes("the cluster was recovered from one node"),
        "redis_loss_accepted" => return writes("data loss in Redis was accepted"),
        _ => return None,
    };

    Some(format!("{} {outcome} {age} ago", amount(numbers.count, noun)?))
}

fn deleted_schedules(numbers: &Numbers, age: &str) -> Option<String> {
    let schedules = amount(numbers.count, "schedule")?;
    let names = if numbers.schedules.is_empty() {
        String::new()
    } else {
        format!(" ({})", name_list(&numbers.schedules, numbers.count?))
    };
    Some(format!(
        "{schedules}{names} deleted with the queue {age} ago; to resume the runs, set the schedules again or restore the queue"
    ))
}
