//! Consistency checks of the whole state, for tests, the simulator and restores.
//!
//! The checks walk all data, so they must stay off the hot path. No check may walk all messages once per group or
//! queue, because one account could then make a restore take hours.

use std::collections::{BTreeMap, BTreeSet};

use job_core::Home;
use types::{QueueId, Slot};

use crate::Partition;
use crate::accounts::usage::held_by;
use crate::messages::header::{Delivery, Header, NO_GROUP};
use crate::messages::history::NO_HISTORY;
use crate::queues::footprint::Footprint;
use crate::queues::order::{GroupPriority, Order, StandardOrder};
use crate::queues::queue::{Counters, Queue};

impl Partition {
    /// Panics if the state is inconsistent.
    pub fn check_invariants(&self) {
        let mut counters: BTreeMap<QueueId, Counters> = BTreeMap::new();
        let mut origins: BTreeMap<QueueId, u64> = BTreeMap::new();
        let mut groups: BTreeMap<u32, u32> = BTreeMap::new();
        let mut held: BTreeMap<QueueId, Footprint> = BTreeMap::new();
        let mut free = 0;
        let mut garbage = 0;
        let mut hidden = 0;
        let mut carried = 0;

        for at in 0..self.slab.len() {
            let slot = Slot(u32::try_from(at).expect("slots are 32 bits"));
            let header = self.slab.header(slot);
            free += usize::from(header.is_free());
            if header.is_free() || header.is_output() || header.is_staged() {
                continue;
            }

            carried += usize::from(header.is_job);
            let history = self.slab.history(slot);
            if history.origin != QueueId(0) {
                *origins.entry(history.origin).or_default() += 1;
            }
            if header.group != NO_GROUP {
                *groups.entry(header.group).or_default() += 1;
                assert_eq!(
                    self.groups.get(header.group).queue,
                    header.queue,
                    "group of another queue"
                );
            }

            if !self.is_live(slot) {
                garbage += 1;
                continue;
            }

            self.check_aging(slot);
            *counters
                .entry(header.queue)
                .or_default()
                .counter_mut(header.delivery) += 1;
            *held.entry(header.queue).or_default() += self.held_by(header);
            if header.delivery != Delivery::Available {
                hidden += 1;
            }
        }

        assert_eq!(free, self.slab.free.len(), "free list");
        self.check_jobs(carried);
        self.check_schedules();
        self.check_scheduled();
        assert_eq!(garbage, self.garbage.slots(), "slots to reclaim");
        assert_eq!(hidden, self.hidden, "messages with a running timer");

        for (id, queue) in &self.queues {
            assert_eq!(
                queue.counters,
                counters.remove(id).unwrap_or_default(),
                "counters of {}",
                queue.key()
            );
        }

        self.check_origins(&origins);
        self.catalog.check_invariants(&self.queues);
        let all = |queue: &Queue| held.get(&queue.id()).copied().unwrap_or_default();
        let queues = self.queues.values().map(|queue| (queue, all(queue)));
        self.accounts.check_invariants(queues, self.topics.held());

        self.check_groups(&groups);
        self.check_indexes();
    }

    fn check_indexes(&self) {
        self.check_timers();
        self.check_histories();
        self.check_tasks();
        self.check_limits();
        self.check_hosting();
        self.check_archives();
        self.check_dropped();
        self.check_dead_letters();
    }

    /// Checks each queue's counts of its dead letters by origin.
    fn check_dead_letters(&self) {
        let mut counted: BTreeMap<(QueueId, QueueId), u64> = BTreeMap::new();
        for (slot, header) in (0..).map(Slot).zip(self.slab.headers.iter()) {
            if self.is_live(slot) && !self.queues[&header.queue].is_dropped() {
                let origin = self.slab.history(slot).origin;
                if origin != QueueId(0) {
                    *counted.entry((header.queue, origin)).or_default() += 1;
                }
            }
        }

        let mut kept = BTreeMap::new();
        for queue in self.queues.values() {
            for (origin, count) in &queue.dead_letters {
                kept.insert((queue.id(), *origin), *count);
            }
        }
        assert_eq!(kept, counted, "counts of dead letters");
    }

