//! The running hash that nodes compare, and the feature level that they agree on.

use types::LogIndex;

use crate::protocol::running_hash::RunningHash;
use crate::{Outcome, Partition, SAFE_DEFAULTS_LEVEL, legacy};

impl Partition {
    /// Adds the hash of an entry to the running hash, before the entry's commands are applied. Nodes therefore compare
    /// the entries as well as the outcomes.
    pub fn begin_entry(&mut self, entry_hash: u64) {
        self.running_hash.add(entry_hash);
    }

    /// Returns the running hash of the entries and outcomes applied so far.
    pub fn running_hash(&self) -> RunningHash {
        self.running_hash
    }

    /// Returns the feature level that every node of the cluster supports, or 0 before the first `RaiseLevel`.
    pub fn level(&self) -> u32 {
        self.level
    }

    /// Raises the feature level, and ignores a lower level. The running hash restarts here, so that nodes that ran
    /// different versions can be compared from this entry on.
    pub(crate) fn raise_level(&mut self, level: u32, index: LogIndex) -> Outcome {
        if level > self.level {
            // From level 11 on, each account has its own timers.
            if self.level < legacy::LEVEL_11 && level >= legacy::LEVEL_11 {
                self.separate_timers();
            }
            // From level 15 on, a job ages only while it is due and unclaimed.
            let pauses_ages = self.level < legacy::LEVEL_15 && level >= legacy::LEVEL_15;
            let completes_jobs = self.level < SAFE_DEFAULTS_LEVEL && level >= SAFE_DEFAULTS_LEVEL;
            self.level = level;
            if pauses_ages {
                self.pause_ages();
            }
            if completes_jobs {
                self.complete_old_jobs();
            }

            self.accounts.raise_level(level, self.queues.values_mut());
            // `pass_gate` added an offset to `index` for use in content ids. Subtract the offset to get the real log
            // index.
            self.running_hash = RunningHash {
                since: LogIndex(index.0.saturating_sub(self.hosting.root.base)),
                hash: 0,
            };
        }
        Outcome::Done
    }
}
