//! The options of a replay. A field here is an option of the command line, of studies and of Python, and a part of the key
//! of checkpoints and stored runs.

use std::sync::LazyLock;

use clap::{Args, Command, FromArgMatches, ValueEnum};
use replay::Autoscaling;
use scheduler::Ordering;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use super::choices::{
    AfterEvictionName, AveragesEnd, ChildrenName, CommitName, ConflictsName, InitialState,
    NeverRanName, PreemptionName, Preset, RackName, ReclaimName, RulesName, UsageClock,
};
use super::defaults::Edition;
use super::queues;
use super::renting::{AutoscalerName, PowerModelName};
use super::values::{
    AwayArg, BandRatioArg, BandSharesArg, DecisionTimeArg, FactorArg, LoadArg, MoveCostArg,
    RightSizeArg, SchedulersArg, ShareArg, TimeArg, steps,
};
use crate::args::{AccountingName, QueueName, RatioArg};
use crate::autoscaling::{LimitsName, ScaleName};
use crate::reading::WindowArgs;

/// All that decides the result of a replay.
///
/// An option whose default depends on others is `None` until [`RunConfig::resolve`] or
/// [`Run::settled`](super::Run::settled) fills it in. A stored file that lacks an option means the default of its edition.
#[derive(Args, Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[command(about = None, long_about = None)]
#[serde(default, deny_unknown_fields)]
pub struct RunConfig {
    /// The release whose defaults apply.
    #[arg(skip)]
    #[serde(default = "Edition::unnamed")]
    pub edition: Edition,
    /// Trace to read, as a path or FORMAT:PATH (--help lists the formats).
    #[arg(long, value_name = "TRACE", default_value = "google-2011-4h", long_help = traces::Format::help())]
    pub trace: String,
    /// How the trace is read. Resolving moves that into its name.
    #[command(flatten)]
    #[serde(skip)]
    pub reading: WindowArgs,
    /// Skip and count invalid trace rows instead of failing.
    ///
    /// This also leaves out any number of jobs that can never run, and accepts, with a warning, inputs that hardly belong
    /// together.
    #[arg(long)]
    pub lenient: bool,
    /// Ignore the scheduler settings stored in an exported trace.
    ///
    /// Without this option, the export's policy, queue and other settings are the replay's defaults.
    #[arg(long)]
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub ignore_settings: bool,
    /// Stop at this time on the trace's clock, such as 6h.
    ///
    /// The time may be after the trace's last event. Events after this time are not read. To count from the start of
    /// the trace instead, use --for.
    #[arg(long, value_name = "TIME")]
    pub until: Option<TimeArg>,
    /// How to place the tasks that exist when the trace starts.
    ///
    /// The default is `empty` for Google's 2011 trace, and with --offered-load or --fewest-machines. Otherwise it is
    /// `recorded`.
    #[arg(long, value_enum)]
    pub start: Option<InitialState>,
    /// Keep running after the last arrival until the jobs finish.
    ///
    /// The replay ends when no task with a finite run time is running or can start. Tasks that never end keep their
    /// resources, and are reported as censored (unfinished). For a job log, --until then stops only the arrivals.
    ///
    /// This is the default, except for Google's traces and Kubernetes recordings, and with --until, --fewest-machines,
    /// --scale or --auto-limits. --drain=false turns it off.
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true", hide_possible_values = true)]
    pub drain: Option<bool>,
    /// Initial period to exclude from all metrics.
    ///
    /// The default is 1h for a trace that begins with running tasks, such as Google's. It is 0s for a trace that begins
    /// with an empty cell, for a list of jobs and for a Kubernetes recording.
    /// A --recorded schedule that is too short for the default has no warm-up.
    #[arg(long, value_name = "TIME")]
    pub warm_up: Option<TimeArg>,
    /// When averages over time, such as the allocation, end [default: arrivals]
    ///
    /// With `arrivals`, they leave out the time in which the cell drains. Waits, counts and costs still cover the whole
    /// replay. If nothing arrives after the warm-up, the averages do too.
    ///
    /// If the jobs arrive in less time than the mean job runs, they are one batch, and the default is `end`.
    #[arg(long, value_enum, value_name = "WHEN")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub average_until: Option<AveragesEnd>,
    /// Interval at which the cell's state is sampled for metrics.
    #[arg(long, value_name = "TIME", default_value = "1h")]
    pub sample_every: TimeArg,

