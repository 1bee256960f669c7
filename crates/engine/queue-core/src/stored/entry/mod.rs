//! The stored form of commands. A journal entry is one batch of commands with its state clock and wall clock times.
//!
//! ```text
//! entry    version u8 = 1 | at u64 | wall u64 | count u32 | command...
//! command  kind u8 | version u8 | fields by kind
//! ```
//!
//! A command sent between nodes omits its kind and version, and can identify its queue by key (account and name)
//! instead of by id.
//!
//! Numbers are little-endian. An unknown kind or version halts the node, because a newer version wrote it. The most
//! frequent commands have a custom layout, and the others use postcard. Golden files are in `tests/fixtures`.

mod fields;
mod host;
mod replay_plan;
mod success;
mod workflow;

use job_core::NewJob;
use types::{LeaseToken, QueueId, QueueKey, Sequence, Slot, Timestamp, WallTime};

use self::fields::{Contents, QueueNaming, enqueue_entry, put_enqueue_entry, put_queue, put_queue_with};
use self::replay_plan::stored;
pub use crate::base::codec::DecodeError;
use crate::base::codec::{
    Decoder, postcard, put_block, put_length, put_optional_u32, put_postcard, put_u32, put_u64, repeat,
};
use crate::base::level::check_level;
use crate::{COMMAND_BYTES_MAX, Claimant, Command, DeniedQueues, EnqueueEntry, Handle, Publish};

const ENTRY_VERSION: u8 = 1;
const COUNT_AT: usize = 1 + 8 + 8;

/// The kinds of stored commands.
pub mod kind {
    #![allow(missing_docs)]

    pub const CREATE_QUEUE: u8 = 1;
    pub const DELETE_QUEUE: u8 = 2;
    pub const SET_QUEUE_ATTRIBUTES: u8 = 3;
    pub const PURGE_QUEUE: u8 = 4;
    pub const ENQUEUE: u8 = 5;
    pub const RECEIVE: u8 = 6;
    pub const DELETE: u8 = 7;
    pub const CHANGE_VISIBILITY: u8 = 8;
    pub const GIVE_BACK: u8 = 9;
    pub const TICK: u8 = 10;
    pub const ADD_SEAL_KEY: u8 = 11;
    pub const TAG_QUEUE: u8 = 12;
    pub const UNTAG_QUEUE: u8 = 13;
    pub const START_MOVE_TASK: u8 = 14;
    pub const CANCEL_MOVE_TASK: u8 = 15;
    pub const SET_LIMITS: u8 = 16;
    pub const WITHHOLD: u8 = 17;
    pub const DISCARD: u8 = 18;
    pub const RAISE_LEVEL: u8 = 19;
    pub const COMPARE: u8 = 20;
    pub const OPERATE: u8 = 21;
    /// A receive forwarded by another node, with an identifier.
    pub const RECEIVE_NAMED: u8 = 22;
    /// An enqueue that carries jobs.
    pub const ENQUEUE_JOBS: u8 = 23;
    /// A call about one job.
    pub const JOB: u8 = 24;
    /// A receive by a worker.
    pub const CLAIM: u8 = 25;
    /// A removal of ended jobs.
    pub const FORGET_JOBS: u8 = 26;
    /// A bulk replay of quarantined jobs.
    pub const REPLAY_JOBS: u8 = 27;
    /// A topic change.
    pub const TOPIC: u8 = 28;
    pub const PUBLISH: u8 = 29;
    /// A publish that lists the queues whose policies deny it.
    pub const PUBLISH_DENIED: u8 = 30;
    /// An operator's move or deletion of selected messages.
    pub const DISPOSE: u8 = 31;
    /// A job's success with an output or follow-ups.
    pub const SUCCEED: u8 = 32;
    pub const LIMIT_JOBS: u8 = 33;
    /// A schedule change.
    pub const SCHEDULE: u8 = 34;
    /// A change to the placement table.
    pub const PLACE: u8 = 35;
    pub const HOST: u8 = 36;
    /// A workflow call.
    pub const WORKFLOW: u8 = 37;
    /// A change of leases that are still unchanged.
    pub const CHANGE_LEASES: u8 = 38;
    /// A removal of dropped messages.
    pub const TRIM_DROPPED: u8 = 39;
    /// A publish like [`PUBLISH_DENIED`], whose publisher gets an error if no queue takes a message.
    pub const PUBLISH_NEEDING_QUEUE: u8 = 40;
}

