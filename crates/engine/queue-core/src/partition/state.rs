//! The [`Partition`] struct, which holds all queues that share one log, and its simple accessors.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use job_core::Ledger;
use types::{LogIndex, QueueId, QueueKey, QueueName, Slot, TenantId, Timestamp, WallTime, limits};

use super::budget::WorkLeft;
use crate::accounts::usage::Accounts;
use crate::base::level::ends_after;
use crate::jobs::schedule_table::ScheduleTable;
use crate::messages::garbage::Garbage;
use crate::messages::group::Groups;
use crate::messages::serials::Serials;
use crate::messages::slab::Slab;
use crate::messages::timers::Timers;
use crate::placement::host_state::HostState;
use crate::queues::catalog::Catalog;
use crate::queues::move_tasks::MoveTasks;
use crate::queues::queue::Queue;
use crate::topics::table::TopicTable;
use crate::{Effect, Handle, Losses, Operations, Outcome, Payload, RunningHash, legacy};

/// Maximum length of `seal_keys`, because a receipt handle identifies its key in one byte. At the limit, from feature
/// level 23, a new key replaces the last key.
const SEAL_KEYS_MAX: usize = 256;

/// The time and the journal position at which a command is applied.
#[derive(Debug, Clone, Copy)]
pub struct Context {
    /// The state clock of the batch.
    pub at: Timestamp,
    /// The wall clock of the batch, used for the times that users see. The only behaviour that depends on this clock is
    /// that of jobs with a `run_at`, a lifetime or a set of waits.
    pub wall: WallTime,
    /// The journal entry.
    pub index: LogIndex,
    /// The number of contents in the earlier commands of the same entry.
    pub ordinal: u32,
}

/// The state of a partition. Changed by [`Partition::apply`] alone.
#[derive(Debug, Default)]
pub struct Partition {
    pub(crate) clock: Timestamp,
    /// Maximum number of in-flight messages per queue; `None` for the SQS default.
    pub(crate) in_flight_max: Option<u64>,
    pub(crate) slab: Slab,
    pub(crate) groups: Groups,
    pub(crate) queues: BTreeMap<QueueId, Queue>,
    pub(crate) catalog: Catalog,
    pub(crate) timers: Timers,
    /// Background jobs, each with its message.
    pub(crate) jobs: Ledger,
    /// The timer of each throttle, with its queue and the name of its group. Entries of deleted queues stay until due.
    pub(crate) throttle_timers: BTreeSet<(Timestamp, QueueId, Arc<str>)>,
    /// The time at which each queue with `quarantine_seconds` has to discard its next job, by time and by queue.
    pub(crate) quarantine_timers: (BTreeSet<(Timestamp, QueueId)>, BTreeMap<QueueId, Timestamp>),
    pub(crate) topics: TopicTable,
    pub(crate) schedules: ScheduleTable,
    pub(crate) tasks: MoveTasks,
    /// The wall clock of the command being applied.
    pub(crate) wall: WallTime,
    /// Number of messages with an active delay or lease.
    pub(crate) hidden: usize,
    pub(crate) garbage: Garbage,
    pub(crate) serials: Serials,
    pub(crate) seal_keys: Vec<[u8; 32]>,
    pub(crate) operations: Operations,
    /// Counts of messages and jobs lost below feature level 21, which are kept in memory only. Not part of the state.
    pub(crate) unstored_losses: Arc<Losses>,
    /// Multi-partition state: this partition's id prefix, the status of moved accounts, and data uploaded for an
    /// unfinished move or restore.
    pub(crate) hosting: HostState,
    /// The usage and quotas of accounts.
    pub(crate) accounts: Accounts,
    pub(crate) work_left: WorkLeft,
    pub(crate) level: u32,
    pub(crate) running_hash: RunningHash,
    pub(crate) effects: Vec<Effect>,
}

impl Partition {
    /// Returns the state clock: the time of the last command.
    pub fn clock(&self) -> Timestamp {
        self.clock
    }

    /// Returns the end of a period of `seconds` that starts now.
    pub(crate) fn ends_after(&self, seconds: u32) -> Timestamp {
        ends_after(self.level, self.clock, seconds)
    }

