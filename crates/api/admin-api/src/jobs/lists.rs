//! Reads the jobs of many queues from a snapshot of the job table, outside the commit turn.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use broker::Broker;
use job_core::limits::{GROUPS_MAX, REMEMBERED_SECONDS};
use job_core::{
    BusyWorker, Counts, Group, Home, Job, JobsSnapshot, OUT_OF_ATTEMPTS, Position, Quarantine, Selection,
    State, WaitReason,
};
use queue_core::QueueView;
use rest_api::HoldReasons;
use serde::{Deserialize, Serialize};
use types::{QueueKey, TenantId, WallTime};

use crate::jobs::wait_filter::WaitFilter;
use crate::protocol::answer::AdminAnswer;
use crate::protocol::caller::Caller;
use crate::protocol::refusals::refused;
use crate::sampler::Sampler;
use crate::state::found_jobs::{FoundGroup, FoundGroups, FoundJob, FoundJobs};
use crate::state::lookups::{Lookups, SharedAnswer};
use crate::state::resolver::Resolver;
use crate::state::server_state::{FromState, ServerState};

/// Maximum number of queue names returned with a list of jobs.
pub(crate) const QUEUES_MAX: usize = 100;
/// Maximum number of quarantine groups on all pages of a list. A filter by account or queue reaches the others.
pub(crate) const LISTED_GROUPS_MAX: usize = 10_000;

/// The queues that a request covers. Callers who can see the same accounts have equal scopes, so they share cached
/// results.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Scope {
    /// The accounts in scope, or `None` for all accounts.
    accounts: Option<BTreeSet<TenantId>>,
    queue: Option<String>,
}

impl Scope {
    pub(crate) fn has_account(&self, tenant: TenantId) -> bool {
        self.accounts.as_ref().is_none_or(|own| own.contains(&tenant))
    }

    /// Returns the scope's account if the scope has exactly one.
    pub(crate) fn only(&self) -> Option<TenantId> {
        self.accounts
            .as_ref()
            .filter(|own| own.len() == 1)?
            .first()
            .copied()
    }

    fn has_queue(&self, key: &QueueKey) -> bool {
        self.queue.as_ref().is_none_or(|name| name == key.name.as_str())
    }
}

/// The filter and page size of a request for a job list.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct JobFilter {
    pub(crate) scope: Scope,
    pub(crate) selection: Selection,
    pub(crate) wait: Option<WaitFilter>,
    pub(crate) max: usize,
}

/// A snapshot of all jobs of a partition, with the keys of the queues that have jobs and belong to the requested
/// accounts.
pub(crate) struct Jobs {
    pub(crate) snapshot: Arc<JobsSnapshot>,
    pub(crate) queues: BTreeMap<Home, QueueKey>,
    /// The pause, limits and holds of each queue that has queued jobs.
    holds: BTreeMap<Home, HoldReasons>,
    now: WallTime,
}

impl Jobs {
    pub(crate) fn waits_for(&self, filter: WaitFilter, home: Home, job: &Job) -> bool {
        let wait = job.current_wait(self.hold(home, job), self.now);
        wait.is_some_and(|wait| filter.matches(wait.reason))
    }

    fn hold(&self, home: Home, job: &Job) -> Option<WaitReason> {
        self.holds.get(&home)?.reason_for(job)
    }

    pub(crate) fn homes(&self, scope: &Scope) -> BTreeSet<Home> {
        let wanted = self.queues.iter().filter(|(_, key)| scope.has_queue(key));
        wanted.map(|(home, _)| *home).collect()
    }
}

/// A service that lists the jobs of one partition.
#[derive(Debug, Clone)]
pub(crate) struct JobIndex {
    broker: Broker,
    sampler: Arc<Sampler>,
    lookups: Arc<Lookups>,
}

impl FromState for JobIndex {
    fn from_state(state: &ServerState) -> Self {
        Self {
            broker: state.service(),
            sampler: state.service(),
            lookups: state.service(),
        }
    }
}

