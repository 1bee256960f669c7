//! The policy statement that protects a queue from being purged or deleted by anyone, and the route that switches it.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use crate::paths::QueuePath;
use crate::route::{Method, Nothing, Route};

/// Statement id (`Sid`) of the protection statement. The server enforces a statement with this id even against
/// operators.
pub const SID: &str = "HoldfastProtect";

/// Begins or ends the protection of a queue.
#[derive(Debug)]
pub struct SetProtection;

impl Route for SetProtection {
    const METHOD: Method = Method::PUT;
    const PATH: &'static str = "/api/v1/queues/{tenant}/{queue}/protection";
    type Path = QueuePath;
    type Query = Nothing;
    type Body = ProtectionRequest;
    type Reply = Protection;
}

/// The protection that a queue should have
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ProtectionRequest {
    /// Whether purge and delete are denied. The other statements of the queue's policy are kept
    pub protected: bool,
}

/// The protection of a queue
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct Protection {
    pub name: String,
    pub protected: bool,
    /// False if the queue was already in this state
    pub changed: bool,
}

/// Returns whether `policy` has the protection statement.
pub fn is_set(policy: &str) -> bool {
    let policy: Value = serde_json::from_str(policy).unwrap_or_default();
    let written = &policy["Statement"];
    let statements = written
        .as_array()
        .map_or(std::slice::from_ref(written), Vec::as_slice);
    statements.iter().any(|statement| statement["Sid"] == SID)
}

/// Adds the protection statement to `policy`, or removes the statement. An empty string means no policy.
pub fn set(policy: &str, is_protected: bool) -> serde_json::Result<String> {
    let mut policy: Map<String, Value> = match policy {
        "" => Map::from_iter([("Version".to_owned(), "2012-10-17".into())]),
        text => serde_json::from_str(text)?,
    };
    let mut statements = match policy.remove("Statement") {
        Some(Value::Array(statements)) => statements,
        one => one.into_iter().collect::<Vec<_>>(),
    };

    statements.retain(|statement| statement["Sid"] != SID);
    if is_protected {
        // The resource is `*` and not the queue's ARN, because the ARN changes with the region and with an import into
        // another account.
        let actions = ["sqs:DeleteQueue", "sqs:PurgeQueue"];
        statements.push(
            json!({ "Sid": SID, "Effect": "Deny", "Principal": "*", "Action": actions, "Resource": "*" }),
        );
    }

    if statements.is_empty() {
        return Ok(String::new());
    }

    policy.insert("Statement".to_owned(), statements.into());
    Ok(Value::Object(policy).to_string())
}
