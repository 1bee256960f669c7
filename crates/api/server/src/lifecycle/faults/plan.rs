//! The faults file, which is reloaded while the process runs.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use parking_lot::{Mutex, MutexGuard};
use serde::Deserialize;
use tracing::warn;

/// Minimum interval between two reads of the faults file.
const RELOAD_INTERVAL: Duration = Duration::from_millis(10);
const FILE_BYTES_MAX: u64 = 1 << 20;

/// The contents of the faults file. All counters restart when the file changes.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct Faults {
    /// Number of the log sync that fails, where 1 is the next sync.
    pub(super) fail_sync: Option<u64>,
    /// Number of bytes by which files can still grow.
    pub(super) free_bytes: Option<u64>,
    /// Number of the read in which one bit is flipped, where 1 is the next read.
    pub(super) flip_read: Option<u64>,
    /// Delay added to every sync, in milliseconds.
    pub(super) stall_sync_millis: u64,
    /// Offset of the wall clock from the real time, in milliseconds.
    pub(super) wall_clock_millis: i64,
    /// The highest feature level that the server understands, to imitate an older version.
    pub(super) feature_level: Option<u32>,
}

/// The path of the faults file, its latest contents, and the counters since its last change.
#[derive(Debug)]
pub(super) struct Plan {
    file: PathBuf,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    looked: Option<Instant>,
    text: String,
    faults: Faults,
    syncs: u64,
    reads: u64,
    grown_bytes: u64,
}

impl Plan {
    pub(super) fn new(file: PathBuf) -> Self {
        Self {
            file,
            state: Mutex::default(),
        }
    }

    /// Counts a sync, and returns whether the sync must fail.
    pub(super) fn next_sync_fails(&self) -> bool {
        let mut state = self.state();
        state.syncs += 1;
        state.faults.fail_sync == Some(state.syncs)
    }

    /// Counts a read, and returns whether a bit must be flipped.
    pub(super) fn flips_read(&self) -> bool {
        let mut state = self.state();
        state.reads += 1;
        state.faults.flip_read == Some(state.reads)
    }

    /// Returns the number of bytes by which files can still grow, or `None` if the plan sets no limit.
    pub(super) fn free_bytes(&self) -> Option<u64> {
        let state = self.state();
        let free = state.faults.free_bytes?;
        Some(free.saturating_sub(state.grown_bytes))
    }

    /// Records that a file has grown by `bytes`.
    pub(super) fn grow(&self, bytes: u64) {
        self.state().grown_bytes += bytes;
    }

    /// Records that a file of size `bytes` was removed.
    pub(super) fn shrink(&self, bytes: u64) {
        let mut state = self.state();
        state.grown_bytes = state.grown_bytes.saturating_sub(bytes);
    }

    /// Returns the delay to add to each sync.
    pub(super) fn sync_stall(&self) -> Duration {
        Duration::from_millis(self.state().faults.stall_sync_millis)
    }

    /// Returns the offset of the wall clock, in milliseconds.
    pub(super) fn wall_clock_millis(&self) -> i64 {
        self.state().faults.wall_clock_millis
    }

    /// Returns the feature level that the server must imitate.
    pub(super) fn feature_level(&self) -> Option<u32> {
        self.state().faults.feature_level
    }

    /// Returns the state, first reloading the file if [`RELOAD_INTERVAL`] has passed. A missing file means no faults, and an
    /// unreadable file leaves the faults unchanged.
    fn state(&self) -> MutexGuard<'_, State> {
        let mut state = self.state.lock();
        if state
            .looked
            .is_some_and(|looked| looked.elapsed() < RELOAD_INTERVAL)
        {
            return state;
        }

        state.looked = Some(Instant::now());
        let text = match input::read_file(&self.file, FILE_BYTES_MAX) {
            Ok(text) => text,
            Err(input::TextError::Io(error)) if error.kind() == std::io::ErrorKind::NotFound => String::new(),
            Err(error) => {
                warn!(%error, "cannot read the faults file");
                return state;
            }
        };

        if text == state.text {
            return state;
        }
        match toml::from_str(&text) {
            Ok(faults) => {
                warn!(?faults, "faults");
                let looked = state.looked;
                *state = State {
                    looked,
                    text,
                    faults,
                    ..State::default()
                };
            }
            Err(error) => warn!(%error, "cannot parse the faults file"),
        }
        state
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counts_begin_when_the_file_changes() {
        let home = tempfile::tempdir().unwrap();
        let file = home.path().join("faults.toml");
        let plan = Plan::new(file.clone());
        assert!(!plan.next_sync_fails());
        assert_eq!(plan.free_bytes(), None);
        // A look may be as old as this.
        let say = |text: &str| {
            std::fs::write(&file, text).unwrap();
            plan.state.lock().looked = None;
        };
        say("fail_sync = 2\nfree_bytes = 10\nwall_clock_millis = -5");
        assert!(!plan.next_sync_fails());
        assert!(plan.next_sync_fails());
        assert!(!plan.next_sync_fails());
        plan.grow(4);
        assert_eq!(plan.free_bytes(), Some(6));
        plan.shrink(40);
        assert_eq!(plan.free_bytes(), Some(10));
        assert_eq!(plan.wall_clock_millis(), -5);
        say("fail_sink = 1");
        assert_eq!(
            plan.wall_clock_millis(),
            -5,
            "what is not understood changes nothing"
        );
        say("fail_sync = 1");
        assert!(plan.next_sync_fails());
        assert_eq!(plan.wall_clock_millis(), 0);
        std::fs::remove_file(&file).unwrap();
        plan.state.lock().looked = None;
        assert!(!plan.next_sync_fails());
    }
}
