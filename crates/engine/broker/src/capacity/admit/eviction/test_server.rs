//! Admission and the real state machine on a simulated disk, with checks of every eviction and rejection.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use admission::Meters;
use journal::{Fsync, LocalJournal, LocalOptions, LogLocation, Space};
use queue_core::{
    ArchiveStep, Audience, Command, DeniedQueues, EnqueueEntry, Partition, Publish, PublishEntry,
    SAFE_DEFAULTS_LEVEL, SharedContent, Subscription, Texts, TopicChange, TopicStep,
};
use simulator::SimDisk;
use types::{LogIndex, MessageId, QueueId, QueueKey, Slot, TenantId, Timestamp, TopicKey, WallTime};

use crate::capacity::admit::Capacity;
use crate::capacity::disk_space::{DiskSpace, SMALL_ACCOUNT_BYTES, SnapshotSpace};
use crate::capacity::footprint::DiskSample;
use crate::capacity::limits::HeldLimits;
use crate::capacity::shares::{State, snapshot_bytes};
use crate::store::{Contents, WrittenEntry, recover};

/// Size of the small disk, which has space for about 280 large messages before the largest account is rejected.
const DISK_BYTES: u64 = 16 << 20;
/// Length of the content of a large message.
const LARGE_BYTES: usize = 40_000;
/// Number of steps, of one second each, between two snapshots.
const STEPS_PER_SNAPSHOT: u64 = 4;
/// Number of attempts after which a rejection counts as permanent.
const ATTEMPTS_MAX: usize = 60;
/// Maximum number of messages in one command.
const MESSAGES_MAX: u32 = 100;

/// The rule that chooses the evictions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum EvictionRule {
    /// The rule of the product.
    Product,
    /// A planted bug: the largest archive above 1 MiB is trimmed, whoever fills the disk and whatever that frees.
    LargestArchive,
}

/// A broken promise about data that makes way.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Violation {
    /// An account lost messages to a larger writer, or before a larger account that could have freed space.
    SmallerAccountGaveWay,
    /// Archived messages were evicted, and no content left the disk.
    NothingFreed,
    /// A writer stayed rejected, although its own archive or that of a larger account could have freed space.
    RejectedBesideArchive,
    /// A writer was rejected while dropped messages were stored.
    RejectedBesideDropped,
}

/// The destination of a write.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Destination {
    /// The account's queue.
    Queue,
    /// The archive of the topic with this number.
    Archive(u64),
    /// The archive of the topic with this number, and the queue of the topic's first subscription.
    ArchiveAndQueue(u64),
}

pub(super) struct TestServer {
    pub(super) partition: Partition,
    pub(super) violations: BTreeSet<Violation>,
    pub(super) rejections: u64,
    rule: EvictionRule,
    contents: Contents,
    capacity: Capacity,
    /// An empty journal, which a disk sample needs.
    journal: LocalJournal,
    disk_space: DiskSpace,
    disk_bytes: u64,
    /// Bytes of deleted contents, which stay on the disk until the next snapshot.
    garbage_bytes: u64,
    /// The account that wrote last.
    writer: TenantId,
    index: u32,
    seconds: u64,
}

pub(super) fn account(number: u64) -> TenantId {
    format!("{number:012}").parse().unwrap()
}

fn topic(tenant: TenantId, number: u64) -> TopicKey {
    let name = format!("t{number}").parse().unwrap();
    TopicKey { tenant, name }
}

fn queue_key(tenant: TenantId, name: &str) -> QueueKey {
    let name = name.parse().unwrap();
    QueueKey { tenant, name }
}

/// Returns whether `one` is larger than `other` by more than the error of the product's estimates.
fn is_much_larger(one: u64, other: u64) -> bool {
    one / 4 * 3 > other + 200_000
}

impl TestServer {
    /// Returns a server with four accounts on the small disk. Each has a queue, and an archived topic 0.
    pub(super) fn new(rule: EvictionRule) -> Self {
        Self::with_limits(rule, DISK_BYTES, HeldLimits::NONE)
    }