impl JobIndex {
    pub(crate) async fn jobs_of(&self, scope: &Scope, max_age: Option<u32>) -> Result<Jobs, AdminAnswer> {
        // Take the sample first, because sampling lets a follower catch up with the leader.
        let sample = self.sampler.sample_within(max_age).await?;
        let snapshot = self
            .broker
            .jobs_snapshot()
            .await
            .map_err(|error| refused(&error))?;

        let with_jobs = snapshot
            .counts
            .iter()
            .filter(|(_, counts)| *counts != Counts::default());
        let homes: BTreeMap<_, _> = with_jobs.map(|(home, _)| (home.queue, *home)).collect();

        let own = sample.queues().iter().map(|queue| &queue.view);
        let own = own.filter(|queue| scope.has_account(queue.key().tenant));
        let own: Vec<_> = own
            .filter_map(|queue| Some((*homes.get(&queue.id)?, queue)))
            .collect();

        let has_queued = |(_, counts): &&(Home, Counts)| counts[State::Queued as usize] > 0;
        let with_queued: BTreeSet<_> = snapshot
            .counts
            .iter()
            .filter(has_queued)
            .map(|(home, _)| *home)
            .collect();
        let waiting = own.iter().filter(|(home, _)| with_queued.contains(home));
        let (waiting, keys): (Vec<_>, Vec<_>) =
            waiting.map(|(home, queue)| (*home, queue.key().clone())).unzip();
        let holds = self
            .broker
            .job_holds(keys)
            .await
            .map_err(|error| refused(&error))?;

        Ok(Jobs {
            queues: own
                .iter()
                .map(|(home, queue)| (*home, queue.key().clone()))
                .collect(),
            holds: waiting
                .into_iter()
                .zip(holds.into_iter().map(HoldReasons::new))
                .collect(),
            now: self.broker.wall_now(),
            snapshot,
        })
    }

    pub(crate) async fn list_jobs(
        &self,
        filter: &JobFilter,
        max_age: Option<u32>,
    ) -> Result<Arc<SharedAnswer<FoundJobs>>, AdminAnswer> {
        self.lookups
            .jobs
            .share(filter, max_age, self.read_jobs(filter, max_age))
            .await
    }

    /// Reads a page of jobs, bypassing the cache. Also returns the time that the query took.
    pub(crate) async fn read_jobs(
        &self,
        filter: &JobFilter,
        max_age: Option<u32>,
    ) -> Result<(FoundJobs, Duration), AdminAnswer> {
        let jobs = self.jobs_of(&filter.scope, max_age).await?;
        let snapshot = &jobs.snapshot;
        let homes = jobs.homes(&filter.scope);
        let max = filter.max;

        let (found, cost) = self.with_outline(snapshot, |outline| {
            let waits =
                |home: Home, job: &Job| filter.wait.is_some_and(|wait| jobs.waits_for(wait, home, job));
            let test: &dyn Fn(Home, &Job) -> bool = &waits;
            outline.newest(
                snapshot,
                &homes,
                &filter.selection,
                filter.wait.map(|_| test),
                max + 1,
            )
        });

        let mut counts = Counts::default();
        for (_, own) in snapshot.counts.iter().filter(|(home, _)| homes.contains(home)) {
            counts.iter_mut().zip(own).for_each(|(sum, count)| *sum += count);
        }

        let names: BTreeSet<_> = jobs.queues.values().map(|key| key.name.as_str()).collect();
        let forgotten = snapshot.remembers_since.zip(self.broker.time());
        let remembered = forgotten.map_or(u64::MAX, |(since, now)| now.since(since).as_secs());

        let with_key = |(position, home, job): (Position, Home, Job)| FoundJob {
            position,
            queue: jobs.queues[&home].clone(),
            hold: jobs.hold(home, &job),
            is_held_back: snapshot.is_held_back(home, &job),
            job,
        };
        let found = FoundJobs {
            has_more: found.len() > max,
            jobs: found.into_iter().take(max).map(with_key).collect(),
            counts,
            queues: names
                .into_iter()
                .take(QUEUES_MAX + 1)
                .map(str::to_owned)
                .collect(),
            remembers_seconds: remembered.min(REMEMBERED_SECONDS.into()),
        };
        Ok((found, cost))
    }

