//! The tasks behind one port: chooses one for each connection.
//!
//! The pool draws two tasks and takes the one with fewer connections. With affinity it takes the task whose hash
//! with the client's machine is highest, which needs no table and moves only the clients of a task that goes.

use std::collections::BTreeMap;
use std::hash::{BuildHasher, RandomState};
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::os::fd::AsFd;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use socket2::{SockRef, TcpKeepalive};
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio::time::timeout;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use crate::relay::relay;

/// Maximum number of tasks that are tried for one connection.
const TRY_COUNT_MAX: usize = 3;

/// Time after which the next task is tried beside one that does not answer.
const NEXT_AFTER: Duration = Duration::from_millis(250);

/// Longest time for a task to accept a connection. Linux repeats a lost first packet after 1 and 3 seconds.
const CONNECT_MAX: Duration = Duration::from_secs(5);

/// Time for which a task that failed is tried last. The cell needs about as long to notice a silent machine.
const SUSPECT_FOR: Duration = Duration::from_secs(10);

#[derive(Debug)]
pub(crate) struct Pool {
    machine: String,
    tasks: Mutex<Tasks>,
}

#[derive(Debug, Default)]
struct Tasks {
    all: Vec<Task>,
    has_affinity: bool,
}

#[derive(Debug)]
struct Task {
    /// Each connection holds a copy, which counts them.
    address: Arc<SocketAddr>,
    hash: u64,
    failed_at: Option<Instant>,
}

/// Makes a socket send at once, and notice within a minute that the other machine has gone.
pub(crate) fn tune(socket: &impl AsFd) -> io::Result<()> {
    let probes = TcpKeepalive::new()
        .with_time(Duration::from_secs(15))
        .with_interval(Duration::from_secs(5));
    SockRef::from(socket).set_tcp_nodelay(true)?;
    SockRef::from(socket).set_tcp_keepalive(&probes)
}

impl Pool {
    pub(crate) fn new(machine: &str) -> Self {
        Self { machine: machine.to_owned(), tasks: Mutex::default() }
    }

    fn tasks(&self) -> MutexGuard<'_, Tasks> {
        self.tasks.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Replaces the tasks. Those that stay keep their counts.
    pub(crate) fn fill(&self, addresses: Vec<SocketAddr>, has_affinity: bool) {
        let mut tasks = self.tasks();
        let mut known: BTreeMap<SocketAddr, Task> =
            tasks.all.drain(..).map(|it| (*it.address, it)).collect();
        let new = |at: SocketAddr| Task {
            address: Arc::new(at),
            hash: xxh3_64(at.to_string().as_bytes()),
            failed_at: None,
        };
        let all = addresses.into_iter().map(|at| known.remove(&at).unwrap_or_else(|| new(at)));
        *tasks = Tasks { all: all.collect(), has_affinity };
    }

    /// Chooses a task that was not tried yet; after a failure, one on another machine if there is any.
    fn choose(&self, client: IpAddr, tried: &[SocketAddr]) -> Option<Arc<SocketAddr>> {
        let Tasks { all, has_affinity } = &*self.tasks();
        let doubts = |task: &Task| {
            let is_suspect = task.failed_at.is_some_and(|at| at.elapsed() < SUSPECT_FOR);
            (is_suspect, tried.iter().any(|it| it.ip() == task.address.ip()))
        };
        let load = |task: &&Task| (doubts(task), Arc::strong_count(&task.address));
        let untried = all.iter().filter(|task| !tried.contains(&task.address));
        let task = if *has_affinity {
            let client =
                if client.is_loopback() { self.machine.clone() } else { client.to_string() };
            let rank = |task: &Task| xxh3_64_with_seed(client.as_bytes(), task.hash);
            untried.min_by_key(|task| (doubts(task), !rank(task)))
        } else {
            let draw = |_| {
                all.get(
                    usize::try_from(RandomState::new().hash_one(()).checked_rem(all.len() as u64)?)
                        .ok()?,
                )
            };
            let drawn = (0..2).filter_map(draw).min_by_key(load);
            drawn.filter(|task| doubts(task) == (false, false)).or_else(|| untried.min_by_key(load))
        };
        task.map(|task| Arc::clone(&task.address))
    }

    /// Connects to a task. A slow one keeps its chance while the next is tried.
    async fn connect(&self, client: IpAddr) -> Option<(TcpStream, Arc<SocketAddr>)> {
        let (mut tried, mut attempts) = (Vec::new(), JoinSet::new());
        loop {
            if let Some(to) = self.choose(client, &tried).filter(|_| tried.len() < TRY_COUNT_MAX) {
                tried.push(*to);
                attempts.spawn(async {
                    Some((timeout(CONNECT_MAX, TcpStream::connect(*to)).await.ok()?.ok()?, to))
                });
            }
            if let Ok(ended) = timeout(NEXT_AFTER, attempts.join_next()).await
                && let Ok(Some(connected)) = ended?
            {
                return Some(connected);
            }
            if let Some(task) =
                self.tasks().all.iter_mut().find(|it| tried.last() == Some(&it.address))
            {
                task.failed_at = Some(Instant::now());
            }
        }
    }

    /// Carries a client's connection to its end. A failure reaches both sides as a reset, so that nobody takes half an
    /// answer for the whole.
    pub(crate) async fn carry(&self, mut client: TcpStream, from: IpAddr) {
        let reset = |stream: &TcpStream| _ = SockRef::from(stream).set_linger(Some(Duration::ZERO));
        let Some((mut task, _counted)) = self.connect(from).await else { return reset(&client) };
        let _ = tune(&task);
        if relay(&mut client, &mut task).await.is_err() {
            reset(&client);
            reset(&task);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn task(machine: u8, port: u16) -> SocketAddr {
        ([127, 0, 0, machine], port).into()
    }

    #[test]
    fn with_affinity_only_the_clients_of_a_task_that_goes_are_moved() {
        let chosen = |count| {
            let pool = Pool::new("m");
            pool.fill((0..count).map(|port| task(1, port)).collect(), true);
            (0..100).map(move |client| pool.choose([192, 0, 2, client].into(), &[]).unwrap().port())
        };
        assert!((0..4).all(|port| chosen(4).any(|it| it == port)));
        assert!(chosen(4).zip(chosen(3)).all(|(before, after)| before == after || before == 3));
    }

    #[test]
    fn after_a_failure_another_machine_is_tried_and_no_task_twice() {
        let (pool, all) = (Pool::new("m"), [task(1, 1), task(1, 2), task(2, 1)]);
        pool.fill(all.to_vec(), false);
        let after = |tried: &[SocketAddr]| pool.choose([127, 0, 0, 1].into(), tried).map(|it| *it);
        for _ in 0..20 {
            assert_eq!(
                [after(&all[..1]), after(&[all[0], all[2]]), after(&all)],
                [Some(all[2]), Some(all[1]), None]
            );
        }
    }
}
