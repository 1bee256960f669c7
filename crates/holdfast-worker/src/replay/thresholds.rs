//! The limits on waiting for a handler whose activity the engine cannot observe. All other decisions of the engine
//! follow from the record.

use std::time::Duration;

/// Maximum number of times to yield while waiting for the handler to block. A handler may never block, for example on a
/// stream that is always ready.
pub(crate) const ROUNDS_MAX: usize = 16;

/// Time that a spawned task gets to pass an outcome on. The task runs on another thread, where the engine cannot see it
/// block.
pub(crate) const SPAWNED_PAUSE: Duration = Duration::from_millis(5);

/// Time after which the engine stops waiting for a handler that awaits something besides its calls. A waker does not
/// show whether it waits for I/O, or for a channel that only one of those calls would fill.
pub(crate) const BUSY_TIMEOUT: Duration = Duration::from_secs(2);

/// Time that a busy handler gets to do what an earlier run did, before the run counts as diverged. It is longer than
/// [`BUSY_TIMEOUT`], because a wrong guess quarantines the job. It is also the maximum time that an undo runs before
/// the handler's parked calls are released.
pub(crate) const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(10);
