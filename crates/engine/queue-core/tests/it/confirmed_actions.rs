//! Actions that an operator has confirmed: their ids, the positions of jobs, and merged quotas.

use job_core::{State, Word};
use queue_core::{
    ACTION_IDS_MAX, ActionAttempt, ActionRepeat, ActionStep, Command, JobCall, JobChange, JobPosition,
    OperatorChange, PartValue, Partition, QueueError, Quotas, SAFE_DEFAULTS_LEVEL, WorkflowCall,
    WorkflowStep,
};
use types::{QueueId, TenantId};

use crate::job_queue::{JobQueue, entry, permanent};

fn record(operator: &str, id: u128, nonce: u8, step: ActionStep) -> Command {
    let attempt = ActionAttempt {
        id: id.to_le_bytes(),
        request: [2; 8],
        nonce: [nonce; 8],
    };
    Command::Operate(Box::new(OperatorChange::RecordAction {
        operator: operator.into(),
        attempt,
        step,
    }))
}

fn change_quotas(after: Quotas) -> OperatorChange {
    OperatorChange::ChangeQuotas {
        tenant: TenantId::DEV,
        before: Box::default(),
        after: Box::new(after),
    }
}

fn discard(queue: QueueId, position: &JobPosition) -> Command {
    let call = Box::new(JobCall {
        id: "0".parse().unwrap(),
        step: JobChange::Discard {
            code: Word::known("discarded"),
        },
    });
    let mut command = Command::Job { queue, call };
    command.require_position(|| Some(position.clone()));
    command
}

fn signal(queue: QueueId, position: &JobPosition) -> Command {
    let step = WorkflowStep::Signal {
        name: "approval".parse().unwrap(),
        value: PartValue(b"null"[..].into()),
        digest: [1; 8],
    };
    let call = Box::new(WorkflowCall::new("0".parse().unwrap(), step));
    let mut command = Command::Workflow { queue, call };
    command.require_position(|| Some(position.clone()));
    command
}

/// Returns the entries for the golden files.
pub(crate) fn examples() -> [(&'static str, Command); 4] {
    let position = JobPosition {
        state: State::Waiting,
        epoch: 1,
        attempt: 2,
        continuations: 3,
        wait: Some(("time".into(), "nap".into())),
    };
    let quotas = change_quotas(Quotas {
        queues_max: Some(5),
        ..Quotas::default()
    });

    [
        ("operate-record-action", record("ana", 1, 3, ActionStep::Begin)),
        ("operate-change-quotas", Command::Operate(Box::new(quotas))),
        ("job-if-at", discard(QueueId(7), &position)),
        ("workflow-signal-at", signal(QueueId(7), &position)),
    ]
}

/// Returns a state with the ids of a finished and of an unfinished action, for the golden snapshot.
pub(crate) fn partition() -> Partition {
    let mut queue = JobQueue::at_level(SAFE_DEFAULTS_LEVEL, false, false);
    for command in [
        record("ana", 1, 3, ActionStep::Begin),
        record("ana", 1, 3, ActionStep::Finish),
        record("bob", 2, 4, ActionStep::Begin),
    ] {
        queue.node.apply(&command).outcome.unwrap();
    }
    queue.node.partition
}

fn begin(queue: &mut JobQueue, operator: &str, id: u128, nonce: u8) -> Option<ActionRepeat> {
    let outcome = queue
        .node
        .apply(&record(operator, id, nonce, ActionStep::Begin))
        .outcome;
    outcome
        .err()
        .map(|error| ActionRepeat::from_error(&error).unwrap())
}

#[test]
fn an_id_is_known_after_a_restart_until_its_own_attempt_frees_it() {
    let mut queue = JobQueue::new(false, false);
    assert_eq!(begin(&mut queue, "ana", 1, 1), None);
    queue.restart();
    assert_eq!(begin(&mut queue, "ana", 1, 2), Some(ActionRepeat::Unfinished));

    queue
        .node
        .apply(&record("ana", 1, 2, ActionStep::Free))
        .outcome
        .unwrap();
    assert_eq!(begin(&mut queue, "ana", 1, 3), Some(ActionRepeat::Unfinished));

    queue
        .node
        .apply(&record("ana", 1, 1, ActionStep::Free))
        .outcome
        .unwrap();
    assert_eq!(begin(&mut queue, "ana", 1, 4), None);

    queue
        .node
        .apply(&record("ana", 1, 4, ActionStep::Finish))
        .outcome
        .unwrap();
    assert_eq!(begin(&mut queue, "ana", 1, 5), Some(ActionRepeat::Done));
}

#[test]
fn an_operator_pushes_out_only_its_own_ids() {
    let mut queue = JobQueue::new(false, false);
    begin(&mut queue, "ana", 0, 1);
    for id in 0..=ACTION_IDS_MAX {
        begin(&mut queue, "bob", id as u128, 1);
    }

    assert_eq!(begin(&mut queue, "ana", 0, 2), Some(ActionRepeat::Unfinished));
    assert_eq!(begin(&mut queue, "bob", 0, 2), None);
}

#[test]
fn an_id_needs_its_level() {
    let mut queue = JobQueue::at_level(SAFE_DEFAULTS_LEVEL - 1, false, false);
    let outcome = queue.node.apply(&record("ana", 1, 1, ActionStep::Begin)).outcome;
    assert_eq!(outcome, Err(QueueError::LevelTooLow));
}

#[test]
fn a_job_that_has_moved_on_takes_no_confirmed_change() {
    let mut queue = JobQueue::new(false, true);
    queue.run(entry(0, |_| {}), permanent("broken"));
    let seen = JobPosition::from_job(&queue.job(0).unwrap());

    // The job is quarantined again, so only its epoch differs.
    queue.call(0, JobChange::Replay).unwrap();
    let claimed = queue.claim(1)[0];
    queue.work(claimed, permanent("broken")).unwrap();

    for command in [discard(queue.home, &seen), signal(queue.home, &seen)] {
        assert_eq!(queue.node.apply(&command).outcome, Err(QueueError::JobConflict));
    }

    let present = JobPosition::from_job(&queue.job(0).unwrap());
    queue.node.apply(&discard(queue.home, &present)).outcome.unwrap();
    assert_eq!(queue.job(0).unwrap().state, State::Discarded);
}

#[test]
fn two_changes_of_the_same_quotas_keep_each_other() {
    let mut queue = JobQueue::new(false, false);
    queue.operate(OperatorChange::CreateTenant {
        tenant: TenantId::DEV,
        name: "acme".into(),
    });

    queue.operate(change_quotas(Quotas {
        queues_max: Some(5),
        ..Quotas::default()
    }));
    queue.operate(change_quotas(Quotas {
        messages_max: Some(9),
        ..Quotas::default()
    }));

    let quotas = queue.node.partition.operations().tenants[&TenantId::DEV].quotas;
    assert_eq!(quotas.queues_max, Some(5));
    assert_eq!(quotas.messages_max, Some(9));
}
