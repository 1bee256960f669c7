//! Bulk actions on one queue through the jobs API, for a caller who has only an access key.

use admin_model::jobs::{BulkJobAction, NamedJob};
use rest_model::job::{CancelInput, DiscardInput};
use rest_model::queue_control::{JobsActionInput, JobsActionOutcome};
use rest_model::route::Nothing;
use rest_model::routes::{
    CancelJob, CancelJobs, DiscardJob, DiscardJobs, Job, JobPath, QueuePath, RunJob, RunJobs, ShowJob,
};
use rest_model::timeline::JobQuery;

use super::extent::{Extent, confirm_action};
use super::outcome::{add, nothing_matches, output, require_all_done, summary_line};
use super::targets::Targets;
use crate::connection::request::Request;
use crate::connection::session::{Session, account_of};
use crate::display::progress::Progress;
use crate::invocation::dry_run;
use crate::invocation::failure::{Failure, Kind};
use crate::jobs::name::JobName;
use crate::jobs::printed::Output;
use crate::jobs::summary::waits_for;

/// The end of the prompt for an action by filter. The jobs API selects the jobs when the action starts.
const LATER_MATCHES: &str = "; jobs that match by the time of your answer are included";

/// A bulk action that the jobs API supports. The replay of a queue has its own call, which runs in the server.
#[derive(Debug, Clone, Copy)]
pub(super) enum KeyAction {
    Run,
    Cancel,
    Discard,
}

impl KeyAction {
    pub(super) const fn from_action(action: BulkJobAction) -> Option<Self> {
        match action {
            BulkJobAction::Run => Some(Self::Run),
            BulkJobAction::Cancel => Some(Self::Cancel),
            BulkJobAction::Discard => Some(Self::Discard),
            BulkJobAction::Replay => None,
        }
    }

    const fn action(self) -> BulkJobAction {
        match self {
            Self::Run => BulkJobAction::Run,
            Self::Cancel => BulkJobAction::Cancel,
            Self::Discard => BulkJobAction::Discard,
        }
    }

    /// Applies the action to the named `jobs`, or to the jobs that match the filter of `targets` if none is named.
    pub(super) fn perform(
        self,
        session: &mut Session,
        targets: &Targets,
        (given, jobs): (&str, &[NamedJob]),
        as_json: bool,
    ) -> Result<Output, Failure> {
        let queue = session.own_queue(given)?;
        let url = session.queue_url(&queue)?;
        let account = account_of(&url);

        let outcome = if jobs.is_empty() {
            self.apply_to_matches(session, targets, (account, &queue), as_json)?
        } else {
            self.apply_to_named(session, account, jobs, targets.yes)?
        };

        let text = summary_line(self.action(), &format!("{account}/{queue}"), &outcome);
        Ok(output(self.action(), text, &outcome, &[]))
    }

    /// Returns the numbers of jobs that were changed and skipped.
    fn apply_to_matches(
        self,
        session: &mut Session,
        targets: &Targets,
        (account, queue): (&str, &str),
        as_json: bool,
    ) -> Result<JobsActionOutcome, Failure> {
        let filter = &targets.filter;
        let path = QueuePath::new(queue);
        let mut input = JobsActionInput {
            state: filter.state.clone(),
            kind: filter.kind.clone(),
            code: filter.code.clone(),
            group: filter.group.clone(),
            payload_version: filter.payload_version,
            prefix: None,
            all: targets.all.then_some(true),
            dry_run: Some(true),
            after: None,
        };

        let count = session
            .read_with_key::<JobsActionOutcome>(self.for_matches(&path, &input))?
            .done;
        if count == 0 {
            return Err(nothing_matches(self.action()));
        }

        let extent = Extent::from_queue(account, queue, count);
        confirm_action(self.action(), &[&extent], LATER_MATCHES, targets.yes)?;

        input.dry_run = None;
        let progress = Progress::new("processing", count, as_json).quiet_in_logs();
        let mut sum = JobsActionOutcome::default();
        loop {
            let Request { method, target } = self.for_matches(&path, &input);
            let page = session.rest_as::<JobsActionOutcome>(method, &target);
            let page = page.map_err(|failure| after_changes(failure, sum.done))?.reply;

            add(&mut sum, &page);
            progress.set_done(sum.done + sum.skipped);

            if page.next.is_none() {
                return Ok(sum);
            }
            input.after = page.next;
        }
    }

