//! What operators ask: changes of accounts and queues, and looks at the state of this node that change nothing.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use queue_core::{MessageState, MessageView, OperatorChange, Page, PartitionSnapshot, QueueError, QueueView};
use tokio::time::timeout;
use types::{QueueKey, Sequence};

use crate::error::{BrokerError, refusal};
use crate::fetch::{Fetched, fetch};
use crate::handle::Broker;
use crate::request::{Answer, Look, Read, Request, Shown};

/// How long a look waits for a follower to have what the leader has.
const CATCH_UP: Duration = Duration::from_millis(250);

/// Which messages of a queue are looked at.
#[derive(Debug, Clone, Copy)]
pub struct PeekOptions {
    /// Only those in this state.
    pub state: Option<MessageState>,
    /// Which of them.
    pub page: Page,
    /// Most messages.
    pub max: usize,
}

/// A message that was looked at.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Peeked {
    /// What the state says of it.
    pub message: MessageView,
    /// What its sender sent, in its stored form; `None` if the message has gone meanwhile, or its content is damaged.
    pub content: Option<Arc<[u8]>>,
}

impl Broker {
    /// Returns a handle whose requests do not count on a reactor to start the commit.
    #[must_use]
    pub fn for_operators(&self) -> Self {
        let mut broker = self.clone();
        broker.kicks = true;
        broker
    }

    /// Makes a change of an operator.
    pub async fn operate(&self, change: OperatorChange) -> Result<(), BrokerError> {
        self.ask(Request::operate(change)).await
    }

    /// Returns all queues as this node knows them, in the order of tenant and name.
    pub async fn queues(&self) -> Result<Arc<Vec<QueueView>>, BrokerError> {
        self.settle().await;
        let Shown(queues) = self.look(Look::Queues).await?;
        Ok(queues)
    }

    /// Returns the whole state as this node knows it.
    pub async fn state(&self) -> Result<Arc<PartitionSnapshot>, BrokerError> {
        self.settle().await;
        let Shown(state) = self.look(Look::State).await?;
        Ok(state)
    }

    /// Returns messages of a queue in the order in which they were sent. Nothing is counted, hidden or moved.
    pub async fn peek(&self, key: QueueKey, options: PeekOptions) -> Result<Vec<Peeked>, BrokerError> {
        let state = self.state().await?;
        let queue = state.queue_id(&key).ok_or(QueueError::NoSuchQueue)?;
        let PeekOptions {
            state: only,
            page,
            max,
        } = options;
        // It goes through every message of the partition, which may take a while.
        let search = tokio::task::spawn_blocking(move || state.messages(queue, only, page, max));
        let messages: Vec<MessageView> = search.await.map_err(|_| BrokerError::Unknown)?;
        let asked = messages.iter().map(|message| (queue, message.clone())).collect();
        let Fetched { messages: found, .. } = fetch(self.look(Look::Contents(asked)).await?, None).await?;
        let mut contents: HashMap<Sequence, Arc<[u8]>> = found
            .into_iter()
            .map(|message| (message.delivery.handle.sequence, message.content))
            .collect();
        let with_content = |message: MessageView| Peeked {
            content: contents.remove(&message.sequence),
            message,
        };
        Ok(messages.into_iter().map(with_content).collect())
    }

    /// Shows something of the state of this node.
    pub(crate) async fn look<A: Answer>(&self, look: Look) -> Result<A, BrokerError> {
        A::of(self.ask_own(Request::Look(look)).await?).map_err(refusal)
    }

    /// Has due timers applied by whoever leads, so that what is shown is as it is now. Without anybody who leads it is
    /// shown as it was.
    async fn settle(&self) {
        if let Err(reason) = self.ask::<()>(Request::Read(Read::Settle)).await {
            tracing::debug!(%reason, "timers were not applied before a look");
        } else if self.shared.options.leader.is_some()
            && timeout(CATCH_UP, self.has_caught_up()).await != Ok(Ok(()))
        {
            tracing::debug!("this node has not caught up before a look");
        }
    }
}
