//! `GET /api/v1/topics/{tenant}/{topic}/publishes`: the delivery results of the most recently published messages.

pub(crate) use admin_model::topics::ListPublishes;
use admin_model::topics::{PublishList, PublishRecord, PublishResult};
use api_core::ApiCore;
use queue_core::{DeliveryResult, Topic};
use topics::RecentPublish;

use crate::routing::endpoint::{Access, AdminAnswer, Call, Endpoint};
use crate::state::audit_log::AuditLog;
use crate::topics::subscriptions::{TopicFinder, sees_secrets, subscriber};
use crate::topics::verdicts::verdict;

/// Maximum number of characters shown of a body.
const BODY_CHARACTERS_MAX: usize = 200;

impl Endpoint for ListPublishes {
    const SUMMARY: &'static str = "Lists the last 50 publishes through this node with their results; only a server with --dev records them";
    const ACCESS: Access = Access::Viewer;
    type Services = (TopicFinder, AuditLog, ApiCore);

    async fn run(
        (topic_finder, audit, core): &Self::Services,
        call: Call<Self>,
    ) -> Result<PublishList, AdminAnswer> {
        let caller = &call.context.caller;
        // The response contains no queue data, so a sample of any age is acceptable.
        let (topic, _) = topic_finder.topic(caller, &call.path, Some(u32::MAX)).await?;
        let Some(recent) = core.publisher().recent(&topic) else {
            return Ok(PublishList {
                recorded: false,
                publishes: Vec::new(),
            });
        };

        caller.require_bodies()?;
        audit
            .note_bodies(caller, "messages.reveal", &topic.key.to_string(), recent.len())
            .await?;

        let sees_secrets = sees_secrets(caller);
        Ok(PublishList {
            recorded: true,
            publishes: recent
                .iter()
                .map(|publish| record(&topic, publish, sees_secrets))
                .collect(),
        })
    }
}

fn record(topic: &Topic, publish: &RecentPublish, sees_secrets: bool) -> PublishRecord {
    let results = publish.results.iter().zip(publish.mismatches());
    let results = results.map(|((number, subscription, delivery), mismatches)| PublishResult {
        number: *number,
        target: subscriber(topic, *number, subscription, sees_secrets).target,
        queued: subscription.owns_queue && *delivery == DeliveryResult::Delivered,
        verdict: verdict(*delivery, &mismatches),
    });
    PublishRecord {
        message_id: publish.published.message_id.to_string(),
        at: publish.at.to_rfc3339(),
        body: publish.body.chars().take(BODY_CHARACTERS_MAX).collect(),
        duplicate: publish.published.is_repeated,
        delivered: publish.published.delivered,
        queued: publish.webhooks.min(publish.published.delivered),
        subscriptions: publish.subscriptions,
        results: results.collect(),
    }
}
