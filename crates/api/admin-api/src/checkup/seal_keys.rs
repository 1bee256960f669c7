//! Compares this node's seal keys with the keys of the other nodes, so that a node with a wrong key receives no clients
//! and creates no access keys.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use broker::Broker;
use diagnosis::findings::seal_report::SealReport;
use diagnosis::findings::{Node, Watch};
use queue_core::{OperatorChange, SealChange};
use tokio::time::{MissedTickBehavior, interval, timeout};
use tracing::{debug, error};

use super::ask_nodes::NodePoll;
use super::measure::VitalsMeter;
use super::survey::Surveyor;
use crate::access::directory::{Directory, KeyCensus};
use crate::protocol::answer::AdminAnswer;
use crate::protocol::refusals::conflict;
use crate::state::deployment::Deployment;
use crate::state::server_state::{FromState, ServerState};

const COMPARE_EVERY: Duration = Duration::from_millis(500);
/// Number of comparison rounds for which a starting node waits for peers to report their seal keys. The wait is limited
/// because a peer may be down.
const WAITS_MAX: u32 = 10;
/// Maximum age of the cached node survey (the vitals of all nodes) when checking whether a new access key may be
/// created, or whether most nodes have a different seal key.
const SURVEY_AGE_SECONDS: u32 = 5;
/// Timeout for writing the seal key's id to the journal, so that the write does not stall the comparison.
const RECORDED_WITHIN: Duration = Duration::from_secs(2);

/// Service that compares this node's seal keys with the keys of the other nodes.
#[derive(Debug, Clone)]
pub(crate) struct SealKeyCheck {
    surveyor: Surveyor,
    poll: NodePoll,
    meter: VitalsMeter,
    broker: Broker,
    directory: Arc<Directory>,
    watch: Arc<Watch>,
    deployment: Deployment,
}

impl FromState for SealKeyCheck {
    fn from_state(state: &ServerState) -> Self {
        Self {
            surveyor: state.service(),
            poll: state.service(),
            meter: state.service(),
            broker: state.service(),
            directory: state.service(),
            watch: state.service(),
            deployment: state.service(),
        }
    }
}

impl SealKeyCheck {
    /// Periodically compares this node's seal keys with the other nodes' keys, and updates whether this node should
    /// receive clients. Also logs each access key that this node cannot decrypt. Never returns.
    pub(crate) async fn compare_seal_keys(&self) {
        let mut ticks = interval(COMPARE_EVERY);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut logged = Arc::<KeyCensus>::default();
        let mut verdict = None;
        let mut waits = 0..WAITS_MAX;
        let secrets = &self.directory.secrets;
        let mut share_waits = 0..WAITS_MAX;
        secrets.set_shared((!self.deployment.has_peers()).then_some(true));

        loop {
            ticks.tick().await;
            let Some(own) = self.meter.seal_report() else {
                continue;
            };

            let census = self.directory.census();
            for (account, key) in census.unreadable.difference(&logged.unreadable) {
                error!(
                    %key,
                    %account,
                    "cannot decrypt the secret of an access key, so the key is rejected: check that auth.seal_key or \
                     auth.seal_key_previous is the key that it was sealed with"
                );
            }
            logged = census;

            let found = self.must_yield(&own).await;
            verdict = found
                .or(verdict)
                .or_else(|| waits.next().is_none().then_some(false));
            self.directory.yields.store(verdict != Some(false), Relaxed);

            let is_outvoted = self.is_outvoted(&own).await;
            self.directory.refuses_sessions.store(is_outvoted, Relaxed);

            if self.deployment.has_peers() && self.broker.awaits_data_key() {
                let nodes = self.poll.ask_nodes().await;
                let reports = || nodes.iter().map(|node| node.vitals.seal.as_ref());
                secrets.set_keyless_peer(reports().flatten().any(|report| report.held.is_empty()));
                let found = own.is_shared_by(reports());
                secrets.set_shared(found.or_else(|| share_waits.next().is_none().then_some(true)));
            }

            self.record_seal_key().await;
        }
    }

