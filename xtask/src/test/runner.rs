//! Installs and runs nextest, which gives each test a process and a time limit (`.config/nextest.toml`).
//!
//! It also catches SIGINT, so tests and their children start with the default action for it. A script that starts the run in
//! the background hands SIGINT down as ignored, and tests that press Ctrl-C would wait in vain under `cargo test`.

use std::env;
use std::io::IsTerminal;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use anyhow::{Result, ensure};

use crate::build::{SELECTION, linting_cargo};
use crate::clients::Variables;
use crate::install::{conda_package, home, in_path, once};
use crate::tools::{capture, cargo, run_and_keep, works};

const PROGRAM: &str = "cargo-nextest";
const VERSION: &str = "0.9.132";
/// The filter that selects every test.
pub(super) const ALL: &str = "all()";

/// An installed nextest.
#[derive(Debug)]
pub(super) struct Runner(PathBuf);

/// What nextest said of a run.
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
        let folder = home()?.join("nextest");
        once(&folder, VERSION, || {
            conda_package(&folder, &format!("{PROGRAM}={VERSION}")).or_else(|error| {
                eprintln!("    compiling {PROGRAM} {VERSION}, because conda-forge's build is not to be had: {error:#}");
                let mut install = cargo();
                install.args(["install", PROGRAM, "--version", VERSION, "--locked", "--debug", "--root"]);
                capture(install.arg(&folder).env("CARGO_PROFILE_DEV_DEBUG", "false").env_remove("CARGO_TARGET_DIR")).map(drop)
            })
        })?;
        Ok(Self(folder.join("bin").join(PROGRAM)))
    }

    /// Runs the tests that a filter selects.
    pub(super) fn run(&self, filter: &str, variables: Variables, results: &mut Results) -> Result<()> {
        let color = if std::io::stderr().is_terminal() {
            "always"
        } else {
            "never"
        };
        let mut command = self.command();
        command.args(["run", "--color", color, "--filterset", filter]);
        command.args(SELECTION).envs(variables);
        if env::var_os("NEXTEST_TEST_THREADS").is_none() {
            // Tests of real processes wait about half of their time, and one more test fills the gaps.
            let cores = std::thread::available_parallelism()?.get();
            command.env("NEXTEST_TEST_THREADS", (cores + 1).to_string());
        }
        if env::var_os("RUST_LIB_BACKTRACE").is_none() {
            // A failed test says what it found; where its error value was made is of no use.
            command.env("RUST_LIB_BACKTRACE", "0");
        }
        if env::var_os("PROPTEST_RNG_SEED").is_none() {
            // Without a seed, each run draws other cases, and a commit can pass once and fail the next time.
            command.env("PROPTEST_RNG_SEED", "1");
        }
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
        command.arg("nextest").current_dir(crate::tools::root());
        for (name, value) in cargo.get_envs() {
            match value {
                Some(value) => command.env(name, value),
                None => command.env_remove(name),
            };
        }
        command
    }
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