/// A decoded journal entry: one batch of commands.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entry {
    /// The state clock of the batch.
    pub at: Timestamp,
    /// The wall clock of the batch.
    pub wall: WallTime,
    /// The commands in order.
    pub commands: Vec<Command>,
}

/// Writes one batch of commands into a buffer that the caller reuses.
#[derive(Debug)]
pub struct EntryEncoder<'a> {
    out: &'a mut Vec<u8>,
    start: usize,
    count: u32,
    extra_work: usize,
    contents: Contents,
}

impl<'a> EntryEncoder<'a> {
    /// Begins an entry at the end of `out`.
    pub fn begin(out: &'a mut Vec<u8>, at: Timestamp, wall: WallTime) -> Self {
        let start = out.len();
        out.push(ENTRY_VERSION);
        put_u64(out, at.as_millis());
        put_u64(out, wall.as_millis());
        put_u32(out, 0);
        let offsets = Vec::new();
        Self {
            out,
            start,
            count: 0,
            extra_work: 0,
            contents: Contents { start, offsets },
        }
    }

    /// Adds a command.
    pub fn push(&mut self, command: &Command) {
        encode(self.out, command, &mut self.contents);
        self.count += 1;
    }

    /// Adds a command unless it is longer than [`COMMAND_BYTES_MAX`]. Returns whether it was added.
    #[must_use = "a command that is too long is not in the entry"]
    pub fn push_bounded(&mut self, command: &Command) -> bool {
        let bytes = self.out.len();
        let contents = self.contents.offsets.len();

        encode(self.out, command, &mut self.contents);
        let fits = self.out.len() - bytes <= COMMAND_BYTES_MAX;
        if fits {
            self.extra_work += command.extra_work();
            self.count += 1;
        } else {
            self.out.truncate(bytes);
            self.contents.offsets.truncate(contents);
        }
        fits
    }

    /// Returns the number of bytes written so far.
    pub fn len(&self) -> usize {
        self.out.len() - self.start
    }

    /// Returns the total [extra work](Command::extra_work) of the client commands in the entry.
    pub fn extra_work(&self) -> usize {
        self.extra_work
    }

    /// Adds extra work that depends on the state, and so cannot be derived from a command alone.
    pub fn add_work(&mut self, work: usize) {
        self.extra_work += work;
    }

    /// Returns whether no command has been added.
    pub fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// Finishes the entry. Returns the offset of each content within the entry, in ordinal order.
    pub fn finish(self) -> Vec<u32> {
        let at = self.start + COUNT_AT;
        self.out[at..at + 4].copy_from_slice(&self.count.to_le_bytes());
        self.contents.offsets
    }
}

impl Entry {
    /// Decodes an entry.
    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        Self::decode_with_places(bytes).map(|(entry, _)| entry)
    }

    /// Decodes an entry, and returns the offset of each content within the entry, in ordinal order.
    pub fn decode_with_places(bytes: &[u8]) -> Result<(Self, Vec<u32>), DecodeError> {
        let mut decoder = Decoder::new(bytes);
        let mut contents = Contents {
            start: 0,
            offsets: Vec::new(),
        };

        let version = decoder.u8()?;
        if version != ENTRY_VERSION {
            return Err(DecodeError::UnknownKind { kind: 0, version });
        }

        let at = Timestamp::from_millis(decoder.u64()?);
        let wall = WallTime::from_millis(decoder.u64()?);
        let count = decoder.count()?;
        // Cap the allocation, so that a corrupt count cannot request a huge amount of memory.
        let mut commands = Vec::with_capacity(count.min(256));
        for _ in 0..count {
            commands.push(decode(&mut decoder, bytes.len(), &mut contents)?);
        }

        decoder.finish()?;
        Ok((Self { at, wall, commands }, contents.offsets))
    }
}

