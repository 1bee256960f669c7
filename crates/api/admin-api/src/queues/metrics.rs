//! Collects the data for `/metrics`: the queues of all partitions, and the topics of the partitions that this node
//! holds.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use admin_model::findings::FindingCode;
use broker::{Broker, BrokerError, KnownTopic};
use diagnosis::findings::{FindingLevel, QueueFindings};
use job_core::State;
use queue_core::{JobBacklog, JobLimits, QueueView, Rate, WEBHOOK_QUEUE_PREFIX};
use serde::{Deserialize, Serialize};
use telemetry::QueueSample;
use tokio::time::timeout;
use types::QueueKey;

use crate::fanout::{Partitions, Question};
use crate::protocol::answer::AdminAnswer;
use crate::protocol::caller::{ADMIN, Caller};
use crate::protocol::refusals::refused;
use crate::protocol::request_context::RequestContext;
use crate::state::lookups::Lookups;
use crate::state::node_config::NodeConfig;

/// Timeout for reading the queues if there is only one partition.
const QUEUES_WITHIN: Duration = Duration::from_millis(500);
/// Number of characters of a subscription's id that appear in metric labels. These characters reveal 48 of the id's 122
/// random bits.
const ID_SHOWN: usize = 13;

/// A request for the metrics of all queues in a partition.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct MetricsQuestion {}

/// The metrics of one queue.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct QueueMeasurement {
    key: QueueKey,
    /// Current values, in order: visible, in-flight and delayed messages, stored bytes, and running jobs.
    stock: [u64; 5],
    /// Cumulative message counts, in order: sent, received, deleted, dead-lettered, expired and deduplicated.
    totals: [u64; 6],
    oldest_age_seconds: f64,
    /// Time for which the oldest due message has been due.
    oldest_due_age_seconds: f64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    max_wait_seconds: Option<u64>,
    /// Job counts in the order of [`State::ALL`]. Empty if the queue has no jobs.
    jobs: Vec<u64>,
    limits: JobLimits,
    failed_attempts: u64,
    expired_leases: u64,
    /// Job counts in the order of [`JobBacklog::by_reason`]. Empty if the queue has no jobs.
    backlog: Vec<u64>,
    /// The queue's finding codes, each with its most severe level.
    findings: Vec<(FindingCode, FindingLevel)>,
}

/// Returns the metrics of all queues. Omits partitions that do not respond promptly, so that a hanging disk does not
/// block the other metrics.
pub(crate) async fn queue_samples(partitions: &Partitions, node_config: &NodeConfig) -> Vec<QueueSample> {
    let context = RequestContext::new(Caller::admin(ADMIN, ADMIN), node_config.host());
    let gathered = partitions.gather(&context, &MetricsQuestion {}, None).await;
    let parts = gathered.map(|gathered| gathered.parts).unwrap_or_default();

    let mut queues: Vec<_> = parts.into_iter().flat_map(|(_, queues)| queues).collect();
    queues.sort_by(|one, other| one.key.cmp(&other.key));
    let mut samples: Vec<_> = queues.into_iter().map(QueueMeasurement::into_sample).collect();
    // Two queues of an account can have the same shortened label, and Prometheus rejects a scrape that repeats a
    // series.
    samples.dedup_by(|one, other| (&one.tenant, &one.queue) == (&other.tenant, &other.queue));
    samples
}

pub(crate) fn held_topics(broker: &Broker) -> Vec<Arc<KnownTopic>> {
    let held = broker
        .held()
        .into_iter()
        .filter_map(|id| broker.in_partition(id).ok());
    let mut topics: Vec<_> = held.flat_map(|broker| broker.topics().all()).collect();
    topics.sort_by(|one, other| one.key.cmp(&other.key));
    topics.dedup_by(|one, other| one.key == other.key);
    topics
}

impl Question for MetricsQuestion {
    const NAME: &'static str = "metrics";
    const WITHIN: Duration = Duration::from_secs(2);
    type Part = Vec<QueueMeasurement>;
    type Services = (Broker, Arc<Lookups>);

    async fn answer(
        &self,
        (broker, lookups): &Self::Services,
        _: &RequestContext,
    ) -> Result<Vec<QueueMeasurement>, AdminAnswer> {
        let within = if broker.is_partitioned() {
            Self::WITHIN
        } else {
            QUEUES_WITHIN
        };

        let read = async {
            let queues = broker.queues().await?;
            // Reuse the findings that the background task keeps current, so that a scrape need not take a sample.
            let (_, findings, _) = &*lookups.findings.lock().await;
            Ok((queues, Arc::clone(findings)))
        };

        let (queues, findings) = timeout(within, read)
            .await
            .unwrap_or(Err(BrokerError::Overloaded))
            .map_err(|error| refused(&error))?;
        Ok(queues
            .iter()
            .map(|queue| QueueMeasurement::new(queue, &findings))
            .collect())
    }
}

