//! Lambda's SQS event, and what a function's answer to it means.

use std::collections::HashSet;

use serde_json::{Map, Value, json};

use crate::connection::operator::text;

/// How much of an answer is quoted in the log.
const QUOTED_CHARACTERS: usize = 200;

/// Returns the event for messages as ReceiveMessage gives them.
pub(super) fn event(queue_arn: &str, messages: &[Value]) -> Value {
    let records = messages.iter().map(|message| record(queue_arn, message));
    json!({ "Records": Vec::from_iter(records) })
}

fn record(queue_arn: &str, message: &Value) -> Value {
    let given = message["MessageAttributes"].as_object().into_iter().flatten();
    let attributes = Map::from_iter(given.map(|(name, value)| (name.clone(), attribute(value))));
    let mut record = json!({
        "messageId": message["MessageId"],
        "receiptHandle": message["ReceiptHandle"],
        "body": message["Body"],
        "attributes": message["Attributes"].as_object().cloned().unwrap_or_default(),
        "messageAttributes": attributes,
        "md5OfBody": message["MD5OfBody"],
        "eventSource": "aws:sqs",
        "eventSourceARN": queue_arn,
        "awsRegion": queue_arn.split(':').nth(3),
    });
    if let Some(digest) = message["MD5OfMessageAttributes"].as_str() {
        record["md5OfMessageAttributes"] = digest.into();
    }
    record
}

fn attribute(given: &Value) -> Value {
    let mut attribute =
        json!({ "stringListValues": [], "binaryListValues": [], "dataType": given["DataType"] });
    for (theirs, ours) in [("stringValue", "StringValue"), ("binaryValue", "BinaryValue")] {
        if let Some(value) = given[ours].as_str() {
            attribute[theirs] = value.into();
        }
    }
    attribute
}

/// Reads the body of a 2xx answer. Returns for each message whether it is done, or why the whole batch has failed.
pub(super) fn successes(messages: &[Value], answer: &[u8]) -> Result<Vec<bool>, String> {
    let answer = match answer.trim_ascii() {
        [] => Value::Null,
        // This is also how the runtime interface emulator reports that a function has timed out.
        text => {
            serde_json::from_slice(text).map_err(|_| format!("the answer is not JSON: {}", quoted(text)))?
        }
    };
    let failed = failed_ids(messages, &answer)?;
    let mut blocked = HashSet::new();
    let is_done = |message: &Value| {
        let has_failed = failed.contains(&&message["MessageId"]);
        // A later message of a FIFO group must not overtake one that has failed, even if the function does not list it.
        let Some(group) = fifo_group(message) else {
            return !has_failed;
        };
        if has_failed {
            blocked.insert(group.to_owned());
        }
        !blocked.contains(group)
    };
    Ok(messages.iter().map(is_done).collect())
}

fn failed_ids<'a>(messages: &[Value], answer: &'a Value) -> Result<Vec<&'a Value>, String> {
    // The emulators answer 200 to an exception, and not all of them set a header that says so.
    let error = ["errorType", "errorMessage"].map(|name| answer[name].as_str());
    if error.iter().any(Option::is_some) {
        let error = Vec::from_iter(error.into_iter().flatten()).join(": ");
        return Err(format!("the function failed: {}", quoted(error.as_bytes())));
    }
    let listed = &answer["batchItemFailures"];
    if listed.is_null() {
        return Ok(Vec::new());
    }
    let id = |failure: &'a Value| {
        let id = &failure["itemIdentifier"];
        match messages.iter().any(|message| message["MessageId"] == *id) {
            true => Ok(id),
            false => Err(format!(
                "batchItemFailures has an entry whose itemIdentifier is no messageId of the batch: {}",
                quoted(failure.to_string().as_bytes())
            )),
        }
    };
    let not_a_list = || {
        let listed = quoted(text(answer, "batchItemFailures").as_bytes());
        format!("batchItemFailures is not a list: {listed}")
    };
    listed.as_array().ok_or_else(not_a_list)?.iter().map(id).collect()
}

/// Returns the group of a message of a FIFO queue. A standard queue can have groups too, but they promise no order.
pub(super) fn fifo_group(message: &Value) -> Option<&str> {
    let attributes = &message["Attributes"];
    attributes["SequenceNumber"].as_str()?;
    attributes["MessageGroupId"].as_str()
}

/// Returns the beginning of what an endpoint wrote.
pub(super) fn quoted(text: &[u8]) -> String {
    let text = String::from_utf8_lossy(text.trim_ascii());
    text.chars().take(QUOTED_CHARACTERS).collect()
}
