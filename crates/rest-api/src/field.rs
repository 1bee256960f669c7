//! What the fields of the calls about jobs can hold, in the words with which a bad value is refused.

use api_core::ApiError;

/// A field with its rule. Its name is its path in the body.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Field {
    name: &'static str,
    rule: &'static str,
    example: &'static str,
}

macro_rules! fields {
    ($($constant:ident: $name:literal, $rule:expr, $example:literal;)+) => {
        $(pub(crate) const $constant: Field = Field { name: $name, rule: $rule, example: $example };)+
        static FIELDS: &[Field] = &[$($constant),+];
    };
}

const WAIT: &str = "whole seconds from 0 to 604800 (7 days)";

fields! {
    MAX_ATTEMPTS: "max_attempts", "from 1 to 1000", "10";
    RUN_AT: "run_at", "a time in RFC 3339, at most 400 days ahead", "\"2030-01-31T09:00:00Z\"";
    DELAY: "delay_seconds", "whole seconds from 0 to 34560000 (400 days)", "3600";
    TIMEOUT: "timeout_seconds", "whole seconds from 1 to 2592000 (30 days)", "300";
    UNIQUE_KEY: "unique_key", "a text of 1 to 256 bytes", "\"report-42\"";
    UNIQUE_UNTIL: "unique_until", "ended, or with a unique_key also started or failed", "\"started\"";
    METADATA: "metadata", "an object of up to 7 texts that are not empty", "{\"request_id\": \"r-1\"}";
    BACKOFF_FIRST: "backoff.first_seconds", WAIT, "5";
    BACKOFF_FACTOR: "backoff.factor", "a number from 1 to 100", "1.5";
    BACKOFF_MAX: "backoff.max_seconds", "whole seconds from first_seconds to 604800 (7 days)", "900";
    BACKOFF_JITTER: "backoff.jitter", "a number from 0 to 1", "0.5";
    BACKOFF: "backoff", "an object with first_seconds, factor, max_seconds or jitter", "{\"first_seconds\": 10}";
    RETRY_AFTER: "retry_after_seconds", WAIT, "60";
    SNOOZE: "seconds", WAIT, "60";
    QUEUES: "queues", "a list of 1 to 16 different queue names", "[\"urgent\", \"bulk\"]";
    CONCURRENCY: "concurrency", "from 1 to 1000000", "10";
    CONCURRENCY_PER_GROUP: "concurrency_per_group", "from 1 to 1000000", "1";
    RATE_JOBS: "rate.jobs", "from 1 to 1000000", "300";
    RATE_SECONDS: "rate.per_seconds", "whole seconds from 1 to 86400 (a day)", "60";
    EVERY: "every_seconds", "whole seconds from 1 to 34560000 (400 days)", "300";
    TIMEZONE: "timezone", "the IANA name of a time zone", "\"Europe/Berlin\"";
    CHECKPOINT: "checkpoint", "a text of up to 1024 bytes", "\"row 500\"";
    PROGRESS: "progress", "an object with whole numbers done and total, and a text of up to 256 bytes",
        "{\"done\": 3, \"total\": 10, \"text\": \"pages\"}";
}

impl Field {
    /// Returns the field that has this path, or else the one that holds it.
    pub(crate) fn at(path: &str) -> Option<Self> {
        let holds = |field: &&Self| {
            let rest = path.strip_prefix(field.name);
            rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
        };
        FIELDS.iter().find(holds).copied()
    }

    /// Refuses a value that breaks the rule.
    pub(crate) fn require(self, is_valid: bool) -> Result<(), ApiError> {
        if is_valid { Ok(()) } else { Err(self.refusal()) }
    }

    pub(crate) fn refusal(self) -> ApiError {
        bad_field(self.name, self.rule, self.example)
    }
}

/// Returns the error for a value that a field cannot have. The example is JSON.
pub(crate) fn bad_field(name: &str, rule: &str, example: &str) -> ApiError {
    let key = name.rsplit('.').next().unwrap_or(name);
    ApiError::InvalidParameterValue(format!("{name} must be {rule}. Example: \"{key}\": {example}"))
}

