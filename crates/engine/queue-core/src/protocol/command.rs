//! The commands that a partition accepts. Commands are stored: see [`crate::Entry`] for their encoding.

use job_core::ReplayPlan;
use types::{BASELINE, QueueId, QueueKey, TenantId, Timestamp, TopicKey, limits};

use crate::jobs::schedule::ScheduleChange;
use crate::queues::task::TaskId;
use crate::{
    ArchiveStep, AttributeChange, ChosenMessages, Claimant, ConfirmedChange, Disposal, EnqueueEntry, Handle,
    HostChange, JobCall, JobChange, JobLimits, JobPosition, LeaseChange, OperatorChange, PlacementChange,
    Publish, SAFE_DEFAULTS_LEVEL, Success, TopicChange, TopicStep, WorkflowCall, WorkflowStep,
};

/// Maximum bytes that a message needs in a log entry beyond its SQS size: ids, digests, lengths, the trace header and
/// encryption.
const MESSAGE_EXTRA_BYTES_MAX: usize = 4 << 10;
/// Maximum size of a message in its stored form.
pub const CONTENT_BYTES_MAX: usize = limits::BATCH_BYTES_MAX as usize + MESSAGE_EXTRA_BYTES_MAX;
/// Maximum size of a command in a log entry, which is a full batch of messages. All other input from clients and
/// operators is far smaller.
pub const COMMAND_BYTES_MAX: usize =
    limits::BATCH_BYTES_MAX as usize + limits::BATCH_ENTRIES_MAX * MESSAGE_EXTRA_BYTES_MAX;

