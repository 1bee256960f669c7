//! Runs the first tier with plain `cargo test`, so that it installs nothing.

use anyhow::{Result, ensure};

use super::runner::{Results, set_defaults};
use super::tier::DEFERRED;
use crate::build::{Scope, linting_cargo};
use crate::clients::Variables;
use crate::tools::{run_and_keep, temporary_dir};

/// Runs the tests, which must have been built.
pub(super) fn run(variables: Variables, results: &mut Results) -> Result<()> {
    let mut command = linting_cargo();
    command
        .args(["test", "--tests", "--no-fail-fast"])
        .args(Scope::FirstTier.arguments());
    command.args(["--", "--quiet"]);
    command.args(DEFERRED.iter().flat_map(|(.., name)| ["--skip", name]));
    command.envs(variables).env("TMPDIR", temporary_dir()?);
    set_defaults(&mut command, "RUST_TEST_THREADS")?;
    let (succeeded, lines) = run_and_keep(&mut command, |line| line.starts_with("test result: "))?;
    let (passed, failed) = (total(&lines, " passed"), total(&lines, " failed"));
    results.counts = Some(format!("first tier: {passed} passed, {failed} failed"));
    ensure!(succeeded && passed > 0, "a test failed");
    Ok(())
}

/// Sums the numbers before `word` in lines such as `test result: ok. 3 passed; 0 failed`.
fn total(lines: &[String], word: &str) -> usize {
    let number = |line: &String| line.split_once(word)?.0.rsplit(' ').next()?.parse::<usize>().ok();
    lines.iter().filter_map(number).sum()
}
