//! The registration of a plain webhook, and the confirmation of an SNS subscription.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::paths::TopicPath;
use crate::route::{Method, Nothing, Route};

/// Adds a plain webhook to a topic.
#[derive(Debug)]
pub struct CreateWebhook;

impl Route for CreateWebhook {
    const METHOD: Method = Method::POST;
    const PATH: &'static str = "/api/v1/topics/{tenant}/{topic}/webhooks";
    type Path = TopicPath;
    type Query = Nothing;
    type Body = NewWebhook;
    type Reply = CreatedWebhook;
}

/// A plain webhook, which needs no confirmation
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NewWebhook {
    /// The http or https URL that gets the messages
    pub url: String,
    /// The secret that signs the requests; without a secret, they are not signed
    #[serde(default)]
    pub secret: String,
    /// Attributes as for SetSubscriptionAttributes
    #[serde(default)]
    pub attributes: BTreeMap<String, String>,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct CreatedWebhook {
    /// The ARN of the webhook's subscription
    pub arn: String,
}

/// Sends the confirmation request of a pending subscription again.
#[derive(Debug)]
pub struct ResendConfirmation;

impl Route for ResendConfirmation {
    const METHOD: Method = Method::POST;
    const PATH: &'static str = "/api/v1/topics/{tenant}/{topic}/confirmations";
    type Path = TopicPath;
    type Query = Nothing;
    type Body = PendingSubscription;
    type Reply = PendingSubscription;
}

/// A subscription of an HTTP endpoint that has not confirmed yet
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct PendingSubscription {
    /// The number of the subscription within its topic
    pub number: u32,
}