    /// Placement policy: least-loss, borg-hybrid, kube-1.34, or more from `fauxmaster policies` [default: least-loss]
    ///
    /// `kube:PATH` reads a profile from a KubeSchedulerConfiguration file. `kube:PATH#SCHEDULER` selects the profile
    /// by its scheduler name, and `kube-1.34:PATH` selects the Kubernetes version.
    ///
    /// `kube-binary:PATH[,config=FILE][,record=FILE][,timeout=30s]` runs a real kube-scheduler.
    #[arg(long, value_name = "POLICY")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub policy: Option<String>,
    /// Use the trace's recorded placements and evictions, not a policy.
    #[arg(long, conflicts_with_all = ["policy", "preset"])]
    #[serde(skip)]
    pub recorded: bool,
    /// Random seed.
    #[arg(long, default_value_t = 1)]
    pub seed: u64,
    /// Rule that chooses which tasks are preempted [default: policy]
    ///
    /// A named rule replaces the policy's own rule and its hook `victims`, and `+optimizer` then evicts no tasks itself.
    /// Kubernetes policies accept only `policy` and `kubernetes`.
    #[arg(long, value_enum, value_name = "RULE")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub preemption: Option<PreemptionName>,
    /// Score only N feasible machines per task.
    ///
    /// The search starts at a random machine and stops after N machines on which the task fits (Borg's relaxed
    /// randomization). By default, most policies examine all machines, and Kubernetes policies examine as many as
    /// kube-scheduler would.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    pub sample: Option<u32>,
    /// Maximum optimizer steps per scheduling pass, such as 500steps.
    ///
    /// Applies to policies whose name ends in `+optimizer`.
    #[arg(long, value_name = "STEPS", value_parser = steps, default_value = "2000steps")]
    pub budget: u64,
    /// Spread each job's tasks over machines.
    ///
    /// A task prefers the machines that run the fewest tasks of its job.
    #[arg(long)]
    pub spread: bool,
    /// Spread each service's replicas over machines and racks.
    ///
    /// Kubernetes policies apply the default topology spread constraints of a Deployment. Borg policies apply the
    /// failure-domain term of their score.
    ///
    /// This is the default for a trace with services. --spread-services=false makes their replicas bare pods.
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true", hide_possible_values = true)]
    pub spread_services: Option<bool>,
    /// Assign machines to N racks in turn, if the trace has no racks.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub racks: Option<u32>,
    /// Reserve GPU machines for jobs that request GPUs.
    ///
    /// A job without GPUs may still use a GPU machine if it fits on no other machine.
    #[arg(long)]
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub taint_gpu_nodes: bool,
    /// Round fractional GPU requests up to whole GPUs.
    ///
    /// Kubernetes policies always round up. This option makes all policies do so.
    #[arg(long)]
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub whole_gpus: bool,
    /// Simulate each processor of an SWF log separately.
    ///
    /// By default, the processors of an SWF log form one pool, and a job takes the first free ones. With this option,
    /// the policy chooses the processors. Other trace formats are not affected.
    ///
    /// This option is implied by a custom policy or `+optimizer`, and by the options for accounting, decision
    /// times, cells, rules, migration, speeds and prices.
    #[arg(long)]
    pub per_processor: bool,
    /// Use settings that were fitted to a recorded cell.
    ///
    /// The preset sets `--policy borg-hybrid --queue round-robin --start recorded --after-eviction continue --pass-every 1s
    /// --spread-services=false --spread`, and fitted values of --decision-time, --grace-period and --usage-ratio. Options
    /// that you give explicitly override the preset.
    #[arg(long, value_enum)]
    #[serde(skip)]
    pub preset: Option<Preset>,

