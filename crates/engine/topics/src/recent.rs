//! An in-memory history of the latest publishes through a development server, with their outcomes.
//!
//! A publish only copies its message here. The reason that a filter rejected a message is computed on request, using
//! the policy from the time of the publish.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use parking_lot::Mutex;
use queue_core::content::{Attribute, AttributeValue};
use queue_core::{DeliveryResult, PublishEntry, PublishOutcome, Subscription, Topic};
use types::WallTime;

use crate::filter::{Candidate, Filter, Mismatch};
use crate::message::Message;

/// Maximum number of publishes that are kept per topic.
const PUBLISHES_PER_TOPIC_MAX: usize = 50;
/// Maximum number of subscription results that are kept per publish.
const RESULTS_MAX: usize = 100;
/// Maximum size of the history across all topics. The oldest publishes are evicted first.
const BYTES_MAX: usize = 32 << 20;
/// Estimated memory of a publish, an attribute or a result, excluding its texts.
const ITEM_BYTES: usize = 256;

/// One published message.
#[derive(Debug)]
pub struct RecentPublish {
    /// Time of the publish.
    pub at: WallTime,
    /// The message id, and the counts of the message's copies.
    pub published: PublishOutcome,
    /// Number of subscriptions that were receiving messages.
    pub subscriptions: usize,
    /// Number of webhooks whose filters the message passed.
    pub webhooks: u32,
    /// Results for up to `RESULTS_MAX` active subscriptions: each subscription's number, its settings at the time of
    /// the publish, and the delivery outcome.
    pub results: Vec<(u32, Arc<Subscription>, DeliveryResult)>,
    /// The message's default body.
    pub body: String,
    /// Name, type and value of each attribute. Binary values are not kept.
    attributes: Vec<(String, String, Option<String>)>,
    pub(crate) needs_envelope: bool,
    /// Protocol-specific bodies, as pairs of protocol and body.
    bodies: Vec<(String, String)>,
    seed: Seed,
    bytes: usize,
}

/// A value that distinguishes a topic from an earlier topic with the same name.
type Seed = [u8; 16];

/// Returns the number of a topic's webhooks that get a copy of `entry`.
pub(crate) fn chosen_webhooks(topic: &Topic, entry: &PublishEntry) -> u32 {
    let is_webhook = |number: &u32| topic.subscriptions.get(number).is_some_and(|one| one.owns_queue);
    let chosen = entry
        .contents
        .iter()
        .flat_map(|content| content.subscriptions.iter());

    chosen.filter(|number| is_webhook(number)).count() as u32
}

impl RecentPublish {
    /// Creates the entry for a message before the message is proposed, assuming that every selected queue accepts it.
    pub(crate) fn draft(topic: &Topic, message: &Message<'_>, entry: &PublishEntry, at: WallTime) -> Self {
        let receivers = topic.subscriptions.iter().filter(|(_, one)| one.receives());
        let results: Vec<_> = receivers
            .clone()
            .take(RESULTS_MAX)
            .map(|(number, one)| {
                let is_chosen = entry
                    .contents
                    .iter()
                    .any(|content| content.subscriptions.binary_search(number).is_ok());
                (
                    *number,
                    one.clone(),
                    if is_chosen {
                        DeliveryResult::Delivered
                    } else {
                        DeliveryResult::Filtered
                    },
                )
            })
            .collect();

        let attributes = message.attributes.iter().map(|one| {
            let value = match one.value {
                AttributeValue::Text(text) => Some(text.to_owned()),
                AttributeValue::Binary(_) => None,
            };
            (one.name.to_owned(), one.data_type.to_owned(), value)
        });

        // This entry keeps the subscriptions' current settings in memory even if they change later, so count their
        // size.
        let settings = results.iter().flat_map(|(_, one, _)| {
            one.attributes
                .values()
                .map(|text| text.len())
                .chain([one.endpoint.len()])
        });
        let texts = message.bytes() + settings.sum::<usize>();

        Self {
            at,
            published: PublishOutcome::default(),
            subscriptions: receivers.count(),
            webhooks: chosen_webhooks(topic, entry),
            bytes: texts + ITEM_BYTES * (1 + attributes.len() + results.len()),
            results,
            body: message.body.to_owned(),
            attributes: attributes.collect(),
            needs_envelope: entry.needs_envelope,
            bodies: message
                .bodies
                .iter()
                .map(|&(protocol, body)| (protocol.to_owned(), body.to_owned()))
                .collect(),
            seed: topic.seed,
        }
    }

