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

/// A call under way.
type Call<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// Who does long work. It has half of the processors at most, and is not done where the requests of others wait for their turn.
#[derive(Debug)]
pub struct LongWork(Turns);

impl Default for LongWork {
    fn default() -> Self {
        let processors = available_parallelism().map_or(1, NonZero::get);
        Self(Turns::new((processors / 2).max(1)))
    }
}

impl LongWork {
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
        let _turn = Box::pin(self.0.next(line())).await;
        aside(work)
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
