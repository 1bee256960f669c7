//! ReceiveMessage: leases visible messages, and optionally waits for messages to arrive.

use api_core::message::check_id;
use api_core::{Access, ApiError, Code, Context, Reply, Subject};
use broker::{BrokerError, ReceiveOptions, ReceivedBatch, ReceivedMessage};
use queue_core::Content;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use types::{QueueKey, limits};
use wire::{Protocol, Text};

use super::change_message_visibility::check_visibility;
use super::{Action, Doc, QUEUE_URL, optional};
use crate::received_message::{Message, WantedAttributes};

/// Maximum length of each list of attribute names. A message has at most ten attributes.
const NAMES_MAX: usize = 100;
/// Number of bytes added by escaping above which a response is treated as slow to encode.
const SLOW_ESCAPES_BYTES: usize = 2 << 20;
/// Approximate number of bytes that a response adds to the stored form of each message.
const ENVELOPE_BYTES: usize = 172;

pub(crate) struct ReceiveMessage;

#[derive(Debug, PartialEq, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Request<'a> {
    #[serde(borrow)]
    queue_url: Option<Text<'a>>,
    max_number_of_messages: Option<i64>,
    visibility_timeout: Option<i64>,
    wait_time_seconds: Option<i64>,
    #[serde(borrow)]
    attribute_names: Option<Vec<Text<'a>>>,
    #[serde(borrow)]
    message_system_attribute_names: Option<Vec<Text<'a>>>,
    #[serde(borrow)]
    message_attribute_names: Option<Vec<Text<'a>>>,
    #[serde(borrow)]
    receive_request_attempt_id: Option<Text<'a>>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
struct Response<'a> {
    #[serde(skip_serializing_if = "Vec::is_empty")]
    messages: Vec<Message<'a>>,
}

impl Action for ReceiveMessage {
    const NAME: &'static str = "ReceiveMessage";
    const ACCESS: Access = Access::Policy("ReceiveMessage");
    // Keep the limit low: the request body stays in memory during a long poll, and thousands of polls may wait at once.
    const BODY_BYTES_MAX: usize = 16 * 1024;
    const DOC: Doc = Doc {
        summary: "Takes up to ten messages that are due, and waits for them if it is asked to.",
        parameters: &[
            QUEUE_URL,
            optional("MaxNumberOfMessages", "1 to 10; 1 if it is not given."),
            optional(
                "VisibilityTimeout",
                "0 to 43,200 seconds; the queue's own if it is not given.",
            ),
            optional(
                "WaitTimeSeconds",
                "0 to 20 seconds to wait for a message; the queue's own if it is not given.",
            ),
            optional(
                "MessageSystemAttributeNames",
                "Names of system attributes to return, or `All`.",
            ),
            optional(
                "AttributeNames",
                "The older name of the same; the names of both count.",
            ),
            optional(
                "MessageAttributeNames",
                "Names of attributes to return, prefixes as in `foo.*`, or `All`.",
            ),
            optional(
                "ReceiveRequestAttemptId",
                "1 to 128 letters, digits and punctuation. Names the receive, so that a FIFO queue can repeat its answer.",
            ),
        ],
        errors: &[Code::OverLimit, Code::QueueDoesNotExist],
        notes: &[
            "On a FIFO queue a second receive with the same `ReceiveRequestAttemptId` gives the same messages with the \
             same handles, and their visibility timeouts begin anew: for five minutes, and while these timeouts run. \
             Once one of the messages was deleted or its visibility changed, it is an InvalidParameterValue.",
            "On a standard queue `ReceiveRequestAttemptId` is ignored and not checked.",
            "A wait ends with the first message; it never waits for more.",
            "The body of the request may have 16 KiB, and each list of attribute names 100 names: they are held while the receive waits.",
            "A wait ends with the right to receive: when the key is revoked or expires, the account is suspended, or the \
             queue's policy does not allow it any more, the answer is that of a new call, and no message is taken.",
            "If the answer cannot be delivered because the client has gone, the messages go back at once, as if they \
             had not been received.",
            "Where `maxReceiveCount` moves messages to a dead-letter queue, only receives count whose answers have arrived, \
             as far as the server can know: after a broken link or a restart a message may come once more.",
            "`SenderId` is the id of the access key that signed the send.",
        ],
    };
    type Request<'a> = Request<'a>;

