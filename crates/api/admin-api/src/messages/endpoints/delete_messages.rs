//! `POST /api/v1/queues/{tenant}/{queue}/messages/delete`.

pub(crate) use admin_model::messages::DeleteMessages;
use admin_model::messages::DisposalResult;

use crate::messages::disposal::{Disposer, Verb};
use crate::routing::endpoint::{Access, AdminAnswer, Call, Endpoint};
use crate::state::resolver::Resolver;

impl Endpoint for DeleteMessages {
    const SUMMARY: &'static str = "Deletes chosen messages, and discards their jobs";
    const ACCESS: Access = Access::Operator;
    type Services = (Disposer, Resolver);

    async fn run(
        (disposer, resolver): &Self::Services,
        call: Call<Self>,
    ) -> Result<DisposalResult, AdminAnswer> {
        let context = &call.context;
        let key = resolver
            .message_queue_key(context, &call.path.tenant, &call.path.queue)
            .await?;
        disposer.dispose(context, &key, Verb::Delete, &call.body).await
    }
}
