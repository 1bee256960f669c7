//! Deletes or releases the live messages that wait behind replays, together with the replays' target queue.

use types::{QueueId, TopicKey};

use super::archive::create_internal_queue;
use super::replay::release_withheld;
use crate::queues::queue::Role;
use crate::{Partition, SAFE_DEFAULTS_LEVEL, Topic};

/// Maximum number of withheld messages that one command releases, so that the command delays other accounts only briefly.
const RELEASED_MAX: u64 = 65_536;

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
            self.release_replay(&found.topic, found.archive, found.number);
        }
        self.end_change();
    }

    /// Releases the messages that the replays of a topic withhold, because the topic's archive is being deleted. Releases
    /// nothing if there are more than [`RELEASED_MAX`], and the archive then cannot be deleted.
    pub(super) fn release_replays_of(&mut self, topic: &Topic) {
        let Some(settings) = topic.archive else { return };
        let replays = &self.topics.archives[&settings.queue].replays;
        let numbers: Vec<u32> = replays.keys().copied().collect();

        let queues = replays.values().filter_map(|replay| replay.withheld);
        let withheld: u64 = queues.map(|id| self.queues[&id].counters.total()).sum();
        if self.level < SAFE_DEFAULTS_LEVEL || withheld > RELEASED_MAX {
            return;
        }

        for number in numbers {
            self.release_replay(&topic.key, settings.queue, number);
        }
    }

    /// Moves all messages that one replay withholds to the replay's target.
    fn release_replay(&mut self, topic: &TopicKey, archive: QueueId, number: u32) {
        let mut replay = self.topics.archives[&archive].replays[&number].clone();
        while replay.withheld.is_some() {
            release_withheld(self, topic, &mut replay);
        }
        self.archive_mut(archive).replays.insert(number, replay);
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
