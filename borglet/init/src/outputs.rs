//! The pipes from which the program's output is read.
//!
//! Two pipes do not tell which of them was written to first. The kernel does, to whoever waits for
//! both with edge-triggered epoll(7): it reports them in the order in which they got something to
//! read. What a program writes to one stream, then to the other, is therefore read in this order,
//! unless it writes to the first one again before this process wakes up.

use std::os::fd::{AsFd, OwnedFd};

use rustix::buffer::spare_capacity;
use rustix::event::{Timespec, epoll};
use rustix::io::Errno;

use crate::logs::Logs;
use crate::run::{At, Step};

/// Maximum number of reads from a pipe in a row: as much as a pipe can hold, so that a program that
/// writes without pause holds nothing else up.
const READ_COUNT_MAX: usize = 16;

/// Number of the signals beside the pipes, whose numbers are 0 and 1.
const SIGNALS: u64 = 2;

const EVENTS: epoll::EventFlags = epoll::EventFlags::IN.union(epoll::EventFlags::ET);

/// Size of the largest read, in bytes.
const PART_BYTES: usize = 64 << 10;

/// The reading ends of the program's standard output and standard error, until each is closed.
pub(crate) struct Outputs {
    pipes: [Option<OwnedFd>; 2],
    /// Tells which of the pipes, and of the signals, is ready.
    ready: OwnedFd,
    part: Vec<u8>,
}

impl Outputs {
    /// Takes the pipes. `signals` are waited for, too.
    pub(crate) fn new(pipes: [Option<OwnedFd>; 2], signals: &impl AsFd) -> Step<Self> {
        let ready = epoll::create(epoll::CreateFlags::CLOEXEC).at("epoll")?;
        let number = epoll::EventData::new_u64(SIGNALS);
        epoll::add(&ready, signals, number, epoll::EventFlags::IN).at("signals")?;
        for (number, pipe) in (0..).zip(&pipes) {
            let Some(pipe) = pipe else { continue };
            rustix::io::ioctl_fionbio(pipe, true).at("pipe")?;
            epoll::add(&ready, pipe, epoll::EventData::new_u64(number), EVENTS).at("pipe")?;
        }
        Ok(Self { pipes, ready, part: vec![0; PART_BYTES] })
    }

    /// Waits for output or a signal, and writes the output to the logs.
    pub(crate) fn wait(&mut self, logs: &mut Logs) -> rustix::io::Result<()> {
        self.write(logs, None)
    }

    /// Writes the output that is available now to the logs.
    pub(crate) fn pump(&mut self, logs: &mut Logs) {
        // Without waiting there is nothing that could fail.
        let _ = self.write(logs, Some(&Timespec { tv_sec: 0, tv_nsec: 0 }));
    }

    fn write(&mut self, logs: &mut Logs, patience: Option<&Timespec>) -> rustix::io::Result<()> {
        let mut events = Vec::with_capacity(self.pipes.len() + 1);
        match epoll::wait(&self.ready, spare_capacity(&mut events), patience) {
            Ok(_) | Err(Errno::INTR) => {}
            Err(error) => return Err(error),
        }
        for event in events {
            match event.data.u64() {
                0 => self.drain(0, logs),
                1 => self.drain(1, logs),
                _ => {}
            }
        }
        Ok(())
    }

    fn drain(&mut self, number: usize, logs: &mut Logs) {
        let Some(pipe) = &self.pipes[number] else { return };
        for _ in 0..READ_COUNT_MAX {
            match rustix::io::read(pipe, &mut self.part[..]) {
                Ok(0) => {
                    let _ = epoll::delete(&self.ready, pipe);
                    self.pipes[number] = None;
                    return;
                }
                Ok(count) => logs.write(number, &self.part[..count]),
                Err(Errno::INTR) => {}
                Err(_) => return,
            }
        }
        // There may be more, which would not be reported again.
        let data = epoll::EventData::new_u64(u64::from(number == 1));
        let _ = epoll::modify(&self.ready, pipe, data, EVENTS);
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use borglet_init::{Container, Launch};
    use rustix::fs::{Mode, OFlags};

    use super::*;

    #[test]
    fn streams_are_read_in_the_order_in_which_they_were_written_to() {
        let folder = tempfile::tempdir().unwrap();
        let launch = Launch {
            folder: folder.path().to_owned(),
            cgroups: Vec::new(),
            oom_score_adj: 0,
            command: Vec::new(),
            env: Vec::new(),
            log_bytes_max: 1 << 20,
            log_file_count: 2,
            container: Container::Oci { pid_file: folder.path().join("pid"), pinned: Vec::new() },
        };
        let flags = OFlags::DIRECTORY | OFlags::RDONLY;
        let opened = rustix::fs::open(folder.path(), flags, Mode::empty()).unwrap();
        let mut logs = Logs::open(&opened, &launch).unwrap();
        let (silence, _signals) = std::io::pipe().unwrap();
        let (stdout, mut out) = std::io::pipe().unwrap();
        let (stderr, mut err) = std::io::pipe().unwrap();
        let mut outputs =
            Outputs::new([Some(stdout.into()), Some(stderr.into())], &silence).unwrap();
        let last_time = |name: &str| {
            let marks = std::fs::read_to_string(folder.path().join(name)).unwrap();
            let last = marks.lines().last().unwrap().split_once(' ').unwrap().1.to_owned();
            last.parse::<u64>().unwrap()
        };
        for _ in 0..10 {
            err.write_all(b"first\n").unwrap();
            out.write_all(b"second\n").unwrap();
            outputs.pump(&mut logs);
            assert!(last_time("stderr.marks") < last_time("stdout.marks"));
            out.write_all(b"first\n").unwrap();
            err.write_all(b"second\n").unwrap();
            outputs.pump(&mut logs);
            assert!(last_time("stdout.marks") < last_time("stderr.marks"));
        }
        drop((out, err));
        outputs.pump(&mut logs);
        assert!(outputs.pipes.iter().all(Option::is_none));
        let written = std::fs::read_to_string(folder.path().join("stdout")).unwrap();
        assert_eq!(written, "second\nfirst\n".repeat(10));
    }
}
