//! The stages of a sent message.
//!
//! A [`Draft`] holds the client's raw input. [`Draft::check`] validates the draft and returns an [`OutgoingMessage`].
//! [`OutgoingMessage::into_entry`] then builds the entry for the broker, and the [`SentMessage`] for the response.

use digests::{Hash, Md5, Sha256};
use job_core::NewJob;
use queue_core::{Content, Deduplication, EnqueueEntry, EnqueuedMessage};
use serde::Serialize;
use turns::LongWork;
use types::{QueueKey, QueueName, Sequence, limits};
use wire::{Pairs, Text};

use super::attributes::{self, CheckedAttribute};
use super::job;
use super::{AttributeInput, HexDigest, UuidText, attributes_md5, check_id, digest};
use crate::{ApiError, Context};

/// Error text recorded from AWS, including its grammar mistake.
const WRONG_QUEUE_TYPE: &str = "The request include parameter that is not valid for this queue type.";
/// Maximum total size in bytes of a message's attributes for the body to be hashed together with the bodies of other
/// requests.
const HASHED_LATER_BYTES_MAX: u64 = 16 * 1024;

/// An unvalidated message: the members that SendMessage and an entry of SendMessageBatch share.
#[derive(Debug, Default)]
pub struct Draft<'a> {
    pub body: Option<Text<'a>>,
    pub delay_seconds: Option<i64>,
    pub attributes: Pairs<'a, AttributeInput<'a>>,
    pub system_attributes: Pairs<'a, AttributeInput<'a>>,
    pub group: Option<Text<'a>>,
    pub deduplication_id: Option<Text<'a>>,
}

/// A message that has passed every check that needs no queue state.
#[derive(Debug)]
pub struct OutgoingMessage<'a> {
    body: Text<'a>,
    delay_seconds: Option<u32>,
    attributes: Vec<CheckedAttribute<'a>>,
    trace_header: Option<CheckedAttribute<'a>>,
    group: Option<Text<'a>>,
    deduplication_id: Option<Text<'a>>,
    is_fifo: bool,
    job: Option<Box<NewJob>>,
    /// The MD5 of the body, if already computed.
    body_md5: Option<[u8; 16]>,
}

/// The response data for one sent message.
#[derive(Debug, Serialize)]
pub struct SentMessage<'a> {
    /// The entry's id, in a batch response.
    #[serde(rename = "Id", skip_serializing_if = "Option::is_none")]
    id: Option<&'a str>,
    #[serde(rename = "MessageId")]
    message_id: UuidText,
    #[serde(rename = "MD5OfMessageBody")]
    body_md5: HexDigest,
    #[serde(rename = "MD5OfMessageAttributes", skip_serializing_if = "Option::is_none")]
    attributes_md5: Option<HexDigest>,
    #[serde(
        rename = "MD5OfMessageSystemAttributes",
        skip_serializing_if = "Option::is_none"
    )]
    system_attributes_md5: Option<HexDigest>,
    #[serde(rename = "SequenceNumber", skip_serializing_if = "Option::is_none")]
    sequence_number: Option<String>,
    /// Whether the queue dropped the message as a duplicate. Only operators learn this, because SQS has no such field.
    #[serde(rename = "Duplicate", skip_serializing_if = "std::ops::Not::not")]
    is_duplicate: bool,
}

impl<'a> Draft<'a> {
    /// Returns the bytes that the unvalidated message counts against the size limit of a batch.
    pub fn size(&self) -> u64 {
        let attribute_size = |(name, input): &(Text<'_>, AttributeInput<'_>)| {
            let length = |text: &Option<Text<'_>>| text.as_ref().map_or(0, |text| text.len());
            // Base64 takes four characters for three bytes.
            let padding = |text: &Text<'_>| text.bytes().rev().take_while(|byte| *byte == b'=').count();
            let binary = input
                .binary_value
                .as_ref()
                .map_or(0, |text| (text.len() - padding(text)) * 3 / 4);
            name.len() + length(&input.data_type) + length(&input.string_value) + binary
        };

        let body = self.body.as_ref().map_or(0, |body| body.len());
        (body + self.attributes.0.iter().map(attribute_size).sum::<usize>()) as u64
    }

    /// Returns whether the message has a non-empty body.
    pub fn has_body(&self) -> bool {
        self.body.as_ref().is_some_and(|body| !body.is_empty())
    }