    /// Checks the catalog's count of dead letters from each source queue.
    fn check_origins(&self, origins: &BTreeMap<QueueId, u64>) {
        let counted = self.catalog.origins().map(|(id, _, messages)| (id, messages));
        assert_eq!(
            counted.collect::<BTreeMap<_, _>>(),
            *origins,
            "dead-letter sources"
        );
    }

    pub(crate) fn held_by(&self, header: &Header) -> Footprint {
        let has_group = self.groups.is_named(header.group);
        held_by(&self.queues[&header.queue], header, has_group)
    }

    /// Checks that jobs and their messages refer to each other.
    fn check_jobs(&self, carried: usize) {
        self.jobs.check_invariants();
        assert!(self.outputs_match_jobs(), "outputs and their jobs");
        let is_there = |home: Home| self.queue(home.queue).is_some() && self.home(home.queue) == home;
        assert!(self.jobs.queues().all(is_there), "jobs of a queue that is gone");

        for queue in self.queues.values() {
            assert_eq!(
                (queue.job_bytes, queue.output_bytes),
                (
                    self.job_bytes(queue.id()),
                    self.jobs.outputs_of(self.home(queue.id())).1
                ),
                "jobs of {}",
                queue.key()
            );
        }

        let is_marked = |slot: &Slot| self.slab.header(*slot).is_job;
        let named: Vec<_> = self.jobs.slots().collect();
        assert!(named.iter().all(is_marked), "a job names a message of no job");
        assert_eq!(
            named.len(),
            carried,
            "a message names a job that does not name it"
        );
    }

    /// Checks that a timer will end every delay and lease. In a FIFO queue only the first delayed message needs a
    /// timer, because the others follow it.
    fn check_timers(&self) {
        let is_timed = |slot: Slot| self.slab.history(slot).timer_at <= self.hidden_until(slot);
        for at in 0..self.slab.len() {
            let slot = Slot(u32::try_from(at).expect("slots are 32 bits"));
            let header = self.slab.header(slot);
            let is_hidden = !header.is_free() && self.is_live(slot) && header.delivery != Delivery::Available;
            let follows =
                header.delivery == Delivery::Delayed && self.queue(header.queue).is_some_and(Queue::is_fifo);
            assert!(!is_hidden || follows || is_timed(slot), "slot {slot}: no timer");
        }

        for queue in self.queues.values() {
            let Order::Fifo(fifo) = &queue.order else {
                continue;
            };
            let delayed: Vec<_> = fifo.delayed(&self.slab, queue.id()).collect();
            assert_eq!(
                delayed.len() as u64,
                queue.counters.delayed,
                "delays of {}",
                queue.key()
            );
            assert!(
                delayed.first().is_none_or(|slot| is_timed(*slot)),
                "no timer for the first delay of {}",
                queue.key()
            );
        }
    }

    /// Checks that every history record belongs to exactly one message or is on the free list.
    fn check_histories(&self) {
        let named = self.slab.headers.iter().map(|header| header.history);
        let named = named.filter(|place| *place != NO_HISTORY);
        let mut places: Vec<_> = named.chain(self.slab.histories.free.iter().copied()).collect();
        places.sort_unstable();
        let all = 0..self.slab.histories.records.len();
        assert!(
            all.eq(places.iter().map(|place| *place as usize)),
            "a history of no message, or of two"
        );
    }

    /// Returns the messages that no purge has removed, each with its queue.
    fn messages_above_floor(&self) -> impl Iterator<Item = (&Header, &Queue)> {
        self.slab.headers.iter().filter_map(|header| {
            let queue = self.queue(header.queue)?;
            (header.sequence >= queue.record.floor).then_some((header, queue))
        })
    }

