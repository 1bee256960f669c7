//! The stored form of a message in a snapshot: its header, followed by its history if it has one. The format is
//! described in `docs/internals/formats/state.md`.

use types::{LeaseToken, LogIndex, MessageId, QueueId, Sequence, Timestamp, WallTime};

use crate::base::codec::{DecodeError, Decoder, put_u32, put_u64};
use crate::messages::header::{Delivery, Header};
use crate::messages::history::{Histories, History};
use crate::{LossCause, SourceSubscription};

const FRESH: u8 = 0;
const HAS_HISTORY: u8 = 1;
const HAS_MESSAGE_ID: u8 = 2;
/// Flag in the kind of a history that ends with the cause of a drop.
const HAS_DROP_CAUSE: u8 = 0x80;
/// Flag in the delivery state byte of a message that came through a subscription.
const HAS_VIA: u8 = 0x80;

/// Writes a message. The history is normalised first and omitted if empty, so that equivalent messages have equal
/// bytes.
pub(crate) fn put(out: &mut Vec<u8>, header: &Header, history: &History) {
    put_u64(out, header.queue.0);
    if header.is_free() {
        return;
    }

    put_u64(out, header.sequence.0);
    put_u64(out, header.index.0);
    put_u32(out, header.ordinal);
    put_u32(out, header.content_bytes);
    put_u64(out, header.sent.as_millis());
    put_u64(out, header.age_from.as_millis());
    put_u32(out, header.group);

    if header.via == SourceSubscription::DIRECT {
        out.push(header.delivery.code());
    } else {
        out.push(header.delivery.code() | HAS_VIA);
        put_u32(out, header.via.0);
    }

    put_history(out, &normalize(*history, header.delivery));
}

/// Normalises a history by clearing the fields that have no meaning in this delivery state or are rebuilt on load.
fn normalize(history: History, delivery: Delivery) -> History {
    let visible_at = match delivery {
        Delivery::Available => Timestamp::ZERO,
        Delivery::Delayed | Delivery::InFlight => history.visible_at,
    };
    History {
        visible_at,
        timer_at: Timestamp::NEVER,
        ..history
    }
}

fn put_history(out: &mut Vec<u8>, history: &History) {
    if *history == History::NONE {
        return out.push(FRESH);
    }
    let kind = history.message_id.map_or(HAS_HISTORY, |_| HAS_MESSAGE_ID);
    out.push(kind | history.drop_cause.map_or(0, |_| HAS_DROP_CAUSE));
    put_u64(out, history.visible_at.as_millis());
    put_u64(out, history.leased_at.as_millis());
    put_u64(out, history.first_received.as_millis());
    put_u64(out, history.token.0);
    put_u64(out, history.origin.0);
    put_u32(out, history.receive_count);
    put_u32(out, history.receives_here);
    if let Some(message_id) = history.message_id {
        out.extend_from_slice(message_id.as_bytes());
    }
    out.extend(history.drop_cause.map(|cause| cause as u8));
}

/// Reads a message that [`put`] wrote, and adds its history to `histories`.
pub(crate) fn read(decoder: &mut Decoder<'_>, histories: &mut Histories) -> Result<Header, DecodeError> {
    let queue = QueueId(decoder.u64()?);
    if queue == QueueId(0) {
        return Ok(Header::FREE);
    }

    let header = Header {
        queue,
        sequence: Sequence(decoder.u64()?),
        index: LogIndex(decoder.u64()?),
        ordinal: decoder.u32()?,
        content_bytes: decoder.u32()?,
        sent: WallTime::from_millis(decoder.u64()?),
        age_from: Timestamp::from_millis(decoder.u64()?),
        group: decoder.u32()?,
        ..delivery(decoder)?
    };
    let history = history(decoder)?;
    Ok(add(histories, header, history))
}

fn history(decoder: &mut Decoder<'_>) -> Result<History, DecodeError> {
    let kind = decoder.u8()?;
    if kind == FRESH {
        return Ok(History::NONE);
    }
    Ok(History {
        visible_at: Timestamp::from_millis(decoder.u64()?),
        leased_at: Timestamp::from_millis(decoder.u64()?),
        first_received: WallTime::from_millis(decoder.u64()?),
        token: LeaseToken(decoder.u64()?),
        origin: QueueId(decoder.u64()?),
        receive_count: decoder.u32()?,
        receives_here: decoder.u32()?,
        message_id: match kind & !HAS_DROP_CAUSE {
            HAS_HISTORY => None,
            HAS_MESSAGE_ID => Some(MessageId::from_bytes(decoder.array()?)),
            _ => return Err(DecodeError::Invalid("kind of history")),
        },
        drop_cause: if kind & HAS_DROP_CAUSE == 0 {
            None
        } else {
            let cause = LossCause::ALL.get(usize::from(decoder.u8()?));
            Some(*cause.ok_or(DecodeError::Invalid("cause of a drop"))?)
        },
        timer_at: Timestamp::NEVER,
    })
}

/// Reads the delivery state and the source subscription, and returns an otherwise empty header with those fields set.
fn delivery(decoder: &mut Decoder<'_>) -> Result<Header, DecodeError> {
    let code = decoder.u8()?;
    Ok(Header {
        delivery: Delivery::from_code(code & !HAS_VIA).ok_or(DecodeError::Invalid("delivery state"))?,
        via: if code & HAS_VIA == 0 {
            SourceSubscription::DIRECT
        } else {
            SourceSubscription(decoder.u32()?)
        },
        ..Header::FREE
    })
}

/// Stores a message's history and links the header to it. A hidden message always gets a history, even an empty one,
/// because its timer is stored there.
fn add(histories: &mut Histories, header: Header, history: History) -> Header {
    let history = normalize(history, header.delivery);
    if header.delivery == Delivery::Available && history == History::NONE {
        return header;
    }
    Header {
        history: histories.insert(history),
        ..header
    }
}
