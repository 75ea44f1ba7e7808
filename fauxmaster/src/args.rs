//! Command-line options that several programs and commands share.

use std::str::FromStr;

use anyhow::{Context, bail, ensure};
use clap::builder::PossibleValue;
use clap::{ArgMatches, Args, Command, FromArgMatches, ValueEnum};
use scheduler::{Accounting, Examine, Ordering, Policy, QueueOrder, Speed, UsageRatio};
use traces::{ReadOptions, Trace, Workload};
use warnings::{Problem, problem};

use crate::compact::{CompactOptions, PENDING_ALLOWANCE};
use crate::kube::config::policy_by_name;
use crate::notes;
use crate::pack::{PackOptions, QueueChoice, Start};
use crate::reading::TableArgs;
use crate::run::exclude_order;
use crate::run::values::in_parts;

/// The trace to read, and how to read it.
#[derive(Clone, Debug)]
pub struct TraceArgs {
    /// The name of the trace, with the options that belong to it.
    pub trace: String,
    /// A folder or file of Kubernetes objects, instead of `trace`.
    pub manifests: Option<String>,
    /// Whether wrong rows are skipped and counted.
    pub lenient: bool,
    /// Whether warnings about the trace are left out.
    pub quiet: bool,
}

// The options that make a `TraceArgs`. A doc comment would be taken for that of the command.
#[derive(Args)]
struct TraceOptions {
    /// Trace to read, as a path or FORMAT:PATH (--help lists the formats).
    #[arg(long, value_name = "TRACE", default_value = "google-2011-t0", long_help = traces::Format::help())]
    trace: String,
    /// Read Kubernetes objects from this file or folder.
    ///
    /// The format is the output of `kubectl get -o yaml`. Use `-` for standard input. This option is short for
    /// --trace manifests:DIR.
    #[arg(long, value_name = "DIR", conflicts_with_all = ["trace", "cluster", "at"])]
    manifests: Option<String>,
    #[command(flatten)]
    table: TableArgs,
    /// Use a snapshot of the trace at this time.
    ///
    /// The snapshot contains the tasks that would be running if no task ever waited. Write `6h` for a time on the
    /// trace's clock, `begin+6h` for six hours after the trace starts, or `peak` for the time of the highest demand.
    #[arg(long, value_name = "TIME")]
    at: Option<String>,
    /// Skip and count invalid trace rows instead of failing.
    ///
    /// This also leaves out any number of jobs that can never run, and accepts, with a warning, inputs that hardly belong
    /// together.
    #[arg(long)]
    lenient: bool,
    /// Do not print warnings about the trace.
    #[arg(long)]
    quiet: bool,
}

impl FromArgMatches for TraceArgs {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let TraceOptions { mut trace, mut manifests, table, at, lenient, quiet } =
            TraceOptions::from_arg_matches(matches)?;
        // The columns, as of a catalogue, travel in the name of the trace.
        if let Some(folder) =
            manifests.take_if(|_| matches.try_contains_id("columns").unwrap_or(false))
        {
            trace = format!("manifests:{folder}");
        }
        Ok(Self { trace: table.trace_at(&trace, at), manifests, lenient, quiet })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        Self::from_arg_matches(matches).map(|args| *self = args)
    }
}

impl Args for TraceArgs {
    fn group_id() -> Option<clap::Id> {
        TraceOptions::group_id()
    }

    fn augment_args(command: Command) -> Command {
        TraceOptions::augment_args(command)
    }

    fn augment_args_for_update(command: Command) -> Command {
        TraceOptions::augment_args_for_update(command)
    }
}

impl TraceArgs {
    /// Reads the trace.
    ///
    /// # Errors
    /// If the trace cannot be read; the message names file, line and field.
    pub fn load(&self) -> anyhow::Result<Trace> {
        let options = ReadOptions { lenient: self.lenient };
        Ok(match &self.manifests {
            Some(folder) => traces::load(&format!("manifests:{folder}"), options)?,
            None => crate::work::load(&self.trace, options)?,
        })
    }

    /// Reads the trace. Unless `quiet` is set, it reports on stderr, under the name `program`, the reader's notes that
    /// concern these policies and a packing from this start.
    ///
    /// # Errors
    /// If the trace cannot be read; the message names file, line and field.
    pub fn load_for(
        &self,
        program: &str,
        policies: &[&Policy],
        start: Start,
    ) -> anyhow::Result<Trace> {
        let trace = self.load()?;
        if !self.quiet {
            notes::tell(program, &trace, policies, start);
        }
        Ok(trace)
    }
}

