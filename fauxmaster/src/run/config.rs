//! The options of a replay. A field here is an option of the command line, of studies and of Python, and a part of the key
//! of checkpoints and stored runs.

use std::sync::LazyLock;

use clap::{Args, Command, FromArgMatches, ValueEnum};
use replay::Autoscaling;
use scheduler::Ordering;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use super::choices::{
    AfterEvictionName, ChildrenName, CommitName, ConflictsName, InitialState, NeverRanName, Preset,
    RackName, ReclaimName, RulesName,
};
use super::queues;
use super::renting::{AutoscalerName, PowerModelName};
use super::values::{
    AwayArg, BandRatioArg, DecisionTimeArg, FactorArg, RightSizeArg, SchedulersArg, ShareArg,
    TimeArg, steps,
};
use crate::args::{AccountingName, QueueName, RatioArg};
use crate::autoscaling::{LimitsName, ScaleName};
use crate::ordered::{LARGEST_FIRST, orders};
use crate::reading::WindowArgs;

/// The policy unless another is named.
pub(super) const POLICY: &str = "borg-hybrid";

/// All that decides the result of a replay.
///
/// An option whose default depends on others is `None` until [`RunConfig::resolve`] fills it in. A stored file that lacks
/// an option means its default.
#[derive(Args, Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[command(about = None, long_about = None)]
#[serde(default, deny_unknown_fields)]
pub struct RunConfig {
    /// The trace: a path, or FORMAT:PATH; --help lists the formats.
    #[arg(long, value_name = "TRACE", default_value = "google-2011-4h", long_help = traces::Format::help())]
    pub trace: String,
    /// How the trace is read. Resolving moves that into its name.
    #[command(flatten)]
    #[serde(skip)]
    pub reading: WindowArgs,
    /// Skip and count wrong rows instead of stopping at the first.
    #[arg(long)]
    pub lenient: bool,
    /// Do not take the policy, the queue and the other settings of an export as defaults.
    #[arg(long)]
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub ignore_settings: bool,
    /// End the replay at this time on the trace's clock, such as 6h, even after the last row. Later events are
    /// not read. --for counts from the beginning instead.
    #[arg(long, value_name = "TIME")]
    pub until: Option<TimeArg>,
    /// Who places the tasks that are there at the beginning.
    #[arg(long, value_enum, default_value_t = InitialState::Recorded)]
    pub start: InitialState,
    /// Go on after the last arrival until no finite task runs or can start. Endless tasks keep their
    /// room and are censored. In a job log, --until then ends only the arrivals.
    #[arg(long)]
    pub drain: bool,
    /// Time at the beginning that counts in no metric, because the recorded scheduler placed the
    /// tasks that run then. For a table of jobs the default is 0s; a --recorded schedule that is too short for the default
    /// has none [default: 1h]
    #[arg(long, value_name = "TIME")]
    pub warm_up: Option<TimeArg>,
    /// Time between two samples of the cell's state.
    #[arg(long, value_name = "TIME", default_value = "1h")]
    pub sample_every: TimeArg,

