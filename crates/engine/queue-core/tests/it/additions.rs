//! Resource usage of accounts: always counted correctly, also after a snapshot, and never above the predicted
//! addition.

use queue_core::{AttributeChange, Command, Deduplication, EnqueueEntry, LEVEL, QueueError, Quota};
use types::{MessageId, QueueId};

use crate::node::Node;
use crate::runner::restored;
use queue_model::rng::Rng;
use queue_model::steps::key;

const QUEUES: usize = 6;

fn text(rng: &mut Rng, most: u64) -> Box<str> {
    "x".repeat(usize::try_from(rng.below(most)).unwrap()).into()
}

fn tags(rng: &mut Rng) -> Vec<(Box<str>, Box<str>)> {
    let tag = |number| (format!("tag-{number}").into(), text(rng, 200));
    (0..4).map(tag).collect()
}

fn entries(rng: &mut Rng, is_fifo: bool) -> Vec<EnqueueEntry> {
    let mut entry = || EnqueueEntry {
        message_id: MessageId::default(),
        content: text(rng, 500).as_bytes().into(),
        size_bytes: 1,
        delay_seconds: None,
        group: (is_fifo || rng.percent(50)).then(|| rng.below(5).to_string().into()),
        deduplication: is_fifo.then(|| Deduplication::Id(rng.below(300).to_string().into())),
        job: None,
    };
    (0..10).map(|_| entry()).collect()
}

/// Returns a random command for one of the queues.
fn command(node: &Node, rng: &mut Rng) -> Command {
    let key = key(rng.index(QUEUES));
    let policy = vec![AttributeChange::Policy(Some(text(rng, 8_000)))];
    let Some(queue) = node.partition.queue_id(&key) else {
        return Command::CreateQueue {
            key,
            attributes: policy,
            tags: tags(rng),
            deleted_name_wait_seconds: 0,
        };
    };

    let is_fifo = key.name.is_fifo();
    match rng.below(100) {
        0..45 => Command::Enqueue {
            queue,
            entries: entries(rng, is_fifo),
        },
        45..80 => Command::Receive {
            queue,
            max: 10,
            visibility_timeout_seconds: Some(rng.below_u32(20)),
            is_long_poll: true,
            attempt: rng.percent(70).then(|| [u8::from(rng.percent(50)); 16]),
            name: 0,
            worker: None,
        },
        80..86 => Command::SetQueueAttributes {
            queue,
            attributes: policy,
        },
        86..90 => Command::TagQueue {
            queue,
            tags: tags(rng),
        },
        90..92 => Command::UntagQueue {
            queue,
            keys: vec!["tag-1".into()],
        },
        92..94 => Command::PurgeQueue {
            queue,
            purge_wait_seconds: 0,
        },
        94..95 => Command::DeleteQueue { queue },
        _ => Command::Tick,
    }
}

#[test]
fn no_command_makes_an_account_grow_beyond_the_predicted_addition() {
    for seed in 0..40 {
        let mut node = Node::new();
        let mut rng = Rng::new(seed);
        node.apply(&Command::RaiseLevel { level: LEVEL });

        for _ in 0..400 {
            node.at += rng.below(3_000);
            let command = command(&node, &mut rng);
            let added = node.partition.addition(&command);
            let accounts = [key(0).tenant, key(2).tenant];
            let before = accounts.map(|tenant| node.partition.held(tenant));

            let is_done = node.apply(&command).outcome.is_ok();
            for (tenant, before) in accounts.into_iter().zip(before) {
                let added = added.filter(|(to, _)| is_done && *to == tenant);
                let added = added.map(|(_, added)| added).unwrap_or_default();
                let now = node.partition.held(tenant);
                assert!(
                    now.bytes <= before.bytes + added.bytes && now.ids <= before.ids + added.ids,
                    "seed {seed}: {before:?} and {added:?} became {now:?} by {command:?}"
                );
            }

            node.partition.check_invariants();
            if rng.percent(5) {
                let held = accounts.map(|tenant| node.partition.held(tenant));
                node.partition = restored(&node.partition);
                assert_eq!(accounts.map(|tenant| node.partition.held(tenant)), held);
            }
        }

        // Nothing remains after all timers have expired and all queues are deleted.
        node.at += 400_000;
        node.apply(&Command::Tick);
        assert_eq!(node.partition.held_by_all().ids, 0, "seed {seed}");

        let queues: Vec<QueueId> = node.partition.queues().map(queue_core::Queue::id).collect();
        for queue in queues {
            assert!(node.apply(&Command::DeleteQueue { queue }).outcome.is_ok());
        }
        assert_eq!(node.partition.held(key(0).tenant), Default::default());
    }
}

#[test]
fn empty_queues_count_against_the_byte_limit() {
    let mut node = Node::new();
    let tenant = key(0).tenant;
    node.limit_bytes(tenant, 10_000);
    for queue in [0, 1] {
        assert_eq!(node.partition.check_bytes(tenant, 4_096), Ok(()));
        node.create(queue, Vec::new());
    }
    let refused = Err(QueueError::QuotaExceeded(Quota::Bytes));
    assert_eq!(node.partition.check_bytes(tenant, 4_096), refused);
    assert_eq!(node.partition.check_bytes(key(2).tenant, u64::MAX / 2), Ok(()));
}
