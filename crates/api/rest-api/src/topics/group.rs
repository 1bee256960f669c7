//! Consumer groups. Each group is a queue named `TOPIC--GROUP`, subscribed to the topic with raw delivery (no SNS
//! envelope).

use std::collections::BTreeMap;

use api_core::{Access, ApiError, Context, Reply, queue_url};
use broker::BrokerError;
use http::StatusCode;
use queue_core::{FILTERED_GROUP_TAG, QueueError, ReplayRequest, Subscription, Texts, TopicStep};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use topics::{FILTER_POLICY, FILTER_POLICY_SCOPE, Filter, parse_replay_end};
use types::{QueueKey, WallTime};

use super::name::{Name, check_spelling, groups, tagged_name};
use super::parameters::{StatusAnswer, reply};
use super::queue::delete_if_present;
use super::topic::{self, check_may_create, ensure_queue, subscription_number};
use crate::call::{Call, CallParams};
use crate::calls::{EmptyBody, invalid};
use crate::shape::Shape;

/// Maximum combined length of a filter's key and value.
const FILTER_BYTES_MAX: usize = 1_024;

/// The position from which a new group starts reading.
#[derive(Debug, Deserialize, JsonSchema)]
#[serde(
    untagged,
    expecting = "from must be latest, earliest, a time, or a duration such as 2h"
)]
pub(super) enum Start {
    Named(NamedStart),
    /// A time in the topic's archive, or a duration before now.
    Time(String),
}

/// A start that is not a time.
#[derive(Debug, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub(super) enum NamedStart {
    Earliest,
    Latest,
}

/// A consumer group, as described by a request.
pub(super) struct Group<'a> {
    topic: &'a Name,
    given: &'a str,
    pub(super) queue: QueueKey,
    is_from_earliest: bool,
    /// The time from which a new group gets the messages of the topic's archive.
    replay_from: Option<WallTime>,
    /// Filter attributes of the group's subscription.
    filter: Texts,
}

impl<'a> Group<'a> {
    pub(super) fn new(
        context: &Context<'_>,
        topic: &'a Name,
        given: &'a str,
        from: Option<&Start>,
        filter: [Option<&str>; 2],
    ) -> Result<Self, ApiError> {
        let is_from_earliest = matches!(from, Some(Start::Named(NamedStart::Earliest)));
        let replay_from = match from {
            Some(Start::Time(text)) => {
                let time = parse_replay_end(text, context.broker.wall_now());
                Some(time.map_err(|reason| {
                    invalid(&format!("from takes latest, earliest or a time, and {reason}."))
                })?)
            }
            Some(Start::Named(_)) | None => None,
        };

        let filter = filter_attributes(filter)?;
        Ok(Self {
            topic,
            given,
            queue: topic.group_queue(given)?,
            is_from_earliest,
            replay_from,
            filter,
        })
    }

    /// Checks that the caller may read from the group, and creates the group if necessary.
    pub(super) async fn join(&self, context: &Context<'_>, may_create_topic: bool) -> Result<(), ApiError> {
        let find = || {
            // Ignore the error: if this instance does not hold the partition, the calls below report the same error.
            let topic = context
                .broker
                .topics_of(self.queue.tenant)
                .ok()?
                .get(&self.topic.topic)?;
            Some((subscription_number(&topic, &self.queue)?, topic))
        };
        if find().is_none() {
            context.broker.current_topics_of(self.queue.tenant).await?;
        }

        // An access key that is scoped to the topic may read existing groups, but may not create a group.
        if find().is_none() && context.authorise(self.topic.queue.clone()).is_ok() {
            check_may_create(context, "group")?;
        }
        context.authorise(self.queue.clone())?;

        let Some((number, topic)) = find() else {
            Box::pin(self.check_filter_is_not_lost(context)).await?;
            return Box::pin(self.create(context, may_create_topic)).await.map(drop);
        };
        self.topic.check(&topic)?;
        check_spelling(self.given, &spelling(context, &self.queue, self.given).await?)?;
        self.finish(context, number, &topic.subscriptions[&number]).await
    }

