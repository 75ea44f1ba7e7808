//! Control groups, version 2. Source: the kernel's `admin-guide/cgroup-v2`.

use std::io;
use std::path::{Path, PathBuf};

use cell::container::Control;
use rustix::fs::{Access, access};

use super::files::{read, remove, value, write, write_if};
use super::mounts::Mounts;
use super::{
    Appetite, Limits, PERIOD_US, Pressure, Sample, Unusable, cpu_list, quota_us, weight_permille,
};
use crate::cgroup::files;

/// Controllers that every task needs.
const NEEDED: [&str; 3] = ["cpu", "memory", "pids"];
const WANTED: [&str; 2] = ["cpuset", "io"];

/// Group for the processes of a delegated group, such as the borglet itself.
const LEAF: &str = "borglet";

/// The control groups of a borglet.
#[derive(Debug)]
pub(crate) struct V2 {
    folder: PathBuf,
    controllers: Vec<String>,
    /// The groups that were made for this borglet, and are removed with it.
    own: Vec<PathBuf>,
}

/// The control group of a task.
#[derive(Clone, Debug)]
pub(crate) struct Group {
    folder: PathBuf,
    controllers: Vec<String>,
}

fn words(folder: &Path, name: &str) -> io::Result<Vec<String>> {
    Ok(read(folder, name)?.split_whitespace().map(str::to_owned).collect())
}

/// Makes a group's controllers available to the groups inside it; returns those that are.
fn hand_down(folder: &Path) -> io::Result<Vec<String>> {
    let available = words(folder, "cgroup.controllers")?;
    for controller in NEEDED.iter().chain(&WANTED) {
        if available.iter().any(|it| it == controller) {
            write(folder, "cgroup.subtree_control", format!("+{controller}"))?;
        }
    }
    words(folder, "cgroup.subtree_control")
}

impl V2 {
    /// Makes the borglet's groups; returns `None` if the controllers belong to version 1.
    pub(super) fn open(
        mounts: &Mounts,
        machine: &str,
        parent: Option<&str>,
    ) -> Result<Option<Self>, Unusable> {
        let Some(top) = &mounts.v2 else { return Ok(None) };
        let mut base = mounts.base("", top, parent);
        // Whether `base` is the group of this process, and not the top of the hierarchy, which
        // alone has no `cgroup.type`.
        let is_delegated = parent.is_none() && base.join("cgroup.type").exists();
        // An earlier start, or systemd (DelegateSubgroup=), has put this process into the leaf
        // group. The groups of tasks belong beside that one.
        let above = base.parent().map(|above| above.join("cgroup.procs"));
        if is_delegated
            && base.ends_with(LEAF)
            && above.is_some_and(|file| access(file, Access::WRITE_OK).is_ok())
        {
            base.pop();
        }
        std::fs::create_dir_all(&base).map_err(|error| {
            io::Error::new(error.kind(), format!("{}: {error}", base.display()))
        })?;
        let available = words(&base, "cgroup.controllers")?;
        let is_there = |controller: &&&str| available.iter().any(|it| it == **controller);
        let missing: Vec<_> = NEEDED.iter().filter(|it| !is_there(it)).copied().collect();
        if !missing.is_empty() {
            if mounts.v1.contains_key("memory") {
                return Ok(None);
            }
            return Err(Unusable::Missing(missing.join(" and ")));
        }
        // A group that passes controllers on may hold no processes itself, unless it is the top:
        // move them to the leaf group. A given parent may hold one that only keeps it in being.
        let is_top = !base.join("cgroup.type").exists();
        let inside = if is_top { Vec::new() } else { words(&base, "cgroup.procs")? };
        if is_delegated || !inside.is_empty() {
            let leaf = base.join(LEAF);
            std::fs::create_dir_all(&leaf)?;
            if is_delegated {
                write(&leaf, "cgroup.procs", "0")?;
            }
            for pid in inside {
                // Ignore processes that have ended. If one cannot be moved, `hand_down` fails below
                // and says so.
                let _ = write(&leaf, "cgroup.procs", pid);
            }
        }
        hand_down(&base)?;
        let cell = base.join("cell-manager");
        files::create(&cell)?;
        hand_down(&cell)?;
        let folder = cell.join(machine);
        files::create(&folder)?;
        let controllers = hand_down(&folder)?;
        Ok(Some(Self { own: vec![folder.clone(), cell], folder, controllers }))
    }

    pub(super) fn folder(&self) -> &Path {
        &self.folder
    }

    pub(super) fn has(&self, control: Control) -> bool {
        let has = |name: &str| self.controllers.iter().any(|it| it == name);
        match control {
            Control::RamHigh => has("memory"),
            Control::OwnCpus => has("cpuset"),
            Control::Io => has("io"),
        }
    }

