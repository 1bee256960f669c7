//! The catalog of a partition's queues: their names, recently deleted names, and the links to dead-letter queues.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

use types::{QueueId, QueueKey, QueueName, TenantId, Timestamp};

use super::deleted_names::DeletedNames;
use super::queue::Queue;

/// A queue that messages were dead-lettered from. The record is kept while any message refers to the queue.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Origin {
    key: QueueKey,
    messages: u64,
}

/// All indexes that find queues by something other than their id.
#[derive(Debug, Default)]
pub(crate) struct Catalog {
    names: BTreeMap<QueueKey, QueueId>,
    /// The queue of dropped messages of each account that has one. No listing includes these.
    dropped: BTreeMap<TenantId, QueueId>,
    deleted_names: DeletedNames,
    origins: BTreeMap<QueueId, Origin>,
    /// Pairs of a dead-letter queue and a source queue whose redrive policy points to it.
    redrives: BTreeSet<(QueueKey, QueueKey)>,
    last_id: QueueId,
}

impl Catalog {
    /// Rebuilds the catalog from a snapshot. The caller registers the sources of dead-letter queues afterwards.
    pub(crate) fn restore(
        queues: &BTreeMap<QueueId, Queue>,
        deleted_names: Vec<(Timestamp, QueueKey)>,
        origins: Vec<(QueueId, QueueKey, u64)>,
        last_id: QueueId,
    ) -> Self {
        let names = named(queues).map(|queue| (queue.key().clone(), queue.id()));
        let origins = origins
            .into_iter()
            .map(|(id, key, messages)| (id, Origin { key, messages }));
        Self {
            names: names.collect(),
            dropped: dropped(queues),
            deleted_names: DeletedNames::restore(deleted_names),
            origins: origins.collect(),
            redrives: BTreeSet::new(),
            last_id,
        }
    }

    /// Returns the highest queue id that has been issued or reserved.
    pub(crate) const fn last_id(&self) -> QueueId {
        self.last_id
    }

    pub(crate) const fn set_last_id(&mut self, id: QueueId) {
        self.last_id = id;
    }

    /// Reserves all ids up to and including `id`, so that they are never issued.
    pub(crate) fn skip_ids_to(&mut self, id: QueueId) {
        self.last_id = self.last_id.max(id);
    }

    /// Issues the id of a new queue.
    pub(crate) fn take_id(&mut self) -> QueueId {
        self.last_id = self.last_id.next();
        self.last_id
    }

    #[inline]
    pub(crate) fn id(&self, key: &QueueKey) -> Option<QueueId> {
        let reserved = || self.dropped.get(&key.tenant).filter(|_| key.name.is_dropped());
        self.names.get(key).or_else(reserved).copied()
    }

    /// Returns the queue of dropped messages of each account that has one.
    pub(crate) const fn dropped(&self) -> &BTreeMap<TenantId, QueueId> {
        &self.dropped
    }

    /// Returns the number of queues that have a name.
    pub(crate) fn len(&self) -> usize {
        self.names.len()
    }

    pub(crate) fn insert(&mut self, key: QueueKey, id: QueueId) {
        if key.name.is_dropped() {
            self.dropped.insert(key.tenant, id);
        } else {
            self.names.insert(key, id);
        }
    }

    pub(crate) fn remove(&mut self, key: &QueueKey) {
        if key.name.is_dropped() {
            self.dropped.remove(&key.tenant);
        } else {
            self.names.remove(key);
        }
    }

    /// Returns the queues whose keys follow `after`, in the order of their keys.
    pub(crate) fn ids_after(&self, after: Option<&QueueKey>) -> impl Iterator<Item = QueueId> {
        let from = after.map_or(Bound::Unbounded, Bound::Excluded);
        self.names.range((from, Bound::Unbounded)).map(|(_, id)| *id)
    }

