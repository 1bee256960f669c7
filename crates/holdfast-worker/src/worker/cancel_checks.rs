//! Checks once a second whether running jobs were cancelled, so that a cancel need not wait for the next heartbeat. A
//! check only reads, and one request covers many jobs.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::future::pending;
use std::iter;
use std::time::Duration;

use ::client::jobs::encode;
use serde::Deserialize;
use serde_json::json;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep_until, timeout};

use crate::client::transport::Transport;
use crate::replay::job::Claimed;

/// Interval between checks, and the time for which a job runs before its first check.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Maximum time that a request may delay the checks after it.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum number of reports that the server takes in one request.
const REPORTS_MAX: usize = 100;

/// The channel through which attempts join the next round of checks.
pub(crate) struct CancelChecks(mpsc::UnboundedSender<Check>);

/// One job's part in a round. Dropping it tells the attempt that the round has found no cancel.
struct Check {
    queue: String,
    id: String,
    cancelled: oneshot::Sender<()>,
}

#[derive(Deserialize)]
struct CheckResults {
    results: Vec<CheckResult>,
}

#[derive(Deserialize)]
struct CheckResult {
    #[serde(default)]
    cancel: bool,
}

impl CancelChecks {
    /// Returns the channel, and the task that sends the checks.
    pub(crate) fn new(transport: Transport) -> (Self, impl Future<Output = ()>) {
        let (sender, receiver) = mpsc::unbounded_channel();
        // A check that fails must not change the worker's health.
        (Self(sender), run_rounds(transport.for_worker(), receiver))
    }

    /// Checks a job until the future is dropped. After a positive check, a heartbeat finds out how the attempt must
    /// stop.
    pub(crate) async fn watch(&self, job: &Claimed) -> Infallible {
        let lease = &job.lease;
        let can_check = job.claim.is_job() && job.claim.has_current_server();
        sleep_until(Instant::now() + CHECK_INTERVAL).await;

        while can_check && !lease.has_ended() && !lease.is_cancelling() {
            let (cancelled, result) = oneshot::channel();
            let check = Check {
                queue: job.queue().to_owned(),
                id: job.id().to_owned(),
                cancelled,
            };
            if self.0.send(check).is_err() {
                break;
            }

            if result.await.is_ok()
                && let Err(error) = lease.call(&lease.heartbeat(None, None)).await
            {
                tracing::debug!(%error, "heartbeat failed");
            }
        }
        pending().await
    }
}

async fn run_rounds(transport: Transport, mut checks: mpsc::UnboundedReceiver<Check>) {
    while let Some(first) = checks.recv().await {
        let began = Instant::now();
        let mut by_queue = BTreeMap::<String, Vec<Check>>::new();
        for check in iter::once(first).chain(iter::from_fn(|| checks.try_recv().ok())) {
            if !check.cancelled.is_closed() {
                by_queue.entry(check.queue.clone()).or_default().push(check);
            }
        }

        for (queue, mut waiting) in by_queue {
            while !waiting.is_empty() {
                let batch = waiting.split_off(waiting.len().saturating_sub(REPORTS_MAX));
                send(&transport, &queue, batch).await;
            }
        }
        sleep_until(began + CHECK_INTERVAL).await;
    }
}

/// Sends one request. An error is ignored, because the heartbeats report cancels too.
async fn send(transport: &Transport, queue: &str, checks: Vec<Check>) {
    let reports: Vec<_> = checks
        .iter()
        .map(|check| json!({ "id": check.id, "step": "check" }))
        .collect();
    let path = format!("/reports/{}", encode(queue));
    let body = json!({ "reports": reports });

    let request = transport.post::<CheckResults>(&path, &body, Duration::ZERO);
    let Ok(Ok(CheckResults { results })) = timeout(REQUEST_TIMEOUT, request).await else {
        return;
    };

    for (check, result) in checks.into_iter().zip(results) {
        if result.cancel {
            let _attempt_has_ended = check.cancelled.send(());
        }
    }
}
