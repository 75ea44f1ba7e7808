//! The stage that says what an eviction costs.

use std::collections::BTreeMap;
use std::fmt::Debug;

use cell::TaskId;

use crate::state::snapshot::Snapshot;

/// The stage that ranks the possible victims of a preemption. The rules about who may be one stay in force.
pub(crate) trait Victims: Debug + Send + Sync {
    /// Returns the cost of evicting each task: at least 0, or infinity to spare it.
    fn costs(&self, snapshot: &Snapshot<'_>, preemptor: TaskId, tasks: &[TaskId]) -> Vec<f64>;
}

/// The costs of possible victims. Without the stage all cost nothing, and the built-in order decides.
#[derive(Debug, Default)]
pub(crate) struct Costs(BTreeMap<TaskId, f64>);

impl Costs {
    /// Returns the cost of some victims as a key: the bits of floats from 0 up are in their order.
    pub(crate) fn key(&self, victims: &[TaskId]) -> u64 {
        victims.iter().filter_map(|it| self.0.get(it)).sum::<f64>().abs().to_bits()
    }

    /// Drops the victims that are spared, and puts the cheapest first.
    pub(crate) fn arrange<T>(&self, victims: &mut Vec<T>, tasks: impl Fn(&T) -> &[TaskId]) {
        if !self.0.is_empty() {
            victims.retain(|it| self.key(tasks(it)) < f64::INFINITY.to_bits());
            victims.sort_by_cached_key(|it| self.key(tasks(it)));
        }
    }

    /// Asks the stage, if there is one.
    pub(crate) fn of(
        stage: Option<&dyn Victims>,
        snapshot: &Snapshot<'_>,
        preemptor: TaskId,
        tasks: impl Iterator<Item = TaskId>,
    ) -> Self {
        let Some(stage) = stage else { return Self::default() };
        let tasks: Vec<TaskId> = tasks.collect();
        if tasks.is_empty() {
            return Self::default();
        }
        let costs = stage.costs(snapshot, preemptor, &tasks);
        Self(tasks.into_iter().zip(costs).collect())
    }
}
