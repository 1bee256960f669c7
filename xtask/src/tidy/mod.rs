//! `cargo xtask tidy`: the rules of style and structure that a program can check.
//!
//! `xtask/tidy.toml` has the limits, and the exceptions with their reasons. An unused exception is itself a finding, so
//! that the list only shrinks.

mod actions;
mod circles;
mod citations;
mod console;
mod crate_layers;
mod dependencies;
mod features;
mod files;
#[cfg(test)]
mod function_length;
mod layers;
mod mask;
mod modules;
mod packed_lets;
mod rules;
mod source;
mod subjects;
mod walk;

use std::fs;
use std::path::Path;

use anyhow::{Context, Result, ensure};

pub(crate) use self::console::{CONSOLE_FOLDER, LIT_HTML};
use self::rules::Rules;
use crate::step::step;
use crate::tools::{root, tracked_files};

/// Runs `cargo xtask tidy`.
pub fn run() -> Result<()> {
    step("tidy", check)
}

/// Checks every rule, prints the findings, and fails if there are any.
pub(crate) fn check() -> Result<()> {
    let root = root();
    let mut report = Report::new(Rules::read(&root.join("xtask/tidy.toml"))?);
    let files = tracked_files()?;

    files::check(root, &files, &mut report)?;
    source::check(root, &files, &mut report)?;
    citations::check(root, &files, &mut report)?;
    console::check(root, &files, &mut report)?;
    subjects::check(root, &files, &mut report)?;
    actions::check(root, &mut report)?;

    let crates = modules::read_crates(root, &files)?;
    for (folder, uses) in &crates {
        circles::check(folder, uses, &mut report);
    }
    layers::check(&crates, &files, &mut report);

    walk::check(root, &files, &mut report)?;
    dependencies::check(&mut report)?;
    features::check(&mut report)?;

    eprintln!(
        "    read {} files and the modules of {} crates",
        files.len(),
        crates.len()
    );
    let findings = report.finish();
    for finding in &findings {
        eprintln!("    {finding}");
    }
    ensure!(findings.is_empty(), "{} findings", findings.len());
    Ok(())
}

/// The findings of a run, without the findings that an exception covers.
#[derive(Debug)]
pub(crate) struct Report {
    rules: Rules,
    used: Vec<bool>,
    findings: Vec<String>,
}

impl Report {
    fn new(rules: Rules) -> Self {
        Self {
            used: vec![false; rules.exception.len()],
            rules,
            findings: Vec::new(),
        }
    }

    /// Records that `subject` (a path, a crate, or `path::item`) breaks `rule`, unless an exception covers the finding.
    fn find(&mut self, rule: &str, subject: &str, text: &str) {
        let matching = |exception: &rules::Exception| exception.rule == rule && exception.subject == subject;
        match self.rules.exception.iter().position(matching) {
            Some(index) => self.used[index] = true,
            None => self.findings.push(format!("{subject}: {text} [{rule}]")),
        }
    }

    fn finish(mut self) -> Vec<String> {
        for (exception, used) in self.rules.exception.iter().zip(&self.used) {
            if !used {
                let rule = &exception.rule;
                let subject = &exception.subject;
                self.findings.push(format!(
                    "xtask/tidy.toml: nothing needs the exception {rule} for {subject}"
                ));
            }
        }
        self.findings
    }
}

fn read(root: &Path, path: &str) -> Result<String> {
    fs::read_to_string(root.join(path)).with_context(|| format!("cannot read {path}"))
}
