//! The feature level that this process supports. [`legacy`] has the levels of the releases.

use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use job_core::legacy;
use types::Timestamp;

use super::codec::DecodeError;

/// The highest feature level that this version of Holdfast implements.
pub const LEVEL: u32 = 27;

/// The highest feature level that this process supports. Upgrade tests lower the value.
static UNDERSTOOD: AtomicU32 = AtomicU32::new(LEVEL);

/// Returns the highest feature level that this process supports. A state with a higher level is rejected, and so is a
/// command that raises the level further.
pub fn level_max() -> u32 {
    UNDERSTOOD.load(Ordering::Relaxed)
}

/// Makes this process behave as an earlier version, for upgrade tests. Call this before reading any state.
pub fn act_as_version_of(level: u32) {
    UNDERSTOOD.store(level.min(LEVEL), Ordering::Relaxed);
}

/// Rejects a feature level that this process does not support.
pub(crate) fn check_level(level: u32) -> Result<u32, DecodeError> {
    if level > level_max() {
        return Err(DecodeError::Level {
            level,
            max: level_max(),
        });
    }
    Ok(level)
}

/// Returns the end of a period of `seconds` that starts at `begun`.
///
/// The clock has whole milliseconds, so the real start may be almost 1 ms later. From feature level 11 on, 1 ms is
/// added so that the period never ends early.
pub(crate) fn ends_after(level: u32, begun: Timestamp, seconds: u32) -> Timestamp {
    let end = begun.plus_seconds(seconds);
    if level >= legacy::LEVEL_11 && seconds > 0 {
        end.plus(Duration::from_millis(1))
    } else {
        end
    }
}
