//! The fields of a `[[schedule]]` table. The server validates their values as it does for an API call.

use std::time::Duration;

use crate::declared_option::{DeclaredOption, Kind};

const DAY: u64 = 24 * 3_600;

const fn field(name: &'static str, kind: Kind, doc: &'static str) -> DeclaredOption {
    DeclaredOption {
        name,
        kind,
        doc,
        ..DeclaredOption::BLANK
    }
}

const fn number(most: u64) -> Kind {
    Kind::Number {
        unit: "",
        range: 1..=most,
    }
}

const fn days(most: u64) -> Kind {
    Kind::Duration(Duration::from_secs(1)..=Duration::from_secs(most * DAY))
}

const WORD: Kind = Kind::Text("1 to 64 letters, digits, dots, hyphens and underscores");

pub(crate) static NAME: DeclaredOption = field(
    "schedule.name",
    WORD,
    "The name of the schedule within its queue. Required.",
);

pub(crate) static QUEUE: DeclaredOption = field(
    "schedule.queue",
    Kind::Text("the name of a queue of the same account"),
    "The queue that gets the jobs. Required. If no table names it, the server creates it with the default settings of SQS.",
);

pub(crate) static ACCOUNT: DeclaredOption = DeclaredOption {
    name: "schedule.account",
    kind: Kind::Text("twelve digits"),
    default: Some("000000000000"),
    doc: "The account that owns the queue; `tenant` is another name for this field.",
    ..DeclaredOption::BLANK
};

static CRON: DeclaredOption = field(
    "schedule.cron",
    Kind::Text("five fields such as \"0 6 * * 1-5\", or a name such as \"@daily\""),
    "When it ticks. Either this or `every` is required.",
);

static EVERY: DeclaredOption = field("schedule.every", days(400), "The time between two ticks.");

static TIMEZONE: DeclaredOption = field(
    "schedule.timezone",
    Kind::Text("an IANA name such as \"Europe/Berlin\""),
    "The zone in which `cron` is read; UTC unless set.",
);

static MISSED: DeclaredOption = field(
    "schedule.missed",
    Kind::Choice(&["latest", "all", "none"]),
    "Which missed ticks run; the latest unless set.",
);

static OVERLAP: DeclaredOption = field(
    "schedule.overlap",
    Kind::Choice(&["allow", "skip"]),
    "Whether a tick runs while any job of the schedule is queued, running or waiting; allowed unless set.",
);

static PAUSED: DeclaredOption = field(
    "schedule.paused",
    Kind::Boolean,
    "Pauses or resumes the schedule when this value changes.",
);

static KIND: DeclaredOption = field("schedule.kind", WORD, "The kind of its jobs.");

pub(crate) static PAYLOAD: DeclaredOption = field(
    "schedule.payload",
    Kind::Text("any TOML value without a date"),
    "Their payload, which becomes JSON.",
);

static BODY: DeclaredOption = field(
    "schedule.body",
    Kind::Text("any text"),
    "Their payload as it is, instead of `payload`.",
);

static PAYLOAD_VERSION: DeclaredOption = field(
    "schedule.payload_version",
    number(u32::MAX as u64),
    "The version of their payload.",
);

static MAX_ATTEMPTS: DeclaredOption = field(
    "schedule.max_attempts",
    number(1_000),
    "Failed attempts after which a job is quarantined.",
);

static GROUP: DeclaredOption = field(
    "schedule.group",
    Kind::Text("a message group id"),
    "Their group. Required for a FIFO queue.",
);

static TIMEOUT: DeclaredOption = field("schedule.timeout", days(30), "The longest time for one attempt.");

pub(crate) static BACKOFF: DeclaredOption = field(
    "schedule.backoff",
    Kind::Text("a table with first_seconds, factor, max_seconds or jitter"),
    "The waits between attempts.",
);

static EXPIRES: DeclaredOption = field(
    "schedule.expires",
    days(400),
    "The time after its tick at which a job is discarded instead of attempted; never unless set.",
);

static UNIQUE_KEY: DeclaredOption = field(
    "schedule.unique_key",
    Kind::Text("1 to 256 bytes"),
    "While another job of the queue holds this key, ticks are skipped.",
);

static UNIQUE_UNTIL: DeclaredOption = field(
    "schedule.unique_until",
    Kind::Text("ended, started or failed"),
    "When a job frees its unique key: at its end or its quarantine (`failed`, the default), at its first delivery (`started`), or only at its end (`ended`).",
);

pub(crate) static METADATA: DeclaredOption = field(
    "schedule.metadata",
    Kind::Text("a table of up to 7 strings"),
    "Texts for the handler.",
);

/// All fields. The first three identify the schedule, and the rest form its definition.
pub(crate) static FIELDS: [&DeclaredOption; 21] = [
    &NAME,
    &QUEUE,
    &ACCOUNT,
    &CRON,
    &EVERY,
    &TIMEZONE,
    &MISSED,
    &OVERLAP,
    &PAUSED,
    &KIND,
    &PAYLOAD,
    &BODY,
    &PAYLOAD_VERSION,
    &MAX_ATTEMPTS,
    &GROUP,
    &TIMEOUT,
    &BACKOFF,
    &EXPIRES,
    &UNIQUE_KEY,
    &UNIQUE_UNTIL,
    &METADATA,
];

/// Returns whether a field's value is stored as JSON.
pub(crate) fn is_json(field: &DeclaredOption) -> bool {
    [&PAYLOAD, &BACKOFF, &METADATA].contains(&field)
}
