//! Unsubscribe: deletes a subscription.

use queue_core::{Subscription, Texts, TopicError, TopicStep};
use topics::{Cancellation, DEFAULT_QUEUE_TAG};
use types::TopicKey;

use super::{Action, Doc, SUBSCRIPTION_ARN, optional};
use crate::context::{Access, Context, Reply};
use crate::error::invalid;
use crate::{arn, subscription};

pub(crate) struct Unsubscribe;

impl Action for Unsubscribe {
    const ACCESS: Access = Access::Bearer;
    const DOC: Doc = Doc {
        summary: "Deletes a subscription.",
        parameters: &[
            SUBSCRIPTION_ARN,
            optional(
                "Force",
                "Not in SNS. With `true`, the owner can delete a pending subscription.",
            ),
        ],
        errors: &[],
        notes: &[
            "Deleting a missing subscription succeeds. Deleting a pending one is refused.",
            "After an unsigned request, an HTTP endpoint gets an `UnsubscribeConfirmation` with which it can restore its \
             subscription for two days.",
            "One that was confirmed with `AuthenticateOnUnsubscribe`, or added as a webhook over REST, can be deleted only by the owner.",
        ],
    };

    async fn run<'a>(context: &'a Context<'a>) -> Reply {
        let (key, id) = arn::subscription(context.required("SubscriptionArn")?, context.api.options())?;
        if let Some(topic) = context.find(&key).await?
            && let Ok(number) = subscription::number(&topic, id)
        {
            let known = &topic.subscriptions[&number];
            if known.is_pending && !context.is_set("Force") && !context.is_operator() {
                return Err(invalid(
                    "SubscriptionArn Reason: Cannot unsubscribe a subscription that is pending confirmation",
                ));
            }
            if known.is_pending || only_owner_may_delete(known) {
                context.check_owner(&key)?;
            }

            let queue = known.queue.as_ref();
            let is_default = topic.tags.contains_key(DEFAULT_QUEUE_TAG)
                && queue.is_some_and(|queue| queue.as_str() == key.name.as_str());
            // If this is the default queue's subscription, remove the topic's default-queue tag first. Otherwise the
            // next REST publish would subscribe the queue again.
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

            if context.is_unsigned() {
                tracing::info!(topic = %key, "an unsigned request has deleted a subscription");
                notify_endpoint(context, &key, number, known).await;
            }
        }
        context.reply(&())
    }
}

/// Stores a record from which the endpoint can restore the deleted subscription. The record makes the leader send an
/// UnsubscribeConfirmation. If storing fails, for example in a full account, the subscription stays deleted.
async fn notify_endpoint(context: &Context<'_>, key: &TopicKey, number: u32, deleted: &Subscription) {
    let broker = context.broker();
    if !subscription::is_http(&deleted.protocol) || deleted.is_pending {
        return;
    }

    let restorable = Subscription {
        secret: subscription::new_token(context, &key.name).as_bytes().into(),
        ..deleted.clone()
    };
    let stored = async {
        let cancellation = Cancellation::new(broker, key, number, restorable).await?;
        broker.change_topic(key, cancellation.store(None)).await
    };
    if let Err(error) = stored.await {
        tracing::warn!(topic = %key, %error, "cannot tell an endpoint that its subscription was deleted");
    }
}

/// Returns whether only the owner may delete the subscription. This is always true of a webhook added over REST, which
/// has no confirmation step in which to request `AuthenticateOnUnsubscribe`.
fn only_owner_may_delete(subscription: &Subscription) -> bool {
    subscription.attributes.contains_key(subscription::AUTHENTICATED)
        || (subscription.owns_queue && !subscription::is_http(&subscription.protocol))
}
