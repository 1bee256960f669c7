//! Generates the tables under "Conditions" in `docs/reference/findings.md`, and checks that they are up to date.

use std::path::Path;
use std::{env, fs};

use super::entries::SUBJECTS;
use super::entry::FindingEntry;

const RUNBOOKS: &str = include_str!("../../../../../docs/operations/runbooks.md");
const HEADING: &str = "## Conditions\n\n";

/// Returns a Markdown link to a runbook. Panics if the runbook does not exist.
fn runbook_link(anchor: &str) -> String {
    let mut titles = RUNBOOKS.lines().filter_map(|line| line.strip_prefix("## "));
    let title = titles.find(|title| title.to_lowercase().replace(' ', "-") == anchor);
    let title = title.unwrap_or_else(|| panic!("there is no runbook {anchor}"));
    format!("[{title}](../operations/runbooks.md#{anchor})")
}

/// Formats the table of one subject.
fn table(title: &str, entries: &[FindingEntry]) -> String {
    let mut table = format!("| {title} | reported when | runbook |\n|---|---|---|\n");
    for entry in entries {
        let runbook = runbook_link(entry.runbook);
        table += &format!("| `{}` | {} | {runbook} |\n", entry.code.name(), entry.condition);
    }
    table + "\n"
}

#[test]
fn the_reference_lists_the_condition_and_runbook_of_every_finding() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../docs/reference/findings.md");
    let page = fs::read_to_string(&path).unwrap();

    let (before, section) = page.split_once(HEADING).unwrap();
    let is_generated = |line: &&str| line.starts_with(['|', '\n']);
    let after: String = section.split_inclusive('\n').skip_while(is_generated).collect();
    let tables: String = SUBJECTS
        .iter()
        .map(|(title, entries)| table(title, entries))
        .collect();
    let expected = [before, HEADING, tables.as_str(), after.as_str()].concat();

    if page != expected {
        assert!(
            env::var_os("UPDATE_REFERENCE").is_some(),
            "docs/reference/findings.md is out of date; run with UPDATE_REFERENCE=1"
        );
        fs::write(&path, expected).unwrap();
    }
}

#[test]
fn the_runbook_of_an_unread_queue_names_starvation_and_weights() {
    let (_, anchor) = super::FindingCode::Unread.alert_and_runbook();
    let has_anchor = |section: &&str| {
        let title = section.lines().next().unwrap_or_default();
        title.to_lowercase().replace(' ', "-") == anchor
    };
    let runbook = RUNBOOKS.split("\n## ").find(has_anchor).unwrap();

    assert!(runbook.contains("starves"), "{runbook}");
    assert!(runbook.contains("weights"), "{runbook}");
}
