//! The features of a replay that exclude each other. This table gives the messages and `docs/reference/exclusions.md`.
//!
//! A pair belongs here only if it has no meaning, or needs the state of something outside that cannot be saved.

use anyhow::bail;
use replay::Options;
use scheduler::hooks::{DECIDES_ALONE, NO_RECLAMATION};
use scheduler::{Ordering, Policy};
use warnings::{Code, Problem, problem};

use self::Feature as F;
use super::Run;
use super::choices::PreemptionName;

use super::renting::AutoscalerName::{PerTask, WaitThenRent};
use crate::args::{AccountingName, QueueName};
use crate::kube::real;

/// A feature that excludes another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "`Feature::name` says what each is")]
pub enum Feature {
    Autoscaling,
    Checkpoint,
    Discipline,
    FewestMachines,
    Gangs,
    HookState,
    Kubernetes,
    LargestFirst,
    MasterRules,
    Migration,
    OfferedLoad,
    Optimizer,
    OrderHook,
    PlanHook,
    Queue,
    Real,
    Reclamation,
    ReserveHook,
    ScheduleHook,
    Schedulers,
    Speeds,
    Renting,
    Dedicated,
    ProvisionHook,
    KubeRecording,
    AddedRules,
    RightSize,
    MoreFailures,
    Events,
    ForeignPreemption,
    DrawnPriorities,
}

const ONE_ORDER: &str = "both set the order in which waiting work is scheduled";
const ONE_SIZE: &str = "each sets the number of machines";
const OWN_REQUESTS: &str = "pods keep their recorded requests";
const FIXED_DEMAND: &str = "the lower bound needs a demand that does not depend on scheduling";

const EXCLUSIONS: &[(Feature, Feature, &str)] = &[
    (F::Schedulers, F::Discipline, ONE_ORDER),
    (F::Schedulers, F::ScheduleHook, ONE_ORDER),
    (F::OrderHook, F::Discipline, ONE_ORDER),
    (F::ScheduleHook, F::Discipline, ONE_ORDER),
    (F::OrderHook, F::LargestFirst, ONE_ORDER),
    (F::ScheduleHook, F::LargestFirst, ONE_ORDER),
    (F::Migration, F::Schedulers, "tasks would start before any scheduler has processed them"),
    (F::FewestMachines, F::OfferedLoad, ONE_SIZE),
    (F::Renting, F::OfferedLoad, ONE_SIZE),
    (F::Renting, F::FewestMachines, ONE_SIZE),
    (F::Renting, F::ProvisionHook, ONE_SIZE),
    (F::ProvisionHook, F::OfferedLoad, ONE_SIZE),
    (F::ProvisionHook, F::FewestMachines, ONE_SIZE),
    (F::Dedicated, F::Schedulers, "tasks would start before any scheduler has processed them"),
    (F::Real, F::Dedicated, DECIDES_ALONE),
    (F::FewestMachines, F::Autoscaling, FIXED_DEMAND),
    (F::FewestMachines, F::Speeds, FIXED_DEMAND),
    (F::Kubernetes, F::ReserveHook, NO_RECLAMATION),
    (F::Kubernetes, F::ForeignPreemption, "kube-scheduler has its own rule of preemption"),
    (F::Kubernetes, F::PlanHook, "kube-scheduler places one pod at a time"),
    (
        F::Checkpoint,
        F::HookState,
        "the hook state is an object in your program and cannot be saved",
    ),
    (F::Real, F::Checkpoint, "kube-scheduler is an outside program whose state cannot be saved"),
    (
        F::Real,
        F::Autoscaling,
        "kube-scheduler is an outside program whose state cannot be saved when limits change",
    ),
    (F::Real, F::Reclamation, NO_RECLAMATION),
    (F::Real, F::Queue, DECIDES_ALONE),
    (F::Real, F::MasterRules, DECIDES_ALONE),
    (F::Real, F::Gangs, DECIDES_ALONE),
    (F::Real, F::Schedulers, DECIDES_ALONE),
    (F::Real, F::Optimizer, DECIDES_ALONE),
    (F::Real, F::Migration, DECIDES_ALONE),
    (
        F::Real,
        F::FewestMachines,
        "the search needs many replays, but a kube-scheduler process serves only one",
    ),
    (
        F::KubeRecording,
        F::Real,
        "the stand-in for the API server cannot add, change or delete nodes",
    ),
    (F::KubeRecording, F::AddedRules, "pods and nodes keep their recorded rules"),
    (F::KubeRecording, F::DrawnPriorities, "pods keep their recorded priority classes"),
    (F::KubeRecording, F::Autoscaling, OWN_REQUESTS),
    (F::KubeRecording, F::RightSize, OWN_REQUESTS),
    (F::KubeRecording, F::Speeds, "pods have no kinds that a table of speeds could name"),
    (F::KubeRecording, F::Migration, "Kubernetes cannot move a running pod"),
    (F::KubeRecording, F::Dedicated, "the nodes of a pool are shared"),
    (
        F::KubeRecording,
        F::MoreFailures,
        "a deleted node is not a failure that ends; use {--machine-mtbf}",
    ),
    (F::KubeRecording, F::Events, "those tables cannot hold the rules of pods and nodes"),
];

