//! The URL or ARN that a request has in place of the name of a queue or topic.

use types::{Arn, QueueAddress};

/// The parts of a queue's URL or ARN, or of a topic's ARN.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Address<'a> {
    pub(crate) name: String,
    /// The account as it was written, if the address has one.
    pub(crate) account: Option<&'a str>,
}

impl<'a> Address<'a> {
    /// Parses a queue's URL or ARN. Returns `None` for any other text, including a name.
    pub(crate) fn from_queue(text: &'a str) -> Option<Self> {
        let is_arn = text.starts_with("arn:");
        if !is_arn && !text.contains("://") {
            return None;
        }

        // Without an account, only ElasticMQ's `/queue/NAME` tells a queue's URL from any other URL.
        let address = QueueAddress::parse(text).ok()?;
        let is_queue = is_arn || address.account.is_some() || text.contains("/queue/");
        is_queue.then(|| Self {
            name: address.name.to_string(),
            account: address.account,
        })
    }

    /// Parses the ARN of a topic, or of one of its subscriptions.
    pub(crate) fn from_topic(text: &'a str) -> Option<Self> {
        let arn = Arn::parse(text).filter(|arn| arn.service == "sns")?;
        let name = arn.resource.split(':').next().filter(|name| !name.is_empty())?;

        Some(Self {
            name: name.to_owned(),
            account: Some(arn.account).filter(|account| !account.is_empty()),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_urls_and_arns_of_queues_are_addresses_of_queues() {
        for text in [
            "http://h/000000000000/q",
            "http://h/queue/q",
            "arn:aws:sqs:us-east-1:000000000000:q",
        ] {
            assert_eq!(Address::from_queue(text).unwrap().name, "q", "{text}");
        }
        for text in [
            "q",
            "shop/q",
            "https://example.com/q",
            "arn:aws:sns:us-east-1:000000000000:q",
        ] {
            assert_eq!(Address::from_queue(text), None, "{text}");
        }
    }

    #[test]
    fn the_arn_of_a_subscription_names_its_topic() {
        let address = Address::from_topic("arn:aws:sns:us-east-1:000000000000:t:1234").unwrap();
        assert_eq!(address.name, "t");
    }
}
