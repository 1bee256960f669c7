//! The rules by which partitions are attached again, and one account is restored. `moves.rs` compares a restored account with its original.

use std::collections::BTreeMap;

use queue_core::{
    Command, FoundLog, HostChange, OperatorChange, Outcome, Partition, PlacementChange, PlacementError,
    QueueError, Quotas, Tenant, TransferStep, UsedIds, legacy,
};
use types::{LogIndex, PartitionId, QueueId, TenantId, WallTime};

use crate::client::Client;
use crate::fixture::fixture;
use crate::host::{Host, account};
use crate::runner::restored;

/// Returns an entry of each kind of change, for the golden files.
pub(crate) fn examples() -> Vec<(&'static str, Command)> {
    let account = account(1);
    let partition = PartitionId(2);
    let used = UsedIds {
        id_space: 4,
        epoch: 9,
        queue: QueueId(7),
        index: LogIndex(300),
    };
    let record = Box::new(Tenant {
        name: "shop".into(),
        created: WallTime::from_millis(5),
        is_suspended: true,
        quotas: Quotas::default(),
        keys: BTreeMap::new(),
    });

    let place = |change| Command::Place(Box::new(change));
    let host = |change| Command::Host(Box::new(change));
    let contents = 2;
    let after = LogIndex(300);
    let step = TransferStep::Adopt { bytes: 517 };

    vec![
        ("place-attach", place(attach(&[(5, Some(2)), (6, None)]))),
        ("place-attached", place(attached(partition, used, &[1, 2], &[2]))),
        ("place-renew", place(PlacementChange::RenewIdSpace { partition })),
        (
            "host-begin-restore",
            host(HostChange::BeginRestore {
                account,
                contents,
                after,
            }),
        ),
        (
            "host-restore",
            host(HostChange::Restore {
                account,
                id: 301,
                step,
            }),
        ),
        (
            "restore-tenant",
            Command::Operate(Box::new(OperatorChange::RestoreTenant {
                tenant: account,
                record,
            })),
        ),
    ]
}

fn attach(logs: &[(u32, Option<u32>)]) -> PlacementChange {
    let found = |(tag, number): &(u32, Option<u32>)| FoundLog {
        tag: *tag,
        log: 11,
        partition: number.map(PartitionId),
    };
    PlacementChange::Attach {
        logs: logs.iter().map(found).collect(),
    }
}

fn attached(partition: PartitionId, used: UsedIds, accounts: &[u64], moved: &[u64]) -> PlacementChange {
    let [accounts, moved] = [accounts, moved].map(|numbers| numbers.iter().copied().map(account).collect());
    PlacementChange::Attached {
        partition,
        id_space: 3,
        used,
        accounts,
        moved,
    }
}

pub(crate) fn upgraded(id_space: u32, origin: u64) -> Host {
    let mut host = Host::new(id_space, origin);
    let level = legacy::LEVEL_21;
    host.ask(&Command::RaiseLevel { level }).unwrap();
    host
}

/// Begins to restore an account from `source`. Returns the id and the steps of the restore.
pub(crate) fn begin_restore(source: &Host, target: &mut Host, account: TenantId) -> (u64, Vec<TransferStep>) {
    let exported = restored(&source.partition).export_account(account, LogIndex(source.index));
    let contents = exported.contents.len().try_into().unwrap();
    let after = exported.after;

    let begin = HostChange::BeginRestore {
        account,
        contents,
        after,
    };
    let Ok(Outcome::Moved(id)) = target.ask(&Command::Host(Box::new(begin))) else {
        panic!("the restore has not begun");
    };

    let listed = (0..).zip(source.partition.snapshot().account_contents(account));
    let contents = listed.map(|(place, (slot, mut id, _))| {
        id.index = LogIndex(place);
        (id, source.contents[&slot].clone())
    });
    let length = exported.state.len() as u64;
    let bytes = exported.state.into();

    (
        id,
        vec![
            TransferStep::Contents(contents.collect()),
            TransferStep::State { offset: 0, bytes },
            TransferStep::Adopt { bytes: length },
        ],
    )
}

fn busy(host: &mut Host, number: u64) -> Client {
    let mut client = Client::new(host, account(number), number);
    (0..30).for_each(|_| drop(client.act(host)));
    client
}

#[test]
fn every_command_is_rejected_below_its_feature_level() {
    for (name, command) in examples() {
        assert_eq!(
            Host::new(0, 0).ask(&command),
            Err(QueueError::LevelTooLow),
            "{name}"
        );
    }
}

