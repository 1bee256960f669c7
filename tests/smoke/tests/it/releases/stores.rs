//! Today's binary opens each store of each release, and gives the answers that the release gave.

use std::fs;
use std::path::Path;

use anyhow::{Context, Result, ensure};
use harness::release::{
    Program, SealKey, Store, Version, can_bind_stored_addresses, check_interrupted_upgrade, check_store,
    check_store_with,
};

use super::fixtures;

/// Opens these stores of every release that has them.
pub(super) fn open_all(stores: &[Store]) -> Result<()> {
    open_all_with(stores, SealKey::AsRecorded)
}

/// Opens stores like [`open_all`], with a choice of the seal key.
pub(super) fn open_all_with(stores: &[Store], seal_key: SealKey) -> Result<()> {
    check_all(stores, |program, fixture, store| {
        check_store_with(program, fixture, store, seal_key, |_| Ok(()))
    })
}

/// Opens a store of every release with a kill between the raise of the feature level and its snapshot.
pub(super) fn open_all_interrupted(store: Store) -> Result<()> {
    check_all(&[store], check_interrupted_upgrade)
}

fn check_all(stores: &[Store], check: impl Fn(&Program, &Path, Store) -> Result<()>) -> Result<()> {
    let program = Program::of_this_build()?;
    let mut failures = Vec::new();
    for fixture in fixtures::all()? {
        let version = Version::read(&fixture)?;
        for &store in stores.iter().filter(|store| store.is_in(&version)) {
            if let Err(error) = check(&program, &fixture, store) {
                failures.push(format!("{error:#}"));
            }
        }
    }
    ensure!(failures.is_empty(), "{}", failures.join("\n\n"));
    Ok(())
}

#[test]
fn data_directories_open_whole() -> Result<()> {
    open_all(&[Store::Killed, Store::Stopped])
}

#[test]
fn upgraded_data_directories_survive_a_kill_after_the_raise() -> Result<()> {
    open_all_interrupted(Store::Killed)
}

#[test]
fn upgraded_data_directories_open_whole() -> Result<()> {
    open_all(&[Store::Upgraded])
}

#[test]
fn clusters_open_whole_with_a_node_down_and_a_kill_after_the_raise() -> Result<()> {
    if !can_bind_stored_addresses() {
        return harness::skip(fixtures::NEEDS_ADDRESSES);
    }
    open_all_interrupted(Store::Cluster)
}

#[test]
fn backups_restore_whole() -> Result<()> {
    open_all(&[Store::Backup, Store::HistoriesBackup, Store::PartitionsBackup])
}

#[test]
fn exports_import_whole() -> Result<()> {
    open_all(&[Store::Definitions, Store::Messages])
}

#[test]
fn contexts_and_outbox_tables_open_whole() -> Result<()> {
    open_all(&[Store::Contexts, Store::Outbox])
}

/// Returns why a store of the oldest release fails after a text is replaced in all files of one of its entries.
fn failure_after_replacing(store: Store, entry: &str, old: &str, new: &str) -> Result<String> {
    let fixture = &fixtures::root().join("tests/releases/111d1fa");
    let damage = |home: &Path| replace(&home.join(entry), old.as_bytes(), new.as_bytes());
    let error = check_store(&Program::of_this_build()?, fixture, store, damage).err();
    Ok(format!("{:#}", error.context("the damage was not noticed")?))
}

fn replace(path: &Path, old: &[u8], new: &[u8]) -> Result<()> {
    if path.is_dir() {
        return fs::read_dir(path)?.try_for_each(|entry| replace(&entry?.path(), old, new));
    }
    let mut bytes = fs::read(path)?;
    if let Some(at) = bytes.windows(old.len()).position(|window| window == old) {
        bytes[at..at + old.len()].copy_from_slice(new);
    }
    Ok(fs::write(path, bytes)?)
}

#[test]
fn a_damaged_fixture_is_noticed() -> Result<()> {
    let failure = failure_after_replacing(Store::Killed, "data", "received once", "received 0nce")?;
    ensure!(
        failure.contains("holdfast verify data --deep --json: status 8"),
        "{failure}"
    );
    // This one opens without complaint, and only the comparison finds the changed byte of a binary attribute.
    let failure = failure_after_replacing(Store::Messages, "orders.jsonl", "AP8QgA0K", "AP8QgA0L")?;
    ensure!(
        failure.contains(r#".bytes.BinaryValue is "AP8QgA0L" instead of "AP8QgA0K""#),
        "{failure}"
    );
    Ok(())
}
