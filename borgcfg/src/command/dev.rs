//! `dev`: a local cell for trying things out, with replicas of the master and borglets that share
//! this machine.
//!
//! The cell keeps everything in one folder, where `dev.json` lists its processes. `dev up` starts
//! those that do not run. `dev down` ends all of them and no others: a process belongs to the cell
//! if its program is `borgmaster` or `borglet` and its command line names the cell's folder, or if it
//! is `optimizer` and works in that folder.

mod web;

use std::ffi::OsStr;
use std::fmt::Write as _;
use std::fs::{self, DirBuilder, File};
use std::io;
use std::net::TcpListener;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::DirBuilderExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use cell::live::Health;
use cell::{Bytes, MilliCpu};
use clap::{Args, Subcommand};
use client::{Client, Config};
use rustix::process::{Pid, Signal};
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep};

use crate::failure::Failure;
use crate::node;
use crate::options::{Options, UNREACHABLE_MAX};
use crate::output::{answer, note};

/// First user of tasks: the one after those of a borglet without `--uids`. `deploy/tasks.nft` covers both.
const FIRST_UID: u32 = 2_100_004_096;

/// Maximum time for all machines to come up.
const UP_MAX: Duration = Duration::from_secs(60);

/// Time that processes have to end before they are killed.
const END_MAX: Duration = Duration::from_secs(10);

/// Time after which `dev down` says what it waits for.
const SILENT_MAX: Duration = Duration::from_secs(2);

/// Name of the optimiser's program, and of its process in the cell.
const OPTIMIZER: &str = "optimizer";

/// Pause between two checks.
const AGAIN: Duration = Duration::from_millis(50);

#[derive(Args, Debug)]
pub(crate) struct DevArgs {
    #[command(subcommand)]
    command: DevCommand,
}

#[derive(Debug, Subcommand)]
enum DevCommand {
    /// Start a local cell, or restart its stopped processes
    ///
    /// Example: borgcfg dev up --masters 3 --borglets 4
    Up(UpArgs),
    /// Stop the local cell and all its tasks, and remove its folder
    ///
    /// Example: borgcfg dev down
    Down(Where),
}

#[derive(Args, Debug)]
struct Where {
    /// Folder for the local cell's data [default: $XDG_STATE_HOME/cell-manager/dev]
    #[arg(long, value_name = "DIR")]
    folder: Option<PathBuf>,
}

#[derive(Args, Debug)]
struct UpArgs {
    #[command(flatten)]
    at: Where,
    /// Number of replicas of the master
    #[arg(long, value_name = "N", default_value_t = 3, value_parser = clap::value_parser!(u16).range(1..=5))]
    masters: u16,
    /// Number of borglets, each with its share of this machine
    #[arg(long, value_name = "N", default_value_t = 4, value_parser = clap::value_parser!(u16).range(1..=64))]
    borglets: u16,
    /// First port of the local cell
    ///
    /// The replicas' client ports start at PORT, their peer ports at PORT+100, and the borglets' ports at PORT+200.
    /// The DNS server uses PORT+53.
    #[arg(long, value_name = "PORT", default_value_t = 7100, value_parser = clap::value_parser!(u16).range(1024..=60000))]
    port: u16,
    /// CPU of each borglet, in cores [default: an equal share of this machine's]
    #[arg(long, value_name = "CORES", value_parser = cpu)]
    cpu: Option<MilliCpu>,
    /// RAM of each borglet, such as 4GiB [default: an equal share of this machine's]
    #[arg(long, value_name = "BYTES", value_parser = bytes)]
    ram: Option<Bytes>,
    /// Interval between samples of each task's usage, in milliseconds
    #[arg(long, value_name = "MS", default_value_t = 5_000, value_parser = clap::value_parser!(u64).range(100..=60_000))]
    sample_ms: u64,
    /// Prefix for machine names, which are NAME-0, NAME-1 and so on
    ///
    /// Local cells that run at the same time need different prefixes.
    #[arg(long, value_name = "NAME", default_value = "m")]
    prefix: String,
    /// Place tasks with the optimizer
    ///
    /// This also works for a cell that is already running. Build the optimizer with `make optimizer`.
    #[arg(long)]
    optimize: bool,
    /// Serve the web page and the borglets' metrics
    ///
    /// The web ports start at --port plus 10, and the metrics ports at --port plus 120. If the cell is already
    /// running without --web, its masters and borglets restart, but its tasks keep running.
    #[arg(long)]
    web: bool,
}

