//! Builds a [`History`] from jobs whose tasks each run once.
//!
//! In: machines, and jobs with their arrival and what their tasks do when they run, in any order.
//! Out: a history that begins when the first job arrives. Logs of batch systems and pod lists tell
//! no more about a task than this.

use std::collections::{BTreeSet, HashMap};
use std::ops::Range;

use cell::{
    Band, Cell, CowVec, Job, JobKind, Machine, MachineId, Priority, Resources, Task, UserId,
};

use crate::error::TraceError;
use crate::history::{
    Act, ActEnd, Arrival, History, HistoryOptions, Life, Outside, TaskNumber, What,
};
use crate::keys::{TaskKey, small};

/// Maximum number of tasks in a history. Our own limit: four times the largest trace that we know,
/// so that a slip of the pen is an error and does not fill the memory.
pub const TASK_COUNT_MAX: u64 = 50_000_000;

/// Less than the memory that a replay takes for each task.
const TASK_BYTES_MIN: usize = 400;

/// Most tasks of a job that shares them with equal jobs, and most lists that are kept for that. Our choices.
const SHARED_TASKS_MAX: usize = 8;
const SHARED_LISTS_MAX: usize = 1 << 16;

/// What readers say about [`Run::Never`].
pub const NEVER_STARTED: &str =
    "jobs that never started, held back unless you add --never-ran offer";

/// Behaviour of a job's tasks when they run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Run {
    /// Tasks run for this long and end.
    Ends {
        /// The running time.
        work_us: u64,
        /// How the run ends.
        end: ActEnd,
    },
    /// Tasks run until something else ends them.
    Endless,
    /// Tasks ran, but nothing tells for how long.
    Unmeasured,
    /// Tasks never ran.
    Never,
}

/// Returns a job of tasks that are all alike.
pub fn job_of_alike(
    name: String,
    user: UserId,
    priority: Priority,
    task_count: u32,
    limit: Resources,
) -> Job {
    Job {
        name,
        kind: JobKind::Job,
        user,
        priority,
        constraints: Vec::new(),
        different_machines: false,
        spread: Vec::new(),
        packages: BTreeSet::new(),
        ports: Vec::new(),
        alloc_set: None,
        tied_to_machines: false,
        max_disrupted: None,
        tasks: (0..task_count).map(|index| Task::new(index, limit)).collect(),
    }
}

/// A job's way through the recording.
#[derive(Clone, Copy, Debug)]
pub struct Submission {
    /// Number of the job in the trace. Several jobs of the cell may have the same one.
    pub number: u64,
    /// Time at which the job arrived.
    pub at_us: u64,
    /// Arrival of the job in a replay: [`Arrival::FromOutside`] or [`Arrival::FromParent`].
    pub arrival: Arrival,
    /// What the job's tasks do when they run.
    pub run: Run,
    /// Time at which somebody killed the job.
    pub killed_us: Option<u64>,
    /// Latest time that the trace tells about the job.
    pub last_us: u64,
}

/// The jobs so far.
#[derive(Debug)]
pub struct Submissions {
    /// The machines, users and jobs.
    pub cell: Cell,
    until_us: u64,
    lives: Vec<Life>,
    acts: Vec<Act>,
    outside: Vec<Outside>,
    absent: Vec<MachineId>,
    /// Number of tasks by the numbers of their jobs. Only used for lookups, never iterated.
    task_counts: HashMap<u64, u32>,
    /// The highest number so far, and its tasks. While numbers ascend, the map stays empty.
    highest: Option<(u64, u32)>,
    /// Tasks of earlier jobs, by their number and the first one's CPU, RAM and GPUs. Never iterated.
    shared: foldhash::HashMap<[u64; 4], CowVec<Task>>,
    /// Run lengths of the jobs that finished, by band.
    finished: [Vec<u64>; Band::ALL.len()],
    /// Tasks whose run length is unknown, by job.
    unmeasured: Vec<(Range<usize>, Band)>,
    /// Earliest arrival of a job that is read, and of one that comes too late to be read.
    first_us: Option<u64>,
    first_late_us: Option<u64>,
    last_us: u64,
}

