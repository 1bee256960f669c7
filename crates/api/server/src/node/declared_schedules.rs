//! The schedules of the configuration file. Every startup stores the definitions again, just as an application would
//! through the API: edits take effect, and a paused schedule stays paused. A restored server starts no schedule until
//! an operator resumes it.

use std::sync::Arc;

use api_router::Api;
use broker::{Broker, BrokerError};
use config::{ConfigError, DeclaredSchedule, Options};
use queue_core::{
    QueueError, RestorePause, SAFE_DEFAULTS_LEVEL, Schedule, ScheduleDefinition, ScheduleError, ScheduleStep,
};
use rest_api::timing_rejection;
use tracing::{error, info};
use types::QueueKey;

use super::{ServeError, Visitor};

/// Returns the options if all their schedules are valid.
pub(crate) fn check_schedules(options: Options) -> Result<Options, ConfigError> {
    for schedule in &options.declared_schedules {
        rest_api::check_schedule(&schedule.key, &schedule.name, &schedule.body).map_err(|error| {
            ConfigError {
                what: format!("the schedule \"{}\" is invalid", schedule.name.escape_debug()),
                cause: error.to_string(),
                origins: vec![schedule.origin.clone()],
                hint: "correct the table; the configuration reference lists its fields".to_owned(),
            }
        })?;
    }
    Ok(options)
}

/// Returns the schedules whose times a server accepts only if they are already stored, each with the reason.
pub(crate) fn misleading_schedules(options: &Options) -> impl Iterator<Item = (&DeclaredSchedule, String)> {
    options.declared_schedules.iter().filter_map(|schedule| {
        let checked = rest_api::check_schedule(&schedule.key, &schedule.name, &schedule.body);
        Some((schedule, checked.ok().flatten()?))
    })
}

/// Returns the error for a new schedule that would not tick as it seems to.
pub(crate) fn timing_error(schedule: &DeclaredSchedule, reason: String) -> ServeError {
    ServeError::Schedule {
        name: schedule.name.clone(),
        origin: schedule.origin.to_string(),
        reason,
    }
}

/// Rejects a start with a new schedule that would not tick as it seems to. If the stored schedules cannot be read yet,
/// as in a cluster without a leader, [`declare`] rejects the schedule later.
pub(crate) async fn check_timings(api: &Api, visitor: &Visitor, options: &Options) -> Result<(), ServeError> {
    let misleading: Vec<_> = misleading_schedules(options).collect();
    for (schedule, _) in misleading {
        let DeclaredSchedule { key, name, body, .. } = schedule;
        if visitor.reach(key.tenant).await.is_ok()
            && let Ok((name, definition)) = api.rest.read_schedule(key, name, body)
            && let Ok(Some(reason)) =
                timing_rejection(api.core.broker(), key, &name, &definition.timing).await
        {
            return Err(timing_error(schedule, reason));
        }
    }
    Ok(())
}

/// Stores a schedule, or logs the reason for a rejection. Returns an error only if the caller should retry, for example
/// after an election or an upgrade.
pub(crate) async fn declare(api: &Api, declared: &DeclaredSchedule) -> Result<(), BrokerError> {
    let DeclaredSchedule { key, name, body, .. } = declared;
    let reason = match api.rest.read_schedule(key, name, body) {
        Ok((word, definition)) => {
            let broker = api.core.broker();
            let store = async {
                if let Some(reason) = timing_rejection(broker, key, &word, &definition.timing).await? {
                    return Ok(Some(reason));
                }

                let known = broker.schedule(key.clone(), word.clone()).await;
                if would_start(known, &definition)? {
                    pause_if_restored(broker, key, RestorePause::Schedule(word.clone())).await?;
                }

                let step = ScheduleStep::Put(Arc::new(definition));
                if broker.change_schedule(key.clone(), word, step).await?.is_new {
                    info!(queue = %key, schedule = name, "created a schedule from the configuration file");
                }
                Ok::<_, BrokerError>(None)
            };

            match Box::pin(store).await {
                Ok(None) => return Ok(()),
                Ok(Some(reason)) => reason,
                Err(BrokerError::Queue(reason)) if reason != QueueError::LevelTooLow => reason.to_string(),
                Err(wait) => return Err(wait),
            }
        }
        Err(reason) => reason.to_string(),
    };
    error!(queue = %key, schedule = name, reason, "cannot store a schedule of the configuration file");
    Ok(())
}

/// Returns whether storing `definition` would start a schedule that is missing or paused.
fn would_start(
    known: Result<Schedule, BrokerError>,
    definition: &ScheduleDefinition,
) -> Result<bool, BrokerError> {
    match known {
        Ok(known) => Ok(known.is_paused
            && definition.paused == Some(false)
            && known.definition.paused != definition.paused),
        Err(error) if error == QueueError::from(ScheduleError::Missing).into() => {
            Ok(definition.paused != Some(true))
        }
        Err(error) => Err(error),
    }
}

/// Marks a schedule as paused by the restore, if the deployment was restored and has not been resumed. The schedule is
/// then stored paused.
async fn pause_if_restored(broker: &Broker, key: &QueueKey, pause: RestorePause) -> Result<(), BrokerError> {
    broker.has_caught_up().await?;
    if broker.operations().unresumed_restore(key.tenant).is_none() {
        return Ok(());
    }

    broker
        .for_account(key.tenant)?
        .require_level(SAFE_DEFAULTS_LEVEL)?;
    broker.tag_queue(key.clone(), vec![pause.tag()]).await
}
