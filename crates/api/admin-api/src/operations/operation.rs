//! A common representation for all long-running work: tasks that move or delete a queue's messages, bulk actions,
//! replays of topics, and moves of accounts between partitions.

use std::cmp::Reverse;
use std::sync::Arc;

use admin_model::open_enum::OpenEnum;
pub(crate) use admin_model::operations::Operation;
use admin_model::operations::{OperationError, OperationKind, OperationList, OperationState, Progress};
use broker::Broker;
use job_core::Action;
use queue_core::{
    AccountMove, Bulk, BulkKind, BulkStatus, MovePhase, MoveTask, Origins, ReplayFailure, ReplayView,
    SelectiveTask, TaskFailure, TaskStatus,
};
use serde::{Deserialize, Deserializer, Serialize, de};
use turns::aside;
use types::{QueueKey, QueueName, TenantId, TopicKey, WallTime};

use crate::access::directory::Directory;
use crate::fanout::{Partitions, Question, Runs, numbers};
use crate::operations::moves::{move_id, operation_id};
use crate::operations::replays::{from_replay, replays_in};
use crate::protocol::answer::AdminAnswer;
use crate::protocol::caller::Caller;
use crate::protocol::refusals::{not_found, refused};
use crate::protocol::request_context::RequestContext;
use crate::state::clock::seconds_since;
use crate::state::operation_notes::add_stopper;
use crate::state::recent::RecentResults;
use crate::state::server_state::{FromState, ServerState};
use crate::state::usage::is_home_of;

/// Maximum number of operations in a list. Each queue keeps its last ten tasks, so there can be a million in total.
const LISTED_MAX: usize = 1_000;

pub(crate) fn from_task(broker: &Broker, caller: &Caller, source: &QueueKey, task: &MoveTask) -> Operation {
    Operation {
        progress: progress_of_task(caller, source, task),
        age_seconds: seconds_since(broker, task.started),
    }
}

pub(crate) fn from_bulk(broker: &Broker, caller: &Caller, bulk: &Bulk) -> Operation {
    Operation {
        progress: progress_of_bulk(broker, caller, bulk),
        age_seconds: seconds_since(broker, bulk.started),
    }
}

pub(crate) fn from_move(broker: &Broker, stored: &AccountMove) -> Operation {
    let state = match stored.phase {
        MovePhase::Copying | MovePhase::Switched | MovePhase::Cancelling => OperationState::Running,
        MovePhase::Done => OperationState::Completed,
        MovePhase::Cancelled if stored.reason.is_some() => OperationState::Failed,
        MovePhase::Cancelled => OperationState::Cancelled,
    };

    let progress = Progress {
        id: operation_id(stored.id),
        kind: OperationKind::AccountMove.into(),
        state: state.into(),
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
        topic: None,
        from_partition: Some(stored.from.0),
        to_partition: Some(stored.to.0),
        ..Progress::default()
    };

    Operation {
        progress,
        age_seconds: seconds_since(broker, stored.started),
    }
}

