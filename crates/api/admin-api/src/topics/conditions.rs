//! Sums up the states of a topic's subscriptions, and counts what deleting a topic or a subscription destroys.

use std::sync::Arc;
use std::time::Duration;

use admin_model::topics::{Removal, SubscriptionState};
use broker::{Broker, KnownTopic};
use queue_core::{ReplayView, Subscription, Topic, TopicReplayStatus};
use tokio::time::timeout;

use crate::checkup::SubscriptionStates;

/// Timeout for reading how long the partition keeps dropped messages.
const STATE_WITHIN: Duration = Duration::from_secs(1);

/// The states of some topics and of their subscriptions.
pub(crate) struct TopicConditions<'a> {
    pub(super) states: SubscriptionStates<'a>,
    /// Whether messages wait for any webhook of the topics.
    pub(super) has_backlog: bool,
    /// Time for which dropped messages are kept. Read only if there is a backlog.
    kept_seconds: Option<u32>,
}

impl<'a> TopicConditions<'a> {
    pub(super) async fn new(
        broker: &Broker,
        states: SubscriptionStates<'a>,
        topics: &[Arc<KnownTopic>],
    ) -> Self {
        let has_backlog = topics.iter().any(|topic| waiting(&states, topic) > 0);

        let mut kept_seconds = None;
        if has_backlog && let Ok(Ok(state)) = timeout(STATE_WITHIN, broker.state()).await {
            kept_seconds = state.dropped_kept_seconds();
        }

        Self {
            states,
            has_backlog,
            kept_seconds,
        }
    }

    /// Returns the most severe state among a topic's subscriptions, and the number of subscriptions in that state.
    pub(crate) fn worst_state(&self, topic: &Topic) -> (SubscriptionState, usize) {
        let subscriptions = topic.subscriptions.iter();
        let states: Vec<_> = subscriptions
            .map(|(number, one)| self.states.status(topic, *number, one).state)
            .collect();

        let worst = states.iter().copied().max().unwrap_or(SubscriptionState::Ok);
        (worst, states.iter().filter(|state| **state == worst).count())
    }

    /// Returns the consequences of deleting a topic.
    pub(crate) fn topic_removal(&self, topic: &Topic) -> Removal {
        let archive = self.states.archive(topic);
        let replays = archive.iter().flat_map(|archive| archive.replays.values());

        Removal {
            archived_messages: archive.map(|archive| archive.messages),
            ..self.removal(waiting(&self.states, topic), replays)
        }
    }

    /// Returns the consequences of deleting a subscription.
    pub(super) fn subscription_removal(&self, topic: &Topic, number: u32, one: &Subscription) -> Removal {
        let waiting = self.states.waiting(topic, one).unwrap_or(0);
        self.removal(waiting, self.states.replay(topic, number).into_iter())
    }

    fn removal<'r>(&self, dropped_messages: u64, replays: impl Iterator<Item = &'r ReplayView>) -> Removal {
        let running = replays.filter(|view| view.replay.status == TopicReplayStatus::Running);

        Removal {
            dropped_messages,
            kept_seconds: if dropped_messages > 0 {
                self.kept_seconds
            } else {
                None
            },
            ended_replays: running.count(),
            archived_messages: None,
        }
    }
}

/// Returns the number of messages that wait for the webhooks of a topic.
fn waiting(states: &SubscriptionStates<'_>, topic: &Topic) -> u64 {
    let subscriptions = topic.subscriptions.values();
    subscriptions.filter_map(|one| states.waiting(topic, one)).sum()
}
