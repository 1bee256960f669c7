//! `POST /api/v1/restore/resume`.

use std::time::Duration;

pub(crate) use admin_model::backups::ResumeRestore;
use admin_model::backups::ResumedRestore;
use broker::{Broker, BrokerError};
use queue_core::{
    ALL_ACCOUNTS_TARGET, OperatorChange, QueueError, RESTORE_RESUME_ACTION, RestorePause,
    SAFE_DEFAULTS_LEVEL, ScheduleError, ScheduleStep,
};
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep_until};
use topics::resume_confirmations;
use types::{QueueKey, TenantId};

use crate::fanout::{Partitions, Question, numbers};
use crate::protocol::refusals::refused;
use crate::protocol::request_context::RequestContext;
use crate::routing::endpoint::{AdminAnswer, Call, Endpoint};
use crate::state::audit_log::{AuditLog, AuditNote};
use crate::state::resolver::Resolver;
use crate::state::usage::is_home_of;

/// Maximum time to wait until a server that has just started has raised the feature level of its restored state.
const LEVEL_TIMEOUT: Duration = Duration::from_secs(15);
const LEVEL_CHECK_INTERVAL: Duration = Duration::from_millis(50);

/// A request to one partition to resume its accounts, or the account `only`.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct ResumeQuestion {
    only: Option<TenantId>,
}

impl Endpoint for ResumeRestore {
    const SUMMARY: &'static str =
        "Resumes the webhooks and schedules that restores have paused, for `holdfast restore --resume`";
    type Services = (Resolver, AuditLog, Partitions);

    async fn run(
        (resolver, audit, partitions): &Self::Services,
        call: Call<Self>,
    ) -> Result<ResumedRestore, AdminAnswer> {
        let context = &call.context;
        let only = resolver.optional_account(&context.caller, call.body.tenant.as_deref())?;

        // Write the note first, because servers pause the schedules of their configuration files until the note exists.
        let target = only.map_or_else(|| ALL_ACCOUNTS_TARGET.to_owned(), |account| account.to_string());
        let note = AuditNote {
            action: RESTORE_RESUME_ACTION,
            target: &target,
            detail: "",
        };
        audit.note(&context.caller, note).await?;

        let question = ResumeQuestion { only };
        let gathered = partitions.gather(context, &question, only).await?.require_any()?;

        let mut resumed = ResumedRestore {
            missing_partitions: numbers(&gathered.missing),
            ..ResumedRestore::default()
        };
        for (_, part) in gathered.parts {
            resumed.webhooks += part.webhooks;
            resumed.confirmations += part.confirmations;
            resumed.schedules += part.schedules;
        }
        Ok(resumed)
    }
}

impl Question for ResumeQuestion {
    const NAME: &'static str = "resume_restore";
    const WITHIN: Duration = Duration::from_secs(30);
    type Part = ResumedRestore;
    type Services = Broker;

    async fn answer(&self, broker: &Broker, _: &RequestContext) -> Result<ResumedRestore, AdminAnswer> {
        self.resume(broker).await.map_err(|error| refused(&error))
    }
}

impl ResumeQuestion {
    async fn resume(&self, broker: &Broker) -> Result<ResumedRestore, BrokerError> {
        let is_wanted = |account| is_home_of(broker, account) && self.only.is_none_or(|only| only == account);
        let mut resumed = ResumedRestore::default();

        let topics = broker.current_topics().await?.all();
        for topic in topics.iter() {
            if !is_wanted(topic.key.tenant) {
                continue;
            }
            for step in resume_confirmations(topic) {
                broker.change_topic(&topic.key, step).await?;
                resumed.confirmations += 1;
            }
        }

        for queue in broker.queues_in_pages(false).await? {
            let pauses: Vec<_> = queue.restore_pauses().collect();
            if !pauses.is_empty() && is_wanted(queue.key().tenant) {
                wait_for_level(broker).await?;
                resume_queue(broker, queue.key(), pauses, &mut resumed).await?;
            }
        }
        Ok(resumed)
    }
}

/// Waits for the feature level from which a resumed schedule keeps the ticks that it has missed since the backup.
async fn wait_for_level(broker: &Broker) -> Result<(), BrokerError> {
    let deadline = Instant::now() + LEVEL_TIMEOUT;
    while broker.feature_level() < SAFE_DEFAULTS_LEVEL && Instant::now() < deadline {
        sleep_until(Instant::now() + LEVEL_CHECK_INTERVAL).await;
    }
    broker.require_level(SAFE_DEFAULTS_LEVEL)
}

/// Ends the pauses of one queue, and counts them in `resumed`.
async fn resume_queue(
    broker: &Broker,
    key: &QueueKey,
    pauses: Vec<RestorePause>,
    resumed: &mut ResumedRestore,
) -> Result<(), BrokerError> {
    let marks: Vec<_> = pauses.iter().map(RestorePause::key).collect();

    for pause in pauses {
        match pause {
            RestorePause::Webhook => {
                let change = OperatorChange::PauseQueue {
                    key: key.clone(),
                    is_paused: false,
                };
                broker.operate(change).await?;
                resumed.webhooks += 1;
            }
            RestorePause::Schedule(name) => {
                match broker
                    .change_schedule(key.clone(), name, ScheduleStep::Resume)
                    .await
                {
                    Ok(_) => resumed.schedules += 1,
                    // A schedule of the configuration file is marked before it is stored, and may have been rejected.
                    Err(error) if error == QueueError::from(ScheduleError::Missing).into() => {}
                    Err(error) => return Err(error),
                }
            }
        }
    }

    // Resuming does not remove the mark of a missing schedule.
    broker.untag_queue(key.clone(), marks).await
}