    /// Returns the numbers of jobs that were changed and skipped. `jobs` must be in one queue.
    fn apply_to_named(
        self,
        session: &mut Session,
        account: &str,
        jobs: &[NamedJob],
        yes: bool,
    ) -> Result<JobsActionOutcome, Failure> {
        let queue = &jobs[0].queue;
        let mut ids: Vec<_> = jobs.iter().map(|job| job.id.as_str()).collect();
        ids.sort_unstable();
        ids.dedup();
        let total = ids.len() as u64;

        if dry_run::is_dry_run() {
            let request = self.for_one(&JobName::new(queue, ids[0]).path());
            unless_skipped(session.rehearse_rest(&request.method, &request.target))?;
        }
        confirm_action(
            self.action(),
            &[&Extent::from_queue(account, queue, total)],
            "",
            yes,
        )?;

        let mut outcome = JobsActionOutcome::default();
        for id in ids {
            let applied = self.apply_to_one(session, &JobName::new(queue, id).path(), &mut outcome);
            applied.map_err(|failure| after_changes(failure, outcome.done))?;
        }

        require_all_done(&outcome)?;
        Ok(outcome)
    }

    /// Applies the action to one job, and counts the result in `outcome`. The calls for one job accept more states than
    /// a bulk action does, so the state is checked first.
    fn apply_to_one(
        self,
        session: &mut Session,
        path: &JobPath,
        outcome: &mut JobsActionOutcome,
    ) -> Result<(), Failure> {
        let job = unless_skipped(session.rest_fetch::<ShowJob>(path, &JobQuery::default()))?;
        if let Some(reason) = job.map_or(Some("gone"), |job| self.skip_reason(&job)) {
            outcome.skip(reason, 1);
            return Ok(());
        }

        let Request { method, target } = self.for_one(path);
        match unless_skipped(session.rest_as::<Job>(method, &target))? {
            Some(job) => {
                outcome.done += 1;
                outcome.requested += u64::from(matches!(self, Self::Cancel) && job.state != "cancelled");
            }
            None => outcome.skip("changed", 1),
        }
        Ok(())
    }

    /// Returns the server's code for the reason that a bulk action leaves the job as it is, if there is one.
    fn skip_reason(self, job: &Job) -> Option<&'static str> {
        match (self, &*job.state) {
            (_, "succeeded" | "cancelled" | "discarded") => Some("ended"),
            (Self::Run, "waiting") if waits_for(job, "suspended") => Some("workflow_waits"),
            (Self::Run, "queued" | "waiting")
            | (Self::Cancel, "queued" | "waiting" | "running")
            | (Self::Discard, "quarantined") => None,
            (Self::Run | Self::Cancel | Self::Discard, _) => Some("wrong_state"),
        }
    }

    fn for_matches(self, path: &QueuePath, input: &JobsActionInput) -> Request {
        match self {
            Self::Run => Request::for_jobs::<RunJobs>(path, &Nothing {}, input),
            Self::Cancel => Request::for_jobs::<CancelJobs>(path, &Nothing {}, input),
            Self::Discard => Request::for_jobs::<DiscardJobs>(path, &Nothing {}, input),
        }
    }

    fn for_one(self, path: &JobPath) -> Request {
        match self {
            Self::Run => Request::for_jobs::<RunJob>(path, &Nothing {}, &Nothing {}),
            Self::Cancel => Request::for_jobs::<CancelJob>(path, &Nothing {}, &CancelInput { force: false }),
            Self::Discard => Request::for_jobs::<DiscardJob>(path, &Nothing {}, &DiscardInput { code: None }),
        }
    }
}

/// Converts the result for one job to `None` if the job does not exist, or if its state has changed.
fn unless_skipped<T>(result: Result<T, Failure>) -> Result<Option<T>, Failure> {
    match result {
        Err(failure)
            if matches!(failure.kind, Kind::NotFound | Kind::Precondition) && !failure.is_unknown_path() =>
        {
            Ok(None)
        }
        result => result.map(Some),
    }
}

/// Adds to a failure that the action has already changed `done` jobs.
fn after_changes(mut failure: Failure, done: u64) -> Failure {
    if done > 0 {
        failure.hint += &format!("; then repeat the command, which stopped after {done} of the jobs");
    }
    failure
}
