//! `cargo xtask fixture`: records the stored data of a released commit in `tests/releases`.
//!
//! This module exports the commit's source, builds its binary and archives its client libraries. The `make-fixture`
//! program in `tests/compat` does the rest.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, bail};

use crate::install::remove;
use crate::step::step;
use crate::tools::{self, cargo, git, root, target_dir};
use crate::{build, clients};

/// Number of commit id characters in the name of a fixture's folder.
const ID_LENGTH: usize = 7;

/// Runs `cargo xtask fixture`.
pub fn run(options: &[&str]) -> Result<()> {
    let (commit, binary) = match options {
        [commit] => (commit, None),
        [commit, "--binary", path] => (commit, Some(path)),
        [..] => bail!("usage: cargo xtask fixture COMMIT [--binary PATH]"),
    };

    let (id, source) = step("source", || export(commit))?;
    let binary = match binary {
        Some(path) => fs::canonicalize(path).with_context(|| format!("cannot find {path}"))?,
        None => step("build the release", || build_release(&source))?,
    };

    step("build", build::all)?;
    let folder = root().join("tests/releases").join(&id);
    step("fixture", || {
        let mut maker = Command::new(target_dir().join("debug/make-fixture"));
        maker.args([&binary, &folder]);
        maker.env("HOLDFAST_TEST_REDIS", clients::redis()?);
        tools::run(maker.env("HOLDFAST_TEST_SEAWEEDFS", clients::seaweedfs()?))
    })?;

    if source.join("clients").exists() {
        let archive = folder.join("libraries.tar.gz");
        git(&["archive", "--output", &archive.to_string_lossy(), &id, "clients"])?;
    }
    Ok(())
}

/// Writes the files of a commit into a new folder. Returns its short id and that folder.
pub(crate) fn export(commit: &str) -> Result<(String, PathBuf)> {
    let id = git(&[
        "rev-parse",
        "--verify",
        "--end-of-options",
        &format!("{commit}^{{commit}}"),
    ])?;
    let id = id.get(..ID_LENGTH).context("git printed no commit id")?;

    let home = std::path::absolute(target_dir().join("fixture"))?;
    let source = home.join(id);
    let archive = home.join("source.tar");
    remove(&source)?;
    fs::create_dir_all(&source)?;

    git(&["archive", "--output", &archive.to_string_lossy(), id])?;
    // `-m` sets the modification times to now, so cargo reuses nothing from another commit's build.
    tools::run(
        Command::new("tar")
            .arg("-xmf")
            .arg(&archive)
            .arg("-C")
            .arg(&source),
    )?;
    Ok((id.to_owned(), source))
}

/// Builds the source that [`export`] wrote, and returns the path of the binary.
pub(crate) fn build_release(source: &Path) -> Result<PathBuf> {
    let target = source.with_file_name("target");
    let mut command = cargo();
    command
        .current_dir(source)
        .args(["build", "--locked", "--bin", "holdfast", "--target-dir"]);

    // The binary serves only a few thousand requests, so the fastest build is good enough.
    command.envs([
        ("CARGO_PROFILE_DEV_OPT_LEVEL", "0"),
        ("CARGO_PROFILE_DEV_DEBUG", "false"),
        ("CARGO_INCREMENTAL", "0"),
    ]);
    tools::run(command.arg(&target))?;
    Ok(target.join("debug/holdfast"))
}
