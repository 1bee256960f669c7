//! The binary encoding of a request.

use job_core::limits::CLAIM_QUEUES_MAX;
use queue_core::codec::{
    DecodeError, Decoder, postcard, put_block, put_length, put_optional_u32, put_postcard, put_u32, put_u64,
    repeat,
};
use queue_core::entry::{command, kind as stored, kind_of as kind_of_command, put_command};
use queue_core::{Claimant, Command};
use types::LogIndex;

use crate::protocol::forward::fence::fence_prefix;
use crate::protocol::forward::fields::{
    VERSION, duration, kind as read_kind, most, optional, put_duration, put_most, put_optional, unknown,
};
use crate::protocol::request::{JobWait, ReadRequest, Receive, Request, WaiterId, Write};

mod kind {
    pub(super) const RECEIVE: u8 = 6;
    pub(super) const GIVE_BACK: u8 = 13;
    pub(super) const WITHHOLD: u8 = 14;
    pub(super) const FIND_QUEUE: u8 = 15;
    pub(super) const LIST_QUEUES: u8 = 16;
    pub(super) const DESCRIBE_QUEUE: u8 = 17;
    pub(super) const LIST_MOVE_TASKS: u8 = 18;
    pub(super) const LIST_DEAD_LETTER_SOURCES: u8 = 19;
    pub(super) const ADVANCE_CLOCK: u8 = 20;
    pub(super) const LAST_ENTRY: u8 = 21;
    pub(super) const SETTLE: u8 = 22;
    pub(super) const OPERATE: u8 = 23;
    pub(super) const RECEIVE_NAMED: u8 = 24;
    pub(super) const UNDELIVERED: u8 = 25;
    pub(super) const DELIVERED: u8 = 26;
    pub(super) const CLAIM: u8 = 27;
    pub(super) const FIND_JOB: u8 = 28;
    pub(super) const COUNT_JOBS: u8 = 29;
    pub(super) const BEHIND: u8 = 30;
    pub(super) const MEMORY_LEFT: u8 = 31;
    pub(super) const JOB_END: u8 = 32;
    pub(super) const CLAIM_FROM_QUEUES: u8 = 33;
    pub(super) const SHOW_LIMITS: u8 = 34;
    pub(super) const FIND_SCHEDULE: u8 = 36;
    pub(super) const LIST_SCHEDULES: u8 = 37;
    pub(super) const LAST_ENTRY_FOR: u8 = 38;
    pub(super) const REQUIRE_EMPTY: u8 = 39;
    pub(super) const MARK: u8 = 40;
    pub(super) const TOPIC_TOTALS: u8 = 45;
    // Kind 46 is taken by the fence prefix in `fence.rs`.
    pub(super) const OVERDUE_TICKS: u8 = 47;
    /// Flag for commands without a dedicated wire kind. Such a command is sent as its log entry kind plus this flag.
    pub(super) const COMMAND: u8 = 128;
    /// Placeholder for node-local requests. Decoding this kind fails.
    pub(super) const NONE: u8 = 0;
}

/// The commands that have a dedicated wire kind, as pairs of (wire kind, log entry kind).
const COMMANDS: [(u8, u8); 14] = [
    (1, stored::CREATE_QUEUE),
    (2, stored::DELETE_QUEUE),
    (3, stored::SET_QUEUE_ATTRIBUTES),
    (4, stored::PURGE_QUEUE),
    (5, stored::ENQUEUE),
    (7, stored::DELETE),
    (8, stored::CHANGE_VISIBILITY),
    (9, stored::TAG_QUEUE),
    (10, stored::UNTAG_QUEUE),
    (11, stored::START_MOVE_TASK),
    (12, stored::CANCEL_MOVE_TASK),
    (kind::GIVE_BACK, stored::GIVE_BACK),
    (kind::WITHHOLD, stored::WITHHOLD),
    (kind::OPERATE, stored::OPERATE),
];

/// Encodes a request. A node-local request is encoded as bytes that every node rejects.
pub fn encode_request(request: &Request) -> Vec<u8> {
    encode_fenced(None, request)
}

