//! The index of the jobs that were cancelled and have not finished their undos, which is for reporting only.

use std::collections::BTreeSet;

use types::Timestamp;

use super::Ledger;
use crate::{Home, JobId, Row, RowId};

/// The cancelling jobs of all queues, ordered by queue and by the time of the cancel.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Cancels(BTreeSet<(Home, Timestamp, RowId)>);

/// The job of a queue that has been cancelling for the longest time.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OldestCancel {
    /// The job's id.
    pub id: JobId,
    /// State clock time of the cancel.
    pub since: Timestamp,
}

impl Cancels {
    /// Adds a row to the index if `is_there` is true, and removes the row otherwise.
    pub(super) fn note(&mut self, id: RowId, row: &Row, is_there: bool) {
        let Some(since) = row.job.cancelled_at() else {
            return;
        };

        let key = (row.home, since, id);
        if is_there {
            self.0.insert(key);
        } else {
            self.0.remove(&key);
        }
    }
}

impl Ledger {
    /// Returns the job of a queue that has been cancelling for the longest time.
    pub fn oldest_cancel(&self, home: Home) -> Option<OldestCancel> {
        let &(found, since, row) = self
            .cancels
            .0
            .range((home, Timestamp::default(), RowId(0))..)
            .next()?;
        (found == home).then(|| OldestCancel {
            id: self.read(row).job.spec.id,
            since,
        })
    }
}
