//! The requests that a partition's owner serves, and the owner's replies.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use admission::{Resource, Shortage};
use job_core::{Job, JobId, JobsSnapshot, PartSearch, Word};
use journal::File;
use queue_core::{
    ArchiveView, AttributeChange, BlockedGroups, Claimant, Command, Counters, Delivery, EnqueuedMessage,
    HostChange, JobAnswer, JobHolds, JobSummary, LimitsStatus, Losses, Mark, MessageView, MoveTask,
    OperatorChange, OverdueTick, Part, PartitionSnapshot, PeekOptions, PublishOutcome, QueueAttributes,
    QueueError, QueueView, RestoredQueues, ScheduleAnswer, SchedulePage, TopicStep, TopicTotals,
    TransferStep, WithheldMessages, WorkflowAnswer,
};
use tokio::sync::oneshot;
use types::{
    LogIndex, QueueId, QueueKey, QueueName, Sequence, TenantId, Term, Timestamp, TopicKey, WallTime, limits,
};

use crate::store::HeldContent;

/// Estimated length in bytes of one schedule in a list response.
const SCHEDULE_PAGE_BYTES_EACH: usize = 512;

/// The id of one receive or job wait, with which the request can be cancelled while it waits.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct WaiterId(pub u64);

impl WaiterId {
    /// The placeholder for a request that has no id yet.
    pub const NONE: Self = Self(0);
}

/// The channel on which a client gets its reply.
pub(crate) type ReplyTo = oneshot::Sender<Reply>;

/// A request together with the destination of its reply.
#[derive(Debug)]
pub struct Input<R> {
    /// The request to serve.
    pub request: Request,
    /// The destination of the reply, or `None` for a fire-and-forget request.
    pub reply: Option<R>,
}

/// A request to a partition's owner. The variants differ in how the owner handles them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Request {
    /// A change that a client or an operator requests.
    Write(Write),
    /// A read that the leader serves from its state, without writing an entry.
    Read(ReadRequest),
    /// A request to receive messages.
    Receive(Receive),
    /// A [`Command::GiveBack`], which makes received messages visible again, or a [`Command::Withhold`], which keeps
    /// the messages hidden without counting the receive. Such a request is never rejected, and has no reply.
    Release(Command),
    /// A notice that the client of a receive or job wait has disconnected.
    Cancel {
        /// The id of the request to cancel.
        waiter: WaiterId,
    },
    /// A notice that the node that forwarded a receive got no response and has stopped waiting. The taken messages are
    /// given back.
    Undelivered {
        /// The id that the forwarding node gave the receive.
        waiter: WaiterId,
    },
    /// A confirmation that the responses to these forwarded receives have reached their clients.
    Delivered {
        /// The ids that the forwarding node gave the receives.
        waiters: Vec<WaiterId>,
    },
    /// A report that a follower cannot apply entries as fast as they arrive.
    Behind,
    /// A report that a follower is low on memory.
    MemoryLeft {
        /// The additional memory that the follower's process can still use.
        bytes: u64,
    },
    /// A request to advance the state clock, for tests.
    AdvanceClock {
        /// The amount by which to advance the clock.
        by: Duration,
    },
    /// A reading of the leader's state clock, for a follower.
    FollowClock {
        /// The leader's term.
        term: Term,
        /// The time on the leader's state clock.
        at: Timestamp,
    },
    /// A read of this node's own state, whether or not this node is the leader. Never forwarded.
    LocalRead(LocalRead),
    /// A command that the server issues itself. Neither clients nor other nodes can send one.
    Internal(Command),
    /// A request to end every long poll with an empty response, and to prevent new receives from waiting.
    EndPolls,
}

/// A requested change, in the form of the command that will be journaled. The owner fills in the values that only the
/// owner knows: the queue's id and the configured limits.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Write {
    /// The queue that the command applies to, if any.
    pub key: Option<QueueKey>,
    /// The command. Its queue id is a placeholder, which the owner replaces through [`Command::queue_mut`].
    pub command: Command,
}

