//! `POST /api/cluster/transfer`.

use admin_model::deployment::cluster::NodeChange;
pub(crate) use admin_model::deployment::cluster::TransferLeadership;
use cluster::Change;

use crate::deployment::nodes::change_cluster;
use crate::routing::endpoint::{AdminAnswer, Call, Endpoint};
use crate::state::audit_log::{AuditLog, AuditNote};
use crate::state::deployment::Deployment;

impl Endpoint for TransferLeadership {
    const SUMMARY: &'static str = "Transfers leadership, by default to the most recently active node";
    type Services = (Deployment, AuditLog);

    async fn run((deployment, audit): &Self::Services, call: Call<Self>) -> Result<NodeChange, AdminAnswer> {
        let node = call.body.node.as_ref();
        let target = &node.map(|node| format!("node {node}")).unwrap_or_default();
        let change = Change::Transfer { to: call.body.node };
        let changed = change_cluster(deployment, "transfer", change).await?;

        let note = AuditNote {
            action: "cluster.transfer",
            target,
            detail: "",
        };
        audit.note_if_possible(&call.context.caller, note).await;
        Ok(changed)
    }
}
