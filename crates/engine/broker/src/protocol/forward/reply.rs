//! The binary encoding of a reply.

use std::sync::Arc;

use admission::Resource;
use queue_core::codec::{
    DecodeError, Decoder, postcard, put_block, put_length, put_optional_u32, put_postcard, put_u32, put_u64,
    repeat,
};
use queue_core::entry::{handle, put_handle};
use queue_core::{
    CONTENT_BYTES_MAX, Claim, Counters, Delivery, EnqueuedMessage, PayloadId, QueueError, SourceSubscription,
};
use types::{LogIndex, MessageId, QueueName, Sequence, Slot, WallTime, limits};

use crate::protocol::forward::fields::{
    VERSION, duration, kind as read_kind, optional, put_duration, put_optional, unknown,
};
use crate::protocol::forward::refusal::{error, put_error};
use crate::protocol::request::{QueueDescription, QueuePage, Reply, SubmitOutcome, TakenMessage};
use crate::store::HeldContent;

pub(super) mod kind {
    pub(super) const DONE: u8 = 1;
    pub(super) const ENQUEUED: u8 = 2;
    pub(super) const RECEIVED: u8 = 3;
    pub(super) const ENTRIES: u8 = 4;
    pub(super) const MOVED: u8 = 5;
    pub(super) const TASKS: u8 = 6;
    pub(super) const PAGE: u8 = 7;
    pub(super) const DESCRIPTION: u8 = 8;
    pub(super) const REFUSED: u8 = 9;
    pub(super) const UNKNOWN: u8 = 10;
    pub(super) const NOT_TAKEN: u8 = 11;
    pub(super) const NO_ROOM: u8 = 12;
    pub(super) const NOT_LEADER: u8 = 13;
    pub(super) const LAST_ENTRY: u8 = 14;
    pub(super) const RECEIVED_AFTER: u8 = 15;
    pub(super) const THROTTLED: u8 = 16;
    pub(super) const CLAIMED: u8 = 17;
    pub(super) const JOB: u8 = 18;
    pub(super) const SUBMITTED: u8 = 19;
    pub(super) const JOBS: u8 = 20;
    pub(super) const PUBLISHED: u8 = 21;
    pub(super) const CLAIMED_RANKED: u8 = 22;
    pub(super) const LIMITS: u8 = 23;
    pub(super) const SCHEDULE: u8 = 24;
    pub(super) const SCHEDULES: u8 = 25;
    pub(super) const MARK: u8 = 26;
    pub(super) const TOPIC_TOTALS: u8 = 30;
    pub(super) const WORKFLOW: u8 = 31;
    /// The reply that rejects a request because the sender authorized it with outdated rights. This kind has no
    /// [`Reply`](super::Reply) variant, and is handled in `fence.rs`.
    pub(in crate::protocol::forward) const OUTDATED: u8 = 32;
    pub(super) const RESTORED: u8 = 33;
    pub(super) const OVERDUE_TICKS: u8 = 34;
    /// Placeholder for replies to node-local reads. Decoding this kind fails.
    pub(super) const NONE: u8 = 0;
}

/// Flags for the optional fields that follow the fixed fields of a delivery.
const HAS_MESSAGE_ID: u8 = 1;
const HAS_VIA: u8 = 2;

