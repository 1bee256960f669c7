//! Runs a bulk action in short steps on the node that received the request, and records the action's progress in the
//! journal.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use admin_model::english::counted;
use admin_model::operations::Operation;
use broker::{Broker, BrokerError};
use job_core::Action;
pub(crate) use queue_core::BulkPlan;
use queue_core::{
    ACCOUNT_BULKS_MAX, Bulk, BulkChange, BulkDetails, BulkKind, BulkProgress, BulkStatus, Operations,
    OperatorChange, QueueError, RUNNING_BULKS_MAX, TaskId,
};
use tokio::time::{Instant, sleep_until};
use types::QueueKey;

use crate::access::action_rights::public_name;
use crate::access::directory::Directory;
use crate::fanout::pause;
use crate::operations::operation;
use crate::operations::operation::find_bulk;
use crate::protocol::answer::AdminAnswer;
use crate::protocol::caller::Caller;
use crate::protocol::refusals::{conflict, refused};
use crate::protocol::rule::Rule;
use crate::state::audit_log::{AuditLog, AuditNote};
use crate::state::lookups::Lookups;
use crate::state::operation_notes::{self, CANCEL, END};
use crate::state::recent::RecentResults;
use crate::state::server_state::{FromState, ServerState};
use crate::state::usage::is_home_of;

/// Maximum number of items in one step.
const STEP_MAX: u32 = 100;
/// Target number of steps per second for a rate-limited action. The step size is the rate divided by this number.
const PACED_STEPS: u32 = 10;
/// Interval at which an action's progress is written to the journal.
const REPORT_EVERY: Duration = Duration::from_millis(500);
/// Maximum time for which a step or a progress report is retried while the server is unavailable.
const RETRY_FOR: Duration = Duration::from_secs(10);
/// Time that a start request waits for the action to end, so that clients need not poll small actions.
const START_WAIT: Duration = Duration::from_secs(1);
/// Time that a cancel request waits for the action's last step.
const CANCEL_WAIT: Duration = Duration::from_secs(3);

/// The item-specific part of a bulk action, implemented for jobs and for messages.
pub(crate) trait BulkWork: Send + 'static {
    /// Processes up to `max` items. A step that fails with status 429 or 503 is retried for up to `RETRY_FOR`.
    fn step(
        &mut self,
        audit: &AuditLog,
        broker: &Broker,
        caller: &Caller,
        max: usize,
    ) -> impl Future<Output = Result<Step, AdminAnswer>> + Send;

    /// Returns the totals of all steps so far.
    fn tally(&self) -> Tally {
        Tally::default()
    }
}

/// The counts of a bulk action beyond those of its [`Step`]s.
#[derive(Debug, Clone, Default)]
pub(crate) struct Tally {
    /// Items whose change is up to their worker. No step counts these items as done or skipped.
    pub(crate) requested: u64,
    /// The items that the steps count as skipped, by the code of the reason.
    pub(crate) skips: BTreeMap<&'static str, u64>,
}

impl Tally {
    /// Counts items that were skipped for a reason.
    pub(crate) fn skip(&mut self, reason: &'static str, count: u64) {
        if count > 0 {
            *self.skips.entry(reason).or_default() += count;
        }
    }

    fn into_details(self) -> Option<Box<BulkDetails>> {
        if self.requested == 0 && self.skips.is_empty() {
            return None;
        }

        let skips = self.skips.into_iter();
        Some(Box::new(BulkDetails {
            requested: self.requested,
            skips: skips.map(|(reason, count)| (Box::from(reason), count)).collect(),
        }))
    }
}

/// The result of one step of a bulk action.
#[derive(Debug, Default)]
pub(crate) struct Step {
    pub(crate) done: u64,
    pub(crate) skipped: u64,
    pub(crate) is_last: bool,
}

/// The background task that runs one bulk action.
struct Runner {
    actions: BulkActions,
    /// The caller who started the action.
    caller: Caller,
    id: TaskId,
    plan: BulkPlan,
    progress: BulkProgress,
}

/// A service that starts, finds and cancels bulk actions.
#[derive(Debug, Clone)]
pub(crate) struct BulkActions {
    audit: AuditLog,
    broker: Broker,
    directory: Arc<Directory>,
    recent: Arc<RecentResults>,
    lookups: Arc<Lookups>,
}

