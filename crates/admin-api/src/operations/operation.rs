//! Operations: whatever takes long, in one form. These are the tasks that move or delete the messages of a queue, bulk actions, and the moves
//! of accounts between partitions.

use std::cmp::Reverse;

use job_core::Action;
use queue_core::{
    AccountMove, Bulk, BulkKind, BulkStatus, MovePhase, MoveTask, Origins, SelectiveTask, TaskFailure,
    TaskStatus,
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use turns::aside;
use types::{QueueKey, QueueName, TenantId, WallTime};

use crate::operations::moves::{move_id, operation_id};
use crate::parts::{Question, numbers};
use crate::protocol::answer::AdminAnswer;
use crate::protocol::refusals::{not_found, refused};
use crate::state::api::AdminApi;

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
    AccountMove,
    RunJobs,
    ReplayJobs,
    CancelJobs,
    DiscardJobs,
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
    Interrupted,
    Refused,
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
    /// Messages or jobs handled so far; bytes for the move of an account
    done: u64,
    /// Messages or jobs that a bulk action left alone, because they had changed or gone
    skipped: u64,
    /// Messages or jobs selected at the start
    total: u64,
    /// Maximum number of messages or jobs per second
    rate: Option<u32>,
    /// How long the rest takes at that rate; null without one, and when it has ended
    seconds_left: Option<u64>,
    /// Why it failed
    error: Option<String>,
    error_code: Option<OperationError>,
    started: String,
    /// ACCOUNT/QUEUE, or ACCOUNT if the operation is not about one queue
    source: String,
    /// ACCOUNT/QUEUE; null if each message returns to the queue it came from, or is deleted
    destination: Option<String>,
    /// The account of `source`
    account: String,
    /// The name of `source`
    queue: String,
    /// Names of the queues that messages move to, as far as they are known
    destinations: Vec<String>,
    /// The partition that an account moves from
    #[serde(skip_serializing_if = "Option::is_none")]
    from_partition: Option<u32>,
    /// The partition that it moves to
    #[serde(skip_serializing_if = "Option::is_none")]
    to_partition: Option<u32>,
}

impl Operation {
    pub(crate) fn new(api: &AdminApi, source: &QueueKey, task: &MoveTask) -> Self {
        Self {
            progress: Progress::new(api, source, task),
            age_seconds: api.seconds_since(task.started),
        }
    }

    pub(crate) fn of_bulk(api: &AdminApi, bulk: &Bulk) -> Self {
        Self {
            progress: Progress::of_bulk(api, bulk),
            age_seconds: api.seconds_since(bulk.started),
        }
    }

    pub(crate) fn of_move(api: &AdminApi, stored: &AccountMove) -> Self {
        let progress = Progress {
            id: operation_id(stored.id),
            kind: OperationKind::AccountMove,
            state: match stored.phase {
                MovePhase::Copying | MovePhase::Switched | MovePhase::Cancelling => OperationState::Running,
                MovePhase::Done => OperationState::Completed,
                MovePhase::Cancelled if stored.reason.is_some() => OperationState::Failed,
                MovePhase::Cancelled => OperationState::Cancelled,
            },
            done: stored.copied_bytes,
            skipped: 0,
            total: stored.total_bytes,
            rate: None,
            seconds_left: None,
            error: stored.reason.as_deref().map(str::to_owned),
            error_code: None,
            started: stored.started.to_rfc3339(),
            source: stored.account.to_string(),
            destination: None,
            account: stored.account.to_string(),
            queue: String::new(),
            destinations: Vec::new(),
            from_partition: Some(stored.from.0),
            to_partition: Some(stored.to.0),
        };
        Self {
            progress,
            age_seconds: api.seconds_since(stored.started),
        }
    }
}