    /// Validates everything that can be checked without the queue's state.
    pub fn check(self, queue: &QueueName) -> Result<OutgoingMessage<'a>, ApiError> {
        let is_fifo = queue.is_fifo();

        let body = self
            .body
            .filter(|body| !body.is_empty())
            .ok_or_else(|| ApiError::missing("MessageBody"))?;
        if let Some(character) = types::message_text::first_refused(&body) {
            return Err(ApiError::InvalidMessageContents(character));
        }

        check_ids(self.group.as_ref(), self.deduplication_id.as_ref(), is_fifo)?;
        let attributes = attributes::check_user(self.attributes)?;
        let outgoing = OutgoingMessage {
            job: job::named(&attributes, &body)?,
            body,
            delay_seconds: check_delay(self.delay_seconds, is_fifo)?,
            attributes,
            trace_header: attributes::check_system(self.system_attributes)?,
            group: self.group,
            deduplication_id: self.deduplication_id,
            is_fifo,
            body_md5: None,
        };

        // The state machine checks the queue's own size limit. A message that is too large for any queue is rejected
        // here already.
        if outgoing.size() > u64::from(*limits::MESSAGE_BYTES.end()) {
            return Err(ApiError::message_too_long(*limits::MESSAGE_BYTES.end()));
        }

        Ok(outgoing)
    }
}

/// Returns whether `text` is a valid trace header. AWS drops invalid headers. A valid header has a `Root` field made of
/// a timestamp and 96 random bits.
pub fn is_trace_header(text: &&str) -> bool {
    let is_hex =
        |part: &str, length| part.len() == length && part.bytes().all(|byte| byte.is_ascii_hexdigit());
    let is_root = |part: &str| {
        let root = part
            .trim()
            .strip_prefix("Root=1-")
            .and_then(|root| root.split_once('-'));
        root.is_some_and(|(time, random)| is_hex(time, 8) && is_hex(random, 24))
    };
    text.len() <= limits::TRACE_HEADER_BYTES_MAX && text.split(';').any(is_root)
}

fn check_ids(
    group: Option<&Text<'_>>,
    deduplication_id: Option<&Text<'_>>,
    is_fifo: bool,
) -> Result<(), ApiError> {
    match group {
        Some(group) => check_id(group, "MessageGroupId")?,
        None if is_fifo => return Err(ApiError::missing("MessageGroupId")),
        None => {}
    }

    match deduplication_id {
        Some(id) if is_fifo => check_id(id, "MessageDeduplicationId"),
        Some(id) => Err(ApiError::invalid_value(
            &**id,
            "MessageDeduplicationId",
            WRONG_QUEUE_TYPE,
        )),
        None => Ok(()),
    }
}

fn check_delay(delay_seconds: Option<i64>, is_fifo: bool) -> Result<Option<u32>, ApiError> {
    let Some(delay_seconds) = delay_seconds else {
        return Ok(None);
    };

    let seconds = u32::try_from(delay_seconds)
        .ok()
        .filter(|seconds| limits::DELAY_SECONDS.contains(seconds))
        .ok_or_else(|| {
            let reason = format!(
                "DelaySeconds must be >= 0 and <= {}.",
                limits::DELAY_SECONDS.end()
            );
            ApiError::invalid_value(delay_seconds, "DelaySeconds", &reason)
        })?;

    match (is_fifo, seconds) {
        (false, _) => Ok(Some(seconds)),
        // A FIFO queue accepts a delay of 0, but the queue's own delay still applies.
        (true, 0) => Ok(None),
        (true, _) => Err(ApiError::invalid_value(seconds, "DelaySeconds", WRONG_QUEUE_TYPE)),
    }
}

