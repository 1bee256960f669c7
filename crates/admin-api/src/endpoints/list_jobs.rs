//! `GET /api/v1/jobs`: the jobs of all queues, newest first.

use job_core::{Filter, Position, Selection, State, Word};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use types::WallTime;

use crate::endpoint::{Access, AdminAnswer, AdminApi, Call, Endpoint, Method, Nothing};
use crate::job_lists::{JobFilter, given};
use crate::job_row::JobRow;
use crate::refusals::invalid;

const PAGE: usize = 50;
const PAGE_MAX: usize = 200;

pub(crate) struct ListJobs;

#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct JobsQuery {
    /// Only jobs of this account
    tenant: Option<String>,
    /// Only jobs of queues with this name
    queue: Option<String>,
    /// queued, running, waiting, quarantined, succeeded, cancelled or discarded
    state: Option<String>,
    /// Only jobs of this kind
    kind: Option<String>,
    /// Only jobs whose last failure has this code
    reason: Option<String>,
    /// Only jobs with this payload version
    payload_version: Option<String>,
    /// Only jobs whose ids contain this, in any case
    #[serde(default)]
    text: String,
    /// `next` of the previous page
    after: Option<String>,
    /// Jobs per page, 1 to 200
    max: Option<usize>,
    /// Accepts an answer that is this many seconds old, or up to 10 if it has to read very many jobs
    max_age: Option<u32>,
}

#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct JobList {
    jobs: Vec<JobRow>,
    /// `after` for the next page; null on the last page
    next: Option<String>,
    counts: JobCounts,
    /// The names of up to 100 queues that have jobs
    queues: Vec<String>,
    /// For how long a job is known after its end
    remembers_seconds: u64,
    sample_age_seconds: f64,
}

/// Jobs by state; of the filters, only `tenant` and `queue` apply
#[derive(Debug, Serialize, JsonSchema)]
struct JobCounts {
    queued: u64,
    running: u64,
    waiting: u64,
    quarantined: u64,
    succeeded: u64,
    cancelled: u64,
    discarded: u64,
}

impl Endpoint for ListJobs {
    const METHOD: Method = Method::GET;
    const PATH: &'static str = "/api/v1/jobs";
    const SUMMARY: &'static str = "Lists the jobs of all queues, newest first, with counts by state";
    const ACCESS: Access = Access::Viewer;
    type Path = Nothing;
    type Query = JobsQuery;
    type Body = Nothing;
    type Reply = JobList;

    async fn run(api: &AdminApi, call: Call<Self>) -> Result<JobList, AdminAnswer> {
        let max_age = call.query.max_age;
        let computed = api.list_jobs(&filter(api, call.query)?, max_age).await?;
        let (found, tenants, now) = (
            &computed.answer,
            api.directory.said().tenants,
            api.broker.wall_now(),
        );
        let count = |state: State| found.counts[state as usize];
        let rows = found
            .jobs
            .iter()
            .map(|(queue, job)| JobRow::new(queue, job, &tenants, now));
        Ok(JobList {
            jobs: rows.collect(),
            next: found
                .next
                .map(|next| format!("{}-{}", next.created.as_millis(), next.row)),
            counts: JobCounts {
                queued: count(State::Queued),
                running: count(State::Running),
                waiting: count(State::Waiting),
                quarantined: count(State::Quarantined),
                succeeded: count(State::Succeeded),
                cancelled: count(State::Cancelled),
                discarded: count(State::Discarded),
            },
            queues: found.queues.clone(),
            remembers_seconds: found.remembers_seconds,
            sample_age_seconds: computed.age_seconds(),
        })
    }
}

fn filter(api: &AdminApi, query: JobsQuery) -> Result<JobFilter, AdminAnswer> {
    const WORD: &str = "it must have 1 to 64 letters, digits, '.', '_' and '-'";
    let word = |text: &str| text.parse::<Word>().ok();
    let states = format!("it must be one of {}", State::ALL.map(State::name).join(", "));
    let state = |text: &str| State::ALL.into_iter().find(|state| state.name() == text);
    let position = |text: &str| {
        let (millis, row) = text.split_once('-')?;
        let (created, row) = (WallTime::from_millis(millis.parse().ok()?), row.parse().ok()?);
        Some(Position { created, row })
    };
    let version = |text: &str| text.parse().ok();
    Ok(JobFilter {
        scope: api.scope(query.tenant, query.queue)?,
        selection: Selection {
            state: read("state", query.state, state, &states)?,
            filter: Filter {
                code: read("reason", query.reason, word, WORD)?,
                kind: read("kind", query.kind, word, WORD)?,
                payload_version: read(
                    "payload_version",
                    query.payload_version,
                    version,
                    "it must be a whole number",
                )?,
            },
            text: query.text,
            before: read(
                "after",
                query.after,
                position,
                "it must be `next` of the previous page",
            )?,
        },
        max: query.max.unwrap_or(PAGE).clamp(1, PAGE_MAX),
    })
}

fn read<T>(
    name: &str,
    value: Option<String>,
    parse: impl Fn(&str) -> Option<T>,
    rule: &str,
) -> Result<Option<T>, AdminAnswer> {
    let refuse = |text: &str| {
        invalid(
            format!("{name} cannot be {text:?}"),
            rule,
            "correct it, or leave it out",
        )
    };
    given(value)
        .map(|text| parse(&text).ok_or_else(|| refuse(&text)))
        .transpose()
}
