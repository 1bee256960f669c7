//! The delivery for a failure hook.

use std::sync::Arc;

use job_core::limits::{CRASHES_MAX, HOOK_TIMEOUT_SECONDS, UNSUPPORTED_GRACE_SECONDS};
use job_core::{EventRefusal, Hooks, State, UniqueKey, UniqueUntil, Word};
use queue_core::{Claimant, Effect, JobChange, JobLimits, Outcome, Rate, WorkerReport};

use super::{LEASE_SECONDS, claimant, hold, job, per_group, retry};
use crate::job_queue::{JobQueue, permanent};

/// Returns a queue whose job 0 has failed for good at a worker with a hook.
fn failing() -> JobQueue {
    let mut queue = JobQueue::new(false, true);
    queue.submit(job(0, "a", |job| {
        job.max_attempts = Some(1);
        job.extras.unique_key = Some(UniqueKey("key".into()));
        job.extras.unique_until = UniqueUntil::Failed;
    }));
    let (lease, _) = queue.claim_with_hook();
    assert_eq!(queue.work(lease, retry(1)), Ok(State::Waiting));
    queue
}

#[test]
fn the_hook_gets_the_last_error_and_is_no_attempt() {
    let mut queue = failing();
    let (lease, job) = queue.claim_with_hook();
    assert!(job.is_failing());
    assert_eq!(job.attempt, 1);
    assert_eq!(job.error_code(), Some("down"));
    assert_eq!(job.error.unwrap().message(), "the bank is down");

    assert_eq!(
        queue.work(lease, WorkerReport::Succeed(None)),
        Ok(State::Quarantined)
    );
    assert_eq!(
        queue.work(lease, WorkerReport::Succeed(None)),
        Ok(State::Quarantined),
        "a repeated report"
    );
}

#[test]
fn a_hook_that_fails_or_times_out_leaves_the_original_error() {
    let mut queue = failing();
    let (lease, _) = queue.claim_with_hook();
    assert_eq!(queue.work(lease, permanent("in_hook")), Ok(State::Quarantined));
    assert_eq!(queue.error_code(0), "down");

    let mut queue = failing();
    queue.claim_with_hook();
    queue.pass(u64::from(HOOK_TIMEOUT_SECONDS) * 1_000 + 1);
    assert_eq!(queue.state(0), State::Quarantined);
    assert_eq!(queue.error_code(0), "down");
}

#[test]
fn a_timeout_and_the_last_crash_lead_to_the_hook() {
    for (timeout_seconds, deliveries, code) in
        [(Some(1), 1, "timeout"), (None, CRASHES_MAX, "worker_crashed")]
    {
        let mut queue = JobQueue::new(false, true);
        queue.submit(job(0, "a", |job| {
            job.max_attempts = Some(1);
            job.extras.timeout_seconds = timeout_seconds;
        }));
        for _ in 0..deliveries {
            assert!(!queue.claim_as(claimant(true), 5)[0].1.is_failing());
            queue.pass(6_000);
        }

        let (_, job) = queue.claim_with_hook();
        assert!(job.is_failing());
        assert_eq!(job.error_code(), Some(code));
    }
}

#[test]
fn a_hook_runs_again_after_a_crash_until_it_has_crashed_three_workers() {
    let mut queue = failing();
    for _ in 0..CRASHES_MAX {
        assert!(queue.claim_as(claimant(true), 5)[0].1.is_failing());
        queue.restart();
        queue.pass(6_000);
    }
    assert_eq!(queue.state(0), State::Quarantined);
    assert_eq!(queue.error_code(0), "down");
}

#[test]
fn no_receiver_without_the_hook_gets_the_job_and_after_a_day_it_is_quarantined() {
    let for_other_kind = Claimant {
        hooks: Some(Arc::new(Hooks::Kinds([Word::known("mail")].into()))),
        ..claimant(false)
    };
    let mut queue = failing();
    for worker in [None, Some(claimant(false)), Some(for_other_kind)] {
        let receive = queue.claim_command(worker, 10, LEASE_SECONDS);
        assert_eq!(
            queue.node.apply(&receive).outcome,
            Ok(Outcome::Received(Vec::new()))
        );
        queue.pass(60_000);
        assert_eq!(queue.state(0), State::Waiting);
    }

    queue.pass(u64::from(UNSUPPORTED_GRACE_SECONDS) * 1_000);
    assert_eq!(queue.claim_ids(), [0; 0]);
    assert_eq!(queue.state(0), State::Quarantined);
}

#[test]
fn a_job_that_nobody_claims_for_the_retention_period_gets_the_hook_of_its_queue() {
    let mut queue = JobQueue::new(false, true);
    assert_eq!(queue.claim_as(claimant(true), 5).len(), 0);
    queue.submit(job(0, "a", |_| {}));
    queue.pass(4 * 24 * 3_600 * 1_000);
    queue.pass(2_000);

    let (lease, job) = queue.claim_with_hook();
    assert_eq!(job.error_code(), Some("expired"));
    assert_eq!(
        queue.work(lease, WorkerReport::Succeed(None)),
        Ok(State::Quarantined)
    );
}

#[test]
fn the_unique_key_is_free_while_the_hook_is_due() {
    let mut queue = failing();
    assert!(queue.submit(job(1, "a", |job| job.extras.unique_key =
        Some(UniqueKey("key".into())))));
    queue.restart();
}

#[test]
fn a_job_that_waits_for_its_hook_can_be_cancelled_but_not_replayed() {
    let mut queue = failing();
    assert_eq!(
        queue.call(0, JobChange::Replay),
        Err(EventRefusal::NotQuarantined)
    );
    assert_eq!(
        queue.call(0, JobChange::Cancel { is_forced: false }),
        Ok(State::Cancelled)
    );
    queue.restart();
}

#[test]
fn no_rate_delays_a_hook() {
    let of_queue = JobLimits {
        rate: Some(Rate {
            jobs: 1,
            per_seconds: 3_600,
        }),
        ..JobLimits::default()
    };
    for is_fifo in [false, true] {
        for limits in [of_queue, per_group(1, 3_600)] {
            let mut queue = JobQueue::new(is_fifo, true);
            queue.set_limits(limits);
            queue.submit(job(0, "a", |_| {}));
            queue.submit(job(1, "a", |_| {}));
            let (lease, _) = queue.claim_with_hook();
            assert_eq!(queue.work(lease, permanent("broken")), Ok(State::Waiting));
            queue.restart();

            let (lease, _) = queue.claim_with_hook();
            assert_eq!(
                queue.work(lease, WorkerReport::Succeed(None)),
                Ok(State::Quarantined)
            );
            assert_eq!(queue.claim_ids(), [0; 0]);
        }
    }
}

#[test]
fn a_job_that_expires_in_a_held_group_gets_its_hook_at_once() {
    let mut queue = JobQueue::new(false, true);
    queue.run(job(0, "a", |_| {}), hold(3_600));
    queue.submit(job(1, "a", |job| {
        job.extras.expires_seconds = Some(5);
        job.extras.has_hook = true;
    }));
    queue.pass(5_001);

    let ((id, _), job) = queue.claim_with_hook();
    assert_eq!(id, 1);
    assert_eq!(job.state_after_hook(), Some(State::Discarded));
}

#[test]
fn a_hook_that_was_passed_over_wakes_one_receive() {
    let mut queue = failing();
    assert!(queue.claim_as(claimant(false), LEASE_SECONDS).is_empty());

    let effects = queue.node.tick(1_001).effects;
    assert_eq!(effects, [Effect::Available(queue.home)]);
}