    /// How tasks count against capacity [default: limits]
    ///
    /// With --usage-ratio, --band-ratio, --preset or --reclaim, the default is `reclaimed`.
    #[arg(long, value_enum)]
    pub accounting: Option<AccountingName>,
    /// Fraction of its limit that each task reserves [default: cpu=0.27,ram=0.79]
    ///
    /// Applies to `reclaimed` and `right-sized` accounting. The default is the mean ratio of usage to limit in the
    /// usage sample of Google's 2011 trace (clusterdata-2011-2).
    #[arg(long, value_name = "cpu=C,ram=R")]
    pub usage_ratio: Option<RatioArg>,
    /// Override --usage-ratio for one priority band (repeatable).
    #[arg(long, value_name = "BAND:cpu=C,ram=R")]
    pub band_ratio: Vec<BandRatioArg>,
    /// File or folder with the tasks' CPU and memory usage over time (repeatable).
    ///
    /// The usual columns are id (or service, or pod), time, cpu and ram. Each row gives the usage of one task from that
    /// time until the next row. Prometheus' JSON, Grafana's CSV and a file per virtual machine are read too.
    ///
    /// Without a file, the trace's own usage is read. `--usage model` adds synthetic usage
    /// where the trace has none, from the model that --reclaim uses.
    #[arg(long, value_name = "FILE")]
    #[serde(skip_serializing_if = "Vec::is_empty", with = "super::usage::one_or_several")]
    pub usage: Vec<String>,
    /// Clock on which batch jobs read their --usage [default: progress]
    ///
    /// With `progress`, a job that waits, restarts or slows down takes its usage along, counted from its recorded start.
    /// Services always follow the trace's clock.
    #[arg(long, value_enum, value_name = "CLOCK")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub usage_clock: Option<UsageClock>,
    /// Set each arriving task's requests from its service's past usage.
    ///
    /// The CPU request is the `cpu` factor times a percentile (p1 to p99, or `peak`) of the past week's CPU usage.
    /// The memory request is the `ram` factor times the past week's peak memory usage. Without a value, the option
    /// means p90,cpu=1.15,ram=1.15.
    #[arg(long, value_name = "PERCENTILE,cpu=F,ram=F", num_args = 0..=1, default_missing_value = "p90")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub right_size: Option<RightSizeArg>,
    /// Adjust each task's reservation to its usage over time.
    ///
    /// Use this option instead of --accounting. Usage comes from --usage or the trace's `task_usage` table, or else
    /// from a model. Kubernetes policies still schedule by limits.
    #[arg(long, value_enum)]
    pub reclaim: Option<ReclaimName>,
    /// Autoscale each production job's task count by its CPU usage.
    ///
    /// The report compares the result with a replay of the jobs as submitted.
    #[arg(long, value_enum, value_name = "RULE", num_args = 0..=1, default_missing_value = "hpa")]
    pub scale: Option<ScaleName>,
    /// Adjust each job's limits to its tasks' usage.
    ///
    /// The report compares the result with a replay that keeps the submitted limits.
    #[arg(long, value_enum, value_name = "RULE", num_args = 0..=1, default_missing_value = "autopilot")]
    pub auto_limits: Option<LimitsName>,

