//! The process of a simulated node: its threads are tasks that are as slow as their disk, and its end is only its own.

use std::future::poll_fn;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::task::Poll;
use std::time::Duration;

use broker::{Process, Work};
use parking_lot::Mutex;
use simulator::Random;
use tokio::runtime::Handle;
use tokio::time::{Instant, sleep_until};

/// The threads that sync a file and its directory once, and end.
const SYNCING_THREADS: [&str; 3] = ["journal-snapshot", "journal-prepare", "clock"];
/// How often a sync that hangs looks whether the disk has recovered.
const HANG_LOOK: Duration = Duration::from_millis(500);

/// How long each sync of a machine takes. Clones are the same disk.
#[derive(Debug, Clone, Default)]
pub(crate) struct SyncTime(Arc<AtomicU64>);

impl SyncTime {
    /// Stands for a disk that hangs.
    pub(crate) const FOREVER: u64 = u64::MAX;

    pub(crate) fn set_micros(&self, micros: u64) {
        self.0.store(micros, Ordering::Relaxed);
    }

    pub(crate) fn hangs(&self) -> bool {
        self.0.load(Ordering::Relaxed) == Self::FOREVER
    }

    fn get(&self) -> Duration {
        Duration::from_micros(self.0.load(Ordering::Relaxed))
    }

    async fn pass(self) {
        let began = Instant::now();
        while began.elapsed() < self.get() {
            sleep_until(Instant::now() + (self.get() - began.elapsed()).min(HANG_LOOK)).await;
        }
    }
}

/// How slow a disk is.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Speed {
    /// The longest usual time of one piece of work, in microseconds.
    pub(crate) work_max: u64,
    /// Pieces in a thousand that take up to a second.
    pub(crate) stall_permille: u64,
}

/// A process that ends alone.
#[derive(Debug)]
pub(crate) struct SimProcess {
    runtime: Handle,
    random: Arc<Mutex<Random>>,
    speed: Speed,
    sync_time: SyncTime,
    has_died: AtomicBool,
}

impl SimProcess {
    pub(crate) fn new(seed: u64, speed: Speed, sync_time: SyncTime, runtime: Handle) -> Arc<Self> {
        Arc::new(Self {
            runtime,
            random: Arc::new(Mutex::new(Random::new(seed))),
            speed,
            sync_time,
            has_died: AtomicBool::new(false),
        })
    }

    /// Whether it has aborted.
    pub(crate) fn has_died(&self) -> bool {
        self.has_died.load(Ordering::Relaxed)
    }
}

fn draw(random: &Mutex<Random>, speed: Speed) -> Duration {
    let mut random = random.lock();
    let mut micros = random.below(speed.work_max + 1);
    if random.below(1_000) < speed.stall_permille {
        micros += random.below(1_000_000);
    }
    Duration::from_micros(micros)
}

/// Does a piece of the work each time it has something to do, and not at once.
async fn run(mut work: Work, random: Arc<Mutex<Random>>, speed: Speed) {
    loop {
        sleep_until(Instant::now() + draw(&random, speed)).await;
        if poll_fn(|context| Poll::Ready(work.as_mut().poll(context).is_ready())).await {
            return;
        }
        let mut has_waited = false;
        poll_fn(|_| {
            if std::mem::replace(&mut has_waited, true) {
                Poll::Ready(())
            } else {
                Poll::Pending
            }
        })
        .await;
    }
}

impl Process for SimProcess {
    fn spawn(&self, name: &str, work: Work) -> io::Result<()> {
        let syncs = if SYNCING_THREADS.contains(&name) { 2 } else { 0 };
        let sync_time = self.sync_time.clone();
        let work = run(work, Arc::clone(&self.random), self.speed);
        self.runtime.spawn(async move {
            for _ in 0..syncs {
                sync_time.clone().pass().await;
            }
            work.await;
        });
        Ok(())
    }

    fn sync_delay(&self) -> Option<Work> {
        Some(Box::pin(self.sync_time.clone().pass()))
    }

    fn abort(&self) -> ! {
        self.has_died.store(true, Ordering::Relaxed);
        // Ends the task; the run ends the rest before time goes on.
        std::panic::resume_unwind(Box::new("the process of a node has aborted"))
    }
}
