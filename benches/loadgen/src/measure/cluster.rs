//! Processes that are measured: three replicas of a master, and fake borglets. Dropping their owner
//! kills them.

use std::fmt::Write as _;
use std::fs::File;
use std::io;
use std::io::{BufRead as _, BufReader};
use std::net::{TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, bail};
use cell::live::Health;
use cell::live::view::{CellStatus, Filter, MachineStatus};
use client::{Client, Config};
use proto::operate::{ReplicaChange, ReplicaRole, ReplicaStatus};

use super::ask;

/// Time after which a wait has failed.
pub(super) const DEADLINE: Duration = Duration::from_secs(120);

/// User who sends all requests, an administrator of the cell.
pub(super) const USER: &str = "admin";

/// Process that is killed when it is dropped.
#[derive(Debug)]
pub(super) struct Process(Child);

impl Process {
    pub(super) fn start(command: &mut Command) -> anyhow::Result<Self> {
        let program = command.get_program().to_owned();
        let child = command.stdin(Stdio::null()).spawn();
        child.map(Self).with_context(|| format!("cannot start {}", program.display()))
    }

    /// Kills the process as `kill -9` does.
    pub(super) fn kill(&mut self) -> anyhow::Result<()> {
        self.0.kill().context("cannot kill a process")?;
        self.0.wait().context("cannot wait for a process").map(drop)
    }

    /// Returns the resident memory of the process, now and at its peak, in bytes.
    pub(super) fn memory(&self) -> anyhow::Result<(u64, u64)> {
        let path = format!("/proc/{}/status", self.0.id());
        let text = std::fs::read_to_string(&path).with_context(|| format!("cannot read {path}"))?;
        let of = |field: &str| {
            let line = text.lines().find_map(|line| line.strip_prefix(field));
            let kib = line.and_then(|rest| rest.split_whitespace().next()?.parse::<u64>().ok());
            kib.map(|kib| kib << 10).with_context(|| format!("{path} has no {field}"))
        };
        Ok((of("VmRSS:")?, of("VmHWM:")?))
    }

    /// Returns the CPU time that the process has used on all cores.
    pub(super) fn cpu_time(&self) -> anyhow::Result<Duration> {
        let path = format!("/proc/{}/stat", self.0.id());
        let text = std::fs::read_to_string(&path).with_context(|| format!("cannot read {path}"))?;
        // The fields are counted after the program's name, which is in brackets and may hold
        // anything. `utime` and `stime` are fields 14 and 15.
        let fields = text.rsplit_once(')').map_or("", |(_, rest)| rest).split_whitespace();
        let ticks: u64 = fields.skip(11).take(2).filter_map(|it| it.parse::<u64>().ok()).sum();
        // Linux gives these times in hundredths of a second.
        Ok(Duration::from_millis(ticks * 10))
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Returns a free address on loopback, whose port the kernel does not hand out again for a minute.
///
/// A closed connection keeps the port in the state `TIME_WAIT`, where only a server that names the port can take it.
pub(super) fn reserve_address() -> io::Result<String> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let address = listener.local_addr()?;
    let _client = TcpStream::connect(address)?;
    // The side that closes first is the one that waits.
    drop(listener.accept()?);
    Ok(address.to_string())
}

/// Finds free addresses for three replicas: three for clients and three for their peers.
pub(super) fn free_addresses() -> anyhow::Result<[Vec<String>; 2]> {
    let addresses: io::Result<Vec<_>> = (0..6).map(|_| reserve_address()).collect();
    let mut clients = addresses.context("there is no free port")?;
    let peers = clients.split_off(3);
    Ok([clients, peers])
}

/// Cluster of three replicas, with fake borglets if there are any.
#[derive(Debug)]
pub(super) struct Cluster {
    folder: PathBuf,
    program: PathBuf,
    /// Addresses for clients, by replica.
    pub addresses: Vec<String>,
    pub replicas: Vec<Process>,
    borglets: Option<Process>,
    /// Further options of the replicas.
    options: &'static [&'static str],
}

impl Cluster {
    /// Starts three replicas in a folder, and waits for a leader.
    pub(super) async fn start(folder: &Path) -> anyhow::Result<Self> {
        Self::start_with(folder, &[]).await
    }

