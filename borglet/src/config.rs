//! The command line.

use std::net::{IpAddr, SocketAddr};
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, ensure};
use borglet_init::UserNamespaces;
use callers::Security;
use cell::borglet::MachineCapacity;
use cell::{Bytes, MilliCpu};
use clap::{Args, Parser, Subcommand, ValueEnum};
use monitoring::{http, logs};

/// Run the tasks that a cell's master assigns to this machine.
///
/// As root, borglet runs each job owner's tasks as a separate Unix user. Without root, borglet needs a delegated
/// cgroup (systemd: Delegate=yes). Tasks keep running when borglet exits, and a borglet started with the same --data
/// takes them over.
///
/// Exit codes: 0 success, 1 failure, 2 invalid input.
///
/// Example: borglet --data /var/lib/borglet --master 127.0.0.1:7100
#[derive(Debug, Parser)]
#[command(
    name = "borglet",
    version,
    args_conflicts_with_subcommands = true,
    subcommand_negates_reqs = true
)]
pub(crate) struct Cli {
    #[command(subcommand)]
    pub command: Option<Command>,
    #[command(flatten)]
    pub run: RunArgs,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Stop this machine's tasks and proxy, and remove its cgroups
    ///
    /// The machine's borglet must not be running.
    ///
    /// Example: borglet clean --data /var/lib/borglet
    Clean {
        #[command(flatten)]
        place: Place,
        /// Socket of the container runtime that runs images (CRI)
        #[arg(long, value_name = "SOCKET", default_value = crate::container::SOCKET_DEFAULT)]
        cri: PathBuf,
    },
    /// Print the SHA-256 of a package (a tarball or a folder)
    ///
    /// Example: borglet hash tools.tar.gz
    Hash {
        /// Tarball or folder
        path: PathBuf,
    },
    /// Run the machine's proxy; a borglet does that by itself
    #[command(hide = true)]
    Proxy {
        /// Folder of the proxy
        folder: PathBuf,
    },
}

/// The machine that a command is about.
#[derive(Args, Clone, Debug)]
pub(crate) struct Place {
    /// Folder for the state that a restarted borglet recovers from
    #[arg(long, value_name = "DIR")]
    pub data: PathBuf,
    /// Name of the machine [default: the name in the data folder]
    #[arg(long, value_name = "NAME")]
    pub name: Option<String>,
    /// Parent cgroup, as a path from the top of the cgroup hierarchy
    ///
    /// For root, the default is the top of the hierarchy. For other users, it is the cgroup in which borglet was
    /// started.
    #[arg(long, value_name = "PATH")]
    pub cgroup_parent: Option<String>,
}

/// Range of user ids for tasks: above all that others give out by default, and valid as a signed
/// number of 32 bits.
const UIDS_DEFAULT: &str = "2100000000-2100004095";