    /// Rejects a request without a filter if the group had a filter before it lost its subscription. The group would
    /// otherwise get every message from now on.
    async fn check_filter_is_not_lost(&self, context: &Context<'_>) -> Result<(), ApiError> {
        let tags = match context.broker.describe_queue(self.queue.clone()).await {
            Err(BrokerError::Queue(QueueError::NoSuchQueue)) => Vec::new(),
            found => found?.tags,
        };

        if self.filter.is_empty() && tags.iter().any(|(key, _)| **key == *FILTERED_GROUP_TAG) {
            return Err(ApiError::Conflict(format!(
                "The group {} had a filter, and is no longer subscribed to its topic. Create it again with its filter, or \
                 without one to get every message: POST /api/groups.",
                self.given
            )));
        }
        Ok(())
    }

    /// Creates the topic, the queue and the subscription, where missing. Returns whether the subscription already
    /// existed and had no older messages left to copy.
    pub(super) async fn create(
        &self,
        context: &Context<'_>,
        may_create_topic: bool,
    ) -> Result<bool, ApiError> {
        check_may_create(context, "group")?;
        let name = self.topic;
        let tag = format!("{} {}", name.given, self.given);

        // Check the queue first, so that a name collision does not leave a new topic behind.
        topic::find_queue(context, &self.queue, &tag).await?;
        let is_replayed = Box::pin(self.check_start(context)).await?;
        let is_backfilled = self.is_from_earliest && !is_replayed;
        let topic = topic::open(context, name, may_create_topic).await?;

        let endpoint = queue_url::arn(&context.options.region, &self.queue);
        topic::check_subscribe(context, &topic, "sqs", &endpoint)?;
        if is_backfilled {
            context.authorise_for("ReceiveMessage", &name.queue)?;
        }
        if is_backfilled
            && subscription_number(&topic, &name.queue)
                .or(subscription_number(&topic, &self.queue))
                .is_none()
        {
            return Err(invalid(
                "from=earliest copies from the default queue, and this topic has none.",
            ));
        }

        ensure_queue(context, &self.queue, &tag).await?;
        let existed = subscription_number(&topic, &self.queue)
            .is_some_and(|number| topic.subscriptions[&number].backfill.is_none());
        let wanted = Subscription {
            attributes: self.filter.clone(),
            ..topic::subscription(context, &self.queue)
        };
        let (topic, number) = if is_replayed {
            let request = ReplayRequest {
                id: context.broker.new_message_id(),
                from: self.replay_from,
                ..ReplayRequest::default()
            };
            Box::pin(
                context
                    .publisher
                    .subscribe_and_replay(&name.topic, &wanted, request),
            )
            .await?
        } else {
            let source = is_backfilled.then(|| name.queue.name.clone());
            context.publisher.subscribe(&name.topic, &wanted, source).await?
        };

        self.finish(context, number, &topic.subscriptions[&number])
            .await?;
        Ok(existed)
    }

    /// Checks the start of a new group, and returns whether the group begins with a replay of the topic's archive.
    async fn check_start(&self, context: &Context<'_>) -> Result<bool, ApiError> {
        if let Some(from) = self.replay_from {
            return self.check_replay(context, from).await.map(|()| true);
        }
        if !self.is_from_earliest {
            return Ok(false);
        }

        let topics = context.broker.current_topics_of(self.queue.tenant).await?;
        if topics
            .get(&self.topic.topic)
            .is_some_and(|topic| topic.archive.is_some())
        {
            return Ok(true);
        }

        if !self.filter.is_empty() || self.topic.topic.name.is_fifo() {
            return Err(invalid(
                "from=earliest cannot be used with a filter or a FIFO topic.",
            ));
        }
        Ok(false)
    }

