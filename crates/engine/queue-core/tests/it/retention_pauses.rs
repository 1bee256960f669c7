//! Retention pauses while a seal key is missing, and the state records the seal key that the nodes use.

use job_core::State;
use queue_core::{AttributeChange, Command, LockedQueues, OperatorChange, QueueError, SealChange, legacy};
use types::QueueId;

use crate::fixture::fixture;
use crate::host::Host;
use crate::job_queue::{JobQueue, entry};
use crate::node::Node;
use crate::runner::restored;
use queue_model::steps::key;

const DAY_MILLIS: u64 = 24 * 3_600 * 1_000;

fn seal(change: SealChange) -> Command {
    Command::Operate(Box::new(OperatorChange::Seal(change)))
}

fn pause(locked: LockedQueues) -> Command {
    seal(SealChange::PauseRetention(locked))
}

fn only(queue: usize) -> LockedQueues {
    LockedQueues::Only([key(queue)].into())
}

fn record(id: u8, replaces: Option<u8>) -> Command {
    let replaces = replaces.map(|id| [id; 8]);
    let id = [id; 8];
    seal(SealChange::RecordSealKey { id, replaces })
}

/// Returns the commands that have golden files.
pub(crate) fn examples() -> [(&'static str, Command); 3] {
    [
        ("operate-record-seal-key", record(5, Some(4))),
        ("operate-pause-retention", pause(only(0))),
        ("operate-pause-all-retention", pause(LockedQueues::All)),
    ]
}

/// Returns two queues with a retention of a minute, each with a message that is 20 seconds old.
fn backlog() -> (Node, [QueueId; 2]) {
    let mut node = Node::new();
    node.apply(&Command::RaiseLevel {
        level: legacy::LEVEL_23,
    });
    let queues = [0, 1].map(|queue| node.create(queue, vec![AttributeChange::MessageRetentionPeriod(60)]));
    queues.iter().for_each(|queue| node.send(*queue, 1, 0, None));
    node.tick(20_000);
    (node, queues)
}

fn after(node: &mut Node, millis: u64, queue: QueueId) -> u64 {
    node.tick(millis);
    node.partition.check_invariants();
    node.counters(queue).total()
}

#[test]
fn both_changes_need_their_level() {
    let mut node = Node::new();
    node.apply(&Command::RaiseLevel {
        level: legacy::LEVEL_21,
    });
    for (name, command) in examples() {
        assert_eq!(
            node.apply(&command).outcome,
            Err(QueueError::LevelTooLow),
            "{name}"
        );
    }
}

#[test]
fn a_key_is_recorded_only_over_the_one_that_the_proposer_has_seen() {
    let (mut node, _) = backlog();
    for (command, expected) in [
        (record(1, None), 1),
        (record(2, None), 1),
        (record(3, Some(1)), 3),
    ] {
        node.apply(&command).outcome.unwrap();
        assert_eq!(node.partition.operations().sealing.seal_key, Some([expected; 8]));
    }
}

#[test]
fn a_message_gets_the_rest_of_its_retention_after_a_pause() {
    for (locked, restarts) in [(only(0), false), (only(0), true), (LockedQueues::All, true)] {
        let (mut node, [queue, other]) = backlog();

        let restart = |node: &mut Node| {
            if restarts {
                node.partition = restored(&node.partition);
            }
        };

        node.apply(&pause(locked.clone())).outcome.unwrap();
        restart(&mut node);
        assert_eq!(after(&mut node, DAY_MILLIS, queue), 1);
        assert_eq!(
            node.counters(other).total(),
            u64::from(locked == LockedQueues::All)
        );
        assert_eq!(
            node.receive(queue, 0).len(),
            1,
            "a receive must not expire it either"
        );

        // This message is sent during the pause, so its age is still zero when the pause ends.
        node.send(queue, 1, 0, None);
        node.tick(DAY_MILLIS);
        node.apply(&pause(LockedQueues::None)).outcome.unwrap();
        restart(&mut node);

        assert_eq!(after(&mut node, 39_999, queue), 2);
        assert_eq!(after(&mut node, 1, queue), 1);

        node.send(queue, 1, 0, None);
        assert_eq!(after(&mut node, 19_999, queue), 2);
        assert_eq!(after(&mut node, 1, queue), 1);
        assert_eq!(after(&mut node, 40_000, queue), 0);
    }
}

#[test]
fn pauses_add_up() {
    let (mut node, [queue, _]) = backlog();
    for (locked, millis) in [
        (only(0), DAY_MILLIS),
        (LockedQueues::All, DAY_MILLIS),
        (only(1), 10_000),
        (only(0), DAY_MILLIS),
        (LockedQueues::None, 29_999),
    ] {
        node.apply(&pause(locked)).outcome.unwrap();
        assert_eq!(after(&mut node, millis, queue), 1);
    }
    assert_eq!(after(&mut node, 1, queue), 0);
}

#[test]
fn a_job_is_not_quarantined_during_a_pause() {
    let mut queue = JobQueue::new(false, false);
    queue.submit(entry(0, |_| {}));
    queue.node.apply(&pause(LockedQueues::All)).outcome.unwrap();
    queue.node.tick(30 * DAY_MILLIS);
    queue.node.apply(&pause(LockedQueues::None)).outcome.unwrap();
    queue.restart();
    queue.node.tick(4 * DAY_MILLIS - 1);
    assert_eq!(queue.job(0).unwrap().state, State::Queued);
    queue.node.tick(1);
    assert_eq!(queue.job(0).unwrap().state, State::Quarantined);
}

#[test]
fn an_account_that_moves_during_a_pause_keeps_the_paused_time() {
    let mut source = Host::new(0, 8 * DAY_MILLIS);
    let mut target = Host::new(1, 2 * DAY_MILLIS);
    for host in [&mut source, &mut target] {
        let level = legacy::LEVEL_23;
        host.ask(&Command::RaiseLevel { level }).unwrap();
    }

    let create = Command::CreateQueue {
        key: key(0),
        attributes: vec![AttributeChange::MessageRetentionPeriod(60)],
        tags: Vec::new(),
        deleted_name_wait_seconds: 0,
    };
    source.ask(&create).unwrap();
    let queue = source.partition.queue_id(&key(0)).unwrap();

    let mut message = entry(0, |_| {});
    message.job = None;
    let entries = vec![message];
    source.ask(&Command::Enqueue { queue, entries }).unwrap();

    source.now = 20_000;
    source.ask(&pause(LockedQueues::All)).unwrap();
    source.now += DAY_MILLIS;
    source.move_to(&mut target, key(0).tenant, 4);

    for (now, expected) in [(39_999, 1), (40_000, 0)] {
        target.now = now;
        target.ask(&Command::Tick).unwrap();
        assert_eq!(
            target.partition.queue(queue).unwrap().counters().total(),
            expected
        );
        target.check();
    }
}

#[test]
fn a_snapshot_keeps_its_bytes() {
    let (mut node, _) = backlog();
    for locked in [only(0), only(1)] {
        node.apply(&pause(locked)).outcome.unwrap();
        node.tick(1_000);
    }
    let mut bytes = Vec::new();
    node.partition.snapshot().write(&mut bytes).unwrap();
    assert_eq!(bytes, fixture("snapshot-5-retention-pauses.hex", &bytes));
    assert_eq!(
        restored(&node.partition).operations(),
        node.partition.operations()
    );
}
