//! `GET /api/v1/tenants/{tenant}/keys`.

use schemars::JsonSchema;
use serde::Serialize;
use types::WallTime;

use crate::accounts::AccountPath;
use crate::endpoint::{AdminAnswer, AdminApi, Call, Endpoint, Method, Nothing};
use crate::refusals::not_found;
use crate::secret_box::SecretBox;

pub(crate) struct ListKeys;

#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct KeyList {
    keys: Vec<Key>,
}

/// An access key, without its secret
#[derive(Debug, Serialize, JsonSchema)]
struct Key {
    access_key_id: String,
    account: String,
    /// Permissions; if empty, everything is allowed
    scopes: Vec<Box<str>>,
    created: String,
    expires: Option<String>,
    /// Whether it has expired
    expired: bool,
    /// Whether this node can decrypt its secret
    readable: bool,
    /// Whether its secret is stored encrypted
    encrypted: bool,
}

impl Endpoint for ListKeys {
    const METHOD: Method = Method::GET;
    const PATH: &'static str = "/api/v1/tenants/{tenant}/keys";
    const SUMMARY: &'static str = "Lists access keys, without their secrets";
    type Path = AccountPath;
    type Query = Nothing;
    type Body = Nothing;
    type Reply = KeyList;

    async fn run(api: &AdminApi, call: Call<Self>) -> Result<KeyList, AdminAnswer> {
        let named = call.path.tenant;
        let id = api.tenant(&named)?;
        let Some(tenant) = api.look_up(|said| said.tenants.get(&id).cloned())? else {
            return Err(not_found("account", &named, None));
        };
        let now = api.broker.wall_now();
        let keys = tenant.keys.iter().map(|(key_id, key)| Key {
            access_key_id: key_id.to_string(),
            account: id.to_string(),
            scopes: key.scopes.clone(),
            created: key.created.to_rfc3339(),
            expires: key.expires.map(WallTime::to_rfc3339),
            expired: key.expires.is_some_and(|expires| expires <= now),
            readable: api.directory.secrets.open(key_id, &key.secret).is_some(),
            encrypted: !SecretBox::is_plain(&key.secret),
        });
        Ok(KeyList { keys: keys.collect() })
    }
}
