//! Stored bytes that every later version must read: one journal entry for each kind of command, and a snapshot.
//!
//! A file is never rewritten: a new layout is a new version with a separate file. `UPDATE_FIXTURES=1` writes
//! missing files.

use std::panic::catch_unwind;
use std::sync::Arc;

use queue_core::attributes::{DeduplicationScope, FifoThroughputLimit, RedrivePolicy};
use queue_core::{
    AttributeChange, Command, Context, Deduplication, EnqueueEntry, Entry, EntryEncoder, Handle, LEVEL, Note,
    OperatorChange, Outcome, Partition, Quotas, SAFE_DEFAULTS_LEVEL, TaskStatus, legacy,
};
use types::{BASELINE, LeaseToken, LogIndex, MessageId, QueueId, Sequence, Slot, Timestamp, WallTime};

use crate::fixture::{fixture, hex};
use crate::later_examples;
use queue_model::steps::key;

const AT: Timestamp = Timestamp::from_millis(0x0102_0304_0506);
const WALL: WallTime = WallTime::from_millis(1_764_000_000_123);

#[test]
fn every_kind_of_entry_keeps_its_bytes() {
    for (name, command) in entries().into_iter().chain(later_examples::all()) {
        let mut bytes = Vec::new();
        let mut encoder = EntryEncoder::begin(&mut bytes, AT, WALL);
        encoder.push(&command);
        encoder.finish();

        let stored = fixture(&format!("entry-1-{name}.hex"), &bytes);
        assert_eq!(hex(&bytes), hex(&stored), "{name} is written differently");

        let entry = Entry::decode(&stored).unwrap_or_else(|error| panic!("{name} cannot be read: {error}"));
        let at = AT;
        let wall = WALL;
        let commands = vec![command];
        assert_eq!(entry, Entry { at, wall, commands }, "{name} is read differently");
    }
}

#[test]
fn a_truncated_or_extended_entry_is_rejected() {
    let mut bytes = Vec::new();
    let mut encoder = EntryEncoder::begin(&mut bytes, AT, WALL);
    entries().iter().for_each(|(_, command)| encoder.push(command));
    encoder.finish();
    assert!(Entry::decode(&bytes).is_ok());
    for length in 0..bytes.len() {
        assert!(Entry::decode(&bytes[..length]).is_err(), "cut at {length}");
    }
    bytes.push(0);
    assert!(Entry::decode(&bytes).is_err());
}

#[test]
fn an_unknown_kind_or_version_is_rejected() {
    let mut bytes = Vec::new();
    let mut encoder = EntryEncoder::begin(&mut bytes, AT, WALL);
    encoder.push(&Command::Tick);
    encoder.finish();

    let version_of_entry = 0;
    let kind = bytes.len() - 2;
    let version = bytes.len() - 1;

    for at in [version_of_entry, kind, version] {
        let mut newer = bytes.clone();
        newer[at] = 0xee;
        let error = Entry::decode(&newer).expect_err("a newer entry is not guessed at");
        assert!(error.to_string().contains("newer version"), "{error}");
    }
}

/// A node must stop if the cluster's feature level is higher than the node supports.
#[test]
fn an_unknown_level_is_rejected() {
    let mut bytes = Vec::new();
    let mut encoder = EntryEncoder::begin(&mut bytes, AT, WALL);
    encoder.push(&Command::RaiseLevel { level: LEVEL + 1 });
    encoder.finish();

    let error = Entry::decode(&bytes).expect_err("an entry of a level above");
    assert!(error.to_string().contains("feature level"), "{error}");

    let mut partition = small_partition();
    let context = Context {
        at: AT,
        wall: WALL,
        index: LogIndex(1_000),
        ordinal: 0,
    };
    let raised = partition.apply(context, &Command::RaiseLevel { level: LEVEL + 1 });
    assert_eq!(raised.outcome, Ok(Outcome::Done));

    let mut bytes = Vec::new();
    partition.snapshot().write(&mut bytes).unwrap();
    let error = Partition::restore(&mut bytes.as_slice()).expect_err("a state of a level above");
    assert!(
        std::error::Error::source(&error).is_some_and(|source| source.to_string().contains("feature level"))
    );
}