/// A read that the leader serves from its state.
#[derive(Debug, Clone, PartialEq, Eq)]
#[allow(missing_docs)]
pub enum ReadRequest {
    FindQueue {
        key: QueueKey,
    },
    ListQueues {
        tenant: TenantId,
        prefix: String,
        after: Option<QueueName>,
        max: usize,
    },
    DescribeQueue {
        key: QueueKey,
    },
    ListMoveTasks {
        source: QueueKey,
        max: usize,
    },
    ListDeadLetterSources {
        key: QueueKey,
        after: Option<QueueName>,
        max: usize,
    },
    /// One job with its current state.
    Job {
        key: QueueKey,
        id: JobId,
    },
    /// A summary of a queue's jobs.
    Jobs {
        key: QueueKey,
    },
    /// The job limits of a queue, and the number of messages under a lease.
    Limits {
        key: QueueKey,
    },
    /// One schedule.
    Schedule {
        key: QueueKey,
        name: Word,
    },
    /// A page of the schedules of a queue.
    Schedules {
        key: QueueKey,
        after: Option<Word>,
        max: usize,
    },
    /// The rejected ticks of some schedules of a queue.
    OverdueTicks {
        key: QueueKey,
        names: Vec<Word>,
    },
    /// The index of the last applied entry. Every write acknowledged so far is at or before that index.
    LastEntry,
    /// A barrier that completes once the timers that were due when the request arrived are applied. If very many timers
    /// are due, the barrier completes after a short time instead.
    Settle,
    /// One job, returned once the job has ended or is quarantined.
    JobEnd(JobWait),
    /// The same as [`ReadRequest::LastEntry`], but rejected unless the partition serves this account.
    LastEntryFor {
        tenant: TenantId,
    },
    /// A check that fails if the account has a queue or a topic.
    RequireEmpty {
        tenant: TenantId,
    },
    /// The delivery totals of a topic.
    TopicTotals {
        key: TopicKey,
    },
    /// An account's move status (`Mark`) in this partition, whether or not the partition serves the account.
    Mark {
        tenant: TenantId,
    },
}

/// A wait for the end of a job.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct JobWait {
    /// The id with which the wait can be cancelled.
    pub waiter: WaiterId,
    /// The queue.
    pub key: QueueKey,
    /// The job.
    pub id: JobId,
    /// The timeout, after which the job's current state is returned.
    pub wait: Duration,
}

impl Request {
    /// Builds a write to the queue `key`. `command` is called with a placeholder id, which the owner replaces.
    pub fn write(key: QueueKey, command: impl FnOnce(QueueId) -> Command) -> Self {
        Self::Write(Write {
            key: Some(key),
            command: command(QueueId(0)),
        })
    }

    /// Builds a request that creates a queue. The request also succeeds if a queue with this key and these attributes
    /// exists.
    pub fn create_queue(
        key: QueueKey,
        attributes: Vec<AttributeChange>,
        tags: Vec<(Box<str>, Box<str>)>,
    ) -> Self {
        Self::write(key.clone(), |_| Command::CreateQueue {
            key,
            attributes,
            tags,
            deleted_name_wait_seconds: 0,
        })
    }

    /// Builds a request that removes every message of a queue.
    pub fn purge_queue(key: QueueKey) -> Self {
        Self::write(key, |queue| Command::PurgeQueue {
            queue,
            purge_wait_seconds: 0,
        })
    }

    /// Builds a request that applies an operator's change.
    pub fn operate(change: OperatorChange) -> Self {
        Self::Write(Write {
            key: None,
            command: Command::Operate(Box::new(change)),
        })
    }

