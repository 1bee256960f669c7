//! The topics, published so that the reactors can read them without a request to the owner. The commit thread publishes
//! a change before acknowledging it.

use std::any::Any;
use std::collections::BTreeMap;
use std::ops::{Bound, Deref};
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, OnceLock, Weak};

use auth::Policy;
use parking_lot::RwLock;
use queue_core::{Partition, Subscription, Topic};
use tokio::sync::watch;
use types::{PartitionId, TenantId, TopicKey, TopicName};

use crate::encryption::Keyring;
use crate::partition::directory::Directory;

/// One revision of a topic, with this node's counters and cached data.
#[derive(Debug)]
pub struct KnownTopic {
    /// The topic with its endpoints decrypted, as far as this node has the data keys.
    topic: Arc<Topic>,
    /// The topic as stored in the state.
    stored: Arc<Topic>,
    /// Counters for the messages that were published through this node.
    pub counts: Arc<TopicCounts>,
    /// The parsed access policy, cached on first use.
    pub policy: OnceLock<Policy>,
    /// The compiled filters, which the table owns. The reference is weak because filters can be large, and a waiting
    /// request must not keep an old revision's filters alive.
    filters: Weak<Filters>,
}

/// The filters of a topic, once a publish has compiled them.
type Filters = OnceLock<Box<dyn Any + Send + Sync>>;

impl KnownTopic {
    /// Returns the cache for the topic's compiled filters. For an outdated revision, this is a temporary cache that is
    /// freed with the returned value.
    pub fn filters(&self) -> Arc<Filters> {
        self.filters.upgrade().unwrap_or_default()
    }
}

#[derive(Debug)]
struct CurrentTopic {
    topic: Arc<KnownTopic>,
    _filters: Arc<Filters>,
}

/// Counts of published messages, and of their copies by outcome.
#[derive(Debug, Default)]
#[allow(missing_docs)]
pub struct TopicCounts {
    pub published: AtomicU64,
    pub delivered: AtomicU64,
    pub filtered: AtomicU64,
    pub dead_lettered: AtomicU64,
    pub dropped: AtomicU64,
    /// Rate of messages published through any node. A message that matches no subscription is not journaled, so only
    /// the node that received the message counts it.
    pub rate: crate::Rate,
}

impl Deref for KnownTopic {
    type Target = Topic;

    fn deref(&self) -> &Topic {
        &self.topic
    }
}

/// The topics as this node has applied them. A follower may be behind: see [`Broker::current_topics`](crate::Broker::current_topics).
#[derive(Debug, Default)]
pub struct TopicTable {
    by_key: RwLock<BTreeMap<TopicKey, CurrentTopic>>,
    partition: PartitionId,
    directory: Arc<Directory>,
    keyring: Arc<Keyring>,
}

impl TopicTable {
    pub(super) fn new(partition: PartitionId, directory: Arc<Directory>, keyring: Arc<Keyring>) -> Self {
        Self {
            by_key: RwLock::default(),
            partition,
            directory,
            keyring,
        }
    }

    /// Returns a topic.
    pub fn get(&self, key: &TopicKey) -> Option<Arc<KnownTopic>> {
        self.by_key.read().get(key).map(|current| current.topic.clone())
    }

    /// Returns up to `max` topics of an account whose names follow `after`, in order.
    pub fn page(&self, tenant: TenantId, after: Option<&TopicName>, max: usize) -> Vec<Arc<KnownTopic>> {
        let from = match after.cloned() {
            Some(name) => Bound::Excluded(TopicKey { tenant, name }),
            None => Bound::Included(TopicKey {
                tenant,
                name: "-".parse().expect("a hyphen is the first name"),
            }),
        };

        let topics = self.by_key.read();
        let own = topics
            .range((from, Bound::Unbounded))
            .take_while(|(key, _)| key.tenant == tenant);
        own.take(max).map(|(_, current)| current.topic.clone()).collect()
    }

    /// Returns the topics of all accounts that live in this partition, in order.
    pub fn all(&self) -> Vec<Arc<KnownTopic>> {
        self.by_key
            .read()
            .values()
            .filter(|current| self.directory.home(current.topic.key.tenant) == self.partition)
            .map(|current| current.topic.clone())
            .collect()
    }

