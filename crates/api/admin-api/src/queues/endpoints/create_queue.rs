//! `POST /api/v1/queues/{tenant}`.

pub(crate) use admin_model::queues::CreateQueue;
use admin_model::queues::SetupOutcome;
use admin_model::queues::setup::{SetupGoal, parse_name, typed_name};
use types::QueueKey;
use types::limits::QUEUE_NAME_BYTES_MAX;

use crate::protocol::rule::Rule;
use crate::queues::setup::{QueueSetup, wrong_field};
use crate::routing::endpoint::{Access, AdminAnswer, Call, Endpoint};
use crate::state::resolver::Resolver;

const NAME_FIELD: &str = "/name";

impl Endpoint for CreateQueue {
    const SUMMARY: &'static str = "Creates a queue and its dead-letter queue, unless they exist";
    const ACCESS: Access = Access::Operator;
    type Services = (Resolver, QueueSetup);

    async fn run((resolver, setup): &Self::Services, call: Call<Self>) -> Result<SetupOutcome, AdminAnswer> {
        let context = &call.context;
        let wanted = call.body;
        let tenant = resolver.own_account(&context.caller, &call.path.tenant)?;

        let name = resolver.name_in(&context.caller, tenant, &wanted.name, Some(NAME_FIELD))?;
        let rule = Rule::new("name").with_max(QUEUE_NAME_BYTES_MAX);
        let name = parse_name(&typed_name(&name, wanted.fifo))
            .map_err(|message| wrong_field(NAME_FIELD, &rule, &message))?;
        let key = QueueKey { tenant, name };

        let dead_letters = setup
            .dead_letter_target(
                context,
                &key,
                wanted.dead_letter_queue.as_deref(),
                wanted.max_receives,
            )
            .await?;
        let goal = if setup.exists(tenant, key.name.as_str()).await? {
            SetupGoal::CreateAgain
        } else {
            SetupGoal::Create
        };

        Box::pin(setup.carry_out(context, goal, &key, wanted.attributes, dead_letters)).await
    }
}
