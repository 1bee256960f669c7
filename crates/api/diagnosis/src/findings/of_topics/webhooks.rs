//! Names a webhook in findings by its topic and URL, because the name of its queue means nothing to an operator.

use types::{QueueKey, masked_url};

use crate::findings::finding::Finding;
use crate::samples::{Sample, is_of_webhook};

/// Maximum length of a webhook's URL in a finding.
const URL_CHARS_MAX: usize = 256;

/// Returns a webhook's URL without its credentials and query. Findings are pasted into chats and bug reports, and a
/// query often holds a token.
pub fn reported_url(endpoint: &str) -> String {
    let mut url = masked_url(endpoint).unwrap_or_else(|| endpoint.to_owned());
    if let Some((path, _)) = url.split_once('?') {
        url = format!("{path}?****");
    }

    url.chars().take(URL_CHARS_MAX).collect()
}

/// Adds the topic and the URL to a finding about the queue `key`, if that queue belongs to a webhook.
pub(in crate::findings) fn name_webhook(finding: &mut Finding, key: &QueueKey, sample: &Sample) {
    if is_of_webhook(key)
        && let Some((topic, subscription)) = sample.webhook(key)
    {
        finding.subject.topic = Some(topic.to_string());
        finding.numbers.url = Some(reported_url(&subscription.endpoint));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reported_url_has_no_credentials_and_no_query() {
        assert_eq!(
            reported_url("https://user:password@example.com/hook?token=1"),
            "https://****@example.com/hook?****"
        );
    }
}
