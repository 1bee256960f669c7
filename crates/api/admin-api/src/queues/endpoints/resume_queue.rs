//! `POST /api/v1/queues/{tenant}/{queue}/resume`.

use admin_model::queues::Delivery;
pub(crate) use admin_model::queues::ResumeQueue;
use broker::Broker;

use crate::queues::queue::set_paused;
use crate::routing::endpoint::{Access, AdminAnswer, Call, Endpoint};
use crate::state::audit_log::AuditLog;
use crate::state::resolver::Resolver;

impl Endpoint for ResumeQueue {
    const SUMMARY: &'static str = "Resumes delivery";
    const ACCESS: Access = Access::Operator;
    type Services = (Resolver, Broker, AuditLog);

    async fn run(
        (resolver, broker, audit): &Self::Services,
        call: Call<Self>,
    ) -> Result<Delivery, AdminAnswer> {
        set_paused(resolver, broker, audit, &call.context, call.path, false).await
    }
}
