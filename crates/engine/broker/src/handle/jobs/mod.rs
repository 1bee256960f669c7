//! Requests about jobs and their limits. A single job is read at the leader. Lists and payloads are read on this node,
//! after it has caught up.

mod parts;
mod results;
mod schedules;

use std::sync::Arc;
use std::time::Duration;

use admission::Permit;
use job_core::{JobId, JobsSnapshot, ReplayPlan, SAFE_DEFAULTS_LEVEL};
use queue_core::{
    Command, EnqueueEntry, JobAnswer, JobCall, JobChange, JobHolds, JobLimits, JobSummary, LimitsStatus,
    WorkerReport,
};
use tokio::time::timeout;
use types::{LogIndex, QueueKey};

use crate::handle::broker::Broker;
use crate::handle::fetch::{Form, fetch};
use crate::protocol::{
    BrokerError, LocalRead, ReadRequest, Request, SharedView, SubmitOutcome, TakenMessage,
};
pub use parts::PartPage;

/// Timeout for this node to catch up with the leader before a read.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(2);

/// The decrypted content of a job's message, or the job's output. The bytes count against the in-flight memory budget
/// until this value is dropped.
#[derive(Debug)]
pub struct JobContent {
    /// A [`queue_core::Content`], or the JSON text of an output.
    pub bytes: Arc<[u8]>,
    _permit: Permit,
}

impl Broker {
    /// Submits jobs, and returns one outcome for each entry. Every entry must be a [job
    /// call](EnqueueEntry::is_job_call).
    pub async fn submit_jobs(
        &self,
        key: QueueKey,
        entries: Vec<EnqueueEntry>,
    ) -> Result<Vec<SubmitOutcome>, BrokerError> {
        self.write(key, |queue| Command::Enqueue { queue, entries }).await
    }

    /// Applies one state change to a job, such as a cancellation or a worker's report.
    pub async fn update_job(&self, key: QueueKey, call: JobCall) -> Result<JobAnswer, BrokerError> {
        let holds_group = matches!(
            call.step,
            JobChange::Work(
                _,
                WorkerReport::Snooze {
                    holds_group: true,
                    ..
                }
            )
        );
        if holds_group
            || matches!(
                call.step,
                JobChange::ReplayAcceptingPath { .. } | JobChange::Rewind { .. }
            )
        {
            self.require_level(SAFE_DEFAULTS_LEVEL)?;
        }

        let call = Box::new(call);
        let answer: Box<_> = self.write(key, |queue| Command::Job { queue, call }).await?;
        Ok(*answer)
    }

    /// Returns the current state of a job.
    pub async fn job(&self, key: QueueKey, id: JobId) -> Result<JobAnswer, BrokerError> {
        let answer: Box<_> = self
            .send_request(Request::Read(ReadRequest::Job { key, id }))
            .await?;
        Ok(*answer)
    }

    /// Starts a bulk replay of a queue's quarantined jobs; without a plan, cancels it.
    pub async fn replay_jobs(&self, key: QueueKey, plan: Option<ReplayPlan>) -> Result<(), BrokerError> {
        if plan
            .as_ref()
            .is_some_and(|plan| plan.accepts_path || plan.filter.group.is_some())
        {
            self.require_level(SAFE_DEFAULTS_LEVEL)?;
        }

        let plan = plan.map(Box::new);
        self.write(key, |queue| Command::ReplayJobs { queue, plan }).await
    }

    /// Replaces the job limits of a queue. The default value removes all limits.
    pub async fn set_limits(&self, key: QueueKey, limits: JobLimits) -> Result<(), BrokerError> {
        if limits.needs_safe_defaults() {
            self.require_level(SAFE_DEFAULTS_LEVEL)?;
        }

        self.write(key, |queue| Command::LimitJobs { queue, limits })
            .await
    }

    /// Returns the job limits of a queue, and the number of messages under a lease.
    pub async fn limits(&self, key: QueueKey) -> Result<LimitsStatus, BrokerError> {
        self.send_request(Request::Read(ReadRequest::Limits { key }))
            .await
    }

    /// Returns the leader's summary of a queue's jobs, after waiting until this node has applied the log up to the
    /// entry that the summary reflects.
    pub async fn job_summary(&self, key: QueueKey) -> Result<JobSummary, BrokerError> {
        let (answer, partition): (Box<(LogIndex, JobSummary)>, _) =
            self.send_routed(Request::Read(ReadRequest::Jobs { key })).await?;
        let (entry, summary) = *answer;

        if partition.forwarder().is_some() {
            let applied = timeout(CATCH_UP_TIMEOUT, partition.applied(entry)).await;
            applied.map_err(|_| partition.explain(BrokerError::NoLeader))?;
        }
        Ok(summary)
    }

    /// Returns a snapshot of all jobs in this handle's partition, as this node has applied them. Each snapshot makes
    /// the owner copy the index of the copy-on-write job table, so callers should share the result.
    pub async fn jobs_snapshot(&self) -> Result<Arc<JobsSnapshot>, BrokerError> {
        let SharedView(snapshot) = self.route().read_local(LocalRead::Jobs).await?;
        Ok(snapshot)
    }

    /// Returns the pauses, limits and holds of queues in this handle's partition, as this node has applied them.
    pub async fn job_holds(&self, keys: Vec<QueueKey>) -> Result<Vec<JobHolds>, BrokerError> {
        self.route().read_local(LocalRead::JobHolds(keys)).await
    }

    /// Returns whether delivery from a queue is paused.
    pub async fn is_paused(&self, key: &QueueKey) -> Result<bool, BrokerError> {
        // The holds are read locally, so a follower must first catch up with the leader.
        self.current_topics_of(key.tenant).await?;

        let home = self.for_account(key.tenant)?;
        let holds = home.job_holds(vec![key.clone()]).await?;
        Ok(holds.first().is_some_and(|holds| holds.is_paused))
    }

    /// Returns the number of waiting messages in each of these groups of a queue in this handle's partition, as this
    /// node has applied them.
    pub async fn group_backlogs(
        &self,
        key: QueueKey,
        names: Vec<String>,
    ) -> Result<Vec<Option<u64>>, BrokerError> {
        self.route()
            .read_local(LocalRead::GroupBacklogs(key, names))
            .await
    }

    /// Returns the decrypted content of a job's message. Returns `None` once the job has ended, or if the content is
    /// damaged.
    pub async fn job_content(&self, key: QueueKey, id: JobId) -> Result<Option<JobContent>, BrokerError> {
        self.content_of_job(key.clone(), LocalRead::JobContent(key, id))
            .await
    }

    /// Reads the job content or output that `read` selects in the queue `key`.
    pub(super) async fn content_of_job(
        &self,
        key: QueueKey,
        read: LocalRead,
    ) -> Result<Option<JobContent>, BrokerError> {
        let tenant = key.tenant;
        self.job_summary(key).await?;
        let (found, _): (Vec<TakenMessage>, _) = self.send_routed(Request::LocalRead(read)).await?;

        let bytes = found.first().map_or(0, |found| found.delivery.content_bytes);
        let pool = &self.resources().contents;
        let mut permit = pool.reserve(tenant, bytes.into())?;

        let message = fetch(self.resources(), found, Form::Plain, Some(&mut permit))
            .await?
            .messages
            .pop();
        Ok(message.map(|message| JobContent {
            bytes: message.content,
            _permit: permit,
        }))
    }
}
