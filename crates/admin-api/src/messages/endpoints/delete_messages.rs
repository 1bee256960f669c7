//! `POST /api/v1/queues/{tenant}/{queue}/messages/delete`.

use crate::messages::disposal::{Handled, MessageSelection, Verb};
use crate::queues::queue::QueuePath;
use crate::routing::endpoint::{Access, AdminAnswer, AdminApi, Call, Endpoint, Method, Nothing};

pub(crate) struct DeleteMessages;

impl Endpoint for DeleteMessages {
    const METHOD: Method = Method::POST;
    const PATH: &'static str = "/api/v1/queues/{tenant}/{queue}/messages/delete";
    const SUMMARY: &'static str = "Deletes chosen messages, and discards their jobs";
    const ACCESS: Access = Access::Operator;
    type Path = QueuePath;
    type Query = Nothing;
    type Body = MessageSelection;
    type Reply = Handled;

    async fn run(api: &AdminApi, call: Call<Self>) -> Result<Handled, AdminAnswer> {
        let key = api.key(&call.path.tenant, &call.path.queue).await?;
        api.dispose(&call.actor, &key, Verb::Delete, &call.body).await
    }
}
