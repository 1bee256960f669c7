//! What an issuer publishes: its addresses (OpenID Connect Discovery), and its keys.

use auth::IssuerSettings;
use serde::Deserialize;

use crate::fetch::{self, DOCUMENT_BYTES_MAX};
use crate::keys::KeySet;
use crate::quoted;
use crate::token::TOKEN_BYTES_MAX;

/// What is read of a discovery document.
#[derive(Debug, Deserialize)]
pub(crate) struct Metadata {
    issuer: String,
    jwks_uri: String,
    pub(crate) authorization_endpoint: Option<String>,
    pub(crate) token_endpoint: Option<String>,
    pub(crate) userinfo_endpoint: Option<String>,
    pub(crate) token_endpoint_auth_methods_supported: Option<Vec<String>>,
    #[serde(default)]
    pub(crate) authorization_response_iss_parameter_supported: bool,
}

/// Returns the keys of an issuer, and its addresses unless nothing needs them.
pub(crate) async fn discover(issuer: &IssuerSettings) -> Result<(KeySet, Option<Metadata>), String> {
    let of_file = issuer.jwks_file.as_deref().map(keys_in).transpose()?;
    if issuer.client.is_none()
        && let Some(keys) = of_file
    {
        return Ok((keys, None));
    }
    // Kubernetes replaces the file every few hours.
    let bearer = issuer
        .bearer_file
        .as_deref()
        .map(|path| read("bearer_file", path, TOKEN_BYTES_MAX));
    let bearer = bearer.transpose()?;
    let bearer = bearer.as_deref().map(str::trim);
    let metadata = metadata(issuer, bearer).await?;
    let keys = match of_file {
        Some(keys) => keys,
        None => {
            let keys = KeySet::parse(&fetch::get(issuer, &metadata.jwks_uri, bearer).await?);
            keys.map_err(|cause| format!("{}: {cause}", quoted(&metadata.jwks_uri)))?
        }
    };
    Ok((keys, Some(metadata)))
}

async fn metadata(issuer: &IssuerSettings, bearer: Option<&str>) -> Result<Metadata, String> {
    let url = format!(
        "{}/.well-known/openid-configuration",
        issuer.url.trim_end_matches('/')
    );
    let metadata = serde_json::from_slice::<Metadata>(&fetch::get(issuer, &url, bearer).await?);
    let metadata = metadata.map_err(|_| format!("{url} is not a JSON object with issuer and jwks_uri"))?;
    if metadata.issuer != issuer.url {
        return Err(format!(
            "{url} is that of the issuer {}; set url to exactly that",
            quoted(&metadata.issuer)
        ));
    }
    let is_usable = |url: &Option<String>| url.as_deref().is_some_and(|url| fetch::may_ask(issuer, url));
    if issuer.client.is_some()
        && !(is_usable(&metadata.authorization_endpoint) && is_usable(&metadata.token_endpoint))
    {
        return Err(format!(
            "{url} has no https authorization_endpoint and token_endpoint, so nobody can sign in there"
        ));
    }
    Ok(metadata)
}

fn keys_in(path: &str) -> Result<KeySet, String> {
    let text = read("jwks_file", path, DOCUMENT_BYTES_MAX)?;
    KeySet::parse(text.as_bytes()).map_err(|cause| format!("jwks_file {path}: {cause}"))
}

fn read(setting: &str, path: &str, bytes_max: usize) -> Result<String, String> {
    input::read_file(path, bytes_max as u64).map_err(|error| format!("cannot read {setting} {path}: {error}"))
}
