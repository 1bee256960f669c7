//! Deletes or releases the live messages that wait behind replays, together with the replays' target queue.

use types::{QueueId, TopicKey};

use super::archive::create_internal_queue;
use super::replay::release_withheld;
use crate::queues::queue::Role;
use crate::{Partition, SAFE_DEFAULTS_LEVEL};

/// A replay that has withheld messages.
struct WithholdingReplay {
    topic: TopicKey,
    archive: QueueId,
    /// The number of the replay's subscription.
    number: u32,
    withheld: QueueId,
}

impl Partition {
    /// Moves all withheld messages of a queue to its end, in order. Use this only on a state from a backup, whose replays
    /// do not continue.
    pub fn release_all_withheld(&mut self, target: QueueId) {
        for found in self.withholding_replays(target) {
            let mut replay = self.topics.archives[&found.archive].replays[&found.number].clone();
            while replay.withheld.is_some() {
                release_withheld(self, &found.topic, &mut replay);
            }
            self.archive_mut(found.archive)
                .replays
                .insert(found.number, replay);
        }
        self.end_change();
    }

    /// Deletes the withheld messages of a queue that is being purged or deleted, and returns their number. Below
    /// [`SAFE_DEFAULTS_LEVEL`], the messages stay until their replay ends.
    pub(in crate::commands) fn delete_withheld(&mut self, target: QueueId) -> u64 {
        if self.level < SAFE_DEFAULTS_LEVEL {
            return 0;
        }

        let mut deleted = 0;
        for found in self.withholding_replays(target) {
            deleted += self.queues[&found.withheld].counters.total();
            self.remove_queue(found.withheld);

            // The replay continues, so later live messages must still wait behind it.
            let empty = create_internal_queue(self, &found.topic, Role::Withheld, u32::MAX);
            let replay = self.archive_mut(found.archive).replays.get_mut(&found.number);
            replay.expect("the replay was found above").withheld = Some(empty);
        }
        deleted
    }

    fn withholding_replays(&self, target: QueueId) -> Vec<WithholdingReplay> {
        let Some(target) = self.queue(target).filter(|queue| queue.is_fifo()) else {
            return Vec::new();
        };

        let mut found = Vec::new();
        for (id, archive) in &self.topics.archives {
            for (number, replay) in &archive.replays {
                if let Some(withheld) = replay.withheld
                    && archive.topic.queue(&replay.target) == *target.key()
                    && self.queues[&withheld].counters.total() > 0
                {
                    found.push(WithholdingReplay {
                        topic: archive.topic.clone(),
                        archive: *id,
                        number: *number,
                        withheld,
                    });
                }
            }
        }
        found
    }
}
