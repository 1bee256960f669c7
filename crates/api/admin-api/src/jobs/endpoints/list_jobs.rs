//! `GET /api/v1/jobs`: the jobs of all queues, newest first.

use std::cmp::{Ordering, Reverse};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use admin_model::encoded_json::EncodedJson;
pub(crate) use admin_model::jobs::ListJobs;
use admin_model::jobs::{JobCounts, JobCriteria, JobList, JobSort, JobsQuery, ListedJob};
use broker::Broker;
use futures_util::future::join_all;
use job_core::{Counts, Job, Position, State};
use serde::{Deserialize, Serialize};
use types::{PartitionId, WallTime};

use crate::access::directory::Directory;
use crate::fanout::{Partitions, Question, numbers};
use crate::jobs::criteria::{Criteria, read, read_version};
use crate::jobs::input_search::InputSearch;
use crate::jobs::inputs::JobInputs;
use crate::jobs::lists::{JobFilter, JobIndex, QUEUES_MAX};
use crate::jobs::row::{job_row, listed_job};
use crate::protocol::caller::Caller;
use crate::protocol::refusals::invalid;
use crate::protocol::request_context::RequestContext;
use crate::routing::endpoint::{Access, AdminAnswer, Call, Endpoint};
use crate::state::audit_log::AuditLog;
use crate::state::found_jobs::{FoundJob, FoundJobs};
use crate::state::lookups::Lookups;
use crate::state::resolver::Resolver;
use crate::state::server_state::{FromState, ServerState};

const PAGE: usize = 50;
const PAGE_MAX: usize = 200;
/// Maximum number of job inputs that are searched in each partition to fill one page.
const SEARCHED_MAX: usize = 2_000;
/// Time limit for searching the inputs of one page.
const SEARCH_TIME: Duration = Duration::from_secs(2);

/// One page of a partition's jobs.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct JobsPart {
    searched: usize,
    /// Position of the last job that an input search read, or `None` if no older jobs remain to be searched.
    stopped_at: Option<ListPosition>,
    jobs: Vec<(ListPosition, EncodedJson<ListedJob>)>,
    has_more: bool,
    counts: Counts,
    queues: BTreeSet<String>,
    remembers_seconds: u64,
    age_seconds: f64,
}

/// A job's position in the ordering of all partitions' jobs. Newer jobs compare greater.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct ListPosition {
    created: WallTime,
    partition: PartitionId,
    row: usize,
}

impl Endpoint for ListJobs {
    const SUMMARY: &'static str = "Lists the jobs of all queues, newest first, with counts by state";
    const ACCESS: Access = Access::Viewer;
    type Services = (Resolver, Partitions, Broker);

    async fn run(
        (resolver, partitions, broker): &Self::Services,
        call: Call<Self>,
    ) -> Result<JobList, AdminAnswer> {
        let context = &call.context;
        let (JobFilter { scope, max, .. }, search) =
            filter(resolver, broker, &context.caller, call.query.clone())?;

        let gathered = partitions
            .gather(context, &call.query, scope.only())
            .await?
            .require_any()?;

        let mut all = JobsPart {
            remembers_seconds: u64::MAX,
            ..JobsPart::default()
        };
        for (_, part) in gathered.parts {
            all.jobs.extend(part.jobs);
            all.searched += part.searched;
            all.stopped_at = all.stopped_at.max(part.stopped_at);
            all.has_more |= part.has_more;
            all.counts
                .iter_mut()
                .zip(part.counts)
                .for_each(|(sum, count)| *sum += count);
            all.queues.extend(part.queues);
            all.remembers_seconds = all.remembers_seconds.min(part.remembers_seconds);
            all.age_seconds = all.age_seconds.max(part.age_seconds);
        }

        // Each partition's input search may stop at a different position. End the page at the newest of those
        // positions, or the next page would skip jobs that were never searched.
        all.jobs.retain(|(place, _)| Some(*place) >= all.stopped_at);
        all.jobs.sort_by_key(|(place, _)| Reverse(*place));
        all.has_more |= all.jobs.len() > max;
        all.jobs.truncate(max);

        let last = if all.has_more { all.jobs.last() } else { None };
        let count = |state: State| all.counts[state as usize];
        Ok(JobList {
            next: last
                .map(|(place, _)| *place)
                .or(all.stopped_at)
                .map(|end| format!("{}{}", cursor_prefix(call.query.sort), end.text())),
            searched: search.map(|_| all.searched),
            counts: JobCounts {
                queued: count(State::Queued),
                running: count(State::Running),
                waiting: count(State::Waiting),
                quarantined: count(State::Quarantined),
                succeeded: count(State::Succeeded),
                cancelled: count(State::Cancelled),
                discarded: count(State::Discarded),
            },
            jobs: all.jobs.into_iter().map(|(_, job)| job).collect(),
            has_more_queues: all.queues.len() > QUEUES_MAX,
            queues: all.queues.into_iter().take(QUEUES_MAX).collect(),
            remembers_seconds: all.remembers_seconds,
            sample_age_seconds: all.age_seconds,
            missing_partitions: numbers(&gathered.missing),
        })
    }
}

