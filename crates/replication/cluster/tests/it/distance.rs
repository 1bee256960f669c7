//! Links with slow or failing DNS, high latency or low bandwidth.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use link::{
    BoxFuture, BoxStream, Cause, LinkError, Listener, LossReason, Network, Request, Side, Target, Tcp,
};
use tokio::time::{Instant, sleep_until};

use crate::authority::Authority;
use crate::memory::Memory;
use crate::node::{ECHO, Event, Node, Setup, setup, soon};
use crate::route::{BLACK_HOLE, Dns, Relay, Route};

const LATE: Dns = Dns::After(Duration::from_millis(2_500));

async fn pair(memory: &Arc<Memory>, relay: Option<Relay>) -> (Arc<Route>, Node, Node) {
    let route = Route::new(memory, relay);
    let one = setup(1, "one:7901").start_on(route.clone()).await;
    (route, one, setup(2, "two:7901").start(memory).await)
}

/// Stops node `two` and restarts the node at `endpoint`.
async fn restart(memory: &Arc<Memory>, one: &Node, two: Node, endpoint: &str) -> Node {
    drop(two.links);
    one.seen
        .saw(Event::Lost(two.id, Side::Dialled, LossReason::Closed))
        .await;

    let mut again = setup(2, "two:7901");
    again.options.listen = endpoint.to_owned();
    Node {
        address: two.address,
        ..again.start(memory).await
    }
}

fn was_lost(node: &Node) -> bool {
    let events = node.seen.events();
    events.iter().any(|event| matches!(event, Event::Lost(..)))
}

#[tokio::test(start_paused = true)]
async fn a_lost_link_returns_at_once_although_names_resolve_late_or_not_at_all() {
    for dns in [Dns::Silent, Dns::Fails, LATE] {
        let memory = Memory::new();
        let (route, one, two) = pair(&memory, None).await;
        one.ask(&two, ECHO, "x").await.unwrap();

        route.set_dns(dns);
        let two = restart(&memory, &one, two, "two:7901").await;

        let began = Instant::now();
        assert_eq!(one.ask(&two, ECHO, "x").await.unwrap(), "x");
        assert!(began.elapsed() < Duration::from_millis(300), "{dns:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn the_first_dial_waits_for_a_late_name() {
    let (route, one, two) = pair(&Memory::new(), None).await;
    route.set_dns(LATE);
    assert_eq!(one.ask(&two, ECHO, "x").await.unwrap(), "x");
}

#[tokio::test(start_paused = true)]
async fn a_changed_dns_record_is_followed_as_soon_as_it_resolves() {
    for (dns, failures_max) in [(Dns::After(Duration::from_millis(20)), 0), (LATE, 10)] {
        let memory = Memory::new();
        let (route, one, two) = pair(&memory, None).await;
        one.ask(&two, ECHO, "x").await.unwrap();

        route.set_dns(dns);
        route.set_record("two:7901", &["new-pod:7901"]);
        let two = restart(&memory, &one, two, "new-pod:7901").await;

        let mut failures = 0;
        while one.ask(&two, ECHO, "x").await.is_err() {
            failures += 1;
            assert!(failures <= failures_max, "{dns:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn of_several_endpoints_the_one_that_worked_is_dialled_first() {
    let memory = Memory::new();
    let (route, one, two) = pair(&memory, None).await;
    route.set_record("two:7901", &[BLACK_HOLE, "two:7901"]);
    one.ask(&two, ECHO, "x").await.unwrap();

    let two = restart(&memory, &one, two, "two:7901").await;

    let began = Instant::now();
    one.ask(&two, ECHO, "x").await.unwrap();
    assert!(began.elapsed() < Duration::from_millis(300));
}

#[tokio::test(start_paused = true)]
async fn an_unresolved_name_is_reported_until_it_resolves() {
    for dns in [Dns::Silent, Dns::Fails] {
        let (route, one, two) = pair(&Memory::new(), None).await;
        route.set_dns(dns);

        let error = one.ask(&two, ECHO, "x").await.unwrap_err();
        assert!(
            matches!(error, LinkError::NotSent(Cause::Unresolved(_))),
            "{error:?}"
        );
        assert_eq!(one.links.peers()[0].last_error.as_ref(), Some(error.cause()));

        route.set_dns(Dns::After(Duration::ZERO));
        one.ask(&two, ECHO, "x").await.unwrap();
        assert_eq!(one.links.peers()[0].last_error, None);
    }
}

/// A TCP network on which every DNS lookup fails.
#[derive(Debug)]
struct TcpWithoutDns;

impl Network for TcpWithoutDns {
    fn resolve<'a>(&'a self, _: &'a str) -> BoxFuture<'a, io::Result<Vec<String>>> {
        Box::pin(async { Err(io::ErrorKind::NotFound.into()) })
    }

    fn dial<'a>(&'a self, endpoint: &'a str) -> BoxFuture<'a, io::Result<BoxStream>> {
        Tcp.dial(endpoint)
    }

    fn listen<'a>(&'a self, address: &'a str) -> BoxFuture<'a, io::Result<Box<dyn Listener>>> {
        Tcp.listen(address)
    }
}

#[tokio::test]
async fn a_node_that_starts_without_a_name_service_finds_a_member_that_has_dialled_it() {
    let one = setup(1, "127.0.0.1:0").start_on(Arc::new(TcpWithoutDns)).await;

    // Only the port of the advertised address is used. That port is not known before `two` starts, so a
    // second process with the same node id advertises the port and dials.
    let two = setup(2, "127.0.0.1:0").start_on(Arc::new(TcpWithoutDns)).await;
    let name = two.address.replace("127.0.0.1", "two");
    let announcing = Setup {
        advertise: name.clone().leak(),
        ..setup(2, "127.0.0.1:0")
    };
    let announcing = announcing.start_on(Arc::new(TcpWithoutDns)).await;
    announcing.ask(&one, ECHO, "x").await.unwrap();

    let target = Target::node(two.id, name);
    let request = Request::new(ECHO, "x");
    assert_eq!(one.links.call(&target, request, soon()).await.unwrap(), "x");
}

#[tokio::test(start_paused = true)]
async fn a_long_body_in_the_buffers_of_a_slow_relay_keeps_the_link() {
    let relay = Relay {
        round_trip: Duration::from_millis(500),
        bytes_per_second: 600_000,
    };
    let (_, one, two) = pair(&Memory::new(), Some(relay)).await;

    let body = vec![7; 4 << 20];
    assert!(one.ask(&two, ECHO, body.clone()).await.unwrap() == body);
    assert!(!was_lost(&one) && !was_lost(&two));
}

#[tokio::test(start_paused = true)]
async fn a_distant_node_connects_over_tls_and_its_round_trip_is_measured() {
    for round_trip in [500, 1_200].map(Duration::from_millis) {
        let memory = Memory::new();
        let relay = Relay {
            round_trip,
            bytes_per_second: u32::MAX,
        };

        let security = Authority::new().security(&["one", "two"], None);
        let [mut one, mut two] = [setup(1, "one:7901"), setup(2, "two:7901")];
        one.options.security = security.clone();
        two.options.security = security;
        let one = one.start_on(Route::new(&memory, Some(relay))).await;
        let two = two.start(&memory).await;

        one.ask(&two, ECHO, "x").await.unwrap();
        sleep_until(Instant::now() + Duration::from_secs(10)).await;

        let measured = one.links.peers()[0].round_trip.unwrap();
        assert!(
            measured.abs_diff(round_trip) < Duration::from_millis(10),
            "{measured:?}"
        );
        assert!(!was_lost(&one) && !was_lost(&two));
    }
}
