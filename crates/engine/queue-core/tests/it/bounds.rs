//! Limits that seeded sequences do not reach: messages in flight, work of one command, moves of one receive.

use queue_core::{AttributeChange, Command, Effect, LEVEL, Outcome, QueueError, RedrivePolicy, legacy};
use types::QueueId;

use crate::node::{Node, counters, redrive};
use crate::runner::restored;
use queue_model::rng::Rng;
use queue_model::steps::key;

#[test]
fn a_standard_queue_has_at_most_120_000_messages_in_flight() {
    let mut node = Node::new();
    let queue = node.create(0, Vec::new());
    node.send(queue, 120_005, 0, None);
    let first = node.receive(queue, 600)[0].handle;
    assert_eq!(node.drain(queue, 600), 119_990);
    assert_eq!(node.counters(queue), counters(5, 0, 120_000));
    assert!(
        !node.partition.has_available(queue),
        "what cannot be received wakes nobody"
    );
    assert_eq!(node.receive_as(queue, 600, false), Err(QueueError::OverLimit));
    assert_eq!(node.receive_as(queue, 600, true), Ok(Vec::new()));

    let applied = node.delete(first);
    assert!(
        applied.effects.contains(&Effect::Available(queue)),
        "room for one wakes a waiter"
    );
    assert_eq!(node.receive(queue, 600).len(), 1, "as many as there is room for");
    node.at += 600_000;
    assert_eq!(node.receive(queue, 600).len(), 10, "lapsed leases make room");
}

#[test]
fn a_fifo_queue_at_its_limit_returns_no_messages_and_no_error() {
    let mut node = Node::new();
    let queue = node.create(2, Vec::new());
    node.send(queue, 120_005, 0, None);

    let first = node.receive(queue, 600)[0].handle;
    assert_eq!(node.drain(queue, 600), 119_990);

    assert_eq!(node.receive_as(queue, 600, false), Ok(Vec::new()));
    assert_eq!(node.receive_as(queue, 600, true), Ok(Vec::new()));
    assert!(
        !node.partition.has_available(queue),
        "what cannot be received wakes nobody"
    );

    let applied = node.delete(first);
    assert!(
        applied.effects.contains(&Effect::Available(queue)),
        "room for one wakes a waiter of another group"
    );
    assert_eq!(node.receive(queue, 600).len(), 1, "as many as there is room for");
    node.partition.check_invariants();
}

#[test]
fn a_command_ends_at_most_1_000_delays_and_a_tick_the_rest() {
    let mut node = Node::new();
    let queue = node.create(0, Vec::new());
    let other = node.create(1, Vec::new());
    node.send(queue, 5_000, 10, None);
    node.at += 10_000;
    node.send(other, 1, 0, None);
    assert_eq!(node.counters(queue), counters(1_000, 4_000, 0));
    let due = node.partition.next_due().unwrap();
    assert!(due <= node.partition.clock(), "what is left is due now");
    node.apply(&Command::Tick);
    assert_eq!(node.counters(queue), counters(5_000, 0, 0));
}

#[test]
fn a_changed_delay_shows_at_most_1_000_messages_at_once_and_the_others_soon() {
    let mut node = Node::new();
    node.apply(&Command::RaiseLevel { level: LEVEL });
    let queue = node.create(2, vec![AttributeChange::DelaySeconds(900)]);
    node.send(queue, 5_000, 0, None);

    let change = |seconds| Command::SetQueueAttributes {
        queue,
        attributes: vec![AttributeChange::DelaySeconds(seconds)],
    };
    node.apply(&change(800));
    node.at += 1_000;
    node.apply(&change(1));
    assert_eq!(
        node.counters(queue),
        counters(0, 5_000, 0),
        "a millisecond before"
    );

    node.partition = restored(&node.partition);
    node.apply(&change(0));
    assert_eq!(node.counters(queue), counters(1_000, 4_000, 0));
    let due = node.partition.next_due().unwrap();
    assert!(due <= node.partition.clock(), "what is left is due now");

    node.apply(&Command::Tick);
    assert_eq!(node.counters(queue), counters(3_048, 1_952, 0));

    node.apply(&Command::Tick);
    assert_eq!(node.counters(queue), counters(5_000, 0, 0));
    node.partition.check_invariants();
}

