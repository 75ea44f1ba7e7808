//! Lets the calls of each user wait in a line of their own, so that nobody keeps the others waiting.
//!
//! The service behind the lines answers in the order of arrival. A call therefore waits there for all calls that
//! are at work, and only a few of each user may be. A call goes through two steps:
//! 1. It gets a [`Place`] in its user's line, or is refused because the line is full.
//! 2. It waits for its [`Turn`], and keeps that while it is at work.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tonic::Extensions;

/// Maximum number of a user's calls that are at work or wait, open streams included.
pub const PLACE_COUNT_MAX: usize = 1_024;

/// Maximum number of a user's calls at work while nobody else asks. That many fill a master's batches.
const ALONE_COUNT_MAX: u32 = 64;

/// The same while others ask too.
const SHARED_COUNT_MAX: u32 = 16;

/// Time after a call of another user for which a user does not count as alone.
const SHARED_FOR: Duration = Duration::from_secs(1);

/// Shortest time between two refusals to a user. Refusals cost time too, and a caller who gets them at once may
/// ask again at once.
const REFUSE_EVERY: Duration = Duration::from_millis(1);

/// Longest time that a call waits for its refusal. Beyond it, refusals come in waves.
const REFUSAL_WAIT_MAX: Duration = Duration::from_secs(10);

/// Pause before each turn of a user who is being refused, while others ask. Each change lets log and state grow, and
/// so brings the next checkpoint nearer, which holds everybody up.
const PAUSE_IN_FLOOD: Duration = Duration::from_millis(1);

/// Longest time that a call waits for its turn.
const WAIT_MAX: Duration = Duration::from_secs(3);

/// The lines of all users.
#[derive(Debug, Default)]
pub struct Turns {
    lines: Mutex<Lines>,
}

#[derive(Debug, Default)]
struct Lines {
    /// Lines that have a call.
    by_user: BTreeMap<String, Line>,
    /// User of the newest call.
    newest: Option<String>,
    shared_until: Option<Instant>,
}

#[derive(Debug)]
struct Line {
    place_count: usize,
    /// Time of the newest refusal, which may lie ahead.
    refused_at: Option<Instant>,
    gate: Arc<Gate>,
}

#[derive(Debug)]
struct Gate {
    /// Held by the first call of the line. That learns only then how much room it needs, so that a long line gives
    /// way as soon as another user asks.
    first: tokio::sync::Mutex<()>,
    room: Arc<Semaphore>,
    /// The one place for work that keeps a core busy.
    slow: Arc<Semaphore>,
}

/// A call's place in its user's line.
#[derive(Debug)]
pub(crate) struct Place {
    user: String,
    gate: Arc<Gate>,
    turns: Arc<Turns>,
}

/// A call's right to be at work.
#[derive(Debug)]
pub struct Turn {
    held: Option<(OwnedSemaphorePermit, Arc<Place>)>,
}

impl Turn {
    /// Waits until no other call of the user does slow work, and returns the turn for that; `None`: the wait was too
    /// long.
    pub async fn for_slow_work(&self) -> Option<Self> {
        let Some((_, place)) = &self.held else { return Some(Self { held: None }) };
        let slow =
            timeout(WAIT_MAX, Arc::clone(&place.gate.slow).acquire_owned()).await.ok()?.ok()?;
        Some(Self { held: Some((slow, Arc::clone(place))) })
    }
}

impl Turns {
    /// Waits for the turn of a request; `None`: its user has too many calls.
    ///
    /// A request of a proven user has its place from [`Fair`](crate::Fair). Others wait in the line of the user whom
    /// they name, and in none if they name nobody.
    pub async fn take(self: &Arc<Self>, request: &Extensions, named: Option<&str>) -> Option<Turn> {
        let place = match (request.get::<Arc<Place>>(), named) {
            (Some(place), _) => Arc::clone(place),
            (None, None) => return Some(Turn { held: None }),
            (None, Some(user)) => match self.enter(user, Instant::now()) {
                Ok(place) => place,
                Err(refused_at) => {
                    sleep_until(refused_at).await;
                    return None;
                }
            },
        };
        timeout(WAIT_MAX, place.turn()).await.ok()?
    }

    /// Gives a call a place in a user's line; `Err`: the line is full, and the call is to hear so at this time.
    pub(crate) fn enter(self: &Arc<Self>, user: &str, now: Instant) -> Result<Arc<Place>, Instant> {
        let mut lines = self.lines();
        if lines.newest.as_deref() != Some(user) && lines.newest.replace(user.to_owned()).is_some()
        {
            lines.shared_until = Some(now + SHARED_FOR);
        }
        let line = lines.by_user.entry(user.to_owned()).or_insert_with(|| {
            let room = Arc::new(Semaphore::new(ALONE_COUNT_MAX as usize));
            let gate = Arc::new(Gate {
                first: tokio::sync::Mutex::default(),
                room,
                slow: Arc::new(Semaphore::new(1)),
            });
            Line { place_count: 0, refused_at: None, gate }
        });
        if line.place_count == PLACE_COUNT_MAX {
            let next = line.refused_at.unwrap_or(now) + REFUSE_EVERY;
            return Err(*line.refused_at.insert(next.clamp(now, now + REFUSAL_WAIT_MAX)));
        }
        line.place_count += 1;
        let (gate, turns) = (Arc::clone(&line.gate), Arc::clone(self));
        Ok(Arc::new(Place { user: user.to_owned(), gate, turns }))
    }