impl FromState for BulkActions {
    fn from_state(state: &ServerState) -> Self {
        Self {
            audit: state.service(),
            broker: state.service(),
            directory: state.service(),
            recent: state.service(),
            lookups: state.service(),
        }
    }
}

impl BulkActions {
    /// Stores a bulk action, records it in the audit log, and runs it in the background.
    pub(crate) async fn start_bulk(
        &self,
        caller: &Caller,
        plan: BulkPlan,
        work: impl BulkWork,
    ) -> Result<Operation, AdminAnswer> {
        // Repeat the state machine's check here, because a dry run stops before the first write.
        if !Bulk::has_room(
            &self.directory.records().bulks,
            plan.account,
            self.broker.wall_now(),
        ) {
            return Err(not_started(&QueueError::TaskRunning.into()));
        }

        let id = self.broker.new_message_id();
        let start = OperatorChange::Bulk(id, BulkChange::Start(Box::new(plan.clone())));
        self.broker
            .operate(start.clone())
            .await
            .map_err(|error| not_started(&error))?;

        let runner = Runner {
            actions: self.clone(),
            caller: caller.clone(),
            id,
            plan,
            progress: BulkProgress::default(),
        };
        tokio::spawn(Box::pin(runner.run(work)));

        self.directory.wait_until_applied(&start).await;
        self.wait_for_end(caller, id, START_WAIT).await
    }

    pub(crate) async fn cancel_bulk(&self, caller: &Caller, bulk: &Bulk) -> Result<Operation, AdminAnswer> {
        let id = bulk.id.to_string();
        let cancelled = if bulk.is_running(self.broker.wall_now()) {
            self.broker
                .operate(OperatorChange::Bulk(bulk.id, BulkChange::Cancel))
                .await
        } else {
            Err(QueueError::NoSuchTask.into())
        };

        if cancelled == Err(QueueError::NoSuchTask.into()) {
            let hint = format!("see its result: holdfast ops show {id}");
            return Err(conflict(
                "conflict",
                "cannot cancel the operation".to_owned(),
                "it has already ended".to_owned(),
                &hint,
            )
            .with_rule(&Rule::new("operation_ended")));
        }
        cancelled.map_err(|error| refused(&error))?;

        let note = AuditNote {
            action: CANCEL,
            target: &target(&bulk.plan),
            detail: &id,
        };
        self.audit.note(caller, note).await?;
        self.wait_for_end(caller, bulk.id, CANCEL_WAIT).await
    }

    /// Waits up to `wait` for the action's outcome to be recorded, and returns the action's current state.
    async fn wait_for_end(
        &self,
        caller: &Caller,
        id: TaskId,
        wait: Duration,
    ) -> Result<Operation, AdminAnswer> {
        let id = id.to_string();
        let has_ended = |records: &Operations| operation_notes::find(records, END, &id).is_some();
        self.directory.wait_until(wait, has_ended).await;

        let bulk = find_bulk(&self.directory, caller, &id).ok_or_else(|| refused(&BrokerError::Unknown))?;
        let mut shown = operation::from_bulk(&self.broker, caller, &bulk);
        operation_notes::add_stopper(&self.directory.records(), &mut shown.progress);
        Ok(shown)
    }
}

impl Runner {
    async fn run(mut self, work: impl BulkWork) {
        let ended = self.take_steps(work).await;
        self.progress.status = ended.unwrap_or_else(|refusal| BulkStatus::Refused(refusal.cause().into()));
        self.actions.recent.forget();
        self.actions.lookups.forget();
        if let Err(error) = self.report().await {
            tracing::warn!(operation = %self.id, done = self.progress.done, %error, "bulk action interrupted");
        }
    }

