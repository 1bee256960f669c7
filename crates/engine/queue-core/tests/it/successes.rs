//! Successes with outputs and follow-ups: a test for each rule, and seeded runs against a model.

mod model;

use job_core::limits::{OUTPUT_SLOT_BYTES, REMEMBERED_SECONDS};
use job_core::{EventRefusal, ResultRef, State, UniqueKey};
use queue_core::{
    AttributeChange, Command, Effect, EnqueueEntry, FollowUp, FollowUpError, Handle, JobChange,
    OperatorChange, Outcome, Partition, QueueError, Quota, Quotas, Success, WorkerReport, legacy,
};
use types::{LeaseToken, QueueId, Sequence, Slot};

use crate::job_queue::{JobQueue, entry};
use crate::node::{Node, counters};
use queue_model::steps::key;

/// Indexes of the queue names of a standard [`JobQueue`], and of a FIFO queue of the same account.
const OTHER: usize = 0;
const HOME: usize = 1;
const FIFO: usize = 5;

fn job(id: usize) -> EnqueueEntry {
    entry(id, |_| {})
}

fn follow_up(queue: usize, entry: EnqueueEntry) -> FollowUp {
    let queue = key(queue).name;
    FollowUp { queue, entry }
}

fn succeed((id, handle): (usize, Handle), output: Option<&str>, follow_ups: Vec<FollowUp>) -> Command {
    let success = Box::new(Success {
        id: id.to_string().parse().unwrap(),
        handle,
        result: None,
        output: output.map(|output| output.as_bytes().into()),
        follow_ups,
    });
    let queue = handle.queue;
    Command::Succeed { queue, success }
}

/// Returns a queue in which job 0 is running, and the job's lease.
fn running() -> (JobQueue, (usize, Handle)) {
    let mut queue = JobQueue::new(false, false);
    queue.submit(job(0));
    let lease = queue.claim(1)[0];
    (queue, lease)
}

/// Returns a queue in which job 0 has succeeded with an output, and the output's slot.
fn with_output(output: &str) -> (JobQueue, Slot) {
    let (mut queue, lease) = running();
    assert_eq!(queue.tell(&succeed(lease, Some(output), Vec::new())), Ok(None));
    let slot = queue.node.partition.job_output(queue.home, "0").unwrap();
    (queue, slot)
}

fn used_slots(partition: &Partition) -> usize {
    partition.slots() - partition.free_slots()
}

impl JobQueue {
    /// Applies a success, and returns the reason if the job rejected the success.
    fn tell(&mut self, success: &Command) -> Result<Option<EventRefusal>, QueueError> {
        let outcome = self.node.apply(success).outcome;
        self.node.partition.check_invariants();
        outcome.map(refusal_in)
    }
}

fn refusal_in(outcome: Outcome) -> Option<EventRefusal> {
    let Outcome::Job(answer) = outcome else {
        panic!("{outcome:?}")
    };
    answer.refused
}

