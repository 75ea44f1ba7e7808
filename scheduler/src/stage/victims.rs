//! The stage that says what an eviction costs, and the built-in rules of preemption.

use std::collections::BTreeMap;
use std::fmt::Debug;

use cell::TaskId;

use crate::random::mix;
use crate::state::snapshot::Snapshot;
use crate::state::view::View;

/// The rule that chooses the victims of a task that fits nowhere. Under every rule, a victim has a lower priority than that
/// task and is not in production, and disruption budgets hold.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Preemption {
    /// The policy's own rule, including its hook `victims` and the evictions of an optimizer.
    #[default]
    Policy,
    /// The lowest priority, and then the fewest victims. Source: Borg (EuroSys '15) §3.2.
    Borg,
    /// The criteria of kube-scheduler's `DefaultPreemption`, over all machines.
    Kubernetes,
    /// A random machine, and on that machine the possible victims in a random order.
    Random,
    /// No task is evicted for a higher priority.
    Never,
}

impl Preemption {
    /// Whether the rule needs the owner of the cell to keep a [`Timeline`](crate::own::view::Timeline).
    #[must_use]
    pub const fn reads_timeline(self) -> bool {
        matches!(self, Self::Kubernetes | Self::Random)
    }
}

/// The stage that ranks the possible victims of a preemption. The rules about who may be one stay in force.
pub(crate) trait Victims: Debug + Send + Sync {
    /// Returns the costs of evicting these tasks.
    fn costs(&self, snapshot: &Snapshot<'_>, preemptor: TaskId, tasks: &[TaskId]) -> Costs;

    /// Whether the stage also ranks the victims of a gang, in place of the batch queue's own order.
    fn serves_gangs(&self) -> bool {
        true
    }
}

/// The stage of [`Preemption::Kubernetes`].
#[derive(Debug)]
pub(crate) struct YoungestVictims;

impl Victims for YoungestVictims {
    fn costs(&self, snapshot: &Snapshot<'_>, _: TaskId, tasks: &[TaskId]) -> Costs {
        let view = View::of(snapshot);
        let importance = |task: TaskId| Importance {
            priority: view.job(task).priority.get(),
            age_bits: view.age(task).abs().to_bits(),
        };
        Costs::ByImportance(tasks.iter().map(|&task| (task, importance(task))).collect())
    }

    /// The batch queue follows Kueue, which is what gangs get under a Kubernetes policy too.
    fn serves_gangs(&self) -> bool {
        false
    }
}

/// The stage of [`Preemption::Random`].
#[derive(Debug)]
pub(crate) struct RandomVictims {
    pub seed: u64,
}

impl Victims for RandomVictims {
    fn costs(&self, snapshot: &Snapshot<'_>, preemptor: TaskId, tasks: &[TaskId]) -> Costs {
        let view = View::of(snapshot);
        // The ids of tasks change when a replay is resumed, and their keys do not.
        let hash = |salt: u64, task: TaskId| {
            let (job, index) = view.past(task).key;
            mix(mix(salt ^ job) ^ u64::from(index))
        };
        let salt = hash(mix(mix(!self.seed) ^ view.now().to_bits()), preemptor);
        Costs::Drawn(tasks.iter().map(|&task| (task, hash(salt, task))).collect())
    }
}

/// How much kube-scheduler wants to keep a pod. The fields are in the order in which it compares them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Importance {
    priority: u16,
    /// The length of the pod's present run. The bits of floats from 0 up are in their order.
    age_bits: u64,
}

/// The costs of possible victims.
#[derive(Debug, Default)]
pub(crate) enum Costs {
    /// All victims cost nothing, so the built-in order decides.
    #[default]
    Equal,
    /// The cost of each task is at least 0, or infinite to spare it. The costs of several victims add up.
    Summed(BTreeMap<TaskId, f64>),
    ByImportance(BTreeMap<TaskId, Importance>),
    /// A random number for each task.
    Drawn(BTreeMap<TaskId, u64>),
}

/// The cost of a set of victims. Only costs from one [`Costs`] can be compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Cost {
    Number(u64),
    /// kube-scheduler adds 2^31 to each priority before it sums them, so the number of victims comes before their sum.
    Kubernetes {
        highest: u16,
        count: usize,
        priority_sum: u64,
        oldest_age_bits: u64,
    },
}

impl Costs {
    /// Asks the stage, if there is one.
    pub(crate) fn of(
        stage: Option<&dyn Victims>,
        snapshot: &Snapshot<'_>,
        preemptor: TaskId,
        tasks: impl Iterator<Item = TaskId>,
    ) -> Self {
        let Some(stage) = stage else { return Self::Equal };
        let tasks: Vec<TaskId> = tasks.collect();
        if tasks.is_empty() { Self::Equal } else { stage.costs(snapshot, preemptor, &tasks) }
    }

    /// Returns the sum of a hook's costs, which is infinite if the hook spares one of the victims. Other rules give 0.
    pub(crate) fn sum(&self, victims: &[TaskId]) -> f64 {
        let Self::Summed(costs) = self else { return 0.0 };
        victims.iter().filter_map(|victim| costs.get(victim)).sum::<f64>().abs()
    }

    /// Returns the key by which the victims on different machines are compared.
    pub(crate) fn key(&self, victims: &[TaskId]) -> Cost {
        match self {
            // The bits of floats from 0 up are in their order.
            Self::Equal | Self::Summed(_) => Cost::Number(self.sum(victims).to_bits()),
            Self::ByImportance(importances) => {
                let all = || victims.iter().filter_map(|victim| importances.get(victim));
                let most = all().max().copied().unwrap_or_default();
                Cost::Kubernetes {
                    highest: most.priority,
                    count: victims.len(),
                    priority_sum: all().map(|victim| u64::from(victim.priority)).sum(),
                    oldest_age_bits: most.age_bits,
                }
            }
            Self::Drawn(draws) => {
                let all = victims.iter().filter_map(|victim| draws.get(victim));
                Cost::Number(all.fold(0, |hash, draw| hash ^ draw))
            }
        }
    }

    /// Drops the victims that are spared, and puts the cheapest first.
    pub(crate) fn arrange<T>(&self, victims: &mut Vec<T>, tasks: impl Fn(&T) -> &[TaskId]) {
        if matches!(self, Self::Equal) {
            return;
        }
        victims.retain(|victim| self.sum(tasks(victim)).is_finite());
        victims.sort_by_cached_key(|victim| match self.key(tasks(victim)) {
            // With the key itself, a machine with many tasks would have the lowest key more often than others.
            Cost::Number(draw) if matches!(self, Self::Drawn(_)) => Cost::Number(mix(draw)),
            cost @ (Cost::Number(_) | Cost::Kubernetes { .. }) => cost,
        });
    }
}
