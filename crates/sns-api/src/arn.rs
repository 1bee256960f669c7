//! The ARNs of topics and subscriptions.

use sqs_api::ApiOptions;
use types::{MessageId, TenantId, TopicKey};

use crate::error::{SnsError, invalid};

/// The parts of a topic's ARN. That of a subscription has one more.
const PARTS: usize = 6;

/// Reads the ARN of a topic, which was given as `parameter`.
pub(crate) fn topic(text: &str, parameter: &str, options: &ApiOptions) -> Result<TopicKey, SnsError> {
    count_parts(text, parameter)?;
    key(text, options).ok_or_else(|| invalid(parameter))
}

/// Reads the ARN of a subscription. An id that is no UUID is `None`: no subscription has it.
pub(crate) fn subscription(
    text: &str,
    options: &ApiOptions,
) -> Result<(TopicKey, Option<MessageId>), SnsError> {
    if count_parts(text, "SubscriptionArn")? == PARTS {
        return Err(invalid("SubscriptionId"));
    }
    let (topic, id) = text.rsplit_once(':').unwrap_or_default();
    Ok((
        key(topic, options).ok_or_else(|| invalid("SubscriptionArn"))?,
        id.parse().ok(),
    ))
}

/// Returns the ARN of an access key, which stands in for an IAM user.
pub(crate) fn user(account: TenantId, name: &str) -> String {
    format!("arn:aws:iam::{account}:user/{name}")
}

fn count_parts(text: &str, parameter: &str) -> Result<usize, SnsError> {
    let count = text.split(':').take(PARTS + 1).count();
    if count < PARTS {
        return Err(invalid(format!(
            "{parameter} Reason: An ARN must have at least {PARTS} elements, not {count}"
        )));
    }
    Ok(count)
}

fn key(text: &str, options: &ApiOptions) -> Option<TopicKey> {
    let (region, rest) = text.strip_prefix("arn:aws:sns:")?.split_once(':')?;
    let (tenant, name) = rest.split_once(':')?;
    let key = TopicKey {
        tenant: tenant.parse().ok()?,
        name: name.parse().ok()?,
    };
    options.is_here(&region.parse().ok()?).then_some(key)
}
