//! `GET /api/v1/topics/{tenant}/{topic}/subscriptions`.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::Serialize;

use crate::endpoint::{AdminAnswer, AdminApi, Call, Endpoint, Method, Nothing};
use crate::subscriptions::{Subscriber, TopicPath, find_queue, settings};

pub(crate) struct ListSubscriptions;

#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct SubscriptionList {
    subscriptions: Vec<Subscription>,
}

#[derive(Debug, Serialize, JsonSchema)]
struct Subscription {
    arn: String,
    #[serde(flatten)]
    subscriber: Subscriber,
    /// ok, pending (not confirmed yet), queue_missing, or unsupported (its protocol gets no messages)
    state: &'static str,
    /// Attributes as for SetSubscriptionAttributes
    attributes: BTreeMap<String, String>,
}

impl Endpoint for ListSubscriptions {
    const METHOD: Method = Method::GET;
    const PATH: &'static str = "/api/v1/topics/{tenant}/{topic}/subscriptions";
    const SUMMARY: &'static str = "Lists the subscriptions of a topic with their filters";
    type Path = TopicPath;
    type Query = Nothing;
    type Body = Nothing;
    type Reply = SubscriptionList;

    async fn run(api: &AdminApi, call: Call<Self>) -> Result<SubscriptionList, AdminAnswer> {
        let (topic, queues) = api.topic(&call.path).await?;
        let arn = topic.key.arn(&api.sqs.options().region);
        let shown = topic.subscriptions.iter().map(|(number, one)| Subscription {
            arn: format!("{arn}:{}", topic.subscription_id(*number)),
            subscriber: Subscriber::of(one),
            state: match &one.queue {
                None => "unsupported",
                Some(_) if one.is_pending => "pending",
                Some(name) if find_queue(&queues, &topic.key.queue(name)).is_none() => "queue_missing",
                Some(_) => "ok",
            },
            attributes: settings(one),
        });
        Ok(SubscriptionList {
            subscriptions: shown.collect(),
        })
    }
}
