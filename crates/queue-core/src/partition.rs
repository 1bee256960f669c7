//! The partition: all queues of one unit of order, and what every command does before and after its own work.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use job_core::Ledger;
use types::{
    LeaseToken, LogIndex, QueueId, QueueKey, QueueName, Slot, TenantId, Timestamp, WallTime, limits,
};

use crate::agreement::{
    ATTEMPTS_LEVEL, BOUNDED_LEVEL, SHORT_ENTRIES_LEVEL, TASK_TURNS_LEVEL, WHOLE_TIMES_LEVEL,
};
use crate::deleted_names::DeletedNames;
use crate::group::Groups;
use crate::hosting::Hosting;
use crate::queue::Queue;
use crate::schedule_table::ScheduleTable;
use crate::slab::Slab;
use crate::task::MoveTask;
use crate::timers::Timers;
use crate::topic_table::TopicTable;
use crate::usage::Accounts;
use crate::{Applied, Command, Effect, Handle, Losses, Operations, Outcome, Payload, RunningHash, commands};

/// When and where in the journal a command is applied.
#[derive(Debug, Clone, Copy)]
pub struct Context {
    /// The state clock of the batch.
    pub at: Timestamp,
    /// The wall clock of the batch, which users read. It decides only when jobs with a `run_at` start.
    pub wall: WallTime,
    /// The journal entry.
    pub index: LogIndex,
    /// The number of contents that earlier commands of the entry brought.
    pub ordinal: u32,
}

/// How much background work may be done, so that no command takes long.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Budget {
    /// Delays, leases and messages that end, and steps of move tasks.
    transitions: u32,
    /// How many of them may be steps of move tasks. If timers take all, tasks get some steps besides.
    moves: u32,
    reclaim_slots: u32,
    /// Further timers that receives and changes of a delay may end, and messages that receives may dead-letter.
    on_request: u32,
}

impl Budget {
    /// For all commands of an entry together; below [`BOUNDED_LEVEL`] for each.
    const ENTRY: Self = Self {
        transitions: 1_000,
        moves: 128,
        reclaim_slots: 256,
        on_request: 8_192,
    };
    /// For a command in any case: what ends keeps up with what begins.
    const COMMAND: Self = Self {
        transitions: 16,
        moves: 0,
        reclaim_slots: 16,
        on_request: 4,
    };
    /// A tick has nothing else to do. It moves fewer messages, as each costs more and a client may ask for any number.
    const TICK: Self = Self {
        transitions: 8_192,
        moves: 1_024,
        reclaim_slots: 8_192,
        on_request: 0,
    };

    /// Returns the budget at a feature level. Timers of jobs cost 8 µs each, and several entries can be ahead of a request.
    fn at(self, level: u32) -> Self {
        const TIMERS_MAX: u32 = 2_048;
        if level < SHORT_ENTRIES_LEVEL {
            return self;
        }
        Self {
            transitions: self.transitions.min(TIMERS_MAX),
            on_request: self.on_request.min(TIMERS_MAX),
            ..self
        }
    }

    /// Returns how many of those a command may still ask for.
    pub(crate) fn on_request(self) -> u32 {
        self.or(Self::COMMAND).on_request
    }

    pub(crate) fn spend_on_request(&mut self, ended: u32) {
        self.on_request = self.on_request.saturating_sub(ended);
    }

    /// Returns the larger part of each.
    fn or(self, other: Self) -> Self {
        Self {
            transitions: self.transitions.max(other.transitions),
            moves: self.moves.max(other.moves),
            reclaim_slots: self.reclaim_slots.max(other.reclaim_slots),
            on_request: self.on_request.max(other.on_request),
        }
    }
}

/// A queue that messages were dead-lettered from, kept while a message refers to it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Origin {
    pub(crate) key: QueueKey,
    pub(crate) messages: u64,
}

