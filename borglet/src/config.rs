//! The command line.

use std::net::{IpAddr, SocketAddr};
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, ensure};
use callers::Security;
use cell::borglet::MachineCapacity;
use cell::{Bytes, MilliCpu};
use clap::{Args, Parser, Subcommand, ValueEnum};
use monitoring::{http, logs};

/// Runs the tasks that a cell's master assigns to this machine.
///
/// As root, borglet gives each owner a Unix user. Without root, it runs in a delegated
/// cgroup (systemd: Delegate=yes). Tasks keep running when borglet exits; a borglet started with the
/// same --data finds them again.
///
/// Exit codes: 0 done, 1 failure, 2 bad input.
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
    /// End every task and the proxy of a machine whose borglet is not running, and remove its cgroups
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
    /// Name of the machine [default: the host name]
    #[arg(long, value_name = "NAME")]
    pub name: Option<String>,
    /// Parent of the machine's cgroups, as a path from the top of the hierarchy [default:
    /// the top for root, else the group that borglet was started in]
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
    /// Parent of the machine's cgroups, as a path from the top of the hierarchy [default:
    /// the top for root, else the group that borglet was started in]
    #[arg(long, value_name = "PATH")]
    cgroup_parent: Option<String>,
    /// Replicas of the master to register the machine with; without any, register it by hand
    /// (borgcfg machines add)
    #[arg(long, value_name = "HOST:PORT,…", value_delimiter = ',')]
    pub master: Vec<String>,
    /// Join a cell by the join token in this file, which `borgcfg machines invite` printed. It holds the
    /// cell's addresses, and the machine's name if it invites only one
    #[arg(long, visible_alias = "join-token", value_name = "FILE")]
    pub invitation: Option<PathBuf>,
    /// Address to listen on; port 0 picks a free port
    #[arg(long, value_name = "IP:PORT", default_value = "127.0.0.1:7300")]
    pub listen: SocketAddr,
    /// Address under which the master reaches this borglet [default: the address of --listen]
    #[arg(long, value_name = "HOST:PORT")]
    pub address: Option<String>,
    /// Address at which other machines reach this one's tasks and public ports [default: that of the borglet]
    #[arg(long, value_name = "IP")]
    pub task_address: Option<IpAddr>,
    /// Answer DNS queries for borg.internal at this address
    #[arg(long, value_name = "IP:PORT")]
    pub dns: Option<SocketAddr>,
    /// Answer HTTP at this address with 200 once DNS has the cell's names, and with 503 before
    #[arg(long, value_name = "IP:PORT", requires = "dns")]
    pub dns_ready: Option<SocketAddr>,
    /// Run no proxy, and leave the /etc/hosts of tasks alone: they then find no service by name
    #[arg(long, conflicts_with = "dns")]
    pub no_proxy: bool,
    /// Allow --listen on an address that other machines can reach, although callers are not
    /// authenticated
    #[arg(long, conflicts_with = "security")]
    pub insecure: bool,
    /// Callers that are answered [default: what this folder was last started with, at first warn]
    #[arg(long, value_enum)]
    pub security: Option<Security>,
    /// User who registers the machine and needs the permission. Root may use this name to
    /// see and enter all tasks; in a cell that requires no authentication, anybody may
    #[arg(long, value_name = "NAME", default_value = "admin")]
    pub user: String,
    /// CPU offered to tasks, in cores [default: all]
    #[arg(long, value_name = "CORES", value_parser = cpu)]
    pub cpu: Option<MilliCpu>,
    /// RAM offered to tasks, such as 64GiB [default: fifteen sixteenths of the machine's]
    #[arg(long, value_name = "BYTES", value_parser = bytes)]
    pub ram: Option<Bytes>,
    /// Disk offered to tasks [default: unknown, which limits no placement]
    #[arg(long, value_name = "BYTES", value_parser = bytes)]
    pub disk: Option<Bytes>,
    /// GPUs offered to tasks: their device files, `none`, or `auto` for /dev/nvidia0 and so on
    #[arg(long, value_name = "DEVICE,…", value_delimiter = ',', default_value = "auto")]
    pub gpus: Vec<PathBuf>,
    /// Whether the borglet needs cgroups
    #[arg(long, value_enum, default_value_t = Cgroups::Required)]
    pub cgroups: Cgroups,
    /// Attribute of the machine that job constraints can refer to; may be repeated
    #[arg(long, value_name = "NAME=VALUE", value_parser = attribute)]
    pub attribute: Vec<(String, String)>,
    /// Rack of the machine, a failure domain
    #[arg(long, value_name = "NAME")]
    pub rack: Option<String>,
    /// Power domain of the machine, a failure domain
    #[arg(long, value_name = "NAME")]
    pub power: Option<String>,
    /// Folder with the secrets of each user's tasks: FILE of ann's jobs is DIR/ann/FILE
    #[arg(long, value_name = "DIR", default_value = "/etc/cell-secrets")]
    pub secrets: PathBuf,
    /// Folder that tasks see as empty, such as that of a master under the same user; can be repeated
    #[arg(long, value_name = "DIR")]
    pub hide: Vec<PathBuf>,
    /// Range of ports for tasks that ask for any free port
    #[arg(long, value_name = "FROM-TO", default_value = "20000-23999", value_parser = range::<u16>)]
    pub ports: RangeInclusive<u16>,
    /// Range of user ids, one for each owner of jobs, each with a group of the same number; without root all
    /// tasks run as the borglet's user
    #[arg(long, value_name = "FROM-TO", default_value = UIDS_DEFAULT, value_parser = range::<u32>)]
    pub uids: RangeInclusive<u32>,
    /// Run tasks as their owner's account, if the machine has one that is no system account; needs root, and a cell
    /// that requires authentication
    #[arg(long, conflicts_with = "insecure")]
    pub run_as_owner: bool,
    /// Size at which a task's log file is rotated
    #[arg(long, value_name = "BYTES", default_value = "10MiB", value_parser = bytes)]
    pub log_size: Bytes,
    /// Number of log files kept for each output stream of a task
    #[arg(long, value_name = "COUNT", default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..=100))]
    pub log_files: u32,
    /// Seconds for which the logs of ended tasks are kept
    #[arg(long, value_name = "SECONDS", default_value_t = 259_200)]
    pub log_keep_seconds: u64,
    /// Disk for the logs of all ended tasks; beyond it the oldest logs of the user with the most are deleted
    #[arg(long, value_name = "BYTES", default_value = "4GiB", value_parser = bytes)]
    pub log_keep_size: Bytes,
    /// Interval between two samples of each task's usage, in milliseconds
    #[arg(long, value_name = "MS", default_value_t = 5_000, value_parser = clap::value_parser!(u64).range(100..=60_000))]
    pub sample_ms: u64,
    /// Number of spare containers prepared in advance, so that tasks start sooner; each costs two
    /// processes
    #[arg(long, value_name = "COUNT", default_value_t = 4, value_parser = clap::value_parser!(u16).range(0..=256))]
    pub spares: u16,
    /// Program that sets containers up [default: borglet-init beside this program]
    #[arg(long, value_name = "FILE")]
    pub init: Option<PathBuf>,
    /// Runtime for OCI bundles [default: runc or crun from the PATH]
    #[arg(long, value_name = "FILE")]
    pub oci_runtime: Option<PathBuf>,
    /// Socket of the container runtime that runs images (CRI) [default:
    /// /run/containerd/containerd.sock]
    #[arg(long, value_name = "SOCKET")]
    pub cri: Option<PathBuf>,
    /// Serve /metrics at this address; `borgcfg web --metrics-token` prints the token for Prometheus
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
    /// Do not start without them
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
        ensure!(
            !is_root || self.cgroups == Cgroups::Required,
            "--cgroups optional is for a borglet without root"
        );
        Ok(())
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
