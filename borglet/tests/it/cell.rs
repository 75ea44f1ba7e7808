//! Starts and stops the cells of the tests.

use std::ffi::OsString;
use std::fmt::Write as _;
use std::fs::DirEntry;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixListener};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};

use serde_json::Value;
use tempfile::TempDir;
use test_support::NO_MACHINE_TIMEOUT;

use crate::address::free_address;
pub(crate) use crate::process::{DEADLINE, Process, Said, said, until};

/// A timeout for [`Cell::start_machine_timeout`], in tests that still pass if a healthy machine misses it.
pub(crate) const SHORT_SILENCE: Duration = Duration::from_secs(2);

/// Returns the path of a program of this workspace, next to the borglet's.
pub(crate) fn program(name: &str) -> PathBuf {
    let path = Path::new(env!("CARGO_BIN_EXE_borglet")).with_file_name(name);
    assert!(path.exists(), "{} is not built: test with --workspace", path.display());
    path
}

/// Returns whether this machine can run real tasks. On CI it has to.
pub(crate) fn can_run() -> bool {
    test_support::requires_root()
}

/// Returns whether the machine has control groups of version 2 only.
pub(crate) fn has_version_2() -> bool {
    Path::new("/sys/fs/cgroup/cgroup.controllers").exists()
}

/// A machine with its borglet.
#[derive(Debug)]
pub(crate) struct Machine {
    pub name: String,
    pub data: PathBuf,
    arguments: Vec<String>,
    /// The command that starts the borglet, for example in another network; may be empty.
    pub before: Vec<String>,
    pub process: Option<Process>,
    /// The claim to the machine's [`ranges`].
    _claim: UnixListener,
}

impl Machine {
    /// Starts the machine's borglet, for the first time or again.
    pub(crate) fn start(&mut self) {
        let borglet = program("borglet");
        // Make sure that the program is built: the borglet starts it.
        program("borglet-init");
        let mut words: Vec<String> = self.before.clone();
        words.push(borglet.to_str().unwrap().to_owned());
        let mut command = Command::new(&words[0]);
        command.args(&words[1..]).args(&self.arguments);
        self.process = Some(Process::start(&mut command));
    }

    /// Starts the machine's borglet again, which joins the cell by the invitation in a file.
    pub(crate) fn rejoin(&mut self, ticket: &str) {
        let invitation = ["--invitation", ticket].map(str::to_owned);
        if !self.arguments.ends_with(&invitation) {
            self.arguments.extend(invitation);
        }
        self.start();
    }

    /// Returns the range of user ids of the machine's tasks.
    pub(crate) fn uids(&self) -> String {
        self.arguments.iter().skip_while(|word| *word != "--uids").nth(1).unwrap().clone()
    }

    /// Kills the machine's borglet, but not its tasks.
    pub(crate) fn kill(&mut self) {
        self.process.take().unwrap().kill();
    }
}

impl Drop for Machine {
    fn drop(&mut self) {
        drop(self.process.take());
        // End all tasks, even if the test has failed.
        let mut clean = Command::new(program("borglet"));
        clean.args(["clean", "--name", &self.name, "--data"]).arg(&self.data);
        let _ = clean.stdin(Stdio::null()).output();
    }
}

/// A cell with its masters and machines.
#[derive(Debug)]
pub(crate) struct Cell {
    pub machines: Vec<Machine>,
    pub masters: Vec<Process>,
    /// The replicas' addresses for clients.
    pub addresses: Vec<String>,
    /// The command that starts the cell's programs in another network, if any.
    pub before: Vec<String>,
    pub folder: TempDir,
}

/// Returns a machine name that is unique among all tests and runs.
pub(crate) fn machine_name() -> String {
    static NEXT: AtomicU32 = AtomicU32::new(0);
    format!("test-{}-{}", std::process::id(), NEXT.fetch_add(1, Ordering::Relaxed))
}

