//! `POST /api/v1/topics/{tenant}/{topic}/confirmations`.
//!
//! Repeating SNS's Subscribe has the same effect, but needs the URL with its credentials, which no list shows.

use admin_model::topics::PendingSubscription;
pub(crate) use admin_model::topics::ResendConfirmation;
use broker::Broker;

use crate::protocol::refusals::{conflict, not_found, refused};
use crate::protocol::rule::Rule;
use crate::routing::endpoint::{Access, AdminAnswer, Call, Endpoint};
use crate::state::audit_log::{AuditLog, AuditNote};
use crate::topics::subscriptions::TopicFinder;

impl Endpoint for ResendConfirmation {
    const SUMMARY: &'static str = "Sends the confirmation request of a pending subscription again";
    const ACCESS: Access = Access::Operator;
    type Services = (TopicFinder, Broker, AuditLog);

    async fn run(
        (topic_finder, broker, audit): &Self::Services,
        call: Call<Self>,
    ) -> Result<PendingSubscription, AdminAnswer> {
        let caller = &call.context.caller;
        let number = call.body.number;
        let (topic, _) = topic_finder.topic(caller, &call.path, None).await?;
        let key = &topic.key;

        if !topic.subscriptions.contains_key(&number) {
            let hint = "list them: GET /api/v1/topics/ACCOUNT/TOPIC/subscriptions".to_owned();
            return Err(not_found("subscription", &number.to_string(), Some(hint)));
        }

        let Some(step) = topics::resend_confirmation(&topic, number) else {
            return Err(conflict(
                "conflict",
                format!(
                    "Only a pending webhook can be asked to confirm, and subscription {number} is not one."
                ),
                "the subscription is already confirmed, or needs no confirmation".to_owned(),
                "check the state of the subscription",
            )
            .with_rule(&Rule::new("not_pending")));
        };
        broker
            .change_topic(key, step)
            .await
            .map_err(|error| refused(&error))?;

        let note = AuditNote {
            action: "subscription.resend",
            target: &format!("{}/{}", key.tenant, key.name.as_str()),
            detail: &format!("requested another confirmation of subscription {number}"),
        };
        audit.note(caller, note).await?;

        Ok(PendingSubscription { number })
    }
}