    /// Returns the names of a tenant's queues that start with `prefix` and follow `after`, in order. No other queues
    /// are scanned.
    pub(crate) fn queue_names<'a>(
        &'a self,
        tenant: TenantId,
        prefix: &'a str,
        after: Option<&'a QueueName>,
    ) -> impl Iterator<Item = &'a QueueName> {
        // A dot occurs only in the `.fifo` suffix, so a prefix with a dot can only match `<stem>.fifo`.
        let first = prefix
            .split_once('.')
            .map_or_else(|| prefix.parse(), |(stem, _)| format!("{stem}.fifo").parse());
        self.names
            .range(first_key(tenant, first.ok().as_ref().max(after))..)
            .take_while(move |(key, _)| key.tenant == tenant && key.name.as_str().starts_with(prefix))
            .map(|(key, _)| &key.name)
            .skip_while(move |name| Some(*name) == after)
    }

    /// Returns the names of the queues that use `key` as their dead-letter queue and follow `after`, in order.
    pub(crate) fn dead_letter_sources<'a>(
        &'a self,
        key: &'a QueueKey,
        after: Option<&'a QueueName>,
    ) -> impl Iterator<Item = &'a QueueName> {
        self.redrives
            .range((key.clone(), first_key(key.tenant, after))..)
            .take_while(move |(dlq, source)| dlq == key && source.tenant == key.tenant)
            .map(|(_, source)| &source.name)
            .skip_while(move |name| Some(*name) == after)
    }

    /// Registers a queue as a source of its dead-letter queue.
    pub(crate) fn list_source(&mut self, queue: &Queue) {
        self.redrives.extend(redrive(queue));
    }

    /// Unregisters a queue as a source of its dead-letter queue.
    pub(crate) fn unlist_source(&mut self, queue: &Queue) {
        if let Some(pair) = redrive(queue) {
            self.redrives.remove(&pair);
        }
    }

    pub(crate) const fn deleted_names(&self) -> &DeletedNames {
        &self.deleted_names
    }

    pub(crate) fn add_deleted(&mut self, key: QueueKey, now: Timestamp) {
        self.deleted_names.add(key, now);
    }

    /// Adds the recently deleted names of an account that has moved here.
    pub(crate) fn adopt_deleted(&mut self, names: Vec<(Timestamp, QueueKey)>) {
        self.deleted_names.replace(|_| false, names);
    }

    /// Forgets the deleted names of an account.
    pub(crate) fn forget_deleted(&mut self, account: TenantId) {
        self.deleted_names.replace(|owner| owner == account, Vec::new());
    }

    /// Returns the key of a queue that a message was dead-lettered from, even if that queue is gone.
    #[inline]
    pub(crate) fn origin(&self, id: QueueId) -> Option<&QueueKey> {
        self.origins.get(&id).map(|origin| &origin.key)
    }

    /// Returns each queue that messages were dead-lettered from, with the number of such messages.
    pub(crate) fn origins(&self) -> impl Iterator<Item = (QueueId, &QueueKey, u64)> {
        let origins = self.origins.iter();
        origins.map(|(id, origin)| (*id, &origin.key, origin.messages))
    }

    /// Counts one more message that was dead-lettered from a queue.
    pub(crate) fn retain_origin(&mut self, id: QueueId, key: &QueueKey) {
        let origin = self.origins.entry(id).or_insert_with(|| Origin {
            key: key.clone(),
            messages: 0,
        });
        origin.messages += 1;
    }

    /// Decrements the count of messages dead-lettered from a queue, and removes that queue's origin record when the
    /// count reaches zero.
    pub(crate) fn release_origin(&mut self, id: QueueId) {
        if let Some(origin) = self.origins.get_mut(&id) {
            origin.messages -= 1;
            if origin.messages == 0 {
                self.origins.remove(&id);
            }
        }
    }

    /// Panics unless the names and the dead-letter sources in the catalog match `queues`.
    pub(crate) fn check_invariants(&self, queues: &BTreeMap<QueueId, Queue>) {
        for queue in named(queues) {
            assert_eq!(self.id(queue.key()), Some(queue.id()), "name of {}", queue.key());
        }
        assert_eq!(self.names.len(), named(queues).count(), "names");
        assert_eq!(self.dropped, dropped(queues), "queues of dropped messages");
        let redrives: BTreeSet<_> = queues.values().filter_map(redrive).collect();
        assert_eq!(redrives, self.redrives, "queues that name a dead-letter queue");
    }
}

/// Returns the queues that clients can reach by name.
fn named(queues: &BTreeMap<QueueId, Queue>) -> impl Iterator<Item = &Queue> {
    queues.values().filter(|queue| !queue.is_internal())
}

fn dropped(queues: &BTreeMap<QueueId, Queue>) -> BTreeMap<TenantId, QueueId> {
    let dropped = queues.values().filter(|queue| queue.is_dropped());
    dropped.map(|queue| (queue.key().tenant, queue.id())).collect()
}

/// Returns the pair (dead-letter queue, source queue) for a queue that has a redrive policy.
fn redrive(queue: &Queue) -> Option<(QueueKey, QueueKey)> {
    let policy = queue.attributes().redrive_policy.as_ref()?;
    Some((policy.dead_letter_queue.clone(), queue.key().clone()))
}

/// Returns the key at which a listing starts: `from`, or the tenant's lowest possible key.
fn first_key(tenant: TenantId, from: Option<&QueueName>) -> QueueKey {
    // "-" sorts before every other character of a queue name.
    let name = from
        .cloned()
        .unwrap_or_else(|| "-".parse().expect("a hyphen is a queue name"));
    QueueKey { tenant, name }
}
