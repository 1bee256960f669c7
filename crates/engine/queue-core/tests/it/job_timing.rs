//! The start times of jobs, the order of jobs, and how long ended jobs are remembered.

use job_core::{EventRefusal, FailureClass, State, SubmissionSource};
use queue_core::{EnqueueEntry, JobChange, WorkerReport};
use types::WallTime;

use crate::job_calls::fail;
use crate::job_queue::{JobQueue, entry, permanent};
use crate::jobs::seeds;
use queue_model::rng::Rng;

const DAY_MILLIS: u64 = 24 * 3_600 * 1_000;

fn grouped(id: usize, group: &str) -> EnqueueEntry {
    EnqueueEntry {
        group: Some(group.into()),
        ..entry(id, |_| {})
    }
}

/// Returns a queue with the jobs 0 and 1 in one message group.
fn pair(is_fifo: bool, has_dead_letters: bool) -> JobQueue {
    let mut queue = JobQueue::new(is_fifo, has_dead_letters);
    queue.submit(grouped(0, "a"));
    queue.submit(grouped(1, "a"));
    queue
}

fn schedule(queue: &mut JobQueue, id: usize, seconds: u32) -> u64 {
    let run_at = queue.node.wall + u64::from(seconds) * 1_000;
    let mut entry = entry(id, |spec| spec.run_at = Some(WallTime::from_millis(run_at)));
    // A follower whose wall clock is ahead would propose this delay.
    entry.delay_seconds = Some(0);
    queue.submit(entry);
    run_at
}

#[test]
fn a_job_starts_at_its_run_at_and_never_before_although_the_state_clock_stood_still() {
    for seed in seeds(100) {
        let mut queue = JobQueue::new(false, false);
        let mut rng = Rng::new(seed);
        let mut waiting = Vec::new();

        for id in 0..30 {
            waiting.push((id, schedule(&mut queue, id, 1 + rng.below_u32(6))));
            match rng.below(10) {
                0 => {
                    let (id, _) = waiting.remove(rng.index(waiting.len()));
                    queue.call(id, JobChange::Cancel { is_forced: false }).unwrap();
                }
                1..4 => queue.restart(),
                _ => {}
            }

            let next = queue
                .node
                .partition
                .ledger()
                .next_start()
                .map(|at| at.as_millis());
            assert_eq!(next, waiting.iter().map(|(_, at)| *at).min(), "seed {seed}");

            let millis = rng.pick(&[1, 999, 1_000]);
            queue.node.wall += millis;
            queue.node.tick(rng.pick(&[0, millis]));
            let due = waiting.extract_if(.., |(_, at)| *at <= queue.node.wall);
            let due: Vec<_> = due.map(|(id, _)| id).collect();
            assert_eq!(queue.claim_ids(), due, "seed {seed}");
        }
    }
}

#[test]
fn the_wait_of_a_job_counts_from_when_it_was_due_during_an_outage() {
    let wait_after_outage = |queue: &mut JobQueue, state_millis| {
        queue.node.wall += 40_500;
        queue.node.tick(state_millis);
        let views = queue.node.partition.queue_views();
        let view = views.into_iter().find(|view| view.id == queue.home).unwrap();
        view.oldest_due.map(|wait| wait.as_secs())
    };

    for state_millis in [0, 40_500] {
        let mut queue = JobQueue::new(false, false);
        schedule(&mut queue, 0, 3);
        assert_eq!(wait_after_outage(&mut queue, state_millis), Some(37));

        let claimed = queue.claim(1)[0];
        queue.work(claimed, WorkerReport::snooze(10)).unwrap();
        assert_eq!(wait_after_outage(&mut queue, 40_500), Some(30));
    }
}

#[test]
fn a_run_at_does_not_cut_a_later_wait_short() {
    let mut queue = JobQueue::new(false, false);
    let run_at = schedule(&mut queue, 0, 5);
    // The wall clock is behind, so the delay ends first.
    queue.node.tick(5_001);
    let claimed = queue.claim(1)[0];
    queue.work(claimed, WorkerReport::snooze(60)).unwrap();
    queue.node.wall = run_at;
    queue.node.tick(0);
    assert_eq!(queue.claim(1), []);
}

