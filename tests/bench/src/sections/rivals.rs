//! The sections that `xtask/rivals` measures: other brokers, several reactors, and instructions.
//!
//! That program has its own load generator and prints Markdown. It also runs by hand, with any binary.

use std::env;
use std::path::{self, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context, Result, ensure};
use xtask::install::{apt_install, in_path};
use xtask::tools::{root, run, target_dir};

use crate::report::Report;
use crate::{Bench, PREVIOUS};

/// A longer run lets the brokers that keep everything in memory grow by gigabytes.
const SECONDS_MAX: u32 = 2;

/// Compares Holdfast with other brokers, and keeps the runs and a chart.
pub(super) fn compare(bench: &Bench, report: &mut Report) -> Result<()> {
    run(&mut program("install")?)?;
    let home = home()?;
    let mut command = timed(bench, "run")?;
    command.arg("--chart").arg(home.join("rivals.svg"));
    add_output(&mut command, report)?;
    eprintln!("    runs.jsonl and rivals.svg are in {}", home.display());
    Ok(())
}

/// Compares two reactors and the commit thread with the default, and computes the ceiling of that thread.
pub(super) fn reactors(bench: &Bench, report: &mut Report) -> Result<()> {
    add_output(&mut timed(bench, "reactors")?, report)
}

/// Counts the instructions that a message takes.
pub(super) fn instructions(bench: &Bench, report: &mut Report) -> Result<()> {
    add_output(&mut counting(bench)?, report)
}

/// Compares the instructions of a send, and of a job without steps, with those of an earlier binary.
pub(super) fn plain_jobs(bench: &Bench, report: &mut Report) -> Result<()> {
    if env::var_os(PREVIOUS).is_none() {
        report.text(&format!(
            "Set `{PREVIOUS}` to the path of an earlier `dist` binary to compare with it."
        ));
        return Ok(());
    }
    add_output(counting(bench)?.args(["--only", "a-1-100|job"]), report)
}

fn counting(bench: &Bench) -> Result<Command> {
    require("valgrind")?;
    let mut command = with_binary(bench, "instructions")?;
    if let Some(previous) = env::var_os(PREVIOUS) {
        command.arg("--baseline").arg(path::absolute(previous)?);
    }
    Ok(command)
}

fn timed(bench: &Bench, verb: &str) -> Result<Command> {
    let runs = bench.effort.runs.to_string();
    let seconds = bench.effort.seconds.min(SECONDS_MAX).to_string();
    let mut command = with_binary(bench, verb)?;
    command.args(["--runs", runs.as_str(), "--secs", seconds.as_str()]);
    Ok(command)
}

fn with_binary(bench: &Bench, verb: &str) -> Result<Command> {
    let mut command = program(verb)?;
    command.arg("--holdfast").arg(&bench.binaries.holdfast);
    Ok(command)
}

fn program(verb: &str) -> Result<Command> {
    require("python3")?;
    let mut command = Command::new("python3");
    command
        .arg(root().join("xtask/rivals/rivals.py"))
        .arg(verb)
        .env("RIVALS_HOME", home()?)
        .env("PYTHONDONTWRITEBYTECODE", "1");
    Ok(command)
}

/// Installs a program of the system whose package has the same name, unless it is there.
fn require(name: &str) -> Result<()> {
    if in_path(name).is_none() {
        apt_install(&[name])?;
    }
    Ok(())
}

fn home() -> Result<PathBuf> {
    let chosen = env::var_os("RIVALS_HOME").filter(|home| !home.is_empty());
    let home = chosen.map_or_else(|| target_dir().join("rivals"), PathBuf::from);
    Ok(path::absolute(home)?)
}

/// Shows the program's progress as it comes, and keeps its tables even if it fails.
fn add_output(command: &mut Command, report: &mut Report) -> Result<()> {
    command.stdin(Stdio::null()).stderr(Stdio::inherit());
    let output = command.output().context("cannot start rivals.py")?;
    report.text(&String::from_utf8_lossy(&output.stdout));
    ensure!(output.status.success(), "rivals.py ended with {}", output.status);
    Ok(())
}
