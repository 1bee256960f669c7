//! The calls with which an application manages a queue: lists, counts, pauses, and actions on many jobs.

use std::collections::{BTreeMap, VecDeque};

use ::client::jobs::encode;
use http::Method;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::client::connection::Client;
use crate::client::transport::Transport;
use crate::values::error::Error;
use crate::values::job_info::JobInfo;

/// Maximum number of jobs that the server returns in one page of a list.
const PAGE_JOBS_MAX: usize = 100;

/// A selection of a queue's jobs. A job must match every condition.
///
/// An action on many jobs needs a condition or [`JobFilter::all`], and an empty text is an error. A missing value
/// therefore cannot widen a cancel.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[must_use]
pub struct JobFilter {
    conditions: BTreeMap<&'static str, Value>,
    is_all: bool,
}

/// The pace of a replay of quarantined jobs.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[must_use]
pub struct ReplayOptions(BTreeMap<&'static str, u64>);

/// The matching jobs of a queue, which are read from the server one page at a time.
#[derive(Debug)]
#[must_use = "no job is read until `next` or `take` is awaited"]
pub struct JobList {
    transport: Transport,
    queue: String,
    filter: JobFilter,
    page: VecDeque<JobInfo>,
    /// The cursor of the next page, which is empty for the first page. `None` after the last page.
    cursor: Option<String>,
}

/// The number of a queue's jobs in each state. Each job is counted once.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct JobCounts {
    /// Queued jobs whose start time has not come.
    pub scheduled: u64,
    /// The other queued jobs.
    pub due: u64,
    pub running: u64,
    pub waiting: u64,
    pub quarantined: u64,
    pub succeeded: u64,
    pub cancelled: u64,
    pub discarded: u64,
}

/// Whether a queue delivers its jobs.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[non_exhaustive]
pub struct PauseInfo {
    pub queue: String,
    pub paused: bool,
}

/// The progress of a queue's replay.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[non_exhaustive]
pub struct ReplayInfo {
    /// `running`, `completed`, `cancelled` or `stopped`.
    pub status: String,
    pub to_replay: u64,
    pub replayed: u64,
    pub succeeded: u64,
    /// Replayed jobs that are quarantined again.
    pub quarantined: u64,
    /// Jobs that stay quarantined: children that their parents no longer want, and jobs whose lifetime is over.
    pub skipped: u64,
}

#[derive(Deserialize)]
struct Page {
    jobs: VecDeque<JobInfo>,
    next: Option<String>,
}

#[derive(Deserialize)]
struct CountsPage {
    counts: JobCounts,
    scheduled: u64,
    due: u64,
}

#[derive(Deserialize)]
struct ActionPage {
    done: u64,
    next: Option<String>,
}

impl JobFilter {
    /// Selects every job.
    pub fn all() -> Self {
        Self {
            is_all: true,
            ..Self::default()
        }
    }

    /// Selects the jobs in a [state](JobInfo::state).
    pub fn state(self, state: &str) -> Self {
        self.with("state", state.into())
    }

    /// Selects the jobs of a kind.
    pub fn kind(self, kind: &str) -> Self {
        self.with("kind", kind.into())
    }

    /// Selects the jobs whose last error has this code.
    pub fn code(self, code: &str) -> Self {
        self.with("code", code.into())
    }

    /// Selects the jobs of a group.
    pub fn group(self, group: &str) -> Self {
        self.with("group", group.into())
    }

    /// Selects the jobs with a payload version.
    pub fn payload_version(self, version: u32) -> Self {
        self.with("payload_version", version.into())
    }

    /// Selects the jobs whose ids begin with this text.
    pub fn prefix(self, prefix: &str) -> Self {
        self.with("prefix", prefix.into())
    }

    fn with(mut self, name: &'static str, value: Value) -> Self {
        self.conditions.insert(name, value);
        self
    }

    fn check(&self) -> Result<(), Error> {
        match self
            .conditions
            .iter()
            .find(|(_, value)| value.as_str() == Some(""))
        {
            Some((name, _)) => Err(Error::Setup(format!("the filter {name} must not be empty"))),
            None => Ok(()),
        }
    }

    /// Returns the conditions as the body of an action on many jobs.
    fn encode(&self) -> Result<Value, Error> {
        self.check()?;
        if self.conditions.is_empty() && !self.is_all {
            let text = "an action on many jobs needs a filter with a condition, or `JobFilter::all()`";
            return Err(Error::Setup(text.to_owned()));
        }
        Ok(json!(self.conditions))
    }
}

impl ReplayOptions {
    /// Limits how many jobs are replayed each second.
    pub fn rate(self, jobs: u32) -> Self {
        self.with("rate", jobs.into())
    }

    /// Sets the number of jobs that must end before the others start.
    pub fn canary(self, jobs: u64) -> Self {
        self.with("canary", jobs)
    }

    /// Limits how many jobs are replayed in all.
    pub fn max(self, jobs: u64) -> Self {
        self.with("max", jobs)
    }

