//! `PATCH /api/v1/schedules/{tenant}/{queue}/{name}`: changes some fields of a schedule.
//!
//! The server merges the changes into the stored schedule, so a caller who may not read the payload can change the
//! timing without losing the payload.

use std::collections::BTreeMap;
use std::sync::Arc;

pub(crate) use admin_model::schedules::EditSchedule;
use admin_model::schedules::{ScheduleDetail, ScheduleEdit};
use broker::Broker;
use queue_core::{ScheduleDefinition, ScheduleStep};
use rest_api::{RestApi, schedule_body, timing_rejection};
use serde_json::value::to_raw_value;

use crate::access::directory::Directory;
use crate::protocol::answer::encode;
use crate::protocol::call_rules;
use crate::protocol::refusals::{invalid, refused};
use crate::routing::endpoint::{Access, AdminAnswer, Call, Endpoint};
use crate::schedules::detail::{detail, find};
use crate::state::audit_log::{AuditLog, AuditNote};
use crate::state::resolver::Resolver;

/// Pairs of mutually exclusive fields. An edit that sets the first field of a pair removes the second field from the
/// stored schedule.
const REPLACES: [(&str, &str); 3] = [
    ("cron", "every_seconds"),
    ("every_seconds", "cron"),
    ("payload", "body"),
];

impl Endpoint for EditSchedule {
    const SUMMARY: &'static str = "Changes the given fields of a schedule, and keeps all others";
    const ACCESS: Access = Access::Operator;
    type Services = (Resolver, AuditLog, Broker, Arc<Directory>, RestApi);

    async fn run(
        (resolver, audit, broker, directory, rest): &Self::Services,
        call: Call<Self>,
    ) -> Result<ScheduleDetail, AdminAnswer> {
        let context = &call.context;
        let refuse = |cause: &str, hint: &str| invalid("the schedule was not changed", cause, hint);
        if call.body.0.contains_key("paused") {
            return Err(refuse(
                "paused cannot be edited",
                "pause or resume the schedule instead",
            ));
        }

        let (key, old) = find(resolver, broker, context, &call.path).await?;
        let body = merged(&old.definition, call.body);
        let read = rest.read_schedule(&key, &old.name, &body);
        let (name, mut definition) = read.map_err(|error| {
            let cause = error.to_string();
            let rejection = refuse(&cause, "correct the field and try again");
            match call_rules::of_invalid_field(&cause) {
                Some(rule) => rejection.with_rule(&rule),
                None => rejection,
            }
        })?;

        let rejection = timing_rejection(broker, &key, &name, &definition.timing).await;
        if let Some(reason) = rejection.map_err(|error| refused(&error))? {
            return Err(refuse(&reason, "use one of these spellings"));
        }

        // Keep the `paused` value that the application declared. If the declared value changed here, the application's
        // next start could undo an operator's pause.
        definition.paused = old.definition.paused;
        let is_changed = definition != *old.definition;
        let changes = broker::schedule_changes(Some(&*old.definition), Some(&definition));

        let step = ScheduleStep::Put(Arc::new(definition));
        let changed = broker.change_schedule(key.clone(), name, step).await;
        let schedule = changed.map_err(|error| refused(&error))?.schedule;

        let note = AuditNote {
            action: "schedule.set",
            target: &format!("{key}/{}", schedule.name),
            detail: &changes,
        };
        if is_changed {
            audit.note(&context.caller, note).await?;
        }

        Ok(detail(broker, directory, rest, &key, &schedule).await)
    }
}

/// Returns the body of a `PUT` request for the schedule with the edit applied. Payloads are kept as text, which
/// preserves their formatting and long numbers.
fn merged(old: &ScheduleDefinition, ScheduleEdit(changes): ScheduleEdit) -> String {
    let mut stored = schedule_body(old, false);
    stored.remove("payload");
    stored.insert("body".to_owned(), (&*old.job.body).into());

    for (given, replaced) in REPLACES {
        // The payload is stored as `body`, so setting `payload` to null also removes `body`.
        if changes
            .get(given)
            .is_some_and(|value| given == "payload" || value.get() != "null")
        {
            stored.remove(replaced);
        }
    }

    let raw = |(name, value)| (name, to_raw_value(&value).expect("plain values always encode"));
    let mut fields: BTreeMap<_, _> = stored.into_iter().map(raw).collect();
    fields.extend(changes);
    encode(&fields)
}
