//! Control groups: limit what a task may use, measure what it uses, and kill all of its processes.
//!
//! Version 2 is used if it has the controllers, else version 1 (hosts in hybrid mode attach them
//! there). A borglet has a group of its own, limited to what the machine offers, with a group for
//! each task inside: `cell-manager/MACHINE/INCARNATION`. The group of a spare container is called
//! `spare-N`, and keeps that name when a task takes it over.
//!
//! A task that exceeds its CPU limit is slowed down; one that exceeds its memory limit is killed.
//! In the competition for CPU a task's weight follows its limit, times ten for latency-sensitive
//! tasks; best-effort tasks only get CPU that is idle (Borg, EuroSys '15, §6.2).
//!
//! Sources: the kernel's `admin-guide/cgroup-v2` and `admin-guide/cgroup-v1`.

mod alarm;
mod files;
mod mounts;
mod none;
mod v1;
mod v2;

use std::collections::BTreeSet;
use std::fs::{File, TryLockError};
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use cell::container::{CPU_MILLI_MIN, Control, IoSpec};

pub(crate) use self::alarm::Alarm;
use crate::config::Place;

/// Period of CPU quotas, in microseconds: the kernel's default.
const PERIOD_US: u64 = 100_000;

/// The class of a task in the competition for CPU, the most important one first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Appetite {
    /// The task answers requests that people wait for.
    LatencySensitive,
    /// The task does work that nobody waits for.
    Batch,
    /// The task has the least weight: it goes before best-effort tasks alone.
    Least,
    /// The task gets only CPU that no other task wants.
    BestEffort,
}

/// The limits of a task.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Limits {
    /// CPU in milli-cores; `None`: no limit.
    pub cpu_milli: Option<u64>,
    /// RAM in bytes; `None`: no limit of its own.
    pub ram_bytes: Option<u64>,
    pub processes_max: u32,
    pub appetite: Appetite,
    pub ram_high: Option<u64>,
    pub ram_low: Option<u64>,
    /// CPUs that the task has to itself, if any.
    pub own_cpus: Option<BTreeSet<u32>>,
    /// CPUs that no task has to itself; `None`: leave the setting alone.
    pub shared_cpus: Option<BTreeSet<u32>>,
    pub io: Option<IoSpec>,
}

/// Usage of a group: counters since it was made, and current values.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Sample {
    pub cpu_us: u64,
    pub throttled_us: u64,
    /// Number of periods in which the group was slowed down because its CPU quota was used up.
    pub throttled_count: u64,
    /// RAM in use, in bytes, without inactive page cache, which the kernel can reclaim at any time.
    pub ram_bytes: u64,
    pub process_count: u64,
    pub major_fault_count: u64,
    pub oom_kill_count: u64,
    pub pressure: Pressure,
}

/// Pressure stall information ("some", over ten seconds) in thousandths; `None` if the kernel does
/// not report it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Pressure {
    pub cpu_permille: Option<u32>,
    pub memory_permille: Option<u32>,
    pub io_permille: Option<u32>,
}

/// Why the machine's control groups cannot be used.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Unusable {
    /// A controller that every task needs is missing.
    #[error(
        "missing cgroup controllers that every task needs: {0}; as root, mount them, or add \
         cgroup_enable=memory to the kernel's command line if that switches memory off (Raspberry \
         Pi OS); without root, start borglet in a delegated group (systemd: Delegate=yes)"
    )]
    Missing(String),
    /// Another borglet uses the groups.
    #[error(
        "another borglet runs as machine {0:?} on this host: --name gives this one another name"
    )]
    Taken(String),
    /// The borglet's folder was used without cgroups.
    #[error("this folder's tasks have no cgroups: add --cgroups optional, or end them and remove {}", .0.display())]
    WasWithout(PathBuf),
    /// The kernel refused an operation.
    #[error(transparent)]
    Io(#[from] io::Error),
}

/// The control groups of a borglet.
#[derive(Debug)]
pub(crate) struct Hierarchy {
    kind: Version,
    /// A lock on the groups, held until this is dropped. Without it another borglet would take our
    /// tasks for leftovers and kill them.
    _lock: File,
}