    /// Checks that the topic's archive can be replayed from a time, so that a rejected group leaves no topic or queue
    /// behind. An existing group replays nothing, so its time may have left the archive.
    async fn check_replay(&self, context: &Context<'_>, from: WallTime) -> Result<(), ApiError> {
        let topic = topic::find(context, self.topic).await?;

        if subscription_number(&topic, &self.queue).is_none() {
            context
                .broker
                .archived_range(&topic.key, Some(from), None)
                .await?;
        }
        Ok(())
    }

    /// Checks that the existing subscription has the requested filter, and finishes copying older messages for
    /// `from=earliest`.
    async fn finish(&self, context: &Context<'_>, number: u32, known: &Subscription) -> Result<(), ApiError> {
        if self
            .filter
            .iter()
            .any(|(name, value)| known.attributes.get(name) != Some(value))
        {
            return Err(ApiError::Conflict(
                "The group exists, and does not have this filter.".to_owned(),
            ));
        }
        if self.is_from_earliest && known.backfill.is_some() {
            Box::pin(context.broker.backfill(&self.topic.topic, number)).await?;
        }
        Ok(())
    }
}

fn filter_attributes(filter: [Option<&str>; 2]) -> Result<Texts, ApiError> {
    let (key, value) = match filter {
        [None, None] => return Ok(Texts::new()),
        [Some(key), Some(value)] if key.len() + value.len() <= FILTER_BYTES_MAX => (key, value),
        _ => {
            return Err(invalid(
                "A filter needs both filter_key and filter_val, with at most 1,024 bytes together.",
            ));
        }
    };

    // A query string has no types, so a filter value such as `7` matches both the number and the string.
    let typed = value
        .parse::<Value>()
        .ok()
        .filter(|value| value.is_number() || value.is_boolean());
    let values: Vec<_> = [json!(value)].into_iter().chain(typed).collect();

    let attributes = Texts::from([
        (FILTER_POLICY.into(), json!({ key: values }).to_string().into()),
        (FILTER_POLICY_SCOPE.into(), "MessageBody".into()),
    ]);
    Filter::from_attributes(&attributes).map_err(|error| invalid(&error.to_string()))?;
    Ok(attributes)
}

/// Returns a group's name as the client spelled it at creation. Several spellings, such as `a.b` and `a-b`, map to the
/// same queue name, and `name` may be any of these spellings.
async fn spelling(context: &Context<'_>, queue: &QueueKey, name: &str) -> Result<String, ApiError> {
    if !name.contains(['-', '.', ':', '/']) {
        return Ok(name.to_owned());
    }
    let tags = match context.broker.describe_queue(queue.clone()).await {
        Err(BrokerError::Queue(QueueError::NoSuchQueue)) => Vec::new(),
        found => found?.tags,
    };
    Ok(tagged_group(&tags).unwrap_or(name).to_owned())
}

fn tagged_group(tags: &[(Box<str>, Box<str>)]) -> Option<&str> {
    Some(tagged_name(tags)?.split_once(' ')?.1)
}

pub(crate) struct AddGroup;

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Body {
    topic: String,
    group: String,
    /// `latest`, `earliest`, a time, or a duration ago
    from: Option<Start>,
    filter_key: Option<String>,
    filter_val: Option<String>,
}

#[derive(Serialize, JsonSchema)]
struct CreatedGroup<'a> {
    status: &'static str,
    /// The queue of the group.
    virtual_topic: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    note: Option<&'static str>,
    /// True if the group existed before this call.
    #[serde(skip_serializing_if = "Option::is_none")]
    already_exists: Option<bool>,
}

impl Call for AddGroup {
    const METHOD: &'static str = "POST";
    const PATH: &'static str = "/api/groups";
    const SUMMARY: &'static str = "Creates a group, and its topic if that is missing: 201. `virtual_topic` is the name of the group's queue.";
    const ACCESS: Access = Access::Owner;
    const SHAPE: Option<Shape> = Shape::new::<Body, CreatedGroup<'_>>(&[201]);
    type Body<'a> = Body;

