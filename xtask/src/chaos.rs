//! `cargo xtask chaos [--redis | --partitions] [--minutes N] [--seed S]`: three real nodes under everything that can be done to them, for longer than
//! the tests have time for.

use std::process::Command;

use anyhow::Result;

use crate::tools::{root, run as run_command, target_dir};
use crate::{build, clients};

/// Builds the program and the binary that it drives, and runs it.
pub fn run(arguments: &[&str]) -> Result<()> {
    build::all()?;
    let mut chaos = Command::new(target_dir().join("debug/chaos"));
    if arguments.contains(&"--redis") || arguments.contains(&"--partitions") {
        chaos.env("HOLDFAST_TEST_REDIS", clients::redis()?);
    }
    run_command(chaos.args(arguments).current_dir(root()))
}
