//! Selection of the tests that a change can affect, as a nextest filter.
//!
//! The build needs no such selection: cargo compiles and lints only the crates that a change affects.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use serde::Deserialize;

use super::linters;
use super::runner::ALL;
use crate::tools::{capture, cargo, git, root, tracked_files};

/// Files and folders that affect every crate.
const GLOBAL: [&str; 6] = [
    "Cargo.toml",
    "Cargo.lock",
    "clippy.toml",
    "rust-toolchain.toml",
    ".cargo/",
    ".config/",
];
/// The crate of the binary, and the crate that starts it without depending on it.
const APP: &str = "app";
const HARNESS: &str = "harness";
const SMOKE: &str = "smoke";
const COMPAT: &str = "compat";

/// The tests and linters that a change can affect.
#[derive(Debug)]
pub(super) struct Reach {
    /// The nextest filter for the affected tests, or `None` if no test is affected.
    pub(super) filter: Option<String>,
    pub(super) has_scripts: bool,
}

/// Returns the [`Reach`] of the changes since `commit`, or since the upstream branch by default.
pub(super) fn reach(commit: Option<&str>) -> Result<Reach> {
    let base = match commit {
        Some(commit) => git(&["merge-base", "--end-of-options", commit, "HEAD"])?,
        None => ["@{upstream}", "origin/HEAD"]
            .iter()
            .find_map(|branch| git(&["merge-base", branch, "HEAD"]).ok())
            .map_or_else(|| git(&["rev-parse", "HEAD"]), Ok)?,
    };
    let base = base.trim();

    let listed = git(&["diff", "-z", "--name-only", "--no-renames", base, "--"])?
        + &git(&["ls-files", "-z", "--others", "--exclude-standard"])?;
    let changed: Vec<&str> = listed.split_terminator('\0').collect();
    let filter = Workspace::read()?.filter(&changed);

    let reached = filter.as_deref().unwrap_or("no test");
    eprintln!(
        "files changed since {base:.7}: {}; they reach: {reached}",
        changed.len()
    );
    let has_scripts = changed.iter().any(|path| linters::reads(path));
    Ok(Reach { filter, has_scripts })
}

#[derive(Debug)]
struct Workspace {
    crates: Vec<Crate>,
    /// Each Rust file with the paths that its string literals may name.
    literals: Vec<(String, Vec<String>)>,
}

#[derive(Debug, Deserialize)]
struct Crate {
    name: String,
    manifest_path: PathBuf,
    dependencies: Vec<Dependency>,
}

#[derive(Debug, Deserialize)]
struct Dependency {
    name: String,
    kind: Option<String>,
}

impl Workspace {
    fn read() -> Result<Self> {
        #[derive(Deserialize)]
        struct Metadata {
            workspace_root: PathBuf,
            packages: Vec<Crate>,
        }

        let json = capture(cargo().args(["metadata", "--format-version", "1", "--no-deps"]))?;
        let mut metadata: Metadata = serde_json::from_str(&json).context("cannot read `cargo metadata`")?;
        for member in &mut metadata.packages {
            member.manifest_path = member
                .manifest_path
                .strip_prefix(&metadata.workspace_root)?
                .to_owned();
        }

        let mut literals = Vec::new();
        for file in tracked_files()? {
            // The tests of xtask name paths as examples, and read none.
            if file.ends_with(".rs") && !file.starts_with("xtask/") {
                let paths = named_paths(&fs::read_to_string(root().join(&file))?);
                literals.push((file, paths));
            }
        }

        let crates = metadata.packages;
        Ok(Self { crates, literals })
    }

    fn filter(&self, changed: &[&str]) -> Option<String> {
        let mut rebuilt = BTreeSet::new();
        let mut tested = BTreeSet::new();
        let mut modules = BTreeSet::new();

        for path in changed {
            if GLOBAL.iter().any(|global| path.starts_with(global)) {
                return Some(ALL.to_owned());
            }
            match self.owner(path) {
                Some((name, within)) if within.starts_with("tests/") || within.starts_with("benches/") => {
                    tested.insert(name);
                }
                Some((name, _)) => drop(rebuilt.insert(name)),
                None if path.ends_with(".md") => {}
                // Scripts also use clients, manifests and fixtures, and scripts are not searched for paths.
                None => tested.extend([COMPAT, SMOKE]),
            }

            for (name, within) in self.readers(path) {
                match test_module(name, within) {
                    Some(module) => modules.insert((name, module)),
                    None => tested.insert(name),
                };
            }
        }

        tested.extend(self.dependents(rebuilt));
        modules.retain(|(name, _)| !tested.contains(name));

        let whole = tested.iter().map(|name| format!("package(={name})"));
        let parts = modules
            .iter()
            .map(|(name, module)| format!("(package(={name}) & test(/^{module}::/))"));
        Some(whole.chain(parts).collect::<Vec<_>>().join(" | ")).filter(|filter| !filter.is_empty())
    }

