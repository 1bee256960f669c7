//! The list of failing webhooks. The list is shown only to operators, because webhook names would be unbounded as
//! metric labels.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

/// Maximum number of failing webhooks that are tracked.
const WEBHOOKS_MAX: usize = 10_000;
/// Time after its last failed request at which a webhook is removed from the list. It is longer than any retry delay.
const RETENTION: Duration = Duration::from_secs(2 * 3_600);
/// Maximum length of an error's text, which can contain names from the endpoint's certificate.
const ERROR_CHARS_MAX: usize = 160;

/// The webhooks to which a request from this process has failed recently.
#[derive(Debug, Default)]
pub struct FailingWebhooks(Mutex<BTreeMap<Key, FailingWebhook>>);

/// Account, topic and subscription.
type Key = (u64, String, u32);

/// A webhook to which a request has failed recently.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FailingWebhook {
    /// Number of the webhook's account.
    pub account: u64,
    /// Name of the webhook's topic.
    pub topic: String,
    /// Number of the webhook's subscription in the topic.
    pub subscription: u32,
    /// Number of failed requests since the last success.
    pub failures: u64,
    /// Result of the last failed request, as in `holdfast_webhook_requests_total`.
    pub cause: &'static str,
    /// The status or error of the last failed request.
    pub error: String,
    /// Time of the last failed request.
    pub failed_at: Instant,
}

impl FailingWebhooks {
    /// Records a failed request.
    pub fn record_failure(
        &self,
        webhook: (u64, &str, u32),
        cause: &'static str,
        error: &dyn Display,
        now: Instant,
    ) {
        let (account, topic, subscription) = webhook;
        let key = (account, topic.to_owned(), subscription);
        let mut failing = self.0.lock();
        let before = failing.remove(&key).map_or(0, |webhook| webhook.failures);

        if failing.len() < WEBHOOKS_MAX {
            let webhook = FailingWebhook {
                account,
                topic: topic.to_owned(),
                subscription,
                failures: before + 1,
                cause,
                error: error.to_string().chars().take(ERROR_CHARS_MAX).collect(),
                failed_at: now,
            };
            failing.insert(key, webhook);
        }
    }

    /// Records a successful request. The last error is kept, because the message that caused it may still be waiting.
    pub fn record_success(&self, (account, topic, subscription): (u64, &str, u32)) {
        if let Some(webhook) = self.0.lock().get_mut(&(account, topic.to_owned(), subscription)) {
            webhook.failures = 0;
        }
    }

    /// Returns the webhooks that failed recently, sorted by account and topic.
    pub fn all(&self, now: Instant) -> Vec<FailingWebhook> {
        let mut failing = self.0.lock();
        failing.retain(|_, webhook| now.saturating_duration_since(webhook.failed_at) < RETENTION);
        failing.values().cloned().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failures_count_until_a_success_or_a_long_silence() {
        let webhooks = FailingWebhooks::default();
        let now = Instant::now();
        let failures = |now| {
            webhooks
                .all(now)
                .iter()
                .map(|webhook| webhook.failures)
                .collect::<Vec<_>>()
        };
        for subscription in [1, 1, 2] {
            webhooks.record_failure((7, "orders", subscription), "timeout", &"too slow", now);
        }
        assert_eq!(failures(now), [2, 1]);
        webhooks.record_success((7, "orders", 1));
        assert_eq!(failures(now), [0, 1]);
        assert!(failures(now + RETENTION).is_empty());
    }
}