impl QueueMeasurement {
    fn new(queue: &QueueView, findings: &QueueFindings) -> Self {
        let counters = queue.counters;
        let totals = queue.totals;

        let jobs: Vec<u64> = queue.jobs().map(|(_, count)| count).collect();
        let mut backlog = Vec::new();
        if !jobs.is_empty() {
            backlog.extend(queue.job_backlog.by_reason().map(|(_, count)| count));
        }

        let mut levels = BTreeMap::new();
        for finding in findings.of_queue(queue.key()) {
            let worst = levels.entry(finding.code).or_insert(finding.level);
            *worst = finding.level.min(*worst);
        }

        Self {
            key: queue.key().clone(),
            stock: [
                counters.visible,
                counters.in_flight,
                counters.delayed,
                queue.bytes,
                queue.running,
            ],
            totals: [
                totals.sent,
                totals.received,
                totals.deleted,
                totals.dead_lettered,
                totals.expired,
                totals.deduplicated,
            ],
            oldest_age_seconds: queue.oldest.unwrap_or_default().as_secs_f64(),
            oldest_due_age_seconds: queue.oldest_due.unwrap_or_default().as_secs_f64(),
            max_wait_seconds: queue.max_wait().as_ref().map(Duration::as_secs),
            jobs,
            limits: queue.limits,
            failed_attempts: totals.failed_attempts,
            expired_leases: totals.expired_leases,
            backlog,
            findings: levels.into_iter().collect(),
        }
    }

    fn into_sample(self) -> QueueSample {
        let [visible, in_flight, delayed, bytes, running] = self.stock;
        let [sent, received, deleted, dead_lettered, expired, deduplicated] = self.totals;
        QueueSample {
            tenant: self.key.tenant.to_string(),
            queue: label_of(self.key.name.as_str()),
            visible,
            in_flight,
            delayed,
            bytes,
            oldest_age_seconds: self.oldest_age_seconds,
            oldest_due_age_seconds: self.oldest_due_age_seconds,
            max_wait_seconds: self.max_wait_seconds,
            sent,
            received,
            deleted,
            dead_lettered,
            expired,
            deduplicated,
            failed_attempts: self.failed_attempts,
            expired_leases: self.expired_leases,
            jobs: State::ALL.map(State::name).into_iter().zip(self.jobs).collect(),
            waiting_jobs: waiting_jobs(self.backlog),
            findings: self
                .findings
                .into_iter()
                // Drop unknown codes, because two such codes from a newer version would produce a duplicate series.
                .filter(|(code, _)| *code != FindingCode::Unknown)
                .map(|(code, level)| (code.name(), level.name()))
                .collect(),
            limits: limits_of(self.limits),
            running,
        }
    }
}

/// Labels the backlog counts by reason. Omits running and quarantined jobs, which `holdfast_queue_jobs` reports as
/// separate states.
fn waiting_jobs(backlog: Vec<u64>) -> Vec<(&'static str, u64)> {
    let reasons = JobBacklog::default().by_reason().map(|(reason, _)| reason);
    reasons
        .into_iter()
        .zip(backlog)
        .filter(|(reason, _)| !matches!(*reason, "running" | "quarantined"))
        .collect()
}

fn limits_of(limits: JobLimits) -> Vec<(&'static str, f64)> {
    let per_second = |rate: Rate| f64::from(rate.jobs) / f64::from(rate.per_seconds);
    let all = [
        ("concurrency", limits.concurrency.map(f64::from)),
        (
            "concurrency_per_group",
            limits.concurrency_per_group.map(f64::from),
        ),
        ("rate", limits.rate.map(per_second)),
        ("rate_per_group", limits.rate_per_group.map(per_second)),
    ];
    all.into_iter()
        .filter_map(|(name, limit)| Some((name, limit?)))
        .collect()
}

/// Returns a queue's metric label. The name of a webhook's queue is truncated, because viewers can read the metrics,
/// and the full name is enough to unsubscribe the webhook.
fn label_of(queue: &str) -> String {
    match queue.strip_prefix(WEBHOOK_QUEUE_PREFIX) {
        Some(id) if id.len() > ID_SHOWN => format!("{WEBHOOK_QUEUE_PREFIX}{}*", &id[..ID_SHOWN]),
        Some(_) | None => queue.to_owned(),
    }
}