impl OutgoingMessage<'_> {
    /// Returns the size of the body and the user attributes in bytes, as SQS counts it.
    fn size(&self) -> u64 {
        (self.body.len() + self.attributes.iter().map(CheckedAttribute::size).sum::<usize>()) as u64
    }

    fn is_deduplicated_by_body(&self) -> bool {
        self.is_fifo && self.deduplication_id.is_none()
    }

    /// Computes the body's MD5 together with the bodies of the account's other sends, if that is faster than hashing
    /// the body alone.
    pub async fn hash_in_group(&mut self, context: &Context<'_>) {
        // After the await, the call resumes on a reactor. Group the hash only if the remaining work (attributes,
        // SHA-256 for deduplication) is too short to block the reactor.
        let body = self.body.as_bytes();
        let is_rest_short =
            !self.is_deduplicated_by_body() && self.size() - body.len() as u64 <= HASHED_LATER_BYTES_MAX;
        if is_rest_short && LongWork::is_worth_grouping::<Md5>(body) {
            self.body_md5 = Some(Box::pin(context.long_work.md5(context.principal.tenant, body)).await);
        }
    }

    /// Computes the MD5 of all bodies of a batch in one pass.
    pub fn hash_all<'a>(messages: impl Iterator<Item = &'a mut Self>)
    where
        Self: 'a,
    {
        let (bodies, results): (Vec<_>, Vec<_>) = messages
            .map(|message| (message.body.as_bytes(), &mut message.body_md5))
            .unzip();
        for (result, md5) in results.into_iter().zip(Md5::of_each(&bodies)) {
            *result = Some(md5);
        }
    }

    /// Returns the message in the form for publishing to a topic, without its deduplication id and job.
    pub fn as_published<'a>(&'a self, context: &'a Context<'_>) -> topics::Message<'a> {
        topics::Message {
            body: &self.body,
            attributes: self.attributes.iter().map(CheckedAttribute::as_stored).collect(),
            group: self.group.as_deref(),
            delay_seconds: self.delay_seconds,
            trace_header: context.trace_header.filter(is_trace_header),
            sender: &context.principal.access_key_id,
            ..topics::Message::default()
        }
    }

    /// Returns the entry for the broker to store, and the response data to send once the entry is committed.
    pub fn into_entry(self, context: &Context<'_>, queue: &QueueKey) -> (EnqueueEntry, SentMessage<'static>) {
        let message_id = match &self.job {
            Some(job) => job.spec.message_id(queue),
            None => context.broker.new_message_id(),
        };
        let body_md5 = self.body_md5.unwrap_or_else(|| Md5::of(self.body.as_bytes()));

        // Without an explicit id, a FIFO message is deduplicated by the SHA-256 of its body.
        let body_hash = self
            .is_deduplicated_by_body()
            .then(|| Sha256::of(self.body.as_bytes()));
        let hash_text = body_hash.as_ref().map(digest::sha256_hex);

        let given_trace = self.trace_header.as_ref().map(CheckedAttribute::as_attribute);
        let content = Content {
            message_id,
            body_md5,
            sender: &context.principal.access_key_id,
            group: self.group.as_deref(),
            deduplication_id: self.deduplication_id.as_deref().or(hash_text.as_deref()),
            trace_header: self
                .trace_header
                .as_ref()
                .and_then(CheckedAttribute::text)
                .filter(is_trace_header)
                .or(context.trace_header.filter(is_trace_header)),
            attributes: self.attributes.iter().map(CheckedAttribute::as_stored).collect(),
            body: &self.body,
        };

        let sent = SentMessage {
            id: None,
            message_id: message_id.into(),
            body_md5: HexDigest::from_md5(&body_md5),
            // Hash the attributes as sent, not as stored, so that the client can verify the digest.
            attributes_md5: attributes_md5(self.attributes.iter().map(CheckedAttribute::as_attribute))
                .as_ref()
                .map(HexDigest::from_md5),
            system_attributes_md5: attributes_md5(given_trace).as_ref().map(HexDigest::from_md5),
            sequence_number: None,
            is_duplicate: false,
        };

        let entry = EnqueueEntry {
            message_id,
            content: content.encode_shared(),
            size_bytes: u32::try_from(self.size()).expect("checked against 1 MiB"),
            delay_seconds: self.delay_seconds,
            group: self.group.as_deref().map(Box::from),
            deduplication: match (self.deduplication_id, body_hash) {
                (Some(id), _) => Some(Deduplication::Id((&*id).into())),
                (None, Some(hash)) => Some(Deduplication::BodyHash(hash)),
                (None, None) => None,
            },
            job: self.job,
        };

        (entry, sent)
    }
}

impl<'a> SentMessage<'a> {
    /// Adds the id of the batch entry that this result belongs to.
    pub fn with_id(self, id: &'a str) -> Self {
        Self { id: Some(id), ..self }
    }

