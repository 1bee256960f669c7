//! The leader's handling of requests that other nodes have forwarded.

use std::time::Duration;

use admission::Permit;
use bytes::Bytes;
use queue_core::QueueError;
use tracing::{error, warn};
use types::{LogIndex, NodeId, TenantId};

use crate::handle::fetch::Form;
use crate::handle::route::{RETRY_TIMEOUT, Route};
use crate::handle::take::{ReceivedBatch, Take};
use crate::partition::{CountedBytes, PartitionHandle, Window};
use crate::protocol::{
    BrokerError, EMPTY_BYTES_MAX, JobWait, ReadRequest, Receive, ReceivedMessage, Reply, Request,
    TakenMessage, decode_request, delivery_bytes_max, encode_outdated, encode_reply, has_code, split_fence,
};
use crate::store::HeldContent;

/// The node that forwarded a request.
#[derive(Debug, Clone, Copy)]
pub struct ForwardingNode {
    /// The node's id, or `None` for this node.
    pub node: Option<NodeId>,
    /// Maximum length of a response that the node and the link accept.
    pub answer_bytes_max: usize,
    /// Whether the node may advance the clock, which only tests do.
    pub may_move_clock: bool,
}

/// The memory and flow-control permits held for a response to another node, until the link has sent the response. The
/// permits keep a slow link from using more memory than local clients may.
type Permits = (Permit, Permit<Window>);

/// The data needed to detect that permissions changed while a forwarded receive was waiting.
struct RightsCheck {
    entry: LogIndex,
    at: Duration,
    wait: Option<Duration>,
}

impl RightsCheck {
    /// Minimum wait before a permission change forces a receive to retry. Without this minimum, constant policy changes
    /// would starve the receive.
    const STALE_AFTER: Duration = Duration::from_millis(250);

    fn now(partition: &PartitionHandle, receive: &Receive) -> Self {
        Self {
            entry: partition.rights().last_entry(receive.key.tenant),
            at: partition.monotonic(),
            wait: receive.wait,
        }
    }

    /// Returns a reply that makes the forwarding node retry, if rights changed while the receive waited.
    ///
    /// The leader does this check because the forwarding node may hang. A hung node would neither end a receive whose
    /// caller has lost permission, nor return the messages to their queue.
    fn retry_if_stale(&self, partition: &PartitionHandle, owner: TenantId) -> Option<Reply> {
        let waited = partition.monotonic().saturating_sub(self.at);
        let is_stale = waited >= Self::STALE_AFTER && partition.rights().last_entry(owner) != self.entry;
        // If the receive uses the queue's default wait time, let the retry wait for `RETRY_TIMEOUT`: long enough for
        // the taken messages to return to the queue.
        let wait_left = Some(
            self.wait
                .map_or(RETRY_TIMEOUT, |wait| wait.saturating_sub(waited)),
        );
        (is_stale && self.wait != Some(Duration::ZERO)).then_some(Reply::NotLeader { wait_left })
    }
}

