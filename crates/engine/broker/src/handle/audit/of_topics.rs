//! Describes the changes of topics, their subscriptions and their archives.

use queue_core::{
    ArchiveStep, FILTER_POLICY, ReplayRequest, SUBSCRIPTIONS_DELETED, Subscription, Texts, Topic,
    TopicChange, TopicStep,
};
use types::{QueueName, TopicKey, WallTime};

use super::change::{AuditedChange, Differences, Values, counted, names_in, start_detail, text_of};

/// The attributes of a subscription whose values are quoted. Other attributes could hold credentials.
const QUOTED: [&str; 4] = [
    FILTER_POLICY,
    "FilterPolicyScope",
    "DeliveryPolicy",
    "ReplayPolicy",
];

/// The prefix of the subscription attributes that the server maintains.
const INTERNAL_PREFIX: &str = "holdfast:";

/// Returns whether [`describe`] may return a change for a step. The other steps are the server's own work.
#[inline]
pub(super) const fn is_described(step: &TopicStep) -> bool {
    !matches!(
        step,
        TopicStep::Backfill { .. }
            | TopicStep::AddSigningKey { .. }
            | TopicStep::Evict
            | TopicStep::Archive(ArchiveStep::Advance(_) | ArchiveStep::Trim { .. })
    )
}

/// Returns the change that a step is about to make to `topic`, or `None` if the step changes nothing. `waiting` is the
/// number of messages that wait for the webhooks that the step deletes.
pub(super) fn describe(
    TopicChange { key, step }: &TopicChange,
    topic: Option<&Topic>,
    waiting: Option<u64>,
) -> Option<AuditedChange> {
    let mut differences = Differences::default();

    match step {
        TopicStep::Create { attributes, tags, .. } => {
            for (name, value) in attributes {
                differences.compare(name, None, Some(&**value));
            }
            differences.compare_tags(&Texts::new(), tags);
            topic
                .is_none()
                .then(|| AuditedChange::new("topic.create", key, differences.text()))
        }
        TopicStep::Delete => {
            let subscriptions = counted(topic?.subscriptions.len() as u64, "subscription");
            let detail = format!("{subscriptions} deleted{}", lost(waiting));
            Some(AuditedChange::new("topic.delete", key, detail))
        }
        TopicStep::SetAttribute { name, value, .. } if **name != *SUBSCRIPTIONS_DELETED => {
            differences.compare(name, text_of(&topic?.attributes, name), value.as_deref());
            differences.change("topic.set", key)
        }
        TopicStep::Tag { set, remove } => {
            let old = &topic?.tags;
            let mut new = old.clone();
            new.retain(|name, _| !remove.contains(name));
            new.extend(set.clone());
            differences.compare_tags(old, &new);
            differences.change("topic.tag", key)
        }
        TopicStep::Subscribe { subscription, .. } => {
            let is_new = topic?.find(subscription).is_none();
            is_new.then(|| subscribing(key, subscription))
        }
        TopicStep::SubscribeAndReplay {
            subscription,
            request,
        } => {
            let mut change = subscribing(key, subscription);
            change.detail = replay_start(request, &format!("the new {}", change.detail));
            Some(change)
        }
        TopicStep::Update { number, subscription } => {
            let old = topic?.subscriptions.get(number)?;
            let differences = subscription_changes(old, subscription);
            let detail = format!("{}: {}", receiver_name(old), differences.text());
            (!differences.is_empty()).then(|| AuditedChange::new("subscription.set", key, detail))
        }
        TopicStep::Unsubscribe { number } => {
            let old = topic?.subscriptions.get(number)?;
            let detail = format!("{}{}", receiver_name(old), lost(waiting));
            Some(of_subscription(
                ["subscription.delete", "group.delete"],
                key,
                old,
                detail,
            ))
        }
        TopicStep::Archive(step) => archiving(topic?, step),
        TopicStep::SetAttribute { .. }
        | TopicStep::Backfill { .. }
        | TopicStep::AddSigningKey { .. }
        | TopicStep::Evict => None,
    }
}

fn archiving(topic: &Topic, step: &ArchiveStep) -> Option<AuditedChange> {
    let key = &topic.key;

    match step {
        ArchiveStep::Configure {
            retention_seconds, ..
        } => {
            let old = topic.archive.map(|archive| archive.retention_seconds.to_string());
            let new = retention_seconds.map(|seconds| seconds.to_string());
            let action = if new.is_some() {
                "archive.set"
            } else {
                "archive.delete"
            };

            let mut differences = Differences::default();
            differences.compare("retention_seconds", old.as_deref(), new.as_deref());
            differences.change(action, key)
        }
        ArchiveStep::Replay { number, request } => {
            let detail = replay_start(request, &receiver_name(topic.subscriptions.get(number)?));
            Some(AuditedChange::new("replay.start", key, detail))
        }
        ArchiveStep::Cancel { number, id } => {
            let detail = format!("{}: replay {id}", receiver_name(topic.subscriptions.get(number)?));
            Some(AuditedChange::new("replay.cancel", key, detail))
        }
        ArchiveStep::Advance(_) | ArchiveStep::Trim { .. } => None,
    }
}