fn kind_of(reply: &Reply) -> u8 {
    match reply {
        Reply::ReceivedAfter { taken, .. } if rank_of(taken) > 0 => kind::CLAIMED_RANKED,
        Reply::ReceivedAfter { taken, .. } if are_claimed(taken) => kind::CLAIMED,
        Reply::Job(_) => kind::JOB,
        Reply::Workflow(_) => kind::WORKFLOW,
        Reply::Submitted(_) => kind::SUBMITTED,
        Reply::Jobs(_) => kind::JOBS,
        Reply::Limits(_) => kind::LIMITS,
        Reply::Schedule(_) => kind::SCHEDULE,
        Reply::Schedules(_) => kind::SCHEDULES,
        Reply::OverdueTicks(_) => kind::OVERDUE_TICKS,
        Reply::Published(_) => kind::PUBLISHED,
        Reply::Done => kind::DONE,
        Reply::Enqueued(_) => kind::ENQUEUED,
        Reply::Received(_) => kind::RECEIVED,
        Reply::ReceivedAfter { .. } => kind::RECEIVED_AFTER,
        Reply::Entries(_) => kind::ENTRIES,
        Reply::Moved(_) => kind::MOVED,
        Reply::Restored(_) => kind::RESTORED,
        Reply::Tasks(_) => kind::TASKS,
        Reply::Page(_) => kind::PAGE,
        Reply::Description(_) => kind::DESCRIPTION,
        Reply::Queues(_)
        | Reply::Losses(_)
        | Reply::State(_)
        | Reply::Messages(_)
        | Reply::Clock(_)
        | Reply::Archives(_)
        | Reply::Range(_)
        | Reply::Withheld(_)
        | Reply::BlockedGroups(_)
        | Reply::Parts(_)
        | Reply::JobHolds(_)
        | Reply::GroupBacklogs(_)
        | Reply::JobsSnapshot(_) => kind::NONE,
        Reply::Refused(_) => kind::REFUSED,
        Reply::Unknown => kind::UNKNOWN,
        Reply::NotTaken => kind::NOT_TAKEN,
        Reply::NoRoom => kind::NO_ROOM,
        Reply::Throttled(_) => kind::THROTTLED,
        Reply::NotLeader { .. } => kind::NOT_LEADER,
        Reply::LastEntry(_) => kind::LAST_ENTRY,
        Reply::TopicTotals(_) => kind::TOPIC_TOTALS,
        Reply::Mark(_) => kind::MARK,
    }
}

/// Maximum length of a reply without its messages.
pub(crate) const EMPTY_BYTES_MAX: usize = 16;
/// Maximum length of a delivery without its content.
const DELIVERY_BYTES_MAX: usize = 512;
/// Maximum length of the job data sent with a claimed message: 64 events with a short code each, a checkpoint and the
/// name of a result.
const CLAIM_BYTES_MAX: usize = 8 << 10;
/// Maximum length of the response to a forwarded request, which is a full receive of the longest messages. The link
/// between nodes must support this length.
pub const ANSWER_BYTES_MAX: usize =
    EMPTY_BYTES_MAX + limits::RECEIVE_MESSAGES_MAX as usize * delivery_bytes_max(CONTENT_BYTES_MAX, true);

/// Returns the maximum encoded length of a message whose content has `content_bytes` bytes.
pub(crate) const fn delivery_bytes_max(content_bytes: usize, is_claimed: bool) -> usize {
    let claim_bytes = if is_claimed { CLAIM_BYTES_MAX } else { 0 };
    DELIVERY_BYTES_MAX + claim_bytes + content_bytes
}

