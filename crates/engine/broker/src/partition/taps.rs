//! Taps: observers of the messages that are published to a topic, as this node applies them. A tap consumes no messages
//! and never blocks a publish.

use std::collections::{HashMap, VecDeque};
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use tokio::sync::Notify;
use types::{TenantId, TopicKey};

/// Maximum number of bytes buffered for one tap. Beyond this, the oldest messages are skipped.
const TAP_BYTES: usize = 1 << 20;
/// Divisor of the server's in-flight memory budget. The quotient is the number of bytes that one account's taps may
/// buffer together.
const ACCOUNT_PARTS: u64 = 4;
/// Bytes charged for each buffered message, in addition to its content.
const MESSAGE_BYTES: usize = 64;

/// An event that a tap yields.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TapEvent {
    /// A published message's encoded content, decrypted.
    Message(Arc<[u8]>),
    /// The number of messages that were skipped because the reader was too slow.
    Gap(u64),
}

/// One observer of a topic. Dropping the tap closes it.
#[derive(Debug, Default)]
pub struct Tap {
    waiting: Mutex<TapBuffer>,
    filled: Notify,
}

#[derive(Debug, Default)]
struct TapBuffer {
    messages: VecDeque<Arc<[u8]>>,
    bytes: usize,
    skipped: u64,
}

impl TapBuffer {
    fn pop(&mut self) -> Option<Arc<[u8]>> {
        self.messages
            .pop_front()
            .inspect(|content| self.bytes -= content.len() + MESSAGE_BYTES)
    }

    fn skip_down_to(&mut self, bytes_max: usize) {
        while self.bytes > bytes_max {
            self.pop();
            self.skipped += 1;
        }
    }
}

impl Tap {
    /// Waits for the next event. No event is lost if the future is dropped.
    pub async fn next(&self) -> TapEvent {
        loop {
            match self.try_next() {
                Some(next) => return next,
                None => self.filled.notified().await,
            }
        }
    }

    /// Returns the next event without waiting.
    pub fn try_next(&self) -> Option<TapEvent> {
        let mut waiting = self.waiting.lock();
        match std::mem::take(&mut waiting.skipped) {
            0 => waiting.pop().map(TapEvent::Message),
            skipped => Some(TapEvent::Gap(skipped)),
        }
    }

    fn push(&self, content: &Arc<[u8]>, bytes_max: usize) {
        let mut waiting = self.waiting.lock();
        waiting.bytes += content.len() + MESSAGE_BYTES;
        waiting.messages.push_back(content.clone());
        waiting.skip_down_to(bytes_max);
        self.filled.notify_one();
    }
}

type ByTopic = HashMap<TopicKey, Vec<Weak<Tap>>>;

/// The taps of a node.
#[derive(Debug)]
pub(crate) struct Taps {
    by_topic: Mutex<ByTopic>,
    account_bytes_max: u64,
}

impl Taps {
    pub(crate) fn new(bytes_in_flight_max: u64) -> Self {
        Self {
            by_topic: Mutex::default(),
            account_bytes_max: bytes_in_flight_max / ACCOUNT_PARTS,
        }
    }

    pub(crate) fn open(&self, key: TopicKey) -> Arc<Tap> {
        let mut by_topic = self.by_topic.lock();
        by_topic.retain(|_, taps| {
            taps.retain(|tap| tap.strong_count() > 0);
            !taps.is_empty()
        });

        let tap = Arc::default();
        let tenant = key.tenant;
        by_topic.entry(key).or_default().push(Arc::downgrade(&tap));

        let bytes_max = self.tap_bytes_max(&by_topic, tenant);
        for other in topics_of(&by_topic, tenant).flatten().filter_map(Weak::upgrade) {
            other.waiting.lock().skip_down_to(bytes_max);
        }
        tap
    }

    pub(crate) fn is_watched(&self, key: &TopicKey) -> bool {
        let by_topic = self.by_topic.lock();
        by_topic
            .get(key)
            .is_some_and(|taps| taps.iter().any(|tap| tap.strong_count() > 0))
    }

    pub(crate) fn push(&self, key: &TopicKey, content: &Arc<[u8]>) {
        let by_topic = self.by_topic.lock();
        let Some(taps) = by_topic.get(key) else { return };
        let bytes_max = self.tap_bytes_max(&by_topic, key.tenant);
        for tap in taps.iter().filter_map(Weak::upgrade) {
            tap.push(content, bytes_max);
        }
    }

    /// Returns the buffer limit for each of an account's taps. The account's budget is divided by the number of watched
    /// topics and not by the number of taps, because the taps of one topic share their messages.
    fn tap_bytes_max(&self, by_topic: &ByTopic, tenant: TenantId) -> usize {
        let is_open = |tap: &Weak<Tap>| tap.strong_count() > 0;
        let topics = topics_of(by_topic, tenant).filter(|taps| taps.iter().any(is_open));
        (self.account_bytes_max / topics.count().max(1) as u64).min(TAP_BYTES as u64) as usize
    }
}

fn topics_of(by_topic: &ByTopic, tenant: TenantId) -> impl Iterator<Item = &Vec<Weak<Tap>>> {
    let own = by_topic.iter().filter(move |(key, _)| key.tenant == tenant);
    own.map(|(_, taps)| taps)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(tenant: &str) -> TopicKey {
        TopicKey {
            tenant: tenant.parse().unwrap(),
            name: "t".parse().unwrap(),
        }
    }

    #[test]
    fn a_slow_reader_gets_the_newest_messages_and_a_notice_of_the_missed_ones() {
        let taps = Taps::new(u64::MAX);
        let key = key("000000000001");
        let tap = taps.open(key.clone());
        let content = |number| Arc::from(vec![number; TAP_BYTES / 3]);
        (0..5).for_each(|number| taps.push(&key, &content(number)));
        let expected = [
            TapEvent::Gap(3),
            TapEvent::Message(content(3)),
            TapEvent::Message(content(4)),
        ];
        assert!(std::iter::from_fn(|| tap.try_next()).eq(expected));
    }

    #[test]
    fn the_topics_of_an_account_divide_its_bytes() {
        let taps = Taps::new(ACCOUNT_PARTS * TAP_BYTES as u64);
        let content = Arc::from(vec![0; TAP_BYTES / 8 - MESSAGE_BYTES]);
        let fill = |tenant, name: &str| {
            let key = TopicKey {
                name: name.parse().unwrap(),
                ..key(tenant)
            };
            let tap = taps.open(key.clone());
            (0..10).for_each(|_| taps.push(&key, &content));
            tap
        };
        let waiting = |tap: Arc<Tap>| tap.waiting.lock().messages.len();
        let other = fill("000000000002", "a");
        let own = ["a", "b", "c", "d"].map(|name| fill("000000000001", name));
        assert_eq!((own.map(waiting), waiting(other)), ([2; 4], 8));
    }
}
