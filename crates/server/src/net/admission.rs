//! Who gets a connection to the data port: all for whom there is room, and of one address not more than its share. When there
//! is no room, [`super::connection::Connections::make_room`] ends those that are missed least.

use std::collections::HashMap;
use std::net::{IpAddr, Ipv6Addr};
use std::os::fd::AsRawFd;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use telemetry::{Metrics, RefusalReason};
use tracing::warn;

use super::open_files::OpenFiles;

/// The part of an IPv6 address that names a network; the rest of it one client can choose as it likes.
const IPV6_NETWORK: u128 = !(u64::MAX as u128);
/// Connections of one address from which on it has many.
pub(crate) const FEW: usize = 8;

/// Counts the open connections, and refuses those that are too many.
#[derive(Debug)]
pub(crate) struct Admission {
    connections_max: u32,
    /// Most connections of one address; `None` for any number.
    per_address_max: Option<u32>,
    open_files: OpenFiles,
    metrics: Arc<Metrics>,
    open: Mutex<Open>,
}

/// What is open.
#[derive(Debug, Default)]
struct Open {
    all: u32,
    by_address: HashMap<IpAddr, u32>,
    /// How many were refused since the log said so, and why the last one was.
    refused: Option<(u64, RefusalReason)>,
}

/// A connection that counts as open until this is dropped.
#[derive(Debug)]
pub(crate) struct Admitted {
    admission: Arc<Admission>,
    client: IpAddr,
    /// Whether its address had few connections when it came.
    pub(crate) is_one_of_few: bool,
    /// Whether it comes from a trusted proxy.
    pub(crate) is_proxy: bool,
}

/// A request through a trusted proxy. It counts as a connection of its client until this is dropped.
#[derive(Debug)]
pub(crate) struct ForwardedPlace {
    admission: Arc<Admission>,
    address: IpAddr,
}

impl Open {
    fn leave(&mut self, address: IpAddr) {
        if let Some(own) = self.by_address.get_mut(&address) {
            *own -= 1;
            if *own == 0 {
                self.by_address.remove(&address);
            }
        }
    }
}

impl Admission {
    pub(crate) fn new(
        connections_max: u32,
        per_address_max: Option<u32>,
        open_files: OpenFiles,
        metrics: Arc<Metrics>,
    ) -> Arc<Self> {
        Arc::new(Self {
            connections_max,
            per_address_max,
            open_files,
            metrics,
            open: Mutex::default(),
        })
    }

    /// Counts a connection as open, unless that would be one too many.
    pub(crate) fn admit(
        self: &Arc<Self>,
        client: IpAddr,
        connection: &impl AsRawFd,
    ) -> Result<Admitted, RefusalReason> {
        self.admit_as(client, false, connection)
    }

    /// Does the same for a trusted proxy, which has no limit of its own.
    pub(crate) fn admit_proxy(
        self: &Arc<Self>,
        proxy: IpAddr,
        connection: &impl AsRawFd,
    ) -> Result<Admitted, RefusalReason> {
        self.admit_as(proxy, true, connection)
    }

    fn admit_as(
        self: &Arc<Self>,
        client: IpAddr,
        is_proxy: bool,
        connection: &impl AsRawFd,
    ) -> Result<Admitted, RefusalReason> {
        let address = counted_as(client);
        let mut open = self.lock();
        let own = open.by_address.get(&address).copied().unwrap_or(0);
        if !is_proxy && self.per_address_max.is_some_and(|max| own >= max) {
            return Err(RefusalReason::AddressConnections);
        }
        if open.all >= self.connections_max {
            return Err(RefusalReason::Connections);
        }
        if !self.open_files.has_room_for(connection) {
            return Err(RefusalReason::OpenFiles);
        }
        open.all += 1;
        if !is_proxy {
            open.by_address.insert(address, own + 1);
        }
        drop(open);
        self.metrics.connections_open.increment();
        Ok(Admitted {
            admission: self.clone(),
            client,
            is_one_of_few: is_proxy || (own as usize) < FEW,
            is_proxy,
        })
    }

