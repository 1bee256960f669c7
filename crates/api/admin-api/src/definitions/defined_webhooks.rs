//! Webhooks of the plain HTTP API in the definitions document. SNS can change their attributes, but cannot create them.

use api_core::ApiCore;
use queue_core::Subscription;
use rest_api::RestApi;
use serde_json::{Map, Value};
use sns_api::SnsApi;
use types::{TopicKey, masked_url};

use crate::definitions::defined_topics::{DefinedSubscription, WEBHOOK};
use crate::protocol::answer::AdminAnswer;
use crate::protocol::refusals::{invalid, refused};
use crate::protocol::request_context::RequestContext;
use crate::state::account_calls::call_sns;

/// A plain webhook that an import has to register.
pub(crate) struct DefinedWebhook<'a> {
    pub(crate) definition: &'a DefinedSubscription,
}

impl DefinedWebhook<'_> {
    /// Validates the webhook, and returns its subscription.
    pub(crate) fn check(
        &self,
        rest: &RestApi,
        context: &RequestContext,
        key: &TopicKey,
    ) -> Result<Subscription, AdminAnswer> {
        let read = rest.read_webhook(key, &context.host, &self.definition.endpoint, "");
        read.map_err(|error| invalid_webhook(error.to_string()))
    }

    /// Adds the subscription from [`check`](Self::check) to the topic, and sets the defined attributes.
    pub(crate) async fn register(
        &self,
        core: &ApiCore,
        sns: &SnsApi,
        context: &RequestContext,
        key: &TopicKey,
        subscription: &Subscription,
    ) -> Result<(), AdminAnswer> {
        let topic = core.broker().current_topic(key).await;
        let topic = topic.map_err(|error| refused(&error))?;
        topics::check_message_size(&topic, WEBHOOK).map_err(invalid_webhook)?;

        let subscribed = core.publisher().subscribe(key, subscription, None).await;
        let (topic, number) = subscribed.map_err(|error| refused(&error))?;

        let arn = key.arn(&core.options().region);
        for step in self.definition.changes(&arn, &topic, number) {
            call_sns(sns, context, key.tenant, step.action, &step.input).await?;
        }
        Ok(())
    }

    /// Returns the new values for the report.
    pub(crate) fn changes(&self) -> Map<String, Value> {
        let endpoint = &self.definition.endpoint;
        let url = masked_url(endpoint).unwrap_or_else(|| endpoint.clone());
        Map::from_iter([("Endpoint".to_owned(), url.into())])
    }
}

fn invalid_webhook(cause: String) -> AdminAnswer {
    invalid("the webhook is not valid", cause, "correct it in the file")
}
