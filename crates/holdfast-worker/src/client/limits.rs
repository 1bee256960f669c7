//! Per-queue job limits, which apply across all workers, and the calls that manage the limits.

use std::time::Duration;

use ::client::jobs::encode;
use http::Method;
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::client::connection::Client;
use crate::values::error::{Error, whole_seconds};
use crate::values::new_job::without_nulls;

/// The limits of a queue. By default nothing is limited.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Limits {
    pub concurrency: Option<u32>,
    pub concurrency_per_group: Option<u32>,
    pub rate: Option<Rate>,
    pub rate_per_group: Option<Rate>,
    pub quarantine_seconds: Option<u32>,
}

/// A rate limit: at most `jobs` jobs may start in any period of `per_seconds` seconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Rate {
    pub jobs: u32,
    pub per_seconds: u32,
}

/// The limits of a queue, and how many jobs are running.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[non_exhaustive]
pub struct LimitsInfo {
    #[serde(flatten)]
    pub limits: Limits,
    pub running: u64,
}

impl Limits {
    /// Limits how many jobs run at once.
    #[must_use]
    pub const fn concurrency(mut self, jobs: u32) -> Self {
        self.concurrency = Some(jobs);
        self
    }

    /// Limits how many jobs of each group run at once.
    #[must_use]
    pub const fn concurrency_per_group(mut self, jobs: u32) -> Self {
        self.concurrency_per_group = Some(jobs);
        self
    }

    /// Limits how many jobs start in any period of this length.
    #[must_use]
    pub fn rate(mut self, jobs: u32, period: Duration) -> Self {
        let per_seconds = whole_seconds(period);
        self.rate = Some(Rate { jobs, per_seconds });
        self
    }

    /// Limits how many jobs of each group start in any period of this length. Jobs without a group are exempt.
    #[must_use]
    pub fn rate_per_group(mut self, jobs: u32, period: Duration) -> Self {
        let per_seconds = whole_seconds(period);
        self.rate_per_group = Some(Rate { jobs, per_seconds });
        self
    }

    /// Limits how long a job stays quarantined before it is discarded, up to 400 days.
    #[must_use]
    pub fn quarantine(mut self, lifetime: Duration) -> Self {
        self.quarantine_seconds = Some(whole_seconds(lifetime));
        self
    }
}

impl Client {
    /// Replaces all limits of a queue.
    pub async fn set_limits(&self, queue: &str, limits: Limits) -> Result<(), Error> {
        let body = without_nulls(json!(limits));
        let IgnoredAny = self.transport.request(Method::PUT, &path(queue), &body).await?;
        Ok(())
    }

    /// Returns the limits of a queue.
    pub async fn limits(&self, queue: &str) -> Result<LimitsInfo, Error> {
        self.transport
            .request(Method::GET, &path(queue), &Value::Null)
            .await
    }

    /// Removes all limits of a queue.
    pub async fn delete_limits(&self, queue: &str) -> Result<(), Error> {
        let path = path(queue);
        let IgnoredAny = self
            .transport
            .request(Method::DELETE, &path, &Value::Null)
            .await?;
        Ok(())
    }
}

fn path(queue: &str) -> String {
    format!("/limits/{}", encode(queue))
}