    async fn run<'a>(context: &'a Context<'a>, _: CallParams<'a>, body: Body) -> Result<Reply, ApiError> {
        let name = Name::new(context, &body.topic)?;
        let group = Group::new(
            context,
            &name,
            &body.group,
            body.from.as_ref(),
            [body.filter_key.as_deref(), body.filter_val.as_deref()],
        )?;

        let existed = group.create(context, true).await?;
        let answer = CreatedGroup {
            status: "created",
            virtual_topic: group.queue.name.as_str(),
            note: (existed && (group.is_from_earliest || group.replay_from.is_some()))
                .then_some("The group already existed, so this call copied no messages."),
            already_exists: existed.then_some(true),
        };
        Ok(reply(context, StatusCode::CREATED, &answer))
    }
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct Query {
    topic: String,
    #[serde(default)]
    group: String,
}

pub(crate) struct ShowGroups;

#[derive(Serialize, JsonSchema)]
struct Groups {
    topic: String,
    groups: Vec<String>,
}

impl Call for ShowGroups {
    const METHOD: &'static str = "GET";
    const PATH: &'static str = "/api/groups";
    const SUMMARY: &'static str = "Lists the names of a topic's `groups`.";
    const HAS_QUERY: bool = true;
    const UNLISTED_FIELDS: &'static [&'static str] = &["group"];
    const ACCESS: Access = Access::OwnerOrAllowed("GetQueueAttributes");
    const SHAPE: Option<Shape> = Shape::new::<Query, Groups>(&[200]);
    type Body<'a> = EmptyBody;

    async fn run<'a>(
        context: &'a Context<'a>,
        params: CallParams<'a>,
        _: EmptyBody,
    ) -> Result<Reply, ApiError> {
        let name = Name::new(context, &params.options::<Query>()?.topic)?;
        context.authorise(name.queue.clone())?;

        let listing = context.broker.listing(name.topic.tenant).await;
        let topic = topic::find(context, &name).await?;
        let mut names: BTreeMap<_, _> = groups(&topic)
            .map(|(group, queue)| (queue.clone(), group.to_owned()))
            .collect();
        let queues: Vec<_> = names.keys().cloned().collect();
        let described = listing.describe(&queues, |queue, found| {
            names.extend(tagged_group(&found.tags).map(|group| (queue.clone(), group.to_owned())));
        });
        described.await?;

        let mut names: Vec<_> = names.into_values().collect();
        names.sort();
        Ok(context.reply(&Groups {
            topic: name.given,
            groups: names,
        }))
    }
}

pub(crate) struct RemoveGroup;

impl Call for RemoveGroup {
    const METHOD: &'static str = "DELETE";
    const PATH: &'static str = "/api/groups";
    const SUMMARY: &'static str = "Deletes a group with its queue and messages.";
    const HAS_QUERY: bool = true;
    const ACCESS: Access = Access::Owner;
    const SHAPE: Option<Shape> = Shape::new::<Query, StatusAnswer>(&[200]);
    type Body<'a> = EmptyBody;

    async fn run<'a>(
        context: &'a Context<'a>,
        params: CallParams<'a>,
        _: EmptyBody,
    ) -> Result<Reply, ApiError> {
        let Query { topic, group } = params.options()?;
        let name = Name::new(context, &topic)?;
        let queue = name.group_queue(&group)?;
        let topic = topic::find(context, &name).await?;
        let number = subscription_number(&topic, &queue)
            .ok_or_else(|| ApiError::NotFound(format!("The group {group} does not exist.")))?;
        check_spelling(&group, &spelling(context, &queue, &group).await?)?;
        context.check_denial("DeleteQueue", &queue)?;

        // Remove the subscription last, so that a retry still finds the group.
        delete_if_present(context, queue).await?;
        context
            .broker
            .change_topic(&name.topic, TopicStep::Unsubscribe { number })
            .await?;
        Ok(context.reply(&StatusAnswer { status: "deleted" }))
    }
}
