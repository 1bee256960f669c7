//! Finds the topics that a dead-letter queue's undeliverable SNS messages were originally published to.
//!
//! The topic is stored only in a message's content, so a sample of the messages is read.

use std::collections::BTreeSet;

use admin_model::messages::Publishers;
use broker::Broker;
use queue_core::{Origins, PeekOptions, SourceSubscription};
use types::{QueueKey, Sequence};

use crate::messages::message::topic_of;
use crate::protocol::answer::AdminAnswer;
use crate::protocol::refusals::refused;
use crate::queues::headers::list_headers;

/// Maximum number of a source's oldest messages from which the sample is drawn.
const LISTED_MAX: usize = 10_000;
/// Maximum number of evenly spaced messages to read. The first message with each subscription number is read as well.
const SAMPLE: usize = 100;

/// Samples the messages that were dead-lettered from `source`, and returns the topics they were published to. With
/// `None`, samples the messages that have no source queue.
pub(crate) async fn read_publishers(
    broker: &Broker,
    key: &QueueKey,
    source: Option<&QueueKey>,
) -> Result<Publishers, AdminAnswer> {
    let origins = source.map_or(Origins::Direct, |source| Origins::Among([source.clone()].into()));
    let options = PeekOptions::after(Sequence(0), LISTED_MAX);
    let (queue, mut headers) = list_headers(broker, key, options, &origins).await?;

    let sent_directly = headers.iter().any(|one| one.via == SourceSubscription::DIRECT);
    headers.retain(|one| one.via != SourceSubscription::DIRECT);

    let step = headers.len().div_ceil(SAMPLE);
    let mut seen = BTreeSet::new();
    let sample = headers.into_iter().enumerate();
    let sample =
        sample.filter_map(|(at, one)| (seen.insert(one.via.0) || at.is_multiple_of(step)).then_some(one));
    let sample: Vec<_> = sample.collect();

    let read = broker.read_messages(queue, sample, options.page).await;
    let read = read.map_err(|error| refused(&error))?;
    let topics = read.iter().filter_map(topic_of).map(str::to_owned).collect();
    Ok(Publishers {
        topics,
        sent_directly,
    })
}