#[test]
fn an_ended_job_is_remembered_for_14_days_from_its_last_end() {
    let mut queue = JobQueue::new(false, false);
    queue.run(entry(0, |_| {}), WorkerReport::Succeed(None));

    queue.submit(entry(1, |_| {}));
    queue.call(1, JobChange::Cancel { is_forced: false }).unwrap();
    let first_end = queue.node.at;
    queue.node.tick(DAY_MILLIS);
    let mut again = entry(1, |_| {});
    again.job.as_mut().unwrap().via = SubmissionSource::Replay;
    queue.run(again, WorkerReport::Succeed(None));

    // A jump of the wall clock does not shorten the 14 days.
    queue.node.wall += 100 * DAY_MILLIS;
    for (id, end) in [(0, first_end), (1, queue.node.at)] {
        queue.node.tick(end + 14 * DAY_MILLIS - queue.node.at);
        assert!(!queue.submit(entry(id, |_| {})));

        queue.restart();
        let wait = queue.node.partition.next_task().unwrap().as_millis() - queue.node.at;
        assert!(wait < 60_000, "{wait}");
        queue.node.tick(wait);
        assert_eq!(queue.job(id), None);
    }

    assert_eq!(queue.node.partition.next_task(), None);
    assert_eq!(queue.summary().counts, [0; 7]);
    assert!(queue.submit(entry(0, |_| {})));
}

#[test]
fn a_retry_keeps_its_place_in_its_message_group() {
    let mut queue = pair(true, true);
    let claimed = queue.claim(1)[0];
    queue
        .work(claimed, fail(FailureClass::Transient, Some(5)))
        .unwrap();
    queue.submit(grouped(2, "b"));
    queue.node.tick(5_000);
    assert_eq!(queue.claim_ids(), [2]);
    queue.node.tick(1);
    assert_eq!(queue.claim_ids(), [0], "one of each group");
}

#[test]
fn a_held_job_blocks_its_message_group_and_a_dead_letter_does_not() {
    let ways: [fn(&mut JobQueue); 2] = [
        |queue| {
            let claimed = queue.claim(1)[0];
            queue.work(claimed, permanent("boom")).unwrap();
        },
        // With a visibility timeout of 0, the receive after the last attempt quarantines the job.
        |queue| (0..3).for_each(|_| assert_eq!(queue.node.take(queue.home, 1, 0).len(), 1)),
    ];
    for quarantine in ways {
        let mut queue = pair(true, true);
        quarantine(&mut queue);
        assert_eq!(queue.claim_ids(), [1]);

        let mut queue = pair(true, false);
        quarantine(&mut queue);
        queue.submit(grouped(2, "b"));
        assert_eq!(queue.claim_ids(), [2]);
        queue.restart();
        queue.node.tick(3_600_000);
        assert_eq!(queue.node.take(queue.home, 10, 0), []);
        assert_eq!(queue.call(0, JobChange::Replay), Ok(State::Queued));
        assert_eq!(queue.claim_ids(), [0]);
    }
}

#[test]
fn a_report_without_a_wait_counts_once_and_ends_the_lease() {
    for is_fifo in [false, true] {
        for step in [WorkerReport::snooze(0), fail(FailureClass::Transient, Some(0))] {
            let mut queue = pair(is_fifo, true);
            let claimed = queue.claim(1)[0];
            assert_eq!(queue.work(claimed, step.clone()), Ok(State::Waiting));
            let once = queue.job(0);

            assert_eq!(queue.work(claimed, step.clone()), Ok(State::Waiting));
            queue.node.give_back(claimed.1);
            assert_eq!(queue.job(0), once);

            assert_eq!(
                queue.work(claimed, WorkerReport::Succeed(None)),
                Err(EventRefusal::LeaseLost)
            );
            assert_eq!(queue.claim_ids()[0], 0);
            assert_eq!(queue.work(claimed, step), Err(EventRefusal::LeaseLost));
        }
    }
}

#[test]
fn a_last_attempt_whose_answer_was_lost_is_not_quarantined() {
    let mut queue = pair(false, true);
    let handles = [(); 3].map(|()| {
        let handle = queue.node.take(queue.home, 1, 1)[0].handle;
        queue.node.at += 2_000;
        handle
    });
    queue.node.give_back(handles[2]);
    queue.node.tick(0);
    let job = queue.job(0).unwrap();
    assert_eq!((job.state, job.attempt), (State::Queued, 2));
}
