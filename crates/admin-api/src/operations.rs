//! Operations: whatever takes long, in one form. So far these are the moves out of dead-letter queues.

use std::cmp::Reverse;

use queue_core::{MoveTask, TaskFailure, TaskStatus};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use turns::aside;
use types::{QueueKey, TenantId};

use crate::answer::AdminAnswer;
use crate::api::AdminApi;
use crate::refusals::{not_found, refused};

/// Most operations in a list. Each queue keeps its last ten, so there can be a million.
const LISTED_MAX: usize = 1_000;

/// The operation that a path names.
#[derive(Debug, Deserialize, JsonSchema)]
pub(crate) struct OperationPath {
    /// The id of the operation
    pub(crate) id: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
enum OperationKind {
    Redrive,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
enum OperationState {
    Running,
    Completed,
    Cancelled,
    Failed,
}

/// A long-running operation
#[derive(Debug, Clone, PartialEq, Serialize, JsonSchema)]
pub(crate) struct Operation {
    pub(crate) id: String,
    kind: OperationKind,
    state: OperationState,
    /// Messages moved so far
    done: u64,
    /// Messages to move when it started
    total: u64,
    /// Maximum number of messages per second
    rate: Option<u32>,
    /// Why it failed
    error: Option<&'static str>,
    started: String,
    /// ACCOUNT/QUEUE
    source: String,
    /// ACCOUNT/QUEUE; null if each message returns to the queue it came from
    destination: Option<String>,
}

impl Operation {
    pub(crate) fn new(source: &QueueKey, task: &MoveTask) -> Self {
        let (state, error) = match task.status {
            TaskStatus::Running => (OperationState::Running, None),
            TaskStatus::Completed => (OperationState::Completed, None),
            TaskStatus::Cancelled => (OperationState::Cancelled, None),
            TaskStatus::Failed(TaskFailure::NoDestination) => (
                OperationState::Failed,
                Some("the destination was deleted or has another type"),
            ),
            TaskStatus::Failed(TaskFailure::NoOrigin) => (
                OperationState::Failed,
                Some("a message has no queue to return to: name a destination"),
            ),
        };
        let text = |key: &QueueKey| format!("{}/{}", key.tenant, key.name);
        Self {
            id: task.id.to_string(),
            kind: OperationKind::Redrive,
            state,
            done: task.moved,
            total: task.to_move,
            rate: task.rate,
            error,
            started: task.started.to_rfc3339(),
            source: text(source),
            destination: task.destination.as_ref().map(text),
        }
    }
}

/// Operations, newest first
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct OperationList {
    /// At most 1,000: those that are running, and then the newest of the others
    pub(crate) operations: Vec<Operation>,
    /// How many there are in all
    total: usize,
}

impl OperationList {
    fn new(mut tasks: Vec<(&QueueKey, &MoveTask)>) -> Self {
        let total = tasks.len();
        tasks.sort_by_key(|(_, task)| Reverse((task.status == TaskStatus::Running, task.started)));
        tasks.truncate(LISTED_MAX);
        tasks.sort_by_key(|(_, task)| Reverse(task.started));
        let operations = tasks.iter().map(|(source, task)| Operation::new(source, task));
        Self {
            operations: operations.collect(),
            total,
        }
    }
}

impl AdminApi {
    /// Returns the operations of one account, or of all.
    pub(crate) async fn operations(&self, tenant: Option<TenantId>) -> Result<OperationList, AdminAnswer> {
        let state = self.broker.state().await.map_err(|error| refused(&error))?;
        let is_wanted = |(source, _): &(&QueueKey, _)| tenant.is_none_or(|tenant| tenant == source.tenant);
        Ok(aside(|| {
            OperationList::new(state.move_tasks().filter(is_wanted).collect())
        }))
    }

    pub(crate) async fn operation(&self, id: &str) -> Result<(QueueKey, MoveTask), AdminAnswer> {
        let state = self.broker.state().await.map_err(|error| refused(&error))?;
        let found = aside(|| state.move_tasks().find(|(_, task)| task.id.to_string() == id));
        let (source, task) = found.ok_or_else(|| not_found("operation", id, None))?;
        Ok((source.clone(), task.clone()))
    }
}