    /// Counts a request that a trusted proxy forwards for a client, unless that would be one too many.
    pub(crate) fn forward(self: &Arc<Self>, client: IpAddr) -> Option<ForwardedPlace> {
        let address = counted_as(client);
        let mut open = self.lock();
        let own = open.by_address.get(&address).copied().unwrap_or(0);
        if self.per_address_max.is_some_and(|max| own >= max) {
            return None;
        }
        open.by_address.insert(address, own + 1);
        let admission = self.clone();
        Some(ForwardedPlace { admission, address })
    }

    /// Counts a client that got no connection, or lost one to another.
    pub(crate) fn count_refusal(&self, reason: RefusalReason) {
        self.metrics.backpressure_refusals.increment(reason);
        let mut open = self.lock();
        let before = open.refused.map_or(0, |(refused, _)| refused);
        open.refused = Some((before + 1, reason));
    }

    /// Says in the log how many were refused since the last time, if any were: one line, however many come.
    pub(crate) fn report(&self) {
        let refused = self.lock().refused.take();
        if let Some((refused, last)) = refused {
            warn!(
                refused,
                ?last,
                "connections were refused, because too many are open"
            );
        }
    }

    fn lock(&self) -> MutexGuard<'_, Open> {
        // Every change is whole: a panic elsewhere leaves the counts as they were.
        self.open.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Admitted {
    /// Returns the address that it came from.
    pub(crate) const fn client(&self) -> IpAddr {
        self.client
    }

    /// Returns the address that it is counted for.
    pub(crate) fn address(&self) -> IpAddr {
        counted_as(self.client)
    }
}

impl Drop for Admitted {
    fn drop(&mut self) {
        self.admission.metrics.connections_open.decrement();
        let address = self.address();
        let mut open = self.admission.lock();
        open.all -= 1;
        if !self.is_proxy {
            open.leave(address);
        }
    }
}

impl Drop for ForwardedPlace {
    fn drop(&mut self) {
        self.admission.lock().leave(self.address);
    }
}

/// Returns the address that all of one client's addresses are counted as.
pub(crate) fn counted_as(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() & IPV6_NETWORK).into(),
        address @ IpAddr::V4(_) => address,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn admission(connections_max: u32, per_address_max: Option<u32>) -> Arc<Admission> {
        let metrics = Arc::new(Metrics::new(&[]));
        Admission::new(connections_max, per_address_max, OpenFiles::raise(0, 0), metrics)
    }

    #[test]
    fn one_address_leaves_room_for_the_others() {
        let admission = admission(3, Some(2));
        let admit = |address: &str| admission.admit(address.parse().unwrap(), &0);
        let refused = |address| admit(address).unwrap_err();
        let (first, second) = (admit("10.0.0.1").unwrap(), admit("::ffff:10.0.0.1").unwrap());
        assert_eq!(refused("10.0.0.1"), RefusalReason::AddressConnections);
        let third = admit("10.0.0.2").unwrap();
        assert_eq!(refused("10.0.0.3"), RefusalReason::Connections);
        assert_eq!(admission.metrics.connections_open.get(), 3);
        drop(first);
        let fourth = admit("10.0.0.1").unwrap();
        drop((second, third, fourth));
        let open = admission.lock();
        assert_eq!((open.all, open.by_address.len()), (0, 0));
    }

    #[test]
    fn refusals_are_counted_and_logged_once() {
        let admission = admission(3, None);
        for _ in 0..2 {
            admission.count_refusal(RefusalReason::Connections);
        }
        let counted = &admission.metrics.backpressure_refusals;
        assert_eq!(counted.get(RefusalReason::Connections), 2);
        assert!(admission.lock().refused.is_some_and(|(refused, _)| refused == 2));
        admission.report();
        assert!(admission.lock().refused.is_none());
    }

    #[test]
    fn a_network_of_ipv6_is_one_address() {
        let check = |one: &str, other: &str, expected: bool| {
            let [one, other] = [one, other].map(|text| counted_as(text.parse().unwrap()));
            assert_eq!(one == other, expected);
        };
        check("2001:db8::1", "2001:db8::ffff:0:0:1", true);
        check("2001:db8::1", "2001:db8:0:1::1", false);
        check("10.0.0.1", "10.0.0.2", false);
    }

    #[test]
    fn files_that_are_kept_back_are_no_connections() {
        let refused = admission(3, None).admit("10.0.0.1".parse().unwrap(), &i32::MAX);
        assert_eq!(refused.unwrap_err(), RefusalReason::OpenFiles);
    }
}
