//! Runs, cancels or discards the jobs of one queue that match a filter.
//!
//! A call handles one page. Its cursor is a row of the job table, so that all pages together read the table once.

use broker::BrokerError;
use futures_util::future::join_all;
use job_core::{Action, Filter, Job, JobsSnapshot, Search, SkipReason, State};
use queue_core::{JobAnswer, JobCall, JobChange, QueueError};
use rest_model::queue_control::{JobsActionInput, JobsActionOutcome};
use rest_model::routes;
use types::{QueueKey, WallTime};

use super::{
    Access, ApiError, Call, CallParams, Context, Reply, Shape, filter, invalid, parse_state, queue, refused,
};

/// Maximum number of jobs that one call acts on.
const JOBS_MAX: usize = 1_000;
/// Number of changes that are in flight at once, so that the account's other calls are not crowded out.
const CHANGES_IN_FLIGHT: usize = 100;

pub(crate) struct CancelJobs;

impl Call for CancelJobs {
    const METHOD: &'static str = routes::CancelJobs::METHOD_NAME;
    const PATH: &'static str = routes::CancelJobs::TEMPLATE;
    const SUMMARY: &'static str = "Cancels up to 1,000 queued, waiting and running jobs that match. While the response has `next`, repeat the \
         call with it as `after`. Jobs that are submitted after the first call stay.";
    const ACCESS: Access = Access::Owner;
    const SHAPE: Option<Shape> = Shape::new::<JobsActionInput, JobsActionOutcome>(&[200]);
    type Body<'a> = JobsActionInput;

    async fn run<'a>(
        context: &'a Context<'a>,
        path: CallParams<'a>,
        body: JobsActionInput,
    ) -> Result<Reply, ApiError> {
        Box::pin(act(context, path, Action::Cancel, body)).await
    }
}

pub(crate) struct DiscardJobs;

impl Call for DiscardJobs {
    const METHOD: &'static str = routes::DiscardJobs::METHOD_NAME;
    const PATH: &'static str = routes::DiscardJobs::TEMPLATE;
    const SUMMARY: &'static str = "Discards quarantined jobs that match, in pages like a cancel.";
    const ACCESS: Access = Access::Owner;
    const SHAPE: Option<Shape> = Shape::new::<JobsActionInput, JobsActionOutcome>(&[200]);
    type Body<'a> = JobsActionInput;

    async fn run<'a>(
        context: &'a Context<'a>,
        path: CallParams<'a>,
        body: JobsActionInput,
    ) -> Result<Reply, ApiError> {
        Box::pin(act(context, path, Action::Discard, body)).await
    }
}

pub(crate) struct RunJobs;

impl Call for RunJobs {
    const METHOD: &'static str = routes::RunJobs::METHOD_NAME;
    const PATH: &'static str = routes::RunJobs::TEMPLATE;
    const SUMMARY: &'static str =
        "Makes delayed jobs and retries that match due now, in pages like a cancel. Workflows go on waiting.";
    const ACCESS: Access = Access::Owner;
    const SHAPE: Option<Shape> = Shape::new::<JobsActionInput, JobsActionOutcome>(&[200]);
    type Body<'a> = JobsActionInput;

    async fn run<'a>(
        context: &'a Context<'a>,
        path: CallParams<'a>,
        body: JobsActionInput,
    ) -> Result<Reply, ApiError> {
        Box::pin(act(context, path, Action::Run, body)).await
    }
}

/// The position at which an action goes on.
#[derive(Clone, Copy)]
struct Cursor {
    row: usize,
    /// The creation time of the newest job that matched in the first call.
    until: WallTime,
    /// The version of the assignment of accounts to partitions. An account that moves gets other row numbers.
    epoch: u64,
}

impl Cursor {
    fn parse(text: &str) -> Result<Self, ApiError> {
        let numbers: Result<Vec<u64>, _> = text.split('-').map(str::parse).collect();
        let Ok(&[row, until, epoch]) = numbers.as_deref() else {
            return Err(invalid("after must be the next of the call before."));
        };

        Ok(Self {
            row: usize::try_from(row).unwrap_or(usize::MAX),
            until: WallTime::from_millis(until),
            epoch,
        })
    }
}

impl std::fmt::Display for Cursor {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}-{}-{}", self.row, self.until.as_millis(), self.epoch)
    }
}

