//! Streams: ordering, completeness, backpressure, cancellation, and sharing a connection with other calls.

use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use link::{Cause, LinkError, LossReason, Pieces, Request};

use crate::memory::{From, Memory, PIPE_BYTES, PacketFate};
use crate::node::{ECHO, FAIL, HANG, HandlerEvent, Node, PIECES, pair, soon};

async fn pieces(one: &Node, two: &Node, length: u32, count: u32) -> Pieces {
    let body = [length.to_le_bytes(), count.to_le_bytes()].concat();
    one.links
        .stream(&two.target(), Request::new(PIECES, body), soon())
        .await
        .unwrap()
}

#[tokio::test(start_paused = true)]
async fn pieces_arrive_intact_in_order_and_completely() {
    let network = Memory::new();
    let (one, two) = pair(&network).await;

    for (length, count) in [
        (0, 100_000),
        (1, 1000),
        (65_536, 300),
        (1 << 20, 40),
        (4 << 20, 5),
        (10, 0),
    ] {
        let mut stream = pieces(&one, &two, length, count).await;
        for number in 0..count {
            let piece = stream.next().await.unwrap().unwrap();
            assert_eq!(piece.len(), length as usize);
            assert!(piece.iter().all(|byte| *byte == number as u8));
        }
        assert_eq!(stream.next().await, None);
    }
}

#[tokio::test(start_paused = true)]
async fn a_stream_ends_with_the_result_of_its_handler() {
    let network = Memory::new();
    let (one, two) = pair(&network).await;

    let ask = async |kind| {
        let mut stream = one
            .links
            .stream(&two.target(), Request::new(kind, ""), soon())
            .await
            .unwrap();
        stream.next().await
    };

    let failed = LinkError::Unknown(Cause::Failed("no luck".to_owned()));
    assert_eq!(ask(FAIL).await, Some(Err(failed)));
    assert_eq!(ask(999).await, Some(Err(LinkError::NotSent(Cause::UnknownKind))));

    let mut too_large = pieces(&one, &two, 5 << 20, 1).await;
    let error = too_large.next().await.unwrap().unwrap_err();
    assert!(matches!(error, LinkError::Unknown(Cause::Failed(_))), "{error}");
}

#[tokio::test(start_paused = true)]
async fn an_unread_stream_stops_at_its_window() {
    let network = Memory::new();
    let (one, two) = pair(&network).await;

    let mut stream = pieces(&one, &two, 1 << 20, 64).await;
    // The paused clock advances only after the sender has made all possible progress.
    tokio::time::advance(Duration::from_millis(1)).await;
    one.ask(&two, ECHO, "others go on").await.unwrap();

    // The window is 4 MiB and 64 KiB, and each piece costs a little more than its length.
    assert_eq!(two.sent_bytes.load(Ordering::SeqCst), 4 << 20);
    assert!(one.seen.received_bytes.load(Ordering::SeqCst) < 5 << 20);

    for _ in 0..64 {
        assert_eq!(stream.next().await.unwrap().unwrap().len(), 1 << 20);
        let sent = two.sent_bytes.load(Ordering::SeqCst);
        assert!(sent <= 64 << 20);
    }
    assert_eq!(stream.next().await, None);
}

#[tokio::test(start_paused = true)]
async fn streams_beyond_the_window_capacity_are_rejected_as_busy() {
    let network = Memory::new();
    let (one, two) = pair(&network).await;

    let mut open = Vec::new();
    // The capacity of 64 MiB fits 15 windows of 4 MiB plus 64 KiB.
    for _ in 0..15 {
        let mut stream = pieces(&one, &two, 1000, 1_000_000).await;
        stream.next().await.unwrap().unwrap();
        open.push(stream);
    }

    let busy = Some(Err(LinkError::NotSent(Cause::Busy)));
    assert_eq!(pieces(&one, &two, 1, 1).await.next().await, busy);

    open.pop();
    assert!(pieces(&one, &two, 1, 1).await.next().await.unwrap().is_ok());
}

