//! A message to publish, after an API has validated it.

use std::borrow::Cow;

use job_core::NewJob;
use queue_core::content::{Attribute, AttributeValue};
use queue_core::{QueueError, Topic};
use sha2::{Digest, Sha256};

/// Maximum number of attributes in a raw delivery, which is the limit of SQS.
const RAW_ATTRIBUTES_MAX: usize = 10;

/// A message to publish. The texts may contain only characters that SQS allows, and the size must be within
/// [`message_bytes_max`](crate::message_bytes_max).
#[derive(Debug, Clone, Default)]
pub struct Message<'a> {
    /// The body.
    pub body: &'a str,
    /// Protocol-specific bodies, as pairs of protocol and body.
    pub bodies: Vec<(&'a str, &'a str)>,
    /// The subject.
    pub subject: Option<&'a str>,
    /// The attributes.
    pub attributes: Vec<Attribute<'a>>,
    /// The message group; a FIFO topic needs one.
    pub group: Option<&'a str>,
    /// A deduplication id, or the idempotency key of a publish to a standard topic.
    pub deduplication_id: Option<&'a str>,
    /// Delay in seconds before the message can be received from standard queues.
    pub delay_seconds: Option<u32>,
    /// The value of the `AWSTraceHeader` system attribute.
    pub trace_header: Option<&'a str>,
    /// The value of the `SenderId` system attribute.
    pub sender: &'a str,
    /// The job to create in each receiving queue, if the message is a job submission.
    pub job: Option<Box<NewJob>>,
    /// Whether the publisher gets an error if no queue takes the message, which is then not kept as a dropped message.
    pub needs_queue: bool,
}

impl<'a> Message<'a> {
    /// Returns whether a raw subscription of a queue cannot accept the message.
    pub(crate) fn needs_envelope(&self) -> bool {
        self.attributes.len() > RAW_ATTRIBUTES_MAX || self.body_for("sqs").is_empty()
    }

    /// Returns the size of the attributes, as counted against the size limit.
    pub fn attribute_bytes(&self) -> usize {
        let value_bytes = |value| match value {
            AttributeValue::Text(text) => text.len(),
            AttributeValue::Binary(bytes) => bytes.len(),
        };
        self.attributes
            .iter()
            .map(|one| one.name.len() + one.data_type.len() + value_bytes(one.value))
            .sum()
    }

    /// Returns the size of all bodies and attributes, as counted against the size limit.
    pub fn bytes(&self) -> usize {
        self.all_bodies().map(str::len).sum::<usize>() + self.attribute_bytes()
    }

    /// Returns the body that a protocol gets.
    pub(crate) fn body_for(&self, protocol: &str) -> &'a str {
        let own = self.bodies.iter().find(|(name, _)| *name == protocol);
        own.map_or(self.body, |(_, body)| body)
    }

    /// Returns the position in [`Self::all_bodies`] of the body that a protocol gets.
    pub(crate) fn body_position(&self, protocol: &str) -> usize {
        let own = self.bodies.iter().position(|(name, _)| *name == protocol);
        own.map_or(0, |position| position + 1)
    }

    /// Returns the default body, followed by the protocol-specific bodies.
    pub(crate) fn all_bodies(&self) -> impl Iterator<Item = &'a str> {
        std::iter::once(self.body).chain(self.bodies.iter().map(|(_, body)| *body))
    }

    /// Returns the deduplication id that is passed on to queues, and the hash by which the topic detects duplicates.
    pub(crate) fn deduplication(
        &self,
        topic: &Topic,
    ) -> Result<(Option<Cow<'a, str>>, Option<Key>), QueueError> {
        let is = |name: &str, wanted: &str| {
            topic
                .attributes
                .get(name)
                .is_some_and(|value| value.eq_ignore_ascii_case(wanted))
        };

        let id: Cow<'_, str> = match (topic.key.name.is_fifo(), self.deduplication_id) {
            (true, _) if self.group.is_none() => return Err(QueueError::WrongQueueType),
            (_, Some(id)) => id.into(),
            (false, None) => return Ok((None, None)),
            (true, None) if is("ContentBasedDeduplication", "true") => {
                hex::encode(Sha256::digest(self.all_bodies().collect::<String>())).into()
            }
            (true, None) => return Err(QueueError::MissingDeduplicationId),
        };

        let scope = if is("FifoThroughputScope", "MessageGroup") {
            self.group.unwrap_or_default()
        } else {
            ""
        };
        let key = Sha256::digest(format!("{scope}\n{id}")).first_chunk().copied();
        Ok((Some(id), key))
    }
}

type Key = [u8; 16];
