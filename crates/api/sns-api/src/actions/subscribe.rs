//! Subscribe: subscribes a queue or an HTTP endpoint to a topic.

use std::sync::Arc;

use api_core::may_warn;
use api_core::topic_policy::SUBSCRIBE;
use broker::KnownTopic;
use http::Uri;
use queue_core::{Subscription, Topic, TopicError, TopicStep};
use serde::{Deserialize, Serialize};
use topics::{CONFIRMATION_ROUND, CONFIRMATION_TYPE, Cancellation, Filter, SUBSCRIBER_REGION};
use types::{Arn, TopicKey};
use wire::Pairs;

use super::{Action, Doc, TOPIC_ARN, optional, required};
use crate::context::{Access, Context, Reply};
use crate::error::{Code, SnsError, invalid};
use crate::subscription::replay_policy;
use crate::{arn, delivery_policy, filter_policy, subscription, topic_attributes};

/// Maximum number of attributes in a request. This is more than the number of valid attribute names.
const ATTRIBUTES_MAX: usize = 10;

pub(crate) struct Subscribe;

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Request<'a> {
    protocol: &'a str,
    endpoint: &'a str,
    attributes: Pairs<'a, &'a str>,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Response {
    subscription_arn: String,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    already_exists: bool,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    confirmation_resent: bool,
}

impl Action for Subscribe {
    const ACCESS: Access = Access::Policy(SUBSCRIBE);
    const DOC: Doc = Doc {
        summary: "Subscribes a queue or an HTTP endpoint to a topic.",
        parameters: &[
            TOPIC_ARN,
            required(
                "Protocol",
                "`sqs`, `http` or `https`. `email`, `email-json`, `sms`, `lambda`, `application` and `firehose` are \
                 rejected, because they would get no messages. A FIFO topic takes only `sqs`.",
            ),
            required(
                "Endpoint",
                "The ARN of a queue of the topic's account, or a URL of at most 2,048 bytes.",
            ),
            optional("Attributes", "Those of SetSubscriptionAttributes."),
            optional(
                "ReturnSubscriptionArn",
                "`true` returns the ARN instead of `pending confirmation`.",
            ),
        ],
        errors: &[
            Code::NotFound,
            Code::SubscriptionLimitExceeded,
            Code::TopicLimitExceeded,
        ],
        notes: &[
            "A queue is subscribed at once, and need not exist yet. It needs no policy; if it has one, that \
             [can refuse the topic](../guides/topics.md#queue-policies).",
            "With `--dev`, the other protocols are stored and get no messages. `email` and `email-json` stay pending, and \
             `firehose` needs a `SubscriptionRoleArn`. A stored subscription can always be requested again.",
            "The topic's policy can test `sns:Protocol` and `sns:Endpoint`.",
            "An HTTP endpoint gets nothing until it confirms; subscribing again resends the token. Its messages wait \
             in a queue of their own, which counts for the account's `queues_max`.",
            "If the subscription exists, it must have the attributes that are given.",
            "Not at AWS: with `ReturnAlreadyExists=true`, the response has `AlreadyExists` if the subscription existed, and \
             `ConfirmationResent` if an HTTP endpoint gets its token again.",
            "With a `ReplayPolicy`, the subscription is created only if its replay can start. Repeating the request does \
             not restart the replay.",
            "A topic has at most 1,000 subscriptions.",
        ],
    };

    async fn run<'a>(context: &'a Context<'a>) -> Reply {
        let key = context.topic_key("TopicArn")?;
        let request: Request<'_> = context.decode()?;
        if context.is_operator() && context.is_set(subscription::CHECK_ONLY) {
            let wanted = request.check(context, &key)?;
            let stored = context.find(&key).await?;
            if stored.is_none_or(|topic| topic.find(&wanted).is_none()) {
                check_protocol(context, &wanted)?;
            }
            return context.reply(&());
        }

        let before = context
            .topic_to_subscribe(&key, request.protocol, request.endpoint)
            .await?;
        let mut wanted = request.check(context, &key)?;
        // A scoped key may only subscribe a queue to a topic of the key's own account. Any other subscription needs an
        // unscoped key of the topic's owner.
        if wanted.queue.is_none() || !context.owns(&key) {
            context.check_owner(&key)?;
        }

        if wanted.owns_queue {
            pin_confirmation_type(&before, &mut wanted);
        }