fn encode(out: &mut Vec<u8>, command: &Command, contents: &mut Contents) {
    out.extend_from_slice(&[kind_of(command), 1]);
    put_fields(out, command, None, contents);
}

/// Writes the fields of a command, for forwarding to the node that will propose it. With a `key`, the queue is
/// identified by that key (except in a `Receive`), and fields that the proposing node decides are omitted.
pub fn put_command(out: &mut Vec<u8>, command: &Command, key: Option<&QueueKey>) {
    let mut contents = Contents {
        start: out.len(),
        offsets: Vec::new(),
    };
    put_fields(out, command, key, &mut contents);
}

/// Reads the fields of a command of the given kind, as written by [`put_command`].
pub fn command(
    kind: u8,
    decoder: &mut Decoder<'_>,
    has_key: bool,
) -> Result<(Option<QueueKey>, Command), DecodeError> {
    let mut contents = Contents {
        start: 0,
        offsets: Vec::new(),
    };
    let mut named = QueueNaming { has_key, key: None };
    let entry_bytes = decoder.rest().len();
    let command = fields(kind, decoder, &mut named, entry_bytes, &mut contents)?;
    Ok((named.key, command))
}

fn put_fields(out: &mut Vec<u8>, command: &Command, key: Option<&QueueKey>, contents: &mut Contents) {
    match command {
        Command::CreateQueue {
            key: name,
            attributes,
            tags,
            deleted_name_wait_seconds,
        } => match key {
            Some(_) => put_postcard(out, &(name, attributes, tags)),
            None => put_postcard(out, &(name, attributes, tags, deleted_name_wait_seconds)),
        },
        Command::DeleteQueue { queue } => put_queue(out, *queue, key),
        Command::SetQueueAttributes { queue, attributes } => put_queue_with(out, *queue, key, attributes),
        Command::PurgeQueue {
            queue,
            purge_wait_seconds,
        } => {
            put_queue(out, *queue, key);
            if key.is_none() {
                put_u32(out, *purge_wait_seconds);
            }
        }
        Command::Enqueue { queue, entries } => {
            put_queue(out, *queue, key);
            put_jobs(out, entries);
            put_messages(out, entries, contents);
        }
        Command::Receive { .. } => put_receive(out, command),
        Command::Delete { queue, handles }
        | Command::GiveBack { queue, handles }
        | Command::Withhold { queue, handles }
        | Command::Discard { queue, handles } => {
            put_queue(out, *queue, key);
            put_handles(out, handles);
        }
        Command::ChangeVisibility { queue, entries } => {
            put_queue(out, *queue, key);
            put_timeouts(out, entries);
        }
        Command::ChangeLeases { queue, change } => put_queue_with(out, *queue, key, change),
        Command::TagQueue { queue, tags } => put_queue_with(out, *queue, key, tags),
        Command::UntagQueue { queue, keys } => put_queue_with(out, *queue, key, keys),
        Command::StartMoveTask {
            source,
            task,
            destination,
            rate,
        } => put_queue_with(out, *source, key, &(task, destination, rate)),
        Command::CancelMoveTask { source, task } => put_queue_with(out, *source, key, task),
        Command::Tick | Command::Compare => {}
        Command::RaiseLevel { level } => put_u32(out, *level),
        Command::Operate(change) => put_postcard(out, change),
        Command::Topic(change) => put_postcard(out, change),
        Command::Place(change) => put_postcard(out, change),
        Command::Host(change) => host::put(out, change, contents),
        Command::Publish(publish) => put_publish(out, publish, contents),
        Command::Job { queue, call } => put_queue_with(out, *queue, key, call),
        Command::Succeed { queue, success } => success::put(out, (*queue, key), success, contents),
        Command::Workflow { queue, call } => workflow::put(out, (*queue, key), call, contents),
        Command::ReplayJobs { queue, plan } => put_queue_with(out, *queue, key, &stored(plan.clone())),
        Command::Schedule { queue, change } => put_queue_with(out, *queue, key, change),
        Command::Dispose { queue, disposal } => put_queue_with(out, *queue, key, disposal),
        Command::LimitJobs { queue, limits } => put_queue_with(out, *queue, key, limits),
        Command::TrimDropped { tenant, messages } => put_postcard(out, &(tenant, messages)),
        Command::ForgetJobs { before } => put_u64(out, before.as_millis()),
        Command::AddSealKey { key } => out.extend_from_slice(key),
        Command::SetLimits { in_flight_max } => put_u64(out, *in_flight_max),
    }
}

