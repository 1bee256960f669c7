//! Describes queues for lists and events, and pauses and resumes their delivery.

use std::cell::OnceCell;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use admin_model::paths::QueuePath;
use admin_model::queues::{
    Delivery, Queue, QueueLine, QueueOutlook, QueueState, QueueStats, QueueType, SampleTime, WaitingJobs,
};
use admin_model::topics::SubscriptionState;
use api_core::ApiCore;
use broker::{Broker, BrokerError};
use diagnosis::findings::{Finding, FindingLevel, QueueFindings, Watch};
use diagnosis::samples::{
    Outlook, OutlookLevel, OutlookState, Point, Sample, SampledQueue, Window, is_of_webhook,
};
use queue_core::{JobBacklog, LockedQueues, Operations, OperatorChange, QueueError, QueueView};
use types::{QueueKey, TenantId};

use crate::access::directory::Directory;
use crate::accounts::account::name_of;
use crate::protocol::answer::AdminAnswer;
use crate::protocol::caller::{Caller, Role};
use crate::protocol::refusals::{nearest, not_found, refused};
use crate::protocol::request_context::RequestContext;
use crate::sampler::Sampler;
use crate::state::audit_log::{AuditLog, AuditNote};
use crate::state::resolver::Resolver;
use crate::state::server_state::{FromState, ServerState};

const PAUSE: &str = "queue.pause";
const RESUME: &str = "queue.resume";

pub(crate) fn queue_stats(queue: &QueueView, tenant: Option<String>) -> QueueStats {
    let attributes = queue.attributes();
    let policy = attributes.redrive_policy.as_ref();
    QueueStats {
        account: queue.key().tenant.to_string(),
        tenant,
        name: queue.key().name.to_string(),
        kind: if attributes.fifo.is_some() {
            QueueType::Fifo.into()
        } else {
            QueueType::Standard.into()
        },
        state: if queue.is_paused {
            QueueState::Paused.into()
        } else {
            QueueState::Ok.into()
        },
        visible: queue.counters.visible,
        in_flight: queue.counters.in_flight,
        delayed: queue.counters.delayed,
        withheld: (queue.withheld > 0).then_some(queue.withheld),
        bytes: queue.bytes,
        // The state stores times with millisecond precision.
        oldest_age_seconds: queue.oldest.as_ref().map(Duration::as_secs_f64),
        sent_total: queue.totals.sent,
        received_total: queue.totals.received,
        deleted_total: queue.totals.deleted,
        dead_letter_queue: policy.map(|policy| policy.dead_letter_queue.name.to_string()),
        retention_seconds: attributes.message_retention_seconds,
        jobs: queue
            .jobs()
            .map(|(state, count)| (state.to_owned(), count))
            .collect(),
    }
}

const fn waiting_jobs(jobs: &JobBacklog) -> WaitingJobs {
    WaitingJobs {
        due: jobs.due + jobs.held,
        scheduled: jobs.scheduled,
        retrying: jobs.retrying,
        unsupported: jobs.unsupported,
        snoozed: jobs.snoozed,
        sleeping: jobs.sleeping + jobs.awaiting_signal + jobs.awaiting_children + jobs.awaiting_room,
    }
}

fn queue_outlook(outlook: &Outlook, sample: &Sample) -> QueueOutlook {
    let number = |state| {
        if outlook.state == state {
            outlook.number
        } else {
            None
        }
    };
    QueueOutlook {
        state: outlook.state.into(),
        level: outlook.level.map(Into::into),
        since: sample.to_wall_time(outlook.since).to_rfc3339(),
        age_seconds: sample.seconds_since(outlook.since),
        count: [
            OutlookState::NewDeadLetters,
            OutlookState::CrashLoop,
            OutlookState::Retrying,
            OutlookState::Unsupported,
            OutlookState::Snoozing,
            OutlookState::Quarantine,
        ]
        .into_iter()
        .find_map(number),
        per_minute: number(OutlookState::Growing).map(Into::into),
        seconds: number(OutlookState::Draining).or(number(OutlookState::Behind)),
    }
}

