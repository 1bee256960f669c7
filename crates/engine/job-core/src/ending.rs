//! The stored state of a job's lifetime and of its failure hook. The rules are in `job/`.

use serde::{Deserialize, Serialize};
use types::{Timestamp, WallTime};

/// The end of a job's lifetime. The lifetime ends by whichever clock gets there first, because the state clock stops
/// during an outage, and the wall clock can be set back.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Expiry {
    /// The end on the wall clock.
    pub wall: WallTime,
    /// The end on the state clock.
    pub(crate) at: Timestamp,
    /// Whether the next delivery resumes an attempt that has begun.
    pub(crate) is_resuming: bool,
}

/// The state of a job whose failure hook is due or running.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Failing {
    /// State clock time of the last failure.
    pub(crate) since: Timestamp,
    /// Whether the job's lifetime is over, so that the job is discarded and not quarantined.
    pub(crate) is_expired: bool,
    /// Number of leases that expired during the hook.
    pub(crate) crashes: u8,
}
