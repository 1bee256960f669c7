//! Installs and runs nextest, which gives each test a process and a time limit (`.config/nextest.toml`).
//!
//! Nextest also catches SIGINT, so tests and their children start with its default action. A script that starts the run in
//! the background leaves SIGINT ignored, so under `cargo test` the tests that send Ctrl-C would hang.

use std::collections::BTreeSet;
use std::io::IsTerminal;
use std::path::PathBuf;
use std::process::Command;
use std::{env, fmt};

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use super::options::Partition;
use crate::build::{Scope, linting_cargo};
use crate::clients::Variables;
use crate::install::{cargo_tool, in_path};
use crate::tools::{capture, root, run_and_keep, temporary_dir, works};

const PROGRAM: &str = "cargo-nextest";
const VERSION: &str = "0.9.132";
/// The filter that selects every test.
pub(super) const ALL: &str = "all()";
/// Test slots per core. Most tests of real processes mainly wait. CPU-heavy tests take several slots
/// (`.config/nextest.toml`).
const SLOTS_PER_CORE: usize = 3;

/// An installed nextest, for the tests of one scope.
#[derive(Debug)]
pub(super) struct Runner<'a> {
    program: PathBuf,
    scope: Scope<'a>,
}

/// The package and name of a test.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Test(String, String);

impl Test {
    pub(super) fn new(package: &str, name: &str) -> Self {
        Self(package.to_owned(), name.to_owned())
    }

    /// Returns whether the test is in `package`, and its name begins with `prefix`.
    pub(super) fn starts_with(&self, package: &str, prefix: &str) -> bool {
        self.0 == package && self.1.starts_with(prefix)
    }

    /// Returns the package and the module. For a test outside any module, the test's name replaces the module.
    pub(super) fn module(&self) -> String {
        let module = self
            .1
            .rsplit_once("::")
            .map_or(self.1.as_str(), |(module, _)| module);
        format!("{} {module}", self.0)
    }
}

impl fmt::Display for Test {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{} {}", self.0, self.1)
    }
}

impl<'a> Runner<'a> {
    /// Uses the system's nextest if the configuration accepts its version. Otherwise installs nextest from conda-forge
    /// or from source.
    pub(super) fn install(scope: Scope<'a>) -> Result<Self> {
        if let Some(runner) = in_path(PROGRAM).map(|program| Self { program, scope })
            && works(runner.command().args(["show-config", "version"]))
        {
            return Ok(runner);
        }

        let program = cargo_tool(PROGRAM, VERSION)?;
        Ok(Self { program, scope })
    }

    /// Returns the tests that a filter selects.
    pub(super) fn list(&self, filter: &str) -> Result<BTreeSet<Test>> {
        let mut command = self.command();
        command.args(["list", "--message-format", "json", "--filterset", filter]);
        let listed: Value = serde_json::from_str(&capture(command.args(self.scope.arguments()))?)?;

        let mut tests = BTreeSet::new();
        for binary in listed["rust-suites"]
            .as_object()
            .context("nextest listed no binaries")?
            .values()
        {
            let package = binary["package-name"]
                .as_str()
                .context("nextest named no package")?;
            let cases = binary["testcases"].as_object().into_iter().flatten();
            let selected = cases.filter(|(_, case)| case["filter-match"]["status"] == "matches");
            tests.extend(selected.map(|(name, _)| Test::new(package, name)));
        }
        Ok(tests)
    }

    /// Runs the tests that a filter selects, or one part of them, and adds their counts to the summary.
    pub(super) fn run(
        &self,
        filter: &str,
        partition: Option<Partition>,
        variables: Variables,
        summary: &mut Vec<String>,
    ) -> Result<()> {
        let color = if std::io::stderr().is_terminal() {
            "always"
        } else {
            "never"
        };

        let mut command = self.command();
        command.args(["run", "--color", color, "--filterset", filter]);
        command
            .args(self.scope.arguments())
            .args(wrapper_arguments())
            .envs(variables);
        // The suites start thousands of Python processes. Each would otherwise compile the library and the test's
        // modules again, which is a third of its start.
        command
            .env("PYTHONPYCACHEPREFIX", temporary_dir()?.join("bytecode"))
            .env_remove("PYTHONDONTWRITEBYTECODE");
        if let Some(Partition { number, count }) = partition {
            // Partition by hash, so that a test stays in its part when other tests are added.
            command.args(["--partition", &format!("hash:{number}/{count}")]);
        }

        set_defaults(&mut command, "NEXTEST_TEST_THREADS", |cores| {
            cores * SLOTS_PER_CORE
        })?;

        let is_count = |line: &str| without_colors(line).trim_start().starts_with("Summary [");
        let (passed, lines) = run_and_keep(&mut command, is_count)?;
        summary.extend(lines.last().map(|line| without_colors(line).trim().to_owned()));
        ensure!(passed, "a test failed, or the filter selects none");
        ensure!(!lines.is_empty(), "nextest did not say how many tests it ran");
        Ok(())
    }

    fn command(&self) -> Command {
        // Nextest calls cargo, which must find the build that was just made.
        let cargo = linting_cargo();
        let mut command = Command::new(&self.program);
        command.arg("nextest").current_dir(root());

        for (name, value) in cargo.get_envs() {
            match value {
                Some(value) => command.env(name, value),
                None => command.env_remove(name),
            };
        }
        command
    }
}

/// Returns the arguments that make cargo or nextest start tests through `test-wrapper.sh`.
pub(super) fn wrapper_arguments() -> [String; 2] {
    let wrapper = serde_json::json!([root().join("xtask/test-wrapper.sh")]);
    [
        "--config".to_owned(),
        format!("target.'cfg(unix)'.runner={wrapper}"),
    ]
}

/// Sets default environment variables for a test run, unless the user has set them. `threads_variable` is the runner's
/// thread count.
pub(super) fn set_defaults(
    command: &mut Command,
    threads_variable: &str,
    threads: fn(usize) -> usize,
) -> Result<()> {
    let cores = std::thread::available_parallelism()?.get();
    let defaults = [
        (threads_variable, threads(cores).to_string()),
        // A failed test prints its own explanation, so the backtrace of its error value is only noise.
        ("RUST_LIB_BACKTRACE", "0".to_owned()),
        // Without a seed, each run draws other cases, and a commit can pass once and fail the next time.
        ("PROPTEST_RNG_SEED", "1".to_owned()),
    ];
    command.envs(
        defaults
            .into_iter()
            .filter(|(name, _)| env::var_os(name).is_none()),
    );
    Ok(())
}

fn without_colors(line: &str) -> String {
    let mut pieces = line.split('\u{1b}');
    let first = pieces.next().unwrap_or_default();
    let rest = pieces.map(|piece| piece.split_once('m').map_or(piece, |(_, text)| text));
    std::iter::once(first).chain(rest).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_summary_is_read_without_its_colors() {
        let line = "\u{1b}[32;1m     Summary\u{1b}[0m [   1.500s] \u{1b}[1m38\u{1b}[0m tests run";
        assert_eq!(without_colors(line), "     Summary [   1.500s] 38 tests run");
    }
}
