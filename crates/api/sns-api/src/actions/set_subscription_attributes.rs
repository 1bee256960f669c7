//! SetSubscriptionAttributes: sets or removes one attribute of a subscription, or several in one change.

use queue_core::{Subscription, TopicError, TopicStep};
use serde::Deserialize;
use topics::{FILTER_POLICY, Filter};
use types::{MessageId, TopicKey};
use wire::Pairs;

use super::{Action, Doc, SUBSCRIPTION_ARN, optional, required};
use crate::context::{Context, Reply};
use crate::error::{Code, SnsError, invalid, missing};
use crate::filter_policy;
use crate::subscription::{self, replay_policy};

pub(crate) struct SetSubscriptionAttributes;

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct AttributesRequest<'a> {
    #[serde(borrow)]
    attributes: Pairs<'a, &'a str>,
}

impl Action for SetSubscriptionAttributes {
    const DOC: Doc = Doc {
        summary: "Sets or removes one attribute of a subscription.",
        parameters: &[
            SUBSCRIPTION_ARN,
            required(
                "AttributeName",
                "`RawMessageDelivery`, `FilterPolicy`, `FilterPolicyScope`, `RedrivePolicy`, `DeliveryPolicy`, \
                 `ReplayPolicy` or `SubscriptionRoleArn`.",
            ),
            optional(
                "AttributeValue",
                "The value. An empty one removes the attribute, unless that is a boolean. `RedrivePolicy` is removed by \
                 leaving the value out.",
            ),
        ],
        errors: &[Code::NotFound],
        notes: &[
            "A filter policy has at most 5 keys with values, 150 combinations and 256 KiB; \
             [Filter policies](#filter-policies) lists its operators. `{}` removes it.",
            "`RedrivePolicy` names a queue of the same account as `deadLetterTargetArn`. It gets the messages that \
             the endpoint cannot take.",
            "`RawMessageDelivery` is only for `sqs`, `http`, `https` and `firehose`.",
            "`ReplayPolicy` [replays the archive](../guides/replay.md) of a FIFO topic, in place of any running replay. It has \
             at most 1,024 bytes: `PointType` (`Timestamp`), `StartingPoint` and optionally `EndingPoint`. Both points are \
             RFC 3339 times with a zone. The start is included, and the end is not. The queue must exist, and the topic's \
             policy must not deny it `sns:Subscribe`.",
            "An `EndingPoint` must not be more than a second in the future. **It pauses the subscription if the archive has \
             a message at or after that time** when the policy is set. To resume without a gap, set a policy that starts at \
             that time and has no end. `{}` or an empty value cancels the replay and resumes with new messages only.",
            "Not at AWS: `Attributes`, as in Subscribe, can be given instead of `AttributeName`. Then all of them change or none \
             does, and an empty value also removes `RedrivePolicy`. A replay must be started in a request of its own.",
        ],
    };

    async fn run<'a>(context: &'a Context<'a>) -> Reply {
        let (key, id) = context.own_subscription()?;
        let several: AttributesRequest<'_>;
        let changes = match context.parameters.get("AttributeName") {
            Some(name) => vec![(name, context.parameters.get("AttributeValue"))],
            None => {
                several = context.decode()?;
                let given = several.attributes.0.iter();
                given
                    .map(|(name, value)| (name.as_str(), Some(*value).filter(|value| !value.is_empty())))
                    .collect::<Vec<_>>()
            }
        };

        if changes.is_empty() {
            return Err(missing("AttributeName"));
        }
        if changes.len() > subscription::NAMES.len() {
            return Err(invalid("Attributes"));
        }

        context.find(&key).await?.ok_or(TopicError::NoSuchSubscription)?;

        let policies: Vec<&str> = changes
            .iter()
            .filter(|(name, _)| *name == replay_policy::NAME)
            .map(|(_, value)| value.unwrap_or_default())
            .collect();
        let has_other_changes = changes.len() > 1 || policies.is_empty();

        // The start of a replay is a separate step that can fail, so it cannot be atomic with other changes.
        for policy in &policies {
            if replay_policy::parse(&key, policy)?.is_some() && has_other_changes {
                return Err(invalid("ReplayPolicy: must be the only attribute in the request"));
            }
        }

        if has_other_changes {
            update(context, &key, id, &changes).await?;
        }
        if let Some(policy) = policies.first() {
            let topic = context.find(&key).await?.ok_or(TopicError::NoSuchSubscription)?;
            let number = subscription::number(&topic, id)?;
            replay_policy::set(context, &topic, number, policy).await?;
        }
        context.reply(&())
    }
}

/// Changes the stored attributes of a subscription in one step.
async fn update(
    context: &Context<'_>,
    key: &TopicKey,
    id: Option<MessageId>,
    changes: &[(&str, Option<&str>)],
) -> Result<(), SnsError> {
    let changed = context.change(key, |topic| {
        let number = subscription::number(topic, id)?;
        let mut subscription = Subscription::clone(&topic.subscriptions[&number]);
        for &(name, value) in changes {
            subscription::set(context, key, &mut subscription, name, value)?;
        }
        Filter::from_attributes(&subscription.attributes).map_err(invalid)?;
        if changes.iter().any(|(name, _)| *name == FILTER_POLICY) {
            filter_policy::check_new(context, &subscription.attributes)?;
        }
        Ok(Some(TopicStep::Update { number, subscription }))
    });
    changed.await
}
