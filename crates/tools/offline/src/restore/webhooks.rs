//! The webhooks and HTTP subscriptions of topics, and the changes by which a later backup withdraws their access.

use std::collections::{BTreeMap, BTreeSet};

use queue_core::{
    Command, OperatorChange, Partition, RestorePause, Subscription, Topic, TopicChange, TopicStep,
};
use types::{TenantId, TopicKey, WallTime};

/// The protocol whose subscriptions have a signing secret. The secret of an HTTP subscription only confirms it.
const SIGNED_PROTOCOL: &str = "webhook";

/// The webhooks of all topics in the later backups. Each topic has its distinct versions, newest first.
#[derive(Debug, Default)]
pub(super) struct LaterWebhooks(BTreeMap<TopicKey, Vec<Version>>);

/// The webhooks of one topic in one backup.
#[derive(Debug)]
struct Version {
    backup: String,
    /// Time at which the topic was created, which tells it from a successor of the same name.
    created: WallTime,
    webhooks: Vec<Webhook>,
}

#[derive(Debug, PartialEq, Eq)]
struct Webhook {
    subscription: Subscription,
    is_paused: bool,
}

/// The commands that withdraw the access of one webhook, and their description.
pub(super) struct WebhookWithdrawal {
    pub(super) commands: Vec<Command>,
    pub(super) text: String,
}

impl LaterWebhooks {
    /// Adds the webhooks of the selected accounts, from a backup that is older than those added before.
    pub(super) fn add(
        &mut self,
        backup: &str,
        state: &mut Partition,
        is_selected: &dyn Fn(TenantId) -> bool,
    ) {
        let queues = state.queue_views();
        let paused = queues.iter().filter(|queue| queue.is_paused);
        let paused: BTreeSet<_> = paused.map(|queue| queue.key()).collect();

        for topic in state.topics().filter(|topic| is_selected(topic.key.tenant)) {
            let owners = topic.subscriptions.values().filter(|one| one.owns_queue);
            let webhooks: Vec<_> = owners
                .map(|one| Webhook {
                    subscription: Subscription::clone(one),
                    is_paused: one
                        .queue
                        .iter()
                        .any(|name| paused.contains(&topic.key.queue(name))),
                })
                .collect();

            let versions = self.0.entry(topic.key.clone()).or_default();
            let is_known = |last: &Version| last.created == topic.created && last.webhooks == webhooks;
            if !versions.last().is_some_and(is_known) {
                versions.push(Version {
                    backup: backup.to_owned(),
                    created: topic.created,
                    webhooks,
                });
            }
        }
    }

    /// Returns the withdrawals for the webhooks of a topic in `state`.
    pub(super) fn withdrawals(&self, state: &Partition, topic: &Topic) -> Vec<WebhookWithdrawal> {
        let Some(versions) = self.0.get(&topic.key) else {
            return Vec::new();
        };

        let mut withdrawals = Vec::new();
        for (&number, restored) in topic.subscriptions.iter().filter(|(_, one)| one.owns_queue) {
            withdrawals.extend(replace_secret(versions, topic, number, restored));

            // A paused webhook grants nothing, and may come from an earlier restore that has kept it paused.
            let latest = versions.iter().find(|version| match version.find(restored) {
                Some(webhook) => !webhook.is_paused,
                None => version.created == topic.created,
            });
            if let Some(version) = latest
                && version.find(restored).is_none()
            {
                withdrawals.extend(hold(state, topic, number, restored, &version.backup));
            }
        }
        withdrawals
    }
}

impl Version {
    /// Returns the webhook that continues `restored`, or that was registered again for the same endpoint.
    fn find(&self, restored: &Subscription) -> Option<&Webhook> {
        self.webhooks.iter().find(|webhook| {
            let later = &webhook.subscription;
            later.queue == restored.queue
                || (later.protocol == restored.protocol && later.endpoint == restored.endpoint)
        })
    }
}

/// Gives a webhook its latest signing secret.
fn replace_secret(
    versions: &[Version],
    topic: &Topic,
    number: u32,
    restored: &Subscription,
) -> Option<WebhookWithdrawal> {
    let (backup, latest) = versions
        .iter()
        .find_map(|version| Some((&version.backup, &version.find(restored)?.subscription)))?;
    if &*restored.protocol != SIGNED_PROTOCOL || latest.secret == restored.secret {
        return None;
    }

    let subscription = Subscription {
        secret: latest.secret.clone(),
        ..restored.clone()
    };
    Some(WebhookWithdrawal {
        commands: vec![change(topic, TopicStep::Update { number, subscription })],
        text: format!("{} has the secret of backup {backup}", describe(topic, restored)?),
    })
}

/// Pauses a removed webhook without the mark of a restore, so that `holdfast restore --resume` leaves it paused.
fn hold(
    state: &Partition,
    topic: &Topic,
    number: u32,
    restored: &Subscription,
    backup: &str,
) -> Option<WebhookWithdrawal> {
    let removed = format!("{} is removed in backup {backup}", describe(topic, restored)?);

    // An unconfirmed subscription has no messages, and a paused queue would not stop its confirmation request.
    if restored.is_pending {
        return Some(WebhookWithdrawal {
            commands: vec![change(topic, TopicStep::Unsubscribe { number })],
            text: format!("{removed}, and is left out because it was not confirmed"),
        });
    }

    let key = topic.key.queue(restored.queue.as_ref()?);
    let text = format!(
        "{removed}, and stays paused until you run: holdfast queue resume {} --tenant {}",
        key.name, key.tenant
    );
    let unmark = Command::UntagQueue {
        queue: state.queue_id(&key)?,
        keys: vec![RestorePause::Webhook.key()],
    };
    let pause = OperatorChange::PauseQueue { key, is_paused: true };
    Some(WebhookWithdrawal {
        commands: vec![Command::Operate(Box::new(pause)), unmark],
        text,
    })
}

/// Names a webhook by its queue, because its endpoint may be encrypted or contain a password.
fn describe(topic: &Topic, webhook: &Subscription) -> Option<String> {
    let queue = webhook.queue.as_ref()?;
    Some(format!("webhook {queue} of topic {}", topic.key.name))
}

fn change(topic: &Topic, step: TopicStep) -> Command {
    let key = topic.key.clone();
    Command::Topic(Box::new(TopicChange { key, step }))
}
