//! The rule for running a workflow again from a step whose failure is recorded.
//!
//! A rewind drops that step and the later steps and timeouts. It cannot take back a child, a received message or a step
//! that has an undo, so none of those may follow the step.

use std::collections::BTreeMap;

use job_core::{Job, PartState, PartType, State};
use types::WallTime;

use super::workflow::Part;

/// The earliest point to which a job can be rewound.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RewindLimit {
    is_rewindable: bool,
    /// The highest sequence number of a received message or of a step that has an undo.
    sequence: u32,
    /// Time at which the newest child was added.
    newest_child: Option<WallTime>,
}

impl RewindLimit {
    /// Creates the limit of a job from all of its parts.
    pub fn new(job: &Job, parts: &[Part]) -> Self {
        let of_type = |kind: PartType| parts.iter().filter(move |part| part.key.kind == kind);
        let steps: BTreeMap<_, _> = of_type(PartType::Step)
            .map(|step| (&step.key.name, step.sequence))
            .collect();

        // A marked step without a record has begun after all recorded steps.
        let marked = job
            .marks()
            .iter()
            .map(|name| steps.get(name).copied().flatten().unwrap_or(u32::MAX));
        let messages = of_type(PartType::Message).filter_map(|message| message.sequence);

        Self {
            is_rewindable: job.state == State::Quarantined && !job.has_run_undo() && !job.is_cancelling(),
            sequence: marked.chain(messages).max().unwrap_or(0),
            newest_child: of_type(PartType::Child).map(|child| child.started).max(),
        }
    }

    /// Returns whether `step` is a failed step to which the job can be rewound.
    pub fn allows(&self, step: &Part) -> bool {
        self.is_rewindable
            && step.state == PartState::Failed
            && step.sequence >= Some(self.sequence)
            && self.newest_child < step.ended
    }
}