/// The state of a partition. Changed by [`Partition::apply`] alone.
#[derive(Debug, Default)]
pub struct Partition {
    pub(crate) clock: Timestamp,
    /// Most messages of one queue in flight; that of SQS if `None`.
    pub(crate) in_flight_max: Option<u64>,
    pub(crate) slab: Slab,
    pub(crate) groups: Groups,
    pub(crate) queues: BTreeMap<QueueId, Queue>,
    pub(crate) names: BTreeMap<QueueKey, QueueId>,
    pub(crate) deleted_names: DeletedNames,
    pub(crate) origins: BTreeMap<QueueId, Origin>,
    pub(crate) timers: Timers,
    /// Background jobs, each with its message.
    pub(crate) jobs: Ledger,
    pub(crate) topics: TopicTable,
    pub(crate) schedules: ScheduleTable,
    /// Dead-letter queues, each with the queues that name it.
    pub(crate) redrives: BTreeSet<(QueueKey, QueueKey)>,
    /// Move tasks of each source in the order in which they started.
    pub(crate) tasks: BTreeMap<(QueueId, u64), MoveTask>,
    pub(crate) last_task: u64,
    /// When running tasks have something to do; a source has at most one.
    pub(crate) running: BTreeSet<(Timestamp, QueueId)>,
    /// The wall clock of the command that is applied.
    pub(crate) wall: WallTime,
    /// Messages with a running delay or lease.
    pub(crate) hidden: usize,
    /// Slots of purged messages that are not reclaimed yet, and where the search for them goes on.
    pub(crate) garbage: u64,
    pub(crate) reclaim_cursor: u32,
    pub(crate) last_queue: QueueId,
    pub(crate) last_token: LeaseToken,
    pub(crate) last_ticket: i64,
    /// Tickets of groups that go back to the head of the order count down.
    pub(crate) first_ticket: i64,
    pub(crate) seal_keys: Vec<[u8; 32]>,
    pub(crate) operations: Operations,
    /// What was lost below the level at which losses are stored. Not part of the state.
    pub(crate) unstored_losses: Arc<Losses>,
    /// What it keeps as one of several partitions.
    pub(crate) hosting: Hosting,
    /// What accounts use and may use.
    pub(crate) accounts: Accounts,
    /// The entry that the last command came with, and the background work that may still be done with it. Not part of the state, as
    /// every state is one between entries.
    pub(crate) entry: LogIndex,
    pub(crate) work_left: Budget,
    pub(crate) level: u32,
    pub(crate) running_hash: RunningHash,
    pub(crate) effects: Vec<Effect>,
}

impl Partition {
    /// Applies one command. The same commands give the same state on every node.
    pub fn apply(&mut self, context: Context, command: &Command) -> Applied {
        self.clock = self.clock.max(context.at);
        self.wall = context.wall;
        // A delivery that did not arrive is taken back before its lease lapses, which could quarantine a job that no worker saw.
        if self.jobs.is_empty() || !matches!(command, Command::GiveBack { .. }) {
            self.work(context, matches!(command, Command::Tick));
        }
        let context = match self.hosting.is_used {
            true => self.pass_gate(context, command),
            false => Ok(context),
        };
        let outcome = context.and_then(|context| commands::apply(self, context, command));
        let applied = Applied {
            outcome,
            effects: std::mem::take(&mut self.effects),
        };
        self.running_hash.add_applied(&applied);
        applied
    }

    /// Does the background work that comes with a command.
    fn work(&mut self, context: Context, is_tick: bool) {
        if std::mem::replace(&mut self.entry, context.index) != context.index {
            self.work_left = Budget::ENTRY.at(self.level);
        }
        let is_shared = self.level >= BOUNDED_LEVEL;
        let mut budget = match (is_tick, is_shared) {
            (true, _) => Budget::TICK.at(self.level),
            (false, true) => self.work_left.or(Budget::COMMAND),
            (false, false) => Budget::ENTRY,
        };
        if !is_shared {
            budget.moves = budget.transitions;
        }
        let settled = self.settle(budget.transitions);
        let has_backlog = self.level >= TASK_TURNS_LEVEL && settled == budget.transitions;
        let steps = if has_backlog {
            Budget::ENTRY.moves
        } else {
            budget.transitions - settled
        };
        let moves = self.run_tasks(budget.moves.min(steps), has_backlog);
        let reclaimed = self.reclaim(budget.reclaim_slots);
        if is_tick {
            self.run_job_timers();
            self.forget_ids(budget.reclaim_slots);
            self.forget_topic_ids(budget.reclaim_slots);
        } else {
            let left = &mut self.work_left;
            left.transitions = left.transitions.saturating_sub(settled + moves);
            left.moves = left.moves.saturating_sub(moves);
            left.reclaim_slots = left.reclaim_slots.saturating_sub(reclaimed);
        }
    }

