//! Starts, counts, shows and cancels the replay of a topic's archive to one subscription.

use std::sync::Arc;

use api_core::topic_policy::SUBSCRIBE;
use api_core::{Access, ApiError, Context, Reply, queue_url};
use broker::{BrokerError, KnownTopic};
use queue_core::{
    ArchiveStep, ArchiveView, ReplayMode, ReplayRequest, ReplayView, SAFE_DEFAULTS_LEVEL, Subscription,
    TopicError, TopicStep,
};
use rest_model::time::Time;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use topics::{parse_replay_end, parse_replay_start};
use types::{MessageId, TopicKey, WallTime};

use super::archive::{ReplayJson, find_archive};
use super::name::TopicInPath;
use super::topic::{check_policy, check_scope, check_subscribe};
use crate::call::{Call, CallParams};
use crate::calls::{EmptyBody, invalid};
use crate::shape::Shape;

pub(crate) struct ReplayTopic;

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Body {
    /// The subscription's ARN, or the UUID at its end
    subscription: String,
    /// `earliest`, a time, or a duration ago
    from: String,
    /// The end, which is excluded
    to: Option<String>,
    /// A random UUID. A request with the id of the subscription's latest replay starts nothing
    id: Option<String>,
    /// Whether to copy the whole range at once, instead of advancing as the subscriber consumes
    all: Option<bool>,
    dry_run: Option<bool>,
}

impl Body {
    fn request(&self, context: &Context<'_>) -> Result<ReplayRequest, ApiError> {
        let now = context.broker.wall_now();
        let from = parse_replay_start(&self.from, now);
        let to = self.to.as_deref().map(|to| parse_replay_end(to, now));

        let id = match &self.id {
            Some(id) => id
                .parse::<MessageId>()
                .map_err(|_| invalid(&format!("id must be a UUID, got \"{id:.40}\".")))?,
            None => context.broker.new_message_id(),
        };

        let mode = if self.all == Some(true) {
            context.broker.require_level(SAFE_DEFAULTS_LEVEL)?;
            ReplayMode::CopyAll
        } else {
            ReplayMode::Continue
        };

        Ok(ReplayRequest {
            id,
            from: from.map_err(|reason| invalid(&format!("from is not valid: {reason}.")))?,
            to: to
                .transpose()
                .map_err(|reason| invalid(&format!("to is not valid: {reason}.")))?,
            mode,
            policy: None,
        })
    }
}

/// The replay, or the count for a dry run.
#[derive(Serialize, JsonSchema)]
#[serde(untagged)]
enum Outcome<'a> {
    Replay(&'a ReplayJson),
    Count {
        messages: u64,
        /// False if `messages` is an upper bound, because the range is too long to filter
        exact: bool,
        from: Option<Time>,
        /// The end with which a replay has only the counted messages; null if the replay resumes a paused subscription
        to: Option<Time>,
    },
}

impl Call for ReplayTopic {
    const METHOD: &'static str = "POST";
    const PATH: &'static str = "/api/topics/{topic}/replays";
    const SUMMARY: &'static str = "Starts to replay archived messages to a subscription, in place of its earlier replay. New messages \
        continue to arrive, and the replay advances as the subscriber consumes. With `dry_run`, only counts the `messages`.";
    const ACCESS: Access = Access::Policy(SUBSCRIBE);
    const SHAPE: Option<Shape> = Shape::new::<Body, Outcome<'_>>(&[200]);
    type Body<'a> = Body;

