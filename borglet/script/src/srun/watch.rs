//! Follows a running step to its end: its output, its exit codes, its signals and its deadlines.

use std::collections::BTreeMap;
use std::io;
use std::os::unix::process::ExitStatusExt;
use std::pin::pin;
use std::process::ExitStatus;
use std::time::Duration;

use nix::sys::signal::Signal;
use tokio::sync::mpsc::{Receiver, UnboundedReceiver};
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::exit_code;
use super::links::{Event, Links};
use super::options::Options;
use super::output::Output;
use crate::allocation::Part;
use crate::mpi::Mpiexec;
use crate::note;
use crate::processes::KILL_WAIT;
use crate::protocol::{Control, Report};
use crate::signals::{POLL_EVERY, is_stopping};

/// Time for which `srun` waits for the master to stop the job after a node has gone. If `srun` failed at once, the script
/// would end with a failure of its own, and the job would not run again.
const VERDICT_WAIT: Duration = Duration::from_secs(300);

/// Time for which `mpiexec` may clean up after the last rank, before it is killed.
const MPIEXEC_END_WAIT: Duration = Duration::from_secs(2);

pub(super) struct Watch<'a> {
    options: &'a Options,
    links: Links,
    output: Output,
    /// The node of each rank that has not ended.
    running: BTreeMap<u32, &'a Part>,
    highest_code: u8,
    /// The time of the next signal with which `srun` ends the step.
    deadline: Option<Instant>,
    is_terminated: bool,
    has_lost_output: bool,
    /// The time at which a node went away or began to stop.
    node_gone_at: Option<Instant>,
}

impl<'a> Watch<'a> {
    pub(super) fn new(
        options: &'a Options,
        parts: &[&'a Part],
        links: Links,
        output: Output,
    ) -> Self {
        let running = parts
            .iter()
            .flat_map(|&part| part.ranks.iter().map(move |&rank| (rank, part)))
            .collect();
        let mut watch = Self {
            options,
            links,
            output,
            running,
            highest_code: 0,
            deadline: None,
            is_terminated: false,
            has_lost_output: false,
            node_gone_at: None,
        };
        if let Some(seconds) = options.time_limit_seconds {
            watch.end_within(Duration::from_secs(seconds.into()));
        }
        watch
    }

    /// Returns the exit code of `srun`.
    pub(super) async fn run(
        mut self,
        mut events: Receiver<Event>,
        mut signals: UnboundedReceiver<Signal>,
        mpiexec: Option<Mpiexec>,
    ) -> u8 {
        let mut mpiexec_runs = mpiexec.is_some();
        let mut mpi_failure = pin!(async { mpiexec?.failure().await });
        while !self.running.is_empty() {
            let deadline = sleep_until(self.deadline.unwrap_or_else(Instant::now));
            tokio::select! {
                Some(event) = events.recv() => self.take(event),
                Some(signal) = signals.recv() => self.forward(signal),
                () = deadline, if self.deadline.is_some() => self.escalate(),
                failure = &mut mpi_failure, if mpiexec_runs => {
                    mpiexec_runs = false;
                    self.mpiexec_ended(failure);
                }
            }
        }
        if mpiexec_runs {
            let _ = timeout(MPIEXEC_END_WAIT, mpi_failure).await;
        }
        while self.node_gone_at.is_some_and(|at| at.elapsed() < VERDICT_WAIT) && !is_stopping() {
            sleep(POLL_EVERY).await;
        }
        self.highest_code
    }

    fn forward(&self, signal: Signal) {
        // When the job stops, each launcher signals the processes of its node. A second SIGTERM could abort a checkpoint.
        if signal != Signal::SIGTERM || !is_stopping() {
            self.links.broadcast(&Control::Signal(signal as i32));
        }
    }

    /// Without `mpiexec`, the remaining ranks would wait for each other forever.
    fn mpiexec_ended(&mut self, failure: Option<String>) {
        if let Some(failure) = failure.filter(|_| !is_stopping()) {
            note(&format!("srun: error: {failure}"));
            self.highest_code = self.highest_code.max(1);
            self.end_within(Duration::ZERO);
        }
    }

    fn end_within(&mut self, time: Duration) {
        if !self.is_terminated {
            self.deadline = self.deadline.into_iter().chain([Instant::now() + time]).min();
        }
    }

    fn escalate(&mut self) {
        self.deadline = None;
        if is_stopping() {
            return;
        }
        if self.is_terminated {
            return self.forward(Signal::SIGKILL);
        }
        note("srun: terminating the rest of the step");
        self.forward(Signal::SIGTERM);
        self.end_within(KILL_WAIT);
        self.is_terminated = true;
    }

    fn take(&mut self, Event { node, report }: Event) {
        match report {
            Ok(Report::InputTaken) => self.links.note_input_taken(),
            Ok(Report::Output { rank, stream, data }) => {
                let written = self.output.write(rank, stream, &data);
                self.check_output(written);
            }
            Ok(Report::Ended { rank, status, is_node_stopping }) => {
                if is_node_stopping {
                    self.note_node_gone();
                }
                self.ended(rank, ExitStatus::from_raw(status));
            }
            Err(error) => {
                if let Some((_, part)) =
                    self.running.extract_if(.., |_, part| part.node == node).last()
                {
                    note(&format!("srun: error: {}: {error:#}", part.name));
                    self.highest_code = self.highest_code.max(1);
                    self.note_node_gone();
                }
            }
        }
    }

    fn note_node_gone(&mut self) {
        self.node_gone_at.get_or_insert_with(Instant::now);
        self.end_within(VERDICT_WAIT);
    }

    fn ended(&mut self, rank: u32, status: ExitStatus) {
        let written = self.output.finish(rank);
        self.check_output(written);
        let Some(part) = self.running.remove(&rank) else { return };
        self.highest_code = self.highest_code.max(exit_code(status));
        if !status.success() {
            note(&format!("srun: error: {}: task {rank}: {status}", part.name));
        }
        if self.node_gone_at.is_some() {
            return;
        }
        if !status.success() && self.options.kills_on_bad_exit == Some(true) {
            self.end_within(Duration::ZERO);
        } else if let Some(seconds) = self.options.wait_seconds {
            self.end_within(Duration::from_secs(seconds.into()));
        }
    }

    /// A step whose output is lost must not count as a success. A step whose reader has gone is ended.
    fn check_output(&mut self, written: io::Result<()>) {
        match written {
            Err(error) if error.kind() == io::ErrorKind::BrokenPipe => {
                self.end_within(Duration::ZERO)
            }
            Err(error) if !self.has_lost_output => {
                note(&format!("srun: error: cannot write the output: {error}"));
                self.has_lost_output = true;
                self.highest_code = self.highest_code.max(1);
            }
            Ok(()) | Err(_) => {}
        }
    }
}
