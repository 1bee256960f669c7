//! Rules about Rust files: module docs, file lengths, and which crates may access the file system.

use std::collections::BTreeSet;
use std::path::Path;

use anyhow::Result;

use super::mask::{code_lines, mask};
use super::modules::{crate_name, source_file};
use super::{Report, packed_lets, read};

/// Minimum length of the first `//!` line. A shorter line cannot describe a module.
const DOC_CHARACTERS_MIN: usize = 15;
/// A library that consists of test code: a queue model, which two crates run in their integration tests.
const TEST_LIBRARY: &str = "tests/queue-model/";

pub(super) fn check(root: &Path, files: &[String], report: &mut Report) -> Result<()> {
    let sources: Vec<&String> = files.iter().filter(|path| path.ends_with(".rs")).collect();
    let mut masked = Vec::new();
    let mut tests = BTreeSet::new();

    for path in &sources {
        let text = read(root, path)?;
        check_docs(path, &text, report);
        let text = mask(&text);
        tests.extend(test_modules(path, &text));
        masked.push(text);
    }

    for (path, text) in sources.iter().zip(&masked) {
        packed_lets::check(path, text, report);
        if is_test(path, &tests) {
            check_file_length(path, code_lines(text), report);
            continue;
        }

        let code = code_part(text);
        check_file_length(path, code_lines(code), report);
        check_file_users(path, code, report);
    }
    Ok(())
}

fn check_docs(path: &str, text: &str, report: &mut Report) {
    let first = text
        .lines()
        .find(|line| !line.trim().is_empty() && !line.starts_with("#!["));

    let documented = first
        .and_then(|line| line.strip_prefix("//!"))
        .is_some_and(|doc| doc.trim().chars().count() >= DOC_CHARACTERS_MIN);
    if !documented {
        report.find(
            "module-docs",
            path,
            "does not start with `//!` and what the module is for",
        );
    }
}

fn check_file_length(path: &str, lines: usize, report: &mut Report) {
    let most = report.rules.limits.file_lines_max;
    if lines > most {
        report.find(
            "file-length",
            path,
            &format!("{lines} lines of code without tests, more than {most}"),
        );
    }
}

/// Checks that only the crates in `file_users` access files: the crates where a simulated disk can replace the real
/// disk, or where the process starts.
fn check_file_users(path: &str, code: &str, report: &mut Report) {
    let Some((folder, _)) = source_file(path).or_else(|| path.split_once("/examples/")) else {
        return;
    };
    if report.rules.file_users.contains(crate_name(folder)) {
        return;
    }

    let uses_files = ["std::fs", "tokio::fs", "rustix::fs"]
        .iter()
        .any(|module| code.contains(module))
        || (code.contains("use std::{") && code.contains("fs::"));
    if uses_files {
        report.find("file-users", path, "touches the file system");
    }
}

/// Returns the text before the tests at the end of a file.
pub(super) fn code_part(masked: &str) -> &str {
    let is_inline = |after: &str| {
        after
            .trim_start()
            .trim_start_matches("pub(crate) ")
            .strip_prefix("mod ")
            .is_some_and(|rest| rest.find('{') < rest.find(';').or(Some(usize::MAX)))
    };
    let starts = masked.match_indices("\n#[cfg(test)]");
    let mut inline = starts.filter(|(at, attribute)| is_inline(&masked[at + attribute.len()..]));
    inline.next().map_or(masked, |(at, _)| &masked[..=at])
}

/// Returns the paths, without extension, of the modules that a file declares for tests alone.
pub(super) fn test_modules(path: &str, masked: &str) -> Vec<String> {
    let folder = path.strip_suffix(".rs").unwrap_or(path);
    let folder = ["/lib", "/main", "/mod"]
        .iter()
        .find_map(|name| folder.strip_suffix(name))
        .unwrap_or(folder);

    let declared = masked.split("#[cfg(test)]").skip(1).filter_map(|after| {
        let rest = after.trim_start();
        let rest = rest
            .strip_prefix("pub(crate) ")
            .unwrap_or(rest)
            .strip_prefix("mod ")?;
        let (name, _) = rest
            .split_once(';')
            .filter(|(name, _)| !name.contains(['{', '\n']))?;
        Some(format!("{folder}/{name}"))
    });
    declared.collect()
}

pub(super) fn is_test(path: &str, tests: &BTreeSet<String>) -> bool {
    let module = path.strip_suffix(".rs").unwrap_or(path);
    let inside = |test: &String| module == test || module.starts_with(&format!("{test}/"));
    path.contains("/tests/")
        || path.contains("/benches/")
        || path.starts_with(TEST_LIBRARY)
        || tests.iter().any(inside)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_code_part_ends_where_the_tests_begin() {
        let text = "fn a() {}\n\n#[cfg(test)]\nmod tests {\n    fn b() {}\n}\n";
        assert_eq!(code_part(text), "fn a() {}\n\n");
        let shared = "fn a() {}\n\n#[cfg(test)]\npub(crate) mod tests {\n}\n";
        assert_eq!(code_part(shared), "fn a() {}\n\n");
        let declared = "#[cfg(test)]\nmod tests;\nfn a() {}\n\n#[cfg(test)]\nfn only_in_tests() {}\n";
        assert_eq!(code_part(declared), declared);
    }

    #[test]
    fn modules_for_tests_are_found() {
        let text = "mod a;\n#[cfg(test)]\nmod model;\n#[cfg(test)]\nmod tests {\n}\n";
        assert_eq!(test_modules("crates/x/src/lib.rs", text), ["crates/x/src/model"]);
        assert_eq!(
            test_modules("crates/x/src/slab.rs", text),
            ["crates/x/src/slab/model"]
        );
        let tests = BTreeSet::from(["crates/x/src/model".to_owned()]);
        assert!(is_test("crates/x/src/model.rs", &tests));
        assert!(is_test("crates/x/src/model/step.rs", &tests));
        assert!(!is_test("crates/x/src/models.rs", &tests));
    }
}
