//! `jobs run`, `replay`, `cancel` and `discard` for many jobs: counts the matches, prompts for confirmation, starts an
//! operation on the server, and watches its progress. A caller who has only an access key uses [`with_key`] instead.

mod extent;
mod outcome;
mod targets;
mod with_key;

use std::collections::BTreeSet;

use admin_model::jobs::{
    ActOnJobs, BulkJobAction, CountJobs, JobActionRequest, JobCriteria, JobMatchesQuery, NamedJob,
    OPERATION_JOBS_MAX,
};
use admin_model::operations::{Operation, OperationState, Progress};
use admin_model::paths::AccountPath;
use admin_model::route::Nothing;
use rest_model::queue_control::JobsActionOutcome;

use self::extent::{Extent, confirm_action};
use self::outcome::{add, nothing_matches, outcome_of, output, require_all_done, summary_line};
pub(super) use self::targets::Targets;
use self::with_key::KeyAction;
use super::filter::{Filter, account, operator_options};
use super::printed::Output;
use crate::connection::operator::Operator;
use crate::connection::request::Answer;
use crate::connection::session::{Session, SessionOptions};
use crate::display::output::complain;
use crate::invocation::dry_run;
use crate::invocation::exit_code::report_incomplete;
use crate::invocation::failure::{Failure, Kind};
use crate::invocation::queue_arg::{queue_name, split_job};
use crate::operations::ops;

/// Maximum number of job ids in one query, which keeps the URL short.
const QUERY_IDS_MAX: usize = 40;

/// The bulk request for one account, with the counts for the confirmation prompt.
struct Plan {
    extent: Extent,
    request: JobActionRequest,
}

impl Targets {
    /// Returns the job's name if the arguments name exactly one job, and in that case rejects the options that select
    /// many jobs. `own` names the options to allow anyway, such as `--code` for `jobs discard`, where the option has
    /// another meaning for a single job.
    pub(super) fn one(&self, own: &[&str]) -> Result<Option<&str>, Failure> {
        let [name] = &self.names[..] else {
            return Ok(None);
        };
        if split_job(name).is_none() {
            return Ok(None);
        }

        let filter = &self.filter;
        let options = [
            ("--all", self.all),
            ("--state", filter.state.is_some()),
            ("--kind", filter.kind.is_some()),
            ("--group", filter.group.is_some()),
            ("--schedule", filter.schedule.is_some()),
            ("--unread", filter.unread),
            ("--code", filter.code.is_some()),
            ("--payload-version", filter.payload_version.is_some()),
            ("--waiting-for", filter.waiting_for.is_some()),
            ("a text search", filter.has_text()),
            ("--rate", self.rate.is_some()),
        ];

        match options
            .iter()
            .find(|(option, is_given)| *is_given && !own.contains(option))
        {
            Some((option, _)) => Err(usage(
                &format!("{option} applies to a whole queue"),
                "leave it out, or name only the queue",
            )),
            None => Ok(Some(name)),
        }
    }

    /// Applies the action to the selected jobs, and returns the results for printing.
    pub(super) fn perform(
        &self,
        action: BulkJobAction,
        session: &mut Session,
        common: &SessionOptions,
    ) -> Result<Output, Failure> {
        let (queue, jobs) = self.queue_and_jobs()?;
        let needs_operator = self.filter.needs_operator() || self.rate.is_some() || self.detach;

        match (queue, KeyAction::from_action(action)) {
            (Some(queue), Some(action)) if session.has_only_key() && !needs_operator => {
                action.perform(session, self, (queue, &jobs), common.json)
            }
            _ => self.perform_request(self.request(action), session, common),
        }
    }

    /// Starts an operation with the options in `request` in each account that has matching jobs.
    pub(super) fn perform_request(
        &self,
        request: JobActionRequest,
        session: &mut Session,
        common: &SessionOptions,
    ) -> Result<Output, Failure> {
        let action = request.action;
        let (queue, jobs) = self.queue_and_jobs()?;
        let account = account(session, common, queue)?;
        let operator = Operator::open(&operator_options(common))?;

        let plans = match account {
            Some(account) if !jobs.is_empty() => vec![Plan {
                extent: Extent {
                    child_queues: child_queues(&operator, action, &account, &jobs),
                    ..Extent::from_queue(&account, &jobs[0].queue, jobs.len() as u64)
                },
                request: JobActionRequest {
                    jobs: Some(jobs),
                    ..request
                },
            }],
            account => self.count(&operator, &request, account, queue.map(queue_name))?,
        };

        if dry_run::is_dry_run() {
            for Plan { extent, request } in &plans {
                operator.dry_run::<ActOnJobs>(&AccountPath::new(&extent.account), &Nothing {}, request)?;
            }
        }
        let extents: Vec<_> = plans.iter().map(|plan| &plan.extent).collect();
        confirm_action(action, &extents, "", self.yes)?;

        let mut operations = Vec::new();
        for Plan { extent, request } in plans {
            let path = AccountPath::new(extent.account);
            let started = operator.send::<ActOnJobs>(&path, &Nothing {}, &request)?;
            operations.push(self.follow(&operator, started, common.json)?);
        }

        let text = operations
            .iter()
            .map(|operation| line(action, &operation.progress))
            .collect();
        let mut sum = JobsActionOutcome::default();
        for operation in &operations {
            add(&mut sum, &outcome_of(&operation.progress));
        }
        Ok(output(action, text, &sum, &operations))
    }

