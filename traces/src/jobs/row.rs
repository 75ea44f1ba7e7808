//! One row of a table of jobs.

use cell::{Band, Priority};
use serde::{Deserialize, Serialize};
use traces_model::history::ActEnd;
use traces_model::scale::priority_of;
use traces_model::submissions::Run;

/// A job as its row states it. Times are in microseconds.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct JobRow {
    /// Position in the files of its table.
    pub(crate) file: u32,
    pub(crate) line: u64,
    pub(crate) name: String,
    /// Numbers in the [`Names`](super::read::Names) of its table.
    pub(crate) user: u32,
    pub(crate) account: u32,
    pub(crate) partition: u32,
    /// What it asks of its nodes, as Slurm's `--constraint` has it.
    pub(crate) features: u32,
    /// The type of GPU that it asks for, or several with bars between them.
    pub(crate) gpu_type: Option<Box<str>>,
    /// Rows of one service are tasks of one job.
    pub(crate) service: u32,
    /// Whether the rows of its service start together.
    pub(crate) is_component: bool,
    /// The machines that it ran on, as a host list of Slurm's.
    pub(crate) hosts: u32,
    /// When it entered the queue, which may be later than its submission.
    pub submit: Option<u64>,
    /// When it started.
    pub start: Option<u64>,
    pub(crate) end: Option<u64>,
    /// How long it ran.
    pub duration: Option<u64>,
    /// What the job does if it has no duration.
    pub(crate) otherwise: Run,
    /// Whether it ended with a failure.
    pub has_failed: bool,
    pub(crate) requested: Option<u64>,
    /// Of each task; of the whole job if that states its nodes.
    pub milli_cpu: Option<u64>,
    /// In bytes, and like `milli_cpu`.
    pub ram: Option<u64>,
    /// In thousandths of a GPU, and like `milli_cpu`.
    pub milli_gpu: u64,
    pub(crate) disk: u64,
    /// The number of its tasks.
    pub tasks: u32,
    /// The number of nodes that it asks for.
    pub nodes: u32,
    /// Whether the table states that number.
    pub(crate) states_nodes: bool,
    /// `None`: only the parts of a job that spans nodes start together.
    pub(crate) is_gang: Option<bool>,
    /// Most tasks on one machine; 0 for any number.
    pub(crate) per_machine: u32,
    pub(crate) priority: Priority,
    pub(crate) after: Vec<String>,
    pub(crate) kind: u32,
    /// The work, in the place of a duration.
    pub(crate) steps: Option<u64>,
    /// Least and greatest number of tasks of an elastic job.
    pub(crate) bounds: Option<[u32; 2]>,
    /// The job's row in the extra columns of its table.
    pub(crate) extra_row: Option<u32>,
}

impl JobRow {
    /// Returns a job of one task in the production band, which nobody preempts.
    pub(crate) fn new(line: u64, name: String) -> Self {
        Self {
            file: 0,
            line,
            name,
            user: 0,
            account: 0,
            partition: 0,
            features: 0,
            gpu_type: None,
            service: 0,
            is_component: false,
            hosts: 0,
            submit: None,
            start: None,
            end: None,
            duration: None,
            otherwise: Run::Unmeasured,
            has_failed: false,
            requested: None,
            milli_cpu: None,
            ram: None,
            milli_gpu: 0,
            disk: 0,
            tasks: 1,
            nodes: 1,
            states_nodes: false,
            is_gang: None,
            per_machine: 0,
            priority: priority_of(Band::Production),
            after: Vec::new(),
            kind: 0,
            steps: None,
            bounds: None,
            extra_row: None,
        }
    }

    /// Returns what the job does when it runs.
    pub fn run(&self) -> Run {
        let end = if self.has_failed { ActEnd::Fail } else { ActEnd::Finish };
        self.steps.or(self.duration).map_or(self.otherwise, |work_us| Run::Ends { work_us, end })
    }
}
