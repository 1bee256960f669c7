//! The steps of a test run, and the record of their outcomes.

use std::thread;
use std::time::Instant;

use anyhow::{Result, ensure};

use super::tier::Tier;
use super::toolset::Toolset;
use super::{links, linters, third_party};
use crate::build::{self, Scope};
use crate::install::MissingPrerequisite;
use crate::step::{ElapsedTime, step};
use crate::tools::{self, cargo, root};
use crate::{clients, tidy};

/// Number of slowest crates that the summary lists.
const SLOWEST: usize = 8;

/// The outcomes of the steps so far. A method returns `None` if its step failed.
#[derive(Debug, Default)]
pub(super) struct Steps {
    pub(super) is_short: bool,
    pub(super) is_strict: bool,
    pub(super) failed: Vec<&'static str>,
    pub(super) summary: Vec<String>,
    /// A line with the remedy for each tool that this machine lacks.
    pub(super) missing: Vec<String>,
}

impl Steps {
    pub(super) fn check_sources(&mut self) {
        self.step("format", || tools::run(cargo().args(["fmt", "--all", "--check"])));
        self.step("tidy", tidy::check);
    }

    pub(super) fn lint_scripts(&mut self) {
        self.lint("scripts", linters::install(), |()| linters::check());
    }

    /// Runs the linters that read the whole repository, each in about a second.
    pub(super) fn lint_repository(&mut self) {
        self.lint("links", clients::lychee(), |program| links::check(&program));
        self.lint("third-party crates", clients::cargo_deny(), |program| {
            third_party::check(&program, root())
        });
    }

    /// Runs `check` with an installed linter. Without `--strict`, a linter that this machine cannot install is skipped.
    fn lint<T>(&mut self, name: &'static str, linter: Result<T>, check: impl FnOnce(T) -> Result<()>) {
        match linter {
            Err(remedy) if remedy.is::<MissingPrerequisite>() && !self.is_strict => {
                self.summary.push(format!("{name}: skipped; {remedy}"));
            }
            Ok(_) | Err(_) => {
                self.step(name, || check(linter?));
            }
        }
    }

    pub(super) fn install(&mut self, tiers: &[Tier]) -> Option<Toolset> {
        if tiers.iter().all(|tier| *tier == Tier::First) {
            return Some(Toolset::default());
        }

        let is_short = self.is_short;
        let is_strict = self.is_strict;
        let toolset = self.step("install", || {
            let toolset = Toolset::install(tiers, is_short)?;
            if !toolset.missing.is_empty() {
                ensure!(!is_strict, "--strict needs every tool");
                eprintln!("    tests that need these will be skipped");
            }
            Ok(toolset)
        })?;

        self.missing.clone_from(&toolset.missing);
        Some(toolset)
    }

    pub(super) fn build(&mut self, scope: Scope<'_>) -> Option<()> {
        let mut built = self.step("build", || build::in_scope(scope))?;

        built.times.retain(|(_, took)| took.as_secs() > 0);
        built.times.sort_by_key(|(_, took)| std::cmp::Reverse(*took));
        for (name, took) in built.times.into_iter().take(SLOWEST) {
            self.summary
                .push(format!("  {:>7}  {name}", ElapsedTime(took).to_string()));
        }

        if built.warnings > 0 {
            self.failed.push("lints");
            self.summary.push(format!(
                "lints: {} warnings, shown with the build",
                built.warnings
            ));
        }
        Some(())
    }

    /// Builds `scope` while `others` runs. They overlap well: installations wait for registries, checks use one core,
    /// and the build ends on one core.
    pub(super) fn build_beside<T>(
        &mut self,
        scope: Scope<'_>,
        others: impl FnOnce(&mut Self) -> Option<T>,
    ) -> Option<T> {
        let mut beside = Self::default();
        let (built, done) = thread::scope(|threads| {
            let builder = threads.spawn(|| beside.build(scope));
            let done = others(self);
            (builder.join().expect("building does not panic"), done)
        });

        self.failed.extend(beside.failed);
        self.summary.extend(beside.summary);
        built.and(done)
    }

    /// Runs tests, which add their counts to the summary.
    pub(super) fn test(&mut self, name: &'static str, run: impl FnOnce(&mut Vec<String>) -> Result<()>) {
        let mut counts = Vec::new();
        self.step(name, || run(&mut counts));
        self.summary.extend(counts);
    }

    pub(super) fn step<T>(&mut self, name: &'static str, work: impl FnOnce() -> Result<T>) -> Option<T> {
        let started = Instant::now();
        let done = step(name, work);
        self.summary
            .push(format!("{name}: {}", ElapsedTime(started.elapsed())));
        if done.is_err() {
            self.failed.push(name);
        }
        done.ok()
    }
}
