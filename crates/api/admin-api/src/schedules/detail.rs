//! Looks up and describes one schedule, including the result of its last run.

use admin_model::schedules::{ScheduleDetail, SchedulePath, ScheduleRow};
use broker::{Broker, BrokerError};
use job_core::Word;
use queue_core::{QueueError, Schedule, ScheduleError};
use rest_api::RestApi;
use types::QueueKey;

use crate::access::directory::Directory;
use crate::accounts::account::name_of;
use crate::protocol::answer::AdminAnswer;
use crate::protocol::refusals::{not_found, refused};
use crate::protocol::request_context::RequestContext;
use crate::state::resolver::Resolver;

/// Reads the schedule named in `path` from the leader.
pub(super) async fn find(
    resolver: &Resolver,
    broker: &Broker,
    context: &RequestContext,
    path: &SchedulePath,
) -> Result<(QueueKey, Schedule), AdminAnswer> {
    let key = resolver.queue_key(context, &path.tenant, &path.queue).await?;
    let missing = || not_found("schedule", &path.name, None);
    let name = path.name.parse::<Word>().map_err(|_| missing())?;

    match broker.schedule(key.clone(), name).await {
        Ok(schedule) => Ok((key, schedule)),
        Err(BrokerError::Queue(QueueError::NoSuchQueue)) => Err(not_found("queue", &path.queue, None)),
        Err(BrokerError::Queue(error)) if error == ScheduleError::Missing.into() => Err(missing()),
        Err(error) => Err(refused(&error)),
    }
}

pub(super) async fn row(
    broker: &Broker,
    directory: &Directory,
    rest: &RestApi,
    key: &QueueKey,
    schedule: &Schedule,
) -> ScheduleRow {
    // The row is shown even if the leader cannot be reached.
    let overdue = broker.overdue_tick(key.clone(), schedule.name.clone()).await;
    let overdue = overdue.unwrap_or_default();

    let mut document = rest.describe_schedule(key, schedule, overdue.as_ref());
    document["account"] = key.tenant.to_string().into();
    let mut row: ScheduleRow =
        serde_json::from_value(document).expect("a row has a subset of the fields of the jobs API");
    row.tenant = name_of(&directory.records().tenants, key.tenant);

    if let (Some(last), Some((_, id))) = (&mut row.last, &schedule.last) {
        let answer = broker.job(key.clone(), id.clone()).await;
        let job = answer.ok().and_then(|answer| answer.job);
        last.state = job.map(|job| job.state.name().to_owned());
    }
    row
}

/// Describes a schedule without its contents (input, metadata and unique key).
pub(super) async fn detail(
    broker: &Broker,
    directory: &Directory,
    rest: &RestApi,
    key: &QueueKey,
    schedule: &Schedule,
) -> ScheduleDetail {
    ScheduleDetail {
        row: row(broker, directory, rest, key, schedule).await,
        revision: schedule.revision,
        revealed: None,
    }
}
