//! Iterates over a queue's messages that match a filter, in sequence order and with bounded memory. No message is
//! received.

use std::collections::{BTreeSet, VecDeque};

use admin_model::messages::{MessageFilter, WithheldRange};
use broker::{Broker, PeekedMessage};
use queue_core::{
    LossCause, MessageState, MessageView, Origins, Page, PartitionSnapshot, PeekOptions, WithheldMessages,
};
use turns::aside;
use types::{QueueId, QueueKey, Sequence};

use crate::messages::message::{check_incarnation, origins_of};
use crate::messages::search::{Search, parse_cause, parse_state};
use crate::protocol::answer::AdminAnswer;
use crate::protocol::caller::Caller;
use crate::protocol::refusals::{conflict, invalid, refused};
use crate::protocol::request_context::RequestContext;
use crate::protocol::rule::Rule;
use crate::queues::headers::list_headers;
use crate::state::audit_log::AuditLog;
use crate::state::resolver::Resolver;

/// Number of message headers held in memory at a time. Each refill may scan the whole partition.
const WINDOW: usize = 10_000;
/// Maximum number of messages whose contents are read in one batch.
const BATCH: usize = 250;
/// Maximum number of sequence numbers in a filter.
const SEQUENCES_MAX: usize = 100;

/// A cursor over the messages that match a filter, up to a fixed sequence number.
#[derive(Debug, Clone)]
pub(crate) struct Scan {
    pub(crate) key: QueueKey,
    pub(crate) queue: QueueId,
    /// The last sequence number to scan. Messages that arrive later have higher numbers, so the scan excludes them.
    pub(crate) until: Sequence,
    pub(crate) search: Option<Search>,
    /// Number of messages whose contents the scan has read so far.
    pub(crate) read: usize,
    /// The messages that wait behind replays, which scans of their own can read. Empty if the filter excludes them.
    pub(crate) withheld: Vec<WithheldRange>,
    /// The withheld messages that this scan reads instead of the queue's own.
    within: Option<WithheldRange>,
    state: Option<MessageState>,
    origins: Origins,
    cause: Option<LossCause>,
    sequences: Option<BTreeSet<u64>>,
    window: VecDeque<MessageView>,
    /// Sequence number up to which messages have been listed into `window`.
    listed: Sequence,
    /// Messages that were listed but whose content could not be read, because they were deleted in the meantime or are
    /// damaged.
    missed: BTreeSet<Sequence>,
    unreadable: u64,
}

impl Scan {
    pub(crate) async fn open(
        resolver: &Resolver,
        broker: &Broker,
        context: &RequestContext,
        key: &QueueKey,
        filter: &MessageFilter,
    ) -> Result<Self, AdminAnswer> {
        let search = Search::from_request(
            &context.caller,
            filter.text.as_deref(),
            filter.attribute.as_deref(),
        )?;

        // List the withheld messages first, so that a message that is released meanwhile is within `until`.
        let withheld = withheld_ranges(broker, key).await?;
        let within = filter
            .withheld
            .map(|id| find_range(key, &withheld, id, filter.after));
        let within = within.transpose()?;

        let newest = PeekOptions {
            state: None,
            page: Page::Newest,
            max: 1,
        };
        let (queue, newest) = list_headers(broker, key, newest, &Origins::Any).await?;
        check_incarnation(key, queue, filter.incarnation.unwrap_or(queue.0))?;
        let last = newest.last().map_or(0, |message| message.sequence.0);
        let last = within.map_or(last, |range| range.until);

        let state = parse_state(filter.state.as_deref())?;
        let has_withheld = state.is_none() && filter.sequences.is_none() && within.is_none();

        Ok(Self {
            key: key.clone(),
            queue,
            until: Sequence(filter.until.map_or(last, |until| until.min(last))),
            search,
            read: 0,
            withheld: if has_withheld { withheld } else { Vec::new() },
            within,
            state,
            origins: origins_of(resolver, context, key, filter.source.as_deref()).await?,
            cause: parse_cause(filter.cause.as_deref())?,
            sequences: filter.sequences.as_deref().map(parse_sequences).transpose()?,
            window: VecDeque::new(),
            listed: Sequence(filter.after.unwrap_or_default()),
            missed: BTreeSet::new(),
            unreadable: 0,
        })
    }

    /// Returns the `after` value with which another scan can resume this scan, or `None` if the scan is complete.
    pub(crate) fn position(&self) -> Option<u64> {
        match self.window.front() {
            Some(next) => Some(next.sequence.0.saturating_sub(1)),
            None => (self.listed < self.until).then_some(self.listed.0),
        }
    }

    /// Reads the next batch and returns its matches, which may be empty. After an error, the cursor does not advance.
    pub(crate) async fn batch(
        &mut self,
        broker: &Broker,
        needs_contents: bool,
    ) -> Result<Vec<PeekedMessage>, AdminAnswer> {
        if self.window.is_empty() && self.listed < self.until {
            self.refill(broker).await?;
        }

        if !needs_contents && self.search.is_none() {
            let headers = self.window.drain(..self.window.len().min(BATCH));
            return Ok(headers
                .map(|message| PeekedMessage {
                    message,
                    content: None,
                })
                .collect());
        }

        let headers = self.window.iter().take(BATCH).cloned().collect();
        let batch = broker.read_messages(self.holder(), headers, Page::After(Sequence(0)));
        let mut batch = batch.await.map_err(|error| refused(&error))?;
        self.window.drain(..batch.len());
        self.read += batch.len();

        let missed = batch.extract_if(.., |one| one.content.is_none());
        self.missed.extend(missed.map(|one| one.message.sequence));
        if let Some(search) = &self.search {
            aside(|| batch.retain(|one| search.matches(one)));
        }
        Ok(batch)
    }

