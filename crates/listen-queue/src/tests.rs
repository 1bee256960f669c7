//! The filter on real sockets, with floods from loopback addresses.

use std::io::{Read, Write};
use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use socket2::{Domain, Socket, Type};

use super::*;
use crate::rule::SOURCES_MAX;

const BACKLOG: i32 = 64;
const KNOWN: u32 = 60_000;
const UNKNOWN: u32 = 60_001;

fn host(number: u32) -> IpAddr {
    Ipv4Addr::from_bits(0x7f10_0001 + number).into()
}

fn bound(address: IpAddr) -> io::Result<Socket> {
    let address = SocketAddr::new(address, 0);
    let socket = Socket::new(Domain::for_address(address), Type::STREAM, None)?;
    socket.bind(&address.into()).map(|()| socket)
}

struct Port {
    listener: Socket,
    queue: ListenQueue,
}

impl Port {
    fn new(listener: Socket) -> Self {
        listener.listen(BACKLOG).unwrap();
        listener.set_nonblocking(true).unwrap();
        Self {
            listener,
            queue: ListenQueue::default(),
        }
    }

    fn connect(&self, from: IpAddr, patience: Duration) -> Option<Socket> {
        let (client, server) = (bound(from).unwrap(), self.listener.local_addr().unwrap());
        client.connect_timeout(&server, patience).ok().map(|()| client)
    }

    fn lets_in(&self, from: IpAddr) -> bool {
        self.connect(from, Duration::from_secs(10)).is_some()
    }

    fn keeps_out(&self, from: IpAddr) -> bool {
        // Several times, as a few pass by chance.
        (0..8).any(|_| self.connect(from, Duration::from_millis(20)).is_none())
    }

    fn accept(&mut self) -> Option<Socket> {
        let (socket, client) = self.listener.accept().ok()?;
        let client = client.as_socket().map(|client| client.ip());
        self.queue.accepted(&self.listener, client, || {
            vec![vec![host(0)], vec![host(0), host(KNOWN)]]
        });
        Some(socket)
    }

    /// Connects three times as fast as the port accepts, until the port has that filter.
    fn flood(&mut self, addresses: u32, until: Entry) {
        for number in 0..4 * BACKLOG.cast_unsigned() {
            assert!(self.lets_in(host(number % addresses)));
            if number % 3 == 0 {
                self.accept();
            }
            if self.queue.entry == until {
                return;
            }
        }
        panic!("the flood was not noticed");
    }
}

#[test]
fn an_address_that_floods_waits_until_the_queue_is_short_and_no_other_does() {
    let mut port = Port::new(bound(host(0)).unwrap());
    port.flood(1, Entry::AllButBusiest);
    assert!(port.keeps_out(host(0)));
    assert!(port.lets_in(host(KNOWN)) && port.lets_in(host(UNKNOWN)));
    while port.accept().is_some() {}
    assert!(port.lets_in(host(0)));
}

#[test]
fn a_flood_from_ever_new_addresses_leaves_room_for_known_ones() {
    let mut port = Port::new(bound(host(0)).unwrap());
    port.flood(KNOWN, Entry::KnownOnly);
    assert!(port.keeps_out(host(UNKNOWN)) && port.lets_in(host(KNOWN)));
    while port.accept().is_some() {}
    assert!(port.lets_in(host(UNKNOWN)));
}

#[test]
fn the_longest_filter_knows_both_families_and_lets_data_pass() {
    for address in ["127.0.0.1", "::ffff:127.0.0.1", "::1"].map(|text| text.parse::<IpAddr>().unwrap()) {
        let port = match bound(address) {
            // Some containers have no IPv6.
            Err(_) if address.is_ipv6() => continue,
            listener => Port::new(listener.unwrap()),
        };
        let others = (1..SOURCES_MAX as u32).map(|number| Source([!number, Source::from(address).0[1]]));
        let sources = || others.clone().chain([address.into()]).collect();
        kernel::filter(
            port.listener.as_fd(),
            Some(Rule::AllBut(others.clone().collect())),
        )
        .unwrap();
        port.listener.set_nonblocking(false).unwrap();
        assert!(port.lets_in(address) && port.listener.accept().is_ok());
        kernel::filter(port.listener.as_fd(), Some(Rule::AllBut(sources()))).unwrap();
        assert!(port.keeps_out(address), "{address}");
        kernel::filter(port.listener.as_fd(), Some(Rule::Only(sources()))).unwrap();
        let mut client = port.connect(address, Duration::from_secs(10)).unwrap();

        let mut accepted = port.listener.accept().unwrap().0;
        kernel::filter(accepted.as_fd(), Some(Rule::AllBut(sources()))).unwrap();
        accepted.set_read_timeout(Some(Duration::from_secs(10))).unwrap();
        client.write_all(b"x").unwrap();
        accepted.read_exact(&mut [0]).unwrap();
    }
}

#[test]
fn an_owner_gains_nothing_by_many_addresses() {
    let (many, own) = (Vec::from_iter((0..1_000).map(host)), Source::from(host(KNOWN)));
    let known = || vec![many.clone(), vec![host(KNOWN)]];
    // The neighbour's one address is busier than each of the flood's.
    let latest = Vec::from_iter(many.iter().copied().map(Source::from).chain([own; 100]));
    assert_eq!(Rule::known_only(&latest, known()), Rule::Only([own].into()));
    assert!(
        matches!(Rule::all_but_busiest(&latest, known()), Rule::AllBut(out) if out.len() == SOURCES_MAX && !out.contains(&own))
    );
    assert!(
        matches!(Rule::known_only(&[], known()), Rule::Only(only) if only.len() == SOURCES_MAX && only.contains(&own))
    );
}
