//! GetSubscriptionAttributes: returns the attributes of a subscription.

use queue_core::{Texts, TopicError};
use serde::Serialize;

use super::{Action, Doc, SUBSCRIPTION_ARN};
use crate::context::{Context, Reply};
use crate::error::Code;
use crate::subscription::{self, replay_policy};

pub(crate) struct GetSubscriptionAttributes;

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Response {
    attributes: Texts,
}

impl Action for GetSubscriptionAttributes {
    const DOC: Doc = Doc {
        summary: "Returns the attributes of a subscription.",
        parameters: &[SUBSCRIPTION_ARN],
        errors: &[Code::NotFound],
        notes: &[
            "Always shown: `ConfirmationWasAuthenticated`, `Endpoint`, `Owner`, `PendingConfirmation`, `Protocol`, \
             `RawMessageDelivery`, `SubscriptionArn`, `SubscriptionPrincipal`, `TopicArn`. Others are shown if set, \
             `FilterPolicyScope` only with a policy.",
            "`DeliveryPolicy` has `null` for the members that are not set, and `false` for `guaranteed`.",
            "`EffectiveDeliveryPolicy` is shown for an HTTP endpoint, and for any subscription with a `DeliveryPolicy`.",
            "On a FIFO topic, `ReplayStatus` is `Pending`, `In Progress`, `Completed` or `Failed`. It is shown with a \
             `ReplayPolicy`, and while any other replay is running.",
            "Not at AWS: `ReturnDeliveryDenied=true` adds `DeliveryDenied`, which says whether the queue's policy refuses the topic.",
            "The password of a URL is shown as `****`.",
        ],
    };

    async fn run<'a>(context: &'a Context<'a>) -> Reply {
        let (key, id) = context.own_subscription()?;
        let topic = context.find(&key).await?.ok_or(TopicError::NoSuchSubscription)?;
        let number = subscription::number(&topic, id)?;
        let mut attributes = subscription::shown(context, &topic, number);
        let replay = replay_policy::shown(context, &topic, number).await?;
        attributes.extend(replay);

        if context.is_set("ReturnDeliveryDenied") {
            let queue = topic.subscriptions[&number].queue.as_ref();
            let is_denied = queue.is_some_and(|queue| !context.api.publisher().may_deliver(&key, queue));
            attributes.insert("DeliveryDenied".into(), is_denied.to_string().into());
        }
        context.reply(&Response { attributes })
    }
}
