//! The counts of an account's queue of dropped messages. `rules/messages/dropping.rs` fills that queue.

use std::sync::Arc;

use super::queue::Queue;
use crate::messages::history::History;

impl Queue {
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
