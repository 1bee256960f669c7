//! `POST /api/v1/tenants/{tenant}/restores/{id}/finish`.

use queue_core::TransferStep;
use schemars::JsonSchema;
use serde::Deserialize;

use crate::backups::restores::{Restore, RestorePath};
use crate::routing::endpoint::{AdminAnswer, AdminApi, Call, Endpoint, Method, Nothing, Runs, Said};

pub(crate) struct FinishRestore;

#[derive(Debug, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct RestoreEnd {
    /// Id of the backup, for the audit log
    backup: String,
    /// The length of all pieces of the state together
    state_bytes: u64,
}

impl Endpoint for FinishRestore {
    const METHOD: Method = Method::POST;
    const PATH: &'static str = "/api/v1/tenants/{tenant}/restores/{id}/finish";
    const SUMMARY: &'static str = "Builds the account from what a restore has sent, in one step";
    const RUNS: Runs = Runs::Here;
    type Path = RestorePath;
    type Query = Nothing;
    type Body = RestoreEnd;
    type Reply = Restore;

    async fn run(api: &AdminApi, call: Call<Self>) -> Result<Restore, AdminAnswer> {
        let RestoreEnd {
            backup,
            state_bytes: bytes,
        } = call.body;
        api.restorable(&call.path.tenant, &backup)?;
        let restore = api
            .restore_step(&call.path, TransferStep::Adopt { bytes })
            .await?;
        let said = Said {
            action: "tenant.restore",
            target: &restore.account,
            detail: &format!("backup {backup}"),
        };
        // The account is restored in any case, and the beginning is noted.
        if api.note(&call.actor, said).await.is_err() {
            tracing::warn!(
                actor = call.actor,
                "the end of a restore is missing from the audit log"
            );
        }
        Ok(restore)
    }
}
