//! The response to one request, ready for the server to write.

use auth::Principal;
use broker::{Broker, BrokerError, Take};
use bytes::Bytes;
use http::StatusCode;
use types::{PartitionId, TenantId};
use wire::RequestId;

use crate::after_response::{AnswerHold, FollowUpWork};

/// The response to one request.
#[derive(Debug)]
pub struct Answer {
    /// The HTTP status.
    pub status: StatusCode,
    pub(crate) content_type: &'static str,
    pub(crate) request_id: RequestId,
    /// Headers that only some responses have. The names are in lower case.
    pub(crate) more_headers: Vec<(&'static str, String)>,
    /// The response body.
    pub body: Bytes,
    /// The received messages in the response. If the [`Take`] is dropped before the response is delivered, the messages
    /// return to their queue.
    pub take: Option<Take>,
    /// Follow-up work for the server, such as settling messages, streaming events or relaying the request.
    pub after_response: Option<Box<FollowUpWork>>,
    /// The action's name, or `unknown`. The set of values is bounded, so it can be a metric label.
    pub action: &'static str,
    /// Length of the request body in bytes.
    pub request_bytes: usize,
    /// The caller's account, if known.
    pub tenant: Option<TenantId>,
    /// `ok`, or the wire code of the error. The set of values is bounded, so it can be a metric label.
    pub code: &'static str,
}

impl Answer {
    /// Calls [`Take::wait_for_client`] for all messages in the response.
    pub fn wait_for_client(&mut self) {
        self.take.iter_mut().for_each(Take::wait_for_client);
        if let Some(FollowUpWork::Settle(consumed)) = self.after_response.as_deref_mut() {
            consumed.takes.iter_mut().for_each(Take::wait_for_client);
        }
    }

    /// Returns the partition that the request needs, if the request must be relayed to another instance. Also returns
    /// the caller, if already authenticated.
    #[inline]
    pub fn not_held(&self) -> Option<(PartitionId, Option<&Principal>)> {
        match self.after_response.as_deref()? {
            FollowUpWork::NotHeld(partition, caller) => Some((*partition, caller.as_ref())),
            FollowUpWork::Settle(_) | FollowUpWork::Stream(_) | FollowUpWork::Relayed(..) => None,
        }
    }

    /// Returns the kind of resource (messages or an event stream) that this instance, or the instance that served a
    /// relayed request, keeps for the response.
    #[inline]
    pub fn kept(&self) -> AnswerHold {
        match self.after_response.as_deref() {
            Some(FollowUpWork::Relayed(kept, _)) => *kept,
            Some(FollowUpWork::Stream(_)) => AnswerHold::Events,
            Some(FollowUpWork::Settle(consumed)) if !consumed.to_delete.is_empty() => {
                AnswerHold::MessagesToDelete
            }
            Some(FollowUpWork::Settle(_) | FollowUpWork::NotHeld(..)) | None => match self.take {
                Some(_) => AnswerHold::Messages,
                None => AnswerHold::Nothing,
            },
        }
    }

    /// Returns whether the response hands out messages.
    #[inline]
    pub fn has_messages(&self) -> bool {
        matches!(self.kept(), AnswerHold::Messages | AnswerHold::MessagesToDelete)
    }

    /// Confirms the delivery of the response's messages. Call this once the client has received the whole response.
    pub async fn delivered(&mut self, broker: &Broker) {
        self.take.take().into_iter().for_each(Take::delivered);
        match self.after_response.take().map(|after_response| *after_response) {
            Some(FollowUpWork::Settle(consumed)) => consumed.delivered(broker).await,
            Some(FollowUpWork::Relayed(kept, remote)) => {
                let settled = remote.delivered();
                // Wait for the deletion, so that the connection's next request cannot see the deleted messages.
                if kept == AnswerHold::MessagesToDelete {
                    settled.await;
                }
            }
            Some(FollowUpWork::Stream(_) | FollowUpWork::NotHeld(..)) | None => {}
        }
    }

    /// Leaves the response's messages leased until the leases expire, because it is unknown whether the client received
    /// the response.
    pub fn abandon(self) {
        self.take.into_iter().for_each(Take::abandon);
        match self.after_response.map(|after_response| *after_response) {
            Some(FollowUpWork::Settle(consumed)) => consumed.takes.into_iter().for_each(Take::abandon),
            Some(FollowUpWork::Relayed(_, remote)) => remote.abandon(),
            Some(FollowUpWork::Stream(_) | FollowUpWork::NotHeld(..)) | None => {}
        }
    }

    /// Adds a header. `name` must be in lower case.
    #[must_use]
    pub fn with_header(mut self, name: &'static str, value: &str) -> Self {
        self.more_headers.push((name, value.to_owned()));
        self
    }

    /// Returns the request id, which a client can quote to identify the request.
    pub fn request_id(&self) -> &str {
        self.request_id.as_str()
    }

    /// Returns the response headers, except length, date and connection, which the server adds.
    pub fn headers(&self) -> impl Iterator<Item = (&'static str, &str)> {
        [
            ("content-type", self.content_type),
            ("x-amzn-requestid", self.request_id.as_str()),
        ]
        .into_iter()
        .chain(
            self.more_headers
                .iter()
                .map(|(name, value)| (*name, value.as_str())),
        )
    }
}

/// The result of an action that succeeded.
#[derive(Debug)]
pub struct Reply {
    pub body: Bytes,
    pub take: Option<Take>,
    pub after_response: Option<Box<FollowUpWork>>,
    pub status: StatusCode,
}

impl Reply {
    /// Attaches the received messages, which return to their queue if the response cannot be delivered.
    pub fn with_take(self, mut take: Option<Take>) -> Result<Self, BrokerError> {
        if let Some(take) = &mut take {
            take.written(self.body.len() as u64)?;
        }
        Ok(Self { take, ..self })
    }
}