/// Encodes a reply. The reply includes the contents of received messages, so these must be in memory. A message whose
/// content is not in memory is left out.
pub fn encode_reply(reply: &Reply) -> Vec<u8> {
    let mut bytes = vec![kind_of(reply), VERSION];
    let out = &mut bytes;

    match reply {
        Reply::Enqueued(results) => put_results(out, results, put_enqueued),
        Reply::Received(taken) => put_taken(out, taken),
        Reply::ReceivedAfter { entry, taken } => {
            put_u64(out, entry.0);
            put_taken(out, taken);
            if are_claimed(taken) {
                let claims: Vec<_> = taken.iter().map(|taken| &taken.delivery.claim).collect();
                put_postcard(out, &claims);
                out.extend(Some(rank_of(taken)).filter(|rank| *rank > 0));
            }
        }
        Reply::Entries(results) => put_results(out, results, |_, ()| {}),
        Reply::Moved(moved) => put_u64(out, *moved),
        Reply::Restored(restored) => put_postcard(out, restored),
        Reply::Job(answer) => put_postcard(out, answer),
        Reply::Workflow(answer) => put_postcard(out, answer),
        Reply::Jobs(summary) => put_postcard(out, summary),
        Reply::Limits(status) => put_postcard(out, status),
        Reply::Schedule(answer) => put_postcard(out, answer),
        Reply::Schedules(page) => put_postcard(out, page),
        Reply::OverdueTicks(ticks) => put_postcard(out, ticks),
        Reply::Published(results) => put_postcard(out, results),
        Reply::Submitted(all) => {
            let (results, jobs): (Vec<_>, Vec<_>) =
                all.iter().map(|one| (one.result.clone(), &one.job)).unzip();
            put_results(out, &results, put_enqueued);
            put_postcard(out, &jobs);
        }
        Reply::LastEntry(index) => put_u64(out, index.0),
        Reply::TopicTotals(totals) => put_postcard(out, totals),
        Reply::Mark(mark) => put_postcard(out, mark),
        Reply::Tasks(tasks) => put_postcard(out, tasks),
        Reply::Page(page) => {
            put_length(out, page.names.len());
            let names = page.names.iter().map(|name| name.as_str().as_bytes());
            names.for_each(|name| put_block(out, name));
            out.push(u8::from(page.has_more));
        }
        Reply::Description(description) => put_description(out, description),
        Reply::Refused(error) => put_error(out, error),
        Reply::Throttled(resource) => out.push(code_of(*resource)),
        Reply::NotLeader { wait_left } => put_optional(out, wait_left.as_ref(), put_duration),
        Reply::Done
        | Reply::Unknown
        | Reply::NotTaken
        | Reply::NoRoom
        | Reply::Queues(_)
        | Reply::Losses(_)
        | Reply::State(_)
        | Reply::Messages(_)
        | Reply::Clock(_)
        | Reply::Archives(_)
        | Reply::Range(_)
        | Reply::Withheld(_)
        | Reply::BlockedGroups(_)
        | Reply::Parts(_)
        | Reply::JobHolds(_)
        | Reply::GroupBacklogs(_)
        | Reply::JobsSnapshot(_) => {}
    }

    bytes
}

/// Decodes a reply. Received messages have their contents in memory.
pub fn decode_reply(bytes: &[u8]) -> Result<Reply, DecodeError> {
    let mut decoder = Decoder::new(bytes);
    let kind = read_kind(&mut decoder)?;

    let reply = match kind {
        kind::DONE => Reply::Done,
        kind::ENQUEUED => Reply::Enqueued(results(&mut decoder, enqueued)?),
        kind::RECEIVED => Reply::Received(repeat(&mut decoder, taken)?),
        kind::RECEIVED_AFTER => Reply::ReceivedAfter {
            entry: LogIndex(decoder.u64()?),
            taken: repeat(&mut decoder, taken)?,
        },
        kind::CLAIMED | kind::CLAIMED_RANKED => Reply::ReceivedAfter {
            entry: LogIndex(decoder.u64()?),
            taken: claimed(kind, &mut decoder)?,
        },
        kind::JOB => Reply::Job(postcard(&mut decoder)?),
        kind::WORKFLOW => Reply::Workflow(postcard(&mut decoder)?),
        kind::JOBS => Reply::Jobs(postcard(&mut decoder)?),
        kind::LIMITS => Reply::Limits(postcard(&mut decoder)?),
        kind::SCHEDULE => Reply::Schedule(postcard(&mut decoder)?),
        kind::SCHEDULES => Reply::Schedules(postcard(&mut decoder)?),
        kind::OVERDUE_TICKS => Reply::OverdueTicks(postcard(&mut decoder)?),
        kind::PUBLISHED => Reply::Published(postcard(&mut decoder)?),
        kind::SUBMITTED => {
            let results = results(&mut decoder, enqueued)?;
            let jobs: Vec<_> = postcard(&mut decoder)?;
            Reply::Submitted(
                results
                    .into_iter()
                    .zip(jobs)
                    .map(|(result, job)| SubmitOutcome { result, job })
                    .collect(),
            )
        }
        kind::ENTRIES => Reply::Entries(results(&mut decoder, |_| Ok(()))?),
        kind::RESTORED => Reply::Restored(postcard(&mut decoder)?),
        kind::MOVED => Reply::Moved(decoder.u64()?),
        kind::LAST_ENTRY => Reply::LastEntry(LogIndex(decoder.u64()?)),
        kind::TOPIC_TOTALS => Reply::TopicTotals(postcard(&mut decoder)?),
        kind::MARK => Reply::Mark(postcard(&mut decoder)?),
        kind::TASKS => Reply::Tasks(postcard(&mut decoder)?),
        kind::PAGE => Reply::Page(QueuePage {
            names: repeat(&mut decoder, queue_name)?,
            has_more: decoder.bool()?,
        }),
        kind::DESCRIPTION => Reply::Description(Box::new(description(&mut decoder)?)),
        kind::REFUSED => Reply::Refused(error(&mut decoder)?),
        kind::UNKNOWN => Reply::Unknown,
        kind::NOT_TAKEN => Reply::NotTaken,
        kind::NO_ROOM => Reply::NoRoom,
        kind::THROTTLED => Reply::Throttled(resource(&mut decoder)?),
        kind::NOT_LEADER => Reply::NotLeader {
            wait_left: optional(&mut decoder, duration)?,
        },
        _ => return Err(unknown(kind)),
    };

    decoder.finish()?;
    Ok(reply)
}

