//! What a safe drain would free at the end of the replay of a recorded cluster.
//!
//! The replay's last state becomes a cluster like that of a dump, for which the advice of `fauxmaster removable` is computed.
//! A recording has no controllers, so Deployments and Jobs are assumed to have Kubernetes' default settings.

use std::collections::BTreeMap;

use cell::kube::eviction::{DrainedNode, JobRetries};
use cell::kube::recording::Recording;
use cell::kube::service::{ReplicatedService, RollingUpdate, RolloutPace};
use cell::kube::{DisruptionBudget, LivePod, Objects};
use cell::{Cell, Host, Job, JobId, MachineId, Task, TaskId, TaskState};
use optimizer_search::budget::Budget;
use replay::{Options, SampledCell, Watch};
use scheduler::{Policy, Snapshot};

use super::aftermath::{Aftermath, Testbed};
use super::eviction::Consent;
use super::safe_drain::SafeDrain;
use super::scale_down::{SEARCH_STEPS, scale_down_within};
use crate::work::Work;

/// The default `backoffLimit` of a Job.
const JOB_RETRY_COUNT: u32 = 6;

/// The kinds of controllers that are known to replace an evicted pod.
const REPLACING_KINDS: [&str; 4] = ["ReplicaSet", "ReplicationController", "StatefulSet", "Job"];

/// The numbers of nodes at the end of a replay.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct FinalDrain {
    /// The nodes of the cluster.
    pub(crate) nodes: usize,
    /// Those that run a pod other than a daemon.
    pub(crate) nodes_in_use: usize,
    /// Those that a safe drain leaves.
    pub(crate) nodes_after_drain: usize,
}

/// Observes a replay, and keeps its last state.
#[derive(Debug)]
pub(crate) struct LastState {
    look_us: Option<u64>,
    cluster: Option<Cell>,
}

impl LastState {
    /// Returns an observer, unless a drain says nothing about the replay.
    pub(crate) fn of(work: &Work, options: &Options) -> Option<Self> {
        let applies = work.recording.cell.kube_recording().is_some()
            && work.scenario.start == replay::Start::Recorded
            && !work.rents(options)
            && !work.scenario.is_recorded
            && work.scenario.probe.is_none();
        applies.then(|| Self { look_us: work.recording.end_us.checked_sub(1), cluster: None })
    }

    /// Drains the last state, with `scheduler` as the cluster's scheduler.
    pub(crate) fn drain(self, scheduler: &Policy, seed: u64) -> Option<FinalDrain> {
        let cell = self.cluster?;
        let testbed = Testbed::new(&cell, scheduler, &[], seed);
        let mut aftermath = Aftermath::new(&testbed);
        let state = &aftermath.recorded;
        let is_in_use = |&row: &usize| state.tasks_on(row).iter().any(|&pod| !cell.is_tied(pod));
        let nodes_in_use = (0..cell.machines.len()).filter(is_in_use).count();

        let planner = Policy::by_name("best-fit").expect("it is built in");
        let budget = Budget::Steps(SEARCH_STEPS);
        let plan = scale_down_within(&cell, &planner, &Consent::default(), budget, &mut aftermath);
        let safe = SafeDrain::of(aftermath, &plan.removable);
        Some(FinalDrain {
            nodes: cell.machines.len(),
            nodes_in_use,
            nodes_after_drain: cell.machines.len() - safe.nodes().len(),
        })
    }
}

impl Watch for LastState {
    fn next_look_us(&self) -> Option<u64> {
        self.look_us
    }

    fn cell_sampled(&mut self, sampled: &SampledCell<'_>) {
        let Some(now_us) = self.look_us.take() else { return };
        let waiting = Vec::from_iter(sampled.waiting.iter().map(|(pod, _)| *pod));
        self.cluster = as_dump(sampled.snapshot, &waiting, now_us);
    }
}

