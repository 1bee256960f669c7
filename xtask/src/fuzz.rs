//! `cargo xtask fuzz`: runs each fuzz target for a fixed time.
//!
//! The corpus that a run grows stays in the build folder. A sample of the inputs that reach new code is added to
//! `fuzz/corpus`, which the test run replays. A crashing input is saved in the build folder, and its location is
//! printed.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context, Result, bail, ensure};

use crate::step::step;
use crate::tools::{self, root, target_dir};

const SECONDS: u64 = 30;
/// Size up to which fuzz runs grow the saved corpus of one target. `tests/fuzz-targets` allows more, to leave space for
/// crash inputs that are added by hand.
const CORPUS_BYTES_MAX: u64 = 12_000;
const CORPUS_FILES_MAX: usize = 40;
/// Number of log lines printed from the end of a failed run.
const SHOWN_LINES: usize = 60;
/// libFuzzer's limits on input length, the size of one allocation, total memory, and seconds per input.
const LIMITS: [&str; 4] = [
    "-max_len=4096",
    "-malloc_limit_mb=64",
    "-rss_limit_mb=1024",
    "-timeout=10",
];
/// Compiler flags for libFuzzer's coverage counters and for AddressSanitizer, which libFuzzer also needs to limit
/// allocations.
const FLAGS: &str = "-Cpasses=sancov-module -Cllvm-args=-sanitizer-coverage-level=4 \
    -Cllvm-args=-sanitizer-coverage-inline-8bit-counters -Cllvm-args=-sanitizer-coverage-pc-table \
    -Cllvm-args=-sanitizer-coverage-trace-compares -Zsanitizer=address --cfg fuzzing";

/// Runs `cargo xtask fuzz`.
pub fn run(options: &[&str]) -> Result<()> {
    let (only, seconds) = read(options)?;

    let known = targets()?;
    let targets: Vec<&String> = known
        .iter()
        .filter(|name| only.is_none_or(|only| only == name.as_str()))
        .collect();
    ensure!(
        !targets.is_empty(),
        "no such target; there are {}",
        known.join(", ")
    );

    let host = tools::capture(Command::new("rustc").args(["--print", "host-tuple"]))?;
    let host = host.trim();

    step("build", || build(host))?;
    let mut failed = Vec::new();
    for target in targets {
        let done = step(target, || {
            fuzz(target, seconds, host).and_then(|()| extend_corpus(target, host))
        });
        if done.is_err() {
            failed.push(target.as_str());
        }
    }

    ensure!(failed.is_empty(), "failed: {}", failed.join(", "));
    Ok(())
}

fn read<'a>(options: &[&'a str]) -> Result<(Option<&'a str>, u64)> {
    let (only, rest) = match options {
        [name, rest @ ..] if !name.starts_with('-') => (Some(*name), rest),
        rest => (None, rest),
    };

    let seconds = match rest {
        [] => SECONDS,
        ["--seconds", seconds] => seconds.parse().context("--seconds must be a number")?,
        [..] => bail!("usage: cargo xtask fuzz [TARGET] [--seconds N]"),
    };
    Ok((only, seconds))
}

/// Returns the names of all targets, each of which is a program.
fn targets() -> Result<Vec<String>> {
    let files = fs::read_dir(root().join("fuzz/fuzz_targets")).context("fuzz/fuzz_targets")?;
    let mut names = Vec::new();
    for file in files {
        let file = file?.path();
        if let Some(name) = file.file_stem().and_then(|name| name.to_str()) {
            names.push(name.to_owned());
        }
    }
    names.sort();
    Ok(names)
}

fn work_dir() -> PathBuf {
    target_dir().join("fuzz")
}

fn build(host: &str) -> Result<()> {
    let mut command = tools::cargo();
    command
        .args(["build", "--release", "--bins", "--target", host])
        .arg("--target-dir")
        .arg(work_dir())
        .env("RUSTFLAGS", FLAGS)
        // The sanitizer's flag is unstable, but rust-toolchain.toml pins the version.
        .env("RUSTC_BOOTSTRAP", "1")
        .current_dir(root().join("fuzz"));
    tools::run(&mut command)
}