    pub(super) fn with_limits(rule: EvictionRule, disk_bytes: u64, limits: HeldLimits) -> Self {
        let options = LocalOptions {
            first_segment_bytes: 128 << 10,
            segment_bytes: 128 << 10,
            fsync: Fsync::Always,
        };
        let (journal, _) = LocalJournal::open(Arc::new(SimDisk::new(1)), options, &mut recover()).unwrap();

        let mut server = Self {
            partition: Partition::default(),
            violations: BTreeSet::new(),
            rejections: 0,
            rule,
            contents: Contents::default(),
            capacity: Capacity::new(limits, Arc::default(), Meters::default()),
            journal,
            disk_space: DiskSpace::new(None),
            disk_bytes,
            garbage_bytes: 0,
            writer: account(0),
            index: 0,
            seconds: 0,
        };

        let level = SAFE_DEFAULTS_LEVEL;
        server.apply(&Command::RaiseLevel { level });
        for tenant in (0..4).map(account) {
            server.create_queue(tenant, "q");
            server.create_topic(tenant, 0, &["q"]);
        }
        server.step(None);
        server
    }

    pub(super) fn create_queue(&mut self, tenant: TenantId, name: &str) -> QueueId {
        self.apply(&Command::CreateQueue {
            key: queue_key(tenant, name),
            attributes: Vec::new(),
            tags: Vec::new(),
            deleted_name_wait_seconds: 0,
        });
        self.queue(tenant, name)
    }

    /// Creates a topic with an archive, and subscribes the queues.
    pub(super) fn create_topic(&mut self, tenant: TenantId, number: u64, queues: &[&str]) {
        let create = TopicStep::Create {
            seed: [1; 16],
            attributes: Texts::default(),
            tags: Texts::default(),
        };
        let archive = TopicStep::Archive(ArchiveStep::Configure {
            retention_seconds: Some(86_400),
            policy: None,
            revision: None,
        });
        let subscribe = queues.iter().map(|&name| TopicStep::Subscribe {
            subscription: Subscription {
                protocol: "sqs".into(),
                endpoint: name.into(),
                queue: Some(queue_key(tenant, name).name),
                is_raw: true,
                ..Subscription::default()
            },
            backfill_from: None,
        });

        for step in [create, archive].into_iter().chain(subscribe) {
            let key = topic(tenant, number);
            self.apply(&Command::Topic(Box::new(TopicChange { key, step })));
        }
    }

    /// Writes up to `count` large messages one by one, and waits until the evictions have ended. Returns the number of
    /// messages that were written before a permanent rejection.
    pub(super) fn write(&mut self, tenant: TenantId, destination: Destination, count: u64) -> u64 {
        let command = self.command(tenant, destination, 1, LARGE_BYTES);
        self.writer = tenant;

        let mut written = 0;
        while written < count && (0..ATTEMPTS_MAX).any(|_| self.step(Some(&command))) {
            written += 1;
        }
        if written < count {
            self.check_rejection();
        }

        self.settle();
        written
    }

    /// Tries once to write a batch of small messages. Returns whether the batch was admitted.
    pub(super) fn write_hundred(&mut self, tenant: TenantId, destination: Destination) -> bool {
        let command = self.command(tenant, destination, MESSAGES_MAX as usize, 8);
        self.writer = tenant;
        self.step(Some(&command))
    }

    /// Empties the account's queue.
    pub(super) fn drain(&mut self, tenant: TenantId) {
        self.apply(&Command::PurgeQueue {
            queue: self.queue(tenant, "q"),
            purge_wait_seconds: 0,
        });
        while self.partition.has_garbage() {
            self.apply(&Command::Tick);
        }
        self.settle();
    }

    /// Lets the time pass, and runs the timers that became due.
    pub(super) fn wait(&mut self, seconds: u64) {
        self.seconds += seconds;
        for _ in 0..10 {
            self.apply(&Command::Tick);
        }
        self.settle();
    }

