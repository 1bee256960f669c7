//! `DELETE /api/v1/operators/{name}`.

use queue_core::{OperatorChange, QueueError};
use schemars::JsonSchema;
use serde::Deserialize;

use crate::accounts::operators::Operator;
use crate::protocol::refusals::{not_found, refused};
use crate::routing::endpoint::{AdminAnswer, AdminApi, Call, Endpoint, Method, Nothing, Said};

pub(crate) struct RemoveOperator;

#[derive(Debug, Deserialize, JsonSchema)]
pub(crate) struct OperatorPath {
    /// The name of the operator
    name: String,
}

impl Endpoint for RemoveOperator {
    const METHOD: Method = Method::DELETE;
    const PATH: &'static str = "/api/v1/operators/{name}";
    const SUMMARY: &'static str = "Removes an operator; the token and its sessions end at once";
    type Path = OperatorPath;
    type Query = Nothing;
    type Body = Nothing;
    type Reply = Operator;

    async fn run(api: &AdminApi, call: Call<Self>) -> Result<Operator, AdminAnswer> {
        let name = &*call.path.name;
        let missing = || not_found("operator", name, None);
        let stored = api.look_up(|said| said.operators.get(name).cloned())?;
        let shown = api.operator(name, &stored.ok_or_else(missing)?);
        let change = OperatorChange::RemoveOperator { name: name.into() };
        let removed = api.broker.operate(change.clone()).await;
        removed.map_err(|error| match error == QueueError::NoSuchKey.into() {
            true => missing(),
            false => refused(&error),
        })?;
        api.directory.heard(&change).await;
        let said = Said {
            action: "operator.remove",
            target: name,
            detail: "",
        };
        api.note(&call.actor, said).await?;
        Ok(shown)
    }
}
