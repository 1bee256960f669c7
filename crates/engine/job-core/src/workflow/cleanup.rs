//! The state that a job stores about cancels: its own cleanup, and the children that it has cancelled. Add new variants
//! at the end.

use serde::{Deserialize, Serialize};
use types::WallTime;

use super::PartName;

/// The error code of a call that a cancel has interrupted, and of a handler that has ended because of the cancel.
pub const CANCELLED: &str = "cancelled";
/// The error code of a call that the handler has cancelled itself.
pub const ABANDONED: &str = "abandoned";

/// The phase of a job whose handler cleans up after a cancel.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Cleanup {
    /// The job has not been cancelled.
    Declared,
    /// The job was cancelled, and the handler has not been interrupted yet.
    Requested,
    /// The handler has recorded the interruption, and runs its cleanup.
    Begun,
}

/// Children that their parent has cancelled. A restore uses the group to recognise a child that has lost its row.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct CancelledGroup {
    /// The name of the children's gather, or `None` for all children.
    pub(crate) gather: Option<PartName>,
    /// The earliest creation time of the children. Each round of a job can have a gather with the same name.
    pub(crate) from: WallTime,
    /// The latest creation time of the children.
    pub(crate) until: WallTime,
}