    /// Returns the keys that sign topic messages, in encrypted form and with the newest key last. The keys come from
    /// the first partition.
    pub fn signing_keys(&self) -> Arc<[Box<[u8]>]> {
        self.directory.signing_keys()
    }

    /// Returns a receiver that is notified of each topic change in any partition.
    pub fn changes(&self) -> watch::Receiver<()> {
        self.directory.topic_changes().subscribe()
    }

    /// Replaces a topic with an identical copy in fresh memory. The compiled filters are kept, because compiling can be
    /// slow.
    pub(crate) fn relocate(&self, topic: &Arc<Topic>) {
        let Some(old) = self.get(&topic.key).filter(|old| old.revision == topic.revision) else {
            return;
        };

        let moved = Arc::new(KnownTopic {
            topic: self.decrypted(topic, None),
            stored: topic.clone(),
            counts: old.counts.clone(),
            policy: old.policy.clone(),
            filters: old.filters.clone(),
        });

        let mut topics = self.by_key.write();
        if let Some(current) = topics.get_mut(&topic.key) {
            current.topic = moved;
        }
    }

    /// Updates all topics of an account from the state, and removes the topics that no longer exist.
    pub(crate) fn follow_account(&self, partition: &Partition, account: TenantId) {
        for known in self.page(account, None, usize::MAX) {
            self.follow(partition, &known.key);
        }
        for topic in partition.topics().filter(|topic| topic.key.tenant == account) {
            self.follow(partition, &topic.key);
        }
    }

    /// Updates one topic from the state, or removes the topic if it no longer exists.
    pub(crate) fn follow(&self, partition: &Partition, key: &TopicKey) {
        if self.partition == PartitionId::FIRST {
            self.directory.follow_signing_keys(partition);
        }

        let before = self.get(key);
        let now = partition.topic(key);
        if before.as_ref().map(|known| Arc::as_ptr(&known.stored)) == now.map(Arc::as_ptr) {
            return;
        }

        // Load the data keys first, because a key can arrive in the same turn as the first endpoint that it encrypts.
        self.keyring.learn(&partition.operations().sealing);
        let filters = Arc::default();
        let known = now.map(|topic| KnownTopic {
            topic: self.decrypted(topic, before.as_deref()),
            stored: topic.clone(),
            counts: before
                .as_ref()
                .map(|known| known.counts.clone())
                .unwrap_or_default(),
            policy: OnceLock::new(),
            filters: Arc::downgrade(&filters),
        });

        let mut topics = self.by_key.write();
        // Keep the replaced topic in a variable, so that it is freed after the lock is released.
        let _replaced = match known {
            Some(known) => topics.insert(
                key.clone(),
                CurrentTopic {
                    topic: Arc::new(known),
                    _filters: filters,
                },
            ),
            None => topics.remove(key),
        };
        drop(topics);

        self.directory.topic_changes().send_replace(());
    }

    /// Returns a topic with its endpoints decrypted. Decryption runs in the commit turn and delays commits, so
    /// unchanged subscriptions are reused from `before`.
    fn decrypted(&self, stored: &Arc<Topic>, before: Option<&KnownTopic>) -> Arc<Topic> {
        let mut topic = stored.clone();
        let all = stored.subscriptions.iter();
        for (number, subscription) in all.filter(|(_, one)| one.endpoint.is_encrypted()) {
            let unchanged = before.filter(|before| {
                let old = before.stored.subscriptions.get(number);
                old.is_some_and(|old| Arc::ptr_eq(old, subscription))
            });

            let plain = match unchanged {
                Some(before) => Some(before.subscriptions[number].clone()),
                None => {
                    let mut plain = Subscription::clone(subscription);
                    let decrypted = self.keyring.decrypt_texts(&mut plain);
                    decrypted.is_ok().then(|| Arc::new(plain))
                }
            };

            if let Some(plain) = plain {
                Arc::make_mut(&mut topic).subscriptions.insert(*number, plain);
            }
        }
        topic
    }
}
