//! `POST /api/v1/tenants/{tenant}/sns/{action}`: calls any SNS action on behalf of the account.

use admin_model::actions::ActionPath;
pub(crate) use admin_model::actions::CallSns;
use serde_json::{Map, Value};
use sns_api::SnsApi;

use crate::routing::endpoint::{Access, AdminAnswer, Call, Endpoint};
use crate::state::account_calls::call_sns;
use crate::state::audit_log::AuditLog;
use crate::state::resolver::Resolver;

impl Endpoint for CallSns {
    const SUMMARY: &'static str = "Calls an SNS action as the account; the body is a JSON object of its Query parameters, \
        such as `Name` and `Attributes.entry.1.key`";
    /// The role that each action requires is checked in `action_rights.rs`.
    const ACCESS: Access = Access::Viewer;
    type Services = (Resolver, AuditLog, SnsApi);

    async fn run(
        (resolver, audit, sns): &Self::Services,
        call: Call<Self>,
    ) -> Result<Map<String, Value>, AdminAnswer> {
        let context = &call.context;
        let ActionPath { tenant, action } = call.path;
        let tenant = resolver.own_account(&context.caller, &tenant)?;
        context.caller.check_sns(&action, &call.body)?;

        let protocol = call.body.get("Protocol").map(String::as_str);
        if action == "Subscribe"
            && matches!(protocol, Some("http" | "https"))
            && let Some(url) = call.body.get("Endpoint")
        {
            resolver
                .reject_queue_url(context, tenant, url, "/Endpoint")
                .await?;
        }

        let called = call_sns(sns, context, tenant, &action, &call.body);
        let output = audit.record(&context.caller, called).await??;

        if action.starts_with("Publish") {
            let arn = ["TopicArn", "TargetArn"]
                .iter()
                .find_map(|name| call.body.get(*name));
            let topic = arn.map_or("", |text| text.split(':').nth(5).unwrap_or(text));
            audit
                .note_send(&context.caller, &format!("{tenant}/{topic}"))
                .await;
        }

        Ok(output)
    }
}
