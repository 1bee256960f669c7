//! Fetches and prints the server's findings for `status`, `top` and `doctor`. The output always mentions checks that
//! could not be run.

use admin_model::findings::{Finding, FindingCode, FindingLevel, FindingList, FindingsQuery, ListFindings};
use admin_model::route::Nothing;
use serde::Deserialize;
use serde_json::Value;

use crate::connection::operator::Operator;
use crate::diagnosis::sentences::{age, sentence};
use crate::display::screen;
use crate::display::terminal::escape;
use crate::invocation::exit_code::mark_incomplete;
use crate::invocation::failure::{Failure, Kind};

/// Indentation that aligns continuation lines with the text after a finding's level.
const INDENT: &str = "          ";

/// The server's findings, or the error that occurred while fetching them.
pub(super) struct Diagnosis {
    /// The raw response, for `--json`.
    document: Value,
    pub(super) list: Result<FindingList, Failure>,
}

impl Diagnosis {
    /// Fetches the findings, which may be up to `max_age` seconds old.
    pub(super) fn fetch(operator: &Operator, max_age: Option<u32>) -> Self {
        let query = FindingsQuery {
            max_age,
            ..FindingsQuery::default()
        };
        Self::new(operator.fetch_document::<ListFindings>(&Nothing {}, &query))
    }

    pub(super) fn new(response: Result<Value, Failure>) -> Self {
        let document = response.clone().unwrap_or_default();
        let list = response.and_then(|document| {
            let hint = "install the same version as the server";
            let unreadable = |error: serde_json::Error| {
                Failure::new(Kind::Failed, "unexpected response", error.to_string(), hint)
            };
            let mut list = FindingList::deserialize(&document).map_err(unreadable)?;

            // A server of 0.4.0 sends no messages.
            for finding in &mut list.findings {
                if finding.message.is_none() {
                    finding.describe();
                }
            }
            Ok(list)
        });

        Self { document, list }
    }

    pub(super) fn findings(&self) -> &[Finding] {
        self.list.as_ref().map_or(&[], |list| &list.findings)
    }

    fn is_complete(&self) -> bool {
        self.list.as_ref().is_ok_and(|list| list.complete)
    }

    /// Marks the result of the command as incomplete if the server has findings that may be missing here.
    pub(super) fn mark_gap(&self) {
        if !self.is_complete() {
            mark_incomplete();
        }
    }

    /// Explains why findings may be missing. Returns `None` if the list is complete or already has an `Incomplete`
    /// finding.
    pub(super) fn gap(&self) -> Option<String> {
        let says_so = |finding: &Finding| finding.known_code() == FindingCode::Incomplete;
        Some(match &self.list {
            Ok(list) if self.is_complete() || list.findings.iter().any(says_so) => return None,
            Ok(_) => "findings may be missing: a node or partition did not answer".to_owned(),
            Err(failure) => format!(
                "cannot read the server's findings: {}: {}",
                failure.what, failure.cause
            ),
        })
    }

    /// Adds the findings to a command's JSON output.
    pub(super) fn add_to(&self, output: &mut Value) {
        output["findings"] = self.document["findings"].clone();
        output["findings_complete"] = self.is_complete().into();
    }

    /// Formats the `max` most severe findings with their remedies, any note that findings may be missing, and a final
    /// blank line. Returns an empty string if there is nothing to report.
    pub(super) fn lines(&self, max: usize) -> String {
        let mut lines: Vec<_> = self
            .gap()
            .map(|gap| labelled("unknown", &escape(&gap)))
            .into_iter()
            .collect();

        for finding in self.findings().iter().take(max) {
            let text = sentence(finding) + &age(finding);
            let is_notice = finding.level == FindingLevel::Held;
            let label = if is_notice { "notice" } else { finding.level.name() };
            lines.push(labelled(label, &text));
            // Commands are not wrapped, so that they can be copied.
            lines.extend(
                finding
                    .remedy
                    .iter()
                    .map(|remedy| format!("{INDENT}try: {}", escape(remedy))),
            );
            lines.push(format!("{INDENT}see: {}", runbook(finding)));
        }

        if let more @ 1.. = self.findings().len().saturating_sub(max) {
            lines.push(format!("and {more} more: holdfast status"));
        }

        if lines.is_empty() {
            String::new()
        } else {
            lines.join("\n") + "\n\n"
        }
    }
}

/// Returns the command that prints a finding's runbook.
pub(super) fn runbook(finding: &Finding) -> String {
    // A newer server may name a runbook section that this binary does not have.
    let mut sections = FindingCode::ALL.iter().map(|code| code.alert_and_runbook().1);
    let section = sections.find(|section| *section == finding.runbook);
    format!(
        "holdfast docs runbooks {}",
        section.unwrap_or("incomplete-diagnosis")
    )
}

/// Prefixes `text` with `label`, and wraps the text to the width of the terminal.
fn labelled(label: &str, text: &str) -> String {
    let width = screen::size().map_or(usize::MAX, |size| size.columns.saturating_sub(INDENT.len()));
    let mut lines = Vec::<String>::new();
    for word in text.split(' ') {
        match lines.last_mut() {
            Some(line) if line.len() + word.len() < width => line.extend([" ", word]),
            Some(_) | None => lines.push(word.to_owned()),
        }
    }

    format!(
        "{label:width$}{}",
        lines.join(&format!("\n{INDENT}")),
        width = INDENT.len()
    )
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_a_complete_diagnosis_without_findings_prints_nothing() {
        let with = |field: &str, value: Value| {
            let mut list = json!({ "findings": [], "complete": true, "knows_queues": true, "nodes": 1, "nodes_serving": 1 });
            list[field] = value;
            Ok(list)
        };
        assert_eq!(Diagnosis::new(with("complete", json!(true))).lines(1), "");
        let later = Finding {
            code: "on_fire".to_owned(),
            ..Finding::default()
        };
        let worded = Finding {
            message: Some("is on fire".to_owned()),
            ..later.clone()
        };
        let failed = |kind| Err(Failure::new(kind, "no", "reason", "hint"));
        for (response, expected) in [
            (with("complete", json!(false)), "may be missing"),
            (with("findings", json!([later])), "warning   server: on fire"),
            (with("findings", json!([worded])), "server: is on fire"),
            (with("findings", json!([later, later])), "and 1 more"),
            (Ok(Value::Null), "cannot read"),
            (failed(Kind::Unavailable), "cannot read"),
        ] {
            let lines = Diagnosis::new(response).lines(1);
            assert!(lines.contains(expected), "{lines}");
        }
    }
}