#[derive(Debug)]
enum Version {
    V1(v1::V1),
    V2(v2::V2),
    /// No cgroups; the folder of all tasks.
    None(PathBuf),
}

/// The control group of a task.
#[derive(Clone, Debug)]
pub(crate) struct Group {
    kind: Kind,
}

#[derive(Clone, Debug)]
enum Kind {
    V1(v1::Group),
    V2(v2::Group),
    None(none::Group),
}

impl Hierarchy {
    /// Makes the borglet's own group, or takes over the one that is there.
    ///
    /// `parent` is the path of the group above it, from the top of each hierarchy. `None` means the
    /// top for root, else the group that this process is in, which then has to be delegated to its
    /// user.
    pub(crate) fn open(machine: &str, parent: Option<&str>) -> Result<Self, Unusable> {
        let mounts = mounts::Mounts::read()?;
        let kind = match v2::V2::open(&mounts, machine, parent)? {
            Some(v2) => Version::V2(v2),
            None => Version::V1(v1::V1::open(&mounts, machine, parent)?),
        };
        let lock = File::open(kind.folder())?;
        match lock.try_lock() {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => return Err(Unusable::Taken(machine.to_owned())),
            Err(TryLockError::Error(error)) => return Err(error.into()),
        }
        Ok(Self { kind, _lock: lock })
    }

    /// Does the same as [`Self::open`] for the borglet with the folder `data`. With `may_lack` it does without cgroups
    /// if it cannot have any, and from then on. Returns also what is not enforced then.
    pub(crate) fn open_or_do_without(
        machine: &str,
        place: &Place,
        may_lack: bool,
    ) -> Result<(Self, Option<String>), Unusable> {
        let note = place.data.join("unenforced");
        let text = match std::fs::read_to_string(&note) {
            // Tasks that were started without cgroups cannot be found in any.
            Ok(text) if may_lack => text,
            Ok(_) => return Err(Unusable::WasWithout(note)),
            Err(_) => match Self::open(machine, place.cgroup_parent.as_deref()) {
                Err(error @ (Unusable::Missing(_) | Unusable::Io(_))) if may_lack => format!(
                    "limits of CPU, RAM, processes and disk bandwidth are not enforced: the borglet has no cgroups \
                     ({error})"
                ),
                opened => return opened.map(|it| (it, None)),
            },
        };
        std::fs::write(&note, &text)?;
        let (kind, lock) = (Version::None(place.data.join("tasks")), File::open(note)?);
        Ok((Self { kind, _lock: lock }, Some(text)))
    }

    /// Limits all tasks together.
    ///
    /// # Errors
    /// In version 1 also if a task that runs has a higher limit, or uses more RAM.
    pub(crate) fn limit(&self, cpu_milli: u64, ram_bytes: u64) -> io::Result<()> {
        match &self.kind {
            Version::V1(v1) => v1.limit_machine(cpu_milli, ram_bytes),
            Version::V2(v2) => v2.limit_machine(cpu_milli, ram_bytes),
            Version::None(_) => Ok(()),
        }
    }

    /// Adds RAM to the limit of all tasks together while a killed task gives back its own. The kernel
    /// does not count on that, and would kill another task too.
    pub(crate) fn lend_ram(&self, limit_bytes: u64, more_bytes: u64) -> io::Result<()> {
        let bytes = limit_bytes.saturating_add(more_bytes);
        match &self.kind {
            Version::V1(v1) => v1.limit_ram(bytes),
            Version::V2(v2) => v2.limit_ram(bytes),
            Version::None(_) => Ok(()),
        }
    }

    /// Protects RAM of all tasks together, in bytes, when the machine runs short of it. The kernel
    /// protects a group only as far as all groups around it are protected.
    pub(crate) fn protect_ram(&self, bytes: u64) -> io::Result<()> {
        match &self.kind {
            // Only has soft limits, which do not depend on the groups around.
            Version::V1(_) | Version::None(_) => Ok(()),
            Version::V2(v2) => v2.protect_ram(bytes),
        }
    }

    /// Returns the version of the control groups, 1 or 2; 0 without any.
    pub(crate) const fn version(&self) -> u8 {
        match &self.kind {
            Version::None(_) => 0,
            Version::V1(_) => 1,
            Version::V2(_) => 2,
        }
    }

