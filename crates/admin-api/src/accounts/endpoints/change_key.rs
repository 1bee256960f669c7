//! `PATCH /api/v1/keys/{key}`.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use types::WallTime;

use crate::accounts::keys::KeyPath;
use crate::routing::endpoint::{AdminAnswer, AdminApi, Call, Endpoint, Method, Nothing};

pub(crate) struct ChangeKey;

#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(extend("required" = ["expires_in_seconds"]))]
pub(crate) struct KeyChange {
    /// Seconds from now; null for never
    // Must be there: a change that says nothing would let the key live for ever.
    #[serde(deserialize_with = "Option::deserialize")]
    expires_in_seconds: Option<u64>,
}

#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct KeyEnd {
    access_key_id: String,
    expires: Option<String>,
}

impl Endpoint for ChangeKey {
    const METHOD: Method = Method::PATCH;
    const PATH: &'static str = "/api/v1/keys/{key}";
    const SUMMARY: &'static str = "Sets when a key expires";
    type Path = KeyPath;
    type Query = Nothing;
    type Body = KeyChange;
    type Reply = KeyEnd;

    async fn run(api: &AdminApi, call: Call<Self>) -> Result<KeyEnd, AdminAnswer> {
        let id = call.path.key;
        let (tenant, _) = api.find_key(&id)?;
        let expires = api.after(call.body.expires_in_seconds)?;
        api.expire(&call.actor, tenant, &id, expires).await?;
        Ok(KeyEnd {
            access_key_id: id,
            expires: expires.map(WallTime::to_rfc3339),
        })
    }
}
