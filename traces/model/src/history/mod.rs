//! Events that reached a cell from outside over time, apart from where its tasks were placed.
//!
//! A recording mixes two kinds of events. Some came from outside: users submitted and killed jobs,
//! machines broke. Others followed from where the scheduler had put the tasks. A [`History`] keeps
//! the first kind, and instead of the second what each task does when it runs: its [`Act`]s. Another
//! scheduler can therefore be given the same work.
//!
//! Times are in microseconds on the trace's own clock.

mod bare_rows;
mod batch_log;
pub mod daemons;
pub mod pieces;
pub mod stored;
mod timeline;

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use cell::{Cell, JobId, MachineId, TaskId};
use serde::{Deserialize, Serialize};

use crate::doctor::Doctor;
use crate::examiner::Examiner;
pub use crate::history::batch_log::{
    BatchLog, DividedRow, JobTerms, PodStart, ReplacementPod, ServiceRow, Start,
};
use crate::keys::TaskKey;
use crate::kinship::Kinship;
use crate::usage::Usage;

/// Number of a task in a history: its position in [`Cell::tasks`].
pub type TaskNumber = u32;

/// Options for reading a history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HistoryOptions {
    /// Time on the trace's clock after which nothing is read.
    pub until_us: u64,
    /// Whether jobs that a controller begins and ends follow that controller. If not, they arrive
    /// and are killed at the recorded times.
    pub follows_parents: bool,
    /// Whether what tasks used is read, if the trace says it. The table is large.
    pub reads_usage: bool,
    /// Whether the trace is read as for a stored run of release 0.6: any job that is larger than a node is split, a type
    /// without `max` has 100 machines, and a `slurm.conf` that stands for a table of machines gives no settings.
    pub is_of_0_6: bool,
}

impl Default for HistoryOptions {
    fn default() -> Self {
        Self { until_us: u64::MAX, follows_parents: true, reads_usage: false, is_of_0_6: false }
    }
}

/// A cell over time.
#[derive(Clone, Debug)]
pub struct History {
    /// The source as given.
    pub source: String,
    /// All machines and tasks that ever appear. States are those at the beginning.
    ///
    /// A task whose limits or priority change has an entry for each version, and so has a task that
    /// was submitted again after it had been killed. The same holds for machines whose capacity
    /// changes.
    pub cell: Cell,
    /// Time of the beginning.
    pub begin_us: u64,
    /// Time of the end.
    pub end_us: u64,
    /// The life of each task, by its number.
    pub lives: Vec<Life>,
    /// The acts of all lives.
    pub acts: Vec<Act>,
    /// Events from outside, sorted.
    pub outside: Vec<Outside>,
    /// Jobs whose end ends other jobs.
    pub families: Vec<Family>,
    /// Machines that are not in the cell at the beginning.
    pub absent: Vec<MachineId>,
    /// How the jobs are related, as far as the trace says it.
    pub kinship: Kinship,
    /// Usage of tasks, if it was read.
    pub usage: Option<Arc<Usage>>,
    /// Whether all tasks of a job get places at once or not at all, unless its [terms](History::terms) say otherwise.
    pub gangs: bool,
    /// The real nodes, if the cell has one machine for all their processors, and one task for each job: see
    /// `traces::reading::MachineForm::Pooled`.
    pub nodes: Arc<[cell::Machine]>,
    /// Placements and evictions by the recorded scheduler, by time, if the trace has them. No policy
    /// sees them.
    pub decisions: Arc<[Decision]>,
    /// Run times that users asked for, by the trace's job ids.
    pub requested_us: Arc<BTreeMap<u64, u64>>,
    /// What the log of a batch system tells beside that.
    pub log: BatchLog,
    /// For jobs that follow others, the ids of these. The tasks of such a job arrive once all tasks of the others have
    /// ended, however they did. A job without tasks that run counts as ended.
    pub dependencies: BTreeMap<u64, Vec<u64>>,
    /// Whether tasks that never ran are held back whatever the options say, as in the replay that this is the workload of.
    pub holds_never_ran: bool,
    /// The name of a synthetic trace, if the source stands for that one as drawn from this history.
    pub generator: Option<String>,
    /// Report on what is odd about the trace.
    pub doctor: Doctor,
    /// SHA-256 in hexadecimal over the names and bytes of the input files.
    pub sha256: String,
    /// Number of each job's first task.
    first_numbers: Vec<TaskNumber>,
    /// What is known of the whole trace, if the history has only some of its jobs.
    whole: Option<pieces::Whole>,
}