    pub(super) fn limit_machine(&self, cpu_milli: u64, ram_bytes: u64) -> io::Result<()> {
        let quota = format!("{} {PERIOD_US}", quota_us(cpu_milli));
        write(&self.folder, "cpu.max", quota)?;
        self.limit_ram(ram_bytes)?;
        write_if(&self.folder, "memory.swap.max", "0").map(drop)
    }

    pub(super) fn limit_ram(&self, bytes: u64) -> io::Result<()> {
        write(&self.folder, "memory.max", bytes.to_string())
    }

    pub(super) fn protect_ram(&self, bytes: u64) -> io::Result<()> {
        write(&self.folder, "memory.low", bytes.to_string())?;
        // The group above may hold groups of other borglets.
        let cell = self.folder.parent().unwrap_or(&self.folder);
        let mut all = 0_u64;
        for name in files::children(cell)? {
            all = all.saturating_add(files::number(&cell.join(name), "memory.low")?);
        }
        write(cell, "memory.low", all.to_string())
    }

    pub(super) fn machine(&self) -> Group {
        Group { folder: self.folder.clone(), controllers: self.controllers.clone() }
    }

    pub(super) fn group(&self, name: &str) -> Group {
        Group { folder: self.folder.join(name), controllers: self.controllers.clone() }
    }

    pub(super) fn remove(&self) -> io::Result<()> {
        for folder in &self.own {
            match remove_empty(folder) {
                // The folder still holds groups of another borglet.
                Err(error)
                    if matches!(
                        error.kind(),
                        io::ErrorKind::ResourceBusy | io::ErrorKind::DirectoryNotEmpty
                    ) => {}
                other => other?,
            }
        }
        Ok(())
    }
}

fn remove_empty(folder: &Path) -> io::Result<()> {
    match std::fs::remove_dir(folder) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        other => other,
    }
}

fn or_max(amount: Option<u64>) -> String {
    amount.map_or("max".to_owned(), |it| it.to_string())
}

impl Group {
    pub(super) fn folder(&self) -> &Path {
        &self.folder
    }

    pub(super) fn create(&self) -> io::Result<()> {
        std::fs::create_dir_all(&self.folder)?;
        // If the kernel kills one process for lack of memory, it kills the whole task: half a task
        // is of no use.
        write(&self.folder, "memory.oom.group", "1")?;
        write_if(&self.folder, "memory.swap.max", "0").map(drop)
    }

    pub(super) fn limit_cpu(&self, limits: &Limits) -> io::Result<()> {
        let folder = &self.folder;
        let quota = or_max(limits.cpu_milli.map(quota_us));
        write(folder, "cpu.max", format!("{quota} {PERIOD_US}"))?;
        if limits.appetite == Appetite::BestEffort {
            write_if(folder, "cpu.idle", "1").map(drop)
        } else {
            write_if(folder, "cpu.idle", "0")?;
            // A batch task with a limit of one core has weight 100.
            let weight = (weight_permille(limits) / 10).clamp(1, 10_000);
            write(folder, "cpu.weight", weight.to_string())
        }
    }

    pub(super) fn limit_all_but_cpu(&self, limits: &Limits) -> io::Result<()> {
        let folder = &self.folder;
        write(folder, "memory.max", or_max(limits.ram_bytes))?;
        write(folder, "memory.high", or_max(limits.ram_high))?;
        write(folder, "memory.low", limits.ram_low.unwrap_or(0).to_string())?;
        write(folder, "pids.max", limits.processes_max.to_string())?;
        if let Some(cpus) = limits.own_cpus.as_ref().or(limits.shared_cpus.as_ref())
            && self.controllers.iter().any(|it| it == "cpuset")
        {
            write(folder, "cpuset.cpus", cpu_list(cpus))?;
        }
        if let Some(io) = &limits.io
            && self.controllers.iter().any(|it| it == "io")
        {
            if let Some(weight) = io.weight {
                write_if(folder, "io.weight", format!("default {weight}"))?;
                // Disks with the scheduler BFQ go by a weight of their own, with a smaller range.
                write_if(folder, "io.bfq.weight", format!("default {}", weight.min(1000)))?;
            }
            let per_second = |bytes: Option<cell::Bytes>| or_max(bytes.map(|it| it.0));
            let (read, written) = (per_second(io.read_per_second), per_second(io.write_per_second));
            if io.read_per_second.is_some() || io.write_per_second.is_some() {
                for disk in super::v1::disks()? {
                    write(folder, "io.max", format!("{disk} rbps={read} wbps={written}"))?;
                }
            }
        }
        Ok(())
    }

    pub(super) fn ram_used(&self) -> io::Result<u64> {
        let cache = value(&read(&self.folder, "memory.stat")?, "inactive_file").unwrap_or(0);
        Ok(files::number(&self.folder, "memory.current")?.saturating_sub(cache))
    }