/// Encodes a request like [`encode_request`]. If `fence` (the sender's last applied entry) is set, the request is
/// prefixed with that entry, so that the leader can detect an outdated authorization.
pub(crate) fn encode_fenced(fence: Option<LogIndex>, request: &Request) -> Vec<u8> {
    let mut bytes = fence.map(fence_prefix).unwrap_or_default();
    bytes.extend([kind_of(request), VERSION]);
    let out = &mut bytes;

    match request {
        Request::Write(Write { key, command }) => put_command(out, command, key.as_ref()),
        Request::Release(command) => put_command(out, command, None),
        Request::Read(read) => put_read(out, read),
        Request::Receive(receive) => put_receive(out, receive),
        Request::Undelivered { waiter } => put_u64(out, waiter.0),
        Request::Delivered { waiters } => {
            put_length(out, waiters.len());
            waiters.iter().for_each(|waiter| put_u64(out, waiter.0));
        }
        Request::MemoryLeft { bytes } => put_u64(out, *bytes),
        Request::AdvanceClock { by } => put_duration(out, by),
        Request::Behind
        | Request::FollowClock { .. }
        | Request::LocalRead(_)
        | Request::Cancel { .. }
        | Request::Internal(_)
        | Request::EndPolls => {}
    }

    bytes
}

fn kind_of(request: &Request) -> u8 {
    match request {
        Request::Write(Write { command, .. }) | Request::Release(command) => {
            forwarded_kind(kind_of_command(command))
        }
        Request::Receive(receive) if receive.worker.is_some() && !receive.others.is_empty() => {
            kind::CLAIM_FROM_QUEUES
        }
        Request::Receive(receive) if receive.worker.is_some() => kind::CLAIM,
        Request::Receive(receive) if receive.sent_as == WaiterId::NONE => kind::RECEIVE,
        Request::Receive(_) => kind::RECEIVE_NAMED,
        Request::Undelivered { .. } => kind::UNDELIVERED,
        Request::Delivered { .. } => kind::DELIVERED,
        Request::Behind => kind::BEHIND,
        Request::MemoryLeft { .. } => kind::MEMORY_LEFT,
        Request::AdvanceClock { .. } => kind::ADVANCE_CLOCK,
        Request::Read(ReadRequest::FindQueue { .. }) => kind::FIND_QUEUE,
        Request::Read(ReadRequest::ListQueues { .. }) => kind::LIST_QUEUES,
        Request::Read(ReadRequest::DescribeQueue { .. }) => kind::DESCRIBE_QUEUE,
        Request::Read(ReadRequest::ListMoveTasks { .. }) => kind::LIST_MOVE_TASKS,
        Request::Read(ReadRequest::ListDeadLetterSources { .. }) => kind::LIST_DEAD_LETTER_SOURCES,
        Request::Read(ReadRequest::Job { .. }) => kind::FIND_JOB,
        Request::Read(ReadRequest::JobEnd(_)) => kind::JOB_END,
        Request::Read(ReadRequest::Jobs { .. }) => kind::COUNT_JOBS,
        Request::Read(ReadRequest::Limits { .. }) => kind::SHOW_LIMITS,
        Request::Read(ReadRequest::Schedule { .. }) => kind::FIND_SCHEDULE,
        Request::Read(ReadRequest::Schedules { .. }) => kind::LIST_SCHEDULES,
        Request::Read(ReadRequest::OverdueTicks { .. }) => kind::OVERDUE_TICKS,
        Request::Read(ReadRequest::LastEntry) => kind::LAST_ENTRY,
        Request::Read(ReadRequest::Settle) => kind::SETTLE,
        Request::Read(ReadRequest::LastEntryFor { .. }) => kind::LAST_ENTRY_FOR,
        Request::Read(ReadRequest::RequireEmpty { .. }) => kind::REQUIRE_EMPTY,
        Request::Read(ReadRequest::TopicTotals { .. }) => kind::TOPIC_TOTALS,
        Request::Read(ReadRequest::Mark { .. }) => kind::MARK,
        Request::FollowClock { .. }
        | Request::LocalRead(_)
        | Request::Cancel { .. }
        | Request::Internal(_)
        | Request::EndPolls => kind::NONE,
    }
}

/// Maps a command's kind in a log entry to its wire kind.
fn forwarded_kind(stored: u8) -> u8 {
    let own = COMMANDS.iter().find(|(_, of_entry)| *of_entry == stored);
    own.map_or(kind::COMMAND | stored, |(kind, _)| *kind)
}

