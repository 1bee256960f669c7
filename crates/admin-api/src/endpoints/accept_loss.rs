//! `POST /api/v1/redis/accept-loss`.

use std::collections::BTreeMap;

use journal_redis::AcceptError;
use schemars::JsonSchema;
use serde::Serialize;
use tokio::task::spawn_blocking;

use crate::endpoint::{AdminAnswer, AdminApi, AdminError, Call, Endpoint, Method, Nothing, Said, StatusCode};

pub(crate) struct AcceptLoss;

#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct AcceptedLoss {
    /// Messages kept from the state in memory; null if the log in Redis was taken as it is
    kept: Option<u64>,
    /// Messages dropped because their bodies are lost, by queue
    dropped: BTreeMap<String, u64>,
}

impl Endpoint for AcceptLoss {
    const METHOD: Method = Method::POST;
    const PATH: &'static str = "/api/v1/redis/accept-loss";
    const SUMMARY: &'static str = "Goes on with what is left after Redis has lost the log";
    type Path = Nothing;
    type Query = Nothing;
    type Body = Nothing;
    type Reply = AcceptedLoss;

    async fn run(api: &AdminApi, call: Call<Self>) -> Result<AcceptedLoss, AdminAnswer> {
        let instance = api.instance()?.clone();
        let accepted = spawn_blocking(move || instance.accept_loss()).await;
        let accepted = accepted
            .unwrap_or_else(|panic| Err(AcceptError::Salvage(panic.into())))
            .map_err(refusal)?;
        let dropped = accepted.iter().flat_map(|accepted| &accepted.dropped);
        let dropped = BTreeMap::from_iter(dropped.map(|(queue, count)| (queue.to_string(), *count)));
        let detail = format!("dropped {}", dropped.values().sum::<u64>());
        let said = Said {
            action: "redis.accept-loss",
            target: "",
            detail: &detail,
        };
        // The instance may need longer to serve again than a note waits, and the operator must still learn what was dropped.
        if api.note(&call.actor, said).await.is_err() {
            tracing::warn!(
                actor = call.actor,
                "the accepted loss is missing from the audit log"
            );
        }
        Ok(AcceptedLoss {
            kept: accepted.map(|accepted| accepted.kept),
            dropped,
        })
    }
}

fn refusal(error: AcceptError) -> AdminAnswer {
    let (status, code) = match error {
        AcceptError::NothingLost | AcceptError::Elsewhere(_) | AcceptError::NoState => {
            (StatusCode::CONFLICT, "conflict")
        }
        AcceptError::Store(_) | AcceptError::Salvage(_) => (StatusCode::SERVICE_UNAVAILABLE, "unavailable"),
    };
    let error = AdminError {
        code,
        message: "the loss was not accepted".to_owned(),
        cause: error.to_string(),
        hint: "`holdfast redis status` shows all instances".to_owned(),
        retryable: status.is_server_error(),
    };
    AdminAnswer::refused(status, &error)
}
