//! The method of a compaction, and its defaults for the command line, studies, Python and the optimizer.

use cell::{Cell, JobId, JobKind, TaskId};
use clap::builder::{ArgPredicate, PossibleValue};
use clap::{Arg, ArgAction, ArgMatches, Args, Command, FromArgMatches, ValueEnum};
use scheduler::{Slot, Snapshot};
use traces::Trace;
use warnings::problem;

use super::{CompactError, CompactOptions, PENDING_ALLOWANCE};
use crate::operations::Operations;
use crate::run::values::ShareArg;

/// The share of each resource's demand that may stay pending, unless an option says otherwise.
const PENDING_SHARE: &str = "0.2%";

/// The method of a compaction. [`CompactRules::PAPER`] is that of the Borg paper.
#[derive(Args, Clone, Copy, Debug, PartialEq, Eq)]
#[command(about = None, long_about = None)]
pub struct CompactRules {
    /// Fraction of each resource's demand that may stay pending.
    ///
    /// Of the tasks that request no resources, the same fraction may stay pending.
    #[arg(long, value_name = "SHARE", default_value = PENDING_SHARE)]
    #[arg(default_value_if("pending_allowance", ArgPredicate::IsPresent, None))]
    pub pending_share: Option<ShareArg>,
    /// Enforce hard constraints even for very large jobs.
    ///
    /// With --keep-constraints=false, as in the Borg paper, hard constraints become soft for a job whose task count
    /// exceeds half the number of machines.
    #[arg(long, value_name = "BOOL", action = ArgAction::Set, default_value_t = true)]
    #[arg(num_args = 0..=1, require_equals = true, default_missing_value = "true", hide_possible_values = true)]
    pub keep_constraints: bool,
    /// How to choose the machines that stay in the cell.
    #[arg(long, value_enum, default_value_t)]
    pub machine_order: MachineOrder,
    /// Spread each job's tasks over machines.
    ///
    /// A task prefers the machines that run the fewest tasks of its job.
    #[arg(long)]
    pub(crate) spread: bool,
    /// Spread each service's replicas over machines and racks.
    ///
    /// Kubernetes policies apply the default topology spread constraints of a Deployment. Borg policies apply the
    /// failure-domain term of their score.
    #[arg(long)]
    pub(crate) spread_services: bool,
    /// Assign machines to N racks in turn, if the trace has no racks.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) racks: Option<u32>,
    /// Reserve GPU machines for jobs that request GPUs.
    ///
    /// A job without GPUs may still use a GPU machine if it fits on no other machine.
    #[arg(long)]
    pub(crate) taint_gpu_nodes: bool,
    /// Round fractional GPU requests up to whole GPUs.
    ///
    /// Kubernetes policies always round up. This option makes all policies do so.
    #[arg(long)]
    pub(crate) whole_gpus: bool,
    /// Whether a trial without enough machines is a censored result, and no error.
    #[arg(skip)]
    pub(crate) censors: bool,
}

/// The order in which a trial takes machines.
#[derive(ValueEnum, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum MachineOrder {
    /// Choose machines at random, which preserves the mix of machine types.
    #[default]
    Random,
    /// Prefer the machines that cover the largest fraction of the demand, over all resources.
    LargestFirst,
}

impl Default for CompactRules {
    fn default() -> Self {
        let share = PENDING_SHARE.parse().expect("the constant is a share");
        Self { pending_share: Some(share), keep_constraints: true, ..Self::PAPER }
    }
}

/// Rules of which only `--pending-share` and `--keep-constraints` are options, for a program that supports no others.
#[derive(Clone, Copy, Debug)]
pub struct FitRules(pub CompactRules);

