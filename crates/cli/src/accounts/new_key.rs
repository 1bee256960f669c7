//! A new access key, with everything that a client needs to use it.

use serde_json::{Map, Value};

use crate::connection::operator::{Operator, part, text};
use crate::invocation::dry_run::is_dry_run;
use crate::invocation::failure::{Failure, Kind};

/// Creates or rotates a key.
pub(super) fn request(operator: &Operator, path: &str, body: Map<String, Value>) -> Result<Value, Failure> {
    let made = operator.post(&with_host(operator, path), body.into())?;
    if !made["secret_access_key"].is_string() {
        return Err(Failure::new(
            Kind::Failed,
            "the server returned no key",
            made.to_string(),
            "check the server's log",
        ));
    }
    Ok(made)
}

/// Adds the host to a path whose answer names the endpoint: a server that listens on all addresses does not know by which name it is reached.
pub(super) fn with_host(operator: &Operator, path: &str) -> String {
    match operator.control.to_string().split('/').nth(2) {
        Some(host) if !is_dry_run() => format!("{path}?host={}", part(host)),
        Some(_) | None => path.to_owned(),
    }
}

pub(super) fn summary(made: &Value) -> String {
    let mut lines = format!(
        "access key  {}\nsecret      {}    (shown only once)\nexpires     {}\n",
        text(made, "access_key_id"),
        text(made, "secret_access_key"),
        made["expires"].as_str().unwrap_or("never")
    );
    for name in ["endpoint", "region", "label"] {
        lines.extend(made[name].as_str().map(|value| format!("{name:12}{value}\n")));
    }
    lines
}
