//! The allocator, and a thread that makes it return freed memory early when memory is short.
//!
//! mimalloc keeps freed pages for a second, to use them again. Under a flood of large requests, that doubles the size of the process.

use std::thread;
use std::time::Duration;

use mimalloc::MiMalloc;

#[global_allocator]
static ALLOCATOR: MiMalloc = MiMalloc;

/// The pause between two measurements, and the pause while there is memory to return.
const IDLE_PAUSE: Duration = Duration::from_millis(100);
const BUSY_PAUSE: Duration = Duration::from_millis(10);

/// Returns freed pages to the system whenever the process takes more than a third of `memory_bytes`.
pub(crate) fn trim_when_short(memory_bytes: u64) {
    if server::resident_bytes() == 0 {
        // This system does not say how much the process takes.
        return;
    }
    let watch = move || {
        let mut last = 0;
        loop {
            // A measurement can fail for a moment, when the process is out of files. It is 0 then.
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

#[allow(unsafe_code, reason = "the mimalloc crate does not wrap this function")]
fn trim() {
    // SAFETY: it takes no pointer, touches no memory that is in use, and any thread may call it at any time.
    unsafe { libmimalloc_sys::mi_collect(true) }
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