impl Progress {
    fn of_bulk(api: &AdminApi, bulk: &Bulk) -> Self {
        let Bulk { plan, progress, .. } = bulk;
        let (state, error_code, cause) = match bulk.status(api.broker.wall_now()) {
            BulkStatus::Running => (OperationState::Running, None, None),
            BulkStatus::Completed => (OperationState::Completed, None, None),
            BulkStatus::Cancelled => (OperationState::Cancelled, None, None),
            BulkStatus::Interrupted => (OperationState::Failed, Some(OperationError::Interrupted), None),
            BulkStatus::Refused(cause) => {
                (OperationState::Failed, Some(OperationError::Refused), Some(cause))
            }
        };
        let tenant = plan.account;
        let name = |name: &QueueName| {
            api.name_of(&QueueKey {
                tenant,
                name: name.clone(),
            })
        };
        let path = |queue: &QueueName| format!("{tenant}/{}", name(queue));
        let left = plan.total.saturating_sub(progress.done + progress.skipped);
        Self {
            id: bulk.id.to_string(),
            kind: match plan.kind {
                BulkKind::MoveMessages => OperationKind::Redrive,
                BulkKind::DeleteMessages => OperationKind::Delete,
                BulkKind::Jobs(Action::Run) => OperationKind::RunJobs,
                BulkKind::Jobs(Action::Replay) => OperationKind::ReplayJobs,
                BulkKind::Jobs(Action::Cancel) => OperationKind::CancelJobs,
                BulkKind::Jobs(Action::Discard) => OperationKind::DiscardJobs,
            },
            state,
            done: progress.done,
            skipped: progress.skipped,
            total: plan.total,
            rate: plan.rate,
            seconds_left: plan
                .rate
                .filter(|_| state == OperationState::Running)
                .map(|rate| left.div_ceil(rate.max(1).into())),
            error: error_code.map(|code| cause.as_deref().unwrap_or(code.text()).to_owned()),
            error_code,
            started: bulk.started.to_rfc3339(),
            source: plan.queue.as_ref().map_or_else(|| tenant.to_string(), path),
            destination: plan.destination.as_ref().map(path),
            account: tenant.to_string(),
            queue: plan.queue.as_ref().map(name).unwrap_or_default(),
            destinations: plan.destination.iter().map(name).collect(),
            from_partition: None,
            to_partition: None,
        }
    }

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
            skipped: 0,
            total: task.to_move,
            rate: task.rate,
            seconds_left: task
                .rate
                .filter(|_| state == OperationState::Running)
                .map(seconds_left),
            error: error_code.map(|code| code.text().to_owned()),
            error_code,
            started: task.started.to_rfc3339(),
            source: text(source),
            destination: task.destination.as_ref().map(text),
            account: source.tenant.to_string(),
            queue: api.name_of(source),
            destinations,
            from_partition: None,
            to_partition: None,
        }
    }
}

impl OperationError {
    const fn text(self) -> &'static str {
        match self {
            Self::NoDestination => "the destination was deleted or has another type",
            Self::NoSource => "a message has no queue to return to: name a destination",
            Self::Interrupted => "the server that ran it stopped or lost contact",
            Self::Refused => "the server refused a step",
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
    /// Partitions that are unavailable, and so are not covered
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    missing_partitions: Vec<u32>,
}

/// The same for a stream of events.
#[derive(Debug)]
pub(crate) struct ProgressList {
    pub(crate) operations: Vec<Progress>,
    pub(crate) is_complete: bool,
}

/// Asks for the running tasks of a partition, and then the newest.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct TasksQuestion {
    tenant: Option<TenantId>,
    max: usize,
    max_age: Option<u32>,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct TasksPart {
    /// The stored form of a task leaves out its selection.
    tasks: Vec<(QueueKey, MoveTask, Option<Box<SelectiveTask>>)>,
    total: usize,
}

/// Asks whose task has an id.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct TaskQuestion {
    id: String,
}

impl Question for TasksQuestion {
    const NAME: &'static str = "tasks";
    type Part = TasksPart;

    async fn answer(&self, api: &AdminApi) -> Result<TasksPart, AdminAnswer> {
        let copy = async {
            let state = api.broker.state().await.map_err(|error| refused(&error))?;
            Ok(aside(|| {
                let tasks = state
                    .move_tasks()
                    .filter(|(source, _)| api.is_home_of(source.tenant));
                let mut tasks = Vec::from_iter(tasks.map(|(source, task)| (source.clone(), task.clone())));
                tasks.sort_by_key(|(_, task)| Reverse((task.status == TaskStatus::Running, task.started)));
                tasks
            }))
        };
        let recent = api
            .recent
            .tasks
            .get(String::new(), self.max_age, |is_young, _| is_young, copy);
        let (_, tasks) = recent.await?;
        Ok(aside(|| {
            let wanted = Vec::from_iter(tasks.iter().filter(|(source, _)| self.wants(api, source.tenant)));
            let first = wanted.iter().take(self.max);
            TasksPart {
                tasks: first
                    .map(|(source, task)| (source.clone(), task.clone(), task.selective.clone()))
                    .collect(),
                total: wanted.len(),
            }
        }))
    }
}