    /// Returns the account whose data the request concerns, or `None` for internal requests and requests without an
    /// account.
    pub(crate) fn tenant(&self) -> Option<TenantId> {
        match self {
            Self::Write(write) => write
                .key
                .as_ref()
                .map(|key| key.tenant)
                .or_else(|| Some(write.command.topic()?.tenant))
                .or_else(|| staged_for(&write.command)),
            Self::Receive(receive) => Some(receive.key.tenant),
            Self::Read(read) => read.tenant(),
            Self::LocalRead(LocalRead::JobContent(key, _) | LocalRead::JobOutput(key, _)) => Some(key.tenant),
            Self::LocalRead(LocalRead::Parts(query)) => Some(query.key.tenant),
            Self::Release(_)
            | Self::Cancel { .. }
            | Self::Undelivered { .. }
            | Self::Delivered { .. }
            | Self::Behind
            | Self::MemoryLeft { .. }
            | Self::AdvanceClock { .. }
            | Self::FollowClock { .. }
            | Self::LocalRead(_)
            | Self::Internal(_)
            | Self::EndPolls => None,
        }
    }

    /// Returns the account whose partition must serve the request. With `None`, a write goes to the first partition,
    /// and any other request to the broker handle's own partition.
    pub(crate) fn account(&self) -> Option<TenantId> {
        if let Self::Write(Write { key, command }) = self {
            key.as_ref().map(|key| key.tenant).or_else(|| account_of(command))
        } else if let Self::LocalRead(read) = self {
            read.account()
        } else {
            self.tenant()
        }
    }

    /// Returns whether the request creates a queue or topic, which may be its account's first.
    pub(crate) fn creates(&self) -> bool {
        let Self::Write(Write { command, .. }) = self else {
            return false;
        };
        matches!(command, Command::CreateQueue { .. })
            || matches!(command, Command::Topic(change) if matches!(change.step, TopicStep::Create { .. }))
    }

    /// Returns whether the request undoes a receive or ends a wait. Such a request is never rejected, and never causes
    /// another request to be rejected.
    pub(crate) const fn frees_capacity(&self) -> bool {
        matches!(self, Self::Release(_) | Self::Cancel { .. } | Self::EndPolls)
    }

    /// Returns the account that is charged for the request. A `Release` request names only a queue id, so its account
    /// is looked up in `partition`.
    pub(crate) fn payer(&self, partition: &queue_core::Partition) -> Option<TenantId> {
        if let Self::Release(Command::GiveBack { queue, .. } | Command::Withhold { queue, .. }) = self {
            Some(partition.queue(*queue)?.key().tenant)
        } else {
            self.tenant()
        }
    }

    /// Returns the request's cost for the commit thread, expressed as the equivalent number of sent bytes.
    pub(crate) fn weight(&self) -> usize {
        self.free_bytes() + self.lookups()
    }

    /// Returns the part of the request's cost (`weight`) that is incurred even if nothing is written. For example, a
    /// publish is rejected only after each of its queues was checked.
    pub(crate) fn lookups(&self) -> usize {
        if let Self::Write(write) = self {
            write.command.extra_work()
        } else {
            self.page_bytes()
        }
    }

    /// Returns the estimated length of the page that a list request returns, or 0 for other requests.
    fn page_bytes(&self) -> usize {
        if let Self::Read(
            ReadRequest::ListQueues { max, .. } | ReadRequest::ListDeadLetterSources { max, .. },
        ) = self
        {
            limits::LIST_QUEUES_PAGE_MAX.min(*max) * limits::QUEUE_NAME_BYTES_MAX
        } else if let Self::Read(ReadRequest::Schedules { max, .. }) = self {
            max.saturating_mul(SCHEDULE_PAGE_BYTES_EACH).min(1 << 20)
        } else {
            0
        }
    }

    /// Returns the length of the client-supplied data, such as message contents. The rest of a request is small.
    pub(crate) fn free_bytes(&self) -> usize {
        if let Self::Write(write) = self {
            write.command.free_bytes()
        } else {
            0
        }
    }
}

