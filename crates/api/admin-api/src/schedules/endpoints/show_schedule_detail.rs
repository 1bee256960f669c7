//! `GET /api/v1/schedules/{tenant}/{queue}/{name}`: one schedule.

use std::sync::Arc;

use admin_model::schedules::{ScheduleContents, ScheduleDetail, SchedulePath};
use broker::Broker;
use rest_api::RestApi;
use schemars::JsonSchema;
use serde::Deserialize;

use crate::access::directory::Directory;
use crate::routing::endpoint::{Access, AdminAnswer, Call, Endpoint, Method, Nothing, Route};
use crate::schedules::detail::{detail, find};
use crate::state::audit_log::{AuditLog, AuditNote};
use crate::state::resolver::Resolver;

pub(crate) struct ShowScheduleDetail;

#[derive(Debug, Deserialize, JsonSchema)]
pub(crate) struct ScheduleQuery {
    /// Shows payload, metadata and unique key; needs the right to read bodies, and the audit log records it
    #[serde(default)]
    reveal: bool,
}

impl Route for ShowScheduleDetail {
    const METHOD: Method = Method::GET;
    const PATH: &'static str = "/api/v1/schedules/{tenant}/{queue}/{name}";
    type Path = SchedulePath;
    type Query = ScheduleQuery;
    type Body = Nothing;
    type Reply = ScheduleDetail;
}

impl Endpoint for ShowScheduleDetail {
    const SUMMARY: &'static str = "Shows a schedule with its next runs and its last result";
    const ACCESS: Access = Access::Viewer;
    type Services = (Resolver, AuditLog, Broker, Arc<Directory>, RestApi);

    async fn run(
        (resolver, audit, broker, directory, rest): &Self::Services,
        call: Call<Self>,
    ) -> Result<ScheduleDetail, AdminAnswer> {
        let context = &call.context;
        let (key, schedule) = find(resolver, broker, context, &call.path).await?;
        let mut shown = detail(broker, directory, rest, &key, &schedule).await;
        if call.query.reveal {
            context.caller.require_bodies()?;
            let note = AuditNote {
                action: "schedule.reveal",
                target: &format!("{key}/{}", schedule.name),
                detail: "",
            };
            audit.note_once_a_minute(&context.caller, note).await?;

            let mut document = rest.describe_schedule(&key, &schedule, None);
            document["input"] = (&*schedule.definition.job.body).into();
            let contents = serde_json::from_value::<ScheduleContents>(document);
            shown.revealed = Some(contents.expect("the jobs API shows metadata and unique key"));
        }
        Ok(shown)
    }
}
