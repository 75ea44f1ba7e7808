//! Daemons started as processes, and clients of them.

use std::path::Path;
use std::process::{Child, Command, ExitStatus};
use std::time::{Duration, Instant};

use cell::live::view::{CellStatus, Question};
use cell::live::{Done, Op, Rejected, Request};
use client::{Client, Config};
use proto::mutate::Mutation;
use proto::operate::{ReplicaChange, ReplicaList, ReplicaRole, ReplicasQuery};
use proto::reply::Reply;
use proto::status::{Consistency, Status};
use proto::wire;
use proto::wire::cell_client::CellClient;
use rustix::process::{Pid, Signal, kill_process};
use tempfile::NamedTempFile;
use tonic::transport::Channel;

/// Time after which a test fails.
pub(crate) const DEADLINE: Duration = Duration::from_secs(240);

/// A daemon, killed when it is dropped. Its log is printed then if the test failed, or if
/// `SHOW_LOGS` is set.
pub(crate) struct Daemon {
    process: Child,
    log: NamedTempFile,
}

impl Daemon {
    pub(crate) fn start(arguments: &[&str]) -> Self {
        Self::of(Command::new(env!("CARGO_BIN_EXE_borgmaster")).args(arguments))
    }

    pub(crate) fn of(command: &mut Command) -> Self {
        let log = NamedTempFile::new().unwrap();
        Self { process: command.stderr(log.reopen().unwrap()).spawn().unwrap(), log }
    }

    pub(crate) fn id(&self) -> u32 {
        self.process.id()
    }

    /// Returns the daemon's log so far.
    pub(crate) fn log(&self) -> String {
        std::fs::read_to_string(self.log.path()).unwrap()
    }

    /// Waits until the log contains these words.
    pub(crate) async fn says(&self, words: &str) {
        let what = format!("it says {words:?}");
        until(&what, || async { self.log().contains(words).then_some(()) }).await;
    }

    /// Waits until the daemon ends by itself. Returns its exit code and log.
    pub(crate) fn end(mut self) -> (Option<i32>, String) {
        let give_up = Instant::now() + DEADLINE;
        loop {
            if let Some(status) = self.process.try_wait().unwrap() {
                return (status.code(), self.log());
            }
            assert!(Instant::now() < give_up, "it goes on: {}", self.log());
            std::thread::sleep(Duration::from_millis(20));
        }
    }

    /// Waits until the daemon ends because of an error. Returns the line that says why.
    pub(crate) fn refusal(self, code: i32) -> String {
        let (ended, log) = self.end();
        assert_eq!(ended, Some(code), "{log}");
        let lines = || log.lines().filter(|line| line.starts_with("borgmaster: "));
        assert_eq!(lines().count(), 1, "{log}");
        let line = lines().next().unwrap();
        assert_eq!(log.lines().last(), Some(line));
        line.to_owned()
    }

    pub(crate) fn alone(data: &Path, address: &str) -> Self {
        Self::start(&["--data", data.to_str().unwrap(), "--listen", address])
    }

    /// Kills the daemon, as by `kill -9`.
    pub(crate) fn kill(&mut self) {
        self.process.kill().unwrap();
        self.process.wait().unwrap();
    }

    /// Stops the daemon with SIGTERM, as an operator does.
    pub(crate) fn terminate(mut self) -> ExitStatus {
        kill_process(Pid::from_child(&self.process), Signal::TERM).unwrap();
        self.process.wait().unwrap()
    }
}

impl Drop for Daemon {
    #[allow(clippy::print_stderr, reason = "helps to investigate a failure")]
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
        if std::thread::panicking() || std::env::var_os("SHOW_LOGS").is_some() {
            eprintln!("{}", self.log());
        }
    }
}

/// Repeats an attempt until it succeeds. Panics at the deadline; `what` names what was expected.
pub(crate) async fn until<T, F: Future<Output = Option<T>>>(
    what: &str,
    attempt: impl Fn() -> F,
) -> T {
    let mut ticks = tokio::time::interval(Duration::from_millis(20));
    let found = tokio::time::timeout(DEADLINE, async {
        loop {
            ticks.tick().await;
            if let Some(found) = attempt().await {
                return found;
            }
        }
    });
    found.await.unwrap_or_else(|_| panic!("{what}: not within {DEADLINE:?}"))
}

pub(crate) async fn connect(address: &str) -> CellClient<Channel> {
    until(&format!("{address} answers"), || async {
        CellClient::connect(format!("http://{address}")).await.ok()
    })
    .await
}

/// Returns a client that knows this replica, and any leader that the replica sends it to.
fn client(address: &str, consistency: Consistency) -> Client {
    Client::new(Config { consistency, ..Config::patient(&[address.to_owned()]) })
}

/// A session whose requests go to the replica that a test chooses, and to no other.
pub(crate) struct Session(client::Session<Client>);

impl Session {
    pub(crate) async fn open(address: &str, user: &str) -> Self {
        let client = client(address, Consistency::Linearizable);
        Self(client::Session::open(client, user).await.unwrap())
    }

    /// Returns user, session and sequence number for the next request.
    pub(crate) fn next(&mut self) -> Request {
        self.0.next_request()
    }

    /// Returns the next request, as it is sent.
    pub(crate) fn message(&mut self, op: Op) -> wire::MutateRequest {
        Mutation { request: self.next(), op }.try_into().unwrap()
    }

    /// Sends a request until it is answered.
    pub(crate) async fn ask(&mut self, address: &str, op: Op) -> Result<Done, Rejected> {
        let message = self.message(op);
        until("an answer", || async { mutate(address, &message).await?.ok() }).await
    }
}

/// Sends a request once. Returns `None` if there was no reply.
pub(crate) async fn mutate(address: &str, message: &wire::MutateRequest) -> Option<Reply<Done>> {
    let reply = connect(address).await.mutate(message.clone()).await.ok()?;
    Some(reply.into_inner().try_into().unwrap())
}

pub(crate) async fn ask(address: &str, question: Question, consistency: Consistency) -> Status {
    client(address, consistency).status(question).await.unwrap()
}

pub(crate) async fn cell(address: &str, consistency: Consistency) -> CellStatus {
    client(address, consistency).cell().await.unwrap()
}

/// Sends a request about replicas once. Returns `None` if it was not carried out.
pub(crate) async fn change(
    address: &str,
    user: &str,
    change: ReplicaChange,
) -> Option<ReplicaList> {
    let query = ReplicasQuery { user: user.to_owned(), change };
    let message = wire::ReplicasRequest::try_from(query).unwrap();
    let reply = connect(address).await.replicas(message).await.ok()?.into_inner();
    let reply: Reply<ReplicaList> = reply.try_into().unwrap();
    reply.ok()?.ok()
}

/// Returns the number of jobs in the cell.
pub(crate) async fn job_count(address: &str) -> u32 {
    cell(address, Consistency::Linearizable).await.job_count
}

/// Returns the number of the leader, as told by the replica at `address`.
pub(crate) async fn leader(address: &str) -> u64 {
    until("a leader", || async {
        let list = change(address, "ada", ReplicaChange::List).await?;
        list.replicas.iter().find(|it| it.role == ReplicaRole::Leader).map(|it| it.id)
    })
    .await
}

pub(crate) fn job(name: &str, count: u32) -> Op {
    let text = format!(
        r#"{{"name": "{name}", "user": "ada", "priority": 50, "count": {count},
            "limit": {{"cpu": "1", "ram": "1Gi"}}}}"#
    );
    Op::Submit { spec: serde_json::from_str(&text).unwrap(), is_alloc_set: false }
}
