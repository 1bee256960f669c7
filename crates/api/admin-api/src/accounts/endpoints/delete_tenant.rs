//! `DELETE /api/v1/tenants/{tenant}`.

use std::sync::Arc;

pub(crate) use admin_model::accounts::tenants::DeleteTenant;
use admin_model::accounts::tenants::DeletedAccount;
use broker::Broker;
use partitions::drop_second_copies;
use queue_core::{OperatorChange, Quotas};
use types::TenantId;

use crate::access::directory::Directory;
use crate::routing::endpoint::{AdminAnswer, AdminError, Call, Endpoint, Runs, StatusCode};
use crate::state::audit_log::{AuditLog, AuditNote};
use crate::state::node_config::NodeConfig;
use crate::state::resolver::Resolver;

impl Endpoint for DeleteTenant {
    const SUMMARY: &'static str = "Stops managing an account that has no queues or topics, and deletes its keys, roles and dropped messages";
    const RUNS: Runs = Runs::Here;
    type Services = (Resolver, AuditLog, Broker, Arc<Directory>, Arc<NodeConfig>);

    async fn run(
        (resolver, audit, broker, directory, node_config): &Self::Services,
        call: Call<Self>,
    ) -> Result<DeletedAccount, AdminAnswer> {
        let caller = &call.context.caller;
        let named = call.path.tenant;
        let tenant = resolver.own_account(caller, &named)?;
        check_configured_keys(directory, node_config, tenant)?;

        let note = AuditNote {
            action: "tenant.delete",
            target: &tenant.to_string(),
            detail: &named,
        };
        audit
            .change(caller, note, OperatorChange::DeleteTenant { tenant })
            .await?;

        let second_copies = drop_second_copies(broker, tenant).await;
        for partition in &second_copies {
            let detail = &format!("its second copy in partition {partition}");
            audit.note(caller, AuditNote { detail, ..note }).await?;
        }

        Ok(DeletedAccount {
            second_copies: second_copies.iter().map(|id| id.0).collect(),
            deleted: tenant.to_string(),
        })
    }
}

/// Rejects the deletion of a suspended or limited account that has a key in this node's configuration. Such a key
/// outlives the account's record, so the deletion would lift the suspension and the quotas.
fn check_configured_keys(
    directory: &Directory,
    node_config: &NodeConfig,
    tenant: TenantId,
) -> Result<(), AdminAnswer> {
    if !node_config.accounts().contains(&tenant) {
        return Ok(());
    }

    let records = directory.records();
    let restriction = match records.tenants.get(&tenant) {
        Some(account) if account.is_suspended => "its suspension",
        Some(account) if account.quotas != Quotas::default() => "its quotas",
        Some(_) | None => return Ok(()),
    };

    let error = AdminError {
        code: "conflict",
        message: format!("account {tenant} has a key in the server's configuration"),
        cause: format!("deleting the account would end {restriction}, and that key would work without limits"),
        hint: "remove the account's [[key]] or auth.api_key from every node, restart the nodes, and delete the account again"
            .to_owned(),
        retryable: false,
    };
    Err(AdminAnswer::refused(StatusCode::CONFLICT, &error))
}