/// Returns the commands that have golden files.
pub(crate) fn examples() -> [(&'static str, Command); 1] {
    let handle = Handle {
        queue: QueueId(7),
        slot: Slot(3),
        sequence: Sequence(11),
        token: LeaseToken(13),
    };
    let grouped = EnqueueEntry {
        group: Some("g".into()),
        ..job(2)
    };

    let follow_ups = vec![follow_up(HOME, job(1)), follow_up(FIFO, grouped)];
    let mut command = succeed((0, handle), Some("[42]"), follow_ups);

    if let Command::Succeed { success, .. } = &mut command {
        let key = "reports/42.csv".into();
        let saved = None;
        success.result = Some(ResultRef { key, saved });
    }

    [("succeed", command)]
}

pub(crate) fn partition_with_output() -> Partition {
    let mut node = Node::new();
    node.apply(&Command::RaiseLevel {
        level: legacy::LEVEL_15,
    });
    let queue = node.create(HOME, Vec::new());
    let entries = vec![job(0)];
    node.apply(&Command::Enqueue { queue, entries });
    let handle = node.take(queue, 1, 30)[0].handle;
    node.apply(&succeed((0, handle), Some("[42]"), Vec::new()));
    assert!(node.partition.job_output(queue, "0").is_some());
    node.partition
}

#[test]
fn an_output_counts_for_its_account_and_is_no_message() {
    let (mut plain, lease) = running();
    plain.work(lease, WorkerReport::Succeed(None)).unwrap();

    let (mut queue, slot) = with_output(&"1".repeat(5_000));
    queue.restart();

    let partition = &queue.node.partition;
    let tenant = key(HOME).tenant;
    assert_eq!(partition.payload(slot).unwrap().content_bytes, 5_000);

    let with = partition.held(tenant);
    let without = plain.node.partition.held(tenant);
    let memory = with.memory - without.memory;
    assert!((OUTPUT_SLOT_BYTES..OUTPUT_SLOT_BYTES + 16).contains(&(memory as usize)));
    assert_eq!(with.bytes - without.bytes, memory + 5_000);

    assert_eq!(partition.usage(tenant), plain.node.partition.usage(tenant));
    assert_eq!(queue.node.counters(queue.home), counters(0, 0, 0));
    assert_eq!(queue.claim_ids(), [0; 0]);
}

#[test]
fn an_output_outlasts_retention_and_goes_with_its_job() {
    let (mut queue, slot) = with_output("[42]");

    // Reclaiming the messages of another queue skips the output.
    queue.node.send(queue.dead, 3, 0, None);
    queue.purge(queue.dead);
    queue.node.tick(u64::from(REMEMBERED_SECONDS - 1) * 1_000);
    assert!(queue.node.partition.payload(slot).is_some());

    let freed = Effect::Freed {
        slot,
        content_bytes: 4,
    };
    assert!(queue.node.tick(60_000).effects.contains(&freed));
    assert_eq!((queue.job(0), used_slots(&queue.node.partition)), (None, 0));
    queue.restart();
}

#[test]
fn an_output_goes_with_a_purge_and_with_its_queue() {
    for is_deleted in [false, true] {
        let (mut queue, slot) = with_output("[42]");

        if is_deleted {
            drop(queue.node.apply(&Command::DeleteQueue { queue: queue.home }));
        } else {
            queue.purge(queue.home);
        }

        let held = queue.node.partition.held(key(HOME).tenant);
        assert_eq!(
            (queue.node.partition.payload(slot), held.bytes),
            (None, held.memory)
        );

        queue.restart();
        queue.node.tick(1);
        assert_eq!(used_slots(&queue.node.partition), 0);
        queue.restart();
    }
}

#[test]
fn a_job_whose_output_is_lost_stays_succeeded() {
    let (mut queue, slot) = with_output("[42]");
    let sequence = queue.node.partition.payload(slot).unwrap().sequence;

    for (id, slots) in [(queue.dead, 1), (queue.home, 0), (queue.home, 0)] {
        let handles = vec![Handle {
            queue: id,
            slot,
            sequence,
            token: LeaseToken(0),
        }];
        queue.node.apply(&Command::Discard { queue: id, handles });
        assert_eq!(used_slots(&queue.node.partition), slots);
        queue.restart();
    }

    let job = queue.job(0).unwrap();
    assert_eq!((job.state, job.extras().output), (State::Succeeded, None));
}

#[test]
fn a_follow_up_that_is_refused_changes_nothing() {
    let (mut queue, lease) = running();
    queue.submit(job(7));
    queue
        .node
        .create(FIFO, vec![AttributeChange::MaximumMessageSize(1_024)]);

    let other = |id| entry(id, |spec| spec.digest = [9; 8]);
    let long = EnqueueEntry {
        group: Some("g".into()),
        size_bytes: 1_025,
        ..job(2)
    };

    for (bad, reason) in [
        (follow_up(3, job(2)), FollowUpError::NoSuchQueue),
        (follow_up(HOME, other(7)), FollowUpError::Conflict),
        (follow_up(HOME, other(0)), FollowUpError::Conflict),
        (follow_up(OTHER, other(1)), FollowUpError::Conflict),
        (follow_up(FIFO, long), FollowUpError::TooLong),
        (follow_up(FIFO, job(2)), FollowUpError::Malformed),
    ] {
        let success = succeed(lease, Some("[42]"), vec![follow_up(OTHER, job(1)), bad]);
        let position = 1;
        assert_eq!(
            queue.tell(&success),
            Err(QueueError::FollowUp { position, reason })
        );
        assert_eq!(queue.job(0).unwrap().state, State::Running);
        assert_eq!(used_slots(&queue.node.partition), 2);
    }
}

#[test]
fn a_follow_up_keeps_its_delay_and_its_place_in_a_group() {
    let (mut queue, lease) = running();
    let fifo = queue.node.create(FIFO, Vec::new());

    let delayed = EnqueueEntry {
        delay_seconds: Some(60),
        ..job(1)
    };
    let grouped = |id| EnqueueEntry {
        group: Some("g".into()),
        ..job(id)
    };
    let follow_ups = vec![
        follow_up(HOME, delayed),
        follow_up(FIFO, grouped(3)),
        follow_up(FIFO, grouped(2)),
    ];

    assert_eq!(queue.tell(&succeed(lease, None, follow_ups)), Ok(None));
    assert_eq!(queue.node.counters(queue.home), counters(0, 1, 0));

    queue.home = fifo;
    assert_eq!(queue.claim(1)[0].0, 3);
    assert_eq!(queue.claim_ids(), [0; 0]);
}

#[test]
fn the_message_of_a_job_frees_capacity_for_one_follow_up() {
    let (mut queue, lease) = running();
    let tenant = key(HOME).tenant;
    let name = "acme".into();
    let quotas = Quotas {
        messages_max: Some(1),
        ..Quotas::default()
    };
    for change in [
        OperatorChange::CreateTenant { tenant, name },
        OperatorChange::SetQuotas { tenant, quotas },
    ] {
        queue
            .node
            .apply(&Command::Operate(Box::new(change)))
            .outcome
            .unwrap();
    }

    let two = succeed(
        lease,
        None,
        vec![follow_up(HOME, job(1)), follow_up(HOME, job(2))],
    );
    assert!(queue.node.partition.addition(&two).is_some());
    assert_eq!(queue.tell(&two), Err(QueueError::QuotaExceeded(Quota::Messages)));

    let one = succeed(lease, Some("[42]"), vec![follow_up(HOME, job(1))]);
    assert_eq!(queue.node.partition.addition(&one), None);
    assert_eq!(queue.tell(&one), Ok(None));
    assert_eq!(queue.claim_ids(), [1]);
}

#[test]
fn a_follow_up_takes_over_the_unique_key_of_its_parent_and_counts_as_new() {
    let keyed = |id, content: &[u8]| {
        let mut entry = job(id);
        entry.job.as_mut().unwrap().extras.unique_key = Some(UniqueKey("sync".into()));
        entry.content = content.into();
        entry
    };

    let mut queue = JobQueue::new(false, false);
    queue.submit(keyed(0, b""));

    let success = succeed(
        queue.claim(1)[0],
        None,
        vec![follow_up(HOME, keyed(1, &[0; 5_000]))],
    );
    let (_, added) = queue.node.partition.addition(&success).unwrap();
    assert_eq!(added.bytes, 5_000);

    assert_eq!(queue.tell(&success), Ok(None));
    assert_eq!(queue.claim_ids(), [1]);
}

#[test]
fn a_success_after_a_forced_cancel_adds_nothing() {
    let (mut queue, lease) = running();
    queue.call(0, JobChange::Cancel { is_forced: true }).unwrap();
    let success = succeed(lease, Some("[42]"), vec![follow_up(HOME, job(1))]);
    assert_eq!(queue.tell(&success), Ok(Some(EventRefusal::LeaseLost)));
    assert_eq!(used_slots(&queue.node.partition), 0);
}

#[test]
fn a_plain_message_has_follow_ups_once_and_keeps_no_output() {
    let mut queue = JobQueue::new(false, false);
    queue.node.send(queue.home, 1, 0, None);
    let handle = queue.node.take(queue.home, 1, 30)[0].handle;
    let success = |id| succeed((0, handle), Some("[42]"), vec![follow_up(HOME, job(id))]);
    assert_eq!(queue.tell(&success(1)), Ok(None));
    assert_eq!(queue.tell(&success(2)), Err(QueueError::NoSuchJob));
    assert_eq!(
        (queue.claim_ids(), used_slots(&queue.node.partition)),
        (vec![1], 1)
    );
}
