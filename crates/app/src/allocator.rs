//! The global allocator, and a thread that returns freed memory to the system early when memory is low.
//!
//! mimalloc keeps freed pages for a second for reuse. Under a flood of large requests, that doubles the size of the
//! process.

use std::thread;
use std::time::Duration;

use mimalloc::MiMalloc;

#[global_allocator]
static ALLOCATOR: MiMalloc = MiMalloc;

/// Interval between memory measurements. `BUSY_PAUSE` applies instead while memory is low and usage is changing.
const IDLE_PAUSE: Duration = Duration::from_millis(100);
const BUSY_PAUSE: Duration = Duration::from_millis(10);

/// Returns freed pages to the system now, and starts a thread that does so whenever the process uses more than a third
/// of `memory_bytes`.
pub(crate) fn trim_when_memory_is_low(memory_bytes: u64) {
    // This thread freed the command-line parser and rarely allocates again, so mimalloc would keep the parser's pages.
    trim();
    if server::resident_bytes() == 0 {
        // This platform does not report the memory use of a process.
        return;
    }

    let watch = move || {
        let mut last = 0;
        loop {
            // The measurement returns 0 if it fails, which can happen briefly when the process is out of file
            // descriptors.
            let resident = server::resident_bytes();
            let is_short = resident > memory_bytes / 3;
            if is_short {
                trim();
            }
            let is_busy = is_short && resident != last;
            last = resident;
            thread::park_timeout(if is_busy { BUSY_PAUSE } else { IDLE_PAUSE });
        }
    };
    if let Err(error) = thread::Builder::new().name("trim".to_owned()).spawn(watch) {
        tracing::warn!(%error, "cannot start a thread: freed memory returns to the system later");
    }
}

fn trim() {
    mimalloc::collect(true);
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[test]
    fn freed_memory_returns_to_the_system() {
        const BYTES: usize = 128 << 20;
        let block = std::hint::black_box(vec![1_u8; BYTES]);
        let before = server::resident_bytes();
        drop(block);
        trim();
        assert!(server::resident_bytes() < before - BYTES as u64 / 2);
    }
}