pub(crate) fn sample_time(sampler: &Sampler, sample: &Sample) -> SampleTime {
    SampleTime {
        sampled: sample.wall.to_rfc3339(),
        sample_age_seconds: sampler.age_seconds(sample),
    }
}

pub(crate) fn queue_line(points: &[Option<Point>], window: Window) -> QueueLine {
    QueueLine {
        step_seconds: window.step_seconds(),
        visible: points.iter().map(|point| Some((*point)?.stock[0])).collect(),
    }
}

/// A builder of the queue descriptions in one response.
pub(crate) struct Describer<'a> {
    core: &'a ApiCore,
    sample: &'a Sample,
    findings: &'a QueueFindings,
    records: Operations,
    /// The queues that cannot deliver because a seal key is missing.
    locked: LockedQueues,
    partition: Option<u32>,
    is_served: bool,
    /// For each `ACCOUNT/QUEUE`, the index of the last audit note about pausing or resuming that queue.
    pauses: OnceCell<BTreeMap<Box<str>, usize>>,
}

impl<'a> Describer<'a> {
    pub(crate) fn new(
        broker: &Broker,
        core: &'a ApiCore,
        directory: &Directory,
        watch: &Watch,
        sample: &'a Sample,
        findings: &'a QueueFindings,
    ) -> Self {
        // The node's status describes only the first partition, so assume that any other partition is served.
        let is_served =
            broker.partition_id() != types::PartitionId::FIRST || watch.host.status().follows_log();
        let locked = if broker.lacks_data_keys() {
            LockedQueues::All
        } else {
            broker.operations().retention_pauses.locked.clone()
        };

        Self {
            is_served,
            core,
            locked,
            sample,
            findings,
            records: directory.records(),
            partition: broker.is_partitioned().then(|| broker.partition_id().0),
            pauses: OnceCell::new(),
        }
    }

    pub(crate) fn queue(&self, queue: &SampledQueue, history: Option<QueueLine>) -> Queue {
        let sample = self.sample;
        let view = &queue.view;
        let received = view.totals.last_received;
        Queue {
            stats: queue_stats(view, name_of(&self.records.tenants, view.key().tenant)),
            partition: self.partition,
            is_dead_letter_queue: queue.is_dead_letter_queue,
            protected: self.core.is_protected(view.key()),
            subscriber: queue.subscriber.map(Into::into),
            webhook_state: self.findings.webhook_state(view.key()).map(Into::into),
            sent_per_second: queue.rates.map(|rates| rates.sent),
            received_per_second: queue.rates.map(|rates| rates.received),
            deleted_per_second: queue.rates.map(|rates| rates.deleted),
            outlook: queue_outlook(&self.outlook(queue), sample),
            oldest_due_age_seconds: view.oldest_due.as_ref().map(Duration::as_secs_f64),
            max_wait_seconds: view.max_wait().as_ref().map(Duration::as_secs),
            waiting_jobs: view.jobs().next().map(|_| waiting_jobs(&view.job_backlog)),
            failed_attempts_total: view.totals.failed_attempts,
            expired_leases_total: view.totals.expired_leases,
            dead_letters: queue.dead_letters,
            listeners: view.listeners,
            last_received: received.map(|at| sample.to_wall_time(at).to_rfc3339()),
            last_received_seconds: received.map(|at| sample.seconds_since(at)),
            paused_by: view.is_paused.then(|| self.paused_by(view)).flatten(),
            history,
        }
    }

