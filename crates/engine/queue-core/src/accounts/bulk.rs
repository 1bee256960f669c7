//! The records of bulk actions on jobs and messages.
//!
//! A bulk action may have to read message contents, which `apply` cannot do, so one node performs the action with
//! ordinary commands. The record lets every node show and cancel the action, and distinguishes an interrupted action
//! from a completed one.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use types::{MessageId, QueueName, TenantId, WallTime};

use crate::QueueError;

/// Maximum number of bulk action records kept. At the limit, the oldest ended action is removed.
pub const BULKS_MAX: usize = 200;
/// Maximum number of bulk actions that run at once.
pub const RUNNING_BULKS_MAX: usize = 16;
/// Maximum number of bulk actions that run at once in one account.
pub const ACCOUNT_BULKS_MAX: usize = 4;
/// Timeout for progress reports: a bulk action whose node has not reported for longer is considered interrupted.
pub const BULK_SILENCE_MILLIS: u64 = 30_000;

/// The kind of a bulk action. Variants are stored by index, so their order must not change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum BulkKind {
    /// Moves messages to another queue.
    MoveMessages,
    /// Deletes messages.
    DeleteMessages,
    /// Runs, replays, cancels or discards jobs.
    Jobs(job_core::Action),
}

/// The parameters of a bulk action. The filter that selected the items is not stored, because its search text can quote
/// a message body.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BulkPlan {
    /// The action.
    pub kind: BulkKind,
    /// The account that owns the items.
    pub account: TenantId,
    /// The queue that holds the items; `None` if the items are in several queues.
    pub queue: Option<QueueName>,
    /// The queue that messages move to, if one was named.
    pub destination: Option<QueueName>,
    /// Number of selected items.
    pub total: u64,
    /// Maximum number of items per second.
    pub rate: Option<u32>,
}

/// The status of a bulk action. Variants are stored by index, so their order must not change.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum BulkStatus {
    /// A node is running the action.
    #[default]
    Running,
    /// Every item was handled or skipped.
    Completed,
    /// An operator stopped the action.
    Cancelled,
    /// The node that ran the action stopped reporting progress.
    Interrupted,
    /// The server rejected a step, for this reason.
    Refused(Box<str>),
}

/// The progress of a bulk action.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "StoredProgress", into = "StoredProgress")]
pub struct BulkProgress {
    /// Items that were handled.
    pub done: u64,
    /// Items that were skipped.
    pub skipped: u64,
    /// The status that the node last reported. Use [`Bulk::status`] instead, which also detects an interrupted action.
    pub status: BulkStatus,
    /// The further counts, if any is above zero. Requires feature level 27.
    pub details: Option<Box<BulkDetails>>,
}

/// The counts of a bulk action beyond the handled and skipped items.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BulkDetails {
    /// Items whose change was requested, but is up to their worker. These items are neither handled nor skipped.
    pub requested: u64,
    /// The skipped items, by the code of the reason.
    pub skips: BTreeMap<Box<str>, u64>,
}

/// A [`BulkProgress`] as it is stored and sent to other nodes.
#[derive(Serialize, Deserialize)]
struct StoredProgress {
    done: u64,
    skipped: u64,
    status: StoredStatus,
}

/// A [`BulkStatus`] combined with the details of the progress.
#[derive(Serialize, Deserialize)]
enum StoredStatus {
    Running,
    Completed,
    Cancelled,
    Interrupted,
    Refused(Box<str>),
    Detailed(BulkStatus, Box<BulkDetails>),
}

impl From<BulkProgress> for StoredProgress {
    fn from(progress: BulkProgress) -> Self {
        let status = match (progress.status, progress.details) {
            (status, Some(details)) => StoredStatus::Detailed(status, details),
            (BulkStatus::Running, None) => StoredStatus::Running,
            (BulkStatus::Completed, None) => StoredStatus::Completed,
            (BulkStatus::Cancelled, None) => StoredStatus::Cancelled,
            (BulkStatus::Interrupted, None) => StoredStatus::Interrupted,
            (BulkStatus::Refused(cause), None) => StoredStatus::Refused(cause),
        };

        Self {
            done: progress.done,
            skipped: progress.skipped,
            status,
        }
    }
}

