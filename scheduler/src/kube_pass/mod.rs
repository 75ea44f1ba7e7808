//! The model of kube-scheduler as a `Place` stage: translates the cell into a cluster, and runs the scheduler until
//! no pod can be placed any more.
//!
//! - `translation`: machines, tasks and rules as nodes, pods and rules.
//! - `standing`: the stage itself, which stays while the cluster changes. `saved` takes it over a pause.
//! - `extender`: hooks that choose among feasible nodes, and among victims.
//! - `filters`: what a cluster autoscaler has to know about the filters.
//! - `driver`: the stage of an external scheduler, such as the real binary.

pub(crate) mod driver;
pub(crate) mod extender;
mod filters;
mod saved;
pub(crate) mod standing;
mod translation;

use std::collections::BTreeMap;

use cell::{JobId, JobKind, TaskId};

use self::extender::{Attempt, Extensions};
use self::translation::Translation;
use crate::kube::cluster::{Cluster, NodeIndex, PodIndex, PodState, TemplateIndex};
use crate::kube::queue::Event;
use crate::kube::scheduler::{Outcome, Scheduler};
use crate::kube::status::Rejection;
use crate::kube::{Profile, Release};
use crate::speed::Speed;
use crate::stage::{Assignment, Picky, Plan, Queue, Settings};
use crate::state::feasible;
use crate::state::job_state::JobState;
use crate::state::snapshot::Snapshot;

/// The kube-scheduler that is modelled.
#[derive(Clone, Copy)]
pub(crate) struct Model<'p> {
    pub profile: &'p Profile,
    pub release: Release,
    /// Whether a job that prefers to be spread is a Deployment without constraints of its own, and racks are zones.
    pub has_default_spreading: bool,
}

/// Plans the tasks as kube-scheduler would place them.
fn run<'c>(mut world: World<'c>, tasks: &[TaskId], options: &Settings<'_>) -> Plan<'c> {
    let cell = world.snapshot.cell;
    let picky = Picky::of(cell, options.pending_limit);
    // kube-scheduler takes pods of one priority in the order of submission, so any other queue
    // order is expressed by submitting in that order.
    let mut order = Queue::new(cell, tasks, options.queue);
    while let Some(task) = order.next(options.order.as_deref(), &world.snapshot) {
        world.enqueue(task, 0);
    }
    let mut assignments = Vec::with_capacity(tasks.len());
    let mut is_complete = true;
    let mut inner_pending: Vec<TaskId> = Vec::new();
    while let Some(pod) = world.scheduler.pop(0) {
        let task = world.task_of[pod];
        if let Some(alloc_set) = cell.job(task.job).alloc_set {
            // A task inside an alloc is not a pod for Kubernetes. It takes the first
            // alloc with room.
            world.scheduler.settle(pod, &Outcome::Bound(0), 0);
            match first_alloc(&world.snapshot, alloc_set, task) {
                Some(row) => {
                    world.snapshot.place_recorded(task, row, None);
                    assignments.push(world.assignment(task, row, Vec::new()));
                }
                None => inner_pending.push(task),
            }
            continue;
        }
        match world.try_to_place(pod, 0) {
            Tried::Placed(row) => {
                let victims = world.victims_for.remove(&pod).unwrap_or_default();
                assignments.push(world.assignment(task, row, victims));
                if cell.job(task.job).kind == JobKind::AllocSet {
                    for inner in std::mem::take(&mut inner_pending) {
                        world.enqueue(inner, 0);
                    }
                }
            }
            Tried::Preempted(victims) => {
                world.victims_for.entry(pod).or_default().extend(victims);
            }
            Tried::Rejected => {}
        }
        if let Some(limit) = options.pending_limit {
            let waiting = world.scheduler.queue().unschedulable_count() + inner_pending.len();
            let is_hopeless = waiting > limit.max
                || picky.as_ref().is_some_and(|picky| {
                    world.snapshot.placement(task).is_none()
                        && !picky.is_picky(task)
                        && world.scheduler.cluster().pod(pod).nominated.is_none()
                });
            if is_hopeless {
                is_complete = false;
                break;
            }
        }
    }
    let mut waiting: Vec<PodIndex> = world.scheduler.queue().unschedulable().collect();
    waiting.sort_by_key(|&pod| {
        let priority = world.scheduler.cluster().template_of(pod).pod.priority;
        (std::cmp::Reverse(priority), pod)
    });
    let mut pending: Vec<TaskId> = waiting.into_iter().map(|pod| world.task_of[pod]).collect();
    pending.extend(inner_pending);
    Plan { assignments, pending, is_complete, end: world.snapshot }
}

