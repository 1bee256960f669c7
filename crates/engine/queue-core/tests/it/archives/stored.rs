//! The stored forms of archives and their replays.

use queue_core::{
    ArchiveStep, Command, HostChange, Partition, PlacementError, QueueError, ReplayBatch, ReplayMode,
    ReplayRequest, SourceSubscription, TopicStep, TransferStep, legacy,
};
use types::{MessageId, Sequence, TopicKey, WallTime};

use super::examples::in_a_replay;
use super::{ArchivedTopic, change_of, request, subscription};
use crate::fixture::{fixture, hex};
use crate::host::{Host, account};
use crate::recovery::begin_restore;

fn key() -> TopicKey {
    TopicKey {
        tenant: account(1),
        name: "news.fifo".parse().unwrap(),
    }
}

fn full_request() -> ReplayRequest {
    ReplayRequest {
        from: Some(WallTime::from_millis(1_700_000_000_000)),
        to: Some(WallTime::from_millis(1_700_000_060_000)),
        mode: ReplayMode::Pause,
        policy: Some(r#"{"PointType":"Timestamp"}"#.into()),
        ..request(5)
    }
}

/// Returns the commands that have golden files.
pub(crate) fn examples() -> [(&'static str, Command); 6] {
    let number = 3;
    let id = request(5).id;
    let of = |step| change_of(&key(), TopicStep::Archive(step));

    let configure = ArchiveStep::Configure {
        retention_seconds: Some(86_400),
        policy: Some(r#"{"MessageRetentionPeriod":"1"}"#.into()),
        revision: Some(4),
    };
    let batch = ReplayBatch {
        number,
        id,
        from: Sequence(200),
        until: Sequence(300),
        filtered: vec![Sequence(201), Sequence(299)],
        is_denied: false,
        is_dead_letter_denied: true,
    };
    let subscribe = TopicStep::SubscribeAndReplay {
        subscription: subscription("work.fifo"),
        request: Box::new(request(5)),
    };
    let request = full_request();

    [
        ("archive-configure", of(configure)),
        ("archive-replay", of(ArchiveStep::Replay { number, request })),
        ("archive-advance", of(ArchiveStep::Advance(batch))),
        ("archive-cancel", of(ArchiveStep::Cancel { number, id })),
        ("archive-trim", of(ArchiveStep::Trim { messages: 1_000 })),
        ("archive-subscribe", change_of(&key(), subscribe)),
    ]
}

/// Returns a topic with a replay of each status, a withheld message, replayed copies and an eviction.
fn with_every_status() -> ArchivedTopic {
    let mut topic = in_a_replay();
    for (number, queue) in [
        (2, "completed"),
        (3, "cancelled"),
        (4, "overtaken"),
        (5, "denied"),
    ] {
        topic.subscribe(queue);
        topic.start(number, full_request()).unwrap();
    }

    topic.advance(2);
    let id = full_request().id;
    topic.step(ArchiveStep::Cancel { number: 3, id }).unwrap();

    let mut batch = topic.replay(5).next_batch();
    batch.is_denied = true;
    topic.step(ArchiveStep::Advance(batch)).unwrap();

    topic.step(ArchiveStep::Trim { messages: 1 }).unwrap();
    topic.advance(4);
    topic
}

#[test]
fn an_account_with_an_archive_is_not_adopted_below_the_level() {
    let topic = in_a_replay();
    let account = topic.key.tenant;
    let mut target = Host::new(2, 1_000_000);
    let level = legacy::LEVEL_23;
    target.ask(&Command::RaiseLevel { level }).unwrap();

    let (id, steps) = begin_restore(&topic.host, &mut target, account);
    for step in steps {
        let expected: Result<(), QueueError> = if matches!(step, TransferStep::Adopt { .. }) {
            Err(PlacementError::Damaged.into())
        } else {
            Ok(())
        };
        assert_eq!(target.change(HostChange::Restore { account, id, step }), expected);
    }
}

#[test]
fn a_state_with_an_archive_keeps_its_bytes() {
    let topic = with_every_status();
    let mut bytes = Vec::new();
    topic.host.partition.snapshot().write(&mut bytes).unwrap();

    let stored = fixture("snapshot-5-archives.hex", &bytes);
    assert_eq!(hex(&bytes), hex(&stored));

    let read = Partition::restore(&mut stored.as_slice()).unwrap();
    read.check_invariants();
    assert_eq!(read.archive_view(&topic.key, topic.wall()), Some(topic.view()));
}

#[test]
fn an_account_with_an_archive_keeps_its_bytes() {
    let topic = with_every_status();
    let bytes = topic.host.partition.snapshot().write_account(topic.key.tenant);

    assert_eq!(hex(&bytes), hex(&fixture("account-1-archives.hex", &bytes)));
}

#[test]
fn the_replay_bit_changes_neither_the_subscription_nor_the_message_id() {
    let live = SourceSubscription::new(3, true);
    let replayed = live.replayed();
    let published = MessageId::from_random([1; 16]);

    assert_eq!(replayed.0, 0x8000_0007);
    assert_eq!(replayed.number(), 3);
    assert_eq!(replayed.message_id(published), live.message_id(published));
}
