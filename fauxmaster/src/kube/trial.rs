//! The steps of a trial, in which the model of a cluster's own scheduler places pods one by one. Drains and mixes of node
//! types are both tried in this way.

use anyhow::ensure;
use cell::{Cell, TaskId};
use scheduler::{Policy, Session};

use super::config::policy_by_name;
use super::{own_scheduler, real};

/// The trials of one piece of advice place about so many pods, within these bounds on their number. Our own choices.
const PLACEMENT_COUNT: usize = 30_000;
const TRIAL_COUNT_MIN: usize = 20;
pub(super) const TRIAL_COUNT_MAX: usize = 500;

/// The option that chooses the policy of the trials.
#[derive(clap::Args, Clone, Debug, Default)]
pub struct ClusterSchedulerArgs {
    /// The scheduler that the Kubernetes cluster really runs.
    ///
    /// The advice is tried under this policy, such as kube-1.34:FILE for your own configuration. The default is --policy if
    /// that is a model of kube-scheduler, and otherwise the default profile of the cluster's version.
    #[arg(long, value_name = "POLICY")]
    pub cluster_scheduler: Option<String>,
}

impl ClusterSchedulerArgs {
    /// Returns the policy under which a plan by `planner` is tried.
    ///
    /// # Errors
    /// If the option names no policy, or the real kube-scheduler.
    pub fn policy(&self, cell: &Cell, planner: &Policy) -> anyhow::Result<Policy> {
        match &self.cluster_scheduler {
            Some(name) => {
                ensure!(
                    !real::is_named(name),
                    "--cluster-scheduler needs a model, such as kube-1.34"
                );
                policy_by_name(name)
            }
            None if planner.release().is_some() && !real::is_named(planner.name()) => {
                Ok(planner.clone())
            }
            None => policy_by_name(&own_scheduler(cell)),
        }
    }
}

/// Returns the number of trials that have to succeed, if each of them places so many pods.
#[must_use]
pub fn trial_count(pod_count: usize) -> usize {
    PLACEMENT_COUNT
        .checked_div(pod_count)
        .map_or(0, |count| count.clamp(TRIAL_COUNT_MIN, TRIAL_COUNT_MAX))
}

/// Gives pods new places in their order, and leaves those that find no node. kube-scheduler tries them again after each change.
pub fn place_all<'a>(session: &mut Session<'a, 'a>, pending: &mut Vec<TaskId>) {
    let mut count_before = usize::MAX;
    while pending.len() < count_before {
        count_before = pending.len();
        pending.retain(|&task| !replace(session, task));
    }
}

/// Gives a pod a new place on an open node, and returns whether it found one.
pub(super) fn replace<'a>(session: &mut Session<'a, 'a>, task: TaskId) -> bool {
    lift(session, task);
    // A pod that tolerates the cordon may come back to a drained node.
    let chosen =
        session.plan(&[task]).pop().filter(|chosen| !session.snapshot().is_closed(chosen.row));
    chosen.map(|chosen| session.put(task, chosen.row, Some(chosen.gpu_devices), 0)).is_some()
}

/// Takes a pod off its node, if it has one.
pub fn lift<'a>(session: &mut Session<'a, 'a>, task: TaskId) {
    if session.snapshot().placement(task).is_some() {
        session.remove(task);
    }
}
