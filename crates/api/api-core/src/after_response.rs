//! Follow-up work that remains after a response has been written.

use std::fmt::Debug;
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::Arc;

use admission::Permit;
use auth::Principal;
use broker::{Broker, Take, Tap};
use bytes::Bytes;
use queue_core::Handle;
use types::{PartitionId, QueueKey, TopicKey};

/// The follow-up work for a response.
#[derive(Debug)]
pub enum FollowUpWork {
    /// Confirm the delivery of the response's messages. If this value is dropped instead, the messages return to their
    /// queue.
    Settle(ConsumedMessages),
    /// Continue the body with the events that `RestApi::next_event` returns.
    Stream(EventStream),
    /// Relay the request instead of writing the response: nothing was done here, and the instance that holds this
    /// partition can serve the request. Includes the caller, if already authenticated.
    NotHeld(PartitionId, Option<Principal>),
    /// The response came from another instance, which keeps its messages or its event stream. Dropping this value
    /// notifies that instance that the response was not delivered.
    Relayed(AnswerHold, Box<dyn RemoteHolder>),
}

/// The resources that are held for a response until the client has received it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AnswerHold {
    /// Nothing is held.
    Nothing = 0,
    /// Messages that return to their queue unless the response is delivered.
    Messages = 1,
    /// Messages that are deleted if the response is delivered, and otherwise return to their queue.
    MessagesToDelete = 2,
    /// The event stream that continues the response body.
    Events = 3,
}

/// The future of a call to another instance.
pub type RemoteFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// Handle to the other instance that keeps the messages or the event stream of a relayed response.
pub trait RemoteHolder: Debug + Send + Sync {
    /// Notifies the other instance that the client has received the response, even if the future is never awaited. The
    /// future completes when that instance has confirmed or deleted the messages.
    fn delivered(self: Box<Self>) -> RemoteFuture<'static, ()>;

    /// Sends no notification, so that the messages stay leased until their leases expire.
    fn abandon(self: Box<Self>);

    /// Waits for the next events of a stream; `None` if it has ended.
    fn next_events(&self) -> RemoteFuture<'_, Option<Bytes>>;
}

/// The messages of a response, which may come from several receives.
#[derive(Debug)]
pub struct ConsumedMessages {
    pub queue: QueueKey,
    /// Further received messages in transit, in addition to `Answer::take`.
    pub takes: Vec<Take>,
    pub to_delete: Vec<Handle>,
}

impl ConsumedMessages {
    /// Confirms that the whole response was sent, and deletes the messages that the client wanted deleted on delivery.
    pub async fn delivered(self, broker: &Broker) {
        self.takes.into_iter().for_each(Take::delivered);
        if !self.to_delete.is_empty()
            && let Err(error) = broker.delete(self.queue, self.to_delete).await
        {
            tracing::debug!(%error, "auto_ack failed: the messages will be delivered again");
        }
    }
}

/// The state of an event stream through which a client watches a topic.
#[derive(Debug)]
pub struct EventStream {
    pub tap: Arc<Tap>,
    /// The permit that counts the stream against its account's limit until the stream ends.
    pub permit: Permit,
    pub topic: TopicKey,
    /// The topic's name as the client spells it.
    pub name: String,
    /// The queue that has the same name as the topic. The stream is authorized as a receive from this queue.
    pub queue: QueueKey,
    pub principal: Principal,
    pub client: Option<IpAddr>,
    pub is_https: Option<bool>,
}

impl EventStream {
    pub const CONTENT_TYPE: &str = "text/event-stream";
}
