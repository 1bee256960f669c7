//! Finds the points in a series of backups at which a partition's history ends.
//!
//! A history is an unbroken run of a partition's data, and ends when the partition loses data or is rolled back. Later
//! backups therefore do not replace the last backup of a history.

mod legacy;

use std::collections::BTreeSet;

use self::legacy::history_of;
use crate::manifest::{Manifest, Part};

/// Separator that appears only in the id of a history that began after data loss or a rollback. The id of a partition's
/// first history has no separator.
const LATER_MARK: char = '-';

/// The last backup before one or more partitions start a new history.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HistoryEnd {
    /// Index of the last backup of the history.
    pub last: usize,
    /// The partitions whose history is different in the next backup.
    pub partitions: BTreeSet<u32>,
}

/// Formats a history id. `first` identifies the partition's first history. `later` identifies the current history, and
/// is `None` while the first history continues.
pub fn history_id(first: u64, later: Option<u64>) -> String {
    match later {
        None => format!("{first:016x}"),
        Some(later) => format!("{first:016x}{LATER_MARK}{later:016x}"),
    }
}

/// Returns the points in `backups` at which a history ends, oldest first.
pub fn history_ends(backups: &[Manifest]) -> Vec<HistoryEnd> {
    let end_before = |next: usize| {
        let earlier = &backups[..next];
        let backup = &backups[next];
        let changed = backup.parts().filter(|part| !continues(backup, part, earlier));
        let partitions: BTreeSet<u32> = changed.map(|part| part.partition).collect();
        let last = next - 1;
        (!partitions.is_empty()).then_some(HistoryEnd { last, partitions })
    };
    (1..backups.len()).filter_map(end_before).collect()
}

/// Returns the index of the last backup that did not omit `partition`.
pub fn last_with(backups: &[Manifest], partition: u32) -> Option<usize> {
    backups
        .iter()
        .rposition(|backup| !backup.left_out.contains(&partition))
}

/// Returns whether `part`, one partition's share of `backup`, belongs to the same history as that partition's latest
/// part in the `earlier` backups.
fn continues(backup: &Manifest, part: &Part, earlier: &[Manifest]) -> bool {
    let before = last_with(earlier, part.partition).map(|at| &earlier[at]);
    let before = before.and_then(|backup| Some((backup, backup.part(part.partition)?)));
    let history_before = before.and_then(|(backup, part)| history_of(backup, part));
    let is_same_history = match (history_before, history_of(backup, part)) {
        (Some(before), Some(now)) => before == now,
        // With no earlier id to compare, only a first history counts as continuous: a partition that is new to the
        // backups may have gained and lost accounts since the last backup.
        (None, Some(now)) => !now.contains(LATER_MARK),
        (_, None) => true,
    };

    // Also treat a lower entry number as a rollback: a server whose files were replaced by older copies cannot detect
    // that itself.
    is_same_history && before.is_none_or(|(_, before)| part.entry >= before.entry)
}
