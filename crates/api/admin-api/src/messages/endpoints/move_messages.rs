//! `POST /api/v1/queues/{tenant}/{queue}/messages/move`.

use admin_model::messages::DisposalResult;
pub(crate) use admin_model::messages::MoveMessages;

use crate::messages::disposal::{Disposer, Verb};
use crate::routing::endpoint::{Access, AdminAnswer, Call, Endpoint};
use crate::state::resolver::Resolver;

impl Endpoint for MoveMessages {
    const SUMMARY: &'static str = "Moves chosen messages back to where they came from, or to another queue";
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
        disposer.dispose(context, &key, Verb::Move, &call.body).await
    }
}
