//! The subscription attribute `ReplayPolicy`, which replays the archive of a FIFO topic.
//!
//! The policy is stored with the replay that it starts, and not among the subscription's attributes.

use broker::{BrokerError, KnownTopic};
use queue_core::{
    ArchiveStep, QueueError, ReplayMode, ReplayRequest, Texts, Topic, TopicError, TopicReplay,
    TopicReplayStatus, TopicStep,
};
use serde_json::{Map, Value};
use types::{TopicKey, WallTime};

use crate::context::Context;
use crate::error::{SnsError, invalid};

/// The name of the attribute.
pub(crate) const NAME: &str = "ReplayPolicy";
/// The read-only attribute that reports the state of the replay.
const STATUS: &str = "ReplayStatus";

const POINT_TYPE: &str = "PointType";
const STARTING_POINT: &str = "StartingPoint";
const ENDING_POINT: &str = "EndingPoint";

/// Maximum size of a policy. The text is stored outside the topic, so the topic's size limit does not cover it.
const POLICY_BYTES_MAX: usize = 1_024;
/// Seconds by which an `EndingPoint` may lie in the future, so that a client whose clock is ahead can pass its own "now".
const CLOCK_SKEW_SECONDS: u32 = 1;

/// Parses a policy into a request that has no id yet. Returns `None` for an empty policy.
pub(crate) fn parse(topic: &TopicKey, policy: &str) -> Result<Option<ReplayRequest>, SnsError> {
    if policy.trim().is_empty() {
        return Ok(None);
    }
    if policy.len() > POLICY_BYTES_MAX {
        return Err(rejected(&format!(
            "must not be longer than {POLICY_BYTES_MAX} bytes"
        )));
    }

    let members: Map<String, Value> =
        serde_json::from_str(policy).map_err(|_| rejected("failed to parse JSON."))?;
    if members.is_empty() {
        return Ok(None);
    }
    if !topic.name.is_fifo() {
        return Err(rejected(
            "only a FIFO topic accepts this attribute. To replay a standard topic, run \
             `holdfast sub replay TOPIC SUBSCRIBER --from 2h`",
        ));
    }

    // A misspelled EndingPoint must not be ignored, because the replay would then deliver too much.
    let known = [POINT_TYPE, STARTING_POINT, ENDING_POINT];
    if let Some(name) = members.keys().find(|name| !known.contains(&name.as_str())) {
        return Err(rejected(&format!("unknown member {name:?}")));
    }
    if members.get(POINT_TYPE).and_then(Value::as_str) != Some("Timestamp") {
        return Err(rejected("PointType must be Timestamp"));
    }

    let from = point(&members, STARTING_POINT)?.ok_or_else(|| rejected("StartingPoint is required"))?;
    let to = point(&members, ENDING_POINT)?;
    Ok(Some(ReplayRequest {
        from: Some(from),
        to,
        mode: if to.is_some() {
            ReplayMode::Pause
        } else {
            ReplayMode::Continue
        },
        policy: Some(policy.into()),
        ..ReplayRequest::default()
    }))
}

/// Parses the time in a member of a policy. Returns `None` if the member is missing or empty.
fn point(members: &Map<String, Value>, name: &str) -> Result<Option<WallTime>, SnsError> {
    match members.get(name) {
        None | Some(Value::Null) => Ok(None),
        Some(Value::String(text)) if text.is_empty() => Ok(None),
        Some(Value::String(text)) => topics::parse_timestamp(text)
            .map(Some)
            .map_err(|reason| rejected(&format!("{name}: {reason}"))),
        Some(other) => Err(rejected(&format!("{name} must be a string, got {other}"))),
    }
}

fn rejected(reason: &str) -> SnsError {
    invalid(format!("{NAME}: {reason}"))
}