#[test]
fn a_move_task_moves_at_most_128_messages_with_an_entry_however_many_commands_that_has() {
    let mut node = Node::new();
    node.apply(&Command::RaiseLevel { level: LEVEL });
    let dead = node.create(0, Vec::new());
    node.create(1, vec![redrive(0)]);
    let target = node.create(4, Vec::new());

    node.send(dead, 5_000, 0, None);
    node.start(dead, Some(4), None);

    let receive = Command::Receive {
        queue: target,
        max: 1,
        visibility_timeout_seconds: Some(60),
        is_long_poll: true,
        attempt: None,
        name: 0,
        worker: None,
    };
    node.apply(&receive);
    for _ in 0..50 {
        node.apply_too(&receive);
    }
    assert_eq!(node.counters(target).total(), 128);

    node.apply_too(&Command::Tick);
    assert_eq!(node.counters(target).total(), 128 + 1_024);
    node.partition.check_invariants();
}

#[test]
fn a_receive_finds_its_message_behind_any_number_of_due_timers() {
    let mut node = Node::new();
    let busy = node.create(0, Vec::new());
    let queue = node.create(1, Vec::new());
    node.send(busy, 30_000, 10, None);
    node.at += 1;
    node.send(queue, 1, 10, None);
    node.at += 20_000;
    assert_eq!(node.receive(queue, 30).len(), 1);
}

#[test]
fn a_receive_ends_a_bounded_number_of_due_timers_and_the_next_ones_go_on() {
    let mut node = Node::new();
    node.apply(&Command::RaiseLevel { level: LEVEL });
    let many = node.create(0, Vec::new());
    let one = node.create(1, Vec::new());
    let none = node.create(5, Vec::new());

    node.send(many, 20_000, 10, None);
    node.send(one, 1, 10, None);
    node.at += 11_000;

    assert!(node.receive(none, 30).is_empty());
    assert_eq!(
        node.counters(many),
        counters(1_000, 19_000, 0),
        "there is nothing to wait for"
    );

    for ended in (4_052..20_000).step_by(1_000 + 2_048 + 4) {
        assert!(node.receive(one, 30).is_empty());
        assert_eq!(node.counters(many), counters(ended, 20_000 - ended, 0));
    }
    assert_eq!(node.receive(one, 30).len(), 1);
}

/// Returns a node at `level` and two queues. The first queue's account has 50,000 due delays and 50,000
/// expired messages. The second queue belongs to another account, whose only delay ended last.
fn flooded(level: u32) -> (Node, QueueId, QueueId) {
    let mut node = Node::new();
    node.apply(&Command::RaiseLevel { level });
    let delays = node.create(0, Vec::new());
    let expires = node.create(1, vec![AttributeChange::MessageRetentionPeriod(60)]);
    let neighbour = node.create(4, vec![AttributeChange::MessageRetentionPeriod(60)]);

    node.send(delays, 50_000, 10, None);
    node.send(expires, 50_000, 0, None);

    node.at += 1;
    node.send(neighbour, 1, 0, None);
    node.at += 5_000;
    node.send(neighbour, 1, 10, None);
    node.at += 56_000;

    (node, delays, neighbour)
}

#[test]
fn the_timers_of_one_account_do_not_delay_those_of_another() {
    for level in [legacy::LEVEL_2, LEVEL] {
        let (mut node, _, neighbour) = flooded(level);
        node.apply(&Command::RaiseLevel { level: LEVEL });

        if level == legacy::LEVEL_2 {
            assert_eq!(
                node.counters(neighbour),
                counters(1, 1, 0),
                "it waits at the old level"
            );
            node.apply(&Command::Tick);
        }
        assert_eq!(node.counters(neighbour), counters(1, 0, 0));

        let now = node.partition.clock();
        let [own, other] = [0, 4].map(|queue| key(queue).tenant);
        assert!(node.partition.next_due_of(own).unwrap() <= now);
        assert!(node.partition.next_expiry_of(own).unwrap() <= now);
        assert_eq!(node.partition.next_due_of(other), None);
        assert!(node.partition.next_expiry_of(other).unwrap() > now);
        node.partition.check_invariants();
    }
}

fn short_poll(queue: QueueId) -> Command {
    Command::Receive {
        queue,
        max: 1,
        visibility_timeout_seconds: None,
        is_long_poll: false,
        attempt: None,
        name: 0,
        worker: None,
    }
}