fn cpu(text: &str) -> Result<MilliCpu, String> {
    MilliCpu::parse(text).map_err(|error| error.to_string())
}

fn bytes(text: &str) -> Result<Bytes, String> {
    Bytes::parse(text).map_err(|error| error.to_string())
}

/// Local cell, as `dev.json` describes it.
#[derive(Debug, Default, Serialize, Deserialize)]
struct Local {
    /// Addresses of the replicas for clients.
    masters: Vec<String>,
    borglets: Vec<Machine>,
    processes: Vec<Process>,
    /// Addresses of the replicas' web pages and metrics.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    web: Vec<String>,
    /// Addresses of the borglets' metrics.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    metrics: Vec<String>,
}

/// Machine of a local cell.
#[derive(Debug, Serialize, Deserialize)]
struct Machine {
    name: String,
    address: String,
    data: PathBuf,
}

#[derive(Debug, Serialize, Deserialize)]
struct Process {
    name: String,
    pid: i32,
    /// Program and its arguments.
    command: Vec<String>,
}

pub(crate) async fn run(args: DevArgs, options: &Options) -> Result<(), Failure> {
    match args.command {
        DevCommand::Up(args) => up(args, options).await,
        DevCommand::Down(at) => down(&at.folder()?, options).await,
    }
}

fn failed(what: impl std::fmt::Display) -> impl FnOnce(io::Error) -> Failure {
    move |error| Failure::Failed(format!("{what}: {error}"))
}

impl Where {
    fn folder(&self) -> Result<PathBuf, Failure> {
        if let Some(folder) = &self.folder {
            return std::path::absolute(folder).map_err(failed(folder.display()));
        }
        let home =
            |name: &str| std::env::var_os(name).filter(|it| !it.is_empty()).map(PathBuf::from);
        let state = home("XDG_STATE_HOME").or_else(|| Some(home("HOME")?.join(".local/state")));
        state.map(|state| state.join("cell-manager/dev")).ok_or_else(|| {
            Failure::BadInput(
                "neither $XDG_STATE_HOME nor $HOME is set: say --folder DIR".to_owned(),
            )
        })
    }
}

/// Finds a program of this project, beside this one or in the `PATH`.
fn program(name: &str) -> Result<PathBuf, Failure> {
    let own = std::env::current_exe().map_err(failed("this program"))?.with_file_name(name);
    if own.is_file() {
        return Ok(own);
    }
    let path = std::env::var_os("PATH").unwrap_or_default();
    let found = std::env::split_paths(&path).map(|it| it.join(name)).find(|it| it.is_file());
    found.ok_or_else(|| {
        let builds = if name == OPTIMIZER {
            "`make optimizer` builds it"
        } else {
            "`make cell` builds all programs of a cell"
        };
        Failure::Failed(format!("{name} is neither beside borgcfg nor in the PATH: {builds}"))
    })
}

async fn up(args: UpArgs, options: &Options) -> Result<(), Failure> {
    let &UpArgs { masters, borglets, port, .. } = &args;
    let folder = args.at.folder()?;
    let optimizer = args.optimize.then(|| program(OPTIMIZER)).transpose()?;
    if let Some(mut local) = Local::read(&folder)? {
        if args.web && local.web.is_empty() {
            local.add_web(&folder).await?;
        }
        return up_again(&folder, local, optimizer, options).await;
    }
    let addresses = free_addresses(port, masters.into())?;
    free_addresses(port + 100, masters.into())?;
    free_addresses(port + 200, borglets.into())?;
    let mut local = Local::default();
    if args.web {
        local.choose_web_addresses(port, masters.into(), borglets.into())?;
    }
    let programs = [program("borgmaster")?, program("borglet")?];
    program("borglet-init")?;
    DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(folder.join("logs"))
        .map_err(failed(folder.display()))?;
    // The administrator is whoever later commands act as. They use a login only if it has an address of this cell, and
    // they report a damaged one.
    let _ = client::login::choose(Some(&addresses));
    let user = options.user()?;
    let started = local
        .start(&folder, user, &programs, &args)
        .and_then(|()| local.optimize(&folder, optimizer));
    let ready = match started {
        Ok(()) => local.wait(Some(borglets.into())).await,
        Err(failure) => Err(failure),
    };
    if let Err(failure) = ready {
        let said = local.last_words(&folder);
        let _ = end(&folder, &local).await;
        return Err(failure.and(&said));
    }
    answer(options.json, &local, |local| local.describe(&folder))
}

