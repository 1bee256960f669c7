//! Rules about links: each link must point to a file in the repository, and any anchor must match a heading.
//!
//! That covers the links of all Markdown files, and the paths of pages that any file cites in a comment, a message or its text.
//! Links to other sites are not followed.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use anyhow::{Context, Result};

use super::Report;

/// This file, which is not searched for cited pages because its tests contain example paths.
const UNCHECKED: &str = "xtask/src/tidy/links.rs";
/// The template for the top of a generated page, and that page's folder, which the template's links are relative to.
const TEMPLATE: (&str, &str) = ("crates/api/rest-api/src/topics/page.md", "docs/reference");

pub(super) fn check(root: &Path, files: &[String], report: &mut Report) -> Result<()> {
    let mut texts = BTreeMap::new();
    for path in files {
        let bytes = fs::read(root.join(path)).with_context(|| format!("cannot read {path}"))?;
        // A binary file can be a link target, but contains no links.
        texts.insert(path.as_str(), String::from_utf8(bytes).unwrap_or_default());
    }

    for (path, fault) in faults(&texts) {
        report.find("links", path, &fault);
    }
    Ok(())
}

/// Returns a description of each broken link, with the path of the file that contains the link.
fn faults<'a>(texts: &BTreeMap<&'a str, String>) -> Vec<(&'a str, String)> {
    let targets = Targets::new(texts);

    let mut faults = Vec::new();
    for (&path, text) in texts {
        let mut follow = |folder: &str, link: &str| {
            if let Some(fault) = targets.fault(path, folder, link) {
                faults.push((path, format!("{link} {fault}")));
            }
        };

        if path.ends_with(".md") {
            let prose = without_code_blocks(text);
            let folder = match TEMPLATE {
                (template, folder) if template == path => folder,
                _ => path.rsplit_once('/').map_or("", |(folder, _)| folder),
            };
            for link in links(&without_code_spans(&prose)) {
                follow(folder, link);
            }
            // In Markdown, only code spans are searched for cited paths. The links were checked above.
            for citation in prose.split('`').skip(1).step_by(2).flat_map(citations) {
                follow("", citation);
            }
        } else if !path.starts_with(UNCHECKED) {
            for citation in citations(text) {
                follow("", citation);
            }
        }
    }
    faults
}

/// The valid link targets. Only files that Git knows are valid, because a clone has no other files.
struct Targets<'a> {
    files_and_folders: BTreeSet<&'a str>,
    anchors_of_pages: BTreeMap<&'a str, BTreeSet<String>>,
}

impl<'a> Targets<'a> {
    fn new(texts: &BTreeMap<&'a str, String>) -> Self {
        let mut files_and_folders = BTreeSet::from([""]);
        let mut anchors_of_pages = BTreeMap::new();
        for (&path, text) in texts {
            files_and_folders.insert(path);
            files_and_folders.extend(path.match_indices('/').map(|(at, _)| &path[..at]));
            if path.ends_with(".md") {
                anchors_of_pages.insert(path, anchors(text));
            }
        }

        Self {
            files_and_folders,
            anchors_of_pages,
        }
    }

    /// Returns the problem with a link in the file `from`, or `None` if the link is valid. The link is relative to
    /// `folder`.
    fn fault(&self, from: &str, folder: &str, link: &str) -> Option<&'static str> {
        let (path, anchor) = link.split_once('#').unwrap_or((link, ""));
        let target = if path.is_empty() {
            Some(from.to_owned())
        } else {
            resolve(folder, path)
        };

        let Some(target) = target.filter(|target| self.files_and_folders.contains(target.as_str())) else {
            return Some("leads to no file");
        };

        // In files other than Markdown, an anchor refers to line numbers and is not checked.
        let anchors = self.anchors_of_pages.get(target.as_str())?;
        (!anchor.is_empty() && !anchors.contains(anchor)).then_some("leads to no heading")
    }
}

