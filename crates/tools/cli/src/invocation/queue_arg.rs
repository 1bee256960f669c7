//! Parses queue arguments, which may be a name, a URL or an ARN.

use client::Endpoint;
use serde_json::{Value, json};
use types::{QueueAddress, TenantId};

use crate::invocation::failure::{Failure, Kind};

/// The queue name, and the account if there is one, from a queue argument.
#[derive(Debug, Clone, Copy)]
pub(crate) struct QueueArg<'a> {
    pub(crate) name: &'a str,
    pub(crate) account: Option<&'a str>,
}

impl<'a> QueueArg<'a> {
    /// Parses a URL or an ARN. Anything else is taken as a name, which the server validates.
    pub(crate) fn parse(text: &'a str) -> Result<Self, Failure> {
        let text = text.trim();
        if !text.contains("://") && !text.starts_with("arn:") && !text.starts_with('/') {
            return Ok(Self {
                name: text,
                account: None,
            });
        }

        let address = QueueAddress::parse(text).map_err(|error| {
            let hint =
                "give a name, a URL such as http://127.0.0.1:4100/000000000000/orders, or an ARN of SQS";
            Failure::new(Kind::Usage, "this is not a queue", error.to_string(), hint)
        })?;

        let name = address.name.as_str();
        let start = text.rfind(name).expect("the name is a part of the text");
        Ok(Self {
            name: &text[start..start + name.len()],
            account: address.account,
        })
    }

    /// Returns the input of GetQueueUrl.
    pub(crate) fn look_up(self) -> Value {
        match self.account {
            Some(account) => json!({ "QueueName": self.name, "QueueOwnerAWSAccountId": account }),
            None => json!({ "QueueName": self.name }),
        }
    }
}

/// Returns only the queue's name, for display.
pub(crate) fn queue_name(text: &str) -> &str {
    QueueArg::parse(text).map_or(text, |queue| queue.name)
}

/// Splits `QUEUE/ID`, where the queue may be a URL, and the id may have slashes.
pub(crate) fn split_job(text: &str) -> Option<(&str, &str)> {
    let Some((scheme, rest)) = text.split_once("://").filter(|(scheme, _)| !scheme.contains('/')) else {
        return text.split_once('/');
    };

    // The segments are the host, an optional path, the account and the queue name.
    let segments: Vec<_> = rest.split('/').collect();
    let account = segments
        .iter()
        .position(|segment| segment.parse::<TenantId>().is_ok());
    let queue = segments.get(..account.unwrap_or(1) + 2)?.join("/");
    let (queue, id) = text.split_at(scheme.len() + "://".len() + queue.len());
    Some((queue, id.strip_prefix('/').filter(|id| !id.is_empty())?))
}

/// Returns the scheme, host and port of a URL.
pub(crate) fn origin(url: &str) -> Option<Endpoint> {
    let (scheme, rest) = url.trim().split_once("://")?;
    format!("{scheme}://{}", rest.split('/').next()?).parse().ok()
}

/// Returns whether `origin` is an SQS endpoint of AWS. Application configurations often contain such URLs, which never
/// identify a Holdfast server.
pub(crate) fn is_of_aws(origin: &Endpoint) -> bool {
    let host = origin.address.0.trim_end_matches(".cn");
    host.ends_with("queue.amazonaws.com") || host.starts_with("sqs") && host.ends_with(".amazonaws.com")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_job_follows_its_queue_in_every_form() {
        for queue in [
            "q",
            "arn:aws:sqs:eu-west-1:123456789012:q",
            "http://host:1/123456789012/q",
            "https://host/mq/123456789012/q",
            "http://host/queue/q",
        ] {
            assert_eq!(split_job(queue), None, "{queue}");
            for id in ["a", "a/b", "http://x/1"] {
                assert_eq!(split_job(&format!("{queue}/{id}")), Some((queue, id)));
            }
        }
    }
}