    /// Name of a policy (see `fauxmaster policies`), or kube:PATH or kube:PATH#SCHEDULER for a
    /// profile of a KubeSchedulerConfiguration file; kube-1.34:PATH names a version.
    /// `kube-binary:PATH[,config=FILE][,record=FILE][,timeout=30s]` runs a real kube-scheduler [default: borg-hybrid]
    #[arg(long, value_name = "POLICY")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub policy: Option<String>,
    /// Take the placements and evictions of the trace's own scheduler instead of a policy's.
    #[arg(long, conflicts_with_all = ["policy", "preset"])]
    #[serde(skip)]
    pub recorded: bool,
    /// Seed of everything random.
    #[arg(long, default_value_t = 1)]
    pub seed: u64,
    /// Stop looking for machines once N are feasible, starting at a random one (relaxed
    /// randomization). The default is to look at all, or for Kubernetes' policies at as many as
    /// kube-scheduler would.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    pub sample: Option<u32>,
    /// Most iterations of the optimizer in a pass, such as 500steps, for a policy whose name ends in `+optimizer`.
    #[arg(long, value_name = "STEPS", value_parser = steps, default_value = "2000steps")]
    pub budget: u64,
    /// Let every job prefer the machines that have the fewest of its tasks.
    #[arg(long)]
    pub spread: bool,
    /// Spread the replicas of each service over machines and racks: under Kubernetes' policies by the default constraints
    /// of a Deployment, and under Borg's by the term for failure domains.
    #[arg(long)]
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub spread_services: bool,
    /// Deal the machines to this many racks, if they name none.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub racks: Option<u32>,
    /// Keep jobs without GPUs off the machines with GPUs, unless they fit no other machine.
    #[arg(long)]
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub taint_gpu_nodes: bool,
    /// Round each share of a GPU up to a whole GPU under every policy, as Kubernetes' policies always do.
    #[arg(long)]
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub whole_gpus: bool,
    /// Let the policy place each processor of an SWF log, instead of taking the first free ones of a pool. Any policy but
    /// the default switches this on, and so do the options about accounting, decision times, cells, rules, migration,
    /// speeds and prices. Other traces have no pool.
    #[arg(long)]
    pub per_processor: bool,
    /// Fitted values for --decision-time, --spread, --grace-period and --usage-ratio. Options that you give win.
    #[arg(long, value_enum)]
    #[serde(skip)]
    pub preset: Option<Preset>,

    /// The resources that a task is charged for. For traces that are not Google's the default is limits, unless
    /// --usage-ratio, --band-ratio, --preset or --reclaim is given [default: reclaimed]
    #[arg(long, value_enum)]
    pub accounting: Option<AccountingName>,
    /// Reservation as a share of the limit, for accountings that use reservations. The default is
    /// the mean usage over limit in the usage sample of clusterdata-2011-2 [default: cpu=0.27,ram=0.79]
    #[arg(long, value_name = "cpu=C,ram=R")]
    pub usage_ratio: Option<RatioArg>,
    /// Reservation as a share of the limit in one band, instead of --usage-ratio; may be repeated.
    #[arg(long, value_name = "BAND:cpu=C,ram=R")]
    pub band_ratio: Vec<BandRatioArg>,
    /// A table of usage over time with the columns id (or service), time, cpu and ram: what one task uses from that time
    /// until the next row. `trace` reads the trace's own table, however large it is. `model` adds the model of
    /// --reclaim where the trace has no usage.
    #[arg(long, value_name = "FILE")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub usage: Option<String>,
    /// Set each task's requests when it arrives, from the past week of its service: cpu times a percentile of the CPU usage
    /// (p1 to p99, or peak), and ram times the peak of the memory [without a value: p90,cpu=1.15,ram=1.15]
    #[arg(long, value_name = "PERCENTILE,cpu=F,ram=F", num_args = 0..=1, default_missing_value = "p90")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub right_size: Option<RightSizeArg>,
    /// Let the reservation of each task follow what it uses, instead of --accounting. The trace's table
    /// `task_usage` says what that is, or else a model. Kubernetes' policies keep to the limits.
    #[arg(long, value_enum)]
    pub reclaim: Option<ReclaimName>,
    /// Let the number of each production job's tasks follow its use of CPU, and compare with the jobs as submitted.
    #[arg(long, value_enum, value_name = "RULE", num_args = 0..=1, default_missing_value = "hpa")]
    pub scale: Option<ScaleName>,
    /// Let each job's limits follow what its tasks use, and compare with the limits as submitted.
    #[arg(long, value_enum, value_name = "RULE", num_args = 0..=1, default_missing_value = "autopilot")]
    pub auto_limits: Option<LimitsName>,

