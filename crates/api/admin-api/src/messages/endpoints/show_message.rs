//! `GET /api/v1/queues/{tenant}/{queue}/messages/{sequence}`.

use admin_model::messages::Message;
pub(crate) use admin_model::messages::ShowMessage;
use broker::Broker;

use crate::messages::lookup::find_message;
use crate::messages::message::{Detail, MessageReader};
use crate::routing::endpoint::{Access, AdminAnswer, Call, Endpoint};
use crate::state::audit_log::AuditLog;
use crate::state::resolver::Resolver;

impl Endpoint for ShowMessage {
    const SUMMARY: &'static str = "Shows one message, without receiving it";
    const ACCESS: Access = Access::Viewer;
    type Services = (MessageReader, Resolver, AuditLog, Broker);

    async fn run(
        (reader, resolver, audit, broker): &Self::Services,
        call: Call<Self>,
    ) -> Result<Message, AdminAnswer> {
        let context = &call.context;
        let path = call.path;
        let query = call.query;
        if query.reveal {
            context.caller.require_bodies()?;
        }

        let key = resolver
            .message_queue_key(context, &path.tenant, &path.queue)
            .await?;
        let (_, peeked) =
            find_message(resolver, broker, context, &key, &path.sequence, query.incarnation).await?;

        if !query.reveal {
            return Ok(reader.message(context, &key, &peeked, Detail::Hidden));
        }
        audit
            .note_reading(&context.caller, "messages.reveal", &key, 1)
            .await?;
        Ok(reader.message(context, &key, &peeked, Detail::Whole))
    }
}
