//! ConfirmSubscription: confirms an HTTP or HTTPS subscription with the token that its endpoint was sent.

use queue_core::{Subscription, Topic, TopicStep};
use serde::Serialize;
use subtle::ConstantTimeEq;
use types::TopicKey;

use super::{Action, Doc, optional, required};
use crate::context::{Access, Context, Reply};
use crate::error::{SnsError, invalid};
use crate::{arn, subscription};

pub(crate) struct ConfirmSubscription;

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Response {
    subscription_arn: String,
}

impl Action for ConfirmSubscription {
    const ACCESS: Access = Access::Bearer;
    const DOC: Doc = Doc {
        summary: "Confirms an HTTP or HTTPS subscription with the token that its endpoint was sent.",
        parameters: &[
            required("TopicArn", "The topic. Only its region and account matter."),
            required("Token", "The token of the SubscriptionConfirmation."),
            optional(
                "AuthenticateOnUnsubscribe",
                "`true` lets only the owner unsubscribe. The request must then be signed by the owner.",
            ),
        ],
        errors: &[],
        notes: &["It can be repeated. A token is valid as long as its subscription exists."],
    };

    async fn run<'a>(context: &'a Context<'a>) -> Reply {
        let text = context.required("TopicArn")?;
        let named = arn::topic(text, "TopicArn", context.api.options())
            .ok()
            .filter(|key| context.arn(key) == text);
        let named = named.ok_or_else(|| invalid("Topic"))?;
        let token = context.required("Token")?;
        let key = TopicKey {
            name: subscription::topic_of_token(token).ok_or_else(|| invalid("Token"))?,
            ..named
        };
        let topic = context.find(&key).await?.ok_or_else(|| invalid("Token"))?;
        let number = holder(&topic, token)?;
        let subscription_arn = subscription::arn(context, &topic, number);
        drop(topic);
        let is_authenticated = context.is_set("AuthenticateOnUnsubscribe");
        if is_authenticated {
            context.check_owner(&key)?;
        }
        let confirmed = context.change(&key, |topic| {
            let known = &**topic.subscriptions.get(&number).ok_or_else(|| invalid("Token"))?;
            let mut subscription = Subscription {
                is_pending: false,
                ..known.clone()
            };
            if is_authenticated {
                subscription
                    .attributes
                    .insert(subscription::AUTHENTICATED.into(), "true".into());
            }
            Ok((subscription != *known).then_some(TopicStep::Update { number, subscription }))
        });
        confirmed.await?;
        context.reply(&Response { subscription_arn })
    }
}

/// Returns the number of the subscription that a token belongs to.
fn holder(topic: &Topic, token: &str) -> Result<u32, SnsError> {
    let has_token = |one: &Subscription| {
        subscription::is_http(&one.protocol) && bool::from(one.secret.ct_eq(token.as_bytes()))
    };
    let found = topic.subscriptions.iter().find(|(_, one)| has_token(one));
    found.map(|(number, _)| *number).ok_or_else(|| invalid("Token"))
}