/// The options of a running borglet.
#[derive(Args, Debug)]
pub(crate) struct RunArgs {
    /// Folder for the state that a restarted borglet recovers from (required)
    #[arg(long, value_name = "DIR")]
    data: Option<PathBuf>,
    /// Name of the machine [default: the host name]
    #[arg(long, value_name = "NAME")]
    name: Option<String>,
    /// Parent cgroup, as a path from the top of the cgroup hierarchy
    ///
    /// For root, the default is the top of the hierarchy. For other users, it is the cgroup in which borglet was
    /// started.
    #[arg(long, value_name = "PATH")]
    cgroup_parent: Option<String>,
    /// Addresses of master replicas to register this machine with
    ///
    /// Without this option, register the machine yourself with `borgcfg machines add`.
    #[arg(long, value_name = "HOST:PORT,…", value_delimiter = ',')]
    pub master: Vec<String>,
    /// Join a cell with the token in this file
    ///
    /// `borgcfg machines invite` prints the token. The token contains the cell's addresses, and the machine's name if
    /// it was issued for a named machine.
    #[arg(long, visible_alias = "join-token", value_name = "FILE")]
    pub invitation: Option<PathBuf>,
    /// Address to listen on; port 0 picks a free port
    #[arg(long, value_name = "IP:PORT", default_value = "127.0.0.1:7300")]
    pub listen: SocketAddr,
    /// Address at which the master reaches this borglet [default: --listen]
    #[arg(long, value_name = "HOST:PORT")]
    pub address: Option<String>,
    /// Address at which other machines reach tasks and public ports [default: the borglet's address]
    #[arg(long, value_name = "IP")]
    pub task_address: Option<IpAddr>,
    /// Answer DNS queries for borg.internal at this address
    #[arg(long, value_name = "IP:PORT")]
    pub dns: Option<SocketAddr>,
    /// Serve an HTTP readiness check for --dns at this address
    ///
    /// The check returns 503 until the DNS server has loaded the cell's names, and 200 afterwards.
    #[arg(long, value_name = "IP:PORT", requires = "dns")]
    pub dns_ready: Option<SocketAddr>,
    /// Do not run the service proxy or change the tasks' /etc/hosts
    ///
    /// Tasks on this machine then cannot reach services by name.
    #[arg(long, conflicts_with = "dns")]
    pub no_proxy: bool,
    /// Allow listening on a network address without authentication
    ///
    /// Other machines can then connect without proving who they are.
    #[arg(long, conflicts_with = "security")]
    pub insecure: bool,
    /// Whether callers must authenticate
    ///
    /// The default is the mode last used with this data folder, or `warn` for a new folder.
    #[arg(long, value_enum)]
    pub security: Option<Security>,
    /// Cell user who registers the machine
    ///
    /// The user needs the `machines` permission. Root can act as this user to inspect all tasks and run commands in
    /// them. If the cell does not require authentication, anyone can do so.
    #[arg(long, value_name = "NAME", default_value = "admin")]
    pub user: String,
    /// CPU offered to tasks, in cores [default: all]
    #[arg(long, value_name = "CORES", value_parser = cpu)]
    pub cpu: Option<MilliCpu>,
    /// RAM offered to tasks, such as 64GiB [default: 15/16 of the machine's RAM]
    #[arg(long, value_name = "BYTES", value_parser = bytes)]
    pub ram: Option<Bytes>,
    /// Disk space offered to tasks
    ///
    /// By default, the disk size is unknown and does not restrict placement.
    #[arg(long, value_name = "BYTES", value_parser = bytes)]
    pub disk: Option<Bytes>,
    /// GPUs offered to tasks: device files, `none` or `auto`
    ///
    /// `auto` finds /dev/nvidia0, /dev/nvidia1 and so on.
    #[arg(long, value_name = "DEVICE,…", value_delimiter = ',', default_value = "auto")]
    pub gpus: Vec<PathBuf>,
    /// Whether the borglet needs cgroups
    #[arg(long, value_enum, default_value_t = Cgroups::Required)]
    pub cgroups: Cgroups,
    /// Machine attribute for job constraints to match (repeatable)
    #[arg(long, value_name = "NAME=VALUE", value_parser = attribute)]
    pub attribute: Vec<(String, String)>,
    /// Rack of the machine, a failure domain
    #[arg(long, value_name = "NAME")]
    pub rack: Option<String>,
    /// Power domain of the machine, a failure domain
    #[arg(long, value_name = "NAME")]
    pub power: Option<String>,
    /// Folder of task secrets, with one subfolder per user
    ///
    /// For example, the secret FILE of ann's jobs is read from DIR/ann/FILE.
    #[arg(long, value_name = "DIR", default_value = "/etc/cell-secrets")]
    pub secrets: PathBuf,
    /// Make this folder appear empty to tasks (repeatable)
    ///
    /// For example, hide the data folder of a master that runs as the same Unix user.
    #[arg(long, value_name = "DIR")]
    pub hide: Vec<PathBuf>,
    /// Range of ports for tasks that ask for any free port
    #[arg(long, value_name = "FROM-TO", default_value = "20000-23999", value_parser = range::<u16>)]
    pub ports: RangeInclusive<u16>,
    /// Range of Unix user IDs to assign to job owners
    ///
    /// Each owner gets one user ID, and a group ID with the same number. Without root, all tasks run as the borglet's
    /// user.
    #[arg(long, value_name = "FROM-TO", default_value = UIDS_DEFAULT, value_parser = range::<u32>)]
    pub uids: RangeInclusive<u32>,
    /// Run tasks under their owner's Unix account, if it exists
    ///
    /// System accounts are never used. This option needs root, and a cell that requires authentication.
    #[arg(long, conflicts_with = "insecure")]
    pub run_as_owner: bool,
    /// Let tasks start containers of their own, as Apptainer does
    ///
    /// Tasks can then create user namespaces and mount file systems in them, which exposes more of the kernel to them.
    /// This option needs root.
    #[arg(long)]
    allow_user_namespaces: bool,
    /// Size at which a task's log file is rotated
    #[arg(long, value_name = "BYTES", default_value = "10MiB", value_parser = bytes)]
    pub log_size: Bytes,
    /// Number of log files kept for each output stream of a task
    #[arg(long, value_name = "COUNT", default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..=100))]
    pub log_files: u32,
    /// Seconds for which the logs of ended tasks are kept
    #[arg(long, value_name = "SECONDS", default_value_t = 259_200)]
    pub log_keep_seconds: u64,
    /// Maximum total size of the logs of ended tasks
    ///
    /// Above this size, the borglet deletes the oldest logs of the user whose logs take the most space.
    #[arg(long, value_name = "BYTES", default_value = "4GiB", value_parser = bytes)]
    pub log_keep_size: Bytes,
    /// Interval between samples of each task's usage, in milliseconds
    #[arg(long, value_name = "MS", default_value_t = 5_000, value_parser = clap::value_parser!(u64).range(100..=60_000))]
    pub sample_ms: u64,
    /// Time after which a start that hangs counts as failed, in seconds
    ///
    /// The task then tries another machine. Packages and images have time limits of their own.
    #[arg(long, value_name = "SECONDS", default_value_t = 60, value_parser = clap::value_parser!(u64).range(1..=86_400))]
    pub start_timeout_seconds: u64,
    /// Number of containers to prepare in advance, for faster task starts
    ///
    /// Each spare container uses two processes.
    #[arg(long, value_name = "COUNT", default_value_t = 4, value_parser = clap::value_parser!(u16).range(0..=256))]
    pub spares: u16,
    /// Program that sets up containers [default: borglet-init in this program's folder]
    #[arg(long, value_name = "FILE")]
    pub init: Option<PathBuf>,
    /// Runtime for OCI bundles [default: runc or crun from the PATH]
    #[arg(long, value_name = "FILE")]
    pub oci_runtime: Option<PathBuf>,
    /// Socket of the container runtime that runs images (CRI) [default:
    /// /run/containerd/containerd.sock]
    #[arg(long, value_name = "SOCKET")]
    pub cri: Option<PathBuf>,
    /// Serve /metrics at this address
    ///
    /// `borgcfg web --metrics-token` prints the token that Prometheus needs.
    #[arg(id = "http", long = "metrics", value_name = "IP:PORT")]
    metrics: Option<SocketAddr>,
    #[command(flatten)]
    http: http::Options,
    /// Format of the log on standard error
    #[arg(long, value_enum, value_name = "FORMAT", default_value_t)]
    pub log_format: logs::Format,
}

