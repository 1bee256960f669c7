//! Shows, configures and deletes the archive of a topic.

use api_core::topic_policy::GET_ATTRIBUTES;
use api_core::{Access, ApiError, Context, Reply};
use queue_core::{ArchiveView, ReplayView, Topic, TopicReplayStatus};
use rest_model::time::Time;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use topics::{ARCHIVE_SECONDS, configure_archive, describe_failure};
use types::TopicKey;

use super::name::TopicInPath;
use super::parameters::StatusAnswer;
use super::topic::{check_policy, check_scope};
use crate::call::{Call, CallParams};
use crate::calls::{EmptyBody, invalid};
use crate::shape::Shape;

/// The action that a topic policy must not deny for a change of the archive.
const SET_ATTRIBUTES: &str = "sns:SetTopicAttributes";

/// An archive as a client sees it.
#[derive(Serialize, JsonSchema)]
struct ArchiveJson {
    retention_seconds: u32,
    /// The earliest time from which a replay can start
    begins: Time,
    oldest: Option<Time>,
    newest: Option<Time>,
    messages: u64,
    bytes: u64,
    /// Number of messages that were removed early, for lack of capacity
    evicted: u64,
    /// The latest replay of each subscription
    replays: Vec<ReplayJson>,
    /// Only with `retention` in the query
    #[serde(skip_serializing_if = "Option::is_none")]
    shortening: Option<Shortening>,
}

/// The consequences of a shorter retention.
#[derive(Default, Serialize, JsonSchema)]
struct Shortening {
    /// Number of archived messages that would be deleted
    deleted_messages: u64,
    /// Number of running replays that have not reached those messages yet
    affected_replays: usize,
}

impl Shortening {
    async fn count(
        context: &Context<'_>,
        archive: &ArchiveView,
        retention_seconds: u32,
    ) -> Result<Self, ApiError> {
        if retention_seconds >= archive.retention_seconds {
            return Ok(Self::default());
        }

        let deleted = context
            .broker
            .archived_of_age(&archive.topic, retention_seconds)
            .await?;
        let is_affected = |view: &&ReplayView| {
            let replay = &view.replay;
            replay.status == TopicReplayStatus::Running && deleted.contains(&replay.next)
        };

        Ok(Self {
            deleted_messages: deleted.end.0 - deleted.start.0,
            affected_replays: archive.replays.values().filter(is_affected).count(),
        })
    }
}

/// A replay as a client sees it.
#[derive(Serialize, JsonSchema)]
pub(super) struct ReplayJson {
    id: String,
    /// `running`, `completed`, `cancelled` or `failed`
    status: &'static str,
    /// The subscribed queue; null for a webhook, and for a key with scopes
    queue: Option<String>,
    /// Whether the replay is waiting for its consumer, or for capacity
    waiting: bool,
    /// Whether the subscription gets no new messages, because a `ReplayPolicy` had an end
    paused: bool,
    /// Null for a replay from the oldest message
    from: Option<Time>,
    to: Option<Time>,
    /// Number of archived messages in the range, before filtering
    total: u64,
    done: u64,
    delivered: u64,
    filtered: u64,
    undeliverable: u64,
    /// Number of live messages that wait behind the replayed ones
    withheld: u64,
    error: Option<ReplayError>,
    started: Time,
}

#[derive(Serialize, JsonSchema)]
struct ReplayError {
    code: &'static str,
    message: &'static str,
}

impl ReplayJson {
    pub(super) fn new(context: &Context<'_>, topic: &Topic, view: &ReplayView) -> Self {
        let replay = &view.replay;
        let (status, failure) = match replay.status {
            TopicReplayStatus::Running => ("running", None),
            TopicReplayStatus::Completed => ("completed", None),
            TopicReplayStatus::Cancelled => ("cancelled", None),
            TopicReplayStatus::Failed(failure) => ("failed", Some(describe_failure(failure))),
        };

        // The name of a webhook's queue is enough to unsubscribe, and a key with scopes may not list subscriptions.
        let subscription = topic.subscriptions.get(&view.number);
        let shows_queue =
            context.principal.is_unrestricted() && subscription.is_some_and(|one| !one.is_external());

        Self {
            id: replay.request.id.to_string(),
            status,
            queue: shows_queue.then(|| replay.target.to_string()),
            waiting: view.is_waiting,
            paused: view.is_paused,
            from: replay.request.from.map(Time),
            to: replay.request.to.map(Time),
            total: replay.total(),
            done: replay.done(),
            delivered: replay.delivered,
            filtered: replay.filtered,
            undeliverable: replay.undeliverable,
            withheld: view.withheld,
            error: failure.map(|(code, message)| ReplayError { code, message }),
            started: Time(replay.started),
        }
    }
}

/// Returns a topic's archive as this node has applied it. The caller must have read the current topic before.
pub(super) async fn find_archive(context: &Context<'_>, key: &TopicKey) -> Result<ArchiveView, ApiError> {
    let archive = context.broker.archive(key).await?;
    archive.ok_or_else(|| ApiError::NotFound(format!("The topic {} has no archive.", key.name)))
}

