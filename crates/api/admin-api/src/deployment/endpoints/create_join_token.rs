//! `POST /api/cluster/token`: creates a token that lets a new machine join the cluster.

use std::time::Duration;

pub(crate) use admin_model::deployment::cluster::CreateJoinToken;
use admin_model::deployment::cluster::JoinToken;

use crate::protocol::refusals::refused_token;
use crate::routing::endpoint::{AdminAnswer, Call, Endpoint};
use crate::state::audit_log::{AuditLog, AuditNote};
use crate::state::deployment::Deployment;

impl Endpoint for CreateJoinToken {
    const SUMMARY: &'static str = "Creates a token for a new machine to join the cluster";
    type Services = (Deployment, AuditLog);

    async fn run((deployment, audit): &Self::Services, call: Call<Self>) -> Result<JoinToken, AdminAnswer> {
        let life = Duration::from_secs(call.body.ttl_seconds);
        let token = deployment.require_cluster()?.issue_token(life);
        let token = token.map_err(|error| refused_token("no token was created", &error))?;

        let note = AuditNote {
            action: "cluster.token",
            target: "",
            detail: &format!("valid for {} s", life.as_secs()),
        };
        audit.note_if_possible(&call.context.caller, note).await;
        Ok(JoinToken {
            schema: "holdfast.cluster.token/v1".to_owned(),
            token: token.text(),
            expires_at_millis: token.expires_millis(),
        })
    }
}