/// Returns loopback addresses from a port on, if all are free.
fn free_addresses(first: u16, count: usize) -> Result<Vec<String>, Failure> {
    let free = |port: u16| match TcpListener::bind(("127.0.0.1", port)) {
        Ok(_) => Ok(format!("127.0.0.1:{port}")),
        Err(error) => {
            Err(Failure::Failed(format!("port {port}: {error}; --port PORT begins at another one")))
        }
    };
    (first..=u16::MAX).take(count).map(free).collect()
}

/// Restarts the processes of a local cell that have ended. The cell works without its optimiser, so that one comes
/// back only if it is asked for.
async fn up_again(
    folder: &Path,
    mut local: Local,
    optimizer: Option<PathBuf>,
    options: &Options,
) -> Result<(), Failure> {
    local.processes.retain(|it| it.name != OPTIMIZER || it.is_alive(folder));
    local.write(folder)?;
    let missing: Vec<usize> =
        (0..local.processes.len()).filter(|&i| !local.processes[i].is_alive(folder)).collect();
    for i in missing {
        let Process { name, command, .. } = local.processes.remove(i);
        let (program, arguments) = command.split_first().ok_or_else(|| {
            Failure::Failed(format!("{}: {name} has no command", folder.join("dev.json").display()))
        })?;
        let mut command = Command::new(program);
        command.args(arguments);
        local.spawn(folder, i, &name, command)?;
    }
    local.optimize(folder, optimizer)?;
    // Somebody may have removed machines from the cell, whose borglets go on.
    local.wait(None).await.map_err(|it| it.and(&local.last_words(folder)))?;
    answer(options.json, &local, |local| local.describe(folder))
}

/// Returns the addresses of the local cell's replicas, if there is a cell in the default folder.
pub(crate) fn masters() -> Option<Vec<String>> {
    let folder = Where { folder: None }.folder().ok()?;
    Local::read(&folder).ok().flatten().map(|local| local.masters)
}

async fn down(folder: &Path, options: &Options) -> Result<(), Failure> {
    let Some(local) = Local::read(folder)? else {
        return Err(Failure::Failed(format!(
            "there is no local cell in {}: `borgcfg dev up` starts one, --folder names another folder",
            folder.display()
        )));
    };
    let ending = end(folder, &local);
    tokio::pin!(ending);
    if let Ok(ended) = tokio::time::timeout(SILENT_MAX, &mut ending).await {
        ended?;
    } else {
        note(&format!("waiting for the cell's processes, which are killed after {END_MAX:?}"));
        ending.await?;
    }
    answer(options.json, &local, |_| {
        "the local cell and all its tasks are stopped, and its folder is removed".to_owned()
    })
}

impl Local {
    /// Describes the cell, and the commands to try next.
    fn describe(&self, folder: &Path) -> String {
        let masters = self.masters.join(",");
        let borglets: Vec<String> =
            self.borglets.iter().map(|it| format!("{} at {}", it.name, it.address)).collect();
        let optimizer = if self.has_optimizer() { "; the optimizer places its tasks" } else { "" };
        let usual = Where { folder: None }.folder();
        let is_usual = usual.is_ok_and(|usual| usual == folder);
        let export =
            if is_usual { String::new() } else { format!("export BORGCFG_CELL={masters}\n") };
        let at = if is_usual { String::new() } else { format!(" --folder {}", folder.display()) };
        let notes = self.borglets.iter().map(|it| fs::read_to_string(it.data.join("unenforced")));
        let unenforced = notes.flatten().next().map(|it| format!("without root, {it}\n"));
        let unenforced = unenforced.unwrap_or_default();
        let page = self.web.first().map(|address| format!("web page: http://{address}\n"));
        let (page, opens) = page.map_or((String::new(), ""), |page| (page, "borgcfg web\n"));
        // Only a checkout has the examples.
        let first = match Path::new("examples/hello.yaml").is_file() {
            true => "borgcfg submit examples/hello.yaml --wait",
            false => "borgcfg run --cpu 100m -- echo hello",
        };
        format!(
            "a local cell is running: masters at {masters}{optimizer}\n{unenforced}machines: {}\nlogs: {}\n{page}next:\n{export}{first}\n\
             borgcfg top\n{opens}borgcfg dev down{at}",
            borglets.join(", "),
            folder.join("logs").display()
        )
    }

