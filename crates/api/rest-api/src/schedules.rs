//! Schedules from the configuration file and from the admin API. These schedules have the same format as the body of a
//! `PUT` request.

use api_core::{ApiError, Context};
use job_core::Word;
use queue_core::{OverdueTick, Schedule, ScheduleDefinition};
use rest_model::submission::ScheduleInput;
use timetable::Warning;
use types::QueueKey;
use wire::Protocol;

use crate::RestApi;
use crate::call::read;
use crate::calls::schedule_fields::{CheckedSchedule, check_input, schedule_view, with_overdue};

/// Validates a schedule, as far as is possible without a running server. Returns the reason for which
/// [`crate::timing_rejection`] rejects the schedule unless the schedule is already stored, if there is one.
pub fn check_schedule(key: &QueueKey, name: &str, body: &str) -> Result<Option<String>, ApiError> {
    let (_, schedule) = checked(key, name, body)?;
    Ok(Warning::detect(schedule.timing()).map(|warning| warning.to_string()))
}

fn checked<'a>(key: &QueueKey, name: &str, body: &'a str) -> Result<(Word, CheckedSchedule<'a>), ApiError> {
    let parsed = name.parse::<Word>();
    let name = parsed.map_err(|error| ApiError::invalid_value(name, "name", &error.to_string()))?;
    let schedule = check_input(read::<ScheduleInput<'_>>(body.as_bytes())?, key, &name)?;
    Ok((name, schedule))
}

impl RestApi {
    /// Returns a schedule as `GET /schedules/{queue}/{name}` shows it: with metadata and unique key, without the payload.
    #[must_use]
    pub fn describe_schedule(
        &self,
        key: &QueueKey,
        schedule: &Schedule,
        overdue: Option<&OverdueTick>,
    ) -> serde_json::Value {
        let context = Context::for_operator(&self.core, key.tenant, "", Protocol::Rest, "ShowSchedule");
        let view = with_overdue(schedule_view(key.name.as_str(), schedule, &context), overdue);
        serde_json::to_value(view).expect("plain values always encode")
    }

    /// Returns the name and the definition that a `PUT` of this schedule would store. The caller checks
    /// the timing with [`crate::timing_rejection`].
    pub fn read_schedule(
        &self,
        key: &QueueKey,
        name: &str,
        body: &str,
    ) -> Result<(Word, ScheduleDefinition), ApiError> {
        let (name, schedule) = checked(key, name, body)?;
        let context = Context::for_operator(&self.core, key.tenant, "", Protocol::Rest, "PutSchedule");
        let definition = schedule.into_definition(&context, key)?;
        Ok((name, definition))
    }
}