/// Returns ranges of user ids and ports for one machine, and a socket that keeps other tests out of them while it
/// is open. The ports are below 32,768, where Linux begins to choose those of outgoing connections.
fn ranges() -> ([String; 2], UnixListener) {
    const COUNT: u32 = 128;
    let claim = |number: u32| {
        let name = SocketAddr::from_abstract_name(format!("borglet-test-ranges-{number}")).unwrap();
        Some((number, UnixListener::bind_addr(&name).ok()?))
    };
    // Each test begins at another number, because closed connections hold their ports for a while.
    let mut numbers = (std::process::id()..).map(|it| it % COUNT).take(COUNT as usize);
    let (number, claim) = numbers.find_map(claim).expect("all ranges are taken");
    let (uid, port) = (300_000 + number * 512, 24_000 + number * 64);
    ([format!("{uid}-{}", uid + 511), format!("{port}-{}", port + 63)], claim)
}

impl Cell {
    /// Starts a cell with one replica and `machine_count` machines of one core and 1 GiB each.
    pub(crate) fn new(machine_count: usize) -> Self {
        Self::with_masters(1, machine_count)
    }

    pub(crate) fn with_masters(master_count: usize, machine_count: usize) -> Self {
        let addresses = (0..master_count).map(|_| [free_address(), free_address()]).collect();
        let mut cell = Self::of(addresses, Vec::new());
        for _ in 0..machine_count {
            cell.add_machine(&free_address(), &[], Vec::new());
        }
        cell.wait_for_machines();
        cell
    }

    /// Starts replicas at these addresses, each with one for clients and one for other replicas.
    pub(crate) fn of(addresses: Vec<[String; 2]>, before: Vec<String>) -> Self {
        let folder = TempDir::new().unwrap();
        let mut text = format!(
            "data = {:?}\n[cell]\nname = \"test\"\nadmins = [\"admin\"]\n[settings]\n\
             poll_interval_ms = 200\n{NO_MACHINE_TIMEOUT}\nback_off_first_ms = 100\nneeds_quota = false\n",
            folder.path().join("masters")
        );
        for (id, [client, peer]) in (1..).zip(&addresses) {
            writeln!(text, "[[replica]]\nid = {id}\nclient = {client:?}\npeer = {peer:?}").unwrap();
        }
        std::fs::write(folder.path().join("cell.toml"), text).unwrap();
        let mut cell = Self {
            machines: Vec::new(),
            masters: Vec::new(),
            addresses: addresses.into_iter().map(|[client, _]| client).collect(),
            before,
            folder,
        };
        cell.start_masters();
        cell.wait_for_newest_rules();
        cell
    }

    /// Starts all replicas, for the first time or again.
    pub(crate) fn start_masters(&mut self) {
        let config = self.folder.path().join("cell.toml");
        for id in 1..=self.addresses.len() {
            let mut master = self.command("borgmaster");
            master.arg("--config").arg(&config).args(["--replica", &id.to_string()]);
            master.arg("--insecure");
            self.masters.push(Process::start(&mut master));
        }
        until("the cell answers", || (self.borgcfg(&["status"]).code == Some(0)).then_some(()));
    }

    pub(crate) fn kill_leader(&mut self) {
        let id = until("there is a leader", || {
            let list = self.borgcfg(&["replicas", "--json"]).json();
            let leader =
                list["replicas"].as_array()?.iter().find(|replica| replica["role"] == "leader")?;
            usize::try_from(leader["id"].as_u64()?).ok()
        });
        self.masters[id - 1].kill();
    }

    pub(crate) fn command(&self, name: &str) -> Command {
        let mut words = self.before.clone();
        words.push(program(name).to_str().unwrap().to_owned());
        let mut command = Command::new(&words[0]);
        command.args(&words[1..]);
        command
    }

    /// Adds a machine whose borglet listens at `address`, with `more` arguments besides the usual
    /// ones.
    pub(crate) fn add_machine(&mut self, address: &str, more: &[&str], before: Vec<String>) {
        let name = machine_name();
        let data = self.folder.path().join(&name);
        let ([uids, ports], claim) = ranges();
        let mut arguments: Vec<String> = ["--name", &name, "--data", data.to_str().unwrap()]
            .into_iter()
            .chain(["--listen", address, "--insecure", "--master", &self.addresses.join(",")])
            .chain(["--ports", &ports, "--sample-ms", "200"])
            .map(str::to_owned)
            .collect();
        for (usual, value) in [("--cpu", "1"), ("--ram", "1GiB"), ("--uids", &uids)] {
            if !more.contains(&usual) {
                arguments.extend([usual.to_owned(), value.to_owned()]);
            }
        }
        arguments.extend(more.iter().map(|&it| it.to_owned()));
        let mut machine = Machine { name, data, arguments, before, process: None, _claim: claim };
        machine.start();
        self.machines.push(machine);
    }

