//! What the calls about the parts of a job share: asking the owner, and the words for its refusals.

use job_core::limits::{CHILDREN_MAX, DEPTH_MAX, OTHER_PARTS_MAX, SIGNALS_MAX};
use job_core::{State, WORKFLOWS_LEVEL};
use queue_core::{FollowUpError, Part, WorkflowCall, WorkflowError, WorkflowStep};
use types::QueueKey;

use super::succeed_job::{refusal_of_follow_up, refusal_of_length};
use super::{ApiError, Context, JobRefusal, Place, invalid, word};

/// Tells the owner what is to happen to the parts of a job. Returns the state of the job, and the parts that the step names.
pub(super) async fn tell(
    context: &Context<'_>,
    place: Place<'_>,
    key: &QueueKey,
    step: WorkflowStep,
) -> Result<(State, Vec<Part>), ApiError> {
    context.broker.require_level(WORKFLOWS_LEVEL)?;
    let id = word("id", place.id)?;
    let told = context
        .broker
        .tell_workflow(key.clone(), WorkflowCall { id, step });
    let answer = told.await.map_err(|error| refusal_of_length("parts", error))?;
    match answer.parts {
        Ok(parts) => Ok((answer.state, parts)),
        Err(error) => Err(refusal(error, answer.state)),
    }
}

fn refusal(error: WorkflowError, state: State) -> ApiError {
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
        WorkflowError::Ended => of_job(JobRefusal::Ended),
        WorkflowError::TooLate => of_job(JobRefusal::TooLate),
        WorkflowError::OtherValue => of_job(JobRefusal::OtherSignal),
        WorkflowError::TooManyChildren => too_many(CHILDREN_MAX, "children"),
        WorkflowError::TooManyParts => too_many(OTHER_PARTS_MAX, "steps, signals and timers"),
        WorkflowError::TooManySignals => too_many(SIGNALS_MAX, "signals"),
        WorkflowError::TooDeep => too_many(DEPTH_MAX.into(), "ancestors"),
        WorkflowError::OtherChild(position) => {
            of_job(JobRefusal::OtherChild).within(&format!("parts[{position}]"))
        }
        WorkflowError::Part(position, reason) => {
            let error = match reason {
                FollowUpError::Conflict => ApiError::Job(JobRefusal::IdTaken, None),
                FollowUpError::NoSuchQueue | FollowUpError::TooLong | FollowUpError::Malformed => {
                    refusal_of_follow_up(reason)
                }
            };
            error.within(&format!("parts[{position}]"))
        }
    }
}
