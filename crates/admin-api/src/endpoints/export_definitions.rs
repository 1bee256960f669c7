//! `GET /api/v1/definitions`.

use crate::definitions::Definitions;
use crate::endpoint::{AdminAnswer, AdminApi, Call, Endpoint, Method, Nothing};

pub(crate) struct ExportDefinitions;

impl Endpoint for ExportDefinitions {
    const METHOD: Method = Method::GET;
    const PATH: &'static str = "/api/v1/definitions";
    const SUMMARY: &'static str =
        "Exports accounts, limits, queues and topics with their settings, without messages and keys";
    type Path = Nothing;
    type Query = Nothing;
    type Body = Nothing;
    type Reply = Definitions;

    async fn run(api: &AdminApi, _: Call<Self>) -> Result<Definitions, AdminAnswer> {
        api.definitions().await
    }
}