/// One command to a partition. The proposer determines all external inputs (time, ids, random bytes, configurable
/// limits), and passes these in the command or its [`crate::Context`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Command {
    /// Creates a queue, or returns the existing queue that has this key and these attributes.
    CreateQueue {
        /// Tenant and name. A name that ends in `.fifo` makes a FIFO queue.
        key: QueueKey,
        /// The attributes that the client passed, each once.
        attributes: Vec<AttributeChange>,
        /// The tags that the client passed. Ignored if the queue already exists.
        tags: Vec<(Box<str>, Box<str>)>,
        /// Seconds after a delete before the name can be used again; 0 when limits are relaxed.
        deleted_name_wait_seconds: u32,
    },
    /// Deletes a queue and all its contents.
    DeleteQueue {
        /// The queue.
        queue: QueueId,
    },
    /// Changes the listed attributes, and leaves the others unchanged.
    SetQueueAttributes {
        /// The queue.
        queue: QueueId,
        /// The attributes that the client passed.
        attributes: Vec<AttributeChange>,
    },
    /// Removes every message of a queue and clears its deduplication ids.
    PurgeQueue {
        /// The queue.
        queue: QueueId,
        /// Minimum number of seconds between two purges; 0 when limits are relaxed.
        purge_wait_seconds: u32,
    },
    /// Adds messages; each has its own outcome.
    Enqueue {
        /// The queue.
        queue: QueueId,
        /// One or more messages, in order.
        entries: Vec<EnqueueEntry>,
    },
    /// Receives available messages.
    Receive {
        /// The queue.
        queue: QueueId,
        /// Maximum number of messages, from 1 to 10. A claim may request up to 100, or 0 if it only
        /// declares its failure hooks.
        max: u32,
        /// Seconds for which the messages stay invisible; `None` for the queue's default.
        visibility_timeout_seconds: Option<u32>,
        /// Whether the receive is a long poll. At the in-flight limit, a long poll gets no messages, whereas a short
        /// poll gets an error.
        is_long_poll: bool,
        /// The first 16 bytes of the SHA-256 of the client's `ReceiveRequestAttemptId`, so that a FIFO queue can repeat
        /// its response.
        attempt: Option<[u8; 16]>,
        /// The id that the forwarding node assigned to the receive, so that any node can return the messages to the
        /// queue if the response is lost. 0 if the receive was not forwarded.
        name: u64,
        /// The worker that claims the messages; `None` for a plain receive. A worker that lets its lease expire is
        /// considered to have crashed.
        worker: Option<Claimant>,
    },
    /// Deletes received messages; each has its own outcome.
    Delete {
        /// The queue that the client named.
        queue: QueueId,
        /// One or more receipt handles.
        handles: Vec<Handle>,
    },
    /// Changes how long received messages stay invisible, from now; each has its own outcome.
    ChangeVisibility {
        /// The queue that the client named.
        queue: QueueId,
        /// Receipt handles, each with seconds from now; 0 makes the message visible.
        entries: Vec<(Handle, u32)>,
    },
    /// Undoes receives whose response did not reach the client. Position, visibility and both receive counts are
    /// restored. A handle that is no longer current is skipped.
    GiveBack {
        /// The queue.
        queue: QueueId,
        /// The handles of the deliveries.
        handles: Vec<Handle>,
    },
    /// Reverts the receive counts of messages that cannot be sent to the client because their content is damaged. The
    /// messages stay hidden until their lease ends. A handle that is no longer current is skipped.
    Withhold {
        /// The queue.
        queue: QueueId,
        /// The handles of the deliveries.
        handles: Vec<Handle>,
    },
    /// Removes messages whose content is lost, regardless of who has received them. The lease tokens in the handles are
    /// ignored, and a message that is already gone is skipped.
    Discard {
        /// The queue.
        queue: QueueId,
        /// The messages.
        handles: Vec<Handle>,
    },
    /// Sets tags of a queue.
    TagQueue {
        /// The queue.
        queue: QueueId,
        /// Keys and values. An existing key gets the new value.
        tags: Vec<(Box<str>, Box<str>)>,
    },
    /// Removes tags from a queue.
    UntagQueue {
        /// The queue.
        queue: QueueId,
        /// The keys to remove. A missing key is ignored.
        keys: Vec<Box<str>>,
    },
    /// Starts a task that moves the messages out of a dead-letter queue.
    StartMoveTask {
        /// The dead-letter queue.
        source: QueueId,
        /// The task's id: 16 random bytes as a UUID.
        task: TaskId,
        /// The destination queue. If `None`, each message returns to the queue that it was dead-lettered from.
        destination: Option<QueueKey>,
        /// Maximum number of messages to move per second.
        rate: Option<u32>,
    },
    /// Stops a running move task. Messages that were already moved are not moved back.
    CancelMoveTask {
        /// The dead-letter queue.
        source: QueueId,
        /// The task.
        task: TaskId,
    },
    /// Only runs the background work that comes with every command: due timers, expiry and reclaiming slots.
    Tick,
    /// Sets the operator-configurable limits of the partition.
    SetLimits {
        /// Maximum number of in-flight messages per queue.
        in_flight_max: u64,
    },
    /// Appends a seal key. The first key seals receipt handles. Each later key marks a new history (the timeline after
    /// a restore or data loss).
    AddSealKey {
        /// 32 random bytes.
        key: [u8; 32],
    },
    /// Records that every node supports this feature level, so that commands of the level may be proposed.
    RaiseLevel {
        /// The new level. A level below the current one changes nothing.
        level: u32,
    },
    /// A change by an operator.
    Operate(Box<OperatorChange>),
    /// Makes every node hash its whole state at this point, so that the nodes can compare the hashes.
    Compare,
    /// A call about one job.
    Job {
        /// The queue that the job was submitted to.
        queue: QueueId,
        /// The call.
        call: Box<JobCall>,
    },
    /// Starts or cancels the bulk replay of a queue's quarantined jobs.
    ReplayJobs {
        /// The queue that the jobs were submitted to.
        queue: QueueId,
        /// The jobs to replay; `None` cancels the running replay.
        plan: Option<Box<ReplayPlan>>,
    },
    /// Removes the records of ended jobs, in the order in which the jobs ended, when memory is short.
    ForgetJobs {
        /// The cutoff: jobs that ended at or after this time are kept.
        before: Timestamp,
    },
    /// Changes a topic.
    Topic(Box<TopicChange>),
    /// Adds messages to the queues of a topic's subscriptions.
    Publish(Box<Publish>),
    /// Moves or deletes messages that an operator selected.
    Dispose {
        /// The queue that holds the messages.
        queue: QueueId,
        /// The selected messages, and the action to apply.
        disposal: Box<Disposal>,
    },
    /// Completes a job successfully, with an output or follow-ups.
    Succeed {
        /// The queue that the job was submitted to.
        queue: QueueId,
        /// The job, with its output and follow-ups.
        success: Box<Success>,
    },
    /// Replaces the concurrency and rate limits of a queue.
    LimitJobs {
        /// The queue.
        queue: QueueId,
        /// The complete set of limits.
        limits: JobLimits,
    },
    /// Creates, changes or deletes a schedule.
    Schedule {
        /// The queue that receives the schedule's jobs.
        queue: QueueId,
        /// The name of the schedule, and the operation to perform.
        change: Box<ScheduleChange>,
    },
    /// Changes the placement table of the first partition.
    Place(Box<PlacementChange>),
    /// Initialises a partition, or performs a step of an account's arrival or departure.
    Host(Box<HostChange>),
    /// Adds workflow parts (steps or children) to a job, suspends the job, or sends it a signal.
    Workflow {
        /// The queue that the job was submitted to.
        queue: QueueId,
        /// The call.
        call: Box<WorkflowCall>,
    },
    /// Renews leases or undoes their receives; each has its own outcome. A lease whose visibility timeout was changed
    /// is left alone.
    ChangeLeases {
        /// The queue that the client named.
        queue: QueueId,
        /// The leases, with their expected and new lengths.
        change: LeaseChange,
    },
    /// Removes the oldest dropped messages of an account, because memory or disk space is short.
    TrimDropped {
        /// The account.
        tenant: TenantId,
        /// Maximum number of messages.
        messages: u32,
    },
}