/// Returns the account whose partition must execute a command that has no queue key.
fn account_of(command: &Command) -> Option<TenantId> {
    if let Command::Operate(change) = command
        && let OperatorChange::PauseQueue { key, .. } = &**change
    {
        return Some(key.tenant);
    }

    // Signing keys are shared by all accounts, so they belong to the first partition.
    let is_for_all =
        matches!(command, Command::Topic(change) if matches!(change.step, TopicStep::AddSigningKey { .. }));
    if is_for_all {
        return None;
    }

    command.topic().map(|key| key.tenant)
}

/// Returns the account whose data a command uploads, if the command carries one chunk of an account move or a restore.
fn staged_for(command: &Command) -> Option<TenantId> {
    let Command::Host(change) = command else {
        return None;
    };
    let (HostChange::Transfer { account, step, .. } | HostChange::Restore { account, step, .. }) = &**change
    else {
        return None;
    };
    matches!(step, TransferStep::Contents(_) | TransferStep::State { .. }).then_some(*account)
}

impl ReadRequest {
    /// A health probe that checks whether the leader can serve. The probe belongs to no account, so it never queues
    /// behind an account's requests. A leader that cannot commit rejects the probe, but still serves
    /// [`ReadRequest::LastEntry`], which backups need.
    pub(crate) const PROBE: Self = Self::ListQueues {
        tenant: TenantId::DEV,
        prefix: String::new(),
        after: None,
        max: 0,
    };

    pub(crate) fn tenant(&self) -> Option<TenantId> {
        match self {
            Self::ListQueues { .. } if *self == Self::PROBE => None,
            Self::FindQueue { key }
            | Self::DescribeQueue { key }
            | Self::Job { key, .. }
            | Self::Jobs { key }
            | Self::JobEnd(JobWait { key, .. })
            | Self::Limits { key }
            | Self::Schedule { key, .. }
            | Self::Schedules { key, .. }
            | Self::OverdueTicks { key, .. }
            | Self::ListMoveTasks { source: key, .. }
            | Self::ListDeadLetterSources { key, .. } => Some(key.tenant),
            Self::TopicTotals { key } => Some(key.tenant),
            Self::ListQueues { tenant, .. }
            | Self::LastEntryFor { tenant }
            | Self::RequireEmpty { tenant } => Some(*tenant),
            Self::LastEntry | Self::Settle | Self::Mark { .. } => None,
        }
    }
}

/// A read of this node's own state, which changes nothing and needs no leader.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LocalRead {
    /// All queues.
    Queues,
    /// One page of queues: the page after the given key, or the first page.
    QueuesAfter(Option<QueueKey>),
    /// The record of losses.
    Losses,
    /// A snapshot of the whole state.
    State,
    /// A snapshot of the whole state, but only if the partition serves this account.
    StateFor(TenantId),
    /// A page of a queue's messages, if it can be found without a scan.
    Messages(QueueRef, PeekOptions),
    /// The name of an account's queue, returned as a page with one name, or an empty page.
    QueueName(TenantId, QueueId),
    /// The contents of those given messages that still exist. The reply is a `Reply::Received`, but its receipt handles
    /// are not valid.
    Contents(Vec<(QueueId, MessageView)>),
    /// The contents of the messages in these slots, in the same form as [`LocalRead::Contents`].
    Slots(Vec<types::Slot>),
    /// The current time on the state clock.
    Clock,
    /// All jobs.
    Jobs,
    /// The pauses, limits and holds of these queues, in the same order. A missing queue has none.
    JobHolds(Vec<QueueKey>),
    /// The numbers of waiting messages in these groups of a queue, in the same order.
    GroupBacklogs(QueueKey, Vec<String>),
    /// The content of a job's message, in the same form as [`LocalRead::Contents`].
    JobContent(QueueKey, JobId),
    /// The output of a job, in the same form as [`LocalRead::Contents`].
    JobOutput(QueueKey, JobId),
    /// The workflow parts of a job that match a query.
    Parts(Box<PartQuery>),
    /// The archives of all topics.
    Archives(WallTime),
    /// A part of a topic's archive.
    Archive(TopicKey, ArchiveRead),
    /// The live messages that wait behind replays into a queue.
    Withheld(QueueKey),
    /// One step of the search for a queue's blocked groups, from this position.
    BlockedGroups(QueueKey, u32),
}