/// Returns the first alloc of a set that can take a task, in the order in which allocs were placed.
/// All rules of the job apply there as in Borg, because Kubernetes has no allocs.
fn first_alloc(snapshot: &Snapshot<'_>, alloc_set: JobId, task: TaskId) -> Option<usize> {
    let job_state = JobState::of(snapshot, task.job);
    let mut rows = snapshot.alloc_rows(alloc_set).iter().copied();
    rows.find(|&row| feasible::reasons(snapshot, &job_state, task, row).is_empty())
}

/// Returns the filters' rejections of each node for a task without a place, and the message about it. Returns `None`
/// for a task in an alloc set, because Kubernetes has no alloc sets.
pub(crate) fn rejections(
    model: Model<'_>,
    snapshot: &Snapshot<'_>,
    task: TaskId,
) -> Option<(Vec<Vec<Rejection>>, String)> {
    if snapshot.cell.job(task.job).alloc_set.is_some() {
        return None;
    }
    let mut world = World::new(model, snapshot.clone(), 0, Speed::default());
    let pod = world.pod(task);
    let cluster = world.scheduler.cluster();
    let reasons = crate::kube::framework::filter(
        model.profile,
        cluster,
        cluster.pod(pod).template,
        Some(pod),
    );
    Some((reasons, world.scheduler.message(pod)))
}

/// Result of an attempt to place a pod.
enum Tried {
    /// The pod was placed on this row.
    Placed(usize),
    /// These tasks were evicted to make room for the pod, which waits for its node. They are back
    /// in the queue.
    Preempted(Vec<TaskId>),
    /// The pod fits nowhere.
    Rejected,
}

/// The state of a pass: the scheduler's cluster and the snapshot, which change together.
struct World<'c> {
    pub scheduler: Scheduler,
    pub snapshot: Snapshot<'c>,
    translation: Translation<'c>,
    extensions: Extensions,
    pub task_of: Vec<TaskId>,
    /// The pod of each task that has one, by job and position.
    pod_of: Vec<Vec<Option<PodIndex>>>,
    /// Number of waiting pods of each template.
    waiting_counts: Vec<u32>,
    /// Victims that each nominated pod preempted.
    victims_for: BTreeMap<PodIndex, Vec<TaskId>>,
    started_count: i64,
    /// The node of each machine's row.
    node_of_row: Vec<NodeIndex>,
    /// Whether more pods of any template may come after the queue is empty.
    pub is_standing: bool,
    /// Whether victims go back to the scheduler's queue.
    pub requeues: bool,
}

impl<'c> World<'c> {
    fn new(model: Model<'_>, snapshot: Snapshot<'c>, seed: u64, speed: Speed) -> Self {
        let cell = snapshot.cell;
        let translation = Translation::new(cell, model.has_default_spreading);
        let nodes = (0..snapshot.machine_count())
            .map(|row| translation.node(snapshot.slot(row), &snapshot, row))
            .collect();
        let namespaces =
            cell.kube.as_ref().map_or_else(BTreeMap::new, |kube| kube.namespaces.clone());
        let mut cluster = Cluster::new(nodes, namespaces).of_release(model.release);
        cluster.set_budgets(cell.kube.as_ref().map_or_else(Vec::new, |kube| kube.budgets.clone()));
        let mut node_of_row = vec![0; snapshot.machine_count()];
        for node in 0..cluster.node_count() {
            node_of_row[cluster.source(node)] = node;
            cluster.set_present(node, snapshot.is_present(cluster.source(node)));
        }
        let mut world = Self {
            node_of_row,
            is_standing: false,
            requeues: true,
            scheduler: Scheduler::new(model.profile.clone(), cluster, seed, speed),
            snapshot,
            translation,
            extensions: Extensions::default(),
            task_of: Vec::new(),
            pod_of: vec![Vec::new(); cell.jobs.len()],
            waiting_counts: Vec::new(),
            victims_for: BTreeMap::new(),
            started_count: 0,
        };
        world.adopt();
        world
    }