impl Feature {
    /// Returns the name in Markdown, with options as in the sentence of a [`Problem`].
    const fn name(self) -> &'static str {
        match self {
            Self::Autoscaling => "`{--scale}` or `{--auto-limits}`",
            Self::Checkpoint => "`{--checkpoint}`",
            Self::Discipline => "a `{--queue}` discipline",
            Self::FewestMachines => "`{--fewest-machines}`",
            Self::Gangs => "a trace with gangs",
            Self::HookState => "`Hooks::with_state`",
            Self::Kubernetes => "a Kubernetes base",
            Self::LargestFirst => "`{--queue=largest-first}`",
            Self::MasterRules => "`{--rules=master}`",
            Self::Migration => "`{--migrate}`",
            Self::OfferedLoad => "`{--offered-load}`",
            Self::Optimizer => "`+optimizer`",
            Self::OrderHook => "the hook `order`",
            Self::PlanHook => "the hook `plan`",
            Self::Queue => "`{--queue}`",
            Self::Real => "a real kube-scheduler",
            Self::Reclamation => "`{--reclaim}` or `{--accounting=reclaimed}`",
            Self::ReserveHook => "the hook `reserve` or `peak`",
            Self::ScheduleHook => "the hook `schedule`",
            Self::Schedulers => "`{--schedulers}`",
            Self::Renting => "`{--autoscaler}`",
            Self::Dedicated => "`{--autoscaler=per-task}` or `wait-then-rent`",
            Self::ProvisionHook => "the hook `provision`",
            Self::Speeds => "`{--speeds}`",
            Self::KubeRecording => "a Kubernetes recording",
            Self::AddedRules => {
                "`{--cells}`, `{--preset}`, `{--spread}`, `{--spread-services}` or `{--taint-gpu-nodes}`"
            }
            Self::RightSize => "`{--right-size}`",
            Self::MoreFailures => "`{--machines-fail}`",
            Self::Events => "`{--events}`",
            Self::ForeignPreemption => "`{--preemption=borg}`, `random` or `never`",
            Self::DrawnPriorities => "`{--draw-priorities}`",
        }
    }
}

/// Refuses the first two of these features that exclude each other.
///
/// # Errors
/// If there are such.
pub fn exclude(features: &[Feature]) -> anyhow::Result<()> {
    match EXCLUSIONS.iter().find(|it| features.contains(&it.0) && features.contains(&it.1)) {
        Some((one, other, reason)) => {
            let plain = |feature: &Feature| {
                Problem::new(Code::Other, feature.name().replace('`', ""), Vec::new())
            };
            bail!(problem!(
                Conflict,
                "{one} does not go with {other}: {reason}",
                one = plain(one),
                other = plain(other),
                reason = Problem::of_options(reason)
            ))
        }
        None => Ok(()),
    }
}

