//! Detects the end of a client's stream on the control port while hyper is not reading.
//!
//! hyper can only cancel all requests on half-closed connections, or none. This reader lets the port cancel only
//! requests that wait, such as long polls and event streams.

use std::collections::VecDeque;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use parking_lot::Mutex;
use tokio::io::{AsyncRead, ReadBuf};

/// Maximum number of bytes that are read ahead of hyper.
const AHEAD_BYTES_MAX: usize = 4 * 1024;

/// A reader, and the bytes that were read ahead while checking for the end of the stream.
#[derive(Debug)]
pub(crate) struct WatchedReader<R>(Mutex<(R, VecDeque<u8>)>);

impl<R: AsyncRead + Unpin> WatchedReader<R> {
    pub(crate) const fn new(reader: R) -> Self {
        Self(Mutex::new((reader, VecDeque::new())))
    }

    /// Returns `Ready` once the client has stopped sending. Must be polled by the task that reads the stream.
    pub(crate) fn poll_end(&self, context: &mut Context<'_>) -> Poll<()> {
        let (reader, ahead) = &mut *self.0.lock();
        let mut room = [0; AHEAD_BYTES_MAX];
        let mut read = ReadBuf::new(&mut room[ahead.len()..]);
        if read.remaining() > 0 {
            if ready!(Pin::new(reader).poll_read(context, &mut read)).is_err() || read.filled().is_empty() {
                return Poll::Ready(());
            }
            ahead.extend(read.filled());
            // hyper may be waiting for these bytes.
            context.waker().wake_by_ref();
        }
        Poll::Pending
    }
}

impl<R: AsyncRead + Unpin> AsyncRead for &WatchedReader<R> {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let (reader, ahead) = &mut *self.0.lock();
        if ahead.is_empty() {
            return Pin::new(reader).poll_read(context, buffer);
        }

        let bytes = ahead.len().min(buffer.remaining());
        buffer.put_slice(&ahead.make_contiguous()[..bytes]);
        ahead.drain(..bytes);
        Poll::Ready(Ok(()))
    }
}