fn put_receive(out: &mut Vec<u8>, command: &Command) {
    let Command::Receive {
        queue,
        max,
        visibility_timeout_seconds,
        is_long_poll,
        attempt,
        name,
        worker,
    } = command
    else {
        return;
    };

    put_u64(out, queue.0);
    put_u32(out, *max);
    put_optional_u32(out, *visibility_timeout_seconds);
    out.push(u8::from(*is_long_poll));
    put_attempt(out, attempt.as_ref());
    match worker {
        Some(worker) => worker.put(out, *name),
        None => put_name(out, *name),
    }
}

fn put_handles(out: &mut Vec<u8>, handles: &[Handle]) {
    put_length(out, handles.len());
    handles.iter().for_each(|handle| put_handle(out, handle));
}

fn put_jobs(out: &mut Vec<u8>, entries: &[EnqueueEntry]) {
    if enqueue_kind(entries) == kind::ENQUEUE_JOBS {
        let jobs: Vec<_> = entries.iter().map(|entry| &entry.job).collect();
        put_postcard(out, &jobs);
    }
}

fn put_messages(out: &mut Vec<u8>, entries: &[EnqueueEntry], contents: &mut Contents) {
    put_length(out, entries.len());
    for entry in entries {
        put_enqueue_entry(out, entry);
        contents.note(out.len() - entry.content.len());
    }
}

fn put_publish(out: &mut Vec<u8>, publish: &Publish, contents: &mut Contents) {
    if !publish.denied.is_empty() || publish.needs_queue() {
        put_postcard(out, &publish.denied);
    }
    put_postcard(out, publish);
    for content in publish.contents() {
        put_block(out, &content.bytes);
        contents.note(out.len() - content.bytes.len());
    }
}

fn put_timeouts(out: &mut Vec<u8>, entries: &[(Handle, u32)]) {
    put_length(out, entries.len());
    for (handle, seconds) in entries {
        put_handle(out, handle);
        put_u32(out, *seconds);
    }
}

fn put_attempt(out: &mut Vec<u8>, attempt: Option<&[u8; 16]>) {
    out.push(u8::from(attempt.is_some()));
    out.extend(attempt.into_iter().flatten());
}

fn put_name(out: &mut Vec<u8>, name: u64) {
    if name != 0 {
        put_u64(out, name);
    }
}

/// Returns the kind of an Enqueue. An Enqueue without jobs uses the plain kind, which is shorter.
fn enqueue_kind(entries: &[EnqueueEntry]) -> u8 {
    if entries.iter().any(|entry| entry.job.is_some()) {
        kind::ENQUEUE_JOBS
    } else {
        kind::ENQUEUE
    }
}

