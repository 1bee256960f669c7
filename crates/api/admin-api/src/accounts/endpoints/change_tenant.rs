//! `PATCH /api/v1/tenants/{tenant}`.

use admin_model::accounts::quotas::AccountQuotas;
pub(crate) use admin_model::accounts::tenants::ChangeTenant;
use admin_model::accounts::tenants::{Account, AccountChange};
use broker::Broker;
use queue_core::{OperatorChange, SAFE_DEFAULTS_LEVEL};
use serde_json::{Map, Value, json};
use types::TenantId;

use crate::accounts::account::{AccountStore, account_quotas, stored_quotas};
use crate::protocol::answer::encode;
use crate::protocol::caller::Caller;
use crate::protocol::refusals::{read, refused};
use crate::routing::endpoint::{AdminAnswer, Call, Endpoint, Runs};
use crate::state::audit_log::{AuditLog, AuditNote};
use crate::state::resolver::Resolver;

impl Endpoint for ChangeTenant {
    const SUMMARY: &'static str = "Changes the limits of an account, suspends or resumes it";
    const RUNS: Runs = Runs::Here;
    type Services = (AccountStore, Resolver, AuditLog, Broker);

    async fn run(
        (account_store, resolver, audit, broker): &Self::Services,
        call: Call<Self>,
    ) -> Result<Account, AdminAnswer> {
        let context = &call.context;
        let tenant = resolver.own_account(&context.caller, &call.path.tenant)?;
        let AccountChange { suspended, quotas } = call.body;

        // Catch up first, because a follower may still have the values from before another operator's change.
        broker.current_topics().await.map_err(|error| refused(&error))?;

        if let Some(changes) = quotas {
            Box::pin(change_quotas(
                resolver,
                audit,
                broker,
                &context.caller,
                tenant,
                changes,
            ))
            .await?;
        }

        if let Some(is_suspended) = suspended {
            let was_suspended = resolver
                .look_up(|records| records.tenants.get(&tenant).map(|managed| managed.is_suspended))?;
            let differs = was_suspended != Some(is_suspended);

            let note = AuditNote {
                action: if is_suspended {
                    "tenant.suspend"
                } else {
                    "tenant.resume"
                },
                target: &tenant.to_string(),
                detail: "",
            };
            let change = OperatorChange::SuspendTenant { tenant, is_suspended };
            audit
                .change_setting(&context.caller, note, change, differs)
                .await?;
        }

        account_store.account(context, tenant).await
    }
}

/// Changes the given quotas of an account, and keeps the others.
async fn change_quotas(
    resolver: &Resolver,
    audit: &AuditLog,
    broker: &Broker,
    caller: &Caller,
    tenant: TenantId,
    changes: Map<String, Value>,
) -> Result<(), AdminAnswer> {
    let present = resolver.look_up(|records| records.tenants.get(&tenant).map(|managed| managed.quotas))?;
    let before = present.unwrap_or_default();

    let mut all = json!(account_quotas(before));
    for (name, limit) in changes {
        all[name] = limit;
    }
    let after = stored_quotas(read::<AccountQuotas>(&all.to_string().into())?);

    let change = if broker.feature_level() >= SAFE_DEFAULTS_LEVEL {
        OperatorChange::ChangeQuotas {
            tenant,
            before: Box::new(before),
            after: Box::new(after),
        }
    } else {
        OperatorChange::SetQuotas {
            tenant,
            quotas: after,
        }
    };

    let from = encode(&account_quotas(before));
    let note = AuditNote {
        action: "tenant.set_quotas",
        target: &tenant.to_string(),
        detail: &format!("from {from} to {}", encode(&account_quotas(after))),
    };
    audit.change_setting(caller, note, change, before != after).await
}