    /// Applies the broker's result. A deduplicated send reports the id of the original message.
    #[inline]
    pub fn stored(self, context: &Context<'_>, enqueued: &EnqueuedMessage, is_fifo: bool) -> Self {
        Self {
            message_id: enqueued.message_id.into(),
            sequence_number: is_fifo.then(|| sequence_text(enqueued.sequence)),
            is_duplicate: enqueued.slot.is_none() && context.entrance.is_none(),
            ..self
        }
    }
}

/// Formats a sequence number with twenty digits, so that comparing the texts gives the same order as comparing the
/// numbers.
pub fn sequence_text(sequence: Sequence) -> String {
    format!("{:020}", sequence.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn draft<'a>(body: &'a str) -> Draft<'a> {
        Draft {
            body: Some(Text::from(body)),
            ..Draft::default()
        }
    }

    fn check(queue: &str, draft: Draft<'_>, expected: Result<(), &str>) {
        let result = draft
            .check(&queue.parse().unwrap())
            .map(|_| ())
            .map_err(|error| error.to_string());
        assert_eq!(result, expected.map_err(str::to_owned), "{queue}");
    }

    #[test]
    fn a_standard_queue_takes_what_the_recordings_take() {
        check("q", draft("b"), Ok(()));
        check(
            "q",
            Draft::default(),
            Err("The request must contain the parameter MessageBody."),
        );
        check(
            "q",
            draft(""),
            Err("The request must contain the parameter MessageBody."),
        );
        check(
            "q",
            draft("\u{8}"),
            Err(&ApiError::InvalidMessageContents('\u{8}').to_string()),
        );
        let grouped = |group| Draft {
            group: Some(Text::from(group)),
            ..draft("b")
        };
        check("q", grouped("g"), Ok(()));
        check(
            "q",
            grouped(""),
            Err(
                "Value  for parameter MessageGroupId is invalid. Reason: MessageGroupId can only include \
                 alphanumeric and punctuation characters. 1 to 128 in length.",
            ),
        );
        let delayed = |seconds| Draft {
            delay_seconds: Some(seconds),
            ..draft("b")
        };
        check("q", delayed(900), Ok(()));
        for seconds in [-1, 901, i64::MAX] {
            let text = format!(
                "Value {seconds} for parameter DelaySeconds is invalid. Reason: DelaySeconds must be >= 0 and <= 900."
            );
            check("q", delayed(seconds), Err(&text));
        }
        let deduplicated = Draft {
            deduplication_id: Some(Text::from("d")),
            ..draft("b")
        };
        check(
            "q",
            deduplicated,
            Err(
                "Value d for parameter MessageDeduplicationId is invalid. Reason: The request include parameter that is \
                 not valid for this queue type.",
            ),
        );
    }

    #[test]
    fn a_fifo_queue_needs_a_group_and_takes_no_delay() {
        let grouped = || Draft {
            group: Some(Text::from("g")),
            ..draft("b")
        };
        check("q.fifo", grouped(), Ok(()));
        check(
            "q.fifo",
            draft("b"),
            Err("The request must contain the parameter MessageGroupId."),
        );
        check(
            "q.fifo",
            Draft {
                delay_seconds: Some(0),
                ..grouped()
            },
            Ok(()),
        );
        check(
            "q.fifo",
            Draft {
                delay_seconds: Some(2),
                ..grouped()
            },
            Err(
                "Value 2 for parameter DelaySeconds is invalid. Reason: The request include parameter that is not \
                 valid for this queue type.",
            ),
        );
    }

    #[test]
    fn size_is_body_and_attributes_and_one_mebibyte_is_the_most() {
        let of = |length: usize| {
            let body = "x".repeat(length);
            let attributes = Pairs(vec![(
                Text::from("n"),
                AttributeInput {
                    data_type: Some(Text::from("Binary")),
                    string_value: None,
                    binary_value: Some(Text::from("AAEC/w==")),
                },
            )]);
            let draft = Draft {
                attributes,
                ..draft(&body)
            };
            let size = draft.size();
            (
                size,
                draft.check(&"q".parse().unwrap()).map(|outgoing| outgoing.size()),
            )
        };
        assert_eq!(of(10), (21, Ok(21)));
        let most = 1_048_576 - 11;
        assert_eq!(of(most).1, Ok(1_048_576));
        assert_eq!(
            of(most + 1).1.unwrap_err().to_string(),
            "One or more parameters are invalid. Reason: Message must be shorter than 1048576 bytes."
        );
    }
}
