//! The SNS view of subscriptions: ARNs, attributes and confirmation tokens.

pub(crate) mod replay_policy;

use std::borrow::Cow;
use std::ops::Range;

use queue_core::{Subscription, Texts, Topic, TopicError};
use serde_json::Value;
use topics::{FILTER_POLICY, FILTER_POLICY_SCOPE, Scope};
use types::{Arn, MessageId, QueueName, TopicKey, TopicName};

use crate::arn;
use crate::context::Context;
use crate::delivery_policy;
use crate::error::{SnsError, invalid};
use crate::topic_attributes::{DELIVERY_POLICY, boolean, document, text};

/// Attribute that is stored as `true` if the subscription was confirmed with AuthenticateOnUnsubscribe.
pub(crate) const AUTHENTICATED: &str = "ConfirmationWasAuthenticated";
/// Parameter that makes an operator's Subscribe stop after the checks that work without the topic.
pub(crate) const CHECK_ONLY: &str = "CheckOnly";
const RAW: &str = "RawMessageDelivery";
const REDRIVE_POLICY: &str = "RedrivePolicy";
/// Attribute that names the IAM role with which AWS writes to a Firehose stream.
pub(crate) const ROLE: &str = "SubscriptionRoleArn";
/// Names of the subscription attributes that SNS defines.
pub(crate) const NAMES: [&str; 7] = [
    RAW,
    FILTER_POLICY,
    FILTER_POLICY_SCOPE,
    REDRIVE_POLICY,
    DELIVERY_POLICY,
    ROLE,
    replay_policy::NAME,
];
/// Protocols without raw delivery: their messages always get an envelope.
const NEVER_RAW: [&str; 5] = ["application", "email", "email-json", "lambda", "sms"];
/// Number of hex digits in the random prefix of a token.
const TOKEN_RANDOM_DIGITS: usize = 64;
/// Range of hex digits in a SubscriptionConfirmation token that hold a checksum instead of random digits.
const TOKEN_CHECKSUM: Range<usize> = TOKEN_RANDOM_DIGITS - 8..TOKEN_RANDOM_DIGITS;

/// Returns the number (the key within the topic) of the subscription whose ARN ends in this id.
pub(crate) fn number(topic: &Topic, id: Option<MessageId>) -> Result<u32, TopicError> {
    let mut numbers = topic.subscriptions.keys().copied();
    numbers
        .find(|number| Some(topic.subscription_id(*number)) == id)
        .ok_or(TopicError::NoSuchSubscription)
}

pub(crate) fn arn(context: &Context<'_>, topic: &Topic, number: u32) -> String {
    format!("{}:{}", context.arn(&topic.key), topic.subscription_id(number))
}

/// Returns a new confirmation token: random digits, then the hex-encoded topic name. The name is included because a
/// confirmation request may name the wrong topic.
pub(crate) fn new_token(context: &Context<'_>, topic: &TopicName) -> String {
    let random = [(); 2].map(|()| *context.broker().new_message_id().as_bytes());
    hex::encode(random.as_flattened()) + &hex::encode(topic.as_str())
}

/// Returns a new token with a checksum, so that [`was_issued`] recognises the token after its subscription is deleted.
pub(crate) fn new_confirmation_token(context: &Context<'_>, topic: &TopicName) -> String {
    let mut token = new_token(context, topic);
    token.replace_range(TOKEN_CHECKSUM, &checksum(&token));
    token
}

/// Returns whether a token has the valid checksum of a SubscriptionConfirmation token. Anyone can compute the checksum,
/// so the result only selects which error to return, and grants no access.
pub(crate) fn was_issued(token: &str) -> bool {
    token.get(TOKEN_CHECKSUM) == Some(checksum(token).as_str())
}

fn checksum(token: &str) -> String {
    let others = token
        .bytes()
        .enumerate()
        .filter(|(at, _)| !TOKEN_CHECKSUM.contains(at));
    let sum = others.fold(1_u32, |sum, (_, byte)| {
        sum.wrapping_mul(31).wrapping_add(byte.into())
    });
    format!("{sum:08x}")
}

/// Returns the topic that a token names.
pub(crate) fn topic_of_token(token: &str) -> Option<TopicName> {
    let name = hex::decode(token.get(TOKEN_RANDOM_DIGITS..)?).ok()?;
    str::from_utf8(&name).ok()?.parse().ok()
}

/// Returns whether `text` is long enough to be a token.
pub(crate) fn has_token_length(text: &str) -> bool {
    text.len() >= TOKEN_RANDOM_DIGITS
}

/// Returns an endpoint as shown in responses, with the password of a URL replaced by `****`.
pub(crate) fn shown_endpoint(endpoint: &str) -> Cow<'_, str> {
    let masked = || {
        let (scheme, rest) = endpoint.split_once("://")?;
        let at = rest.split(['/', '?', '#']).next()?.rfind('@')?;
        let (user, _) = rest[..at].split_once(':')?;
        Some(format!("{scheme}://{user}:****{}", &rest[at..]))
    };
    masked().map_or(endpoint.into(), Cow::Owned)
}

