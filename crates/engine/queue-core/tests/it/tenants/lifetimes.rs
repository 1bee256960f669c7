//! `expires_seconds` of a job, and `quarantine_seconds` of a queue.

use job_core::{EventRefusal, ReplayPlan, State};
use queue_core::{Command, JobChange, JobLimits, LEVEL, LossCause, WorkerReport};
use types::{BASELINE, WallTime};

use super::{claimant, expiring, job};
use crate::job_queue::{JobQueue, permanent};

fn quarantine_for(seconds: u32) -> JobLimits {
    JobLimits {
        quarantine_seconds: Some(seconds),
        ..JobLimits::default()
    }
}

fn discarded(queue: &JobQueue) -> u64 {
    queue.node.partition.losses().total(LossCause::JobDiscarded)
}

#[test]
fn a_lifetime_ends_during_an_outage_and_no_claim_has_to_wait_for_a_tick() {
    let mut queue = JobQueue::new(false, false);
    queue.submit(expiring(0, 60));
    queue.submit(expiring(1, 61));
    queue.restart();

    queue.node.wall += 60_000;
    assert_eq!(queue.claim_ids(), [1]);
    assert_eq!(queue.state(0), State::Discarded);
    assert_eq!(queue.error_code(0), "expired");
    assert_eq!(discarded(&queue), 1);
}

#[test]
fn a_running_attempt_outlives_the_lifetime_but_a_snoozed_job_does_not() {
    let mut queue = JobQueue::new(false, false);
    queue.submit(expiring(0, 5));
    queue.submit(expiring(1, 5));
    let leases = queue.claim(2);
    queue.pass(10_000);

    assert_eq!(
        queue.work(leases[0], WorkerReport::Succeed(None)),
        Ok(State::Succeeded)
    );
    queue.work(leases[1], WorkerReport::snooze(0)).unwrap();
    assert_eq!(queue.claim_ids(), [0; 0]);
}

#[test]
fn time_in_an_outbox_counts_against_the_lifetime() {
    let mut queue = JobQueue::new(false, false);
    let created = WallTime::from_millis(queue.node.wall - 60_000);
    for (id, seconds) in [(0, 60), (1, 61)] {
        queue.submit(job(id, "a", |job| {
            job.created = Some(created);
            job.extras.expires_seconds = Some(seconds);
        }));
    }
    assert_eq!(queue.claim_ids(), [1]);
}

#[test]
fn a_job_that_no_worker_has_seen_waits_for_the_hook_that_its_sender_has_declared() {
    let mut queue = JobQueue::new(false, false);
    queue.submit(job(0, "a", |job| {
        job.extras.expires_seconds = Some(1);
        job.extras.has_hook = true;
    }));
    queue.pass(2_000);

    let (lease, job) = queue.claim_with_hook();
    assert_eq!(job.error_code(), Some("expired"));
    assert_eq!(
        queue.work(lease, WorkerReport::Succeed(None)),
        Ok(State::Discarded)
    );
    assert_eq!(queue.claim_as(claimant(true), 5).len(), 0);
}

#[test]
fn no_replay_starts_an_attempt_after_the_lifetime() {
    let mut queue = JobQueue::new(false, true);
    queue.run(expiring(0, 5), permanent("broken"));
    queue.pass(5_000);
    assert_eq!(queue.call(0, JobChange::Replay), Err(EventRefusal::Expired));

    let plan = Some(Box::new(ReplayPlan::default()));
    queue.node.apply(&Command::ReplayJobs {
        queue: queue.home,
        plan,
    });
    queue.pass(1_000);
    assert_eq!(queue.summary().replay.unwrap().skipped, 1);
    assert_eq!(queue.state(0), State::Quarantined);
}

#[test]
fn the_lifetimes_of_purged_jobs_end_without_a_trace() {
    let mut queue = JobQueue::new(false, true);
    queue.set_limits(quarantine_for(5));
    queue.run(job(0, "a", |_| {}), permanent("broken"));
    queue.submit(expiring(1, 5));
    queue.purge(queue.home);

    queue.pass(10_000);
    assert_eq!(discarded(&queue), 0);
    assert_eq!(queue.node.partition.ledger().next_expiry(), None);
}

#[test]
fn a_job_of_the_last_release_gets_its_group_and_its_time_in_quarantine() {
    let mut queue = JobQueue::at_level(BASELINE, false, true);
    queue.run(job(0, "a", |_| {}), permanent("broken"));
    queue.submit(job(1, "b", |_| {}));
    assert_eq!(queue.job(1).unwrap().extras().group, None);

    queue.pass(50_000);
    queue.node.apply(&Command::RaiseLevel { level: LEVEL });
    assert_eq!(queue.job(0).unwrap().extras().group.as_deref(), Some("a"));
    assert_eq!(queue.job(1).unwrap().extras().group.as_deref(), Some("b"));

    queue.set_limits(quarantine_for(60));
    queue.pass(9_999);
    assert_eq!(queue.state(0), State::Quarantined);
    queue.pass(1);
    assert_eq!(queue.state(0), State::Discarded);
    assert_eq!(discarded(&queue), 1);
}
