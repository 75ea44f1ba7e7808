//! Signals of the kernel that a group may be running out of memory.
//!
//! Version 1 has an event for usage that crosses a threshold. It does not come again while page cache
//! keeps the usage high, so the events for memory that is being reclaimed are needed too. In version
//! 2 the group gets a `memory.high`: above it the kernel slows the group's processes down, and
//! signals that.
//!
//! Sources: the kernel's `admin-guide/cgroup-v1/memory` and `admin-guide/cgroup-v2`.

use std::fs::File;
use std::io::{self, Read, Seek};
use std::ops::Range;
use std::os::fd::AsRawFd;
use std::path::Path;
use std::time::Duration;

use rustix::event::{EventfdFlags, PollFd, PollFlags, Timespec, eventfd, poll};

use super::files::write;

/// Number of thresholds in version 1. Each is a chance to notice how usage goes on.
const THRESHOLD_COUNT: u64 = 4;

/// The signals for one group.
#[derive(Debug)]
pub(crate) struct Alarm {
    file: File,
    /// How `poll` shows that a signal has come.
    sign: PollFlags,
}

impl Alarm {
    /// Sets up the signals in version 1, for usage in this range, in bytes.
    pub(super) fn of_version_1(folder: &Path, range: &Range<u64>) -> io::Result<Self> {
        let file = File::from(eventfd(0, EventfdFlags::CLOEXEC)?);
        let listen = |name: &str, argument: &str| {
            let about = File::open(folder.join(name))?;
            let line = format!("{} {} {argument}", file.as_raw_fd(), about.as_raw_fd());
            write(folder, "cgroup.event_control", line)
        };
        let step = (range.end - range.start) / THRESHOLD_COUNT;
        for number in 0..THRESHOLD_COUNT {
            listen("memory.usage_in_bytes", &(range.start + number * step).to_string())?;
        }
        listen("memory.pressure_level", "low")?;
        Ok(Self { file, sign: PollFlags::IN })
    }

    /// Sets up the signals in version 2, for usage in the upper half of this range, in bytes.
    pub(super) fn of_version_2(folder: &Path, range: &Range<u64>) -> io::Result<Self> {
        // The other file, `memory.events`, also signals what happens in the groups inside.
        let file = File::open(folder.join("memory.events.local"))?;
        let mut alarm = Self { file, sign: PollFlags::PRI };
        // An unread file counts as a signal.
        alarm.take_back()?;
        let high = range.start + (range.end - range.start) / 2;
        write(folder, "memory.high", high.to_string())?;
        Ok(alarm)
    }

    /// Waits for the next signal, at most for this time. Returns whether one came.
    pub(crate) fn wait(&mut self, at_most: Duration) -> io::Result<bool> {
        let timeout = Timespec::try_from(at_most).map_err(io::Error::other)?;
        if poll(&mut [PollFd::new(&self.file, self.sign)], Some(&timeout))? == 0 {
            return Ok(false);
        }
        self.take_back()?;
        Ok(true)
    }

    /// Makes the next `poll` wait for another signal. The file of version 2 has to be read from its
    /// beginning.
    fn take_back(&mut self) -> io::Result<()> {
        self.file.rewind()?;
        self.file.read(&mut [0; 4096]).map(drop)
    }
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use crate::cgroup::Hierarchy;

    use super::*;

    #[test]
    fn usage_in_the_range_is_signalled() {
        if !test_support::requires_root() {
            return;
        }
        let hierarchy = Hierarchy::open(&format!("alarm-{}", std::process::id()), None).unwrap();
        hierarchy.limit(1000, 128 << 20).unwrap();
        let mut alarm = hierarchy.alarm(&(64 << 20..128 << 20)).unwrap();
        assert!(!alarm.wait(Duration::ZERO).unwrap());
        let group = hierarchy.group("hog");
        group.create().unwrap();
        let join = "for group; do echo 0 >$group/cgroup.procs; done;";
        let eat = "exec python3 -c 'import time; x = bytearray(100 << 20); time.sleep(1000)'";
        let mut hog = Command::new("sh");
        hog.args(["-c", &format!("{join} {eat}"), "sh"]).args(group.folders());
        let mut hog = hog.spawn().unwrap();
        let is_signalled = alarm.wait(Duration::from_secs(60)).unwrap();
        group.end().unwrap();
        hog.wait().unwrap();
        hierarchy.remove().unwrap();
        assert!(is_signalled);
    }
}
