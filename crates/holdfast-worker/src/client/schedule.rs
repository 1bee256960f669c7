//! Schedules, which submit a job at set times, and the calls that manage them.

use std::time::Duration;

use ::client::jobs::{AcceptedJob, encode};
use http::Method;
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::client::connection::Client;
use crate::client::job_handle::JobHandle;
use crate::client::submitting::warn_if_blocked;
use crate::values::error::{Error, whole_seconds};
use crate::values::new_job::{NewJob, random_id, without_nulls};

/// A job and the times (ticks) at which to submit it. Each tick gets its own job id, so the id of the given job is
/// ignored.
#[derive(Debug, Clone, Serialize)]
#[must_use = "a schedule does nothing until `Client::set_schedule` stores it"]
pub struct Schedule {
    cron: Option<String>,
    every_seconds: Option<u32>,
    timezone: Option<String>,
    missed: Option<Missed>,
    overlap: Option<Overlap>,
    #[serde(skip)]
    job: NewJob,
}

/// The policy for ticks that were missed while the server was down.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Missed {
    Latest,
    All,
    None,
}

/// The policy for a tick that is due while the previous tick's job is unfinished.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Overlap {
    Allow,
    Skip,
}

/// A schedule as the server returns it. Times are in RFC 3339.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[non_exhaustive]
pub struct ScheduleInfo {
    pub queue: String,
    pub name: String,
    pub kind: Option<String>,
    pub cron: Option<String>,
    pub every_seconds: Option<u32>,
    pub timezone: Option<String>,
    pub missed: Missed,
    pub overlap: Overlap,
    pub paused: bool,
    /// The times of the next five ticks. Empty while the schedule is paused.
    pub next: Vec<String>,
    pub last: Option<LastTick>,
    /// Number of ticks skipped because of `missed` and `overlap`.
    pub skipped: u64,
    pub warning: Option<CronWarning>,
}

/// A warning that the schedule probably does not tick as its author expects, with the spellings that avoid it.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[non_exhaustive]
pub struct CronWarning {
    pub message: String,
}

/// The latest tick that submitted a job.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[non_exhaustive]
pub struct LastTick {
    pub at: String,
    pub job_id: String,
}

#[derive(Deserialize)]
struct Page {
    schedules: Vec<ScheduleInfo>,
    next: Option<String>,
}

impl Schedule {
    /// Submits the job at the times of a cron expression: five fields, or a name such as `@daily`.
    pub fn cron(expression: &str, job: NewJob) -> Self {
        Self::new(Some(expression.to_owned()), None, job)
    }

    /// Submits the job at a fixed interval.
    pub fn every(interval: Duration, job: NewJob) -> Self {
        Self::new(None, Some(whole_seconds(interval)), job)
    }

    const fn new(cron: Option<String>, every_seconds: Option<u32>, job: NewJob) -> Self {
        Self {
            cron,
            every_seconds,
            timezone: None,
            missed: None,
            overlap: None,
            job,
        }
    }

    /// Sets the zone of a cron expression by its IANA name. The default is UTC.
    pub fn timezone(mut self, name: &str) -> Self {
        self.timezone = Some(name.to_owned());
        self
    }

    /// Sets which missed ticks run. The default is the latest.
    pub const fn missed(mut self, missed: Missed) -> Self {
        self.missed = Some(missed);
        self
    }

    /// Sets whether the jobs of two ticks may overlap. By default they may.
    pub const fn overlap(mut self, overlap: Overlap) -> Self {
        self.overlap = Some(overlap);
        self
    }

    fn encode(&self) -> Result<Value, Error> {
        self.job.reject_replace("a schedule")?;

        let mut body = self.job.encode()?;
        body["id"] = Value::Null;
        for (name, value) in json!(self).as_object().into_iter().flatten() {
            body[name] = value.clone();
        }
        Ok(without_nulls(body))
    }
}

impl Client {
    /// Creates or updates a schedule. Setting an identical schedule changes nothing, so an application can call this at
    /// every start.
    pub async fn set_schedule(
        &self,
        queue: &str,
        name: &str,
        schedule: &Schedule,
    ) -> Result<ScheduleInfo, Error> {
        let path = path(queue, name, "");
        let body = schedule.encode()?;
        let stored: ScheduleInfo = self.transport.request(Method::PUT, &path, &body).await?;

        if let Some(warning) = &stored.warning {
            tracing::warn!(queue, schedule = name, "{}", warning.message);
        }
        Ok(stored)
    }

    /// Returns a schedule with its next times.
    pub async fn schedule(&self, queue: &str, name: &str) -> Result<ScheduleInfo, Error> {
        let path = path(queue, name, "");
        self.transport.request(Method::GET, &path, &Value::Null).await
    }

    /// Returns all schedules of a queue.
    pub async fn schedules(&self, queue: &str) -> Result<Vec<ScheduleInfo>, Error> {
        let mut all = Vec::new();
        let mut query = String::new();
        loop {
            let path = format!("/schedules/{}{query}", encode(queue));
            let Page { schedules, next } = self.transport.request(Method::GET, &path, &Value::Null).await?;
            all.extend(schedules);
            let Some(after) = next else { return Ok(all) };
            query = format!("?after={}", encode(&after));
        }
    }

    /// Stops a schedule from submitting jobs.
    pub async fn pause_schedule(&self, queue: &str, name: &str) -> Result<ScheduleInfo, Error> {
        let path = path(queue, name, "/pause");
        self.transport.request(Method::POST, &path, &json!({})).await
    }

    /// Resumes a paused schedule from its next tick.
    pub async fn resume_schedule(&self, queue: &str, name: &str) -> Result<ScheduleInfo, Error> {
        let path = path(queue, name, "/resume");
        self.transport.request(Method::POST, &path, &json!({})).await
    }

    /// Submits the job of a schedule now, in addition to its ticks.
    pub async fn run_schedule(&self, queue: &str, name: &str) -> Result<JobHandle, Error> {
        // The request carries a job id, so that a retry does not add a second job.
        let id = format!("{name}-{}", random_id());
        let path = path(queue, name, "/run");
        let body = json!({ "id": id });
        let job: AcceptedJob = self.transport.request(Method::POST, &path, &body).await?;

        warn_if_blocked(queue, &id, &job);
        Ok(JobHandle {
            is_new: job.id == id,
            ..self.job(queue, &job.id)
        })
    }

    /// Deletes a schedule. Jobs that the schedule has already submitted are kept.
    pub async fn delete_schedule(&self, queue: &str, name: &str) -> Result<(), Error> {
        let path = path(queue, name, "");
        let IgnoredAny = self
            .transport
            .request(Method::DELETE, &path, &Value::Null)
            .await?;
        Ok(())
    }
}

fn path(queue: &str, name: &str, verb: &str) -> String {
    format!("/schedules/{}/{}{verb}", encode(queue), encode(name))
}
