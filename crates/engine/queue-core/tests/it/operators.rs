//! Operator changes: accounts and quotas against a naive count of usage, keys, paused queues and audit notes.
//! Also checks that browsing messages changes nothing.

use std::collections::BTreeMap;

use queue_core::{
    ClientNotes, Command, Effect, KEYS_MAX, LEVEL, MessageState, NOTES_MAX, Note, OperatorChange, Outcome,
    Page, PeekOptions, QueueError, Quota, Quotas, RESTORE_PAUSE_ACTION, RESTORE_RESUME_ACTION, Usage, legacy,
};
use types::{QueueId, Sequence, TenantId, WallTime};

use crate::node::{Node, counters};
use crate::runner::restored;
use queue_model::rng::Rng;
use queue_model::steps::key;

/// Bytes of the content of each message that a [`Node`] sends.
const CONTENT_BYTES: u64 = 7;

fn tenant(number: u64) -> TenantId {
    format!("{number:012}").parse().unwrap()
}

impl Node {
    fn operate(&mut self, change: OperatorChange) -> Result<(), QueueError> {
        let applied = self.apply(&Command::Operate(Box::new(change)));
        applied.outcome.map(|outcome| assert_eq!(outcome, Outcome::Done))
    }

    fn managed(&mut self, tenant: TenantId, quotas: Quotas) {
        let level = legacy::LEVEL_2;
        self.apply(&Command::RaiseLevel { level });
        let name = tenant.to_string().into();
        self.operate(OperatorChange::CreateTenant { tenant, name })
            .unwrap();
        self.operate(OperatorChange::SetQuotas { tenant, quotas })
            .unwrap();
    }

    /// Creates a managed account with a quota of `bytes`.
    pub(crate) fn limit_bytes(&mut self, tenant: TenantId, bytes: u64) {
        let quotas = Quotas {
            bytes_max: Some(bytes),
            ..Quotas::default()
        };
        self.managed(tenant, quotas);
    }

    fn try_send(&mut self, queue: QueueId, count: u64) -> Result<(), QueueError> {
        let entry = queue_core::EnqueueEntry {
            message_id: types::MessageId::from_random([1; 16]),
            content: std::sync::Arc::from(*b"content"),
            size_bytes: 7,
            delay_seconds: None,
            group: None,
            deduplication: None,
            job: None,
        };

        let entries = (0..count).map(|_| entry.clone()).collect();
        self.apply(&Command::Enqueue { queue, entries })
            .outcome
            .map(|_| ())
    }
}

/// Messages of a queue: the number waiting, and the handles in flight.
#[derive(Default)]
struct HeldMessages {
    waiting: u64,
    out: Vec<queue_core::Handle>,
}

