//! Finds a message by its id. Ids are stored with the contents and have no index, so a search reads the start of each
//! content and has a time limit.

use std::collections::BTreeMap;
use std::time::Duration;

use queue_core::{Content, LocatedMessage, SourceSubscription};
use tokio::time::Instant;
use turns::{aside, spawn_waiting};
use types::{MessageId, QueueKey, Sequence, Slot};

use crate::handle::broker::Broker;
use crate::protocol::{BrokerError, LocalRead, TakenMessage};
use crate::store::HeldContent;

/// Number of messages that the commit thread looks up in one step.
const BATCH: usize = 512;
/// Number of bytes read from the start of a content to find the message id. This is enough even if a published
/// message's signature precedes the id.
const HEAD_BYTES: usize = 2_048;

/// The result of a search for a message id.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct FoundMessages {
    /// The queue, sequence number and id of each match. A published message has a different id in each queue.
    pub messages: Vec<(QueueKey, Sequence, MessageId)>,
    /// The slot at which to resume, if the search ran out of time.
    pub next: Option<Slot>,
}

impl Broker {
    /// Finds the messages in the wanted queues whose ids start with `prefix`, which is in lower case and may be a whole
    /// id. For the id of a published message, finds its copies.
    ///
    /// The search starts at slot `first`. It stops at a message whose own id is `prefix`, after `max` matches, or when
    /// `time` has passed.
    pub async fn find_message(
        &self,
        prefix: &str,
        is_wanted: &(dyn Fn(&QueueKey) -> bool + Sync),
        first: Slot,
        (max, time): (usize, Duration),
    ) -> Result<FoundMessages, BrokerError> {
        let state = self.state().await?;
        let until = Instant::now() + time;
        let is_wanted = |key: &QueueKey| self.is_home_of(key.tenant) && is_wanted(key);

        let mut rest = state.locate_messages(first, &is_wanted).peekable();
        let mut found = FoundMessages::default();
        loop {
            let batch: Vec<LocatedMessage<'_>> = aside(|| rest.by_ref().take(BATCH).collect());
            let slots = batch.iter().map(|message| message.slot).collect();
            let taken: Vec<TakenMessage> = self.route().read_local(LocalRead::Slots(slots)).await?;
            let payloads = taken
                .iter()
                .map(|one| (one.delivery.handle.slot, one.delivery.payload));
            let payloads: BTreeMap<_, _> = payloads.collect();

            let stored = spawn_waiting(move || stored_ids(&taken)).await;
            let stored = stored.map_err(|_| BrokerError::Stopping)??;

            // Skip slots that another message has reused since the snapshot.
            for message in batch
                .iter()
                .filter(|one| payloads.get(&one.slot) == Some(&one.payload))
            {
                let Some(&(sent, via)) = stored.get(&message.slot) else {
                    continue;
                };
                let shown = message.message_id.unwrap_or_else(|| match via {
                    SourceSubscription::DIRECT => sent,
                    via => via.message_id(sent),
                });

                let matches = |id: MessageId| id.to_text().starts_with(prefix.as_bytes());
                if matches(shown) || matches(sent) {
                    found
                        .messages
                        .push((message.queue.clone(), message.sequence, shown));
                }
                if shown.to_text().as_slice() == prefix.as_bytes() || found.messages.len() == max {
                    return Ok(found);
                }
            }

            found.next = rest.peek().map(|message| message.slot);
            if found.next.is_none() || Instant::now() >= until {
                return Ok(found);
            }
            found.next = None;
        }
    }
}

/// Reads the message ids from the contents of messages. Damaged contents are skipped.
fn stored_ids(
    taken: &[TakenMessage],
) -> Result<BTreeMap<Slot, (MessageId, SourceSubscription)>, BrokerError> {
    let mut ids = BTreeMap::new();
    let mut add = |TakenMessage { delivery, .. }: &TakenMessage, head: &[u8]| {
        ids.extend(Content::id_in(head).map(|id| (delivery.handle.slot, (id, delivery.via))));
    };

    let mut segments: BTreeMap<u32, Vec<_>> = BTreeMap::new();
    for one in taken {
        match &one.content {
            HeldContent::Memory(content) => add(one, content),
            HeldContent::Disk(stored) => {
                let part = (stored.place.offset.into(), HEAD_BYTES.min(stored.bytes as usize));
                segments
                    .entry(stored.place.segment)
                    .or_default()
                    .push((one, part));
            }
            HeldContent::Nowhere => {}
        }
    }

    for messages in segments.values() {
        let (first, _): (&TakenMessage, (u64, usize)) = messages[0];
        let Some(file) = &first.file else { continue };
        let parts: Vec<_> = messages.iter().map(|(_, part)| *part).collect();
        for ((one, _), head) in messages.iter().zip(file.read_many_at(&parts)) {
            match head {
                Ok(head) => add(one, &head),
                Err(error) if error.kind() == std::io::ErrorKind::NotConnected => {
                    return Err(BrokerError::Overloaded);
                }
                Err(_) => {}
            }
        }
    }
    Ok(ids)
}