/// The life of a task, as far as the task itself decides about it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Life {
    /// The task's identity in the trace.
    pub key: TaskKey,
    /// When the task arrives.
    pub arrival: Arrival,
    /// The task's acts, in [`History::acts`]. After the last one it runs until something ends it.
    pub acts: Range<u32>,
    /// If not 0, the task does not run on after its last act, but repeats this many acts at the end of
    /// `acts`: it fails now and then, for example.
    pub repeated_count: u32,
    /// Whether the task ever ran in the recording. If not, often something that the trace does not
    /// show kept it from running, and its one act has the median length of the acts that finished in
    /// jobs of the same name, or else in its band.
    pub has_run: bool,
    /// The family of which the task is a parent, in [`History::families`].
    pub parent_in: Option<u32>,
}

impl Life {
    /// Returns the time from arrival to end if the task never waits; `None` if it is endless, and
    /// so runs until something else ends it.
    #[must_use]
    pub fn duration_us(&self, acts: &[Act]) -> Option<u64> {
        let own = &acts[self.acts.start as usize..self.acts.end as usize];
        let durations = own.iter().map(|act| act.work_us + act.back_after_us.unwrap_or(0));
        own.last()?.back_after_us.is_none().then(|| durations.sum())
    }

    /// Whether the task ends by finishing, unless something else ends it before.
    #[must_use]
    pub fn finishes(&self, acts: &[Act]) -> bool {
        let last = self.acts.clone().next_back().map(|act| acts[act as usize]);
        last.is_some_and(|act| act.end == ActEnd::Finish && act.back_after_us.is_none())
    }

    /// Returns an act by its position in the life, as an index of [`History::acts`]; `None` if the
    /// task has no more.
    #[must_use]
    pub fn act(&self, position: u32) -> Option<u32> {
        let Range { start, end } = self.acts;
        match (start + position).checked_sub(end) {
            None => Some(start + position),
            Some(_) if self.repeated_count == 0 => None,
            Some(after) => Some(end - self.repeated_count + after % self.repeated_count),
        }
    }
}

/// A decision of the recorded scheduler.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Decision {
    /// The time.
    pub time_us: u64,
    /// The task.
    pub task: TaskNumber,
    /// What was decided.
    pub kind: DecisionKind,
}

/// A kind of recorded decision.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum DecisionKind {
    /// The task starts on this machine; `None` if that is not in the cell.
    Place(Option<MachineId>),
    /// The task is evicted from a machine that stays. The trace does not say why.
    Preempt,
    /// The task is evicted after its machine has left the cell.
    MachineLeft,
}

/// The arrival of a task.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Arrival {
    /// The task is there at the beginning.
    AtBeginning,
    /// [`What::Submit`] brings the task.
    FromOutside,
    /// [`What::Update`] puts the task in the place of an earlier version of it, or its elastic job grows by it.
    ByUpdate,
    /// Another task submits it.
    FromParent {
        /// The other task.
        parent: TaskNumber,
        /// Running time of the other task at that moment, in all runs together.
        after_us: u64,
    },
}

/// A stretch of work, which a task may do in several runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Act {
    /// Running time until the end.
    pub work_us: u64,
    /// How the act ends.
    pub end: ActEnd,
    /// Time from the end until the task waits for a place again; `None` if it never does.
    pub back_after_us: Option<u64>,
}

/// How an act ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum ActEnd {
    /// The task finishes.
    Finish,
    /// The task fails.
    Fail,
    /// The task is killed and submitted again at once.
    Restart,
    /// The task is lost: the end is real, but not its time.
    Lost,
}

/// Something that comes from outside. The order is that in which events of one time happen: what
/// frees room comes before what asks for it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Outside {
    /// The time.
    pub time_us: u64,
    /// The kind of event.
    pub what: What,
}

/// A kind of event from outside.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum What {
    /// A task is killed, whatever it does then.
    Kill(TaskNumber),
    /// A machine leaves the cell.
    Leave(MachineId),
    /// A machine gets another capacity: the second machine takes the place of the first one, which
    /// may have left the cell.
    Resize(MachineId, MachineId),
    /// A machine joins the cell.
    Join(MachineId),
    /// A task gets other limits or another priority: the second task takes the place of the first
    /// one.
    Update(TaskNumber, TaskNumber),
    /// A task arrives.
    Submit(TaskNumber),
}

