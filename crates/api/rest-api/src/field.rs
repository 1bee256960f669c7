//! Rules for the fields of the job calls, and the error messages for invalid values.

use api_core::ApiError;
pub(crate) use job_core::options::Field;
use job_core::options::{BACKOFF_MEMBERS, OPTIONS, WAIT_RULE};

macro_rules! fields {
    ($($constant:ident: $name:literal, $rule:expr, $example:literal;)+) => {
        $(pub(crate) const $constant: Field = Field { name: $name, rule: $rule, example: $example };)+
        static FIELDS: &[Field] = &[$($constant),+];
    };
}

// The options of a job are in `job_core::options`.
fields! {
    RETRY_AFTER: "retry_after_seconds", WAIT_RULE, "60";
    SNOOZE: "seconds", WAIT_RULE, "60";
    QUEUES: "queues", "a list of 1 to 16 different queue names", "[\"urgent\", \"bulk\"]";
    CONCURRENCY: "concurrency", "from 1 to 1000000", "10";
    CONCURRENCY_PER_GROUP: "concurrency_per_group", "from 1 to 1000000", "1";
    RATE_JOBS: "rate.jobs", "from 1 to 1000000", "300";
    RATE_SECONDS: "rate.per_seconds", "whole seconds from 1 to 86400 (a day)", "60";
    GROUP_RATE_JOBS: "rate_per_group.jobs", "from 1 to 1000000", "5";
    GROUP_RATE_SECONDS: "rate_per_group.per_seconds", "whole seconds from 1 to 86400 (a day)", "2";
    QUARANTINE_SECONDS: "quarantine_seconds", "whole seconds from 1 to 34560000 (400 days)", "604800";
    EVERY: "every_seconds", "whole seconds from 1 to 34560000 (400 days)", "300";
    TIMEZONE: "timezone", "the IANA name of a time zone", "\"Europe/Berlin\"";
    CHECKPOINT: "checkpoint", "a text of up to 1024 bytes", "\"row 500\"";
    PROGRESS: "progress", "an object with whole numbers done and total, and a text of up to 256 bytes",
        "{\"done\": 3, \"total\": 10, \"text\": \"pages\"}";
}

/// Returns the known field at this dotted path, or else the known field that encloses the path.
pub(crate) fn field_at(path: &str) -> Option<Field> {
    let holds = |field: &&Field| {
        let rest = path.strip_prefix(field.name);
        rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
    };

    let options = OPTIONS.iter().map(|option| &option.field);
    BACKOFF_MEMBERS
        .iter()
        .chain(options)
        .chain(FIELDS)
        .find(holds)
        .copied()
}

/// Returns the error for an invalid field value. `example` must be JSON.
pub(crate) fn bad_field(name: &str, rule: &str, example: &str) -> ApiError {
    let key = name.rsplit('.').next().unwrap_or(name);
    ApiError::InvalidParameterValue(format!("{name} must be {rule}. Example: \"{key}\": {example}"))
}

#[cfg(test)]
mod tests {
    use job_core::limits;
    use job_core::options::{BACKOFF, DELAY, MAX_ATTEMPTS, METADATA, TIMEOUT, UNIQUE_KEY};

    use super::*;
    use crate::call::read;
    use rest_model::submission::Submission;

    #[test]
    fn the_rules_name_the_limits_in_force() {
        for (field, limit) in [
            (MAX_ATTEMPTS, limits::MAX_ATTEMPTS.end().to_string()),
            (DELAY, limits::DELAY_SECONDS_MAX.to_string()),
            (EVERY, limits::EVERY_SECONDS.end().to_string()),
            (TIMEOUT, limits::TIMEOUT_SECONDS.end().to_string()),
            (UNIQUE_KEY, limits::UNIQUE_KEY_BYTES_MAX.to_string()),
            (BACKOFF_MEMBERS[1], limits::BACKOFF_FACTOR_MAX.to_string()),
            (BACKOFF_MEMBERS[2], limits::WAIT_SECONDS_MAX.to_string()),
            (RETRY_AFTER, limits::WAIT_SECONDS_MAX.to_string()),
            (QUEUES, limits::CLAIM_QUEUES_MAX.to_string()),
            (CONCURRENCY, limits::LIMITED_JOBS.end().to_string()),
            (CONCURRENCY_PER_GROUP, limits::LIMITED_JOBS.end().to_string()),
            (RATE_JOBS, limits::LIMITED_JOBS.end().to_string()),
            (RATE_SECONDS, limits::RATE_SECONDS.end().to_string()),
            (GROUP_RATE_JOBS, limits::LIMITED_JOBS.end().to_string()),
            (GROUP_RATE_SECONDS, limits::RATE_SECONDS.end().to_string()),
            (QUARANTINE_SECONDS, limits::LIFETIME_SECONDS.end().to_string()),
            (
                job_core::options::EXPIRES,
                limits::LIFETIME_SECONDS.end().to_string(),
            ),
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
                Some(BACKOFF_MEMBERS[1]),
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