#[test]
fn a_state_in_recovery_keeps_its_bytes() {
    let mut host = upgraded(0, 1_000);
    let mut bytes = Vec::new();
    for (_, command) in examples() {
        host.apply(&command);
    }

    let account = account(3);
    let contents = 2;
    let after = LogIndex(0);
    host.change(HostChange::BeginRestore {
        account,
        contents,
        after,
    })
    .unwrap();

    host.partition.snapshot().write(&mut bytes).unwrap();
    assert_eq!(bytes, fixture("snapshot-5-recovery.hex", &bytes));
    assert_eq!(
        Partition::restore(&mut &*bytes).unwrap().state_hash(),
        host.partition.state_hash()
    );
}

#[test]
fn a_log_keeps_its_number_if_that_is_free_and_is_attached_once() {
    let mut first = upgraded(0, 0);
    let logs = attach(&[(9, None), (5, Some(1)), (6, Some(5)), (7, Some(5)), (0, None)]);
    first.place(logs.clone()).unwrap();

    let table = first.table().clone();
    let tags = table.partitions.iter().map(|(id, entry)| (id.0, entry.tag));
    assert_eq!(tags.collect::<Vec<_>>(), [(1, 5), (2, 7), (3, 9), (5, 6)]);
    assert!(table.ids().skip(1).all(|id| !table.is_ready(id)));

    first.place(logs).unwrap();
    assert_eq!(*first.table(), table);

    let account = account(1);
    let to = PartitionId(4);
    assert_eq!(
        first.place(PlacementChange::StartMove { account, to }),
        Err(PlacementError::NoSuchPartition)
    );
    first.restart();
}

#[test]
fn an_attached_partition_gets_its_accounts_and_no_id_is_given_out_again() {
    let mut old = upgraded(0, 0);
    let mut lost = upgraded(900, 0);
    let mut intact = upgraded(3, 0);
    old.index += 1 << 40;
    for (number, host) in [(1, &mut old), (2, &mut lost)] {
        busy(host, number);
        host.move_to(&mut intact, account(number), 40);
    }

    let mut first = upgraded(0, 0);
    let partition = PartitionId(3);
    let used = intact.partition.snapshot().used_ids();
    assert!(
        // The client may have deleted the last of its five queues.
        used.id_space == 900 && used.epoch == 41 && used.queue.0 >= 4 && used.index.0 > 1 << 40,
        "{used:?}"
    );

    let [stays, _] = [2, 3].map(|number| busy(&mut first, number));
    first.place(attach(&[(5, Some(3))])).unwrap();

    let change = attached(partition, used, &[1, 2, 3], &[3]);
    first.place(change.clone()).unwrap();
    assert_eq!(first.place(change), Err(PlacementError::Changed));
    assert_eq!(
        [1, 2, 3].map(|number| first.table().home(account(number)).0),
        [3, 0, 3]
    );

    let known = 2;
    let tags = vec![6];
    first
        .place(PlacementChange::AddPartitions { known, tags })
        .unwrap();
    assert_eq!(first.table().partitions[&PartitionId(4)].id_space, 901);

    first.ask(&stays.create("new")).unwrap();
    assert!(stays.id(&first, "new") > used.queue && first.table().epoch > used.epoch);
    assert!(first.partition.snapshot().id_base() >= used.index.0);
    first.restart();
}

#[test]
fn an_unfinished_restore_leaves_nothing() {
    let mut source = upgraded(0, 0);
    let client = busy(&mut source, 1);
    let account = account(1);
    let stale = QueueError::from(PlacementError::Stale);

    for case in ["another", "move", "queue", "incomplete"] {
        let mut target = upgraded(2, 0);
        let (id, mut steps) = begin_restore(&source, &mut target, account);
        let restore = |step| HostChange::Restore { account, id, step };
        let adopt = steps.pop().unwrap();
        for step in steps.into_iter().skip(usize::from(case == "incomplete")) {
            target.change(restore(step)).unwrap();
        }
        target.restart();

        let expected = match case {
            "another" => {
                begin_restore(&source, &mut target, account);
                stale.clone()
            }
            "move" => {
                target.step(account, 1, TransferStep::Freeze).unwrap();
                stale.clone()
            }
            "queue" => {
                target.ask(&client.create("spare")).unwrap();
                QueueError::TenantHasQueues
            }
            _ => PlacementError::Damaged.into(),
        };

        assert_eq!(target.change(restore(adopt)), Err(expected.clone()), "{case}");
        assert_eq!(
            target.change(restore(TransferStep::Drop)).is_ok(),
            expected != stale,
            "{case}"
        );
        assert_eq!(
            target.partition.queue_count(),
            usize::from(case == "queue"),
            "{case}"
        );
        assert!(target.contents.is_empty(), "{case}");
        target.restart();
    }
}
