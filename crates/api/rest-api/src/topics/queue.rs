//! Lists, empties, deletes and redrives queues.

use std::collections::BTreeSet;

use api_core::{Access, ApiError, Context, Reply, Subject};
use broker::BrokerError;
use queue_core::{QueueError, TopicStep};
use schemars::JsonSchema;
use serde::Serialize;
use types::{QueueKey, limits};

use super::name::{Name, given_name};
use super::parameters::{NamedQueue, StatusAnswer};
use super::topic::{self, AddTopic, PageQuery, subscription_number};
use super::webhook::webhooks;
use crate::call::{Call, CallParams};
use crate::calls::EmptyBody;
use crate::shape::Shape;

pub(crate) struct AddQueue;

impl Call for AddQueue {
    const METHOD: &'static str = "POST";
    const PATH: &'static str = "/api/queues";
    const SUMMARY: &'static str = "Does the same as `POST /api/topics`.";
    const ACCESS: Access = AddTopic::ACCESS;
    const SHAPE: Option<Shape> = AddTopic::SHAPE;
    type Body<'a> = topic::Body;

    async fn run<'a>(
        context: &'a Context<'a>,
        params: CallParams<'a>,
        body: topic::Body,
    ) -> Result<Reply, ApiError> {
        AddTopic::run(context, params, body).await
    }
}

pub(crate) struct ShowQueues;

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "PascalCase")]
struct Row {
    #[serde(skip)]
    key: QueueKey,
    name: String,
    message_count: u64,
    in_flight: u64,
    #[serde(rename = "IsDLQ")]
    is_dlq: bool,
    has_webhooks: bool,
}

impl Call for ShowQueues {
    const METHOD: &'static str = "GET";
    const PATH: &'static str = "/api/queues";
    const SUMMARY: &'static str = "Lists up to 1,000 queues as an array: `Name`, `MessageCount`, `InFlight`, `HasWebhooks`, and `IsDLQ` for the dead-letter \
        queues of those listed.";
    const HAS_QUERY: bool = true;
    const ACCESS: Access = Access::Owner;
    const SHAPE: Option<Shape> = Shape::new::<PageQuery, Vec<Row>>(&[200]);
    type Body<'a> = EmptyBody;

    async fn run<'a>(
        context: &'a Context<'a>,
        params: CallParams<'a>,
        _: EmptyBody,
    ) -> Result<Reply, ApiError> {
        let broker = context.broker;
        let after = PageQuery::name(context, params)?.map(|name| name.queue.name);
        let listing = broker.listing(context.principal.tenant).await;
        let page = broker
            .list_queues(
                context.principal.tenant,
                String::new(),
                after,
                limits::LIST_QUEUES_PAGE_MAX,
            )
            .await?;
        let topics = broker.current_topics_of(context.principal.tenant).await?;

        let mut rows = Vec::new();
        let mut dead = BTreeSet::new();
        let mut counted = Vec::new();
        let described = listing.describe(&page.names, |name, queue| {
            counted.push((name.clone(), queue.counters));
            dead.extend(
                queue
                    .attributes
                    .redrive_policy
                    .map(|policy| policy.dead_letter_queue),
            );
        });
        described.await?;

        for (name, counters) in counted {
            let name = Name::new(context, name.as_str())?;
            let topic = topics.get(&name.topic);
            rows.push(Row {
                key: name.queue,
                name: topic
                    .as_ref()
                    .map_or(name.given, |topic| given_name(topic).to_owned()),
                message_count: counters.visible + counters.delayed,
                in_flight: counters.in_flight,
                is_dlq: false,
                has_webhooks: topic.is_some_and(|topic| webhooks(&topic).next().is_some()),
            });
        }

        for row in &mut rows {
            row.is_dlq = dead.contains(&row.key);
        }
        Ok(context.reply(&rows))
    }
}

pub(crate) struct EmptyQueue;

impl Call for EmptyQueue {
    const METHOD: &'static str = "DELETE";
    const PATH: &'static str = "/api/queues/purge";
    const SUMMARY: &'static str = "Deletes all messages of a queue.";
    const HAS_QUERY: bool = true;
    const ACCESS: Access = Access::Policy("PurgeQueue");
    const SHAPE: Option<Shape> = Shape::new::<NamedQueue, StatusAnswer>(&[200]);
    type Body<'a> = EmptyBody;

    async fn run<'a>(
        context: &'a Context<'a>,
        params: CallParams<'a>,
        _: EmptyBody,
    ) -> Result<Reply, ApiError> {
        let name = named(context, params).await?;
        let subject = Subject {
            queue: &name.given,
            ..Subject::default()
        };
        context
            .broker
            .purge_queue(name.queue.clone())
            .await
            .map_err(|error| ApiError::from_broker(error, subject))?;
        Ok(context.reply(&StatusAnswer { status: "purged" }))
    }
}

