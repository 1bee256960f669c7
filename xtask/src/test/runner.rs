//! Installs and runs nextest, which gives each test a process and a time limit (`.config/nextest.toml`).
//!
//! It also catches SIGINT, so tests and their children start with the default action for it. A script that starts the run in
//! the background hands SIGINT down as ignored, and tests that press Ctrl-C would wait in vain under `cargo test`.

use std::collections::BTreeSet;
use std::io::IsTerminal;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;
use std::{env, fmt};

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use crate::build::{Scope, linting_cargo};
use crate::clients::Variables;
use crate::install::{cargo_tool, in_path};
use crate::tools::{capture, root, run_and_keep, works};

const PROGRAM: &str = "cargo-nextest";
const VERSION: &str = "0.9.132";
/// The filter that selects every test.
pub(super) const ALL: &str = "all()";

/// An installed nextest.
#[derive(Debug)]
pub(super) struct Runner(PathBuf);

/// The package and name of a test.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Test(String, String);

impl Test {
    pub(super) fn new(package: &str, name: &str) -> Self {
        Self(package.to_owned(), name.to_owned())
    }
}

impl fmt::Display for Test {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{} {}", self.0, self.1)
    }
}

/// What a test runner said of a run.
#[derive(Debug, Default)]
pub(super) struct Results {
    pub(super) counts: Option<String>,
    pub(super) times: Vec<(String, Duration)>,
}

impl Runner {
    /// Takes the system's nextest if the configuration accepts its version, else conda-forge's build, else compiles it.
    pub(super) fn install() -> Result<Self> {
        if let Some(runner) = in_path(PROGRAM).map(Self)
            && works(runner.command().args(["show-config", "version"]))
        {
            return Ok(runner);
        }
        cargo_tool(PROGRAM, VERSION).map(Self)
    }

    /// Returns the tests that a filter selects.
    pub(super) fn list(&self, filter: &str) -> Result<BTreeSet<Test>> {
        let mut command = self.command();
        command.args(["list", "--message-format", "json", "--filterset", filter]);
        let listed: Value = serde_json::from_str(&capture(command.args(Scope::Workspace.arguments()))?)?;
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

    /// Runs the tests that a filter selects. With `may_skip`, those that lack a tool do not fail.
    pub(super) fn run(
        &self,
        filter: &str,
        may_skip: bool,
        variables: Variables,
        results: &mut Results,
    ) -> Result<()> {
        let color = if std::io::stderr().is_terminal() {
            "always"
        } else {
            "never"
        };
        let mut command = self.command();
        command.args(["run", "--color", color, "--filterset", filter]);
        command.args(Scope::Workspace.arguments()).envs(variables);
        if may_skip {
            let wrapper = serde_json::json!([root().join("xtask/test-wrapper.sh")]);
            command.args(["--config", &format!("target.'cfg(unix)'.runner={wrapper}")]);
        }
        set_defaults(&mut command, "NEXTEST_TEST_THREADS")?;
        let (passed, lines) = run_and_keep(&mut command, |line| line.contains("s] "))?;
        for line in lines.iter().map(|line| without_colors(line)) {
            match line.trim_start().starts_with("Summary") {
                true => results.counts = Some(line.trim().to_owned()),
                false => results.times.extend(passed_test(&line)),
            }
        }
        ensure!(passed, "a test failed, or the filter selects none");
        ensure!(
            results.counts.is_some(),
            "nextest did not say how many tests it ran"
        );
        Ok(())
    }

    fn command(&self) -> Command {
        // Nextest calls cargo, which must find the build that was just made.
        let cargo = linting_cargo();
        let mut command = Command::new(&self.0);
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

/// Sets the variables of a test run that the user has not set. Each runner has its own for the number of threads.
pub(super) fn set_defaults(command: &mut Command, threads_variable: &str) -> Result<()> {
    let cores = std::thread::available_parallelism()?.get();
    let defaults = [
        // Tests of real processes wait about half of their time, and one more test fills the gaps.
        (threads_variable, (cores + 1).to_string()),
        // A failed test says what it found; where its error value was made is of no use.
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

/// Reads the name and duration from a line such as `PASS [   0.004s] (1/2) compat::it tls::reloads`.
fn passed_test(line: &str) -> Option<(String, Duration)> {
    let (seconds, name) = line.trim().strip_prefix("PASS [")?.split_once("s] ")?;
    let name = name.split_once(") ").map_or(name, |(_, name)| name);
    let took = Duration::try_from_secs_f64(seconds.trim().parse().ok()?).ok()?;
    Some((name.to_owned(), took))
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
    fn a_passed_test_is_read_with_its_time() {
        let line = "\u{1b}[32;1m        PASS\u{1b}[0m [   1.500s] ( 7/38) \u{1b}[35;1mcompat::it\u{1b}[0m tls::reloads";
        let expected = ("compat::it tls::reloads".to_owned(), Duration::from_millis(1_500));
        assert_eq!(passed_test(&without_colors(line)), Some(expected));
        assert_eq!(
            passed_test("        SLOW [> 60.000s] compat::it tls::reloads"),
            None
        );
    }
}
