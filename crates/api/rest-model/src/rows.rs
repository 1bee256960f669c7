//! The history of a workflow, with one row for each step, wait and child.

use std::borrow::Cow;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::time::Time;
use crate::workflow::ChildCounts;

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct RowsQuery {
    /// Leaves out the children of gathers, which the row of each gather counts
    pub fold: bool,
}

#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct WorkflowRows {
    /// All rows, ordered by `at`
    pub rows: Vec<WorkflowRow>,
}

/// A step, a wait, a child or a gather of a workflow
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(!default)]
pub struct WorkflowRow {
    /// `children` is a gather or another wait for children. If the timeline no longer shows the type, `wait` stands for
    /// any wait whose time is over, and `call` for a step or a wait that was cancelled
    #[serde(rename = "type")]
    #[schemars(extend("enum" = [
        "step", "undo", "rollback", "child", "children", "sleep", "signal", "message", "select", "room", "wait", "call",
    ]))]
    pub kind: Cow<'static, str>,
    /// Null for a wait that a cancel of the job has ended, because its name is not kept
    pub name: Option<String>,
    /// A child has the state of its job, or `lost`. A row of the type `wait` is `ended`
    #[schemars(extend("enum" = [
        "queued", "running", "waiting", "retrying", "unfinished", "succeeded", "received", "elapsed", "ended", "timed_out",
        "failed", "quarantined", "cancelled", "discarded", "lost",
    ]))]
    pub state: Cow<'static, str>,
    /// The start of the row; if that is unknown, the first time at which the row is known to have existed
    pub at: Time,
    /// Null if the row has not ended
    pub ended: Option<Time>,
    /// The duration, or the duration so far; null if it is unknown or below a millisecond
    pub millis: Option<u64>,
    /// True if the start is not stored, and was inferred from the events before the row
    pub estimated: bool,
    /// The channel or the signal that has ended a select
    #[serde(skip_serializing_if = "Option::is_none")]
    pub source: Option<String>,
    /// The time at which a pending wait times out, or at which the retry of a step is due
    #[serde(skip_serializing_if = "Option::is_none")]
    pub until: Option<Time>,
    /// Number of failed attempts of a step that has no outcome yet
    #[serde(skip_serializing_if = "Option::is_none")]
    pub attempts: Option<u32>,
    /// The code of the last error
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error_code: Option<String>,
    /// The child's step in which the error occurred
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failed_step: Option<String>,
    /// True for a recorded failure of a quarantined job that a replay keeps, so that the handler sees the failure again
    #[serde(skip_serializing_if = "Option::is_none")]
    pub kept_by_replay: Option<bool>,
    /// With `kept_by_replay`: whether a replay accepts the row's name as `from_step`
    #[serde(skip_serializing_if = "Option::is_none")]
    pub can_rerun: Option<bool>,
    /// The children of a gather, by state
    #[serde(skip_serializing_if = "Option::is_none")]
    pub children: Option<ChildCounts>,
    /// The queue of a child, unless the child is lost
    #[serde(skip_serializing_if = "Option::is_none")]
    pub queue: Option<String>,
    /// The id of a child; present whenever `queue` is
    #[serde(skip_serializing_if = "Option::is_none")]
    pub id: Option<String>,
    /// The length of the row's output, if it has one
    #[serde(skip_serializing_if = "Option::is_none")]
    pub output_bytes: Option<u32>,
    /// With `output_bytes`: the type under which the list of parts has the output
    #[serde(skip_serializing_if = "Option::is_none")]
    pub part_type: Option<Cow<'static, str>>,
}
