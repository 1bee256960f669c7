//! Snapshots of every released format stay readable, and the newest format is still written byte for byte.
//!
//! With `UPDATE_FIXTURES=1`, a missing fixture is written. An existing fixture is never changed.

use std::path::PathBuf;

use broker::{ExportIndex, HeldContent, RecoveredPartition, Request, recover, write_snapshot};
use journal::{Disk, LogLocation, Replay};
use queue_core::Command;
use types::{LogIndex, Slot, WallTime};

use crate::node::{Node, text_of};
use crate::requests::{create, delete, send, send_delayed, send_fifo};

const WALL: WallTime = WallTime::from_millis(1_700_000_000_123);

/// The newest snapshot format: owner version 2 with state version 5.
const NEWEST: &str = "snapshot-2-state-5.bin";
/// All supported snapshot formats. Every fixture holds the same state.
const ALL: [&str; 2] = ["snapshot-2-state-3.bin", NEWEST];

fn fixture(name: &str) -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR"))
        .join("tests/fixtures")
        .join(name)
}

/// Returns a node with a slot of every kind: waiting, in flight, delayed, in a group, and free.
fn node() -> Node {
    let mut node = Node::with(&[create("q", &[]), create("q.fifo", &[])]);
    node.ask(Request::Internal(Command::AddSealKey { key: [7; 32] }));
    node.ask(send("q", &["deleted", "in flight", "waiting"]));
    node.ask(send_delayed("q", "delayed", 600));
    node.ask(send_fifo("q.fifo", "group", &["first", "second"]));
    let deleted = node.take("q").unwrap().delivery.handle;
    node.take("q").unwrap();
    node.ask(delete("q", &[deleted]));
    node
}

/// Replays the log of [`node`] into `recovered`. `is_on_disk` selects the entries that are stored on the disk.
pub(crate) fn replayed(mut recovered: RecoveredPartition, is_on_disk: fn(u32) -> bool) -> RecoveredPartition {
    for (index, entry) in (1..).zip(node().log()) {
        let place = LogLocation {
            segment: 3,
            offset: 1_000 * index,
        };
        let place = is_on_disk(index).then_some(place);
        recovered.apply(LogIndex(index.into()), entry, place).unwrap();
    }
    recovered
}

/// Writes a snapshot, which embeds the contents of the entries that are not on the disk.
pub(crate) fn written(recovered: &RecoveredPartition) -> Vec<u8> {
    let state = recovered.partition.snapshot();
    let contents = recovered.contents.snapshot();
    let mut bytes = Vec::new();
    write_snapshot(WALL, &state, &contents, &mut bytes).unwrap();
    bytes
}

/// Returns the state of the fixtures: feature level 0, and every second entry on the disk.
fn golden_state() -> RecoveredPartition {
    replayed(recover(), |index| index.is_multiple_of(2))
}

fn read(mut bytes: &[u8]) -> Result<RecoveredPartition, String> {
    let mut recovered = recover();
    let result = recovered.snapshot(LogIndex(9), &mut bytes);
    result.map_err(|error| error.to_string())?;
    Ok(recovered)
}

#[test]
fn the_newest_format_is_still_written_byte_for_byte() {
    let path = fixture(NEWEST);
    if std::env::var_os("UPDATE_FIXTURES").is_some() && !path.exists() {
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(&path, written(&golden_state())).unwrap();
    }

    let stored = std::fs::read(path).unwrap();
    assert!(
        stored == written(&golden_state()),
        "the bytes have changed: that is a new version"
    );
}

#[test]
fn every_released_format_is_still_read() {
    ALL.into_iter().for_each(check_read);
}

fn check_read(name: &str) {
    let recovered = read(&std::fs::read(fixture(name)).unwrap()).unwrap();
    assert_eq!((recovered.index, recovered.last_wall), (LogIndex(9), WALL));
    recovered.partition.check_invariants();
    let expected = golden_state().partition;
    assert_eq!(recovered.partition.state_hash(), expected.state_hash(), "{name}");

    let held: Vec<_> = (0..6).map(|slot| recovered.contents.get(Slot(slot), 6)).collect();
    let [
        HeldContent::Nowhere,
        HeldContent::Disk(in_flight),
        HeldContent::Disk(_),
        HeldContent::Memory(delayed),
        HeldContent::Disk(first),
        HeldContent::Disk(_),
    ] = &held[..]
    else {
        panic!("{held:?}");
    };
    assert_eq!(text_of(delayed), "delayed");
    assert!(in_flight.place.segment == 3 && in_flight.place < first.place);
    assert_eq!(in_flight.crc, crc32c::crc32c(b"in flight"));
}

#[test]
fn the_state_of_any_version_is_sent_in_the_newest() {
    let file = simulator::SimDisk::new(1).create("segment").unwrap();
    for name in ALL {
        let stored = std::fs::read(fixture(name)).unwrap();
        let index = ExportIndex::read(&mut &stored[..], &|_| Some(file.clone())).unwrap();
        let export = index.with_state(&mut &stored[..]).unwrap();

        let mut expected = [&b"HFOWNER\x02"[..], &WALL.as_millis().to_le_bytes()].concat();
        let state = read(&stored).unwrap().partition.snapshot();
        state.write(&mut expected).unwrap();
        assert!(export.state()[..] == expected, "{name}");
    }
}

#[test]
fn a_snapshot_that_is_truncated_extended_or_of_another_version_is_rejected() {
    let bytes = written(&golden_state());
    for length in 0..bytes.len() {
        assert!(read(&bytes[..length]).is_err(), "cut at {length}");
    }
    assert!(read(&[&bytes[..], &[0]].concat()).is_err());
    let newer = [b"HFOWNER\x03", &bytes[8..]].concat();
    assert!(read(&newer).unwrap_err().contains("version"));
}
