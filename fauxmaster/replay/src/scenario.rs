//! The settings of a replay that say how it begins, how it ends and who decides when.

use std::collections::BTreeMap;
use std::num::NonZeroU64;
use std::sync::Arc;

use cell::JobId;
use cell::cost::Series;
use cell::queue::{QueueSettings, Rack};
use scheduler::ClusterAutoscaler;
use traces_model::history::History;
use traces_model::usage::Usage;

use crate::fewest::Probe;
use crate::speeds::Speeds;

/// The state from which a replay begins.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Start {
    /// The initial tasks run on their recorded machines.
    #[default]
    Recorded,
    /// The initial tasks arrive together, and the policy places them without decision time. Pinned
    /// tasks stay on their machines.
    Empty,
}

impl Start {
    /// Returns `recorded` or `empty`.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Recorded => "recorded",
            Self::Empty => "empty",
        }
    }
}

/// Simulated time that the scheduler takes for a job: `job_us + task_us` × its new tasks.
///
/// Source: Omega (EuroSys '13) §4.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DecisionTime {
    /// Time for each job.
    pub job_us: u64,
    /// Time for each task.
    pub task_us: u64,
}

/// What makes a claim on a machine a conflict.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Conflicts {
    /// The task no longer fits there.
    #[default]
    Fine,
    /// Also any other task that has started there since the snapshot.
    Coarse,
}

/// What a transaction with a conflict leaves.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Commit {
    /// Its other claims. Gangs are all or nothing anyway.
    #[default]
    Incremental,
    /// Nothing.
    AllOrNothing,
}

/// Schedulers that plan jobs on snapshots and commit them optimistically.
///
/// Source: Omega (EuroSys '13) §3.4.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Schedulers {
    /// Number of batch schedulers beside one for services; with 0, that one is monolithic.
    pub batch_count: u16,
    /// Decision time for services, if it is not [`Scenario::decision_time`].
    pub service_time: Option<DecisionTime>,
    /// How conflicts are detected.
    pub conflicts: Conflicts,
    /// How transactions are committed.
    pub commit: Commit,
}

/// The batch queue of a replay.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Queueing {
    /// The discipline, which has to exist, and its settings. Under one, a job ends at its requested time.
    pub settings: QueueSettings,
    /// Whether the discipline sees true run times even where a time was requested.
    pub is_oracle: bool,
    /// Running time that a preemption adds to a task, under [`AfterEviction::Continue`](crate::AfterEviction).
    pub preemption_us: u64,
    /// The wish of all gangs for one rack.
    pub rack: Option<Rack>,
    /// Whether users take turns also where the queue is FIFO by default: under a Kubernetes policy, with their gangs, and at Omega's
    /// schedulers.
    pub takes_turns: bool,
}

/// Migration of running tasks, so that one that fits nowhere can start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Migration {
    /// Running time that a move adds to its task.
    pub cost_us: u64,
    /// Most moves in each hour of the trace's clock; `None`: one for each machine.
    pub budget: Option<u64>,
    /// Whether a moved task also loses its work since its last checkpoint, unless it is a replica of a service.
    pub restarts: bool,
}

/// Random failures of machines and racks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Outages {
    /// The mean time for which a machine is up before it fails by itself.
    pub machine_mtbf_us: Option<u64>,
    /// The mean time between two failures of one rack.
    pub rack_mtbf_us: Option<u64>,
    /// The time from a failure until the machine is back.
    pub repair_us: u64,
}