    fn run<'a>(
        context: &'a Context<'a>,
        request: Request<'a>,
    ) -> impl Future<Output = Result<Reply, ApiError>> {
        // Boxed, so that a long poll has already freed the decoded request when the wait begins.
        let checking = Box::pin(checked(context, request));

        async move {
            let (key, wanted, attempt_id);
            let received = {
                let options;
                (key, options, wanted, attempt_id) = checking.await?;
                context.receive(&key, options)
            };
            let received = received.await?.map_err(|error| {
                let subject = Subject {
                    attempt_id: attempt_id.as_deref().unwrap_or_default(),
                    ..Subject::default()
                };
                ApiError::from_broker(error, subject)
            })?;

            let reply = answer(context, &key, received, &wanted, attempt_id.is_some()).await;
            reply.map_err(|error| ApiError::from_broker(error, Subject::default()))
        }
    }
}

/// Validates a request. Returns the queue, the receive options, the attributes to include, and the attempt id.
async fn checked<'a>(
    context: &Context<'_>,
    request: Request<'a>,
) -> Result<(QueueKey, ReceiveOptions, WantedAttributes<'a>, Option<Text<'a>>), ApiError> {
    let key = context.queue(request.queue_url.as_ref()).await?;
    let mut options = receive_options(&request)?;

    let attempt_id = if key.name.is_fifo() {
        request.receive_request_attempt_id
    } else {
        None
    };
    if let Some(id) = &attempt_id {
        check_id(id, "ReceiveRequestAttemptId")?;
        options.attempt = Sha256::digest(id.as_bytes()).first_chunk().copied();
    }

    let mut system = names(
        request.message_system_attribute_names,
        "MessageSystemAttributeNames",
    )?;
    system.extend(names(request.attribute_names, "AttributeNames")?);
    let wanted = WantedAttributes {
        system,
        user: names(request.message_attribute_names, "MessageAttributeNames")?,
        is_fifo: key.name.is_fifo(),
    };

    Ok((key, options, wanted, attempt_id))
}

/// Encodes the response, with as many of the received messages as fit.
async fn answer(
    context: &Context<'_>,
    key: &QueueKey,
    ReceivedBatch {
        mut messages,
        mut take,
    }: ReceivedBatch,
    wanted: &WantedAttributes<'_>,
    is_repeatable: bool,
) -> Result<Reply, BrokerError> {
    let long_work = context.long_work;
    let account = context.principal.tenant;
    let contents =
        |messages: &[ReceivedMessage]| messages.iter().map(|received| received.content.len()).sum();
    let bytes: usize = contents(&messages);

    let mut is_slow = false;
    // Check that the messages still fit after escaping, which can make XML six times as long as the contents, and JSON
    // twice as long.
    let is_xml = context.protocol == Protocol::QueryXml;
    if (is_xml || bytes > SLOW_ESCAPES_BYTES)
        && let Some(take) = take.as_mut()
    {
        let length = if is_xml {
            wire::escaped_bytes
        } else {
            wire::json_bytes
        };
        let fit = || take.fit(&mut messages, is_repeatable, length);
        let length = long_work.run(|| Some(account), bytes, fit).await?;
        is_slow = length > (contents(&messages) + SLOW_ESCAPES_BYTES) as u64;
    }

    let write = || {
        let received = messages.iter();
        let mut messages = Vec::with_capacity(received.len());
        messages.extend(received.filter_map(|received| message(context, key, received, wanted)));
        // Reserve extra capacity for escaping bodies that contain JSON.
        let expected = bytes + bytes / 4 + messages.len() * ENVELOPE_BYTES;
        context.reply_with_capacity(expected, &Response { messages })
    };

    let reply = if is_slow {
        Box::pin(long_work.run_slow(account, write)).await
    } else {
        long_work.run(|| Some(account), bytes, write).await
    };
    reply.with_take(take)
}

/// Returns the message as the client sees it. A message whose stored form cannot be decoded is logged and skipped, so
/// that the other messages are still delivered.
fn message<'a>(
    context: &Context<'_>,
    key: &QueueKey,
    received: &'a ReceivedMessage,
    wanted: &WantedAttributes<'_>,
) -> Option<Message<'a>> {
    let delivery = &received.delivery;
    match Content::decode(&received.content) {
        Ok(content) => {
            let receipt_handle = context.broker.seal(key.tenant, &delivery.handle);
            Some(Message::new(
                content,
                delivery,
                receipt_handle,
                wanted,
                context.arns(),
            ))
        }
        Err(error) => {
            tracing::error!(queue = %key, sequence = delivery.handle.sequence.0, %error, "unreadable message");
            None
        }
    }
}

