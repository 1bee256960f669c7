//! The interface through which the server uses the admin API.

use std::sync::Arc;

use api_router::Api;
use axum::Router;
use broker::{Broker, BrokerError, KnownTopic};
use diagnosis::findings::Watch;
use identity::Issuers;
use telemetry::{ArchiveSample, LossSample, QueueSample};
use tokio::runtime::Runtime;

use crate::access::directory::Directory;
use crate::checkup::{BackupMonitor, SealKeyCheck, keep_locked_queues, keep_watch, renew_findings};
use crate::deployment::loss_metrics::loss_samples;
use crate::fanout::Partitions;
use crate::holder::serve_relayed;
use crate::operations::outcomes::record_outcomes;
use crate::queues::metrics::{held_topics, queue_samples};
use crate::sampler::Sampler;
use crate::state::archives::archive_samples;
use crate::state::node_config::NodeConfig;
use crate::state::server_state::{Dependencies, ServerState};

/// Server-side handle to the admin API: its routes, background tasks and metrics.
#[derive(Debug, Clone)]
pub struct AdminApi {
    state: ServerState,
}

impl AdminApi {
    /// Creates the API. No background task runs until [`spawn_tasks`](Self::spawn_tasks) is called.
    #[must_use]
    pub fn new(dependencies: Dependencies) -> Self {
        Self {
            state: ServerState::new(dependencies),
        }
    }

    /// Returns the admin API's router, whose fallback handler rejects requests that match no route.
    pub fn router(&self) -> Router {
        crate::table::router(self.state.clone())
    }

    /// Spawns the background tasks, which run until the control port's runtime shuts down.
    pub fn spawn_tasks(&self, runtime: &Runtime) {
        let state = self.state.clone();
        let key_check: SealKeyCheck = state.service();
        runtime.spawn(async move { key_check.compare_seal_keys().await });

        let (broker, directory, watch): (Broker, Arc<Directory>, Arc<Watch>) = state.service();
        runtime.spawn(async move { keep_locked_queues(&broker, &directory, &watch).await });

        for task in state.service::<Arc<Issuers>>().tasks() {
            runtime.spawn(task);
        }
        runtime.spawn(state.service::<Arc<Sampler>>().run());
        runtime.spawn(record_outcomes(state.clone()));

        runtime.spawn(async move {
            serve_relayed(&state);
            keep_watch(&state).await;
        });

        let broker: Broker = self.state.service();
        runtime.spawn(async move { broker.keep_writing_client_notes().await });

        let (broker, directory): (Broker, Arc<Directory>) = self.state.service();
        runtime.spawn(directory.keep_reporting_key_uses(broker));
    }

    /// Returns the data port's APIs, for operators to call through the control port.
    #[must_use]
    pub fn data_apis(&self) -> Api {
        self.state.service()
    }

    /// Waits for the first sample of the queues.
    pub async fn begin_sampling(&self) -> Result<(), BrokerError> {
        self.state.service::<Arc<Sampler>>().begin().await
    }

    /// Recomputes the findings that are exported as metrics.
    pub async fn renew_findings(&self) {
        renew_findings(&self.state).await;
    }

    /// Updates the backup metrics.
    pub fn measure_backups(&self) {
        self.state.service::<BackupMonitor>().measure_backups();
    }

    /// Records the size of a metrics scrape: `queues` is the number of existing queues, and `wanted` is the scrape's
    /// limit on queues with their own series.
    pub fn note_scrape(&self, queues: usize, wanted: usize) {
        self.state.service::<Arc<Watch>>().note_scrape(queues, wanted);
    }

    /// Returns the per-queue metrics of all partitions that respond promptly.
    pub async fn queue_samples(&self) -> Vec<QueueSample> {
        let (partitions, node_config): (Partitions, Arc<NodeConfig>) = self.state.service();
        queue_samples(&partitions, &node_config).await
    }

    /// Returns the topics of the partitions that this node holds, in order.
    #[must_use]
    pub fn held_topics(&self) -> Vec<Arc<KnownTopic>> {
        held_topics(self.state.broker())
    }

    /// Returns the metrics of the archives in the partitions that this node holds.
    pub async fn archive_samples(&self) -> Vec<ArchiveSample> {
        archive_samples(self.state.broker()).await
    }

    /// Returns the data loss metrics of the partitions that this node holds.
    pub async fn loss_samples(&self) -> Vec<LossSample> {
        loss_samples(self.state.broker()).await
    }
}
