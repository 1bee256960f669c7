//! The requests by which an application manages a queue: pauses, and actions on many jobs.

use std::borrow::Cow;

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
    /// Jobs that matched, but had changed when their turn came
    pub skipped: u64,
    /// `after` of the next call, if more jobs match
    pub next: Option<String>,
}
