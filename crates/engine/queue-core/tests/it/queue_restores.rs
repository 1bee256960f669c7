//! Restores of selected queues from a backup into a live account. `workflows/restores.rs` has the rules for
//! jobs and their parts.

use std::collections::BTreeMap;
use std::sync::Arc;

use queue_core::{
    AttributeChange, Command, HostChange, LEVEL, OperatorChange, Outcome, Partition, PayloadId, PeekOptions,
    PlacementError, QueueError, Quota, Quotas, RestoredQueues, ScheduleChange, ScheduleStep, TransferStep,
    legacy,
};
use types::{LogIndex, QueueKey, Sequence, TenantId};

use crate::client::Client;
use crate::host::{Host, account};
use crate::jobs::{seeds, submission};
use crate::runner::restored;
use crate::schedules::definition;
use queue_model::rng::Rng;

/// Returns an entry of each kind of change, for the golden files.
pub(crate) fn examples() -> Vec<(&'static str, Command)> {
    let account = account(1);
    let contents = 2;
    let after = LogIndex(300);
    let step = TransferStep::Merge {
        bytes: 517,
        queues: vec!["orders".parse().unwrap()],
    };

    let begin = HostChange::BeginQueueRestore {
        account,
        contents,
        after,
    };
    let merge = HostChange::Restore {
        account,
        id: 301,
        step,
    };

    vec![
        ("host-begin-queue-restore", Command::Host(Box::new(begin))),
        ("host-merge", Command::Host(Box::new(merge))),
    ]
}

/// The state of a partition with its contents.
pub(crate) struct Backup {
    partition: Partition,
    contents: BTreeMap<PayloadId, Arc<[u8]>>,
    last: LogIndex,
}

impl Backup {
    pub(crate) fn of(host: &Host) -> Self {
        let state = host.partition.snapshot();
        let contents = host.contents.iter();
        Self {
            partition: restored(&host.partition),
            contents: contents
                .map(|(slot, bytes)| (state.content(*slot).unwrap().0, bytes.clone()))
                .collect(),
            last: LogIndex(host.index),
        }
    }

    pub(crate) fn has(&self, key: &QueueKey) -> bool {
        self.partition.queue_id(key).is_some()
    }

    /// Begins to restore some queues, and returns the remaining steps.
    fn begin(&self, host: &mut Host, keys: &[QueueKey]) -> Vec<HostChange> {
        let ids = keys
            .iter()
            .map(|key| self.partition.queue_id(key).unwrap())
            .collect();
        let exported = restored(&self.partition).export_queues(&ids, self.last);
        let account = keys[0].tenant;
        let after = exported.after;
        let contents = exported.contents.len().try_into().unwrap();

        let begin = HostChange::BeginQueueRestore {
            account,
            contents,
            after,
        };
        let Ok(Outcome::Moved(id)) = host.ask(&Command::Host(Box::new(begin))) else {
            panic!("the restore has not begun");
        };

        let places = (0..).map(|place| PayloadId {
            index: LogIndex(place),
            ordinal: 0,
        });
        let contents = exported.contents.iter().map(|(id, _)| self.contents[id].clone());
        let length = exported.state.len() as u64;
        let bytes = exported.state.into();
        let queues = keys.iter().map(|key| key.name.clone()).collect();

        let steps = [
            TransferStep::Contents(places.zip(contents).collect()),
            TransferStep::State { offset: 0, bytes },
            TransferStep::Merge {
                bytes: length,
                queues,
            },
        ];
        steps.map(|step| HostChange::Restore { account, id, step }).into()
    }

    /// Restores some queues, and checks the state, also after a restart.
    pub(crate) fn restore(&self, host: &mut Host, keys: &[QueueKey]) -> Result<RestoredQueues, QueueError> {
        let mut outcome = Outcome::Done;
        for step in self.begin(host, keys) {
            outcome = host.ask(&Command::Host(Box::new(step)))?;
        }
        host.restart();
        let Outcome::Restored(answer) = outcome else {
            panic!("{outcome:?}")
        };
        Ok(*answer)
    }
}

fn served(tenant: TenantId, seed: u64) -> (Host, Client) {
    let mut host = Host::new(0, 5_000_000);
    host.ask(&Command::RaiseLevel { level: LEVEL }).unwrap();
    let client = Client::new(&mut host, tenant, seed);
    (host, client)
}

fn work(host: &mut Host, client: &mut Client, rng: &mut Rng, calls: u64) {
    for _ in 0..calls {
        host.now += rng.weighted(&[(40, 0), (40, 700), (18, 4_100), (2, 120_000)]);
        client.act(host);
    }
    host.apply(&Command::Tick);
}

