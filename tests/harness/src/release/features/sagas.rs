//! Feature level 25: workflows with an inbox, a workflow that is `cancelling`, and a step that waits for its retry.
//!
//! The waits in the queues `retries` and `listeners` end on a date, so `dates.rs` lists both queues.

use anyhow::{Result, ensure};
use serde_json::{Value, json};

use super::job_options::claim_only;
use crate::release::call::LAST_LEASE;
use crate::release::content::Account;
use crate::release::site::Site;
use crate::release::survey::read_jobs;
use crate::release::transcript::forget;

/// The longest backoff of a step.
pub(in crate::release) const RETRY_SECONDS: u32 = 7 * 86_400;
/// The longest wait of a job.
pub(in crate::release) const WAIT_SECONDS: u32 = 400 * 86_400;

/// A job of one account, with the calls that workers and senders make about the job.
struct Workflow<'a> {
    account: &'a Account,
    queue: &'static str,
    id: &'static str,
}

impl<'a> Workflow<'a> {
    /// Returns the workflows that have unread messages, are cancelled, wait for a message, and wait for a retry.
    fn all(account: &'a Account) -> [Self; 4] {
        [
            ("sagas", "reviewing"),
            ("sagas", "cancelling"),
            ("listeners", "listening"),
            ("retries", "retrying"),
        ]
        .map(|(queue, id)| Self { account, queue, id })
    }

    /// Submits the job, claims it, and returns the lease.
    fn start(&self, site: &mut Site) -> Result<Value> {
        let request = format!("PUT /jobs/{}/{}", self.queue, self.id);
        site.rest(
            &self.account.key,
            &request,
            json!({ "kind": "flow", "payload": 1 }),
        )?;
        self.claim(site)
    }

    fn claim(&self, site: &mut Site) -> Result<Value> {
        claim_only(site, self.account, self.queue, self.id)
    }

    fn post(&self, site: &mut Site, call: &str, body: Value) -> Result<Value> {
        let request = format!("POST /jobs/{}/{}/{call}", self.queue, self.id);
        site.rest(&self.account.key, &request, body)
    }

    /// Makes a call, and checks the job's resulting state.
    fn post_for_state(&self, site: &mut Site, call: &str, body: Value, state: &str) -> Result<()> {
        let response = self.post(site, call, body)?;
        ensure!(
            response["state"] == state,
            "{} is not {state}: {response}",
            self.id
        );
        Ok(())
    }

    fn record_step(&self, site: &mut Site, lease: &Value, name: &str) -> Result<()> {
        self.record(
            site,
            lease,
            json!({ "name": name, "output": name, "duration_ms": 12 }),
        )
    }

    fn record(&self, site: &mut Site, lease: &Value, part: Value) -> Result<()> {
        self.post(site, "parts", json!({ "lease": lease, "parts": [part] }))?;
        forget(site, &["ended", "started"]);
        Ok(())
    }

    /// Suspends the job with a single wait, which follows the state clock.
    fn sleep(&self, site: &mut Site, lease: &Value) -> Result<()> {
        let wait = json!({ "lease": lease, "for": "time", "name": "nap", "seconds": WAIT_SECONDS });
        self.post_for_state(site, "wait", wait, "waiting")
    }

    fn send(&self, site: &mut Site, message: &str) -> Result<()> {
        self.post(site, "inbox/review", json!({ "id": message, "output": message }))
            .map(drop)
    }

    fn receive(&self, site: &mut Site, lease: &Value, name: &str, state: &str) -> Result<()> {
        let wait = json!({ "name": name, "for": "message", "of": "review", "seconds": WAIT_SECONDS });
        self.post_for_state(site, "wait", json!({ "lease": lease, "any": [wait] }), state)
    }

    fn read_parts(&self, site: &mut Site) -> Result<Value> {
        let request = format!("GET /jobs/{}/{}/parts?output=true", self.queue, self.id);
        site.rest(&self.account.key, &request, Value::Null)
    }