fn progress_of_bulk(broker: &Broker, caller: &Caller, bulk: &Bulk) -> Progress {
    let Bulk { plan, progress, .. } = bulk;
    let (state, error_code, cause) = match bulk.status(broker.wall_now()) {
        BulkStatus::Running => (OperationState::Running, None, None),
        BulkStatus::Completed => (OperationState::Completed, None, None),
        BulkStatus::Cancelled => (OperationState::Cancelled, None, None),
        BulkStatus::Interrupted => (OperationState::Failed, Some(OperationError::Interrupted), None),
        BulkStatus::Refused(cause) => (OperationState::Failed, Some(OperationError::Refused), Some(cause)),
    };

    let tenant = plan.account;
    let name = |name: &QueueName| {
        caller.name_of(&QueueKey {
            tenant,
            name: name.clone(),
        })
    };
    let path = |queue: &QueueName| format!("{tenant}/{}", name(queue));
    let details = progress.details.as_deref().cloned().unwrap_or_default();
    let left = plan
        .total
        .saturating_sub(progress.done + details.requested + progress.skipped);
    let skips = details.skips.into_iter();

    Progress {
        id: bulk.id.to_string(),
        kind: OpenEnum::Known(match plan.kind {
            BulkKind::MoveMessages => OperationKind::Redrive,
            BulkKind::DeleteMessages => OperationKind::Delete,
            BulkKind::Jobs(Action::Run) => OperationKind::RunJobs,
            BulkKind::Jobs(Action::Replay) => OperationKind::ReplayJobs,
            BulkKind::Jobs(Action::Cancel) => OperationKind::CancelJobs,
            BulkKind::Jobs(Action::Discard) => OperationKind::DiscardJobs,
        }),
        state: state.into(),
        done: progress.done,
        requested: details.requested,
        skipped: progress.skipped,
        skipped_by_reason: skips
            .map(|(reason, count)| (String::from(reason), count))
            .collect(),
        total: plan.total,
        rate: plan.rate,
        seconds_left: if state == OperationState::Running {
            plan.rate.map(|rate| left.div_ceil(rate.max(1).into()))
        } else {
            None
        },
        error: error_code.map(|code| cause.as_deref().unwrap_or(error_text(code)).to_owned()),
        error_code: error_code.map(Into::into),
        started: bulk.started.to_rfc3339(),
        source: plan.queue.as_ref().map_or_else(|| tenant.to_string(), path),
        destination: plan.destination.as_ref().map(path),
        account: tenant.to_string(),
        queue: plan.queue.as_ref().map(name).unwrap_or_default(),
        destinations: plan.destination.iter().map(name).collect(),
        ..Progress::default()
    }
}

fn progress_of_task(caller: &Caller, source: &QueueKey, task: &MoveTask) -> Progress {
    let (state, error_code) = match task.status {
        TaskStatus::Running => (OperationState::Running, None),
        TaskStatus::Completed => (OperationState::Completed, None),
        TaskStatus::Cancelled => (OperationState::Cancelled, None),
        TaskStatus::Failed(TaskFailure::NoDestination) => {
            (OperationState::Failed, Some(OperationError::NoDestination))
        }
        TaskStatus::Failed(TaskFailure::NoOrigin) => (OperationState::Failed, Some(OperationError::NoSource)),
    };

    let deletes = task.selective.as_ref().is_some_and(|task| task.deletes);
    let origins = task.selective.as_ref().map(|task| &task.selection.origins);
    let destinations = match (&task.destination, origins) {
        (Some(key), _) => vec![caller.name_of(key)],
        (None, Some(Origins::Among(keys))) if !deletes => {
            keys.iter().map(|key| caller.name_of(key)).collect()
        }
        (None, _) => Vec::new(),
    };

    let text = |key: &QueueKey| format!("{}/{}", key.tenant, caller.name_of(key));
    let seconds_left = |rate: u32| {
        // Round up, because a task waits a whole number of milliseconds between two messages.
        let each = 1_000_u64.div_ceil(rate.max(1).into());
        task.to_move
            .saturating_sub(task.moved)
            .saturating_mul(each)
            .div_ceil(1_000)
    };

    Progress {
        id: task.id.to_string(),
        kind: OpenEnum::Known(if deletes {
            OperationKind::Delete
        } else {
            OperationKind::Redrive
        }),
        state: state.into(),
        done: task.moved,
        skipped: 0,
        total: task.to_move,
        rate: task.rate,
        seconds_left: if state == OperationState::Running {
            task.rate.map(seconds_left)
        } else {
            None
        },
        error: error_code.map(|code| error_text(code).to_owned()),
        error_code: error_code.map(Into::into),
        started: task.started.to_rfc3339(),
        source: text(source),
        destination: task.destination.as_ref().map(text),
        account: source.tenant.to_string(),
        queue: caller.name_of(source),
        destinations,
        ..Progress::default()
    }
}

