//! Requests signed by hand: for keys that exist for the length of a test.

use std::net::SocketAddr;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::{Context, Result};
use hmac::{Hmac, KeyInit, Mac};
use serde_json::Value;
use sha2::{Digest, Sha256};

use crate::Connection;

/// An access key that signs.
#[derive(Debug, Clone)]
pub struct Signer {
    /// Its id.
    pub id: String,
    /// Its secret.
    pub secret: String,
    /// The region that requests are signed for.
    pub region: String,
}

impl Signer {
    /// Takes a key.
    pub fn new(id: &str, secret: &str) -> Self {
        Self {
            id: id.to_owned(),
            secret: secret.to_owned(),
            region: "us-east-1".to_owned(),
        }
    }

    /// Calls an action over a connection of its own; returns the status and the document.
    pub fn call(&self, address: SocketAddr, action: &str, input: &Value) -> Result<(u16, Value)> {
        let mut connection = Connection::open(address)?;
        let request = self.encode(&connection, action, input)?;
        connection.send(&request)?;
        let reply = connection.receive()?;
        let document = match reply.body.is_empty() {
            true => Value::Null,
            false => serde_json::from_slice(&reply.body).with_context(|| reply.text())?,
        };
        Ok((reply.status, document))
    }

    /// Returns the bytes of a signed call over a connection.
    pub fn encode(&self, connection: &Connection, action: &str, input: &Value) -> Result<Vec<u8>> {
        let body = input.to_string();
        let host = connection.host();
        let target = format!("AmazonSQS.{action}");
        let date = now()?;
        let authorization = self.authorization(host, &target, &date, &body);
        let headers = [
            ("content-type", "application/x-amz-json-1.0"),
            ("x-amz-target", &target),
            ("x-amz-date", &date),
            ("authorization", &authorization),
        ];
        Ok(connection.encode("POST", "/", &headers, body.as_bytes()))
    }

    fn authorization(&self, host: &str, target: &str, date: &str, body: &str) -> String {
        let hash = hex(&Sha256::digest(body));
        let signed = "host;x-amz-date;x-amz-target";
        let request =
            format!("POST\n/\n\nhost:{host}\nx-amz-date:{date}\nx-amz-target:{target}\n\n{signed}\n{hash}");
        let region = &*self.region;
        let scope = format!("{}/{region}/sqs/aws4_request", &date[..8]);
        let text = format!(
            "AWS4-HMAC-SHA256\n{date}\n{scope}\n{}",
            hex(&Sha256::digest(&request))
        );
        let first = format!("AWS4{}", self.secret).into_bytes();
        let key = [&date[..8], region, "sqs", "aws4_request"]
            .into_iter()
            .fold(first, |key, part| mac(&key, part));
        let signature = hex(&mac(&key, &text));
        let id = &self.id;
        format!("AWS4-HMAC-SHA256 Credential={id}/{scope}, SignedHeaders={signed}, Signature={signature}")
    }
}

fn mac(key: &[u8], text: &str) -> Vec<u8> {
    let mut mac = Hmac::<Sha256>::new_from_slice(key).expect("HMAC takes a key of any length");
    mac.update(text.as_bytes());
    mac.finalize().into_bytes().to_vec()
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Returns the time in the form that signatures have: `20250131T235959Z`.
fn now() -> Result<String> {
    let seconds = SystemTime::now().duration_since(UNIX_EPOCH)?.as_secs();
    let date = httpdate::fmt_http_date(UNIX_EPOCH + Duration::from_secs(seconds));
    let parts: Vec<&str> = date.split([' ', ':']).collect();
    let [_, day, month, year, hour, minute, second, _] = parts[..] else {
        anyhow::bail!("{date:?} is no date");
    };
    let months = "JanFebMarAprMayJunJulAugSepOctNovDec";
    let month = months.find(month).context("a month")? / 3 + 1;
    Ok(format!("{year}{month:02}{day}T{hour}{minute}{second}Z"))
}
