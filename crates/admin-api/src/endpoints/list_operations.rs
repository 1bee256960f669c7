//! `GET /api/v1/operations`.

use schemars::JsonSchema;
use serde::Deserialize;

use crate::endpoint::{AdminAnswer, AdminApi, Call, Endpoint, Method, Nothing};
use crate::operations::OperationList;

pub(crate) struct ListOperations;

// Unknown parameters are ignored: this route took any before it had one of its own, and programs send them.
#[derive(Debug, Deserialize, JsonSchema)]
pub(crate) struct OperationsQuery {
    /// Only operations of this account
    tenant: Option<String>,
}

impl Endpoint for ListOperations {
    const METHOD: Method = Method::GET;
    const PATH: &'static str = "/api/v1/operations";
    const SUMMARY: &'static str = "Lists long-running operations: moves out of dead-letter queues";
    type Path = Nothing;
    type Query = OperationsQuery;
    type Body = Nothing;
    type Reply = OperationList;

    async fn run(api: &AdminApi, call: Call<Self>) -> Result<OperationList, AdminAnswer> {
        let tenant = call.query.tenant.map(|named| api.tenant(&named)).transpose()?;
        api.operations(tenant).await
    }
}