    async fn take_steps(&mut self, mut work: impl BulkWork) -> Result<BulkStatus, AdminAnswer> {
        self.note().await?;

        let max = self
            .plan
            .rate
            .map_or(STEP_MAX, |rate| (rate / PACED_STEPS).clamp(1, STEP_MAX));
        let mut reported = Instant::now();
        let mut succeeded = Instant::now();
        let mut requested = 0;

        loop {
            // Report progress before the step. If this process was frozen for so long that the action is already
            // considered interrupted, the report fails and stops the action before more work is done.
            if reported.elapsed() >= REPORT_EVERY {
                if self.report().await.is_err() {
                    return Ok(BulkStatus::Interrupted);
                }
                reported = Instant::now();
            }
            if self.is_cancelled() {
                return Ok(BulkStatus::Cancelled);
            }

            let began = Instant::now();
            let step = match Box::pin(work.step(
                &self.actions.audit,
                &self.actions.broker,
                &self.caller,
                max as usize,
            ))
            .await
            {
                Err(refusal)
                    if matches!(refusal.status.as_u16(), 429 | 503) && succeeded.elapsed() < RETRY_FOR =>
                {
                    pause().await;
                    continue;
                }
                step => step?,
            };

            succeeded = Instant::now();
            self.progress.done += step.done;
            self.progress.skipped += step.skipped;

            let tally = work.tally();
            let changed = step.done + tally.requested.saturating_sub(requested);
            requested = tally.requested;
            self.progress.details = tally.into_details();

            // If the account has moved to another partition, its items appear to be gone, so fail instead of skipping
            // them all.
            if !is_home_of(&self.actions.broker, self.plan.account) {
                return Err(refused(&BrokerError::Moving));
            }
            if step.is_last {
                return Ok(BulkStatus::Completed);
            }
            if let Some(rate) = self.plan.rate {
                sleep_until(began + Duration::from_secs(changed) / rate.max(1)).await;
            }
        }
    }

    fn is_cancelled(&self) -> bool {
        let bulks = self.actions.directory.records().bulks;
        bulks
            .iter()
            .any(|bulk| bulk.id == self.id && bulk.is_cancel_requested)
    }

    async fn report(&self) -> Result<(), BrokerError> {
        let began = Instant::now();
        let mut progress = self.progress.clone();
        loop {
            let report = OperatorChange::Bulk(self.id, BulkChange::Report(progress.clone()));
            let result = self.actions.broker.operate(report).await;

            // During a rolling upgrade, the record can hold only the two plain counts.
            if result == Err(QueueError::LevelTooLow.into())
                && let Some(details) = progress.details.take()
            {
                progress.done += details.requested;
                continue;
            }

            if matches!(
                result,
                Ok(()) | Err(BrokerError::Queue(_) | BrokerError::Stopping)
            ) || began.elapsed() >= RETRY_FOR
            {
                return result;
            }
            pause().await;
        }
    }

    async fn note(&self) -> Result<(), AdminAnswer> {
        let (action, verb, item) = match self.plan.kind {
            BulkKind::MoveMessages => ("messages.move", "move", "message"),
            BulkKind::DeleteMessages => ("messages.delete", "delete", "message"),
            BulkKind::Jobs(Action::Run) => ("jobs.run", "run", "job"),
            BulkKind::Jobs(Action::Replay) => ("jobs.replay", "replay", "job"),
            BulkKind::Jobs(Action::Cancel) => ("jobs.cancel", "cancel", "job"),
            BulkKind::Jobs(Action::Discard) => ("jobs.discard", "discard", "job"),
        };

        let destination = self.plan.destination.clone().map_or_else(String::new, |name| {
            let tenant = self.plan.account;
            format!(" to {}", public_name(&QueueKey { tenant, name }))
        });
        let plan = format!("to {verb} {}{destination}", counted(self.plan.total, item));
        let detail = operation_notes::start_detail(&plan, self.id);

        let note = AuditNote {
            action,
            target: &target(&self.plan),
            detail: &detail,
        };
        self.actions.audit.note(&self.caller, note).await
    }
}

fn target(plan: &BulkPlan) -> String {
    match &plan.queue {
        Some(queue) => format!("{}/{queue}", plan.account),
        None => plan.account.to_string(),
    }
}

fn not_started(error: &BrokerError) -> AdminAnswer {
    if *error != BrokerError::Queue(QueueError::TaskRunning) {
        return refused(error);
    }
    let cause = format!(
        "at most {ACCOUNT_BULKS_MAX} bulk actions run at once in an account, and {RUNNING_BULKS_MAX} in all"
    );
    conflict(
        "operation_running",
        "cannot start the operation".to_owned(),
        cause,
        "wait for one to end, or cancel one: holdfast ops list",
    )
}