/// Returns the kind of a command.
pub fn kind_of(command: &Command) -> u8 {
    match command {
        Command::CreateQueue { .. } => kind::CREATE_QUEUE,
        Command::DeleteQueue { .. } => kind::DELETE_QUEUE,
        Command::SetQueueAttributes { .. } => kind::SET_QUEUE_ATTRIBUTES,
        Command::PurgeQueue { .. } => kind::PURGE_QUEUE,
        Command::Enqueue { entries, .. } => enqueue_kind(entries),
        Command::Receive { worker: Some(_), .. } => kind::CLAIM,
        Command::Receive { name: 0, .. } => kind::RECEIVE,
        Command::Receive { .. } => kind::RECEIVE_NAMED,
        Command::Delete { .. } => kind::DELETE,
        Command::ChangeVisibility { .. } => kind::CHANGE_VISIBILITY,
        Command::ChangeLeases { .. } => kind::CHANGE_LEASES,
        Command::GiveBack { .. } => kind::GIVE_BACK,
        Command::Withhold { .. } => kind::WITHHOLD,
        Command::Discard { .. } => kind::DISCARD,
        Command::TagQueue { .. } => kind::TAG_QUEUE,
        Command::UntagQueue { .. } => kind::UNTAG_QUEUE,
        Command::StartMoveTask { .. } => kind::START_MOVE_TASK,
        Command::CancelMoveTask { .. } => kind::CANCEL_MOVE_TASK,
        Command::Tick => kind::TICK,
        Command::AddSealKey { .. } => kind::ADD_SEAL_KEY,
        Command::SetLimits { .. } => kind::SET_LIMITS,
        Command::RaiseLevel { .. } => kind::RAISE_LEVEL,
        Command::Compare => kind::COMPARE,
        Command::Operate(_) => kind::OPERATE,
        Command::Job { .. } => kind::JOB,
        Command::Succeed { .. } => kind::SUCCEED,
        Command::Workflow { .. } => kind::WORKFLOW,
        Command::TrimDropped { .. } => kind::TRIM_DROPPED,
        Command::ForgetJobs { .. } => kind::FORGET_JOBS,
        Command::ReplayJobs { .. } => kind::REPLAY_JOBS,
        Command::Schedule { .. } => kind::SCHEDULE,
        Command::Dispose { .. } => kind::DISPOSE,
        Command::LimitJobs { .. } => kind::LIMIT_JOBS,
        Command::Place(_) => kind::PLACE,
        Command::Host(_) => kind::HOST,
        Command::Topic(_) => kind::TOPIC,
        Command::Publish(publish) if publish.needs_queue() => kind::PUBLISH_NEEDING_QUEUE,
        Command::Publish(publish) if publish.denied.is_empty() => kind::PUBLISH,
        Command::Publish(_) => kind::PUBLISH_DENIED,
    }
}

fn decode(
    decoder: &mut Decoder<'_>,
    entry_bytes: usize,
    contents: &mut Contents,
) -> Result<Command, DecodeError> {
    let [kind, version] = decoder.array()?;
    if version != 1 {
        return Err(DecodeError::UnknownKind { kind, version });
    }
    fields(kind, decoder, &mut QueueNaming::default(), entry_bytes, contents)
}