#[test]
fn a_snapshot_keeps_its_bytes() {
    for (name, partition) in [
        ("snapshot-5.hex", partition_with_jobs()),
        (
            "snapshot-5-limits.hex",
            crate::job_limits::node_with_limits().partition,
        ),
        ("snapshot-5-job-extras.hex", crate::job_extras::partition()),
        ("snapshot-5-workers.hex", crate::job_workers::partition()),
        ("snapshot-5-tenants.hex", crate::tenants::stored::partition()),
        ("snapshot-5-dropped.hex", crate::dropped::partition()),
        (
            "snapshot-5-wait-reasons.hex",
            crate::job_workers::partition_with_wait_reasons(),
        ),
        ("snapshot-5-placement.hex", crate::placement::partition()),
        ("snapshot-5-bulk.hex", crate::bulk_actions::partition()),
        (
            "snapshot-5-bulk-details.hex",
            crate::bulk_actions::partition_with_details(),
        ),
        ("snapshot-5-action-ids.hex", crate::confirmed_actions::partition()),
        ("snapshot-5-client-notes.hex", crate::client_notes::partition()),
        ("snapshot-5-hosting.hex", crate::marks::partition()),
        ("snapshot-5-operators.hex", partition_with_operator()),
        ("snapshot-5-output.hex", crate::successes::partition_with_output()),
        (
            "snapshot-5-selection.hex",
            crate::disposals::node_with_selection().partition,
        ),
    ] {
        let mut bytes = Vec::new();
        partition.snapshot().write(&mut bytes).unwrap();

        let stored = fixture(name, &bytes);
        assert_eq!(hex(&bytes), hex(&stored), "{name} is written differently");

        let restored = Partition::restore(&mut stored.as_slice()).unwrap();
        restored.check_invariants();
        assert_eq!(restored.state_hash(), partition.state_hash());
        assert_eq!(restored.operations(), partition.operations());
    }
}

#[test]
fn states_of_formats_3_and_4_are_read_whole() {
    for (name, partition) in [
        ("snapshot-3.hex", small_partition()),
        ("snapshot-4.hex", operated_partition()),
    ] {
        let stored = fixture(name, &[]);
        let restored = Partition::restore(&mut stored.as_slice()).unwrap();

        restored.check_invariants();
        assert_eq!(restored.state_hash(), partition.state_hash(), "{name}");
        assert_eq!(restored.operations(), partition.operations(), "{name}");
    }
}

#[test]
fn a_state_of_any_level_is_written_whole_in_the_newest_format() {
    for partition in [Partition::default(), small_partition(), operated_partition()] {
        let mut bytes = Vec::new();
        partition.snapshot().write(&mut bytes).unwrap();
        assert!(bytes.starts_with(b"HFSTATE\x05"));

        let restored = Partition::restore(&mut bytes.as_slice()).unwrap();
        restored.check_invariants();
        assert_eq!(restored.level(), partition.level());
        assert_eq!(restored.state_hash(), partition.state_hash());
        assert_eq!(restored.operations(), partition.operations());
    }
}

#[test]
fn only_the_commands_of_a_new_leader_are_proposed_below_the_baseline() {
    for (name, command) in entries().into_iter().chain(later_examples::all()) {
        let expected = match name {
            "add-seal-key" | "set-limits" | "raise-level" => 0,
            "operate-sign-out"
            | "operate-keep-dropped"
            | "trim-dropped"
            | "operate-record-action"
            | "operate-change-quotas"
            | "operate-client-notes"
            | "operate-bulk-report-details"
            | "dispose-in-any-state"
            | "job-if-at"
            | "job-rewind"
            | "job-rewind-if-at"
            | "workflow-signal-at" => SAFE_DEFAULTS_LEVEL,
            _ => BASELINE,
        };
        assert_eq!(command.level(), expected, "{name}");
    }
}

#[test]
fn a_truncated_snapshot_is_rejected() {
    let mut bytes = Vec::new();
    partition_with_jobs().snapshot().write(&mut bytes).unwrap();
    for length in 0..bytes.len() {
        assert!(
            Partition::restore(&mut &bytes[..length]).is_err(),
            "cut at {length}"
        );
    }
}

