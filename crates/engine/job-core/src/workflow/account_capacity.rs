//! The state that a job stores when its account runs out of capacity, from feature level 23 on. Add new variants at the
//! end.

use serde::{Deserialize, Serialize};

/// A job's position on the wait list for capacity. The position is assigned when the job or a descendant first waits
/// for capacity, and is kept while the job runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Seniority {
    /// The rank of the job's whole workflow tree, shared by a job and all its descendants. A tree that began to wait
    /// earlier has a lower rank.
    pub(crate) family: u64,
    /// Number of nesting levels still allowed below the job. Descendants have lower values and sort first, because
    /// their ancestors wait for them.
    pub(crate) height: u8,
    /// The rank of the job itself. A job that began to wait earlier has a lower rank.
    pub(crate) job: u64,
}

/// The progress of evicting a succeeded job's parts to free capacity.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum ForgetPhase {
    /// Some parts were evicted, and more can be evicted.
    Begun,
    /// Eviction is complete. The only parts left are children that have not ended, have parts of their own, or have an
    /// id that a client could submit again.
    Done,
}
