//! `GET /api/v1/topics/{tenant}/{topic}/subscriptions`.

use std::slice;

pub(crate) use admin_model::topics::ListSubscriptions;
use admin_model::topics::{SubscriptionList, SubscriptionReplay, TopicArchive};
use broker::Broker;
use queue_core::{ArchiveView, ReplayView};
use topics::describe_failure;
use types::WallTime;

use crate::operations::replays::{replay_state, replay_wait};
use crate::protocol::refusals::refused;
use crate::routing::endpoint::{Access, AdminAnswer, Call, Endpoint};
use crate::topics::subscription_rows::SubscriptionDescriber;
use crate::topics::subscriptions::TopicFinder;

impl Endpoint for ListSubscriptions {
    const SUMMARY: &'static str =
        "Lists the subscriptions of a topic with their filters and delivery totals, and shows its archive";
    const ACCESS: Access = Access::Viewer;
    type Services = (SubscriptionDescriber, TopicFinder, Broker);

    async fn run(
        (describer, topic_finder, broker): &Self::Services,
        call: Call<Self>,
    ) -> Result<SubscriptionList, AdminAnswer> {
        let caller = &call.context.caller;
        let (topic, sample) = topic_finder.topic(caller, &call.path, call.query.max_age).await?;
        let topics = slice::from_ref(&topic);
        let conditions = describer.conditions(&sample, topics, call.query.max_age).await;
        let rows = describer
            .rows(caller, &conditions, topics, call.query.max_age)
            .await?;

        let archive = if topic.archive.is_some() {
            broker
                .archive(&topic.key)
                .await
                .map_err(|error| refused(&error))?
        } else {
            None
        };

        Ok(SubscriptionList {
            subscriptions: rows.for_topic(&topic, usize::MAX),
            totals: rows.totals_of(&topic),
            archive: archive.as_ref().map(archive_document),
            removal: conditions.topic_removal(&topic),
        })
    }
}

fn archive_document(archive: &ArchiveView) -> TopicArchive {
    TopicArchive {
        retention_seconds: archive.retention_seconds,
        begins: archive.begins.to_rfc3339_millis(),
        newest: archive.newest.map(WallTime::to_rfc3339_millis),
        messages: archive.messages,
        bytes: archive.bytes,
        evicted: archive.evicted,
        last_evicted: archive.last_evicted.map(WallTime::to_rfc3339),
        replays: archive.replays.values().map(replay_document).collect(),
    }
}

fn replay_document(view: &ReplayView) -> SubscriptionReplay {
    let replay = &view.replay;
    let (state, failure) = replay_state(replay);
    let paused_since = if view.is_paused { replay.request.to } else { None };

    SubscriptionReplay {
        id: replay.request.id.to_string(),
        number: view.number,
        state: state.into(),
        done: replay.done(),
        total: replay.total(),
        waiting: view.is_waiting,
        waiting_for: replay_wait(view).map(Into::into),
        paused_since: paused_since.map(WallTime::to_rfc3339_millis),
        error: failure.map(|failure| describe_failure(failure).1.to_owned()),
    }
}