async fn act(
    context: &Context<'_>,
    path: CallParams<'_>,
    action: Action,
    body: JobsActionInput,
) -> Result<Reply, ApiError> {
    let key = queue(context, path)?;
    let search = search_of(action, &body)?;
    let after = body.after.as_deref().map(Cursor::parse).transpose()?;
    let is_dry = body.dry_run == Some(true);

    let home = context.broker.job_summary(key.clone()).await?.home;
    let epoch = context.broker.placement().epoch;
    let from = after
        .filter(|after| after.epoch == epoch)
        .map_or(0, |after| after.row);

    let select = |snapshot: &JobsSnapshot| {
        let mut matches = snapshot.unfinished(home, &search, from).filter(|(_, job)| {
            applies(action, &search, job) && after.is_none_or(|after| job.created() <= after.until)
        });
        if is_dry {
            return (matches.count() as u64, Vec::new(), None);
        }

        let change = |(_, job): (usize, Job)| match action.skip_reason(&job) {
            Some(reason) => Err(reason),
            None => Ok(call_for(action, &search, job)),
        };
        let calls: Vec<_> = matches.by_ref().take(JOBS_MAX).map(change).collect();
        // The bound comes from the jobs, because this node's clock may differ from the leader's.
        let next = matches.next().map(|(row, job)| {
            let newest = || {
                matches
                    .map(|(_, job)| job.created())
                    .fold(job.created(), WallTime::max)
            };
            let until = after.map_or_else(newest, |after| after.until);
            Cursor { row, until, epoch }
        });
        (0, calls, next)
    };
    let snapshots = &path.resources.snapshots;
    let (counted, calls, next) = snapshots.read_current(context.broker, key.tenant, select).await?;

    let outcome = apply_all(context, &key, action, calls).await?;
    Ok(context.reply(&JobsActionOutcome {
        done: counted + outcome.done,
        next: next.map(|next| next.to_string()),
        ..outcome
    }))
}

/// Validates the filter. An empty text is rejected, so that an unset variable cannot widen the selection.
fn search_of(action: Action, body: &JobsActionInput) -> Result<Search, ApiError> {
    if body.prefix.as_deref() == Some("") {
        return Err(invalid("prefix must not be empty."));
    }

    let search = Search {
        state: body.state.as_deref().map(parse_state).transpose()?,
        filter: filter(
            body.code.as_deref(),
            body.kind.as_deref(),
            body.group.as_deref(),
            body.payload_version,
        )?,
        prefix: body.prefix.clone().unwrap_or_default(),
        after: String::new(),
    };

    let has_filter = search.state.is_some() || search.filter != Filter::default() || body.prefix.is_some();
    if !has_filter && body.all != Some(true) {
        return Err(invalid(
            r#"The call needs a filter, or "all": true. Example: "group": "customer-7""#,
        ));
    }

    let undoes = |state| action == Action::Cancel && state == State::Quarantined;
    if let Some(state) = search
        .state
        .filter(|state| !action.applies_to(*state) && !undoes(*state))
    {
        let reason = "this action does not apply to jobs in that state";
        return Err(ApiError::invalid_value(state.name(), "state", reason));
    }
    Ok(search)
}

/// Returns whether the action would change the job.
fn applies(action: Action, search: &Search, job: &Job) -> bool {
    let is_cancelled = job.is_cancelling() || job.is_cancel_requested;
    match action {
        // A cancel takes jobs out of quarantine only on request, and only to run undos that a discard would skip.
        Action::Cancel if search.state == Some(State::Quarantined) => job.has_due_undos() && !is_cancelled,
        Action::Cancel => action.applies_to(job.state) && !is_cancelled,
        Action::Run | Action::Replay | Action::Discard => action.applies_to(job.state),
    }
}

/// Returns the call that applies the action. A cancel is unconditional if no event can take the job out of the filter,
/// so that it also reaches a job that a worker has received since.
fn call_for(action: Action, search: &Search, job: Job) -> JobCall {
    let step = if action == Action::Cancel && search.state.is_none() && search.filter.code.is_none() {
        action.into()
    } else {
        let stamp = job.stamp();
        JobChange::IfUnchanged { stamp, action }
    };
    JobCall {
        id: job.spec.id,
        step,
    }
}

/// Applies the calls, and counts their outcomes together with the jobs that have a reason instead of a call.
async fn apply_all(
    context: &Context<'_>,
    key: &QueueKey,
    action: Action,
    planned: Vec<Result<JobCall, SkipReason>>,
) -> Result<JobsActionOutcome, ApiError> {
    let mut outcome = JobsActionOutcome::default();
    let mut calls = Vec::new();
    for plan in planned {
        match plan {
            Ok(call) => calls.push(call),
            Err(reason) => outcome.skip(reason.name(), 1),
        }
    }

    for chunk in calls.chunks(CHANGES_IN_FLIGHT) {
        let sent = chunk
            .iter()
            .map(|call| context.broker.update_job(key.clone(), call.clone()));
        for answer in join_all(sent).await {
            match answer {
                Ok(JobAnswer {
                    refused: Some(refusal),
                    ..
                }) => outcome.skip(SkipReason::from(refusal).name(), 1),
                Ok(answer) => {
                    outcome.done += 1;
                    outcome.requested +=
                        u64::from(answer.job.is_some_and(|job| action.is_only_requested(&job)));
                }
                Err(BrokerError::Queue(QueueError::JobConflict)) => {
                    outcome.skip(SkipReason::Changed.name(), 1)
                }
                Err(BrokerError::Queue(QueueError::NoSuchJob)) => outcome.skip(SkipReason::Gone.name(), 1),
                Err(error) => return Err(refused(error)),
            }
        }
    }
    Ok(outcome)
}
