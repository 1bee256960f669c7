//! `cargo xtask upgrade`: rolling upgrades of a Raft cluster and over a Redis Cluster, from the real binary of the latest release to this build.
//! The servers have a seal key, so the tests also check that encryption begins once the last server is upgraded.
//!
//! The regular test run has no time to build a release, so there the same tests upgrade from this build to itself.

use std::fs;

use anyhow::{Context, Result, bail};

use crate::{fixture, test};

const TESTS: &str = "test(::upgrade::a_rolling_upgrade_under_traffic_loses_nothing)";

/// Runs `cargo xtask upgrade`.
pub fn run(options: &[&str]) -> Result<()> {
    let binary = match options {
        ["--binary", path] => fs::canonicalize(path).with_context(|| format!("cannot find {path}"))?,
        [commit] if !commit.starts_with('-') => fixture::build_release(&fixture::export(commit)?.1)?,
        [..] => bail!("usage: cargo xtask upgrade COMMIT | --binary PATH"),
    };
    test::run_with(
        &["--only", TESTS, "--strict"],
        vec![("PREVIOUS_HOLDFAST", binary)],
    )
}
