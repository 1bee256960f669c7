//! Abstracts the process of a node: spawning threads and aborting.
//!
//! The simulator runs several nodes on one thread, and gives each node its own [`Process`].

use std::fmt::Debug;
use std::future::Future;
use std::io;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Wake, Waker};
use std::thread::{self, Thread};
use std::time::Duration;

/// A background task that may block its thread. To wait for other parts of its node, the task returns `Pending` instead
/// of blocking.
pub type Work = Pin<Box<dyn Future<Output = ()> + Send>>;

/// The process of a node.
pub trait Process: Debug + Send + Sync {
    /// Runs `work` on a new thread. Fails, and drops the work, if no further thread can be started.
    fn spawn(&self, name: &str, work: Work) -> io::Result<()>;

    /// Ends the process immediately, including all work in progress. The caller has already logged the reason.
    fn abort(&self) -> !;

    /// Puts the calling thread to sleep. A simulated thread cannot block, and continues immediately.
    fn sleep(&self, _time: Duration) {}

    /// Returns the resident memory of the process in bytes, excluding file pages that the system can drop. Returns 0 if
    /// the memory is not measured.
    fn resident_bytes(&self) -> u64 {
        0
    }

    /// Returns a future that the log writer awaits before each sync. A simulated thread cannot block, so this is how a
    /// slow disk is simulated.
    fn sync_delay(&self) -> Option<Work> {
        None
    }
}

/// The real operating system process.
#[derive(Debug, Clone, Copy, Default)]
pub struct OsProcess;

impl Process for OsProcess {
    fn spawn(&self, name: &str, work: Work) -> io::Result<()> {
        let thread = thread::Builder::new().name(name.to_owned());
        thread.spawn(move || block_on(work)).map(drop)
    }

    fn abort(&self) -> ! {
        std::process::abort()
    }

    fn sleep(&self, time: Duration) {
        thread::sleep(time);
    }
}

struct Unpark(Thread);

impl Wake for Unpark {
    fn wake(self: Arc<Self>) {
        self.0.unpark();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        self.0.unpark();
    }
}

/// Runs `work` to completion on the current thread.
fn block_on(work: Work) {
    let waker = Waker::from(Arc::new(Unpark(thread::current())));
    let mut context = Context::from_waker(&waker);
    let mut work = pin!(work);
    while work.as_mut().poll(&mut context).is_pending() {
        thread::park();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_spawned_future_runs_on_its_own_thread_until_its_channel_closes() {
        let (ask, mut asked) = tokio::sync::mpsc::unbounded_channel();
        let (answer, answered) = std::sync::mpsc::channel();
        let work = async move {
            while let Some(number) = asked.recv().await {
                answer
                    .send((number, thread::current().name().map(str::to_owned)))
                    .unwrap();
            }
        };
        OsProcess.spawn("worker", Box::pin(work)).unwrap();
        for number in 0..100 {
            ask.send(number).unwrap();
            assert_eq!(answered.recv().unwrap(), (number, Some("worker".to_owned())));
        }
        drop(ask);
        assert!(answered.recv().is_err(), "it ends when nobody can ask any more");
    }
}