/// Decodes a request.
pub fn decode_request(bytes: &[u8]) -> Result<Request, DecodeError> {
    let mut decoder = Decoder::new(bytes);
    let kind = read_kind(&mut decoder)?;

    let request = match kind {
        kind::RECEIVE => Request::Receive(receive(&mut decoder)?),
        kind::RECEIVE_NAMED => {
            let receive = receive(&mut decoder)?;
            let sent_as = WaiterId(decoder.u64()?);
            Request::Receive(Receive { sent_as, ..receive })
        }
        kind::CLAIM | kind::CLAIM_FROM_QUEUES => Request::Receive(claim(kind, &mut decoder)?),
        kind::BEHIND => Request::Behind,
        kind::MEMORY_LEFT => Request::MemoryLeft {
            bytes: decoder.u64()?,
        },
        kind::UNDELIVERED => Request::Undelivered {
            waiter: WaiterId(decoder.u64()?),
        },
        kind::DELIVERED => Request::Delivered {
            waiters: repeat(&mut decoder, |decoder| decoder.u64().map(WaiterId))?,
        },
        kind::ADVANCE_CLOCK => Request::AdvanceClock {
            by: duration(&mut decoder)?,
        },
        kind::FIND_QUEUE..=kind::LIST_DEAD_LETTER_SOURCES
        | kind::LAST_ENTRY
        | kind::SETTLE
        | kind::LAST_ENTRY_FOR
        | kind::REQUIRE_EMPTY
        | kind::MARK
        | kind::TOPIC_TOTALS
        | kind::FIND_SCHEDULE
        | kind::LIST_SCHEDULES
        | kind::OVERDUE_TICKS
        | kind::FIND_JOB
        | kind::JOB_END
        | kind::SHOW_LIMITS
        | kind::COUNT_JOBS => Request::Read(read(kind, &mut decoder)?),
        _ => change(kind, &mut decoder)?,
    };

    decoder.finish()?;
    Ok(request)
}

/// Decodes a command. The server's internal commands are not accepted from other nodes.
fn change(kind: u8, decoder: &mut Decoder<'_>) -> Result<Request, DecodeError> {
    let own = COMMANDS.iter().find(|(own, _)| *own == kind);
    let stored = own.map_or(kind & !kind::COMMAND, |(_, stored)| *stored);
    if forwarded_kind(stored) != kind {
        return Err(unknown(kind));
    }

    let is_release = matches!(kind, kind::GIVE_BACK | kind::WITHHOLD);
    let (key, mut command) = command(stored, decoder, !is_release)?;
    if is_release {
        return Ok(Request::Release(command));
    }

    let is_of_clients = command.queue_mut().is_some()
        || command.topic().is_some()
        || matches!(
            command,
            Command::CreateQueue { .. } | Command::Operate(_) | Command::Place(_) | Command::Host(_)
        );

    if is_of_clients {
        Ok(Request::Write(Write { key, command }))
    } else {
        Err(unknown(kind))
    }
}

fn put_read(out: &mut Vec<u8>, read: &ReadRequest) {
    match read {
        ReadRequest::FindQueue { key }
        | ReadRequest::DescribeQueue { key }
        | ReadRequest::Jobs { key }
        | ReadRequest::Limits { key } => put_postcard(out, key),
        ReadRequest::ListQueues {
            tenant,
            prefix,
            after,
            max,
        } => {
            put_postcard(out, &(tenant, after));
            put_block(out, prefix.as_bytes());
            put_most(out, *max);
        }
        ReadRequest::Schedule { key, name } => put_postcard(out, &(key, name)),
        ReadRequest::OverdueTicks { key, names } => put_postcard(out, &(key, names)),
        ReadRequest::Schedules { key, after, max } => {
            put_postcard(out, &(key, after));
            put_most(out, *max);
        }
        ReadRequest::ListMoveTasks { source, max } => {
            put_postcard(out, source);
            put_most(out, *max);
        }
        ReadRequest::ListDeadLetterSources { key, after, max } => {
            put_postcard(out, &(key, after));
            put_most(out, *max);
        }
        ReadRequest::TopicTotals { key } => put_postcard(out, key),
        ReadRequest::Job { key, id } => put_postcard(out, &(key, id)),
        ReadRequest::JobEnd(JobWait { key, id, wait, .. }) => {
            put_postcard(out, &(key, id));
            put_duration(out, wait);
        }
        ReadRequest::LastEntryFor { tenant }
        | ReadRequest::RequireEmpty { tenant }
        | ReadRequest::Mark { tenant } => put_postcard(out, tenant),
        ReadRequest::LastEntry | ReadRequest::Settle => {}
    }
}