    /// Order or discipline of the queue.
    ///
    /// `round-robin`, `fifo` and `largest-first` order the tasks within each priority, and start every task that fits.
    /// The other values are disciplines of the batch queue.
    ///
    /// The default is `slurm` for Slurm's files, and `easy` for other traces with gangs and time limits. Otherwise tasks
    /// are served in the order of submission. That differs from `fifo` only in that Kubernetes keeps its back-off.
    #[arg(long, value_parser = queues())]
    pub queue: Option<String>,
    /// Give the queue discipline actual run times, not requested ones.
    #[arg(long)]
    pub oracle: bool,
    /// Run time that each preemption adds to a task, such as 40s [default: 0s]
    #[arg(long, value_name = "TIME")]
    pub preemption_cost: Option<TimeArg>,
    /// User weights for the drf, fair-share and slurm disciplines.
    ///
    /// For example, ann=2,bob=3. Under --queue slurm, the weights are the shares of users and accounts. Anyone who is
    /// not listed has weight 1.
    #[arg(long, value_name = "USER=N", value_delimiter = ',')]
    pub weights: Vec<String>,
    /// Half-life of past usage under --queue fair-share [default: 168h]
    #[arg(long, value_name = "TIME")]
    pub half_life: Option<TimeArg>,
    /// GPU times at which Tiresias demotes a job to the next queue [default: 5h]
    ///
    /// Separate several thresholds with commas. For a job without GPUs, CPU time counts instead.
    #[arg(long, value_name = "TIME", value_delimiter = ',')]
    pub thresholds: Vec<TimeArg>,
    /// Place all tasks of a gang in one rack.
    ///
    /// A gang is a job whose tasks must start together.
    #[arg(long, value_enum)]
    pub gang_rack: Option<RackName>,

    /// Move a few running tasks to make room for a task that fits nowhere.
    ///
    /// Each move adds COST to the run time of the moved task. Without a value, COST is 30s. With `restart`, a move costs
    /// 30s, and a task that is not a service also loses its progress since its last checkpoint, as in a live cell.
    #[arg(long, value_name = "COST", num_args = 0..=1, default_missing_value = "30s")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub migrate: Option<MoveCostArg>,
    /// Maximum number of --migrate moves per hour.
    ///
    /// The default is the number of machines.
    #[arg(long, value_name = "N")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub migration_budget: Option<u64>,

    /// Rules for queueing, stopping and starting tasks [default: replay]
    ///
    /// Use `master-6` to predict a live cell. A preempted task then keeps its place in the queue, and without --queue
    /// the users take turns. `master-6` and `master` also change the defaults to `--grace-period 10s --start-delay 100ms`.
    #[arg(long, value_enum)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rules: Option<RulesName>,
    /// Time that a preempted or timed-out task takes to stop [default: 0s]
    ///
    /// The task keeps its resources during this time, so any task that needs them has to wait.
    #[arg(long, value_name = "TIME")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub grace_period: Option<TimeArg>,
    /// Time that a task takes to start once its resources are free [default: 0s]
    #[arg(long, value_name = "TIME")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub start_delay: Option<TimeArg>,
    /// Interval between scheduling passes [default: 0s]
    ///
    /// With 0s, the scheduler runs after every event.
    #[arg(long, visible_alias = "scheduling-interval", value_name = "TIME")]
    pub pass_every: Option<TimeArg>,
    /// Simulated scheduler latency, such as job=0.1s,task=5ms.
    ///
    /// The scheduler handles one job at a time. It spends the `job` time once per job, plus the `task` time for each
    /// new task of the job.
    #[arg(long, value_name = "job=TIME,task=TIME")]
    pub decision_time: Option<DecisionTimeArg>,
    /// Simulate periodic master outages, in which nothing is scheduled.
    ///
    /// For example, 10s/6h is an outage of 10 seconds every 6 hours.
    #[arg(long, visible_alias = "master-outage", value_name = "TIME/EVERY")]
    pub master_away: Option<AwayArg>,
    /// Simulate parallel shared-state schedulers, as in Omega.
    ///
    /// There are N schedulers for batch jobs and one for production services. Each scheduler plans one job at a time
    /// on a snapshot of the cell, without preemption. It commits the plan after --decision-time, which here defaults
    /// to job=100ms,task=5ms. With `monolithic`, a single scheduler handles all jobs in this way.
    #[arg(long, value_name = "N|monolithic")]
    pub schedulers: Option<SchedulersArg>,
    /// Override --decision-time for services under --schedulers.
    #[arg(long, value_name = "job=TIME,task=TIME")]
    pub service_decision_time: Option<DecisionTimeArg>,
    /// How conflicts between --schedulers are detected.
    #[arg(long, value_enum, default_value_t = ConflictsName::Fine)]
    pub conflicts: ConflictsName,
    /// How --schedulers commit a transaction with a conflict [default: incremental]
    ///
    /// For gangs, the default is all-or-nothing.
    #[arg(long, value_enum)]
    pub commit: Option<CommitName>,

