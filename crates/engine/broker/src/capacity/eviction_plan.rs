//! Chooses the messages that one batch evicts from an account, and estimates the space that their eviction frees.

use std::cmp::Reverse;

use admission::Resource;
use queue_core::{ArchiveStep, Command, DroppedAmount, SpareMessage, SpareQueue, TopicChange, TopicStep};
use types::TenantId;

use crate::capacity::shares::{MESSAGE_MEMORY, MESSAGE_SNAPSHOT_BYTES, State};

/// Number of messages after which a batch evicts no more, so that applying the batch stays quick.
const MESSAGES_MAX: u64 = 10_000;
/// Maximum number of evictions in one batch.
const COMMANDS_MAX: usize = 32;
/// Number of copies that one [`TopicStep::Evict`] removes.
const DEFAULT_QUEUE_BATCH: usize = 1_000;
/// Divisor `N`: one batch takes at most `1/N` of an archive, and only from the archives and accounts within `1/N` of
/// the largest one. So those of similar sizes shrink together.
const STEP_PARTS: u64 = 8;
/// Divisor `N`: messages are evicted for disk space only if that frees at least `1/N` of their size.
const FREED_PARTS: u64 = 8;
/// Number of positions at which a queue is probed for shared contents, and the number of messages at each position.
const PROBES: u64 = 8;
const PROBE_MESSAGES: usize = 4;
/// Disk space that a message takes besides its content, in the last snapshot and in the next.
const MESSAGE_DISK_BYTES: u64 = 2 * MESSAGE_SNAPSHOT_BYTES;

/// The oldest messages of a queue, and the bytes that their eviction frees.
#[derive(Debug, Clone, Copy, Default)]
struct Portion {
    messages: u64,
    freed: u64,
}

/// The evictions of one batch, which free one resource.
#[derive(Debug)]
pub(super) struct EvictionPlan<'a> {
    state: State<'a>,
    resource: Resource,
    commands: Vec<Command>,
    total: Portion,
}

