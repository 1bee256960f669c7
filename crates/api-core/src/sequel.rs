//! What is left to do when an answer has been written.

use std::net::IpAddr;
use std::sync::Arc;

use admission::Permit;
use auth::Principal;
use broker::{Broker, Take, Tap};
use queue_core::Handle;
use types::{QueueKey, TopicKey};

/// What follows an answer.
#[derive(Debug)]
pub enum Sequel {
    /// Its messages are settled. If this is dropped instead, they return to their queue.
    Settle(Consumed),
    /// Its body continues with what `RestApi::next_event` returns.
    Stream(EventStream),
}

/// The messages of an answer that may come from several receives.
#[derive(Debug)]
pub struct Consumed {
    pub queue: QueueKey,
    /// All takes but one, which the answer holds itself.
    pub takes: Vec<Take>,
    pub to_delete: Vec<Handle>,
}

impl Consumed {
    /// Confirms that the whole answer has left, and deletes what the client wanted deleted.
    pub async fn delivered(self, broker: &Broker) {
        self.takes.into_iter().for_each(Take::delivered);
        if !self.to_delete.is_empty()
            && let Err(error) = broker.delete(self.queue, self.to_delete).await
        {
            tracing::debug!(%error, "auto_ack failed: the messages will be delivered again");
        }
    }
}

/// A client that watches a topic.
#[derive(Debug)]
pub struct EventStream {
    pub tap: Arc<Tap>,
    /// Counts the stream for its account until it ends.
    pub permit: Permit,
    pub topic: TopicKey,
    /// The topic's name as the client spells it.
    pub name: String,
    /// The queue of that name: the client must be allowed to receive from it.
    pub queue: QueueKey,
    pub principal: Principal,
    pub client: Option<IpAddr>,
    pub is_https: Option<bool>,
}

impl EventStream {
    pub const CONTENT_TYPE: &str = "text/event-stream";
}
