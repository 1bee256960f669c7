//! Retention never discards a job, and does not count time behind a limit or a pause.

use std::time::Duration;

use job_core::State;
use queue_core::{
    AttributeChange, Command, JobChange, JobLimits, OperatorChange, Rate, WorkerReport, legacy,
};

use crate::job_queue::{JobQueue, entry};

const DAY_MILLIS: u64 = 24 * 3_600 * 1_000;
/// Whether a queue is FIFO, and whether it has a dead-letter queue.
const KINDS: [(bool, bool); 4] = [(false, false), (false, true), (true, false), (true, true)];

/// Returns a queue with `jobs` jobs in two groups.
fn backlog((is_fifo, has_dead_letters): (bool, bool), jobs: usize) -> JobQueue {
    let mut queue = JobQueue::new(is_fifo, has_dead_letters);
    for id in 0..jobs {
        let mut job = entry(id, |_| {});
        job.group = Some((id % 2).to_string().into());
        queue.submit(job);
    }
    queue
}

fn account(queue: &JobQueue) -> types::TenantId {
    queue.node.partition.queue(queue.home).unwrap().key().tenant
}

fn limit(queue: &mut JobQueue, change: impl FnOnce(&mut JobLimits)) {
    let mut limits = JobLimits::default();
    change(&mut limits);
    queue
        .node
        .apply(&Command::LimitJobs {
            queue: queue.home,
            limits,
        })
        .outcome
        .unwrap();
}

/// Asserts that job 0 expires exactly one retention period from now.
fn assert_whole_retention(queue: &mut JobQueue) {
    queue.restart();
    queue.node.tick(4 * DAY_MILLIS - 1);
    assert_eq!(queue.job(0).unwrap().state, State::Queued);
    queue.node.tick(1);
    let job = queue.job(0).unwrap();
    assert_eq!(
        (job.state, &*job.error.unwrap().code),
        (State::Quarantined, "expired")
    );
}

#[test]
fn a_backlog_behind_a_rate_runs_to_its_end() {
    for kind in KINDS {
        let mut queue = backlog(kind, 20);
        limit(&mut queue, |limits| {
            limits.rate = Some(Rate {
                jobs: 2,
                per_seconds: 86_400,
            })
        });

        let mut succeeded = 0;
        for day in 0..10 {
            for claimed in queue.claim(10) {
                queue.work(claimed, WorkerReport::Succeed(None)).unwrap();
                succeeded += 1;
            }

            // Once, the worker is away for longer than the retention.
            queue.node.tick(if day == 3 {
                6 * DAY_MILLIS
            } else {
                DAY_MILLIS + 3_600_000
            });
            queue.restart();
        }

        assert_eq!(succeeded, 20, "{kind:?}");
    }
}

#[test]
fn a_backlog_behind_running_jobs_runs_to_its_end() {
    for (kind, which) in KINDS
        .into_iter()
        .flat_map(|kind| [0, 1, 2].map(|which| (kind, which)))
    {
        let mut queue = backlog(kind, 6);
        let attributes = vec![AttributeChange::MessageRetentionPeriod(60)];
        queue.node.apply(&Command::SetQueueAttributes {
            queue: queue.home,
            attributes,
        });

        match which {
            0 => limit(&mut queue, |limits| limits.concurrency = Some(1)),
            1 => limit(&mut queue, |limits| limits.concurrency_per_group = Some(1)),
            _ => _ = queue.node.apply(&Command::SetLimits { in_flight_max: 1 }),
        }

        for _ in 0..6 {
            let claimed = queue.claim(10);
            queue.node.tick(3_600_000);
            queue.node.tick(59_000);
            for claimed in claimed {
                queue.work(claimed, WorkerReport::Succeed(None)).unwrap();
            }
            queue.restart();
            queue.node.tick(59_000);
        }

        assert_eq!(
            queue.summary().counts[State::Succeeded as usize],
            6,
            "{kind:?} {which}"
        );
    }
}

#[test]
fn the_retention_starts_when_a_hold_ends() {
    let holds: [fn(&mut JobQueue, bool); 3] = [
        JobQueue::pause,
        |queue, is_on| limit(queue, |limits| limits.concurrency = is_on.then_some(1)),
        |queue, is_suspended| {
            queue.operate(OperatorChange::SuspendTenant {
                tenant: account(queue),
                is_suspended,
            })
        },
    ];

    for (kind, hold) in KINDS.into_iter().flat_map(|kind| holds.map(|hold| (kind, hold))) {
        let mut queue = backlog(kind, 2);
        queue.operate(OperatorChange::CreateTenant {
            tenant: account(&queue),
            name: "shop".into(),
        });

        hold(&mut queue, true);
        queue.node.tick(30 * DAY_MILLIS);
        queue.node.tick(3 * DAY_MILLIS);
        let views = queue.node.partition.queue_views();
        assert_eq!(
            views.iter().find_map(|view| view.oldest_expiring),
            Some(Duration::ZERO),
            "{kind:?}"
        );

        hold(&mut queue, false);
        assert_whole_retention(&mut queue);
    }
}

#[test]
fn an_expired_job_keeps_its_payload_until_it_is_replayed() {
    for kind in KINDS {
        let mut queue = backlog(kind, 3);
        limit(&mut queue, |limits| limits.concurrency = Some(100));

        let payload = |queue: &JobQueue| {
            let (_, slot) = queue.node.partition.job(queue.home, "0").unwrap();
            queue.node.partition.payload(slot.unwrap()).unwrap().id
        };
        let before = payload(&queue);

        assert_whole_retention(&mut queue);

        queue.node.tick(1_000 * DAY_MILLIS);
        queue.restart();
        assert_eq!(queue.summary().counts[State::Discarded as usize], 0);
        assert_eq!(queue.claim(10), []);

        assert_eq!(queue.call(0, JobChange::Replay), Ok(State::Queued));
        assert_eq!((queue.claim_ids(), payload(&queue)), (vec![0], before));
    }
}

#[test]
fn a_pause_does_not_keep_plain_messages_or_jobs_below_the_level() {
    for (level, kept) in [(legacy::LEVEL_15, 0), (legacy::LEVEL_21, 1)] {
        let mut queue = JobQueue::at_level(level, false, false);
        queue.submit(entry(0, |_| {}));
        queue.node.send_to(queue.home, None);
        queue.pause(true);
        queue.node.tick(4 * DAY_MILLIS);
        assert_eq!(queue.node.counters(queue.home).total(), kept);
    }
}
