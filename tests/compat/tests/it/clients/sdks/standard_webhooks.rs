//! The signatures of plain webhooks, as the library of Standard Webhooks verifies them.

use std::collections::BTreeMap;
use std::process::Command;

use anyhow::{Result, ensure};
use harness::{Server, installed};
use serde_json::json;

use crate::fixtures::webhook_endpoint::Endpoint;

const SECRET: &str = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw";
const VERIFY: &str = r#"
import json, os, sys
from standardwebhooks import Webhook, WebhookVerificationError
secret, body, headers = sys.argv[1:]
try:
    Webhook(secret).verify(os.fsencode(body), json.loads(headers))
    print("genuine")
except WebhookVerificationError:
    print("forged")
"#;

fn is_genuine(body: &[u8], headers: &BTreeMap<String, String>) -> Result<bool> {
    let output = Command::new(installed("HOLDFAST_TEST_PYTHON")?)
        .args(["-c", VERIFY, SECRET])
        .arg(str::from_utf8(body)?)
        .arg(serde_json::to_string(headers)?)
        .output()?;

    ensure!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    Ok(output.stdout == b"genuine\n")
}

#[test]
fn each_attempt_has_a_standard_signature_of_its_id_and_time() -> Result<()> {
    let server = Server::dev()?;
    let endpoint = Endpoint::new()?;
    let rest = server.rest().header("content-type", "application/json");
    let webhook = json!({ "url": endpoint.url, "secret": SECRET }).to_string();
    assert_eq!(rest.send("POST /webhook/events", webhook.as_bytes())?.status, 201);

    rest.send("POST /publish/events", r#"{"city":"Zürich"}"#.as_bytes())?;
    let first = endpoint.next()?.answer("429 Slow\r\nretry-after: 1")?;
    let second = endpoint.next()?.answer("200 OK")?;

    ensure!(is_genuine(&first.body, &first.headers)?);
    ensure!(is_genuine(&second.body, &second.headers)?);
    ensure!(first.headers.contains_key("x-tinymq-signature"));
    assert_eq!(
        second.headers["webhook-id"],
        first.headers["x-holdfast-message-id"]
    );
    assert_ne!(
        second.headers["webhook-timestamp"],
        first.headers["webhook-timestamp"]
    );

    let mut forged = first.headers.clone();
    forged.insert("webhook-id".to_owned(), "another".to_owned());
    ensure!(!is_genuine(&first.body, &forged)?);
    Ok(())
}
