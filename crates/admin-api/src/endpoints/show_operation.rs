//! `GET /api/v1/operations/{id}`.

use crate::endpoint::{Access, AdminAnswer, AdminApi, Call, Endpoint, Method, Nothing};
use crate::operations::{Operation, OperationPath};

pub(crate) struct ShowOperation;

impl Endpoint for ShowOperation {
    const METHOD: Method = Method::GET;
    const PATH: &'static str = "/api/v1/operations/{id}";
    const SUMMARY: &'static str = "Shows an operation";
    const ACCESS: Access = Access::Viewer;
    type Path = OperationPath;
    type Query = Nothing;
    type Body = Nothing;
    type Reply = Operation;

    async fn run(api: &AdminApi, call: Call<Self>) -> Result<Operation, AdminAnswer> {
        let (source, task) = api.operation(&call.path.id).await?;
        Ok(Operation::new(api, &source, &task))
    }
}
