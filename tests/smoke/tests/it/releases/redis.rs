//! The checks of stores that need Redis, and are therefore not in the first tier.

use anyhow::Result;
use harness::release::{Store, can_bind_stored_addresses};
use harness::{Flavor, skip};

use super::fixtures;
use super::stores::{open_all, open_all_interrupted};

/// Runs a test, or skips it on a machine that cannot open a fixture in Redis.
pub(super) fn over_redis(test: impl FnOnce() -> Result<()>) -> Result<()> {
    if Flavor::Redis.program().is_err() {
        return skip("needs Redis");
    }
    if !can_bind_stored_addresses() {
        return skip(fixtures::NEEDS_ADDRESSES);
    }
    test()
}

#[test]
fn logs_in_redis_open_whole_with_a_kill_after_the_raise() -> Result<()> {
    over_redis(|| open_all_interrupted(Store::Redis))
}

#[test]
fn partitions_with_moved_accounts_open_whole() -> Result<()> {
    over_redis(|| open_all(&[Store::Partitions]))
}
