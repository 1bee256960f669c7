//! The open connections of a port, with the total and per-address limits and the watchdog.
//!
//! A full table rejects a new connection. The port then evicts other connections, in an order defined in `eviction.rs`.

use std::net::IpAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use admission::{Meters, Permit, Pool, Resource, counted_as};
use parking_lot::Mutex;
use telemetry::RefusalReason;

use super::connection::{Connection, Order, Phase};

/// Default interval of the watchdog. Connection timeouts are only as precise as this interval.
pub(crate) const WATCHDOG: Duration = Duration::from_secs(5);
/// Idle timeout below which the watchdog runs every second.
const SHORT_IDLE_TIMEOUT: Duration = Duration::from_secs(30);
/// Number of connections up to which an address counts as having few (`Connection::is_one_of_few`). Eviction on the
/// control port also compares the connection counts of addresses in multiples of this number.
pub(super) const FEW: u64 = 8;

/// The connections of one port.
#[derive(Debug)]
pub(crate) struct ConnectionTable {
    pub(crate) max: usize,
    all: Pool<()>,
    by_address: Pool<IpAddr>,
    /// The connections, oldest first.
    open: Mutex<Vec<Weak<Connection>>>,
    /// Counter that numbers connections and requests in order of arrival.
    pub(super) sequence: AtomicU64,
}

/// Returns the interval at which [`ConnectionTable::watch`] must be called.
pub(crate) fn watch_interval(idle_timeout: Duration) -> Duration {
    if idle_timeout < SHORT_IDLE_TIMEOUT {
        Duration::from_secs(1)
    } else {
        WATCHDOG
    }
}

impl ConnectionTable {
    pub(crate) fn new(resource: Resource, max: u32, per_address_max: Option<u32>, meters: &Meters) -> Self {
        let per_address = resource.rule(per_address_max.map_or(u64::MAX, u64::from));
        Self {
            max: max as usize,
            all: Pool::new(resource, resource.rule(max.into()), meters),
            // The port-wide pool already reports these connections in the metrics, so this pool gets dummy meters.
            by_address: Pool::new(resource, per_address, &Meters::default()),
            open: Mutex::default(),
            sequence: AtomicU64::new(0),
        }
    }

    /// Adds a connection, which holds its slot until it is dropped or evicted. A trusted proxy is exempt from the
    /// per-address limit.
    pub(crate) fn admit(&self, peer: IpAddr, is_proxy: bool) -> Result<Arc<Connection>, RefusalReason> {
        let of_address = (!is_proxy).then(|| self.admit_address(peer)).transpose()?;
        let of_all = self.all.try_acquire((), 1).or(Err(RefusalReason::Connections))?;

        let is_one_of_few = is_proxy || self.by_address.share(counted_as(peer)).own <= FEW;
        let connection = Arc::new(Connection::new(peer, (of_all, of_address), is_one_of_few));
        self.touch(&connection);

        let mut open = self.open.lock();
        if open.len() >= 2 * self.max {
            open.retain(|connection| connection.strong_count() > 0);
        }
        open.push(Arc::downgrade(&connection));
        Ok(connection)
    }

    /// Takes one of an address's slots, for a connection or for a request that a trusted proxy forwards.
    pub(crate) fn admit_address(&self, address: IpAddr) -> Result<Permit<IpAddr>, RefusalReason> {
        let permit = self.by_address.try_acquire(counted_as(address), 1);
        permit.or(Err(RefusalReason::AddressConnections))
    }

    /// Marks a connection as the most recently used.
    pub(crate) fn touch(&self, connection: &Connection) {
        let sequence = self.sequence.fetch_add(1, Ordering::Relaxed) + 1;
        connection.sequence.store(sequence, Ordering::Relaxed);
    }

    /// Returns the open connections, the oldest first.
    pub(super) fn open(&self) -> Vec<Arc<Connection>> {
        let mut open = self.open.lock();
        open.retain(|connection| connection.strong_count() > 0);
        open.iter().filter_map(Weak::upgrade).collect()
    }

    /// Returns whether an evicted connection has not closed its socket yet.
    pub(crate) fn is_evicting(&self) -> bool {
        self.open().iter().any(|connection| connection.is_evicted())
    }

    /// Runs one watchdog check on every connection, timing out clients that are too slow.
    pub(crate) fn watch(&self, idle_timeout: Duration) {
        let seconds = u32::try_from(watch_interval(idle_timeout).as_secs()).unwrap_or(1);
        for connection in self.open() {
            connection.check_timeouts(seconds, idle_timeout);
        }
    }

    /// Orders every connection to finish its current request and close.
    pub(crate) fn finish(&self) {
        self.order(Order::Finish, |_| true);
    }

    /// Closes connections that are idle or have an incomplete request. A stopping server has not accepted those
    /// requests.
    pub(crate) fn close_incomplete(&self) {
        self.order(Order::Close, |connection| {
            matches!(connection.phase(), Phase::Idle | Phase::Head | Phase::Body)
        });
    }

    /// Closes connections whose clients have not read for two watchdog checks, so that slow clients do not delay a
    /// shutdown.
    pub(crate) fn close_unread(&self) {
        self.order(Order::Close, |connection| {
            connection.phase() == Phase::Answering && connection.stalled_for() >= 2
        });
    }

    fn order(&self, order: Order, applies_to: impl Fn(&Connection) -> bool) {
        for connection in self.open().iter().filter(|connection| applies_to(connection)) {
            connection.escalate(order);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    impl ConnectionTable {
        pub(crate) fn with_max(max: u32) -> Self {
            Self::new(Resource::Connections, max, None, &Meters::default())
        }

        pub(crate) fn connect(&self, address: [u8; 4]) -> Arc<Connection> {
            self.admit(address.into(), false).unwrap()
        }

        pub(crate) fn used(&self) -> u64 {
            self.all.used()
        }
    }

    #[test]
    fn one_address_leaves_connections_for_the_others() {
        let table = ConnectionTable::new(Resource::Connections, 3, Some(2), &Meters::default());
        let admit = |address: &str| table.admit(address.parse().unwrap(), false);
        let refused = |address| admit(address).unwrap_err();
        let first = admit("10.0.0.1").unwrap();
        let second = admit("::ffff:10.0.0.1").unwrap();
        assert_eq!(refused("10.0.0.1"), RefusalReason::AddressConnections);
        let third = admit("10.0.0.2").unwrap();
        assert_eq!(refused("10.0.0.3"), RefusalReason::Connections);
        assert_eq!(table.used(), 3);
        drop(first);
        let fourth = admit("10.0.0.1").unwrap();
        drop((second, third, fourth));
        assert_eq!((table.used(), table.by_address.used()), (0, 0));
    }

    #[test]
    fn a_port_without_a_watchdog_forgets_closed_connections() {
        let table = ConnectionTable::with_max(3);
        (0..100).for_each(|_| drop(table.connect([10, 0, 0, 1])));
        assert!(table.open.lock().len() <= 6);
    }
}
