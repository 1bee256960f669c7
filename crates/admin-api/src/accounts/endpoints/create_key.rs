//! `POST /api/v1/tenants/{tenant}/keys`.

use auth::Scope;
use schemars::JsonSchema;
use serde::Deserialize;

use crate::accounts::account::AccountPath;
use crate::accounts::keys::{NewKey, NewKeyQuery};
use crate::protocol::refusals::invalid;
use crate::routing::endpoint::{AdminAnswer, AdminApi, Call, Endpoint, Method, Runs, StatusCode};

/// Most scopes of a key.
const SCOPES_MAX: usize = 100;

pub(crate) struct CreateKey;

#[derive(Debug, Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct KeyWish {
    /// Permissions: admin, send:NAME or recv:NAME, where NAME is a queue or topic and may end in *; if empty, everything is allowed
    scopes: Vec<String>,
    /// How long the key is valid; by default, it never expires
    expires_in_seconds: Option<u64>,
    /// What the key is for; at most 100 characters
    label: Option<String>,
}

impl Endpoint for CreateKey {
    const METHOD: Method = Method::POST;
    const PATH: &'static str = "/api/v1/tenants/{tenant}/keys";
    const SUMMARY: &'static str = "Creates an access key; only this response contains its secret";
    const STATUS: StatusCode = StatusCode::CREATED;
    const RUNS: Runs = Runs::Here;
    type Path = AccountPath;
    type Query = NewKeyQuery;
    type Body = KeyWish;
    type Reply = NewKey;

    async fn run(api: &AdminApi, call: Call<Self>) -> Result<NewKey, AdminAnswer> {
        let tenant = api.tenant(&call.path.tenant)?;
        let KeyWish {
            scopes,
            expires_in_seconds,
            label,
        } = call.body;
        let label = api.checked_label(label.as_deref())?;
        let impossible = |cause: String, hint: &str| invalid("the key cannot be created", cause, hint);
        if scopes.len() > SCOPES_MAX {
            return Err(impossible(
                format!("{} scopes are more than {SCOPES_MAX}", scopes.len()),
                r#"match queues by the start of their names: "send:orders-*""#,
            ));
        }
        let mut checked = Vec::with_capacity(scopes.len());
        for scope in scopes {
            if let Some(right) = respelled(&scope) {
                let cause = "the characters . : and / of a REST name are stored as hyphens";
                return Err(impossible(cause.to_owned(), &format!("use the scope {right}")));
            }
            let scope = scope.parse::<Scope>();
            let scope =
                scope.map_err(|error| impossible(error.to_string(), r#""scopes": ["send:orders"]"#))?;
            checked.push(scope.to_string().into());
        }
        if expires_in_seconds == Some(0) {
            return Err(impossible(
                "a key must be valid for at least 1 second".to_owned(),
                "leave out the time for a key that never expires",
            ));
        }
        let expires = api.after(expires_in_seconds)?;
        api.make_key(&call.actor, tenant, checked, expires, label, &call.query.host)
            .await
    }
}

/// Returns the scope that is meant by one with a REST name, such as `send:user.created`, which would match nothing.
fn respelled(scope: &str) -> Option<Scope> {
    let (kind, name) = scope.split_once(':')?;
    let stem = name.trim_end_matches('*').trim_end_matches(".fifo");
    let stored = stem.replace(['.', ':', '/'], "-") + &name[stem.len()..];
    format!("{kind}:{stored}").parse().ok().filter(|_| stored != name)
}
