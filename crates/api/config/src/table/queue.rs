//! The fields of a `[[queue]]` table.

use std::time::Duration;

use types::{limits, max_wait};

use crate::declared_option::{DeclaredOption, Kind};

pub(crate) static NAME: DeclaredOption = DeclaredOption {
    name: "queue.name",
    kind: Kind::Text(
        "1 to 80 letters, digits, hyphens and underscores, with .fifo at the end for a FIFO queue",
    ),
    doc: "The name of the queue. Required.",
    ..DeclaredOption::BLANK
};

pub(crate) static ACCOUNT: DeclaredOption = DeclaredOption {
    name: "queue.account",
    kind: Kind::Text("twelve digits"),
    default: Some("000000000000"),
    doc: "The account that owns the queue; `tenant` is another name for this field.",
    ..DeclaredOption::BLANK
};

pub(crate) static VISIBILITY: DeclaredOption = DeclaredOption {
    name: "queue.visibility",
    kind: Kind::Duration(Duration::ZERO..=Duration::from_secs(*limits::VISIBILITY_SECONDS.end() as u64)),
    doc: "The visibility timeout: how long a received message is hidden from other consumers.",
    ..DeclaredOption::BLANK
};

pub(crate) static DELAY: DeclaredOption = DeclaredOption {
    name: "queue.delay",
    kind: Kind::Duration(Duration::ZERO..=Duration::from_secs(*limits::DELAY_SECONDS.end() as u64)),
    doc: "How long a message is hidden after it is sent.",
    ..DeclaredOption::BLANK
};

pub(crate) static RETENTION: DeclaredOption = DeclaredOption {
    name: "queue.retention",
    kind: Kind::Duration(
        Duration::from_secs(*limits::RETENTION_SECONDS.start() as u64)
            ..=Duration::from_secs(*limits::RETENTION_SECONDS.end() as u64),
    ),
    doc: "How long a message is kept.",
    ..DeclaredOption::BLANK
};

pub(crate) static WAIT: DeclaredOption = DeclaredOption {
    name: "queue.wait",
    kind: Kind::Duration(Duration::ZERO..=Duration::from_secs(*limits::WAIT_SECONDS.end() as u64)),
    doc: "How long a receive waits for messages if it does not set a time itself.",
    ..DeclaredOption::BLANK
};

pub(crate) static MAX_WAIT: DeclaredOption = DeclaredOption {
    name: "queue.max_wait",
    kind: Kind::Duration(
        Duration::from_secs(*max_wait::SECONDS.start() as u64)
            ..=Duration::from_secs(*max_wait::SECONDS.end() as u64),
    ),
    doc: "The acceptable wait of a due message. A longer wait is a warning, and slow progress below it is not. It is \
          stored as the tag `holdfast:max-wait-seconds`.",
    ..DeclaredOption::BLANK
};

pub(crate) static MAX_MESSAGE_BYTES: DeclaredOption = DeclaredOption {
    name: "queue.max_message_bytes",
    kind: Kind::Bytes(*limits::MESSAGE_BYTES.start() as u64..=*limits::MESSAGE_BYTES.end() as u64),
    doc: "The largest message that the queue accepts.",
    ..DeclaredOption::BLANK
};

pub(crate) static CONTENT_BASED_DEDUPLICATION: DeclaredOption = DeclaredOption {
    name: "queue.content_based_deduplication",
    kind: Kind::Boolean,
    doc: "Whether a FIFO queue deduplicates messages without a deduplication id by their body.",
    ..DeclaredOption::BLANK
};

pub(crate) static DLQ_QUEUE: DeclaredOption = DeclaredOption {
    name: "queue.dlq.queue",
    kind: Kind::Text("the name of a queue of the same account and kind"),
    doc: "The dead-letter queue, for messages that were received too often. If no table names it, the server creates \
          it with a retention of 14 days. `config validate` warns if it keeps messages for less time than this queue.",
    ..DeclaredOption::BLANK
};

pub(crate) static DLQ_MAX_RECEIVES: DeclaredOption = DeclaredOption {
    name: "queue.dlq.max_receives",
    kind: Kind::Number {
        unit: "of receives",
        range: *limits::MAX_RECEIVE_COUNT.start() as u64..=*limits::MAX_RECEIVE_COUNT.end() as u64,
    },
    doc: "How often a message can be received before it moves to the dead-letter queue.",
    ..DeclaredOption::BLANK
};

/// Name of the nested table that configures a queue's dead-letter queue.
pub(crate) const DLQ: &str = "queue.dlq";
/// Name of the nested table that holds a queue's tags.
pub(crate) const TAGS: &str = "queue.tags";

/// All fields except the tags.
pub(crate) static FIELDS: [&DeclaredOption; 11] = [
    &NAME,
    &ACCOUNT,
    &VISIBILITY,
    &DELAY,
    &RETENTION,
    &WAIT,
    &MAX_WAIT,
    &MAX_MESSAGE_BYTES,
    &CONTENT_BASED_DEDUPLICATION,
    &DLQ_QUEUE,
    &DLQ_MAX_RECEIVES,
];
