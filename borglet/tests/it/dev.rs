//! `borgcfg dev`: starts a local cell with one command, and removes it completely with another.

use std::fs;
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::{Mutex, MutexGuard, PoisonError};

use cell::borglet::{Fence, Wanted};
use prost::Message as _;
use proto::link::{MasterMessage, ToMachine};
use proto::wire;
use proto::wire::cell_client::CellClient;
use proto::wire::node_client::NodeClient;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use tempfile::TempDir;
use tonic::Code;
use tonic::transport::Endpoint;

use crate::cell::{Said, can_run, is_alive, machine_name, program, said, until};

/// Keeps other tests from starting a local cell until the guard is dropped. Local cells share the ranges of task ports and
/// user ids, and `cargo test` runs tests as threads of one process.
pub(crate) fn wait_for_turn() -> MutexGuard<'static, ()> {
    static TURN: Mutex<()> = Mutex::new(());
    TURN.lock().unwrap_or_else(PoisonError::into_inner)
}

struct Local {
    folder: TempDir,
    port: u16,
    /// The command that starts `borgcfg`, whose path follows it; may be empty.
    before: Vec<&'static str>,
    _turn: MutexGuard<'static, ()>,
}

impl Local {
    fn new(before: Vec<&'static str>) -> Self {
        let _turn = wait_for_turn();
        // Use ports below those of a user's own local cell and of the kernel's outgoing connections.
        let bases = (11_000..19_000).step_by(10).cycle();
        let mut bases = bases.skip(usize::try_from(std::process::id()).unwrap() % 800).take(100);
        let is_free = |base: &u16| {
            let ports = [0, 1, 2, 100, 101, 102, 200, 201].map(|offset| base + offset);
            ports.iter().all(|&port| TcpListener::bind(("127.0.0.1", port)).is_ok())
        };
        Self { folder: TempDir::new().unwrap(), port: bases.find(is_free).unwrap(), before, _turn }
    }

    fn borgcfg(&self, words: &[&str]) -> Said {
        let state = self.folder.path();
        let mut command = Command::new("env");
        command
            .args(&self.before)
            .arg(program("borgcfg"))
            .args(words)
            .env("XDG_STATE_HOME", state)
            .env("XDG_CONFIG_HOME", state)
            .env("USER", "ann")
            .env_remove("BORGCFG_CELL");
        said(&mut command)
    }

    /// Leaves the files of a login to another cell, and returns the path of the one that describes that cell.
    fn log_in_elsewhere(&self, user: &str) -> PathBuf {
        let folder = self.folder.path().join("cell-manager");
        fs::create_dir_all(folder.join("cells")).unwrap();
        callers::Key::open(&folder.join("key.pem")).unwrap();
        let membership = client::Membership {
            cell: "lab".to_owned(),
            member: cell::live::Member::User(user.to_owned()),
            invitation: String::new(),
            masters: vec![crate::address::free_address()],
            roster: cell::live::Roster::default(),
        };
        let file = folder.join("cells/lab.json");
        membership.keep(&file).unwrap();
        file
    }

    fn dev_file(&self) -> Value {
        let file = self.folder.path().join("cell-manager/dev/dev.json");
        serde_json::from_slice(&fs::read(file).unwrap()).unwrap()
    }

    fn pid(&self, name: &str) -> u64 {
        let file = self.dev_file();
        let processes = file["processes"].as_array().unwrap();
        processes.iter().find(|it| it["name"] == name).unwrap()["pid"].as_u64().unwrap()
    }
}

impl Drop for Local {
    fn drop(&mut self) {
        self.borgcfg(&["dev", "down"]);
    }
}

/// A term that no leader of a test reaches.
const FORGED_TERM: u64 = 1_000_000;

/// Returns the body of a gRPC call in which a later leader tells a machine to run nothing.
fn forged_order(machine: &str) -> Vec<u8> {
    let fence = Fence { term: FORGED_TERM, generation: 1 };
    let wanted = Wanted { fence, base: None, tasks: Vec::new(), gone: Vec::new() };
    let order = ToMachine { machine: machine.to_owned(), message: MasterMessage::Wanted(wanted) };
    let bytes = wire::FromMaster { messages: vec![order.try_into().unwrap()] }.encode_to_vec();
    // A message follows a flag for compression and its length.
    [&[0], &u32::try_from(bytes.len()).unwrap().to_be_bytes()[..], &bytes].concat()
}