    /// What happens to an evicted task's progress [default: restart]
    ///
    /// With --preemption-cost, or a discipline that suspends jobs (srtf, tiresias), the default is `suspend`.
    #[arg(long, value_enum)]
    pub after_eviction: Option<AfterEvictionName>,
    /// Run time after which a simulated task saves its progress.
    ///
    /// An evicted task loses only the work done since its last checkpoint. Implies --after-eviction restart.
    #[arg(long, value_name = "TIME")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub checkpoint_interval: Option<TimeArg>,
    /// Table of job speeds by machine type (repeatable).
    ///
    /// The columns are `kind`, `machine_type` and `speed`. Optional columns are `size`, `spread`, `beside`, `shares`
    /// and `factor`. A task's recorded duration is taken as its run time at speed 1.
    #[arg(long, value_name = "FILE")]
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub speeds: Vec<String>,
    /// Machine type on which the jobs' durations were recorded.
    ///
    /// Use this option if --speeds has throughputs, such as samples per second. A job then takes its recorded duration
    /// on this type, and half as long on a type with twice the throughput.
    #[arg(long, value_name = "TYPE")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub speeds_relative_to: Option<String>,
    /// Slow tasks down when CPU demand exceeds their machine's capacity.
    ///
    /// A task's speed is multiplied by the fraction of its CPU demand that it receives.
    #[arg(long)]
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub cpu_contention: bool,
    /// Rent and release machines with this cluster autoscaler.
    ///
    /// The autoscaler can rent the machine types of --catalogue, and any other machine type that has a `max` count.
    /// In a Kubernetes recording, it rents nodes from the cluster's own pools.
    #[arg(long, value_enum)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub autoscaler: Option<AutoscalerName>,
    /// How long a task waits under --autoscaler wait-then-rent.
    ///
    /// Give a fixed time (1h), or a time per GPU or core of the job (45m/gpu, 1m/core).
    #[arg(long, value_name = "TIME")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rent_after: Option<String>,
    /// Mean number of random interruptions per spot machine per hour.
    #[arg(long, value_name = "RATE")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub spot_rate: Option<FactorArg>,
    /// Table of spot machine availability over time.
    ///
    /// The table has a `time` column, and one column per spot machine type with the number of available machines.
    #[arg(long, value_name = "FILE")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub spot_series: Option<String>,
    /// How a machine's power rises from idle to peak with its load [default: busier]
    #[arg(long, value_enum)]
    pub power_model: Option<PowerModelName>,
    /// Table of carbon intensity over time.
    ///
    /// The table has a `time` column and an intensity column. Append `:COLUMN` to select the intensity column by
    /// name. Values are grams of CO2 per kWh, unless the table states another unit.
    #[arg(long, value_name = "FILE[:COLUMN]")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub carbon: Option<String>,
    /// Date in the carbon and spot tables at which the trace starts.
    ///
    /// Use this option to combine an old trace with recent data, as in `2024-06-03`. The date becomes time 0 on the
    /// trace's clock.
    #[arg(long, value_name = "DATE")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub series_start: Option<String>,
    /// What to do with tasks that never ran in the recorded trace.
    #[arg(long, value_enum, default_value_t = NeverRanName::Hold)]
    pub never_ran: NeverRanName,
    /// Timing of child jobs, which a controller job starts and stops.
    #[arg(long, value_enum, default_value_t = ChildrenName::Follow)]
    pub children: ChildrenName,
    /// Delay the restart of failed tasks, as a live master does.
    ///
    /// The delay starts at 1 s and doubles with each failure, up to 5 min.
    #[arg(long)]
    pub back_off: bool,