/// The resources that a task is charged for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum AccountingName {
    /// The limits of all tasks must fit on the machine.
    Limits,
    /// Borg's rule: the limits of production tasks must fit, and so must the reservations (expected usage) of all
    /// tasks.
    Reclaimed,
    /// Only the reservations must fit, as in Kubernetes with right-sized requests.
    RightSized,
}

impl AccountingName {
    /// Returns the accounting, with this ratio where it uses reservations.
    #[must_use]
    pub const fn at(self, ratio: UsageRatio) -> Accounting {
        match self {
            Self::Limits => Accounting::Limits,
            Self::Reclaimed => Accounting::Reclaimed(ratio),
            Self::RightSized => Accounting::RightSized(ratio),
        }
    }
}

/// How tasks are placed.
#[derive(Args, Clone, Debug)]
pub struct PolicyArgs {
    /// Placement policy: least-loss, borg-hybrid, kube-1.34, or more from `fauxmaster policies`.
    ///
    /// `kube:PATH` reads a profile from a KubeSchedulerConfiguration file. `kube:PATH#SCHEDULER` selects the profile
    /// by its scheduler name, and `kube-1.34:PATH` selects the Kubernetes version.
    ///
    /// In `fauxmaster pack` and `fauxmaster replay`, `kube-binary:PATH[,config=FILE][,record=FILE][,timeout=30s]`
    /// runs a real kube-scheduler.
    #[arg(long, value_name = "POLICY", default_value = crate::run::POLICY)]
    pub policy: String,
    /// How tasks count against a machine's capacity.
    #[arg(long, value_enum, default_value_t = AccountingName::Limits)]
    pub accounting: AccountingName,
    /// Fraction of its limit that each task reserves.
    ///
    /// Applies to `reclaimed` and `right-sized` accounting. The default is the mean ratio of usage to limit in the
    /// usage sample of Google's 2011 trace (clusterdata-2011-2).
    #[arg(long, value_name = "cpu=C,ram=R", default_value = "cpu=0.27,ram=0.79")]
    pub usage_ratio: RatioArg,
    /// Order in which tasks of equal priority are scheduled.
    ///
    /// The default is the order of submission.
    #[arg(long, value_enum)]
    pub queue: Option<QueueName>,
    /// Random seed.
    #[arg(long, default_value_t = 1)]
    pub seed: u64,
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
    /// Score only N feasible machines per task.
    ///
    /// The search starts at a random machine and stops after N machines on which the task fits (Borg's relaxed
    /// randomization). By default, most policies examine all machines, and Kubernetes policies examine as many as
    /// kube-scheduler would.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    pub sample: Option<u32>,
}

/// Order of the queue within a priority.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum QueueName {
    /// The order that the policy has in a live cell. Only stored runs of release 0.6 have this.
    #[value(skip)]
    Policy,
    /// Users take turns, one task each.
    RoundRobin,
    /// Schedule tasks in order of submission.
    Fifo,
    /// Schedule large tasks first, by their dominant share of an average machine.
    LargestFirst,
}

impl QueueName {
    /// Iterates over the values of `--queue` that order single tasks.
    pub(crate) fn possible_values() -> impl Iterator<Item = PossibleValue> {
        Self::value_variants().iter().filter_map(ValueEnum::to_possible_value)
    }
}

impl From<Option<QueueName>> for QueueChoice {
    fn from(name: Option<QueueName>) -> Self {
        match name {
            None => QueueChoice::Policy,
            Some(QueueName::Policy) => QueueChoice::OfCell,
            Some(QueueName::RoundRobin) => QueueChoice::Order(QueueOrder::RoundRobin),
            Some(QueueName::Fifo | QueueName::LargestFirst) => QueueChoice::Order(QueueOrder::Fifo),
        }
    }
}

/// Returns the policy of a run: a custom one, or else the named one with `--sample`.
pub(crate) fn choose_policy(
    name: &str,
    sample: Option<u32>,
    custom: Option<Policy>,
) -> anyhow::Result<Policy> {
    ensure!(
        custom.is_none() || sample.is_none(),
        problem!(Conflict, "{--sample}: a custom policy sees all feasible machines")
    );
    let mut policy = custom.map_or_else(|| policy_by_name(name), Ok)?;
    if let Some(enough) = sample {
        policy.examine = Examine::Relaxed { enough: enough as usize };
    }
    Ok(policy)
}

