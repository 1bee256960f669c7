//! The debug build that tests, simulations and chaos runs share. It lints as it compiles: see `rustc-wrapper.sh`.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde::Deserialize;

use crate::tools::{cargo, root, target_dir};

/// The packages that the first tier does not build: they bring the SDKs for SQS and SNS and criterion, or are slow to compile.
pub(crate) const LATER_PACKAGES: [&str; 4] = ["bench", "chaos", "cluster-sim", "compat"];

/// Pairs of an integration target and a program from another package that the target starts.
const STARTED: [(&str, &str); 4] = [
    ("chaos", "holdfast"),
    ("compat", "holdfast"),
    ("compat", "xtask"),
    ("smoke", "holdfast"),
];

/// The part of the workspace that a cargo command selects. All scopes give dependencies the same features
/// (`tidy/features.rs`), so they share one build.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Scope<'a> {
    FirstTier,
    Workspace,
    /// One integration target, which is named after its package.
    Target(&'a str),
}

impl<'a> Scope<'a> {
    /// Returns the cargo arguments that select the scope's tests.
    pub(crate) fn arguments(self) -> Vec<&'a str> {
        let mut arguments = vec!["--workspace", "--features", "app/otel"];
        match self {
            Self::FirstTier => arguments.extend(LATER_PACKAGES.iter().flat_map(|name| ["--exclude", name])),
            Self::Workspace => {}
            Self::Target(name) => arguments.extend(["--test", name]),
        }
        arguments
    }

    /// Returns the additional target arguments for `cargo build`.
    fn targets(self) -> Vec<&'static str> {
        let Self::Target(name) = self else {
            return vec!["--all-targets"];
        };
        let started = STARTED.iter().filter(|(target, _)| *target == name);
        started.flat_map(|(_, program)| ["--bin", program]).collect()
    }

    /// Returns whether the scope has not been built before. Always false for a single target: the developer is about to
    /// edit that target, so its build keeps incremental data.
    fn is_first_build(self) -> bool {
        match self {
            Self::FirstTier => !target_dir().join("debug/holdfast").exists(),
            Self::Workspace => !target_dir().join("debug/chaos").exists(),
            Self::Target(_) => false,
        }
    }
}

/// The warning count and compile times of a successful build.
#[derive(Debug)]
pub(crate) struct BuildReport {
    /// Number of distinct warnings of rustc, Clippy and rustdoc. Cargo replays the warnings of crates that it did not
    /// have to recompile.
    pub(crate) warnings: usize,
    /// Compile time of each crate that was compiled, including its tests.
    pub(crate) times: Vec<(String, Duration)>,
}

/// Returns a cargo command that lints as it compiles, and so reuses the artifacts of [`all`].
pub(crate) fn linting_cargo() -> Command {
    let mut command = cargo();
    command.env("RUSTC_WORKSPACE_WRAPPER", root().join("xtask/rustc-wrapper.sh"));
    command
}

/// Builds and lints every library, binary, test and benchmark that has changed since the last build.
pub(crate) fn all() -> Result<BuildReport> {
    in_scope(Scope::Workspace)
}

/// Builds and lints the targets in `scope` that have changed since the last build.
pub(crate) fn in_scope(scope: Scope<'_>) -> Result<BuildReport> {
    let mut command = linting_cargo();
    command
        .args(["build", "--timings"])
        .args(scope.arguments())
        .args(scope.targets());

    if scope.is_first_build() {
        command.env("HOLDFAST_FIRST_BUILD", "1");
    }

    Ok(BuildReport {
        warnings: count_warnings(&mut command)?,
        times: crate_times(&take_timings()?),
    })
}

/// Runs a cargo command that compiles, prints each diagnostic once, and returns the number of distinct diagnostics.
pub(crate) fn count_warnings(command: &mut Command) -> Result<usize> {
    let started = command
        .arg("--message-format=json")
        .stdout(Stdio::piped())
        .spawn();
    let mut child = started.context("cannot start cargo")?;

    let mut shown = BTreeSet::new();
    for line in BufReader::new(child.stdout.take().context("no stdout")?).lines() {
        // A library and its unit tests are compiled separately, and report the same diagnostics.
        if let Some(diagnostic) = diagnostic(&line?)
            && !shown.contains(&diagnostic)
        {
            eprint!("{diagnostic}");
            shown.insert(diagnostic);
        }
    }

    let status = child.wait().context("cannot wait for cargo")?;
    ensure!(status.success(), "cargo ended with {status}");
    Ok(shown.len())
}

/// Returns the text of the warning or error in a line of cargo's JSON output.
fn diagnostic(line: &str) -> Option<String> {
    #[derive(Deserialize)]
    struct Line {
        message: Message,
    }
    #[derive(Deserialize)]
    struct Message {
        rendered: String,
    }
    Some(serde_json::from_str::<Line>(line).ok()?.message.rendered)
}

/// Returns cargo's latest timing report, and removes the dated copies that would pile up beside it.
fn take_timings() -> Result<String> {
    const LATEST: &str = "cargo-timing.html";
    let folder = target_dir().join("cargo-timings");

    for file in fs::read_dir(&folder)? {
        let file = file?;
        if file.file_name() != LATEST {
            fs::remove_file(file.path())?;
        }
    }

    Ok(fs::read_to_string(folder.join(LATEST))?)
}

/// Sums the compile times in a timing report by crate. Stable cargo writes the times only as a table in its HTML page.
fn crate_times(page: &str) -> Vec<(String, Duration)> {
    #[derive(Deserialize)]
    struct Unit {
        name: String,
        duration: f64,
    }

    let table = page.split_once("const UNIT_DATA = ").map_or("", |(_, rest)| rest);
    let units = serde_json::Deserializer::from_str(table)
        .into_iter::<Vec<Unit>>()
        .next();

    let mut times = BTreeMap::<String, Duration>::new();
    for unit in units.and_then(Result::ok).unwrap_or_default() {
        *times.entry(unit.name).or_default() += Duration::from_secs_f64(unit.duration);
    }
    times.into_iter().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_compiler_messages_are_diagnostics() {
        let warning =
            r#"{"reason":"compiler-message","message":{"level":"warning","rendered":"warning: unused\n"}}"#;
        assert_eq!(diagnostic(warning).as_deref(), Some("warning: unused\n"));
        assert_eq!(diagnostic(r#"{"reason":"build-finished","success":true}"#), None);
    }

    #[test]
    fn one_target_is_built_with_the_programs_that_it_starts_and_no_unit_tests() {
        assert!(Scope::Target("queue-core").targets().is_empty());
        assert_eq!(Scope::Target("smoke").targets(), ["--bin", "holdfast"]);
    }

    #[test]
    fn a_crate_takes_the_time_of_all_its_units() {
        let page = r#"<script>const UNIT_DATA = [{"name":"a","duration":1.5},{"name":"a","duration":2.5}];</script>"#;
        assert_eq!(crate_times(page), [("a".to_owned(), Duration::from_secs(4))]);
    }
}
