//! Queue names, and the pair of tenant and name under which a queue is found.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Deserializer, Serialize, de};

use crate::{ParseError, TenantId, limits};

/// A valid SQS queue name: 1 to 80 letters, digits, hyphens or underscores. The name of a FIFO queue ends in `.fifo`.
#[derive(Clone, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize)]
#[serde(into = "String")]
pub struct QueueName(Box<str>);

impl QueueName {
    /// The suffix that every FIFO queue has and no standard queue may have.
    pub const FIFO_SUFFIX: &'static str = ".fifo";
    /// The name of an account's queue of dropped messages. It does not parse, so no client can address that queue.
    pub const DROPPED: &'static str = "holdfast.dropped";

    /// Returns the name [`Self::DROPPED`].
    pub fn dropped() -> Self {
        Self(Self::DROPPED.into())
    }

    /// Returns whether this is the name [`Self::DROPPED`].
    pub fn is_dropped(&self) -> bool {
        *self.0 == *Self::DROPPED
    }

    /// Returns the name as text.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns whether this is the name of a FIFO queue.
    pub fn is_fifo(&self) -> bool {
        self.0.ends_with(Self::FIFO_SUFFIX)
    }
}

impl FromStr for QueueName {
    type Err = ParseError;

    fn from_str(text: &str) -> Result<Self, ParseError> {
        if is_name(text, limits::QUEUE_NAME_BYTES_MAX) {
            Ok(Self(text.into()))
        } else {
            Err(ParseError::new("queue name", text))
        }
    }
}

/// Returns whether text is a valid queue or topic name.
pub(crate) fn is_name(text: &str, bytes_max: usize) -> bool {
    let stem = text.strip_suffix(QueueName::FIFO_SUFFIX).unwrap_or(text);
    let is_word = |b: u8| b.is_ascii_alphanumeric() || b == b'-' || b == b'_';
    !stem.is_empty() && text.len() <= bytes_max && stem.bytes().all(is_word)
}

impl TryFrom<String> for QueueName {
    type Error = ParseError;

    fn try_from(text: String) -> Result<Self, ParseError> {
        text.parse()
    }
}

impl<'de> Deserialize<'de> for QueueName {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        // Users write only text formats, and the binary format holds what a server has stored or forwarded.
        let is_from_server = !deserializer.is_human_readable();
        match String::deserialize(deserializer)? {
            text if is_from_server && text == Self::DROPPED => Ok(Self::dropped()),
            text => text.parse().map_err(de::Error::custom),
        }
    }
}

impl From<QueueName> for String {
    fn from(name: QueueName) -> Self {
        name.0.into()
    }
}

impl fmt::Display for QueueName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl fmt::Debug for QueueName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// The key of a queue: its tenant and its name. No function takes a queue name without its tenant.
#[derive(Clone, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
pub struct QueueKey {
    /// The owner of the queue.
    pub tenant: TenantId,
    /// The queue's name within the tenant.
    pub name: QueueName,
}

impl fmt::Display for QueueKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.tenant, self.name)
    }
}

impl fmt::Debug for QueueKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_follow_the_rules_of_sqs() {
        let longest = "a".repeat(80);
        let too_long = "a".repeat(81);
        let longest_fifo = format!("{}.fifo", "a".repeat(75));
        let too_long_fifo = format!("{}.fifo", "a".repeat(76));
        for (text, valid, fifo) in [
            ("q", true, false),
            ("My-Queue_1", true, false),
            ("q.fifo", true, true),
            (longest.as_str(), true, false),
            (longest_fifo.as_str(), true, true),
            (too_long.as_str(), false, false),
            (too_long_fifo.as_str(), false, false),
            (".fifo", false, false),
            ("", false, false),
            ("a.b", false, false),
            (QueueName::DROPPED, false, false),
            ("a/b", false, false),
            ("ä", false, false),
            ("a.fifo.fifo", false, false),
        ] {
            let parsed = text.parse::<QueueName>();
            assert_eq!(parsed.is_ok(), valid, "{text:?}");
            if let Ok(name) = parsed {
                assert_eq!((name.as_str(), name.is_fifo()), (text, fifo));
            }
        }
    }
}
