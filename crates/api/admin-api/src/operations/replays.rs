//! Replays of topics as operations.

use std::cmp::Reverse;

use admin_model::operations::{
    Operation, OperationError, OperationKind, OperationState, OperationWait, Progress,
};
use broker::Broker;
use queue_core::{Obstacle, ReplayFailure, ReplayView, TopicReplay, TopicReplayStatus};
use topics::describe_failure;
use types::{TenantId, TopicKey};

use crate::protocol::answer::AdminAnswer;
use crate::protocol::caller::Caller;
use crate::protocol::refusals::refused;
use crate::state::archives::archives_in;
use crate::state::clock::seconds_since;

/// Returns the latest replay of each subscription in the partition of `broker`, for the accounts that `is_wanted`
/// accepts. Running replays come first, then the newest.
pub(crate) async fn replays_in(
    broker: &Broker,
    is_wanted: impl Fn(TenantId) -> bool,
) -> Result<Vec<(TopicKey, ReplayView)>, AdminAnswer> {
    let archives = archives_in(broker).await.map_err(|error| refused(&error))?;

    let mut replays = Vec::new();
    for archive in archives {
        if is_wanted(archive.topic.tenant) {
            let topic = archive.topic;
            replays.extend(archive.replays.into_values().map(|view| (topic.clone(), view)));
        }
    }

    replays.sort_by_key(|(_, view)| {
        Reverse((
            view.replay.status == TopicReplayStatus::Running,
            view.replay.started,
        ))
    });
    Ok(replays)
}

/// Returns the state of a replay, and the reason for its failure if it has failed.
pub(crate) const fn replay_state(replay: &TopicReplay) -> (OperationState, Option<ReplayFailure>) {
    match replay.status {
        TopicReplayStatus::Running => (OperationState::Running, None),
        TopicReplayStatus::Completed => (OperationState::Completed, None),
        TopicReplayStatus::Cancelled => (OperationState::Cancelled, None),
        TopicReplayStatus::Failed(failure) => (OperationState::Failed, Some(failure)),
    }
}

/// Returns the reason that a running replay makes no progress.
pub(crate) fn replay_wait(view: &ReplayView) -> Option<OperationWait> {
    if !view.is_waiting || view.replay.status != TopicReplayStatus::Running {
        return None;
    }

    let has_backlog = view.backlog.is_some_and(|backlog| backlog.waiting > 0);
    if has_backlog && !view.is_target_full {
        Some(OperationWait::Consumer)
    } else {
        Some(OperationWait::Capacity)
    }
}

pub(crate) fn from_replay(
    broker: &Broker,
    caller: &Caller,
    topic: &TopicKey,
    view: &ReplayView,
) -> Operation {
    let replay = &view.replay;
    let (state, failure) = replay_state(replay);
    let account = topic.tenant;
    let target = caller.name_of(&topic.queue(&replay.target));

    let progress = Progress {
        id: replay.request.id.to_string(),
        kind: OperationKind::ReplayTopic.into(),
        state: state.into(),
        done: replay.done(),
        skipped: 0,
        total: replay.total(),
        rate: None,
        seconds_left: None,
        error: failure.map(|failure| describe_failure(failure).1.to_owned()),
        error_code: failure.map(|failure| error_code(failure).into()),
        started: replay.started.to_rfc3339(),
        source: format!("{account}/{}", topic.name),
        destination: Some(format!("{account}/{target}")),
        account: account.to_string(),
        queue: String::new(),
        destinations: vec![target],
        topic: Some(topic.name.to_string()),
        from_partition: None,
        to_partition: None,
        waiting_for: replay_wait(view).map(Into::into),
        ..Progress::default()
    };

    Operation {
        progress,
        age_seconds: seconds_since(broker, replay.started),
    }
}

const fn error_code(failure: ReplayFailure) -> OperationError {
    match failure {
        ReplayFailure::Overtaken => OperationError::Overtaken,
        ReplayFailure::Queue(Obstacle::Denied) => OperationError::Refused,
        ReplayFailure::Queue(Obstacle::QueueMissing | Obstacle::QueueType | Obstacle::NeedsEnvelope) => {
            OperationError::NoDestination
        }
    }
}