/// Corrupt stored bytes are rejected or decode to another value, but never cause a panic. This is the second
/// line of defence, after the journal's checksums.
#[test]
fn a_flipped_byte_never_panics() {
    let mut entry = Vec::new();
    let mut encoder = EntryEncoder::begin(&mut entry, AT, WALL);
    entries().iter().for_each(|(_, command)| encoder.push(command));
    encoder.finish();

    let mut snapshot = Vec::new();
    operated_partition().snapshot().write(&mut snapshot).unwrap();

    for mask in [0x01, 0x02, 0x04, 0x08, 0x10, 0x20, 0x40, 0x80, 0xff] {
        for at in 0..entry.len() {
            let mut bytes = entry.clone();
            bytes[at] ^= mask;
            if let Ok(entry) = Entry::decode(&bytes) {
                let mut again = Vec::new();
                let mut encoder = EntryEncoder::begin(&mut again, entry.at, entry.wall);
                entry.commands.iter().for_each(|command| encoder.push(command));
                encoder.finish();
                assert_eq!(Entry::decode(&again), Ok(entry), "byte {at} with {mask:#x}");
            }
        }

        for (snapshot, version) in [&fixture("snapshot-4.hex", &[]), &snapshot].into_iter().zip(4..) {
            for at in 0..snapshot.len() {
                let mut bytes = snapshot.clone();
                bytes[at] ^= mask;
                let restored = catch_unwind(|| Partition::restore(&mut bytes.as_slice()).is_ok());
                assert!(restored.is_ok(), "byte {at} of snapshot {version} with {mask:#x}");
            }
        }
    }
}

fn entries() -> Vec<(&'static str, Command)> {
    let queue = QueueId(7);
    let handle = |n: u64| Handle {
        queue: QueueId(7),
        slot: Slot(0x0a0b_0c0d),
        sequence: Sequence(0x1112_1314_1516_1718 + n),
        token: LeaseToken(0x2122_2324_2526_2728 + n),
    };
    let tenant = key(0).tenant;
    let operate = |change| Command::Operate(Box::new(change));

    vec![
        (
            "create-queue",
            Command::CreateQueue {
                key: key(3),
                attributes: attributes(),
                tags: vec![("team".into(), "blue".into()), ("empty".into(), "".into())],
                deleted_name_wait_seconds: 60,
            },
        ),
        ("delete-queue", Command::DeleteQueue { queue }),
        (
            "set-queue-attributes",
            Command::SetQueueAttributes {
                queue,
                attributes: cleared(),
            },
        ),
        (
            "purge-queue",
            Command::PurgeQueue {
                queue,
                purge_wait_seconds: 60,
            },
        ),
        (
            "enqueue-standard",
            Command::Enqueue {
                queue,
                entries: vec![standard(1), standard(2)],
            },
        ),
        (
            "enqueue-jobs",
            Command::Enqueue {
                queue: QueueId(7),
                entries: vec![standard(1), crate::jobs::full(standard(2))],
            },
        ),
        (
            "enqueue-fifo",
            Command::Enqueue {
                queue,
                entries: vec![fifo(3, true), fifo(4, false)],
            },
        ),
        (
            "receive",
            Command::Receive {
                queue,
                max: 10,
                visibility_timeout_seconds: Some(43_200),
                is_long_poll: true,
                attempt: None,
                name: 0,
                worker: None,
            },
        ),
        (
            "receive-default",
            Command::Receive {
                queue,
                max: 1,
                visibility_timeout_seconds: None,
                is_long_poll: false,
                attempt: None,
                name: 0,
                worker: None,
            },
        ),
        (
            "receive-attempt",
            Command::Receive {
                queue,
                max: 10,
                visibility_timeout_seconds: None,
                is_long_poll: false,
                attempt: Some([0xa7; 16]),
                name: 0,
                worker: None,
            },
        ),
        (
            "receive-named",
            Command::Receive {
                queue,
                max: 10,
                visibility_timeout_seconds: Some(30),
                is_long_poll: true,
                attempt: None,
                name: 0xa7a6_a5a4_a3a2_a1a0,
                worker: None,
            },
        ),
        (
            "withhold",
            Command::Withhold {
                queue,
                handles: vec![handle(7)],
            },
        ),
        (
            "discard",
            Command::Discard {
                queue,
                handles: vec![handle(0)],
            },
        ),
        (
            "tag-queue",
            Command::TagQueue {
                queue,
                tags: vec![("team".into(), "blue".into()), ("empty".into(), "".into())],
            },
        ),
        (
            "untag-queue",
            Command::UntagQueue {
                queue,
                keys: vec!["team".into()],
            },
        ),
        (
            "start-move-task",
            Command::StartMoveTask {
                source: queue,
                task: MessageId::from_random([3; 16]),
                destination: Some(key(0)),
                rate: Some(500),
            },
        ),
        (
            "cancel-move-task",
            Command::CancelMoveTask {
                source: queue,
                task: MessageId::from_random([3; 16]),
            },
        ),
        (
            "delete",
            Command::Delete {
                queue,
                handles: vec![handle(0), handle(1)],
            },
        ),
        (
            "change-visibility",
            Command::ChangeVisibility {
                queue,
                entries: vec![(handle(0), 0), (handle(1), 43_200)],
            },
        ),
        (
            "give-back",
            Command::GiveBack {
                queue,
                handles: vec![handle(0)],
            },
        ),
        ("tick", Command::Tick),
        (
            "set-limits",
            Command::SetLimits {
                in_flight_max: 120_001,
            },
        ),
        ("raise-level", Command::RaiseLevel { level: 1 }),
        ("compare", Command::Compare),
        (
            "operate-create-tenant",
            operate(OperatorChange::CreateTenant {
                tenant,
                name: "acme".into(),
            }),
        ),
        (
            "operate-delete-tenant",
            operate(OperatorChange::DeleteTenant { tenant }),
        ),
        (
            "operate-suspend-tenant",
            operate(OperatorChange::SuspendTenant {
                tenant,
                is_suspended: true,
            }),
        ),
        (
            "operate-set-quotas",
            operate(OperatorChange::SetQuotas {
                tenant,
                quotas: quotas(),
            }),
        ),
        ("operate-add-key", operate(add_key())),
        (
            "operate-expire-key",
            operate(OperatorChange::ExpireKey {
                tenant,
                id: "HFAK1".into(),
                expires: Some(WALL),
            }),
        ),
        (
            "operate-remove-key",
            operate(OperatorChange::RemoveKey {
                tenant,
                id: "HFAK1".into(),
            }),
        ),
        (
            "operate-pause-queue",
            operate(OperatorChange::PauseQueue {
                key: key(1),
                is_paused: true,
            }),
        ),
        ("operate-note", operate(OperatorChange::Note(note()))),
        (
            "add-seal-key",
            Command::AddSealKey {
                key: std::array::from_fn(|n| n as u8),
            },
        ),
    ]
}