    /// Returns whether an optional control is available.
    pub(crate) fn has(&self, control: Control) -> bool {
        match &self.kind {
            Version::V1(v1) => v1.has(control),
            Version::V2(v2) => v2.has(control),
            Version::None(_) => false,
        }
    }

    /// Returns the group with this name, whether or not it exists.
    pub(crate) fn group(&self, name: &str) -> Group {
        let kind = match &self.kind {
            Version::V1(v1) => Kind::V1(v1.group(name)),
            Version::V2(v2) => Kind::V2(v2.group(name)),
            Version::None(tasks) => Kind::None(none::Group { folder: tasks.join(name) }),
        };
        Group { kind }
    }

    /// Returns the RAM that all tasks together use, in bytes, without inactive page cache.
    pub(crate) fn ram_used(&self) -> io::Result<u64> {
        match &self.kind {
            Version::V1(v1) => v1.machine().ram_used(),
            Version::V2(v2) => v2.machine().ram_used(),
            Version::None(_) => Err(io::ErrorKind::Unsupported.into()),
        }
    }

    /// Asks the kernel to signal when all tasks together use so much RAM, in bytes. The range ends at
    /// their limit.
    pub(crate) fn alarm(&self, range: &Range<u64>) -> io::Result<Alarm> {
        match &self.kind {
            Version::V1(v1) => Alarm::of_version_1(v1.folder(), range),
            Version::V2(v2) => Alarm::of_version_2(v2.folder(), range),
            Version::None(_) => Err(io::ErrorKind::Unsupported.into()),
        }
    }

    /// Returns the names of all groups that exist.
    pub(crate) fn names(&self) -> io::Result<BTreeSet<String>> {
        match &self.kind {
            Version::V1(v1) => v1.names(),
            Version::V2(v2) => files::children(v2.folder()),
            Version::None(_) => Ok(BTreeSet::new()),
        }
    }

    /// Removes the borglet's own groups, which must hold no task any more.
    pub(crate) fn remove(&self) -> io::Result<()> {
        match &self.kind {
            Version::V1(v1) => v1.remove(),
            Version::V2(v2) => v2.remove(),
            Version::None(_) => Ok(()),
        }
    }
}

impl Version {
    fn folder(&self) -> &Path {
        match self {
            Self::V1(v1) => v1.folder(),
            Self::V2(v2) => v2.folder(),
            Self::None(tasks) => tasks,
        }
    }
}

/// Time after which the removal of a group is given up.
const REMOVE_MAX: Duration = Duration::from_secs(2);

impl Group {
    /// Makes the group, without limits.
    pub(crate) fn create(&self) -> io::Result<()> {
        match &self.kind {
            Kind::V1(group) => group.create(),
            Kind::V2(group) => group.create(),
            Kind::None(_) => Ok(()),
        }
    }

    /// Sets all limits except that of CPU. While the container is being made the task is not
    /// limited in CPU: with a small quota that work would take many periods.
    pub(crate) fn limit_all_but_cpu(&self, limits: &Limits) -> io::Result<()> {
        match &self.kind {
            Kind::V1(group) => group.limit_all_but_cpu(limits),
            Kind::V2(group) => group.limit_all_but_cpu(limits),
            Kind::None(_) => Ok(()),
        }
    }

    /// Sets the CPU limit and the weight in the competition for CPU.
    pub(crate) fn limit_cpu(&self, limits: &Limits) -> io::Result<()> {
        match &self.kind {
            Kind::V1(group) => group.limit_cpu(limits),
            Kind::V2(group) => group.limit_cpu(limits),
            Kind::None(_) => Ok(()),
        }
    }

    /// Sets all limits.
    pub(crate) fn adjust(&self, limits: &Limits) -> io::Result<()> {
        self.limit_all_but_cpu(limits)?;
        self.limit_cpu(limits)
    }

    /// Returns the folders whose `cgroup.procs` a process has to write to in order to join the
    /// group.
    pub(crate) fn folders(&self) -> Vec<PathBuf> {
        match &self.kind {
            Kind::V1(group) => group.folders(),
            Kind::V2(group) => vec![group.folder().to_owned()],
            Kind::None(_) => Vec::new(),
        }
    }

