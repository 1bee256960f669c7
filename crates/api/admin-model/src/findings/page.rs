//! The console page that shows the details of a finding.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::list::Finding;

/// A page of the console, whose address is /console/SCREEN/NAMES?QUERY
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ConsolePage {
    pub screen: String,
    /// The further segments of the path, such as an account and a queue
    pub names: Vec<String>,
    pub query: BTreeMap<String, String>,
}

impl ConsolePage {
    pub(super) fn new(screen: &str, names: &[&str]) -> Self {
        Self {
            screen: screen.to_owned(),
            names: names.iter().map(|name| (*name).to_owned()).collect(),
            query: BTreeMap::new(),
        }
    }

    /// Adds a query parameter, if there is a value.
    pub(super) fn with(mut self, name: &str, value: Option<&str>) -> Self {
        self.query
            .extend(value.map(|value| (name.to_owned(), value.to_owned())));
        self
    }

    /// Returns the page of the most specific object that the finding names.
    pub(super) fn from_subject(finding: &Finding) -> Self {
        let Finding { subject, numbers, .. } = finding;
        let account = subject.account_name();

        if let Some(state) = &numbers.job_state {
            return Self::jobs(finding, state);
        }
        if let Some(topic) = subject.topic.as_deref() {
            // A finding with a URL is about an existing webhook, so its topic exists too.
            if let Some(account) = account
                && numbers.url.is_some()
            {
                return Self::new("topics", &[account, topic]);
            }
            return Self::new("topics", &[])
                .with("tenant", account)
                .with("text", Some(topic));
        }

        match subject.queue.as_deref() {
            // A finding about a queue lacks a remedy if the queue or the messages are gone.
            Some(_) if finding.remedy.is_none() => Self::new("activity", &[]),
            Some(queue) => {
                let sequence = numbers.sequence.map(|sequence| sequence.to_string());
                Self::new("queues", &[account.unwrap_or_default(), queue])
                    .with("message", sequence.as_deref())
            }
            None if account.is_some() || numbers.credential.is_some() => {
                Self::new("accounts", &[]).with("tenant", account)
            }
            None => Self::new("server", &[]),
        }
    }

    /// Returns the list of the finding's jobs. The list keeps every filter that the finding names, because people act
    /// on the list, and a wider list would include other jobs.
    pub(super) fn jobs(finding: &Finding, state: &str) -> Self {
        Self::list("jobs", finding)
            .with("state", Some(state))
            .with("kind", finding.numbers.kind.as_deref())
            .with("reason", finding.numbers.error_code.as_deref())
    }

    /// Returns the list of the schedules of the finding's queue.
    pub(super) fn schedules(finding: &Finding) -> Self {
        Self::list("schedules", finding)
    }

    /// Returns the topic's own page, which shows the archive and the replays.
    pub(super) fn topic(finding: &Finding) -> Self {
        match (finding.subject.account_name(), finding.subject.topic.as_deref()) {
            (Some(account), Some(topic)) => Self::new("topics", &[account, topic]),
            _ => Self::from_subject(finding),
        }
    }

    pub(super) fn list(screen: &str, Finding { subject, .. }: &Finding) -> Self {
        Self::new(screen, &[])
            .with("tenant", subject.account_name())
            .with("queue", subject.queue.as_deref())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    /// Returns the address of the page of a finding about the queue `mail`, with the given fields.
    fn address(fields: &Value) -> String {
        let mut finding = json!(Finding::default());
        finding["subject"] = json!({ "account": "200000000001", "tenant": "shop", "queue": "mail" });
        for (name, value) in fields.as_object().unwrap() {
            finding[name] = value.clone();
        }

        let mut finding: Finding = serde_json::from_value(finding).unwrap();
        finding.describe();

        let page = finding.page.unwrap();
        let path: Vec<_> = [page.screen].into_iter().chain(page.names).collect();
        let query: Vec<_> = page
            .query
            .iter()
            .map(|(name, value)| format!("{name}={value}"))
            .collect();
        format!("{}?{}", path.join("/"), query.join("&"))
    }

    #[test]
    fn a_page_keeps_the_account_queue_kind_and_error_also_for_merged_findings() {
        let topic = json!({ "account": "200000000001", "topic": "events" });
        for (fields, expected) in [
            (
                json!({ "code": "quarantine", "total": 5 }),
                "jobs?queue=mail&state=quarantined&tenant=shop",
            ),
            (
                json!({ "code": "blocked_submissions" }),
                "jobs?queue=mail&state=quarantined&tenant=shop",
            ),
            (
                json!({ "code": "retrying", "job_state": "waiting", "kind": "charge", "error_code": "-32601" }),
                "jobs?kind=charge&queue=mail&reason=-32601&state=waiting&tenant=shop&wait=retry",
            ),
            (
                json!({ "code": "runs_skipped" }),
                "schedules?queue=mail&tenant=shop",
            ),
            (
                json!({ "code": "growing", "total": 5, "remedy": "a command" }),
                "queues/shop/mail?",
            ),
            (
                json!({ "code": "group_blocked", "sequence": 7, "remedy": "a command" }),
                "queues/shop/mail?message=7",
            ),
            (json!({ "code": "messages_dropped" }), "activity?"),
            (
                json!({ "code": "messages_dropped", "kept": true, "loss": "expired" }),
                "queues/shop/holdfast.dropped?cause=expired&source=mail",
            ),
            (
                json!({ "code": "messages_removed", "remedy": "a command" }),
                "activity?",
            ),
            (
                json!({ "code": "webhook_failing", "subject": topic }),
                "topics?tenant=200000000001&text=events",
            ),
            (
                json!({ "code": "webhook_failing", "subject": topic, "url": "https://example.com/" }),
                "topics/200000000001/events?",
            ),
            (
                json!({ "code": "replay_stopped", "subject": topic }),
                "topics/200000000001/events?",
            ),
            (
                json!({ "code": "account_suspended", "subject": { "tenant": "shop" } }),
                "accounts?tenant=shop",
            ),
            (json!({ "code": "on_fire", "subject": {} }), "server?"),
        ] {
            assert_eq!(address(&fields), expected, "{fields}");
        }
    }
}