/// A read of a topic's archive. Each time is the reader's current time.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ArchiveRead {
    /// The archive with its replays, as a list that is empty if the topic has no archive.
    View(WallTime),
    /// Like `View`, but only with the replay of the subscription that has this number.
    Replay(u32, WallTime),
    /// The sequence numbers of the messages between two times.
    Range((Option<WallTime>, Option<WallTime>), WallTime),
    /// The sequence numbers of the messages that a retention of this many seconds would delete.
    OfAge(u32),
    /// The contents of the first messages in a range, up to about this many bytes, in the same form as
    /// [`LocalRead::Contents`].
    Contents(Range<Sequence>, u64),
}

impl LocalRead {
    /// Returns the account that the read concerns, if any.
    pub(crate) fn account(&self) -> Option<TenantId> {
        match self {
            Self::JobContent(key, _) | Self::JobOutput(key, _) | Self::Withheld(key) => Some(key.tenant),
            Self::BlockedGroups(key, _) => Some(key.tenant),
            Self::Parts(query) => Some(query.key.tenant),
            Self::Messages(queue, _) => Some(queue.tenant()),
            Self::Archive(key, _) => Some(key.tenant),
            Self::StateFor(tenant) | Self::QueueName(tenant, _) => Some(*tenant),
            Self::Queues
            | Self::QueuesAfter(_)
            | Self::Losses
            | Self::State
            | Self::Contents(_)
            | Self::Slots(_)
            | Self::Clock
            | Self::Archives(_)
            | Self::JobHolds(_)
            | Self::GroupBacklogs(..)
            | Self::Jobs => None,
        }
    }
}

/// A reference to a queue, by name or by id.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum QueueRef {
    /// The queue that currently has this name.
    Key(QueueKey),
    /// The requesting account and a queue id. Unlike a name, the id never refers to a recreated queue.
    Id(TenantId, QueueId),
}

impl QueueRef {
    pub(crate) const fn tenant(&self) -> TenantId {
        match self {
            Self::Key(QueueKey { tenant, .. }) | Self::Id(tenant, _) => *tenant,
        }
    }

    pub(crate) fn id(&self, find: impl FnOnce(&QueueKey) -> Option<QueueId>) -> Option<QueueId> {
        match self {
            Self::Key(key) => find(key),
            Self::Id(_, id) => Some(*id),
        }
    }
}

/// A shared, read-only view of part of a state. Views are compared by pointer and not by value.
#[derive(Debug)]
pub struct SharedView<T>(pub Arc<T>);

impl<T> Clone for SharedView<T> {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0))
    }
}

impl<T> PartialEq for SharedView<T> {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

impl<T> Eq for SharedView<T> {}

/// A request to receive messages.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Receive {
    /// The id with which the waiting receive can be cancelled.
    pub waiter: WaiterId,
    /// The id that the forwarding node gave the receive. [`WaiterId::NONE`] for a client of this node.
    pub sent_as: WaiterId,
    /// The queue.
    pub key: QueueKey,
    /// Further queues of the same account from which a worker claims, in order, if the earlier queues are empty.
    pub others: Box<[QueueName]>,
    /// Maximum number of messages to take.
    pub max: u32,
    /// Visibility timeout in seconds, or `None` for the queue's default.
    pub visibility_timeout_seconds: Option<u32>,
    /// Time to wait for a message, or `None` for the queue's default.
    pub wait: Option<Duration>,
    /// Id of the receive attempt, with which a FIFO queue can repeat its response.
    pub attempt: Option<[u8; 16]>,
    /// The worker that claims the messages as jobs, or `None` in a plain receive.
    pub worker: Option<Claimant>,
}