    /// Set the ratio of demand to capacity, such as 0.95.
    ///
    /// The offered load is the mean demand for the scarcest resource, divided by its capacity. Demand is counted
    /// according to --accounting, as if no task ever waited.
    ///
    /// For a job table or log, the replay scales the times between arrivals. For other traces, and for services alone, it
    /// removes or clones machines.
    ///
    /// The default for Google's 2011 trace is 0.95, unless an option chooses the start, the accounting, the machines or
    /// the load. `none` keeps the trace's own load.
    #[arg(long, value_name = "LOAD")]
    #[serde(deserialize_with = "super::stored::load")]
    pub offered_load: Option<LoadArg>,
    /// Search for the fewest machines that can run the workload.
    ///
    /// A set of randomly chosen machines suffices if at most SHARE of each resource's demand waits. Without a value,
    /// SHARE is 0.2%. The report describes the replay on the smallest set found.
    #[arg(long, value_name = "SHARE", num_args = 0..=1, default_missing_value = "0.2%")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fewest_machines: Option<ShareArg>,
    /// Maximum unserved CPU demand that --fewest-machines accepts.
    ///
    /// This is a limit on the metric `cpu_unserved`, such as 0.1%.
    #[arg(long, value_name = "SHARE")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_cpu_unserved: Option<ShareArg>,
    /// Maximum rate of memory shortages that --fewest-machines accepts.
    ///
    /// This is a limit on the metric `memory_shortage_share`, such as 0.1%.
    #[arg(long, value_name = "SHARE")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_memory_shortage: Option<ShareArg>,
    /// Redeploy each service at random intervals with this mean.
    ///
    /// For example, 48h. A redeployment kills the service's tasks and submits copies of them. Applies to the services
    /// of a job table.
    #[arg(long, value_name = "TIME")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub redeploy: Option<TimeArg>,
    /// Scale the arriving workload by this factor.
    ///
    /// For example, 1.2 adds 20 % and 0.5 halves the workload. Whole jobs are copied or dropped at random.
    #[arg(long, value_name = "FACTOR")]
    pub load: Option<FactorArg>,
    /// Give each job a random priority band, with these shares.
    ///
    /// For example, production=30%,batch=30%,free=40%. The drawn bands replace the trace's priorities.
    #[arg(long, value_name = "BAND=SHARE,…")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub draw_priorities: Option<BandSharesArg>,
    /// Split the machines into N equal cells, and divide the jobs among them.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..=100))]
    pub cells: Option<u64>,
    /// Scale the number of machine failures in the trace, such as 2x.
    #[arg(long, value_name = "FACTOR")]
    pub machines_fail: Option<FactorArg>,
    /// Mean time between random failures of each machine, such as 30d.
    #[arg(long, value_name = "TIME")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub machine_mtbf: Option<TimeArg>,
    /// Mean time between random failures of each whole rack.
    #[arg(long, value_name = "TIME")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rack_mtbf: Option<TimeArg>,
    /// Downtime after a random machine or rack failure [default: 1h]
    #[arg(long, value_name = "TIME")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub repair_time: Option<TimeArg>,

    /// Check the simulator's invariants at every event.
    ///
    /// The invariants include machine capacity, hard constraints and the conservation of work. The replay stops with
    /// an error at the first violation.
    #[arg(long)]
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub check_invariants: bool,
    /// Score machines for every task, not once per equivalence class.
    ///
    /// An equivalence class is a group of tasks with identical requirements. This option turns off a scheduler
    /// speed-up.
    #[arg(long)]
    pub no_equivalence: bool,
    /// Turn off the scheduler's score cache.
    ///
    /// Scores are then discarded whenever the scheduler moves on to a task with different requirements (another
    /// equivalence class).
    #[arg(long)]
    pub no_cache: bool,
    /// Find the best score by a linear scan instead of an index.
    #[arg(long)]
    pub no_index: bool,
}

static PARSER: LazyLock<Command> =
    LazyLock::new(|| RunConfig::augment_args(Command::new("replay")));

/// The options of an empty command line.
pub(super) static UNSTATED: LazyLock<RunConfig> = LazyLock::new(|| {
    let matches = PARSER.clone().get_matches_from(["replay"]);
    RunConfig::from_arg_matches(&matches).expect("every option has a default")
});

