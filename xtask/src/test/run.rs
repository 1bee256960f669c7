//! The order of the steps in a test run, and its summary.
//!
//! A failed step does not stop the run, so that one run reports every problem. Only the steps that depend on it are
//! skipped.

use std::collections::BTreeSet;
use std::time::Instant;

use anyhow::{Result, ensure};

use super::assignment::{self, Assignment};
use super::notes::Notes;
use super::options::{Options, Partition, Selection};
use super::runner::Runner;
use super::steps::Steps;
use super::tier::Tier;
use super::toolset::Toolset;
use super::{changed, first, long, timings};
use crate::build::Scope;
use crate::clients::Variables;
use crate::install::allow_system_changes;
use crate::step::ElapsedTime;

/// Runs `cargo xtask test` and prints its summary.
pub fn run(options: &[&str]) -> Result<()> {
    run_with(options, Variables::new())
}

/// Runs `cargo xtask test` with additional environment variables for the tests.
pub(crate) fn run_with(options: &[&str], variables: Variables) -> Result<()> {
    let started = Instant::now();
    let options = Options::parse(options)?;
    let notes = Notes::new()?;
    if options.may_change_system {
        allow_system_changes();
    }

    let mut run = Run {
        variables: [variables, notes.variables()].concat(),
        notes,
        partition: options.partition,
        assignment: Assignment::new(),
        steps: Steps {
            is_short: options.is_short,
            is_strict: options.is_strict,
            ..Steps::default()
        },
    };

    match options.selection {
        Selection::Tiers(tiers) => run.tiers(&tiers),
        Selection::Only(scope, filter) => run.filtered(scope, filter),
        Selection::Changed(commit) => {
            let reach = changed::reach(commit)?;
            run.steps.check_sources();
            run.steps.lint_repository();
            if reach.has_scripts {
                run.steps.lint_scripts();
            }
            reach
                .filter
                .and_then(|filter| run.filtered(Scope::Workspace, &filter))
        }
    };

    run.finish(ElapsedTime(started.elapsed()))
}

/// Installs the tools of the suite `packages`, and returns their variables.
pub(crate) fn packaging_tools() -> Result<Variables> {
    Ok(Toolset::install(&[Tier::Packages], false)?.variables())
}

/// The state of one test run. A method returns `None` if a step failed that later steps depend on.
#[derive(Debug)]
struct Run {
    variables: Variables,
    notes: Notes,
    partition: Option<Partition>,
    assignment: Assignment,
    steps: Steps,
}

impl Run {
    fn tiers(&mut self, tiers: &[Tier]) -> Option<()> {
        // Without `--strict`, install the tools before any build, so that missing tools are reported at once.
        let early = if self.steps.is_strict {
            None
        } else {
            Some(self.steps.install(tiers)?)
        };

        if tiers.contains(&Tier::First) {
            self.steps.build_beside(Scope::FirstTier, |steps| {
                steps.check_sources();
                Some(())
            })?;
            self.steps
                .test("tests", |summary| first::run(self.variables.clone(), summary));
        }

        let suites = tiers.iter().filter(|tier| **tier != Tier::First);
        // One run for all suites: the simulations compute while the tests of real processes wait.
        let mut filter = suites.map(|suite| suite.filter()).collect::<Vec<_>>().join(" | ");
        if filter.is_empty() {
            return Some(());
        }

        let runner = self.steps.step("nextest", || Runner::install(Scope::Workspace))?;
        // In a partitioned run, only the first part runs the checks outside nextest.
        let has_checks = |suite| tiers.contains(&suite) && self.partition.is_none_or(|part| part.number == 1);
        let has_linters = has_checks(Tier::Clients);
        let has_doctests = has_checks(Tier::Server);
        let toolset = self.steps.build_beside(Scope::Workspace, |steps| {
            let toolset = early.or_else(|| steps.install(tiers))?;
            if has_linters {
                steps.lint_repository();
                steps.lint_scripts();
            }
            Some(toolset)
        })?;

        if has_doctests {
            self.steps.test("doctests", first::run_doctests);
        }

        self.assignment = self.steps.step("tiers", || assignment::read(&runner))?;
        let long_runs = self.steps.step("long runs", || long::count(&self.assignment))?;
        if self.steps.is_short {
            filter = format!("({filter}) - ({})", long::filter());
            self.variables.push((long::SHORT_VARIABLE, "1".into()));
            let notice = format!("--short leaves out the {long_runs} long runs of all suites");
            self.steps.summary.push(notice);
        }

        self.test_with_tools(&runner, &filter, &toolset);
        Some(())
    }

    /// Runs the tests that match a filter. Listing the tests needs a build, so their tools are installed after the
    /// build.
    fn filtered(&mut self, scope: Scope<'_>, filter: &str) -> Option<()> {
        let runner = self.steps.step("nextest", || Runner::install(scope))?;
        self.steps.build(scope)?;

        let in_suites = format!("({filter}) - {}", Tier::First.filter());
        let in_suites = self.steps.step("select", || runner.list(&in_suites))?;
        if !in_suites.is_empty() {
            self.assignment = self.steps.step("tiers", || assignment::read(&runner))?;
        }

        let tiers: Vec<_> = in_suites
            .iter()
            .filter_map(|test| self.assignment.get(test).copied())
            .collect();
        let toolset = self.steps.install(&tiers)?;
        self.test_with_tools(&runner, filter, &toolset);
        Some(())
    }

    fn test_with_tools(&mut self, runner: &Runner<'_>, filter: &str, toolset: &Toolset) {
        let variables = [toolset.variables(), self.variables.clone()].concat();
        self.steps.test("tests", |summary| {
            runner.run(filter, self.partition, variables, summary)
        });

        // A test that uses another suite's tool would be skipped whenever the test's own suite runs alone.
        self.steps.step("tool use", || {
            let mut borrowed = String::new();
            for (test, variable) in self.notes.uses()? {
                if let Some(tier) = self.assignment.get(&test)
                    && toolset.is_borrowed(*tier, &variable)
                {
                    borrowed +=
                        &format!("\n{test} uses {variable}, which the tier `{tier}` does not install");
                }
            }
            ensure!(
                borrowed.is_empty(),
                "move the test, or change toolset.rs in xtask/src/test:{borrowed}"
            );
            Ok(())
        });
    }

    fn finish(self, took: ElapsedTime) -> Result<()> {
        let mut steps = self.steps;
        let skips = self.notes.skips()?;
        let timings = self.notes.timings()?;
        timings::write(&timings)?;
        steps.summary.extend(timings::summary(&timings, &self.assignment));

        let skipped = skips
            .iter()
            .map(|(test, reason)| format!("skipped {test}: {reason}"));
        for line in steps.summary.into_iter().chain(skipped).chain(steps.missing) {
            eprintln!("{line}");
        }

        if steps.is_strict && !skips.is_empty() {
            steps.failed.push("skipped tests");
        }
        let failed = steps.failed.join(", ");
        ensure!(failed.is_empty(), "xtask test: failed: {failed} (after {took})");

        // A test can lack several tools.
        match skips.iter().map(|(test, _)| test).collect::<BTreeSet<_>>().len() {
            0 => eprintln!("xtask test: passed in {took}"),
            count => eprintln!("xtask test: passed in {took}, but {count} tests were skipped"),
        }
        Ok(())
    }
}
