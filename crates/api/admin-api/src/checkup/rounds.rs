//! Background tasks that keep the findings and vitals up to date.
//!
//! Findings are refreshed even without requests. Otherwise a finding would appear to have started at the time of the
//! first request.

use std::sync::Arc;
use std::time::Duration;

use broker::Broker;
use diagnosis::findings::{Watch, of_unreadable_queues};
use telemetry::Metrics;
use tokio::time::{MissedTickBehavior, interval};

use super::export::export;
use super::measure::VitalsMeter;
use super::queue_checkup::QueueCheckup;
use super::second_copies::watch_second_copies;
use super::survey::Surveyor;
use crate::fanout::Partitions;
use crate::state::deployment::Deployment;
use crate::state::server_state::ServerState;

/// Interval at which a node refreshes the vitals that it offers to its peers.
const VITALS_EVERY: Duration = Duration::from_secs(1);
/// Interval at which findings are refreshed in the background.
const FINDINGS_INTERVAL_SECONDS: u32 = 10;

/// Keeps the findings and the vitals of this node up to date. Never returns.
pub(crate) async fn keep_watch(state: &ServerState) {
    let (meter, partitions, broker, metrics, watch, deployment): (
        VitalsMeter,
        Partitions,
        Broker,
        Arc<Metrics>,
        Arc<Watch>,
        Deployment,
    ) = state.service();

    let ticks = |every| {
        let mut ticks = interval(every);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        ticks
    };

    let offer = async {
        let mut ticks = ticks(VITALS_EVERY);
        while deployment.has_peers() {
            ticks.tick().await;
            let vitals = serde_json::to_vec(&meter.vitals()).unwrap_or_default();
            match (deployment.cluster(), deployment.instance()) {
                (Some(cluster), _) => cluster.set_vitals(vitals),
                (None, Some(instance)) => instance.set_vitals(vitals),
                (None, None) => {}
            }
        }
    };

    let look = async {
        let mut ticks = ticks(Duration::from_secs(FINDINGS_INTERVAL_SECONDS.into()));
        // Skip the first tick, which fires immediately, to avoid extra work during startup.
        ticks.tick().await;
        loop {
            ticks.tick().await;
            renew_findings(state).await;
        }
    };

    let second_copies = watch_second_copies(&broker, &metrics, &watch, &deployment);
    tokio::join!(offer, look, partitions.follow(), second_copies);
}

/// Recomputes the findings and exports them as metrics.
pub(crate) async fn renew_findings(state: &ServerState) {
    let (surveyor, metrics): (Surveyor, Arc<Metrics>) = state.service();
    let survey = surveyor.survey(Some(FINDINGS_INTERVAL_SECONDS / 2)).await;
    let mut findings = survey.findings.clone();
    let mut knows_queues = true;

    for held in state.held() {
        let checkup: QueueCheckup = held.service();
        // Accept a sample up to two intervals old, so that the sampler's periodic sample is reused.
        match checkup.queue_findings(Some(2 * FINDINGS_INTERVAL_SECONDS)).await {
            Some(found) => findings.extend_from_slice(found.all()),
            None => knows_queues = false,
        }
    }

    if !knows_queues {
        findings.extend(of_unreadable_queues(&survey.findings, state.broker().wall_now()));
    }
    export(&findings, knows_queues && survey.is_complete(), &metrics);
}
