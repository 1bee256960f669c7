//! `POST /api/v1/tenants/{tenant}/job-actions`: runs, replays, cancels or discards many jobs.

use std::collections::BinaryHeap;
use std::sync::Arc;

pub(crate) use admin_model::jobs::ActOnJobs;
use admin_model::jobs::{JobActionRequest, NAMED_JOBS_MAX, OPERATION_JOBS_MAX};
use broker::Broker;
use job_core::Action;
use queue_core::{BulkKind, BulkPlan};
use turns::aside;
use types::TenantId;

use crate::jobs::bulk_work::JobWork;
use crate::jobs::criteria::{Criteria, read};
use crate::jobs::lists::JobIndex;
use crate::jobs::matches::{Match, action_of};
use crate::jobs::named_jobs::NamedJobs;
use crate::operations::bulk::{BulkActions, Tally};
use crate::operations::operation::Operation;
use crate::protocol::caller::Caller;
use crate::protocol::refusals::invalid;
use crate::routing::endpoint::{Access, AdminAnswer, Call, Endpoint};
use crate::state::audit_log::AuditLog;
use crate::state::lookups::Lookups;
use crate::state::resolver::Resolver;

impl Endpoint for ActOnJobs {
    const SUMMARY: &'static str = "Starts an operation that runs, replays, cancels or discards the named jobs, or all that match a filter";
    const ACCESS: Access = Access::Operator;
    type Services = (JobIndex, BulkActions, Resolver, AuditLog, Broker, Arc<Lookups>);

    async fn run(
        (job_index, bulk_actions, resolver, audit, broker, lookups): &Self::Services,
        call: Call<Self>,
    ) -> Result<Operation, AdminAnswer> {
        let caller = &call.context.caller;
        let account = resolver.own_account(caller, &call.path.tenant)?;
        let asked = call.body;

        check(&asked).map_err(|cause| {
            let hint = "send jobs, or send filter with the until of GET /api/v1/job-matches";
            invalid("invalid selection of jobs", cause, hint)
        })?;

        let mut filter = asked.filter.clone().unwrap_or_default();
        filter.queue = resolver
            .queue_filter(caller, Some(account.to_string()), filter.queue)?
            .1;
        if let Some([first, rest @ ..]) = asked.jobs.as_deref()
            && rest.iter().all(|job| job.queue == first.queue)
        {
            filter.queue = Some(first.queue.clone());
        }

        let queue = read(
            "queue",
            filter.queue.clone(),
            |name| name.parse().ok(),
            "it must be a queue name",
        )?;
        let criteria = Criteria::new(resolver, caller, Some(account.to_string()), filter)?;
        criteria.require_countable()?;

        let work = Box::pin(pick(
            job_index,
            audit,
            broker,
            lookups,
            (caller, account),
            &criteria,
            &asked,
        ))
        .await?;
        let plan = BulkPlan {
            kind: BulkKind::Jobs(work.action),
            account,
            queue,
            destination: None,
            total: work.picks.len() as u64 + work.skipped,
            rate: asked.rate,
        };
        bulk_actions.start_bulk(caller, plan, work).await
    }
}

fn check(asked: &JobActionRequest) -> Result<(), &'static str> {
    let named = asked.jobs.as_ref().map(Vec::len);

    // Reject empty strings, so that an unset variable in a script cannot widen the selection.
    let mut texts = asked
        .filter
        .iter()
        .flat_map(|by| {
            [
                &by.queue,
                &by.state,
                &by.kind,
                &by.group,
                &by.schedule,
                &by.reason,
                &by.text,
                &by.input,
                &by.wait,
            ]
        })
        .flatten()
        .chain(asked.jobs.iter().flatten().flat_map(|job| [&job.queue, &job.id]));

    if texts.any(String::is_empty) {
        Err("a name or a field of the filter is empty")
    } else if named.is_some() == asked.filter.is_some() {
        Err("exactly one of jobs and filter is required")
    } else if asked.filter.is_some() != asked.until.is_some() {
        Err("filter and until must be sent together")
    } else if named.is_some_and(|count| !(1..=NAMED_JOBS_MAX).contains(&count)) {
        Err("jobs takes 1 to 1,000 entries")
    } else if asked.if_wanted.is_some() && action_of(asked.action) != Action::Replay {
        Err("if_wanted applies only to replay")
    } else if asked.accept_path.is_some() && action_of(asked.action) != Action::Replay {
        Err("accept_path applies only to replay")
    } else if asked.rate == Some(0) {
        Err("rate must be at least 1")
    } else {
        Ok(())
    }
}

/// Selects the jobs from a single snapshot of the job table, so that no job can join the operation later.
async fn pick(
    job_index: &JobIndex,
    audit: &AuditLog,
    broker: &Broker,
    lookups: &Lookups,
    (caller, account): (&Caller, TenantId),
    criteria: &Criteria,
    asked: &JobActionRequest,
) -> Result<JobWork, AdminAnswer> {
    let jobs = job_index.jobs_of(&criteria.scope, None).await?;
    let turn = lookups.pick_turn.lock().await;

    let mut named = NamedJobs::new(asked.jobs.as_deref().unwrap_or_default());
    let action = action_of(asked.action);

    let mut picks = BinaryHeap::new();
    let mut keep = |job: Match<'_>| {
        let is_chosen = match asked.until {
            Some(until) => job.changed.as_millis() <= until,
            None => named.take(&jobs.snapshot, &job),
        };
        if is_chosen {
            picks.push(job.pick);
        }
        if picks.len() > OPERATION_JOBS_MAX {
            picks.pop();
        }
    };
    jobs.each_match(audit, broker, caller, criteria, Some(action), &mut keep)
        .await?;

    let picks = aside(|| picks.into_sorted_vec());
    drop(turn);

    let mut tally = Tally::default();
    let reasons = named.skip_reasons(broker, account).await?;
    for reason in &reasons {
        tally.skip(reason.name(), 1);
    }

    Ok(JobWork {
        action,
        skips_unwanted: action == Action::Replay && (asked.jobs.is_none() || asked.if_wanted == Some(true)),
        accepts_path: asked.accept_path == Some(true),
        queues: jobs.queues,
        skipped: reasons.len() as u64,
        picks: picks.into(),
        tally,
    })
}