const fn error_text(error: OperationError) -> &'static str {
    match error {
        OperationError::NoDestination => "the destination was deleted or has another type",
        OperationError::NoSource => "a message has no queue to return to: name a destination",
        OperationError::Interrupted => "the server that ran it stopped or lost contact",
        OperationError::Refused => "the server refused a step",
        OperationError::Overtaken => topics::describe_failure(ReplayFailure::Overtaken).1,
    }
}

/// The progress of all operations, for the event stream.
#[derive(Debug)]
pub(crate) struct ProgressList {
    pub(crate) operations: Vec<Progress>,
    pub(crate) is_complete: bool,
}

/// A request for up to `max` of a partition's tasks that move or delete messages, and for as many replays of topics.
/// Running work comes first, then the newest.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct TasksQuestion {
    tenant: Option<TenantId>,
    max: usize,
    max_age: Option<u32>,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct TasksPart {
    /// The tasks, each with its source queue and its message selection. The selection is sent separately because a
    /// serialised [`MoveTask`] omits the selection.
    tasks: Vec<(TaskSource, MoveTask, Option<Box<SelectiveTask>>)>,
    /// The replays of topics, each with its start time.
    replays: Vec<(WallTime, Operation)>,
    /// Number of tasks and replays, including those beyond `max`.
    total: usize,
}

/// The queue of a task. The JSON is that of a [`QueueKey`], which would reject the name [`QueueName::DROPPED`].
#[derive(Debug, Serialize, Deserialize)]
struct TaskSource {
    tenant: TenantId,
    #[serde(deserialize_with = "source_name")]
    name: QueueName,
}

impl From<QueueKey> for TaskSource {
    fn from(QueueKey { tenant, name }: QueueKey) -> Self {
        Self { tenant, name }
    }
}

fn source_name<'de, D: Deserializer<'de>>(deserializer: D) -> Result<QueueName, D::Error> {
    let text = String::deserialize(deserializer)?;
    if text == QueueName::DROPPED {
        return Ok(QueueName::dropped());
    }
    text.parse().map_err(de::Error::custom)
}

/// An operation that is stored in its account's partition.
#[derive(Debug)]
pub(crate) enum AccountWork {
    /// A task that moves or deletes the messages of a queue.
    Task(QueueKey, Box<MoveTask>),
    /// The replay of a topic to one subscription.
    Replay(TopicKey, Box<ReplayView>),
}

impl AccountWork {
    fn account(&self) -> TenantId {
        match self {
            Self::Task(source, _) => source.tenant,
            Self::Replay(topic, _) => topic.tenant,
        }
    }

    pub(crate) fn document(&self, broker: &Broker, caller: &Caller) -> Operation {
        match self {
            Self::Task(source, task) => from_task(broker, caller, source, task),
            Self::Replay(topic, view) => from_replay(broker, caller, topic, view),
        }
    }
}

/// A request to find the account that owns the task or the replay with this id.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct TaskQuestion {
    id: String,
}

impl Question for TasksQuestion {
    const NAME: &'static str = "tasks";
    type Part = TasksPart;
    type Services = (Broker, Arc<RecentResults>);

    async fn answer(
        &self,
        (broker, recent): &Self::Services,
        context: &RequestContext,
    ) -> Result<TasksPart, AdminAnswer> {
        let copy = async {
            let state = broker.state().await.map_err(|error| refused(&error))?;
            Ok(aside(|| {
                let tasks = state
                    .move_tasks()
                    .filter(|(source, _)| is_home_of(broker, source.tenant));
                let mut tasks: Vec<_> = tasks
                    .map(|(source, task)| (source.clone(), task.clone()))
                    .collect();
                tasks.sort_by_key(|(_, task)| Reverse((task.status == TaskStatus::Running, task.started)));
                tasks
            }))
        };

        let shared = recent
            .tasks
            .get(String::new(), self.max_age, |is_young, _| is_young, copy);
        let (_, tasks) = shared.await?;
        let replays = replays_in(broker, |account| self.wants(&context.caller, account)).await?;

        Ok(aside(|| {
            let wanted: Vec<_> = tasks
                .iter()
                .filter(|(source, _)| self.wants(&context.caller, source.tenant))
                .collect();
            let first = wanted.iter().take(self.max);
            let first_replays = replays.iter().take(self.max).map(|(topic, view)| {
                let operation = from_replay(broker, &context.caller, topic, view);
                (view.replay.started, operation)
            });

            TasksPart {
                tasks: first
                    .map(|(source, task)| {
                        (
                            TaskSource::from(source.clone()),
                            task.clone(),
                            task.selective.clone(),
                        )
                    })
                    .collect(),
                replays: first_replays.collect(),
                total: wanted.len() + replays.len(),
            }
        }))
    }
}