    fn read(folder: &Path) -> Result<Option<Self>, Failure> {
        let file = folder.join("dev.json");
        match fs::read(&file) {
            Ok(bytes) => serde_json::from_slice(&bytes).map(Some).map_err(|error| {
                Failure::Failed(format!(
                    "{}: {error}: the file does not describe a local cell",
                    file.display()
                ))
            }),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(failed(file.display())(error)),
        }
    }

    fn write(&self, folder: &Path) -> Result<(), Failure> {
        let (file, draft) = (folder.join("dev.json"), folder.join("dev.json.draft"));
        let text = serde_json::to_vec_pretty(self).map_err(|it| Failure::Failed(it.to_string()))?;
        let done = fs::write(&draft, text).and_then(|()| fs::rename(&draft, &file));
        done.map_err(failed(file.display()))
    }

    fn start(
        &mut self,
        folder: &Path,
        user: &str,
        [borgmaster, borglet]: &[PathBuf; 2],
        args: &UpArgs,
    ) -> Result<(), Failure> {
        let &UpArgs { masters, borglets, port, .. } = args;
        let mut text = format!(
            "data = {:?}\n[cell]\nname = \"dev\"\nadmins = {:?}\n",
            folder.join("masters"),
            if user == "admin" { vec!["admin"] } else { vec!["admin", user] }
        );
        for id in 0..masters {
            let (client, peer) = (port + id, port + 100 + id);
            let _ = write!(
                text,
                "[[replica]]\nid = {}\nclient = \"127.0.0.1:{client}\"\npeer = \"127.0.0.1:{peer}\"\n",
                id + 1
            );
            self.masters.push(format!("127.0.0.1:{client}"));
        }
        let config = folder.join("cell.toml");
        fs::write(&config, text).map_err(failed(config.display()))?;
        for id in 1..=masters {
            let mut command = Command::new(borgmaster);
            command.arg("--config").arg(&config).args(["--replica", &id.to_string()]);
            command.args(["--security", "required"]);
            command.args(self.web_options(self.processes.len()));
            self.spawn(folder, self.processes.len(), &format!("master-{id}"), command)?;
        }
        let (cpu_milli, ram_bytes) = machine()?;
        let cpu_milli = args.cpu.map_or(cpu_milli / u64::from(borglets), |it| it.0);
        let ram_bytes = args.ram.map_or(ram_bytes / u64::from(borglets), |it| it.0);
        for number in 0..borglets {
            let name = format!("{}-{number}", args.prefix);
            let data = folder.join(&name);
            let address = format!("127.0.0.1:{}", port + 200 + number);
            let (uid, task_port) = (FIRST_UID + u32::from(number) * 1024, 20_000 + number * 512);
            let mut command = Command::new(borglet);
            command.arg("--data").arg(&data).args(["--name", &name, "--listen", &address]);
            command.args(["--master", &self.masters.join(","), "--security", "required"]);
            command.args(["--cpu", &format!("{cpu_milli}m"), "--ram", &ram_bytes.to_string()]);
            command.args(["--sample-ms", &args.sample_ms.to_string()]);
            command.args(["--uids", &format!("{uid}-{}", uid + 1023)]);
            command.args(["--ports", &format!("{task_port}-{}", task_port + 511)]);
            if !rustix::process::geteuid().is_root() {
                // Tasks run as this user, and could read the keys of the masters.
                command.arg("--hide").arg(folder).args(["--cgroups", "optional"]);
            }
            if self.borglets.is_empty() {
                command.args(["--dns", &format!("127.0.0.1:{}", port + 53)]);
            } else {
                // The machines share one computer, and the first has its GPUs.
                command.args(["--gpus", "none"]);
            }
            command.args(self.web_options(self.processes.len()));
            self.borglets.push(Machine { name: name.clone(), address, data });
            self.spawn(folder, self.processes.len(), &name, command)?;
        }
        Ok(())
    }

    /// Starts this program as the cell's optimiser, unless the cell has one.
    fn optimize(&mut self, folder: &Path, program: Option<PathBuf>) -> Result<(), Failure> {
        let Some(program) = program.filter(|_| !self.has_optimizer()) else { return Ok(()) };
        let mut command = Command::new(program);
        command.args(["serve", "--cell", &self.masters.join(","), "--user", "admin"]);
        self.spawn(folder, self.processes.len(), OPTIMIZER, command)
    }

    fn has_optimizer(&self) -> bool {
        self.processes.iter().any(|it| it.name == OPTIMIZER)
    }

