//! Unsubscribe: deletes a subscription.

use queue_core::{TopicError, TopicStep};

use super::{Action, Doc, SUBSCRIPTION_ARN};
use crate::context::{Access, Context, Reply};
use crate::{arn, subscription};

pub(crate) struct Unsubscribe;

impl Action for Unsubscribe {
    const ACCESS: Access = Access::Bearer;
    const DOC: Doc = Doc {
        summary: "Deletes a subscription.",
        parameters: &[SUBSCRIPTION_ARN],
        errors: &[],
        notes: &[
            "Deleting a missing subscription succeeds.",
            "One that was confirmed with `AuthenticateOnUnsubscribe` can be deleted only by the owner.",
        ],
    };

    async fn run<'a>(context: &'a Context<'a>) -> Reply {
        let (key, id) = arn::subscription(context.required("SubscriptionArn")?, context.api.options())?;
        if let Some(topic) = context.find(&key).await?
            && let Ok(number) = subscription::number(&topic, id)
        {
            if topic.subscriptions[&number]
                .attributes
                .contains_key(subscription::AUTHENTICATED)
            {
                context.check_owner(&key)?;
            }
            let result = context
                .broker()
                .change_topic(&key, TopicStep::Unsubscribe { number })
                .await;
            if result != Err(TopicError::NoSuchTopic.into()) {
                result?;
            }
        }
        context.reply(&())
    }
}
