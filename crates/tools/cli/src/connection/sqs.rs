//! The SQS calls about queues that several commands make, and their response types.

use client::Action;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::{Map, Value, json};

use crate::connection::request::Answer;
use crate::connection::session::Session;
use crate::invocation::failure::Failure;
use crate::invocation::queue_arg::QueueArg;

/// Maximum number of queues that SQS lists on one page.
const PAGE: usize = 1_000;

/// The output of GetQueueUrl and CreateQueue.
#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(crate) struct QueueUrlOutput {
    pub(crate) queue_url: String,
}

/// The input of ListQueues.
#[derive(Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
struct ListQueuesInput<'a> {
    max_results: usize,
    #[serde(skip_serializing_if = "str::is_empty")]
    queue_name_prefix: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    next_token: Option<String>,
}

/// The output of ListQueues.
#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(crate) struct ListQueuesOutput {
    pub(crate) queue_urls: Option<Vec<String>>,
    pub(crate) next_token: Option<String>,
}

/// The output of GetQueueAttributes.
#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
#[serde(bound = "T: DeserializeOwned + Default")]
pub(crate) struct AttributesOutput<T = QueueAttributes> {
    #[serde(deserialize_with = "tolerant")]
    pub(crate) attributes: T,
}

/// The attributes of a queue. Attributes that were not requested, or that the server lacks, are `None`.
#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(crate) struct QueueAttributes {
    #[serde(deserialize_with = "tolerant")]
    pub(crate) queue_arn: Option<String>,
    #[serde(rename = "ApproximateNumberOfMessages", deserialize_with = "number")]
    pub(crate) visible: Option<u64>,
    #[serde(rename = "ApproximateNumberOfMessagesNotVisible", deserialize_with = "number")]
    pub(crate) in_flight: Option<u64>,
    #[serde(rename = "ApproximateNumberOfMessagesDelayed", deserialize_with = "number")]
    pub(crate) delayed: Option<u64>,
    #[serde(deserialize_with = "number")]
    pub(crate) visibility_timeout: Option<u64>,
    #[serde(deserialize_with = "number")]
    pub(crate) maximum_message_size: Option<u64>,
    #[serde(deserialize_with = "number")]
    pub(crate) message_retention_period: Option<u64>,
    #[serde(deserialize_with = "number")]
    pub(crate) created_timestamp: Option<u64>,
    #[serde(deserialize_with = "tolerant")]
    pub(crate) redrive_policy: Option<String>,
    #[serde(deserialize_with = "tolerant")]
    pub(crate) policy: Option<String>,
    #[serde(deserialize_with = "tolerant")]
    pub(crate) fifo_queue: Option<String>,
    #[serde(deserialize_with = "tolerant")]
    pub(crate) content_based_deduplication: Option<String>,
}

impl QueueAttributes {
    /// Returns how many messages the queue holds.
    pub(crate) fn messages(&self) -> u64 {
        [self.visible, self.in_flight, self.delayed]
            .into_iter()
            .flatten()
            .sum()
    }
}

/// The value of the attribute `RedrivePolicy`.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct RedrivePolicy {
    dead_letter_target_arn: String,
    /// A number, or a number in a string.
    #[serde(default)]
    max_receive_count: Value,
}

impl RedrivePolicy {
    pub(crate) fn parse(text: &str) -> Option<Self> {
        serde_json::from_str(text).ok()
    }

    /// Returns the name of the dead-letter queue.
    pub(crate) fn dead_letter_queue(&self) -> &str {
        self.dead_letter_target_arn.rsplit(':').next().unwrap_or_default()
    }

    pub(crate) fn max_receive_count(&self) -> Option<u64> {
        let count = &self.max_receive_count;
        count.as_u64().or_else(|| count.as_str()?.parse().ok())
    }
}

/// The output of ListDeadLetterSourceQueues. Unlike other SQS fields, `queueUrls` starts with a lowercase letter.
#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct SourcesOutput {
    queue_urls: Option<Vec<String>>,
}

/// Reads a number that SQS sends as text; `None` if it is anything else.
pub(crate) fn number<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<u64>, D::Error> {
    let value = Value::deserialize(deserializer)?;
    Ok(value.as_str().and_then(|text| text.parse().ok()))
}

/// Treats a field of an unexpected type as absent, because emulators send null for an empty map, or a policy as an
/// object.
fn tolerant<'de, D: Deserializer<'de>, T: DeserializeOwned + Default>(
    deserializer: D,
) -> Result<T, D::Error> {
    Ok(serde_json::from_value(Value::deserialize(deserializer)?).unwrap_or_default())
}

impl Session {
    /// Works like [`Session::call`], and parses the output.
    pub(crate) fn call_as<T: DeserializeOwned>(
        &mut self,
        what: &str,
        action: Action,
        input: &Value,
    ) -> Result<Answer<T>, Failure> {
        let output = self.call(what, action, input)?;
        // An output without fields may come without a body.
        Answer::read(if output.is_null() { json!({}) } else { output })
    }

    /// Creates a queue, which is a FIFO queue if the name ends in `.fifo`, and returns the queue's URL.
    pub(crate) fn create_queue(
        &mut self,
        given: &str,
        mut attributes: Map<String, Value>,
    ) -> Result<String, Failure> {
        let QueueArg { name, account } = QueueArg::parse(given)?;
        self.check_account(given, account)?;

        if name.ends_with(".fifo") {
            attributes.insert("FifoQueue".to_owned(), "true".into());
        }

        let input = json!({ "QueueName": name, "Attributes": attributes });
        let output = self.call_as::<QueueUrlOutput>(
            &format!("cannot create queue {name}"),
            Action::CreateQueue,
            &input,
        )?;
        Ok(output.reply.queue_url)
    }

    /// Returns the URLs of all queues whose names start with `prefix`.
    pub(crate) fn queue_urls(&mut self, prefix: &str) -> Result<Vec<String>, Failure> {
        let mut input = ListQueuesInput {
            max_results: PAGE,
            queue_name_prefix: prefix,
            next_token: None,
        };

        let mut urls = Vec::new();
        loop {
            let output = self.call_as("cannot list queues", Action::ListQueues, &json!(input))?;
            let ListQueuesOutput {
                queue_urls,
                next_token,
            } = output.reply;
            urls.extend(queue_urls.into_iter().flatten());
            input.next_token = next_token;
            if input.next_token.is_none() {
                return Ok(urls);
            }
        }
    }

    /// Returns the named attributes of a queue.
    pub(crate) fn queue_attributes(
        &mut self,
        what: &str,
        url: &str,
        names: &[&str],
    ) -> Result<QueueAttributes, Failure> {
        let input = json!({ "QueueUrl": url, "AttributeNames": names });
        let output = self.call_as::<AttributesOutput>(what, Action::GetQueueAttributes, &input)?;
        Ok(output.reply.attributes)
    }

    /// Returns the URLs of up to 1,000 queues whose dead-letter queue is the queue at `url`.
    pub(crate) fn dead_letter_source_urls(&mut self, url: &str) -> Result<Vec<String>, Failure> {
        let input = json!({ "QueueUrl": url });
        let output = self.call_as::<SourcesOutput>("", Action::ListDeadLetterSourceQueues, &input)?;
        Ok(output.reply.queue_urls.unwrap_or_default())
    }
}