    /// Adds a machine that was invited. The invitation holds the cell's addresses and the machine's name.
    pub(crate) fn add_invited(
        &mut self,
        ticket: &str,
        name: &str,
        data: &Path,
        address: &str,
        before: Vec<String>,
    ) {
        let ([uids, ports], claim) = ranges();
        let arguments = ["--join-token", ticket, "--data", data.to_str().unwrap()]
            .into_iter()
            .chain(["--listen", address, "--uids", &uids, "--ports", &ports])
            .chain(["--cpu", "1", "--ram", "1GiB"]);
        let arguments = arguments.map(str::to_owned).collect();
        let (name, data) = (name.to_owned(), data.to_owned());
        let mut machine = Machine { name, data, arguments, before, process: None, _claim: claim };
        machine.start();
        self.machines.push(machine);
    }

    /// Lets the master declare machines down after `silence`. Until this is called, a slow borglet keeps its tasks.
    pub(crate) fn start_machine_timeout(&self, silence: Duration) {
        self.borgcfg(&["settings", &format!("silent_after_ms={}", silence.as_millis())]).out();
    }

    /// Waits until every machine is back, and then ends the timeout. A longer timeout alone would make a lost machine count
    /// as up again.
    pub(crate) fn end_machine_timeout(&self) {
        self.wait_for_machines();
        self.borgcfg(&["settings", NO_MACHINE_TIMEOUT]).out();
    }

    pub(crate) fn wait_for_machines(&self) {
        until("all machines are up", || {
            let list = self.borgcfg(&["machines", "--json"]).json();
            let machines = list["machines"].as_array().unwrap();
            let up = machines.iter().filter(|machine| machine["health"]["state"] == "up");
            (up.count() == self.machines.len()).then_some(())
        });
    }

    /// Waits until the first machine has no control groups except those of its four spare
    /// containers.
    pub(crate) fn wait_for_no_groups(&self) {
        let name = &self.machines[0].name;
        let waits = |it: &OsString| it.to_str().is_some_and(|it| it.starts_with("spare-"));
        until("all control groups are gone", || {
            let is_left = ["memory/", "pids/", "cpu/", ""].iter().any(|hierarchy| {
                let folder = format!("/sys/fs/cgroup/{hierarchy}cell-manager/{name}");
                let Ok(all) = std::fs::read_dir(folder) else { return false };
                let groups = all.flatten().filter(|it| it.path().is_dir());
                let groups: Vec<_> = groups.collect();
                // Each spare container has two processes.
                let is_waiting = |group: &DirEntry| {
                    let processes = std::fs::read_to_string(group.path().join("cgroup.procs"));
                    processes.is_ok_and(|it| it.lines().count() == 2)
                };
                groups.len() > 4
                    || !groups.iter().all(|group| waits(&group.file_name()) && is_waiting(group))
            });
            (!is_left).then_some(())
        });
    }

    pub(crate) fn borgcfg_command(&self, arguments: &[&str]) -> Command {
        let mut command = self.command("borgcfg");
        command.args(arguments).env("BORGCFG_CELL", self.addresses.join(",")).env("USER", "admin");
        command
    }

    pub(crate) fn borgcfg(&self, arguments: &[&str]) -> Said {
        said(&mut self.borgcfg_command(arguments))
    }

    /// Submits a job. Its priority is in the free band, unless `job` has another.
    pub(crate) fn submit(&self, job: &Value) {
        self.send("submit", job);
    }

