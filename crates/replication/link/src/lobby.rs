//! The lobby, which tracks the accepted connections whose handshake is not finished.
//!
//! Their number is limited, and a new connection evicts the oldest. A handshake takes a few round trips, so a flood
//! would always evict a distant node. Connections from known node addresses are therefore evicted last.

use std::collections::{BTreeMap, VecDeque};
use std::net::IpAddr;

use tokio::sync::oneshot;

/// Maximum number of remembered node addresses. A cluster has far fewer nodes.
const ADDRESSES_MAX: usize = 256;

/// The eviction key of a connection with an unfinished handshake. The lowest key is evicted first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct EvictionKey {
    is_from_node: bool,
    number: u64,
}

#[derive(Debug, Default)]
pub(crate) struct Lobby {
    handshakes: BTreeMap<EvictionKey, oneshot::Sender<()>>,
    next: u64,
    /// Addresses that this node has dialled or from which a node has authenticated, with the most recent at the back.
    nodes: VecDeque<IpAddr>,
}

impl Lobby {
    /// Records that an address belongs to a node.
    pub(crate) fn add_node_address(&mut self, address: IpAddr) {
        let address = address.to_canonical();
        self.nodes.retain(|known| *known != address);
        if self.nodes.len() >= ADDRESSES_MAX {
            self.nodes.pop_front();
        }
        self.nodes.push_back(address);
    }

    /// Admits a connection. Returns its eviction key, a receiver that completes if the connection is evicted, and
    /// whether the limit `max` forced an eviction. The evicted connection can be the new one.
    pub(crate) fn enter(
        &mut self,
        from: Option<IpAddr>,
        max: usize,
    ) -> (EvictionKey, oneshot::Receiver<()>, bool) {
        self.next += 1;
        let key = EvictionKey {
            is_from_node: from.is_some_and(|from| self.nodes.contains(&from.to_canonical())),
            number: self.next,
        };

        let (stays, ends) = oneshot::channel();
        self.handshakes.insert(key, stays);
        let is_crowded = self.handshakes.len() > max;
        if is_crowded {
            self.handshakes.pop_first();
        }
        (key, ends, is_crowded)
    }

    pub(crate) fn leave(&mut self, key: EvictionKey) {
        self.handshakes.remove(&key);
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::oneshot::error::TryRecvError;

    use super::*;

    #[test]
    fn a_flood_from_other_addresses_pushes_no_node_out() {
        let mut lobby = Lobby::default();
        lobby.add_node_address([10, 0, 0, 1].into());
        let mut enter = |from: &str| lobby.enter(from.parse().ok(), 2).1;
        let mut node = enter("::ffff:10.0.0.1");
        let mut stranger = enter("10.1.0.0");
        for last in 1..=255 {
            enter(&format!("10.1.0.{last}"));
        }
        assert_eq!(stranger.try_recv(), Err(TryRecvError::Closed));
        assert_eq!(node.try_recv(), Err(TryRecvError::Empty));
        // Connections from one address still make way for each other.
        let _later = [enter("10.0.0.1"), enter("10.0.0.1")];
        assert_eq!(node.try_recv(), Err(TryRecvError::Closed));
    }
}
