//! The topics, subscriptions and archives of the configuration file: created at startup if they are missing, and never
//! changed.

use api_router::Api;
use broker::{Broker, BrokerError};
use config::{ConfigError, DeclaredSubscription, DeclaredTopic, Options};
use queue_core::{ARCHIVE_POLICY, Subscription, Texts, TopicError};
use serde_json::{Value, json};
use topics::{FILTER_POLICY, FILTER_POLICY_SCOPE, Filter, archive_policy_seconds, configure_archive};
use tracing::{info, warn};
use types::{QueueArn, TopicKey};

const DEDUPLICATION: &str = "ContentBasedDeduplication";
const REDRIVE_POLICY: &str = "RedrivePolicy";

/// Returns the options if all their filter policies are valid.
pub(crate) fn check_filters(options: Options) -> Result<Options, ConfigError> {
    for topic in &options.declared_topics {
        for subscription in &topic.subscriptions {
            Filter::from_attributes(&filter_attributes(subscription)).map_err(|error| ConfigError {
                what: format!(
                    "the filter for \"{}\" in the topic \"{}\" is invalid",
                    subscription.queue, topic.key.name
                ),
                cause: error.to_string(),
                origins: vec![subscription.origin.clone()],
                hint: r#"write an SNS filter policy, such as filter = '{"kind": ["paid"]}'"#.to_owned(),
            })?;
        }
    }
    Ok(options)
}

/// Creates a topic and its subscriptions if they are missing, and logs differences from the file. Calling this again
/// completes an interrupted call.
pub(crate) async fn declare(api: &Api, broker: &Broker, declared: &DeclaredTopic) -> Result<(), BrokerError> {
    let key = &declared.key;
    let deduplicates = declared
        .content_based_deduplication
        .map(|it_does| it_does.to_string());

    let topic = match broker.current_topics_of(key.tenant).await?.get(key) {
        Some(topic) => topic,
        None => {
            let mut attributes: Texts = key
                .name
                .is_fifo()
                .then(|| ("FifoTopic".into(), "true".into()))
                .into_iter()
                .collect();
            attributes.extend(
                deduplicates
                    .as_deref()
                    .map(|value| (DEDUPLICATION.into(), value.into())),
            );
            let topic = api.core.publisher().create(key, attributes, Texts::new()).await?;
            info!(topic = %key, "created a topic from the configuration file");
            topic
        }
    };

    if let Some(file) = &deduplicates {
        compare(
            key,
            None,
            DEDUPLICATION,
            [value_or(&topic.attributes, DEDUPLICATION, "false"), file],
        );
    }

    for subscription in &declared.subscriptions {
        let queue = &subscription.queue;
        let wanted = subscription_of(api, key, subscription);
        let Some(number) = topic.find(&wanted) else {
            api.core.publisher().subscribe(key, &wanted, None).await?;
            info!(topic = %key, %queue, "created a subscription from the configuration file");
            continue;
        };

        let both = [&*topic.subscriptions[&number], &wanted];
        let queue = Some(queue.as_str());
        let raw = both.map(|one| if one.is_raw { "true" } else { "false" });
        compare(key, queue, "RawMessageDelivery", raw);
        for (name, default) in [
            (FILTER_POLICY, "{}"),
            (FILTER_POLICY_SCOPE, "MessageAttributes"),
            (REDRIVE_POLICY, "{}"),
        ] {
            compare(
                key,
                queue,
                name,
                both.map(|one| value_or(&one.attributes, name, default)),
            );
        }
    }
    Ok(())
}

/// Creates the archive of an existing topic if the file declares one and the topic has none. Logs a retention that
/// differs from the file.
pub(crate) async fn declare_archive(broker: &Broker, declared: &DeclaredTopic) -> Result<(), BrokerError> {
    let key = &declared.key;
    let Some(seconds) = declared.archive_seconds else {
        return Ok(());
    };

    let topic = broker.current_topics_of(key.tenant).await?.get(key);
    let topic = topic.ok_or(TopicError::NoSuchTopic)?;
    let stored = match (topic.archive, topic.attributes.get(ARCHIVE_POLICY)) {
        (Some(archive), _) => Some(archive.retention_seconds),
        // The leader creates a missing archive that a stored policy describes.
        (None, Some(policy)) if key.name.is_fifo() => archive_policy_seconds(policy),
        (None, _) => None,
    };

    if let Some(stored) = stored {
        let [stored, file] = [stored, seconds].map(|seconds| format!("{seconds}s"));
        compare(key, None, "archive", [stored.as_str(), file.as_str()]);
        return Ok(());
    }

    broker
        .change_topic(key, configure_archive(key, Some(seconds)))
        .await?;
    info!(topic = %key, "created an archive from the configuration file");
    Ok(())
}

fn subscription_of(api: &Api, key: &TopicKey, subscription: &DeclaredSubscription) -> Subscription {
    let queue = &subscription.queue;
    let arn = |queue| QueueArn {
        region: api.core.options().region.clone(),
        key: key.queue(queue),
    };

    let mut attributes = filter_attributes(subscription);
    if let Some(dead) = &subscription.dead_letter_queue {
        let policy = json!({ "deadLetterTargetArn": arn(dead).to_string() });
        attributes.insert(REDRIVE_POLICY.into(), policy.to_string().into());
    }

    Subscription {
        protocol: "sqs".into(),
        endpoint: arn(queue).to_string().into(),
        queue: Some(queue.clone()),
        is_raw: subscription.is_raw,
        dead_letter_queue: subscription.dead_letter_queue.clone(),
        attributes,
        principal: key.tenant.to_string().into(),
        ..Subscription::default()
    }
}

fn filter_attributes(subscription: &DeclaredSubscription) -> Texts {
    let policy = subscription
        .filter
        .as_deref()
        .map(|policy| (FILTER_POLICY, policy));
    let scope = subscription
        .filters_body
        .then_some((FILTER_POLICY_SCOPE, "MessageBody"));
    policy
        .into_iter()
        .chain(scope)
        .map(|(name, value)| (name.into(), value.into()))
        .collect()
}

fn value_or<'a>(attributes: &'a Texts, name: &str, default: &'a str) -> &'a str {
    attributes.get(name).map_or(default, |value| value)
}

fn compare(topic: &TopicKey, queue: Option<&str>, attribute: &str, [stored, file]: [&str; 2]) {
    // Compare as JSON, so that formatting differences are ignored.
    let meaning = |text: &str| serde_json::from_str::<Value>(text).unwrap_or_else(|_| text.into());
    if meaning(stored) != meaning(file) {
        warn!(%topic, queue, attribute, stored, file, "a topic differs from the configuration file and stays as it is: change one of the two");
    }
}
