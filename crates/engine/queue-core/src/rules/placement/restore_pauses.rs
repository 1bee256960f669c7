//! Keeps the marks of a restore's pauses accurate, from [`SAFE_DEFAULTS_LEVEL`] on.
//!
//! An operator who pauses or resumes a marked webhook or schedule takes it over from the restore, so the mark is removed.

use std::sync::Arc;

use types::QueueId;

use crate::{Partition, RestorePause, SAFE_DEFAULTS_LEVEL};

impl Partition {
    /// Returns whether a queue has the mark of `pause`, and the feature level gives marks an effect.
    pub(crate) fn has_restore_pause(&self, id: QueueId, pause: &RestorePause) -> bool {
        self.level >= SAFE_DEFAULTS_LEVEL
            && self
                .queue(id)
                .is_some_and(|queue| pause.is_in(&queue.record.settings.tags))
    }

    /// Adds the mark of `pause` to a queue.
    pub(crate) fn mark_restore_pause(&mut self, id: QueueId, pause: &RestorePause) {
        if self.level >= SAFE_DEFAULTS_LEVEL
            && let Some(queue) = self.queues.get_mut(&id)
        {
            Arc::make_mut(&mut queue.record.settings).tags.set(&[pause.tag()]);
            self.accounts.recount_own(queue);
        }
    }

    /// Removes the mark of `pause` from a queue, if the queue has that mark.
    pub(crate) fn unmark_restore_pause(&mut self, id: QueueId, pause: &RestorePause) {
        if self.has_restore_pause(id, pause)
            && let Some(queue) = self.queues.get_mut(&id)
        {
            let tags = &mut Arc::make_mut(&mut queue.record.settings).tags;
            tags.remove(&[pause.key()]);
            self.accounts.recount_own(queue);
        }
    }

    /// Pauses the existing queue of a webhook into which a restore returns messages. A queue that is paused already
    /// gets no mark.
    pub(super) fn pause_refilled_webhook(&mut self, id: QueueId) {
        if self.level < SAFE_DEFAULTS_LEVEL || self.queue(id).is_none_or(|queue| queue.is_paused) {
            return;
        }

        self.note_hold(id);
        if let Some(queue) = self.queues.get_mut(&id) {
            queue.is_paused = true;
        }
        self.mark_restore_pause(id, &RestorePause::Webhook);
    }
}
