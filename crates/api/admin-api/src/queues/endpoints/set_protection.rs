//! `PUT /api/v1/queues/{tenant}/{queue}/protection`.

pub(crate) use admin_model::queues::protection::SetProtection;
use admin_model::queues::protection::{self, Protection};
use api_core::ApiCore;
use broker::Broker;
use queue_core::AttributeChange;
use types::QueueKey;
use types::limits::POLICY_BYTES_MAX;

use crate::protocol::refusals::{conflict, refused};
use crate::queues::queue::queue_error;
use crate::routing::endpoint::{Access, AdminAnswer, Call, Endpoint};
use crate::state::audit_log::{AuditLog, AuditNote};
use crate::state::resolver::Resolver;

impl Endpoint for SetProtection {
    const SUMMARY: &'static str = "Protects a queue from purge and delete, or ends the protection, which needs the right to read bodies";
    const ACCESS: Access = Access::Operator;
    type Services = (Resolver, Broker, ApiCore, AuditLog);

    async fn run(
        (resolver, broker, core, audit): &Self::Services,
        call: Call<Self>,
    ) -> Result<Protection, AdminAnswer> {
        let context = &call.context;
        let protected = call.body.protected;
        if !protected {
            // RemovePermission, which also ends the protection, needs the same right.
            context.caller.require_bodies()?;
        }

        let key = resolver
            .queue_key(context, &call.path.tenant, &call.path.queue)
            .await?;
        let described = broker.describe_queue(key.clone()).await;
        let from = described
            .map_err(|error| queue_error(&key, &error))?
            .attributes
            .policy;

        let present = from.as_deref().unwrap_or_default();
        let changed = core.would_protect(present, &key) != protected;
        if changed {
            let to = switched_policy(core, &key, present, protected)?;
            let change = AttributeChange::PolicyFrom { from, to };
            let written = broker.set_queue_attributes(key.clone(), vec![change]).await;
            written.map_err(|error| refused(&error))?;

            let note = AuditNote {
                action: if protected {
                    "queue.protect"
                } else {
                    "queue.unprotect"
                },
                target: &key.to_string(),
                detail: &format!("protected from {} to {protected}", !protected),
            };
            audit.note(&context.caller, note).await?;
        }

        Ok(Protection {
            name: key.name.to_string(),
            protected,
            changed,
        })
    }
}

/// Returns the policy with or without the protection, or `None` if no statement is left.
fn switched_policy(
    core: &ApiCore,
    key: &QueueKey,
    present: &str,
    is_protected: bool,
) -> Result<Option<Box<str>>, AdminAnswer> {
    let unusable = |message: String| {
        let cause = "the protection is a statement of the queue's policy".to_owned();
        conflict(
            "unusable_policy",
            message,
            cause,
            "correct the queue's policy first",
        )
    };

    let policy = protection::set(present, is_protected).unwrap_or_default();
    if is_protected && !core.would_protect(&policy, key) {
        return Err(unusable(format!(
            "queue {} cannot be protected while its policy is malformed",
            key.name
        )));
    }
    if policy.len() > POLICY_BYTES_MAX {
        return Err(unusable(format!(
            "a policy has at most {POLICY_BYTES_MAX} bytes, and this one would have {}",
            policy.len()
        )));
    }

    Ok((!policy.is_empty()).then(|| policy.into_boxed_str()))
}