fn subscribing(key: &TopicKey, subscription: &Subscription) -> AuditedChange {
    let differences = subscription_changes(&Subscription::default(), subscription);
    let separator = if differences.is_empty() { "" } else { ": " };
    let detail = format!("{}{separator}{}", receiver_name(subscription), differences.text());
    of_subscription(["subscription.create", "group.create"], key, subscription, detail)
}

/// Returns a change with the first action, or with the second if the subscription is a consumer group.
fn of_subscription(
    [action, group_action]: [&'static str; 2],
    key: &TopicKey,
    subscription: &Subscription,
    detail: String,
) -> AuditedChange {
    match group_name(key, subscription) {
        Some(group) => AuditedChange::new(group_action, &format!("{key}/{group}"), detail),
        None => AuditedChange::new(action, key, detail),
    }
}

/// Returns the name of the consumer group whose queue `TOPIC--GROUP` a subscription fills.
fn group_name<'a>(key: &TopicKey, subscription: &'a Subscription) -> Option<&'a str> {
    let topic = key.name.as_str().trim_end_matches(QueueName::FIFO_SUFFIX);
    let queue = subscription.queue.as_ref()?.as_str();
    let group = queue.strip_prefix(topic)?.strip_prefix("--")?;
    subscription
        .is_raw
        .then(|| group.trim_end_matches(QueueName::FIFO_SUFFIX))
}

fn subscription_changes(old: &Subscription, new: &Subscription) -> Differences {
    let mut differences = Differences::default();
    differences.compare_all(&values(old), &values(new));

    for name in names_in(&old.attributes, &new.attributes) {
        let before = text_of(&old.attributes, name);
        let after = text_of(&new.attributes, name);
        if QUOTED.contains(&name) {
            differences.compare(name, before, after);
        } else if before != after && !name.starts_with(INTERNAL_PREFIX) {
            differences.push(format!("{name} changed"));
        }
    }

    if old.is_pending && !new.is_pending {
        differences.push("confirmed".to_owned());
    }
    if !old.secret.is_empty() && old.secret != new.secret {
        differences.push("secret changed".to_owned());
    }
    differences
}

fn values(subscription: &Subscription) -> Values<2> {
    let dead_letters = subscription.dead_letter_queue.as_ref();
    [
        (
            "RawMessageDelivery",
            subscription.is_raw.then(|| "true".to_owned()),
        ),
        ("dead-letter queue", dead_letters.map(ToString::to_string)),
    ]
}

/// Names the receiver of a subscription. Of a URL, only the host is shown, because any other part can be a credential.
pub fn receiver_name(subscription: &Subscription) -> String {
    if let Some(queue) = &subscription.queue
        && !subscription.owns_queue
    {
        return format!("queue {queue}");
    }

    let url = &subscription.endpoint;
    let host = if url.is_encrypted() { None } else { host_of(url) };
    match host {
        Some(host) => format!("webhook at {host}"),
        None => format!("{} endpoint", subscription.protocol),
    }
}

fn host_of(url: &str) -> Option<&str> {
    let rest = url
        .strip_prefix("https://")
        .or_else(|| url.strip_prefix("http://"))?;
    let (authority, tail) = rest.split_at(rest.find(['/', '?', '#']).unwrap_or(rest.len()));

    // A password with an unescaped delimiter would make its beginning look like the host.
    if tail.contains('@') {
        return None;
    }
    authority.rsplit('@').next()
}

/// Returns the detail of the note about the start of a replay.
fn replay_start(request: &ReplayRequest, receiver: &str) -> String {
    start_detail(
        &format!("to replay {} for {receiver}", period(request)),
        request.id,
    )
}

fn period(request: &ReplayRequest) -> String {
    let from = request
        .from
        .map_or_else(|| "the archive's start".to_owned(), WallTime::to_rfc3339);
    match request.to {
        Some(to) => format!("from {from} to {}", to.to_rfc3339()),
        None => format!("from {from}"),
    }
}

/// Returns the end of a detail that counts the messages lost with webhooks, if there are any.
fn lost(waiting: Option<u64>) -> String {
    match waiting {
        Some(messages @ 1..) => format!(", with {}", counted(messages, "waiting message")),
        Some(0) | None => String::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_servers_own_attributes_are_not_changes() {
        let mut new = Subscription::default();
        new.attributes
            .insert("holdfast:confirmation-type".into(), "text/plain".into());
        assert!(subscription_changes(&Subscription::default(), &new).is_empty());
    }

    #[test]
    fn only_the_host_of_a_webhook_is_shown() {
        for (url, host) in [
            (
                "https://user:secret@example.com:8443/secret?secret",
                Some("example.com:8443"),
            ),
            ("http://example.com?secret", Some("example.com")),
            ("https://user:secret/more@example.com/", None),
            ("somebody@example.com", None),
        ] {
            assert_eq!(host_of(url), host, "{url}");
        }
    }
}
