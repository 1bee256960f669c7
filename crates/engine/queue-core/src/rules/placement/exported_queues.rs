//! Exports selected queues from the state in a backup, together with the data that their jobs need from other queues.

use std::collections::BTreeSet;

use job_core::{PartSearch, RowId};
use types::{LogIndex, QueueId, Slot};

use crate::rules::queues::subscribers::topics_in_account;
use crate::stored::account_image::{Reach, SnapshotSubset};
use crate::{ExportedAccount, Partition, legacy};

impl Partition {
    /// Returns the sorted slots whose contents are needed to restore `queues`.
    pub fn slots_of_queues(&self, queues: &BTreeSet<QueueId>) -> Vec<Slot> {
        self.reach(queues).slots
    }

    /// Exports selected queues of one account from a state whose last entry is `last`. The state may be of any earlier
    /// version.
    pub fn export_queues(mut self, queues: &BTreeSet<QueueId>, last: LogIndex) -> ExportedAccount {
        // An account image always follows the rules of level 15 or later, at which partitions began.
        self.raise_level(legacy::LEVEL_15, last);
        // Record which queues are blocked by a pause or a limit now, because blocked time does not count towards
        // retention, and the target queue may no longer be paused or limited.
        queues.iter().for_each(|id| self.note_hold(*id));

        // Subscriptions are not exported, so the queue itself has to record that its group had a filter.
        for id in queues {
            if self.is_queue_of_filtered_group(*id) {
                self.set_filtered_group_tag(*id, true);
            }
        }

        let own = queues.iter().filter_map(|id| self.queue(*id));
        let messages = own.map(|queue| queue.counters().total()).sum();

        let reach = self.reach(queues);
        let state = self.snapshot();
        drop(self);
        ExportedAccount {
            queues: queues.len() as u64,
            messages,
            ..ExportedAccount::from_subset(&SnapshotSubset::from_reach(&state, reach), &state, last)
        }
    }

    fn is_queue_of_filtered_group(&self, id: QueueId) -> bool {
        let Some(queue) = self.queue(id) else {
            return false;
        };
        let key = queue.key();

        topics_in_account(self, key.tenant).any(|topic| {
            let mut subscriptions = topic.subscriptions.values();
            subscriptions.any(|one| one.queue.as_ref() == Some(&key.name) && topic.is_filtered_group(one))
        })
    }

    /// Collects the data needed to restore `queues`: their messages and jobs, the jobs whose dead letters are in these
    /// queues, and all workflow parts of the collected jobs.
    fn reach(&self, queues: &BTreeSet<QueueId>) -> Reach {
        let is_own = |slot: &Slot| queues.contains(&self.slab.header(*slot).queue) && self.is_live(*slot);
        let mut reach = Reach {
            queues: queues.clone(),
            rows: BTreeSet::new(),
            slots: (0..).map(Slot).take(self.slab.len()).filter(is_own).collect(),
        };

        let own = self
            .jobs
            .live_rows()
            .filter(|(_, home)| queues.contains(&home.queue));
        let carried = reach.slots.iter().filter_map(|slot| self.jobs.at(*slot));
        let mut found: Vec<RowId> = own.chain(carried).map(|(row, _)| row).collect();
        while let Some(id) = found.pop() {
            let kept = self
                .jobs
                .kept_record(id)
                .and_then(|record| record.job.extras().output);
            reach.slots.extend(kept.map(|output| output.slot));
            if self.jobs.live_home(id).is_none() || !reach.rows.insert(id) {
                continue;
            }

            let row = self.jobs.read(id);
            reach.queues.insert(row.home.queue);
            if let Some(slot) = row.slot.filter(|slot| self.is_live(*slot) && !is_own(slot)) {
                reach.queues.insert(self.slab.header(slot).queue);
                reach.slots.push(slot);
            }
            reach
                .slots
                .extend(row.job.extras().output.map(|output| output.slot));
            found.extend(self.jobs.parts(&row.job, &PartSearch::default()));
        }

        reach.slots.sort_unstable();
        reach
    }
}