/// The resources that a `Throttled` reply can name. A resource's index is its wire code.
const THROTTLING: [Resource; 5] = [
    Resource::DeduplicationIds,
    Resource::LongPolls,
    Resource::InboxRequests,
    Resource::Contents,
    Resource::StateMemory,
];

/// Returns whether a reply to another node can name `resource`.
pub(crate) fn has_code(resource: Resource) -> bool {
    THROTTLING.contains(&resource)
}

/// Returns the wire code of a resource. A resource that is not in [`THROTTLING`] gets a code that fails to decode.
fn code_of(resource: Resource) -> u8 {
    THROTTLING.iter().take_while(|known| **known != resource).count() as u8
}

fn resource(decoder: &mut Decoder<'_>) -> Result<Resource, DecodeError> {
    let known = THROTTLING.get(usize::from(decoder.u8()?));
    known.copied().ok_or(DecodeError::Invalid("pool"))
}

fn put_results<T>(
    out: &mut Vec<u8>,
    results: &[Result<T, QueueError>],
    mut put: impl FnMut(&mut Vec<u8>, &T),
) {
    put_length(out, results.len());
    for result in results {
        out.push(u8::from(result.is_ok()));
        match result {
            Ok(value) => put(out, value),
            Err(refusal) => put_error(out, refusal),
        }
    }
}