/// Resolves `path` against `folder`. Returns the path from the repository root, or `None` if the path leaves the
/// repository.
fn resolve(folder: &str, path: &str) -> Option<String> {
    let folder = if path.starts_with('/') { "" } else { folder };
    let mut parts = Vec::new();
    for part in folder.split('/').chain(path.split('/')) {
        match part {
            "" | "." => {}
            ".." => {
                parts.pop()?;
            }
            name => parts.push(name),
        }
    }
    Some(parts.join("/"))
}

/// Returns the targets of links and images, and of link definitions, except those on other sites.
fn links(prose: &str) -> Vec<&str> {
    let inline = prose
        .split("](")
        .skip(1)
        .filter_map(|rest| Some(rest.split_once(')')?.0));
    let defined = prose.lines().filter_map(|line| {
        let (label, target) = line.strip_prefix('[')?.split_once("]: ")?;
        (!label.starts_with('^') && !label.contains(']')).then_some(target)
    });
    inline
        .chain(defined)
        // A title may follow the target.
        .filter_map(|target| target.split_whitespace().next())
        .map(|target| target.trim_matches(['<', '>']))
        .filter(|target| !target.contains("://") && !target.starts_with("mailto:"))
        .collect()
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

/// Returns prose without its code spans. A span ends at a matching run of backticks in the same paragraph.
fn without_code_spans(prose: &str) -> String {
    let mut kept = String::new();
    for mut rest in prose.split_inclusive("\n\n") {
        while let Some(at) = rest.find('`') {
            kept += &rest[..at];
            let inside = rest[at..].trim_start_matches('`');
            let backticks = &rest[at..rest.len() - inside.len()];
            rest = inside.split_once(backticks).map_or(inside, |(_, after)| after);
        }
        kept += rest;
    }
    kept
}

#[cfg(test)]
mod tests {
    use super::*;

    const GUIDE: &str = "# Guide\n## Set up\n```sh\n# comment\n```\n## Set up\n";

    /// Checks the faults of one file beside a guide and an image.
    fn check(path: &str, text: &str, expected: &[&str]) {
        let files = [("docs/guides/a.md", GUIDE), ("docs/a.png", ""), (path, text)];
        let texts = files.map(|(path, text)| (path, text.to_owned())).into();
        let found: Vec<_> = faults(&texts).into_iter().map(|(_, fault)| fault).collect();
        assert_eq!(found, expected, "{text}");
    }

    #[test]
    fn a_link_leads_to_a_file_a_folder_or_a_heading() {
        for link in [
            "guides/a.md",
            "./guides/a.md#set-up",
            "guides/a.md#set-up-1",
            "../docs/guides/",
            "/docs/a.png",
            "a.png \"A title\"",
            "a.png#L10",
            "#page",
            "..",
            "https://example.com/none.md",
            "mailto:a@example.com",
        ] {
            check("docs/page.md", &format!("# Page\n[two\nlines]({link})\n"), &[]);
        }
    }

    #[test]
    fn a_link_to_nothing_is_a_fault() {
        for (link, fault) in [
            ("a.md", "file"),
            ("guide", "file"),
            ("../../docs/a.png", "file"),
            ("guides/a.md#Set-up", "heading"),
            ("guides/a.md#set-up-2", "heading"),
            ("guides/a.md#comment", "heading"),
            ("#guide", "heading"),
        ] {
            let fault = format!("{link} leads to no {fault}");
            check("docs/page.md", &format!("[`code`]({link})"), &[&fault]);
            check("docs/page.md", &format!("[label]: {link}"), &[&fault]);
        }
    }

    #[test]
    fn code_has_no_links() {
        for code in [
            "```python\ncalls[0](none)\n```",
            "- item\n  ~~~\n  calls[0](none)\n  ~~~",
            "````\n```\ncalls[0](none) docs/none.md\n```\n````",
            "    calls[0](none)",
            "`calls[0](none)` and ``a ` calls[0](none)``",
            "a stray `",
        ] {
            check("page.md", &format!("{code}\n\n[a](b)"), &["b leads to no file"]);
        }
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