async fn show(context: &Context<'_>, topic: &Topic, tried_retention: Option<u32>) -> Result<Reply, ApiError> {
    let archive = find_archive(context, &topic.key).await?;
    let shortening = match tried_retention {
        Some(seconds) => Some(Box::pin(Shortening::count(context, &archive, seconds)).await?),
        None => None,
    };

    let replays = archive.replays.values();
    Ok(context.reply(&ArchiveJson {
        retention_seconds: archive.retention_seconds,
        begins: Time(archive.begins),
        oldest: archive.oldest.map(Time),
        newest: archive.newest.map(Time),
        messages: archive.messages,
        bytes: archive.bytes,
        evicted: archive.evicted,
        replays: replays
            .map(|view| ReplayJson::new(context, topic, view))
            .collect(),
        shortening,
    }))
}

pub(crate) struct ShowArchive;

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct Query {
    /// A retention whose consequences are counted, but which is not set
    retention: Option<String>,
}

impl Call for ShowArchive {
    const METHOD: &'static str = "GET";
    const PATH: &'static str = "/api/topics/{topic}/archive";
    const SUMMARY: &'static str = "Shows the span and size of a topic's archive, and the latest replay of each subscription. With `retention`, also counts what that retention would delete. 404 if the topic has no archive.";
    const HAS_QUERY: bool = true;
    const ACCESS: Access = Access::OwnerOrAllowed(GET_ATTRIBUTES);
    const SHAPE: Option<Shape> = Shape::new::<Query, ArchiveJson>(&[200]);
    type Body<'a> = EmptyBody;

    async fn run<'a>(
        context: &'a Context<'a>,
        params: CallParams<'a>,
        _: EmptyBody,
    ) -> Result<Reply, ApiError> {
        // As for GetTopicAttributes, a topic's policy cannot deny this call to the owner.
        let name = TopicInPath::new(context, params)?;
        check_scope(context, GET_ATTRIBUTES, name.key.name.as_str())?;

        let retention = params.options::<Query>()?.retention;
        let retention = retention
            .map(|text| Retention::Text(text).seconds())
            .transpose()?;

        let topic = name.find(context).await?;
        show(context, &topic, retention).await
    }
}

pub(crate) struct SetArchive;

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Body {
    /// Seconds, or a duration from 1m to 365d
    retention: Retention,
}

/// A number of seconds, or a duration such as `7d`.
#[derive(Deserialize, JsonSchema)]
#[serde(
    untagged,
    expecting = "retention must be a number of seconds, or a duration such as 7d"
)]
enum Retention {
    Seconds(u64),
    Text(String),
}

impl Retention {
    fn seconds(&self) -> Result<u32, ApiError> {
        let (seconds, given) = match self {
            Self::Seconds(seconds) => (Some(*seconds), seconds.to_string()),
            Self::Text(text) => (input::seconds(text).ok(), format!("\"{text:.40}\"")),
        };

        let seconds = seconds.and_then(|seconds| u32::try_from(seconds).ok());
        seconds
            .filter(|seconds| ARCHIVE_SECONDS.contains(seconds))
            .ok_or_else(|| {
                invalid(&format!(
                    "retention must be a duration from 1m to 365d in whole seconds, got {given}."
                ))
            })
    }
}

impl Call for SetArchive {
    const METHOD: &'static str = "PUT";
    const PATH: &'static str = "/api/topics/{topic}/archive";
    const SUMMARY: &'static str = "Starts to archive a topic's messages, or changes the retention. A shorter retention deletes the older messages.";
    const ACCESS: Access = Access::Owner;
    const SHAPE: Option<Shape> = Shape::new::<Body, ArchiveJson>(&[200]);
    type Body<'a> = Body;

    async fn run<'a>(
        context: &'a Context<'a>,
        params: CallParams<'a>,
        body: Body,
    ) -> Result<Reply, ApiError> {
        let seconds = body.retention.seconds()?;
        let topic = TopicInPath::new(context, params)?.find(context).await?;
        check_policy(context, &topic, SET_ATTRIBUTES, None)?;

        let step = configure_archive(&topic.key, Some(seconds));
        context.broker.change_topic(&topic.key, step).await?;

        let topic = context.broker.current_topic(&topic.key).await?;
        show(context, &topic, None).await
    }
}

pub(crate) struct RemoveArchive;

impl Call for RemoveArchive {
    const METHOD: &'static str = "DELETE";
    const PATH: &'static str = "/api/topics/{topic}/archive";
    const SUMMARY: &'static str =
        "Deletes a topic's archive with its messages, if there is one, and ends its replays.";
    const ACCESS: Access = Access::Owner;
    const SHAPE: Option<Shape> = Shape::new::<EmptyBody, StatusAnswer>(&[200]);
    type Body<'a> = EmptyBody;

    async fn run<'a>(
        context: &'a Context<'a>,
        params: CallParams<'a>,
        _: EmptyBody,
    ) -> Result<Reply, ApiError> {
        let topic = TopicInPath::new(context, params)?.find(context).await?;
        check_policy(context, &topic, SET_ATTRIBUTES, None)?;

        let step = configure_archive(&topic.key, None);
        context.broker.change_topic(&topic.key, step).await?;
        Ok(context.reply(&StatusAnswer { status: "deleted" }))
    }
}
