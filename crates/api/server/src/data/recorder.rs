//! Records the data port's responses and rejections in the metrics, the traces and the log.

use std::sync::Arc;
use std::time::Instant;

use admission::Resource;
use api_core::{Answer, Request};
use parking_lot::Mutex;
use telemetry::{ActionLabel, LastAccount, Metrics, OK, RefusalReason, RequestKind, TracedRequest, Traces};
use tracing::warn;

/// The metrics and trace recorder that all connections share.
#[derive(Debug)]
pub(crate) struct Recorder {
    pub(super) metrics: Arc<Metrics>,
    /// The metric label of each action, resolved at startup.
    labels: Vec<(&'static str, ActionLabel)>,
    /// The trace exporter, or `None` if tracing is off.
    traces: Option<Arc<Traces>>,
    /// Number of connections rejected since the last log line, and the reason for the latest rejection.
    refused: Mutex<Option<(u64, RefusalReason)>>,
}

impl Recorder {
    pub(crate) fn new(metrics: Arc<Metrics>, actions: &[&'static str], traces: Option<Arc<Traces>>) -> Self {
        let labels = actions
            .iter()
            .map(|action| (*action, metrics.requests.action(action)))
            .collect();
        Self {
            metrics,
            labels,
            traces,
            refused: Mutex::default(),
        }
    }

    /// Counts a connection that was rejected or evicted.
    pub(super) fn count_refusal(&self, reason: RefusalReason) {
        self.metrics.backpressure_refusals.increment(reason);
        self.metrics.resources.count_refusal(Resource::Connections);
        let mut refused = self.refused.lock();
        *refused = Some((refused.map_or(0, |(count, _)| count) + 1, reason));
    }

    /// Logs one line with the number of connections rejected since the last call, if there were any.
    pub(super) fn log_refusals(&self) {
        let refused = self.refused.lock().take();
        if let Some((refused, last)) = refused {
            warn!(
                refused,
                ?last,
                "connections were refused, because too many are open"
            );
        }
    }

    /// Counts a completed request. `last` caches the account that the connection served most recently.
    pub(super) fn observe(&self, answer: &Answer, started: Instant, last: &mut LastAccount) {
        let nanos = u64::try_from(started.elapsed().as_nanos()).unwrap_or(u64::MAX);

        // Responses usually carry the same static strings as `labels`, so compare pointers first, and fall back to a
        // lookup by name.
        let known = self
            .labels
            .iter()
            .find(|(name, _)| std::ptr::eq(*name, answer.action));
        let label = known.map_or_else(
            || self.metrics.requests.action(answer.action),
            |(_, label)| *label,
        );
        self.metrics.requests.observe(label, answer.code, nanos);

        let kind = kind(answer);
        if kind == RequestKind::EmptyReceive {
            self.metrics.empty_receives.increment();
        }

        if let Some(tenant) = answer.tenant {
            let bytes = [answer.request_bytes, answer.body.len()];
            self.metrics.accounts.count(last, tenant.as_u64(), kind, bytes);
        }
    }

    /// Counts a request whose client disconnected before the response, so that a flood of such requests is visible.
    pub(super) fn observe_abandoned(&self, request: &Request<'_>, body: &[u8]) {
        if let Some(tenant) = request.sender.and_then(|sender| sender.get()) {
            let accounts = &self.metrics.accounts;
            let last = &mut LastAccount::default();
            accounts.count(last, tenant.as_u64(), RequestKind::Other, [body.len(), 0]);
        }
    }

    /// Exports a trace of a completed request.
    pub(super) fn trace(&self, request: &Request<'_>, body: &[u8], answer: &Answer, started: Instant) {
        let Some(traces) = &self.traces else { return };

        let destination = if answer.action.starts_with("sns:") {
            api_core::topic_named(request, body).map(|name| name.to_string())
        } else {
            api_core::queue_named(request, body).map(|name| name.to_string())
        };

        traces.request(&TracedRequest {
            action: answer.action,
            code: answer.code,
            status: answer.status.as_u16(),
            request_id: answer.request_id(),
            destination: destination.as_deref(),
            parent: request.headers.text("traceparent"),
            aws_parent: request.headers.text("x-amzn-trace-id"),
            texts: [body, &answer.body],
            took: started.elapsed(),
        });
    }
}

fn kind(answer: &Answer) -> RequestKind {
    match (answer.code, answer.action) {
        (OK, "SendMessage" | "SendMessageBatch" | "SubmitJob" | "SubmitJobs") => RequestKind::Send,
        (OK, "sns:Publish" | "sns:PublishBatch" | "PublishMessage" | "PublishText") => RequestKind::Send,
        (OK, "ReceiveMessage" | "ClaimJobs" | "ClaimFromQueues" | "ConsumeMessages" | "ConsumeOne")
            if !answer.has_messages() =>
        {
            RequestKind::EmptyReceive
        }
        (OK, "ReceiveMessage" | "ClaimJobs" | "ClaimFromQueues" | "ConsumeMessages" | "ConsumeOne") => {
            RequestKind::Receive
        }
        (OK, _) => RequestKind::Other,
        (api_core::THROTTLED, _) => RequestKind::Throttled,
        // Probably a tool that probes the port to identify the server.
        (_, api_core::UNKNOWN_ACTION) => RequestKind::Other,
        (_, _) => RequestKind::Refused,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refusals_are_counted_and_logged_once() {
        let recorder = Recorder::new(Arc::new(Metrics::new(&[])), &[], None);
        (0..2).for_each(|_| recorder.count_refusal(RefusalReason::Connections));
        assert_eq!(
            recorder
                .metrics
                .backpressure_refusals
                .get(RefusalReason::Connections),
            2
        );
        assert_eq!(*recorder.refused.lock(), Some((2, RefusalReason::Connections)));
        recorder.log_refusals();
        assert_eq!(*recorder.refused.lock(), None);
    }
}
