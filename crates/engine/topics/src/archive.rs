//! The settings of a topic's archive, and the part of a replay that the state machine cannot do: evaluating filters.

use std::ops::{Range, RangeInclusive};

use broker::{ArchivedMessage, BrokerError};
use queue_core::{
    ARCHIVE_POLICY, ArchiveStep, Content, REPLAY_BATCH, ReplayRequest, Subscription, Topic, TopicError,
    TopicStep,
};
use serde_json::{Value, json};
use types::{Sequence, TopicKey};

use crate::filter::{Candidate, FILTER_POLICY, Filter};
use crate::publisher::Publisher;

const DAY_SECONDS: u32 = 86_400;
/// The retentions that an archive may have, in seconds: from one minute to 365 days.
pub const ARCHIVE_SECONDS: RangeInclusive<u32> = 60..=365 * DAY_SECONDS;

/// The member of an `ArchivePolicy` that holds the retention in days.
const RETENTION_PERIOD: &str = "MessageRetentionPeriod";

/// Maximum number of messages, and of their bytes, that are read to count the matches of a filter.
const COUNTED_MAX: u64 = 200_000;
const COUNTED_BYTES_MAX: usize = 256 << 20;

/// The number of messages that a replay would deliver.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ReplayCount {
    /// Number of messages.
    pub messages: u64,
    /// Whether the number is exact. Otherwise it is an upper bound, because the range is too long to filter all of it.
    pub is_exact: bool,
}

/// The result of filtering the first messages of a range.
#[derive(Debug)]
pub(crate) struct FilteredPage {
    /// Exclusive upper bound on the sequence numbers that the page covers.
    pub(crate) until: Sequence,
    /// The messages that the subscription does not get, in order.
    pub(crate) filtered: Vec<Sequence>,
    bytes: usize,
}

/// Returns the retention in seconds that an `ArchivePolicy` sets. Returns `None` if the policy is empty or invalid.
pub fn archive_policy_seconds(policy: &str) -> Option<u32> {
    let policy: Value = serde_json::from_str(policy).ok()?;
    let days = policy.get(RETENTION_PERIOD)?;
    let days = days.as_u64().or_else(|| days.as_str()?.parse().ok())?;

    let seconds = u32::try_from(days).ok()?.checked_mul(DAY_SECONDS)?;
    ARCHIVE_SECONDS.contains(&seconds).then_some(seconds)
}

/// Returns the step that sets the retention of a topic's archive, or deletes the archive. A FIFO topic also gets the
/// matching `ArchivePolicy`, rounded up to whole days, so that SNS clients see the archive.
pub fn configure_archive(key: &TopicKey, retention_seconds: Option<u32>) -> TopicStep {
    let policy = match retention_seconds {
        Some(seconds) if key.name.is_fifo() => {
            let days = seconds.div_ceil(DAY_SECONDS).to_string();
            Some(json!({RETENTION_PERIOD: days}).to_string().into())
        }
        Some(_) | None => None,
    };

    TopicStep::Archive(ArchiveStep::Configure {
        retention_seconds,
        policy,
        revision: None,
    })
}

impl Publisher {
    /// Creates the archive of a topic that has an `ArchivePolicy` but no archive yet. That is the case right after the
    /// topic's creation, and after an upgrade. Returns whether the topic has changed.
    pub async fn archive_by_policy(&self, topic: &Topic) -> Result<bool, BrokerError> {
        let Some(retention_seconds) = missing_archive(topic) else {
            return Ok(false);
        };

        let mut revision = topic.revision;
        let policy = topic.attributes.get(ARCHIVE_POLICY);
        loop {
            let step = TopicStep::Archive(ArchiveStep::Configure {
                retention_seconds: Some(retention_seconds),
                policy: policy.cloned(),
                revision: Some(revision),
            });
            match self.broker.change_topic(&topic.key, step).await {
                Err(error) if error == TopicError::Changed.into() => {}
                done => return done.map(|()| true),
            }

            let current = self.broker.current_topic(&topic.key).await?;
            if current.archive.is_some() || current.attributes.get(ARCHIVE_POLICY) != policy {
                return Ok(true);
            }
            revision = current.revision;
        }
    }

    /// Counts the messages that a replay to `subscription` would deliver. Fails as the start of that replay would for
    /// these times.
    pub async fn count_replay(
        &self,
        key: &TopicKey,
        subscription: &Subscription,
        request: &ReplayRequest,
    ) -> Result<ReplayCount, BrokerError> {
        let range = self.broker.archived_range(key, request.from, request.to).await?;
        let archive = self.broker.archive(key).await?.ok_or(TopicError::NoArchive)?;
        let mut messages = range.end.0 - range.start.0;

        let mut next = range.start;
        if !archive.has_variants
            && !archive.has_clock_steps
            && !subscription.attributes.contains_key(FILTER_POLICY)
        {
            next = range.end;
        }

        let mut bytes = 0;
        while next < range.end && next.0 - range.start.0 < COUNTED_MAX && bytes < COUNTED_BYTES_MAX {
            let until = range.end.min(Sequence(next.0 + REPLAY_BATCH));
            let page = self.filter_page(key, subscription, request, next..until).await?;

            messages -= page.filtered.len() as u64;
            bytes += page.bytes;
            next = page.until;
        }

        let is_exact = next == range.end;
        Ok(ReplayCount { messages, is_exact })
    }

    /// Reads the first messages of a short range, and evaluates the subscription's filter on them. Only a few pages are in
    /// memory at once, and accounts wait for them in turn.
    pub(crate) async fn filter_page(
        &self,
        key: &TopicKey,
        subscription: &Subscription,
        request: &ReplayRequest,
        range: Range<Sequence>,
    ) -> Result<FilteredPage, BrokerError> {
        let _turn = self.archive_pages.next(key.tenant.as_u64()).await;
        let messages = self.broker.archived_messages(key, range.clone()).await?;
        let until = messages.last().map_or(range.end, |last| last.sequence.next());
        let contents = messages.iter().filter_map(|message| message.content.as_ref());
        let bytes = contents.map(|content| content.len()).sum();

        let filter = || {
            // As in a publish, a policy that cannot be read matches everything.
            let filter = Filter::from_attributes(&subscription.attributes).ok().flatten();
            let is_wanted = |message: &ArchivedMessage| {
                message.audience.includes(&subscription.protocol)
                    && request.covers(message.sent)
                    && filter.as_ref().is_none_or(|filter| matches(filter, message))
            };

            let unwanted = messages.iter().filter(|message| !is_wanted(message));
            unwanted.map(|message| message.sequence).collect()
        };
        let filtered = self.long_work.run_slow(key.tenant, filter).await;

        Ok(FilteredPage {
            until,
            filtered,
            bytes,
        })
    }
}

/// Returns the retention of the archive that a topic's `ArchivePolicy` asks for, unless the topic has an archive.
pub(crate) fn missing_archive(topic: &Topic) -> Option<u32> {
    match topic.archive {
        None if topic.key.name.is_fifo() => archive_policy_seconds(topic.attributes.get(ARCHIVE_POLICY)?),
        Some(_) | None => None,
    }
}

/// Returns whether an archived message passes a filter. A message that cannot be judged passes, because an extra message
/// does less harm than a missing one.
fn matches(filter: &Filter, message: &ArchivedMessage) -> bool {
    let Some(Ok(content)) = message.content.as_deref().map(Content::decode) else {
        return true;
    };

    let candidate = Candidate::new(content.body, &content.attributes);
    filter.matches(&candidate).unwrap_or(true)
}
