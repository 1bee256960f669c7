//! The requests by which an application manages a queue: pauses, and actions on many jobs.

use std::borrow::Cow;
use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::job::states;

/// Whether a queue delivers its messages.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct QueuePause<'a> {
    pub queue: Cow<'a, str>,
    pub paused: bool,
}

/// The jobs of one queue that an action applies to. It needs a filter, or `all`.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct JobsActionInput {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "states")]
    pub state: Option<String>,
    pub kind: Option<String>,
    pub code: Option<String>,
    pub group: Option<String>,
    pub payload_version: Option<u32>,
    /// Only ids that begin with this
    pub prefix: Option<String>,
    /// Selects every job that the action applies to
    pub all: Option<bool>,
    /// Only counts all matching jobs, in `done`
    pub dry_run: Option<bool>,
    /// The `next` of the call before
    pub after: Option<String>,
}

/// The outcome of one call of an action on many jobs.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct JobsActionOutcome {
    pub done: u64,
    /// The jobs among `done` that a cancel has not ended yet, because their worker has to stop or to run their undos
    pub requested: u64,
    /// Jobs that matched, and were left as they were
    pub skipped: u64,
    /// `skipped` by reason, which is `changed`, `gone`, `ended`, `wrong_state` or `workflow_waits`
    pub skipped_by_reason: BTreeMap<String, u64>,
    /// `after` of the next call, if more jobs match
    pub next: Option<String>,
}

impl JobsActionOutcome {
    /// Counts `count` jobs as skipped for a reason.
    pub fn skip(&mut self, reason: &str, count: u64) {
        self.skipped += count;
        *self.skipped_by_reason.entry(reason.to_owned()).or_default() += count;
    }
}