/// A query for a job's workflow parts, such as steps, children and signals.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PartQuery {
    /// The queue of the job.
    pub key: QueueKey,
    /// The job.
    pub id: JobId,
    /// The filter that selects the parts.
    pub search: PartSearch,
    /// Maximum number of parts to return.
    pub max: usize,
    /// Whether to read the parts' outputs.
    pub with_outputs: bool,
}

/// The workflow parts that a [`PartQuery`] finds.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FoundParts {
    pub(crate) parts: Vec<Part>,
    pub(crate) has_more: bool,
    /// The parts' outputs, in the same form as [`LocalRead::Contents`].
    pub(crate) outputs: Vec<TakenMessage>,
}

/// An owner's reply to a [`Request`].
#[derive(Debug, Clone, PartialEq, Eq)]
#[allow(missing_docs)]
pub enum Reply {
    Done,
    Enqueued(Vec<Result<EnqueuedMessage, QueueError>>),
    Received(Vec<TakenMessage>),
    /// Received messages for a client of another node. `entry` is the last log entry that changed access rights. The
    /// other node applies that entry and then rechecks the client's permission.
    ReceivedAfter {
        entry: LogIndex,
        taken: Vec<TakenMessage>,
    },
    Entries(Vec<Result<(), QueueError>>),
    Moved(u64),
    Restored(Box<RestoredQueues>),
    Published(Vec<PublishOutcome>),
    Job(Box<JobAnswer>),
    Workflow(Box<WorkflowAnswer>),
    Parts(Box<FoundParts>),
    Submitted(Vec<SubmitOutcome>),
    /// The index of the last applied entry, and the summary of a queue's jobs.
    Jobs(Box<(LogIndex, JobSummary)>),
    Limits(LimitsStatus),
    JobsSnapshot(SharedView<JobsSnapshot>),
    JobHolds(Vec<JobHolds>),
    GroupBacklogs(Vec<Option<u64>>),
    Schedule(Box<ScheduleAnswer>),
    Schedules(SchedulePage),
    OverdueTicks(Vec<OverdueTick>),
    Tasks(Vec<MoveTask>),
    Page(QueuePage),
    Description(Box<QueueDescription>),
    Queues(SharedView<Vec<QueueView>>),
    Losses(SharedView<Losses>),
    State(SharedView<PartitionSnapshot>),
    /// A queue's id and a page of its messages, or `None` if finding the page needs a scan.
    Messages(Option<(QueueId, Vec<MessageView>)>),
    Clock(Timestamp),
    Archives(Vec<ArchiveView>),
    Range(Range<Sequence>),
    Withheld(Vec<WithheldMessages>),
    BlockedGroups(BlockedGroups),
    LastEntry(LogIndex),
    Mark(Option<Mark>),
    TopicTotals(Box<TopicTotals>),
    Refused(QueueError),
    /// The request may have taken effect, or may still do so. The client has to retry.
    Unknown,
    /// The request had no effect, because the server is overloaded or the journal did not accept the entry.
    NotTaken,
    /// The request had no effect, because the disk has no space for more messages.
    NoRoom,
    /// The request had no effect, because the account has used its share of a shared resource.
    Throttled(Resource),
    /// The request had no effect, because this node is not the leader.
    NotLeader {
        /// The remaining wait time, if the request was a long poll that was already waiting.
        wait_left: Option<Duration>,
    },
}

/// The typed value of a successful [`Reply`].
pub(crate) trait Answer: Sized {
    /// Extracts the value, or returns the reply unchanged if it is a different variant.
    fn from_reply(reply: Reply) -> Result<Self, Reply>;
}

impl Answer for () {
    fn from_reply(reply: Reply) -> Result<Self, Reply> {
        if reply == Reply::Done { Ok(()) } else { Err(reply) }
    }
}