/// Sets an attribute, or removes it if the value is empty. The caller checks the filter after both the filter policy
/// and its scope are set. A replay policy is only validated, and the caller starts the replay.
pub(crate) fn set(
    context: &Context<'_>,
    topic: &TopicKey,
    subscription: &mut Subscription,
    name: &str,
    value: Option<&str>,
) -> Result<(), SnsError> {
    // At AWS, a redrive policy is removed only by omitting the value, and an empty value is an error. Operators may
    // pass an empty value, because imported definitions cannot omit a value.
    if name == REDRIVE_POLICY && value == Some("") && !context.is_operator() {
        return Err(invalid("RedrivePolicy: missing required value"));
    }

    let value = value.unwrap_or_default();
    let stored = match name {
        RAW => {
            subscription.is_raw = boolean(name, value)?;
            let protocol = &*subscription.protocol;
            if subscription.is_raw && NEVER_RAW.contains(&protocol) && !context.is_operator() {
                return Err(invalid(format!(
                    "Delivery protocol [{protocol}] does not support raw message delivery."
                )));
            }
            None
        }
        FILTER_POLICY => (!["", "{}"].contains(&value.trim())).then(|| value.into()),
        FILTER_POLICY_SCOPE if value.is_empty() => None,
        FILTER_POLICY_SCOPE => value
            .parse::<Scope>()
            .map(|_| Some(value.into()))
            .map_err(invalid)?,
        REDRIVE_POLICY => {
            let policy = document(name, value)?;
            let queue = policy
                .as_ref()
                .map(|policy| dead_letter_queue(context, topic, subscription, policy));
            subscription.dead_letter_queue = queue.transpose()?;
            policy
        }
        DELIVERY_POLICY => {
            let policy = document(name, value)?;
            delivery_policy::SUBSCRIPTION_SCHEMA.check(value)?;
            policy
        }
        ROLE => text(name, value)?,
        replay_policy::NAME => replay_policy::parse(topic, value).map(|_| None)?,
        _ => return Err(invalid("AttributeName")),
    };

    subscription.attributes.remove(name);
    subscription
        .attributes
        .extend(stored.map(|value| (name.into(), value)));
    Ok(())
}

fn dead_letter_queue(
    context: &Context<'_>,
    topic: &TopicKey,
    subscription: &Subscription,
    policy: &str,
) -> Result<QueueName, SnsError> {
    let policy: Value = serde_json::from_str(policy).map_err(invalid)?;
    let arn = policy["deadLetterTargetArn"].as_str().unwrap_or_default();
    let queue = arn::queue(context, arn).ok_or_else(|| {
        let is_elsewhere = |arn: Arn<'_>| {
            arn.to_region()
                .is_some_and(|region| !context.api.options().is_here(&region))
        };
        let problem = match Arn::parse(arn) {
            Some(arn) if arn.service != "sqs" => "must be a SQS queue",
            Some(arn) if is_elsewhere(arn) => "must be in the same region as the subscription",
            Some(_) | None => "is an invalid arn",
        };
        invalid(format!("RedrivePolicy: deadLetterTargetArn {problem}"))
    })?;

    if subscription.queue.as_ref().is_some_and(QueueName::is_fifo) && !queue.name.is_fifo() {
        return Err(invalid(
            "RedrivePolicy: must use a FIFO queue as DLQ for a FIFO Subscription to a FIFO Topic.",
        ));
    }
    if queue.name.is_fifo() && !topic.name.is_fifo() {
        return Err(invalid(
            "RedrivePolicy: must use a standard queue as DLQ for a standard Topic.",
        ));
    }

    context.check_queue(topic, &queue, arn)?;
    Ok(queue.name)
}

/// Returns the attributes that a client can set, with their defaults.
pub(crate) fn settings(subscription: &Subscription) -> Texts {
    let mut all = topics::public_attributes(&subscription.attributes);
    all.insert(RAW.into(), subscription.is_raw.to_string().into());
    if let Some(policy) = all.get_mut(DELIVERY_POLICY)
        && let Some(complete) = delivery_policy::completed(policy)
    {
        *policy = complete.into();
    }
    all.entry(FILTER_POLICY_SCOPE.into())
        .or_insert_with(|| "MessageAttributes".into());
    all
}

/// Returns all attributes of a subscription.
pub(crate) fn shown(context: &Context<'_>, topic: &Topic, number: u32) -> Texts {
    let subscription = &topic.subscriptions[&number];
    let mut all = settings(subscription);
    if !all.contains_key(FILTER_POLICY) {
        all.remove(FILTER_POLICY_SCOPE);
    }
    if is_http(&subscription.protocol) || all.contains_key(DELIVERY_POLICY) {
        let effective = delivery_policy::effective(&topic.attributes, &subscription.attributes);
        all.insert("EffectiveDeliveryPolicy".into(), effective.into());
    }

    let is_authenticated =
        all.contains_key(AUTHENTICATED) || !(is_http(&subscription.protocol) || subscription.is_pending);
    let derived = [
        (AUTHENTICATED, is_authenticated.to_string()),
        ("Endpoint", shown_endpoint(&subscription.endpoint).into_owned()),
        ("Owner", topic.key.tenant.to_string()),
        ("PendingConfirmation", subscription.is_pending.to_string()),
        ("Protocol", subscription.protocol.to_string()),
        ("SubscriptionArn", arn(context, topic, number)),
        (
            "SubscriptionPrincipal",
            arn::user(topic.key.tenant, &subscription.principal),
        ),
        ("TopicArn", context.arn(&topic.key)),
    ];
    all.extend(derived.map(|(name, value)| (name.into(), value.into())));
    all
}

/// Returns whether a protocol is HTTP or HTTPS, whose endpoints must confirm their subscription.
pub(crate) fn is_http(protocol: &str) -> bool {
    matches!(protocol, "http" | "https")
}
