//! Taps: readers that watch what is published to a topic as this node applies it. They take nothing, and hold up nobody.

use std::collections::{HashMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use tokio::sync::Notify;
use types::TopicKey;

use crate::share::{self, Shortage};

/// Most taps of a node. No account gets more than it leaves free.
const TAPS_MAX: u64 = 256;
/// What may wait for one reader. Beyond it the oldest messages are skipped.
const TAP_BYTES: usize = 1 << 20;
/// What a waiting message counts as besides its content.
const MESSAGE_BYTES: usize = 64;

/// What a reader gets next.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Tapped {
    /// A message in its stored form.
    Message(Arc<[u8]>),
    /// It was too slow for so many messages.
    Gap(u64),
}

/// One reader. It ends when it is dropped.
#[derive(Debug, Default)]
pub struct Tap {
    waiting: Mutex<Waiting>,
    filled: Notify,
}

#[derive(Debug, Default)]
struct Waiting {
    messages: VecDeque<Arc<[u8]>>,
    bytes: usize,
    skipped: u64,
}

impl Waiting {
    fn pop(&mut self) -> Option<Arc<[u8]>> {
        self.messages
            .pop_front()
            .inspect(|content| self.bytes -= content.len() + MESSAGE_BYTES)
    }
}

impl Tap {
    /// Waits for what comes next. Nothing is lost if the future is dropped.
    pub async fn next(&self) -> Tapped {
        loop {
            match self.try_next() {
                Some(next) => return next,
                None => self.filled.notified().await,
            }
        }
    }

    /// Returns what comes next, if it is here.
    pub fn try_next(&self) -> Option<Tapped> {
        let mut waiting = lock(&self.waiting);
        match std::mem::take(&mut waiting.skipped) {
            0 => waiting.pop().map(Tapped::Message),
            skipped => Some(Tapped::Gap(skipped)),
        }
    }

    fn push(&self, content: &Arc<[u8]>) {
        let mut waiting = lock(&self.waiting);
        waiting.bytes += content.len() + MESSAGE_BYTES;
        waiting.messages.push_back(content.clone());
        while waiting.bytes > TAP_BYTES {
            waiting.pop();
            waiting.skipped += 1;
        }
        self.filled.notify_one();
    }
}

/// The taps by topic.
#[derive(Debug, Default)]
pub(crate) struct Taps(Mutex<HashMap<TopicKey, Vec<Weak<Tap>>>>);

impl Taps {
    pub(crate) fn open(&self, key: TopicKey, own_max: Option<u32>) -> Result<Arc<Tap>, Shortage> {
        let (mut by_topic, mut all, mut own) = (lock(&self.0), 0, 0);
        by_topic.retain(|other, taps| {
            taps.retain(|tap| tap.strong_count() > 0);
            all += taps.len() as u64;
            own += if other.tenant == key.tenant {
                taps.len() as u64
            } else {
                0
            };
            !taps.is_empty()
        });
        if own_max.is_some_and(|max| own >= max.into()) {
            return Err(Shortage::Own);
        }
        share::check(TAPS_MAX, all, own, 1)?;
        let tap = Arc::default();
        by_topic.entry(key).or_default().push(Arc::downgrade(&tap));
        Ok(tap)
    }

    pub(crate) fn push(&self, key: &TopicKey, content: &Arc<[u8]>) {
        for tap in lock(&self.0)
            .get(key)
            .into_iter()
            .flatten()
            .filter_map(Weak::upgrade)
        {
            tap.push(content);
        }
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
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
    fn a_slow_reader_is_told_what_it_missed_and_gets_the_newest() {
        let (taps, key) = (Taps::default(), key("000000000001"));
        let tap = taps.open(key.clone(), None).unwrap();
        let content = |number| Arc::from(vec![number; TAP_BYTES / 3]);
        (0..5).for_each(|number| taps.push(&key, &content(number)));
        let expected = [
            Tapped::Gap(3),
            Tapped::Message(content(3)),
            Tapped::Message(content(4)),
        ];
        assert!(std::iter::from_fn(|| tap.try_next()).eq(expected));
    }

    #[test]
    fn operators_read_how_many_there_are() {
        let row = format!("| open streams of topics (`/stream`) | {TAPS_MAX} on each node |");
        assert!(include_str!("../../../docs/operations/tenants.md").contains(&row));
    }

    #[test]
    fn an_account_leaves_taps_for_the_others() {
        let taps = Taps::default();
        let mut open = Vec::from_iter(std::iter::from_fn(|| taps.open(key("000000000001"), None).ok()));
        assert_eq!(open.len() as u64, TAPS_MAX / 2);
        assert!(taps.open(key("000000000002"), None).is_ok());
        open.pop();
        assert!(taps.open(key("000000000001"), None).is_ok());
    }

    #[test]
    fn an_account_has_no_more_taps_than_its_limit() {
        let taps = Taps::default();
        let open = |tenant| Vec::from_iter(std::iter::from_fn(|| taps.open(key(tenant), Some(3)).ok()));
        let (first, second) = (open("000000000001"), open("000000000002"));
        assert_eq!((first.len(), second.len()), (3, 3));
    }
}
