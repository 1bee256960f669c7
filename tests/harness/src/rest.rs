//! Calls of the plain HTTP API on the data port.

use anyhow::{Context, Result};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;

use crate::server::Server;
use crate::signer::Signer;

/// Makes a request such as `GET /jobs/exports`, with a key as user name and password; returns the status and the document.
pub fn call_as(server: &Server, key: &Signer, request: &str, body: &Value) -> Result<(u16, Value)> {
    let (method, path) = request.split_once(' ').context("a method and a path")?;
    let body = if body.is_null() {
        String::new()
    } else {
        body.to_string()
    };
    let reply =
        server
            .connect()?
            .request(method, path, &[("authorization", &basic(key))], body.as_bytes())?;
    Ok((reply.status, serde_json::from_slice(&reply.body)?))
}

/// Returns a key as the value of an `Authorization` header.
pub fn basic(key: &Signer) -> String {
    format!("Basic {}", STANDARD.encode(format!("{}:{}", key.id, key.secret)))
}
