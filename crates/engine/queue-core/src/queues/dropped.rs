//! The counts of a queue's dead letters and dropped messages by origin. `rules/messages/dropping.rs` fills the queue of
//! dropped messages.

use std::sync::Arc;

use types::QueueId;

use super::queue::Queue;
use crate::messages::history::History;

impl Queue {
    /// Counts a message that enters (1) or leaves (-1) this queue under its origin, if the message has one.
    #[inline]
    pub(crate) fn count_origin(&mut self, history: &History, change: i64) {
        if self.is_dropped() {
            self.count_dropped(history, change);
        } else if history.origin != QueueId(0) {
            self.count_dead_letter(history.origin, change);
        }
    }

    fn count_dead_letter(&mut self, origin: QueueId, change: i64) {
        let count = self.dead_letters.entry(origin).or_default();
        *count = count.wrapping_add_signed(change);
        if *count == 0 {
            self.dead_letters.remove(&origin);
        }
    }

    /// Counts a dropped message that enters (1) or leaves (-1) this queue.
    pub(crate) fn count_dropped(&mut self, history: &History, change: i64) {
        let Some(cause) = history.drop_cause else {
            return;
        };

        let count = self.dropped.entry((history.origin, cause)).or_default();
        *count = count.wrapping_add_signed(change);
        if *count == 0 {
            self.dropped.remove(&(history.origin, cause));
        }
    }

    /// Sets the retention period, without the limits that apply to clients. The caller must update the expiry timer.
    pub(crate) fn set_retention(&mut self, seconds: u32) {
        let settings = Arc::make_mut(&mut self.record.settings);
        settings.attributes.message_retention_seconds = seconds;
    }

    /// Returns whether this is the queue of a removed webhook, whose messages are still being dropped. No client can set
    /// a retention of 0.
    pub(crate) fn is_closing(&self) -> bool {
        self.attributes().message_retention_seconds == 0 && self.is_webhook()
    }
}