fn quotas() -> Quotas {
    Quotas {
        queues_max: Some(10),
        messages_max: Some(1_000_000),
        bytes_max: None,
        in_flight_max: Some(5_000),
        requests_per_second_max: Some(500),
    }
}

fn add_key() -> OperatorChange {
    OperatorChange::AddKey {
        tenant: key(0).tenant,
        id: "HFAK1".into(),
        secret: [0, 1, 2, 0xff].into(),
        scopes: vec!["send:orders".into(), "recv:orders".into()],
        expires: Some(WALL),
    }
}

fn note() -> Note {
    Note {
        at: WALL,
        actor: "admin".into(),
        action: "key.create".into(),
        target: "000000000001".into(),
        detail: "HFAK1".into(),
    }
}

/// Returns [`small_partition`] with operator changes applied.
fn operated_partition() -> Partition {
    let mut partition = small_partition();
    let context = Context {
        at: partition.clock(),
        wall: WALL,
        index: LogIndex(500),
        ordinal: 0,
    };

    let tenant = key(0).tenant;
    let level = legacy::LEVEL_2;
    let said = [
        OperatorChange::CreateTenant {
            tenant,
            name: "acme".into(),
        },
        OperatorChange::SetQuotas {
            tenant,
            quotas: quotas(),
        },
        add_key(),
        OperatorChange::PauseQueue {
            key: key(1),
            is_paused: true,
        },
        OperatorChange::Note(note()),
    ];
    let said = said.into_iter().map(|change| Command::Operate(Box::new(change)));
    for command in [Command::RaiseLevel { level }].into_iter().chain(said) {
        assert_eq!(partition.apply(context, &command).outcome, Ok(Outcome::Done));
    }

    partition
}

