//! Carries bytes between two sockets, in both directions.
//!
//! Bytes pass through the thread's stack, which stays in the processor's cache. A connection holds memory of its own
//! only for what its receiver has not taken yet.

use std::future::poll_fn;
use std::io;
use std::mem::MaybeUninit;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;

/// Most bytes that are read at once.
const READ_BYTES_MAX: usize = 16 << 10;

/// Carries bytes until both sides have ended theirs, or one fails.
pub(crate) async fn relay(one: &mut TcpStream, other: &mut TcpStream) -> io::Result<()> {
    let (mut there, mut back) = (Direction::default(), Direction::default());
    let both = |context: &mut Context<'_>| {
        let mut buffer = [MaybeUninit::uninit(); READ_BYTES_MAX];
        let buffer = &mut ReadBuf::uninit(&mut buffer);
        let there = there.poll(context, buffer, Pin::new(one), Pin::new(other))?;
        ready!(back.poll(context, buffer, Pin::new(other), Pin::new(one)))?;
        there.map(Ok)
    };
    poll_fn(both).await
}

#[derive(Default)]
struct Direction {
    unsent: Vec<u8>,
    has_ended: bool,
}

impl Direction {
    fn poll(
        &mut self,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
        mut from: Pin<&mut TcpStream>,
        mut to: Pin<&mut TcpStream>,
    ) -> Poll<io::Result<()>> {
        while !self.has_ended {
            while !self.unsent.is_empty() {
                let count = ready!(to.as_mut().poll_write(context, &self.unsent))?;
                self.unsent = self.unsent.split_off(count);
            }
            buffer.clear();
            ready!(from.as_mut().poll_read(context, buffer))?;
            if buffer.filled().is_empty() {
                ready!(to.as_mut().poll_shutdown(context))?;
                self.has_ended = true;
            } else {
                let count = match to.as_mut().poll_write(context, buffer.filled())? {
                    Poll::Ready(count) => count,
                    Poll::Pending => 0,
                };
                self.unsent.extend_from_slice(&buffer.filled()[count..]);
            }
        }
        Poll::Ready(Ok(()))
    }
}