/// Whether a borglet needs cgroups.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Cgroups {
    /// Refuse to start without cgroups
    Required,
    /// Without root, run tasks without limits if no cgroup is delegated
    Optional,
}

fn cpu(text: &str) -> Result<MilliCpu, String> {
    MilliCpu::parse(text).map_err(|error| error.to_string())
}

fn bytes(text: &str) -> Result<Bytes, String> {
    Bytes::parse(text).map_err(|error| error.to_string())
}

fn attribute(text: &str) -> Result<(String, String), String> {
    let (name, value) = text.split_once('=').ok_or("expected NAME=VALUE")?;
    Ok((name.to_owned(), value.to_owned()))
}

fn range<T: std::str::FromStr + PartialOrd>(text: &str) -> Result<RangeInclusive<T>, String> {
    let (from, to) = text.split_once('-').ok_or("expected FROM-TO")?;
    let read =
        |text: &str| text.parse::<T>().map_err(|_| format!("{text:?} is not a number in range"));
    let (from, to) = (read(from)?, read(to)?);
    if from > to {
        return Err("FROM is greater than TO".to_owned());
    }
    Ok(from..=to)
}

impl Place {
    /// Returns the machine's name: that of `--name`, or the host name.
    pub(crate) fn machine(&self) -> anyhow::Result<String> {
        let name = match &self.name {
            Some(name) => name.clone(),
            None => rustix::system::uname().nodename().to_string_lossy().into_owned(),
        };
        cell::spec::check_name("name", &name)?;
        ensure!(name != "." && name != "..", "a machine cannot be named {name:?}");
        Ok(name)
    }
}

