//! A shared value whose changes tasks can wait for.

use std::pin::pin;

use parking_lot::Mutex;
use tokio::sync::Notify;

/// A shared value whose changes tasks can wait for. Waiters wake in FIFO order, which keeps simulations deterministic.
/// Tokio's `watch` wakes them in random order.
#[derive(Debug, Default)]
pub(crate) struct Condition<T> {
    value: Mutex<T>,
    changed: Notify,
}

impl<T> Condition<T> {
    pub(crate) fn new(value: T) -> Self {
        let value = Mutex::new(value);
        let changed = Notify::new();
        Self { value, changed }
    }

    /// Calls a function with a reference to the current value.
    pub(crate) fn inspect<R>(&self, inspect: impl FnOnce(&T) -> R) -> R {
        inspect(&self.value.lock())
    }

    /// Changes the value, and wakes all waiters.
    pub(crate) fn change<R>(&self, change: impl FnOnce(&mut T) -> R) -> R {
        let result = change(&mut self.value.lock());
        self.changed.notify_waiters();
        result
    }

    /// Waits until `result_of` returns `Some` for the current value.
    pub(crate) async fn wait<R>(&self, mut result_of: impl FnMut(&T) -> Option<R>) -> R {
        loop {
            let mut changed = pin!(self.changed.notified());
            // Register before checking the value, so that no change is missed.
            changed.as_mut().enable();
            if let Some(result) = self.inspect(&mut result_of) {
                return result;
            }
            changed.await;
        }
    }
}
