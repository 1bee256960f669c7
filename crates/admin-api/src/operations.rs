//! Operations: whatever takes long, in one form. These are the tasks that move or delete the messages of a queue.

use std::cmp::Reverse;

use queue_core::{MoveTask, Origins, TaskFailure, TaskStatus};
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
    Delete,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
enum OperationState {
    Running,
    Completed,
    Cancelled,
    Failed,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
enum OperationError {
    NoDestination,
    NoSource,
}

/// A long-running operation
#[derive(Debug, Clone, Serialize, JsonSchema)]
pub(crate) struct Operation {
    #[serde(flatten)]
    progress: Progress,
    /// Since it started
    age_seconds: f64,
}

// What changes only when the operation does, so that a stream of events can tell.
#[derive(Debug, Clone, PartialEq, Serialize, JsonSchema)]
pub(crate) struct Progress {
    pub(crate) id: String,
    kind: OperationKind,
    state: OperationState,
    /// Messages moved or deleted so far
    done: u64,
    /// Messages to take when it started
    total: u64,
    /// Maximum number of messages per second
    rate: Option<u32>,
    /// How long the rest takes at that rate; null without one, and when it has ended
    seconds_left: Option<u64>,
    /// Why it failed
    error: Option<&'static str>,
    error_code: Option<OperationError>,
    started: String,
    /// ACCOUNT/QUEUE
    source: String,
    /// ACCOUNT/QUEUE; null if each message returns to the queue it came from, or is deleted
    destination: Option<String>,
    /// The account of `source`
    account: String,
    /// The name of `source`
    queue: String,
    /// Names of the queues that messages move to, as far as they are known
    destinations: Vec<String>,
}

impl Operation {
    pub(crate) fn new(api: &AdminApi, source: &QueueKey, task: &MoveTask) -> Self {
        Self {
            progress: Progress::new(api, source, task),
            age_seconds: api.seconds_since(task.started),
        }
    }
}

impl Progress {
    fn new(api: &AdminApi, source: &QueueKey, task: &MoveTask) -> Self {
        let (state, error_code) = match task.status {
            TaskStatus::Running => (OperationState::Running, None),
            TaskStatus::Completed => (OperationState::Completed, None),
            TaskStatus::Cancelled => (OperationState::Cancelled, None),
            TaskStatus::Failed(TaskFailure::NoDestination) => {
                (OperationState::Failed, Some(OperationError::NoDestination))
            }
            TaskStatus::Failed(TaskFailure::NoOrigin) => {
                (OperationState::Failed, Some(OperationError::NoSource))
            }
        };
        let deletes = task.selective.as_ref().is_some_and(|task| task.deletes);
        let origins = task.selective.as_ref().map(|task| &task.selection.origins);
        let destinations = match (&task.destination, origins) {
            (Some(key), _) => vec![api.name_of(key)],
            (None, Some(Origins::Among(keys))) if !deletes => {
                keys.iter().map(|key| api.name_of(key)).collect()
            }
            (None, _) => Vec::new(),
        };
        let text = |key: &QueueKey| format!("{}/{}", key.tenant, api.name_of(key));
        let seconds_left = |rate: u32| {
            // A task waits whole milliseconds between two messages.
            let each = 1_000_u64.div_ceil(rate.max(1).into());
            task.to_move
                .saturating_sub(task.moved)
                .saturating_mul(each)
                .div_ceil(1_000)
        };
        Self {
            id: task.id.to_string(),
            kind: match deletes {
                true => OperationKind::Delete,
                false => OperationKind::Redrive,
            },
            state,
            done: task.moved,
            total: task.to_move,
            rate: task.rate,
            seconds_left: task
                .rate
                .filter(|_| state == OperationState::Running)
                .map(seconds_left),
            error: error_code.map(|code| match code {
                OperationError::NoDestination => "the destination was deleted or has another type",
                OperationError::NoSource => "a message has no queue to return to: name a destination",
            }),
            error_code,
            started: task.started.to_rfc3339(),
            source: text(source),
            destination: task.destination.as_ref().map(text),
            account: source.tenant.to_string(),
            queue: api.name_of(source),
            destinations,
        }
    }
}

/// Operations, newest first
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct OperationList {
    /// At most 1,000: those that are running, and then the newest of the others
    operations: Vec<Operation>,
    /// How many there are in all
    total: usize,
}

/// The same for a stream of events.
#[derive(Debug)]
pub(crate) struct ProgressList {
    pub(crate) operations: Vec<Progress>,
}

impl AdminApi {
    /// Returns the operations of one of the caller's accounts, or of all of them.
    pub(crate) async fn operation_list(
        &self,
        tenant: Option<TenantId>,
        max: Option<usize>,
        max_age: Option<u32>,
    ) -> Result<OperationList, AdminAnswer> {
        let copy = async {
            let state = self.broker.state().await.map_err(|error| refused(&error))?;
            Ok(aside(|| {
                let tasks = state
                    .move_tasks()
                    .map(|(source, task)| (source.clone(), task.clone()));
                let mut tasks = Vec::from_iter(tasks);
                tasks.sort_by_key(|(_, task)| Reverse((task.status == TaskStatus::Running, task.started)));
                tasks
            }))
        };
        let recent = self
            .recent
            .tasks
            .get(String::new(), max_age, |is_young, _| is_young, copy);
        let (_, tasks) = recent.await?;
        let is_wanted = |(source, _): &&(QueueKey, _)| {
            self.caller.sees(source.tenant) && tenant.is_none_or(|tenant| tenant == source.tenant)
        };
        Ok(aside(|| {
            let mut listed = Vec::from_iter(tasks.iter().filter(is_wanted));
            let total = listed.len();
            listed.truncate(max.unwrap_or(LISTED_MAX).clamp(1, LISTED_MAX));
            listed.sort_by_key(|(_, task)| Reverse(task.started));
            let operations = listed
                .iter()
                .map(|(source, task)| Operation::new(self, source, task));
            OperationList {
                operations: operations.collect(),
                total,
            }
        }))
    }

    /// Returns the same for a stream of events. Streams share a copy of the state for a second.
    pub(crate) async fn operations(&self, tenant: Option<TenantId>) -> Result<ProgressList, AdminAnswer> {
        let listed = self.operation_list(tenant, None, Some(1)).await?.operations;
        Ok(ProgressList {
            operations: listed.into_iter().map(|operation| operation.progress).collect(),
        })
    }

    /// Finds an operation in the caller's accounts.
    pub(crate) async fn operation(&self, id: &str) -> Result<(QueueKey, MoveTask), AdminAnswer> {
        let state = self.broker.state().await.map_err(|error| refused(&error))?;
        let found = aside(|| state.move_tasks().find(|(_, task)| task.id.to_string() == id));
        let found = found.filter(|(source, _)| self.caller.sees(source.tenant));
        let (source, task) = found.ok_or_else(|| not_found("operation", id, None))?;
        Ok((source.clone(), task.clone()))
    }
}
