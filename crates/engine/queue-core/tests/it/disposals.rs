//! Moving and deleting chosen messages: cases that the model does not cover, and the stored bytes.

use std::collections::BTreeSet;

use queue_core::{
    ChosenMessages, Command, Disposal, DisposalAction, LEVEL, Origins, Outcome, PeekOptions, QueueError,
    Selection, TaskId, TaskStatus, legacy,
};
use types::{QueueId, Sequence, Slot};

use crate::job_queue::JobQueue;
use crate::node::{Node, counters, redrive};
use crate::runner::restored;
use queue_model::steps::key;

/// Returns one command of each form, for the golden files.
pub(crate) fn examples() -> [(&'static str, Command); 3] {
    let listed = ChosenMessages::Listed(vec![(Sequence(7), Slot(3)), (Sequence(300), Slot(0))]);
    let matching = matching(300, Origins::Among([key(1)].into()), Some(50));
    [
        (
            "dispose-listed",
            dispose(QueueId(2), DisposalAction::MoveTo(key(1)), listed),
        ),
        (
            "dispose-matching",
            dispose(QueueId(2), DisposalAction::Delete, matching),
        ),
        (
            "dispose-in-any-state",
            dispose(
                QueueId(2),
                DisposalAction::Delete,
                ChosenMessages::ListedInAnyState(vec![(Sequence(7), Slot(3))]),
            ),
        ),
    ]
}

/// Returns a node on which a task has returned one of three dead letters, for the golden snapshot.
pub(crate) fn node_with_selection() -> Node {
    let (mut node, _, dead) = with_dead_letters(3, legacy::LEVEL_15);
    let chosen = matching(u64::MAX, Origins::Among([key(1)].into()), Some(1));
    node.apply(&dispose(dead, DisposalAction::MoveBack, chosen));
    node.tick(0);
    assert_eq!(node.task(dead), (TaskStatus::Running, 1));
    node
}

fn dispose(queue: QueueId, action: DisposalAction, chosen: ChosenMessages) -> Command {
    let disposal = Box::new(Disposal {
        incarnation: queue,
        id: TaskId::from_random([9; 16]),
        action,
        chosen,
    });
    Command::Dispose { queue, disposal }
}

fn matching(until: u64, origins: Origins, rate: Option<u32>) -> ChosenMessages {
    let until = Sequence(until);
    ChosenMessages::Matching {
        selection: Selection { until, origins },
        expected: 11,
        rate,
    }
}

/// Returns a node, a queue, and the queue's dead-letter queue with `count` dead letters.
fn with_dead_letters(count: u32, level: u32) -> (Node, QueueId, QueueId) {
    let mut node = Node::new();
    node.apply(&Command::RaiseLevel { level });
    let dead = node.create(0, Vec::new());
    let home = node.create(1, vec![redrive(0)]);
    node.send(home, count, 0, None);
    node.drain(home, 1);
    while node.counters(home).total() > 0 {
        node.tick(2_000);
        node.drain(home, 1);
    }
    (node, home, dead)
}

#[test]
fn a_disposal_needs_its_level() {
    let (mut node, _, dead) = with_dead_letters(1, legacy::LEVEL_11);
    let command = dispose(dead, DisposalAction::Delete, matching(1, Origins::Any, None));
    assert_eq!(node.apply(&command).outcome, Err(QueueError::LevelTooLow));
}

#[test]
fn a_scan_is_spread_over_entries_and_goes_on_after_a_restore() {
    let (mut node, home, dead) = with_dead_letters(300, LEVEL);
    let first = node
        .partition
        .messages(dead, PeekOptions::after(Sequence(0), 200), 1_000);
    let until = first.unwrap().last().unwrap().sequence.0;
    node.send(dead, 20_000, 0, None);

    let chosen = matching(until, Origins::Among([key(1)].into()), None);
    let started = node.apply(&dispose(dead, DisposalAction::MoveBack, chosen));
    assert_eq!(started.outcome, Ok(Outcome::Done));

    let mut entries = 0;
    while node.task(dead).0 == TaskStatus::Running {
        // Unlike a tick, `Compare` does only the background work that every entry does.
        node.apply(&Command::Compare);
        entries += 1;

        let copy = restored(&node.partition);
        copy.check_invariants();
        assert_eq!(copy.state_hash(), node.partition.state_hash());
        node.partition = copy;
    }

    assert!((4..10).contains(&entries), "{entries}");
    let task = node.partition.move_tasks(dead).next().unwrap();
    assert_eq!(
        (task.status, task.to_move, task.moved),
        (TaskStatus::Completed, 200, 200)
    );
    assert_eq!(node.counters(home), counters(200, 0, 0));
    assert_eq!(node.counters(dead), counters(20_100, 0, 0));
}

#[test]
fn a_task_passes_many_messages_in_flight_and_comes_back_for_them() {
    let (mut node, _, dead) = with_dead_letters(300, LEVEL);
    assert_eq!(node.take(dead, 200, 30).len(), 200);
    node.apply(&dispose(
        dead,
        DisposalAction::Delete,
        matching(300, Origins::Any, None),
    ));
    node.tick(0);
    assert_eq!(node.task(dead), (TaskStatus::Running, 100));
    node.tick(31_000);
    assert_eq!(node.task(dead), (TaskStatus::Completed, 300));
}

#[test]
fn sources_are_counted_by_name_also_when_a_queue_is_gone() {
    let (mut node, home, dead) = with_dead_letters(3, LEVEL);
    node.send(dead, 2, 0, None);
    // Receives from the dead-letter queue do not count as receives from the source queue.
    node.drain(dead, 30);

    let counted = |node: &Node, until| {
        let sources = node.partition.snapshot().sources(dead, Sequence(until));
        let counts = sources.counts.into_iter();
        let counts = counts.map(|(key, count)| (key, count.messages, count.receives, count.can_return));
        (sources.until.0, counts.collect::<Vec<_>>())
    };

    let all = vec![(None, 2, 0, false), (Some(key(1)), 3, 1, true)];
    assert_eq!(counted(&node, u64::MAX), (5, all));

    node.apply(&Command::DeleteQueue { queue: home });
    assert_eq!(counted(&node, 2), (2, vec![(Some(key(1)), 2, 1, false)]));

    let asked = BTreeSet::from([Sequence(2), Sequence(6)]);
    let found = node.partition.snapshot().slots_of(dead, &asked);
    assert_eq!(found.into_keys().collect::<Vec<_>>(), [Sequence(2)]);
}

#[test]
fn a_shared_dead_letter_queue_counts_the_messages_of_each_source() {
    let (mut node, _, dead) = with_dead_letters(3, LEVEL);
    node.send(dead, 2, 0, None);
    let counts = |node: &mut Node| {
        let mut views = node.partition.queue_views().into_iter();
        let view = views.find(|view| view.id == dead).unwrap();
        Vec::from_iter(view.dead_letters_by_source)
    };
    assert_eq!(counts(&mut node), [(key(1), 3)]);

    node.partition = restored(&node.partition);
    assert_eq!(counts(&mut node), [(key(1), 3)]);

    let chosen = matching(1, Origins::Any, None);
    node.apply(&dispose(dead, DisposalAction::MoveBack, chosen));
    node.tick(0);
    assert_eq!(counts(&mut node), [(key(1), 2)]);
}

#[test]
fn a_message_in_flight_is_taken_only_on_request_and_its_handle_stays_harmless() {
    let JobQueue { mut node, home, .. } = JobQueue::at_level(LEVEL, true, false);
    node.send_as(home, "g", "poison");
    node.send_as(home, "g", "healthy");
    let handle = node.take(home, 1, 600)[0].handle;
    let listed = vec![(handle.sequence, handle.slot)];

    let careful = ChosenMessages::Listed(listed.clone());
    node.apply(&dispose(home, DisposalAction::Delete, careful));
    assert_eq!(node.counters(home).total(), 2);

    let forced = ChosenMessages::ListedInAnyState(listed);
    let taken = node.apply(&dispose(home, DisposalAction::Delete, forced));
    assert_eq!(taken.outcome, Ok(Outcome::Entries(vec![Ok(())])));
    assert_eq!(node.take(home, 1, 600).len(), 1, "the group goes on");

    node.apply(&Command::Delete {
        queue: home,
        handles: vec![handle],
    });
    assert_eq!(node.counters(home).total(), 1);
    node.partition.check_invariants();
}

#[test]
fn every_group_behind_a_failing_message_is_listed() {
    let JobQueue { mut node, home, .. } = JobQueue::at_level(LEVEL, true, false);
    for group in ["a", "b", "c"] {
        node.send_as(home, group, &format!("{group}1"));
    }
    assert_eq!(node.take(home, 10, 1).len(), 3);
    for group in ["a", "b", "c"] {
        node.send_as(home, group, &format!("{group}2"));
    }

    let key = node.partition.queue(home).unwrap().key().clone();
    let blocked = |node: &Node| node.partition.blocked_groups(&key, 0).groups.len();
    assert_eq!(blocked(&node), 0, "a first lease is ordinary processing");

    node.tick(2_000);
    assert_eq!(blocked(&node), 3);
}