#[test]
fn usage_matches_the_queues_of_an_account_and_never_exceeds_its_quotas() {
    for seed in 0..60 {
        let mut rng = Rng::new(seed);
        let mut node = Node::new();

        // Two accounts, as assigned by the test keys, with one standard queue each.
        let one = tenant(1);
        let two = tenant(2);
        let quotas = Quotas {
            queues_max: Some(1),
            messages_max: Some(20 + rng.below(20)),
            bytes_max: Some(CONTENT_BYTES * (10 + rng.below(30))),
            in_flight_max: Some(5 + rng.below(10)),
            requests_per_second_max: None,
        };
        node.managed(one, quotas);
        let mut queues = BTreeMap::from([
            (node.create(0, Vec::new()), (one, HeldMessages::default())),
            (node.create(4, Vec::new()), (two, HeldMessages::default())),
        ]);

        for _ in 0..300 {
            let place = rng.index(queues.len());
            let (&queue, (owner, held)) = queues.iter_mut().nth(place).unwrap();
            let limited = *owner == one;

            match rng.below(10) {
                0..5 => {
                    let count = 1 + rng.below(10);
                    let total = held.waiting + held.out.len() as u64 + count;
                    let allowed = !limited
                        || (Some(total) <= quotas.messages_max
                            && Some(total * CONTENT_BYTES) <= quotas.bytes_max);

                    let sent = node.try_send(queue, count);
                    assert_eq!(sent.is_ok(), allowed, "seed {seed}: {sent:?}");
                    held.waiting += if allowed { count } else { 0 };
                }
                5..7 => {
                    let room =
                        quotas.in_flight_max.unwrap() - held.out.len().min(100) as u64 * u64::from(limited);
                    let taken = node.take_as(queue, 10, 10_000, None);
                    if limited && room == 0 {
                        assert_eq!(
                            taken,
                            Err(QueueError::QuotaExceeded(Quota::InFlight)),
                            "seed {seed}"
                        );
                        continue;
                    }

                    let expected = if limited { room.min(10) } else { 10 }.min(held.waiting);
                    let taken = taken.unwrap();
                    assert_eq!(taken.len() as u64, expected, "seed {seed}");
                    held.waiting -= expected;
                    held.out.extend(taken.iter().map(|delivery| delivery.handle));
                }
                7..9 => {
                    if let Some(handle) = held.out.pop() {
                        assert!(node.delete(handle).outcome.is_ok());
                    }
                }
                _ if rng.percent(20) => {
                    node.at += 61_000;
                    let purge_wait_seconds = 60;
                    let purged = node.apply(&Command::PurgeQueue {
                        queue,
                        purge_wait_seconds,
                    });
                    assert!(purged.outcome.is_ok());
                    *held = HeldMessages::default();
                }
                _ => node.partition = restored(&node.partition),
            }

            node.partition.check_invariants();
            for (owner, held) in queues.values() {
                let messages = held.waiting + held.out.len() as u64;
                let usage = Usage {
                    queues: 1,
                    messages,
                    bytes: messages * CONTENT_BYTES,
                    in_flight: held.out.len() as u64,
                };
                assert_eq!(node.partition.usage(*owner), usage, "seed {seed}");
            }
        }

        let refused = node.apply(&Command::CreateQueue {
            key: key(1),
            attributes: Vec::new(),
            tags: Vec::new(),
            deleted_name_wait_seconds: 0,
        });
        assert_eq!(refused.outcome, Err(QueueError::QuotaExceeded(Quota::Queues)));
    }
}

#[test]
fn a_repeated_send_is_answered_though_the_account_is_full() {
    let mut node = Node::new();
    node.managed(
        tenant(2),
        Quotas {
            messages_max: Some(1),
            ..Quotas::default()
        },
    );
    let queue = node.create(2, Vec::new());

    node.send_as(queue, "group", "id");
    node.send_as(queue, "group", "id");

    assert_eq!(node.counters(queue), counters(1, 0, 0));
    assert_eq!(node.partition.queue_views()[0].totals.deduplicated, 1);
}

