//! Creates, lists and opens topics. A topic may have a default queue: a subscribed queue with the topic's name.
//!
//! Creating a topic with a default queue takes three commands: one each for the queue, the topic and the subscription.
//! A tag on the topic records that the topic should have a default queue. If a request finds the queue or the
//! subscription missing, during creation or after a crash, the request creates the missing piece before publishing.

use std::sync::Arc;

use api_core::{Access, ApiError, Context, Reply, queue_url, topic_policy};
use auth::{Decision, Requester};
use broker::{BrokerError, KnownTopic};
use http::StatusCode;
use queue_core::{AttributeChange, QueueError, Subscription, Texts, Topic, TopicStep, UNREAD_TAG};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use topics::DEFAULT_QUEUE_TAG;
use types::{QueueKey, limits};

use super::name::{NAME_TAG, Name, check_spelling, given_name, tagged_name};
use super::parameters::{StatusAnswer, reply, seconds};
use crate::call::{Call, CallParams};
use crate::calls::{EmptyBody, invalid};
use crate::shape::Shape;

pub(crate) struct AddTopic;

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Body {
    name: String,
    /// How long the default queue keeps messages
    retain: Option<String>,
    /// Only `reject`
    policy: Option<String>,
    default_queue: Option<bool>,
}

impl Call for AddTopic {
    const METHOD: &'static str = "POST";
    const PATH: &'static str = "/api/topics";
    const SUMMARY: &'static str = "Creates a topic with its default queue, or changes an existing one: 201.";
    const ACCESS: Access = Access::Owner;
    const SHAPE: Option<Shape> = Shape::new::<Body, StatusAnswer>(&[201]);
    type Body<'a> = Body;

    async fn run<'a>(context: &'a Context<'a>, _: CallParams<'a>, body: Body) -> Result<Reply, ApiError> {
        let name = Name::new(context, &body.name)?;
        if !matches!(body.policy.as_deref(), None | Some("" | "reject")) {
            return Err(invalid(
                "The only policy is reject: a queue never drops old messages for new ones.",
            ));
        }
        let retention = seconds("retain", body.retain.as_deref(), limits::RETENTION_SECONDS)?;
        if retention.is_some() && body.default_queue == Some(false) {
            return Err(invalid("retain is a setting of the default queue."));
        }
        if retention.is_some() {
            context.check_denial("SetQueueAttributes", &name.queue)?;
        }

        let topic = match context
            .broker
            .current_topics_of(name.topic.tenant)
            .await?
            .get(&name.topic)
        {
            Some(topic) => topic,
            None => create(context, &name, body.default_queue.unwrap_or(true)).await?,
        };
        name.check(&topic)?;

        if let Some(is_wanted) = body.default_queue {
            set_default_queue(context, &name, &topic, is_wanted).await?;
        }
        open(context, &name, false).await?;
        if let Some(seconds) = retention {
            let change = AttributeChange::MessageRetentionPeriod(seconds);
            context
                .broker
                .set_queue_attributes(name.queue, vec![change])
                .await?;
        }

        Ok(reply(
            context,
            StatusCode::CREATED,
            &StatusAnswer {
                status: "topic_created",
            },
        ))
    }
}

pub(crate) struct ShowTopics;

/// The query of a list.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct PageQuery {
    /// The last name of the previous page
    after: Option<String>,
}

impl PageQuery {
    pub(super) fn name(context: &Context<'_>, params: CallParams<'_>) -> Result<Option<Name>, ApiError> {
        params
            .options::<Self>()?
            .after
            .map(|name| Name::new(context, &name))
            .transpose()
    }
}

#[derive(Serialize, JsonSchema)]
struct Topics<'a> {
    topics: Vec<&'a str>,
}

impl Call for ShowTopics {
    const METHOD: &'static str = "GET";
    const PATH: &'static str = "/api/topics";
    const SUMMARY: &'static str = "Lists the names of up to 1,000 `topics`.";
    const HAS_QUERY: bool = true;
    const ACCESS: Access = Access::Owner;
    const SHAPE: Option<Shape> = Shape::new::<PageQuery, Topics<'_>>(&[200]);
    type Body<'a> = EmptyBody;

    async fn run<'a>(
        context: &'a Context<'a>,
        params: CallParams<'a>,
        _: EmptyBody,
    ) -> Result<Reply, ApiError> {
        let after = params.options::<PageQuery>()?.after;
        // A topic created through SNS can have a longer name than `Name::new` accepts.
        let after = after
            .map(|name| {
                name.parse()
                    .or_else(|_| Name::new(context, &name).map(|name| name.topic.name))
            })
            .transpose()?;

        let topics = context.broker.current_topics_of(context.principal.tenant).await?;
        let page = topics.page(
            context.principal.tenant,
            after.as_ref(),
            limits::LIST_QUEUES_PAGE_MAX,
        );
        let names: Vec<_> = page.iter().map(|topic| given_name(topic)).collect();
        Ok(context.reply(&Topics { topics: names }))
    }
}