impl Command {
    /// Returns the feature level that a partition must have before the command is proposed, so that every node
    /// understands the command.
    pub fn level(&self) -> u32 {
        match self {
            // A new leader proposes these commands up to the one that raises the level.
            Self::AddSealKey { .. } | Self::SetLimits { .. } | Self::RaiseLevel { .. } => 0,
            Self::Operate(change)
                if matches!(
                    **change,
                    OperatorChange::SignOut { .. }
                        | OperatorChange::KeepDropped { .. }
                        | OperatorChange::RecordAction { .. }
                        | OperatorChange::ChangeQuotas { .. }
                        | OperatorChange::ClientNotes(_)
                ) =>
            {
                SAFE_DEFAULTS_LEVEL
            }
            Self::TrimDropped { .. } => SAFE_DEFAULTS_LEVEL,
            Self::Operate(change) if matches!(&**change, OperatorChange::Bulk(_, bulk) if bulk.has_details()) => {
                SAFE_DEFAULTS_LEVEL
            }
            Self::Dispose { disposal, .. } if disposal.takes_in_flight() => SAFE_DEFAULTS_LEVEL,
            Self::Job { call, .. }
                if matches!(call.step, JobChange::IfAt { .. } | JobChange::Rewind { .. }) =>
            {
                SAFE_DEFAULTS_LEVEL
            }
            Self::Workflow { call, .. } if call.position.is_some() => SAFE_DEFAULTS_LEVEL,
            Self::CreateQueue { .. }
            | Self::DeleteQueue { .. }
            | Self::SetQueueAttributes { .. }
            | Self::PurgeQueue { .. }
            | Self::Enqueue { .. }
            | Self::Receive { .. }
            | Self::Delete { .. }
            | Self::ChangeVisibility { .. }
            | Self::GiveBack { .. }
            | Self::Withhold { .. }
            | Self::Discard { .. }
            | Self::TagQueue { .. }
            | Self::UntagQueue { .. }
            | Self::StartMoveTask { .. }
            | Self::CancelMoveTask { .. }
            | Self::Tick
            | Self::Operate(_)
            | Self::Compare
            | Self::Job { .. }
            | Self::ReplayJobs { .. }
            | Self::ForgetJobs { .. }
            | Self::Topic(_)
            | Self::Publish(_)
            | Self::Dispose { .. }
            | Self::Succeed { .. }
            | Self::LimitJobs { .. }
            | Self::Schedule { .. }
            | Self::Place(_)
            | Self::Host(_)
            | Self::Workflow { .. }
            | Self::ChangeLeases { .. } => BASELINE,
        }
    }

