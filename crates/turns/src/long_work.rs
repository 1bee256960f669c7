//! Work that takes as long as a request or its answer is long: to hash a body, to write messages out.

use std::future::poll_fn;
use std::num::NonZero;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::thread::available_parallelism;

use types::TenantId;

use crate::turns::{Turns, aside};

/// From this length on others notice the time that it takes.
const LONG_BYTES: usize = 16 * 1024;

/// The line that all slow work shares. No account or address has this number.
const SLOW_LINE: u64 = u64::MAX - 1;

/// A call under way.
type Call<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// Who does long work. It has half of the processors at most, and is not done where the requests of others wait for their turn.
#[derive(Debug)]
pub struct LongWork {
    turns: Turns,
    /// The turns at entering [`SLOW_LINE`].
    slow: Turns,
}

impl Default for LongWork {
    fn default() -> Self {
        let processors = available_parallelism().map_or(1, NonZero::get);
        Self::new((processors / 2).max(1))
    }
}

impl LongWork {
    fn new(at_a_time: usize) -> Self {
        Self {
            turns: Turns::new(at_a_time),
            slow: Turns::new(at_a_time),
        }
    }

    /// Does work on so many bytes for an account, or for whoever names none.
    pub fn run<T>(
        &self,
        account: impl FnOnce() -> Option<TenantId>,
        bytes: usize,
        work: impl FnOnce() -> T,
    ) -> impl Future<Output = T> {
        self.run_in(|| account().map_or(0, TenantId::as_u64), bytes, work)
    }

    /// Does the same in the line of any number. That of an account is its own.
    pub async fn run_in<T>(&self, line: impl FnOnce() -> u64, bytes: usize, work: impl FnOnce() -> T) -> T {
        if bytes < LONG_BYTES {
            return work();
        }
        // Boxed, as requests that wait need no memory for it.
        let _turn = Box::pin(self.turns.next(line())).await;
        aside(work)
    }

    /// Does work that can take tenths of a second. Other work waits for one such turn, however many accounts want one.
    pub async fn run_slow<T>(&self, account: TenantId, work: impl FnOnce() -> T) -> T {
        let _turn = self.slow.next(account.as_u64()).await;
        self.run_in(|| SLOW_LINE, usize::MAX, work).await
    }

    /// Lets a call do its work on so many bytes, up to where it waits for something else, and then go on.
    pub fn begin<'a, T: Send + 'a>(
        &'a self,
        account: TenantId,
        bytes: usize,
        mut call: Call<'a, T>,
    ) -> Call<'a, T> {
        if bytes < LONG_BYTES {
            return call;
        }
        Box::pin(async move {
            let waker = poll_fn(|context| Poll::Ready(context.waker().clone())).await;
            let work = || call.as_mut().poll(&mut Context::from_waker(&waker));
            match self.run(|| Some(account), bytes, work).await {
                Poll::Ready(done) => done,
                Poll::Pending => call.await,
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use std::sync::{Arc, Mutex};

    use tokio::task::yield_now;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_large_request_waits_for_the_slow_work_of_one_account() {
        let (long_work, order) = (Arc::new(LongWork::new(1)), Arc::new(Mutex::new(Vec::new())));
        let busy = long_work.turns.next(0).await;
        let mut tasks = Vec::new();
        for (number, is_slow) in [(1, true), (1, true), (1, true), (2, true), (3, true), (4, false)] {
            let (long_work, order) = (long_work.clone(), order.clone());
            tasks.push(tokio::spawn(async move {
                let account: TenantId = format!("{number:012}").parse().unwrap();
                let work = || order.lock().unwrap().push(number);
                match is_slow {
                    true => long_work.run_slow(account, work).await,
                    false => long_work.run(|| Some(account), LONG_BYTES, work).await,
                }
            }));
            yield_now().await;
        }
        drop(busy);
        for task in tasks {
            task.await.unwrap();
        }
        assert_eq!(*order.lock().unwrap(), [1, 4, 1, 2, 3, 1]);
    }
}
