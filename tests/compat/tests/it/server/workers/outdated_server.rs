//! The Rust library against a server that is too old for it.

use std::future::pending;

use anyhow::Result;
use harness::Stub;
use holdfast_worker::{Client, Credentials, JobError, Worker};
use serde_json::{Value, json};
use tokio::time::timeout;

use super::harness::{LIMIT, events, server, show, submit};

#[tokio::test]
async fn a_claim_below_the_baseline_returns_its_job_and_ends_the_worker() -> Result<()> {
    let server = server()?;
    submit(&server, "a", json!(1))?;

    for (level, reported) in [(json!(25), "feature level 25"), (Value::Null, "no feature level")] {
        let address = server.sqs_address();
        let proxy = Stub::start(move |request| {
            let mut reply = request.forward(address)?;
            if request.path().starts_with("/claims/") {
                let mut claims = reply.json()?;
                for job in claims["jobs"].as_array_mut().into_iter().flatten() {
                    job["feature_level"] = level.clone();
                }
                reply.body = serde_json::to_vec(&claims)?;
            }
            Ok(reply)
        })?;
        let endpoint = proxy.url().parse().map_err(anyhow::Error::msg)?;
        let client = Client::new(endpoint, Credentials::new(None, None))?;
        let worker = Worker::new(client, "exports").on_any(async |_, _| Err(JobError::permanent("ran", "")));

        let ended = timeout(LIMIT, worker.run_until(pending::<()>())).await?;

        let error = ended.unwrap_err().to_string();
        assert!(error.contains(reported), "{error}");
        assert!(error.contains("upgrade the server to 0.4.0 or later"), "{error}");

        let job = show(&server, "exports", "a")?;
        assert_eq!(job["attempt"], 0, "{job}");
        assert!(events(&job).ends_with(&["snoozed"]), "{job}");
    }
    Ok(())
}