    /// Makes a cancel, discard, run, replay, signal or message depend on the position of its job. Leaves any other
    /// command unchanged, without calling `position`.
    #[inline]
    pub fn require_position(&mut self, position: impl FnOnce() -> Option<JobPosition>) {
        if let Self::Job { call, .. } = self {
            if let Some(change) = ConfirmedChange::from_change(&call.step)
                && let Some(position) = position().map(Box::new)
            {
                call.step = JobChange::IfAt { position, change };
            }
        } else if let Self::Workflow { call, .. } = self
            && matches!(call.step, WorkflowStep::Signal { .. } | WorkflowStep::Send { .. })
            && let Some(position) = position()
        {
            call.position = Some(Box::new(position));
        }
    }

    /// Returns the topic that the command is about.
    pub fn topic(&self) -> Option<&TopicKey> {
        if let Self::Topic(change) = self {
            Some(&change.key)
        } else if let Self::Publish(publish) = self {
            Some(&publish.key)
        } else {
            None
        }
    }

    /// Estimates the work of applying the command beyond what its encoded size suggests, as an equivalent number of
    /// bytes. The estimate counts against the size limits of batches and commit turns.
    pub fn extra_work(&self) -> usize {
        const COPY_BYTES: usize = 128;

        if let Self::Publish(publish) = self {
            return COPY_BYTES * publish.copies();
        }

        if let Self::Dispose { disposal, .. } = self
            && let ChosenMessages::Listed(messages) | ChosenMessages::ListedInAnyState(messages) =
                &disposal.chosen
        {
            return COPY_BYTES * messages.len();
        }

        if let Self::TrimDropped { messages, .. } = self {
            return COPY_BYTES * (*messages as usize).min(limits::SUBSCRIPTIONS_MAX);
        }

        if let Self::Host(change) = self {
            return COPY_BYTES * change.contents().len();
        }

        let Self::Topic(change) = self else { return 0 };
        if let TopicStep::Backfill { messages, .. } = &change.step {
            return COPY_BYTES * messages.len();
        }
        if let TopicStep::Archive(ArchiveStep::Advance(_) | ArchiveStep::Trim { .. }) = &change.step {
            return COPY_BYTES * limits::SUBSCRIPTIONS_MAX;
        }
        // A topic change iterates over all subscriptions.
        4 * limits::SUBSCRIPTIONS_MAX
    }

    /// Returns the queue that a client's command is about. Returns `None` for `Discard`, which only a repair proposes.
    pub(crate) const fn named_queue(&self) -> Option<QueueId> {
        if let Self::DeleteQueue { queue }
        | Self::SetQueueAttributes { queue, .. }
        | Self::PurgeQueue { queue, .. }
        | Self::Enqueue { queue, .. }
        | Self::Receive { queue, .. }
        | Self::Delete { queue, .. }
        | Self::ChangeVisibility { queue, .. }
        | Self::ChangeLeases { queue, .. }
        | Self::GiveBack { queue, .. }
        | Self::Withhold { queue, .. }
        | Self::TagQueue { queue, .. }
        | Self::UntagQueue { queue, .. }
        | Self::StartMoveTask { source: queue, .. }
        | Self::CancelMoveTask { source: queue, .. }
        | Self::Job { queue, .. }
        | Self::ReplayJobs { queue, .. }
        | Self::Dispose { queue, .. }
        | Self::Succeed { queue, .. }
        | Self::Workflow { queue, .. }
        | Self::LimitJobs { queue, .. }
        | Self::Schedule { queue, .. } = self
        {
            Some(*queue)
        } else {
            None
        }
    }

