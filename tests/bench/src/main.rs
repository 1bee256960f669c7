//! `cargo xtask bench`: what a `dist` build costs and how fast it is, as Markdown, beside the floor and the aim of
//! each figure.
//!
//! `--quick` is for a look: short runs, a tenth of the messages. `--full` adds the largest backlogs. `--only WORD` runs
//! the sections whose names contain the word. The load comes from `holdfast bench`; what it has no scenario for comes from
//! a small client here, and the sections of `xtask/rivals` have their own. Peers are installed when they are needed, under
//! `target/`, and as packages of the system only with `--install-system`. A peer that cannot be had leaves a line that says why.
//!
//! Nothing here passes or fails: figures are for people. Whatever is compared alternates within one run, so that a
//! busy machine disturbs both sides alike, and medians are shown. Server and client share two cores, also where there
//! are more.

mod backlog;
mod bar;
mod client;
#[cfg_attr(not(target_os = "linux"), path = "cores_unsupported.rs")]
mod cores;
mod effort;
mod load;
mod metrics;
mod peers;
mod process;
mod report;
mod sections;
mod server;

use std::env;
use std::fs;
use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::{Context, Result, ensure};
use harness::Launch;
use xtask::step::step;
use xtask::tools::{cargo, run as run_command, target_dir};

use self::effort::{Effort, Options};
use self::load::Load;
use self::report::Report;
use self::sections::{RIVALS, SECTIONS};

/// What every section needs.
#[derive(Debug)]
struct Bench {
    binaries: Binaries,
    load: Load,
    effort: Effort,
}

#[derive(Debug)]
struct Binaries {
    holdfast: PathBuf,
    hello: PathBuf,
}

/// Names a `dist` binary to measure instead of building one. The sections on sends need `hello` beside it.
const MEASURED: &str = "MEASURED_HOLDFAST";
/// Names the binary to compare with. Servers inherit it, so it has not the prefix of their settings.
const PREVIOUS: &str = "PREVIOUS_HOLDFAST";

fn main() -> ExitCode {
    let arguments: Vec<_> = env::args().skip(1).collect();
    match run(&arguments.iter().map(String::as_str).collect::<Vec<_>>()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("error: {error:#}");
            ExitCode::FAILURE
        }
    }
}

fn run(arguments: &[&str]) -> Result<()> {
    let options = Options::parse(arguments)?;
    let names = SECTIONS.map(|(name, _)| name);
    let is_chosen = |name: &str| options.only.map_or(name != RIVALS, |word| name.contains(word));
    ensure!(
        names.iter().any(|name| is_chosen(name)),
        "no section has that in its name: they are {}",
        names.join(", ")
    );
    ensure!(
        cfg!(target_os = "linux"),
        "the benchmarks need Linux: they read /proc and choose their cores"
    );
    if options.installs_system {
        xtask::install::allow_system_changes();
    }
    let binaries = step("build", || build(is_chosen(RIVALS)))?;
    let bench = Bench {
        load: Load::new(binaries.holdfast.clone()),
        binaries,
        effort: options.effort,
    };
    cores::share()?;
    let mut report = Report::new();
    let mut failed = Vec::new();
    for (name, section) in SECTIONS.iter().filter(|(name, _)| is_chosen(name)) {
        report.begin(name);
        // The figures of the others are worth having all the same.
        if let Err(error) = step(name, || section(&bench, &mut report)) {
            report.line("failed", format!("{error:#}").replace(['\n', '|'], " "));
            failed.push(*name);
        }
    }
    println!("{}", report.markdown(&options)?);
    ensure!(failed.is_empty(), "failed: {}", failed.join(", "));
    Ok(())
}

impl Bench {
    /// Returns the start of a server that wants every request signed.
    fn signed(&self) -> Launch {
        server::measured(Launch::with_keys().unencrypted(), &self.binaries.holdfast)
    }

    /// Returns the start of a server that neither asks for signatures nor verifies them.
    fn dev(&self) -> Launch {
        server::measured(Launch::dev(), &self.binaries.holdfast)
    }
}

/// Builds what is measured: for the comparison with other brokers, the static binary of the packages.
fn build(is_static: bool) -> Result<Binaries> {
    let given = match env::var_os(MEASURED) {
        None if is_static => Some(xtask::package::compile_for_host()?.into_os_string()),
        given => given,
    };
    if let Some(path) = given {
        let holdfast = fs::canonicalize(path).context(MEASURED)?;
        let hello = holdfast.with_file_name("hello");
        return Ok(Binaries { holdfast, hello });
    }
    // As a user builds it: alone, so that no other crate adds features to its dependencies.
    run_command(cargo().args(["build", "--profile", "dist", "--package", "app"]))?;
    run_command(cargo().args([
        "build",
        "--profile",
        "dist",
        "--package",
        "bench",
        "--bin",
        "hello",
    ]))?;
    let folder = target_dir().join("dist").canonicalize()?;
    Ok(Binaries {
        holdfast: folder.join("holdfast"),
        hello: folder.join("hello"),
    })
}
