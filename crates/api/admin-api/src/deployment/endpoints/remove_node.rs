//! `POST /api/cluster/remove`.

use admin_model::deployment::cluster::NodeChange;
pub(crate) use admin_model::deployment::cluster::RemoveNode;
use cluster::Change;

use crate::deployment::nodes::{change_cluster, required_node};
use crate::routing::endpoint::{AdminAnswer, Call, Endpoint};
use crate::state::audit_log::{AuditLog, AuditNote};
use crate::state::deployment::Deployment;

impl Endpoint for RemoveNode {
    const SUMMARY: &'static str = "Removes a node from the cluster";
    type Services = (Deployment, AuditLog);

    async fn run((deployment, audit): &Self::Services, call: Call<Self>) -> Result<NodeChange, AdminAnswer> {
        let is_forced = call.body.force.unwrap_or_default();
        let node = required_node(call.body, "remove")?;
        let target = &format!("node {node}");
        let changed = change_cluster(deployment, "remove", Change::Remove { node, is_forced }).await?;

        let note = AuditNote {
            action: "cluster.remove",
            target,
            detail: if is_forced { "forced" } else { "" },
        };
        audit.note_if_possible(&call.context.caller, note).await;
        Ok(changed)
    }
}