impl Question for JobsQuery {
    const NAME: &'static str = "jobs";
    type Part = JobsPart;
    type Services = (JobPages, JobIndex, Resolver, Broker);

    async fn answer(
        &self,
        (pages, job_index, resolver, broker): &Self::Services,
        context: &RequestContext,
    ) -> Result<JobsPart, AdminAnswer> {
        let caller = &context.caller;
        let (filter, search) = filter(resolver, broker, caller, self.clone())?;
        if let Some(search) = search {
            return Box::pin(pages.search(caller, filter, &search, self.reveal)).await;
        }

        // Bypass the cache when job contents are revealed, because a cached page could still hold the error messages of
        // a queue that has since been purged.
        let max_age = if self.reveal { None } else { self.max_age };
        let computed = job_index.list_jobs(&filter, max_age).await?;
        Ok(JobsPart {
            age_seconds: computed.age_seconds(),
            ..Box::pin(pages.page(caller, &computed.answer, self.reveal)).await?
        })
    }
}

/// A service that builds one partition's page of the job list.
#[derive(Debug, Clone)]
pub(crate) struct JobPages {
    inputs: JobInputs,
    job_index: JobIndex,
    audit: AuditLog,
    broker: Broker,
    directory: Arc<Directory>,
    lookups: Arc<Lookups>,
}

impl FromState for JobPages {
    fn from_state(state: &ServerState) -> Self {
        Self {
            inputs: state.service(),
            job_index: state.service(),
            audit: state.service(),
            broker: state.service(),
            directory: state.service(),
            lookups: state.service(),
        }
    }
}

impl JobPages {
    async fn page(&self, caller: &Caller, found: &FoundJobs, reveals: bool) -> Result<JobsPart, AdminAnswer> {
        let mut excerpts = Vec::new().into_iter();
        if reveals {
            let jobs: Vec<_> = found
                .jobs
                .iter()
                .map(|found| (&found.queue, &found.job))
                .collect();
            excerpts = self.inputs.excerpts(caller, &jobs).await?.into_iter();
        }

        let reads: Vec<_> = found
            .jobs
            .iter()
            .map(|found| with_children(&self.broker, found))
            .collect();
        let parents = join_all(reads).await;

        let tenants = self.directory.records().tenants;
        let now = self.broker.wall_now();
        let jobs = found.jobs.iter().zip(parents).map(|(found, parent)| {
            let job = parent.as_deref().unwrap_or(&found.job);
            let row = job_row(&found.queue, job, found.hold, found.is_held_back, &tenants, now);
            (
                ListPosition::new(&self.broker, found.position),
                EncodedJson::new(&listed_job(row, excerpts.next())),
            )
        });

        Ok(JobsPart {
            jobs: jobs.collect(),
            has_more: found.has_more,
            counts: found.counts,
            queues: found.queues.iter().cloned().collect(),
            remembers_seconds: found.remembers_seconds,
            ..JobsPart::default()
        })
    }

    async fn search(
        &self,
        caller: &Caller,
        mut filter: JobFilter,
        search: &InputSearch,
        reveals: bool,
    ) -> Result<JobsPart, AdminAnswer> {
        let page = std::mem::replace(&mut filter.max, SEARCHED_MAX);
        let _turn = self.lookups.count_turn.lock().await;
        let (mut found, _) = self.job_index.read_jobs(&filter, None).await?;

        let names: Vec<_> = found
            .jobs
            .iter()
            .map(|found| (found.queue.clone(), found.job.spec.id.clone()))
            .collect();
        let results = search
            .run(&self.audit, &self.broker, caller, &names, page, SEARCH_TIME)
            .await?;

        let searched = results.len();
        let is_incomplete = found.has_more || searched < names.len();
        let last = if is_incomplete {
            found.jobs[..searched].last()
        } else {
            None
        };
        let stopped_at = last.map(|found| ListPosition::new(&self.broker, found.position));

        let mut results = results.into_iter();
        found.jobs.retain(|_| results.next() == Some(true));
        Ok(JobsPart {
            searched,
            stopped_at,
            has_more: false,
            ..self.page(caller, &found, reveals).await?
        })
    }
}