        let existing = before.find(&wanted).or_else(|| find_masked(&before, &wanted));
        let target = wanted
            .queue
            .as_ref()
            .map_or(request.endpoint, |queue| queue.as_str());
        let claim = context.claim(format_args!(
            "subscription {} {target} of {key}",
            request.protocol
        ));

        let (topic, number) = match existing {
            Some(number) if claim.is_some() => (request.take_over(context, &key, number).await?, number),
            Some(number) => (before, number),
            None => add(context, before, &wanted, request.replay_policy()).await?,
        };
        if let Some(claim) = claim {
            claim.complete();
        }

        let known = &**topic
            .subscriptions
            .get(&number)
            .ok_or(TopicError::NoSuchSubscription)?;
        if !request.is_in_force(context, &topic, number).await? {
            return Err(
                invalid("Attributes Reason: Subscription already exists with different attributes")
                    .because(types::Reason::AlreadyExists),
            );
        }

        if known.queue.is_none() && may_warn() {
            tracing::warn!(topic = %key, protocol = request.protocol, "this protocol is not delivered: the subscription gets no messages");
        }

        let response = Response::new(context, &topic, number, existing.is_some());
        if known.owns_queue && existing.is_some() {
            drop(topic);
            renew(context, &key, number, &wanted.address).await?;
        }
        context.reply(&response)
    }
}

impl Response {
    fn new(context: &Context<'_>, topic: &Topic, number: u32, existed: bool) -> Self {
        let known = &topic.subscriptions[&number];
        let already_exists = existed && context.reports_existing();

        let subscription_arn = if known.is_pending && !context.is_set("ReturnSubscriptionArn") {
            "pending confirmation".to_owned()
        } else {
            subscription::arn(context, topic, number)
        };

        Self {
            subscription_arn,
            already_exists,
            confirmation_resent: already_exists && known.owns_queue && known.is_pending,
        }
    }
}

