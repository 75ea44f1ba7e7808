//! Which pods of a cluster may be evicted, and which nodes may be removed. `fauxmaster removable` and `optimizer repack` share
//! these rules.

use std::collections::BTreeMap;
use std::sync::Arc;

use cell::kube::{DisruptionBudget, LivePod, Objects, Pod};
use cell::{Cell, JobId, TaskId};
use scheduler::Snapshot;

const UNREACHABLE: &str = "node.kubernetes.io/unreachable";

/// The losses that the user accepts.
#[derive(clap::Args, Clone, Debug, Default)]
pub struct Consent {
    /// Also move pods that have no controller.
    ///
    /// You would have to recreate such pods yourself.
    #[arg(long)]
    pub force: bool,
    /// Also move pods with emptyDir or hostPath volumes.
    ///
    /// Their replacements start without the data in those volumes.
    #[arg(long)]
    pub lose_local_data: bool,
    /// Accept the loss of the emptyDir or hostPath volumes with these names.
    ///
    /// For example, istio-data,workload-socket. A pod with any other such volume still keeps its node.
    #[arg(long, value_name = "NAMES", value_delimiter = ',')]
    pub lose_volumes: Vec<String>,
}

impl Consent {
    /// Returns a warning for each name in `--lose-volumes` that no local volume of a cluster has.
    #[must_use]
    pub fn warnings(&self, cell: &Cell) -> Vec<String> {
        let pods = || cell.kube.iter().flat_map(|kube| kube.live.pods.values());
        let is_unused =
            |name: &&String| !pods().any(|pod| pod.eviction.local_volumes.contains(name));
        let warn =
            |name| format!("--lose-volumes: no pod would lose data in a volume called {name:?}");
        self.lose_volumes.iter().filter(is_unused).map(warn).collect()
    }
}

/// Returns how many evictions each disruption budget allows in a whole drain.
///
/// A budget that allows one eviction now allows the next one when the replacement is ready, so it only sets the pace. That
/// does not hold if the drain may evict a pod of the budget that nothing replaces.
pub(super) fn evictions_allowed(kube: &Objects, consent: &Consent) -> Vec<i64> {
    let is_bare = |pod: &&LivePod| consent.force && !pod.name.is_empty() && !pod.has_controller;
    let bare_pods = Vec::from_iter(kube.live.pods.values().filter(is_bare));
    let all_pods = i64::try_from(kube.live.pods.len()).unwrap_or(i64::MAX);
    let allowed = |budget: &DisruptionBudget| {
        let covers_bare_pod =
            bare_pods.iter().any(|pod| covers(budget, &kube.live.specs[pod.spec].pod));
        if budget.allowed <= 0 || covers_bare_pod {
            budget.allowed
        } else {
            budget.allowed.max(all_pods)
        }
    };
    kube.budgets.iter().map(allowed).collect()
}

/// Returns the positions of the budgets that cover a pod.
fn covering(kube: &Objects, pod: &Pod) -> Vec<usize> {
    (0..kube.budgets.len()).filter(|&position| covers(&kube.budgets[position], pod)).collect()
}

/// Unlike in preemption, an empty selector covers the whole namespace.
fn covers(budget: &DisruptionBudget, pod: &Pod) -> bool {
    budget.namespace == pod.namespace
        && budget.selector.as_ref().is_some_and(|selector| selector.matches(&pod.labels))
}

/// Says why a node has to stay, whether or not its [`movers`] can move.
pub(super) fn why_node_stays(snapshot: &Snapshot<'_>, row: usize) -> Option<String> {
    let kube = snapshot.cell().kube.as_deref()?;
    let node = &kube.nodes[snapshot.slot(row).machine.index()];
    if traces::kube::is_control_plane(node) {
        return Some("it is part of the control plane".to_owned());
    }
    let tasks = || snapshot.tasks_on(row).iter().copied();
    if node.taints.iter().any(|taint| taint.key == UNREACHABLE)
        && tasks().any(|task| snapshot.is_terminating(task) || !goes_with_node(snapshot, task))
    {
        return Some("it is unreachable, so a drain would wait for its pods forever".to_owned());
    }
    for task in tasks().filter(|&task| goes_with_node(snapshot, task)) {
        if let Some(obstacle) =
            kube.live.pods.get(&task).and_then(|pod| pod.eviction.obstacle.as_ref())
        {
            return Some(format!("{} {obstacle}", super::shown_name(snapshot.cell(), task)));
        }
    }
    Some(format!(
        "it has the annotation {}",
        kube.live.drained_nodes.get(&node.name)?.protection.as_ref()?
    ))
}

/// Whether a pod needs no other node when its own is removed.
pub(super) fn goes_with_node(snapshot: &Snapshot<'_>, task: TaskId) -> bool {
    let cell = snapshot.cell();
    cell.kube.as_ref().and_then(|kube| kube.live.pods.get(&task)).is_some_and(|pod| pod.is_daemon)
        || cell.is_tied(task)
        || snapshot.is_terminating(task)
}

