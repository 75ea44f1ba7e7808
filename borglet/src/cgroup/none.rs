//! Tasks without cgroups, for a borglet without root to which none are delegated.
//!
//! Nothing is limited. A task is still measured and killed as a whole, because its first process is that of a
//! PID namespace. Sources: proc(5), pid_namespaces(7).

use std::fs;
use std::io;
use std::path::PathBuf;

use borglet_init::Run;
use rustix::process::{Pid, Signal};

use super::Sample;

/// The processes of a task.
#[derive(Clone, Debug)]
pub(crate) struct Group {
    /// The task's folder.
    pub(super) folder: PathBuf,
}

impl Group {
    /// Returns the id of the first process, if it runs.
    fn first(&self) -> io::Result<Option<i32>> {
        let Some(run) = Run::read(&self.folder)? else { return Ok(None) };
        Ok(run.is_alive()?.then_some(run.pid))
    }

    pub(super) fn kill(&self) -> io::Result<()> {
        let Some(pid) = self.first()?.and_then(Pid::from_raw) else { return Ok(()) };
        match rustix::process::kill_process(pid, Signal::KILL) {
            Ok(()) | Err(rustix::io::Errno::SRCH) => Ok(()),
            Err(error) => Err(error.into()),
        }
    }

    /// Fails while processes are left, as the removal of a cgroup does.
    pub(super) fn remove(&self) -> io::Result<()> {
        self.first()?.map_or(Ok(()), |_| Err(io::ErrorKind::ResourceBusy.into()))
    }

    /// Adds up the processes below the first one. Pages that they share count for each.
    pub(super) fn sample(&self) -> io::Result<Sample> {
        let mut left = vec![self.first()?.ok_or(io::ErrorKind::NotFound)?.to_string()];
        let mut sample = Sample::default();
        while let Some(pid) = left.pop() {
            let stat = fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
            let Some((_, fields)) = stat.rsplit_once(") ") else { continue };
            let fields: Vec<u64> = fields.split(' ').map(|it| it.parse().unwrap_or(0)).collect();
            // Fields 14 to 17 are its own times and those of its ended children, and 24 is its resident pages.
            let field = |number: usize| fields.get(number - 3).copied().unwrap_or(0);
            let ticks: u64 = (14..=17).map(field).sum();
            sample.cpu_us += ticks * 1_000_000 / rustix::param::clock_ticks_per_second().max(1);
            sample.ram_bytes += field(24) * rustix::param::page_size() as u64;
            sample.process_count += 1;
            for thread in fs::read_dir(format!("/proc/{pid}/task")).into_iter().flatten().flatten()
            {
                let children = fs::read_to_string(thread.path().join("children"));
                left.extend(children.unwrap_or_default().split_whitespace().map(str::to_owned));
            }
        }
        Ok(sample)
    }
}