    /// Starts a process and puts it at position `at` of the list.
    fn spawn(
        &mut self,
        folder: &Path,
        at: usize,
        name: &str,
        mut command: Command,
    ) -> Result<(), Failure> {
        let log = folder.join("logs").join(format!("{name}.log"));
        let log =
            File::options().append(true).create(true).open(&log).map_err(failed(log.display()))?;
        let words = std::iter::once(command.get_program()).chain(command.get_args());
        let words: Vec<String> = words.map(|it| it.to_string_lossy().into_owned()).collect();
        let program = words[0].clone();
        // In a process group of its own, so that ctrl-c does not end it.
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(log).process_group(0);
        if name == OPTIMIZER {
            command.current_dir(folder);
        }
        let child = command.spawn().map_err(failed(program))?;
        let pid = i32::try_from(child.id()).map_err(|it| Failure::Failed(it.to_string()))?;
        self.processes.insert(at, Process { name: name.to_owned(), pid, command: words });
        self.write(folder)
    }

    /// Waits until so many machines are up; `None`: all that the cell has.
    async fn wait(&self, count: Option<usize>) -> Result<(), Failure> {
        let (timeout, unreachable_max) = (Duration::from_secs(5), UNREACHABLE_MAX);
        let config = Config { timeout, unreachable_max, ..Config::patient(&self.masters) };
        let mut client = Client::new(config);
        let give_up = Instant::now() + UP_MAX;
        loop {
            let machines = node::machines(&mut client).await;
            let up = machines.iter().flatten().filter(|it| it.health == Health::Up).count();
            let count = count.or_else(|| Some(machines.as_ref().ok()?.len()));
            let has_rules = count == Some(up) && has_newest_rules(&mut client).await;
            if has_rules && (!self.has_optimizer() || is_optimized(&mut client).await) {
                return Ok(());
            }
            let gone = self.processes.iter().find(|it| !it.is_there());
            if let Some(gone) = gone {
                return Err(Failure::Failed(format!(
                    "{} ended while the cell was starting",
                    gone.name
                )));
            }
            if Instant::now() >= give_up {
                return Err(Failure::Failed(match count {
                    Some(count) if count == up && !has_rules => {
                        format!("after {UP_MAX:?} some replica still runs an older version")
                    }
                    Some(count) if count == up => {
                        format!("after {UP_MAX:?} the optimizer is not running")
                    }
                    Some(count) => format!("after {UP_MAX:?} only {up} of {count} machines are up"),
                    None => format!("no master has answered for {UP_MAX:?}"),
                }));
            }
            sleep(AGAIN).await;
        }
    }

    /// Returns the last line that the first ended process wrote to its log.
    fn last_words(&self, folder: &Path) -> String {
        let gone = self.processes.iter().find(|it| !it.is_there());
        let Some(Process { name, .. }) = gone else { return "no process has ended".to_owned() };
        let log = fs::read_to_string(folder.join("logs").join(format!("{name}.log")));
        let log = log.unwrap_or_default();
        log.lines().next_back().unwrap_or("its log is empty").to_owned()
    }
}

/// Returns whether the cell has adopted the newest rules, before which it refuses what only they have. An older master
/// does not say.
async fn has_newest_rules(client: &mut Client) -> bool {
    client.extended().await.is_ok_and(|it| it.is_none_or(|it| it.rules >= cell::live::RULES_NEWEST))
}

/// Returns whether the leader leaves waiting tasks to an optimiser.
async fn is_optimized(client: &mut Client) -> bool {
    let _ = client.go_to_leader().await;
    let planning = client.cell().await.ok().and_then(|cell| cell.planning);
    planning.and_then(|it| it.optimizer).is_some_and(|it| it.is_present)
}

impl Process {
    fn is_there(&self) -> bool {
        let state = fs::read_to_string(format!("/proc/{}/stat", self.pid)).unwrap_or_default();
        // The state follows the program's name, which is in brackets. Z is a process that has ended
        // and that nobody has waited for, X a dead one.
        state.rsplit_once(") ").is_some_and(|(_, rest)| !rest.starts_with(['Z', 'X']))
    }

    /// Returns whether the process runs and is this cell's still: its number may have gone to
    /// another process.
    fn is_alive(&self, folder: &Path) -> bool {
        self.is_there() && is_daemon_of(self.pid, folder)
    }
}