    pub(super) fn apply(&mut self, command: &Command) {
        self.index += 1;
        let place = LogLocation {
            segment: self.index,
            offset: 0,
        };
        let position = (LogIndex(self.index.into()), Some(place));
        let millis = self.seconds * 1_000;
        let times = (
            Timestamp::from_millis(millis),
            WallTime::from_millis(1_700_000_000_000 + millis),
        );

        let live_bytes = self.contents.live_bytes();
        let mut entry = WrittenEntry::begin(&mut self.partition, 0, position, (0..MESSAGES_MAX).collect());
        let applied = entry.apply(&mut self.partition, &mut self.contents, times, command);
        assert!(applied.outcome.is_ok(), "{:?}", applied.outcome);
        self.garbage_bytes += live_bytes.saturating_sub(self.contents.live_bytes());
    }

    fn queue(&self, tenant: TenantId, name: &str) -> QueueId {
        self.partition.queue_id(&queue_key(tenant, name)).unwrap()
    }

    fn command(&self, tenant: TenantId, destination: Destination, count: usize, bytes: usize) -> Command {
        let content: Arc<[u8]> = vec![b'x'; bytes].into();
        let size_bytes = u32::try_from(bytes).unwrap();
        let archive = Audience::default().as_number();

        let (number, subscriptions) = match destination {
            Destination::Archive(number) => (number, vec![archive]),
            Destination::ArchiveAndQueue(number) => (number, vec![1, archive]),
            Destination::Queue => {
                let entry = EnqueueEntry {
                    message_id: MessageId::from_random([1; 16]),
                    content,
                    size_bytes,
                    delay_seconds: None,
                    group: None,
                    deduplication: None,
                    job: None,
                };
                return Command::Enqueue {
                    queue: self.queue(tenant, "q"),
                    entries: vec![entry; count],
                };
            }
        };

        let message = PublishEntry {
            contents: vec![SharedContent {
                bytes: content,
                size_bytes,
                subscriptions,
            }],
            ..PublishEntry::default()
        };
        Command::Publish(Box::new(Publish {
            key: topic(tenant, number),
            revision: None,
            messages: vec![message; count],
            denied: DeniedQueues::default(),
        }))
    }

    /// Runs steps without requests, until no account waits for evictions.
    fn settle(&mut self) {
        for step in 0..200 {
            let writers = &self.capacity.writers;
            let is_idle = writers.unchecked.is_empty() && writers.deferred.is_empty();
            if step >= 2 * STEPS_PER_SNAPSHOT && (is_idle || self.rule != EvictionRule::Product) {
                break;
            }
            self.step(None);
        }
    }

    /// Builds and applies one batch like an owner, and then runs the maintenance. Returns whether the request was
    /// admitted.
    fn step(&mut self, request: Option<&Command>) -> bool {
        let state = State {
            partition: &self.partition,
            contents: &self.contents,
            now: Timestamp::from_millis(self.seconds * 1_000),
        };
        let capacity = &mut self.capacity;
        let admitted = request.filter(|command| {
            capacity
                .admit_on_full_disk(state.partition, None, command)
                .is_ok()
                && capacity.admit(state, command).is_ok()
        });
        let evictions = match self.rule {
            EvictionRule::Product => self.capacity.take_evictions(state),
            EvictionRule::LargestArchive => self.trim_of_largest_archive().into_iter().collect(),
        };

        if let Some(command) = admitted {
            self.apply(command);
        } else if request.is_some() {
            self.rejections += 1;
            if self.partition.most_dropped(None).is_some() {
                self.violations.insert(Violation::RejectedBesideDropped);
            }
        }

        self.evict(&evictions);
        self.maintain();
        admitted.is_some()
    }

    fn trim_of_largest_archive(&self) -> Option<Command> {
        let lacking = self.disk_space.headroom().lacking_beside_archives();
        let archive = self.partition.largest_archive(None)?;
        let bytes = lacking
            .saturating_sub(self.garbage_bytes)
            .min(archive.bytes.saturating_sub(SMALL_ACCOUNT_BYTES));

        let messages = u32::try_from(bytes.div_ceil(LARGE_BYTES as u64)).unwrap();
        let change = TopicChange {
            key: archive.topic.clone(),
            step: TopicStep::Archive(ArchiveStep::Trim { messages }),
        };
        (messages > 0).then(|| Command::Topic(Box::new(change)))
    }