/// A job whose end ends other jobs, as that of a controller ends its workers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Family {
    /// Tasks that are killed when all tasks of the parent have ended, each with the time between.
    pub kills: Vec<(u64, TaskNumber)>,
}

impl History {
    /// Makes a history of a cell in which nothing happens. A reader then fills in the other fields.
    #[must_use]
    pub fn new(source: &str, cell: Cell) -> Self {
        Self {
            source: source.to_owned(),
            first_numbers: Self::count(&cell),
            cell,
            begin_us: 0,
            end_us: 0,
            lives: Vec::new(),
            acts: Vec::new(),
            outside: Vec::new(),
            families: Vec::new(),
            absent: Vec::new(),
            kinship: Kinship::default(),
            usage: None,
            gangs: false,
            nodes: Arc::default(),
            decisions: Arc::default(),
            requested_us: Arc::default(),
            log: BatchLog::default(),
            dependencies: BTreeMap::new(),
            holds_never_ran: false,
            generator: None,
            doctor: Doctor::default(),
            whole: None,
            sha256: String::new(),
        }
    }

    /// Adds to the report on the trace.
    pub fn examine(&mut self, add: impl FnOnce(&mut Examiner)) {
        let mut examiner = Examiner::of(std::mem::take(&mut self.doctor));
        add(&mut examiner);
        self.doctor = examiner.finish();
    }

    /// Returns the number of each job's first task.
    #[must_use]
    pub fn first_numbers(&self) -> &[TaskNumber] {
        &self.first_numbers
    }

    /// Returns the number of a task.
    ///
    /// # Panics
    /// If the cell has no such job.
    #[must_use]
    pub fn number(&self, task: TaskId) -> TaskNumber {
        self.first_numbers[task.job.index()] + task.position
    }

    /// Returns the ids of all tasks, by their numbers.
    #[must_use]
    pub fn ids(&self) -> Vec<TaskId> {
        self.cell.tasks().map(|(id, ..)| id).collect()
    }

    /// Returns for each version of a task the first version in the same life.
    #[must_use]
    pub fn first_versions(&self) -> Vec<TaskNumber> {
        let mut first_of: Vec<TaskNumber> = (0..).take(self.lives.len()).collect();
        // Few tasks have a second version. Those of one task are in their order.
        let later = self.lives.iter().filter(|life| life.arrival == Arrival::ByUpdate);
        let mut newest: BTreeMap<TaskKey, Option<TaskNumber>> =
            later.map(|life| (life.key, None)).collect();
        if newest.is_empty() {
            return first_of;
        }
        for (number, life) in (0..).zip(&self.lives) {
            if let Some(newest) = newest.get_mut(&life.key) {
                if life.arrival == Arrival::ByUpdate {
                    first_of[number as usize] = newest.unwrap_or(number);
                } else {
                    *newest = Some(number);
                }
            }
        }
        first_of
    }

    /// Brings the numbers of tasks up to date after jobs were added at the end of the cell.
    pub fn renumber(&mut self) {
        self.first_numbers = Self::count(&self.cell);
    }

    /// Makes a job of the cell of each task of some jobs of the trace. Beside gangs, the scheduler takes every job for one.
    pub fn split_jobs(&mut self, is_split: impl Fn(u64) -> bool) {
        let jobs = self.cell.jobs.iter().zip(&self.first_numbers).flat_map(|(job, &first)| {
            let size =
                if is_split(self.lives[first as usize].key.job) { 1 } else { job.tasks.len() };
            job.tasks
                .chunks(size)
                .map(|tasks| cell::Job { tasks: tasks.to_vec().into(), ..job.clone() })
        });
        self.cell.jobs = jobs.collect();
        self.renumber();
    }

    /// Computes the number of each job's first task.
    fn count(cell: &Cell) -> Vec<TaskNumber> {
        let mut next = 0;
        let first = |job: &cell::Job| {
            let first = next;
            next += u32::try_from(job.tasks.len()).expect("a cell holds fewer than 2^32 tasks");
            first
        };
        cell.jobs.iter().map(first).collect()
    }

    /// Returns the job of a task.
    ///
    /// # Panics
    /// If there is no such task.
    #[must_use]
    pub fn job_of(&self, task: TaskNumber) -> JobId {
        let next = self.first_numbers.partition_point(|&first| first <= task);
        JobId::from_index(next.checked_sub(1).expect("the first job has the first task"))
    }
}