    async fn run<'a>(
        context: &'a Context<'a>,
        params: CallParams<'a>,
        body: Body,
    ) -> Result<Reply, ApiError> {
        let topic = find_topic(context, params).await?;
        let request = body.request(context)?;

        let number = find_subscription(&topic, &body.subscription)?;
        let subscription = &topic.subscriptions[&number];
        check_subscriber(context, &topic, subscription)?;
        if topic.archive.is_none() {
            return Err(BrokerError::from(TopicError::NoArchive).into());
        }

        if body.dry_run == Some(true) {
            return Box::pin(count(context, &topic, number, request)).await;
        }

        // A replay is found by its id, so two subscriptions must not share an id.
        let id = request.id;
        let archive = find_archive(context, &topic.key).await?;
        let is_taken = |view: &ReplayView| view.replay.request.id == id && view.number != number;
        if archive.replays.values().any(is_taken) {
            return Err(ApiError::Conflict(format!(
                "The id {id} belongs to the replay of another subscription."
            )));
        }

        let step = ArchiveStep::Replay { number, request };
        let replay = Box::pin(change(context, &topic.key, id, step)).await?;
        Ok(context.reply(&Outcome::Replay(&replay)))
    }
}

async fn count(
    context: &Context<'_>,
    topic: &KnownTopic,
    number: u32,
    mut request: ReplayRequest,
) -> Result<Reply, ApiError> {
    let subscription = &topic.subscriptions[&number];
    if !subscription.receives() {
        return Err(BrokerError::from(TopicError::NotReceiving).into());
    }

    // A paused subscription gets no message twice, and only a replay without an end resumes it.
    let archive = find_archive(context, &topic.key).await?;
    if !archive.replays.get(&number).is_some_and(|view| view.is_paused) {
        request.to = Some(counted_end(&archive, &request, context.broker.wall_now()));
    }

    let count = context
        .publisher
        .count_replay(&topic.key, subscription, &request)
        .await?;

    Ok(context.reply(&Outcome::Count {
        messages: count.messages,
        exact: count.is_exact,
        from: request.from.map(Time),
        to: request.to.map(Time),
    }))
}

/// Returns an end for a replay that leaves out the messages which are published after `now`.
fn counted_end(archive: &ArchiveView, request: &ReplayRequest, now: WallTime) -> WallTime {
    let latest_included = archive.newest.max(request.from).unwrap_or_default();
    let end = now.max(WallTime::from_millis(latest_included.as_millis() + 1));

    request.to.map_or(end, |to| to.min(end))
}

pub(crate) struct ShowTopicReplay;

impl Call for ShowTopicReplay {
    const METHOD: &'static str = "GET";
    const PATH: &'static str = "/api/topics/{topic}/replays/{id}";
    const SUMMARY: &'static str =
        "Shows the `status` and progress of a replay, until the subscription's next replay replaces it.";
    const ACCESS: Access = ReplayTopic::ACCESS;
    const SHAPE: Option<Shape> = Shape::new::<EmptyBody, ReplayJson>(&[200]);
    type Body<'a> = EmptyBody;

    async fn run<'a>(
        context: &'a Context<'a>,
        params: CallParams<'a>,
        _: EmptyBody,
    ) -> Result<Reply, ApiError> {
        let (topic, view) = replay_in_path(context, params).await?;
        Ok(context.reply(&ReplayJson::new(context, &topic, &view)))
    }
}

pub(crate) struct CancelTopicReplay;

impl Call for CancelTopicReplay {
    const METHOD: &'static str = "DELETE";
    const PATH: &'static str = "/api/topics/{topic}/replays/{id}";
    const SUMMARY: &'static str = "Cancels a replay, and resumes a subscription that it has paused. Messages that were already replayed stay in the queue.";
    const ACCESS: Access = ReplayTopic::ACCESS;
    const SHAPE: Option<Shape> = Shape::new::<EmptyBody, ReplayJson>(&[200]);
    type Body<'a> = EmptyBody;

    async fn run<'a>(
        context: &'a Context<'a>,
        params: CallParams<'a>,
        _: EmptyBody,
    ) -> Result<Reply, ApiError> {
        let (topic, view) = replay_in_path(context, params).await?;
        let id = view.replay.request.id;
        let number = view.number;

        let step = ArchiveStep::Cancel { number, id };
        let replay = Box::pin(change(context, &topic.key, id, step)).await?;
        Ok(context.reply(&replay))
    }
}