impl Submissions {
    /// Begins without machines and jobs.
    pub fn new(options: HistoryOptions) -> Self {
        Self {
            cell: Cell::default(),
            until_us: options.until_us,
            lives: Vec::new(),
            acts: Vec::new(),
            outside: Vec::new(),
            absent: Vec::new(),
            task_counts: HashMap::new(),
            highest: None,
            shared: Default::default(),
            finished: Default::default(),
            unmeasured: Vec::new(),
            first_us: None,
            first_late_us: None,
            last_us: 0,
        }
    }

    /// Sets the machines that are there from the beginning, before any other is added.
    pub fn set_machines(&mut self, machines: Vec<Machine>) {
        self.cell.machines = machines.into();
    }

    /// Adds a machine that joins the cell at this time; at time 0 it is there from the beginning.
    pub fn add_machine(&mut self, machine: Machine, joins_us: u64) {
        let id = MachineId::from_index(self.cell.machines.len());
        self.cell.machines.push(machine);
        if joins_us > 0 {
            self.absent.push(id);
            self.outside.push(Outside { time_us: joins_us, what: What::Join(id) });
        }
    }

    /// Returns whether a job that arrives at this time is read. If not, it need not be added.
    pub fn is_in_time(&mut self, at_us: u64) -> bool {
        let is_in_time = at_us <= self.until_us;
        if !is_in_time {
            self.first_late_us = Some(self.first_late_us.map_or(at_us, |first| first.min(at_us)));
        }
        is_in_time
    }

    /// Checks that a job of so many tasks may be added. The error completes a message about it.
    pub fn check_room(&self, task_count: u64) -> Result<(), String> {
        if self.lives.len() as u64 + task_count <= TASK_COUNT_MAX {
            return Ok(());
        }
        Err(format!("more than {TASK_COUNT_MAX} tasks in all: end the replay earlier"))
    }

    /// Adds a job. Returns the number of its first task.
    pub fn add(&mut self, job: Job, of: Submission) -> TaskNumber {
        let first = self.add_tasks(job.tasks.len(), job.priority, of);
        self.push_job(job);
        first
    }

    /// Adds a job to the cell alone. Small jobs with equal tasks share these, which halves a long list of jobs.
    pub fn push_job(&mut self, mut job: Job) {
        if let Some(first) = job.tasks.first().filter(|_| job.tasks.len() <= SHARED_TASKS_MAX) {
            let Resources { cpu, ram, gpu, .. } = first.limit;
            let key = [job.tasks.len() as u64, cpu.0, ram.0, gpu.total().0];
            if let Some(known) = self.shared.get(&key).filter(|it| **it == job.tasks) {
                job.tasks = known.clone();
            } else if self.shared.len() < SHARED_LISTS_MAX {
                self.shared.insert(key, job.tasks.clone());
            }
        }
        self.cell.jobs.push(job);
    }

    /// Makes room for so many more tasks. The error says that a replay of them would run out of memory.
    pub fn reserve(&mut self, task_count: u64) -> Result<(), String> {
        let count = usize::try_from(task_count).unwrap_or(usize::MAX);
        // Address space alone is asked for, and given back.
        let mut trial: Vec<[u8; TASK_BYTES_MIN]> = Vec::new();
        if trial.try_reserve_exact(count).is_err() {
            return Err(format!(
                "its {task_count} tasks need more memory than there is: end the replay earlier"
            ));
        }
        drop(std::hint::black_box(trial));
        self.lives.reserve_exact(count);
        self.outside.reserve_exact(count);
        Ok(())
    }

    /// Adds the lives of tasks that the caller adds to the cell. Returns the number of the first.
    pub fn add_tasks(&mut self, count: usize, priority: Priority, of: Submission) -> TaskNumber {
        let Submission { number, at_us, arrival, run, killed_us, last_us } = of;
        self.first_us = Some(self.first_us.map_or(at_us, |first| first.min(at_us)));
        self.last_us = self.last_us.max(last_us).max(at_us);
        let first = self.lives.len();
        // All tasks of the job share one act.
        let first_act = small(self.acts.len());
        let band = priority.band();
        match run {
            Run::Ends { work_us, end } => {
                self.acts.push(Act { work_us, end, back_after_us: None });
                if end == ActEnd::Finish {
                    self.finished[band as usize].push(work_us);
                }
            }
            Run::Endless => {}
            Run::Unmeasured | Run::Never => {
                self.unmeasured.push((first..first + count, band));
            }
        }
        let acts = first_act..small(self.acts.len());
        let next_index = match &mut self.highest {
            highest if self.task_counts.is_empty() && highest.is_none_or(|it| it.0 <= number) => {
                &mut highest.insert(highest.filter(|it| it.0 == number).unwrap_or((number, 0))).1
            }
            _ => {
                if self.task_counts.is_empty() {
                    self.task_counts
                        .extend(self.lives.iter().map(|it| (it.key.job, it.key.index + 1)));
                }
                self.task_counts.entry(number).or_default()
            }
        };
        for task in (small(first)..).take(count) {
            self.lives.push(Life {
                key: TaskKey { job: number, index: *next_index },
                arrival,
                acts: acts.clone(),
                repeated_count: 0,
                has_run: run != Run::Never,
                parent_in: None,
            });
            *next_index += 1;
            if arrival == Arrival::FromOutside {
                self.outside.push(Outside { time_us: at_us, what: What::Submit(task) });
            }
            if let Some(killed_us) = killed_us {
                // Kills come before arrivals of the same time, and this one must come after.
                let time_us = killed_us.max(at_us + 1);
                self.outside.push(Outside { time_us, what: What::Kill(task) });
            }
        }
        small(first)
    }

