//! Requests and responses over a link: limits, errors, deadlines and cancellation.

use std::future::Future;
use std::sync::atomic::Ordering;
use std::task::{Context, Waker};
use std::time::Duration;

use link::{Cause, Limits, LinkError, LossReason, Request, Side};
use tokio::time::Instant;

use crate::memory::{From, Memory, PacketFate};
use crate::node::{
    DISCOVER, ECHO, Event, FAIL, HANG, HandlerEvent, LONG_ANSWER, PANIC, cluster, pair, setup, soon,
};

#[tokio::test(start_paused = true)]
async fn bodies_of_every_length_are_echoed() {
    let network = Memory::new();
    let (one, two) = pair(&network).await;

    for length in [0, 1, 65_535, 65_536, 65_537, 200_000, 4 << 20] {
        let body: Vec<u8> = (0..length).map(|at| (at % 251) as u8).collect();
        assert_eq!(one.ask(&two, ECHO, body.clone()).await.unwrap(), body);
    }

    assert_eq!(two.ask(&one, ECHO, "back").await.unwrap(), "back");
    assert_eq!(*network.dials().borrow(), 2);
}

#[tokio::test(start_paused = true)]
async fn many_requests_share_a_connection_and_an_unanswered_one_holds_up_none() {
    let network = Memory::new();
    let (one, mut two) = pair(&network).await;

    let target = two.target();
    let mut hanging = Box::pin(one.links.call(&target, Request::new(HANG, ""), soon()));
    tokio::select! {
        _ = &mut hanging => panic!("it is never answered"),
        () = two.did(|doing| matches!(doing, HandlerEvent::Started(HANG, _))) => {}
    }

    let mut calls = tokio::task::JoinSet::new();
    for number in 0..200_u32 {
        let links = one.links.clone();
        let target = target.clone();
        let body = number.to_le_bytes().repeat(1 + number as usize * 100);
        calls.spawn(async move {
            (
                links
                    .call(&target, Request::new(ECHO, body.clone()), soon())
                    .await,
                body,
            )
        });
    }

    while let Some(call) = calls.join_next().await {
        let (answer, body) = call.unwrap();
        assert_eq!(answer.unwrap(), body);
    }
    assert_eq!(*network.dials().borrow(), 1);
}

#[tokio::test(start_paused = true)]
async fn unknown_kinds_failed_handlers_and_oversized_bodies_return_errors() {
    let network = Memory::new();
    let (one, two) = pair(&network).await;

    let not_sent = |cause| Err(LinkError::NotSent(cause));
    assert_eq!(one.ask(&two, 999, "").await, not_sent(Cause::UnknownKind));

    let failed = Cause::Failed("no luck".to_owned());
    assert_eq!(one.ask(&two, FAIL, "").await, Err(LinkError::Unknown(failed)));

    let panicked = Cause::Failed("the handler did not finish".to_owned());
    assert_eq!(one.ask(&two, PANIC, "").await, Err(LinkError::Unknown(panicked)));

    assert_eq!(
        one.ask(&two, ECHO, vec![0; Limits::default().body_bytes_max + 1])
            .await,
        not_sent(Cause::TooLarge)
    );

    assert_eq!(one.ask(&two, ECHO, "still there").await.unwrap(), "still there");
}

#[tokio::test(start_paused = true)]
async fn requests_beyond_the_limits_are_rejected_as_busy() {
    let network = Memory::new();
    let mut second = setup(2, "two:7901");
    second.options.limits.calls_max = 1;
    let one = setup(1, "one:7901").start(&network).await;
    let mut two = second.start(&network).await;

    let target = two.target();
    let mut hanging = Box::pin(one.links.call(&target, Request::new(HANG, ""), soon()));
    tokio::select! {
        _ = &mut hanging => panic!("it is never answered"),
        () = two.did(|doing| matches!(doing, HandlerEvent::Started(HANG, _))) => {}
    }

    assert_eq!(
        one.ask(&two, ECHO, "").await,
        Err(LinkError::NotSent(Cause::Busy))
    );

    let target = one.target();
    let _hanging = two
        .links
        .stream(&target, Request::new(HANG, ""), soon())
        .await
        .unwrap();
    assert_eq!(
        two.ask(&one, ECHO, "").await,
        Err(LinkError::NotSent(Cause::Busy))
    );
}

#[tokio::test(start_paused = true)]
async fn queued_responses_do_not_cause_a_large_request_to_be_rejected() {
    let network = Memory::new();
    let (one, mut two) = pair(&network).await;

    let target = two.target();
    let mut waiting = Vec::new();
    one.ask(&two, ECHO, "").await.unwrap();
    // Together, the responses exceed `queued_bytes_max`.
    for _ in 0..24 {
        let mut call = Box::pin(one.links.call(&target, Request::new(LONG_ANSWER, ""), soon()));
        assert!(
            call.as_mut()
                .poll(&mut Context::from_waker(Waker::noop()))
                .is_pending()
        );
        waiting.push(call);
    }
    for _ in &waiting {
        two.did(|doing| matches!(doing, HandlerEvent::Started(LONG_ANSWER, _)))
            .await;
    }

    assert_eq!(
        one.ask(&two, ECHO, vec![0; 200_000]).await.unwrap().len(),
        200_000
    );
}