    async fn refill(&mut self, broker: &Broker) -> Result<(), AdminAnswer> {
        self.unreadable(broker).await?;
        let options = PeekOptions {
            state: self.state,
            page: Page::After(self.listed),
            max: WINDOW,
        };
        let (queue, mut headers) = if self.within.is_some() {
            let scan =
                |state: &PartitionSnapshot, _| state.messages_from(self.holder(), options, &self.origins);
            let scanned = broker.scan_queue(&self.key, scan).await;
            scanned.map_err(|error| refused(&error))?
        } else {
            list_headers(broker, &self.key, options, &self.origins).await?
        };
        check_incarnation(&self.key, queue, self.queue.0)?;

        self.listed = headers.get(WINDOW - 1).map_or(self.until, |last| last.sequence);
        headers.retain(|one| one.sequence <= self.until);
        if self.cause.is_some() {
            headers.retain(|one| one.drop_cause == self.cause);
        }
        if let Some(sequences) = &self.sequences {
            headers.retain(|one| sequences.contains(&one.sequence.0));
        }
        self.window = headers.into();
        Ok(())
    }

    /// Returns the number of messages that the scan could not read although they are still in the queue.
    pub(crate) async fn unreadable(&mut self, broker: &Broker) -> Result<u64, AdminAnswer> {
        if !self.missed.is_empty() {
            let remaining = |state: &PartitionSnapshot, _| state.slots_of(self.holder(), &self.missed).len();
            let scanned = broker.scan_queue(&self.key, remaining).await;
            let (queue, remaining) = scanned.map_err(|error| refused(&error))?;
            check_incarnation(&self.key, queue, self.queue.0)?;
            self.unreadable += remaining as u64;
            self.missed.clear();
        }
        Ok(self.unreadable)
    }

    /// Fails if the replay has released messages that this scan should have read. The released messages have new sequence
    /// numbers in the queue, beyond the `until` of the export.
    pub(crate) async fn check_still_withheld(&self, broker: &Broker) -> Result<(), AdminAnswer> {
        if let Some(WithheldRange { id, after, .. }) = self.within {
            find_range(
                &self.key,
                &withheld_ranges(broker, &self.key).await?,
                id,
                Some(after),
            )?;
        }
        Ok(())
    }

    /// Returns the id of the queue that stores the scanned messages.
    fn holder(&self) -> QueueId {
        self.within.map_or(self.queue, |range| QueueId(range.id))
    }

    /// Records the search in the audit log if it covered message bodies.
    pub(crate) async fn note_search(&self, audit: &AuditLog, caller: &Caller) -> Result<(), AdminAnswer> {
        if self.search.as_ref().is_some_and(|search| search.in_bodies) {
            audit
                .note_reading(caller, "messages.search", &self.key, self.read)
                .await
        } else {
            Ok(())
        }
    }
}

async fn withheld_ranges(broker: &Broker, key: &QueueKey) -> Result<Vec<WithheldRange>, AdminAnswer> {
    let range = |withheld: &WithheldMessages| WithheldRange {
        id: withheld.queue.0,
        after: withheld.sequences.start().0.saturating_sub(1),
        until: withheld.sequences.end().0,
    };

    let withheld = broker.withheld_messages(key).await;
    Ok(withheld
        .map_err(|error| refused(&error))?
        .iter()
        .map(range)
        .collect())
}

/// Returns the part of the range `id` that follows `after`. Fails unless all messages of that part are still withheld.
fn find_range(
    key: &QueueKey,
    ranges: &[WithheldRange],
    id: u64,
    after: Option<u64>,
) -> Result<WithheldRange, AdminAnswer> {
    let found = ranges.iter().find(|range| range.id == id);
    match found {
        Some(range) if after.is_none_or(|after| range.after <= after) => Ok(WithheldRange {
            after: after.unwrap_or(range.after),
            ..*range
        }),
        Some(_) | None => Err(conflict(
            "conflict",
            format!("the withheld messages of queue {} have changed", key.name),
            "the replay has released them into the queue, or the queue was purged".to_owned(),
            "start again at the first page",
        )
        .with_rule(&Rule::new("changed_meanwhile"))),
    }
}

fn parse_sequences(text: &str) -> Result<BTreeSet<u64>, AdminAnswer> {
    let parsed: Option<BTreeSet<u64>> = text.split(',').map(|number| number.parse().ok()).collect();
    parsed.filter(|all| all.len() <= SEQUENCES_MAX).ok_or_else(|| {
        invalid(
            "invalid sequences",
            "expected 1 to 100 numbers, separated by commas",
            "?sequences=17,21",
        )
    })
}
