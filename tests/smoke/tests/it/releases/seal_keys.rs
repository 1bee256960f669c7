//! The stores of each release open whole with a seal key, under which the server encrypts by default, and a start
//! without the seal key loses nothing.

use anyhow::Result;
use harness::release::{SealKey, Store, can_bind_stored_addresses};

use super::fixtures;
use super::redis::over_redis;
use super::stores::{open_all, open_all_with};

#[test]
fn a_store_that_never_had_a_seal_key_opens_whole_without_one() -> Result<()> {
    open_all(&[Store::Unsealed])
}

#[test]
fn data_directories_open_whole_with_the_default_encryption() -> Result<()> {
    open_all_with(&[Store::Killed, Store::Unsealed], SealKey::Given)
}

#[test]
fn data_directories_lose_nothing_in_a_start_without_the_seal_key() -> Result<()> {
    open_all_with(
        &[Store::Killed, Store::Unsealed, Store::Upgraded],
        SealKey::GivenLater,
    )
}

#[test]
fn restored_backups_lose_nothing_in_a_start_without_the_seal_key() -> Result<()> {
    open_all_with(&[Store::Backup], SealKey::GivenLater)
}

#[test]
fn clusters_lose_nothing_in_a_start_without_the_seal_key() -> Result<()> {
    if !can_bind_stored_addresses() {
        return harness::skip(fixtures::NEEDS_ADDRESSES);
    }
    open_all_with(&[Store::Cluster], SealKey::GivenLater)
}

#[test]
fn logs_in_redis_lose_nothing_in_a_start_without_the_seal_key() -> Result<()> {
    over_redis(|| open_all_with(&[Store::Redis, Store::Partitions], SealKey::GivenLater))
}
