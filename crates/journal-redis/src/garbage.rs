//! Removes the segments and pieces that the snapshot no longer needs. Only the owner does.

use std::collections::BTreeMap;
use std::time::Duration;

use tracing::error;

use crate::key::Key;
use crate::manifest::Manifest;
use crate::shared::Shared;
use crate::store::{Fence, Store, StoreError};

/// How long they stay, as other instances may still read them.
const KEPT_FOR: Duration = Duration::from_secs(60);
/// The same once a quarter of the memory is used. An instance that misses them reads the snapshot.
const KEPT_WHEN_SHORT: Duration = Duration::from_millis(300);
/// Most keys that one script removes.
const REMOVED_MAX: usize = 256;

/// The keys that are not needed, and since when.
#[derive(Debug, Default)]
pub(crate) struct Garbage(BTreeMap<Key, Duration>);

impl Garbage {
    pub(crate) fn collect(
        &mut self,
        store: &mut dyn Store,
        shared: &Shared,
        fence: Fence,
    ) -> Result<(), StoreError> {
        let head = store
            .look()?
            .filter(|head| head.fence == fence)
            .ok_or(StoreError::Fenced)?;
        let manifest = Manifest::decode(&head.manifest);
        let is_whole = match &manifest {
            Some(manifest) => {
                head.end.place.offset == 0 || is_whole(store, manifest, head.end.place.segment)?
            }
            None => false,
        };
        if !std::mem::replace(&mut shared.lock().needs_snapshot, !is_whole) && !is_whole {
            error!(
                "keys of the log were deleted from Redis: writing a new snapshot; messages whose bodies they held are lost"
            );
        }
        let Some(manifest) = manifest else { return Ok(()) };
        let (keys, now) = (store.keys()?, shared.now());
        let unneeded = keys.into_iter().filter(|key| !manifest.needs(*key));
        self.0 = unneeded
            .map(|key| (key, self.0.get(&key).copied().unwrap_or(now)))
            .collect();
        match &*self.due(shared, now) {
            [] => Ok(()),
            due => store.remove(fence, &head.manifest, due),
        }
    }

    fn due(&self, shared: &Shared, now: Duration) -> Vec<Key> {
        let mut state = shared.lock();
        state.files.retain(|_, file| file.strong_count() > 0);
        let space = state.status.server.as_ref().and_then(|server| server.space);
        let is_short = space.is_some_and(|space| space.available < space.total / 4 * 3);
        let kept_for = if is_short { KEPT_WHEN_SHORT } else { KEPT_FOR };
        let is_free = |key: &Key| match key {
            Key::Segment(number) => !state.files.contains_key(number),
            Key::Piece(name, _) => !state.uploads.contains(name),
        };
        let old = self.0.iter().filter(|(_, since)| now - **since >= kept_for);
        old.map(|(key, _)| *key)
            .filter(is_free)
            .take(REMOVED_MAX)
            .collect()
    }
}

/// Whether every key is there that a start reads.
fn is_whole(store: &mut dyn Store, manifest: &Manifest, last: u32) -> Result<bool, StoreError> {
    let mut keys = manifest.piece_keys();
    keys.extend((manifest.cursor.end.place.segment..=last).map(Key::Segment));
    Ok(!store.lengths(&keys)?.contains(&0))
}
