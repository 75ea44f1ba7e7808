//! Builds a [`History`] from jobs whose tasks each run once.
//!
//! In: machines, and jobs with their arrival and what their tasks do when they run, in any order.
//! Out: a history that begins when the first job arrives. Logs of batch systems and pod lists tell
//! no more about a task than this. A reader of a long trace takes the jobs out in [pieces](Submissions::take_piece).

use std::collections::{BTreeSet, HashMap};
use std::ops::Range;

use cell::{
    Band, Cell, CowVec, Job, JobKind, Machine, MachineId, Priority, Resources, Task, UserId,
};

use serde::{Deserialize, Serialize};

use crate::error::TraceError;
use crate::history::pieces::{Fold, Piece, fold_sizes};
use crate::history::{
    Act, ActEnd, Arrival, History, HistoryOptions, Life, Outside, TaskNumber, What,
};
use crate::keys::{TaskKey, small};

/// Maximum number of tasks in a history. Our own limit: four times the largest trace that we know,
/// so that a slip of the pen is an error and does not fill the memory.
pub const TASK_COUNT_MAX: u64 = 50_000_000;

/// Most tasks of a job that shares them with equal jobs, and most lists that are kept for that. Our choices.
const SHARED_TASKS_MAX: usize = 8;
const SHARED_LISTS_MAX: usize = 1 << 16;

/// What readers say about [`Run::Never`].
pub const NEVER_STARTED: &str =
    "jobs that never started, held back unless you add --never-ran offer";

/// Behaviour of a job's tasks when they run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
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
        service: None,
        tasks: (0..task_count).map(|index| Task::new(index, limit)).collect(),
    }
}