    /// Order of the queue within a priority, or a discipline of the batch queue [default: policy]
    #[arg(long, value_parser = queues())]
    pub queue: Option<String>,
    /// Show the queue discipline true run times instead of requested ones.
    #[arg(long)]
    pub oracle: bool,
    /// Running time that each preemption adds to a task, such as 40s [default: 0s]
    #[arg(long, value_name = "TIME")]
    pub preemption_cost: Option<TimeArg>,
    /// Weights of users under drf and fair-share, and shares of users and accounts under slurm; others have 1.
    #[arg(long, value_name = "USER=N", value_delimiter = ',')]
    pub weights: Vec<String>,
    /// Time in which past usage halves under fair-share [default: 168h]
    #[arg(long, value_name = "TIME")]
    pub half_life: Option<TimeArg>,
    /// GPU time, or CPU time for a job without GPUs, after which a job leaves each queue of tiresias [default: 5h]
    #[arg(long, value_name = "TIME", value_delimiter = ',')]
    pub thresholds: Vec<TimeArg>,
    /// Let every gang go to one rack.
    #[arg(long, value_enum)]
    pub gang_rack: Option<RackName>,

    /// Move a few running tasks when one that fits nowhere can then start. A move adds this much to its task's running
    /// time [without a value: 30s]
    #[arg(long, value_name = "COST", num_args = 0..=1, default_missing_value = "30s")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub migrate: Option<TimeArg>,
    /// Most such moves in an hour; without it, one for each machine.
    #[arg(long, value_name = "N")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub migration_budget: Option<u64>,

    /// `master` predicts a live cell: a victim keeps its place in the queue, time limits hold, and the defaults are
    /// --after-eviction restart --pass-every 0s --grace-period 10s --start-delay 100ms [default: replay]
    #[arg(long, value_enum)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rules: Option<RulesName>,
    /// Time for which a task keeps its room after a preemption, or at its time limit. A task that needs the room waits
    /// [default: 0s]
    #[arg(long, value_name = "TIME")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub grace_period: Option<TimeArg>,
    /// Time from a task's having its room to its start [default: 0s]
    #[arg(long, value_name = "TIME")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub start_delay: Option<TimeArg>,
    /// Time between two scheduling passes; 0s for a pass after each event [default: 1s]
    #[arg(long, visible_alias = "scheduling-interval", value_name = "TIME")]
    pub pass_every: Option<TimeArg>,
    /// Simulated time that the scheduler takes for each job and for each of its new tasks, one job
    /// at a time: job=0.1s,task=5ms.
    #[arg(long, value_name = "job=TIME,task=TIME")]
    pub decision_time: Option<DecisionTimeArg>,
    /// Periodic master outage, in which nothing is scheduled: 10s/6h is 10 seconds every 6 hours.
    #[arg(long, visible_alias = "master-outage", value_name = "TIME/EVERY")]
    pub master_away: Option<AwayArg>,
    /// Omega's shared state: N batch schedulers and one for production's services each plan one job at a
    /// time on a snapshot, without preemption, and commit after --decision-time [default there:
    /// job=100ms,task=5ms]. `monolithic` is one such scheduler for all jobs.
    #[arg(long, value_name = "N|monolithic")]
    pub schedulers: Option<SchedulersArg>,
    /// Decision time for services, instead of --decision-time.
    #[arg(long, value_name = "job=TIME,task=TIME")]
    pub service_decision_time: Option<DecisionTimeArg>,
    /// What makes a scheduler's claim on a machine a conflict.
    #[arg(long, value_enum, default_value_t = ConflictsName::Fine)]
    pub conflicts: ConflictsName,
    /// What is left of a transaction with a conflict; for gangs the default is all-or-nothing [default: incremental]
    #[arg(long, value_enum)]
    pub commit: Option<CommitName>,

