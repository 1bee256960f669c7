//! A log of long writes, whose segments are reserved without being zeroed.

use std::sync::Arc;

use journal::conformance::ReplayRecord;
use journal::{Journal, LocalJournal, LocalOptions, OsDisk};
use simulator::{Fault, SimDisk};

use crate::support::{commit, entry, try_open};

const ENTRY_BYTES: usize = 400 << 10;
const ENTRIES: u64 = 12;

fn options() -> LocalOptions {
    LocalOptions {
        segment_bytes: 1 << 20,
        ..LocalOptions::default()
    }
}

/// Commits entries until one fails, and returns how many were acknowledged.
fn write(journal: &mut LocalJournal) -> usize {
    let mut step = |number| {
        journal
            .propose(&entry(number, ENTRY_BYTES), journal.term()?)
            .ok()?;
        journal.wait(&mut Vec::new()).ok()?;

        // A failed preparation is reported by the next write.
        let prepared = journal.take_preparation().map(|preparation| preparation.run());
        drop(prepared.map(|prepared| journal.install(prepared)));
        Some(())
    };
    (1..=ENTRIES).map_while(&mut step).count()
}

fn check(replayed: &ReplayRecord, acknowledged: usize) {
    assert!((acknowledged..=acknowledged + 1).contains(&replayed.entries.len()));
    for (index, bytes) in &replayed.entries {
        assert!(*bytes == entry(index.0, ENTRY_BYTES), "entry {index}");
    }
}

#[test]
fn segments_are_zeroed_again_when_the_writes_become_short() {
    let disk = SimDisk::new(1);
    let (mut journal, ..) = try_open(&disk, options()).unwrap();

    // Zeroing a segment takes many writes, whereas reserving a file counts as one write.
    let mut is_zeroed_after = |entries: u64, bytes: usize| {
        (0..entries).for_each(|number| _ = commit(&mut journal, &entry(number, bytes)));
        let before = disk.counters().writes;
        let prepared = journal.take_preparation().unwrap().run();
        journal.install(prepared).unwrap();
        disk.counters().writes - before > 2
    };

    assert!(!is_zeroed_after(8, ENTRY_BYTES));
    assert!(is_zeroed_after(60, 20 << 10));
}

#[test]
fn a_power_cut_at_any_step_loses_nothing() {
    for at in 1.. {
        let disk = SimDisk::new(at);
        let (mut journal, ..) = try_open(&disk, options()).unwrap();

        disk.arm(Fault::Halt { at, bytes: 70_000 });
        let acknowledged = write(&mut journal);

        let (_, _, replayed) = try_open(&disk.crash(at), options()).unwrap();
        check(&replayed, acknowledged);

        if acknowledged as u64 == ENTRIES {
            break;
        }
    }
}

#[test]
fn a_real_directory_opens_again() {
    let directory = tempfile::tempdir().unwrap();
    let open = |replayed: &mut ReplayRecord| {
        let disk = Arc::new(OsDisk::open(directory.path()).unwrap());
        LocalJournal::open(disk, options(), replayed).unwrap().0
    };
    assert_eq!(write(&mut open(&mut ReplayRecord::default())) as u64, ENTRIES);

    let mut replayed = ReplayRecord::default();
    open(&mut replayed);
    check(&replayed, ENTRIES as usize);
}