#[test]
fn duplicate_accounts_and_keys_are_rejected() {
    let mut node = Node::new();
    let id = tenant(1);
    let create = |tenant, name: &str| OperatorChange::CreateTenant {
        tenant,
        name: name.into(),
    };

    assert_eq!(
        node.operate(OperatorChange::DeleteTenant { tenant: id }),
        Err(QueueError::NoSuchTenant)
    );
    node.operate(create(id, "acme")).unwrap();
    for (other, name) in [(id, "other"), (tenant(2), "acme")] {
        assert_eq!(node.operate(create(other, name)), Err(QueueError::TenantExists));
    }
    node.operate(create(tenant(2), "other")).unwrap();

    let add = |tenant, number: usize| OperatorChange::AddKey {
        tenant,
        id: format!("key-{number}").into(),
        secret: [1, 2, 3].into(),
        scopes: vec!["send:orders".into()],
        expires: None,
    };
    (0..KEYS_MAX).for_each(|number| node.operate(add(id, number)).unwrap());
    assert_eq!(node.operate(add(id, KEYS_MAX)), Err(QueueError::TooManyKeys));
    assert_eq!(node.operate(add(tenant(2), 0)), Err(QueueError::KeyExists));

    let expires = Some(WallTime::from_millis(5));
    let expire = |name: &str| OperatorChange::ExpireKey {
        tenant: id,
        id: name.into(),
        expires,
    };
    node.operate(expire("key-1")).unwrap();
    assert_eq!(node.operate(expire("none")), Err(QueueError::NoSuchKey));

    let remove = || OperatorChange::RemoveKey {
        tenant: id,
        id: "key-0".into(),
    };
    node.operate(remove()).unwrap();
    assert_eq!(node.operate(remove()), Err(QueueError::NoSuchKey));

    let keys = &node.partition.operations().tenants[&id].keys;
    assert_eq!(keys.len(), KEYS_MAX - 1);
    assert_eq!(keys["key-1"].expires, expires);
    assert!(!format!("{keys:?}").contains("secret"), "a secret is not printed");

    let queue = node.create(0, Vec::new());
    let delete = || OperatorChange::DeleteTenant { tenant: id };
    assert_eq!(node.operate(delete()), Err(QueueError::TenantHasQueues));
    assert!(node.apply(&Command::DeleteQueue { queue }).outcome.is_ok());
    node.operate(delete()).unwrap();
    assert_eq!(node.partition.operations().tenants.len(), 1);
}

#[test]
fn a_paused_queue_takes_messages_and_delivers_none() {
    let mut node = Node::new();
    node.apply(&Command::RaiseLevel {
        level: legacy::LEVEL_2,
    });
    let queue = node.create(0, Vec::new());
    let pause = |is_paused| OperatorChange::PauseQueue {
        key: key(0),
        is_paused,
    };

    node.send(queue, 3, 0, None);
    node.operate(pause(true)).unwrap();
    node.send(queue, 2, 0, None);
    assert!(!node.partition.has_available(queue), "nobody is woken");
    assert_eq!(node.receive(queue, 30).len(), 0);

    node.partition = restored(&node.partition);
    assert_eq!(node.receive(queue, 30).len(), 0, "a restart does not resume it");

    let resumed = node.apply(&Command::Operate(Box::new(pause(false))));
    assert!(resumed.effects.contains(&Effect::Available(queue)));
    assert_eq!(node.receive(queue, 30).len(), 5);
}

fn note(action: &str, target: &str) -> Note {
    Note::new(WallTime::default(), "admin", action, target, "")
}

/// Returns a node at the latest level with these notes of operators, followed by a flood of notes about account 2.
fn flooded_after(notes: &[(&str, &str)]) -> Node {
    let mut node = Node::new();
    node.apply(&Command::RaiseLevel { level: LEVEL });

    let flood = std::iter::repeat_n(&("queue.purge", "000000000002/q"), NOTES_MAX);
    for (action, target) in notes.iter().chain(flood) {
        node.operate(OperatorChange::Note(note(action, target))).unwrap();
    }
    node
}

#[test]
fn a_flood_of_audit_notes_displaces_only_its_own() {
    let mut node = flooded_after(&[("seal.rotate", "key"), ("queue.set", "000000000001/q")]);
    let mut notes = vec![note("queue.create", "000000000001/q")];
    notes.extend(vec![note("queue.tag", "000000000002/q"); NOTES_MAX]);
    let added = ClientNotes {
        notes,
        ..ClientNotes::default()
    };
    node.operate(OperatorChange::ClientNotes(added)).unwrap();

    let operations = node.partition.operations();
    let log = operations.audit_log();
    let others = log.iter().filter(|one| one.note.account() != Some(tenant(2)));
    let others: Vec<_> = others.map(|one| (one.number, &*one.note.action)).collect();
    assert_eq!(
        others,
        [
            (NOTES_MAX as u64 + 3, "queue.create"),
            (2, "queue.set"),
            (1, "seal.rotate")
        ]
    );
    assert_eq!(operations.notes.len(), NOTES_MAX);
    assert_eq!(log.len(), 2 * NOTES_MAX);

    let dropped_until = |number| operations.notes_dropped_until(|account| account == Some(tenant(number)));
    assert_eq!(dropped_until(1), None);
    assert!(dropped_until(2).is_some());
    assert_eq!(restored(&node.partition).operations(), operations);
}

