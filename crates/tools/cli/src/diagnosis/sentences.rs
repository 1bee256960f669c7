//! Formats a finding as one line of English.

use admin_model::findings::{Finding, FindingSubject};

use crate::display::quantity::grouped;
use crate::display::terminal::escape;

/// Formats a finding's subject and message as one line.
pub(super) fn sentence(finding: &Finding) -> String {
    let others = match finding.total {
        0 | 1 => String::new(),
        total => format!(" (and {} more like it)", grouped(total - 1)),
    };
    let message = finding.message.as_deref().unwrap_or_default();
    escape(&format!("{}: {message}{others}", subject(&finding.subject))).into_owned()
}

/// Formats the age of a finding as a suffix. Returns an empty string if the finding's message already states the age.
pub(super) fn age(finding: &Finding) -> String {
    let text = finding.age_text.as_ref();
    text.map_or_else(String::new, |text| format!(" ({text})"))
}

fn subject(subject: &FindingSubject) -> String {
    match subject.account_name() {
        Some(account) if let Some(topic) = &subject.topic => format!("topic {topic} of account {account}"),
        Some(account) if let Some(queue) = &subject.queue => format!("queue {queue} of account {account}"),
        Some(account) => format!("account {account}"),
        None if let Some(shard) = &subject.shard => format!("shard {shard}"),
        None if let Some(node) = &subject.node => format!("node {node}"),
        None if let Some(partition) = subject.partition => format!("partition {partition}"),
        None => "server".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_sentence_names_the_subject_and_leaves_out_what_is_unknown() {
        let queue = json!({ "account": "200000000001", "tenant": "shop", "queue": "invoices" });
        for (finding, expected) in [
            (
                json!({ "code": "unread", "subject": queue, "visible": 18_402, "first_expires_in_seconds": 6_358, "total": 1 }),
                "queue invoices of account shop: no consumers, 18,402 messages waiting; the first expires in 1 h 45 min",
            ),
            (
                json!({ "code": "new_dead_letters", "subject": queue, "count": 1, "total": 4 }),
                "queue invoices of account shop: 1 new dead letter in the last 10 min (and 3 more like it)",
            ),
            (
                json!({ "code": "retrying", "subject": queue, "count": 220, "kind": "charge", "error_code": "ConnectionError" }),
                "queue invoices of account shop: 220 jobs are retrying after ConnectionError (kind charge)",
            ),
            (
                json!({ "code": "unsupported", "subject": queue, "count": 30, "kind": "send_invoce" }),
                "queue invoices of account shop: no worker supports send_invoce: 30 jobs waiting",
            ),
            (
                json!({ "code": "group_blocked", "subject": queue, "group": "g", "count": 2, "failures": 5, "error_code": "KeyError", "age_seconds": 200 }),
                "queue invoices of account shop: group g blocked for 3 min, 2 messages waiting; its first message has failed 5 times with KeyError",
            ),
            (
                json!({ "code": "runs_skipped", "subject": queue, "loss": "schedule_deleted", "count": 5, "schedules": ["b", "a", "b"], "age_seconds": 200 }),
                "queue invoices of account shop: 5 schedules (a, b and 2 more) deleted with the queue 3 min ago; to resume the runs, set the schedules again or restore the queue",
            ),
            (
                json!({ "code": "disk_low", "level": "warning", "subject": { "node": "n3:7901" }, "free_bytes": 1 << 30, "seconds_left": 32_400 }),
                "node n3:7901: storage is low: 1.0 GiB free, full in 9 h at this rate",
            ),
            (
                json!({ "code": "throttled", "resource": "streams", "refusals": 1 }),
                "server: 1 request throttled in the last minute by the limit on streams",
            ),
            (
                json!({ "code": "of_a_later_server", "level": "later", "limit": "later", "later": 1 }),
                "server: of a later server",
            ),
        ] {
            let mut whole = json!(Finding::default());
            whole
                .as_object_mut()
                .unwrap()
                .extend(finding.as_object().unwrap().clone());
            let mut finding: Finding = serde_json::from_value(whole).unwrap();
            finding.describe();

            assert_eq!(sentence(&finding), expected);
        }
    }
}