impl From<StoredProgress> for BulkProgress {
    fn from(stored: StoredProgress) -> Self {
        let (status, details) = match stored.status {
            StoredStatus::Running => (BulkStatus::Running, None),
            StoredStatus::Completed => (BulkStatus::Completed, None),
            StoredStatus::Cancelled => (BulkStatus::Cancelled, None),
            StoredStatus::Interrupted => (BulkStatus::Interrupted, None),
            StoredStatus::Refused(cause) => (BulkStatus::Refused(cause), None),
            StoredStatus::Detailed(status, details) => (status, Some(details)),
        };

        Self {
            done: stored.done,
            skipped: stored.skipped,
            status,
            details,
        }
    }
}

/// The record of one bulk action.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Bulk {
    /// The id of the operation.
    pub id: MessageId,
    /// The parameters of the action.
    pub plan: BulkPlan,
    /// The last progress report.
    pub progress: BulkProgress,
    /// Whether cancellation was requested. The node that runs the action then stops after its current step.
    pub is_cancel_requested: bool,
    /// Time at which the action started.
    pub started: WallTime,
    reported: WallTime,
}

/// A change to the record of a bulk action. Variants are stored by index, so their order must not change.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum BulkChange {
    /// Adds the record. Fails with `TaskRunning` if too many actions are running or the id is in use.
    Start(Box<BulkPlan>),
    /// Stores progress. Fails with `NoSuchTask` if the action is no longer running.
    Report(BulkProgress),
    /// Requests that the node stop the action. Fails with `NoSuchTask` if the action is no longer running.
    Cancel,
}

impl Bulk {
    /// Returns the status at `now`. A running action without a recent progress report is `Interrupted`.
    pub fn status(&self, now: WallTime) -> BulkStatus {
        let is_silent = now.as_millis().abs_diff(self.reported.as_millis()) > BULK_SILENCE_MILLIS;
        if is_silent && self.progress.status == BulkStatus::Running {
            BulkStatus::Interrupted
        } else {
            self.progress.status.clone()
        }
    }

    /// Returns whether the action is running at `now`.
    pub fn is_running(&self, now: WallTime) -> bool {
        self.status(now) == BulkStatus::Running
    }

    /// Returns whether `account` may start another bulk operation without exceeding [`RUNNING_BULKS_MAX`] or
    /// [`ACCOUNT_BULKS_MAX`].
    pub fn has_room(bulks: &[Self], account: TenantId, now: WallTime) -> bool {
        let running = || bulks.iter().filter(|bulk| bulk.is_running(now));
        running().count() < RUNNING_BULKS_MAX
            && running().filter(|bulk| bulk.plan.account == account).count() < ACCOUNT_BULKS_MAX
    }
}

impl BulkChange {
    /// Returns whether the change is a report with [`BulkDetails`].
    pub(crate) const fn has_details(&self) -> bool {
        matches!(self, Self::Report(BulkProgress { details: Some(_), .. }))
    }

    pub(crate) fn apply(
        &self,
        id: MessageId,
        bulks: &mut Arc<Vec<Bulk>>,
        now: WallTime,
    ) -> Result<(), QueueError> {
        let bulks = Arc::make_mut(bulks);
        let running = bulks
            .iter_mut()
            .find(|bulk| bulk.id == id && bulk.is_running(now));

        match (self, running) {
            (Self::Start(plan), _) => start(bulks, id, plan, now)?,
            (Self::Report(progress), Some(bulk)) => (bulk.progress, bulk.reported) = (progress.clone(), now),
            (Self::Cancel, Some(bulk)) => bulk.is_cancel_requested = true,
            (Self::Report(_) | Self::Cancel, None) => return Err(QueueError::NoSuchTask),
        }
        Ok(())
    }
}

fn start(bulks: &mut Vec<Bulk>, id: MessageId, plan: &BulkPlan, now: WallTime) -> Result<(), QueueError> {
    if !Bulk::has_room(bulks, plan.account, now) || bulks.iter().any(|bulk| bulk.id == id) {
        return Err(QueueError::TaskRunning);
    }

    // Make the computed `Interrupted` status permanent. An interrupted action no longer counts against the limits, so
    // setting the clock back must not make the action run again.
    for bulk in bulks.iter_mut() {
        bulk.progress.status = bulk.status(now);
    }

    if bulks.len() >= BULKS_MAX
        && let Some(oldest) = bulks.iter().position(|bulk| !bulk.is_running(now))
    {
        bulks.remove(oldest);
    }

    bulks.push(Bulk {
        id,
        plan: plan.clone(),
        progress: BulkProgress::default(),
        is_cancel_requested: false,
        started: now,
        reported: now,
    });
    Ok(())
}
