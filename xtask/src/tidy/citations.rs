//! The rule that a page cited in a comment, a message or a code span exists, and has the cited heading.
//!
//! A citation is a path from the repository root. Markdown links are checked by lychee, in `test/links.rs`.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use anyhow::{Context, Result};

use super::Report;

/// This file, which is not searched for cited pages because its tests contain example paths.
const UNCHECKED: &str = "xtask/src/tidy/citations.rs";

pub(super) fn check(root: &Path, files: &[String], report: &mut Report) -> Result<()> {
    let mut texts = BTreeMap::new();
    for path in files.iter().filter(|path| *path != UNCHECKED) {
        let bytes = fs::read(root.join(path)).with_context(|| format!("cannot read {path}"))?;
        // A binary file cites nothing.
        texts.insert(path.as_str(), String::from_utf8(bytes).unwrap_or_default());
    }

    for (path, fault) in faults(&texts) {
        report.find("citations", path, &fault);
    }
    Ok(())
}

/// Returns a description of each broken citation, with the path of the file that contains the citation.
fn faults<'a>(texts: &BTreeMap<&'a str, String>) -> Vec<(&'a str, String)> {
    let mut faults = Vec::new();
    for (&path, text) in texts {
        let prose;
        let cited: Vec<&str> = if path.ends_with(".md") {
            // Only code spans are searched, because the path of a link is relative to its page.
            prose = without_code_blocks(text);
            prose.split('`').skip(1).step_by(2).flat_map(citations).collect()
        } else {
            citations(text)
        };

        for citation in cited {
            let (page, anchor) = citation.split_once('#').unwrap_or((citation, ""));
            let missing = match texts.get(page) {
                None => "file",
                Some(page) if !anchor.is_empty() && !anchors(page).contains(anchor) => "heading",
                Some(_) => continue,
            };
            faults.push((path, format!("{citation} leads to no {missing}")));
        }
    }
    faults
}

/// Returns the pages below `docs/` that a text names by their path from the root, each with its anchor if it has one.
fn citations(text: &str) -> Vec<&str> {
    let is_in_path = |character: char| character.is_ascii_alphanumeric() || "./#-_".contains(character);
    text.split(|character| !is_in_path(character))
        // Strip a leading `../` and a sentence's full stop. A URL still starts with its host, so the next filter drops
        // it.
        .map(|word| word.trim_start_matches(['.', '/']).trim_end_matches('.'))
        .filter(|word| word.starts_with("docs/") && (word.ends_with(".md") || word.contains(".md#")))
        .collect()
}

/// Returns the anchors of a page's headings. As on GitHub, a repeated anchor gets a numeric suffix.
fn anchors(page: &str) -> BTreeSet<String> {
    let mut anchors = BTreeSet::new();
    for line in without_code_blocks(page).lines() {
        let title = line.trim_start_matches('#');
        if title.len() == line.len() || !title.starts_with(' ') {
            continue;
        }

        let plain = anchor(title);
        let mut numbered = plain.clone();
        let mut repeats = 0;
        while !anchors.insert(numbered) {
            repeats += 1;
            numbered = format!("{plain}-{repeats}");
        }
    }
    anchors
}

/// Returns the anchor that GitHub makes of a heading: its visible text in lower case, without punctuation, and with hyphens for spaces.
fn anchor(title: &str) -> String {
    let mut pieces = title.trim().split("](");
    let mut visible = pieces.next().unwrap_or_default().to_owned();
    visible.extend(pieces.map(|piece| piece.split_once(')').map_or(piece, |(_, rest)| rest)));
    visible.retain(|character| character.is_alphanumeric() || " -_".contains(character));
    visible.to_lowercase().replace(' ', "-")
}

/// Returns a page without its fenced and its indented code blocks.
fn without_code_blocks(page: &str) -> String {
    let mut prose = String::new();
    let mut fence = None::<&str>;
    let mut is_in_paragraph = false;
    for line in page.lines() {
        let text = line.trim();
        let marks = &text[..text.len() - text.trim_start_matches(['`', '~']).len()];
        let is_code = if let Some(opening) = fence {
            if text == marks && marks.starts_with(opening) {
                fence = None;
            }
            true
        } else if marks.len() >= 3 && !text[marks.len()..].contains('`') {
            fence = Some(marks);
            true
        } else {
            line.starts_with("    ") && !is_in_paragraph
        };

        is_in_paragraph = !is_code && !text.is_empty();
        if is_in_paragraph {
            prose += line;
        }
        prose.push('\n');
    }
    prose
}

#[cfg(test)]
mod tests {
    use super::*;

    const GUIDE: &str = "# Guide\n## Set up\n```sh\n# comment\n```\n## Set up\n";

    /// Checks the faults of one file beside a guide.
    fn check(path: &str, text: &str, expected: &[&str]) {
        let files = [("docs/guides/a.md", GUIDE), (path, text)];
        let texts = files.map(|(path, text)| (path, text.to_owned())).into();
        let found: Vec<_> = faults(&texts).into_iter().map(|(_, fault)| fault).collect();
        assert_eq!(found, expected, "{text}");
    }

    #[test]
    fn code_blocks_have_no_citations_and_no_headings() {
        check("page.md", "````\n```\n`docs/none.md`\n```\n````", &[]);
        check("page.md", "    `docs/none.md`", &[]);

        let fault = "docs/guides/a.md#comment leads to no heading";
        check("src/lib.rs", "docs/guides/a.md#comment", &[fault]);
    }

    #[test]
    fn a_repeated_heading_gets_a_number() {
        check("src/lib.rs", "docs/guides/a.md#set-up-1", &[]);

        let fault = "docs/guides/a.md#set-up-2 leads to no heading";
        check("src/lib.rs", "docs/guides/a.md#set-up-2", &[fault]);
    }

    #[test]
    fn a_cited_page_must_exist() {
        let sound = "//! See docs/guides/a.md#set-up. \"{ROOT}/../docs/guides/a.md\" docs/guides/a.md#{{ name }} \
                     docs/{name}.md https://example.com/docs/none.md";
        check("src/lib.rs", sound, &[]);
        let file = "docs/b.md leads to no file";
        let heading = "docs/guides/a.md#b leads to no heading";
        check("src/lib.rs", "include_str!(\"../docs/b.md\")", &[file]);
        check("deploy/alerts.yaml", "runbook: docs/guides/a.md#b", &[heading]);
        check("page.md", "Add a row to `docs/b.md`.", &[file]);
    }

    #[test]
    fn anchors_are_made_as_on_github() {
        for (title, expected) in [
            ("What \"200\" means", "what-200-means"),
            ("`server.idle_timeout`", "serveridle_timeout"),
            ("Names under `--dev`", "names-under---dev"),
            ("Redis & Valkey", "redis--valkey"),
            ("With [Django](guides/django.md) too", "with-django-too"),
            ("Größe", "größe"),
        ] {
            assert_eq!(anchor(title), expected);
        }
    }
}
