//! Unsubscribe: deletes a subscription.

use queue_core::{Subscription, Texts, TopicError, TopicStep};
use topics::DEFAULT_QUEUE_TAG;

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
            "One that was confirmed with `AuthenticateOnUnsubscribe`, or added as a webhook over REST, can be deleted only by the owner.",
        ],
    };

    async fn run<'a>(context: &'a Context<'a>) -> Reply {
        let (key, id) = arn::subscription(context.required("SubscriptionArn")?, context.api.options())?;
        if let Some(topic) = context.find(&key).await?
            && let Ok(number) = subscription::number(&topic, id)
        {
            if only_owner_may_delete(&topic.subscriptions[&number]) {
                context.check_owner(&key)?;
            }
            let queue = topic.subscriptions[&number].queue.as_ref();
            let is_default = topic.tags.contains_key(DEFAULT_QUEUE_TAG)
                && queue.is_some_and(|queue| queue.as_str() == key.name.as_str());
            // The tag goes first, or the next REST publish would subscribe the default queue again.
            let untag = is_default.then(|| TopicStep::Tag {
                set: Texts::new(),
                remove: vec![DEFAULT_QUEUE_TAG.into()],
            });
            for step in untag.into_iter().chain([TopicStep::Unsubscribe { number }]) {
                let result = context.broker().change_topic(&key, step).await;
                if result != Err(TopicError::NoSuchTopic.into()) {
                    result?;
                }
            }
            if context.account().is_err() {
                tracing::info!(topic = %key, "an unsigned request has deleted a subscription");
            }
        }
        context.reply(&())
    }
}

/// A webhook that was added over REST has no confirmation in which to ask for that.
fn only_owner_may_delete(subscription: &Subscription) -> bool {
    subscription.attributes.contains_key(subscription::AUTHENTICATED)
        || (subscription.owns_queue && !subscription::is_http(&subscription.protocol))
}
