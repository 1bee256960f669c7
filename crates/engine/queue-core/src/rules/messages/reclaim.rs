//! Background work that frees memory: the slots of purged messages, and expired deduplication ids.

use types::Timestamp;

use crate::legacy;
use crate::partition::state::Partition;

impl Partition {
    /// Returns the earliest time at which a tick can free expired deduplication ids.
    pub fn next_ids_over(&self) -> Option<Timestamp> {
        let of_topics = self.topics.next_ids_over().map(|(at, _)| *at);
        self.accounts.next_ids_over().into_iter().chain(of_topics).min()
    }

    pub(crate) fn forget_ids(&mut self, mut most: u32) {
        // Process the queues in a fixed order, because the choice of ids to remove affects the replicated state.
        for id in self.accounts.queues_with_ids_over(self.clock) {
            let Some(queue) = self.queues.get_mut(&id).filter(|_| most > 0) else {
                return;
            };
            most -= queue.deduplication.forget(self.clock, most);
            // Below level 11, ticks leave expired receive attempt ids alone.
            if self.level >= legacy::LEVEL_11 {
                most -= queue.attempts.forget(self.clock, most);
            }
            self.accounts.recount_ids(queue);
        }
    }

    /// Returns whether anything is left to reclaim: slots or jobs of purged or deleted queues, or workflow parts of
    /// cancelled or removed jobs.
    pub fn has_garbage(&self) -> bool {
        !self.garbage.is_empty() || self.jobs.stale() > 0 || self.jobs.has_chores()
    }

    /// Frees the data that `has_garbage` reports, inspecting at most `slots` items. Returns the number of items
    /// inspected.
    pub(crate) fn reclaim(&mut self, slots: u32) -> u32 {
        if !self.has_garbage() {
            return 0;
        }

        let tended = self.tend_families(slots);
        let swept = tended + self.sweep_jobs(slots - tended);

        for looked in swept..slots {
            if self.garbage.is_empty() {
                return looked;
            }
            let slot = self.garbage.next_slot(self.slab.len());
            let header = self.slab.header(slot);
            if !header.is_free() && !header.is_output() && !header.is_staged() && !self.is_live(slot) {
                self.garbage.remove_one();
                self.free(slot);
            }
        }
        slots
    }
}