#[test]
fn the_receives_of_an_entry_end_a_bounded_number_of_timers_together() {
    let (mut node, delays, _) = flooded(LEVEL);
    let waiting = node.create(5, vec![AttributeChange::DelaySeconds(900)]);
    node.send(waiting, 1, 0, None);
    let before = node.counters(delays).visible;
    for _ in 0..100 {
        node.apply_too(&short_poll(waiting));
    }
    let ended = node.counters(delays).visible - before;
    assert!((2_048..=2_048 + 1_000 + 100 * 32).contains(&ended), "{ended}");
}

#[test]
fn the_receives_of_an_entry_dead_letter_a_bounded_number_of_messages_together() {
    let mut node = Node::new();
    node.apply(&Command::RaiseLevel { level: LEVEL });
    let dead = node.create(0, Vec::new());
    let policy = RedrivePolicy {
        dead_letter_queue: key(0),
        max_receive_count: 1,
    };
    let queue = node.create(1, vec![AttributeChange::RedrivePolicy(Some(policy))]);

    node.send(queue, 20_000, 0, None);
    node.drain(queue, 1);
    node.at += 2_000;
    (0..10).for_each(|_| drop(node.apply(&Command::Tick)));

    for _ in 0..200 {
        node.apply_too(&short_poll(queue));
    }
    assert_eq!(node.counters(dead).visible, 2_048 + 4 * (200 - 21));

    node.apply(&short_poll(queue));
    assert_eq!(node.counters(dead).visible, 2_048 + 4 * (200 - 21) + 100);
}

/// Stale entries are not stored, so they must affect neither the order of accounts nor each account's share.
#[test]
fn accounts_take_the_same_turns_after_a_restore() {
    for seed in 0..20 {
        let mut node = Node::new();
        let mut rng = Rng::new(seed);
        node.apply(&Command::RaiseLevel { level: LEVEL });

        let settings = || {
            vec![
                AttributeChange::MessageRetentionPeriod(60),
                AttributeChange::DelaySeconds(3),
            ]
        };
        let queues = [0, 1, 2, 4, 5].map(|queue| node.create(queue, settings()));

        for _ in 0..30 {
            let queue = rng.pick(&queues);
            node.send(queue, rng.below_u32(900) + 1, rng.below_u32(40), None);
            for delivery in node.receive(queue, rng.below_u32(30) + 1) {
                node.delete(delivery.handle);
            }
            node.at += rng.below(1_500);
        }
        node.at += rng.below(60_000);

        let mut twin = Node::new();
        twin.partition = restored(&node.partition);
        twin.at = node.at;

        let nothing = Command::RaiseLevel { level: LEVEL };
        for _ in 0..15 {
            assert!(
                node.apply(&nothing).effects == twin.apply(&nothing).effects,
                "seed {seed}"
            );
        }
        assert_eq!(
            node.partition.state_hash(),
            twin.partition.state_hash(),
            "seed {seed}"
        );
    }
}

#[test]
fn an_expired_message_is_never_delivered_however_many_there_are() {
    let mut node = Node::new();
    let queue = node.create(0, vec![AttributeChange::MessageRetentionPeriod(60)]);
    node.send(queue, 30_000, 0, None);
    node.at += 1_000;
    node.send(queue, 3, 0, None);
    node.at += 59_000;
    assert_eq!(node.receive(queue, 0).len(), 3);
    for _ in 0..4 {
        node.apply(&Command::Tick);
    }
    assert_eq!(node.counters(queue), counters(3, 0, 0));
    node.partition.check_invariants();
}

#[test]
fn one_receive_moves_at_most_100_messages_and_loses_none() {
    for (queue, dlq, group, most) in [(1, 0, None, 100), (3, 2, None, 100), (3, 2, Some("one"), 10)] {
        let mut node = Node::new();
        let target = node.create(dlq, Vec::new());
        let queue = node.create(queue, vec![redrive(dlq)]);
        node.send(queue, 250, 0, group);

        let mut moved_at_once = 0;
        for _ in 0..30 {
            let mut taken = 1;
            while taken > 0 {
                let before = node.counters(target).visible;
                taken = node.receive(queue, 5).len();
                let moved = node.counters(target).visible;
                assert_eq!(node.counters(queue).total() + moved, 250);
                moved_at_once = moved_at_once.max(moved - before);
                node.partition.check_invariants();
            }
            node.at += 5_000;
        }

        assert_eq!(node.counters(target).visible, 250);
        assert_eq!(moved_at_once, most);
    }
}