    pub(crate) async fn list_quarantine(
        &self,
        scope: &Scope,
        max_age: Option<u32>,
    ) -> Result<Arc<SharedAnswer<FoundGroups>>, AdminAnswer> {
        let compute = async {
            let jobs = self.jobs_of(scope, max_age).await?;
            let snapshot = &*jobs.snapshot;
            let homes = jobs.homes(scope);
            let (quarantines, cost) =
                self.with_outline(snapshot, |outline| outline.quarantines(snapshot, &homes));

            let mut all = Vec::new();
            for (home, quarantine) in &quarantines {
                all.extend(quarantine.groups.iter().map(|group| (*home, quarantine, group)));
            }
            all.sort_by_key(|(_, _, group)| (Reverse(group.count), group.first));

            let largest = all.iter().take(LISTED_GROUPS_MAX);
            let found = FoundGroups {
                groups: largest
                    .map(|&(home, all, one)| FoundGroup::new(&jobs, home, all, one))
                    .collect(),
                total_groups: all.len(),
                count: quarantines.iter().map(|(_, quarantine)| quarantine.count).sum(),
            };
            Ok((found, cost))
        };
        self.lookups.quarantines.share(scope, max_age, compute).await
    }

    /// Returns the workers that hold the running jobs of a queue, with the longest running job first.
    pub(crate) async fn list_workers(
        &self,
        queue: &QueueView,
        max_age: Option<u32>,
    ) -> Result<Arc<SharedAnswer<Vec<BusyWorker>>>, AdminAnswer> {
        let compute = async {
            if queue.job_backlog.running == 0 {
                return Ok((Vec::new(), Duration::ZERO));
            }

            let snapshot = self
                .broker
                .jobs_snapshot()
                .await
                .map_err(|error| refused(&error))?;
            let Some((home, _)) = snapshot.counts.iter().find(|(home, _)| home.queue == queue.id) else {
                return Ok((Vec::new(), Duration::ZERO));
            };
            Ok(self.with_outline(&snapshot, |outline| outline.busy_workers(&snapshot, *home)))
        };
        self.lookups.workers.share(&queue.id, max_age, compute).await
    }

    /// Runs a query against the job outline (a summary of each chunk of rows), and returns the result and the query's
    /// duration.
    ///
    /// The time to bring the outline up to date is excluded, because a repeated query does not repeat that work.
    fn with_outline<T>(
        &self,
        snapshot: &JobsSnapshot,
        ask: impl FnOnce(&mut job_core::Outline) -> T,
    ) -> (T, Duration) {
        let mut outline = self.lookups.outline.lock();
        outline.follow(snapshot);
        let began = Instant::now();
        (ask(&mut outline), began.elapsed())
    }
}

/// Returns the scope of a request: the account that `tenant` names, or else all of the caller's accounts.
pub(crate) fn scope_of(
    resolver: &Resolver,
    caller: &Caller,
    tenant: Option<String>,
    queue: Option<String>,
) -> Result<Scope, AdminAnswer> {
    let (tenant, queue) = resolver.queue_filter(caller, tenant, queue)?;
    let accounts = match given(tenant) {
        Some(named) => Some(BTreeSet::from([resolver.own_account(caller, &named)?])),
        None => caller.accounts().cloned(),
    };
    let queue = given(queue);
    Ok(Scope { accounts, queue })
}

impl FoundGroup {
    fn new(jobs: &Jobs, home: Home, all: &Quarantine<'_>, group: &Group<'_>) -> Self {
        let is_alone = || {
            let is_like = |other: &&Group<'_>| {
                (other.error_code, other.payload_version) == (group.error_code, group.payload_version)
            };
            all.groups.len() < GROUPS_MAX && all.groups.iter().filter(is_like).count() == 1
        };
        let replay = jobs.snapshot.replays.iter().find(|(of, _)| *of == home);
        let replay = replay.map(|(_, replay)| replay);
        let own_replay = replay.filter(|replay| replay.takes_jobs_of(group));

        Self {
            queue: jobs.queues[&home].clone(),
            code: group.code.map(str::to_owned),
            error_code: group.error_code.map(str::to_owned),
            kind: group.kind.map(str::to_owned),
            payload_version: group.payload_version,
            count: group.count,
            first: group.first,
            last: group.last,
            // A group is selectable (can be replayed on its own) only if a replay filter can match that group and no
            // other. A filter without a kind matches every kind, and the code `max_attempts` matches every error.
            is_selectable: (group.kind.is_some() || is_alone())
                && (group.error_code != Some(OUT_OF_ATTEMPTS)
                    || all.groups.iter().all(|other| other.code == other.error_code)),
            replaying: own_replay.cloned().map(Box::new),
            is_behind_replay: replay.is_some() && own_replay.is_none(),
        }
    }
}

/// Treats an empty query value as absent, because HTML forms send blank fields as empty strings.
pub(crate) fn given(value: Option<String>) -> Option<String> {
    value.filter(|value| !value.is_empty())
}
