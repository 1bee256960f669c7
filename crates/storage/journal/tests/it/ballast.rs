//! Preallocated space (the ballast) lets a journal free a disk that another program has filled.

use journal::{Journal, LocalJournal, conformance};
use simulator::SimDisk;
use types::LogIndex;

use crate::support::{commit, entry, open};

const CAPACITY: u64 = 2 << 20;
const SNAPSHOT_BYTES: usize = 100_000;
const RESERVE_BYTES: u64 = 300_000;

/// Returns a journal with many segments and a reserve of `reserve_bytes`, and the index of the last entry.
fn used_journal(disk: &SimDisk, reserve_bytes: u64) -> (LocalJournal, LogIndex) {
    disk.set_capacity(Some(CAPACITY));
    let (mut journal, ..) = open(disk);
    let last = (0..300)
        .map(|number| commit(&mut journal, &entry(number, 2_000)))
        .max()
        .unwrap();

    journal.set_reserve(SNAPSHOT_BYTES as u64, reserve_bytes);
    conformance::prepare(&mut journal);
    (journal, last)
}

fn fill(disk: &SimDisk) {
    disk.put("filler", &vec![7; (CAPACITY - disk.bytes_used()) as usize]);
}

fn free_bytes(journal: &LocalJournal) -> u64 {
    journal.space().unwrap().unwrap().available
}

#[test]
fn the_ballast_takes_disk_space_but_counts_as_free() {
    let [plain, reserved] = [SimDisk::new(1), SimDisk::new(1)];
    let (without, _) = used_journal(&plain, 0);
    let (with, _) = used_journal(&reserved, RESERVE_BYTES);

    assert!(reserved.bytes_used() >= plain.bytes_used() + SNAPSHOT_BYTES as u64);
    assert_eq!(free_bytes(&with), free_bytes(&without));
    assert!(!plain.names().contains(&"reserve".to_owned()));
}

#[test]
fn the_reserve_lets_a_full_disk_accept_entries_and_then_a_snapshot() {
    let disk = SimDisk::new(1);
    let (mut journal, _) = used_journal(&disk, RESERVE_BYTES);
    fill(&disk);

    // The log uses up the log's share of the reserve, and leaves the snapshot's share.
    let mut last = LogIndex(0);
    while journal.propose(&entry(0, 2_000), journal.term().unwrap()).is_ok() {
        last = crate::support::wait(&mut journal)[0];
    }
    assert!(last > LogIndex(330), "{last:?}");

    let state = entry(1, SNAPSHOT_BYTES);
    conformance::snapshot(&mut journal, last, &state);
    conformance::prepare(&mut journal);
    assert!(disk.bytes_used() < CAPACITY - 400_000);

    let next = commit(&mut journal, b"after");
    assert_eq!(open(&disk.crash(1)).2.last_index(), next);
}

#[test]
fn without_a_reserve_a_filled_disk_takes_no_snapshot() {
    let disk = SimDisk::new(1);
    let (mut journal, last) = used_journal(&disk, 0);
    fill(&disk);

    let written = journal.begin_snapshot(last, &[]).and_then(|mut sink| {
        sink.write(&entry(1, SNAPSHOT_BYTES))?;
        sink.finish()
    });
    assert!(written.is_err());
}

#[test]
fn the_ballast_survives_a_restart_and_can_be_released() {
    let disk = SimDisk::new(1);
    let (journal, _) = used_journal(&disk, RESERVE_BYTES);
    let held = disk.content("reserve").len() as u64;
    drop(journal);

    let disk = disk.kill();
    disk.set_capacity(Some(CAPACITY));
    let (mut journal, ..) = open(&disk);
    assert_eq!(free_bytes(&journal), CAPACITY - disk.bytes_used() + held);

    journal.set_reserve(SNAPSHOT_BYTES as u64, 0);
    conformance::prepare(&mut journal);
    assert!(disk.content("reserve").is_empty());
}