impl PolicyArgs {
    /// Returns the policy, with `--sample` and `--queue largest-first` applied. A custom policy takes the place of the named one.
    ///
    /// # Errors
    /// If there is no such policy, its configuration file is wrong, or it cannot honour an option.
    pub fn policy(&self, custom: Option<Policy>) -> anyhow::Result<Policy> {
        let policy = choose_policy(&self.policy, self.sample, custom)?;
        let is_largest_first = self.queue == Some(QueueName::LargestFirst);
        exclude_order(&policy, is_largest_first)?;
        Ok(if is_largest_first { policy.in_order(Ordering::LargestFirst) } else { policy })
    }

    /// Returns the accounting.
    #[must_use]
    pub fn accounting(&self) -> Accounting {
        self.accounting.at(self.usage_ratio.0)
    }

    /// Returns the order of the queue.
    #[must_use]
    pub fn queue(&self) -> QueueChoice {
        self.queue.into()
    }

    /// Returns which of the scheduler's speed-ups are on.
    #[must_use]
    pub fn speed(&self) -> Speed {
        Speed { equivalence: !self.no_equivalence, cache: !self.no_cache, index: !self.no_index }
    }
}

/// The state that a packing starts from.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum StartName {
    /// Start with empty machines.
    Empty,
    /// Keep running tasks on their recorded machines, and place the waiting tasks, with preemption if necessary.
    Recorded,
}

/// The options of a packing: what to pack, how, and onto which machines.
#[derive(Args, Clone, Debug)]
pub struct PackShape {
    /// The trace.
    #[command(flatten)]
    pub trace: TraceArgs,
    /// How tasks are placed.
    #[command(flatten)]
    pub policy: PolicyArgs,
    /// Use only N randomly chosen machines instead of all.
    #[arg(long, value_name = "N")]
    pub machines: Option<usize>,
    /// Choose machines from N copies of the cell.
    ///
    /// Only the machines are copied, not the workload.
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = up_to::<64>)]
    pub clone: usize,
    /// Initial state of the cell.
    #[arg(long, value_enum, default_value_t = StartName::Empty)]
    pub start: StartName,
}

impl PackShape {
    /// Reads the trace and reports on stderr what is odd about it for a packing with these options.
    ///
    /// # Errors
    /// If the trace cannot be read, or leaves nothing to pack.
    pub fn load(&self, program: &str, options: &PackOptions) -> anyhow::Result<Trace> {
        let trace = self.trace.load_for(program, &[&options.policy], options.start)?;
        if options.start == Start::Empty {
            something_runs(&trace, problem!(" ({--start=recorded} packs them)"))?;
        }
        Ok(trace)
    }

    /// Returns the options for the library. A custom policy takes the place of the named one.
    ///
    /// # Errors
    /// As [`PolicyArgs::policy`].
    pub fn options(&self, custom: Option<Policy>) -> anyhow::Result<PackOptions> {
        Ok(PackOptions {
            policy: self.policy.policy(custom)?,
            accounting: self.policy.accounting(),
            queue: self.policy.queue(),
            seed: self.policy.seed,
            machines: self.machines,
            clones: self.clone,
            start: match self.start {
                StartName::Empty => Start::Empty,
                StartName::Recorded => Start::Recorded,
            },
            speed: self.policy.speed(),
        })
    }
}

/// The options of a compaction.
#[derive(Args, Clone, Debug)]
pub struct CompactShape {
    /// The trace.
    #[command(flatten)]
    pub trace: TraceArgs,
    /// How tasks are placed.
    #[command(flatten)]
    pub policy: PolicyArgs,
    /// Number of trials, each with a different random machine order.
    #[arg(long, default_value_t = 11, value_parser = up_to::<1100>)]
    pub trials: usize,
    /// Fraction of tasks that may stay pending, instead of --pending-share.
    ///
    /// The Borg paper allows 0.2%. This measure rewards a policy for leaving the largest tasks pending. The fraction must be
    /// at least 0 and less than 1.
    #[arg(long, value_name = "SHARE", value_parser = share)]
    pub pending_allowance: Option<f64>,
    /// Choose machines from N copies of the cell.
    ///
    /// By default, the machines are copied as often as the workload needs.
    #[arg(long, value_name = "N", value_parser = up_to::<64>)]
    pub clone: Option<usize>,
}

impl CompactShape {
    /// Reads the trace and reports on stderr what is odd about it for a compaction with these
    /// options.
    ///
    /// # Errors
    /// If the trace cannot be read, or leaves nothing to pack.
    pub fn load(&self, program: &str, options: &CompactOptions) -> anyhow::Result<Trace> {
        let trace = self.trace.load_for(program, &[&options.policy], Start::Empty)?;
        something_runs(&trace, Problem::default())?;
        Ok(trace)
    }

