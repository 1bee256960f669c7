//! `GET /api/v1/job-matches`: counts the jobs that a bulk action would affect.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

pub(crate) use admin_model::jobs::CountJobs;
use admin_model::jobs::{
    AccountMatches, BulkJobAction, JobCriteria, JobMatches, JobMatchesQuery, QueueMatches,
};
use broker::Broker;
use turns::aside;
use types::{QueueName, TenantId};

use crate::access::directory::Directory;
use crate::accounts::account::name_of;
use crate::fanout::{Partitions, Question};
use crate::jobs::criteria::{Criteria, read_version};
use crate::jobs::lists::JobIndex;
use crate::jobs::matches::{Match, action_of};
use crate::protocol::caller::Caller;
use crate::protocol::request_context::RequestContext;
use crate::routing::endpoint::{Access, AdminAnswer, Call, Endpoint};
use crate::state::audit_log::AuditLog;
use crate::state::lookups::Lookups;
use crate::state::resolver::Resolver;

impl Endpoint for CountJobs {
    const SUMMARY: &'static str =
        "Counts the unfinished jobs that match a filter, by account and queue, before a bulk action";
    const ACCESS: Access = Access::Viewer;
    type Services = (Resolver, Partitions);

    async fn run(
        (resolver, partitions): &Self::Services,
        call: Call<Self>,
    ) -> Result<JobMatches, AdminAnswer> {
        let context = &call.context;
        let criteria = criteria(resolver, &context.caller, call.query.clone())?;
        if call.query.action.is_some() {
            criteria.require_countable()?;
        }

        let only = criteria.scope.only();
        let gathered = partitions
            .gather(context, &call.query, only)
            .await?
            .require_all()?;

        let accounts: Vec<_> = gathered.parts.into_iter().flat_map(|(_, part)| part).collect();
        Ok(JobMatches {
            count: accounts.iter().map(|account| account.count).sum(),
            accounts,
        })
    }
}

impl Question for JobMatchesQuery {
    const NAME: &'static str = "job_matches";
    type Part = Vec<AccountMatches>;
    type Services = (JobIndex, Resolver, AuditLog, Broker, Arc<Directory>, Arc<Lookups>);

    async fn answer(
        &self,
        (job_index, resolver, audit, broker, directory, lookups): &Self::Services,
        context: &RequestContext,
    ) -> Result<Self::Part, AdminAnswer> {
        let caller = &context.caller;
        let criteria = criteria(resolver, caller, self.clone())?;

        let _turn = lookups.count_turn.lock().await;
        let jobs = job_index.jobs_of(&criteria.scope, None).await?;

        let mut accounts = BTreeMap::<TenantId, Tally>::new();
        let ids = self.ids.as_deref().filter(|ids| !ids.is_empty());
        let ids: Option<BTreeSet<_>> = ids.map(|ids| ids.split(',').collect());
        let mut families = Vec::new();
        let mut count = |job: Match<'_>| {
            if ids.as_ref().is_none_or(|ids| ids.contains(&*job.id)) {
                accounts.entry(job.queue.tenant).or_default().add(&job);
                families.extend(job.family);
            }
        };
        jobs.each_match(
            audit,
            broker,
            caller,
            &criteria,
            self.action.map(action_of),
            &mut count,
        )
        .await?;

        if matches!(self.action, Some(BulkJobAction::Cancel | BulkJobAction::Discard)) {
            let queues = aside(|| jobs.child_queues(families));
            for (account, tally) in &mut accounts {
                let own = queues.iter().filter(|key| key.tenant == *account);
                tally.child_queues = Some(own.map(|key| key.name.to_string()).collect());
            }
        }

        let tenants = directory.records().tenants;
        let shown =
            |(account, tally): (TenantId, Tally)| tally.into_matches(account, name_of(&tenants, account));
        Ok(accounts.into_iter().map(shown).collect())
    }
}

/// Running totals of one account's matching jobs.
#[derive(Default)]
struct Tally {
    until: u64,
    queues: BTreeMap<QueueName, u64>,
    child_queues: Option<Vec<String>>,
}

impl Tally {
    fn add(&mut self, job: &Match<'_>) {
        *self.queues.entry(job.queue.name.clone()).or_default() += 1;
        // Derive the bulk action's cutoff (`until`) from the jobs' own timestamps, so that this node's clock does not
        // matter.
        self.until = self.until.max(job.changed.as_millis());
    }

    fn into_matches(self, account: TenantId, tenant: Option<String>) -> AccountMatches {
        let mut queues: Vec<_> = self
            .queues
            .into_iter()
            .map(|(name, count)| QueueMatches {
                queue: name.to_string(),
                count,
            })
            .collect();
        queues.sort_by_key(|queue| Reverse(queue.count));

        AccountMatches {
            account: account.to_string(),
            count: queues.iter().map(|queue| queue.count).sum(),
            until: self.until,
            tenant,
            queues,
            child_queues: self.child_queues,
        }
    }
}

fn criteria(resolver: &Resolver, caller: &Caller, query: JobMatchesQuery) -> Result<Criteria, AdminAnswer> {
    let asked = JobCriteria {
        queue: query.queue,
        state: query.state,
        kind: query.kind,
        group: query.group,
        schedule: query.schedule,
        unread: query.unread,
        reason: query.reason,
        payload_version: read_version(query.payload_version)?,
        text: query.text,
        input: query.input,
        wait: query.wait,
    };
    Criteria::new(resolver, caller, query.tenant, asked)
}