    /// Returns the identity in the trace of a task that was added.
    pub fn key(&self, task: TaskNumber) -> TaskKey {
        self.lives[task as usize].key
    }

    /// Adds lives like the last one, by which its elastic job may grow.
    pub fn add_spare_tasks(&mut self, count: u32) {
        let Some(last) = self.lives.last().cloned() else { return };
        if let Some((lives, _)) =
            self.unmeasured.last_mut().filter(|it| it.0.end == self.lives.len())
        {
            lives.end += count as usize;
        }
        let keys = (1..=count).map(|more| TaskKey { index: last.key.index + more, ..last.key });
        self.lives.extend(keys.map(|key| Life { key, arrival: Arrival::ByUpdate, ..last.clone() }));
    }

    /// Builds everything but the report and the hash.
    ///
    /// # Errors
    /// If there is no machine or no job.
    pub fn finish(mut self, source: &str) -> Result<History, TraceError> {
        let given = source.to_owned();
        if self.cell.machines.is_empty() {
            return Err(TraceError::Empty { given, what: "machine" });
        }
        let machines = self.cell.machines.iter().map(|it| it.capacity.cpu.0.max(it.capacity.ram.0));
        let tasks = self.cell.tasks().map(|(.., it)| it.limit.cpu.0.max(it.limit.ram.0));
        if machines.fold(0, u64::saturating_add).max(tasks.fold(0, u64::saturating_add)) >= 1 << 63
        {
            let problem =
                "its machines or its tasks have 8 EiB or more in all: check the units".to_owned();
            return Err(TraceError::BadSource { given, problem });
        }
        let Some(begin_us) = self.first_us else {
            return Err(match self.first_late_us {
                None => TraceError::Empty { given, what: "job" },
                Some(first_us) => {
                    let problem = format!(
                        "no job arrives within {} s; the first comes at {} s",
                        self.until_us / 1_000_000,
                        first_us / 1_000_000
                    );
                    TraceError::BadSource { given, problem }
                }
            });
        };
        self.imagine_acts();
        let until_us = self.until_us;
        self.outside.retain(|outside| outside.time_us <= until_us);
        for outside in &mut self.outside {
            outside.time_us = outside.time_us.max(begin_us);
        }
        self.outside.sort_unstable();
        let mut history = History::new(source, self.cell);
        history.begin_us = begin_us;
        history.end_us = self.last_us.min(until_us);
        history.lives = self.lives;
        history.acts = self.acts;
        history.outside = self.outside;
        history.absent = self.absent;
        Ok(history)
    }

    /// Gives tasks whose run length is unknown an act of the median length of those that finished in
    /// their band. If none did, they run until something else ends them.
    fn imagine_acts(&mut self) {
        let mut act_of = [None; Band::ALL.len()];
        for (lives, band) in std::mem::take(&mut self.unmeasured) {
            let works = &mut self.finished[band as usize];
            if act_of[band as usize].is_none() && !works.is_empty() {
                works.sort_unstable();
                let work_us = works[works.len() / 2];
                act_of[band as usize] = Some(small(self.acts.len()));
                self.acts.push(Act { work_us, end: ActEnd::Finish, back_after_us: None });
            }
            if let Some(act) = act_of[band as usize] {
                self.lives[lives].iter_mut().for_each(|life| life.acts = act..act + 1);
            }
        }
    }
}
