//! Measures this node's vitals: the health data from which findings are computed.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

use admission::Resource;
use api_core::ApiCore;
use broker::{Broker, WriteScope};
use diagnosis::findings::certificate_status::CertificateStatus;
use diagnosis::findings::seal_report::SealReport;
use diagnosis::findings::{
    FailingWebhook, IssuerReport, Reading, Symptoms, Vitals, Watch, WebhookCause, account, reported_url,
};
use identity::Issuers;
use instances::Instance;
use telemetry::Metrics;
use types::WallTime;

use crate::access::directory::Directory;
use crate::checkup::data_disk::data_disk;
use crate::checkup::measure_cluster::measure_cluster;
use crate::state::deployment::Deployment;
use crate::state::node_config::NodeConfig;
use crate::state::server_state::{FromState, ServerState};

/// Maximum number of failing webhooks in the vitals.
pub(super) const WEBHOOKS_MAX: usize = 256;
/// Maximum number of failing webhooks reported per account, so that one account cannot crowd out the others.
pub(super) const WEBHOOKS_PER_ACCOUNT_MAX: usize = 64;
/// Maximum number of items in each list of the vitals: topics, throttled accounts, credentials and duplicated accounts.
const NAMED_MAX: usize = 500;

fn named<T>(all: impl Iterator<Item = T>) -> Vec<T> {
    all.take(NAMED_MAX).collect()
}

/// Returns the most recent uses, newest first, up to [`NAMED_MAX`].
fn latest(mut uses: Vec<(impl AsRef<str>, WallTime)>) -> Vec<(Box<str>, WallTime)> {
    uses.sort_by_key(|(_, at)| std::cmp::Reverse(*at));
    named(uses.iter().map(|(name, at)| (name.as_ref().into(), *at)))
}

/// Service that measures this node's vitals (health data).
#[derive(Debug, Clone)]
pub(crate) struct VitalsMeter {
    broker: Broker,
    directory: Arc<Directory>,
    metrics: Arc<Metrics>,
    watch: Arc<Watch>,
    core: ApiCore,
    issuers: Arc<Issuers>,
    deployment: Deployment,
    node_config: Arc<NodeConfig>,
}

impl FromState for VitalsMeter {
    fn from_state(state: &ServerState) -> Self {
        Self {
            broker: state.service(),
            directory: state.service(),
            metrics: state.service(),
            watch: state.service(),
            core: state.service(),
            issuers: state.service(),
            deployment: state.service(),
            node_config: state.service(),
        }
    }
}