impl TasksQuestion {
    fn wants(&self, caller: &Caller, account: TenantId) -> bool {
        caller.sees(account) && self.tenant.is_none_or(|tenant| tenant == account)
    }
}

impl Question for TaskQuestion {
    const NAME: &'static str = "task";
    type Part = Option<TenantId>;
    type Services = Broker;

    async fn answer(
        &self,
        broker: &Self::Services,
        context: &RequestContext,
    ) -> Result<Option<TenantId>, AdminAnswer> {
        let work = work_with_id(broker, &context.caller, &self.id).await?;
        Ok(work.map(|work| work.account()))
    }
}

/// Routing rule for paths with an operation `{id}`: the endpoint runs on an instance that holds the operation's
/// account.
pub(crate) const AT_OPERATION: Runs = Runs::AtAccountOfId(|state, context, id| {
    let index: OperationIndex = state.service();
    Box::pin(async move { index.account_of_operation(context, id).await })
});

/// A service that lists the operations of all partitions.
#[derive(Debug, Clone)]
pub(crate) struct OperationIndex {
    partitions: Partitions,
    broker: Broker,
    directory: Arc<Directory>,
}

impl FromState for OperationIndex {
    fn from_state(state: &ServerState) -> Self {
        Self {
            partitions: state.service(),
            broker: state.service(),
            directory: state.service(),
        }
    }
}

impl OperationIndex {
    /// Returns the operations of the account `tenant`, or of all the caller's accounts if `tenant` is `None`. The
    /// page leaves out the first `after` operations.
    pub(crate) async fn operation_list(
        &self,
        context: &RequestContext,
        tenant: Option<TenantId>,
        after: usize,
        max: Option<usize>,
        max_age: Option<u32>,
    ) -> Result<OperationList, AdminAnswer> {
        let max = after.saturating_add(max.unwrap_or(LISTED_MAX).clamp(1, LISTED_MAX));
        let question = TasksQuestion { tenant, max, max_age };
        let gathered = self
            .partitions
            .gather(context, &question, tenant)
            .await?
            .require_any()?;

        let placement = self.broker.placement();
        Ok(aside(|| {
            let moves = placement
                .moves
                .values()
                .filter(|stored| question.wants(&context.caller, stored.account));
            let mut listed: Vec<(WallTime, Operation)> = moves
                .map(|stored| (stored.started, from_move(&self.broker, stored)))
                .collect();

            let records = self.directory.records();
            let wanted = records
                .bulks
                .iter()
                .filter(|bulk| question.wants(&context.caller, bulk.plan.account));
            listed.extend(wanted.map(|bulk| (bulk.started, from_bulk(&self.broker, &context.caller, bulk))));

            let mut total = listed.len();
            for (_, part) in gathered.parts {
                total += part.total;
                listed.extend(part.replays);
                for (TaskSource { tenant, name }, mut task, selective) in part.tasks {
                    let source = QueueKey { tenant, name };
                    task.selective = selective;
                    listed.push((
                        task.started,
                        from_task(&self.broker, &context.caller, &source, &task),
                    ));
                }
            }

            listed.sort_by_key(|(started, one)| {
                Reverse((one.progress.state == OperationState::Running, *started))
            });
            listed.truncate(max);
            listed.drain(..after.min(listed.len()));
            listed.sort_by_key(|(started, _)| Reverse(*started));
            for (_, operation) in &mut listed {
                add_stopper(&records, &mut operation.progress);
            }

            OperationList {
                operations: listed.into_iter().map(|(_, operation)| operation).collect(),
                total,
                next: (max < total).then_some(max),
                missing_partitions: numbers(&gathered.missing),
            }
        }))
    }