/// Purges or deletes a queue, if it exists.
fn lose(host: &mut Host, key: &QueueKey, deletes: bool) {
    let Some(queue) = host.partition.queue_id(key) else {
        return;
    };

    let purge = Command::PurgeQueue {
        queue,
        purge_wait_seconds: 0,
    };
    host.ask(&if deletes {
        Command::DeleteQueue { queue }
    } else {
        purge
    })
    .unwrap();
}

/// Returns the client-visible fields of a queue's messages in order, without sequence numbers.
fn messages(host: &Host, key: &QueueKey) -> Vec<String> {
    let queue = host.partition.queue_id(key).unwrap_or_default();
    let all = host
        .partition
        .snapshot()
        .messages(queue, PeekOptions::after(Sequence(0), 10_000));

    all.into_iter()
        .map(|one| {
            let times = (one.state, one.visible_in, one.age, one.receive_count, one.is_job);
            // In a fair queue, messages without a group share an unnamed group.
            let group = one.group.as_deref().filter(|name| !name.is_empty());
            let rest = (group, &one.dead_letter_source, &host.contents[&one.slot]);
            format!("{times:?} {rest:?}")
        })
        .collect()
}

/// Sends a plain message that fits the queue, and returns whether the message was added.
fn send(host: &mut Host, key: &QueueKey) -> bool {
    let mut entry = submission(0, 0);
    entry.job = None;
    if key.name.is_fifo() {
        entry.group = Some("a".into());
        entry.deduplication = Some(queue_core::Deduplication::Id("once".into()));
    }
    let queue = host.partition.queue_id(key).unwrap();
    let entries = vec![entry];
    let outcome = host.ask(&Command::Enqueue { queue, entries });
    matches!(outcome, Ok(Outcome::Enqueued(results)) if results[0].as_ref().unwrap().slot.is_some())
}

#[test]
fn a_restore_of_queues_needs_its_level() {
    let mut host = Host::new(0, 0);
    host.ask(&Command::RaiseLevel {
        level: legacy::LEVEL_21,
    })
    .unwrap();
    for (name, command) in examples() {
        assert_eq!(host.ask(&command), Err(QueueError::LevelTooLow), "{name}");
    }
}

#[test]
fn a_queue_gets_its_messages_back_in_order_whatever_the_account_has_done_since() {
    const CHOICES: [&[&str]; 6] = [
        &["work"],
        &["work.fifo"],
        &["dead"],
        &["dead.fifo"],
        &["work", "dead"],
        &["work.fifo", "dead.fifo"],
    ];

    let mut compared = 0;
    let mut rounds = 0;

    for seed in seeds(40) {
        let (mut host, mut client) = served(account(1), seed);
        let mut rng = Rng::new(!seed);

        for _ in 0..6 {
            work(&mut host, &mut client, &mut rng, 50);
            let keys: Vec<_> = rng.pick(&CHOICES).iter().map(|name| client.key(name)).collect();
            let backup = Backup::of(&host);
            let calls = rng.pick(&[0, 0, 30]);
            let see = |host: &Host| -> Vec<_> { keys.iter().map(|key| messages(host, key)).collect() };
            let expected = see(&host);

            work(&mut host, &mut client, &mut rng, calls);
            keys.iter().for_each(|key| lose(&mut host, key, rng.percent(40)));

            let answer = match backup.restore(&mut host, &keys) {
                // A move task or a bulk replay has refilled the queue.
                Err(QueueError::Placement(PlacementError::QueueNotEmpty)) => {
                    keys.iter()
                        .for_each(|key| drop(host.ask(&client.create(key.name.as_str()))));
                    if keys.iter().any(|key| host.partition.queue_id(key).is_none()) {
                        break;
                    }
                    continue;
                }
                answer => answer.unwrap(),
            };

            rounds += 1;
            if calls == 0 && answer.skipped_jobs == 0 {
                assert_eq!(see(&host), expected, "seed {seed}");
                compared += answer.messages;
            }
        }

        work(&mut host, &mut client, &mut rng, 50);
        host.check();
    }

    assert!(
        compared >= 2 * rounds,
        "only {compared} messages in {rounds} restores"
    );
}