impl VitalsMeter {
    /// Returns the current vitals of this node.
    pub(crate) fn vitals(&self) -> Vitals {
        let metrics = &self.metrics;
        let host = &self.watch.host;
        let free = metrics.disk_available.get();
        let size = metrics.disk_size.get();

        let (disk_seconds_left, (syncs, sync_millis), refusals, symptoms) = {
            // Take the reading under the lock, so that readings are recorded in order.
            let mut meters = self.watch.meters();
            let reading = self.reading();
            meters.record(reading);
            let seconds_left = meters.disk_seconds_left(reading, metrics.disk_reserve.get().unwrap_or(0));
            (
                seconds_left,
                meters.syncs(reading),
                meters.refusals(reading),
                meters.symptoms(reading),
            )
        };

        let (memory_bytes, memory_max_bytes) = host.memory_bytes();
        let now = self.broker.wall_now().as_seconds();
        let certificate = CertificateStatus::most_urgent(&self.node_config.certificates(), now);
        let writable = self.least_writable();
        let cluster = self.deployment.cluster();
        let instance = self.deployment.instance();
        let locked_topics = named(self.watch.locked_topics().iter().cloned());

        Vitals {
            status: host.status(),
            version: Some(env!("CARGO_PKG_VERSION").to_owned()),
            disk_used_percent: free.zip(size).and_then(|(free, size)| used_percent(free, size)),
            disk_free_bytes: free,
            disk_seconds_left,
            data_disk: data_disk(&self.node_config, metrics),
            is_disk_short: metrics.disk_short.get() == 1 || writable == WriteScope::Nothing,
            refuses_sends: matches!(writable, WriteScope::NoSends | WriteScope::Nothing),
            refuses_account: writable == WriteScope::NotByLargest,
            memory_bytes,
            memory_max_bytes: Some(memory_max_bytes),
            syncs,
            sync_millis,
            certificate_option: certificate.map(|status| status.setting.to_owned()),
            is_certificate_stale: certificate.is_some_and(|status| status.is_stale),
            certificate_seconds_left: certificate.and_then(|status| status.seconds_left(now)),
            certificate_lifetime_seconds: certificate.map_or(0, CertificateStatus::lifetime_seconds),
            seal: self.seal_report(),
            issuers: Some(self.issuer_reports()),
            last_backup_age_seconds: self.watch.backup_age().map(|age| age.as_secs()),
            throttled: self.throttled(),
            refusals,
            failing_webhooks: self.failing_webhooks(),
            locked_topics,
            clock_ahead_millis: instance.map_or(0, Instance::clock_ahead_millis),
            dropped: instance.map(Instance::dropped).unwrap_or_default(),
            second_copies: named(self.watch.second_copies().iter().copied()),
            symptoms,
            rejected_keys: metrics.access_keys_rejected.get().unsigned_abs(),
            unencrypted_keys: metrics.access_keys_unsealed.get().unsigned_abs(),
            refused_keys: latest(self.core.verifier().refused_keys()),
            token_uses: latest(self.token_uses()),
            skips_sync: !host.syncs(),
            encrypts: Some(self.broker.is_set_to_encrypt()),
            has_insecure_links: cluster.is_some_and(cluster::Cluster::is_insecure),
            jobs_remembered_seconds: metrics.jobs_remembered.get(),
            unwatched_queues: self.watch.unwatched_queues(),
            cluster: cluster.map(measure_cluster).unwrap_or_default(),
            is_unreported: false,
        }
    }

    fn reading(&self) -> Reading {
        let metrics = &self.metrics;
        let requests = &self.metrics.requests;
        let syncs = match self.deployment.instance() {
            Some(_) => &metrics.redis_append,
            None => &metrics.fsync,
        };

        let mut refusals = [0; Resource::COUNT];
        for resource in Resource::all() {
            refusals[resource as usize] = metrics.resources.read(resource).refusals;
        }
        let node = self.deployment.cluster().and_then(|cluster| cluster.started());

        Reading {
            uptime: self.watch.uptime(),
            free_bytes: metrics.disk_available.get(),
            syncs: syncs.count(),
            sync_nanos: syncs.sum(),
            refusals,
            stored_bytes: metrics.resources.read(Resource::Disk).used,
            requests: requests.total(|_| true),
            symptoms: Symptoms {
                server_errors: requests
                    .total(|code| matches!(code, "InternalFailure" | "ServiceUnavailable")),
                expired_signatures: requests.total(|code| code == "RequestExpired"),
                overloads: metrics.backpressure_refusals.total(),
                refused_ticks: metrics.schedule_ticks.get("refused"),
                damaged_contents: metrics.damaged_contents.get(),
                elections: node.map_or(0, |node| node.view().term),
            },
        }
    }

    fn token_uses(&self) -> Vec<(Box<str>, WallTime)> {
        let directory = &self.directory;
        let records = self.directory.records();
        let uses = records.operator_expiries.keys().filter_map(|name| {
            let operator = records.operators.get(name)?;
            let at = directory
                .last_seen
                .get(operator)
                .max(directory.last_refused.get(operator))?;
            Some((name.clone(), at))
        });
        uses.collect()
    }

    fn issuer_reports(&self) -> Vec<IssuerReport> {
        let reports = self.issuers.iter().map(|issuer| {
            let status = issuer.status();
            IssuerReport {
                name: issuer.name().to_owned(),
                takes_workloads: issuer.takes_workloads(),
                takes_people: issuer.takes_people(),
                keys: status.keys as u64,
                is_failing: status.failure.is_some(),
            }
        });
        reports.collect()
    }