    /// Effect of an eviction on the work of a task [default: continue]
    #[arg(long, value_enum)]
    pub after_eviction: Option<AfterEvictionName>,
    /// Running time between two checkpoints of a task: an eviction loses only the work since the last. Implies
    /// --after-eviction restart.
    #[arg(long, value_name = "TIME")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub checkpoint_interval: Option<TimeArg>,
    /// A table of speeds with the columns kind, machine_type and speed, and optionally size, spread, beside, shares and
    /// factor; may be repeated. A recorded duration is the work at speed 1.
    #[arg(long, value_name = "FILE")]
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub speeds: Vec<String>,
    /// Slow a task down by the CPU that it gets over what it demands, on a machine whose tasks demand more than it has.
    #[arg(long)]
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub cpu_contention: bool,
    /// Rent and return the machines of --catalogue, and those with a max.
    #[arg(long, value_enum)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub autoscaler: Option<AutoscalerName>,
    /// The wait of --autoscaler wait-then-rent: 1h, or for each GPU or core of a job, 45m/gpu or 1m/core.
    #[arg(long, value_name = "TIME")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rent_after: Option<String>,
    /// Take each spot machine away at random, so many times an hour on average.
    #[arg(long, value_name = "RATE")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub spot_rate: Option<FactorArg>,
    /// A table with a column of times, and one for each spot type with the number of machines that can be had.
    #[arg(long, value_name = "FILE")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub spot_series: Option<String>,
    /// How power rises from idle to peak with a machine's CPU load [default: linear].
    #[arg(long, value_enum)]
    #[serde(skip_serializing_if = "PowerModelName::is_default")]
    pub power_model: Option<PowerModelName>,
    /// A table with a column of times, and one of grams of CO2 for a kWh.
    #[arg(long, value_name = "FILE[:COLUMN]")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub carbon: Option<String>,
    /// Treatment of tasks that never ran in the trace.
    #[arg(long, value_enum, default_value_t = NeverRanName::Hold)]
    pub never_ran: NeverRanName,
    /// When jobs arrive and end that a controller begins and ends.
    #[arg(long, value_enum, default_value_t = ChildrenName::Follow)]
    pub children: ChildrenName,
    /// Let tasks that fail pause as the master does: 1 s, doubled with each failure up to 5 min.
    #[arg(long)]
    pub back_off: bool,

    /// How tight the cell is, such as 0.95: the time average of charged demand if nobody waited, over
    /// capacity, for the scarcest resource. Removes or clones machines, and needs --start empty; in a
    /// job log it scales the times between arrivals. `experiments replay` takes several.
    #[arg(long, value_name = "LOAD", value_delimiter = ',')]
    pub offered_load: Vec<FactorArg>,
    /// Search for the fewest machines, drawn at random, with which at most this share of each resource's demand waits,
    /// and report the replay on them. Needs --start empty [without a value: 0.2%]
    #[arg(long, value_name = "SHARE", num_args = 0..=1, default_missing_value = "0.2%")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fewest_machines: Option<ShareArg>,
    /// Let --fewest-machines also keep the metric `cpu_unserved` within this share, such as 0.1%.
    #[arg(long, value_name = "SHARE")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_cpu_unserved: Option<ShareArg>,
    /// Let --fewest-machines also keep the metric `memory_shortage_share` within this share.
    #[arg(long, value_name = "SHARE")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_memory_shortage: Option<ShareArg>,
    /// Deploy each service of a job table again after random times with this mean, such as 48h: its tasks are killed,
    /// and copies of them are submitted.
    #[arg(long, value_name = "TIME")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub redeploy: Option<TimeArg>,
    /// Scale the arriving workload: 1.2 is a fifth more, 0.5 half as much, drawn by whole jobs.
    #[arg(long, value_name = "FACTOR")]
    pub load: Option<FactorArg>,
    /// Split the machines into this many cells of equal size, and the jobs among them.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..=100))]
    pub cells: Option<u64>,
    /// Change the number of machine failures: 2x is twice as many.
    #[arg(long, value_name = "FACTOR")]
    pub machines_fail: Option<FactorArg>,
    /// Let machines fail at random, each with this mean time between failures, such as 30d.
    #[arg(long, value_name = "TIME")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub machine_mtbf: Option<TimeArg>,
    /// Let whole racks fail at random, each with this mean time between failures.
    #[arg(long, value_name = "TIME")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rack_mtbf: Option<TimeArg>,
    /// Time until a machine that has failed at random is back [default: 1h]
    #[arg(long, value_name = "TIME")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub repair_time: Option<TimeArg>,