    /// Returns the state clock: the time of the last command.
    pub fn clock(&self) -> Timestamp {
        self.clock
    }

    /// Returns when something ends that begins now and lasts so many seconds.
    pub(crate) fn ends_after(&self, seconds: u32) -> Timestamp {
        ends_after(self.level, self.clock, seconds)
    }

    /// Returns the queue of this tenant and name.
    pub fn queue_id(&self, key: &QueueKey) -> Option<QueueId> {
        self.names.get(key).copied()
    }

    /// Returns a queue.
    pub fn queue(&self, id: QueueId) -> Option<&Queue> {
        self.queues.get(&id)
    }

    /// Returns the names of a tenant's queues that start with `prefix` and follow `after`, in order. It looks at no others.
    pub fn queue_names<'a>(
        &'a self,
        tenant: TenantId,
        prefix: &'a str,
        after: Option<&'a QueueName>,
    ) -> impl Iterator<Item = &'a QueueName> {
        // Only the suffix of a FIFO queue has a dot.
        let first = prefix
            .split_once('.')
            .map_or_else(|| prefix.parse(), |(stem, _)| format!("{stem}.fifo").parse());
        self.names
            .range(first_key(tenant, first.ok().as_ref().max(after))..)
            .take_while(move |(key, _)| key.tenant == tenant && key.name.as_str().starts_with(prefix))
            .map(|(key, _)| &key.name)
            .skip_while(move |name| Some(*name) == after)
    }

    /// Returns the names of a tenant's queues that have this one as their dead-letter queue and follow `after`, in order.
    pub fn dead_letter_sources<'a>(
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

    /// Enters a queue among the sources of its dead-letter queue.
    pub(crate) fn list_source(&mut self, id: QueueId) {
        if let Some(pair) = self.queue(id).and_then(redrive) {
            self.redrives.insert(pair);
        }
    }

    /// Takes a queue out of the sources of its dead-letter queue.
    pub(crate) fn unlist_source(&mut self, id: QueueId) {
        if let Some(pair) = self.queue(id).and_then(redrive) {
            self.redrives.remove(&pair);
        }
    }

    /// Returns all queues in the order in which they were created.
    pub fn queues(&self) -> impl Iterator<Item = &Queue> {
        self.queues.values()
    }

    /// Returns how many messages of one queue may be in flight.
    pub fn in_flight_max(&self) -> u64 {
        self.in_flight_max.unwrap_or(limits::IN_FLIGHT_MAX)
    }

    /// Adds a key for receipt handles.
    pub(crate) fn add_seal_key(&mut self, key: [u8; 32]) -> Outcome {
        self.seal_keys.push(key);
        Outcome::Done
    }

    /// Sets how many messages of one queue may be in flight. What is in flight stays so.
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

    /// Returns the number of queues.
    pub fn queue_count(&self) -> usize {
        self.queues.len()
    }

    /// Whether a receive from this queue would find a message, due timers and a rate limit aside.
    pub fn has_available(&self, id: QueueId) -> bool {
        self.queue(id).is_some_and(Queue::has_available)
    }

    /// Returns what an earlier receive under the id of this attempt took. One that comes now repeats its answer, or is refused
    /// because of it: it has to be decided by a command though no message may be available.
    pub fn attempted(&self, id: QueueId, attempt: &[u8; 16], at: Timestamp) -> &[Handle] {
        self.queue(id)
            .and_then(|queue| queue.attempts.find(attempt, at))
            .map_or(&[], |earlier| &earlier.handles)
    }

    /// Returns the content of a slot's message or output, or a staged one, whose queue does not exist. `None` if the slot is free or its
    /// queue was purged.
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

    /// Returns the length of the content that a slot is kept for, also after its message was purged; `None` if the slot is
    /// free.
    pub fn content_bytes(&self, slot: Slot) -> Option<u32> {
        let header = self.slab.headers.get(slot.0 as usize)?;
        (!header.is_free()).then_some(header.content_bytes)
    }

    /// Returns the number of slots, free ones included.
    pub fn slots(&self) -> usize {
        self.slab.len()
    }

    /// Returns how many of them are free.
    pub fn free_slots(&self) -> usize {
        self.slab.free.len()
    }

    /// Returns the seal keys, the one in use last.
    pub fn seal_keys(&self) -> &[[u8; 32]] {
        &self.seal_keys
    }

    /// Returns what operators have said.
    pub fn operations(&self) -> &Operations {
        &self.operations
    }

    /// Returns from when on a tick frees deduplication ids.
    pub fn next_ids_over(&self) -> Option<Timestamp> {
        let of_topics = self.topics.next_ids_over().map(|(at, _)| *at);
        self.accounts.next_ids_over().into_iter().chain(of_topics).min()
    }

    fn forget_ids(&mut self, mut most: u32) {
        // In the order of the queues: which ids go first is part of the state.
        for id in self.accounts.queues_with_ids_over(self.clock) {
            let Some(queue) = self.queues.get_mut(&id).filter(|_| most > 0) else {
                return;
            };
            most -= queue.deduplication.forget(self.clock, most);
            if self.level >= ATTEMPTS_LEVEL {
                most -= queue.attempts.forget(self.clock, most);
            }
            self.accounts.recount_ids(queue);
        }
    }

    /// Whether there are slots of purged messages left to reclaim, or jobs of queues that are gone.
    pub fn has_garbage(&self) -> bool {
        self.garbage > 0 || self.jobs.stale() > 0
    }

    /// Whether the slot holds a message that was neither purged nor lost its queue.
    pub(crate) fn is_live(&self, slot: Slot) -> bool {
        let header = self.slab.header(slot);
        self.queues
            .get(&header.queue)
            .is_some_and(|queue| header.sequence >= queue.record.floor)
    }

    /// Looks at the next slots for purged messages and frees them. Returns how many it looked at.
    fn reclaim(&mut self, slots: u32) -> u32 {
        if !self.has_garbage() {
            return 0;
        }
        let swept = self.sweep_jobs(slots);
        for looked in swept..slots {
            if self.garbage == 0 {
                return looked;
            }
            let slot = Slot(self.reclaim_cursor);
            self.reclaim_cursor = if slot.0 as usize + 1 >= self.slab.len() {
                0
            } else {
                slot.0 + 1
            };
            let header = self.slab.header(slot);
            if !header.is_free() && !header.is_output() && !header.is_staged() && !self.is_live(slot) {
                self.garbage -= 1;
                self.free(slot);
            }
        }
        slots
    }
}

