//! Computes the findings about the nodes and about the stored accounts, credentials and backups.

use std::sync::Arc;
use std::time::{Duration, Instant};

use admin_model::findings::FindingCode;
use api_core::ApiCore;
use broker::Broker;
use diagnosis::findings::{
    Node, Survey, Watch, account, of_credentials, of_encryption, of_instances, of_issuers, of_missing_voter,
    of_nodes, of_orphans, of_overdue_backup, of_partition, of_settings, of_shards, of_suspended, of_symptoms,
    of_traffic,
};
use futures_util::future::join_all;
use tokio::time::timeout;
use types::QueueKey;

use super::ask_nodes::NodePoll;
use super::backups::BackupMonitor;
use crate::access::directory::Directory;
use crate::fanout::Partitions;
use crate::state::deployment::Deployment;
use crate::state::server_state::{FromState, ServerState};

/// Timeout for counting the messages that wait for failing webhooks.
const COUNT_TIMEOUT: Duration = Duration::from_secs(1);

/// Service that collects the vitals and findings of all nodes (a survey), and caches the latest survey.
#[derive(Debug, Clone)]
pub(crate) struct Surveyor {
    backups: BackupMonitor,
    poll: NodePoll,
    partitions: Partitions,
    broker: Broker,
    directory: Arc<Directory>,
    watch: Arc<Watch>,
    core: ApiCore,
    deployment: Deployment,
}

impl FromState for Surveyor {
    fn from_state(state: &ServerState) -> Self {
        Self {
            backups: state.service(),
            poll: state.service(),
            partitions: state.service(),
            broker: state.service(),
            directory: state.service(),
            watch: state.service(),
            core: state.service(),
            deployment: state.service(),
        }
    }
}

impl Surveyor {
    /// Returns a survey (the vitals and findings of all nodes) that started at most `max_age_seconds` ago. With `None`,
    /// the survey starts no earlier than this call.
    pub(crate) async fn survey(&self, max_age_seconds: Option<u32>) -> Arc<Survey> {
        let asked = Instant::now();
        let max_age = Duration::from_secs(max_age_seconds.unwrap_or(0).into());
        let (last, seen, replicas) = &mut *self.watch.survey.lock().await;
        if let Some(last) = last.as_ref().filter(|last| last.began + max_age >= asked) {
            return Arc::clone(last);
        }

        let began = Instant::now();
        let mut nodes = self.poll.ask_nodes().await;
        self.count_waiting_messages(&mut nodes).await;
        keep_encryption_settings(&mut nodes, last.as_deref());
        let now = self.broker.wall_now();

        let mut findings = of_nodes(&nodes, self.deployment.instance().is_some(), now);
        let tenants = self.directory.records().tenants;
        findings.extend(of_traffic(&nodes, &tenants, now));
        findings.extend(of_symptoms(&nodes, now));
        findings.extend(of_settings(&nodes, now));
        findings.extend(of_encryption(&nodes, now));
        findings.extend(of_issuers(&nodes, &self.directory.records(), now));

        // Skip this on a development server, which accepts expired keys.
        if self.core.verifier().checks_signatures() {
            let records = self.directory.records();
            findings.extend(of_credentials(
                &nodes,
                &records,
                |id| self.directory.last_used(&records, id),
                now,
            ));
        }
        findings.extend(of_suspended(&tenants, now));

        if let Some(instance) = self.deployment.instance() {
            let shards = instance.shards();
            findings.extend(
                shards
                    .all()
                    .iter()
                    .filter_map(|shard| replicas.observe(shard, now)),
            );
            findings.extend(of_shards(shards.all(), &nodes, now));
            findings.extend(of_instances(&nodes, &tenants, now));
            findings.extend(of_orphans(&instance.orphan_logs(), now));
        }

        let lacks_voters = self
            .deployment
            .cluster()
            .is_some_and(cluster::Cluster::lacks_voters);
        if lacks_voters && findings.iter().all(|finding| finding.code != FindingCode::NoVote) {
            findings.push(of_missing_voter(now));
        }
        if self.backups.is_backup_overdue() {
            findings.push(of_overdue_backup(self.backups.backup_age_seconds(), now));
        }
        let away = self.partitions.away().into_iter();
        findings.extend(away.map(|partition| of_partition(partition, now)));

        seen.date(&mut findings);
        Arc::clone(last.insert(Arc::new(Survey {
            began,
            nodes,
            findings,
        })))
    }

    /// Fills in the number of messages that wait for the webhooks that keep failing.
    async fn count_waiting_messages(&self, nodes: &mut [Node]) {
        let webhooks = nodes
            .iter_mut()
            .flat_map(|node| &mut node.vitals.failing_webhooks);
        let failing = webhooks.filter(|webhook| webhook.keeps_failing());

        let counts = failing.map(|webhook| async move {
            let key = QueueKey {
                tenant: account(webhook.account)?,
                name: webhook.queue.as_ref()?.parse().ok()?,
            };
            webhook.waiting = Some(self.broker.describe_queue(key).await.ok()?.counters.total());
            Some(())
        });

        // Ignore a timeout: without a leader, the findings lack only these numbers.
        drop(timeout(COUNT_TIMEOUT, join_all(counts)).await);
    }
}

/// Gives each node that does not respond the encryption setting that it last reported, so that a lapse stays reported.
fn keep_encryption_settings(nodes: &mut [Node], last: Option<&Survey>) {
    for node in nodes.iter_mut().filter(|node| node.vitals.is_unreported) {
        let mut earlier = last.iter().flat_map(|survey| &survey.nodes);
        let same = earlier.find(|earlier| earlier.address == node.address);
        node.vitals.encrypts = same.and_then(|same| same.vitals.encrypts);
    }
}