/// Returns the pods that a drain of a node has to place elsewhere.
#[must_use]
pub fn movers(snapshot: &Snapshot<'_>, row: usize) -> Vec<TaskId> {
    snapshot.tasks_on(row).iter().copied().filter(|&task| !goes_with_node(snapshot, task)).collect()
}

/// Lists the nodes that have to stay whether or not their pods would fit elsewhere, each with the reason.
#[must_use]
pub fn kept_nodes(snapshot: &Snapshot<'_>, consent: &Consent) -> Vec<(String, String)> {
    let cell = snapshot.cell();
    if cell.kube.is_none() {
        return Vec::new();
    }
    let evictions = Evictions::none(cell, consent);
    let kept = (0..snapshot.machine_count()).filter_map(|row| {
        let machine = snapshot.slot(row).machine;
        let reason = why_node_stays(snapshot, row)
            .or_else(|| evictions.and(&movers(snapshot, row)).err())?;
        Some((cell.machine(machine).name.clone(), reason))
    });
    kept.collect()
}

/// The evictions of a plan so far.
#[derive(Clone)]
pub(crate) struct Evictions<'a> {
    cell: &'a Cell,
    kube: &'a Objects,
    consent: &'a Consent,
    /// For each of the cluster's specs, the positions of the budgets that cover it.
    budgets_of_spec: Arc<[Vec<usize>]>,
    /// Evictions that each disruption budget still allows.
    allowed: Vec<i64>,
    /// The evicted pods of each job that counts them as failures.
    failures: BTreeMap<JobId, u32>,
}

impl<'a> Evictions<'a> {
    pub(crate) fn none(cell: &'a Cell, consent: &'a Consent) -> Self {
        let kube = cell.kube.as_deref().expect("it is a cluster");
        Self {
            cell,
            kube,
            consent,
            budgets_of_spec: kube.live.specs.iter().map(|spec| covering(kube, &spec.pod)).collect(),
            allowed: evictions_allowed(kube, consent),
            failures: BTreeMap::new(),
        }
    }

    /// Returns these evictions and some more, or why one of those is refused.
    pub(super) fn and(&self, tasks: &[TaskId]) -> Result<Self, String> {
        let mut all = self.clone();
        for &task in tasks {
            all.check_pod(task)
                .and_then(|()| all.charge_budget(task))
                .map_err(|why| format!("{} {why}", super::shown_name(self.cell, task)))?;
        }
        Ok(all)
    }

    fn check_pod(&mut self, task: TaskId) -> Result<(), String> {
        // A replica that has no pod yet has no name either.
        let Some(pod) = self.kube.live.pods.get(&task).filter(|pod| !pod.name.is_empty()) else {
            return Ok(());
        };
        if let Some(obstacle) = &pod.eviction.obstacle {
            return Err(obstacle.clone());
        }
        if !pod.has_controller && !self.consent.force {
            return Err("has no controller that would replace it (see --force)".to_owned());
        }
        let Consent { lose_local_data, lose_volumes, .. } = self.consent;
        let volumes = pod.eviction.local_volumes.iter();
        let needed = volumes.filter(|volume| !lose_local_data && !lose_volumes.contains(volume));
        let needed = Vec::from_iter(needed.map(|volume| format!("{volume:?}")));
        if !needed.is_empty() {
            return Err(format!(
                "would lose the data in its {} {} (see --lose-volumes and --lose-local-data)",
                if needed.len() == 1 { "volume" } else { "volumes" },
                needed.join(", ")
            ));
        }
        if let Some(job) = &pod.eviction.job {
            let failures = self.failures.entry(task.job).or_default();
            *failures += 1;
            if *failures > self.cell.job(task.job).max_disrupted.unwrap_or(job.left) {
                return Err(format!(
                    "belongs to {}, which might exceed its backoffLimit and fail",
                    job.name
                ));
            }
        }
        Ok(())
    }

    /// Applies the rules of the Eviction API.
    fn charge_budget(&mut self, task: TaskId) -> Result<(), String> {
        let live = &self.kube.live;
        let budgets = match live.pods.get(&task) {
            Some(pod) => &self.budgets_of_spec[pod.spec],
            None => &covering(self.kube, self.kube.pod_of(task)),
        };
        let position = match budgets[..] {
            [] => return Ok(()),
            [position] => position,
            _ => return Err("has several disruption budgets, and so cannot be evicted".to_owned()),
        };
        // A pod that is not ready uses up nothing of such a budget.
        if live.budgets_evicting_unready.contains(&position)
            && live.pods.get(&task).is_some_and(|pod| pod.is_unready)
        {
            return Ok(());
        }
        if self.kube.budgets[position].allowed <= 0 {
            return Err("has a disruption budget that allows no eviction".to_owned());
        }
        if self.allowed[position] <= 0 {
            return Err("would exceed its disruption budget".to_owned());
        }
        self.allowed[position] -= 1;
        Ok(())
    }
}