macro_rules! answers {
    ($($reply:ident: $answer:ty,)+) => {$(
        impl Answer for $answer {
            fn from_reply(reply: Reply) -> Result<Self, Reply> {
                if let Reply::$reply(answer) = reply { Ok(answer) } else { Err(reply) }
            }
        }
    )+};
}

answers! {
    Enqueued: Vec<Result<EnqueuedMessage, QueueError>>,
    Received: Vec<TakenMessage>,
    Entries: Vec<Result<(), QueueError>>,
    Moved: u64,
    Restored: Box<RestoredQueues>,
    Published: Vec<PublishOutcome>,
    Job: Box<JobAnswer>,
    Workflow: Box<WorkflowAnswer>,
    Parts: Box<FoundParts>,
    Submitted: Vec<SubmitOutcome>,
    Jobs: Box<(LogIndex, JobSummary)>,
    Limits: LimitsStatus,
    JobsSnapshot: SharedView<JobsSnapshot>,
    JobHolds: Vec<JobHolds>,
    GroupBacklogs: Vec<Option<u64>>,
    Schedule: Box<ScheduleAnswer>,
    Schedules: SchedulePage,
    OverdueTicks: Vec<OverdueTick>,
    Tasks: Vec<MoveTask>,
    Page: QueuePage,
    Description: Box<QueueDescription>,
    Queues: SharedView<Vec<QueueView>>,
    Losses: SharedView<Losses>,
    State: SharedView<PartitionSnapshot>,
    Messages: Option<(QueueId, Vec<MessageView>)>,
    Clock: Timestamp,
    Archives: Vec<ArchiveView>,
    Range: Range<Sequence>,
    Withheld: Vec<WithheldMessages>,
    BlockedGroups: BlockedGroups,
    LastEntry: LogIndex,
    Mark: Option<Mark>,
    TopicTotals: Box<TopicTotals>,
}

impl Reply {
    /// Returns the reply for an account that cannot get more of a resource.
    pub(crate) const fn from_shortage(shortage: Shortage, named: Resource) -> Self {
        match shortage {
            Shortage::Own => Self::Throttled(named),
            Shortage::All => Self::NotTaken,
        }
    }
}

/// The outcome of submitting one job.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SubmitOutcome {
    /// The enqueued message, or the reason for the rejection.
    pub result: Result<EnqueuedMessage, QueueError>,
    /// The job that exists under the submitted id after the call, if any.
    pub job: Option<Job>,
}

/// One received message as the owner returns it. The content may still have to be read from disk.
#[derive(Debug, Clone)]
pub struct TakenMessage {
    /// The message's metadata.
    pub delivery: Delivery,
    /// The message's content, or the content's position on disk.
    pub content: HeldContent,
    /// The segment file that contains the content. The commit turn fills this in, because only the journal has the
    /// files.
    pub file: Option<Arc<dyn File>>,
}

impl PartialEq for TakenMessage {
    fn eq(&self, other: &Self) -> bool {
        (&self.delivery, &self.content) == (&other.delivery, &other.content)
    }
}

impl Eq for TakenMessage {}

/// One received message, with its content in memory.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReceivedMessage {
    /// The message's metadata.
    pub delivery: Delivery,
    /// The message's encoded body and attributes. The id inside the content is the message's id, unless `delivery`
    /// overrides that id.
    pub content: Arc<[u8]>,
}

/// A page of queue names, in order.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct QueuePage {
    /// The names.
    pub names: Vec<QueueName>,
    /// Whether more names follow this page.
    pub has_more: bool,
}

/// A queue's attributes, tags and counters.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct QueueDescription {
    /// The attributes that a client can set.
    pub attributes: QueueAttributes,
    /// Tags in the order of their keys.
    pub tags: Vec<(Box<str>, Box<str>)>,
    /// The queue's message counts.
    pub counters: Counters,
    /// The time at which the queue was created.
    pub created: WallTime,
    /// The time of the last change to an attribute.
    pub modified: WallTime,
}