impl<'a> EvictionPlan<'a> {
    pub(super) fn new(state: State<'a>, resource: Resource) -> Self {
        Self {
            state,
            resource,
            commands: Vec::new(),
            total: Portion::default(),
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.commands.is_empty()
    }

    /// Returns the bytes of the resource that the evictions free.
    pub(super) fn freed(&self) -> u64 {
        self.total.freed
    }

    pub(super) fn into_commands(self) -> Vec<Command> {
        self.commands
    }

    /// Returns whether the plan frees `wanted` bytes, or is as long as one batch allows.
    pub(super) fn is_complete(&self, wanted: u64) -> bool {
        self.total.freed >= wanted
            || self.total.messages >= MESSAGES_MAX
            || self.commands.len() >= COMMANDS_MAX
    }

    /// Adds enough of an account's oldest dropped messages to free `wanted` bytes.
    pub(super) fn add_dropped(&mut self, dropped: DroppedAmount, wanted: u64) {
        let content_bytes = dropped.bytes / dropped.messages.max(1);
        let each = message_bytes(self.resource, MESSAGE_MEMORY, content_bytes);
        let messages = wanted.div_ceil(each).min(dropped.messages).min(MESSAGES_MAX);

        let command = Command::TrimDropped {
            tenant: dropped.tenant,
            messages: u32::try_from(messages).unwrap_or(u32::MAX),
        };
        let freed = messages * each;
        self.add(command, Portion { messages, freed });
    }

    /// Adds the oldest messages of an account's largest unread default queues, and then of its largest archives, until
    /// the plan frees `wanted` bytes. Passes over the queues whose messages would free nothing.
    pub(super) fn add_spare(&mut self, tenant: TenantId, wanted: u64) {
        let resource = self.resource;
        let mut queues: Vec<_> = self.state.partition.evictable_queues(Some(tenant)).collect();
        queues.sort_by_cached_key(|queue| (queue.is_archive(), Reverse(queue_bytes(resource, *queue))));

        let mut first: Option<(bool, u64)> = None;
        for queue in queues {
            let bytes = queue_bytes(resource, queue);
            let is_later = first.is_some_and(|(is_archive, largest)| {
                is_archive != queue.is_archive() || !is_similar(bytes, largest)
            });
            if is_later || self.is_complete(wanted) {
                break;
            }

            if let Some(portion) = self.portion(queue, wanted - self.total.freed) {
                // New copies keep arriving in a default queue, so the archives wait only while it has more to free.
                if queue.is_archive() || (portion.freed > 0 && portion.messages < queue.messages()) {
                    first = first.or(Some((queue.is_archive(), bytes)));
                }
                self.add(eviction(queue, portion), portion);
            }
        }
    }

    fn add(&mut self, command: Command, portion: Portion) {
        self.commands.push(command);
        self.total.messages += portion.messages;
        self.total.freed += portion.freed;
    }

    /// Returns the messages to evict from a queue for `wanted` bytes, or `None` if an eviction is not worthwhile.
    fn portion(&self, queue: SpareQueue<'_>, wanted: u64) -> Option<Portion> {
        let messages_max = queue.messages().div_ceil(STEP_PARTS).min(MESSAGES_MAX);
        if self.resource == Resource::Disk {
            return if queue.is_archive() {
                self.archive_portion_on_disk(queue, wanted, messages_max)
            } else {
                self.default_queue_portion_on_disk(queue)
            };
        }

        let each = (queue_bytes(self.resource, queue) / queue.messages()).max(1);
        let messages = if queue.is_archive() {
            wanted.div_ceil(each).min(messages_max)
        } else {
            queue.oldest(0).take(DEFAULT_QUEUE_BATCH).count() as u64
        };
        let freed = messages * each;
        (messages > 0).then_some(Portion { messages, freed })
    }

    fn archive_portion_on_disk(
        &self,
        archive: SpareQueue<'_>,
        wanted: u64,
        messages_max: u64,
    ) -> Option<Portion> {
        let (freeing, probed) = self.probe(archive);
        if freeing == 0 {
            return None;
        }

        let mut scanned = Portion::default();
        let mut scanned_bytes = 0;
        let mut worthwhile = None;
        for message in archive.oldest(0) {
            let bytes = disk_bytes(message);
            let freed = self.freed_by(message);
            scanned.messages += 1;
            scanned.freed += freed;
            scanned_bytes += bytes;

            if freed > 0 && scanned.freed >= scanned_bytes / FREED_PARTS {
                worthwhile = Some(scanned);
            }
            if scanned.messages >= messages_max || scanned.freed >= wanted {
                break;
            }
        }

        // An archive is trimmed only from its front. Old messages that a queue still holds must not protect an archive
        // that mostly has contents of its own.
        worthwhile.or((2 * freeing > probed).then_some(scanned))
    }

    fn default_queue_portion_on_disk(&self, queue: SpareQueue<'_>) -> Option<Portion> {
        if self.probe(queue).0 == 0 {
            return None;
        }

        let mut batch = Portion::default();
        let mut batch_bytes = 0;
        let mut released_bytes = 0;
        for message in queue.oldest(0).take(DEFAULT_QUEUE_BATCH) {
            batch.messages += 1;
            batch.freed += self.freed_by(message);
            batch_bytes += disk_bytes(message);
            if self.is_worth_evicting(message) {
                released_bytes += disk_bytes(message);
            }
        }
        (released_bytes > batch_bytes / FREED_PARTS).then_some(batch)
    }

    /// Inspects a few messages from all parts of a queue. Returns the number that are worth evicting, and the number
    /// inspected.
    fn probe(&self, queue: SpareQueue<'_>) -> (u64, u64) {
        let positions = (0..PROBES).map(|probe| queue.messages() * probe / PROBES);
        let messages = positions.flat_map(|skipped| queue.oldest(skipped).take(PROBE_MESSAGES));

        messages.fold((0, 0), |(freeing, probed), message| {
            (freeing + u64::from(self.is_worth_evicting(message)), probed + 1)
        })
    }

    /// Returns whether the eviction of a message frees disk space, at once or when the archive's copy follows.
    fn is_worth_evicting(&self, message: SpareMessage) -> bool {
        self.freed_by(message) > 0
            || (message.is_also_archived && self.state.contents.other_sharers(message.slot) == 1)
    }

    /// Returns the disk space that the eviction of a message frees. A message that shares its content with another
    /// queue counts as freeing nothing, unless the content is smaller than the message's records in the snapshots.
    fn freed_by(&self, message: SpareMessage) -> u64 {
        if self.state.contents.other_sharers(message.slot) == 0 {
            disk_bytes(message)
        } else if u64::from(message.content_bytes) < MESSAGE_DISK_BYTES {
            MESSAGE_DISK_BYTES
        } else {
            0
        }
    }
}

/// Returns whether `bytes` is so close to `largest` that both shrink in the same batch.
pub(super) const fn is_similar(bytes: u64, largest: u64) -> bool {
    bytes >= largest - largest / STEP_PARTS
}

/// Returns the bytes of a resource that a message with this much memory and content uses.
pub(super) fn message_bytes(resource: Resource, memory: u64, content_bytes: u64) -> u64 {
    if resource == Resource::Disk {
        MESSAGE_DISK_BYTES + content_bytes
    } else if resource == Resource::SnapshotMemory {
        MESSAGE_SNAPSHOT_BYTES + memory.saturating_sub(MESSAGE_MEMORY)
    } else {
        memory
    }
}

/// Returns the bytes of a resource that the messages of a queue use, as if no content were shared.
pub(super) fn queue_bytes(resource: Resource, queue: SpareQueue<'_>) -> u64 {
    let messages = queue.messages();
    messages
        * message_bytes(
            resource,
            queue.memory() / messages,
            queue.content_bytes() / messages,
        )
}

fn disk_bytes(message: SpareMessage) -> u64 {
    MESSAGE_DISK_BYTES + u64::from(message.content_bytes)
}

fn eviction(queue: SpareQueue<'_>, portion: Portion) -> Command {
    let step = if queue.is_archive() {
        let messages = u32::try_from(portion.messages).unwrap_or(u32::MAX);
        TopicStep::Archive(ArchiveStep::Trim { messages })
    } else {
        TopicStep::Evict
    };

    let key = queue.topic().clone();
    Command::Topic(Box::new(TopicChange { key, step }))
}