impl Route<'_> {
    pub(super) async fn answer_forwarded(self, request: &[u8], asker: ForwardingNode) -> Bytes {
        let (fence, request) = split_fence(request);
        let request = decode_request(request);
        let mut permits = None;

        // Check leadership before the fence (the sender's last applied entry), because only a leader is sure to have
        // applied every change of rights.
        let leads = self.partition.leads_after_pause().await;
        if let (Some(applied), Ok(request), true) = (fence, &request, leads)
            && let changed = self.partition.rights().last_entry(request.tenant())
            && changed > applied
        {
            return encode_outdated(changed).into();
        }

        let reply = match request {
            Ok(Request::AdvanceClock { .. }) if !asker.may_move_clock => Reply::NotTaken,
            Ok(report) if self.partition.record_report(&report) => Reply::Done,
            Ok(_) if !leads => reply_from_error(BrokerError::NoLeader),
            Ok(Request::Receive(receive)) => {
                let answer = self.serve_receive(receive, asker, &mut permits).await;
                answer.unwrap_or_else(reply_from_error)
            }
            Ok(Request::Read(ReadRequest::JobEnd(wait))) => {
                let answer = self.serve_job_wait(wait, asker, &mut permits).await;
                answer.unwrap_or_else(reply_from_error)
            }
            Ok(release @ Request::Release(_)) => {
                self.partition.notify_leader(release);
                Reply::Done
            }
            Ok(request) => match self.reserve(&request) {
                Ok(_permit) => self
                    .send_to_local_owner(request)
                    .await
                    .unwrap_or_else(reply_from_error),
                Err(refusal) => reply_from_error(refusal),
            },
            Err(reason) => {
                error!(%reason, "a request of another node cannot be read");
                Reply::NotTaken
            }
        };

        let is_unknown = matches!(reply, Reply::Throttled(resource) if !has_code(resource));
        let reply = if is_unknown { Reply::NotTaken } else { reply };
        let bytes = encode_reply(&reply);
        match permits {
            Some(permits) => Bytes::from_owner(CountedBytes {
                bytes,
                _permits: permits,
            }),
            None => bytes.into(),
        }
    }

    /// Waits for a job to end, on behalf of another node. The flow-control permit for the response is acquired only
    /// after the wait.
    async fn serve_job_wait(
        self,
        wait: JobWait,
        asker: ForwardingNode,
        permits: &mut Option<Permits>,
    ) -> Result<Reply, BrokerError> {
        let tenant = wait.key.tenant;
        let resources = self.partition.resources();
        let reply = self.await_own_job(wait).await?;
        let window = resources.enter_window((tenant, asker.node), 1, 0).await;
        *permits = Some((resources.contents.reserve(tenant, 0)?, window));
        Ok(reply)
    }

    /// Receives messages, with their contents, on behalf of another node. Returns as many messages as fit into the
    /// response.
    async fn serve_receive(
        self,
        receive: Receive,
        asker: ForwardingNode,
        permits: &mut Option<Permits>,
    ) -> Result<Reply, BrokerError> {
        let tenant = receive.key.tenant;
        let sent_as = receive.sent_as;
        let is_repeatable = receive.attempt.is_some();
        let checked = RightsCheck::now(self.partition, &receive);

        let reply = self.receive_own(receive).await?;
        let Reply::Received(mut taken) = reply else {
            return Ok(reply);
        };
        if taken.is_empty() {
            return Ok(Reply::Received(taken));
        }

        let take = Take::new(self.partition, tenant, &mut taken, is_repeatable)?;
        let bytes_max = asker.answer_bytes_max;
        if let Some(again) = checked.retry_if_stale(self.partition, tenant) {
            return Ok(again);
        }

        let bytes = taken
            .iter()
            .map(|taken| taken.delivery.content_bytes as usize)
            .sum();

        let resources = self.partition.resources();
        let window = resources
            .enter_window((tenant, asker.node), taken.len(), bytes)
            .await;

        let ReceivedBatch { mut messages, take } = take.fetch(taken, Form::Stored).await?;
        let Some(mut take) = take else {
            return Ok(Reply::Received(Vec::new()));
        };

        let left = messages.split_off(fitting(&messages, bytes_max));
        take.give_back(left.iter().map(|message| message.delivery.handle).collect());
        if messages.is_empty() {
            warn!(bytes_max, "a message is too long for a response to another node");
            return Ok(Reply::NotTaken);
        }

        let with_content = |message: ReceivedMessage| TakenMessage {
            delivery: message.delivery,
            content: HeldContent::Memory(message.content),
            file: None,
        };
        let taken = messages.into_iter().map(with_content).collect();

        let reply = Reply::ReceivedAfter {
            entry: self.partition.rights().last_entry(tenant),
            taken,
        };

        // From here on, the forwarding node gives back any messages that its client does not get, and reports if the
        // response is lost.
        let (handles, contents) = take.hand_over();
        *permits = Some((contents, window));
        self.partition.record_answer(sent_as, handles);
        Ok(reply)
    }
}

/// Returns how many of `messages` fit into a response of `bytes_max` bytes.
fn fitting(messages: &[ReceivedMessage], bytes_max: usize) -> usize {
    let mut bytes = EMPTY_BYTES_MAX;
    let fits = |message: &&ReceivedMessage| {
        bytes += delivery_bytes_max(message.content.len(), message.delivery.claim.is_some());
        bytes <= bytes_max
    };
    messages.iter().take_while(fits).count()
}

/// Converts an error into the reply that is sent to the forwarding node.
fn reply_from_error(refusal: BrokerError) -> Reply {
    match refusal {
        BrokerError::Queue(error) => Reply::Refused(error),
        BrokerError::Overloaded | BrokerError::Locked => Reply::NotTaken,
        BrokerError::NoRoom => Reply::NoRoom,
        BrokerError::Throttled(resource) => Reply::Throttled(resource),
        BrokerError::Unknown => Reply::Unknown,
        BrokerError::Moving => Reply::Refused(QueueError::Elsewhere),
        // The request had no effect, so the next leader can serve it.
        BrokerError::NoLeader
        | BrokerError::Recovering
        | BrokerError::Stopping
        | BrokerError::NotHeld(_)
        | BrokerError::Unavailable(_) => Reply::NotLeader { wait_left: None },
    }
}