impl TasksQuestion {
    fn wants(&self, api: &AdminApi, account: TenantId) -> bool {
        api.caller.sees(account) && self.tenant.is_none_or(|tenant| tenant == account)
    }
}

impl Question for TaskQuestion {
    const NAME: &'static str = "task";
    type Part = Option<TenantId>;

    async fn answer(&self, api: &AdminApi) -> Result<Option<TenantId>, AdminAnswer> {
        Ok(api.task(&self.id).await?.map(|(source, _)| source.tenant))
    }
}

impl AdminApi {
    /// Returns the operations of one of the caller's accounts, or of all of them.
    pub(crate) async fn operation_list(
        &self,
        tenant: Option<TenantId>,
        max: Option<usize>,
        max_age: Option<u32>,
    ) -> Result<OperationList, AdminAnswer> {
        let max = max.unwrap_or(LISTED_MAX).clamp(1, LISTED_MAX);
        let question = TasksQuestion { tenant, max, max_age };
        let gathered = self.gather(&question, tenant).await?.require_any()?;
        let placement = self.broker.placement();
        Ok(aside(|| {
            let moves = placement
                .moves
                .values()
                .filter(|stored| question.wants(self, stored.account));
            let mut listed: Vec<(WallTime, Operation)> = moves
                .map(|stored| (stored.started, Operation::of_move(self, stored)))
                .collect();
            let bulks = self.directory.said().bulks;
            let wanted = bulks
                .iter()
                .filter(|bulk| question.wants(self, bulk.plan.account));
            listed.extend(wanted.map(|bulk| (bulk.started, Operation::of_bulk(self, bulk))));
            let mut total = listed.len();
            for (_, part) in gathered.parts {
                total += part.total;
                for (source, mut task, selective) in part.tasks {
                    task.selective = selective;
                    listed.push((task.started, Operation::new(self, &source, &task)));
                }
            }
            listed.sort_by_key(|(started, one)| {
                Reverse((one.progress.state == OperationState::Running, *started))
            });
            listed.truncate(max);
            listed.sort_by_key(|(started, _)| Reverse(*started));
            OperationList {
                operations: listed.into_iter().map(|(_, operation)| operation).collect(),
                total,
                missing_partitions: numbers(&gathered.missing),
            }
        }))
    }

    /// Returns the same for a stream of events. Streams share a copy of the state for a second.
    pub(crate) async fn operations(&self, tenant: Option<TenantId>) -> Result<ProgressList, AdminAnswer> {
        let listed = self.operation_list(tenant, None, Some(1)).await?;
        Ok(ProgressList {
            operations: listed
                .operations
                .into_iter()
                .map(|operation| operation.progress)
                .collect(),
            is_complete: listed.missing_partitions.is_empty(),
        })
    }

    /// Returns the account whose partition has an operation. Every instance knows bulk actions and the moves of accounts, so they have none.
    pub(crate) async fn account_of_operation(&self, id: &str) -> Result<Option<TenantId>, AdminAnswer> {
        if move_id(id).is_some() || self.bulk(id).is_some() {
            return Ok(None);
        }
        let gathered = self.gather(&TaskQuestion { id: id.to_owned() }, None).await?;
        if let Some(account) = gathered.parts.iter().find_map(|(_, account)| *account) {
            return Ok(Some(account));
        }
        gathered.require_all()?;
        Err(not_found("operation", id, None))
    }

    /// Finds a task of the caller's accounts in the partition of this API.
    pub(crate) async fn operation(&self, id: &str) -> Result<(QueueKey, MoveTask), AdminAnswer> {
        self.task(id)
            .await?
            .ok_or_else(|| not_found("operation", id, None))
    }

    async fn task(&self, id: &str) -> Result<Option<(QueueKey, MoveTask)>, AdminAnswer> {
        let state = self.broker.state().await.map_err(|error| refused(&error))?;
        let found = aside(|| state.move_tasks().find(|(_, task)| task.id.to_string() == id));
        let found =
            found.filter(|(source, _)| self.caller.sees(source.tenant) && self.is_home_of(source.tenant));
        Ok(found.map(|(source, task)| (source.clone(), task.clone())))
    }
}