/// Returns the table in Markdown.
#[must_use]
pub fn exclusion_table() -> String {
    let rows = EXCLUSIONS.iter().map(|(a, b, why)| {
        let [a, b, why] = [a.name(), b.name(), why].map(Problem::of_options);
        format!("| {a} | {b} | {why} |\n")
    });
    ["| this | does not go with | because |\n|---|---|---|\n".to_owned()]
        .into_iter()
        .chain(rows)
        .collect()
}

fn present<const N: usize>(all: [(Feature, bool); N]) -> Vec<Feature> {
    all.into_iter().filter_map(|(feature, is_there)| is_there.then_some(feature)).collect()
}

fn of_hooks(policy: &Policy) -> Vec<Feature> {
    let has = |name| policy.hooks().is_some_and(|it| it.first_of(&[name]).is_some());
    present([
        (F::HookState, policy.hooks().is_some_and(|it| it.has_state())),
        (F::Kubernetes, !policy.abilities().plans),
        (F::OrderHook, has("order")),
        (F::ScheduleHook, has("schedule")),
    ])
}

fn is_built_in_kubernetes(name: &str) -> bool {
    Policy::by_name(name.trim_end_matches(Options::OPTIMISED))
        .is_ok_and(|policy| !policy.abilities().plans)
}

/// Refuses a second order for a packing.
pub(crate) fn exclude_order(policy: &Policy, is_largest_first: bool) -> anyhow::Result<()> {
    exclude(&[of_hooks(policy), present([(F::LargestFirst, is_largest_first)])].concat())
}

impl Run {
    /// Returns the features that the options ask for under the policy of this name.
    pub(super) fn features(&self, policy: &str) -> Vec<Feature> {
        present([
            (F::Autoscaling, self.autoscaling().is_some()),
            (F::Discipline, self.discipline().is_some()),
            (F::FewestMachines, self.fewest_machines.is_some()),
            (F::LargestFirst, self.ordering() == Some(Ordering::LargestFirst)),
            (F::MasterRules, self.has_master_rules()),
            (F::Migration, self.migrate.is_some()),
            (F::OfferedLoad, self.offered_load().is_some()),
            (F::Optimizer, policy.ends_with(Options::OPTIMISED)),
            (F::Queue, self.order().is_some_and(|order| order != QueueName::Policy)),
            (F::Real, real::is_named(policy)),
            (F::Reclamation, self.accounting_name() == AccountingName::Reclaimed),
            (F::Schedulers, self.schedulers.is_some()),
            (F::Speeds, !self.speeds.is_empty()),
            (F::Renting, self.autoscaler.is_some()),
            (F::KubeRecording, self.is_kube_recording()),
            (
                F::AddedRules,
                self.cells.is_some()
                    || self.spread
                    || self.spreads_services()
                    || self.taint_gpu_nodes,
            ),
            (F::RightSize, self.right_size.is_some()),
            (F::MoreFailures, self.machines_fail.is_some()),
            (F::DrawnPriorities, self.draw_priorities.is_some()),
            (F::Kubernetes, is_built_in_kubernetes(policy)),
            (
                F::ForeignPreemption,
                self.preemption.is_some_and(|rule| rule != PreemptionName::Kubernetes),
            ),
            (F::Dedicated, matches!(self.autoscaler, Some(PerTask | WaitThenRent))),
        ])
    }

    /// Refuses what excludes each other among the options, the hooks of a policy, and `more`.
    ///
    /// # Errors
    /// As [`exclude`].
    pub fn exclude_for(&self, options: &Options, more: Option<Feature>) -> anyhow::Result<()> {
        let mut all = of_hooks(&options.policy);
        all.extend(self.features(&options.name()).into_iter().chain(more));
        exclude(&all).map_err(|error| error.context(options.name()))
    }
}
