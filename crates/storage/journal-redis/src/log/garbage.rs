//! Garbage collection: the owner removes the log segments and snapshot pieces that the current snapshot no longer
//! needs, and checks that the needed keys exist.

use std::collections::BTreeMap;
use std::time::Duration;

use tracing::{error, warn};

use crate::contract::store::{Fence, Head, Store, StoreError};
use crate::format::key::Key;
use crate::format::manifest::Manifest;
use crate::log::shared::JournalInner;

/// Grace period before an unneeded key is removed, because other instances may still be reading the key.
const GRACE_PERIOD: Duration = Duration::from_secs(60);
/// Grace period once more than a quarter of Redis's memory is used, or erasure is urgent. An instance that still needed
/// a removed key loads the snapshot instead.
const URGENT_GRACE_PERIOD: Duration = Duration::from_millis(300);
/// Interval between checks that the needed keys exist.
const CHECK_EVERY: Duration = Duration::from_secs(5);
/// Maximum number of keys that one script call removes.
const REMOVED_MAX: usize = 256;

#[derive(Debug, Default)]
pub(crate) struct Garbage {
    /// The unneeded keys, each with the time at which it was first found unneeded.
    unneeded: BTreeMap<Key, Duration>,
    /// Whether a segment with message contents is permanently lost.
    pub(crate) has_lost_contents: bool,
    checked: Option<Duration>,
}

impl Garbage {
    /// Returns the number of bytes that this instance could remove if it became the owner. A new owner must not reject
    /// sends because garbage occupies the memory.
    pub(crate) fn measure(store: &mut dyn Store, head: Option<Head>) -> Result<u64, StoreError> {
        let Some(manifest) = head.and_then(|head| Manifest::decode(&head.manifest)) else {
            return Ok(0);
        };
        let mut unneeded = store.keys()?;
        unneeded.retain(|key| !manifest.needs(*key));
        Ok(store.lengths(&unneeded)?.into_iter().map(u64::from).sum())
    }

    /// Removes the unneeded keys whose grace period has ended, and returns the size of the keys that are still in their
    /// grace period.
    pub(crate) fn collect(
        &mut self,
        store: &mut dyn Store,
        shared: &JournalInner,
        fence: Fence,
    ) -> Result<u64, StoreError> {
        // Read the eraser's deletion request (`sweep`) before the head, so that the manifest in the head is at least as
        // new as the request.
        let asked = shared.lock().sweep;
        let head = store
            .look()?
            .filter(|head| head.fence == fence)
            .ok_or(StoreError::Fenced)?;

        let Some(manifest) = Manifest::decode(&head.manifest) else {
            shared.lock().needs_snapshot = true;
            return Ok(0);
        };

        if self
            .checked
            .is_none_or(|checked| shared.now() >= checked + CHECK_EVERY)
        {
            self.check(store, shared, &head, &manifest)?;
            self.checked = Some(shared.now());
        }

        let keys = store.keys()?;
        let now = shared.now();
        let unneeded = keys.into_iter().filter(|key| !manifest.needs(*key));
        self.unneeded = unneeded
            .map(|key| (key, self.unneeded.get(&key).copied().unwrap_or(now)))
            .collect();

        let (due, waiting) = self.split_by_due(shared, now);
        let garbage_bytes = store.lengths(&waiting)?.into_iter().map(u64::from).sum();
        due.chunks(REMOVED_MAX)
            .try_for_each(|keys| store.remove(fence, &head.manifest, keys))?;

        if let Some(sweep) = shared
            .lock()
            .sweep
            .as_mut()
            .filter(|sweep| Some(**sweep) == asked)
        {
            // Mark the sweep as done only when a key listing no longer shows the segments, because the removal script
            // does nothing if the manifest has changed.
            let mut segments = self.unneeded.keys().filter_map(|key| key.segment());
            sweep.is_done = segments.all(|number| number > sweep.segment);
        }
        Ok(garbage_bytes)
    }

    /// Checks that the needed keys exist. Rewrites deleted segments that are still in memory, and otherwise requests a
    /// new snapshot or reports the lost contents.
    fn check(
        &mut self,
        store: &mut dyn Store,
        shared: &JournalInner,
        head: &Head,
        manifest: &Manifest,
    ) -> Result<(), StoreError> {
        let first = manifest.cursor.end.place.segment;
        let mut keys = manifest.piece_keys();
        let kept = manifest.kept.iter().map(|kept| kept.segment);
        keys.extend(kept.chain(first..head.end.place.segment).map(Key::Segment));

        let mut needs_snapshot = false;
        let mut lost = Vec::new();
        let expected: BTreeMap<_, _> = manifest
            .kept
            .iter()
            .map(|kept| (Key::Segment(kept.segment), kept.bytes))
            .collect();
        let is_short = |(key, bytes): &(&Key, u32)| {
            *bytes == 0 || expected.get(key).is_some_and(|full| u64::from(*bytes) < *full)
        };

        for (key, _) in keys.iter().zip(store.lengths(&keys)?).filter(is_short) {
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
            let command = shared.accept_command();
            error!(segments = ?lost, "message bodies were deleted from Redis: `{command}` on this instance drops their messages");
        }
        Ok(())
    }

    /// Splits the unneeded keys into keys to remove now and keys to remove later. Keys that this instance is still
    /// using are left out.
    fn split_by_due(&self, shared: &JournalInner, now: Duration) -> (Vec<Key>, Vec<Key>) {
        let mut state = shared.lock();
        state.files.retain(|_, file| file.strong_count() > 0);

        let space = state.status.server.as_ref().and_then(|server| server.space);
        let is_short = space.is_some_and(|space| space.available < space.total / 4 * 3);
        let is_urgent = state.sweep.is_some_and(|sweep| sweep.is_urgent);
        let kept_for = if is_short || is_urgent {
            URGENT_GRACE_PERIOD
        } else {
            GRACE_PERIOD
        };

        let is_free = |key: &Key| match key {
            Key::Segment(number) => !state.files.contains_key(number),
            Key::Piece(name, _) => !state.uploads.contains(name),
        };
        let free = self.unneeded.keys().copied().filter(is_free);
        free.partition(|key| now - self.unneeded[key] >= kept_for)
    }
}
