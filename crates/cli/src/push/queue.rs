//! The queue that is pushed, and the calls of SQS that a lane makes.

use std::sync::Arc;
use std::time::Duration;

use client::{Action, CallError, Client};
use serde_json::{Value, json};

use crate::connection::operator::{items, text};
use crate::connection::refusal::{failure_of, kind_of};
use crate::connection::session::{Session, name_of};
use crate::invocation::failure::{Failure, Kind};

/// A shorter lease could end before its first extension has arrived.
const LEASE_SECONDS_MIN: u64 = 3;

#[derive(Debug)]
pub(super) struct Queue {
    url: String,
    pub(super) arn: String,
    /// For how long a receive, and each extension, hides a message.
    pub(super) lease: Duration,
}

impl Queue {
    /// Looks the queue up, with the same errors as other verbs.
    pub(super) fn find(session: &mut Session, given: &str) -> Result<Self, Failure> {
        let url = session.queue_url(given)?;
        session.check_server(given, &url)?;
        if session.tenant().is_some() {
            return Err(Failure::new(
                Kind::Usage,
                "push needs an access key",
                "the operator token is not for consumers",
                "create a key with `holdfast key create --tenant ACCOUNT`, set HOLDFAST_ACCESS_KEY_ID and HOLDFAST_SECRET_ACCESS_KEY, and run this without --tenant",
            ));
        }
        let what = format!("cannot read the attributes of queue {}", name_of(&url));
        let input = json!({ "QueueUrl": url, "AttributeNames": ["QueueArn", "VisibilityTimeout"] });
        let attributes = &session.call(&what, Action::GetQueueAttributes, &input)?["Attributes"];
        let seconds = text(attributes, "VisibilityTimeout").parse().unwrap_or(0);
        Ok(Self {
            arn: text(attributes, "QueueArn"),
            lease: Duration::from_secs(LEASE_SECONDS_MIN.max(seconds)),
            url,
        })
    }

    pub(super) fn name(&self) -> &str {
        name_of(&self.url)
    }
}

/// One connection to the server. A failure of the kind `Unavailable` is worth another try.
#[derive(Debug)]
pub(super) struct Consumer {
    client: Client,
    pub(super) queue: Arc<Queue>,
}

impl Consumer {
    pub(super) fn new(client: Client, queue: Arc<Queue>) -> Self {
        Self { client, queue }
    }

    pub(super) async fn receive(&mut self, max: u8, wait_seconds: u8) -> Result<Vec<Value>, Failure> {
        let input = json!({
            "MaxNumberOfMessages": max,
            "WaitTimeSeconds": wait_seconds,
            "VisibilityTimeout": self.queue.lease.as_secs(),
            "MessageSystemAttributeNames": ["All"],
            "MessageAttributeNames": ["All"],
        });
        let mut output = self.call("receive from", Action::ReceiveMessage, input).await?;
        Ok(output["Messages"]
            .as_array_mut()
            .map(std::mem::take)
            .unwrap_or_default())
    }

    /// Hides messages for so long from now. Returns why the server has refused any of them.
    pub(super) async fn hide(&mut self, messages: &[Value], time: Duration) -> Result<Vec<String>, Failure> {
        let entry = json!({ "VisibilityTimeout": time.as_secs() });
        let action = Action::ChangeMessageVisibilityBatch;
        self.for_each("extend leases in", action, messages, &entry).await
    }

    /// Deletes messages. Returns why the server has refused any of them.
    pub(super) async fn delete(&mut self, messages: &[Value]) -> Result<Vec<String>, Failure> {
        let action = Action::DeleteMessageBatch;
        self.for_each("delete from", action, messages, &json!({})).await
    }

    async fn for_each(
        &mut self,
        verb: &str,
        action: Action,
        messages: &[Value],
        entry: &Value,
    ) -> Result<Vec<String>, Failure> {
        let entries = messages.iter().enumerate().map(|(at, message)| {
            let mut entry = entry.clone();
            entry["Id"] = at.to_string().into();
            entry["ReceiptHandle"] = message["ReceiptHandle"].clone();
            entry
        });
        let input = json!({ "Entries": Vec::from_iter(entries) });
        let output = self.call(verb, action, input).await?;
        let reason = |entry| format!("{}: {}", text(entry, "Code"), text(entry, "Message"));
        Ok(items(&output, "Failed").map(reason).collect())
    }

    async fn call(&mut self, verb: &str, action: Action, mut input: Value) -> Result<Value, Failure> {
        input["QueueUrl"] = self.queue.url.as_str().into();
        let output = self.client.call(action, input.to_string().into()).await;
        let output = output.and_then(|output| {
            serde_json::from_slice(&output).map_err(|error| CallError::Unreadable(error.to_string()))
        });
        output.map_err(|error| {
            let what = format!("cannot {verb} queue {}", self.queue.name());
            match &error {
                CallError::Refused {
                    status,
                    code,
                    message,
                    reason,
                } if !is_transient(*status, code) => failure_of(&what, code, *reason, message, &input),
                CallError::Refused { .. } | CallError::NoAnswer { .. } | CallError::Unreadable(_) => {
                    Failure::new(Kind::Unavailable, what, error.to_string(), "try again")
                }
            }
        })
    }
}

/// Whether a refusal can pass by itself. Those of a proxy do, and so does the limit of messages in flight.
fn is_transient(status: u16, code: &str) -> bool {
    matches!(status, 408 | 429 | 500..) || code.ends_with("OverLimit") || kind_of(code) == Kind::Unavailable
}