    fn queue_and_jobs(&self) -> Result<(Option<&str>, Vec<NamedJob>), Failure> {
        let jobs: Vec<_> = self.names.iter().filter_map(|name| split_job(name)).collect();
        let has_filter = self.all || self.filter != Filter::default();
        let hint = "name jobs as QUEUE/ID, or pass --all or a filter such as --state waiting";

        match jobs.first() {
            None if !has_filter => Err(usage("no job is selected", hint)),
            None if self.names.len() <= 1 => Ok((self.names.first().map(String::as_str), Vec::new())),
            Some(_) if has_filter => Err(usage("job IDs and a filter cannot be combined", hint)),
            Some(&(first, _))
                if jobs.len() == self.names.len() && jobs.iter().all(|(queue, _)| *queue == first) =>
            {
                let named = jobs.iter().map(|&(queue, id)| NamedJob {
                    queue: queue_name(queue).to_owned(),
                    id: id.to_owned(),
                    ..NamedJob::default()
                });
                Ok((Some(first), named.collect()))
            }
            Some(_) | None => Err(usage(
                "the arguments must be one queue, or jobs of one queue",
                hint,
            )),
        }
    }

    pub(super) fn request(&self, action: BulkJobAction) -> JobActionRequest {
        JobActionRequest {
            action,
            jobs: None,
            filter: None,
            until: None,
            rate: self.rate.map(|rate| u32::try_from(rate).unwrap_or(u32::MAX)),
            if_wanted: None,
            accept_path: None,
        }
    }

    fn count(
        &self,
        operator: &Operator,
        request: &JobActionRequest,
        account: Option<String>,
        queue: Option<&str>,
    ) -> Result<Vec<Plan>, Failure> {
        let action = request.action;
        let criteria = self.filter.criteria(queue);
        let query = matches_query(action, account, criteria.clone());
        let found = operator.fetch::<CountJobs>(&Nothing {}, &query)?.reply;

        if found.count == 0 {
            return Err(nothing_matches(action));
        }

        let max = OPERATION_JOBS_MAX as u64;
        if found.accounts.iter().any(|found| found.count > max) {
            report_incomplete(format_args!(
                "an operation takes the oldest {max} jobs; repeat the command for the rest"
            ));
        }

        Ok(found
            .accounts
            .into_iter()
            .map(|found| Plan {
                extent: Extent {
                    account: found.account,
                    count: found.count.min(max),
                    queues: found.queues,
                    child_queues: found.child_queues,
                },
                request: JobActionRequest {
                    filter: Some(criteria.clone()),
                    until: Some(found.until),
                    accept_path: request.accept_path,
                    ..self.request(action)
                },
            })
            .collect())
    }

    fn follow(
        &self,
        operator: &Operator,
        started: Answer<Operation>,
        as_json: bool,
    ) -> Result<Answer<Operation>, Failure> {
        let id = &started.progress.id;
        let is_running = started.progress.state == OperationState::Running;
        if is_running && self.detach {
            return Ok(started);
        }

        if is_running && !as_json {
            complain(format!(
                "the server continues after Ctrl-C; to stop it: holdfast ops cancel {id}"
            ));
        }

        let ended = ops::watch(operator, id, as_json)?;
        if self.names.len() > 1 {
            require_all_done(&outcome_of(&ended.progress))?;
        }

        Ok(ended)
    }
}

fn matches_query(action: BulkJobAction, tenant: Option<String>, criteria: JobCriteria) -> JobMatchesQuery {
    let JobCriteria {
        queue,
        state,
        kind,
        group,
        schedule,
        unread,
        reason,
        payload_version,
        text,
        input,
        wait,
    } = criteria;

    JobMatchesQuery {
        action: Some(action),
        tenant,
        queue,
        state,
        kind,
        group,
        schedule,
        unread,
        reason,
        payload_version: payload_version.map(|version| version.to_string()),
        text,
        input,
        wait,
        ..JobMatchesQuery::default()
    }
}

/// Fetches the queues of the child jobs that are cancelled together with `jobs`, which must all be in one queue.
/// Returns `None` if the action cancels nothing or the request fails.
fn child_queues(
    operator: &Operator,
    action: BulkJobAction,
    account: &str,
    jobs: &[NamedJob],
) -> Option<Vec<String>> {
    if matches!(action, BulkJobAction::Run | BulkJobAction::Replay) {
        return None;
    }

    let mut queues = BTreeSet::new();
    for jobs in jobs.chunks(QUERY_IDS_MAX) {
        let ids: Vec<_> = jobs.iter().map(|job| job.id.as_str()).collect();
        let query = JobMatchesQuery {
            action: Some(action),
            tenant: Some(account.to_owned()),
            queue: Some(jobs[0].queue.clone()),
            ids: Some(ids.join(",")),
            ..JobMatchesQuery::default()
        };

        for found in operator
            .fetch::<CountJobs>(&Nothing {}, &query)
            .ok()?
            .reply
            .accounts
        {
            queues.extend(found.child_queues?);
        }
    }

    Some(queues.into_iter().collect())
}

/// Formats the result of one operation, or the command to watch the operation if it is still running.
fn line(action: BulkJobAction, operation: &Progress) -> String {
    let Progress { id, source, .. } = operation;
    if operation.state == OperationState::Running {
        return format!("{source}: started; to follow it: holdfast ops watch {id}\n");
    }

    summary_line(action, source, &outcome_of(operation))
}

pub(super) fn usage(cause: &str, hint: &str) -> Failure {
    Failure::new(Kind::Usage, "no job was changed", cause, hint)
}