    /// Adds the pods that run or are nominated already.
    fn adopt(&mut self) {
        let cell = self.snapshot.cell;
        let live =
            cell.kube.as_ref().filter(|_| self.snapshot.is_recorded).map(|kube| &kube.live.pods);
        // A pod without a start time counts as starting now: after all that have one, and before those of this pass.
        let starts = live.into_iter().flatten().filter_map(|(_, pod)| pod.start);
        self.started_count = starts.max().map_or(0, |latest| latest + 1);
        for (task, _, _) in cell.tasks() {
            let live = live.and_then(|pods| pods.get(&task));
            let rows = 0..self.snapshot.machine_count();
            if let Some(placement) =
                self.snapshot.placement(task).filter(|it| rows.contains(&it.row))
            {
                let pod = self.bind(
                    task,
                    placement.row,
                    live.and_then(|it| it.start).unwrap_or(self.started_count),
                );
                if live.is_some_and(|it| it.is_preempted) {
                    self.scheduler.cluster_mut().mark_preempted(pod);
                }
            } else if let Some(machine) = live.and_then(|it| it.nominated)
                && let Some(row) =
                    rows.into_iter().find(|&row| self.snapshot.slot(row).machine == machine)
            {
                let pod = self.pod(task);
                self.scheduler.cluster_mut().nominate(pod, self.node_of_row[row]);
            }
        }
    }

    /// Makes the assignment of a placed task.
    fn assignment(&self, task: TaskId, row: usize, victims: Vec<TaskId>) -> Assignment {
        let placement = self.snapshot.placement(task);
        let gpu_devices = placement.map_or(0, |placement| placement.gpu_devices);
        Assignment { task, row, gpu_devices, victims }
    }

    fn bind(&mut self, task: TaskId, row: usize, start: i64) -> PodIndex {
        let pod = self.pod(task);
        self.scheduler.cluster_mut().set_start(pod, Some(start));
        self.scheduler.cluster_mut().bind(pod, self.node_of_row[row]);
        pod
    }

    /// Places a task on a machine, whether or not it fits.
    fn put(&mut self, task: TaskId, row: usize, devices: Option<u16>) {
        self.snapshot.place_recorded(task, row, devices);
        self.started_count += 1;
        self.bind(task, row, self.started_count);
    }

    /// Opens a machine to new tasks, or closes it.
    fn set_open(&mut self, row: usize, is_open: bool, now_ms: u64) {
        let (kube, machine) = (&self.snapshot.cell.kube, self.snapshot.slot(row).machine);
        let is_cordoned =
            kube.as_ref().is_some_and(|kube| kube.nodes[machine.index()].unschedulable);
        self.scheduler.set_open(self.node(row), is_open && !is_cordoned, now_ms);
        if is_open { self.snapshot.open(row) } else { self.snapshot.close(row) }
    }

    /// Returns the node of a machine's row.
    fn node(&self, row: usize) -> NodeIndex {
        self.node_of_row[row]
    }

    fn attempt(&mut self, pod: PodIndex, preempts: bool) -> Outcome {
        let Self { extensions: stages, snapshot, task_of, .. } = self;
        let allowed =
            snapshot.cluster.iter().flat_map(|cluster| &cluster.changing.disruptions_allowed);
        for (budget, &allowed) in self.scheduler.cluster_mut().budgets.iter_mut().zip(allowed) {
            budget.allowed = allowed.max(0);
        }
        let mut extender = Attempt { stages, snapshot, task_of, task: task_of[pod] };
        self.scheduler.attempt_with(pod, preempts, &mut extender)
    }

