//! The rule that a test subject in `tests/compat` imports no other subject. Shared code belongs in `harness` or
//! `fixtures`.

use std::path::Path;

use anyhow::Result;

use super::mask::mask;
use super::{Report, read};

const FOLDER: &str = "tests/compat/tests/it/";

pub(super) fn check(root: &Path, files: &[String], report: &mut Report) -> Result<()> {
    for path in files.iter().filter(|path| path.ends_with(".rs")) {
        let Some(within) = path.strip_prefix(FOLDER) else {
            continue;
        };
        for subject in foreign_subjects(within, &mask(&read(root, path)?)) {
            let text = format!("imports {subject}; move what they share to fixtures");
            report.find("subjects", path, &text);
        }
    }
    Ok(())
}

/// Returns the other subjects that a file's code refers to.
fn foreign_subjects(within: &str, code: &str) -> Vec<String> {
    let own = subject(within);
    let named = code.split("crate::").skip(1).filter_map(subject);
    named.filter(|subject| Some(subject) != own.as_ref()).collect()
}

/// Returns the subject at the beginning of a file's or a module's path. The suite `packages` is one subject.
fn subject(path: &str) -> Option<String> {
    let mut segments = path
        .split(|letter: char| !letter.is_alphanumeric() && letter != '_')
        .filter(|segment| !segment.is_empty());
    match segments.next()? {
        "packages" => Some("packages".to_owned()),
        suite @ ("server" | "clients") => Some(format!("{suite}::{}", segments.next()?)),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_may_import_its_own_subject_and_the_fixtures() {
        let code = "use crate::fixtures::tls::Files; use crate::server::jobs::api::call; use crate::packages::{a, b};";
        assert_eq!(foreign_subjects("server/jobs/rules/cron.rs", code), ["packages"]);
        assert_eq!(foreign_subjects("packages/deb.rs", code), ["server::jobs"]);
        assert_eq!(
            foreign_subjects("fixtures/jobs.rs", code),
            ["server::jobs", "packages"]
        );
    }
}