#[test]
fn a_restart_between_any_two_steps_leaves_the_account_as_it_was() {
    for taken in 0..3 {
        let (mut host, mut client) = served(account(1), 7);
        let mut rng = Rng::new(1);
        work(&mut host, &mut client, &mut rng, 30);
        let keys = [client.key("work")];
        send(&mut host, &keys[0]);

        let backup = Backup::of(&host);
        let saved = messages(&host, &keys[0]);

        lose(&mut host, &keys[0], true);
        host.apply(&Command::Tick);
        let before = client.look(&host);

        for step in backup.begin(&mut host, &keys).into_iter().take(taken) {
            host.change(step).unwrap();
        }
        host.restart();
        assert_eq!(client.look(&host), before, "after {taken} steps");

        backup.restore(&mut host, &keys).unwrap();
        assert_eq!(messages(&host, &keys[0]), saved, "after {taken} steps");
    }
}

#[test]
fn a_queue_with_a_message_or_an_account_without_room_is_left_as_it_is() {
    let (mut host, client) = served(account(1), 0);
    let tenant = client.account;
    let keys = [client.key("spare")];
    send(&mut host, &keys[0]);
    let backup = Backup::of(&host);

    assert_eq!(
        backup.restore(&mut host, &keys),
        Err(PlacementError::QueueNotEmpty.into())
    );

    lose(&mut host, &keys[0], true);
    let operate = |host: &mut Host, change| host.ask(&Command::Operate(Box::new(change))).unwrap();
    operate(
        &mut host,
        OperatorChange::CreateTenant {
            tenant,
            name: "shop".into(),
        },
    );

    let none = Quotas::default();
    for (quota, quotas) in [
        (
            Quota::Queues,
            Quotas {
                queues_max: Some(5),
                ..none
            },
        ),
        (
            Quota::Messages,
            Quotas {
                messages_max: Some(0),
                ..none
            },
        ),
        (
            Quota::Bytes,
            Quotas {
                bytes_max: Some(6),
                ..none
            },
        ),
    ] {
        operate(&mut host, OperatorChange::SetQuotas { tenant, quotas });
        assert_eq!(
            backup.restore(&mut host, &keys),
            Err(QueueError::QuotaExceeded(quota))
        );
        assert_eq!(host.partition.queue_id(&keys[0]), None);
        host.check();
    }
}

#[test]
fn a_purged_fifo_queue_keeps_its_id_and_gets_its_deduplication_ids_back() {
    let (mut host, client) = served(account(1), 0);
    let keys = [client.key("work.fifo")];
    let id = client.id(&host, "work.fifo");
    assert!(send(&mut host, &keys[0]));
    let backup = Backup::of(&host);
    lose(&mut host, &keys[0], false);
    assert_eq!(backup.restore(&mut host, &keys).unwrap().messages, 1);
    assert_eq!(client.id(&host, "work.fifo"), id);
    assert!(!send(&mut host, &keys[0]));
}

#[test]
fn a_shorter_retention_expires_nothing_on_arrival() {
    let (mut host, client) = served(account(1), 0);
    let keys = [client.key("spare")];
    let queue = client.id(&host, "spare");
    send(&mut host, &keys[0]);

    host.now += 600_000;
    host.apply(&Command::Tick);
    let backup = Backup::of(&host);

    let attributes = vec![AttributeChange::MessageRetentionPeriod(400)];
    lose(&mut host, &keys[0], false);
    host.ask(&Command::SetQueueAttributes { queue, attributes })
        .unwrap();

    backup.restore(&mut host, &keys).unwrap();
    for (seconds, left) in [(299, 1), (2, 0)] {
        host.now += seconds * 1_000;
        host.apply(&Command::Tick);
        assert_eq!(messages(&host, &keys[0]).len(), left);
    }
}

#[test]
fn schedules_come_back_only_if_they_went_with_their_queue() {
    for (case, expected) in [("purged", 0), ("deleted", 1), ("created again", 1)] {
        let (mut host, client) = served(account(1), 0);
        let keys = [client.key("spare")];
        let queue = client.id(&host, "spare");

        let change = |step| {
            let change = Box::new(ScheduleChange {
                name: "nightly".parse().unwrap(),
                step,
            });
            Command::Schedule { queue, change }
        };
        host.ask(&change(ScheduleStep::Put(Arc::new(definition(60, "tick")))))
            .unwrap();
        let backup = Backup::of(&host);

        host.ask(&change(ScheduleStep::Delete)).unwrap();
        lose(&mut host, &keys[0], case != "purged");
        host.now += 61_000;
        if case == "created again" {
            host.ask(&client.create("spare")).unwrap();
        }

        let answer = backup.restore(&mut host, &keys).unwrap();
        let found = host.partition.schedule_page(client.id(&host, "spare"), None, 10);
        assert_eq!(
            (answer.schedules.len(), found.schedules.len()),
            (expected, expected),
            "{case}"
        );
        assert_eq!(answer.created.len(), usize::from(case == "deleted"), "{case}");
    }
}
