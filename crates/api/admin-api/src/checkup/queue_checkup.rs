//! The findings about the queues and subscriptions of one partition.

use std::sync::Arc;
use std::time::Duration;

use api_core::ApiCore;
use broker::Broker;
use diagnosis::findings::{NodeStatus, QueueFindings, Watch};
use diagnosis::samples::Sample;
use tokio::time::timeout;
use turns::aside;

use super::blocked_group_counts::blocked_group_counts;
use super::dead_letter_queues::dead_letter_findings;
use super::restore_pauses::restore_findings;
use super::subscription_states::SubscriptionCheck;
use super::subscriptions::{archive_findings, public_url_findings, subscription_findings};
use crate::access::directory::Directory;
use crate::sampler::Sampler;
use crate::state::deployment::Deployment;
use crate::state::lookups::Lookups;
use crate::state::recent::RecentResults;
use crate::state::server_state::{FromState, ServerState};
use crate::state::usage::{is_home_of, usage_in};

/// Timeout for sampling the queues on a healthy node.
const QUEUES_WITHIN: Duration = Duration::from_secs(5);
/// Timeout for sampling the queues on a node that is behind, halted, or without a leader or Redis.
const QUEUES_WITHIN_IN_TROUBLE: Duration = Duration::from_secs(1);
/// Maximum number of queues whose findings are computed inline. With more queues, the work runs as blocking work, so
/// that `/health` is not delayed.
const QUEUES_INLINE_MAX: usize = 500;

/// Service that computes the findings about queues, once per sample.
#[derive(Debug, Clone)]
pub(crate) struct QueueCheckup {
    broker: Broker,
    directory: Arc<Directory>,
    sampler: Arc<Sampler>,
    lookups: Arc<Lookups>,
    recent: Arc<RecentResults>,
    watch: Arc<Watch>,
    core: ApiCore,
    deployment: Deployment,
    subscription_check: SubscriptionCheck,
}

impl FromState for QueueCheckup {
    fn from_state(state: &ServerState) -> Self {
        Self {
            broker: state.service(),
            directory: state.service(),
            sampler: state.service(),
            lookups: state.service(),
            recent: state.service(),
            watch: state.service(),
            core: state.service(),
            deployment: state.service(),
            subscription_check: state.service(),
        }
    }
}

impl QueueCheckup {
    /// Returns the findings about the partition's queues, or `None` if this node cannot read the queues right now.
    pub(crate) async fn queue_findings(&self, max_age_seconds: Option<u32>) -> Option<Arc<QueueFindings>> {
        // The node's status describes only the first partition, so assume that any other partition is serving.
        let status = if self.broker.partition_id() == types::PartitionId::FIRST {
            self.watch.host.status()
        } else {
            NodeStatus::Serving
        };

        let (within, max_age_seconds) = match status {
            NodeStatus::Serving | NodeStatus::Drained => (QUEUES_WITHIN, max_age_seconds),
            NodeStatus::Behind | NodeStatus::NoLeader | NodeStatus::NoRedis | NodeStatus::Halted => {
                // Accept a cached sample, because a fresh sample would have to wait for a leader.
                (QUEUES_WITHIN_IN_TROUBLE, max_age_seconds.max(Some(1)))
            }
            NodeStatus::Starting | NodeStatus::Stalled | NodeStatus::Unreachable => return None,
        };

        let sample = async {
            self.broker.has_state().await.ok()?;
            self.sampler.sample_within(max_age_seconds).await.ok()
        };
        let sample = timeout(within, sample).await.ok()??;
        Some(self.findings_of(&sample).await)
    }

    /// Returns the findings about the queues in `sample`. The result is cached until a different sample is passed.
    pub(crate) async fn findings_of(&self, sample: &Arc<Sample>) -> Arc<QueueFindings> {
        let (of, findings, seen) = &mut *self.lookups.findings.lock().await;
        if !of.ptr_eq(&Arc::downgrade(sample)) {
            let mut subscriptions = subscription_findings(&self.broker, &self.core, sample).await;
            subscriptions.extend(archive_findings(&self.broker).await);
            subscriptions.extend(dead_letter_findings(&self.broker, sample).await);

            let has_peers = self.deployment.cluster().is_some() || self.deployment.instance().is_some();
            if has_peers && self.core.options().public_url.is_none() {
                subscriptions.extend(public_url_findings(&self.broker, sample));
            }

            let records = self.directory.records();
            subscriptions.extend(restore_findings(&self.broker, &records, sample));

            let webhooks = Box::pin(self.subscription_check.webhook_states(sample)).await;
            let blocked = Box::pin(blocked_group_counts(&self.broker, &self.recent, sample)).await;

            let tenants = records.tenants;
            let usage = |id| is_home_of(&self.broker, id).then(|| usage_in(&self.broker, sample, id));
            let work_out = || {
                let found = QueueFindings::new(sample, &tenants, usage, subscriptions, seen);
                Arc::new(found.with_webhooks(webhooks).with_blocked_groups(&blocked))
            };
            *findings = if sample.queues().len() > QUEUES_INLINE_MAX {
                aside(work_out)
            } else {
                work_out()
            };
            *of = Arc::downgrade(sample);
        }
        Arc::clone(findings)
    }
}
