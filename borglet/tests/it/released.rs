//! The folder of a borglet of `bf1e54f`, the first released version, which was killed while its
//! tasks ran. `cases/released/bf1e54f/README.md` says what happened on that machine.

use std::fs;
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{Child, Command};

use cell::borglet::{
    ExitCause, Fence, Poll, RefusalReason, Report, ReportedState, Wanted, WantedTask,
};
use proto::link::{FromMachine, MasterMessage, ToMachine, read_from_borglet};
use proto::node::{LogsPiece, LogsQuery};
use proto::wire;
use proto::wire::borglet_client::BorgletClient;
use proto::wire::node_client::NodeClient;
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Streaming;

use crate::address::free_address;
use crate::cell::{Process, can_run, machine_name, program, said, until};

/// A borglet on the released folder.
struct Released {
    folder: TempDir,
    name: String,
    address: String,
    /// Stands for the task that still runs.
    task: Child,
    process: Option<Process>,
}

fn read(path: &Path) -> Value {
    serde_json::from_slice(&fs::read(path).unwrap()).unwrap()
}

impl Released {
    fn unpack() -> Self {
        let folder = TempDir::new().unwrap();
        let released =
            concat!(env!("CARGO_MANIFEST_DIR"), "/../cases/released/bf1e54f/borglet.tar.gz");
        // Logs of ended tasks are deleted an hour later, so the files have to be new.
        said(Command::new("tar").args(["xzmf", released, "-C"]).arg(folder.path())).out();
        let task = Command::new("sleep").arg("infinity").spawn().unwrap();
        let (name, address) = (machine_name(), free_address());
        Self { folder, name, address, task, process: None }
    }

    fn data(&self) -> PathBuf {
        self.folder.path().join("released-0")
    }

    /// Returns the tasks that the borglet knew, in the order in which they were placed.
    fn tasks(&self) -> Vec<WantedTask> {
        let folders = self.data().join("tasks").read_dir().unwrap();
        let record = |folder: fs::DirEntry| read(&folder.path().join("task.json"))["task"].take();
        let tasks = folders.map(|it| serde_json::from_value(record(it.unwrap())).unwrap());
        let mut tasks: Vec<WantedTask> = tasks.collect();
        tasks.sort_by_key(|task| task.incarnation);
        tasks
    }

    /// Gives a task's record the first process of a container that still runs.
    fn revive(&self, task: &WantedTask) {
        let path = self.data().join(format!("tasks/{}/run.json", task.incarnation.0));
        let pid = self.task.id();
        let stat = fs::read_to_string(format!("/proc/{pid}/stat")).unwrap();
        let (_, stat) = stat.rsplit_once(") ").unwrap();
        // Field 22 of proc(5); the text begins with field 3.
        let start: u64 = stat.split(' ').nth(19).unwrap().parse().unwrap();
        let boot = fs::read_to_string("/proc/sys/kernel/random/boot_id").unwrap();
        let mut run = read(&path);
        for (key, value) in
            [("pid", json!(pid)), ("start", json!(start)), ("boot", json!(boot.trim()))]
        {
            assert!(!run[key].is_null(), "{run}");
            run[key] = value;
        }
        fs::write(path, run.to_string()).unwrap();
    }

    fn start(&mut self) {
        // Two borglets with one name exclude each other, so the machine gets a name of its own.
        let identity = self.data().join("borglet.json");
        let mut machine = read(&identity);
        machine["machine"] = json!(self.name);
        fs::write(identity, machine.to_string()).unwrap();
        let mut borglet = Command::new(program("borglet"));
        borglet.args(["--name", &self.name, "--listen", &self.address, "--spares", "0", "--data"]);
        self.process = Some(Process::start(borglet.arg(self.data())));
        until("it listens", || TcpStream::connect(&self.address).ok());
    }
}

