//! The rate and the hold of a group.

use job_core::WaitReason;
use queue_core::{JobChange, WorkerReport};
use queue_model::steps::key;

use super::{hold, job, per_group};
use crate::job_queue::JobQueue;

#[test]
fn a_hold_outlasts_the_jobs_of_its_group_a_purge_and_a_restart() {
    let mut queue = JobQueue::new(false, false);
    queue.run(job(0, "a", |_| {}), hold(60));
    queue.call(0, JobChange::Cancel { is_forced: false }).unwrap();
    queue.purge(queue.home);
    queue.restart();

    queue.submit(job(1, "a", |_| {}));
    queue.submit(job(2, "b", |_| {}));
    queue.submit(job(3, "", |_| {}));
    assert_eq!(queue.claim_ids(), [2, 3]);

    queue.pass(60_000);
    assert_eq!(queue.claim_ids(), [0; 0]);
    queue.pass(1);
    assert_eq!(queue.claim_ids(), [1]);
}

#[test]
fn a_job_without_a_group_holds_back_those_that_are_older_than_the_first_group() {
    let mut queue = JobQueue::new(false, false);
    queue.submit(job(0, "", |_| {}));
    queue.submit(job(1, "", |_| {}));
    let first = queue.claim(1)[0];
    queue.work(first, hold(5)).unwrap();
    assert!(!queue.node.partition.has_available(queue.home));

    queue.submit(job(2, "a", |_| {}));
    queue.submit(job(3, "", |_| {}));
    assert_eq!(queue.claim_ids(), [2]);
    queue.pass(5_001);
    assert_eq!(queue.claim_ids(), [0, 1, 3]);
}

#[test]
fn only_the_jobs_of_a_held_group_wait_for_a_limit() {
    let mut queue = JobQueue::new(false, false);
    queue.run(job(0, "a", |_| {}), hold(60));
    queue.submit(job(1, "a", |_| {}));
    queue.submit(job(2, "b", |_| {}));

    let partition = &queue.node.partition;
    let holds = partition.job_holds(queue.home, partition.clock()).unwrap();
    assert_eq!(holds.reason_for(&queue.job(1).unwrap()), Some(WaitReason::Limit));
    assert_eq!(holds.reason_for(&queue.job(2).unwrap()), None);
}

#[test]
fn a_delivery_whose_handler_did_not_run_counts_against_no_rate() {
    let mut queue = JobQueue::new(false, false);
    queue.set_limits(per_group(1, 60));
    let unstarted = WorkerReport::Snooze {
        seconds: 0,
        holds_group: false,
        is_unstarted: true,
    };
    queue.run(job(0, "a", |_| {}), unstarted);

    let again = queue.claim(1)[0];
    queue.work(again, WorkerReport::snooze(0)).unwrap();
    assert_eq!(queue.claim_ids(), [0; 0]);
}

#[test]
fn time_in_a_held_group_does_not_count_against_the_retention() {
    const DAY_SECONDS: u32 = 24 * 3_600;
    let mut queue = JobQueue::new(false, false);
    queue.run(job(0, "a", |_| {}), hold(7 * DAY_SECONDS));
    queue.submit(job(1, "a", |_| {}));

    (0..8).for_each(|_| queue.pass(u64::from(DAY_SECONDS) * 1_000));
    assert_eq!(queue.claim_ids(), [0, 1]);
}

#[test]
fn the_windows_of_groups_are_charged_to_the_account_until_they_are_empty() {
    let memory = |queue: &JobQueue| queue.node.partition.held(key(0).tenant).memory;
    let mut queue = JobQueue::new(false, false);
    queue.set_limits(per_group(2, 5));
    for id in 0..100 {
        queue.run(
            job(id, &format!("customer-{id}"), |_| {}),
            WorkerReport::Succeed(None),
        );
    }

    let before = memory(&queue);
    queue.pass(20_000);
    assert!(memory(&queue) + 100 * 256 < before);
    assert_eq!(queue.node.partition.next_throttle_timer(), None);
}

#[test]
fn running_a_job_now_ends_the_hold_of_its_group_alone() {
    let mut queue = JobQueue::new(false, false);
    queue.run(job(0, "a", |_| {}), hold(600_000));
    queue.run(job(1, "b", |_| {}), hold(600_000));
    queue.submit(job(2, "a", |_| {}));
    queue.submit(job(3, "b", |_| {}));

    queue.call(0, JobChange::Run).unwrap();
    assert_eq!(queue.claim_ids(), [0, 2]);
}
