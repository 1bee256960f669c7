//! `POST /api/v1/queues/{tenant}/{queue}/resume`.

use crate::queues::queue::{Delivery, QueuePath};
use crate::routing::endpoint::{Access, AdminAnswer, AdminApi, Call, Endpoint, Method, Nothing};

pub(crate) struct ResumeQueue;

impl Endpoint for ResumeQueue {
    const METHOD: Method = Method::POST;
    const PATH: &'static str = "/api/v1/queues/{tenant}/{queue}/resume";
    const SUMMARY: &'static str = "Resumes delivery";
    const ACCESS: Access = Access::Operator;
    type Path = QueuePath;
    type Query = Nothing;
    type Body = Nothing;
    type Reply = Delivery;

    async fn run(api: &AdminApi, call: Call<Self>) -> Result<Delivery, AdminAnswer> {
        api.set_paused(&call.actor, call.path, false).await
    }
}
