//! The circuit breaker of one handler: while most of its runs fail, it gets one job at a time.

use std::sync::atomic::{AtomicU32, Ordering};

use tokio::sync::{Mutex, MutexGuard};

/// How many of the latest runs count.
const WINDOW: u32 = 20;

#[derive(Debug, Default)]
pub(crate) struct Breaker {
    /// One bit for each of the latest runs, set if it failed.
    failures: AtomicU32,
    turn: Mutex<()>,
}

impl Breaker {
    /// Waits until a job may run. The caller holds the guard until it has recorded the run.
    pub(crate) async fn admit(&self) -> Option<MutexGuard<'_, ()>> {
        let turn = self.turn.lock().await;
        is_open(self.failures.load(Ordering::Relaxed)).then_some(turn)
    }

    /// Records a success or a transient failure.
    pub(crate) fn record(&self, has_failed: bool) {
        let next = |failures| match (is_open(failures), has_failed) {
            (true, false) => 0,
            _ => ((failures << 1) | u32::from(has_failed)) & ((1 << WINDOW) - 1),
        };
        let before = self.failures.update(Ordering::Relaxed, Ordering::Relaxed, next);
        if !is_open(before) && is_open(next(before)) {
            tracing::warn!(
                "most recent jobs of a kind failed; running them one at a time until one succeeds"
            );
        }
    }
}

const fn is_open(failures: u32) -> bool {
    failures.count_ones() > WINDOW / 2
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn it_opens_above_half_and_closes_on_the_first_success() {
        let breaker = Breaker::default();
        for run in 0..100 {
            breaker.record(run % 2 == 1);
            assert!(breaker.admit().await.is_none());
        }
        breaker.record(true);
        assert!(breaker.admit().await.is_some());
        breaker.record(false);
        breaker.record(true);
        assert!(breaker.admit().await.is_none());
    }
}
