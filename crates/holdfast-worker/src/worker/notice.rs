//! Notices for operators about changes in how a worker runs its jobs.

use std::fmt;
use std::net::SocketAddr;

use crate::replay::job::Claimed;

/// Something that a worker logs, and passes to its [observer](crate::Worker::observe).
#[derive(Debug, Clone, Copy)]
#[non_exhaustive]
pub enum Notice<'a> {
    /// Most of the recent jobs of this kind failed. Jobs of the kind now run one at a time, and the rest are left to
    /// other workers.
    BreakerOpened { kind: &'a str },
    /// A job of this kind succeeded again.
    BreakerClosed { kind: &'a str },
    /// Most of one group's recent jobs of this kind failed. The group now runs one job of the kind at a time, and its
    /// other jobs of the kind are snoozed.
    GroupBreakerOpened { kind: &'a str, group: &'a str },
    /// A job of this kind and group succeeded again.
    GroupBreakerClosed { kind: &'a str, group: &'a str },
    /// A handler did not stop in time, so the worker abandoned its thread and can run another job instead. `threads` is
    /// the number of abandoned threads still running.
    Abandoned { job: &'a Claimed, threads: usize },
    /// An abandoned handler has returned after all.
    AbandonedReturned { job: &'a Claimed, threads: usize },
    /// The application's Tokio runtime has run no task for one lease duration or 30 seconds, whichever is shorter.
    RuntimeBlocked,
    /// The health probe is listening at this address.
    HealthListening { address: SocketAddr },
    /// The temporary credentials of the client's assumed role could not be renewed. The worker uses the old credentials
    /// until they expire.
    RenewalFailed { cause: &'a str },
}

impl Notice<'_> {
    pub(crate) fn log(self) {
        match self {
            Self::BreakerOpened { kind } => tracing::warn!(kind, "{self}"),
            Self::BreakerClosed { kind } => tracing::info!(kind, "{self}"),
            Self::GroupBreakerOpened { kind, group } => tracing::warn!(kind, group, "{self}"),
            Self::GroupBreakerClosed { kind, group } => tracing::info!(kind, group, "{self}"),
            Self::Abandoned { threads, .. } => tracing::warn!(threads, "{self}"),
            Self::AbandonedReturned { threads, .. } => tracing::info!(threads, "{self}"),
            Self::RuntimeBlocked | Self::RenewalFailed { .. } => tracing::warn!("{self}"),
            Self::HealthListening { .. } => tracing::info!("{self}"),
        }
    }
}

impl fmt::Display for Notice<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::BreakerOpened { kind } => write!(
                f,
                "circuit breaker opened for kind {kind:?}: its jobs run one at a time until one succeeds"
            ),
            Self::BreakerClosed { kind } => write!(f, "circuit breaker closed for kind {kind:?}"),
            Self::GroupBreakerOpened { kind, group } => write!(
                f,
                "circuit breaker opened for kind {kind:?} in group {group:?}: those jobs run one at a time until one succeeds"
            ),
            Self::GroupBreakerClosed { kind, group } => {
                write!(f, "circuit breaker closed for kind {kind:?} in group {group:?}")
            }
            Self::Abandoned { job, .. } => {
                write!(f, "the handler of {job:?} does not stop; abandoning its thread")
            }
            Self::AbandonedReturned { job, .. } => write!(f, "the abandoned handler of {job:?} has returned"),
            Self::RuntimeBlocked => f.write_str("the Tokio runtime is blocked, and handlers wait for it"),
            Self::HealthListening { address } => write!(f, "health probe at http://{address}"),
            Self::RenewalFailed { cause } => write!(f, "cannot renew the role session: {cause}"),
        }
    }
}
