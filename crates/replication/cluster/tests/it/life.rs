//! The lifecycle of a link: dialling on demand, failure detection, redialling and shutdown.

use std::time::Duration;

use link::{Cause, LinkError, LossReason, Request, Side, Target};
use tokio::time::Instant;

use crate::memory::{Memory, PacketFate};
use crate::node::{ECHO, Event, HANG, HandlerEvent, pair, setup, soon};

#[tokio::test(start_paused = true)]
async fn a_half_open_link_is_noticed_on_both_ends() {
    let network = Memory::new();
    // The first request and response pass, and all later frames are dropped.
    network.set_middle(|passing| match (passing.is_handshake, passing.index) {
        (false, 1..) => PacketFate::Swallow,
        _ => PacketFate::Pass(passing.bytes),
    });
    let (one, two) = pair(&network).await;

    one.ask(&two, ECHO, "x").await.unwrap();
    let heard = Instant::now();
    assert_eq!(one.links.last_heard(two.id), Some(heard));

    let answer = one.ask(&two, ECHO, "").await;
    assert_eq!(answer, Err(LinkError::Unknown(Cause::Lost(LossReason::Silent))));
    assert_eq!(Instant::now(), heard + Duration::from_secs(2));

    one.seen
        .saw(Event::Lost(two.id, Side::Dialled, LossReason::Silent))
        .await;
    two.seen
        .saw(Event::Lost(one.id, Side::Accepted, LossReason::Silent))
        .await;
    assert_eq!(one.links.last_heard(two.id), Some(heard));
}

#[tokio::test(start_paused = true)]
async fn an_acceptor_detects_a_dialler_that_disappeared_silently() {
    let network = Memory::new();
    network.set_middle(
        |passing| match (passing.is_handshake, passing.index, passing.from) {
            (false, 1.., crate::memory::From::Dialler) => PacketFate::Swallow,
            _ => PacketFate::Pass(passing.bytes),
        },
    );
    let (one, mut two) = pair(&network).await;

    let target = two.target();
    let mut call = Box::pin(one.links.call(&target, Request::new(HANG, ""), soon()));
    tokio::select! {
        _ = &mut call => {}
        () = two.did(|doing| *doing == HandlerEvent::Dropped) => {}
    }

    two.seen
        .saw(Event::Lost(one.id, Side::Accepted, LossReason::Silent))
        .await;
}

#[tokio::test(start_paused = true)]
async fn a_link_without_requests_stays_alive_by_pings_and_ends_when_unused() {
    let network = Memory::new();
    let (one, two) = pair(&network).await;
    one.ask(&two, ECHO, "x").await.unwrap();
    one.ask(&two, ECHO, "x").await.unwrap();

    let began = Instant::now();
    tokio::time::timeout_at(began + Duration::from_secs(59), std::future::pending::<()>())
        .await
        .unwrap_err();
    assert!(one.links.peers()[0].is_connected());
    assert!(one.links.last_heard(two.id).unwrap() > began + Duration::from_secs(57));

    // The unused link closes after 60 seconds.
    two.seen
        .saw(Event::Lost(one.id, Side::Accepted, LossReason::Closed))
        .await;
    one.seen
        .saw(Event::Lost(two.id, Side::Dialled, LossReason::ClosedHere))
        .await;
    assert_eq!(Instant::now(), began + Duration::from_secs(60));
    assert!(!one.links.peers()[0].is_connected());

    // Without requests, the link is not dialled again.
    let later = began + Duration::from_secs(600);
    tokio::time::timeout_at(later, std::future::pending::<()>())
        .await
        .unwrap_err();
    assert_eq!(*network.dials().borrow(), 1);

    one.ask(&two, ECHO, "x").await.unwrap();
    assert_eq!(*network.dials().borrow(), 2);
}

