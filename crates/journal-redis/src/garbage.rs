//! Removes the segments and pieces that the snapshot no longer needs, and checks that the others are there. Only the owner does.

use std::collections::BTreeMap;
use std::time::Duration;

use tracing::{error, warn};

use crate::key::Key;
use crate::manifest::Manifest;
use crate::shared::Shared;
use crate::store::{Fence, Head, Store, StoreError};

/// How long they stay, as other instances may still read them.
const KEPT_FOR: Duration = Duration::from_secs(60);
/// The same once a quarter of the memory is used. An instance that misses them reads the snapshot.
const KEPT_WHEN_SHORT: Duration = Duration::from_millis(300);
/// How often the needed keys are checked.
const CHECK_EVERY: Duration = Duration::from_secs(5);
/// Most keys that one script removes.
const REMOVED_MAX: usize = 256;

#[derive(Debug, Default)]
pub(crate) struct Garbage {
    /// The keys that are not needed, and since when.
    unneeded: BTreeMap<Key, Duration>,
    /// Whether a segment with contents is gone for good.
    pub(crate) has_lost_contents: bool,
    checked: Option<Duration>,
}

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
        let Some(manifest) = Manifest::decode(&head.manifest) else {
            shared.lock().needs_snapshot = true;
            return Ok(());
        };
        if self
            .checked
            .is_none_or(|checked| shared.now() >= checked + CHECK_EVERY)
        {
            self.check(store, shared, &head, &manifest)?;
            self.checked = Some(shared.now());
        }
        let (keys, now) = (store.keys()?, shared.now());
        let unneeded = keys.into_iter().filter(|key| !manifest.needs(*key));
        self.unneeded = unneeded
            .map(|key| (key, self.unneeded.get(&key).copied().unwrap_or(now)))
            .collect();
        match &*self.due(shared, now) {
            [] => Ok(()),
            due => store.remove(fence, &head.manifest, due),
        }
    }

    /// Writes deleted segments again if they are in memory, and otherwise asks for a snapshot that does without them.
    fn check(
        &mut self,
        store: &mut dyn Store,
        shared: &Shared,
        head: &Head,
        manifest: &Manifest,
    ) -> Result<(), StoreError> {
        let (first, mut keys) = (manifest.cursor.end.place.segment, manifest.piece_keys());
        let kept = manifest.kept.iter().map(|kept| kept.segment);
        keys.extend(kept.chain(first..head.end.place.segment).map(Key::Segment));
        let (mut needs_snapshot, mut lost) = (false, Vec::new());
        for (key, _) in keys
            .iter()
            .zip(store.lengths(&keys)?)
            .filter(|(_, bytes)| *bytes == 0)
        {
            let in_memory = key
                .segment()
                .and_then(|number| shared.lock().tail.segment(number));
            match (in_memory, key.segment()) {
                (Some(bytes), _) => {
                    warn!(%key, "a segment was deleted from Redis: writing it again");
                    store.put(head.fence, *key, &bytes)?;
                }
                (None, Some(number)) if number < first => lost.push(number),
                (None, _) => needs_snapshot = true,
            }
        }
        if needs_snapshot && !std::mem::replace(&mut shared.lock().needs_snapshot, true) {
            warn!("keys of the log were deleted from Redis: writing a new snapshot");
        }
        if !std::mem::replace(&mut self.has_lost_contents, !lost.is_empty()) && !lost.is_empty() {
            error!(segments = ?lost, "message bodies were deleted from Redis: `holdfast redis accept-loss` on this instance drops their messages");
        }
        Ok(())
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
        let old = self
            .unneeded
            .iter()
            .filter(|(_, since)| now - **since >= kept_for);
        old.map(|(key, _)| *key)
            .filter(is_free)
            .take(REMOVED_MAX)
            .collect()
    }
}