    /// Does the same with further options for the replicas.
    pub(super) async fn start_with(
        folder: &Path,
        options: &'static [&'static str],
    ) -> anyhow::Result<Self> {
        let own = std::env::current_exe().context("cannot find the path of this program")?;
        let program = own.with_file_name("borgmaster");
        if !program.exists() {
            bail!(
                "{} does not exist: build it with `cargo build --release -p borgmaster`",
                program.display()
            );
        }
        let [addresses, peers] = free_addresses()?;
        let mut text = format!("data = {folder:?}\n[cell]\nname = \"load\"\nadmins = [{USER:?}]\n");
        for (id, (client, peer)) in (1..).zip(addresses.iter().zip(peers)) {
            writeln!(text, "[[replica]]\nid = {id}\nclient = {client:?}\npeer = {peer:?}")?;
        }
        std::fs::write(folder.join("cell.toml"), text).context("cannot write cell.toml")?;
        let mut cluster = Self {
            folder: folder.to_owned(),
            program,
            addresses,
            replicas: Vec::new(),
            borglets: None,
            options,
        };
        for number in 0..3 {
            let replica = cluster.replica(number)?;
            cluster.replicas.push(replica);
        }
        cluster.leader().await?;
        Ok(cluster)
    }

    fn log(&self, name: &str) -> anyhow::Result<File> {
        let path = self.folder.join(format!("{name}.log"));
        File::options().append(true).create(true).open(path).context("cannot open a log file")
    }

    fn replica(&self, number: usize) -> anyhow::Result<Process> {
        let id = (number + 1).to_string();
        let mut command = Command::new(&self.program);
        command.arg("--config").arg(self.folder.join("cell.toml")).args(["--replica", &id]);
        command.args(self.options);
        command.stderr(self.log(&format!("replica-{id}"))?).stdout(Stdio::null());
        Process::start(&mut command)
    }

    /// Starts the optimiser beside this program, and waits until the leader leaves tasks to it.
    pub(super) async fn optimize(&self) -> anyhow::Result<Process> {
        let mut command = Command::new(self.program.with_file_name("optimizer"));
        command.args(["serve", "--user", USER, "--cell", &self.addresses.join(",")]);
        let optimizer = Process::start(command.stderr(self.log("optimizer")?))?;
        self.until(|cell| cell.planning?.optimizer.filter(|it| it.is_present)).await?;
        Ok(optimizer)
    }

    /// Asks the leader about the cell until `found` returns something.
    pub(super) async fn until<T>(
        &self,
        found: impl Fn(CellStatus) -> Option<T>,
    ) -> anyhow::Result<T> {
        let give_up = Instant::now() + DEADLINE;
        while Instant::now() < give_up {
            if let Some(found) =
                found(ask::client(&self.addresses[self.leader().await?]).cell().await?)
            {
                return Ok(found);
            }
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
        bail!("the cell is not as expected after {DEADLINE:?}")
    }

    /// Restarts a replica that was killed.
    pub(super) fn restart(&mut self, number: usize) -> anyhow::Result<()> {
        self.replicas[number] = self.replica(number)?;
        Ok(())
    }

    /// Waits for a leader and returns its index.
    pub(super) async fn leader(&self) -> anyhow::Result<usize> {
        let mut client = Client::new(Config::patient(&self.addresses));
        let give_up = Instant::now() + DEADLINE;
        loop {
            let list = client.replicas(USER, ReplicaChange::List).await?;
            let leader = list.replicas.iter().find(|it| it.role == ReplicaRole::Leader);
            let of = |leader: &ReplicaStatus| {
                self.addresses.iter().position(|it| *it == leader.client_address)
            };
            if let Some(number) = leader.and_then(of) {
                return Ok(number);
            }
            if Instant::now() > give_up {
                bail!("there is no leader after {DEADLINE:?}; logs are in {:?}", self.folder);
            }
            client.switch_replica();
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    /// Starts fake borglets of `count` machines, registers them, and waits until all are up.
    pub(super) async fn add_machines(&mut self, count: usize) -> anyhow::Result<()> {
        let own = std::env::current_exe().context("cannot find the path of this program")?;
        let mut command = Command::new(own);
        command.args(["borglets", "--listen", "127.0.0.1:0", "--user", USER]);
        command.args(["--count", &count.to_string(), "--master", &self.addresses.join(",")]);
        command.stderr(self.log("borglets")?).stdout(Stdio::piped());
        let mut borglets = Process::start(&mut command)?;
        let said = borglets.0.stdout.take().context("cannot read the output of the borglets")?;
        self.borglets = Some(borglets);
        let registered = tokio::task::spawn_blocking(move || {
            let mut lines = BufReader::new(said).lines().map_while(Result::ok);
            lines.any(|line| line.starts_with(crate::borglets::REGISTERED))
        });
        if !registered.await? {
            bail!("the machines were not registered; logs are in {}", self.folder.display());
        }
        let leader = self.leader().await?;
        let mut client = ask::client(&self.addresses[leader]);
        let give_up = Instant::now() + DEADLINE;
        loop {
            let (machines, _) =
                client.list::<MachineStatus>(&Filter::default(), usize::MAX).await?;
            if machines.iter().all(|machine| machine.health == Health::Up) {
                return Ok(());
            }
            if Instant::now() > give_up {
                bail!("some machines are not up after {DEADLINE:?}");
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    }

    /// Returns the CPU time used by each replica and by the borglets.
    pub(super) fn cpu_times(&self) -> anyhow::Result<Vec<Duration>> {
        self.replicas.iter().chain(&self.borglets).map(Process::cpu_time).collect()
    }
}
