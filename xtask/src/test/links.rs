//! Checks the links and anchors of all Markdown files with lychee. Links to other sites are not followed.

use std::path::Path;
use std::process::Command;

use anyhow::Result;

use crate::tools::{capture, root, tracked_files};

/// The template for the top of a generated page. Its links are relative to that page, and are checked there.
const TEMPLATE: &str = "crates/api/rest-api/src/topics/page.md";

/// Checks every Markdown file of the repository.
pub(super) fn check(lychee: &Path) -> Result<()> {
    let mut pages = tracked_files()?;
    pages.retain(|path| path.ends_with(".md") && path != TEMPLATE);
    check_pages(lychee, &root().canonicalize()?, &pages)
}

/// Checks `pages`, which are relative to the absolute path `folder`.
fn check_pages(lychee: &Path, folder: &Path, pages: &[String]) -> Result<()> {
    let mut command = Command::new(lychee);
    command.args(["--offline", "--include-fragments", "--no-progress"]);
    command.arg("--root-dir").arg(folder);
    capture(command.args(pages).current_dir(folder)).map(drop)
}

#[cfg(test)]
mod tests {
    use std::{env, fs, process};

    use super::*;

    /// Checks a page with one link, beside a guide with the heading "Set up".
    fn check_link(lychee: &Path, link: &str) -> Result<()> {
        let folder = env::temp_dir().join(format!("holdfast-links-{}", process::id()));
        fs::create_dir_all(&folder)?;
        fs::write(folder.join("guide.md"), "# Set up\n")?;
        fs::write(folder.join("page.md"), format!("[link]({link})\n"))?;

        let checked = check_pages(lychee, &folder, &["page.md".to_owned()]);
        fs::remove_dir_all(folder)?;
        checked
    }

    #[test]
    fn a_link_to_a_missing_file_or_heading_is_rejected() {
        // The test run has already reported the missing linter, or has failed with `--strict`.
        let Some(program) = env::var_os("HOLDFAST_TEST_LYCHEE") else {
            return;
        };
        let program = Path::new(&program);

        check_link(program, "guide.md#set-up").unwrap();

        for link in ["none.md", "guide.md#none", "#none"] {
            let error = check_link(program, link).unwrap_err();
            assert!(error.to_string().contains(link), "{error}");
        }
    }
}
