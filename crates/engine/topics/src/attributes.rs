//! Attributes of topics and subscriptions that more than one API has to understand.

use queue_core::{Subscription, Texts, Topic};
use types::{Region, limits};

/// The topic attribute that limits the size of a message, and the total size of a batch.
pub const MAXIMUM_MESSAGE_SIZE: &str = "MaximumMessageSize";
/// The only protocols allowed on a topic that accepts messages larger than [`limits::PUBLISHED_BYTES_MAX`].
pub const LARGE_MESSAGE_PROTOCOLS: [&str; 3] = ["sqs", "lambda", "firehose"];
/// Maximum number of subscriptions of a topic that accepts messages larger than [`limits::PUBLISHED_BYTES_MAX`].
pub const LARGE_MESSAGE_SUBSCRIPTIONS_MAX: usize = 100;

/// Prefix of the names of internal attributes, which clients can neither set nor read.
const INTERNAL_PREFIX: &str = "holdfast:";
/// Internal attribute of a pending subscription. A change of its value triggers a new confirmation request.
pub const CONFIRMATION_ROUND: &str = "holdfast:round";
/// The webhook attribute that holds the content type of the confirmation request, as configured at the latest Subscribe
/// call.
pub const CONFIRMATION_TYPE: &str = "holdfast:confirmation-type";
/// The value of [`CONFIRMATION_ROUND`] for which no confirmation request is sent. A restore sets this value. Resuming
/// the restore replaces it, and so does the next Subscribe call.
pub const SILENT_ROUND: &str = "silent";
/// The webhook attribute that holds the subscriber's region, if that differs from the server's region.
pub const SUBSCRIBER_REGION: &str = "holdfast:region";

/// Returns the attributes that clients may see.
pub fn public_attributes(attributes: &Texts) -> Texts {
    let public = attributes
        .iter()
        .filter(|(name, _)| !name.starts_with(INTERNAL_PREFIX));
    public
        .map(|(name, value)| (name.clone(), value.clone()))
        .collect()
}

/// Returns the maximum message size of a topic, in bytes.
pub fn message_bytes_max(topic: &Topic) -> usize {
    let given = topic.attributes.get(MAXIMUM_MESSAGE_SIZE);
    given
        .and_then(|text| text.parse().ok())
        .unwrap_or(limits::PUBLISHED_BYTES_MAX)
}

/// Checks that a topic's maximum message size allows a subscription with this protocol. The limit on the number of
/// subscriptions is not checked here: as at AWS, that check runs only when the size is set.
pub fn check_message_size(topic: &Topic, protocol: &str) -> Result<(), String> {
    let usual = limits::PUBLISHED_BYTES_MAX;
    if message_bytes_max(topic) <= usual || LARGE_MESSAGE_PROTOCOLS.contains(&protocol) {
        return Ok(());
    }
    Err(format!(
        "{MAXIMUM_MESSAGE_SIZE} greater than {usual} bytes is not supported for the following protocol: [{protocol}]"
    ))
}

/// Returns the region in which a webhook was subscribed.
pub fn subscriber_region(subscription: &Subscription, server: &Region) -> Region {
    let own = subscription.attributes.get(SUBSCRIBER_REGION);
    own.and_then(|text| Region::with_partition(text))
        .unwrap_or_else(|| server.clone())
}