/// Returns the highest term in a borglet's journal.
fn highest_term(data: &Path) -> Option<u64> {
    let journal = fs::read_to_string(data.join("journal")).unwrap();
    let fences = journal.split(r#"{"Fence":{"term":"#).skip(1);
    fences.filter_map(|rest| rest.split_once(',')?.0.parse().ok()).max()
}

/// Checks that neither a task nor anybody else who comes over the network gets an answer.
fn strangers_are_refused(local: &Local, machine: &str) {
    let folder = local.folder.path();
    let [master, borglet] = [0, 200].map(|offset| format!("127.0.0.1:{}", local.port + offset));
    // The user of a task may not enter the folder that the tests are built in.
    let package = folder.join("package");
    fs::create_dir(&package).unwrap();
    fs::copy(program("borgcfg"), package.join("borgcfg")).unwrap();
    fs::write(package.join("order"), forged_order(machine)).unwrap();
    let hash = said(Command::new(program("borglet")).arg("hash").arg(&package)).out();
    // On a busy machine curl sometimes prints nothing, so it asks until it prints a status.
    let call = format!(
        "for _ in $(seq 20); do curl -s --noproxy '*' --max-time 60 --http2-prior-knowledge --dump-header - \
         -H content-type:application/grpc --data-binary @$PACKAGE_CLIENT/order \
         http://{borglet}/cellmanager.v1.Borglet/Link | grep -a grpc-status && break; done; \
         exec $PACKAGE_CLIENT/borgcfg --cell {master} --user admin --timeout 5s kill hello"
    );
    let job = serde_json::json!({
        "name": "stranger", "priority": 50, "limit": { "cpu": "100m", "ram": "256MiB" },
        "run": { "command": ["sh", "-c", call], "restart": "never" },
        "container": { "packages": { "client": { "from": package, "sha256": hash.trim() } } }
    });
    let file = folder.join("stranger.json");
    fs::write(&file, job.to_string()).unwrap();
    local.borgcfg(&["submit", file.to_str().unwrap()]).out();
    until("the task has ended", || {
        let list = local.borgcfg(&["status", "stranger", "--json"]).json();
        (list["tasks"][0]["phase"] == "failed").then_some(())
    });
    let Said { out, err, .. } = local.borgcfg(&["logs", "stranger/0"]);
    let refusal = format!("grpc-status: {}", Code::Unauthenticated as i32);
    assert!(out.contains(&refusal) && err.contains("does not know you"), "{out}{err}");
    let data = folder.join("cell-manager/dev");
    let term = until("the borglet has heard of a leader", || {
        highest_term(&data.join(machine)).filter(|&term| term > 0)
    });
    assert!(term < FORGED_TERM, "the borglet follows a task");

    let runtime = tokio::runtime::Runtime::new().unwrap();
    let codes = runtime.block_on(async {
        let at = |address: &str| Endpoint::from_shared(format!("http://{address}")).unwrap();
        let mut cell = CellClient::new(at(&master).connect().await.unwrap());
        let mut node = NodeClient::new(at(&borglet).connect().await.unwrap());
        [
            cell.status(wire::StatusRequest::default()).await.unwrap_err().code(),
            cell.mutate(wire::MutateRequest::default()).await.unwrap_err().code(),
            node.usage(wire::UsageRequest { user: "admin".to_owned() }).await.unwrap_err().code(),
        ]
    });
    assert_eq!(codes, [Code::Unauthenticated; 3]);
    for program in ["masters/replica-1", machine] {
        let audit = data.join(program).join("audit.jsonl");
        until("the refusal is in the audit log", || {
            fs::read_to_string(&audit).unwrap().contains(r#""what":"call""#).then_some(())
        });
    }
}

/// Returns whether a borglet of this user can start tasks. In an unprivileged container it cannot.
fn can_isolate_tasks() -> bool {
    if rustix::process::geteuid().is_root() {
        return can_run();
    }
    let namespaces = ["--map-root-user", "--pid", "--fork", "--mount-proc", "true"];
    let attempt = Command::new("unshare").args(namespaces).output();
    test_support::requires(
        "root or user namespaces",
        attempt.is_ok_and(|output| output.status.success()),
    )
}

/// This test does not need root, so that `make test` starts a real cell for an ordinary user too.
#[test]
fn a_local_cell_of_three_masters_runs_jobs_before_and_after_its_leader_is_killed() {
    if !can_isolate_tasks() {
        return;
    }
    let local = Local::new(Vec::new());
    // The login to another cell must neither give the local cell its administrator, nor get the local cell's keys.
    let login = local.log_in_elsewhere("bob");
    let login_before = fs::read_to_string(&login).unwrap();
    let port = local.port.to_string();
    let prefix = machine_name();
    local
        .borgcfg(&[
            "dev",
            "up",
            "--masters",
            "3",
            "--borglets",
            "1",
            "--port",
            &port,
            "--prefix",
            &prefix,
        ])
        .out();
    local.borgcfg(&["settings", test_support::NO_MACHINE_TIMEOUT]).out();
    assert_eq!(fs::read_to_string(&login).unwrap(), login_before);
    let echo = |word| local.borgcfg(&["run", "--cpu", "100m", "--", "echo", word]).out();
    let leader = || {
        let list = local.borgcfg(&["replicas", "--json"]).json();
        list["replicas"].as_array()?.iter().find(|replica| replica["role"] == "leader")?["id"]
            .as_u64()
    };
    assert_eq!(echo("before"), "before\n");

    let first_leader = until("there is a leader", leader);
    let pid = local.pid(&format!("master-{first_leader}"));
    kill_process(Pid::from_raw(pid.try_into().unwrap()).unwrap(), Signal::KILL).unwrap();
    until("another replica leads", || leader().filter(|&id| id != first_leader));
    assert_eq!(echo("after"), "after\n");

    let borglet = local.pid(&format!("{prefix}-0"));
    local.borgcfg(&["dev", "down"]).out();
    assert!(!is_alive(borglet));
}

#[test]
fn a_local_cell_comes_up_bears_losses_and_leaves_nothing() {
    if !can_run()
        || !test_support::requires("curl", Command::new("curl").arg("--version").output().is_ok())
    {
        return;
    }
    let local = Local::new(Vec::new());
    let port = local.port.to_string();
    let prefix = machine_name();
    let up =
        ["dev", "up", "--masters", "3", "--borglets", "2", "--port", &port, "--prefix", &prefix];
    let told = local.borgcfg(&up).out();
    local.borgcfg(&["settings", test_support::NO_MACHINE_TIMEOUT]).out();
    assert!(told.contains("\nborgcfg run --cpu 100m -- echo hello\n"), "{told}");
    assert_eq!(local.borgcfg(&["run", "--cpu", "100m", "--", "echo", "hello"]).out(), "hello\n");
    assert_eq!(local.borgcfg(&up).out(), told, "it runs already");
    assert!(local.borgcfg(&["dev", "up", "--optimize"]).out().contains("the optimizer places"));
    let example = format!("{}/../examples/hello.yaml", env!("CARGO_MANIFEST_DIR"));
    local.borgcfg(&["submit", &example, "--wait"]).out();
    // The processes of the job's three tasks, once all borglets report them.
    let pids = || {
        let top: serde_json::Value =
            serde_json::from_str(&local.borgcfg(&["top", "--json"]).out).unwrap();
        let pid = |task: &str| {
            let tasks = top["tasks"].as_array()?;
            tasks.iter().find(|it| it["name"] == task)?["pid"].as_u64().filter(|&pid| pid != 0)
        };
        Some([pid("hello/0")?, pid("hello/1")?, pid("hello/2")?])
    };
    let before = until("all have a process", pids);
    strangers_are_refused(&local, &format!("{prefix}-0"));
    // Kill a master, a borglet and the optimizer, and start them again: the optimiser only if it is asked for.
    let lost = [local.pid("master-1"), local.pid(&format!("{prefix}-0")), local.pid("optimizer")];
    for lost in lost {
        assert_eq!(said(Command::new("kill").args(["-9", &lost.to_string()])).code, Some(0));
        // The last thread to end gives the lock of the folder back, and it need not be the first one.
        let threads = || fs::read_dir(format!("/proc/{lost}/task")).map_or(0, Iterator::count);
        until("it has ended", || (!is_alive(lost) && threads() <= 1).then_some(()));
    }
    local.borgcfg(&["status", "hello"]).out();
    assert_eq!(local.borgcfg(&up).out(), told);
    assert_eq!(until("all are found again", pids), before);
    assert!(local.borgcfg(&["dev", "up", "--optimize"]).out().contains("the optimizer places"));
    let optimizer = local.pid("optimizer");
    local.borgcfg(&["dev", "down"]).out();
    for pid in before.into_iter().chain([optimizer]) {
        assert!(!is_alive(pid), "{pid}");
    }
    assert!(!local.folder.path().join("cell-manager/dev").exists());
    let mounts = fs::read_to_string("/proc/self/mountinfo").unwrap();
    assert!(!mounts.contains(local.folder.path().to_str().unwrap()));
    let down = local.borgcfg(&["dev", "down"]);
    assert!(down.code == Some(1) && down.err.contains("no local cell"), "{down:?}");
}

#[test]
fn without_root_a_local_cell_runs_jobs_and_says_what_it_cannot_enforce() {
    if !can_run() {
        return;
    }
    // The user may not reach the programs' folder, so it is mounted elsewhere.
    let start = r#"mount --bind "${0%/*}" /mnt; exec setpriv --reuid 65534 --regid 65534 --clear-groups /mnt/borgcfg "$@""#;
    let local = Local::new(vec!["unshare", "-m", "sh", "-ec", start]);
    std::os::unix::fs::chown(local.folder.path(), Some(65_534), Some(65_534)).unwrap();
    let (port, prefix) = (local.port.to_string(), machine_name());
    let up =
        ["dev", "up", "--masters", "1", "--borglets", "1", "--port", &port, "--prefix", &prefix];
    let told = local.borgcfg(&up).out();
    local.borgcfg(&["settings", test_support::NO_MACHINE_TIMEOUT]).out();
    assert!(told.contains("without root") && told.contains("RAM"), "{told}");
    let file = local.folder.path().join("job.yaml");
    let job = "{name: a, priority: 50, limit: {ram: 64MiB}, run: {command: [sh, -c, 'echo hi; sleep infinity']}}";
    fs::write(&file, job).unwrap();
    local.borgcfg(&["submit", file.to_str().unwrap(), "--wait"]).out();
    until("it says hi", || (local.borgcfg(&["logs", "a/0"]).out == "hi\n").then_some(()));
    let pid = until("it has a process", || {
        local.borgcfg(&["top", "--json"]).json()["tasks"][0]["pid"].as_u64()
    });
    local.borgcfg(&["dev", "down"]).out();
    assert!(!is_alive(pid));
}
