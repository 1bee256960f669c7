//! The limits of a queue's jobs.

use std::borrow::Cow;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Limits on what a queue delivers. They hold across all workers and nodes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct QueueLimits<Seconds = u32> {
    /// Maximum number of jobs that run at once
    pub concurrency: Option<u32>,
    /// Maximum number of jobs of one group that run at once
    pub concurrency_per_group: Option<u32>,
    pub rate: Option<RateLimit<Seconds>>,
    /// The rate of each group. Jobs without a group are exempt
    pub rate_per_group: Option<RateLimit<Seconds>>,
    /// Time after which a quarantined job is discarded, from 1 second to 400 days
    pub quarantine_seconds: Option<Seconds>,
}

/// A rate limit: at most `jobs` jobs start in any window of `per_seconds` seconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "QueueRate")]
pub struct RateLimit<Seconds = u32> {
    pub jobs: u32,
    pub per_seconds: Seconds,
}

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
#[schemars(rename = "LimitsOfQueue")]
pub struct LimitsView<'a> {
    pub queue: Cow<'a, str>,
    #[serde(flatten)]
    pub limits: QueueLimits,
    /// Jobs and plain messages that are under a lease now
    pub running: u64,
}
