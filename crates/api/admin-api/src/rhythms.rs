//! The rhythms of queues, which outlast a restart so that a periodic consumer raises no false alarm after it.

use std::fmt;
use std::sync::Arc;

use diagnosis::samples::{Rhythms, Sample};
use parking_lot::Mutex;

/// A function that stores the rhythms for the next process. It may block.
type Save = Box<dyn Fn(&Rhythms) + Send>;

/// The rhythms of all partitions.
pub struct RhythmMemory {
    known: Mutex<Arc<Rhythms>>,
    /// The lock is held while the rhythms are stored, so that the last call stores the latest ones.
    save: Mutex<Save>,
}

impl RhythmMemory {
    /// Creates a memory with the rhythms that an earlier process has stored.
    pub fn new(known: Rhythms, save: impl Fn(&Rhythms) + Send + 'static) -> Self {
        Self {
            known: Mutex::new(Arc::new(known)),
            save: Mutex::new(Box::new(save)),
        }
    }

    pub(crate) fn known(&self) -> Arc<Rhythms> {
        Arc::clone(&self.known.lock())
    }

    /// Takes over the rhythms of a partition's sample, and stores them in the background if they have changed.
    /// `is_whole` means that there is no other partition.
    pub(crate) fn update(self: &Arc<Self>, before: Option<&Sample>, sample: &Sample, is_whole: bool) {
        if before.is_some_and(|before| before.rhythms().eq(sample.rhythms())) {
            return;
        }

        let mut known = self.known.lock();
        let mut updated = if is_whole {
            Rhythms::new()
        } else {
            Rhythms::clone(&known)
        };
        for (key, _) in before.into_iter().flat_map(Sample::rhythms) {
            updated.remove(key);
        }
        updated.extend(sample.rhythms().map(|(key, pauses)| (key.clone(), pauses)));

        if updated != **known {
            *known = Arc::new(updated);
            let memory = Arc::clone(self);
            tokio::task::spawn_blocking(move || {
                let save = memory.save.lock();
                save(&memory.known());
            });
        }
    }
}

impl fmt::Debug for RhythmMemory {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("RhythmMemory").finish_non_exhaustive()
    }
}