impl Args for FitRules {
    fn augment_args(command: Command) -> Command {
        let all = CompactRules::augment_args(Command::new("rules"));
        let is_offered =
            |arg: &&Arg| matches!(arg.get_id().as_str(), "pending_share" | "keep_constraints");
        command.args(all.get_arguments().filter(is_offered))
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

impl FromArgMatches for FitRules {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        Ok(Self(CompactRules {
            pending_share: matches.get_one("pending_share").copied(),
            keep_constraints: matches.get_flag("keep_constraints"),
            ..CompactRules::default()
        }))
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}

impl CompactRules {
    /// The method of the Borg paper: [a share of the tasks](CompactOptions::pending_allowance) may stay pending, and the
    /// rules of large jobs are soft.
    pub const PAPER: Self = Self {
        pending_share: None,
        keep_constraints: false,
        machine_order: MachineOrder::Random,
        spread: false,
        spread_services: false,
        racks: None,
        taint_gpu_nodes: false,
        whole_gpus: false,
        censors: false,
    };

    /// Returns the same rules with the hard constraints of large jobs made soft.
    #[must_use]
    pub const fn softened(self) -> Self {
        Self { keep_constraints: false, ..self }
    }

    /// Returns a report as JSON has it, with the rules.
    ///
    /// # Errors
    /// If the report is no JSON.
    pub fn beside(self, report: &impl serde::Serialize) -> serde_json::Result<serde_json::Value> {
        let mut all = serde_json::to_value(report)?;
        all["pending_share"] = self.pending_share.map(ShareArg::value).into();
        all["keep_constraints"] = self.keep_constraints.into();
        all["machine_order"] =
            self.machine_order.to_possible_value().as_ref().map(PossibleValue::get_name).into();
        if self.changes_cell() {
            all["spread"] = self.spread.into();
            all["spread_services"] = self.spread_services.into();
            all["racks"] = self.racks.into();
            all["taint_gpu_nodes"] = self.taint_gpu_nodes.into();
            all["whole_gpus"] = self.whole_gpus.into();
        }
        Ok(all)
    }

    fn operations(self) -> Operations {
        let Self { racks, spread_services, taint_gpu_nodes, whole_gpus, .. } = self;
        Operations { racks, spread_services, taint_gpu_nodes, whole_gpus }
    }

    pub(super) fn changes_cell(self) -> bool {
        self.spread || self.operations().changes_cell()
    }

    /// Refuses two measures of what may stay pending.
    ///
    /// # Errors
    /// If both are given.
    pub fn check(self, options: &CompactOptions) -> anyhow::Result<()> {
        anyhow::ensure!(
            self.pending_share.is_none() || options.pending_allowance == PENDING_ALLOWANCE,
            problem!(Conflict, "{--pending-share} takes the place of {--pending-allowance}")
        );
        Ok(())
    }

    /// Refuses the rules that a trace or a policy cannot honour.
    pub fn check_for(self, trace: &Trace, options: &CompactOptions) -> anyhow::Result<()> {
        anyhow::ensure!(
            !self.changes_cell() || trace.cell.kube.is_none(),
            problem!(
                UnfitTrace,
                "Kubernetes objects state their own spreading, zones and taints, so {--spread}, {--spread-services}, {--racks}, \
             {--taint-gpu-nodes} and {--whole-gpus} do not apply"
            )
        );
        anyhow::ensure!(
            !self.spread || options.policy.abilities().spreads,
            problem!(
                Conflict,
                "{--spread}: {name} gives no weight to spreading",
                name = options.policy.name()
            )
        );
        self.operations().check(&trace.cell)
    }

    /// Adds the racks, preferences and taints to a cell.
    pub(super) fn configure(self, cell: &mut Cell) {
        let jobs = (0..cell.jobs.len()).map(JobId::from_index);
        let services: Vec<JobId> = jobs.filter(|&job| cell.job(job).is_service()).collect();
        self.operations().apply(cell, &services);
        if self.spread {
            replay::what_if::spread_jobs(cell);
        }
    }

    /// Words the error of a compaction by these rules.
    #[must_use]
    pub fn explain(self, error: CompactError) -> anyhow::Error {
        match (self.pending_share, &error) {
            (Some(share), CompactError::DoesNotFit { policy, pending, clones, .. }) => {
                anyhow::anyhow!(
                    "more than {share} of a resource's demand stays pending under {policy}: {pending} tasks fit on no machine, \
                 or found no room on {clones} times the cell's"
                )
            }
            _ => error.into(),
        }
    }

    /// Whether copies of the cell come one after another. A number of machines then means the same ones under every policy.
    pub(super) fn repeats_order(self) -> bool {
        self.pending_share.is_some() || self.machine_order != MachineOrder::Random
    }
}

/// Sorts machines by the shares of a demand that they cover.
pub(super) fn sort_by_size(cell: &Cell, order: &mut [Slot], demand: [u128; 4]) {
    let size = |slot: &Slot| -> f64 {
        let of = &cell.machine(slot.machine).capacity;
        let amounts =
            [of.cpu.0, of.ram.0, of.disk.map_or(0, |it| it.0), u64::from(of.gpu_count) * 1000];
        amounts
            .into_iter()
            .zip(demand)
            .filter(|it| it.1 > 0)
            .map(|(own, all)| own as f64 / all as f64)
            .sum()
    };
    order.sort_by(|a, b| size(b).total_cmp(&size(a)));
}

/// Returns the mean share of a job's placed tasks on one machine, over the jobs that have several.
pub(crate) fn spread(end: &Snapshot<'_>, tasks: &[TaskId]) -> Option<f64> {
    let tasks = tasks.iter().filter(|task| end.cell().job(task.job).kind == JobKind::Job);
    let mut places: Vec<_> =
        tasks.filter_map(|&it| Some((it.job, end.slot(end.placement(it)?.row)))).collect();
    places.sort_unstable_by_key(|(job, slot)| (*job, slot.machine, slot.clone));
    let share = |job: &[_]| {
        job.chunk_by(PartialEq::eq).map(<[_]>::len).max().unwrap_or(0) as f64 / job.len() as f64
    };
    let shares: Vec<f64> =
        places.chunk_by(|a, b| a.0 == b.0).filter(|it| it.len() > 1).map(share).collect();
    (!shares.is_empty()).then(|| shares.iter().sum::<f64>() / shares.len() as f64)
}
