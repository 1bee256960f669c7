//! The record of losses: the one-day window, the limits and the stored forms. The model checks the totals of
//! messages.

use std::sync::Arc;

use job_core::Word;
use queue_core::{
    Command, JobChange, LossCause, LossSite, OperatorChange, Outcome, QueueError, ScheduleChange,
    ScheduleStep, legacy,
};
use types::{QueueId, QueueKey, TenantId};

use crate::fixture::fixture;
use crate::job_queue::{JobQueue, entry, permanent};
use crate::node::Node;
use crate::schedules::definition;

const HOUR_MILLIS: u64 = 3_600_000;

/// Returns the commands that have golden files.
pub(crate) fn examples() -> [(&'static str, Command); 2] {
    [
        (
            "operate-record-loss",
            OperatorChange::RecordLoss(LossCause::RedisLossAccepted),
        ),
        (
            "operate-forget-losses",
            OperatorChange::ForgetLosses(Some(account(7))),
        ),
    ]
    .map(|(name, change)| (name, Command::Operate(Box::new(change))))
}

fn account(number: u32) -> TenantId {
    TenantId::from_digits(&format!("{number:012}")).unwrap()
}

fn recent(node: &Node) -> Vec<(LossCause, u64)> {
    let losses = node.partition.losses();
    let recent = losses.recent(node.partition.clock());
    recent.map(|loss| (loss.cause, loss.count)).collect()
}

fn purge(queue: &mut JobQueue, messages: u32) {
    queue.node.send(queue.home, messages, 0, None);
    queue.purge(queue.home);
}

fn create_queue(node: &mut Node, tenant: TenantId, number: u32) -> QueueId {
    let name = format!("q{number}").parse().unwrap();
    let created = node.apply(&Command::CreateQueue {
        key: QueueKey { tenant, name },
        attributes: Vec::new(),
        tags: Vec::new(),
        deleted_name_wait_seconds: 0,
    });
    let Ok(Outcome::Queue(queue)) = created.outcome else {
        panic!("{created:?}")
    };
    queue
}

fn delete_queue_with_a_message(node: &mut Node, tenant: TenantId, number: u32) {
    let queue = create_queue(node, tenant, number);
    node.send(queue, 1, 0, None);
    node.apply(&Command::DeleteQueue { queue }).outcome.unwrap();
}

/// Creates the empty queue `q0` with the schedules `s00`, `s01` and so on, and deletes the queue.
fn delete_queue_with_schedules(node: &mut Node, tenant: TenantId, schedules: u32) {
    let queue = create_queue(node, tenant, 0);
    for number in 0..schedules {
        let change = Box::new(ScheduleChange {
            name: format!("s{number:02}").parse().unwrap(),
            step: ScheduleStep::Put(Arc::new(definition(60, "work"))),
        });
        node.apply(&Command::Schedule { queue, change }).outcome.unwrap();
    }
    node.apply(&Command::DeleteQueue { queue }).outcome.unwrap();
}

/// Returns the names of the schedules that were recently deleted with the queue `q0`.
fn deleted_schedules(node: &Node, tenant: TenantId) -> Vec<String> {
    let site = LossSite {
        account: Some(tenant),
        queue: Some("q0".parse().unwrap()),
        topic: None,
    };
    let losses = node.partition.losses();
    let names = losses.deleted_schedules(&site, node.partition.clock());
    names.into_iter().map(ToString::to_string).collect()
}

#[test]
fn schedules_that_are_deleted_with_their_queue_are_named_for_a_day() {
    let mut queue = JobQueue::new(false, false);
    delete_queue_with_schedules(&mut queue.node, account(7), 2);
    queue.restart();
    assert_eq!(recent(&queue.node), [(LossCause::ScheduleDeleted, 2)]);
    assert_eq!(deleted_schedules(&queue.node, account(7)), ["s00", "s01"]);

    queue.node.tick(24 * HOUR_MILLIS);
    assert_eq!(recent(&queue.node), []);
    assert!(deleted_schedules(&queue.node, account(7)).is_empty());
}

#[test]
fn only_ten_deleted_schedules_are_named_and_all_are_counted() {
    let mut node = JobQueue::new(false, false).node;
    delete_queue_with_schedules(&mut node, account(7), 12);
    delete_queue_with_schedules(&mut node, account(7), 1);

    let names = deleted_schedules(&node, account(7));
    assert_eq!(names.len(), 10);
    assert_eq!(names[9], "s00", "the newest deletion is named");
    assert_eq!(recent(&node), [(LossCause::ScheduleDeleted, 13)]);
}

#[test]
fn the_names_of_deleted_schedules_go_with_their_account_or_a_reset() {
    let tenant = account(7);
    for change in [
        OperatorChange::DeleteTenant { tenant },
        OperatorChange::ForgetLosses(Some(tenant)),
    ] {
        let mut queue = JobQueue::new(false, false);
        let name = "shop".into();
        queue.operate(OperatorChange::CreateTenant { tenant, name });
        delete_queue_with_schedules(&mut queue.node, tenant, 1);
        delete_queue_with_schedules(&mut queue.node, account(8), 1);

        queue.operate(change);
        assert!(deleted_schedules(&queue.node, tenant).is_empty());
        assert_eq!(deleted_schedules(&queue.node, account(8)), ["s00"]);
    }
}

#[test]
fn deleted_schedules_are_not_recorded_below_their_level() {
    let mut node = JobQueue::at_level(legacy::LEVEL_23, false, false).node;
    delete_queue_with_schedules(&mut node, account(7), 1);
    assert_eq!(recent(&node), []);
}

#[test]
fn a_snapshot_with_deleted_schedules_keeps_its_bytes() {
    let mut node = JobQueue::at_level(legacy::LEVEL_26, false, false).node;
    delete_queue_with_schedules(&mut node, account(7), 2);

    let mut bytes = Vec::new();
    node.partition.snapshot().write(&mut bytes).unwrap();
    assert_eq!(bytes, fixture("snapshot-5-deleted-schedules.hex", &bytes));
}

#[test]
fn each_loss_is_listed_for_a_day_and_counted_for_good() {
    let mut queue = JobQueue::new(false, false);
    purge(&mut queue, 3);
    queue.node.tick(23 * HOUR_MILLIS);
    purge(&mut queue, 2);
    queue.restart();
    assert_eq!(recent(&queue.node), [(LossCause::Purged, 5)]);
    queue.node.tick(HOUR_MILLIS);
    assert_eq!(recent(&queue.node), [(LossCause::Purged, 2)]);
    queue.node.tick(23 * HOUR_MILLIS);
    queue.purge(queue.home);
    assert_eq!(recent(&queue.node), [], "an empty queue loses nothing");
    assert_eq!(queue.node.partition.losses().total(LossCause::Purged), 5);
}

#[test]
fn a_full_record_drops_names_but_no_counts_and_has_room_again_after_a_day() {
    let mut node = JobQueue::new(false, false).node;
    for tenant in 0..10 {
        (0..40).for_each(|number| delete_queue_with_a_message(&mut node, account(tenant), number));
    }

    let named = |node: &Node, tenant| {
        let losses = node.partition.losses();
        let sites = losses.recent(node.partition.clock()).map(|loss| loss.site);
        sites
            .filter(|site| site.account == Some(account(tenant)) && site.queue.is_some())
            .count()
    };

    let rows = recent(&node);
    assert_eq!(
        (rows.len(), rows.iter().map(|(_, count)| count).sum::<u64>()),
        (257, 400)
    );
    assert_eq!([0, 1, 9].map(|tenant| named(&node, tenant)), [32, 32, 0]);

    node.apply(&Command::Operate(Box::new(OperatorChange::ForgetLosses(Some(
        account(0),
    )))));
    assert_eq!([0, 1].map(|tenant| named(&node, tenant)), [0, 32]);

    node.tick(24 * HOUR_MILLIS);
    delete_queue_with_a_message(&mut node, account(1), 99);
    assert_eq!(named(&node, 1), 1);
}

#[test]
fn the_losses_of_a_deleted_account_keep_their_count_but_no_names() {
    let mut queue = JobQueue::new(false, false);
    let tenant = account(7);
    let name = "shop".into();
    queue.operate(OperatorChange::CreateTenant { tenant, name });
    (0..2).for_each(|number| delete_queue_with_a_message(&mut queue.node, tenant, number));
    queue.operate(OperatorChange::DeleteTenant { tenant });
    let losses = queue.node.partition.losses();
    let rows = losses.recent(queue.node.partition.clock());
    let rows: Vec<_> = rows.map(|loss| (loss.site.clone(), loss.count)).collect();
    assert_eq!(rows, [(LossSite::default(), 2)]);
}

#[test]
fn a_lost_job_is_counted_once_whatever_the_cause() {
    let mut queue = JobQueue::new(false, true);
    (0..3).for_each(|id| queue.run(entry(id, |_| {}), permanent("bad")));
    assert_eq!(recent(&queue.node), [], "a quarantine loses nothing");

    let code = Word::known("purged");
    queue.call(0, JobChange::Discard { code }).unwrap();
    let handle = queue.node.take(queue.dead, 1, 30)[0].handle;
    queue.node.delete(handle).outcome.unwrap();
    queue.purge(queue.dead);
    queue.node.tick(1);

    queue.submit(entry(3, |_| {}));
    let running = queue.claim(1)[0];
    queue.call(3, JobChange::Cancel { is_forced: false }).unwrap();
    assert_eq!(
        recent(&queue.node),
        [(LossCause::Purged, 1), (LossCause::JobDiscarded, 2)]
    );

    queue.work(running, permanent("stopped")).unwrap();
    assert_eq!(queue.node.partition.losses().total(LossCause::JobCancelled), 1);
}

#[test]
fn below_its_level_the_record_is_shown_but_is_no_part_of_the_state() {
    let states = [false, true].map(|restarts| {
        let mut queue = JobQueue::at_level(legacy::LEVEL_15, false, false);
        purge(&mut queue, 3);

        for (name, command) in examples() {
            assert_eq!(
                queue.node.apply(&command).outcome,
                Err(QueueError::LevelTooLow),
                "{name}"
            );
        }

        if restarts {
            queue.restart();
        }
        assert_eq!(recent(&queue.node).is_empty(), restarts);

        let before = queue.node.partition.state_hash();
        queue.node.apply(&Command::RaiseLevel {
            level: legacy::LEVEL_21,
        });
        purge(&mut queue, 1);
        let count = if restarts { 1 } else { 4 };
        assert_eq!(recent(&queue.node), [(LossCause::Purged, count)]);

        (before, queue.node.partition.state_hash())
    });

    assert_eq!(states[0], states[1]);
}

#[test]
fn a_snapshot_with_losses_keeps_its_bytes() {
    let mut queue = JobQueue::at_level(legacy::LEVEL_21, false, false);
    purge(&mut queue, 3);
    queue.operate(OperatorChange::RecordLoss(LossCause::LogRepaired));
    let mut bytes = Vec::new();
    queue.node.partition.snapshot().write(&mut bytes).unwrap();
    assert_eq!(bytes, fixture("snapshot-5-losses.hex", &bytes));
}

#[test]
fn a_group_stays_blocked_while_its_first_message_is_received_again() {
    let JobQueue { mut node, home, .. } = JobQueue::new(true, false);
    let blocked = |node: &mut Node| {
        let mut views = node.partition.queue_views().into_iter();
        views.find_map(|view| view.blocked_group)
    };

    node.send_as(home, "alone", "0");
    node.take(home, 1, 40_000);
    ["1", "2", "3"]
        .into_iter()
        .for_each(|id| node.send_as(home, "g", id));
    assert_eq!(blocked(&mut node), None);

    node.tick(HOUR_MILLIS);
    let since = node.partition.clock();

    for _ in 0..3 {
        let handle = node.take(home, 1, 30)[0].handle;
        let found = blocked(&mut node).unwrap();
        assert_eq!(
            (&*found.group, found.sequence, found.waiting, found.since),
            ("g", handle.sequence, 2, since)
        );

        node.wall += 60_000;
        node.tick(60_000);
    }
}