#[tokio::test(start_paused = true)]
async fn dropping_a_stream_drops_its_handler() {
    let network = Memory::new();
    let (one, mut two) = pair(&network).await;

    let mut stream = pieces(&one, &two, 1000, 1_000_000).await;
    stream.next().await.unwrap().unwrap();

    drop(stream);
    two.did(|doing| *doing == HandlerEvent::Dropped).await;
    assert!(two.sent_bytes.load(Ordering::SeqCst) < 20 << 20);

    one.ask(&two, ECHO, "alive").await.unwrap();
    assert_eq!(*network.dials().borrow(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_lost_link_ends_a_stream_with_an_error() {
    let network = Memory::new();
    network.set_middle(
        |passing| match (passing.from, passing.is_handshake, passing.index) {
            (From::Acceptor, false, 20) => PacketFate::PassAndCut(Vec::new()),
            _ => PacketFate::Pass(passing.bytes),
        },
    );
    let (one, mut two) = pair(&network).await;

    let mut stream = pieces(&one, &two, 65_536, 1000).await;
    let mut last = stream.next().await;
    while matches!(last, Some(Ok(_))) {
        last = stream.next().await;
    }

    assert_eq!(
        last,
        Some(Err(LinkError::Unknown(Cause::Lost(LossReason::Closed))))
    );
    two.did(|doing| *doing == HandlerEvent::Dropped).await;
}

/// Sends a request, and returns the number of bytes that `watched` received before the response arrived.
///
/// The request runs in a separate task, because the test's main task is polled too rarely for an exact count.
async fn vote(one: &Node, two: &Node, watched: &Node, has_priority: bool) -> u64 {
    let links = one.links.clone();
    let target = two.target();
    let seen = watched.seen.clone();

    let asking = tokio::spawn(async move {
        let before = seen.received_bytes.load(Ordering::SeqCst);
        let mut request = Request::new(ECHO, "vote");
        request.has_priority = has_priority;
        links.call(&target, request, soon()).await.unwrap();
        seen.received_bytes.load(Ordering::SeqCst) - before
    });
    asking.await.unwrap()
}

/// Returns the number of stream bytes that arrived while a vote was in flight.
async fn passes(has_priority: bool) -> u64 {
    let network = Memory::new();
    let (one, two) = pair(&network).await;

    let mut stream = pieces(&one, &two, 1 << 20, 64).await;
    stream.next().await.unwrap().unwrap();

    let taking = async {
        let mut count = 1;
        while let Some(piece) = stream.next().await {
            piece.unwrap();
            count += 1;
        }
        assert_eq!(count, 64);
    };

    let asking = vote(&one, &two, &one, has_priority);
    let ((), came) = tokio::join!(taking, asking);
    came
}

#[tokio::test(start_paused = true)]
async fn a_vote_overtakes_a_stream_of_64_mib() {
    // A priority request waits only for bytes that have left the outbox: one write and one full pipe in each
    // direction.
    let came = passes(true).await;
    assert!(came <= 4 * PIPE_BYTES as u64, "{came}");

    // A request without priority takes turns with the stream, which adds little delay.
    let came = passes(false).await;
    assert!(came <= 6 * PIPE_BYTES as u64, "{came}");
}

#[tokio::test(start_paused = true)]
async fn a_vote_overtakes_large_requests_from_the_same_node() {
    let network = Memory::new();
    let (one, mut two) = pair(&network).await;
    let target = two.target();
    one.ask(&two, ECHO, "connects").await.unwrap();

    let mut calls = tokio::task::JoinSet::new();
    for _ in 0..12 {
        let links = one.links.clone();
        let target = target.clone();
        let request = Request::new(HANG, Bytes::from(vec![0; 4 << 20]));
        calls.spawn(async move { links.call(&target, request, soon()).await });
    }
    tokio::task::yield_now().await;

    let came = vote(&one, &two, &two, true).await;
    assert!(came <= 4 * PIPE_BYTES as u64, "{came}");

    for _ in 0..12 {
        two.did(|doing| matches!(doing, HandlerEvent::Started(HANG, _)))
            .await;
    }
}