impl RunArgs {
    /// Returns the options that say which machine this is.
    pub(crate) fn place(&self) -> anyhow::Result<Place> {
        let data = self.data.clone();
        Ok(Place {
            data: data.context(
                "--data DIR is required: the folder for the state that survives a restart",
            )?,
            name: self.name.clone(),
            cgroup_parent: self.cgroup_parent.clone(),
        })
    }

    /// Refuses to listen on an address that other machines can reach, unless `--insecure` allows
    /// it.
    pub(crate) fn check(&self) -> anyhow::Result<()> {
        let is_safe = self.security == Some(Security::Required) || self.invitation.is_some();
        ensure!(
            self.listen.ip().is_loopback() || is_safe || self.insecure,
            "{} can be reached from other machines, and callers are not authenticated: \
             join the cell with --join-token, use a loopback address, or allow it with --insecure",
            self.listen
        );
        let is_root = rustix::process::geteuid().is_root();
        ensure!(is_root || !self.run_as_owner, "--run-as-owner needs root");
        // Without root a task's user owns its cgroup, and could raise the limits through a mount of its own.
        ensure!(is_root || !self.allow_user_namespaces, "--allow-user-namespaces needs root");
        ensure!(
            !is_root || self.cgroups == Cgroups::Required,
            "--cgroups optional is for a borglet without root"
        );
        Ok(())
    }

    pub(crate) const fn user_namespaces(&self) -> UserNamespaces {
        if self.allow_user_namespaces { UserNamespaces::Allowed } else { UserNamespaces::Refused }
    }

    /// Returns the server of metrics, if one is asked for.
    pub(crate) fn metrics(&self) -> anyhow::Result<Option<http::Config>> {
        self.metrics.map(|address| self.http.at(address)).transpose().context("--metrics")
    }

    /// Returns the resources that the machine offers to tasks.
    pub(crate) fn capacity(&self, gpu_count: u16) -> anyhow::Result<MachineCapacity> {
        let cpu = match self.cpu {
            Some(cpu) => cpu.0,
            None => std::thread::available_parallelism().context("CPUs")?.get() as u64 * 1000,
        };
        let ram = match self.ram {
            Some(ram) => ram.0,
            None => total_ram().context("/proc/meminfo")? / 16 * 15,
        };
        Ok(MachineCapacity {
            cpu_milli: cpu,
            ram_bytes: ram,
            disk_bytes: self.disk.map_or(0, |disk| disk.0),
            gpu_count,
        })
    }

    pub(crate) fn sample_every(&self) -> Duration {
        Duration::from_millis(self.sample_ms)
    }
}

fn total_ram() -> anyhow::Result<u64> {
    let text = std::fs::read_to_string("/proc/meminfo")?;
    let line =
        text.lines().find_map(|line| line.strip_prefix("MemTotal:")).context("no MemTotal")?;
    let kib: u64 = line.trim().trim_end_matches("kB").trim().parse()?;
    Ok(kib * 1024)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn users_of_tasks_are_nobody_elses() {
        let own = Cli::parse_from(["borglet"]).run.uids;
        // Containers of users (login.defs(5), `SUB_UID_MIN`), containers of systemd (its "Users,
        // Groups, UIDs and GIDs"), and users of a directory (sssd-ldap(5), `ldap_idmap_range_min`).
        for others in [100_000..=600_100_000, 524_288..=1_879_048_191, 200_000..=2_000_200_000] {
            assert!(own.start() > others.end(), "{own:?} {others:?}");
        }
        assert!(i32::try_from(*own.end()).is_ok());
    }
}
