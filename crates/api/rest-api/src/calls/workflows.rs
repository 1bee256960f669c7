//! Code shared by the workflow calls (steps, children, signals, messages and timers): sends the call to the owner of
//! the partition, and converts rejections into API errors.

use job_core::State;
use job_core::limits::{CHILDREN_MAX, DEPTH_MAX, OTHER_PARTS_MAX, SIGNALS_MAX, VALUE_BYTES_MAX};
use queue_core::{FollowUpError, NewPart, Part, WorkflowCall, WorkflowError};
use types::{QueueKey, QueueName};

use super::succeed_job::{broker_or_size_error, follow_up_error, with_queue_name};
use super::{ApiError, Context, JobRefusal, invalid};

/// The result of a workflow call that the owner has accepted.
pub(super) struct CallOutcome {
    pub(super) state: State,
    /// The workflow parts (steps, children, signals or timers) that the call refers to.
    pub(super) parts: Vec<Part>,
    /// Indexes of the conditions that are already met, if the call waits for any of several, or else of the reported
    /// marks that the job has.
    pub(super) over: Vec<u32>,
    /// `Some(true)` if cancellation was requested, so the worker should stop.
    pub(super) cancel: Option<bool>,
    /// `Some(true)` if the job was cancelled, and its handler should run the undos.
    pub(super) cancelling: Option<bool>,
}

/// Sends a workflow call to the owner of the partition, and returns the outcome.
pub(super) async fn send_call(
    context: &Context<'_>,
    key: &QueueKey,
    call: WorkflowCall,
) -> Result<CallOutcome, ApiError> {
    let queues: Vec<_> = call.new_parts().iter().map(queue_of).collect();
    let outcome = context.broker.update_workflow(key.clone(), call);
    let answer = outcome
        .await
        .map_err(|error| broker_or_size_error("parts", error))?;

    match answer.parts {
        Ok(parts) => Ok(CallOutcome {
            state: answer.state,
            parts,
            over: answer.over,
            cancel: answer.is_cancel_requested.then_some(true),
            cancelling: answer.is_cancelling.then_some(true),
        }),
        Err(error) => Err(refusal(error, answer.state, &queues)),
    }
}

fn queue_of(part: &NewPart) -> Option<QueueName> {
    match part {
        NewPart::Child(_, child) => Some(child.queue.clone()),
        NewPart::Step { .. } => None,
    }
}

/// Converts a workflow error into an API error. `queues` holds the queue of each child in the call, at the child's
/// position.
fn refusal(error: WorkflowError, state: State, queues: &[Option<QueueName>]) -> ApiError {
    let of_job = |refusal| ApiError::Job(refusal, Some(state));
    let too_many = |most, what| of_job(JobRefusal::TooManyParts { most, what });

    match error {
        WorkflowError::LeaseLost => of_job(JobRefusal::LeaseLost),
        WorkflowError::NotAJob => {
            invalid("This message is no job, so it cannot have parts. Submit it with an id.")
        }
        WorkflowError::FifoParent => invalid(
            "A job of a FIFO queue cannot have steps, children, signals or waits: it would block its message group. Use a standard queue.",
        ),
        WorkflowError::Ended if state.has_ended() => of_job(JobRefusal::Ended),
        WorkflowError::Ended => of_job(JobRefusal::Cancelling),
        WorkflowError::TooLate => of_job(JobRefusal::TooLate),
        WorkflowError::OtherValue => of_job(JobRefusal::OtherSignal),
        WorkflowError::OtherMessage => of_job(JobRefusal::OtherMessage),
        WorkflowError::InboxFull => of_job(JobRefusal::InboxFull),
        WorkflowError::TooManyChildren => too_many(CHILDREN_MAX, "children"),
        WorkflowError::TooManyParts => too_many(OTHER_PARTS_MAX, "steps, signals and timers"),
        WorkflowError::TooManySignals => too_many(SIGNALS_MAX, "signals"),
        WorkflowError::TooManyBytes => ApiError::TooLarge(format!(
            "The steps and signals of a job can have {} MiB in all. Store large values elsewhere and record their names, or move steps \
             into children.",
            VALUE_BYTES_MAX >> 20
        )),
        WorkflowError::TooDeep => too_many(DEPTH_MAX.into(), "ancestors"),
        WorkflowError::OtherChild(position) => {
            of_job(JobRefusal::OtherChild).within(&format!("parts[{position}]"))
        }
        WorkflowError::NoGather(position) => invalid(
            "The outcome of a gather needs its first child, whose name is that of the gather and \".0\".",
        )
        .within(&format!("parts[{position}]")),
        WorkflowError::Part(position, reason) => {
            let error = match reason {
                FollowUpError::Conflict => ApiError::Job(JobRefusal::IdTaken, None),
                FollowUpError::NoSuchQueue
                | FollowUpError::TooLong
                | FollowUpError::Malformed
                | FollowUpError::OtherHolder => {
                    let queue = queues.get(position as usize).and_then(Option::as_ref);
                    with_queue_name(follow_up_error(reason), queue.map_or("", QueueName::as_str))
                }
            };
            error.within(&format!("parts[{position}]"))
        }
    }
}
