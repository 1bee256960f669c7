//! Streaming responses, which continue for as long as the client stays connected.

use std::future::poll_fn;
use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;

use api_core::{Answer, FollowUpWork};
use api_router::Api;
use axum::body::Bytes;
use tokio::task::yield_now;

use crate::net::http1::{ConnectionFate, RequestTraits, Socket, Stream, encode_part, encode_stream_head};
use crate::net::{Connection, Order};

/// Writes a response and then its events, until the stream ends, the client disconnects or the server stops.
/// `keep_unread` reserves pool space for an event that the client does not read immediately.
pub(crate) async fn write<Room>(
    api: &Api,
    socket: &mut Socket<impl Stream>,
    traits: RequestTraits,
    answer: &Answer,
    keep_unread: impl Fn(usize, &Arc<Connection>) -> Room,
) -> io::Result<ConnectionFate> {
    socket
        .write(&encode_stream_head(traits, answer.status, answer.headers()))
        .await?;
    socket.write(&encode_part(traits, &answer.body)).await?;

    loop {
        // Mark the connection as busy, so that the watchdog does not time the wait for the next event.
        socket.connection().begin_work();
        let mut next = pin!(next_events(api, answer));
        let event = poll_fn(|context| {
            if socket.connection().order() > Order::Serve || socket.poll_gone(context).is_ready() {
                Poll::Ready(None)
            } else {
                next.as_mut().poll(context)
            }
        });

        let Some(part) = event.await.map(|event| encode_part(traits, &event)) else {
            return socket
                .write(&encode_part(traits, &[]))
                .await
                .map(|()| ConnectionFate::Close);
        };

        let keep = |connection: &Arc<Connection>| keep_unread(part.start.len(), connection);
        socket.write_holding(&part, keep).await?;
        yield_now().await;
    }
}

/// Waits for the next events of a streaming response, locally or from the instance that serves the stream. Returns
/// `None` when the stream has ended.
pub(super) async fn next_events(api: &Api, answer: &Answer) -> Option<Bytes> {
    match answer.after_response.as_deref()? {
        FollowUpWork::Stream(events) => api.rest.next_event(events).await.map(Bytes::from),
        FollowUpWork::Relayed(_, remote) => tokio::select! {
            events = remote.next_events() => events,
            () = api.core.broker().polls_ended() => None,
        },
        FollowUpWork::Settle(_) | FollowUpWork::NotHeld(..) => None,
    }
}