impl Request<'_> {
    /// Runs all checks that need no stored state, and returns the requested subscription.
    fn check(&self, context: &Context<'_>, topic: &TopicKey) -> Result<Subscription, SnsError> {
        let wanted = self.with_attributes(context, topic, self.subscription(context, topic)?)?;
        Filter::from_attributes(&wanted.attributes).map_err(|error| invalid(error).in_attributes())?;
        if self.protocol == "firehose"
            && !wanted.attributes.contains_key(subscription::ROLE)
            && !context.is_operator()
        {
            return Err(invalid(
                "Attributes Reason: Delivery protocol [firehose] can only be subscribed with subscription role arn",
            ));
        }
        Ok(wanted)
    }

    /// Returns the text of the requested `ReplayPolicy`, if the request has that attribute.
    fn replay_policy(&self) -> Option<&str> {
        let mut given = self.attributes.0.iter();
        let (_, policy) = given.rfind(|(name, _)| name.as_str() == replay_policy::NAME)?;
        Some(*policy)
    }

    /// Returns whether a subscription of the topic has all the requested attributes.
    async fn is_in_force(&self, context: &Context<'_>, topic: &Topic, number: u32) -> Result<bool, SnsError> {
        let known = &*topic.subscriptions[&number];
        let requested = self.with_attributes(context, &topic.key, known.clone())?;
        if subscription::settings(&requested) != subscription::settings(known) {
            return Ok(false);
        }

        match self.replay_policy() {
            Some(policy) => replay_policy::is_in_force(context, topic, number, policy).await,
            None => Ok(true),
        }
    }

    /// Overwrites an existing subscription's attributes with the requested values, for an init script that expects an
    /// empty server. Returns the updated topic.
    async fn take_over(
        &self,
        context: &Context<'_>,
        key: &TopicKey,
        number: u32,
    ) -> Result<Arc<KnownTopic>, SnsError> {
        let changed = context.change(key, |topic| {
            let stored = &**topic
                .subscriptions
                .get(&number)
                .ok_or(TopicError::NoSuchSubscription)?;
            let subscription = self.with_attributes(context, key, stored.clone())?;
            if subscription == *stored {
                return Ok(None);
            }

            Filter::from_attributes(&subscription.attributes)
                .map_err(|error| invalid(error).in_attributes())?;
            filter_policy::check_new(context, &subscription.attributes).map_err(SnsError::in_attributes)?;
            Ok(Some(TopicStep::Update { number, subscription }))
        });
        changed.await?;

        let topic = context.broker().current_topic(key).await?;
        if let Some(policy) = self.replay_policy()
            && !replay_policy::is_in_force(context, &topic, number, policy).await?
        {
            replay_policy::set(context, &topic, number, policy).await?;
        }
        Ok(topic)
    }

    /// Validates the protocol and the endpoint, and builds a new subscription from them.
    fn subscription(&self, context: &Context<'_>, topic: &TopicKey) -> Result<Subscription, SnsError> {
        let Self {
            protocol, endpoint, ..
        } = *self;
        let mut new = Subscription {
            protocol: protocol.into(),
            endpoint: endpoint.into(),
            principal: context.user().into(),
            address: context.base_url().into(),
            ..Subscription::default()
        };

        match protocol {
            "sqs" => {
                let queue = arn::queue(context, endpoint).or_else(|| arn::mistyped_queue(context, endpoint));
                let queue = queue.ok_or_else(|| invalid("SQS endpoint ARN"))?;
                if queue.name.is_fifo() && !topic.name.is_fifo() {
                    // AWS repeats the prefix `Invalid parameter:` in this message.
                    return Err(invalid(
                        "Invalid parameter: Endpoint Reason: FIFO SQS Queues can not be subscribed to standard SNS topics",
                    ));
                }
                context.check_queue(topic, &queue, endpoint)?;
                new.queue = Some(queue.name);
            }
            "http" | "https" if is_url(protocol, endpoint) => {
                new.owns_queue = true;
                new.is_pending = true;
                new.secret = subscription::new_confirmation_token(context, &topic.name)
                    .as_bytes()
                    .into();
                if *context.region() != context.api.options().region {
                    new.attributes
                        .insert(SUBSCRIBER_REGION.into(), context.region().as_str().into());
                }
            }
            "http" | "https" => return Err(invalid("Endpoint must match the specified protocol")),
            "sms" if !is_phone_number(endpoint) => {
                return Err(Code::InvalidParameter.with(format!("Invalid SMS endpoint: {endpoint}")));
            }
            // Accept any endpoint from an operator: imported definitions may come from earlier releases, which did not
            // validate endpoints for these protocols.
            "lambda" | "application" | "firehose" if context.is_operator() => {}
            "email" | "email-json" if is_email_address(endpoint) || context.is_operator() => {
                new.is_pending = true
            }
            "email" | "email-json" => return Err(invalid("Email address")),
            "lambda" if !is_arn_of("lambda", endpoint) => return Err(invalid("Lambda endpoint ARN")),
            "firehose" if !is_arn_of("firehose", endpoint) => return Err(invalid("Firehose endpoint ARN")),
            "application" if !is_arn_of("sns", endpoint) => {
                return Err(invalid(format!(
                    "Application endpoint arn invalid:{endpoint:.256}"
                )));
            }
            "sms" | "lambda" | "application" | "firehose" => {}
            _ => {
                return Err(invalid(format!(
                    "Amazon SNS does not support this protocol string: {protocol}"
                )));
            }
        }

        if !(1..=topic_attributes::TEXT_BYTES_MAX).contains(&endpoint.len()) {
            return Err(invalid("Endpoint"));
        }
        if topic.name.is_fifo() && new.queue.is_none() {
            return Err(invalid(format!("Invalid protocol type: {protocol}")));
        }
        Ok(new)
    }

    fn with_attributes(
        &self,
        context: &Context<'_>,
        topic: &TopicKey,
        mut base: Subscription,
    ) -> Result<Subscription, SnsError> {
        if self.attributes.0.len() > ATTRIBUTES_MAX {
            return Err(invalid("Attributes"));
        }
        for (name, value) in &self.attributes.0 {
            if !subscription::NAMES.contains(&name.as_str()) {
                return Err(invalid(format!(
                    "Attributes Reason: Unknown attribute {:.256}",
                    name.as_str()
                )));
            }
            subscription::set(context, topic, &mut base, name, Some(value))
                .map_err(SnsError::in_attributes)?;
        }
        Ok(base)
    }
}

/// Finds the subscription whose endpoint, with its password masked as `****`, equals the requested endpoint. Returns
/// `None` unless exactly one matches.
///
/// Listings mask passwords, so a tool that resubscribes a listed endpoint would otherwise create a duplicate with the
/// password `****`.
fn find_masked(topic: &Topic, wanted: &Subscription) -> Option<u32> {
    let mut found = topic.subscriptions.iter().filter(|(_, one)| {
        one.protocol == wanted.protocol && subscription::shown_endpoint(&one.endpoint) == *wanted.endpoint
    });
    let (number, _) = found.next()?;
    found.next().is_none().then_some(*number)
}

