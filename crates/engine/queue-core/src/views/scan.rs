//! Queries that scan all messages of a snapshot. Do not run these on the owner's thread.

use std::collections::BTreeMap;

use types::{MessageId, QueueId, QueueKey, Sequence, Slot, Timestamp};

use crate::base::level::ends_after;
use crate::messages::header::{Delivery, Header};
use crate::messages::history;
use crate::queues::queue::{Record, Role};
use crate::{PartitionSnapshot, PayloadId, WEBHOOK_QUEUE_PREFIX};

/// Duration of a message's lease for one webhook request, in seconds. The lease outlasts any request.
pub const WEBHOOK_LEASE_SECONDS: u32 = 30;

/// A message and its location.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LocatedMessage<'a> {
    /// The slot of the message.
    pub slot: Slot,
    /// The queue of the message.
    pub queue: &'a QueueKey,
    /// The sequence number of the message in that queue.
    pub sequence: Sequence,
    /// The id of the message's content.
    pub payload: PayloadId,
    /// The id that a move assigned to the message; `None` if the id in the content still applies.
    pub message_id: Option<MessageId>,
}

/// The messages of a webhook that are being retried after a failed request.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Retries {
    /// Number of messages being retried.
    pub messages: u64,
    /// Time at which the next retry is due; `None` if there are no retries.
    pub next: Option<Timestamp>,
}

impl PartitionSnapshot {
    /// Returns the messages of the queues that `is_wanted` accepts, in slot order, starting at `first`.
    pub fn locate_messages(
        &self,
        first: Slot,
        is_wanted: &(dyn Fn(&QueueKey) -> bool + Sync),
    ) -> impl Iterator<Item = LocatedMessage<'_>> + use<'_> {
        let headers = self.live_headers(first, is_wanted);
        headers.map(|(slot, record, header)| LocatedMessage {
            slot,
            queue: &record.settings.key,
            sequence: header.sequence,
            payload: header.payload(),
            message_id: history::read(&self.histories, header.history).message_id,
        })
    }

    /// Returns the retries of each webhook queue that has any.
    pub fn webhook_retries(&self) -> BTreeMap<QueueId, Retries> {
        let mut all: BTreeMap<QueueId, Retries> = BTreeMap::new();
        let is_webhook = |key: &QueueKey| key.name.as_str().starts_with(WEBHOOK_QUEUE_PREFIX);

        for (_, _, header) in self.live_headers(Slot(0), &is_webhook) {
            let history = history::read(&self.histories, header.history);
            // Below feature level 26, a failed request replaces the lease with the retry delay. So only an unchanged
            // lease means that a request is in progress.
            let is_under_way = header.delivery == Delivery::InFlight
                && history.visible_at == ends_after(self.level, history.leased_at, WEBHOOK_LEASE_SECONDS);

            if history.receive_count > u32::from(is_under_way) {
                let due = if header.delivery != Delivery::Available && !is_under_way {
                    history.visible_at
                } else {
                    self.root.clock
                };
                let retries = all.entry(header.queue).or_default();
                retries.messages += 1;
                retries.next = Some(retries.next.map_or(due, |next| next.min(due)));
            }
        }
        all
    }

    fn live_headers(
        &self,
        first: Slot,
        is_wanted: &(dyn Fn(&QueueKey) -> bool + Sync),
    ) -> impl Iterator<Item = (Slot, &Record, &Header)> + use<'_> {
        let records = self.queues.iter().map(|(record, ..)| record);
        let wanted = records.filter(|record| {
            (!record.is_internal() || record.role == Role::Dropped) && is_wanted(&record.settings.key)
        });
        let records: BTreeMap<_, _> = wanted.map(|record| (record.id, record)).collect();
        let headers = (0..).map(Slot).zip(self.headers.iter());
        headers.skip(first.0 as usize).filter_map(move |(slot, header)| {
            let record = *records.get(&header.queue)?;
            (header.sequence >= record.floor).then_some((slot, record, header))
        })
    }
}