impl Drop for Released {
    fn drop(&mut self) {
        drop(self.process.take());
        let mut clean = Command::new(program("borglet"));
        clean.args(["clean", "--name", &self.name, "--data"]).arg(self.data());
        let _ = clean.output();
        let _ = self.task.kill();
        let _ = self.task.wait();
    }
}

/// A master's link to the borglet.
struct Link {
    machine: String,
    to: mpsc::Sender<wire::FromMaster>,
    from: Streaming<wire::FromBorglet>,
}

impl Link {
    async fn open(borglet: &Released) -> Self {
        let (to, told) = mpsc::channel(4);
        let mut client =
            BorgletClient::connect(format!("http://{}", borglet.address)).await.unwrap();
        let from = client.link(ReceiverStream::new(told)).await.unwrap().into_inner();
        Self { machine: borglet.name.clone(), to, from }
    }

    async fn tell(&self, message: MasterMessage) {
        let message = ToMachine { machine: self.machine.clone(), message }.try_into().unwrap();
        self.to.send(wire::FromMaster { messages: vec![message] }).await.unwrap();
    }

    /// Polls the machine, and returns the first reply that `read` accepts.
    async fn poll<T>(&mut self, fence: Fence, read: impl Fn(FromMachine) -> Option<T>) -> T {
        self.tell(MasterMessage::Poll(Poll { fence })).await;
        loop {
            let batch = self.from.message().await.unwrap().unwrap();
            let mut messages = read_from_borglet(batch).unwrap().into_iter().map(Result::unwrap);
            if let Some(found) = messages.find_map(&read) {
                return found;
            }
        }
    }
}

fn states(report: &Report) -> Vec<&ReportedState> {
    report.tasks.iter().map(|task| &task.state).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn tasks_are_taken_up_or_reported_and_none_is_started_again() {
    if !can_run() {
        return;
    }
    let mut borglet = Released::unpack();
    let tasks = borglet.tasks();
    let names: Vec<&str> = tasks.iter().map(|task| task.name.as_str()).collect();
    assert_eq!(names, ["stays/0", "lost/0", "ends/0"]);
    borglet.revive(&tasks[0]);
    borglet.start();

    let mut link = Link::open(&borglet).await;
    let deposed = Fence::default();
    let refusal = link.poll(deposed, |said| match said {
        FromMachine::Refusal(refusal) => Some(refusal),
        FromMachine::Report(_) => None,
    });
    let refusal = refusal.await;
    assert_eq!(refusal.reason, RefusalReason::Older);
    assert!(refusal.highest.term > 0, "{refusal:?}");

    // Whoever leads now wants the same tasks.
    let fence = Fence { term: refusal.highest.term + 1, generation: 7 };
    let wanted = Wanted { fence, base: None, tasks: tasks.clone(), gone: Vec::new() };
    let report_of = |said| match said {
        FromMachine::Report(report) if report.generation == 7 => Some(report.report),
        FromMachine::Report(_) | FromMachine::Refusal(_) => None,
    };
    let expected = [
        &ReportedState::Running,
        &ReportedState::Exited(ExitCause::Lost),
        &ReportedState::Exited(ExitCause::Failed { code: 5 }),
    ];
    link.tell(MasterMessage::Wanted(wanted)).await;
    assert_eq!(states(&link.poll(fence, report_of).await), expected);
    for (task, said) in tasks.iter().zip(["stays\n", "lost\n", "ends\n"]) {
        let log = borglet.data().join(format!("tasks/{}/stdout", task.incarnation.0));
        assert_eq!(fs::read_to_string(log).unwrap(), said, "each began once");
    }

    // This task had ended before.
    let query =
        LogsQuery { user: "admin".to_owned(), task: "before/0".to_owned(), ..LogsQuery::default() };
    let mut node = NodeClient::connect(format!("http://{}", borglet.address)).await.unwrap();
    let request = wire::LogsRequest::try_from(query).unwrap();
    let piece = node.logs(request).await.unwrap().into_inner().message().await.unwrap().unwrap();
    assert_eq!(LogsPiece::try_from(piece).unwrap().data, b"before\n");
}
