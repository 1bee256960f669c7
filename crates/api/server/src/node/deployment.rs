//! The differences between the three deployments: a single server, a cluster node, and an instance over Redis.

use std::sync::Arc;

use ::cluster::Cluster;
use broker::{Broker, BrokerOptions, Clock, Forwarder, Peers};
use config::Options;
use instances::Instance;
use journal::Disk;
use telemetry::Metrics;
use tokio::runtime::Runtime;

use super::cluster;
use super::error::ServeError;
use super::redis::OverRedis;
use crate::net::CertificateWatch;

#[derive(Debug, Clone)]
pub(crate) enum Deployment {
    Alone,
    Cluster(Cluster),
    Redis(OverRedis),
}

impl Deployment {
    /// Creates the deployment and, for a cluster node, the runtime for the links to other nodes. An instance over Redis
    /// runs its links on the reactors instead: no ownership lease depends on the links, and a forwarded request then
    /// wakes no other thread.
    pub(crate) fn prepare(
        options: &Options,
        clock: &Arc<dyn Clock>,
        disk: Option<Arc<dyn Disk>>,
        reactors: &Runtime,
        watch: &mut CertificateWatch,
    ) -> Result<(Self, Option<Runtime>), ServeError> {
        if let Some(redis) = &options.redis {
            let instance = OverRedis::prepare(options, redis, (clock.clone(), disk), reactors, watch)?;
            return Ok((Self::Redis(instance), None));
        }

        let Some(cluster) = &options.cluster else {
            return Ok((Self::Alone, None));
        };
        let runtime = cluster::runtime(reactors.metrics().num_workers())?;
        let node = cluster::prepare(cluster, options, clock.clone(), &runtime, watch)?;
        Ok((Self::Cluster(node), Some(runtime)))
    }

    pub(crate) fn cluster(&self) -> Option<&Cluster> {
        if let Self::Cluster(cluster) = self {
            Some(cluster)
        } else {
            None
        }
    }

    pub(crate) fn redis(&self) -> Option<&OverRedis> {
        if let Self::Redis(redis) = self {
            Some(redis)
        } else {
            None
        }
    }

    pub(crate) fn instance(&self) -> Option<&Instance> {
        self.redis().map(|redis| &redis.instance)
    }

    /// Returns the clock that the server uses. Instances over Redis share one wall clock.
    pub(crate) fn clock(&self, own: Arc<dyn Clock>) -> Arc<dyn Clock> {
        self.instance().map_or(own, Instance::clock)
    }

    /// Waits until the opened log in Redis is known to be complete. Returns at once in the other deployments.
    pub(crate) async fn wait_for_complete_log(&self) {
        if let Some(redis) = self.redis() {
            redis.wait_for_complete_log().await;
        }
    }

    /// Waits until this node has found that its cluster is new, although the node may not form one. Never returns in the
    /// other deployments.
    pub(crate) async fn declined_to_form(&self) {
        match self.cluster() {
            Some(node) => node.declined_to_form().await,
            None => std::future::pending().await,
        }
    }

    pub(crate) fn forwarder(&self) -> Option<Arc<dyn Forwarder>> {
        match self {
            Self::Alone => None,
            Self::Cluster(node) => Some(Arc::new(node.clone())),
            Self::Redis(redis) => Some(redis.instance.first_forwarder()),
        }
    }

    pub(crate) fn peers(&self) -> Option<Arc<dyn Peers>> {
        match self {
            Self::Alone => None,
            Self::Cluster(node) => Some(Arc::new(node.clone())),
            Self::Redis(redis) => Some(redis.instance.first_peers()),
        }
    }

    /// Lets other servers forward requests to this broker. `further` returns the options for each additional partition
    /// that this server takes on.
    pub(crate) fn serve(&self, broker: &Broker, further: impl Fn() -> BrokerOptions + Send + Sync + 'static) {
        match self {
            Self::Alone => {}
            Self::Cluster(node) => node.serve(broker.clone()),
            Self::Redis(redis) => redis.instance.serve(broker, further),
        }
    }

    /// Returns the reason if the server has halted.
    pub(crate) fn halted(&self) -> Option<&str> {
        match self {
            Self::Alone => None,
            Self::Cluster(node) => node.halted(),
            Self::Redis(redis) => redis.instance.halted(),
        }
    }

    pub(crate) fn measure(&self, metrics: &Metrics) {
        match self {
            Self::Alone => {}
            Self::Cluster(node) => cluster::measure(node, metrics),
            Self::Redis(redis) => redis.measure(metrics),
        }
    }

    /// Hands over leadership. Afterwards, this server leads only if no other server can.
    pub(crate) async fn stop_leading(&self) {
        match self {
            Self::Alone => {}
            Self::Cluster(node) => node.stop_leading().await,
            Self::Redis(redis) => redis.instance.stop_leading().await,
        }
    }

    /// Closes the links. Must be called after the last commit.
    pub(crate) async fn end(&self) {
        match self {
            Self::Alone => {}
            Self::Cluster(node) => cluster::end(node).await,
            Self::Redis(redis) => redis.instance.shutdown().await,
        }
    }
}
