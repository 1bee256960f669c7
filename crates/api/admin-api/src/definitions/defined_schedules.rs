//! Schedules in the definitions document, and the changes that make a stored schedule match its definition.

use std::sync::Arc;

use broker::{Broker, BrokerError};
use job_core::Word;
use queue_core::{QueueError, Schedule, ScheduleDefinition, ScheduleError, ScheduleStep};
use rest_api::{RestApi, schedule_body, timing_rejection};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use types::QueueKey;

use crate::protocol::answer::AdminAnswer;
use crate::protocol::refusals::{invalid, refused};

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct DefinedSchedule {
    pub(crate) account: String,
    pub(crate) queue: String,
    pub(crate) name: String,
    /// The body of PUT /schedules/{queue}/{name}
    settings: Map<String, Value>,
}

/// The difference between a stored schedule and its definition.
pub(crate) struct ScheduleDifference {
    pub(crate) action: &'static str,
    /// The new values of the settings that differ, with null for a setting that is removed.
    pub(crate) changes: Map<String, Value>,
    name: Word,
    steps: Vec<ScheduleStep>,
    /// The reason that the new times would not tick as they seem to, if they would not.
    pub(crate) misleading: Option<String>,
}

impl DefinedSchedule {
    pub(crate) fn new(key: &QueueKey, schedule: &Schedule) -> Self {
        Self {
            account: key.tenant.to_string(),
            queue: key.name.to_string(),
            name: schedule.name.to_string(),
            settings: schedule_body(&schedule.definition, schedule.is_paused),
        }
    }

    /// Returns the name and the definition to store, and the reason if a `PUT` would reject the times as misleading.
    async fn validate(
        &self,
        broker: &Broker,
        rest: &RestApi,
        key: &QueueKey,
    ) -> Result<(Word, ScheduleDefinition, Option<String>), AdminAnswer> {
        let body = Value::Object(self.settings.clone()).to_string();
        let read = rest.read_schedule(key, &self.name, &body);
        let (name, wanted) = read.map_err(|error| {
            invalid(
                "the schedule is not valid",
                error.to_string(),
                "correct it in the file",
            )
        })?;

        let rejection = timing_rejection(broker, key, &name, &wanted.timing).await;
        Ok((name, wanted, rejection.map_err(|error| refused(&error))?))
    }

    /// Compares this definition with the stored schedule. `is_queue_defined` is true if the import creates the
    /// schedule's queue when the queue is missing.
    pub(crate) async fn difference(
        &self,
        broker: &Broker,
        rest: &RestApi,
        key: &QueueKey,
        is_queue_defined: bool,
    ) -> Result<Option<ScheduleDifference>, AdminAnswer> {
        let (name, wanted, misleading) = self.validate(broker, rest, key).await?;

        let old = match broker.schedule(key.clone(), name.clone()).await {
            Ok(old) => old,
            Err(BrokerError::Queue(missing))
                if missing == ScheduleError::Missing.into()
                    || (is_queue_defined && missing == QueueError::NoSuchQueue) =>
            {
                let action = "create_schedule";
                let steps = vec![ScheduleStep::Put(Arc::new(wanted))];
                return Ok(Some(ScheduleDifference {
                    action,
                    changes: Map::new(),
                    name,
                    steps,
                    misleading,
                }));
            }
            Err(error) => return Err(refused(&error)),
        };

        let is_paused = wanted.paused.unwrap_or(old.is_paused);
        // Keep the `paused` value from the application's declaration, so that the application does not change the
        // schedule by declaring it again at its next start.
        let wanted = ScheduleDefinition {
            paused: old.definition.paused,
            ..wanted
        };

        let before = schedule_body(&old.definition, old.is_paused);
        let mut changes = schedule_body(&wanted, is_paused);
        for gone in before.keys() {
            changes.entry(gone).or_insert(Value::Null);
        }
        changes.retain(|name, value| before.get(name) != Some(value));

        let pause = if is_paused {
            ScheduleStep::Pause
        } else {
            ScheduleStep::Resume
        };
        let mut steps = vec![ScheduleStep::Put(Arc::new(wanted))];
        steps.extend((is_paused != old.is_paused).then_some(pause));

        let action = "set_schedule";
        Ok((!changes.is_empty()).then_some(ScheduleDifference {
            action,
            changes,
            name,
            steps,
            misleading,
        }))
    }
}

impl ScheduleDifference {
    /// Changes the schedule to match its definition.
    pub(crate) async fn apply(&self, broker: &Broker, key: &QueueKey) -> Result<(), AdminAnswer> {
        for step in &self.steps {
            let changed = broker.change_schedule(key.clone(), self.name.clone(), step.clone());
            changed.await.map_err(|error| refused(&error))?;
        }
        Ok(())
    }
}
