//! Recovery converts a surviving node's directory into a new cluster atomically, even across a power cut.

use std::sync::Arc;

use broker::{RecoveredPartition, SeededRandom, Survivor};
use cluster::{FormerCluster, first_node};
use journal::{
    DiscardingSink, Disk, EntryKind, Journal, JournalError, LocalJournal, LocalOptions, LogId, NewEntry,
    ReplicatedLog,
};
use queue_core::{Command, EnqueueEntry, EntryEncoder};
use simulator::{Fault, SimDisk};
use types::{LogIndex, MessageId, QueueKey, TenantId, Timestamp, WallTime};

const OLD: &str = "old:7901";
const NEW: &str = "new:7901";
const BODY_BYTES: u32 = 1_000;

fn options() -> LocalOptions {
    LocalOptions {
        first_segment_bytes: 16 << 10,
        segment_bytes: 16 << 10,
        ..LocalOptions::default()
    }
}

fn encode(command: &Command) -> Vec<u8> {
    let mut bytes = Vec::new();
    let mut encoder = EntryEncoder::begin(&mut bytes, Timestamp::default(), WallTime::default());
    encoder.push(command);
    encoder.finish();
    bytes
}

/// Returns one entry that creates a queue and one entry that sends a message to that queue.
fn entries() -> [Vec<u8>; 2] {
    let create = encode(&Command::CreateQueue {
        key: QueueKey {
            tenant: TenantId::DEV,
            name: "q".parse().unwrap(),
        },
        attributes: Vec::new(),
        tags: Vec::new(),
        deleted_name_wait_seconds: 0,
    });

    let mut state = RecoveredPartition::default();
    state.apply(LogIndex(1), &create, None).unwrap();
    let queue = state.partition.queues().next().unwrap().id();

    let entries = vec![EnqueueEntry {
        message_id: MessageId::from_random([1; 16]),
        content: vec![b'x'; BODY_BYTES as usize].into(),
        size_bytes: BODY_BYTES,
        delay_seconds: None,
        group: None,
        deduplication: None,
        job: None,
    }];
    [create, encode(&Command::Enqueue { queue, entries })]
}

/// Returns the disk of a node with one message in the snapshot, `after_snapshot` messages in the log, and one
/// more message that Raft has truncated.
fn node(after_snapshot: u64) -> SimDisk {
    let disk = SimDisk::new(1);
    let [create, send] = entries();

    let (mut journal, _) =
        LocalJournal::open(Arc::new(disk.clone()), options(), &mut DiscardingSink).unwrap();
    for entry in [&create, &send] {
        journal.propose(entry, journal.term().unwrap()).unwrap();
        journal.wait(&mut Vec::new()).unwrap();
    }

    let disk = disk.kill();
    let describe =
        |index| first_node(index, OLD, &SeededRandom::new(1)).map(|node| (node.snapshot, node.mark));
    broker::convert(Arc::new(disk.clone()), disk.lock().unwrap(), describe).unwrap();

    let mut log = open(&disk);
    for _ in 0..=after_snapshot {
        let id = LogId {
            index: log.last_id().index.next(),
            ..log.last_id()
        };
        log.append(&[NewEntry {
            id,
            kind: EntryKind::Commands,
            bytes: &send,
        }])
        .unwrap();
    }

    log.truncate_after(LogIndex(2 + after_snapshot)).unwrap();
    log.sync().unwrap();
    disk.kill()
}

fn open(disk: &SimDisk) -> ReplicatedLog {
    ReplicatedLog::open(Arc::new(disk.clone()), options(), &mut DiscardingSink)
        .unwrap()
        .0
}

fn shared(disk: &SimDisk) -> Arc<dyn Disk> {
    Arc::new(disk.clone())
}

fn recover(disk: &SimDisk) -> Result<(), JournalError> {
    let survivor = Survivor::inspect(&shared(disk))?.1.unwrap();
    let first = first_node(survivor.next_index(), NEW, &SeededRandom::new(2)).unwrap();
    survivor.convert(shared(disk), disk.lock().unwrap(), &first.snapshot, &first.mark)
}

/// Checks that a directory is intact and holds `messages` messages. Returns the node's own address in the
/// stored membership.
fn address_of(disk: &SimDisk, messages: u64) -> String {
    let (found, survivor) = Survivor::inspect(&shared(disk)).unwrap();
    assert!(found.is_whole(), "{found:?}");
    assert_eq!(found.state.unwrap().contents, messages);
    let former = FormerCluster::from_survivor(&survivor.unwrap()).unwrap().unwrap();
    former.members[&former.node].0.clone()
}

#[test]
fn a_power_cut_at_any_step_leaves_the_old_node_or_the_new_one() {
    for after_snapshot in [0, 5] {
        let whole = node(after_snapshot);
        let messages = 1 + after_snapshot;

        let mut seen = Vec::new();
        for at in 1.. {
            let halted = whole.fork();
            halted.arm(Fault::Halt {
                at,
                bytes: 7 * at as usize,
            });

            if recover(&halted).is_ok() {
                halted.disarm();
                assert_eq!(address_of(&halted.crash(at), messages), NEW);
                break;
            }

            for disk in [
                halted.fork().kill(),
                halted.fork().crash(at),
                halted.crash(at + 1_000),
            ] {
                seen.push(address_of(&disk, messages));
                recover(&disk).unwrap();
                assert_eq!(address_of(&disk.crash(at), messages), NEW, "halted at {at}");
            }
        }

        assert!(
            [OLD, NEW]
                .iter()
                .all(|address| seen.contains(&(*address).to_owned())),
            "{seen:?}"
        );
    }
}

#[test]
fn a_full_disk_leaves_the_old_node() {
    let disk = node(5);
    disk.set_capacity(Some(disk.bytes_used() + 8_192));
    assert!(matches!(recover(&disk), Err(JournalError::Full { .. })));
    assert_eq!(address_of(&disk.kill(), 6), OLD);
}

#[test]
fn a_content_that_was_copied_forward_is_read_at_its_new_place() {
    let disk = node(5);

    // Version 1, slot 0, entry 2, ordinal 0: see `docs/internals/formats/copies.md`.
    let head = [
        &[1, 0, 0, 0, 0][..],
        &2_u64.to_le_bytes(),
        &[0; 4],
        &BODY_BYTES.to_le_bytes(),
    ]
    .concat();

    let mut log = open(&disk);
    log.copy_forward(LogIndex(4), &[head, vec![b'x'; BODY_BYTES as usize]].concat())
        .unwrap();
    log.sync().unwrap();

    let disk = disk.kill();
    recover(&disk).unwrap();

    disk.remove(&journal::segment_name(1)).unwrap();
    assert_eq!(address_of(&disk, 6), NEW);
}

#[test]
fn damage_in_the_log_leaves_no_survivor() {
    let disk = node(5);

    let place = open(&disk).reader().place(LogIndex(4)).unwrap();
    open(&disk).seal().unwrap();
    disk.flip(&journal::segment_name(place.segment), u64::from(place.offset), 1);

    let (found, survivor) = Survivor::inspect(&shared(&disk)).unwrap();
    assert!(survivor.is_none() && !found.is_whole(), "{found:?}");
}