fn results<T>(
    decoder: &mut Decoder<'_>,
    mut read: impl FnMut(&mut Decoder<'_>) -> Result<T, DecodeError>,
) -> Result<Vec<Result<T, QueueError>>, DecodeError> {
    repeat(decoder, |decoder| {
        if decoder.bool()? {
            read(decoder).map(Ok)
        } else {
            error(decoder).map(Err)
        }
    })
}

fn put_enqueued(out: &mut Vec<u8>, enqueued: &EnqueuedMessage) {
    out.extend_from_slice(enqueued.message_id.as_bytes());
    put_u64(out, enqueued.sequence.0);
    put_optional_u32(out, enqueued.slot.map(|slot| slot.0));
}

fn enqueued(decoder: &mut Decoder<'_>) -> Result<EnqueuedMessage, DecodeError> {
    Ok(EnqueuedMessage {
        message_id: MessageId::from_bytes(decoder.array()?),
        sequence: Sequence(decoder.u64()?),
        slot: decoder.optional_u32()?.map(Slot),
    })
}

fn put_taken(out: &mut Vec<u8>, taken: &[TakenMessage]) {
    let in_memory = taken.iter().filter_map(|taken| match &taken.content {
        HeldContent::Memory(content) => Some((&taken.delivery, content)),
        HeldContent::Disk(_) | HeldContent::Nowhere => None,
    });
    let in_memory: Vec<_> = in_memory.collect();

    put_length(out, in_memory.len());
    for (delivery, content) in in_memory {
        put_delivery(out, delivery);
        put_block(out, content);
    }
}

fn taken(decoder: &mut Decoder<'_>) -> Result<TakenMessage, DecodeError> {
    Ok(TakenMessage {
        delivery: delivery(decoder)?,
        content: HeldContent::Memory(Arc::from(decoder.block()?)),
        file: None,
    })
}

fn put_delivery(out: &mut Vec<u8>, delivery: &Delivery) {
    put_handle(out, &delivery.handle);
    put_u32(out, delivery.receive_count);
    put_u64(out, delivery.sent.as_millis());
    put_u64(out, delivery.first_received.as_millis());
    put_optional(out, delivery.dead_letter_source.as_ref(), put_postcard);
    put_u64(out, delivery.payload.index.0);
    put_u32(out, delivery.payload.ordinal);
    put_u32(out, delivery.content_bytes);

    let has_via = delivery.via != SourceSubscription::DIRECT;
    out.push(u8::from(delivery.message_id.is_some()) | if has_via { HAS_VIA } else { 0 });
    out.extend(delivery.message_id.iter().flat_map(MessageId::as_bytes));
    if has_via {
        put_u32(out, delivery.via.0);
    }
}

fn delivery(decoder: &mut Decoder<'_>) -> Result<Delivery, DecodeError> {
    let mut delivery = Delivery {
        handle: handle(decoder)?,
        receive_count: decoder.u32()?,
        attempts: 1,
        sent: WallTime::from_millis(decoder.u64()?),
        first_received: WallTime::from_millis(decoder.u64()?),
        dead_letter_source: optional(decoder, postcard)?,
        payload: PayloadId {
            index: LogIndex(decoder.u64()?),
            ordinal: decoder.u32()?,
        },
        content_bytes: decoder.u32()?,
        message_id: None,
        via: SourceSubscription::DIRECT,
        claim: None,
    };

    let flags = decoder.u8()?;
    if flags > HAS_MESSAGE_ID | HAS_VIA {
        return Err(DecodeError::Invalid("flags of a delivery"));
    }
    if flags & HAS_MESSAGE_ID != 0 {
        delivery.message_id = Some(MessageId::from_bytes(decoder.array()?));
    }
    if flags & HAS_VIA != 0 {
        delivery.via = SourceSubscription(decoder.u32()?);
    }
    Ok(delivery)
}

fn are_claimed(taken: &[TakenMessage]) -> bool {
    taken.iter().any(|taken| taken.delivery.claim.is_some())
}

/// Returns the index of the messages' queue in the worker's list of queues.
fn rank_of(taken: &[TakenMessage]) -> u8 {
    let claim = taken.first().and_then(|taken| taken.delivery.claim.as_ref());
    claim.map_or(0, |claim| claim.rank)
}

/// Decodes the messages that a worker has claimed as jobs, each with its job data.
fn claimed(kind: u8, decoder: &mut Decoder<'_>) -> Result<Vec<TakenMessage>, DecodeError> {
    let mut messages = repeat(decoder, taken)?;
    let mut claims: Vec<Option<Box<Claim>>> = postcard(decoder)?;

    if kind == kind::CLAIMED_RANKED {
        let rank = decoder.u8()?;
        claims.iter_mut().flatten().for_each(|claim| claim.rank = rank);
    }

    for (taken, claim) in messages.iter_mut().zip(claims) {
        taken.delivery.claim = claim;
    }
    Ok(messages)
}

fn queue_name(decoder: &mut Decoder<'_>) -> Result<QueueName, DecodeError> {
    let name = decoder.text()?.parse();
    name.map_err(|_| DecodeError::Invalid("queue name"))
}

fn put_description(out: &mut Vec<u8>, description: &QueueDescription) {
    put_postcard(out, &(&description.attributes, &description.tags));

    let Counters {
        visible,
        delayed,
        in_flight,
    } = description.counters;

    [visible, delayed, in_flight]
        .into_iter()
        .for_each(|count| put_u64(out, count));

    put_u64(out, description.created.as_millis());
    put_u64(out, description.modified.as_millis());
}

fn description(decoder: &mut Decoder<'_>) -> Result<QueueDescription, DecodeError> {
    let (attributes, tags) = postcard(decoder)?;
    Ok(QueueDescription {
        attributes,
        tags,
        counters: Counters {
            visible: decoder.u64()?,
            delayed: decoder.u64()?,
            in_flight: decoder.u64()?,
        },
        created: WallTime::from_millis(decoder.u64()?),
        modified: WallTime::from_millis(decoder.u64()?),
    })
}
