//! Running a workflow again from a failed step, with and without the position that an operator has confirmed.

use std::collections::BTreeSet;

use job_core::{PartSearch, State, Word};
use queue_core::{
    Command, Handle, JobCall, JobChange, JobPosition, NewPart, Outcome, PartValue, QueueError, WorkflowCall,
    WorkflowStep,
};
use queue_model::rng::Rng;
use types::QueueId;

use crate::job_queue::{JobQueue, entry, permanent};

const SEEDS: u64 = 100;
/// Number of times that the job of one seed runs.
const RUNS: usize = 5;

fn step_name(step: usize) -> String {
    format!("step-{step}")
}

fn rewind(queue: QueueId, step: usize, replays: bool, position: Option<JobPosition>) -> Command {
    let call = Box::new(JobCall {
        id: "0".parse().unwrap(),
        step: JobChange::Rewind {
            step: step_name(step).parse().unwrap(),
            replays,
        },
    });
    let mut command = Command::Job { queue, call };
    command.require_position(|| position);
    command
}

/// Returns the entries for the golden files.
pub(crate) fn examples() -> [(&'static str, Command); 2] {
    let position = JobPosition {
        state: State::Quarantined,
        epoch: 1,
        attempt: 2,
        continuations: 3,
        wait: None,
    };

    [
        ("job-rewind", rewind(QueueId(7), 1, true, None)),
        ("job-rewind-if-at", rewind(QueueId(7), 1, false, Some(position))),
    ]
}

/// Records parts for a handler that has acted on all earlier ones, so that a plain replay keeps their failures.
fn add_parts(queue: &mut JobQueue, handle: Handle, parts: Vec<NewPart>) {
    let mut call = WorkflowCall::new("0".parse().unwrap(), WorkflowStep::Add(handle, parts));
    call.seen = u32::MAX;

    let command = Command::Workflow {
        queue: queue.home,
        call: Box::new(call),
    };
    queue.node.apply(&command).outcome.unwrap();
}

/// Runs the job, which records some more steps and then fails. `failures` has, for each step, whether the step failed.
fn run_until_quarantined(queue: &mut JobQueue, rng: &mut Rng, failures: &mut Vec<bool>) {
    let (id, handle) = queue.claim(1)[0];

    for _ in 0..=rng.below(3) {
        let has_failed = rng.percent(50);
        let part = NewPart::Step {
            name: step_name(failures.len()).parse().unwrap(),
            value: PartValue(b"null"[..].into()),
            millis: 1,
            failed: has_failed.then(|| Word::known("declined")),
            is_gather: false,
        };
        add_parts(queue, handle, vec![part]);
        failures.push(has_failed);
    }
    add_parts(queue, handle, Vec::new());

    assert_eq!(
        queue.work((id, handle), permanent("broken")),
        Ok(State::Quarantined)
    );
}

/// Checks the invariants, and that a restored snapshot has the same state, with exactly the first `steps` steps.
fn check(queue: &mut JobQueue, steps: usize, seed: u64) {
    let hash = queue.node.partition.state_hash();
    queue.restart();

    let partition = &queue.node.partition;
    partition.check_invariants();
    assert_eq!(partition.state_hash(), hash, "seed {seed}");

    let parts = partition.job_parts(queue.home, "0", &PartSearch::default(), usize::MAX);
    let names: BTreeSet<_> = parts
        .unwrap()
        .iter()
        .map(|part| part.key.name.to_string())
        .collect();
    assert_eq!(
        names,
        (0..steps).map(step_name).collect::<BTreeSet<_>>(),
        "seed {seed}"
    );
}

fn play(seed: u64) {
    let mut rng = Rng::new(seed);
    let mut queue = JobQueue::new(false, rng.percent(50));
    let mut failures = Vec::new();
    let mut earlier_position = None;
    queue.submit(entry(0, |_| {}));

    for _ in 0..RUNS {
        run_until_quarantined(&mut queue, &mut rng, &mut failures);
        let position = JobPosition::from_job(&queue.job(0).unwrap());
        // The highest number names no step.
        let step = rng.index(failures.len() + 1);
        let replays = rng.percent(50);

        if let Some(outdated) = earlier_position.replace(position.clone()) {
            let command = rewind(queue.home, step, replays, Some(outdated));
            let outcome = queue.node.apply(&command).outcome;
            assert_eq!(outcome, Err(QueueError::JobConflict), "seed {seed}");
            check(&mut queue, failures.len(), seed);
        }

        let command = rewind(queue.home, step, replays, rng.percent(50).then_some(position));
        let Ok(Outcome::Job(answer)) = queue.node.apply(&command).outcome else {
            panic!("seed {seed}: the job was not found at its position");
        };
        let is_allowed = failures.get(step) == Some(&true);
        assert_eq!(answer.refused.is_none(), is_allowed, "seed {seed}");
        if is_allowed {
            failures.truncate(step);
        }
        check(&mut queue, failures.len(), seed);

        let is_quarantined = queue.job(0).unwrap().state == State::Quarantined;
        assert_eq!(is_quarantined, !(is_allowed && replays), "seed {seed}");
        if is_quarantined {
            queue.call(0, JobChange::Replay).unwrap();
        }
    }
}

#[test]
fn a_rewind_drops_a_failed_step_and_the_later_steps_unless_the_job_has_moved_on() {
    (0..SEEDS).for_each(play);
}
