//! `cargo xtask advisories`: checks the locked crates against the RustSec database, by the rules in `deny.toml`.
//!
//! The check needs the network and its result can change without a commit, so it is not part of any test tier.

use std::process::Command;

use anyhow::Result;

use crate::clients::cargo_deny;
use crate::tools::{self, root};

/// Runs `cargo xtask advisories`.
pub fn run() -> Result<()> {
    tools::run(
        Command::new(cargo_deny()?)
            .args(["--workspace", "check", "advisories"])
            .current_dir(root()),
    )
}
