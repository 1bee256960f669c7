//! Reads of topic archives. Archives are changed with [`Broker::change_topic`].

use std::collections::HashMap;
use std::ops::Range;
use std::sync::Arc;

use queue_core::{ArchiveView, Audience, ReplayView};
use types::{Sequence, TopicKey, WallTime};

use crate::handle::broker::Broker;
use crate::handle::fetch::{Form, fetch};
use crate::protocol::{ArchiveRead, BrokerError, LocalRead, Request, TakenMessage};

/// Size of the contents at which a page of archived messages ends.
const PAGE_BYTES: u64 = 1 << 20;

/// A message in the archive of a topic.
#[derive(Debug, Clone)]
pub struct ArchivedMessage {
    /// The message's sequence number in the archive.
    pub sequence: Sequence,
    /// The publish time.
    pub sent: WallTime,
    /// The subscribers for which the content is meant.
    pub audience: Audience,
    /// The decrypted content; `None` if it is damaged.
    pub content: Option<Arc<[u8]>>,
}

impl Broker {
    /// Returns the archives in this handle's partition, as this node has applied them.
    pub async fn archives(&self) -> Result<Vec<ArchiveView>, BrokerError> {
        self.route()
            .read_local(LocalRead::Archives(self.wall_now()))
            .await
    }

    /// Returns the archive of a topic as this node has applied it, or `None` if there is none. Call
    /// [`Broker::current_topic`] first to see every acknowledged change.
    pub async fn archive(&self, key: &TopicKey) -> Result<Option<ArchiveView>, BrokerError> {
        let read = LocalRead::Archive(key.clone(), ArchiveRead::View(self.wall_now()));
        let (mut views, _): (Vec<ArchiveView>, _) = self.send_routed(Request::LocalRead(read)).await?;

        Ok(views.pop())
    }

    /// Returns the latest replay of one subscription, like [`Broker::archive`] but at a cost that does not grow with the
    /// number of replays.
    pub async fn topic_replay(&self, key: &TopicKey, number: u32) -> Result<Option<ReplayView>, BrokerError> {
        let read = LocalRead::Archive(key.clone(), ArchiveRead::Replay(number, self.wall_now()));
        let (mut views, _): (Vec<ArchiveView>, _) = self.send_routed(Request::LocalRead(read)).await?;

        Ok(views
            .pop()
            .and_then(|mut archive| archive.replays.remove(&number)))
    }

    /// Returns the sequence numbers of the archived messages that a replay between two times would cover. Fails as the
    /// start of that replay would.
    pub async fn archived_range(
        &self,
        key: &TopicKey,
        from: Option<WallTime>,
        to: Option<WallTime>,
    ) -> Result<Range<Sequence>, BrokerError> {
        let read = LocalRead::Archive(key.clone(), ArchiveRead::Range((from, to), self.wall_now()));
        Ok(self.send_routed(Request::LocalRead(read)).await?.0)
    }

    /// Returns the sequence numbers of the archived messages that a retention of `seconds` would delete.
    pub async fn archived_of_age(
        &self,
        key: &TopicKey,
        seconds: u32,
    ) -> Result<Range<Sequence>, BrokerError> {
        let read = LocalRead::Archive(key.clone(), ArchiveRead::OfAge(seconds));
        Ok(self.send_routed(Request::LocalRead(read)).await?.0)
    }

    /// Reads the first archived messages of a range, in order, up to about 1 MiB. The range should be short, because the
    /// owner lists its messages.
    pub async fn archived_messages(
        &self,
        key: &TopicKey,
        range: Range<Sequence>,
    ) -> Result<Vec<ArchivedMessage>, BrokerError> {
        let mut permit = self.resources().contents.reserve(key.tenant, PAGE_BYTES)?;
        let read = LocalRead::Archive(key.clone(), ArchiveRead::Contents(range, PAGE_BYTES));
        let (taken, home): (Vec<TakenMessage>, _) = self.send_routed(Request::LocalRead(read)).await?;

        let listed: Vec<_> = taken
            .iter()
            .map(|message| &message.delivery)
            .map(|delivery| (delivery.handle.sequence, delivery.sent, delivery.via))
            .collect();
        let found = fetch(home.resources(), taken, Form::Plain, Some(&mut permit)).await?;
        let mut contents: HashMap<_, _> = found
            .messages
            .into_iter()
            .map(|message| (message.delivery.handle.sequence, message.content))
            .collect();

        let messages = listed.into_iter().map(|(sequence, sent, via)| ArchivedMessage {
            sequence,
            sent,
            audience: Audience::from_archived(via),
            content: contents.remove(&sequence),
        });
        Ok(messages.collect())
    }
}