    /// Returns a queue's outlook (one-word health summary), including the states that the queue's own traffic does not
    /// show: those of the node, of the account and of a restore.
    pub(crate) fn outlook(&self, queue: &SampledQueue) -> Outlook {
        let unknown = Outlook::unknown(self.sample.at);
        if !self.is_served {
            return unknown;
        }

        let key = queue.view.key();
        let own = self.outlook_with_findings(queue);
        let account = self.records.tenants.get(&key.tenant);

        let (state, level) = if self.locked.contains(key) {
            (OutlookState::Locked, OutlookLevel::Critical)
        } else if account.is_some_and(|account| account.is_suspended) {
            (OutlookState::Suspended, OutlookLevel::Held)
        } else if queue.outlook.level < Some(OutlookLevel::Held)
            && queue.view.restore_pauses().next().is_some()
        {
            (OutlookState::RestorePaused, OutlookLevel::Critical)
        } else {
            return own;
        };

        Outlook {
            state,
            level: own.level.max(Some(level)),
            ..unknown
        }
    }

    /// Returns the outlook of a queue's traffic. If that shows no problem but the queue has a finding, the outlook takes
    /// the level of the worst finding.
    ///
    /// Findings also cover lost messages and broken subscriptions, which outlooks do not. A queue with such a finding
    /// must not appear healthy.
    fn outlook_with_findings(&self, queue: &SampledQueue) -> Outlook {
        // The counters of a webhook's queue do not show why its requests fail, or why none are made.
        let webhook = self.findings.webhook_state(queue.view.key());
        if webhook.is_some_and(|state| !matches!(state, SubscriptionState::Ok | SubscriptionState::Paused))
            && !self.is_critical(queue)
        {
            return Outlook::attention(OutlookLevel::Warning, queue.outlook.since);
        }

        let worst = self.findings.of_queue(queue.view.key()).first();
        let Some(worst) = worst.filter(|_| queue.outlook.level < Some(OutlookLevel::Held)) else {
            return queue.outlook;
        };

        let since = self.sample.to_state_time(worst.since);
        match worst.level {
            FindingLevel::Critical => Outlook::attention(OutlookLevel::Critical, since),
            FindingLevel::Warning => Outlook::attention(OutlookLevel::Warning, since),
            // Keep the outlook: a `Held` finding only records a deliberate action, such as a purge.
            FindingLevel::Held => queue.outlook,
        }
    }

    fn is_critical(&self, queue: &SampledQueue) -> bool {
        let worst = self.findings.of_queue(queue.view.key()).first();
        worst.is_some_and(|finding| finding.level == FindingLevel::Critical)
    }

    fn paused_by(&self, queue: &QueueView) -> Option<String> {
        let pauses = self.pauses.get_or_init(|| {
            let mut pauses = BTreeMap::new();
            for (place, note) in self.records.notes.iter().enumerate() {
                if [PAUSE, RESUME].contains(&&*note.action) {
                    pauses.insert(note.target.clone(), place);
                }
            }
            pauses
        });

        let note = &self.records.notes[*pauses.get(target(queue.key()).as_str())?];
        // A note from before the queue's creation is about an earlier queue of the same name.
        (&*note.action == PAUSE && note.at >= queue.created()).then(|| note.actor.to_string())
    }
}

impl Caller {
    /// Returns whether the caller may see the queues of webhooks. Viewers may not, because such a queue's name is
    /// enough to unsubscribe the webhook.
    pub(crate) fn sees_webhook_queues(&self) -> bool {
        self.role > Role::Viewer
    }

    /// Returns the public form of a finding about a queue, without the URL of a webhook that the caller may not see.
    pub(crate) fn finding_document(&self, finding: &Finding) -> admin_model::findings::Finding {
        let mut finding = finding.clone();
        if !self.sees_webhook_queues() {
            finding.numbers.url = None;
        }
        finding.document()
    }

    /// Returns the accounts that a request covers: `only` if given, or else the caller's accounts in sorted order.
    /// `None` means all accounts.
    pub(crate) fn accounts_meant(&self, only: Option<TenantId>) -> Option<Vec<TenantId>> {
        match only {
            Some(account) => Some(vec![account]),
            None => self.accounts().map(|own| own.iter().copied().collect()),
        }
    }

    /// Returns whether lists show a queue to the caller.
    pub(crate) fn sees_queue(&self, key: &QueueKey) -> bool {
        self.sees(key.tenant) && (self.sees_webhook_queues() || !is_of_webhook(key))
    }
}