/// Returns the path of the field, such as `backoff.factor`, whose value a JSON text has reached at its end.
pub(crate) fn last_path(json: &[u8]) -> String {
    // Deeper fields belong to a payload.
    let mut keys: [&[u8]; 3] = Default::default();
    let (mut depth, mut text, mut at) = (0_usize, 0..0, 0);
    while let Some(byte) = json.get(at) {
        at += 1;
        match byte {
            b'"' => {
                text.start = at;
                while json.get(at).is_some_and(|byte| *byte != b'"') {
                    at += if json[at] == b'\\' { 2 } else { 1 };
                }
                text.end = at.min(json.len());
                at += 1;
            }
            b':' if (1..=keys.len()).contains(&depth) => {
                keys[depth - 1..].fill(&[]);
                keys[depth - 1] = &json[text.clone()];
            }
            b'{' | b'[' => depth += 1,
            b'}' | b']' => depth = depth.saturating_sub(1),
            _ => {}
        }
    }
    let keys = Vec::from_iter(keys.into_iter().filter(|key| !key.is_empty()));
    String::from_utf8_lossy(&keys.join(&b'.')).into_owned()
}

#[cfg(test)]
mod tests {
    use job_core::limits;

    use super::*;
    use crate::call::read;
    use crate::calls::submit_job::Submission;

    #[test]
    fn the_rules_name_the_limits_in_force() {
        for (field, limit) in [
            (MAX_ATTEMPTS, limits::MAX_ATTEMPTS.end().to_string()),
            (DELAY, limits::DELAY_SECONDS_MAX.to_string()),
            (EVERY, limits::EVERY_SECONDS.end().to_string()),
            (TIMEOUT, limits::TIMEOUT_SECONDS.end().to_string()),
            (UNIQUE_KEY, limits::UNIQUE_KEY_BYTES_MAX.to_string()),
            (BACKOFF_FACTOR, limits::BACKOFF_FACTOR_MAX.to_string()),
            (BACKOFF_MAX, limits::WAIT_SECONDS_MAX.to_string()),
            (RETRY_AFTER, limits::WAIT_SECONDS_MAX.to_string()),
            (QUEUES, limits::CLAIM_QUEUES_MAX.to_string()),
            (CONCURRENCY, limits::LIMITED_JOBS.end().to_string()),
            (CONCURRENCY_PER_GROUP, limits::LIMITED_JOBS.end().to_string()),
            (RATE_JOBS, limits::LIMITED_JOBS.end().to_string()),
            (RATE_SECONDS, limits::RATE_SECONDS.end().to_string()),
            (PROGRESS, limits::PROGRESS_TEXT_BYTES_MAX.to_string()),
        ] {
            assert!(field.rule.split(' ').any(|word| word == limit), "{field:?}");
        }
    }

    #[test]
    fn a_value_of_the_wrong_type_is_refused_with_its_field_and_rule() {
        for (body, path, rule) in [
            (
                r#"{"timeout_seconds":-1,"kind":"a"}"#,
                "timeout_seconds",
                Some(TIMEOUT),
            ),
            (
                "{\n \"kind\": \"a\",\n \"timeout_seconds\": 1.5\n}",
                "timeout_seconds",
                Some(TIMEOUT),
            ),
            (
                r#"{"payload":{"a":{"b":"\":{"}},"unique_key":{"c":1}}"#,
                "unique_key",
                Some(UNIQUE_KEY),
            ),
            (
                r#"{"backoff":{"jitter":0,"factor":"2"}}"#,
                "backoff.factor",
                Some(BACKOFF_FACTOR),
            ),
            (r#"{"backoff":5}"#, "backoff", Some(BACKOFF)),
            (r#"{"metadata":{"user":7}}"#, "metadata.user", Some(METADATA)),
            (r#"{"backoff":{"jitter":0},"kind":[]}"#, "kind", None),
        ] {
            let text = read::<Submission<'_>>(body.as_bytes()).err().unwrap().to_string();
            assert!(
                text.starts_with(&format!("The body is not valid: {path}: ")),
                "{text}"
            );
            let rule = rule.map_or(".".to_owned(), |field| field.refusal().to_string());
            assert!(text.ends_with(&rule), "{text}");
        }
    }
}