/// The same with their defaults.
pub(super) static DEFAULT: LazyLock<RunConfig> =
    LazyLock::new(|| UNSTATED.clone().unchecked().config);

impl Default for RunConfig {
    fn default() -> Self {
        UNSTATED.clone()
    }
}

impl RunConfig {
    /// Returns the name of the policy.
    #[must_use]
    pub fn policy_name(&self) -> &str {
        match &self.policy {
            _ if self.recorded => replay::Scenario::RECORDED,
            Some(name) => name,
            None => self.edition.policy(),
        }
    }

    /// Returns the value of `--queue`, which is empty for the order of submission.
    #[must_use]
    pub fn queue(&self) -> &str {
        self.queue.as_deref().unwrap_or_default()
    }

    /// Returns the discipline that `--queue` names, if it names one and not an order.
    #[must_use]
    pub fn discipline(&self) -> Option<&str> {
        self.queue
            .as_deref()
            .filter(|name| scheduler::queue::DISCIPLINES[1..].iter().any(|it| it.name == *name))
    }

    /// Returns the order of the tasks that no discipline orders, unless that is left to the policy.
    #[must_use]
    pub fn order(&self) -> Option<QueueName> {
        Some(match self.queue.as_deref()? {
            super::stored::OWN_ORDER => QueueName::Policy,
            name => QueueName::from_str(name, false).unwrap_or(QueueName::Fifo),
        })
    }

    pub(crate) fn has_master_rules(&self) -> bool {
        matches!(self.rules, Some(RulesName::Master | RulesName::Master6))
    }

    /// Whether the replay goes on until its jobs have ended.
    #[must_use]
    pub fn drains(&self) -> bool {
        self.drain == Some(true)
    }

    pub(super) fn spreads_services(&self) -> bool {
        self.spread_services == Some(true)
    }

    /// Returns the offered load that the replay sets.
    #[must_use]
    pub fn offered_load(&self) -> Option<f64> {
        Some(self.offered_load?.0?.0.value())
    }

    /// Returns the order that `--queue` gives every policy, if it names one.
    pub(super) fn ordering(&self) -> Option<Ordering> {
        match self.queue() {
            "largest-first" => Some(Ordering::LargestFirst),
            "fifo" => Some(Ordering::Submission),
            _ => None,
        }
    }

    /// Returns the rules of the autoscaler; `None` if the jobs stay as submitted.
    #[must_use]
    pub fn autoscaling(&self) -> Option<Autoscaling> {
        let (scale, limits) = (self.scale.map(Into::into), self.auto_limits.map(Into::into));
        Some(Autoscaling { scale, limits }).filter(|&rules| rules != Autoscaling::default())
    }

    /// Returns the options by the names of their fields.
    #[must_use]
    pub fn to_json(&self) -> Map<String, Value> {
        let Ok(Value::Object(all)) = serde_json::to_value(self) else {
            unreachable!("a struct of texts, numbers and lists is an object");
        };
        all
    }

    /// Returns the options whose values differ from those in `other`, without `--`, each with its value unless it is a flag.
    pub(super) fn differences(&self, other: &Map<String, Value>) -> Vec<(String, Option<String>)> {
        let text = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        let mut all = Vec::new();
        for (id, value) in self.to_json().iter().filter(|(id, it)| other.get(*id) != Some(it)) {
            let Some(arg) = PARSER.get_arguments().find(|arg| arg.get_id() == id) else { continue };
            let values = match value {
                Value::Bool(false) if arg.get_action().takes_values() => vec![Some(text(value))],
                Value::Null | Value::Bool(false) => Vec::new(),
                Value::Bool(true) => vec![None],
                Value::Array(items) if !items.is_empty() && arg.get_value_delimiter().is_some() => {
                    vec![Some(items.iter().map(text).collect::<Vec<_>>().join(","))]
                }
                Value::Array(items) => items.iter().map(text).map(Some).collect(),
                Value::Number(_) | Value::String(_) | Value::Object(_) => vec![Some(text(value))],
            };
            all.extend(values.into_iter().map(|value| (id.replace('_', "-"), value)));
        }
        all
    }
}