fn fields(
    kind: u8,
    decoder: &mut Decoder<'_>,
    named: &mut QueueNaming,
    entry_bytes: usize,
    contents: &mut Contents,
) -> Result<Command, DecodeError> {
    Ok(match kind {
        kind::CREATE_QUEUE => create_queue(decoder, named)?,
        kind::DELETE_QUEUE => Command::DeleteQueue {
            queue: named.queue(decoder)?,
        },
        kind::SET_QUEUE_ATTRIBUTES => {
            let (queue, attributes) = named.queue_with(decoder)?;
            Command::SetQueueAttributes { queue, attributes }
        }
        kind::PURGE_QUEUE => Command::PurgeQueue {
            queue: named.queue(decoder)?,
            purge_wait_seconds: if named.has_key { 0 } else { decoder.u32()? },
        },
        kind::ENQUEUE | kind::ENQUEUE_JOBS => enqueue(kind, decoder, named, entry_bytes, contents)?,
        kind::RECEIVE | kind::RECEIVE_NAMED | kind::CLAIM => receive(kind, decoder)?,
        kind::DELETE | kind::GIVE_BACK | kind::WITHHOLD | kind::DISCARD => by_handles(kind, decoder, named)?,
        kind::CHANGE_VISIBILITY => change_visibility(decoder, named)?,
        kind::CHANGE_LEASES => change_leases(decoder, named)?,
        kind::TAG_QUEUE => {
            let (queue, tags) = named.queue_with(decoder)?;
            Command::TagQueue { queue, tags }
        }
        kind::UNTAG_QUEUE => {
            let (queue, keys) = named.queue_with(decoder)?;
            Command::UntagQueue { queue, keys }
        }
        kind::SCHEDULE => schedule(decoder, named)?,
        kind::START_MOVE_TASK => start_move_task(decoder, named)?,
        kind::CANCEL_MOVE_TASK => cancel_move_task(decoder, named)?,
        kind::DISPOSE => dispose(decoder, named)?,
        kind::SUCCEED => success::read(decoder, named, entry_bytes, contents)?,
        kind::WORKFLOW => workflow::read(decoder, named, entry_bytes, contents)?,
        kind::LIMIT_JOBS => limit_jobs(decoder, named)?,
        kind::TICK => Command::Tick,
        kind::COMPARE => Command::Compare,
        kind::OPERATE => Command::Operate(postcard(decoder)?),
        kind::TOPIC => Command::Topic(postcard(decoder)?),
        kind::PLACE => Command::Place(postcard(decoder)?),
        kind::HOST => host::read(decoder, entry_bytes, contents)?,
        kind::PUBLISH | kind::PUBLISH_DENIED | kind::PUBLISH_NEEDING_QUEUE => {
            publish(kind, decoder, entry_bytes, contents)?
        }
        kind::JOB => {
            let (queue, call) = named.queue_with(decoder)?;
            Command::Job { queue, call }
        }
        kind::REPLAY_JOBS => {
            let (queue, plan): (_, replay_plan::StoredPlan) = named.queue_with(decoder)?;
            let plan = plan.into();
            Command::ReplayJobs { queue, plan }
        }
        kind::FORGET_JOBS => Command::ForgetJobs {
            before: Timestamp::from_millis(decoder.u64()?),
        },
        kind::TRIM_DROPPED => {
            postcard(decoder).map(|(tenant, messages)| Command::TrimDropped { tenant, messages })?
        }
        kind::RAISE_LEVEL => check_level(decoder.u32()?).map(|level| Command::RaiseLevel { level })?,
        kind::SET_LIMITS => Command::SetLimits {
            in_flight_max: decoder.u64()?,
        },
        kind::ADD_SEAL_KEY => Command::AddSealKey {
            key: decoder.array()?,
        },
        _ => return Err(DecodeError::UnknownKind { kind, version: 1 }),
    })
}

fn enqueue(
    kind: u8,
    decoder: &mut Decoder<'_>,
    named: &mut QueueNaming,
    entry_bytes: usize,
    contents: &mut Contents,
) -> Result<Command, DecodeError> {
    let queue = named.queue(decoder)?;
    let jobs: Vec<Option<Box<NewJob>>> = match kind {
        kind::ENQUEUE_JOBS => postcard(decoder)?,
        _ => Vec::new(),
    };
    let mut jobs = jobs.into_iter();
    let entries = repeat(decoder, |decoder| {
        let job = jobs.next().flatten();
        let entry = enqueue_entry(decoder, job)?;
        contents.note(entry_bytes - decoder.rest().len() - entry.content.len());
        Ok(entry)
    })?;
    Ok(Command::Enqueue { queue, entries })
}

fn publish(
    kind: u8,
    decoder: &mut Decoder<'_>,
    entry_bytes: usize,
    contents: &mut Contents,
) -> Result<Command, DecodeError> {
    let denied = match kind {
        kind::PUBLISH => DeniedQueues::default(),
        _ => postcard(decoder)?,
    };

    let mut publish: Box<Publish> = postcard(decoder)?;
    publish.denied = denied;
    for message in &mut publish.messages {
        message.needs_queue = kind == kind::PUBLISH_NEEDING_QUEUE;
    }

    for content in publish
        .messages
        .iter_mut()
        .flat_map(|message| &mut message.contents)
    {
        content.bytes = decoder.block()?.into();
        contents.note(entry_bytes - decoder.rest().len() - content.bytes.len());
    }
    Ok(Command::Publish(publish))
}

/// Reads a command that identifies messages by their receipt handles.
fn by_handles(kind: u8, decoder: &mut Decoder<'_>, named: &mut QueueNaming) -> Result<Command, DecodeError> {
    let queue = named.queue(decoder)?;
    let handles = repeat(decoder, handle)?;
    Ok(match kind {
        kind::DELETE => Command::Delete { queue, handles },
        kind::GIVE_BACK => Command::GiveBack { queue, handles },
        kind::WITHHOLD => Command::Withhold { queue, handles },
        _ => Command::Discard { queue, handles },
    })
}