/// Returns the nodes that are present in a recorded cluster, with the pods that run or wait.
fn as_dump(state: &Snapshot<'_>, waiting: &[TaskId], now_us: u64) -> Option<Cell> {
    let old = state.cell();
    let (objects, recording) = (old.kube.as_deref()?, old.kube_recording()?);
    let mut cell = Cell { users: old.users.clone(), ..Cell::default() };
    let mut kube = Objects { namespaces: objects.namespaces.clone(), ..Objects::default() };
    kube.live.specs.clone_from(&objects.live.specs);

    let mut homes: BTreeMap<TaskId, Option<MachineId>> =
        waiting.iter().map(|&pod| (pod, None)).collect();
    for row in 0..state.machine_count() {
        let machine = state.slot(row).machine;
        let (node, recorded) = (&objects.nodes[machine.index()], &recording.nodes[machine.index()]);
        if !recorded.time_us.contains(&now_us) {
            continue;
        }
        let home = MachineId::from_index(cell.machines.len());
        homes.extend(state.tasks_on(row).iter().map(|&pod| (pod, Some(home))));
        if recorded.is_protected {
            let protection = Some("against autoscalers".to_owned());
            let protected = DrainedNode { protection, ..DrainedNode::default() };
            kube.live.drained_nodes.insert(node.name.clone(), protected);
        }
        cell.machines.push(old.machine(machine).clone());
        kube.nodes.push(node.clone());
    }
    homes.retain(|&pod, home| home.is_some() || !old.is_daemon(pod));

    kube.budgets = budgets(old, recording, &homes, now_us);
    let homes = Vec::from_iter(homes);
    for pods in homes.chunk_by(|(one, _), (next, _)| one.job == next.job) {
        add_job(&mut cell, &mut kube, old, pods);
    }
    cell.kube = Some(Box::new(kube));
    Some(cell)
}

/// Returns the budgets that are in force, each with the number of evictions that it allows.
fn budgets(
    old: &Cell,
    recording: &Recording,
    homes: &BTreeMap<TaskId, Option<MachineId>>,
    now_us: u64,
) -> Vec<DisruptionBudget> {
    let mut expected = vec![0; recording.budgets.len()];
    let mut healthy = expected.clone();
    for (&pod, home) in homes {
        for &position in old.recorded_spec(pod).into_iter().flat_map(|spec| &spec.budgets) {
            expected[position] += 1;
            healthy[position] += i64::from(home.is_some());
        }
    }

    let stated = old.kube.iter().flat_map(|kube| &kube.budgets).zip(&recording.budgets).enumerate();
    stated
        .filter(|(_, (_, recorded))| recorded.time_us.contains(&now_us))
        .map(|(position, (budget, recorded))| DisruptionBudget {
            allowed: (healthy[position] - recorded.rule.required(expected[position])).max(0),
            ..budget.clone()
        })
        .collect()
}

/// Adds the pods of one job of the recording, each with its node.
fn add_job(cell: &mut Cell, kube: &mut Objects, old: &Cell, pods: &[(TaskId, Option<MachineId>)]) {
    let objects = old.kube.as_deref().expect("it is a cluster");
    let (first, job) = (pods[0].0, JobId::from_index(cell.jobs.len()));
    let recorded = old.job(first.job);
    // A job is named `KIND/NAMESPACE/NAME` after its controller.
    let kind = recorded.name.split('/').next().unwrap_or_default();

    let mut tasks = Vec::new();
    for (position, &(pod, home)) in (0..).zip(pods) {
        let state = match home {
            Some(machine) => TaskState::Running { on: Some(Host::Machine(machine)) },
            None => TaskState::Pending,
        };
        tasks.push(Task { state, ..Task::new(position, old.task(pod).limit) });

        let mut live: LivePod = objects.live.pods[&pod].clone();
        live.is_daemon = recorded.tied_to_machines;
        let is_protected = old.recorded_spec(pod).is_some_and(|spec| spec.keeps_node);
        live.has_controller = REPLACING_KINDS.contains(&kind) && !is_protected;
        live.eviction.job = (kind == "Job")
            .then(|| JobRetries { name: recorded.name.clone(), left: JOB_RETRY_COUNT });
        kube.live.pods.insert(TaskId { job, position }, live);
    }

    if kind == "ReplicaSet" {
        let update = RollingUpdate {
            pace: RolloutPace::of(u32::try_from(pods.len()).unwrap_or(u32::MAX), None, None),
            spec: objects.spec_of(first).cloned().unwrap_or_default(),
            limit: old.task(first).limit,
        };
        let name = recorded.name.clone();
        kube.live.services.push(ReplicatedService { name, jobs: vec![job], rollout: Some(update) });
    }
    cell.jobs.push(Job { tasks: tasks.into(), ..recorded.clone() });
    kube.pods.push(objects.pod_of(first).clone());
}