    /// Returns the id of the queue with this tenant and name.
    pub fn queue_id(&self, key: &QueueKey) -> Option<QueueId> {
        self.catalog.id(key)
    }

    /// Returns a queue.
    pub fn queue(&self, id: QueueId) -> Option<&Queue> {
        self.queues.get(&id)
    }

    /// Returns the names of a tenant's queues that start with `prefix` and follow `after`, in order. No other queues
    /// are scanned.
    pub fn queue_names<'a>(
        &'a self,
        tenant: TenantId,
        prefix: &'a str,
        after: Option<&'a QueueName>,
    ) -> impl Iterator<Item = &'a QueueName> {
        self.catalog.queue_names(tenant, prefix, after)
    }

    /// Returns the names of the queues that use `key` as their dead-letter queue and follow `after`, in order.
    pub fn dead_letter_sources<'a>(
        &'a self,
        key: &'a QueueKey,
        after: Option<&'a QueueName>,
    ) -> impl Iterator<Item = &'a QueueName> {
        self.catalog.dead_letter_sources(key, after)
    }

    /// Registers a queue as a source of its dead-letter queue.
    pub(crate) fn list_source(&mut self, id: QueueId) {
        if let Some(queue) = self.queues.get(&id) {
            self.catalog.list_source(queue);
        }
    }

    /// Unregisters a queue as a source of its dead-letter queue.
    pub(crate) fn unlist_source(&mut self, id: QueueId) {
        if let Some(queue) = self.queues.get(&id) {
            self.catalog.unlist_source(queue);
        }
    }

    /// Returns the queues in the order in which they were created, without the internal queues of archives.
    pub fn queues(&self) -> impl Iterator<Item = &Queue> {
        self.queues.values().filter(|queue| !queue.is_internal())
    }

    /// Returns how many messages of one queue may be in flight.
    pub fn in_flight_max(&self) -> u64 {
        self.in_flight_max.unwrap_or(limits::IN_FLIGHT_MAX)
    }

    /// Appends a key to `seal_keys`. The first key seals receipt handles. Each later key marks a new history (the
    /// timeline after a restore or data loss), so that backups can distinguish timelines.
    pub(crate) fn add_seal_key(&mut self, key: [u8; 32]) -> Outcome {
        if self.level >= legacy::LEVEL_23 {
            self.seal_keys.truncate(SEAL_KEYS_MAX - 1);
        }
        self.seal_keys.push(key);
        Outcome::Done
    }

    /// Marks a new history (timeline) after an account or a queue is restored, by appending a key derived from the last
    /// seal key. The second half of the key is unchanged, because operator sessions are bound to that half and must
    /// survive the restore.
    pub(crate) fn begin_history(&mut self, context: Context) {
        // Below level 23, a restore begins no history.
        if self.level < legacy::LEVEL_23 {
            return;
        }
        let Some(mut key) = self.seal_keys.last().copied() else {
            return;
        };

        let (words, _) = key.as_chunks_mut::<8>();
        for (word, number) in words.iter_mut().zip([context.index.0, context.wall.as_millis()]) {
            *word = u64::from_le_bytes(*word).wrapping_add(number).to_le_bytes();
        }

        self.add_seal_key(key);
    }

    /// Sets the maximum number of in-flight messages per queue. Messages that are already in flight are unaffected.
    pub(crate) fn set_in_flight_max(&mut self, in_flight_max: u64) -> Outcome {
        self.in_flight_max = Some(in_flight_max);
        for queue in self.queues.values_mut() {
            let was_at_limit = queue.is_at_limit();
            queue.in_flight_max = in_flight_max;
            if was_at_limit && !queue.is_at_limit() {
                self.effects.push(Effect::Available(queue.id()));
            }
        }
        Outcome::Done
    }

    /// Returns the number of queues, without the internal queues of archives.
    pub fn queue_count(&self) -> usize {
        self.catalog.len()
    }

    /// Returns whether a receive from this queue would find a message, ignoring due timers and rate limits.
    pub fn has_available(&self, id: QueueId) -> bool {
        self.queue(id).is_some_and(Queue::has_available) || self.next_exempt_hook(id).is_some()
    }

    /// Returns the handles that an earlier receive with this attempt id returned. If there are any, a new receive
    /// either repeats that response or is rejected, so the receive must be proposed as a command even if no message is
    /// available.
    pub fn attempted(&self, id: QueueId, attempt: &[u8; 16], at: Timestamp) -> &[Handle] {
        self.queue(id)
            .and_then(|queue| queue.attempts.find(attempt, at))
            .map_or(&[], |earlier| &earlier.handles)
    }

    /// Returns the content id of the message, job output or staged content in `slot`. A staged content was uploaded for
    /// an unfinished move or restore, and has no queue yet. Returns `None` if the slot is free or its message was
    /// purged.
    pub fn payload(&self, slot: Slot) -> Option<Payload> {
        let header = self.slab.headers.get(slot.0 as usize)?;
        if header.is_output() {
            return self.output_payload(header);
        }
        (self.is_live(slot) || header.is_staged()).then(|| Payload {
            queue: header.queue,
            sequence: header.sequence,
            id: header.payload(),
            content_bytes: header.content_bytes,
            via: header.via,
        })
    }

    /// Returns the time at which the message in `slot` was sent; `None` if the slot holds no live message.
    pub fn sent(&self, slot: Slot) -> Option<WallTime> {
        let header = self.slab.headers.get(slot.0 as usize)?;
        self.is_live(slot).then_some(header.sent)
    }

    /// Returns the length of the content that `slot` holds, even if the message was purged; `None` if the slot is free.
    pub fn content_bytes(&self, slot: Slot) -> Option<u32> {
        let header = self.slab.headers.get(slot.0 as usize)?;
        (!header.is_free()).then_some(header.content_bytes)
    }

    /// Returns the number of slots, free ones included.
    pub fn slots(&self) -> usize {
        self.slab.len()
    }

    /// Returns the number of free slots.
    pub fn free_slots(&self) -> usize {
        self.slab.free.len()
    }

    /// Returns the seal keys. The first key seals receipt handles, and the last key identifies the current history (the
    /// timeline since the last restore or data loss).
    pub fn seal_keys(&self) -> &[[u8; 32]] {
        &self.seal_keys
    }

    /// Returns the state that operators manage.
    pub fn operations(&self) -> &Operations {
        &self.operations
    }

    /// Returns whether the slot holds a message that was not purged and whose queue still exists.
    pub(crate) fn is_live(&self, slot: Slot) -> bool {
        let header = self.slab.header(slot);
        self.queues
            .get(&header.queue)
            .is_some_and(|queue| header.sequence >= queue.record.floor)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Command, EnqueueEntry, Handle, Outcome};

    const MESSAGES: usize = 3_000;

    fn apply(partition: &mut Partition, seconds: u64, command: &Command) -> Outcome {
        let context = Context {
            at: Timestamp::from_millis(seconds * 1_000),
            wall: WallTime::from_millis(1),
            index: LogIndex(1),
            ordinal: 0,
        };
        let outcome = partition.apply(context, command).outcome.unwrap();
        partition.check_invariants();
        outcome
    }

    fn receive_from(partition: &mut Partition, queue: QueueId, seconds: u64, timeout: u32) -> Vec<Handle> {
        let receive = Command::Receive {
            queue,
            max: u32::try_from(MESSAGES).unwrap() + 10,
            visibility_timeout_seconds: Some(timeout),
            is_long_poll: false,
            attempt: None,
            name: 0,
            worker: None,
        };
        let Outcome::Received(deliveries) = apply(partition, seconds, &receive) else {
            unreachable!("a receive has messages");
        };
        deliveries.into_iter().map(|delivery| delivery.handle).collect()
    }

    fn receive_all(partition: &mut Partition, seconds: u64) -> Vec<Handle> {
        receive_from(partition, QueueId(1), seconds, 600)
    }

    fn create(name: &str, attributes: Vec<crate::AttributeChange>) -> Command {
        Command::CreateQueue {
            key: key(name),
            attributes,
            tags: Vec::new(),
            deleted_name_wait_seconds: 0,
        }
    }

    fn key(name: &str) -> QueueKey {
        QueueKey {
            tenant: TenantId::DEV,
            name: name.parse().unwrap(),
        }
    }

    fn send(queue: QueueId, messages: usize) -> Command {
        let entry = EnqueueEntry {
            message_id: types::MessageId::from_random([0; 16]),
            content: [].into(),
            size_bytes: 1,
            delay_seconds: None,
            group: None,
            deduplication: None,
            job: None,
        };
        let entries = vec![entry; messages];
        Command::Enqueue { queue, entries }
    }

    #[test]
    fn a_listing_matches_a_scan_of_all_names() {
        let mut partition = Partition::default();
        let names = ["-", "a", "a-b", "a.fifo", "ab", "ab.fifo", "b"];
        for name in names {
            apply(&mut partition, 0, &create(name, Vec::new()));
        }
        for prefix in ["", "a.", "a.fi", "a.x", "aa", "a b", ".", "c"]
            .into_iter()
            .chain(names)
        {
            for after in ["", "aa", "z"].into_iter().chain(names) {
                let name = after.parse().ok();
                let found = partition.queue_names(TenantId::DEV, prefix, name.as_ref());
                let expected = names
                    .into_iter()
                    .filter(|name| name.starts_with(prefix) && *name > after);
                assert!(
                    found.map(QueueName::as_str).eq(expected),
                    "{prefix:?} after {after:?}"
                );
            }
        }
    }

    #[test]
    fn an_old_message_in_a_dead_letter_queue_does_not_keep_the_ages_of_those_that_are_gone() {
        let mut partition = Partition::default();
        let policy = crate::RedrivePolicy {
            dead_letter_queue: key("dead"),
            max_receive_count: 1,
        };
        let policy = crate::AttributeChange::RedrivePolicy(Some(policy));
        apply(&mut partition, 0, &create("dead", Vec::new()));
        apply(&mut partition, 0, &create("q", vec![policy]));
        let dead = QueueId(1);
        let source = QueueId(2);
        // Moves what is in the source. It comes late: the dead-letter queue has a younger message already.
        let move_all = |partition: &mut Partition, seconds: u64| {
            apply(partition, seconds, &send(dead, 1));
            receive_from(partition, source, seconds, 1);
            while partition.has_available(source) || partition.queues[&source].counters().in_flight > 0 {
                receive_from(partition, source, seconds + 2, 1);
            }
        };
        apply(&mut partition, 40, &send(source, MESSAGES));
        move_all(&mut partition, 100);
        assert_eq!(partition.queues[&dead].late_ages_len(), MESSAGES);
        let mut handles = receive_from(&mut partition, dead, 103, 600);
        handles.retain(|handle| handle.sequence.0 > 2);
        apply(&mut partition, 103, &Command::Delete { queue: dead, handles });
        apply(&mut partition, 104, &send(source, 1));
        move_all(&mut partition, 110);
        let left = partition.queues[&dead].counters().total();
        let entries = partition.queues[&dead].late_ages_len();
        assert!(
            left == 4 && entries < 100,
            "{entries} entries for {left} messages"
        );
    }

    #[test]
    fn messages_shown_before_their_time_leave_no_timers_that_every_command_cleans() {
        let mut partition = Partition::default();
        let queue = QueueId(1);
        apply(&mut partition, 0, &create("q", Vec::new()));
        apply(&mut partition, 0, &send(queue, MESSAGES));
        let handles = receive_all(&mut partition, 1);
        let entries = handles.iter().map(|handle| (*handle, 0)).collect();
        apply(&mut partition, 1, &Command::ChangeVisibility { queue, entries });
        apply(&mut partition, 1, &Command::Tick);
        assert!(!partition.timers.lapses.needs_clean(partition.hidden));
        // Their next leases have timers of their own, although those end later.
        assert_eq!(receive_all(&mut partition, 2).len(), MESSAGES);
        apply(&mut partition, 601, &Command::Tick);
        assert_eq!(partition.queues[&queue].counters().in_flight, MESSAGES as u64);
        apply(&mut partition, 602, &Command::Tick);
        assert_eq!(partition.queues[&queue].counters().visible, MESSAGES as u64);
    }
}