/// Adds so many equal tasks to the folded tasks of a job, whose real tasks `task_count` counts.
pub fn push_folded(tasks: &mut Vec<Task>, task_count: &mut u32, limit: Resources, count: u32) {
    for size in fold_sizes(count) {
        tasks.push(Task::new(*task_count, limit));
        *task_count += size;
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
    /// The number of equal tasks for which each life stands.
    fold_sizes: Vec<u32>,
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
    /// Whether `finished` has the jobs that are still to be added too.
    foresees: bool,
    /// The CPU or the memory of all tasks in the pieces that were taken, whichever is more for each.
    taken_amount: u64,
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
            fold_sizes: Vec::new(),
            acts: Vec::new(),
            outside: Vec::new(),
            absent: Vec::new(),
            task_counts: HashMap::new(),
            highest: None,
            shared: Default::default(),
            finished: Default::default(),
            foresees: false,
            taken_amount: 0,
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

    /// Announces a job that will be added. A reader that takes pieces has to announce all jobs first, because a task
    /// without a run time gets the median of the whole trace.
    pub fn foresee(&mut self, priority: Priority, run: Run) {
        self.foresees = true;
        if let Run::Ends { work_us, end: ActEnd::Finish } = run {
            self.finished[priority.band() as usize].push(work_us);
        }
    }

    /// Adds the lives of tasks that the caller adds to the cell. Returns the number of the first.
    pub fn add_tasks(&mut self, count: usize, priority: Priority, of: Submission) -> TaskNumber {
        self.add_folds(std::iter::repeat_n(1, count), priority, of)
    }

    /// Adds a job of equal tasks, of which `job` has the first. Returns the number of that task among the folded ones.
    pub fn add_folded(&mut self, mut job: Job, task_count: u32, of: Submission) -> TaskNumber {
        let mut tasks = Vec::new();
        push_folded(&mut tasks, &mut 0, job.tasks[0].limit, task_count);
        job.tasks = tasks.into();
        let first = self.add_folds(fold_sizes(task_count), job.priority, of);
        self.push_job(job);
        first
    }

    /// Does the same as [`Submissions::add_tasks`] for tasks that each stand for so many equal ones.
    pub fn add_folds(
        &mut self,
        sizes: impl Iterator<Item = u32>,
        priority: Priority,
        of: Submission,
    ) -> TaskNumber {
        let Submission { number, at_us, arrival, run, killed_us, last_us } = of;
        self.first_us = Some(self.first_us.map_or(at_us, |first| first.min(at_us)));
        self.last_us = self.last_us.max(last_us).max(at_us);
        let first = self.lives.len();
        self.fold_sizes.extend(sizes);
        let count = self.fold_sizes.len() - first;
        // All tasks of the job share one act.
        let first_act = small(self.acts.len());
        let band = priority.band();
        match run {
            Run::Ends { work_us, end } => {
                self.acts.push(Act { work_us, end, back_after_us: None });
                if end == ActEnd::Finish && !self.foresees {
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
                    let folds = self.lives.iter().zip(&self.fold_sizes);
                    self.task_counts
                        .extend(folds.map(|(life, size)| (life.key.job, life.key.index + size)));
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
            *next_index += self.fold_sizes[task as usize];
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
        let next_index = last.key.index + self.fold_sizes[self.lives.len() - 1];
        let keys = (next_index..next_index + count).map(|index| TaskKey { index, ..last.key });
        self.fold_sizes.resize(self.lives.len() + count as usize, 1);
        self.lives.extend(keys.map(|key| Life { key, arrival: Arrival::ByUpdate, ..last.clone() }));
    }

    /// Returns the number of folded tasks that have not been taken.
    pub fn fold_count(&self) -> usize {
        self.lives.len()
    }

    /// Takes out the jobs so far, which get these places. No later job may share an id with them, or follow them.
    pub fn take_piece(&mut self, places: impl Iterator<Item = u64>) -> Piece {
        self.imagine_acts();
        let jobs = std::mem::take(&mut self.cell.jobs);
        let mut piece = Piece::of(History::new("", Cell { jobs, ..Cell::default() }));
        let of_tasks = piece
            .history
            .cell
            .jobs
            .iter()
            .zip(places)
            .flat_map(|(job, place)| job.tasks.iter().map(move |task| (place, task)));
        piece.folds.clear();
        for ((place, task), count) in of_tasks.zip(self.fold_sizes.drain(..)) {
            let amount = task.limit.cpu.0.max(task.limit.ram.0).saturating_mul(count.into());
            self.taken_amount = self.taken_amount.saturating_add(amount);
            piece.folds.push(Fold { place, count });
        }

        let events = self.outside.extract_if(.., |event| event.what.task().is_some());
        piece.history.outside = events.filter(|event| event.time_us <= self.until_us).collect();
        self.outside.shrink_to_fit();
        piece.history.outside.sort_unstable();
        piece.history.lives = std::mem::take(&mut self.lives);
        piece.history.acts = std::mem::take(&mut self.acts);
        (self.task_counts, self.highest, self.shared) = Default::default();
        piece
    }

    /// Builds everything but the report and the hash, with the jobs that have not been taken.
    ///
    /// # Errors
    /// If there is no machine or no job.
    pub fn finish(mut self, source: &str) -> Result<History, TraceError> {
        let given = source.to_owned();
        if self.cell.machines.is_empty() {
            return Err(TraceError::Empty { given, what: "machine" });
        }
        let Piece { mut history, .. } = self.take_piece(0..).unfolded();
        let machines = self.cell.machines.iter().map(|it| it.capacity.cpu.0.max(it.capacity.ram.0));
        if machines.fold(0, u64::saturating_add).max(self.taken_amount) >= 1 << 63 {
            let problem =
                "its machines or its tasks have 8 EiB or more in all: check the units".to_owned();
            return Err(TraceError::BadSource { given, problem: problem.into() });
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
                    TraceError::BadSource { given, problem: problem.into() }
                }
            });
        };
        let until_us = self.until_us;
        self.outside.retain(|outside| outside.time_us <= until_us);
        for outside in &mut self.outside {
            outside.time_us = outside.time_us.max(begin_us);
        }
        if !self.outside.is_empty() {
            history.outside.append(&mut self.outside);
            history.outside.sort_unstable();
        }
        history.source = given;
        history.cell = Cell { jobs: history.cell.jobs, ..self.cell };
        history.begin_us = begin_us;
        history.end_us = self.last_us.min(until_us);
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
