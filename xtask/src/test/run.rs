//! The steps of a test run, and its summary.
//!
//! All steps run even when one fails, so that one run tells everything; only what cannot work is left out.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};

use super::assignment::{self, Assignment};
use super::notes::Notes;
use super::options::{Options, Selection};
use super::runner::{Results, Runner};
use super::tier::Tier;
use super::toolset::Toolset;
use super::{changed, first, linters};
use crate::build::{self, Scope};
use crate::clients::Variables;
use crate::install::{Missing, allow_system_changes};
use crate::step::{Took, step};
use crate::tidy;
use crate::tools::{self, cargo};

/// How many of the slowest crates and tests the summary names.
const SLOWEST: usize = 8;

/// Runs the command and says how it ended.
pub fn run(options: &[&str]) -> Result<()> {
    run_with(options, Variables::new())
}

/// Runs the command with further variables for the tests.
pub(crate) fn run_with(options: &[&str], variables: Variables) -> Result<()> {
    let (started, options, notes) = (Instant::now(), Options::parse(options)?, Notes::new()?);
    if options.may_change_system {
        allow_system_changes();
    }
    let mut run = Run {
        variables: [variables, notes.variables()].concat(),
        notes,
        is_strict: options.is_strict,
        failed: Vec::new(),
        summary: Vec::new(),
        missing: Vec::new(),
    };
    match options.selection {
        Selection::Tiers(tiers) => run.tiers(&tiers),
        Selection::Only(filter) => run.filtered(filter),
        Selection::Changed(commit) => {
            let reach = changed::reach(commit)?;
            run.check_sources();
            if reach.has_scripts {
                run.lint_scripts();
            }
            reach.filter.and_then(|filter| run.filtered(&filter))
        }
    };
    run.finish(Took(started.elapsed()))
}

/// Installs the tools of the suite `packages`, and returns their variables.
pub(crate) fn packaging_tools() -> Result<Variables> {
    Ok(Toolset::install(&[Tier::Packages])?.variables())
}

/// What the steps of a run came to. A method returns `None` if a step failed that later ones depend on.
#[derive(Debug)]
struct Run {
    variables: Variables,
    notes: Notes,
    is_strict: bool,
    failed: Vec<&'static str>,
    summary: Vec<String>,
    missing: Vec<String>,
}

impl Run {
    fn tiers(&mut self, tiers: &[Tier]) -> Option<()> {
        // Before any build, so that nobody waits for one to learn what is missing.
        let toolset = self.install(tiers)?;
        if tiers.contains(&Tier::First) {
            self.check_sources();
            self.build(Scope::FirstTier)?;
            self.test(first::run);
        }
        if tiers.contains(&Tier::Clients) {
            self.lint_scripts();
        }
        let suites = tiers.iter().filter(|tier| **tier != Tier::First);
        // One run for all suites: the simulations compute while the tests of real processes wait.
        let filter = suites.map(|suite| suite.filter()).collect::<Vec<_>>().join(" | ");
        if !filter.is_empty() {
            let (runner, assignment) = self.build_for_nextest()?;
            self.test_with_tools(&runner, &filter, &toolset, &assignment);
        }
        Some(())
    }

    /// Runs the tests of a filter. Only the build can tell which those are, so their tools are installed after it.
    fn filtered(&mut self, filter: &str) -> Option<()> {
        let (runner, assignment) = self.build_for_nextest()?;
        let selected = self.step("select", || runner.list(filter))?;
        let tiers = Vec::from_iter(selected.iter().filter_map(|test| assignment.get(test).copied()));
        let toolset = self.install(&tiers)?;
        self.test_with_tools(&runner, filter, &toolset, &assignment);
        Some(())
    }

    fn check_sources(&mut self) {
        self.step("format", || tools::run(cargo().args(["fmt", "--all", "--check"])));
        self.step("tidy", tidy::check);
    }