#[test]
fn a_queue_that_names_itself_keeps_its_messages() {
    for queue in [1, 3] {
        let mut node = Node::new();
        let id = node.create(queue, vec![redrive(queue)]);
        node.send(id, 2, 0, Some("one"));
        for _ in 0..20 {
            node.receive(id, 0);
            node.apply(&Command::Tick);
            assert_eq!(node.counters(id), counters(2, 0, 0));
            node.partition.check_invariants();
        }
    }
}

#[test]
fn a_purge_is_done_at_once_and_reclaimed_bit_by_bit() {
    for queue in [0, 2] {
        let mut node = Node::new();
        let id = node.create(queue, Vec::new());
        node.send(id, 5_000, 0, None);
        node.receive(id, 30);

        let purge = Command::PurgeQueue {
            queue: id,
            purge_wait_seconds: 60,
        };
        assert_eq!(node.apply(&purge).outcome, Ok(Outcome::Done));
        assert_eq!(node.counters(id), counters(0, 0, 0));

        let mut freed = 0;
        while node.partition.has_garbage() {
            let receive = Command::Receive {
                queue: id,
                max: 10,
                visibility_timeout_seconds: None,
                is_long_poll: true,
                attempt: None,
                name: 0,
                worker: None,
            };
            let applied = node.apply(&receive);
            assert_eq!(applied.outcome, Ok(Outcome::Received(Vec::new())));
            assert!(
                applied.effects.len() <= 256,
                "one command freed {} slots",
                applied.effects.len()
            );
            freed += applied.effects.len();
        }

        assert_eq!(freed, 5_000, "every slot is freed once");
        node.partition.check_invariants();
    }
}

#[test]
fn hidden_messages_reappear_after_many_short_lived_ones() {
    for queue in [0, 2] {
        let mut node = Node::new();
        let id = node.create(queue, vec![AttributeChange::MessageRetentionPeriod(3_600)]);

        // Two messages stay hidden, for half an hour and for an hour. Thousands of short-lived messages
        // follow, whose timers and ages are removed in bulk.
        node.send(id, 1, 0, Some("stays"));
        assert_eq!(node.receive(id, 1_800).len(), 1);
        node.at += 1;
        node.send_as(id, "waits", "waits");
        assert_eq!(node.receive(id, 3_600).len(), 1);

        for n in 0..6_000 {
            node.send_as(id, "passes", &format!("passes-{n}"));
            let passing = node.receive(id, 3_000);
            assert_eq!(passing.len(), 1, "message {n}");
            node.delete(passing[0].handle);
            if n % 1_999 == 0 {
                node.partition.check_invariants();
                node.partition = restored(&node.partition);
            }
        }
        assert_eq!(node.counters(id), counters(0, 0, 2));

        node.at += 1_800_000 - 2;
        node.apply(&Command::Tick);
        assert_eq!(
            node.counters(id),
            counters(0, 0, 2),
            "a millisecond before the lease ends"
        );

        node.at += 1;
        node.apply(&Command::Tick);
        assert_eq!(node.counters(id), counters(1, 0, 1), "when the lease ends");

        node.at = 1_000 + 3_599_999;
        node.apply(&Command::Tick);
        assert_eq!(
            node.counters(id),
            counters(1, 0, 1),
            "a millisecond before the first expires"
        );

        node.at += 1;
        node.apply(&Command::Tick);
        assert_eq!(node.counters(id), counters(0, 0, 1), "when the first expires");

        node.at += 1;
        node.apply(&Command::Tick);
        assert_eq!(node.counters(id), counters(0, 0, 0), "when the second expires");
        node.partition.check_invariants();
    }
}

#[test]
fn the_limit_of_messages_in_flight_can_be_set() {
    for (queue, group) in [(0, None), (2, Some("one"))] {
        let mut node = Node::new();
        let before = node.create(queue, Vec::new());
        node.send(before, 5, 0, group);
        assert_eq!(node.receive(before, 60).len(), 5);
        node.apply(&Command::SetLimits { in_flight_max: 3 });
        assert_eq!(node.partition.in_flight_max(), 3);
        assert!(!node.partition.has_available(before));

        let after = node.create(queue + 1, Vec::new());
        node.send(after, 9, 0, group);
        assert_eq!(node.receive(after, 60).len(), 3, "as many as there is room for");
        assert_eq!(node.counters(after).in_flight, 3);
        let raised = node.apply(&Command::SetLimits { in_flight_max: 4 });
        assert!(
            raised.effects.contains(&Effect::Available(after)),
            "a waiter can be served again"
        );
        node.partition.check_invariants();
    }
}