    /// Writes the id of the seal key that most nodes use to the journal, unless that id is already recorded. A node
    /// that is later configured with two keys then knows which key the other nodes have.
    pub(crate) async fn record_seal_key(&self) {
        // Read the recorded key before polling the nodes, so that the change is ignored if a rotation happens in
        // between.
        let replaces = self.directory.records().sealing.seal_key;
        let secrets = &self.directory.secrets;
        let is_recorded = replaces == secrets.current.map(|id| id.0);
        if is_recorded || secrets.sealing() != secrets.current {
            return;
        }

        // A node that cannot decrypt every secret may have the wrong key.
        let opens_all = self.directory.missing_keys().is_complete() && self.watch.locked_topics().is_empty();
        let Some(own) = self
            .meter
            .seal_report()
            .filter(|own| opens_all && own.current.is_some())
        else {
            return;
        };

        let nodes = self.poll.ask_nodes().await;
        let reports: Vec<_> = nodes.iter().map(|node| node.vitals.seal.as_ref()).collect();
        if let Some(key) = own.majority_key(&reports) {
            let change = OperatorChange::Seal(SealChange::RecordSealKey { id: key.0, replaces });
            if let Ok(Err(reason)) = timeout(RECORDED_WITHIN, self.broker.operate(change)).await {
                debug!(%reason, "cannot record the seal key; will retry");
            }
        }
    }

    /// Returns whether this node should stop taking clients because a peer can decrypt access keys that this node
    /// cannot. Returns `None` if the result depends on a peer that has not reported.
    async fn must_yield(&self, own: &SealReport) -> Option<bool> {
        if own.rejected == 0 || !self.deployment.has_peers() {
            return Some(false);
        }

        let nodes = self.poll.ask_nodes().await;
        let reports = || nodes.iter().map(|node| node.vitals.seal.as_ref());
        let yields = reports().flatten().any(|other| own.yields_to(other));
        (yields || reports().all(|report| report.is_some())).then_some(yields)
    }

    /// Returns whether roles exist and most other nodes would reject this node's role sessions. Sessions are not
    /// stored, so only a majority can show which seal key is right.
    async fn is_outvoted(&self, own: &SealReport) -> bool {
        if !own.has_roles || !self.deployment.has_peers() {
            return false;
        }

        let survey = self.surveyor.survey(Some(SURVEY_AGE_SECONDS)).await;
        own.is_outvoted_by(
            &survey
                .nodes
                .iter()
                .map(|node| node.vitals.seal.as_ref())
                .collect::<Vec<_>>(),
        )
    }

    /// Fails if a node reports that it lacks the seal key for new secrets. Nodes that already take no clients because
    /// of a wrong key are ignored.
    pub(crate) async fn require_shared_seal_key(&self) -> Result<(), AdminAnswer> {
        if !self.deployment.has_peers() {
            return Ok(());
        }
        let Some(key) = self.directory.secrets.sealing() else {
            return Ok(());
        };

        let lacks_it = |node: &Node| {
            let report = node.vitals.seal.as_ref();
            report.is_some_and(|report| !report.is_locked_out && !report.held.contains(&key))
        };

        let mut survey = self.surveyor.survey(Some(SURVEY_AGE_SECONDS)).await;
        if survey
            .nodes
            .iter()
            .any(|node| node.vitals.seal.is_none() || lacks_it(node))
        {
            survey = self.surveyor.survey(None).await;
        }

        match survey.nodes.iter().find(|node| lacks_it(node)) {
            None => Ok(()),
            Some(node) => Err(conflict(
                "precondition",
                "the nodes have different seal keys".to_owned(),
                format!(
                    "node {} lacks the seal key {key}, so it would reject the new access key",
                    node.address
                ),
                "give all nodes the same auth.seal_key; `holdfast seal status` shows which each has",
            )),
        }
    }
}