/// Checks a parsed request against the topic's archive, and returns the request with a new id.
pub(crate) async fn prepare(
    context: &Context<'_>,
    key: &TopicKey,
    request: ReplayRequest,
) -> Result<ReplayRequest, SnsError> {
    // The state machine checks the times too, but a dry run stops before that check.
    let broker = context.broker();
    broker.archived_range(key, request.from, request.to).await?;

    let latest_end = broker.wall_now().plus_seconds(CLOCK_SKEW_SECONDS);
    if request.to.is_some_and(|to| to > latest_end) {
        return Err(rejected("Invalid EndingPoint value"));
    }

    Ok(ReplayRequest {
        id: broker.new_message_id(),
        ..request
    })
}

/// Converts the error of a step that starts a replay.
pub(crate) fn start_error(error: BrokerError) -> SnsError {
    if error == QueueError::NoSuchQueue.into() {
        rejected("the subscription's queue does not exist")
    } else {
        error.into()
    }
}

/// Starts a replay to an existing subscription, in place of its earlier replay. An empty policy cancels that replay.
pub(crate) async fn set(
    context: &Context<'_>,
    topic: &KnownTopic,
    number: u32,
    policy: &str,
) -> Result<(), SnsError> {
    let Some(request) = parse(&topic.key, policy)? else {
        return cancel(context, topic, number).await;
    };

    let subscription = topic.subscriptions.get(&number);
    context.check_replay(topic, subscription.ok_or(TopicError::NoSuchSubscription)?)?;

    let request = prepare(context, &topic.key, request).await?;
    let step = TopicStep::Archive(ArchiveStep::Replay { number, request });
    let started = context.broker().change_topic(&topic.key, step).await;
    started.map_err(start_error)
}

/// Stops a subscription's replay, removes its policy, and resumes the subscription if the policy has paused it.
async fn cancel(context: &Context<'_>, topic: &Topic, number: u32) -> Result<(), SnsError> {
    let Some(replay) = latest(context, topic, number).await? else {
        return Ok(());
    };

    let id = replay.request.id;
    let step = TopicStep::Archive(ArchiveStep::Cancel { number, id });
    Ok(context.broker().change_topic(&topic.key, step).await?)
}

/// Returns whether a subscription's policy has the same times as `policy`, or both policies are empty.
pub(crate) async fn is_in_force(
    context: &Context<'_>,
    topic: &Topic,
    number: u32,
    policy: &str,
) -> Result<bool, SnsError> {
    let wanted = parse(&topic.key, policy)?;
    let replay = latest(context, topic, number).await?;
    let stored = replay
        .map(|replay| replay.request)
        .filter(|request| request.policy.is_some());

    let times = |request: ReplayRequest| (request.from, request.to);
    Ok(wanted.map(times) == stored.map(times))
}

/// Returns the attributes that describe a subscription's replay.
pub(crate) async fn shown(context: &Context<'_>, topic: &Topic, number: u32) -> Result<Texts, SnsError> {
    let mut all = Texts::new();
    let Some(replay) = latest(context, topic, number).await? else {
        return Ok(all);
    };

    // A replay that has ended is reported only with its policy, so that an empty policy also removes the status.
    let has_policy = replay.request.policy.is_some();
    let status = match replay.status {
        TopicReplayStatus::Running if replay.done() == 0 => Some("Pending"),
        TopicReplayStatus::Running => Some("In Progress"),
        TopicReplayStatus::Completed => has_policy.then_some("Completed"),
        TopicReplayStatus::Failed(_) => has_policy.then_some("Failed"),
        TopicReplayStatus::Cancelled => None,
    };

    all.extend(status.map(|status| (STATUS.into(), status.into())));
    all.extend(replay.request.policy.map(|policy| (NAME.into(), policy)));
    Ok(all)
}

/// Returns a subscription's latest replay. Returns `None` for a standard topic, whose replays SNS does not manage.
async fn latest(context: &Context<'_>, topic: &Topic, number: u32) -> Result<Option<TopicReplay>, SnsError> {
    if topic.archive.is_none() || !topic.key.name.is_fifo() {
        return Ok(None);
    }

    let view = context.broker().topic_replay(&topic.key, number).await?;
    Ok(view.map(|view| view.replay))
}