    /// Returns the folders that a process has to join in order to be in the same groups as process
    /// `pid`.
    pub(crate) fn folders_of(&self, pid: i32) -> io::Result<Vec<PathBuf>> {
        match &self.kind {
            Kind::V1(group) => Ok(group.folders()),
            Kind::V2(group) => Ok(files::holding(group.folder(), pid)?.into_iter().collect()),
            Kind::None(_) => Ok(Vec::new()),
        }
    }

    /// Returns the RAM that the group uses, in bytes, without inactive page cache.
    pub(crate) fn ram_used(&self) -> io::Result<u64> {
        match &self.kind {
            Kind::V1(group) => group.ram_used(),
            Kind::V2(group) => group.ram_used(),
            Kind::None(group) => group.sample().map(|sample| sample.ram_bytes),
        }
    }

    /// Measures the group's usage.
    pub(crate) fn sample(&self) -> io::Result<Sample> {
        match &self.kind {
            Kind::V1(group) => group.sample(),
            Kind::V2(group) => group.sample(),
            Kind::None(group) => group.sample(),
        }
    }

    /// Returns how many of the group's processes the kernel killed for lack of memory; 0 if the
    /// group does not exist.
    pub(crate) fn oom_kill_count(&self) -> u64 {
        match &self.kind {
            Kind::V1(group) => group.oom_kill_count(),
            Kind::V2(group) => group.oom_kill_count(),
            Kind::None(_) => Ok(0),
        }
        .unwrap_or(0)
    }

    /// Estimates the highest RAM usage of a group whose program has ended, in bytes. The kernel's own figure includes the page
    /// cache, so the cache that the program has left is subtracted. `None`: the kernel keeps no such figure.
    pub(crate) fn ram_peak(&self) -> Option<u64> {
        match &self.kind {
            Kind::V1(group) => group.ram_peak().ok(),
            Kind::V2(group) => group.ram_peak().ok(),
            Kind::None(_) => None,
        }
    }

    /// Returns whether it is certain that the group's own RAM limit has not made the kernel kill anything.
    pub(crate) fn has_stayed_below_ram_limit(&self) -> bool {
        match &self.kind {
            Kind::V1(group) => group.has_stayed_below_ram_limit(),
            Kind::V2(group) => group.has_stayed_below_ram_limit(),
            Kind::None(_) => Ok(false),
        }
        .unwrap_or(false)
    }

    /// Kills every process in the group, waits until they are gone, and removes the group.
    pub(crate) fn end(&self) -> io::Result<()> {
        let give_up = Instant::now() + REMOVE_MAX;
        loop {
            self.kill()?;
            let removed = match &self.kind {
                Kind::V1(group) => group.remove(),
                Kind::V2(group) => group.remove(),
                Kind::None(group) => group.remove(),
            };
            match removed {
                Ok(()) => return Ok(()),
                // The killed processes have not ended yet.
                Err(error)
                    if error.kind() == io::ErrorKind::ResourceBusy && Instant::now() < give_up =>
                {
                    std::thread::sleep(Duration::from_millis(2));
                }
                Err(error) => return Err(error),
            }
        }
    }

    /// Kills every process in the group.
    pub(crate) fn kill(&self) -> io::Result<()> {
        match &self.kind {
            Kind::V1(group) => group.kill(),
            Kind::V2(group) => group.kill(),
            Kind::None(group) => group.kill(),
        }
    }
}

/// Returns the weight of a task in the competition for CPU: 1000 for a batch task with a limit of
/// one core.
const fn weight_permille(limits: &Limits) -> u64 {
    let cpu = match limits.cpu_milli {
        Some(cpu) => cpu,
        None => CPU_MILLI_MIN,
    };
    match limits.appetite {
        Appetite::LatencySensitive => cpu * 10,
        Appetite::Batch => cpu,
        Appetite::Least | Appetite::BestEffort => 0,
    }
}

fn quota_us(cpu_milli: u64) -> u64 {
    (cpu_milli * PERIOD_US / 1000).max(1_000)
}

fn cpu_list(cpus: &BTreeSet<u32>) -> String {
    cpus.iter().map(u32::to_string).collect::<Vec<_>>().join(",")
}
