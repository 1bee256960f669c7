//! The short form of the chaos: everything that is done to the nodes, once.

use std::path::PathBuf;

use anyhow::{Result, ensure};
use chaos::{Mode, Plan, run};

#[test]
fn nothing_that_is_done_to_three_nodes_breaks_a_promise() -> Result<()> {
    check(Mode::Cluster, "chaos")
}

#[test]
fn three_instances_over_redis_keep_every_promise_under_faults() -> Result<()> {
    check(Mode::Redis, "chaos-redis")
}

#[test]
fn accounts_that_move_between_partitions_over_redis_keep_every_promise() -> Result<()> {
    check(Mode::Partitions, "chaos-partitions")
}

#[test]
fn partitions_over_redis_with_sentinel_keep_every_promise() -> Result<()> {
    check(Mode::Sentinel, "chaos-sentinel")
}

fn check(mode: Mode, folder: &str) -> Result<()> {
    let outcome = run(&Plan::short(mode, 7))?;
    println!("{outcome}");
    if !outcome.has_passed() {
        outcome.keep(&PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join(folder))?;
    }
    ensure!(outcome.has_passed(), "{outcome}");
    Ok(())
}
