//! The reasons that a request to an endpoint fails.

use std::io;
use std::net::IpAddr;
use std::time::{Duration, SystemTime};

use http::StatusCode;
use http::response::Parts;

/// Timeout for a whole request, including the name lookup.
pub(crate) const REQUEST_TIMEOUT: Duration = Duration::from_secs(15);
/// Limits of the pause that an endpoint can request with `Retry-After`.
const RETRY_AFTER_MIN: Duration = Duration::from_secs(1);
const RETRY_AFTER_MAX: Duration = Duration::from_secs(3_600);

/// The reason that a request to an endpoint failed. The messages never contain the URL, which may hold a secret.
#[derive(Debug, thiserror::Error)]
pub enum Failure {
    /// The guard allows no address of the host.
    #[error("{0} is not a public address; to allow it, add its network to topics.webhook_allow")]
    Blocked(IpAddr),
    /// The status was not 2xx.
    #[error("the endpoint answered {status}", status = client::describe_status(*.0))]
    Rejected(StatusCode),
    /// The status was 429 or 503, and `Retry-After` requested this pause.
    #[error("the endpoint answered {0}, and asked for a pause of {1:?}")]
    Deferred(StatusCode, Duration),
    /// The name lookup, the TCP connection or the TLS handshake took too long.
    #[error("the connection to the endpoint timed out after {REQUEST_TIMEOUT:?}")]
    ConnectTimeout,
    /// The request took too long.
    #[error("the endpoint did not read the request and answer within {REQUEST_TIMEOUT:?}")]
    Timeout,
    /// The URL, the name lookup, the connection, TLS or HTTP failed.
    #[error(transparent)]
    Io(#[from] io::Error),
}

impl Failure {
    /// Returns the failure for a response whose status is not 2xx.
    pub(crate) fn from_response(response: &Parts) -> Self {
        let may_defer = matches!(
            response.status,
            StatusCode::TOO_MANY_REQUESTS | StatusCode::SERVICE_UNAVAILABLE
        );

        match client::retry_after(&response.headers, SystemTime::now(), RETRY_AFTER_MAX) {
            Some(pause) if may_defer => Self::Deferred(response.status, pause.max(RETRY_AFTER_MIN)),
            Some(_) | None => Self::Rejected(response.status),
        }
    }

    /// Returns whether the failure is more likely a state of the endpoint than a reaction to the message.
    pub(crate) fn is_unavailable(&self) -> bool {
        match self {
            Self::Rejected(status) => matches!(status.as_u16(), 429 | 502..=504),
            Self::Blocked(_) | Self::Deferred(..) | Self::ConnectTimeout | Self::Timeout | Self::Io(_) => {
                true
            }
        }
    }

    /// Returns the label of the failure in metrics and findings.
    pub(crate) const fn label(&self) -> &'static str {
        match self {
            Self::Rejected(_) | Self::Deferred(..) => "rejected",
            Self::ConnectTimeout | Self::Timeout => "timeout",
            Self::Io(_) => "failed",
            Self::Blocked(_) => "blocked",
        }
    }
}
