//! `cargo xtask test`: everything that must hold before a change is merged.
//!
//! All steps run even when one fails, so that one run tells everything; only what cannot work is left out.

mod changed;
mod linters;
mod runner;
mod skips;

use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Result, bail, ensure};

use self::runner::Runner;
use self::skips::Skips;
use crate::clients::Variables;
use crate::step::{Took, step};
use crate::tools::{self, cargo};
use crate::{build, clients, tidy};

const USAGE: &str = "usage: cargo xtask test [--changed [COMMIT] | --only FILTER]";
/// How many of the slowest crates and tests the summary names.
const SLOWEST: usize = 8;

/// Runs the verb and says how it ended.
pub fn run(options: &[&str]) -> Result<()> {
    run_with(options, Variables::new())
}

/// Runs the verb with further variables for the tests.
pub(crate) fn run_with(options: &[&str], variables: Variables) -> Result<()> {
    let started = Instant::now();
    let mut run = Run {
        variables,
        ..Run::default()
    };
    match options {
        [] => run.everything(Some(runner::ALL)),
        ["--changed"] => run.everything(changed::filter(None)?.as_deref()),
        ["--changed", commit] => run.everything(changed::filter(Some(commit))?.as_deref()),
        ["--only", filter] => run.build_and_test(filter, None),
        [..] => bail!(USAGE),
    }
    for line in &run.summary {
        eprintln!("{line}");
    }
    let (took, failed) = (Took(started.elapsed()), run.failed.join(", "));
    ensure!(failed.is_empty(), "xtask test: failed: {failed} (after {took})");
    eprintln!("xtask test: passed in {took}");
    Ok(())
}

/// What the steps of a run came to.
#[derive(Debug, Default)]
struct Run {
    variables: Variables,
    failed: Vec<&'static str>,
    summary: Vec<String>,
}

impl Run {
    /// Runs the checks, and the tests that a filter selects. Without one, nothing is built.
    fn everything(&mut self, filter: Option<&str>) {
        let format = || tools::run(cargo().args(["fmt", "--all", "--check"]));
        self.record(timed("format", format));
        self.record(timed("tidy", tidy::check));
        let scripts = || timed("scripts", linters::check);
        match filter {
            Some(filter) => self.build_and_test(filter, Some(scripts)),
            None => drop(self.record(scripts())),
        }
    }

    fn build_and_test(&mut self, filter: &str, check: Option<fn() -> Timed<()>>) {
        // The package registries and the compiler do not wait for each other.
        let ((checked, installed), built) = thread::scope(|scope| {
            let install = || Ok((Runner::install()?, clients::install()?));
            let beside = scope.spawn(move || (check.map(|check| check()), timed("install", install)));
            let built = timed("build", build::all);
            (beside.join().expect("installing does not panic"), built)
        });
        if let Some(checked) = checked {
            self.record(checked);
        }
        let (installed, Some(built)) = (self.record(installed), self.record(built)) else {
            return;
        };
        self.list_slowest(built.times);
        if built.warnings > 0 {
            self.failed.push("lints");
            let warnings = built.warnings;
            self.summary
                .push(format!("lints: {warnings} warnings, shown with the build"));
        }
        let Some((runner, clients)) = installed else {
            return;
        };
        let mut results = runner::Results::default();
        let variables = [clients.environment(), self.variables.clone()].concat();
        let skips = Skips::new();
        let variables = [variables, skips.variables()].concat();
        self.record(timed("tests", || runner.run(filter, variables, &mut results)));
        self.list_slowest(results.times);
        self.summary.extend(results.counts);
        self.summary.extend(skips.lines());
    }

    fn record<T>(&mut self, (name, took, done): Timed<T>) -> Option<T> {
        self.summary.push(format!("{name}: {}", Took(took)));
        if done.is_err() {
            self.failed.push(name);
        }
        done.ok()
    }

    fn list_slowest(&mut self, mut times: Vec<(String, Duration)>) {
        times.retain(|(_, took)| took.as_secs() > 0);
        times.sort_by_key(|(_, took)| std::cmp::Reverse(*took));
        for (name, took) in times.into_iter().take(SLOWEST) {
            self.summary
                .push(format!("  {:>7}  {name}", Took(took).to_string()));
        }
    }
}

/// A step's name, duration and result.
type Timed<T> = (&'static str, Duration, Result<T>);

fn timed<T>(name: &'static str, work: impl FnOnce() -> Result<T>) -> Timed<T> {
    let started = Instant::now();
    let done = step(name, work);
    (name, started.elapsed(), done)
}