/// Returns the leader's current version of a topic, after creating and subscribing a missing default queue. Creates a
/// missing topic if `may_create` is set.
pub(super) async fn open(
    context: &Context<'_>,
    name: &Name,
    may_create: bool,
) -> Result<Arc<KnownTopic>, ApiError> {
    let topic = match context
        .broker
        .current_topics_of(name.topic.tenant)
        .await?
        .get(&name.topic)
    {
        Some(topic) => topic,
        None if may_create => create(context, name, true).await?,
        None => {
            let advice = "Create it with ?create=true or POST /api/topics.";
            return Err(ApiError::NotFound(format!("{} {advice}", missing(name))));
        }
    };

    name.check(&topic)?;
    if has_default_queue(&topic) {
        ensure_default_queue(context, name).await?;
    }

    if is_complete(&topic, name) {
        return Ok(topic);
    }
    Ok(context
        .publisher
        .subscribe(&name.topic, &subscription(context, &name.queue), None)
        .await?
        .0)
}

/// Returns the leader's current version of a topic, without creating or repairing anything.
pub(super) async fn find(context: &Context<'_>, name: &Name) -> Result<Arc<KnownTopic>, ApiError> {
    let topic = context
        .broker
        .current_topics_of(name.topic.tenant)
        .await?
        .get(&name.topic)
        .ok_or_else(|| missing(name))?;
    name.check(&topic).map(|()| topic)
}

fn missing(name: &Name) -> ApiError {
    ApiError::NotFound(format!("The topic {} does not exist.", name.given))
}

async fn create(
    context: &Context<'_>,
    name: &Name,
    with_default_queue: bool,
) -> Result<Arc<KnownTopic>, ApiError> {
    check_may_create(context, "topic")?;
    let mut tags = Texts::from([(NAME_TAG.into(), name.given.as_str().into())]);
    if with_default_queue {
        ensure_default_queue(context, name).await?;
        tags.extend(flag(DEFAULT_QUEUE_TAG, true));
    }

    Ok(context
        .publisher
        .create(&name.topic, flag("FifoTopic", name.topic.name.is_fifo()), tags)
        .await?)
}

async fn set_default_queue(
    context: &Context<'_>,
    name: &Name,
    topic: &Topic,
    is_wanted: bool,
) -> Result<(), ApiError> {
    if is_wanted {
        ensure_default_queue(context, name).await?;
    }

    // Update the default-queue tag before unsubscribing. Otherwise the next publish would subscribe the queue again.
    let step = TopicStep::Tag {
        set: flag(DEFAULT_QUEUE_TAG, is_wanted),
        remove: vec![DEFAULT_QUEUE_TAG.into()],
    };
    context.broker.change_topic(&name.topic, step).await?;

    if !is_wanted && let Some(number) = subscription_number(topic, &name.queue) {
        context
            .broker
            .change_topic(&name.topic, TopicStep::Unsubscribe { number })
            .await?;
    }
    Ok(())
}

fn flag(name: &str, is_set: bool) -> Texts {
    is_set.then(|| (name.into(), "true".into())).into_iter().collect()
}

/// Rejects a publish that the topic's policy denies.
pub(super) fn check_publish(context: &Context<'_>, topic: &KnownTopic) -> Result<(), ApiError> {
    check_policy(context, topic, topic_policy::PUBLISH, None)
}

/// Rejects a subscription that the topic's policy denies. `protocol` and `endpoint` are the values that an equivalent
/// SNS request would have.
pub(super) fn check_subscribe(
    context: &Context<'_>,
    topic: &KnownTopic,
    protocol: &str,
    endpoint: &str,
) -> Result<(), ApiError> {
    check_policy(
        context,
        topic,
        topic_policy::SUBSCRIBE,
        Some((protocol, endpoint)),
    )
}

/// Rejects a deletion that the topic's policy denies, or that would also delete an archive.
pub(super) fn check_delete(context: &Context<'_>, topic: &KnownTopic) -> Result<(), ApiError> {
    check_policy(context, topic, topic_policy::DELETE, None)?;

    if topic.archive.is_some() {
        return Err(ApiError::Conflict(format!(
            "The topic has an archive. Delete the archive first: DELETE /api/topics/{}/archive.",
            topic.key.name
        )));
    }
    Ok(())
}

