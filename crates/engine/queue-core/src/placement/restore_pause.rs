//! The marks by which a pause of a restore differs from a pause of an operator.
//!
//! A mark is an internal tag of a queue. So a state of any feature level can hold marks, and they move with the account.

use job_core::Word;

use crate::queues::tags::{INTERNAL_PREFIX, Tags};

/// The part of a mark's key that follows [`INTERNAL_PREFIX`]. A schedule's mark continues with a colon and the name.
const KEY: &str = "paused-by-restore";

/// A part of a queue that a restore has paused.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RestorePause {
    /// The deliveries from a webhook's queue.
    Webhook,
    /// The schedule with this name.
    Schedule(Word),
}

impl RestorePause {
    /// Returns the key and the value of the tag that marks the pause.
    pub fn tag(&self) -> (Box<str>, Box<str>) {
        (self.key(), Box::default())
    }

    /// Returns the key of the tag that marks the pause.
    pub fn key(&self) -> Box<str> {
        match self {
            Self::Webhook => format!("{INTERNAL_PREFIX}{KEY}").into(),
            Self::Schedule(name) => format!("{INTERNAL_PREFIX}{KEY}:{name}").into(),
        }
    }

    /// Returns the pauses that `tags` mark.
    pub(crate) fn all_in(tags: &Tags) -> impl Iterator<Item = Self> {
        tags.iter().filter_map(|(key, _)| Self::from_key(key))
    }

    pub(crate) fn is_in(&self, tags: &Tags) -> bool {
        let wanted = self.key();
        tags.iter().any(|(key, _)| *key == *wanted)
    }

    fn from_key(key: &str) -> Option<Self> {
        match key.strip_prefix(INTERNAL_PREFIX)?.strip_prefix(KEY)? {
            "" => Some(Self::Webhook),
            rest => rest.strip_prefix(':')?.parse().ok().map(Self::Schedule),
        }
    }
}