/// Settings of a replay beside its [`Options`](crate::Options).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Scenario {
    /// The initial state.
    pub start: Start,
    /// Whether the replay ends when nothing arrives any more and no finite task runs or can start,
    /// instead of at the end of the history.
    pub drains: bool,
    /// The scheduler's decision time; none by default.
    pub decision_time: DecisionTime,
    /// Whether the trace's own [decisions](traces_model::history::History::decisions) take the place of
    /// the policy.
    pub is_recorded: bool,
    /// The schedulers of arriving jobs; by default, the policy's passes place them like all others.
    pub schedulers: Option<Schedulers>,
    /// The batch queue.
    pub queueing: Queueing,
    /// Migration; by default only a policy's timer moves tasks.
    pub migration: Option<Migration>,
    /// What a [search for the fewest machines](crate::fewest) asks of this replay.
    pub probe: Option<Probe>,
    /// Whether tasks queue as in a live cell: a victim is away while it stops and keeps its turn, time limits always hold, no
    /// discipline knows a true run time unasked, and without a discipline only gangs wait in the batch queue.
    pub has_master_rules: bool,
    /// Whether Borg's rule breaks ties between victims by run time, and users keep their turns between passes, as under version 6 of the live cell's rules.
    pub has_rules_6: bool,
    /// Where the search of `least-loss+optimizer` reports its results, so that a test can check them.
    pub search_log: Option<optimizer_search::least_loss::SearchLog>,
    /// Time for which a task keeps its room after a preemption, or at its time limit.
    pub grace_us: u64,
    /// Time from a task's having its room to its start.
    pub start_delay_us: u64,
    /// The speeds of tasks by their places, which were [applied](Speeds::apply) to the history; by default all are 1.
    pub speeds: Option<Arc<Speeds>>,
    /// Whether a task slows down when its machine cannot give it the CPU that it demands.
    pub has_cpu_contention: bool,
    /// Running time between two checkpoints of a task, to the last of which [`AfterEviction::Restart`](crate::AfterEviction)
    /// takes it back.
    pub checkpoint_every_us: Option<NonZeroU64>,
    /// What rents and returns machines, unless the policy has a hook for that.
    pub autoscaler: Option<ClusterAutoscaler>,
    /// The mean of the exponential time after which a spot machine is taken away.
    pub spot_life_us: Option<u64>,
    /// How many spot machines of a type can be had.
    pub spot_supply: Arc<BTreeMap<String, Series>>,
    /// Whether power rises with the square root of a machine's load, instead of linearly.
    pub has_sqrt_power: bool,
    /// The load that the power of a machine with GPUs follows.
    pub power_load: PowerLoad,
    /// Whether time limits hold even without a discipline and the master's rules.
    pub has_time_limits: bool,
    /// Grams of CO₂ for a kilowatt-hour.
    pub carbon: Option<Arc<Series>>,
    /// Whether every event is checked against the invariants. The first violation stops the replay.
    pub checks_invariants: bool,
    /// Whether the history is a job table, whose tasks are pods even if each has one core.
    pub is_job_table: bool,
    /// The failures that are added to those of the trace.
    pub outages: Option<Outages>,
    /// Whether the replay measures how much of a service one machine and one rack hold.
    pub measures_exposure: bool,
    /// Usage that only the metrics of harm see, for a history that has none.
    pub usage_for_metrics: Option<Arc<Usage>>,
    /// Whether a task may use more CPU than it requests, as it may if its request was right-sized.
    pub allows_bursts: bool,
    /// Whether the usage that no table has is modelled even without reclamation.
    pub models_usage: bool,
    /// Whether the measured usage of a batch task follows its progress, and not the trace's clock.
    pub usage_follows_progress: bool,
    /// The time at which the averages over time end, if the replay goes on after it. It has no effect within the warm-up.
    pub averages_end_us: Option<u64>,
    /// Whether this is a stored run of release 0.6 or earlier. There, a job waits only until its first task starts, a task that
    /// is queued again counts as another one, each pass of round-robin begins with the user of the oldest task, and a policy
    /// sees no usage that follows progress.
    pub is_of_0_6: bool,
}

/// The load of a machine with GPUs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum PowerLoad {
    /// The share of its CPU that is in use.
    #[default]
    Cpu,
    /// The share of its GPUs that running tasks hold.
    Gpus,
    /// The higher of the two.
    Busier,
}

impl Scenario {
    /// The name of the trace's own scheduler among policies.
    pub const RECORDED: &str = "recorded";

    /// Whether a task of this job has progress to lose. The run time of a job that the trace calls a service is its lifetime.
    pub(crate) fn has_progress(&self, history: &History, job: JobId) -> bool {
        let key =
            || history.lives[history.number(cell::TaskId { job, position: 0 }) as usize].key.job;
        self.is_of_0_6 || !history.log.services.contains(&crate::what_if::original_job(key()))
    }

    /// Whether a migration throws away the progress of a task of this job.
    pub(crate) fn move_restarts(&self, history: &History, job: JobId) -> bool {
        self.migration.is_some_and(|migration| migration.restarts) && !history.is_service(job)
    }
}
