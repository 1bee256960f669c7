//! History ids in the manifests of release 0.2.0.

use crate::manifest::{Manifest, Part};

/// Returns the history id of one partition's part of a backup. Version 0.2.0 records the first partition's id for every
/// partition, so that id is ignored for the other partitions.
pub(super) fn history_of<'a>(backup: &Manifest, part: &'a Part) -> Option<&'a str> {
    let is_own = part.partition == 0 || part.history != backup.first.history;
    if is_own { part.history.as_deref() } else { None }
}