fn change_visibility(decoder: &mut Decoder<'_>, named: &mut QueueNaming) -> Result<Command, DecodeError> {
    let queue = named.queue(decoder)?;
    let entries = repeat(decoder, |decoder| Ok((handle(decoder)?, decoder.u32()?)))?;
    Ok(Command::ChangeVisibility { queue, entries })
}

fn change_leases(decoder: &mut Decoder<'_>, named: &mut QueueNaming) -> Result<Command, DecodeError> {
    let (queue, change) = named.queue_with(decoder)?;
    Ok(Command::ChangeLeases { queue, change })
}

fn start_move_task(decoder: &mut Decoder<'_>, named: &mut QueueNaming) -> Result<Command, DecodeError> {
    let (source, (task, destination, rate)) = named.queue_with(decoder)?;
    Ok(Command::StartMoveTask {
        source,
        task,
        destination,
        rate,
    })
}

fn schedule(decoder: &mut Decoder<'_>, named: &mut QueueNaming) -> Result<Command, DecodeError> {
    let (queue, change) = named.queue_with(decoder)?;
    Ok(Command::Schedule { queue, change })
}

fn cancel_move_task(decoder: &mut Decoder<'_>, named: &mut QueueNaming) -> Result<Command, DecodeError> {
    let (source, task) = named.queue_with(decoder)?;
    Ok(Command::CancelMoveTask { source, task })
}

fn dispose(decoder: &mut Decoder<'_>, named: &mut QueueNaming) -> Result<Command, DecodeError> {
    let (queue, disposal) = named.queue_with(decoder)?;
    Ok(Command::Dispose { queue, disposal })
}

fn limit_jobs(decoder: &mut Decoder<'_>, named: &mut QueueNaming) -> Result<Command, DecodeError> {
    let (queue, limits) = named.queue_with(decoder)?;
    Ok(Command::LimitJobs { queue, limits })
}

fn create_queue(decoder: &mut Decoder<'_>, named: &mut QueueNaming) -> Result<Command, DecodeError> {
    let (key, attributes, tags, deleted_name_wait_seconds) = if named.has_key {
        let (key, attributes, tags): (QueueKey, _, _) = postcard(decoder)?;
        named.key = Some(key.clone());
        (key, attributes, tags, 0)
    } else {
        postcard(decoder)?
    };
    Ok(Command::CreateQueue {
        key,
        attributes,
        tags,
        deleted_name_wait_seconds,
    })
}

fn receive(kind: u8, decoder: &mut Decoder<'_>) -> Result<Command, DecodeError> {
    let queue = QueueId(decoder.u64()?);
    let max = decoder.u32()?;
    let visibility_timeout_seconds = decoder.optional_u32()?;
    let is_long_poll = decoder.bool()?;
    let attempt = if decoder.bool()? {
        Some(decoder.array()?)
    } else {
        None
    };
    let (name, worker) = match kind {
        kind::RECEIVE_NAMED => (decoder.u64()?, None),
        kind::CLAIM => Claimant::read(decoder).map(|(name, worker)| (name, Some(worker)))?,
        _ => (0, None),
    };

    Ok(Command::Receive {
        queue,
        max,
        visibility_timeout_seconds,
        is_long_poll,
        attempt,
        name,
        worker,
    })
}

/// Writes the fields of a receipt handle.
pub fn put_handle(out: &mut Vec<u8>, handle: &Handle) {
    put_u64(out, handle.queue.0);
    put_u32(out, handle.slot.0);
    put_u64(out, handle.sequence.0);
    put_u64(out, handle.token.0);
}

/// Reads the fields of a receipt handle.
pub fn handle(decoder: &mut Decoder<'_>) -> Result<Handle, DecodeError> {
    Ok(Handle {
        queue: QueueId(decoder.u64()?),
        slot: Slot(decoder.u32()?),
        sequence: Sequence(decoder.u64()?),
        token: LeaseToken(decoder.u64()?),
    })
}
