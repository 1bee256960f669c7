//! A queue's acceptable wait: the time for which a due message may wait before the wait is reported.
//!
//! The setting is stored as a tag of the queue, so every SQS client can set it, and every copy of a queue has it.

use std::ops::RangeInclusive;

use crate::limits::RETENTION_SECONDS;

/// Key of the tag that holds the acceptable wait, in seconds.
pub const TAG: &str = "holdfast:max-wait-seconds";
/// Allowed acceptable wait, in seconds. Queues are sampled every 10 seconds, so a shorter wait could pass unseen.
pub const SECONDS: RangeInclusive<u32> = 10..=*RETENTION_SECONDS.end();

/// A value of [`TAG`] that is not an allowed number of seconds.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "The tag {tag} must be a whole number of seconds from {least} to {most}, got {value:?}.",
    tag = TAG,
    least = SECONDS.start(),
    most = SECONDS.end()
)]
pub struct InvalidMaxWait {
    value: String,
}

/// Parses a value of [`TAG`].
pub fn parse(value: &str) -> Result<u32, InvalidMaxWait> {
    let seconds = value.parse().ok().filter(|seconds| SECONDS.contains(seconds));
    seconds.ok_or_else(|| InvalidMaxWait {
        value: value.to_owned(),
    })
}

/// Returns the acceptable wait in seconds that a queue's tags state, if any.
pub fn from_tags<'a>(tags: impl IntoIterator<Item = (&'a str, &'a str)>) -> Option<u32> {
    let (_, value) = tags.into_iter().find(|(key, _)| *key == TAG)?;
    parse(value).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_whole_seconds_within_the_range_are_accepted() {
        assert_eq!(parse("10"), Ok(10));
        assert_eq!(parse("1209600"), Ok(1_209_600));
        for value in ["", "9", "1209601", "5m", "30.5", "-60"] {
            assert!(parse(value).is_err(), "{value}");
        }
    }

    #[test]
    fn the_setting_is_found_among_other_tags() {
        assert_eq!(from_tags([("a", "60"), (TAG, "300")]), Some(300));
        assert_eq!(from_tags([("a", "60")]), None);
    }
}
