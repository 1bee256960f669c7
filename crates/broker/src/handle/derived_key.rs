//! Keys that are the same on every node, for other purposes than receipt handles.

use crate::handle::broker::Broker;
use crate::protocol::error::BrokerError;

impl Broker {
    /// Returns the key for a purpose. Fails until this node has the first seal key.
    pub fn derived_key(&self, purpose: &[u8]) -> Result<[u8; 32], BrokerError> {
        self.knows_handles()?;
        let key = self.shared.seals.get().and_then(|sealer| sealer.derive(purpose));
        key.ok_or(BrokerError::NoLeader)
    }
}