/// Returns [`operated_partition`] with a running job, an ended job, and a job that was forgotten when its
/// queue was purged.
fn partition_with_jobs() -> Partition {
    let mut partition = operated_partition();
    let jobs = QueueId(1);
    let submit = |queue, n| Command::Enqueue {
        queue,
        entries: vec![crate::jobs::submission(n, n)],
    };
    let receive = Command::Receive {
        queue: jobs,
        max: 10,
        visibility_timeout_seconds: Some(30),
        is_long_poll: false,
        attempt: None,
        name: 0,
        worker: None,
    };

    let mut apply = |index: u64, command: &Command| {
        let context = Context {
            at: partition.clock(),
            wall: WALL,
            index: LogIndex(600 + index),
            ordinal: 0,
        };
        partition.apply(context, command).outcome.unwrap()
    };

    apply(
        0,
        &Command::RaiseLevel {
            level: legacy::LEVEL_11,
        },
    );
    apply(1, &submit(jobs, 1));
    apply(2, &submit(jobs, 2));

    let create = Command::CreateQueue {
        key: key(4),
        attributes: Vec::new(),
        tags: Vec::new(),
        deleted_name_wait_seconds: 0,
    };
    let Outcome::Queue(purged) = apply(3, &create) else {
        panic!("a queue was created");
    };
    apply(4, &submit(purged, 3));
    let purge = Command::PurgeQueue {
        queue: purged,
        purge_wait_seconds: 0,
    };
    apply(5, &purge);

    let Outcome::Received(taken) = apply(6, &receive) else {
        panic!("a receive has messages");
    };
    let handles = taken.last().map(|delivery| delivery.handle).into_iter().collect();
    apply(7, &Command::Delete { queue: jobs, handles });

    partition
}

/// Returns [`operated_partition`] with a personal token.
fn partition_with_operator() -> Partition {
    let mut partition = operated_partition();
    let context = Context {
        at: partition.clock(),
        wall: WALL,
        index: LogIndex(700),
        ordinal: 0,
    };
    let level = legacy::LEVEL_15;
    for command in [Command::RaiseLevel { level }, crate::personal_tokens::add("ana")] {
        assert_eq!(partition.apply(context, &command).outcome, Ok(Outcome::Done));
    }
    partition
}

/// Returns a change that sets each attribute.
fn attributes() -> Vec<AttributeChange> {
    vec![
        AttributeChange::VisibilityTimeout(31),
        AttributeChange::DelaySeconds(5),
        AttributeChange::MessageRetentionPeriod(1_209_600),
        AttributeChange::MaximumMessageSize(1_048_576),
        AttributeChange::ReceiveMessageWaitTimeSeconds(20),
        AttributeChange::Policy(Some("{\"Version\":\"2012-10-17\"}".into())),
        AttributeChange::RedrivePolicy(Some(RedrivePolicy {
            dead_letter_queue: key(2),
            max_receive_count: 1_000,
        })),
        AttributeChange::RedriveAllowPolicy(Some("{\"redrivePermission\":\"allowAll\"}".into())),
        AttributeChange::KmsMasterKeyId(Some("alias/aws/sqs".into())),
        AttributeChange::KmsDataKeyReusePeriodSeconds(86_400),
        AttributeChange::SqsManagedSseEnabled(true),
        AttributeChange::ContentBasedDeduplication(true),
        AttributeChange::DeduplicationScope(DeduplicationScope::MessageGroup),
        AttributeChange::FifoThroughputLimit(FifoThroughputLimit::PerMessageGroupId),
    ]
}

/// Returns changes that remove each removable attribute, and set the remaining attributes to their other
/// value.
fn cleared() -> Vec<AttributeChange> {
    vec![
        AttributeChange::Policy(None),
        AttributeChange::RedrivePolicy(None),
        AttributeChange::RedriveAllowPolicy(None),
        AttributeChange::KmsMasterKeyId(None),
        AttributeChange::SqsManagedSseEnabled(false),
        AttributeChange::ContentBasedDeduplication(false),
        AttributeChange::DeduplicationScope(DeduplicationScope::Queue),
        AttributeChange::FifoThroughputLimit(FifoThroughputLimit::PerQueue),
    ]
}

fn standard(n: u8) -> EnqueueEntry {
    EnqueueEntry {
        message_id: MessageId::from_random([n; 16]),
        content: Arc::from(*b"a standard message"),
        size_bytes: 18,
        delay_seconds: (n > 1).then_some(900),
        group: (n > 1).then(|| "fair".into()),
        deduplication: None,
        job: None,
    }
}

fn fifo(n: u8, has_id: bool) -> EnqueueEntry {
    EnqueueEntry {
        message_id: MessageId::from_random([n; 16]),
        content: Arc::from(*b"a fifo message"),
        size_bytes: 14,
        delay_seconds: None,
        group: Some(format!("group-{}", n % 2).into()),
        deduplication: Some(if has_id {
            Deduplication::Id(format!("id-{n}").into())
        } else {
            Deduplication::BodyHash([n; 32])
        }),
        job: None,
    }
}