    fn check_groups(&self, messages: &BTreeMap<u32, u32>) {
        let mut shares = vec![(0, 0); self.groups.groups.len()];
        for (header, _) in self
            .messages_above_floor()
            .filter(|(header, _)| header.group != NO_GROUP)
        {
            let (available, in_flight) = &mut shares[header.group as usize];
            *available += u32::from(header.delivery == Delivery::Available);
            *in_flight += u32::from(header.delivery == Delivery::InFlight);
        }

        for (at, share) in shares.into_iter().enumerate() {
            let index = u32::try_from(at).expect("group indexes are 32 bits");
            let group = self.groups.get(index);
            assert_eq!(
                group.messages,
                messages.get(&index).copied().unwrap_or_default(),
                "group {index}"
            );

            let Some(queue) = self.queues.get(&group.queue) else {
                continue;
            };
            if queue.record.generation != group.generation || queue.is_internal() {
                continue;
            }
            assert_eq!(
                self.groups.is_blocked(index),
                queue.blocks_group(&group.name),
                "block of group {index}"
            );
            let fifo = match &queue.order {
                Order::Standard(standard) => {
                    self.check_share(standard, index, share);
                    continue;
                }
                Order::Fifo(fifo) => fifo,
            };

            let head = self.groups.head(index);
            let is_held = (group.ticket == 0 && queue.holds_group(index)) || self.groups.is_blocked(index);
            let is_servable =
                !is_held && head.is_some_and(|slot| self.slab.header(slot).delivery == Delivery::Available);
            assert_eq!(
                group.ticket != 0,
                is_servable,
                "place of group {index} in the order of service"
            );
            let place = fifo.ready.get(&group.ticket);
            assert!(
                !is_servable || place == Some(&index),
                "group {index} is not in the order of service"
            );

            let mut previous = None;
            let mut next = head;
            while let Some(slot) = next {
                let header = self.slab.header(slot);
                assert!(
                    previous < Some(header.sequence),
                    "group {index} is not in order of sequence"
                );
                assert_eq!(header.group, index, "slot {slot} is in the list of another group");
                previous = Some(header.sequence);
                next = Some(self.slab.links(slot).next)
                    .filter(|next| *next != crate::messages::slab::NO_SLOT)
                    .map(Slot);
            }
        }
    }

    /// Checks the counts of a standard queue's group, and the group's position in the service order.
    fn check_share(&self, standard: &StandardOrder, index: u32, (available, in_flight): (u32, u32)) {
        assert_eq!(
            self.groups.share_counts(index),
            (available, in_flight),
            "share of group {index}"
        );

        let place = GroupPriority {
            in_flight,
            ticket: self.groups.get(index).ticket,
            group: index,
        };
        assert_eq!(
            standard.groups.contains(&place),
            available > 0 && !self.groups.is_blocked(index),
            "place of group {index}"
        );
    }

    /// Checks that each running move task has the correct count of remaining messages, and that the task tables agree
    /// with the queues.
    fn check_tasks(&self) {
        self.tasks.check_invariants();
        let sources: BTreeSet<_> = self.tasks.running().iter().map(|(_, source)| *source).collect();
        let emptied = |queue: &&Queue| queue.record.moving.is_some();
        let emptied = self.queues.values().filter(emptied).map(Queue::id);
        assert_eq!(
            emptied.collect::<BTreeSet<_>>(),
            sources,
            "queues that are emptied"
        );

        let mut left: BTreeMap<QueueId, u64> = BTreeMap::new();
        for (header, queue) in self.messages_above_floor() {
            if queue
                .record
                .moving
                .is_some_and(|moving| header.sequence < moving.boundary)
            {
                *left.entry(header.queue).or_default() += 1;
            }
        }

        let mut selected = self.find_selected();
        for (id, queue) in &self.queues {
            let found = selected.remove(id).unwrap_or_default();
            assert_eq!(queue.selected, found, "selected messages of {}", queue.key());
            let Some(moving) = queue.record.moving else {
                continue;
            };
            if let Order::Fifo(fifo) = &queue.order {
                let passed = fifo.ready.range(..=moving.passed);
                let mut heads = passed.filter_map(|(_, group)| self.groups.head(*group));
                assert!(
                    heads.all(|slot| self.slab.header(slot).sequence >= moving.boundary),
                    "a group was passed over that the task of {} has to look at",
                    queue.key()
                );
            }
            assert_eq!(
                left.remove(id).unwrap_or_default(),
                moving.remaining,
                "messages left to the task of {}",
                queue.key()
            );
        }
    }
}
