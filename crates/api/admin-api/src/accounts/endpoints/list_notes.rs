//! `GET /api/v1/audit`.

use std::sync::Arc;

pub(crate) use admin_model::accounts::audit::ListNotes;
use admin_model::accounts::audit::{AuditLog, AuditNote};
use broker::Broker;
use queue_core::{NumberedNote, REJECTED_SUFFIX, Tenants, WEBHOOK_QUEUE_PREFIX};
use types::{TenantId, WallTime};

use crate::access::directory::Directory;
use crate::accounts::account::name_of;
use crate::protocol::caller::Role;
use crate::routing::endpoint::{Access, AdminAnswer, Call, Endpoint};
use crate::state::audit_log::sees_notes_of;
use crate::state::resolver::Resolver;

impl Endpoint for ListNotes {
    const SUMMARY: &'static str = "Shows the audit log, newest first";
    const ACCESS: Access = Access::Viewer;
    type Services = (Resolver, Broker, Arc<Directory>);

    async fn run(
        (resolver, broker, directory): &Self::Services,
        call: Call<Self>,
    ) -> Result<AuditLog, AdminAnswer> {
        let caller = &call.context.caller;
        let query = &call.query;
        let named = query.tenant.as_deref();
        let wanted = named
            .map(|named| resolver.own_account(caller, named))
            .transpose()?;

        broker.flush_client_notes().await;
        // An empty log is no response while this node may lack the state.
        resolver.look_up(|records| (!records.notes.is_empty()).then_some(()))?;
        let records = directory.records();

        let selects = |account: Option<TenantId>| {
            sees_notes_of(caller, account) && (wanted.is_none() || wanted == account)
        };
        let mut shown = records.audit_log();
        shown.retain(|NumberedNote { note, .. }| {
            // The name of a webhook's queue is enough to unsubscribe the webhook, which viewers may not do.
            let names_webhook =
                note.target.contains(WEBHOOK_QUEUE_PREFIX) || note.detail.contains(WEBHOOK_QUEUE_PREFIX);
            selects(note.account()) && !(names_webhook && caller.role == Role::Viewer)
        });

        let start = shown.partition_point(|one| query.after.is_some_and(|after| one.number >= after));
        let rest = &shown[start..];
        let page = &rest[..rest.len().min(query.max.unwrap_or(usize::MAX))];
        let next = if page.len() < rest.len() {
            page.last().map(|last| last.number)
        } else {
            None
        };

        Ok(AuditLog {
            notes: page.iter().map(|one| describe(one, &records.tenants)).collect(),
            next,
            total: shown.len() as u64,
            dropped_until: records.notes_dropped_until(selects).map(WallTime::to_rfc3339),
        })
    }
}

fn describe(numbered: &NumberedNote<'_>, tenants: &Tenants) -> AuditNote {
    let note = numbered.note;
    let account = note.account();
    let rejected_action = note.action.strip_suffix(REJECTED_SUFFIX);

    AuditNote {
        at: note.at.to_rfc3339(),
        actor: note.actor.clone(),
        by_client: numbered.is_client,
        action: rejected_action.unwrap_or(&*note.action).into(),
        rejected: rejected_action.is_some(),
        target: note.target.clone(),
        detail: note.detail.clone(),
        account: account.map(|account| account.to_string()),
        tenant: account.and_then(|account| name_of(tenants, account)),
    }
}
