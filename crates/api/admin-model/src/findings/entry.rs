//! Everything that is declared about one kind of finding.

use super::code::FindingCode;
use super::list::Finding;
use super::page::ConsolePage;
use super::phrases::Sentence;
use crate::english::duration;

/// The declaration of one kind of finding. The rule that detects the problem is in the crate `diagnosis`.
#[derive(Debug)]
pub struct FindingEntry {
    pub code: FindingCode,
    /// The anchor in `docs/operations/runbooks.md`.
    pub runbook: &'static str,
    /// The conditions and thresholds, as Markdown for `docs/reference/findings.md`.
    pub condition: &'static str,
    /// The dedicated alert in `deploy/prometheus/alerts.yaml`. Two catch-all alerts cover the findings without one.
    pub alert: Option<&'static str>,
    /// The name under which `doctor` reports the finding. The default is the type of the subject, such as `queues`.
    pub check: Option<&'static str>,
    /// The English text that follows the name of the subject; `None` if the finding lacks a necessary detail.
    pub(super) sentence: fn(&Finding) -> Option<Sentence>,
    /// The command that fixes the problem or shows its cause; `None` if only the runbook helps.
    pub(super) remedy: fn(&Finding) -> Option<String>,
    /// The console page with the details. The default is the page of the finding's subject.
    pub(super) page: fn(&Finding) -> ConsolePage,
    pub(super) age: Age,
}

/// The way in which the age of a finding is shown.
#[derive(Debug, Clone, Copy)]
pub(super) enum Age {
    /// The problem has lasted for this time. This is the default.
    Ongoing,
    /// The sentence states the age, if it is known.
    InSentence,
}

impl FindingEntry {
    /// The entry of an unknown code, which also has the defaults of the optional fields.
    pub(super) const UNKNOWN: Self = Self {
        code: FindingCode::Unknown,
        runbook: "incomplete-diagnosis",
        condition: "",
        alert: None,
        check: None,
        sentence: |_| None,
        remedy: |_| None,
        page: ConsolePage::from_subject,
        age: Age::Ongoing,
    };
}

impl Finding {
    /// Returns the command that fixes the problem or shows its cause, or `None` if only the runbook helps.
    pub fn build_remedy(&self) -> Option<String> {
        (self.known_code().entry().remedy)(self)
    }

    /// Returns the URL of the webhook, if the finding is about a webhook's queue, dropped messages or replay.
    fn webhook_url(&self) -> Option<&String> {
        let code = self.known_code();
        let is_of_deliveries = matches!(code, FindingCode::MessagesDropped | FindingCode::ReplayStopped);

        if is_of_deliveries || self.subject.queue.is_some() {
            self.numbers.url.as_ref()
        } else {
            None
        }
    }

    /// Sets `message`, `variant`, `age_text` and `page`. The page depends on `remedy`, so set that field first.
    pub fn describe(&mut self) {
        let entry = self.known_code().entry();

        // A finding from another version can have an unknown code, or lack a detail.
        let sentence = (entry.sentence)(self).unwrap_or_else(|| self.code.replace('_', " ").into());
        self.message = Some(match self.webhook_url() {
            Some(url) => format!("webhook {url}: {}", sentence.text),
            None => sentence.text,
        });
        self.variant = sentence.variant;

        let age = duration(self.age_seconds);
        self.age_text = match entry.age {
            Age::Ongoing => Some(format!("for {age}")),
            Age::InSentence => None,
        };

        self.page = Some((entry.page)(self));
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::findings::list::FindingLevel;

    fn described(code: &str, numbers: Value) -> Finding {
        let mut finding = Finding {
            code: code.to_owned(),
            age_seconds: 200,
            numbers: serde_json::from_value(numbers).unwrap(),
            ..Finding::default()
        };
        finding.describe();
        finding
    }

    #[test]
    fn a_finding_that_lacks_a_detail_is_described_by_its_code() {
        let finding = described("replay_stopped", json!({}));
        assert_eq!(finding.message.unwrap(), "replay stopped");
    }

    #[test]
    fn the_details_select_the_variant() {
        for (code, numbers, expected) in [
            ("issuer_failing", json!({ "issuer": "k8s", "count": 2 }), None),
            (
                "issuer_failing",
                json!({ "issuer": "k8s", "count": 0 }),
                Some("no_keys"),
            ),
            ("stalled", json!({ "visible": 1 }), None),
            ("stalled", json!({ "visible": 1, "count": 1 }), Some("snoozing")),
            (
                "stalled",
                json!({ "visible": 1, "behind_seconds": 1 }),
                Some("behind"),
            ),
            (
                "writes_lost",
                json!({ "loss": "log_repaired" }),
                Some("log_repaired"),
            ),
        ] {
            assert_eq!(described(code, numbers).variant.as_deref(), expected, "{code}");
        }
    }

    #[test]
    fn only_kept_messages_with_a_source_are_offered_a_return() {
        let remedy = |level, queue: Option<&str>, kept| {
            let mut finding = described("messages_dropped", json!({ "loss": "expired", "kept": kept }));
            finding.level = level;
            finding.subject.tenant = Some("shop".to_owned());
            finding.subject.queue = queue.map(str::to_owned);
            finding.build_remedy().unwrap()
        };

        assert_eq!(
            remedy(FindingLevel::Warning, Some("orders"), true),
            "holdfast messages move holdfast.dropped --from orders --cause expired --wait --tenant shop"
        );
        assert_eq!(
            remedy(FindingLevel::Held, None, true),
            "holdfast peek holdfast.dropped --cause expired --tenant shop"
        );
        assert_eq!(
            remedy(FindingLevel::Warning, Some("orders"), false),
            "holdfast queue show orders --tenant shop"
        );
    }

    #[test]
    fn the_age_is_stated_once() {
        for (code, expected) in [
            ("unread", Some("for 3 min")),
            ("on_fire", Some("for 3 min")),
            ("messages_dropped", None),
        ] {
            assert_eq!(described(code, json!({})).age_text.as_deref(), expected, "{code}");
        }
    }

    fn message_of(code: FindingCode, mut finding: Finding) -> String {
        finding.code = code.name().to_owned();
        finding.describe();
        finding.message.unwrap()
    }

    #[test]
    fn dropped_messages_and_stopped_replays_name_their_webhook() {
        let mut finding = Finding::default();
        finding.numbers.url = Some("https://example.com/a".to_owned());

        for code in [FindingCode::MessagesDropped, FindingCode::ReplayStopped] {
            let text = message_of(code, finding.clone());
            assert!(text.starts_with("webhook https://example.com/a: "), "{text}");
        }
    }

    #[test]
    fn a_blocked_group_is_one_of_all_blocked_groups() {
        let mut finding = Finding::default();
        finding.numbers.group = Some("g".to_owned());
        finding.numbers.count = Some(2);
        finding.numbers.blocked_groups = Some(7);

        let text = message_of(FindingCode::GroupBlocked, finding);
        assert!(text.starts_with("group g (one of 7) blocked for "), "{text}");
    }
}