    /// Waits until the cell has adopted the newest rules. A new cell answers before that, and refuses newer fields.
    fn wait_for_newest_rules(&self) {
        let file = self.folder.path().join("newest.json");
        let job = r#"{"name": "newest", "priority": 0, "limit": {}, "run": {"command": ["true"], "max_running": 1}}"#;
        std::fs::write(&file, job).unwrap();
        until("the cell has the newest rules", || {
            (self.borgcfg(&["apply", file.to_str().unwrap(), "--plan"]).code == Some(0))
                .then_some(())
        });
    }

    /// Gives a command of `borgcfg` a job, with usual values for the fields that it lacks.
    pub(crate) fn send(&self, command: &str, job: &Value) {
        let name = job["name"].as_str().unwrap();
        let file = self.folder.path().join(format!("{name}.json"));
        let mut spec =
            serde_json::json!({ "priority": 50, "limit": { "cpu": "100m", "ram": "64MiB" } });
        for (key, value) in job.as_object().unwrap() {
            spec[key] = value.clone();
        }
        std::fs::write(&file, spec.to_string()).unwrap();
        self.borgcfg(&[command, file.to_str().unwrap()]).out();
    }

    /// Returns the tasks of a job in the format of `status --json`.
    pub(crate) fn tasks(&self, job: &str) -> Vec<Value> {
        let status = self.borgcfg(&["status", job, "--json"]).json();
        status["tasks"].as_array().unwrap().clone()
    }

    /// Waits until all tasks of a job are in a phase, and returns them.
    pub(crate) fn wait(&self, job: &str, phase: &str) -> Vec<Value> {
        let mut last = Vec::new();
        let give_up = Instant::now() + DEADLINE;
        loop {
            let tasks = self.tasks(job);
            if !tasks.is_empty() && tasks.iter().all(|task| task["phase"] == phase) {
                return tasks;
            }
            last.clone_from(&tasks);
            assert!(Instant::now() < give_up, "{job} is not {phase} within {DEADLINE:?}: {last:?}");
            std::thread::sleep(Duration::from_millis(20));
        }
    }

    /// Waits until a job has failed for good, and returns why its first task ended.
    pub(crate) fn cause(&self, job: &str) -> String {
        let tasks = self.wait(job, "failed");
        tasks[0]["last_cause"].as_str().unwrap().to_owned()
    }

    /// Waits until these words are in the log of a job's first task.
    pub(crate) fn wait_until_it_says(&self, job: &str, words: &str) {
        let task = format!("{job}/0");
        until(&format!("{task} says {words:?}"), || {
            self.borgcfg(&["logs", &task]).out.contains(words).then_some(())
        });
    }

    /// Returns a task in the format of `top --json`; `None` while it is not running.
    pub(crate) fn usage(&self, task: &str) -> Option<Value> {
        let top: Value = serde_json::from_str(&self.borgcfg(&["top", "--json"]).out).unwrap();
        let tasks = top["tasks"].as_array().unwrap();
        tasks.iter().find(|it| it["name"] == task && it["pid"] != 0).cloned()
    }

    /// Waits for a task's program, and returns its process id.
    pub(crate) fn pid(&self, task: &str) -> u64 {
        until("it has a process", || self.usage(task)?["pid"].as_u64())
    }
}

/// Returns a command that runs the shell's `kill`: a minimal system has no program of that name.
pub(crate) fn kill_command() -> Command {
    let mut command = Command::new("sh");
    command.args(["-c", r#"kill "$@""#, "kill"]);
    command
}

/// Returns whether a process runs.
pub(crate) fn is_alive(pid: u64) -> bool {
    let state = std::fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
    state.rsplit_once(") ").is_some_and(|(_, rest)| !rest.starts_with(['Z', 'X']))
}

/// Returns a job with one task that is never restarted.
pub(crate) fn once(name: &str, command: &[&str]) -> Value {
    serde_json::json!({ "name": name, "run": { "command": command, "restart": "never" } })
}

/// Returns a job whose tasks run until they are stopped.
pub(crate) fn service(name: &str, count: u32) -> Value {
    serde_json::json!({
        "name": name, "count": count,
        "run": { "command": ["sleep", "infinity"], "restart": "always", "grace_seconds": 1 }
    })
}