/// Returns a partition with data in every part of the state.
fn small_partition() -> Partition {
    let mut partition = Partition::default();
    let mut at = 1_000;
    let mut index = 0;

    let mut apply = |millis: u64, command: Command| {
        at += millis;
        index += 1;
        let context = Context {
            at: Timestamp::from_millis(at),
            wall: WallTime::from_millis(1_764_000_000_000 + at),
            index: LogIndex(index),
            ordinal: 0,
        };
        partition.apply(context, &command).outcome.unwrap()
    };

    let create = |queue: usize, attributes: Vec<AttributeChange>| Command::CreateQueue {
        key: key(queue),
        attributes,
        tags: vec![("team".into(), "blue".into())],
        deleted_name_wait_seconds: 60,
    };
    let receive = |queue, max, seconds| Command::Receive {
        queue,
        max,
        visibility_timeout_seconds: Some(seconds),
        is_long_poll: false,
        attempt: None,
        name: 0,
        worker: None,
    };
    let dlq = |queue| {
        AttributeChange::RedrivePolicy(Some(RedrivePolicy {
            dead_letter_queue: key(queue),
            max_receive_count: 1,
        }))
    };

    let plain = QueueId(1);
    let work = QueueId(2);
    let fifo_queue = QueueId(3);

    apply(0, create(0, Vec::new()));
    apply(0, create(1, vec![dlq(0)]));
    let mut all = attributes();
    all[6] = dlq(2);
    all[1] = AttributeChange::DelaySeconds(0);
    apply(0, create(3, all));
    apply(0, create(4, Vec::new()));

    // One message moves to the dead-letter queue, one is in flight, one is delayed, one can be received.
    apply(
        1,
        Command::Enqueue {
            queue: work,
            entries: vec![standard(1)],
        },
    );
    apply(1, receive(work, 1, 0));
    apply(1, receive(work, 1, 0));
    apply(
        1,
        Command::Enqueue {
            queue: work,
            entries: vec![standard(0), standard(2), standard(1)],
        },
    );
    apply(1, receive(work, 1, 600));

    apply(
        1,
        Command::Enqueue {
            queue: fifo_queue,
            entries: (5..11).map(|n| fifo(n, n % 3 > 0)).collect(),
        },
    );
    if let Outcome::Received(deliveries) = apply(1, receive(fifo_queue, 2, 600)) {
        let handle = deliveries[0].handle;
        apply(
            1,
            Command::Delete {
                queue: fifo_queue,
                handles: vec![handle],
            },
        );
    }

    // Add a repeatable receive, and a standard queue with groups from which a task has moved one message.
    apply(
        1,
        Command::Receive {
            queue: fifo_queue,
            max: 1,
            visibility_timeout_seconds: Some(600),
            is_long_poll: false,
            attempt: Some([0xa7; 16]),
            name: 0,
            worker: None,
        },
    );
    apply(
        1,
        Command::Enqueue {
            queue: plain,
            entries: vec![standard(2), standard(3), standard(1)],
        },
    );
    apply(
        1,
        Command::StartMoveTask {
            source: plain,
            task: MessageId::from_random([4; 16]),
            destination: Some(key(1)),
            rate: Some(1),
        },
    );
    apply(0, Command::Tick);

    // A deleted queue leaves its name behind, and a purge leaves unreclaimed slots.
    apply(1, Command::DeleteQueue { queue: QueueId(4) });
    apply(1, Command::AddSealKey { key: [0x5e; 32] });
    apply(0, Command::RaiseLevel { level: 1 });
    apply(1, create(5, Vec::new()));
    apply(
        1,
        Command::Enqueue {
            queue: QueueId(5),
            entries: vec![fifo(1, true), fifo(2, true)],
        },
    );
    apply(
        1,
        Command::PurgeQueue {
            queue: QueueId(5),
            purge_wait_seconds: 60,
        },
    );

    assert!(partition.has_garbage());
    assert_eq!(partition.queue(plain).unwrap().counters().total(), 3);
    assert_eq!(partition.level(), 1);
    let task = partition.move_tasks(plain).next().unwrap();
    assert_eq!((task.status, task.moved), (TaskStatus::Running, 1));

    partition
}
