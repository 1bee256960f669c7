//! `POST /api/v1/queues/{tenant}/{queue}/pause`.

use admin_model::queues::Delivery;
pub(crate) use admin_model::queues::PauseQueue;
use broker::Broker;

use crate::queues::queue::set_paused;
use crate::routing::endpoint::{Access, AdminAnswer, Call, Endpoint};
use crate::state::audit_log::AuditLog;
use crate::state::resolver::Resolver;

impl Endpoint for PauseQueue {
    const SUMMARY: &'static str = "Stops delivering messages; the queue still accepts them";
    const ACCESS: Access = Access::Operator;
    type Services = (Resolver, Broker, AuditLog);

    async fn run(
        (resolver, broker, audit): &Self::Services,
        call: Call<Self>,
    ) -> Result<Delivery, AdminAnswer> {
        set_paused(resolver, broker, audit, &call.context, call.path, true).await
    }
}