    fn lint_scripts(&mut self) {
        match linters::install() {
            Err(remedy) if remedy.is::<Missing>() && !self.is_strict => {
                self.summary.push(format!("scripts: skipped; {remedy}"));
            }
            Ok(()) | Err(_) => drop(self.step("scripts", linters::check)),
        }
    }

    fn install(&mut self, tiers: &[Tier]) -> Option<Toolset> {
        if tiers.iter().all(|tier| *tier == Tier::First) {
            return Some(Toolset::default());
        }
        let is_strict = self.is_strict;
        let toolset = self.step("install", || {
            let toolset = Toolset::install(tiers)?;
            if !toolset.missing.is_empty() {
                ensure!(!is_strict, "--strict needs every tool");
                eprintln!("    tests that need these will be skipped");
            }
            Ok(toolset)
        })?;
        self.missing.clone_from(&toolset.missing);
        Some(toolset)
    }

    fn build(&mut self, scope: Scope) -> Option<()> {
        let built = self.step("build", || build::of(scope))?;
        self.list_slowest(built.times);
        if built.warnings > 0 {
            self.failed.push("lints");
            self.summary.push(format!(
                "lints: {} warnings, shown with the build",
                built.warnings
            ));
        }
        Some(())
    }

    fn build_for_nextest(&mut self) -> Option<(Runner, Assignment)> {
        let runner = self.step("nextest", Runner::install)?;
        self.build(Scope::Workspace)?;
        let assignment = self.step("tiers", || assignment::read(&runner))?;
        Some((runner, assignment))
    }

    fn test_with_tools(&mut self, runner: &Runner, filter: &str, toolset: &Toolset, assignment: &Assignment) {
        let may_skip = !self.is_strict;
        self.test(|variables, results| {
            runner.run(
                filter,
                may_skip,
                [toolset.variables(), variables].concat(),
                results,
            )
        });
        // A test that borrows a tool from another suite would be skipped whenever its own runs alone.
        let uses = self.notes.uses();
        self.step("tool use", || {
            let borrowed = Vec::from_iter(uses?.into_iter().filter_map(|(test, variable)| {
                let tier = assignment
                    .get(&test)
                    .filter(|tier| toolset.is_borrowed(**tier, &variable))?;
                Some(format!(
                    "\n{test} uses {variable}, which the tier `{tier}` does not install"
                ))
            }));
            ensure!(
                borrowed.is_empty(),
                "change tier.rs or toolset.rs in xtask/src/test:{}",
                borrowed.concat()
            );
            Ok(())
        });
    }

    fn test(&mut self, run: impl FnOnce(Variables, &mut Results) -> Result<()>) {
        let (variables, mut results) = (self.variables.clone(), Results::default());
        self.step("tests", || run(variables, &mut results));
        self.list_slowest(results.times);
        self.summary.extend(results.counts);
    }

    fn step<T>(&mut self, name: &'static str, work: impl FnOnce() -> Result<T>) -> Option<T> {
        let started = Instant::now();
        let done = step(name, work);
        self.summary.push(format!("{name}: {}", Took(started.elapsed())));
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

    fn finish(mut self, took: Took) -> Result<()> {
        let skips = self.notes.skips()?;
        let skipped = skips
            .iter()
            .map(|(test, reason)| format!("skipped {test}: {reason}"));
        for line in self.summary.into_iter().chain(skipped).chain(self.missing) {
            eprintln!("{line}");
        }
        if self.is_strict && !skips.is_empty() {
            self.failed.push("skipped tests");
        }
        let failed = self.failed.join(", ");
        ensure!(failed.is_empty(), "xtask test: failed: {failed} (after {took})");
        // A test can lack several tools.
        match BTreeSet::from_iter(skips.iter().map(|(test, _)| test)).len() {
            0 => eprintln!("xtask test: passed in {took}"),
            count => eprintln!("xtask test: passed in {took}, but {count} tests were skipped"),
        }
        Ok(())
    }
}
