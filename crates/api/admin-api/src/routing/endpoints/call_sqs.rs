//! `POST /api/v1/tenants/{tenant}/sqs/{action}`: calls any SQS action on behalf of the account.

use admin_model::actions::ActionPath;
pub(crate) use admin_model::actions::CallSqs;
use serde_json::{Map, Value};
use sqs_api::SqsApi;

use crate::routing::endpoint::{Access, AdminAnswer, Call, Endpoint};
use crate::state::account_calls::call_sqs;
use crate::state::audit_log::AuditLog;
use crate::state::resolver::Resolver;

impl Endpoint for CallSqs {
    const SUMMARY: &'static str =
        "Calls an SQS action as the account; the body is its JSON input, the response its output";
    /// The role that each action requires is checked in `action_rights.rs`.
    const ACCESS: Access = Access::Viewer;
    type Services = (Resolver, AuditLog, SqsApi);

    async fn run(
        (resolver, audit, sqs): &Self::Services,
        call: Call<Self>,
    ) -> Result<Map<String, Value>, AdminAnswer> {
        let context = &call.context;
        let ActionPath { tenant, action } = call.path;
        let tenant = resolver.own_account(&context.caller, &tenant)?;
        context.caller.check_sqs(&action, &call.body)?;

        let input = Value::Object(call.body);
        let called = call_sqs(sqs, context, tenant, &action, &input);
        let mut output = audit.record(&context.caller, called).await??;
        context.caller.hide_webhook_queues(&mut output)?;

        let named = input["QueueUrl"].as_str();
        let name = named
            .and_then(|text| text.rsplit(['/', ':']).next())
            .unwrap_or_default();
        let target = &format!("{tenant}/{name}");

        if action == "ReceiveMessage" {
            let bodies = output["Messages"].as_array().map_or(0, Vec::len);
            audit
                .note_bodies(&context.caller, "messages.reveal", target, bodies)
                .await?;
        } else if action.starts_with("Send") {
            audit.note_send(&context.caller, target).await;
        }

        Ok(match output {
            Value::Object(output) => output,
            Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) | Value::Array(_) => {
                Map::new()
            }
        })
    }
}