/// Rejects a key whose scopes do not allow an action on a topic or a queue.
pub(super) fn check_scope(context: &Context<'_>, action: &str, name: &str) -> Result<(), ApiError> {
    if context.principal.may(Some(action), name) {
        Ok(())
    } else {
        Err(ApiError::AccessDenied(format!(
            "The key's scopes do not allow {action} on {name}."
        )))
    }
}

/// Rejects an action that the topic's policy denies. `subscription` is the protocol and the endpoint of a subscriber.
pub(super) fn check_policy(
    context: &Context<'_>,
    topic: &KnownTopic,
    action: &str,
    subscription: Option<(&str, &str)>,
) -> Result<(), ApiError> {
    let account = context.principal.tenant;
    match topic_policy::decide(
        topic,
        Requester::TopicUser {
            account,
            subscription,
        },
        action,
        context.options,
        (context.client, context.is_https),
        context.broker.wall_now(),
    ) {
        Decision::Denied => Err(
            ApiError::AccessDenied(format!("The topic's policy denies {action}."))
                .because(types::Reason::PolicyDenied),
        ),
        Decision::Allowed | Decision::Silent => Ok(()),
    }
}

pub(super) fn check_may_create(context: &Context<'_>, what: &str) -> Result<(), ApiError> {
    if context.principal.is_unrestricted() {
        Ok(())
    } else {
        Err(ApiError::AccessDenied(format!(
            "The {what} does not exist, and a key with scopes cannot create it."
        )))
    }
}

/// Creates a topic's default queue if it is missing. A new one is tagged as unread, until its first receive.
async fn ensure_default_queue(context: &Context<'_>, name: &Name) -> Result<(), ApiError> {
    ensure_tagged_queue(context, &name.queue, &name.given, Some(UNREAD_TAG)).await
}

/// Creates a queue, and tags the queue with `given`, the name as the client spelled it. An existing queue is used
/// unchanged, unless the queue was created for a different spelling that maps to the same name.
pub(super) async fn ensure_queue(context: &Context<'_>, key: &QueueKey, given: &str) -> Result<(), ApiError> {
    ensure_tagged_queue(context, key, given, None).await
}

async fn ensure_tagged_queue(
    context: &Context<'_>,
    key: &QueueKey,
    given: &str,
    flag: Option<&str>,
) -> Result<(), ApiError> {
    if find_queue(context, key, given).await? {
        return Ok(());
    }

    let mut tags = vec![(NAME_TAG.into(), given.into())];
    tags.extend(flag.map(|flag| (flag.into(), "true".into())));
    context.broker.create_queue(key.clone(), Vec::new(), tags).await?;
    // Check again, because a concurrent request may have created the queue for a different spelling.
    find_queue(context, key, given)
        .await?
        .then_some(())
        .ok_or(ApiError::QueueDoesNotExist)
}

/// Returns whether a queue exists. Fails if the queue was created for a different spelling than `given`.
pub(super) async fn find_queue(context: &Context<'_>, key: &QueueKey, given: &str) -> Result<bool, ApiError> {
    match context.broker.describe_queue(key.clone()).await {
        Err(BrokerError::Queue(QueueError::NoSuchQueue)) => Ok(false),
        found => check_spelling(given, tagged_name(&found?.tags).unwrap_or(given)).map(|()| true),
    }
}

pub(super) fn has_default_queue(topic: &Topic) -> bool {
    topic.tags.contains_key(DEFAULT_QUEUE_TAG)
}

/// Returns whether the topic either has no default queue, or has the default queue subscribed.
pub(super) fn is_complete(topic: &Topic, name: &Name) -> bool {
    !has_default_queue(topic) || subscription_number(topic, &name.queue).is_some()
}

/// Returns the number of the topic's subscription that delivers to a queue.
pub(super) fn subscription_number(topic: &Topic, queue: &QueueKey) -> Option<u32> {
    let found = topic
        .subscriptions
        .iter()
        .find(|(_, one)| one.queue.as_ref() == Some(&queue.name));
    found.map(|(number, _)| *number)
}

/// Builds a subscription that delivers to a queue without an SNS envelope.
pub(super) fn subscription(context: &Context<'_>, queue: &QueueKey) -> Subscription {
    Subscription {
        protocol: "sqs".into(),
        endpoint: queue_url::arn(context.region(), queue).into(),
        queue: Some(queue.name.clone()),
        is_raw: true,
        principal: (*context.principal.access_key_id).into(),
        ..Subscription::default()
    }
}