fn program(target: &str, host: &str) -> Command {
    Command::new(work_dir().join(host).join("release").join(target))
}

/// Returns a target's two corpus folders: the saved corpus in the repository, and the working corpus that grows from
/// run to run.
fn corpora(target: &str) -> Result<(PathBuf, PathBuf)> {
    let saved = root().join("fuzz/corpus").join(target);
    let grown = work_dir().join("corpus").join(target);
    fs::create_dir_all(&saved).with_context(|| saved.display().to_string())?;
    fs::create_dir_all(&grown).with_context(|| grown.display().to_string())?;
    Ok((saved, grown))
}

fn fuzz(target: &str, seconds: u64, host: &str) -> Result<()> {
    let (saved, grown) = corpora(target)?;
    let crashes = work_dir().join("crashes").join(target);
    fs::create_dir_all(&crashes).with_context(|| crashes.display().to_string())?;
    let log = work_dir().join("corpus").join(format!("{target}.log"));

    let mut command = program(target, host);
    command
        .args(LIMITS)
        .arg(format!("-max_total_time={seconds}"))
        .arg(format!("-artifact_prefix={}/", crashes.display()))
        .arg("-print_final_stats=1")
        .arg(&grown)
        .arg(&saved)
        .stderr(fs::File::create(&log).with_context(|| log.display().to_string())?);

    let done = tools::run(&mut command).with_context(|| format!("the input is in {}", crashes.display()));
    let text = String::from_utf8_lossy(&fs::read(&log)?).into_owned();
    let lines: Vec<&str> = text.lines().collect();
    match &done {
        Ok(()) => {
            let executed = lines
                .iter()
                .find(|line| line.contains("number_of_executed_units"));
            eprintln!(
                "    {}",
                executed.context("libfuzzer did not report the number of executed inputs")?
            );
        }
        Err(_) => {
            let last = &lines[lines.len().saturating_sub(SHOWN_LINES)..];
            eprintln!("{}", last.join("\n"));
        }
    }
    done
}

/// Adds inputs that reach new code to the saved corpus, sampled evenly by length, up to the corpus limits.
fn extend_corpus(target: &str, host: &str) -> Result<()> {
    let (saved, grown) = corpora(target)?;
    let before = files(&saved)?;

    let mut command = program(target, host);
    command
        .args(LIMITS)
        .arg("-merge=1")
        .arg(&saved)
        .arg(&grown)
        .stderr(Stdio::null());
    tools::run(&mut command)?;

    let after = files(&saved)?;
    let new: Vec<_> = after.difference(&before).collect();
    let room = CORPUS_FILES_MAX.saturating_sub(before.len());
    let step = new.len().div_ceil(room.max(1)).max(1);

    let mut bytes: u64 = before.iter().map(|(size, _)| size).sum();
    let mut kept = 0;
    for (at, (size, file)) in new.into_iter().enumerate() {
        if room > 0 && at % step == 0 && bytes + size <= CORPUS_BYTES_MAX {
            bytes += size;
            kept += 1;
        } else {
            fs::remove_file(file).with_context(|| file.display().to_string())?;
        }
    }

    eprintln!(
        "    {} inputs in the corpus, {kept} of them new",
        before.len() + kept
    );
    Ok(())
}

/// Returns the size and path of each file in a folder, ordered by size.
fn files(folder: &Path) -> Result<BTreeSet<(u64, PathBuf)>> {
    let mut files = BTreeSet::new();
    for file in fs::read_dir(folder).with_context(|| folder.display().to_string())? {
        let file = file?;
        files.insert((file.metadata()?.len(), file.path()));
    }
    Ok(files)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn options_name_a_target_and_a_time() {
        assert_eq!(read(&[]).unwrap(), (None, SECONDS));
        assert_eq!(read(&["policy"]).unwrap(), (Some("policy"), SECONDS));
        assert_eq!(read(&["policy", "--seconds", "5"]).unwrap(), (Some("policy"), 5));
        assert_eq!(read(&["--seconds", "5"]).unwrap(), (None, 5));
        assert!(read(&["--seconds"]).is_err() && read(&["a", "b"]).is_err());
        assert!(targets().unwrap().contains(&"policy".to_owned()));
    }
}
