//! Finds the jobs that a bulk action applies to. Both the count before an action and the action itself use this module.

use std::time::Duration;

use admin_model::jobs::BulkJobAction;
use broker::Broker;
use job_core::{Action, Family, JobId, Pick};
use turns::aside;
use types::{QueueKey, WallTime};

use crate::jobs::criteria::Criteria;
use crate::jobs::lists::Jobs;
use crate::protocol::answer::AdminAnswer;
use crate::protocol::caller::Caller;
use crate::protocol::refusals::invalid;
use crate::protocol::rule::Rule;
use crate::state::audit_log::AuditLog;

/// Maximum number of inputs searched when counting matches or starting a bulk action.
const SEARCHED_MAX: usize = 10_000;
/// Time limit for searching the inputs.
const SEARCH_TIME: Duration = Duration::from_secs(5);

/// A job that matches the criteria of a bulk action.
pub(crate) struct Match<'a> {
    pub(crate) pick: Pick,
    pub(crate) queue: &'a QueueKey,
    pub(crate) id: JobId,
    pub(crate) changed: WallTime,
    /// The id that links the job to its children, if the job is a workflow.
    pub(crate) family: Option<Family>,
}

impl Jobs {
    /// Calls `found` for each job that meets the criteria and whose state allows the action.
    pub(crate) async fn each_match(
        &self,
        audit: &AuditLog,
        broker: &Broker,
        caller: &Caller,
        criteria: &Criteria,
        action: Option<Action>,
        found: &mut (dyn FnMut(Match<'_>) + Send),
    ) -> Result<(), AdminAnswer> {
        let Some(search) = &criteria.input else {
            aside(|| self.candidates(criteria, action).for_each(found));
            return Ok(());
        };

        let candidates = aside(|| {
            self.candidates(criteria, action)
                .take(SEARCHED_MAX + 1)
                .collect::<Vec<_>>()
        });
        if candidates.len() > SEARCHED_MAX {
            return Err(too_many());
        }

        let names: Vec<_> = candidates
            .iter()
            .map(|job| (job.queue.clone(), job.id.clone()))
            .collect();
        let results = search
            .run(audit, broker, caller, &names, usize::MAX, SEARCH_TIME)
            .await?;
        if results.len() < candidates.len() {
            return Err(too_many());
        }

        candidates
            .into_iter()
            .zip(results)
            .filter(|(_, matches)| *matches)
            .for_each(|(job, _)| found(job));
        Ok(())
    }

    fn candidates(&self, criteria: &Criteria, action: Option<Action>) -> impl Iterator<Item = Match<'_>> {
        let homes = self.homes(&criteria.scope);
        let wait = criteria.wait;
        // A cancel takes jobs out of quarantine only on request, and only to run undos that a discard would skip.
        let undoes =
            action == Some(Action::Cancel) && criteria.selection.state == Some(job_core::State::Quarantined);
        let is_undone = move |job: &job_core::Job| undoes && job.has_due_undos() && !job.is_cancelling();
        self.snapshot
            .picks(&criteria.selection, move |home| homes.contains(&home))
            .filter(move |(_, row)| {
                action.is_none_or(|action| action.applies_to(row.job.state)) || is_undone(&row.job)
            })
            .filter(move |(_, row)| wait.is_none_or(|wait| self.waits_for(wait, row.home, &row.job)))
            .map(|(pick, row)| Match {
                pick,
                queue: &self.queues[&row.home],
                changed: row.job.changed(),
                family: row.job.family(),
                id: row.job.spec.id,
            })
    }
}

pub(crate) const fn action_of(asked: BulkJobAction) -> Action {
    match asked {
        BulkJobAction::Run => Action::Run,
        BulkJobAction::Replay => Action::Replay,
        BulkJobAction::Cancel => Action::Cancel,
        BulkJobAction::Discard => Action::Discard,
    }
}

fn too_many() -> AdminAnswer {
    let cause = format!(
        "a bulk action searches at most {SEARCHED_MAX} inputs, for at most {} s",
        SEARCH_TIME.as_secs()
    );
    invalid(
        "there are too many inputs to search",
        cause,
        "narrow the filter by queue, state, kind or error code",
    )
    .with_rule(&Rule::new("search_too_wide"))
}