    fn throttled(&self) -> Vec<(u64, u64)> {
        let rates = self.metrics.accounts.rates(Instant::now());
        let often = rates
            .iter()
            .filter(|rates| rates.throttled >= 1.0)
            .take(NAMED_MAX);
        often
            .map(|rates| (rates.account, rates.throttled.round() as u64))
            .collect()
    }

    /// Returns the webhooks that this node has recently failed to call, those with the most failures first.
    fn failing_webhooks(&self) -> Vec<FailingWebhook> {
        let mut webhooks = self.metrics.failing_webhooks.all(Instant::now());
        webhooks.sort_by_key(|webhook| std::cmp::Reverse(webhook.failures));

        let mut listed = BTreeMap::<u64, usize>::new();
        let described = webhooks.into_iter().filter_map(|webhook| self.describe(webhook));
        let within_share = described.filter(|webhook| {
            let of_account = listed.entry(webhook.account).or_default();
            *of_account += 1;
            *of_account <= WEBHOOKS_PER_ACCOUNT_MAX
        });
        within_share.take(WEBHOOKS_MAX).collect()
    }

    /// Describes a failing webhook. Returns `None` if the subscription is gone, or if this node no longer leads its
    /// partition and so no longer calls it.
    fn describe(&self, webhook: telemetry::FailingWebhook) -> Option<FailingWebhook> {
        let tenant = account(webhook.account)?;
        let name = webhook.topic.parse().ok()?;
        let home = self.broker.for_account(tenant).ok().filter(Broker::leads)?;
        let topic = home.topics().get(&types::TopicKey { tenant, name })?;
        let subscription = topic.subscriptions.get(&webhook.subscription)?;

        Some(FailingWebhook {
            account: webhook.account,
            topic: webhook.topic,
            failures: webhook.failures,
            cause: serde_json::from_value(webhook.cause.into()).unwrap_or(WebhookCause::Failed),
            subscription: webhook.subscription,
            url: Some(reported_url(&subscription.endpoint)),
            queue: subscription.queue.as_ref().map(ToString::to_string),
            error: Some(webhook.error),
            age_seconds: webhook.failed_at.elapsed().as_secs(),
            waiting: None,
        })
    }

    /// Returns the status of this node's seal keys. Returns `None` until the node has caught up, because the node's
    /// state may predate a key rotation.
    pub(crate) fn seal_report(&self) -> Option<SealReport> {
        self.broker.knows_keys().ok()?;
        let secrets = &self.directory.secrets;
        let census = self.directory.census();
        let mut missing = self.directory.missing_keys().missing;

        for topic in self.watch.locked_topics().iter() {
            missing.extend(topic.seal_keys.iter().cloned());
        }

        Some(SealReport {
            current: secrets.current,
            previous: secrets.previous,
            sealing: secrets.sealing(),
            held: secrets.ids().collect(),
            used: census.opened.keys().copied().collect(),
            opened: census.opened.values().sum(),
            rejected: census.unreadable.len() as u64,
            missing,
            has_roles: self
                .directory
                .records()
                .roles
                .values()
                .any(|roles| !roles.is_empty()),
            is_locked_out: self.broker.lacks_data_keys()
                || (self.deployment.has_peers() && self.directory.is_locked_out()),
        })
    }

    /// Returns the most restrictive [`WriteScope`] among the partitions that this node holds.
    fn least_writable(&self) -> WriteScope {
        let held = self
            .broker
            .held()
            .into_iter()
            .filter_map(|id| self.broker.in_partition(id).ok());
        let fullest = held
            .map(|broker| broker.writable())
            .max_by_key(|writable| *writable as u8);
        fullest.unwrap_or(WriteScope::All)
    }
}

fn used_percent(free: u64, size: u64) -> Option<u8> {
    let percent = (u128::from(size.saturating_sub(free)) * 100).checked_div(size.into())?;
    percent.try_into().ok()
}