fn read(kind: u8, decoder: &mut Decoder<'_>) -> Result<ReadRequest, DecodeError> {
    Ok(match kind {
        kind::FIND_QUEUE => ReadRequest::FindQueue {
            key: postcard(decoder)?,
        },
        kind::DESCRIBE_QUEUE => ReadRequest::DescribeQueue {
            key: postcard(decoder)?,
        },
        kind::LIST_QUEUES => {
            let (tenant, after) = postcard(decoder)?;
            ReadRequest::ListQueues {
                tenant,
                after,
                prefix: decoder.text()?.to_owned(),
                max: most(decoder)?,
            }
        }
        kind::FIND_SCHEDULE => {
            let (key, name) = postcard(decoder)?;
            ReadRequest::Schedule { key, name }
        }
        kind::LIST_SCHEDULES => {
            let (key, after) = postcard(decoder)?;
            let max = most(decoder)?;
            ReadRequest::Schedules { key, after, max }
        }
        kind::LIST_MOVE_TASKS => ReadRequest::ListMoveTasks {
            source: postcard(decoder)?,
            max: most(decoder)?,
        },
        kind::LIST_DEAD_LETTER_SOURCES => {
            let (key, after) = postcard(decoder)?;
            let max = most(decoder)?;
            ReadRequest::ListDeadLetterSources { key, after, max }
        }
        kind::FIND_JOB => {
            let (key, id) = postcard(decoder)?;
            ReadRequest::Job { key, id }
        }
        kind::JOB_END => {
            let (key, id) = postcard(decoder)?;
            let waiter = WaiterId::NONE;
            let wait = duration(decoder)?;
            ReadRequest::JobEnd(JobWait {
                waiter,
                key,
                id,
                wait,
            })
        }
        kind::COUNT_JOBS => ReadRequest::Jobs {
            key: postcard(decoder)?,
        },
        kind::SHOW_LIMITS => ReadRequest::Limits {
            key: postcard(decoder)?,
        },
        kind::LAST_ENTRY => ReadRequest::LastEntry,
        kind::SETTLE => ReadRequest::Settle,
        kind::LAST_ENTRY_FOR => postcard(decoder).map(|tenant| ReadRequest::LastEntryFor { tenant })?,
        kind::REQUIRE_EMPTY => postcard(decoder).map(|tenant| ReadRequest::RequireEmpty { tenant })?,
        kind::TOPIC_TOTALS => postcard(decoder).map(|key| ReadRequest::TopicTotals { key })?,
        kind::OVERDUE_TICKS => {
            postcard(decoder).map(|(key, names)| ReadRequest::OverdueTicks { key, names })?
        }
        kind::MARK => postcard(decoder).map(|tenant| ReadRequest::Mark { tenant })?,
        _ => return Err(unknown(kind)),
    })
}

fn put_receive(out: &mut Vec<u8>, receive: &Receive) {
    put_postcard(out, &receive.key);
    put_u32(out, receive.max);
    put_optional_u32(out, receive.visibility_timeout_seconds);
    put_optional(out, receive.wait.as_ref(), put_duration);
    put_optional(out, receive.attempt.as_ref(), |out, attempt| {
        out.extend_from_slice(attempt);
    });

    match &receive.worker {
        Some(worker) => {
            worker.put(out, receive.sent_as.0);
            if !receive.others.is_empty() {
                put_postcard(out, &receive.others);
            }
        }
        None if receive.sent_as != WaiterId::NONE => put_u64(out, receive.sent_as.0),
        None => {}
    }
}

fn claim(kind: u8, decoder: &mut Decoder<'_>) -> Result<Receive, DecodeError> {
    let mut claim = receive(decoder)?;
    let (sent_as, worker) = Claimant::read(decoder)?;
    claim.sent_as = WaiterId(sent_as);
    claim.worker = Some(worker);

    if kind == kind::CLAIM_FROM_QUEUES {
        claim.others = postcard(decoder)?;
        if !(1..CLAIM_QUEUES_MAX).contains(&claim.others.len()) {
            return Err(DecodeError::Invalid("queues of a claim"));
        }
    }
    Ok(claim)
}

fn receive(decoder: &mut Decoder<'_>) -> Result<Receive, DecodeError> {
    Ok(Receive {
        waiter: WaiterId::NONE,
        sent_as: WaiterId::NONE,
        key: postcard(decoder)?,
        others: Box::default(),
        max: decoder.u32()?,
        visibility_timeout_seconds: decoder.optional_u32()?,
        wait: optional(decoder, duration)?,
        attempt: optional(decoder, Decoder::array)?,
        worker: None,
    })
}
