//! The settings of a node's links, and the services that the links use.

use std::sync::Arc;

use types::{BASELINE, Clock, Random};

use crate::{Limits, Network, Observer, Security, Timing};

/// The configuration of a node's links.
#[derive(Debug, Clone)]
pub struct Options {
    /// The address to listen on, as `host:port`.
    pub listen: String,
    /// The method by which nodes authenticate each other.
    pub security: Security,
    /// The feature level below which nodes are rejected.
    pub level_min: u32,
    /// A random number that identifies this process, for deployments in which copies of a node can share its id. If
    /// set, data from a dialling process updates its node's time of last contact only after the process is [vouched
    /// for](crate::Links::vouch).
    pub process: Option<u64>,
    /// Limits on sizes, requests and connections.
    pub limits: Limits,
    /// Timeouts and intervals.
    pub timing: Timing,
}

impl Options {
    /// Creates options with the default limits and timings.
    pub fn new(listen: impl Into<String>, security: Security) -> Self {
        Self {
            listen: listen.into(),
            security,
            level_min: BASELINE,
            process: None,
            limits: Limits::default(),
            timing: Timing::default(),
        }
    }
}

/// The external services that links depend on.
#[derive(Debug, Clone)]
pub struct Environment {
    /// The network.
    pub network: Arc<dyn Network>,
    /// The source of nonces and backoff jitter.
    pub random: Arc<dyn Random>,
    /// The wall clock, used only to detect clock skew. All timers use Tokio's clock.
    pub clock: Arc<dyn Clock>,
    /// The receiver of link events, for metrics.
    pub observer: Arc<dyn Observer>,
}
