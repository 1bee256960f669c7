//! Submissions whose unique key has a holder.

use job_core::{Replacement, UniqueKey, UniqueUntil, Word};
use queue_core::{Command, EnqueueEntry, LEVEL, Outcome, QueueError};
use types::{BASELINE, WallTime};

use super::job;
use crate::job_queue::JobQueue;

pub(super) fn debounced(id: usize, payload: u8, target: Replacement) -> EnqueueEntry {
    let mut entry = job(id, "a", |job| {
        job.spec.digest = [payload; 8];
        job.extras.unique_key = Some(UniqueKey("key".into()));
        job.extras.unique_until = UniqueUntil::Started;
        job.extras.replacement = Some(target);
    });
    entry.delay_seconds = Some(30);
    entry
}

fn is_conflict(queue: &mut JobQueue, entry: EnqueueEntry) -> bool {
    let command = Command::Enqueue {
        queue: queue.home,
        entries: vec![entry],
    };
    queue.node.apply(&command).outcome == Ok(Outcome::Enqueued(vec![Err(QueueError::JobConflict)]))
}

#[test]
fn a_replacement_gives_the_holder_its_payload_and_start_time() {
    let mut queue = JobQueue::new(false, false);
    queue.submit(debounced(0, 1, Replacement::OwnId));
    queue.pass(20_000);
    assert!(
        is_conflict(&mut queue, debounced(1, 2, Replacement::OwnId)),
        "the message has another id"
    );
    queue.submit(debounced(0, 2, Replacement::HolderId));
    queue.restart();

    queue.pass(30_000);
    assert_eq!(queue.claim_ids(), [0; 0]);
    queue.pass(1);
    assert_eq!(queue.claim_ids(), [0]);
    assert_eq!(queue.job(0).unwrap().spec.digest, [2; 8]);
    assert_eq!(
        queue
            .node
            .partition
            .queue(queue.home)
            .unwrap()
            .counters()
            .in_flight,
        1
    );
}

#[test]
fn a_holder_that_has_started_is_neither_replaced_nor_taken_for_a_repeat() {
    let mut queue = JobQueue::new(false, false);
    queue.submit(debounced(0, 1, Replacement::OwnId));
    queue.pass(31_000);
    assert_eq!(queue.claim_ids(), [0]);

    assert!(is_conflict(&mut queue, debounced(0, 1, Replacement::HolderId)));
    assert!(queue.submit(debounced(1, 1, Replacement::OwnId)));
}

#[test]
fn a_replaced_run_at_follows_the_wall_clock() {
    let mut queue = JobQueue::new(false, false);
    queue.submit(debounced(0, 1, Replacement::OwnId));
    let mut later = debounced(0, 2, Replacement::OwnId);
    later.job.as_mut().unwrap().spec.run_at = Some(WallTime::from_millis(queue.node.wall + 600_000));
    queue.submit(later);

    queue.node.wall += 600_000;
    queue.pass(1);
    assert_eq!(queue.claim_ids(), [0]);
}

#[test]
fn the_key_of_another_kind_is_a_conflict_from_level_27_on() {
    for level in [BASELINE, LEVEL] {
        let keyed = |id, kind| {
            job(id, "a", |job| {
                job.spec.kind = Some(Word::known(kind));
                job.extras.unique_key = Some(UniqueKey("42".into()));
            })
        };
        let mut queue = JobQueue::at_level(level, false, false);
        queue.submit(keyed(0, "reindex"));
        assert!(!is_conflict(&mut queue, keyed(1, "reindex")));
        assert_eq!(is_conflict(&mut queue, keyed(2, "email")), level == LEVEL);
    }
}
