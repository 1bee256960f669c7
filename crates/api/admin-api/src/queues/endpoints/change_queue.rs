//! `PATCH /api/v1/queues/{tenant}/{queue}`.

pub(crate) use admin_model::queues::ChangeQueue;
use admin_model::queues::setup::SetupGoal;
use admin_model::queues::{QueueChange, SetupOutcome};
use broker::Broker;

use crate::queues::queue::queue_error;
use crate::queues::setup::QueueSetup;
use crate::routing::endpoint::{Access, AdminAnswer, Call, Endpoint};
use crate::state::resolver::Resolver;

impl Endpoint for ChangeQueue {
    const SUMMARY: &'static str =
        "Changes a queue's settings, and creates its dead-letter queue if that is missing";
    const ACCESS: Access = Access::Operator;
    type Services = (Resolver, Broker, QueueSetup);

    async fn run(
        (resolver, broker, setup): &Self::Services,
        call: Call<Self>,
    ) -> Result<SetupOutcome, AdminAnswer> {
        let context = &call.context;
        let QueueChange {
            mut attributes,
            mut dead_letter_queue,
            mut max_receives,
        } = call.body;

        let key = resolver
            .queue_key(context, &call.path.tenant, &call.path.queue)
            .await?;
        let described = broker.describe_queue(key.clone()).await;
        let present = described.map_err(|error| queue_error(&key, &error))?.attributes;

        if dead_letter_queue
            .as_ref()
            .is_some_and(|name| name.trim().is_empty())
        {
            attributes.insert("RedrivePolicy".to_owned(), String::new());
            max_receives = None;
        } else if let Some(policy) = &present.redrive_policy
            && (dead_letter_queue.is_some() || max_receives.is_some())
        {
            // The redrive policy is one attribute, so the omitted half keeps its value.
            dead_letter_queue = dead_letter_queue.or_else(|| Some(policy.dead_letter_queue.name.to_string()));
            max_receives = max_receives.or(Some(policy.max_receive_count));
        }

        let dead_letters = setup
            .dead_letter_target(context, &key, dead_letter_queue.as_deref(), max_receives)
            .await?;
        Box::pin(setup.carry_out(context, SetupGoal::Change, &key, attributes, dead_letters)).await
    }
}
