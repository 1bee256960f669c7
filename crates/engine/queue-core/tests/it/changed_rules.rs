//! Rules that changed with a feature level: entries written below that level keep the old behaviour.

use queue_core::attributes::DeduplicationScope;
use queue_core::{AttributeChange, Command, LEVEL, legacy};
use types::QueueId;

use crate::node::{Node, counters, redrive};

fn set(node: &mut Node, queue: QueueId, change: AttributeChange) {
    let attributes = vec![change];
    let applied = node.apply(&Command::SetQueueAttributes { queue, attributes });
    assert!(applied.outcome.is_ok());
}

fn raise(node: &mut Node) {
    node.apply(&Command::RaiseLevel { level: LEVEL });
}

fn allow(text: &str) -> AttributeChange {
    AttributeChange::RedriveAllowPolicy(Some(text.into()))
}

#[test]
fn a_dead_letter_queue_that_admits_nobody_gets_nothing() {
    const DENY: &str = r#"{"redrivePermission":"denyAll"}"#;
    let by_queue = |name: &str| {
        format!(
            r#"{{"redrivePermission":"byQueue","sourceQueueArns":["arn:aws:sqs:us-east-1:000000000001:{name}"]}}"#
        )
    };

    for (is_raised, policy, moves) in [
        (false, DENY, true),
        (true, DENY, false),
        (true, &by_queue("plain"), true),
        (true, &by_queue("another-plain"), false),
        (true, r#"{"redrivePermission":"allowAll"}"#, true),
    ] {
        let mut node = Node::new();
        if is_raised {
            raise(&mut node);
        }

        let source = node.create(0, vec![redrive(1)]);
        let dead = node.create(1, Vec::new());
        set(&mut node, dead, allow(policy));

        node.send(source, 1, 0, None);
        assert_eq!(node.take(source, 1, 0).len(), 1);
        assert_eq!(node.take(source, 1, 0).len(), usize::from(!moves), "{policy}");
        assert_eq!(node.counters(dead), counters(u64::from(moves), 0, 0), "{policy}");
        node.partition.check_invariants();
    }
}

#[test]
fn a_dead_letter_queue_of_the_other_type_gets_messages() {
    for (level, moves) in [(legacy::LEVEL_15, false), (legacy::LEVEL_21, true)] {
        for (from, to) in [(0, 2), (2, 0)] {
            let mut node = Node::new();
            node.apply(&Command::RaiseLevel { level });
            let source = node.create(from, vec![redrive(to)]);
            let dead = node.create(to, Vec::new());

            if from == 0 {
                node.send(source, 1, 0, None);
            } else {
                node.send_as(source, "group", "id");
            }

            assert_eq!(node.take(source, 1, 0).len(), 1);
            assert_eq!(node.take(source, 1, 0).len(), usize::from(!moves));
            assert_eq!(node.take(dead, 1, 0).len(), usize::from(moves));
            node.partition.check_invariants();
        }
    }
}

#[test]
fn a_changed_deduplication_scope_takes_effect() {
    for (is_raised, messages) in [(false, 1), (true, 2)] {
        let mut node = Node::new();
        if is_raised {
            raise(&mut node);
        }
        let queue = node.create(2, Vec::new());
        let scope = AttributeChange::DeduplicationScope(DeduplicationScope::MessageGroup);
        set(&mut node, queue, scope);

        for group in ["a", "b"] {
            node.send_as(queue, group, "same");
        }
        assert_eq!(node.counters(queue), counters(messages, 0, 0));
    }
}