    /// Needs Linux 5.19.
    pub(super) fn ram_peak(&self) -> io::Result<u64> {
        let stat = read(&self.folder, "memory.stat")?;
        let cache: u64 =
            ["inactive_file", "active_file"].iter().filter_map(|name| value(&stat, name)).sum();
        Ok(files::number(&self.folder, "memory.peak")?.saturating_sub(cache))
    }

    /// The event `oom` counts in the group whose limit was reached, and `oom_kill` in the group of the victim.
    pub(super) fn has_stayed_below_ram_limit(&self) -> io::Result<bool> {
        Ok(value(&read(&self.folder, "memory.events")?, "oom") == Some(0))
    }

    pub(super) fn sample(&self) -> io::Result<Sample> {
        let folder = &self.folder;
        let cpu = read(folder, "cpu.stat")?;
        let memory = read(folder, "memory.stat")?;
        let pressure = |name| some10_permille(&read(folder, name).ok()?);
        Ok(Sample {
            cpu_us: value(&cpu, "usage_usec").unwrap_or(0),
            throttled_us: value(&cpu, "throttled_usec").unwrap_or(0),
            throttled_count: value(&cpu, "nr_throttled").unwrap_or(0),
            ram_bytes: self.ram_used()?,
            process_count: files::number(folder, "pids.current")?,
            major_fault_count: value(&memory, "pgmajfault").unwrap_or(0),
            oom_kill_count: self.oom_kill_count()?,
            pressure: Pressure {
                cpu_permille: pressure("cpu.pressure"),
                memory_permille: pressure("memory.pressure"),
                io_permille: pressure("io.pressure"),
            },
        })
    }

    pub(super) fn oom_kill_count(&self) -> io::Result<u64> {
        Ok(value(&read(&self.folder, "memory.events")?, "oom_kill").unwrap_or(0))
    }

    pub(super) fn kill(&self) -> io::Result<()> {
        if write_if(&self.folder, "cgroup.kill", "1")? {
            return Ok(());
        }
        files::kill_each(&self.folder)
    }

    pub(super) fn remove(&self) -> io::Result<()> {
        remove(&self.folder)
    }
}

/// Reads `some avg10=1.23 …` (percent) as thousandths. Source: the kernel's `accounting/psi`.
fn some10_permille(text: &str) -> Option<u32> {
    let line = text.lines().find(|line| line.starts_with("some "))?;
    let share: f64 =
        line.split_whitespace().find_map(|it| it.strip_prefix("avg10="))?.parse().ok()?;
    #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "0..=1000")]
    Some((share * 10.0).round().clamp(0.0, 1000.0) as u32)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_weight_of_a_disk_is_set_for_every_scheduler() {
        let folder = tempfile::tempdir().unwrap();
        let group = Group { folder: folder.path().to_owned(), controllers: vec!["io".to_owned()] };
        let limits = Limits {
            cpu_milli: None,
            ram_bytes: None,
            processes_max: 1,
            appetite: Appetite::Batch,
            ram_high: None,
            ram_low: None,
            own_cpus: None,
            shared_cpus: None,
            io: Some(serde_json::from_str(r#"{"weight": 5000}"#).unwrap()),
        };
        group.limit_all_but_cpu(&limits).unwrap();
        assert_eq!(read(folder.path(), "io.weight").unwrap(), "default 5000");
        assert_eq!(read(folder.path(), "io.bfq.weight").unwrap(), "default 1000");
    }

    #[test]
    fn groups_around_the_tasks_protect_as_much_ram_as_these() {
        let cell = tempfile::tempdir().unwrap();
        let machine = |name: &str| {
            let folder = cell.path().join(name);
            std::fs::create_dir(&folder).unwrap();
            V2 { folder, controllers: Vec::new(), own: Vec::new() }
        };
        let (one, other) = (machine("one"), machine("other"));
        let low = |folder: &Path| files::number(folder, "memory.low").unwrap();
        std::fs::write(other.folder.join("memory.low"), "0\n").unwrap();
        one.protect_ram(5).unwrap();
        other.protect_ram(2).unwrap();
        assert_eq!([low(&one.folder), low(&other.folder), low(cell.path())], [5, 2, 7]);
        one.protect_ram(0).unwrap();
        assert_eq!([low(&one.folder), low(cell.path())], [0, 2]);
    }

    #[test]
    fn pressure_is_read_as_thousandths() {
        let text = "some avg10=12.34 avg60=0.00 avg300=0.00 total=1\nfull avg10=99.00 avg60=0.00 avg300=0.00 total=0\n";
        assert_eq!(some10_permille(text), Some(123));
        assert_eq!(some10_permille(""), None);
    }
}
