//! Lets a server take in what each caller sends in small rounds, so that a burst of calls keeps nobody else waiting.
//!
//! A server starts a task for each call that it reads, and tokio runs tasks in the order in which they become ready.
//! If 10,000 calls were read at once, each step of another user's call would wait behind all of them, long before
//! [`Turns`](crate::Turns) could tell the two apart. So after each round, the caller's connections wait until the
//! tasks that are ready have run. An idle server goes on at once.
//!
//! Rounds count frames of HTTP/2 and not bytes: a call can begin with 20 bytes, and a large message is only one call.

use std::collections::BTreeMap;
use std::io;
use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, ReadBuf};
use tokio::task::{JoinHandle, yield_now};

use crate::frames::{FRAME_COUNT_MAX, Frames};

/// Number of frames in a sender's current round. Its connections get the lock in the order in which they ask.
type Round = Arc<tokio::sync::Mutex<usize>>;

/// Somebody whose connections share their rounds.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Sender {
    User(String),
    /// A process that may speak for everybody.
    Process(i32),
}

/// The rounds of all senders that have a connection.
#[derive(Debug, Default)]
pub(crate) struct Rounds(Mutex<BTreeMap<Sender, Weak<Round>>>);

/// The reading side of a connection. By default it shares its rounds with no other.
#[derive(Debug, Default)]
pub(crate) struct Intake {
    /// Only connections hold this reference, so its count is their number.
    round: Arc<Round>,
    frames: Frames,
    /// Bytes that were read from the socket, and not passed on yet.
    held: Vec<u8>,
    /// Number of held bytes whose frames are counted.
    counted: usize,
    /// Task that ends when a round has room for the counted frames.
    waiting: Option<JoinHandle<()>>,
}

impl Rounds {
    /// Returns the intake for another connection of a sender.
    pub(crate) fn intake(&self, sender: Sender) -> Intake {
        let mut rounds = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let round = rounds.get(&sender).and_then(Weak::upgrade).unwrap_or_else(|| {
            let round = Arc::default();
            rounds.retain(|_, round| round.strong_count() > 0);
            rounds.insert(sender, Arc::downgrade(&round));
            round
        });
        Intake { round, ..Intake::default() }
    }

    /// Returns the number of connections that share a sender's rounds.
    pub(crate) fn connection_count(&self, sender: &Sender) -> usize {
        let rounds = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        rounds.get(sender).map_or(0, Weak::strong_count)
    }
}

impl Intake {
    /// Reads from a socket as far as the rounds allow.
    pub(crate) fn poll_read(
        &mut self,
        socket: &mut (impl AsyncRead + Unpin),
        context: &mut Context<'_>,
        into: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.held.is_empty() {
            let before = into.filled().len();
            ready!(Pin::new(socket).poll_read(context, into))?;
            self.held.extend(&into.filled()[before..]);
            into.set_filled(before);
        }
        // The end of the stream needs no room in a round.
        if self.held.is_empty() {
            return Poll::Ready(Ok(()));
        }
        if self.counted == 0 {
            let (byte_count, frame_count) = self.frames.pass(&self.held);
            self.counted = byte_count;
            self.waiting = enter(&self.round, frame_count);
        }
        if let Some(waiting) = &mut self.waiting {
            let waited = ready!(Pin::new(waiting).poll(context));
            self.waiting = None;
            waited?;
        }
        let count = self.counted.min(into.remaining());
        into.put_slice(self.held.drain(..count).as_slice());
        self.counted -= count;
        Poll::Ready(Ok(()))
    }
}

/// Adds frames to a round; `None`: it had room for them.
fn enter(round: &Round, count: usize) -> Option<JoinHandle<()>> {
    if let Ok(mut taken) = round.try_lock()
        && *taken + count <= FRAME_COUNT_MAX
    {
        *taken += count;
        return None;
    }
    // A task of its own waits, because a connection that cannot write stops reading, and would keep the lock.
    let round = Arc::clone(round);
    Some(tokio::spawn(async move {
        let mut taken = round.lock().await;
        if *taken + count > FRAME_COUNT_MAX {
            yield_now().await;
            *taken = 0;
        }
        *taken += count;
    }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::frames::tests::stream;

    #[tokio::test]
    async fn bytes_pass_unchanged_whether_they_are_frames_or_not() {
        let noise = (0..50_000_u32).map(|at| at.wrapping_mul(2_654_435_761).to_be_bytes()[0]);
        for sent in [stream((0..1_000).map(|at| at % 7)), noise.collect()] {
            let (mut intake, mut socket, mut got) = (Intake::default(), &sent[..], Vec::new());
            // The room differs from read to read, and may be less than what is held.
            for room in [4_096, 1, 100].into_iter().cycle() {
                let mut room = vec![0; room];
                let mut into = ReadBuf::new(&mut room);
                let read =
                    |context: &mut Context<'_>| intake.poll_read(&mut socket, context, &mut into);
                std::future::poll_fn(read).await.unwrap();
                if into.filled().is_empty() {
                    break;
                }
                got.extend_from_slice(into.filled());
            }
            assert_eq!(got, sent);
        }
    }

    #[test]
    fn a_sender_without_connections_is_forgotten() {
        let rounds = Rounds::default();
        let _kept = rounds.intake(Sender::Process(0));
        (1..100).for_each(|process| drop(rounds.intake(Sender::Process(process))));
        assert_eq!(rounds.0.lock().unwrap().len(), 2);
    }
}