/// Applies a step to the replay `id`, and returns the replay afterwards.
async fn change(
    context: &Context<'_>,
    key: &TopicKey,
    id: MessageId,
    step: ArchiveStep,
) -> Result<ReplayJson, ApiError> {
    context.broker.change_topic(key, TopicStep::Archive(step)).await?;

    let topic = context.broker.current_topic(key).await?;
    let view = find_replay(context, key, id).await?;
    Ok(ReplayJson::new(context, &topic, &view))
}

/// Returns the topic in the path, if the key's scopes allow subscribing to that topic.
async fn find_topic(context: &Context<'_>, params: CallParams<'_>) -> Result<Arc<KnownTopic>, ApiError> {
    let name = TopicInPath::new(context, params)?;
    check_scope(context, SUBSCRIBE, name.key.name.as_str())?;

    name.find(context).await
}

/// Returns the topic and the replay in the path, if the caller could have started that replay.
async fn replay_in_path(
    context: &Context<'_>,
    params: CallParams<'_>,
) -> Result<(Arc<KnownTopic>, ReplayView), ApiError> {
    let topic = find_topic(context, params).await?;
    let id = params.id.parse::<MessageId>().map_err(|_| missing_replay())?;
    let view = find_replay(context, &topic.key, id).await?;

    match topic.subscriptions.get(&view.number) {
        Some(subscription) => check_subscriber(context, &topic, subscription)?,
        // The subscription was deleted, and its replay is still releasing live messages.
        None if context.principal.is_unrestricted() => check_policy(context, &topic, SUBSCRIBE, None)?,
        None => return Err(missing_replay()),
    }
    Ok((topic, view))
}

async fn find_replay(context: &Context<'_>, key: &TopicKey, id: MessageId) -> Result<ReplayView, ApiError> {
    let archive = find_archive(context, key).await?;
    let mut replays = archive.replays.into_values();

    replays
        .find(|view| view.replay.request.id == id)
        .ok_or_else(missing_replay)
}

fn missing_replay() -> ApiError {
    ApiError::NotFound(
        "The topic has no replay with this id. A replay is kept until its subscription is deleted or replayed again."
            .to_owned(),
    )
}

/// Returns the number of the subscription with an ARN, or with the UUID at the end of an ARN.
fn find_subscription(topic: &KnownTopic, given: &str) -> Result<u32, ApiError> {
    let id = given.rsplit(':').next().unwrap_or(given).parse::<MessageId>();
    let id =
        id.map_err(|_| invalid("subscription must be the ARN of a subscription, or the UUID at its end."))?;

    let mut numbers = topic.subscriptions.keys().copied();
    numbers
        .find(|number| topic.subscription_id(*number) == id)
        .ok_or_else(|| ApiError::NotFound("The topic has no such subscription.".to_owned()))
}

/// Rejects a caller that could not have created the subscription with SNS's `Subscribe`.
fn check_subscriber(
    context: &Context<'_>,
    topic: &KnownTopic,
    subscription: &Subscription,
) -> Result<(), ApiError> {
    if let Some(queue) = &subscription.queue
        && !subscription.owns_queue
    {
        check_scope(context, "SendMessage", queue.as_str())?;
        check_scope(context, "ReceiveMessage", queue.as_str())?;

        let endpoint = queue_url::arn(&context.options.region, &topic.key.queue(queue));
        return check_subscribe(context, topic, "sqs", &endpoint);
    }

    if !context.principal.is_unrestricted() {
        return Err(ApiError::AccessDenied(
            "A replay to a webhook needs a key with the scope admin, or without scopes.".to_owned(),
        ));
    }

    // A policy sees the scheme of a webhook's URL as its protocol, even if the webhook was registered over plain HTTP.
    let protocol = match subscription.endpoint.split_once("://") {
        Some((scheme, _)) => scheme.to_ascii_lowercase(),
        None => subscription.protocol.to_string(),
    };
    check_subscribe(context, topic, &protocol, &subscription.endpoint)
}
