//! The queue of a run: either a temporary queue, or an existing empty queue that the user named.

use std::collections::BTreeMap;

use bytes::Bytes;
use client::{Action, CallError, Client, bare_code, role_code};
use serde::Deserialize;
use serde_json::{Value, json};

use super::answer;
use super::target::Target;
use crate::connection::refusal::failure_of;
use crate::display::output::counted;
use crate::invocation::failure::{Failure, Kind};
use crate::invocation::queue_arg::QueueArg;

/// Visibility timeout of each receive. Long enough for the delete that follows, and short enough that the run can wait
/// for the messages of a lost response to become visible again.
pub(crate) const VISIBILITY_SECONDS: u32 = 60;

const COUNTERS: [&str; 3] = [
    "ApproximateNumberOfMessages",
    "ApproximateNumberOfMessagesNotVisible",
    "ApproximateNumberOfMessagesDelayed",
];

/// The queue that is measured.
#[derive(Debug, Clone)]
pub(crate) struct Queue {
    pub(crate) name: String,
    pub(crate) url: String,
    /// Whether the queue was created for this run.
    pub(crate) is_own: bool,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct QueueUrl {
    queue_url: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Attributes {
    #[serde(default)]
    attributes: serde_json::Map<String, Value>,
}

impl Queue {
    /// Creates a queue for the run, or finds the named queue and checks that it is empty.
    pub(crate) async fn open(
        client: &mut Client,
        target: &Target,
        run: u32,
        is_fifo: bool,
    ) -> Result<Self, Failure> {
        match &target.queue {
            Some(name) => Self::find(client, target, name).await,
            None => Self::create(client, target, run, is_fifo).await,
        }
    }

    async fn create(client: &mut Client, target: &Target, run: u32, is_fifo: bool) -> Result<Self, Failure> {
        let name = format!("holdfast-bench-{run:08x}{}", if is_fifo { ".fifo" } else { "" });
        let mut attributes = BTreeMap::from([("VisibilityTimeout", VISIBILITY_SECONDS.to_string())]);
        attributes.extend(is_fifo.then(|| ("FifoQueue", "true".to_owned())));

        let input = json!({ "QueueName": name, "Attributes": attributes });
        let url = call::<QueueUrl>(client, Action::CreateQueue, &input).await;
        let url = url.map_err(|error| refused("cannot create a queue", target, &error))?;

        Ok(Self {
            name,
            url: url.queue_url,
            is_own: true,
        })
    }

    async fn find(client: &mut Client, target: &Target, given: &str) -> Result<Self, Failure> {
        let given = QueueArg::parse(given)?;
        let name = given.name;
        let input = given.look_up();
        let url = call::<QueueUrl>(client, Action::GetQueueUrl, &input).await;
        let url = url.map_err(|error| refused(&format!("cannot find queue {name}"), target, &error))?;

        let queue = Self {
            name: name.to_string(),
            url: url.queue_url,
            is_own: false,
        };

        let messages = queue.messages(client).await;
        let messages = messages.map_err(|error| {
            refused(
                &format!("cannot read the attributes of queue {name}"),
                target,
                &error,
            )
        })?;
        if messages > 0 {
            return Err(Failure::new(
                Kind::Precondition,
                format!("queue {name} is not empty"),
                format!(
                    "it has {}, which bench would receive along with its own",
                    counted(messages, "message")
                ),
                "use an empty queue, or leave out --queue",
            ));
        }

        Ok(queue)
    }

    /// Returns the server's count of visible, in-flight and delayed messages.
    pub(crate) async fn messages(&self, client: &mut Client) -> Result<u64, CallError> {
        let input = json!({ "QueueUrl": self.url, "AttributeNames": COUNTERS });
        let attributes = call::<Attributes>(client, Action::GetQueueAttributes, &input)
            .await?
            .attributes;
        let counters = COUNTERS.iter().map(|name| {
            let text = attributes.get(*name).and_then(Value::as_str).unwrap_or_default();
            let counter = text.parse::<u64>();
            counter.map_err(|error| CallError::Unreadable(format!("{name} is {text:?}: {error}")))
        });
        counters.sum()
    }

    /// Deletes the queue if it was created for this run.
    pub(crate) async fn close(&self, client: &mut Client) -> Result<(), CallError> {
        if self.is_own {
            let input = json!({ "QueueUrl": self.url });
            client
                .call(Action::DeleteQueue, Bytes::from(input.to_string()))
                .await?;
        }
        Ok(())
    }
}

async fn call<T: for<'a> Deserialize<'a>>(
    client: &mut Client,
    action: Action,
    input: &Value,
) -> Result<T, CallError> {
    let output = client.call(action, Bytes::from(input.to_string())).await?;
    answer::read(&output)
}

/// Converts an error that prevents a run from starting to a [`Failure`].
fn refused(what: &str, target: &Target, error: &CallError) -> Failure {
    let what = format!("{what} on {}", target.endpoint);
    let (kind, hint) = match error {
        CallError::Refused {
            code,
            message,
            reason,
            ..
        } if is_about_session(code) => {
            return failure_of(&what, code, *reason, message, &Value::Null);
        }
        CallError::Refused {
            status: 401 | 403, ..
        } => (
            Kind::Auth,
            "set AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_REGION for an access key of this server",
        ),
        CallError::Refused { code, .. } if is_missing_queue(code) => {
            (Kind::NotFound, "create it, or leave out --queue")
        }
        CallError::NoAnswer { .. } => (
            Kind::Unavailable,
            "start a server (holdfast serve --dev), or set --endpoint to a running one",
        ),
        CallError::Refused { .. } | CallError::Unreadable(_) => {
            (Kind::Failed, "check that --endpoint is the URL of an SQS API")
        }
    };
    Failure::new(kind, what, error.to_string(), hint)
}

fn is_about_session(code: &str) -> bool {
    role_code(code).is_some() || matches!(bare_code(code), "ExpiredToken" | "IDPCommunicationError")
}

fn is_missing_queue(code: &str) -> bool {
    code == "QueueDoesNotExist" || code.ends_with("NonExistentQueue")
}

/// Returns the server's durability mode from Holdfast's `/ready` endpoint, or `unknown`.
pub(crate) async fn durability(client: &mut Client) -> String {
    #[derive(Deserialize)]
    struct Readiness {
        durability: String,
    }
    let Ok((_, body)) = client.get("ready").await else {
        return UNKNOWN.to_owned();
    };
    serde_json::from_slice(&body).map_or_else(|_| UNKNOWN.to_owned(), |ready: Readiness| ready.durability)
}

const UNKNOWN: &str = "unknown";