    /// Check every event against the invariants of a replay, such as capacity, hard rules and the conservation of work, and
    /// end with an error at the first violation.
    #[arg(long)]
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub check_invariants: bool,
    /// Score every task afresh instead of once for each equivalence class.
    #[arg(long)]
    pub no_equivalence: bool,
    /// Forget scores when the queue moves on to another equivalence class.
    #[arg(long)]
    pub no_cache: bool,
    /// Compare all scores to find the best, instead of using an index.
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

/// The same with the defaults that only `--rules` and an export change.
pub(super) static DEFAULT: LazyLock<RunConfig> =
    LazyLock::new(|| UNSTATED.clone().with_defaults_of_rules());

impl Default for RunConfig {
    fn default() -> Self {
        DEFAULT.clone()
    }
}

impl RunConfig {
    /// Returns the options of an empty command line, which leaves all to `--rules` and to an export.
    #[must_use]
    pub fn unstated() -> Self {
        UNSTATED.clone()
    }

    /// Returns the name of the policy.
    #[must_use]
    pub fn policy_name(&self) -> &str {
        match &self.policy {
            _ if self.recorded => replay::Scenario::RECORDED,
            Some(name) => name,
            None => POLICY,
        }
    }

    /// Returns the discipline that `--queue` names, if it names one and not an order.
    #[must_use]
    pub fn discipline(&self) -> Option<&str> {
        orders().all(|it| it.get_name() != self.queue()).then_some(self.queue())
    }

    /// Returns the order of the tasks that no discipline orders.
    #[must_use]
    pub fn order(&self) -> QueueName {
        QueueName::from_str(self.queue(), false).unwrap_or(QueueName::Fifo)
    }

    /// Returns the order that `--queue` gives every policy, if it names one.
    pub(super) fn ordering(&self) -> Option<Ordering> {
        match self.queue() {
            LARGEST_FIRST => Some(Ordering::LargestFirst),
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

    /// Returns the options that differ from an empty command line, without `--`, each with its value unless it is a flag.
    #[must_use]
    pub fn arguments(&self) -> Vec<(String, Option<String>)> {
        let mut all = self.differences(&self.baseline());
        all.retain(|it| {
            it.0 != "accounting"
                || self.reclaim.is_none()
                || self.accounting != Some(AccountingName::Reclaimed)
        });
        all
    }

    /// Does the same for the options that differ from those of `other`.
    pub(super) fn differences(&self, other: &Self) -> Vec<(String, Option<String>)> {
        let text = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        let is_list = |id: &str| {
            PARSER.get_arguments().any(|it| it.get_id() == id && it.get_value_delimiter().is_some())
        };
        let (other, mut all) = (other.to_json(), Vec::new());
        for (id, value) in self.to_json().iter().filter(|(id, it)| other.get(*id) != Some(it)) {
            let values = match value {
                Value::Null | Value::Bool(false) => Vec::new(),
                Value::Bool(true) => vec![None],
                Value::Array(items) if is_list(id) => {
                    vec![Some(items.iter().map(text).collect::<Vec<_>>().join(","))]
                }
                Value::Array(items) => items.iter().map(text).map(Some).collect(),
                Value::Number(_) | Value::String(_) | Value::Object(_) => vec![Some(text(value))],
            };
            all.extend(values.into_iter().map(|value| (id.replace('_', "-"), value)));
        }
        all
    }

    /// Returns the help of an option by its field.
    pub(crate) fn help_of(id: &str) -> Option<&'static clap::builder::StyledStr> {
        PARSER.get_arguments().find(|it| it.get_id() == id)?.get_help()
    }
}
