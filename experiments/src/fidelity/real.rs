//! Real side of the fidelity experiment: a local cell that `borgcfg dev up` starts and that is
//! removed afterwards. The workload and all questions go through `borgcfg`, too.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use serde::Deserialize;
use tempfile::TempDir;

use super::{ENDED, Machines, Moment, SAMPLE_EVERY_MS, Side, Workload, usage_by_job};
use crate::borgcfg::{Borgcfg, output_of};
use crate::interrupt::{Unfinished, is_interrupted, sleep_until};

/// User who submits the jobs.
pub const USER: &str = "fidelity";

/// Local cell that runs until this value is dropped.
#[derive(Debug)]
pub struct LocalCell {
    pub(super) borgcfg: Borgcfg,
    pub(super) borglets: Vec<Borglet>,
    folder: TempDir,
    /// Dropped last: ctrl-c ends the program once the cell is gone.
    _unfinished: Unfinished,
}

#[derive(Deserialize)]
struct Up {
    masters: Vec<String>,
    borglets: Vec<Borglet>,
}

#[derive(Debug, Deserialize)]
pub(super) struct Borglet {
    pub name: String,
    pub address: String,
    pub data: PathBuf,
}

#[derive(Deserialize)]
struct Line {
    at: u64,
    what: String,
    job: Option<String>,
    task: Option<String>,
}

#[derive(Deserialize)]
struct Top {
    tasks: Vec<Task>,
}

#[derive(Deserialize)]
struct Task {
    name: String,
    pid: u32,
    cpu_milli: u64,
    ram_bytes: u64,
    /// Number of processes; 0 until the first sample.
    process_count: u64,
}

impl LocalCell {
    /// Starts a cell of one master and the workload's machines, on ports from `port` on.
    ///
    /// # Errors
    /// If programs are missing, or the cell does not come up. The message says why.
    pub fn start(workload: &Workload, port: u16) -> anyhow::Result<Self> {
        Self::of(workload.machines, port, SAMPLE_EVERY_MS)
    }

    pub(super) fn of(machines: Machines, port: u16, sample_ms: u64) -> anyhow::Result<Self> {
        let borgcfg = Borgcfg::find("", Some(USER))?;
        let folder = tempfile::tempdir().context("cannot create a folder for the cell")?;
        let _unfinished = Unfinished::begin();
        let mut cell = Self { borgcfg, folder, borglets: Vec::new(), _unfinished };
        let mut up = cell.borgcfg.command();
        // The process id keeps the names apart from those of other local cells.
        let prefix = format!("fidelity-{}", std::process::id());
        up.args(["dev", "up", "--masters", "1", "--prefix", &prefix]);
        up.arg("--folder").arg(cell.folder.path().join("cell"));
        up.args(["--port", &port.to_string(), "--borglets", &machines.count.to_string()]);
        up.args(["--cpu", &format!("{}m", machines.cpu.0), "--ram", &machines.ram.0.to_string()]);
        up.args(["--sample-ms", &sample_ms.to_string()]);
        let said: Up = serde_json::from_str(&output_of(&mut up)?).context("borgcfg dev up")?;
        (cell.borgcfg.cell, cell.borglets) = (said.masters.join(","), said.borglets);
        // All machines are on this host, so one that is silent is only slow. Restarting its tasks would distort the result.
        cell.borgcfg.ask(&["settings", "silent_after_ms=86400000"])?;
        Ok(cell)
    }

    fn moments(&self) -> anyhow::Result<Vec<Moment>> {
        let text = self.borgcfg.ask(&["events"])?;
        let mut moments = Vec::new();
        for line in text.lines() {
            let line: Line = serde_json::from_str(line).context("borgcfg events")?;
            let Some(job) = line.job else { continue };
            let what = if line.what.starts_with("job-") { ENDED.to_owned() } else { line.what };
            moments.push(Moment { at_ms: line.at, what, job, task: line.task });
        }
        Ok(moments)
    }

    /// Runs a workload once.
    ///
    /// # Errors
    /// If a job is refused, or does not end within ten minutes.
    pub fn run(&self, workload: &Workload) -> anyhow::Result<Side> {
        let begin = Instant::now();
        let mut waiting = workload.in_order().into_iter().peekable();
        let mut side = Side::default();
        let every = Duration::from_millis(SAMPLE_EVERY_MS);
        let mut next_sample = begin + every;
        loop {
            let due = waiting.peek().map(|job| begin + Duration::from_millis(job.at_ms));
            let next = due.map_or(next_sample, |due| due.min(next_sample));
            ensure!(sleep_until(next), "interrupted");
            while let Some(job) =
                waiting.next_if(|job| begin.elapsed() >= Duration::from_millis(job.at_ms))
            {
                self.borgcfg.send(&["submit"], &job.job).with_context(|| job.job.name.clone())?;
            }
            if Instant::now() < next_sample {
                continue;
            }
            let top: Top =
                serde_json::from_str(&self.borgcfg.ask(&["top"])?).context("borgcfg top")?;
            let sampled = |task: &Task| task.pid != 0 && task.process_count > 0;
            let running = top.tasks.into_iter().filter(sampled);
            side.used.extend(usage_by_job(running.filter_map(|task| {
                let (job, _) = task.name.rsplit_once('/')?;
                Some((job.to_owned(), task.cpu_milli, task.ram_bytes))
            })));
            side.moments = self.moments()?;
            let ended = side.moments.iter().filter(|moment| moment.what == ENDED).count();
            if ended == workload.jobs.len() {
                return Ok(side);
            }
            ensure!(
                begin.elapsed() < Duration::from_millis(super::LONGEST_MS),
                "not all jobs have ended after {} s",
                super::LONGEST_MS / 1000
            );
            next_sample = (next_sample + every).max(Instant::now());
        }
    }
}

impl Drop for LocalCell {
    #[expect(clippy::print_stderr, reason = "nobody else can be told")]
    fn drop(&mut self) {
        if is_interrupted() {
            eprintln!("experiments: interrupted; the real cell is being removed");
        }
        let mut down = self.borgcfg.command();
        down.args(["dev", "down", "--folder"]).arg(self.folder.path().join("cell"));
        // A cell that did not come up has removed itself.
        if let Err(error) = output_of(&mut down)
            && !self.borglets.is_empty()
        {
            // The folder is kept, so that the cell can be ended by hand.
            self.folder.disable_cleanup(true);
            let folder = self.folder.path().join("cell");
            let folder = folder.display();
            eprintln!("experiments: {error:#}: `borgcfg dev down --folder {folder}` ends the cell");
        }
    }
}