#[tokio::test(start_paused = true)]
async fn dropping_a_call_drops_the_handler_on_the_other_side() {
    let network = Memory::new();
    let (one, mut two) = pair(&network).await;

    let target = two.target();
    let mut call = Box::pin(one.links.call(&target, Request::new(HANG, ""), soon()));
    tokio::select! {
        _ = &mut call => panic!("it is never answered"),
        () = two.did(|doing| matches!(doing, HandlerEvent::Started(HANG, _))) => {}
    }

    drop(call);
    two.did(|doing| *doing == HandlerEvent::Dropped).await;
    assert_eq!(one.ask(&two, ECHO, "alive").await.unwrap(), "alive");
    assert_eq!(*network.dials().borrow(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_deadline_cancels_the_call_and_reports_an_unknown_outcome() {
    let network = Memory::new();
    let (one, mut two) = pair(&network).await;

    let deadline = Instant::now() + Duration::from_millis(700);
    let answer = one
        .links
        .call(&two.target(), Request::new(HANG, ""), deadline)
        .await;

    assert_eq!(answer, Err(LinkError::Unknown(Cause::Deadline)));
    assert_eq!(Instant::now(), deadline);
    two.did(|doing| *doing == HandlerEvent::Dropped).await;
}

#[tokio::test(start_paused = true)]
async fn a_lost_link_ends_its_calls_and_drops_their_handlers() {
    let network = Memory::new();
    // The dialler's first frame is the request. The second frame, a cancellation or a ping, cuts the connection.
    network.set_middle(
        |passing| match (passing.from, passing.is_handshake, passing.index) {
            (From::Dialler, false, 1) => PacketFate::PassAndCut(Vec::new()),
            _ => PacketFate::Pass(passing.bytes),
        },
    );
    let (one, mut two) = pair(&network).await;

    let answer = one.ask(&two, HANG, "").await;
    assert!(
        matches!(answer, Err(LinkError::Unknown(Cause::Lost(_)))),
        "{answer:?}"
    );

    two.did(|doing| *doing == HandlerEvent::Dropped).await;
    one.seen
        .saw(Event::Lost(two.id, Side::Dialled, LossReason::Closed))
        .await;
}

#[tokio::test(start_paused = true)]
async fn a_partly_written_request_is_reported_as_not_sent() {
    let network = Memory::new();
    network.set_middle(
        |passing| match (passing.from, passing.is_handshake, passing.index) {
            // The body has 64 frames, and the pipes hold fewer.
            (From::Dialler, false, 3) => PacketFate::PassAndCut(Vec::new()),
            _ => PacketFate::Pass(passing.bytes),
        },
    );
    let (one, mut two) = pair(&network).await;

    let answer = one.ask(&two, ECHO, vec![0; 4 << 20]).await;
    assert!(
        matches!(answer, Err(LinkError::NotSent(Cause::Lost(_)))),
        "{answer:?}"
    );
    assert!(two.doings.try_recv().is_err(), "half a request is served");
}

#[tokio::test(start_paused = true)]
async fn a_call_that_is_dropped_before_it_is_written_is_not_sent() {
    let network = Memory::new();
    let (one, mut two) = pair(&network).await;
    one.ask(&two, ECHO, "connects").await.unwrap();
    two.did(|doing| matches!(doing, HandlerEvent::Started(ECHO, _)))
        .await;

    let target = two.target();
    let mut call = Box::pin(one.links.call(&target, Request::new(HANG, ""), soon()));
    // A single poll queues the request, and no other task has run to write the request yet.
    assert!(
        call.as_mut()
            .poll(&mut Context::from_waker(Waker::noop()))
            .is_pending()
    );

    drop(call);
    one.ask(&two, ECHO, "after").await.unwrap();
    two.did(|doing| match doing {
        HandlerEvent::Started(kind, _) => {
            assert_eq!(*kind, ECHO);
            true
        }
        HandlerEvent::Dropped => false,
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_call_that_is_dropped_in_the_middle_of_its_body_is_not_served() {
    let network = Memory::new();
    let (one, mut two) = pair(&network).await;
    one.ask(&two, ECHO, "connects").await.unwrap();
    two.did(|doing| matches!(doing, HandlerEvent::Started(ECHO, _)))
        .await;

    let before = two.seen.received_bytes.load(Ordering::SeqCst);
    let target = two.target();
    let call = one
        .links
        .call(&target, Request::new(HANG, vec![0; 4 << 20]), soon());
    let some_came = async {
        while two.seen.received_bytes.load(Ordering::SeqCst) == before {
            tokio::task::yield_now().await;
        }
    };
    tokio::select! {
        _ = call => panic!("it is never answered"),
        () = some_came => {}
    }

    one.ask(&two, ECHO, "after").await.unwrap();
    two.did(|doing| {
        assert!(!matches!(doing, HandlerEvent::Started(HANG, _)));
        matches!(doing, HandlerEvent::Started(ECHO, _))
    })
    .await;

    assert!(two.seen.received_bytes.load(Ordering::SeqCst) - before < 4 << 20);
    assert_eq!(*network.dials().borrow(), 1);
}

#[tokio::test(start_paused = true)]
async fn only_discovery_is_served_until_a_node_joins_the_cluster() {
    let network = Memory::new();
    let mut fresh = setup(1, "one:7901");
    fresh.cluster = None;
    let one = fresh.start(&network).await;
    let two = setup(2, "two:7901").start(&network).await;

    assert_eq!(one.ask(&two, DISCOVER, "who").await.unwrap(), "who");
    assert_eq!(
        one.ask(&two, ECHO, "").await,
        Err(LinkError::NotSent(Cause::NotMember))
    );
    assert_eq!(
        two.ask(&one, ECHO, "").await,
        Err(LinkError::NotSent(Cause::NotMember))
    );

    one.links.set_cluster(cluster(1).unwrap());
    assert_eq!(one.ask(&two, ECHO, "member").await.unwrap(), "member");

    // Joining a cluster makes the peer close the old link and dial again.
    two.seen
        .saw(Event::Lost(one.id, Side::Dialled, LossReason::ClosedHere))
        .await;
    assert_eq!(two.ask(&one, ECHO, "member").await.unwrap(), "member");
}
