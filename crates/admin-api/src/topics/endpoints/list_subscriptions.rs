//! `GET /api/v1/topics/{tenant}/{topic}/subscriptions`.

use std::slice;

use schemars::JsonSchema;
use serde::Serialize;

use crate::routing::endpoint::{Access, AdminAnswer, AdminApi, Call, Endpoint, Method, Nothing};
use crate::topics::subscription_rows::{SubscriptionRow, SubscriptionRows};
use crate::topics::subscriptions::TopicPath;

pub(crate) struct ListSubscriptions;

#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct SubscriptionList {
    subscriptions: Vec<SubscriptionRow>,
}

impl Endpoint for ListSubscriptions {
    const METHOD: Method = Method::GET;
    const PATH: &'static str = "/api/v1/topics/{tenant}/{topic}/subscriptions";
    const SUMMARY: &'static str = "Lists the subscriptions of a topic with their filters";
    const ACCESS: Access = Access::Viewer;
    type Path = TopicPath;
    type Query = Nothing;
    type Body = Nothing;
    type Reply = SubscriptionList;

    async fn run(api: &AdminApi, call: Call<Self>) -> Result<SubscriptionList, AdminAnswer> {
        let (topic, sample) = api.topic(&call.path).await?;
        let rows = SubscriptionRows::new(api, &sample, slice::from_ref(&topic), None).await?;
        Ok(SubscriptionList {
            subscriptions: rows.of(&topic, usize::MAX),
        })
    }
}