    fn lines(&self) -> MutexGuard<'_, Lines> {
        self.lines.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Place {
    async fn turn(self: Arc<Self>) -> Option<Turn> {
        let _first = self.gate.first.lock().await;
        let (is_shared, is_refused) = {
            let (lines, now) = (self.turns.lines(), Instant::now());
            let refused_at = lines.by_user.get(&self.user).and_then(|line| line.refused_at);
            (Some(now) < lines.shared_until, Some(now) < refused_at)
        };
        if is_shared && is_refused {
            sleep(PAUSE_IN_FLOOD).await;
        }
        let needed = if is_shared { ALONE_COUNT_MAX / SHARED_COUNT_MAX } else { 1 };
        let room = Arc::clone(&self.gate.room).acquire_many_owned(needed).await.ok()?;
        Some(Turn { held: Some((room, Arc::clone(&self))) })
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        let mut lines = self.turns.lines();
        if let Some(line) = lines.by_user.get_mut(&self.user) {
            line.place_count -= 1;
            if line.place_count == 0 {
                lines.by_user.remove(&self.user);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::pin::Pin;
    use std::task::{Context, Poll, Waker};

    use super::*;

    type Call = Pin<Box<dyn Future<Output = Option<Turn>>>>;

    #[tokio::test]
    async fn a_user_does_one_piece_of_slow_work_at_a_time() {
        let turns = Arc::new(Turns::default());
        let turn = async |user| turns.take(&Extensions::new(), Some(user)).await.unwrap();
        let first = turn("ann").await.for_slow_work().await.unwrap();
        let second = turn("ann").await;
        let mut second = Box::pin(second.for_slow_work());
        assert!(second.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_pending());
        assert!(turn("ben").await.for_slow_work().await.is_some());
        drop(first);
        assert!(second.await.is_some());
    }

    fn ask(turns: &Arc<Turns>, user: &str, count: usize, at: Instant) -> Vec<Call> {
        (0..count).map(|_| Box::pin(turns.enter(user, at).unwrap().turn()) as Call).collect()
    }

    /// Takes the calls out whose turn it is, and returns their turns.
    fn begin(calls: &mut Vec<Call>) -> Vec<Turn> {
        let mut turns = Vec::new();
        calls.retain_mut(|call| {
            let polled = call.as_mut().poll(&mut Context::from_waker(Waker::noop()));
            let Poll::Ready(turn) = polled else { return true };
            turns.push(turn.unwrap());
            false
        });
        turns
    }

    #[test]
    fn a_long_line_gives_way_while_another_user_asks() {
        let turns = Arc::default();
        let mut ann = ask(&turns, "ann", 1_000, Instant::now());
        let at_work = begin(&mut ann);
        assert_eq!(at_work.len(), 64);

        // Ben's call stays recent, however slowly this test runs.
        let far = Instant::now() + Duration::from_secs(86_400);
        assert_eq!(begin(&mut ask(&turns, "ben", 1, far)).len(), 1);
        drop(at_work);
        let at_work = begin(&mut ann);
        assert_eq!(at_work.len(), 16);

        assert_eq!(turns.lines().shared_until.replace(Instant::now()), Some(far + SHARED_FOR));
        drop(at_work);
        // The first of the line has asked for its room before.
        drop(begin(&mut ann));
        assert_eq!(begin(&mut ann).len(), 64);
    }

    #[tokio::test]
    async fn a_user_who_is_refused_pauses_before_each_turn_while_others_ask() {
        let (turns, now) = (Arc::default(), Instant::now());
        let mut ann = ask(&turns, "ann", PLACE_COUNT_MAX, now);
        // The refusal and ben's call stay recent, however slowly this test runs.
        let far = now + Duration::from_secs(86_400);
        turns.enter("ann", far).unwrap_err();
        let mut ben = ask(&turns, "ben", 1, far);
        // This runtime has one thread, so no pause ends unless the test waits.
        assert_eq!((begin(&mut ann).len(), begin(&mut ben).len()), (0, 1));
        assert!(ann.remove(0).await.is_some());
    }

    #[test]
    fn calls_beyond_a_full_line_are_refused_one_after_the_other() {
        let (turns, now) = (Arc::default(), Instant::now());
        let line = ask(&turns, "ann", PLACE_COUNT_MAX, now);
        let refused: Vec<_> =
            (0..11_000).map(|_| turns.enter("ann", now).unwrap_err() - now).collect();
        assert_eq!((refused[0], refused[999]), (REFUSE_EVERY, 1_000 * REFUSE_EVERY));
        assert_eq!(refused[10_999], REFUSAL_WAIT_MAX);
        assert!(turns.enter("ben", now).is_ok());
        drop(line);
        assert!(turns.lines().by_user.is_empty());
    }
}
