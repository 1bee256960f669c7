//! Takes delayed messages out of a queue through the admin API, because a receive does not return them.

use std::collections::BTreeMap;

use admin_model::messages::{
    DeleteMessages, DeliveryState, Message, MessageFilter, MessageSelection, MessagesQuery, PeekMessages,
};

use super::admin_queue::AdminQueue;
use super::download;
use super::sender::{Queue, Sender};
use crate::connection::access::Target;
use crate::connection::member::read_object;
use crate::connection::sqs_message::SqsMessage;
use crate::invocation::dry_run::is_dry_run;
use crate::invocation::failure::Failure;

/// Maximum number of messages in a batch, which is also the number that a killed process can duplicate.
const BATCH_MAX: u64 = 40;
const DELAYED: &str = "delayed";

/// A cursor over the messages of a queue that were delayed when a transfer began.
pub(super) struct DelayedMessages {
    queue: AdminQueue,
    is_fifo: bool,
    incarnation: u64,
    /// The last sequence number to take, which excludes later arrivals.
    until: u64,
    /// The sequence number after which the next batch begins; `None` after the last batch.
    after: Option<u64>,
    /// Number of delayed messages at the start.
    pub(super) count: u64,
}

/// The position and the remaining delay of a message.
pub(super) struct Delay {
    sequence: u64,
    pub(super) seconds: u64,
}

/// The delays of a batch's messages, by message ID.
pub(super) type Delays = BTreeMap<String, Delay>;

impl DelayedMessages {
    /// Returns `None` if the queue has no delayed messages, or if the caller cannot both read and delete them.
    pub(super) fn open(target: &Target, sender: &Sender, source: &Queue) -> Option<Self> {
        if source.delayed == 0 {
            return None;
        }

        let queue = download::connect(target, sender, source).flatten().ok()?;
        let mut filter = MessageFilter {
            state: Some(DELAYED.to_owned()),
            ..MessageFilter::default()
        };
        let counted = queue.count(&mut filter).ok()?;

        let delayed = Self {
            queue,
            is_fifo: source.is_fifo,
            incarnation: counted.incarnation,
            until: counted.until,
            after: Some(0),
            count: counted.matches,
        };

        // A viewer could copy the messages, but would leave the originals. No message has the sequence number 0, so
        // this call only checks the permission.
        if !is_dry_run() {
            delayed.delete_sequences(vec![0]).ok()?;
        }
        Some(delayed)
    }

    /// Reads up to `max` further messages in order. Returns `None` after the last batch.
    pub(super) fn next_batch(
        &mut self,
        sender: &Sender,
        max: u64,
    ) -> Result<Option<(Vec<SqsMessage>, Delays)>, Failure> {
        let Some(after) = self.after else {
            return Ok(None);
        };

        // A FIFO queue is listed in all states, and the cursor ends at the first message that is not delayed, so that
        // no message overtakes an earlier one of its group.
        let query = MessagesQuery {
            state: (!self.is_fifo).then(|| DELAYED.to_owned()),
            after,
            max: Some(max.min(BATCH_MAX) as usize),
            ..MessagesQuery::default()
        };
        let page = sender.with_retries(|| self.queue.fetch::<PeekMessages>(&self.queue.path, &query))?;

        let is_taken = |message: &&Message| {
            message.sequence <= self.until && matches!(message.state.known(), Some(DeliveryState::Delayed))
        };
        let taken: Vec<_> = page.messages.iter().take_while(is_taken).collect();
        self.after = if taken.len() == page.messages.len() {
            page.next
        } else {
            None
        };

        let mut delays = Delays::new();
        for message in taken {
            let delay = Delay {
                sequence: message.sequence,
                seconds: message.visible_in_seconds.unwrap_or_default().ceil() as u64,
            };
            delays.extend(message.message_id.clone().map(|id| (id, delay)));
        }

        let messages = sender.with_retries(|| self.read(&delays))?;
        Ok(Some((messages, delays)))
    }

    fn read(&self, delays: &Delays) -> Result<Vec<SqsMessage>, Failure> {
        let sequences: Vec<_> = delays.values().map(|delay| delay.sequence).collect();
        let listed: Vec<_> = sequences.iter().map(ToString::to_string).collect();
        let mut filter = MessageFilter {
            sequences: Some(listed.join(",")),
            after: sequences.iter().min().map(|first| first.saturating_sub(1)),
            until: sequences.iter().max().copied(),
            incarnation: Some(self.incarnation),
            ..MessageFilter::default()
        };

        let mut messages = Vec::new();
        while filter.after.is_some() {
            let page = self.queue.export_page(&filter)?;
            messages.extend(page.messages.into_iter().map(read_object::<SqsMessage>));
            filter.after = page.next;
        }
        Ok(messages)
    }

    /// Deletes messages of a batch. Returns the number that could not be deleted, because their delay has ended and a
    /// consumer has received them.
    pub(super) fn delete(
        &self,
        sender: &Sender,
        messages: &[SqsMessage],
        delays: &Delays,
    ) -> Result<u64, Failure> {
        let sequences: Vec<_> = messages
            .iter()
            .filter_map(|message| delays.get(message.message_id.text()))
            .map(|delay| delay.sequence)
            .collect();
        if sequences.is_empty() {
            return Ok(0);
        }

        sender.with_retries(|| self.delete_sequences(sequences.clone()))
    }

    fn delete_sequences(&self, sequences: Vec<u64>) -> Result<u64, Failure> {
        let selection = MessageSelection {
            incarnation: self.incarnation,
            sequences: Some(sequences),
            ..MessageSelection::default()
        };
        let result = self.queue.send::<DeleteMessages>(&self.queue.path, &selection)?;
        Ok(result.skipped.len() as u64)
    }
}