    fn maintain(&mut self) {
        self.seconds += 1;
        if self.seconds.is_multiple_of(STEPS_PER_SNAPSHOT) {
            self.capacity.disk_mut().begin_snapshot();
            self.capacity.disk_mut().complete_snapshot();
            self.garbage_bytes = 0;
        }

        let next_bytes = snapshot_bytes(&self.partition);
        let used = self.contents.live_bytes() + self.garbage_bytes + next_bytes;
        let space = Space {
            total: self.disk_bytes,
            available: self.disk_bytes.saturating_sub(used),
        };
        let snapshots = SnapshotSpace {
            next_bytes,
            ..SnapshotSpace::default()
        };
        self.disk_space.update(space, snapshots);

        let now = Duration::from_secs(self.seconds);
        let state = State {
            partition: &self.partition,
            contents: &self.contents,
            now: Timestamp::from_millis(self.seconds * 1_000),
        };
        let sample = DiskSample {
            journal: &self.journal,
            headroom: self.disk_space.headroom(),
            is_full: self.disk_space.is_short(),
            leads: true,
            cleaning_waits: false,
        };
        self.capacity.sample_memory(state, 0, u64::MAX, now);
        self.capacity.sample_disk(state, sample, now);
    }

    /// Applies the evictions of a batch. If the disk is the short resource, also checks the trims of archives.
    fn evict(&mut self, evictions: &[Command]) {
        if evictions.is_empty() || self.disk_bytes != DISK_BYTES {
            evictions.iter().for_each(|command| self.apply(command));
            return;
        }

        let usage = self.disk_usage();
        let able = usage.iter().filter(|(tenant, _)| self.can_free_space(**tenant));
        let largest_able = able.map(|(_, bytes)| *bytes).max().unwrap_or(0);
        let first_to_give_way = largest_able.max(usage.get(&self.writer).copied().unwrap_or(0));

        for command in evictions {
            let live_bytes = self.contents.live_bytes();
            self.apply(command);

            if let Command::Topic(change) = command
                && matches!(change.step, TopicStep::Archive(_))
            {
                if self.contents.live_bytes() == live_bytes {
                    self.violations.insert(Violation::NothingFreed);
                }
                if is_much_larger(first_to_give_way, usage[&change.key.tenant]) {
                    self.violations.insert(Violation::SmallerAccountGaveWay);
                }
            }
        }
    }

    fn check_rejection(&mut self) {
        let usage = self.disk_usage();
        let own = usage.get(&self.writer).copied().unwrap_or(0);
        let could_give_way = usage.iter().any(|(tenant, bytes)| {
            (*tenant == self.writer || is_much_larger(*bytes, own)) && self.can_free_space(*tenant)
        });

        let archived: u64 = self
            .partition
            .evictable_queues(None)
            .map(|queue| queue.content_bytes())
            .sum();
        if could_give_way && archived > SMALL_ACCOUNT_BYTES {
            self.violations.insert(Violation::RejectedBesideArchive);
        }
    }

    /// Returns the exact bytes of each account's contents on the disk.
    fn disk_usage(&self) -> BTreeMap<TenantId, u64> {
        let mut usage = BTreeMap::new();
        for slot in (0..u32::try_from(self.partition.slots()).unwrap()).map(Slot) {
            if let Some(payload) = self.partition.payload(slot) {
                let tenant = self.partition.queue(payload.queue).unwrap().key().tenant;
                let bytes = payload.content_bytes / (self.contents.other_sharers(slot) + 1);
                *usage.entry(tenant).or_insert(0) += u64::from(bytes);
            }
        }
        usage
    }

    /// Returns whether the oldest message of one of the account's archives is the only holder of its content.
    fn can_free_space(&self, tenant: TenantId) -> bool {
        self.partition
            .evictable_queues(Some(tenant))
            .filter_map(|queue| queue.oldest(0).next())
            .any(|message| self.contents.other_sharers(message.slot) == 0)
    }
}