#[test]
fn a_flood_of_audit_notes_does_not_undo_the_resume_of_a_restore() {
    let node = flooded_after(&[
        (RESTORE_PAUSE_ACTION, "backup"),
        (RESTORE_RESUME_ACTION, "000000000002"),
    ]);

    let operations = node.partition.operations();
    assert_eq!(operations.unresumed_restore(tenant(2)), None);
    assert_eq!(operations.unresumed_restore(tenant(1)), Some("backup"));
}

#[test]
fn the_newest_audit_notes_are_kept() {
    let mut node = Node::new();

    for number in 0..NOTES_MAX + 5 {
        let note = Note {
            at: WallTime::from_millis(0),
            actor: "admin".into(),
            action: "key.create".into(),
            target: number.to_string().into(),
            detail: "".into(),
        };
        node.operate(OperatorChange::Note(note)).unwrap();
    }

    let notes = &node.partition.operations().notes;
    assert_eq!((notes.len(), &*notes[0].target), (NOTES_MAX, "5"));
    assert!(
        notes[0].at > WallTime::from_millis(0),
        "the time of the entry counts"
    );
}

#[test]
fn browsing_messages_changes_nothing() {
    let mut node = Node::new();
    let queue = node.create(2, Vec::new());
    let other = node.create(0, Vec::new());
    node.send(other, 10, 0, None);
    node.send(queue, 4, 0, Some("a"));
    node.at += 1_000;
    let taken = node.take(queue, 2, 600);

    let before = node.partition.state_hash();
    let snapshot = node.partition.snapshot();
    let peek = |queue, state, page, max| {
        let options = PeekOptions { state, page, max };
        let scanned = snapshot.messages(queue, options);
        assert_eq!(node.partition.messages(queue, options, 5), Some(scanned.clone()));
        scanned
    };

    let all = peek(queue, None, Page::After(Sequence(0)), 100);
    assert_eq!(
        all.iter().map(|message| message.sequence.0).collect::<Vec<_>>(),
        [1, 2, 3, 4]
    );
    assert_eq!(all[0].state, MessageState::InFlight);
    assert_eq!(all[0].visible_in, Some(std::time::Duration::from_secs(600)));
    assert_eq!((all[0].receive_count, all[2].receive_count), (1, 0));
    assert_eq!(all[3].group.as_deref(), Some("a"));

    let visible = peek(queue, Some(MessageState::Visible), Page::After(Sequence(0)), 1);
    assert_eq!(
        visible
            .iter()
            .map(|message| message.sequence.0)
            .collect::<Vec<_>>(),
        [3]
    );
    assert_eq!(peek(queue, None, Page::After(Sequence(3)), 10).len(), 1);

    let newest = peek(queue, None, Page::Newest, 2);
    assert_eq!(newest, all[all.len() - 2..], "in the order in which they came");
    assert_eq!(peek(queue, None, Page::Newest, 100), all);
    assert_eq!(peek(QueueId(99), None, Page::After(Sequence(0)), 10), []);

    let views = node.partition.queue_views();
    assert_eq!(
        views.iter().map(|view| view.id).collect::<Vec<_>>(),
        [other, queue]
    );
    assert_eq!(views[1].counters, counters(2, 0, 2));
    assert_eq!(views[1].oldest, Some(std::time::Duration::from_secs(1)));

    assert_eq!(node.partition.state_hash(), before);
    assert!(node.delete(taken[0].handle).outcome.is_ok());
}