    fn with(mut self, name: &'static str, value: u64) -> Self {
        self.0.insert(name, value);
        self
    }
}

impl JobList {
    /// Returns the next job, or `None` after the last job.
    pub async fn next(&mut self) -> Result<Option<JobInfo>, Error> {
        self.filter.check()?;
        while self.page.is_empty()
            && let Some(cursor) = &self.cursor
        {
            let path = self.path(cursor);
            let Page { jobs, next } = self.transport.request(Method::GET, &path, &Value::Null).await?;
            self.page = jobs;
            self.cursor = next;
        }
        Ok(self.page.pop_front())
    }

    /// Returns the next jobs, up to `limit`.
    pub async fn take(&mut self, limit: usize) -> Result<Vec<JobInfo>, Error> {
        let mut jobs = Vec::new();
        while jobs.len() < limit
            && let Some(job) = self.next().await?
        {
            jobs.push(job);
        }
        Ok(jobs)
    }

    fn path(&self, cursor: &str) -> String {
        let mut path = format!("/jobs/{}?max={PAGE_JOBS_MAX}", encode(&self.queue));
        for (name, value) in &self.filter.conditions {
            let text = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
            path += &format!("&{name}={}", encode(&text));
        }
        if !cursor.is_empty() {
            path += &format!("&after={}", encode(cursor));
        }
        path
    }
}

impl Client {
    /// Lists the matching jobs of a queue.
    pub fn jobs(&self, queue: &str, filter: &JobFilter) -> JobList {
        JobList {
            transport: self.transport.clone(),
            queue: queue.to_owned(),
            filter: filter.clone(),
            page: VecDeque::new(),
            cursor: Some(String::new()),
        }
    }

    /// Counts the jobs of a queue.
    pub async fn counts(&self, queue: &str) -> Result<JobCounts, Error> {
        let path = format!("/jobs/{}?max=0", encode(queue));
        let page: CountsPage = self.transport.request(Method::GET, &path, &Value::Null).await?;
        Ok(JobCounts {
            scheduled: page.scheduled,
            due: page.due,
            ..page.counts
        })
    }

    /// Stops a queue from delivering. Running jobs continue, and submissions are accepted. This call and the other
    /// actions on a queue need a key without scopes.
    pub async fn pause(&self, queue: &str) -> Result<PauseInfo, Error> {
        let path = format!("/jobs/{}/pause", encode(queue));
        self.transport.request(Method::POST, &path, &json!({})).await
    }

    /// Lets a paused queue deliver again.
    pub async fn resume(&self, queue: &str) -> Result<PauseInfo, Error> {
        let path = format!("/jobs/{}/resume", encode(queue));
        self.transport.request(Method::POST, &path, &json!({})).await
    }

    /// Cancels the matching jobs that are queued, waiting or running, and returns their number.
    pub async fn cancel_jobs(&self, queue: &str, filter: &JobFilter) -> Result<u64, Error> {
        self.act_on_jobs(queue, "cancel", filter).await
    }

    /// Discards the matching jobs that are quarantined, and returns their number.
    pub async fn discard_jobs(&self, queue: &str, filter: &JobFilter) -> Result<u64, Error> {
        self.act_on_jobs(queue, "discard", filter).await
    }

    /// Makes the matching jobs that are queued or waiting due at once, and returns their number.
    pub async fn run_jobs(&self, queue: &str, filter: &JobFilter) -> Result<u64, Error> {
        self.act_on_jobs(queue, "run", filter).await
    }

    /// Starts a replay of the matching quarantined jobs, which runs in the server. The filter can have a group, a kind,
    /// a code and a payload version.
    pub async fn replay_jobs(
        &self,
        queue: &str,
        filter: &JobFilter,
        options: &ReplayOptions,
    ) -> Result<ReplayInfo, Error> {
        let mut body = filter.encode()?;
        for (name, value) in &options.0 {
            body[*name] = (*value).into();
        }
        self.transport
            .request(Method::POST, &replay_path(queue), &body)
            .await
    }

    /// Returns the progress of the queue's latest replay.
    pub async fn replay_progress(&self, queue: &str) -> Result<ReplayInfo, Error> {
        self.transport
            .request(Method::GET, &replay_path(queue), &Value::Null)
            .await
    }

    async fn act_on_jobs(&self, queue: &str, verb: &str, filter: &JobFilter) -> Result<u64, Error> {
        let path = format!("/jobs/{}/{verb}", encode(queue));
        let mut body = filter.encode()?;
        if filter.conditions.is_empty() {
            body["all"] = true.into();
        }

        let mut total = 0;
        loop {
            let ActionPage { done, next } = self.transport.request(Method::POST, &path, &body).await?;
            total += done;
            match next {
                Some(cursor) => body["after"] = cursor.into(),
                None => return Ok(total),
            }
        }
    }
}

fn replay_path(queue: &str) -> String {
    format!("/quarantine/{}/replay", encode(queue))
}