    /// Reports success with the last lease, checks the job's final state, and returns the job's parts as text.
    fn finish(&self, site: &mut Site, state: &str) -> Result<String> {
        self.post_for_state(site, "succeed", json!({ "lease": LAST_LEASE }), state)?;
        let parts = self.read_parts(site)?;
        forget(site, &["ended", "started"]);
        Ok(parts.to_string())
    }
}

/// Fills the queues `sagas`, `listeners` and `retries`.
pub(in crate::release) fn add(site: &mut Site, account: &Account) -> Result<()> {
    for queue in ["sagas", "listeners", "retries"] {
        account.create_queue(site, queue, json!({}))?;
    }
    let [reviewing, cancelling, listening, retrying] = Workflow::all(account);

    let lease = reviewing.start(site)?;
    for message in ["draft", "revise", "approve"] {
        reviewing.send(site, message)?;
    }
    reviewing.receive(site, &lease, "round-1", "running")?;
    reviewing.sleep(site, &lease)?;

    let lease = cancelling.start(site)?;
    cancelling.post(site, "heartbeat", json!({ "lease": lease, "cleanup": true }))?;
    cancelling.record_step(site, &lease, "charge")?;
    cancelling.sleep(site, &lease)?;
    let cancelled = cancelling.post(site, "cancel", json!({}))?;
    ensure!(
        cancelled["cancelling"] == true,
        "the job does not clean up: {cancelled}"
    );

    let lease = listening.start(site)?;
    listening.receive(site, &lease, "round-1", "waiting")?;

    let lease = retrying.start(site)?;
    let checkpoint = json!({ "lease": lease, "checkpoint": "page 3", "checkpoint_step": "book" });
    retrying.post(site, "heartbeat", checkpoint)?;
    let retry =
        json!({ "name": "book", "attempt": 1, "seconds": RETRY_SECONDS, "code": "busy", "message": "later" });
    retrying.post(site, "parts", json!({ "lease": lease, "retries": [retry] }))?;
    let wait = json!({ "lease": lease, "any": [{ "name": "book", "for": "retry" }] });
    retrying.post_for_state(site, "wait", wait, "waiting")
}

/// Reads the queues, and the workflows with their parts.
pub(in crate::release) fn read(site: &mut Site, account: &Account) -> Result<()> {
    for queue in ["sagas", "listeners", "retries"] {
        site.get(&format!("/api/v1/queues/{}/{queue}", account.name))?;
        forget(site, &["findings"]);
        read_jobs(site, account, queue, "payload=true&output=true")?;
    }
    for workflow in Workflow::all(account) {
        workflow.read_parts(site)?;
    }
    Ok(())
}

/// Runs each workflow to its end.
pub(in crate::release) fn exercise(site: &mut Site, account: &Account) -> Result<()> {
    let [reviewing, cancelling, listening, retrying] = Workflow::all(account);
    let lease = Value::from(LAST_LEASE);

    cancelling.claim(site)?;
    let interruption = json!({ "name": "nap", "failed": "cancelled", "output": { "code": "cancelled" } });
    cancelling.record(site, &lease, interruption)?;
    cancelling.record_step(site, &lease, "refund")?;
    cancelling.finish(site, "cancelled")?;

    // The inbox remembers the id of the message that was already read, so the repetition adds nothing.
    reviewing.send(site, "draft")?;
    reviewing.post(site, "run", json!({}))?;
    reviewing.claim(site)?;
    for name in ["round-2", "round-3"] {
        reviewing.receive(site, &lease, name, "running")?;
    }
    let parts = reviewing.finish(site, "succeeded")?;
    ensure!(
        parts.contains("revise") && parts.contains("approve"),
        "an unread message is gone: {parts}"
    );

    listening.send(site, "awaited")?;
    listening.claim(site)?;
    let parts = listening.finish(site, "succeeded")?;
    ensure!(
        parts.contains("awaited"),
        "the wait has not received the message: {parts}"
    );

    retrying.post(site, "run", json!({}))?;
    retrying.claim(site)?;
    retrying.record_step(site, &lease, "book")?;
    retrying.finish(site, "succeeded").map(drop)
}