    /// Returns the progress of the operations for an event stream. Streams share a cached task list that is up to one
    /// second old.
    pub(crate) async fn operations(
        &self,
        context: &RequestContext,
        tenant: Option<TenantId>,
    ) -> Result<ProgressList, AdminAnswer> {
        let listed = self.operation_list(context, tenant, 0, None, Some(1)).await?;
        Ok(ProgressList {
            operations: listed
                .operations
                .into_iter()
                .map(|operation| operation.progress)
                .collect(),
            is_complete: listed.missing_partitions.is_empty(),
        })
    }

    /// Returns the account that owns the task or the replay `id`, so that the request can be routed to the account's
    /// partition.
    ///
    /// Returns `None` for bulk actions and account moves, because every instance can serve those.
    async fn account_of_operation(
        &self,
        context: &RequestContext,
        id: &str,
    ) -> Result<Option<TenantId>, AdminAnswer> {
        if move_id(id).is_some() || find_bulk(&self.directory, &context.caller, id).is_some() {
            return Ok(None);
        }

        let gathered = self
            .partitions
            .gather(context, &TaskQuestion { id: id.to_owned() }, None)
            .await?;
        if let Some(account) = gathered.parts.iter().find_map(|(_, account)| *account) {
            return Ok(Some(account));
        }

        gathered.require_all()?;
        Err(not_found("operation", id, None))
    }
}

/// Finds a task by id in the partition of `broker`, among the accounts that the caller can see.
pub(crate) async fn find_task(
    broker: &Broker,
    caller: &Caller,
    id: &str,
) -> Result<(QueueKey, MoveTask), AdminAnswer> {
    task_with_id(broker, caller, id)
        .await?
        .ok_or_else(|| not_found("operation", id, None))
}

/// Finds a task or a replay by id in the partition of `broker`, among the accounts that the caller can see.
pub(crate) async fn find_work(
    broker: &Broker,
    caller: &Caller,
    id: &str,
) -> Result<AccountWork, AdminAnswer> {
    let work = work_with_id(broker, caller, id).await?;
    work.ok_or_else(|| not_found("operation", id, None))
}

pub(super) async fn work_with_id(
    broker: &Broker,
    caller: &Caller,
    id: &str,
) -> Result<Option<AccountWork>, AdminAnswer> {
    // Search the tasks first, because reading them lets a follower catch up with the leader.
    if let Some((source, task)) = task_with_id(broker, caller, id).await? {
        return Ok(Some(AccountWork::Task(source, Box::new(task))));
    }

    let replays = replays_in(broker, |account| caller.sees(account)).await?;
    let found = replays
        .into_iter()
        .find(|(_, view)| view.replay.request.id.to_string() == id);
    Ok(found.map(|(topic, view)| AccountWork::Replay(topic, Box::new(view))))
}

async fn task_with_id(
    broker: &Broker,
    caller: &Caller,
    id: &str,
) -> Result<Option<(QueueKey, MoveTask)>, AdminAnswer> {
    let state = broker.state().await.map_err(|error| refused(&error))?;
    let found = aside(|| state.move_tasks().find(|(_, task)| task.id.to_string() == id));
    let found = found.filter(|(source, _)| caller.sees(source.tenant) && is_home_of(broker, source.tenant));
    Ok(found.map(|(source, task)| (source.clone(), task.clone())))
}

/// Finds a bulk action by id, among the accounts that the caller can see.
pub(crate) fn find_bulk(directory: &Directory, caller: &Caller, id: &str) -> Option<Bulk> {
    let is_it = |bulk: &&Bulk| caller.sees(bulk.plan.account) && bulk.id.to_string() == id;
    directory.records().bulks.iter().find(is_it).cloned()
}
