//! `POST /api/v1/tenants/{tenant}/roles`.

use std::sync::Arc;

pub(crate) use admin_model::accounts::roles::CreateRole;
use admin_model::accounts::roles::NewRole;
use api_core::ApiCore;
use broker::Broker;
use diagnosis::findings::Watch;
use queue_core::QueueError;

use crate::access::directory::Directory;
use crate::protocol::refusals::refused;
use crate::roles::changes::{RoleStore, refused_role};
use crate::roles::request::checked_role;
use crate::roles::workload_role::workload_role;
use crate::routing::endpoint::{AdminAnswer, Call, Endpoint, Runs, StatusCode};
use crate::state::resolver::Resolver;

const REFUSED: &str = "the role cannot be created";

impl Endpoint for CreateRole {
    const SUMMARY: &'static str = "Creates a role, which workloads assume with a token of an issuer";
    const STATUS: StatusCode = StatusCode::CREATED;
    const RUNS: Runs = Runs::Here;
    type Services = (RoleStore, Resolver, Broker, Arc<Directory>, Arc<Watch>, ApiCore);

    async fn run(
        (role_store, resolver, broker, directory, watch, core): &Self::Services,
        call: Call<Self>,
    ) -> Result<NewRole, AdminAnswer> {
        let caller = &call.context.caller;
        let tenant = resolver.own_account(caller, &call.path.tenant)?;
        let name = &call.body.name;
        let role = checked_role(&call.body, REFUSED, broker.wall_now())?;
        role_store
            .require_workload_issuer(&role.issuer, REFUSED)
            .map_err(|error| error.at("/issuer"))?;

        // Check for a missing account or duplicate role here, because a dry run stops before the write that would
        // detect either. Catch up first, because another node may have just created the account or deleted the role.
        let caught_up = broker.has_caught_up().await;
        caught_up.map_err(|error| refused(&error))?;
        let now = broker.operations();
        if !now.tenants.contains_key(&tenant) {
            return Err(refused(&QueueError::NoSuchTenant.into()));
        }
        if now.role(tenant, name).is_some() {
            return Err(refused_role(REFUSED, tenant, &QueueError::KeyExists.into()).at("/name"));
        }

        role_store.require_role_capacity(tenant, 1, REFUSED)?;
        role_store
            .put_role(caller, tenant, name, &role, None, None)
            .await?;

        let records = directory.records();
        Ok(NewRole {
            role: workload_role(
                &records,
                tenant,
                name,
                records.role(tenant, name).unwrap_or(&role),
            ),
            endpoint: watch.host.sqs_url(&call.query.host),
            region: core.options().region.to_string(),
        })
    }
}
