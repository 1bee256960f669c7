//! Everything that is declared about one kind of finding.

use super::code::FindingCode;
use super::list::Finding;
use super::page::ConsolePage;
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
    /// The English text that follows the name of the subject; `None` if the finding lacks a necessary detail.
    pub(super) sentence: fn(&Finding) -> Option<String>,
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
    /// The problem last occurred this long ago.
    SinceLatest,
    /// The sentence already states the age.
    InSentence,
}

impl FindingEntry {
    pub(super) const fn new(
        code: FindingCode,
        runbook: &'static str,
        condition: &'static str,
        sentence: fn(&Finding) -> Option<String>,
    ) -> Self {
        Self {
            code,
            runbook,
            condition,
            alert: None,
            sentence,
            remedy: |_| None,
            page: ConsolePage::from_subject,
            age: Age::Ongoing,
        }
    }
}

impl Finding {
    /// Describes the problem in English. Returns the words of the code if the code is unknown or a detail is missing,
    /// as can happen with a finding from another version.
    pub fn build_message(&self) -> String {
        let sentence = self.known_code().entry().and_then(|entry| (entry.sentence)(self));
        sentence.unwrap_or_else(|| self.code.replace('_', " "))
    }

    /// Describes the age in English, unless the message already states the age.
    pub fn build_age_text(&self) -> Option<String> {
        let age = duration(self.age_seconds);
        match self.known_code().entry().map_or(Age::Ongoing, |entry| entry.age) {
            Age::Ongoing => Some(format!("for {age}")),
            Age::SinceLatest => Some(format!("most recently {age} ago")),
            Age::InSentence => None,
        }
    }

    /// Returns the command that fixes the problem or shows its cause, or `None` if only the runbook helps.
    pub fn build_remedy(&self) -> Option<String> {
        (self.known_code().entry()?.remedy)(self)
    }

    /// Returns the console page with the details. The page depends on `remedy`, so set that field first.
    pub fn build_page(&self) -> ConsolePage {
        match self.known_code().entry() {
            Some(entry) => (entry.page)(self),
            None => ConsolePage::from_subject(self),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn finding(code: &str) -> Finding {
        Finding {
            code: code.to_owned(),
            age_seconds: 200,
            ..Finding::default()
        }
    }

    #[test]
    fn a_finding_without_details_still_has_a_message() {
        for code in FindingCode::ALL {
            assert!(!finding(code.name()).build_message().is_empty(), "{code:?}");
        }
        assert_eq!(finding("replay_stopped").build_message(), "replay stopped");
    }

    #[test]
    fn the_age_is_stated_once() {
        for (code, expected) in [
            ("unread", Some("for 3 min")),
            ("on_fire", Some("for 3 min")),
            ("deliveries_dropped", Some("most recently 3 min ago")),
            ("messages_expired", None),
        ] {
            assert_eq!(finding(code).build_age_text().as_deref(), expected, "{code}");
        }
    }
}
