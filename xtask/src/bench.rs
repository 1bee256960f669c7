//! `cargo xtask bench`: builds and starts the program in `tests/bench`, which reads the options.

use std::os::unix::process::CommandExt;

use anyhow::{Context, Result};

use crate::tools::{cargo, root};

/// Replaces this process with the benchmarks, so that their output and exit code are the command's.
pub fn run(options: &[&str]) -> Result<()> {
    let error = cargo()
        .args(["run", "--package", "bench", "--bin", "bench", "--manifest-path"])
        .arg(root().join("Cargo.toml"))
        .arg("--")
        .args(options)
        // Variables such as `MEASURED_HOLDFAST` may hold relative paths.
        .current_dir(".")
        .exec();
    Err(error).context("cannot start cargo")
}