/// Returns whether a process belongs to the cell in a folder.
fn is_daemon_of(pid: i32, folder: &Path) -> bool {
    let line = fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
    let mut words = line.split(|&byte| byte == 0).map(|it| Path::new(OsStr::from_bytes(it)));
    let name = words.next().and_then(Path::file_name).unwrap_or_default();
    if name == OPTIMIZER {
        let works_in = fs::read_link(format!("/proc/{pid}/cwd"));
        return words.next() == Some(Path::new("serve"))
            && works_in.is_ok_and(|it| folder.canonicalize().is_ok_and(|own| own == it));
    }
    (name == "borgmaster" || name == "borglet") && words.any(|word| word.starts_with(folder))
}

/// Lists the processes of the cell in a folder, whoever started them.
fn daemons_of(folder: &Path) -> Result<Vec<Pid>, Failure> {
    let mut own = Vec::new();
    for entry in fs::read_dir("/proc").map_err(failed("/proc"))? {
        let entry = entry.map_err(failed("/proc"))?;
        let Ok(pid) = entry.file_name().to_string_lossy().parse() else { continue };
        if is_daemon_of(pid, folder) {
            own.extend(Pid::from_raw(pid));
        }
    }
    Ok(own)
}

fn signal_all(pids: Vec<Pid>, signal: Signal) {
    for pid in pids {
        // The process may have ended in the meantime.
        let _ = rustix::process::kill_process(pid, signal);
    }
}

/// Ends every process and every task of a local cell, and removes its folder.
async fn end(folder: &Path, local: &Local) -> Result<(), Failure> {
    // A process that ends loses its command line first, and its files and ports last.
    let known: Vec<&Process> = local.processes.iter().filter(|it| it.is_alive(folder)).collect();
    let mut told = Vec::new();
    let give_up = Instant::now() + END_MAX;
    loop {
        let (left, is_late) = (daemons_of(folder)?, Instant::now() >= give_up);
        if left.is_empty() && (is_late || !known.iter().any(|it| it.is_there())) {
            break;
        }
        // A borglet whose proxy ends first starts another one.
        let new: Vec<Pid> = left.iter().copied().filter(|pid| !told.contains(pid)).collect();
        told.extend(&new);
        signal_all(new, Signal::TERM);
        if is_late {
            signal_all(left, Signal::KILL);
        }
        sleep(AGAIN).await;
    }
    let borglet = program("borglet")?;
    for Machine { name, data, .. } in local.borglets.iter().filter(|it| it.data.exists()) {
        let output = Command::new(&borglet)
            .args(["clean", "--name", name, "--data"])
            .arg(data)
            .stdin(Stdio::null())
            .output()
            .map_err(failed(borglet.display()))?;
        if !output.status.success() {
            let said = String::from_utf8_lossy(&output.stderr);
            return Err(Failure::Failed(format!("machine {name}: {}", said.trim())));
        }
    }
    remove(folder).map_err(failed(folder.display()))
}

/// Removes a folder. The files of many ended tasks take some disks a minute, so the folder gets another name
/// first, and a process in the background removes it.
fn remove(folder: &Path) -> io::Result<()> {
    let mut name = folder.file_name().unwrap_or_default().to_owned();
    name.push(format!(".removed-{}", std::process::id()));
    let old = folder.with_file_name(name);
    if folder.is_symlink() || fs::rename(folder, &old).is_err() {
        return fs::remove_dir_all(folder);
    }
    let mut command = Command::new("rm");
    command.args(["-rf", "--"]).arg(&old).stdin(Stdio::null()).stdout(Stdio::null());
    match command.stderr(Stdio::null()).process_group(0).spawn() {
        Ok(_) => Ok(()),
        Err(_) => fs::remove_dir_all(old),
    }
}

/// Returns this machine's CPU in milli-cores and its RAM in bytes, less a sixteenth for the system.
fn machine() -> Result<(u64, u64), Failure> {
    let cpus = std::thread::available_parallelism().map_err(failed("CPUs"))?;
    let text = fs::read_to_string("/proc/meminfo").map_err(failed("/proc/meminfo"))?;
    let line = text.lines().find_map(|line| line.strip_prefix("MemTotal:"));
    let kib: Option<u64> = line.and_then(|it| it.trim().trim_end_matches("kB").trim().parse().ok());
    let kib = kib.ok_or_else(|| Failure::Failed("/proc/meminfo has no MemTotal".to_owned()))?;
    Ok((cpus.get() as u64 * 1000, kib * 1024 / 16 * 15))
}
