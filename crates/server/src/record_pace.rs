//! The socket below TLS, which lets other connections run after every few records.
//!
//! A record costs time however little it carries, and a key update carries nothing. Without this, TLS would work through thousands of
//! them in one poll, before anything above it sees a byte.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// After so many records without a pause, others go first.
const RECORDS_MAX: u32 = 16;
/// How far a read goes beyond the record that it is in.
const AHEAD_BYTES: usize = 1_024;
/// Type, version and length.
const HEADER_BYTES: u8 = 5;

#[derive(Debug)]
pub(crate) struct RecordPace<S> {
    stream: S,
    /// How many bytes of a header have come, and the last two of them.
    header: (u8, u16),
    /// What is missing of the record's body.
    body_bytes: usize,
    records: u32,
}

impl<S> RecordPace<S> {
    pub(crate) fn new(stream: S) -> Self {
        Self {
            stream,
            header: (0, 0),
            body_bytes: 0,
            records: 0,
        }
    }

    fn count(&mut self, mut bytes: &[u8]) {
        while let Some([byte, rest @ ..]) = bytes.get(self.body_bytes..) {
            self.header = (
                (self.header.0 + 1) % HEADER_BYTES,
                self.header.1 << 8 | u16::from(*byte),
            );
            let is_whole = self.header.0 == 0;
            self.body_bytes = if is_whole { self.header.1.into() } else { 0 };
            self.records += u32::from(is_whole);
            bytes = rest;
        }
        self.body_bytes -= bytes.len();
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for RecordPace<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let records = std::mem::take(&mut self.records);
        if records >= RECORDS_MAX {
            context.waker().wake_by_ref();
            return Poll::Pending;
        }
        let most = buffer.remaining().min(self.body_bytes + AHEAD_BYTES);
        let mut part = ReadBuf::new(buffer.initialize_unfilled_to(most));
        ready!(Pin::new(&mut self.stream).poll_read(context, &mut part))?;
        self.records = records;
        self.count(part.filled());
        let read = part.filled().len();
        buffer.advance(read);
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for RecordPace<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(context, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;
    use std::task::Waker;

    use tokio::io::AsyncReadExt;

    use super::*;

    fn pauses(records: usize, body_bytes: u16) -> usize {
        let sent = [
            &[23, 3, 3][..],
            &body_bytes.to_be_bytes(),
            &vec![0; body_bytes.into()],
        ]
        .concat()
        .repeat(records);
        let (mut pace, mut read, mut context) = (
            RecordPace::new(&*sent),
            Vec::new(),
            Context::from_waker(Waker::noop()),
        );
        let mut reading = pin!(pace.read_to_end(&mut read));
        let pauses = (0..)
            .take_while(|_| reading.as_mut().poll(&mut context).is_pending())
            .count();
        assert_eq!(read, sent);
        pauses
    }

    #[test]
    fn many_short_records_give_way_and_a_few_long_ones_do_not() {
        assert!(pauses(2_000, 22) >= 40);
        assert_eq!(pauses(15, 16_000), 0);
    }
}