/// Reloads a job that is waiting for its children, because only the partition's owner has the counts of those children.
///
/// Returns `None` for any other job, and if the job has changed since it was listed.
async fn with_children(broker: &Broker, found: &FoundJob) -> Option<Box<Job>> {
    if found.job.awaited().is_none() || !found.job.waits_for_children() {
        return None;
    }
    let answer = Box::pin(broker.job(found.queue.clone(), found.job.spec.id.clone())).await;
    answer.ok()?.job.filter(|job| job.stamp() == found.job.stamp())
}

impl ListPosition {
    fn new(broker: &Broker, Position { created, row }: Position) -> Self {
        Self {
            created,
            partition: broker.partition_id(),
            row,
        }
    }

    fn parse(text: &str) -> Option<Self> {
        let (millis, rest) = text.split_once('-')?;
        let (row, partition) = rest.split_once('-').unwrap_or((rest, "0"));
        Some(Self {
            created: WallTime::from_millis(millis.parse().ok()?),
            partition: PartitionId(partition.parse().ok()?),
            row: row.parse().ok()?,
        })
    }

    fn text(self) -> String {
        let millis = self.created.as_millis();
        let row = self.row;
        match self.partition.0 {
            0 => format!("{millis}-{row}"),
            partition => format!("{millis}-{row}-{partition}"),
        }
    }

    /// Converts this cross-partition position into a cursor for `partition`. The cursor selects that partition's jobs
    /// that come after this position in the newest-first list.
    fn position_in(self, partition: PartitionId) -> Position {
        let row = match partition.cmp(&self.partition) {
            Ordering::Less => usize::MAX,
            Ordering::Equal => self.row,
            Ordering::Greater => 0,
        };
        Position {
            created: self.created,
            row,
        }
    }
}

/// Returns the text that starts the cursors of an order, so that a cursor of another order is rejected.
const fn cursor_prefix(sort: Option<JobSort>) -> &'static str {
    match sort {
        Some(JobSort::LongestRunning) => JobSort::CURSOR_PREFIX,
        None => "",
    }
}

fn filter(
    resolver: &Resolver,
    broker: &Broker,
    caller: &Caller,
    query: JobsQuery,
) -> Result<(JobFilter, Option<InputSearch>), AdminAnswer> {
    if query.reveal {
        caller.require_bodies()?;
    }

    let asked = JobCriteria {
        queue: query.queue,
        state: query.state,
        kind: query.kind,
        group: query.group,
        schedule: query.schedule,
        unread: query.unread,
        reason: query.reason,
        payload_version: read_version(query.payload_version)?,
        text: Some(query.text),
        input: query.input,
        wait: query.wait,
    };
    let Criteria {
        scope,
        mut selection,
        wait,
        input,
    } = Criteria::new(resolver, caller, query.tenant, asked)?;

    selection.is_by_running_time = query.sort == Some(JobSort::LongestRunning);
    if selection.is_by_running_time && selection.state != Some(State::Running) {
        return Err(invalid(
            "cannot sort these jobs by their running time".to_owned(),
            "sort=longest_running needs state=running",
            "?state=running&sort=longest_running",
        ));
    }

    let prefix = cursor_prefix(query.sort);
    let position = |text: &str| {
        let end = ListPosition::parse(text.strip_prefix(prefix)?)?;
        Some(end.position_in(broker.partition_id()))
    };
    selection.before = read(
        "after",
        query.after,
        position,
        "it must be `next` of the previous page",
    )?;

    let max = query.max.unwrap_or(PAGE).clamp(1, PAGE_MAX);
    Ok((
        JobFilter {
            scope,
            selection,
            wait,
            max,
        },
        input,
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_page_goes_on_with_exactly_the_older_jobs_of_each_partition() {
        let places: Vec<_> = (0..27)
            .map(|number| ListPosition {
                created: WallTime::from_millis(u64::from(number / 9)),
                partition: PartitionId(number / 3 % 3),
                row: number as usize % 3,
            })
            .collect();
        for end in &places {
            assert_eq!(ListPosition::parse(&end.text()), Some(*end));
            for job in &places {
                let ListPosition {
                    created,
                    partition,
                    row,
                } = *job;
                assert_eq!(Position { created, row } < end.position_in(partition), job < end);
            }
        }
    }
}