#[tokio::test(start_paused = true)]
async fn a_long_wait_for_an_answer_keeps_the_link() {
    let network = Memory::new();
    let (one, two) = pair(&network).await;

    let deadline = Instant::now() + Duration::from_secs(300);
    let answer = one
        .links
        .call(&two.target(), Request::new(HANG, ""), deadline)
        .await;

    assert_eq!(answer, Err(LinkError::Unknown(Cause::Deadline)));
    assert_eq!(*network.dials().borrow(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_call_to_an_unreachable_node_fails_at_once_and_redials_with_backoff() {
    let network = Memory::new();
    let one = setup(1, "one:7901").start(&network).await;
    let target = Target::anyone("two:7901");

    let began = Instant::now();
    let answer = one.links.call(&target, Request::new(ECHO, ""), soon()).await;
    assert!(
        matches!(answer, Err(LinkError::NotSent(Cause::Unreachable(_)))),
        "{answer:?}"
    );
    assert_eq!(Instant::now(), began);

    let mut dials = network.dials();
    let mut at = began;
    let mut pauses = Vec::new();
    for due in 2..12 {
        dials.wait_for(|dials| *dials >= due).await.unwrap();
        pauses.push(at.elapsed());
        at = Instant::now();
    }

    assert!(
        pauses[0] >= Duration::from_millis(25) && pauses[0] <= Duration::from_millis(51),
        "{pauses:?}"
    );
    assert!(
        pauses[9] >= Duration::from_secs(1) && pauses[9] <= Duration::from_millis(2001),
        "{pauses:?}"
    );

    // A request made during a backoff delay waits for the next dial.
    let two = setup(2, "two:7901").start(&network).await;
    assert_eq!(
        one.links
            .call(&target, Request::new(ECHO, "x"), soon())
            .await
            .unwrap(),
        "x"
    );
    assert_eq!(one.links.peers()[0].node, Some(two.id));
}

#[tokio::test(start_paused = true)]
async fn a_deadline_ends_the_wait_for_a_link() {
    let network = Memory::new();
    network.set_middle(|_| PacketFate::Swallow);
    let (one, two) = pair(&network).await;

    let deadline = Instant::now() + Duration::from_millis(300);
    let answer = one
        .links
        .call(&two.target(), Request::new(ECHO, ""), deadline)
        .await;
    assert_eq!(answer, Err(LinkError::NotSent(Cause::Deadline)));
    assert_eq!(Instant::now(), deadline);

    // The handshake timeout is two seconds.
    let answer = one.ask(&two, ECHO, "").await;
    assert!(
        matches!(answer, Err(LinkError::NotSent(Cause::Unreachable(_)))),
        "{answer:?}"
    );
    assert_eq!(Instant::now(), deadline + Duration::from_millis(1700));
}

#[tokio::test(start_paused = true)]
async fn a_node_that_connects_again_is_dialled_without_backoff() {
    let network = Memory::new();
    let one = setup(1, "one:7901").start(&network).await;
    let two_there = Target::node(link::NodeId::new(2).unwrap(), "two:7901");

    let mut dials = network.dials();
    drop(one.links.call(&two_there, Request::new(ECHO, ""), soon()).await);
    // Wait until the backoff delay is long.
    dials.wait_for(|dials| *dials >= 10).await.unwrap();

    let two = setup(2, "two:7901").start(&network).await;
    let began = Instant::now();
    two.ask(&one, ECHO, "I am back").await.unwrap();
    assert_eq!(one.ask(&two, ECHO, "x").await.unwrap(), "x");
    assert_eq!(Instant::now(), began);
}

#[tokio::test(start_paused = true)]
async fn a_lost_link_is_dialled_again() {
    let network = Memory::new();
    network.set_middle(|passing| match (passing.is_handshake, passing.index) {
        (false, 2) => PacketFate::PassAndCut(Vec::new()),
        _ => PacketFate::Pass(passing.bytes),
    });
    let (one, two) = pair(&network).await;
    one.ask(&two, ECHO, "x").await.unwrap();

    network.clear_middle();
    let mut dials = network.dials();
    dials.wait_for(|dials| *dials >= 2).await.unwrap();
    assert_eq!(one.ask(&two, ECHO, "x").await.unwrap(), "x");
}

#[tokio::test(start_paused = true)]
async fn a_shutdown_finishes_accepted_requests_and_rejects_new_ones() {
    let network = Memory::new();
    let (one, two) = pair(&network).await;

    let large = vec![7; 4 << 20];
    let target = two.target();
    let mut call = Box::pin(one.links.call(&target, Request::new(ECHO, large.clone()), soon()));
    let mut doings = two.doings;
    tokio::select! {
        _ = &mut call => panic!("it cannot be answered before it is served"),
        doing = doings.recv() => assert!(matches!(doing, Some(HandlerEvent::Started(ECHO, _)))),
    }

    let began = Instant::now();
    let (answer, ()) = tokio::join!(call, two.links.shutdown(soon()));
    assert_eq!(answer.unwrap(), large);
    assert_eq!(Instant::now(), began);

    let request = Request::new(ECHO, "");
    assert_eq!(
        two.links.call(&one.target(), request.clone(), soon()).await,
        Err(LinkError::NotSent(Cause::ShuttingDown))
    );
    let answer = one.links.call(&target, request, soon()).await;
    assert!(matches!(answer, Err(LinkError::NotSent(_))), "{answer:?}");
}

#[tokio::test(start_paused = true)]
async fn a_shutdown_drops_unfinished_requests_at_its_deadline() {
    let network = Memory::new();
    let (one, mut two) = pair(&network).await;

    let target = two.target();
    let mut call = Box::pin(one.links.call(&target, Request::new(HANG, ""), soon()));
    tokio::select! {
        _ = &mut call => panic!("it is never answered"),
        () = two.did(|doing| matches!(doing, HandlerEvent::Started(HANG, _))) => {}
    }

    let deadline = Instant::now() + Duration::from_secs(3);
    let (answer, ()) = tokio::join!(call, two.links.shutdown(deadline));
    assert!(
        matches!(answer, Err(LinkError::Unknown(Cause::Lost(_)))),
        "{answer:?}"
    );
    assert_eq!(Instant::now(), deadline);

    two.did(|doing| *doing == HandlerEvent::Dropped).await;
}

#[tokio::test(start_paused = true)]
async fn forgetting_a_target_closes_its_link_after_the_calls_in_flight() {
    let network = Memory::new();
    let (one, mut two) = pair(&network).await;

    let target = two.target();
    let body = vec![1; 1 << 20];
    let mut call = Box::pin(one.links.call(&target, Request::new(ECHO, body.clone()), soon()));
    tokio::select! {
        _ = &mut call => panic!("it cannot be answered before it is served"),
        () = two.did(|doing| matches!(doing, HandlerEvent::Started(ECHO, _))) => {}
    }

    one.links.forget(&target);
    assert_eq!(call.await.unwrap(), body);

    two.seen
        .saw(Event::Lost(one.id, Side::Accepted, LossReason::Closed))
        .await;
    assert!(one.links.peers().is_empty());
}

#[tokio::test(start_paused = true)]
async fn dropping_the_links_ends_everything() {
    let network = Memory::new();
    let (one, two) = pair(&network).await;
    one.ask(&two, ECHO, "x").await.unwrap();
    two.ask(&one, ECHO, "x").await.unwrap();

    let id = one.id;
    drop(one.links);

    two.seen
        .saw(Event::Lost(id, Side::Accepted, LossReason::Closed))
        .await;
    two.seen
        .saw(Event::Lost(id, Side::Dialled, LossReason::Closed))
        .await;
}