    /// Takes a task off its node without telling the queue, and returns all tasks that were removed.
    fn unbind(&mut self, task: TaskId) -> Vec<TaskId> {
        let pod = self.pod(task);
        self.scheduler.cluster_mut().unbind(pod);
        self.snapshot.remove(task)
    }

    /// Tries to place a pod that was taken off the queue, and carries out what follows.
    fn try_to_place(&mut self, pod: PodIndex, now_ms: u64) -> Tried {
        let PodState { nominated, template, .. } = *self.scheduler.cluster().pod(pod);
        let outcome = self.attempt(pod, true);
        // The room that was kept for the pod is free for others. Other cells keep the retries that they were released with.
        if self.snapshot.cluster.is_some()
            && nominated.is_some_and(|it| outcome != Outcome::Bound(it))
            && self.scheduler.cluster().pod(pod).nominated != nominated
        {
            self.scheduler.react(Event::PodDeleted, template, nominated, now_ms);
        }
        self.scheduler.settle(pod, &outcome, now_ms);
        if let Outcome::Bound(_) = outcome {
            self.no_longer_waits(pod);
        }
        self.carry_out(pod, outcome, now_ms)
    }

    /// Follows the outcome of an attempt on the snapshot.
    fn carry_out(&mut self, pod: PodIndex, outcome: Outcome, now_ms: u64) -> Tried {
        match outcome {
            Outcome::Bound(node) => {
                let row = self.scheduler.cluster().source(node);
                self.started_count += 1;
                self.scheduler.cluster_mut().set_start(pod, Some(self.started_count));
                self.snapshot.place_recorded(self.task_of[pod], row, None);
                Tried::Placed(row)
            }
            Outcome::Nominated(candidate) => {
                let mut victims = Vec::new();
                for victim in candidate.victims.into_iter().rev() {
                    let victim_task = self.task_of[victim];
                    for lost in self.snapshot.remove(victim_task) {
                        if lost == victim_task {
                            self.scheduler.evict(victim, now_ms);
                        }
                        victims.push(lost);
                        if self.requeues && !self.snapshot.is_terminating(lost) {
                            self.enqueue(lost, now_ms);
                        }
                    }
                }
                Tried::Preempted(victims)
            }
            Outcome::Unschedulable => Tried::Rejected,
        }
    }

    /// Counts a pod that left the queue.
    fn no_longer_waits(&mut self, pod: PodIndex) {
        let template = self.scheduler.cluster().pod(pod).template;
        self.waiting_counts[template] -= 1;
        if self.waiting_counts[template] == 0 && !self.is_standing {
            self.scheduler.forget(template);
        }
    }

    fn enqueue(&mut self, task: TaskId, now_ms: u64) {
        let pod = self.pod(task);
        self.scheduler.cluster_mut().set_start(pod, None);
        self.waits(pod);
        self.scheduler.enqueue(pod, now_ms);
    }

    /// Counts a pod that joins the queue.
    fn waits(&mut self, pod: PodIndex) {
        let template = self.scheduler.cluster().pod(pod).template;
        if template >= self.waiting_counts.len() {
            self.waiting_counts.resize(template + 1, 0);
        }
        self.waiting_counts[template] += 1;
    }

    fn pod(&mut self, task: TaskId) -> PodIndex {
        let (job, position) = (task.job.index(), task.position as usize);
        if let Some(&Some(known)) = self.pod_of[job].get(position) {
            return known;
        }
        let template = self.template(task);
        let live = self.snapshot.cell.kube.as_ref().and_then(|kube| kube.live.pods.get(&task));
        let pod =
            self.scheduler.cluster_mut().create(live.map_or("", |it| &it.name), template, None);
        self.task_of.push(task);
        let of_job = &mut self.pod_of[job];
        if of_job.is_empty() {
            of_job.resize(self.snapshot.cell.job(task.job).tasks.len(), None);
        }
        of_job[position] = Some(pod);
        pod
    }

    fn template(&mut self, task: TaskId) -> TemplateIndex {
        let demand = self.snapshot.demand(task);
        let (snapshot, cluster) = (&self.snapshot, self.scheduler.cluster_mut());
        self.translation.template(snapshot, cluster, task, &demand)
    }
}
