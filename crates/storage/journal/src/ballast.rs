//! The ballast: a file that occupies the part of the disk reserve that the log needs to free its own dead data.
//!
//! Deleted messages leave the disk only after a snapshot, and a snapshot needs space. Free space can be taken by any
//! program, so that space is allocated in advance. The file is shortened when a write finds the disk full, and grows
//! again in the background. Its bytes have no meaning, and it is never synced.

use std::io;
use std::sync::Arc;

use parking_lot::Mutex;

use crate::disk::{Disk, File, Space};

/// Name of the ballast file in the data directory.
const NAME: &str = "reserve";
/// Smallest step by which the ballast grows or is released, and the allowance for a file system's rounding.
const STEP_BYTES: u64 = 16 << 10;

/// The purpose for which space is taken from the ballast.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// A segment of the log, which must leave the space for a snapshot and its margin alone.
    Log,
    /// A segment for the live contents of sparse segments, which may take the margin.
    Cleaning,
    /// A snapshot, or the segment that follows a received snapshot. Either may take everything.
    Snapshot,
}

/// The ballast of one data directory.
#[derive(Debug)]
pub(crate) struct Ballast {
    disk: Arc<dyn Disk>,
    /// The file, once it exists. The lock is held while the file is resized.
    file: Mutex<Option<Arc<dyn File>>>,
    /// The sizes, under a lock of their own so that reading them never waits for the disk.
    sizes: Mutex<Sizes>,
}

#[derive(Debug, Clone, Copy, Default)]
struct Sizes {
    held: u64,
    /// The part for a snapshot, including `margin`.
    for_snapshot: u64,
    margin: u64,
    for_log: u64,
    is_unsupported: bool,
    /// Number of times that a resize has begun.
    resizes: u64,
    is_resizing: bool,
    /// The space when the last resize began.
    space_before: Option<Space>,
}

impl Sizes {
    /// Returns the length that the file should be given, if that differs enough from its present length.
    fn target(self, free_bytes: u64) -> Option<u64> {
        let wanted = self.for_snapshot + self.for_log;
        // The extra eighth lets a growing state go for a while without another resize.
        let target = wanted + wanted / 8;
        if self.is_unsupported {
            return None;
        }
        if self.held > 2 * wanted {
            return Some(target);
        }

        let reachable = target.min(self.held + free_bytes.saturating_sub(STEP_BYTES));
        (self.held < wanted && reachable >= target.min(self.held + STEP_BYTES)).then_some(reachable)
    }
}

impl Ballast {
    /// Takes over the ballast that an earlier process left in the directory, if there is one.
    pub(crate) fn open(disk: Arc<dyn Disk>) -> Self {
        let file = disk.open(NAME).ok();
        let held = file.as_ref().and_then(|file| file.len().ok()).unwrap_or(0);

        Self {
            disk,
            file: Mutex::new(file),
            sizes: Mutex::new(Sizes {
                held,
                ..Sizes::default()
            }),
        }
    }

    /// Returns the space of the file system, with the ballast counted as free.
    pub(crate) fn space(&self) -> io::Result<Option<Space>> {
        let before = *self.sizes.lock();
        let space = self.disk.space()?;
        let after = *self.sizes.lock();

        // A reading that overlaps a resize is wrong by up to the size of the change, which does not alter the sum.
        if before.is_resizing || before.resizes != after.resizes {
            return Ok(after.space_before);
        }
        Ok(space.map(|space| Space {
            available: space.available.saturating_add(after.held),
            ..space
        }))
    }

    /// Runs `resize`, which returns the file's new length. The caller must hold the lock of the file.
    fn resizing(&self, resize: impl FnOnce() -> u64) {
        let space = self.space().ok().flatten();
        let mut sizes = self.sizes.lock();
        sizes.resizes += 1;
        sizes.is_resizing = true;
        sizes.space_before = space;
        drop(sizes);

        let held = resize();

        let mut sizes = self.sizes.lock();
        sizes.held = held;
        sizes.is_resizing = false;
    }

    /// Returns the bytes of the ballast that only a snapshot may take.
    pub(crate) fn snapshot_bytes(&self) -> u64 {
        let sizes = *self.sizes.lock();
        sizes.held.min(sizes.for_snapshot)
    }

    /// Sets the sizes of the parts. Returns whether [`Ballast::resize`] has work to do.
    pub(crate) fn set_wanted(&self, for_snapshot: u64, margin: u64, for_log: u64) -> bool {
        let mut guard = self.sizes.lock();
        guard.for_snapshot = for_snapshot + margin;
        guard.margin = margin;
        guard.for_log = for_log;
        let sizes = *guard;
        drop(guard);

        sizes.target(u64::MAX / 2).is_some() && sizes.target(self.free_bytes()).is_some()
    }

    /// Brings the file as close to the wanted size as the free space allows. A failure leaves the space unprotected
    /// until the next attempt, and harms nothing else.
    pub(crate) fn resize(&self) {
        let mut file = self.file.lock();
        let sizes = *self.sizes.lock();
        let Some(target) = sizes.target(self.free_bytes()) else {
            return;
        };

        if file.is_none() {
            *file = self.disk.create(NAME).ok();
        }
        let Some(open) = file.clone() else { return };

        self.resizing(|| {
            // Shorten the file first even if it is to grow, because space that cannot be released must not be taken.
            let kept = sizes.held.min(target);
            let resized = match open.truncate(kept) {
                Ok(true) if target > kept => open.allocate(target),
                other => other,
            };

            match resized {
                Ok(true) => target,
                Ok(false) => {
                    *file = None;
                    drop(self.disk.remove(NAME));
                    self.sizes.lock().is_unsupported = true;
                    0
                }
                Err(_) => {
                    // A failed allocation may have taken a part of the space.
                    drop(open.truncate(kept));
                    open.len().unwrap_or(kept)
                }
            }
        });
    }

    /// Releases space for a write of `bytes` that has found the disk full. Returns whether the write should be retried.
    pub(crate) fn release(&self, bytes: u64, purpose: Purpose) -> bool {
        let file = self.file.lock();
        let Some(file) = file.as_ref() else { return false };
        let sizes = *self.sizes.lock();

        let lacking = bytes.saturating_sub(self.free_bytes());
        let spare = match purpose {
            Purpose::Log => sizes.held.saturating_sub(sizes.for_snapshot),
            Purpose::Cleaning => sizes.held.saturating_sub(sizes.for_snapshot - sizes.margin),
            Purpose::Snapshot => sizes.held,
        };
        // A part of a snapshot's write may have succeeded, so less than `lacking` can be enough.
        if spare == 0 || (spare < lacking && purpose != Purpose::Snapshot) {
            return false;
        }

        let held = sizes.held - spare.min(lacking + STEP_BYTES);
        self.resizing(|| {
            if file.truncate(held).unwrap_or(false) {
                held
            } else {
                sizes.held
            }
        });
        self.sizes.lock().held == held
    }

    fn free_bytes(&self) -> u64 {
        let space = self.disk.space().ok().flatten();
        space.map_or(0, |space| space.available)
    }
}
