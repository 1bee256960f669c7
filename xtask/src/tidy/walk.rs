//! Rules about `ARCHITECTURE.md` and the design page: the files and functions that they name exist, and the glossary
//! stays short.

use std::path::Path;

use anyhow::Result;

use super::modules::{crate_name, source_file};
use super::{Report, read};

const ARCHITECTURE: &str = "ARCHITECTURE.md";
const DESIGN: &str = "docs/internals/design.md";
/// Maximum number of glossary terms, which a newcomer has to learn before reading the code.
const TERMS_MAX: usize = 25;

pub(super) fn check(root: &Path, files: &[String], report: &mut Report) -> Result<()> {
    check_names(root, ARCHITECTURE, files, report)?;
    check_names(root, DESIGN, files, report)?;

    let page = read(root, ARCHITECTURE)?;
    let terms = page.split_once("## Terms").map_or("", |(_, terms)| terms);
    // Skip the table's header and separator rows.
    let terms = terms.lines().filter(|line| line.starts_with('|')).skip(2).count();
    if terms > TERMS_MAX {
        report.find(
            "walk",
            ARCHITECTURE,
            &format!("has {terms} terms, more than {TERMS_MAX}"),
        );
    }
    Ok(())
}

fn check_names(root: &Path, page: &str, files: &[String], report: &mut Report) -> Result<()> {
    for (file, names) in named(&read(root, page)?) {
        let Some(path) = path_of(file, files) else {
            report.find("walk", page, &format!("names {file}, which is not there"));
            continue;
        };

        let text = read(root, path)?;
        for name in names {
            let is_defined = text.contains(&format!("fn {name}(")) || text.contains(&format!("fn {name}<"));
            if !is_defined {
                report.find(
                    "walk",
                    page,
                    &format!("names {name} in {file}, which is not there"),
                );
            }
        }
    }
    Ok(())
}

/// Returns the files that a page names, each with the functions listed after the file: `` `crate/file.rs`: `one`, `two`
/// ``.
fn named(page: &str) -> Vec<(&str, Vec<&str>)> {
    let mut named = Vec::new();
    for line in page.lines() {
        let mut pieces = line.split('`').skip(1);
        let mut file: Option<(&str, Vec<&str>)> = None;
        while let Some(name) = pieces.next() {
            let after = pieces.next().unwrap_or_default();
            if name.ends_with(".rs") && name.contains('/') {
                named.extend(file.take());
                file = Some((name, Vec::new()));
                if after != ": " {
                    named.extend(file.take());
                }
            } else if let Some((_, functions)) = &mut file {
                functions.push(name);
                if after != ", " {
                    named.extend(file.take());
                }
            }
        }
        named.extend(file);
    }
    named
}

/// Finds a file by its full path, or by the short form `CRATE/FILE.rs`.
fn path_of<'a>(name: &str, files: &'a [String]) -> Option<&'a str> {
    let is_match = |path: &&str| {
        let short_form = source_file(path).map(|(folder, file)| (crate_name(folder), file));
        *path == name || short_form.is_some_and(|short_form| Some(short_form) == name.split_once('/'))
    };
    files.iter().map(String::as_str).find(is_match)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_are_found_with_their_functions() {
        let page = "| a | `x/a.rs`: `one`, `two`; `x/b.rs` and `c` | \n`crates/x/src/d.rs`, then `e`\n";
        let expected: Vec<(&str, Vec<&str>)> = vec![
            ("x/a.rs", vec!["one", "two"]),
            ("x/b.rs", vec![]),
            ("crates/x/src/d.rs", vec![]),
        ];
        assert_eq!(named(page), expected);

        let files = ["crates/base/x/src/http/a.rs".to_owned()];
        assert_eq!(path_of("x/http/a.rs", &files), Some(files[0].as_str()));
        assert_eq!(path_of(&files[0], &files), Some(files[0].as_str()));
        assert_eq!(path_of("x/a.rs", &files), None);
    }
}