fn target(key: &QueueKey) -> String {
    format!("{}/{}", key.tenant, key.name)
}

/// A service that finds the queue named in a request path, together with a sample of the queue's statistics.
#[derive(Debug, Clone)]
pub(crate) struct QueueFinder {
    resolver: Resolver,
    broker: Broker,
    sampler: Arc<Sampler>,
}

impl FromState for QueueFinder {
    fn from_state(state: &ServerState) -> Self {
        Self {
            resolver: state.service(),
            broker: state.service(),
            sampler: state.service(),
        }
    }
}

impl QueueFinder {
    /// Returns a sample that contains the queue named in `path`, and the queue's key. Takes a new sample if the queue
    /// is newer than the cached sample, even if the cached sample has an earlier queue of the same name.
    pub(crate) async fn sample_with(
        &self,
        context: &RequestContext,
        path: &QueuePath,
        max_age: Option<u32>,
    ) -> Result<(Arc<Sample>, QueueKey), AdminAnswer> {
        let key = self
            .resolver
            .queue_key(context, &path.tenant, &path.queue)
            .await?;

        let mut sample = self.sampler.sample_within(max_age).await?;
        if max_age.is_some() && !self.has_present_queue(&sample, &key).await {
            // Check cheaply that the queue exists. A console page that keeps polling a deleted queue must not cause a
            // new sample, or a search for similar names, on every request.
            sample = match self.broker.find_queue(key.clone()).await {
                Ok(()) => self.sampler.sample_within(None).await?,
                Err(BrokerError::Queue(_)) => return Err(not_found("queue", &path.queue, None)),
                Err(error) => return Err(refused(&error)),
            };
        }

        if sample.queue(&key).is_none() {
            let keys = sample.of_account(key.tenant).iter().map(|queue| queue.view.key());
            let names = keys
                .filter(|key| context.caller.sees_queue(key))
                .map(|key| key.name.as_str());
            return Err(not_found("queue", &path.queue, nearest(&path.queue, names)));
        }
        Ok((sample, key))
    }

    /// Returns whether `sample` has the queue `key`, and that queue is not known to have been deleted since.
    async fn has_present_queue(&self, sample: &Sample, key: &QueueKey) -> bool {
        let Some(queue) = sample.queue(key) else {
            return false;
        };

        let name = self.broker.queue_name(key.tenant, queue.view.id).await;
        name != Ok(None)
    }
}

/// Converts the broker's error about a queue, and names the queue if it does not exist.
pub(crate) fn queue_error(key: &QueueKey, error: &BrokerError) -> AdminAnswer {
    if *error == BrokerError::Queue(QueueError::NoSuchQueue) {
        not_found("queue", key.name.as_str(), None)
    } else {
        refused(error)
    }
}

/// Returns whether a queue is known not to exist.
pub(crate) async fn lacks_queue(broker: &Broker, key: &QueueKey) -> bool {
    broker.find_queue(key.clone()).await == Err(BrokerError::Queue(QueueError::NoSuchQueue))
}

pub(crate) async fn set_paused(
    resolver: &Resolver,
    broker: &Broker,
    audit: &AuditLog,
    context: &RequestContext,
    QueuePath { tenant, queue }: QueuePath,
    is_paused: bool,
) -> Result<Delivery, AdminAnswer> {
    let key = resolver.queue_key(context, &tenant, &queue).await?;
    let differs = broker.is_paused(&key).await.ok() != Some(is_paused);

    let note = AuditNote {
        action: if is_paused { PAUSE } else { RESUME },
        target: &target(&key),
        detail: "",
    };
    let change = OperatorChange::PauseQueue { key, is_paused };
    audit
        .change_setting(&context.caller, note, change, differs)
        .await?;

    Ok(Delivery {
        name: queue,
        state: if is_paused {
            QueueState::Paused.into()
        } else {
            QueueState::Ok.into()
        },
    })
}
