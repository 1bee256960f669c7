//! `POST /api/v1/queues/{tenant}/{queue}/pause`.

use crate::queues::queue::{Delivery, QueuePath};
use crate::routing::endpoint::{Access, AdminAnswer, AdminApi, Call, Endpoint, Method, Nothing};

pub(crate) struct PauseQueue;

impl Endpoint for PauseQueue {
    const METHOD: Method = Method::POST;
    const PATH: &'static str = "/api/v1/queues/{tenant}/{queue}/pause";
    const SUMMARY: &'static str = "Stops delivering messages; the queue still accepts them";
    const ACCESS: Access = Access::Operator;
    type Path = QueuePath;
    type Query = Nothing;
    type Body = Nothing;
    type Reply = Delivery;

    async fn run(api: &AdminApi, call: Call<Self>) -> Result<Delivery, AdminAnswer> {
        api.set_paused(&call.actor, call.path, true).await
    }
}
