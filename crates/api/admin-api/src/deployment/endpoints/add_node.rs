//! `POST /api/cluster/add`.

pub(crate) use admin_model::deployment::cluster::AddNode;
use admin_model::deployment::cluster::NodeChange;
use cluster::Change;

use crate::deployment::nodes::{change_cluster, required_node};
use crate::routing::endpoint::{AdminAnswer, Call, Endpoint};
use crate::state::audit_log::{AuditLog, AuditNote};
use crate::state::deployment::Deployment;

impl Endpoint for AddNode {
    const SUMMARY: &'static str = "Promotes a node that has joined to a voter";
    type Services = (Deployment, AuditLog);

    async fn run((deployment, audit): &Self::Services, call: Call<Self>) -> Result<NodeChange, AdminAnswer> {
        let node = required_node(call.body, "add")?;
        let target = &format!("node {node}");
        let changed = change_cluster(deployment, "add", Change::Add { node }).await?;

        let note = AuditNote {
            action: "cluster.add",
            target,
            detail: "",
        };
        audit.note_if_possible(&call.context.caller, note).await;
        Ok(changed)
    }
}
