//! Requests a new access key, and formats the key with the settings that a client needs.

use admin_model::accounts::keys::{NewKey, NewKeyQuery};

use crate::connection::operator::Operator;
use crate::connection::request::{Answer, ClientRoute};
use crate::invocation::dry_run::is_dry_run;
use crate::invocation::failure::{Failure, Kind};

/// Creates or rotates a key.
pub(super) fn request<R: ClientRoute<Query = NewKeyQuery, Reply = NewKey>>(
    operator: &Operator,
    path: &R::Path,
    body: &R::Body,
) -> Result<Answer<NewKey>, Failure> {
    let key = operator.send::<R>(path, &host_query(operator), body)?;
    if key.secret_access_key.is_empty() {
        return Err(Failure::new(
            Kind::Failed,
            "the server returned no key",
            key.document.to_string(),
            "check the server's log",
        ));
    }

    Ok(key)
}

/// Builds the query that passes the server's host name, for routes whose response contains the endpoint URL. A server
/// that listens on all addresses does not know the name under which clients reach it.
pub(super) fn host_query(operator: &Operator) -> NewKeyQuery {
    let url = operator.control.to_string();
    let host = if is_dry_run() { None } else { url.split('/').nth(2) };
    NewKeyQuery {
        host: host.unwrap_or_default().to_owned(),
    }
}

pub(super) fn summary(key: &NewKey) -> String {
    let mut lines = format!(
        "access key  {}\nsecret      {}    (shown only once)\nexpires     {}\n",
        key.access_key_id,
        key.secret_access_key,
        key.expires.as_deref().unwrap_or("never")
    );

    for (name, value) in [
        ("endpoint", Some(key.endpoint.as_str())),
        ("region", Some(key.region.as_str())),
        ("label", key.label.as_deref()),
    ] {
        lines.extend(value.map(|value| format!("{name:12}{value}\n")));
    }
    lines
}