/// Returns when something ends that began at this time and lasts so many seconds. The clock shows whole milliseconds, so it may have
/// begun almost one later: it ends one later, and never early.
pub(crate) fn ends_after(level: u32, begun: Timestamp, seconds: u32) -> Timestamp {
    let end = begun.plus_seconds(seconds);
    match level >= WHOLE_TIMES_LEVEL && seconds > 0 {
        true => end.plus(Duration::from_millis(1)),
        false => end,
    }
}

/// Returns a queue behind the name of its dead-letter queue.
fn redrive(queue: &Queue) -> Option<(QueueKey, QueueKey)> {
    let policy = queue.attributes().redrive_policy.as_ref()?;
    Some((policy.dead_letter_queue.clone(), queue.key().clone()))
}

/// Returns where a list begins: at this name, or before all of them.
fn first_key(tenant: TenantId, from: Option<&QueueName>) -> QueueKey {
    // "-" sorts before every other character of a queue name.
    let name = from
        .cloned()
        .unwrap_or_else(|| "-".parse().expect("a hyphen is a queue name"));
    QueueKey { tenant, name }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{EnqueueEntry, Handle, Outcome};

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
    fn a_list_finds_what_a_scan_of_all_names_finds() {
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
        let (dead, source) = (QueueId(1), QueueId(2));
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
        let (left, entries) = (
            partition.queues[&dead].counters().total(),
            partition.queues[&dead].late_ages_len(),
        );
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
