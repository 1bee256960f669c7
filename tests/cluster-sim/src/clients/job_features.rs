//! Carries the calls about limits, schedules, outputs and follow-ups (`history::job_features`) to simulated nodes.

use std::sync::Arc;
use std::time::Duration;

use broker::{Broker, BrokerError};
use history::job_features::{
    CHAINED, CONCURRENCY, CONCURRENCY_PER_GROUP, LIMITED, PERIOD_SECONDS, RATE, SCHEDULE,
};
use history::jobs::{JobReply, JobState, QUEUES};
use job_core::{MissedTicks, Overlap, ResultRef, Rule, Timing, Word};
use queue_core::{
    Content, FollowUp, Handle, JobLimits, JobTemplate, Rate, ScheduleDefinition, ScheduleStep, Success,
};
use tokio::time::{Instant, sleep_until};

use super::client::{CallOutcome, Client, key};
use super::job_forms::{job_entry, job_id, reply};

impl Client {
    /// Sets the limits and starts the schedule, as often as it takes.
    pub(crate) async fn configure_jobs(&mut self) {
        loop {
            let node = self.draw_node();
            if matches!(self.ask(node, configure).await, CallOutcome::Answer(Ok(_))) {
                return;
            }
            sleep_until(Instant::now() + Duration::from_millis(100)).await;
        }
    }
}

async fn configure(broker: Broker) -> Result<JobReply, BrokerError> {
    let limits = JobLimits {
        concurrency: Some(CONCURRENCY),
        concurrency_per_group: Some(CONCURRENCY_PER_GROUP),
        rate: Some(Rate {
            jobs: RATE,
            per_seconds: 1,
        }),
        ..JobLimits::default()
    };
    broker.set_limits(key(QUEUES[LIMITED].0), limits).await?;
    let mut entry = job_entry(CHAINED, SCHEDULE, None);
    let mut content = Content::decode(&entry.content).expect("it was just encoded");
    content.attributes.clear();
    entry.content = content.encode().into();
    let definition = ScheduleDefinition {
        timing: Timing {
            rule: Rule::Every(PERIOD_SECONDS),
            timezone: "UTC".into(),
        },
        missed: MissedTicks::All,
        overlap: Overlap::Allow,
        paused: None,
        job: JobTemplate::from_entry(&entry).expect("it is a job without attributes"),
    };
    change_schedule(broker, ScheduleStep::Put(Arc::new(definition))).await
}

pub(crate) async fn change_schedule(broker: Broker, step: ScheduleStep) -> Result<JobReply, BrokerError> {
    let changed = broker.change_schedule(key(QUEUES[CHAINED].0), Word::known(SCHEDULE), step);
    changed.await.map(|_| JobReply::Done)
}

/// Ends a job of the queue with limits, with the lease as its output and with its follow-up.
pub(crate) async fn succeed(
    broker: Broker,
    id: String,
    (lease, handle): (String, Handle),
    follow_up: String,
) -> Result<JobReply, BrokerError> {
    let success = Success {
        id: job_id(&id),
        handle,
        output: Some(lease.as_bytes().into()),
        result: Some(ResultRef {
            key: lease.into(),
            saved: None,
        }),
        follow_ups: vec![FollowUp {
            queue: key(QUEUES[CHAINED].0).name,
            entry: job_entry(CHAINED, &follow_up, None),
        }],
    };
    broker
        .succeed_job(key(QUEUES[LIMITED].0), success)
        .await
        .map(reply)
}

/// Reads a job of the queue with limits, with its output in the place of its result.
pub(crate) async fn show(broker: Broker, id: String) -> Result<JobReply, BrokerError> {
    let queue = key(QUEUES[LIMITED].0);
    let id = job_id(&id);
    let mut shown = reply(broker.job(queue.clone(), id.clone()).await?);
    if let JobReply::Job(job) = &mut shown
        && job.state == JobState::Succeeded
    {
        let output = broker.job_output(queue, id).await?;
        job.result = output.map(|output| String::from_utf8_lossy(&output.bytes).into_owned());
    }
    Ok(shown)
}