pub(crate) struct RemoveQueue;

impl Call for RemoveQueue {
    const METHOD: &'static str = "DELETE";
    const PATH: &'static str = "/api/queues/delete";
    const SUMMARY: &'static str = "Deletes a topic with its default queue and webhooks; the queues of its groups keep their messages. If no topic has the \
        name, deletes the queue or group of that name. 409 if the topic has an archive.";
    const HAS_QUERY: bool = true;
    const ACCESS: Access = Access::Owner;
    const SHAPE: Option<Shape> = Shape::new::<NamedQueue, StatusAnswer>(&[200]);
    type Body<'a> = EmptyBody;

    async fn run<'a>(
        context: &'a Context<'a>,
        params: CallParams<'a>,
        _: EmptyBody,
    ) -> Result<Reply, ApiError> {
        let broker = context.broker;
        let name = named(context, params).await?;

        if let Some(topic) = broker.topics_of(name.topic.tenant)?.get(&name.topic) {
            let has_queue =
                topic::has_default_queue(&topic) || subscription_number(&topic, &name.queue).is_some();
            topic::check_delete(context, &topic)?;
            if has_queue {
                context.check_denial("DeleteQueue", &name.queue)?;
            }

            // Delete the topic first, or the next publish would create the queue again.
            broker.change_topic(&name.topic, TopicStep::Delete).await?;
            if has_queue {
                delete_if_present(context, name.queue).await?;
            }
        } else {
            context.check_denial("DeleteQueue", &name.queue)?;
            if let Some((topic, number)) = context.group_of(&name.queue) {
                broker
                    .change_topic(&topic, TopicStep::Unsubscribe { number })
                    .await?;
            }
            broker.delete_queue(name.queue).await?;
        }

        Ok(context.reply(&StatusAnswer { status: "deleted" }))
    }
}

pub(crate) struct RedriveQueue;

#[derive(Serialize, JsonSchema)]
struct Redriven {
    status: &'static str,
    redriven_messages: u64,
}

impl Call for RedriveQueue {
    const METHOD: &'static str = "POST";
    const PATH: &'static str = "/api/queues/redrive";
    const SUMMARY: &'static str =
        "Starts to move a queue's dead letters back into it. `redriven_messages` says how many there are.";
    const HAS_QUERY: bool = true;
    const ACCESS: Access = Access::Owner;
    const SHAPE: Option<Shape> = Shape::new::<NamedQueue, Redriven>(&[200]);
    type Body<'a> = EmptyBody;

    async fn run<'a>(
        context: &'a Context<'a>,
        params: CallParams<'a>,
        _: EmptyBody,
    ) -> Result<Reply, ApiError> {
        let broker = context.broker;
        let queue = named(context, params).await?.queue;
        let policy = broker
            .describe_queue(queue.clone())
            .await?
            .attributes
            .redrive_policy;
        let dead = policy
            .map(|policy| policy.dead_letter_queue)
            .filter(|dead| *dead != queue);
        let dead =
            dead.ok_or_else(|| ApiError::NotFound("The queue has no dead-letter queue.".to_owned()))?;

        let owners = Box::pin(broker.dead_letter_owners(&dead)).await?;
        if broker.is_shared_dead_letter_queue(&dead, &owners).await? {
            return Err(ApiError::Conflict(
                "Other queues share the dead-letter queue: use StartMessageMoveTask.".to_owned(),
            ));
        }
        context.check_denial("StartMessageMoveTask", &dead)?;

        let count = broker.describe_queue(dead.clone()).await?.counters.visible;
        broker
            .start_move_task(dead, broker.new_message_id(), Some(queue), None)
            .await?;
        Ok(context.reply(&Redriven {
            status: "success",
            redriven_messages: count,
        }))
    }
}

/// Parses the `queue` parameter and checks the caller's permission. Rejects a name that maps to an existing topic that
/// was created with a different spelling.
async fn named(context: &Context<'_>, params: CallParams<'_>) -> Result<Name, ApiError> {
    let name = Name::new(context, &params.options::<NamedQueue>()?.queue)?;
    context.authorise(name.queue.clone())?;
    if let Some(topic) = context
        .broker
        .current_topics_of(name.topic.tenant)
        .await?
        .get(&name.topic)
    {
        name.check(&topic)?;
    }
    Ok(name)
}

pub(super) async fn delete_if_present(context: &Context<'_>, queue: QueueKey) -> Result<(), BrokerError> {
    match context.broker.delete_queue(queue).await {
        Err(BrokerError::Queue(QueueError::NoSuchQueue)) => Ok(()),
        deleted => deleted,
    }
}
