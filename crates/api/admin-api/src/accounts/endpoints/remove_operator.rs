//! `DELETE /api/v1/operators/{name}`.

use std::sync::Arc;

pub(crate) use admin_model::accounts::operators::RemoveOperator;
use admin_model::accounts::operators::RemovedOperator;
use broker::Broker;
use queue_core::{OperatorChange, QueueError};

use crate::access::directory::Directory;
use crate::accounts::operators::describe_operator;
use crate::accounts::origins::created_through;
use crate::protocol::refusals::{not_found, refused};
use crate::protocol::role::role_of;
use crate::routing::endpoint::{AdminAnswer, Call, Endpoint};
use crate::state::audit_log::{AuditLog, AuditNote};
use crate::state::resolver::Resolver;

impl Endpoint for RemoveOperator {
    const SUMMARY: &'static str =
        "Removes an operator; the token and its sessions end at once, but not what was created through it";
    type Services = (Resolver, AuditLog, Broker, Arc<Directory>);

    async fn run(
        (resolver, audit, broker, directory): &Self::Services,
        call: Call<Self>,
    ) -> Result<RemovedOperator, AdminAnswer> {
        let name = &*call.path.name;
        let missing = || not_found("operator", name, None);
        let stored = resolver.look_up(|records| records.operators.get(name).cloned())?;
        let stored = stored.ok_or_else(missing)?;
        let shown = describe_operator(broker, directory, name, &stored);
        let role = role_of(stored.role);

        let change = OperatorChange::RemoveOperator { name: name.into() };
        let removed = broker.operate(change.clone()).await;
        removed.map_err(|error| {
            if error == QueueError::NoSuchKey.into() {
                missing()
            } else {
                refused(&error)
            }
        })?;
        directory.wait_until_applied(&change).await;

        let note = AuditNote {
            action: "operator.remove",
            target: name,
            detail: &format!("role {role}"),
        };
        audit.note(&call.context.caller, note).await?;

        Ok(RemovedOperator {
            operator: shown,
            created: created_through(&directory.records(), name),
        })
    }
}
