//! A TLS configuration that is replaced when its certificates are renewed.

use std::sync::Arc;

use parking_lot::RwLock;

/// A replaceable value that each new connection reads. Clones share the value.
#[derive(Debug, Clone, Default)]
pub struct RenewableValue<T>(Arc<RwLock<T>>);

impl<T: Clone> RenewableValue<T> {
    /// Creates the cell with its initial value.
    pub fn new(first: T) -> Self {
        Self(Arc::new(RwLock::new(first)))
    }

    /// Returns the latest value.
    pub fn current(&self) -> T {
        self.0.read().clone()
    }

    /// Replaces the value. Open connections keep the value that they started with.
    pub fn renew(&self, next: T) {
        *self.0.write() = next;
    }
}
