//! `cargo xtask advisories`: checks the locked crates against the RustSec database, by the rules in `deny.toml`.
//!
//! It needs the network and its result changes without a commit, so it is in no test tier.

use std::process::Command;

use anyhow::Result;

use crate::install::{cargo_tool, in_path};
use crate::tools::{self, root};

const PROGRAM: &str = "cargo-deny";
const VERSION: &str = "0.19.0";

/// Runs the command.
pub fn run() -> Result<()> {
    let program = in_path(PROGRAM).map_or_else(|| cargo_tool(PROGRAM, VERSION), Ok)?;
    tools::run(
        Command::new(program)
            .args(["--workspace", "check", "advisories"])
            .current_dir(root()),
    )
}