    /// Returns the crate that holds a file, and the file's path within it.
    fn owner<'a>(&'a self, path: &'a str) -> Option<(&'a str, &'a str)> {
        self.crates.iter().find_map(|member| {
            let within = Path::new(path)
                .strip_prefix(member.manifest_path.parent()?)
                .ok()?;
            Some((member.name.as_str(), within.to_str()?))
        })
    }

    /// Returns the Rust files whose string literals name `path` or a parent folder, in the form of [`Self::owner`].
    fn readers<'a>(&'a self, path: &'a str) -> impl Iterator<Item = (&'a str, &'a str)> {
        let names_it = move |named: &String| Path::new(path).starts_with(named);
        let readers = self
            .literals
            .iter()
            .filter(move |(_, paths)| paths.iter().any(names_it));
        readers.filter_map(|(file, _)| self.owner(file))
    }

    /// Returns the `rebuilt` crates, plus every crate whose code or tests depend on them.
    fn dependents<'a>(&'a self, mut rebuilt: BTreeSet<&'a str>) -> BTreeSet<&'a str> {
        let users = |used: &BTreeSet<&str>, with_tests: bool| -> Vec<&'a str> {
            let counts = |dependency: &Dependency| {
                used.contains(dependency.name.as_str())
                    && (with_tests || dependency.kind.as_deref() != Some("dev"))
            };
            let users = self
                .crates
                .iter()
                .filter(|member| member.dependencies.iter().any(counts));
            users.map(|member| member.name.as_str()).collect()
        };

        loop {
            let before = rebuilt.len();
            rebuilt.extend(users(&rebuilt, false));
            if rebuilt.contains(APP) {
                rebuilt.insert(HARNESS);
            }
            if rebuilt.len() == before {
                rebuilt.extend(users(&rebuilt, true));
                return rebuilt;
            }
        }
    }
}

/// Returns the integration test module that a file belongs to, or `None` if any test may use the file.
///
/// In `compat`, the module is a subject within a suite, such as `server::jobs`. Fixtures are shared by all subjects.
fn test_module(name: &str, within: &str) -> Option<String> {
    let parts: Vec<_> = within.strip_prefix("tests/it/")?.split(['/', '.']).collect();
    match parts[..] {
        ["main" | "fixtures", ..] | [] => None,
        [suite @ ("server" | "clients"), subject, ..] if name == COMPAT && subject != "mod" => {
            Some(format!("{suite}::{subject}"))
        }
        [module, ..] => Some(module.to_owned()),
    }
}

/// Returns the string literals in Rust code as paths from the repository root: without leading `../`, and cut at the
/// first placeholder.
fn named_paths(code: &str) -> Vec<String> {
    let lines = code.lines().filter(|line| !line.trim_start().starts_with("//"));
    let literals = lines.flat_map(|line| line.split('"').skip(1).step_by(2));
    let paths = literals.filter_map(|literal| literal.rsplit("../").next()?.split('{').next());
    paths.filter(|path| !path.is_empty()).map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn filter_of(changed: &[&str]) -> String {
        Workspace::read().unwrap().filter(changed).unwrap_or_default()
    }

    #[test]
    fn code_reaches_its_users_and_the_tests_of_the_binary() {
        let expected = "package(=admin-api) | package(=app) | package(=bench) | package(=chaos) | package(=compat) | \
            package(=harness) | package(=listen-queue) | package(=offline) | package(=server) | package(=smoke)";
        assert!(filter_of(&["crates/api/admin-api/src/gate.rs"]).starts_with(expected));
    }

    #[test]
    fn a_test_library_reaches_the_tests_that_use_it_but_not_the_binary() {
        let filter = filter_of(&["tests/simulator/src/lib.rs"]);
        assert!(filter.contains("package(=broker)"), "{filter}");
        // The harness is selected whenever the binary changes.
        assert!(!filter.contains("package(=harness)"), "{filter}");
    }

    #[test]
    fn a_test_reaches_its_own_crate() {
        let filter = filter_of(&["crates/storage/journal/tests/it/main.rs"]);
        assert!(
            filter.starts_with("package(=journal)") && !filter.contains("broker"),
            "{filter}"
        );
    }

    #[test]
    fn a_page_reaches_the_tests_that_read_it() {
        let filter = filter_of(&["docs/reference/metrics.md"]);
        assert!(
            filter.contains("(package(=telemetry) & test(/^reference::/))"),
            "{filter}"
        );
        assert!(
            filter.contains("(package(=compat) & test(/^server::startup::/))"),
            "{filter}"
        );
        assert!(!filter.contains("journal"), "{filter}");
    }

    #[test]
    fn a_file_of_compat_belongs_to_its_subject_unless_all_subjects_share_it() {
        let module = |within| test_module(COMPAT, within);
        assert_eq!(
            module("tests/it/server/jobs/rules/cron.rs").as_deref(),
            Some("server::jobs")
        );
        assert_eq!(
            module("tests/it/packages/chart/pods.rs").as_deref(),
            Some("packages")
        );
        assert_eq!(module("tests/it/fixtures/documents.rs"), None);
    }

    #[test]
    fn the_lock_file_reaches_everything_and_no_change_nothing() {
        assert_eq!(filter_of(&["README.md", "Cargo.lock"]), ALL);
        assert_eq!(filter_of(&[]), "");
    }
}
