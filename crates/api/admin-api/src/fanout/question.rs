//! Queries to a single partition, and the encoding of their results between instances.

use std::future::poll_fn;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use axum::body::{Body, Bytes, to_bytes};
use axum::response::Response;
use futures_util::StreamExt;
use futures_util::future::BoxFuture;
use futures_util::stream::{self, BoxStream};
use serde::Serialize;
use serde::de::DeserializeOwned;
use turns::aside;

use super::relay::EPOCH;
use crate::protocol::answer::{AdminAnswer, encode};
use crate::protocol::refusals::read;
use crate::protocol::request_context::RequestContext;
use crate::sampler::Sampler;
use crate::state::server_state::{FromState, ServerState};

/// Maximum number of lines that are sent in one chunk.
const LINES_AT_ONCE: usize = 64;

/// A query that one partition answers for its accounts. Each implementation is listed in `table.rs`.
///
/// Instances of different versions exchange queries and results as JSON, so a new field needs a default.
pub(crate) trait Question: Serialize + DeserializeOwned + Send + Sync + 'static {
    /// Name that identifies the query between instances.
    const NAME: &'static str;
    /// Timeout for each partition's result, if there are several partitions.
    const WITHIN: Duration = Duration::from_secs(10);
    type Part: Part;
    /// The services that [`answer`](Self::answer) may use.
    type Services: FromState;

    /// Computes the result for the partition that `services` belong to, limited to the accounts that the caller may
    /// see.
    fn answer(
        &self,
        services: &Self::Services,
        context: &RequestContext,
    ) -> impl Future<Output = Result<Self::Part, AdminAnswer>> + Send;
}

/// One partition's result, paired with the epoch (version) of the placement table used to compute the result. The epoch
/// is `None` if the table changed during the computation.
pub(super) type DatedPart<T> = (T, Option<u64>);

/// Runs a query locally on the partition of `state`.
pub(super) fn answer_here<'a, Q: Question>(
    state: &'a ServerState,
    context: &'a RequestContext,
    question: &'a Q,
) -> BoxFuture<'a, Result<Q::Part, AdminAnswer>> {
    Box::pin(async move { question.answer(&state.service(), context).await })
}

/// Runs a query locally on one of several partitions. Returns the result with the placement table's epoch (version).
pub(super) async fn own_part<Q: Question>(
    state: &ServerState,
    context: &RequestContext,
    question: &Q,
) -> Result<DatedPart<Q::Part>, AdminAnswer> {
    let epoch = state.service::<Arc<Sampler>>().epoch();
    let part = answer_here(state, context, question).await?;
    Ok((part, (state.broker().placement().epoch == epoch).then_some(epoch)))
}

/// A future that yields the response to a query from another instance.
pub(crate) type PendingAnswer = BoxFuture<'static, Result<Response, AdminAnswer>>;

/// Decodes a query from another instance, and runs the query on the partition of `state`.
pub(crate) fn answer_relayed<Q: Question>(
    state: ServerState,
    context: RequestContext,
    question: Bytes,
) -> PendingAnswer {
    let mut answering: PendingAnswer = Box::pin(async move {
        let question: Q = read(&question)?;
        let (part, epoch) = own_part(&state, &context, &question).await?;
        let mut response = Response::new(part.into_body());
        if let Some(epoch) = epoch {
            response.headers_mut().insert(EPOCH, epoch.into());
        }
        Ok(response)
    });
    // Run as blocking work, because the cost depends on the accounts' data, and this thread also serves `/health` and
    // `/ready`.
    Box::pin(poll_fn(move |task| aside(|| answering.as_mut().poll(task))))
}

/// The result of a query to one partition. The result is encoded only if the query came from another instance.
pub(crate) trait Part: Send + Sized + 'static {
    fn into_body(self) -> Body;

    /// Decodes one partition's result. Returns `None` if the body is truncated or malformed.
    fn from_body(body: Body) -> impl Future<Output = Option<Self>> + Send;
}

impl<T: Serialize + DeserializeOwned + Send + 'static> Part for T {
    fn into_body(self) -> Body {
        encode(&self).into()
    }

    async fn from_body(body: Body) -> Option<Self> {
        let bytes = to_bytes(body, usize::MAX).await.ok()?;
        aside(|| serde_json::from_slice(&bytes).ok())
    }
}

/// A partition's result that is too large to keep in memory, as a stream of lines that are produced on demand.
pub(crate) struct Lines(pub(crate) BoxStream<'static, io::Result<String>>);

impl Part for Lines {
    fn into_body(self) -> Body {
        let join = |lines: Vec<io::Result<String>>| -> io::Result<String> {
            lines
                .into_iter()
                .map(|line| line.map(|line| line + "\n"))
                .collect()
        };
        Body::from_stream(self.0.ready_chunks(LINES_AT_ONCE).map(join))
    }

    async fn from_body(body: Body) -> Option<Self> {
        let mut begun = Vec::new();
        let lines = body.into_data_stream().flat_map(move |piece| {
            stream::iter(match piece {
                Ok(piece) => ended_lines(&mut begun, &piece),
                Err(error) => vec![Err(io::Error::other(error))],
            })
        });
        Some(Self(lines.boxed()))
    }
}

/// Appends `piece` to the partial line in `begun`, and returns the completed lines. An incomplete last line stays in
/// `begun`.
fn ended_lines(begun: &mut Vec<u8>, piece: &[u8]) -> Vec<io::Result<String>> {
    let mut lines = Vec::new();
    for part in piece.split_inclusive(|byte| *byte == b'\n') {
        begun.extend_from_slice(part);
        if begun.pop_if(|last| *last == b'\n').is_some() {
            lines.push(String::from_utf8(std::mem::take(begun)).map_err(io::Error::other));
        }
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_are_the_same_wherever_the_pieces_end() {
        let text = "one\n\nzw\u{f6}lf\n".as_bytes();
        for cut in 0..=text.len() {
            let mut begun = Vec::new();
            let mut lines = ended_lines(&mut begun, &text[..cut]);
            lines.extend(ended_lines(&mut begun, &text[cut..]));
            let lines: Vec<_> = lines.into_iter().map(Result::unwrap).collect();
            assert_eq!(lines, ["one", "", "zw\u{f6}lf"], "{cut}");
            assert!(begun.is_empty());
        }
    }
}
