//! What exists once in a process, however many partitions it runs.

use std::sync::Arc;

use tokio::sync::Notify;
use turns::Turns;

use crate::capacity::room::Found;
use crate::partition::budget::Budget;
use crate::partition::drain::Drain;
use crate::partition::options::BrokerOptions;
use crate::partition::rights::RightChanges;
use crate::partition::taps::Taps;
use crate::partition::windows::Windows;

/// What the accounts of all partitions share. Each part guards its own state.
#[derive(Debug)]
pub(crate) struct Resources {
    pub(crate) budget: Arc<Budget>,
    pub(crate) windows: Windows,
    /// Calls that describe many queues.
    pub(crate) listings: Windows,
    pub(crate) taps: Taps,
    /// Walks through all messages of a partition.
    pub(crate) scans: Turns,
    pub(crate) disk: Found,
    pub(crate) right_changes: Arc<RightChanges>,
    pub(crate) drain: Drain,
    /// Notified when a partition has ended, in order or not.
    pub(crate) ended: Notify,
}

impl Resources {
    pub(crate) fn new(options: &BrokerOptions) -> Arc<Self> {
        Arc::new(Self {
            budget: Arc::new(Budget::new(options.budget)),
            windows: Windows::default(),
            listings: Windows::default(),
            taps: Taps::new(options.budget.bytes_max),
            scans: Turns::new(1),
            disk: Found::default(),
            right_changes: Arc::default(),
            drain: Drain::default(),
            ended: Notify::new(),
        })
    }
}