    /// Returns, for each result, the reasons that the filter rejected the message. A list is empty if the message was
    /// not filtered, or if explaining would take too many comparisons.
    pub fn mismatches(&self) -> Vec<Vec<Mismatch>> {
        let attributes: Vec<_> = self
            .attributes
            .iter()
            .map(|(name, data_type, value)| Attribute {
                name,
                data_type,
                value: value
                    .as_deref()
                    .map_or(AttributeValue::Binary(&[]), AttributeValue::Text),
            })
            .collect();

        let default = Candidate::new(&self.body, &attributes).quick();
        let bodies = self.bodies.iter();
        let own: BTreeMap<_, _> = bodies
            .map(|(protocol, body)| (protocol.as_str(), Candidate::new(body, &attributes).quick()))
            .collect();
        let explain = |one: &Subscription| {
            let filter = Filter::from_attributes(&one.attributes).ok()??;
            filter
                .mismatches(own.get(&*one.protocol).unwrap_or(&default))
                .ok()
        };

        let filtered = self
            .results
            .iter()
            .map(|(_, one, delivery)| (*delivery == DeliveryResult::Filtered).then_some(&**one));
        filtered
            .map(|one| one.and_then(explain).unwrap_or_default())
            .collect()
    }
}

/// The latest publishes of all topics.
#[derive(Debug, Default)]
pub(crate) struct RecentPublishes(Mutex<KeptPublishes>);

#[derive(Debug, Default)]
struct KeptPublishes {
    /// All publishes, by serial number.
    all: BTreeMap<u64, Arc<RecentPublish>>,
    /// The serial numbers of each topic's publishes, oldest first.
    by_topic: BTreeMap<Seed, VecDeque<u64>>,
    bytes: usize,
}

impl RecentPublishes {
    pub(crate) fn add(&self, publish: RecentPublish) {
        let kept = &mut *self.0.lock();
        let seed = publish.seed;
        let serial = kept.all.keys().next_back().map_or(0, |last| last + 1);
        kept.bytes += publish.bytes;
        kept.all.insert(serial, Arc::new(publish));

        let own = kept.by_topic.entry(seed).or_default();
        own.push_back(serial);
        if own.len() > PUBLISHES_PER_TOPIC_MAX {
            kept.forget_oldest(seed);
        }

        while kept.bytes > BYTES_MAX
            && let Some(seed) = kept.all.values().next().map(|oldest| oldest.seed)
        {
            kept.forget_oldest(seed);
        }
    }

    /// Returns the publishes of a topic, newest first.
    pub(crate) fn for_topic(&self, topic: &Topic) -> Vec<Arc<RecentPublish>> {
        let kept = self.0.lock();
        let serials = kept.by_topic.get(&topic.seed).into_iter().flatten().rev();
        serials.map(|serial| kept.all[serial].clone()).collect()
    }
}

impl KeptPublishes {
    fn forget_oldest(&mut self, seed: Seed) {
        let own = self.by_topic.entry(seed).or_default();
        if let Some(oldest) = own.pop_front().and_then(|serial| self.all.remove(&serial)) {
            self.bytes -= oldest.bytes;
        }
        if own.is_empty() {
            self.by_topic.remove(&seed);
        }
    }
}

#[cfg(test)]
mod tests {
    use types::{TenantId, TopicKey};

    use super::*;

    #[test]
    fn the_oldest_publishes_go_when_a_topic_or_the_memory_is_full() {
        let topic = |seed| Topic {
            key: TopicKey {
                tenant: TenantId::DEV,
                name: "t".parse().unwrap(),
            },
            created: WallTime::default(),
            seed: [seed; 16],
            revision: 1,
            attributes: BTreeMap::new(),
            tags: BTreeMap::new(),
            subscriptions: BTreeMap::new(),
            archive: None,
        };
        let recent = RecentPublishes::default();
        let add = |seed, body: &str| {
            let message = Message {
                body,
                ..Message::default()
            };
            recent.add(RecentPublish::draft(
                &topic(seed),
                &message,
                &PublishEntry::default(),
                WallTime::default(),
            ));
        };
        let counts = || [1, 2, 3].map(|seed| recent.for_topic(&topic(seed)).len());
        add(1, "quiet");
        (0..60).for_each(|number| add(2, &number.to_string()));
        assert_eq!(counts(), [1, PUBLISHES_PER_TOPIC_MAX, 0]);
        assert_eq!(recent.for_topic(&topic(2))[0].body, "59");
        (0..5).for_each(|_| add(3, &"x".repeat(BYTES_MAX / 4 - ITEM_BYTES)));
        assert_eq!(counts(), [0, 0, 4]);
    }
}
