//! The rate windows and holds of a queue's groups. `rules/jobs/throttles.rs` enforces them.
//!
//! They are kept by the group's name, because they outlast the group's messages. The empty name stands for the messages
//! without a group.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Deserializer, Serialize, Serializer};
use types::Timestamp;
use xxhash_rust::xxh3::xxh3_64;

use crate::queues::rate_window::{Rate, RateWindow};

/// Bytes charged for a throttle and its timer, in addition to its name and its window.
const THROTTLE_BYTES: usize = 256;
/// Time that is added to the window of a group. Jobs reach a provider some milliseconds after their delivery, and not
/// evenly, so without a margin the provider sees more calls in its window than the rate allows.
const MARGIN_MILLIS: u64 = 50;
/// Interval at which idle throttles are removed, so that one tick removes many.
const REMOVAL_MILLIS: u64 = 10_000;

/// The recent deliveries and the hold of one group.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Throttle {
    pub(crate) window: RateWindow<MARGIN_MILLIS>,
    /// The end of the latest hold that a worker has requested.
    pub(crate) held_until: Timestamp,
    /// Whether no message of the group may start. Only the timer ends a block, so that the order of service does not
    /// depend on the clock.
    pub(crate) is_blocked: bool,
    /// The end of the block, or else the time at which the window is empty.
    pub(crate) timer: Timestamp,
}

impl Throttle {
    /// Updates the block and the timer for the time `now`. Returns `None` if nothing is left to remember.
    pub(crate) fn settled(self, rate: Option<Rate>, now: Timestamp) -> Option<Self> {
        let window = rate.map(|_| self.window).unwrap_or_default();
        let held = Some(self.held_until).filter(|until| *until > now);
        let blocked_until = held.max(rate.and_then(|rate| window.next_allowed_at(rate, now)));

        let removal = || {
            let empty_at = window.empty_at(rate?).filter(|at| *at > now)?;
            Some(Timestamp::from_millis(
                empty_at.as_millis().next_multiple_of(REMOVAL_MILLIS),
            ))
        };
        Some(Self {
            timer: blocked_until.or_else(removal)?,
            is_blocked: blocked_until.is_some(),
            held_until: held.unwrap_or_default(),
            window,
        })
    }

    fn bytes(&self, name: &str) -> u64 {
        (THROTTLE_BYTES + name.len() + 2 * size_of::<(Timestamp, u32)>() * self.window.len()) as u64
    }
}

type Shard = BTreeMap<Arc<str>, Throttle>;

/// The throttles of a queue, by the name of the group. A clone shares its shards, so that a write after a snapshot copies
/// only a small part.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Throttles {
    shards: BTreeMap<u8, Arc<Shard>>,
    blocked: usize,
    bytes: u64,
}

impl Throttles {
    pub(crate) fn is_empty(&self) -> bool {
        self.shards.is_empty()
    }

    /// Returns whether any group is blocked.
    pub(crate) const fn has_blocks(&self) -> bool {
        self.blocked > 0
    }

    /// Returns the bytes that are charged to the account.
    pub(crate) const fn bytes(&self) -> u64 {
        self.bytes
    }

    pub(crate) fn get(&self, name: &str) -> Option<&Throttle> {
        self.shards.get(&shard_of(name))?.get(name)
    }

    pub(crate) fn is_blocked(&self, name: &str) -> bool {
        self.has_blocks() && self.get(name).is_some_and(|throttle| throttle.is_blocked)
    }

    /// Adds the throttle of a group that has none.
    pub(crate) fn insert(&mut self, name: Arc<str>, throttle: Throttle) {
        self.blocked += usize::from(throttle.is_blocked);
        self.bytes += throttle.bytes(&name);
        Arc::make_mut(self.shards.entry(shard_of(&name)).or_default()).insert(name, throttle);
    }

    pub(crate) fn remove(&mut self, name: &str) -> Option<Throttle> {
        let number = shard_of(name);
        let shard = self.shards.get_mut(&number)?;
        let throttle = Arc::make_mut(shard).remove(name)?;
        if shard.is_empty() {
            self.shards.remove(&number);
        }

        self.blocked -= usize::from(throttle.is_blocked);
        self.bytes -= throttle.bytes(name);
        Some(throttle)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&Arc<str>, &Throttle)> {
        self.shards.values().flat_map(|shard| shard.iter())
    }

    /// Converts the times to another partition's state clock.
    pub(crate) fn shift(&mut self, shift: impl Fn(Timestamp) -> Timestamp) {
        for throttle in self
            .shards
            .values_mut()
            .flat_map(|shard| Arc::make_mut(shard).values_mut())
        {
            throttle.window.shift(&shift);
            throttle.timer = shift(throttle.timer);
            if throttle.held_until != Timestamp::ZERO {
                throttle.held_until = shift(throttle.held_until);
            }
        }
    }
}

fn shard_of(name: &str) -> u8 {
    xxh3_64(name.as_bytes()).to_le_bytes()[0]
}

impl Serialize for Throttles {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let listed: Vec<_> = self.iter().map(|(name, throttle)| (&**name, throttle)).collect();
        listed.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Throttles {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let mut throttles = Self::default();
        for (name, throttle) in BTreeMap::<Box<str>, Throttle>::deserialize(deserializer)? {
            throttles.insert(name.into(), throttle);
        }
        Ok(throttles)
    }
}
