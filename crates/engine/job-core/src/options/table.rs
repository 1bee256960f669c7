//! The table of job options: each option's name, rule and example, and its location in an outbox row.

use super::InvalidOption;

/// A request field, with the text for the error that rejects an invalid value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Field {
    /// The field's path in the request body.
    pub name: &'static str,
    /// The rule, as a phrase that completes "NAME must be".
    pub rule: &'static str,
    /// A valid value, as JSON.
    pub example: &'static str,
}

impl Field {
    /// Returns the error for a value that breaks the rule.
    pub fn refusal(self) -> InvalidOption {
        InvalidOption::from_rule(self.name, self.rule, self.example)
    }

    /// Returns the field's error unless `is_valid` is true.
    pub fn require(self, is_valid: bool) -> Result<(), InvalidOption> {
        if is_valid { Ok(()) } else { Err(self.refusal()) }
    }
}

/// The location of an option in an outbox row.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum InOutbox {
    /// The option has a column of its own. A delay is stored as `run_at`.
    Column,
    /// In the JSON of the column `options`.
    Options,
}

/// An option of a submission.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct JobOption {
    /// The option's name and rule.
    pub field: Field,
    /// The location of the option in an outbox row.
    pub in_outbox: InOutbox,
}

macro_rules! options {
    ($($constant:ident: $name:literal, $in_outbox:ident, $rule:literal, $example:literal;)+) => {
        $(
            #[doc = concat!("The option `", $name, "`.")]
            pub const $constant: Field = Field { name: $name, rule: $rule, example: $example };
        )+
        /// All options of a submission, beside its id, kind and payload.
        pub static OPTIONS: &[JobOption] = &[
            $(JobOption { field: $constant, in_outbox: InOutbox::$in_outbox }),+
        ];
    };
}

options! {
    // Columns: name, location in an outbox row, rule, example.
    PAYLOAD_VERSION: "payload_version", Column, "a whole number from 0 to 4294967295", "2";
    MAX_ATTEMPTS: "max_attempts", Options, "from 1 to 1000", "10";
    RUN_AT: "run_at", Column, "a time in RFC 3339, at most 400 days ahead", "\"2030-01-31T09:00:00Z\"";
    DELAY: "delay_seconds", Column, "whole seconds from 0 to 34560000 (400 days)", "3600";
    TIMEOUT: "timeout_seconds", Options, "whole seconds from 1 to 2592000 (30 days)", "300";
    BACKOFF: "backoff", Options, "an object with first_seconds, factor, max_seconds or jitter", "{\"first_seconds\": 10}";
    UNIQUE_KEY: "unique_key", Options, "a text of 1 to 256 bytes", "\"report-42\"";
    UNIQUE_UNTIL: "unique_until", Options, "ended, or with a unique_key also started or failed", "\"started\"";
    REPLACE: "replace", Options, "false, or with a unique_key and the unique_until started also true", "true";
    EXPIRES: "expires_seconds", Options, "whole seconds from 1 to 34560000 (400 days)", "600";
    METADATA: "metadata", Options, "an object of up to 7 texts that are not empty", "{\"request_id\": \"r-1\"}";
    GROUP: "group", Options, "1 to 128 ASCII letters, digits and punctuation marks", "\"customer-7\"";
}

/// The rule for any delay that a backoff, a failure or a snooze requests.
pub const WAIT_RULE: &str = "whole seconds from 0 to 604800 (7 days)";

/// The members of [`BACKOFF`]: the first wait, the factor, the longest wait and the jitter.
pub static BACKOFF_MEMBERS: [Field; 4] = [
    member("backoff.first_seconds", WAIT_RULE, "5"),
    member("backoff.factor", "a number from 1 to 100", "1.5"),
    member(
        "backoff.max_seconds",
        "whole seconds from first_seconds to 604800 (7 days)",
        "900",
    ),
    member("backoff.jitter", "a number from 0 to 1", "0.5"),
];

const fn member(name: &'static str, rule: &'static str, example: &'static str) -> Field {
    Field { name, rule, example }
}