    /// Returns the options for the library. A custom policy takes the place of the named one.
    ///
    /// # Errors
    /// As [`PolicyArgs::policy`].
    pub fn options(&self, custom: Option<Policy>) -> anyhow::Result<CompactOptions> {
        Ok(CompactOptions {
            policy: self.policy.policy(custom)?,
            accounting: self.policy.accounting(),
            queue: self.policy.queue(),
            seed: self.policy.seed,
            trials: self.trials,
            clones: self.clone,
            pending_allowance: self.pending_allowance.unwrap_or(PENDING_ALLOWANCE),
            speed: self.policy.speed(),
        })
    }
}

/// Fails if no task of the trace runs although only running tasks are to be packed. `hint` is
/// appended to the error.
pub(crate) fn something_runs(trace: &Trace, hint: Problem) -> anyhow::Result<()> {
    let runs = trace.cell.task_count(|_, task| task.is_running());
    if trace.workload == Workload::Running && runs == 0 {
        let waiting = trace.cell.task_count(|_, _| true);
        bail!(problem!(
            UnfitTrace,
            "nothing to pack: none of the trace's {waiting} tasks is running{hint}",
            waiting,
            hint
        ));
    }
    Ok(())
}

/// Parses a count from 1 to `MAX`.
///
/// # Errors
/// If the text is not a whole number in that range.
pub fn up_to<const MAX: usize>(text: &str) -> Result<usize, String> {
    match text.parse() {
        Ok(count) if (1..=MAX).contains(&count) => Ok(count),
        _ => Err(format!("not a whole number in 1..={MAX}")),
    }
}

/// Parses a number that may be in percent. Its user checks the range.
///
/// # Errors
/// If the text is neither.
pub fn share(text: &str) -> Result<f64, String> {
    let number =
        text.strip_suffix('%').map_or(text.to_owned(), |it| format!("{}e-2", it.trim_end()));
    number.parse().map_err(|_| "write a number, such as 0.01 or 1%".to_owned())
}

/// A usage ratio as written on the command line: `cpu=0.27,ram=0.79`. Each part is above 0 and at
/// most 1, in steps of a thousandth.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct RatioArg(pub UsageRatio);

impl FromStr for RatioArg {
    type Err = anyhow::Error;

    fn from_str(text: &str) -> anyhow::Result<Self> {
        let (mut cpu_permille, mut ram_permille) = (None, None);
        for part in text.split(',') {
            let (name, value) = part
                .split_once('=')
                .with_context(|| format!("{part:?} is not NAME=RATIO, as in cpu=0.27"))?;
            let slot = match name.trim() {
                "cpu" => &mut cpu_permille,
                "ram" => &mut ram_permille,
                other => bail!("unknown resource {other:?} in a usage ratio; use cpu and ram"),
            };
            *slot = Some(permille(value)?);
        }
        match (cpu_permille, ram_permille) {
            (Some(cpu_permille), Some(ram_permille)) => {
                Ok(Self(UsageRatio { cpu_permille, ram_permille }))
            }
            _ => bail!("both cpu and ram are needed, as in cpu=0.27,ram=0.79"),
        }
    }
}

impl std::fmt::Display for RatioArg {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let part = |permille: u32| f64::from(permille) / 1000.0;
        write!(f, "cpu={},ram={}", part(self.0.cpu_permille), part(self.0.ram_permille))
    }
}

fn permille(text: &str) -> anyhow::Result<u32> {
    let exact = in_parts(text, 1000).with_context(|| format!("usage ratio {text:?}"))?;
    match u32::try_from(exact) {
        Ok(permille @ 1..=1000) => Ok(permille),
        _ => bail!("usage ratio {text:?} is not above 0 and at most 1"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn usage_ratios_are_read_exactly_and_checked() {
        let ratio: RatioArg = "cpu=0.27,ram=0.79".parse().unwrap();
        assert_eq!(ratio.0, UsageRatio::GOOGLE_2011_SAMPLE);
        assert_eq!(ratio.to_string(), "cpu=0.27,ram=0.79");
        let check = |text: &str, part: &str| {
            let error = format!("{:#}", text.parse::<RatioArg>().unwrap_err());
            assert!(error.contains(part), "{text}: {error}");
        };
        check("cpu=0.27", "both cpu and ram");
        check("cpu=0,ram=0.5", "not above 0");
        check("cpu=1.5,ram=0.5", "at most 1");
        check("cpu=-1,ram=0.5", "negative");
        check("cpu=nan,ram=0.5", "finite");
        check("gpu=1,ram=0.5", "gpu");
        check("cpu", "NAME=RATIO");
    }
}
