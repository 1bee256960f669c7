//! The context of maintenance: the journal and the owner to work on, and the recipients of reports.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use journal::Journal;

use crate::capacity::DiskStatus;
use crate::maintenance::peers::Peers;
use crate::maintenance::process::Process;
use crate::owner::{Observer, Owner};
use crate::protocol::{Clock, Forwarder, ReplyTo};

/// The journal, owner and reporting targets that one round of maintenance works with.
pub(crate) struct Site<'a> {
    pub(crate) journal: &'a mut dyn Journal,
    pub(crate) owner: &'a mut Owner<ReplyTo>,
    pub(crate) clock: &'a Arc<dyn Clock>,
    pub(crate) process: &'a dyn Process,
    pub(crate) observer: &'a dyn Observer,
    pub(crate) forwarder: Option<&'a dyn Forwarder>,
    pub(crate) peers: Option<&'a dyn Peers>,
    /// Shared disk status, which readiness checks read to learn whether sends are rejected.
    pub(crate) disk: &'a DiskStatus,
    /// The lowest free memory that a follower has reported since the last sample, or `u64::MAX` if there was no report.
    pub(crate) follower_memory_left: &'a AtomicU64,
}

impl Site<'_> {
    pub(crate) fn now(&self) -> Duration {
        self.clock.monotonic()
    }
}