fn names<'a>(list: Option<Vec<Text<'a>>>, parameter: &'static str) -> Result<Vec<Text<'a>>, ApiError> {
    let list = list.unwrap_or_default();
    if list.len() > NAMES_MAX {
        let reason = format!("Must have at most {NAMES_MAX} names. Use All, or a prefix as in foo.*.");
        return Err(ApiError::invalid_value(
            format!("of {} names", list.len()),
            parameter,
            &reason,
        ));
    }
    Ok(list)
}

fn receive_options(request: &Request<'_>) -> Result<ReceiveOptions, ApiError> {
    let max = request.max_number_of_messages.unwrap_or(1);
    let max = in_range(max, 1..=limits::RECEIVE_MESSAGES_MAX).ok_or_else(|| {
        let reason = format!(
            "Must be between 1 and {}, if provided.",
            limits::RECEIVE_MESSAGES_MAX
        );
        ApiError::invalid_value(max, "MaxNumberOfMessages", &reason)
    })?;

    let wait_seconds = request.wait_time_seconds.map(|seconds| {
        in_range(seconds, limits::WAIT_SECONDS).ok_or_else(|| {
            let reason = format!("Must be >= 0 and <= {}, if provided.", limits::WAIT_SECONDS.end());
            ApiError::invalid_value(seconds, "WaitTimeSeconds", &reason)
        })
    });
    let check_timeout = |seconds| {
        let reason = format!(
            "Must be >= 0 and <= {}, if provided.",
            limits::VISIBILITY_SECONDS_MAX
        );
        check_visibility(seconds, &reason)
    };

    Ok(ReceiveOptions {
        max,
        visibility_timeout_seconds: request.visibility_timeout.map(check_timeout).transpose()?,
        wait_seconds: wait_seconds.transpose()?,
        attempt: None,
        worker: None,
    })
}

fn in_range(number: i64, range: std::ops::RangeInclusive<u32>) -> Option<u32> {
    u32::try_from(number).ok().filter(|number| range.contains(number))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(json: &str, expected: Result<(u32, Option<u32>, Option<u32>), &str>) {
        let options = receive_options(&serde_json::from_str(json).unwrap());
        let parts = options.map(|options| {
            (
                options.max,
                options.visibility_timeout_seconds,
                options.wait_seconds,
            )
        });
        assert_eq!(
            parts.map_err(|error| error.to_string()),
            expected.map_err(str::to_owned),
            "{json}"
        );
    }

    #[test]
    fn a_list_of_attribute_names_is_bounded() {
        let list = |count| {
            names(
                Some((0..count).map(|_| Text::from("a")).collect()),
                "AttributeNames",
            )
        };
        assert_eq!(list(NAMES_MAX).unwrap().len(), NAMES_MAX);
        assert!(
            list(NAMES_MAX + 1)
                .unwrap_err()
                .to_string()
                .contains("at most 100 names")
        );
    }

    #[test]
    fn numbers_have_their_recorded_bounds_and_texts() {
        check("{}", Ok((1, None, None)));
        check(
            r#"{"MaxNumberOfMessages":10,"VisibilityTimeout":0,"WaitTimeSeconds":20}"#,
            Ok((10, Some(0), Some(20))),
        );
        for max in ["11", "0", "-1"] {
            let text = format!(
                "Value {max} for parameter MaxNumberOfMessages is invalid. Reason: Must be between 1 and 10, if provided."
            );
            check(&format!(r#"{{"MaxNumberOfMessages":{max}}}"#), Err(&text));
        }
        for wait in ["21", "-1"] {
            let text = format!(
                "Value {wait} for parameter WaitTimeSeconds is invalid. Reason: Must be >= 0 and <= 20, if provided."
            );
            check(&format!(r#"{{"WaitTimeSeconds":{wait}}}"#), Err(&text));
        }
        check(
            r#"{"VisibilityTimeout":43201}"#,
            Err(
                "Value 43201 for parameter VisibilityTimeout is invalid. Reason: Must be >= 0 and <= 43200, if \
                 provided.",
            ),
        );
    }

    /// Thousands of polls wait at once, and each holds one of these.
    #[test]
    fn a_waiting_receive_takes_little_memory() {
        fn bytes<'a, F>(_: impl Fn(&'a Context<'a>, Request<'a>) -> F) -> usize {
            size_of::<F>()
        }
        let bytes = bytes(ReceiveMessage::run);
        assert!(bytes <= 768, "{bytes} bytes");
    }
}