/// Rejects a new subscription that would never get a message. A development server accepts it, so that a stack that is
/// written for AWS can be deployed in tests.
fn check_protocol(context: &Context<'_>, wanted: &Subscription) -> Result<(), SnsError> {
    if wanted.queue.is_some() || wanted.owns_queue || context.api.options().is_dev || context.is_confirmed() {
        return Ok(());
    }

    Err(invalid(format!(
        "Protocol Reason: this server delivers only to sqs, http and https, got {}. Subscribe a queue, and let a \
         consumer forward its messages",
        wanted.protocol
    )))
}

/// Adds a new subscription to the topic, and starts the replay that `policy` requests in the same step. Returns the
/// updated topic and the subscription's number.
async fn add(
    context: &Context<'_>,
    topic: Arc<KnownTopic>,
    wanted: &Subscription,
    policy: Option<&str>,
) -> Result<(Arc<KnownTopic>, u32), SnsError> {
    topics::check_message_size(&topic, &wanted.protocol).map_err(invalid)?;
    check_protocol(context, wanted)?;
    filter_policy::check_new(context, &wanted.attributes).map_err(SnsError::in_attributes)?;
    let key = topic.key.clone();
    let cancellations = Cancellation::names_for(&topic, &wanted.endpoint);
    drop(topic);

    let replay = match replay_policy::parse(&key, policy.unwrap_or_default())? {
        Some(request) => {
            let prepared = replay_policy::prepare(context, &key, request).await;
            Some(prepared.map_err(SnsError::in_attributes)?)
        }
        None => None,
    };

    // Delete the records from which this endpoint could restore its earlier subscriptions. Otherwise the endpoint could
    // restore an earlier subscription after the owner deletes the new subscription.
    for name in cancellations {
        context
            .broker()
            .change_topic(&key, Cancellation::forget(name))
            .await?;
    }

    let publisher = context.api.publisher();
    match replay {
        Some(request) => {
            let added = publisher.subscribe_and_replay(&key, wanted, request).await;
            added.map_err(|error| replay_policy::start_error(error).in_attributes())
        }
        None => Ok(publisher.subscribe(&key, wanted, None).await?),
    }
}

/// Makes a webhook's envelopes lead to `address`. For a pending webhook, also starts a new confirmation round, so that
/// the token is sent again.
async fn renew(context: &Context<'_>, key: &TopicKey, number: u32, address: &str) -> Result<(), SnsError> {
    let changed = context.change(key, |topic| {
        let known = topic.subscriptions.get(&number);
        let Some(known) = known.filter(|known| known.is_pending || *known.address != *address) else {
            return Ok(None);
        };

        let mut subscription = Subscription {
            address: address.into(),
            ..Subscription::clone(known)
        };
        if known.is_pending {
            subscription
                .attributes
                .insert(CONFIRMATION_ROUND.into(), topic.revision.to_string().into());
            pin_confirmation_type(topic, &mut subscription);
        }
        Ok(Some(TopicStep::Update { number, subscription }))
    });
    changed.await
}

/// Records the currently effective content type in the subscription, for use by the confirmation request. That request
/// is sent after the response, when the client may already have set another delivery policy.
fn pin_confirmation_type(topic: &Topic, subscription: &mut Subscription) {
    let content_type = delivery_policy::content_type(&topic.attributes, &subscription.attributes);
    subscription
        .attributes
        .insert(CONFIRMATION_TYPE.into(), content_type.into());
}

fn is_url(scheme: &str, text: &str) -> bool {
    text.parse().is_ok_and(|url: Uri| {
        url.scheme_str() == Some(scheme) && url.host().is_some_and(|host| !host.is_empty())
    })
}

fn is_email_address(text: &str) -> bool {
    let parts = text.rsplit_once('@');
    parts.is_some_and(|(user, host)| {
        !user.is_empty() && !host.is_empty() && !host.contains(char::is_whitespace)
    })
}

fn is_arn_of(service: &str, text: &str) -> bool {
    Arn::parse(text).is_some_and(|arn| arn.service == service)
}

/// Returns whether `text` is an E.164 phone number, optionally with single separators between digits.
pub(super) fn is_phone_number(text: &str) -> bool {
    let mut groups = text.strip_prefix('+').unwrap_or(text).split(['-', '.', '/']);
    (2..=15).contains(&text.bytes().filter(u8::is_ascii_digit).count())
        && groups.all(|group| !group.is_empty() && group.bytes().all(|byte| byte.is_ascii_digit()))
}