    /// Returns the command's queue id for the proposer to fill in after resolving the queue's name. Returns `None` for
    /// commands whose queue is not resolved that way.
    pub fn queue_mut(&mut self) -> Option<&mut QueueId> {
        match self {
            Self::DeleteQueue { queue }
            | Self::SetQueueAttributes { queue, .. }
            | Self::PurgeQueue { queue, .. }
            | Self::Enqueue { queue, .. }
            | Self::Delete { queue, .. }
            | Self::ChangeVisibility { queue, .. }
            | Self::ChangeLeases { queue, .. }
            | Self::TagQueue { queue, .. }
            | Self::UntagQueue { queue, .. }
            | Self::Job { queue, .. }
            | Self::Succeed { queue, .. }
            | Self::Workflow { queue, .. }
            | Self::ReplayJobs { queue, .. }
            | Self::LimitJobs { queue, .. }
            | Self::Schedule { queue, .. }
            | Self::Dispose { queue, .. }
            | Self::StartMoveTask { source: queue, .. }
            | Self::CancelMoveTask { source: queue, .. } => Some(queue),
            Self::CreateQueue { .. }
            | Self::Receive { .. }
            | Self::GiveBack { .. }
            | Self::Withhold { .. }
            | Self::Discard { .. }
            | Self::Tick
            | Self::SetLimits { .. }
            | Self::AddSealKey { .. }
            | Self::RaiseLevel { .. }
            | Self::Operate(_)
            | Self::ForgetJobs { .. }
            | Self::TrimDropped { .. }
            | Self::Topic(_)
            | Self::Publish(_)
            | Self::Place(_)
            | Self::Host(_)
            | Self::Compare => None,
        }
    }

    /// Returns the size of the command's variable-length data from clients. The rest of a command is small.
    pub fn free_bytes(&self) -> usize {
        let pairs = |tags: &[(Box<str>, Box<str>)]| -> usize {
            tags.iter().map(|(key, value)| key.len() + value.len()).sum()
        };
        let texts = |changes: &[AttributeChange]| changes.iter().map(AttributeChange::text_bytes).sum();

        match self {
            Self::Enqueue { entries, .. } => entries.iter().map(|entry| entry.content.len()).sum(),
            Self::CreateQueue { attributes, tags, .. } => pairs(tags) + texts(attributes),
            Self::SetQueueAttributes { attributes, .. } => texts(attributes),
            Self::Topic(change) => usize::try_from(change.step.text_bytes()).unwrap_or(usize::MAX),
            Self::Publish(publish) => publish
                .contents()
                .map(|content| content.bytes.len() + 4 * content.subscriptions.len())
                .sum(),
            Self::Succeed { success, .. } => success.contents().map(|content| content.len()).sum(),
            Self::Workflow { call, .. } => call.free_bytes(),
            Self::TagQueue { tags, .. } => pairs(tags),
            Self::Schedule { change, .. } => change.text_bytes(),
            Self::Host(change) => change.content_bytes() + change.state_bytes(),
            Self::UntagQueue { keys, .. } => keys.iter().map(|key| key.len()).sum(),
            Self::DeleteQueue { .. }
            | Self::PurgeQueue { .. }
            | Self::Receive { .. }
            | Self::Delete { .. }
            | Self::ChangeVisibility { .. }
            | Self::ChangeLeases { .. }
            | Self::GiveBack { .. }
            | Self::Withhold { .. }
            | Self::Discard { .. }
            | Self::StartMoveTask { .. }
            | Self::CancelMoveTask { .. }
            | Self::Tick
            | Self::SetLimits { .. }
            | Self::AddSealKey { .. }
            | Self::RaiseLevel { .. }
            | Self::Operate(_)
            | Self::Job { .. }
            | Self::ReplayJobs { .. }
            | Self::LimitJobs { .. }
            | Self::Dispose { .. }
            | Self::ForgetJobs { .. }
            | Self::TrimDropped { .. }
            | Self::Place(_)
            | Self::Compare => 0,
        }
    }
}
