//! A scheduling pass under a Kubernetes profile: translates the cell into a cluster, and runs the
//! scheduler until no pod can be placed any more.

use std::collections::BTreeMap;

use cell::kube::{
    AffinityTerm, Amounts, Container, HOSTNAME, HostPort, InclusionPolicy, Node, Pod, Requirement,
    Selector, SpreadConstraint, UnsatisfiableAction, ZONE,
};
use cell::{
    Cell, Constraint, DomainKind, Job, JobId, JobKind, Machine, MachineId, Strength, TaskId,
};

use super::cluster::{Cluster, NodeIndex, PodIndex, RuleIndex, TemplateIndex};
use super::profile::Profile;
use super::scheduler::{Outcome, Scheduler};
use super::status::Rejection;
use crate::accounting::Accounting;
use crate::feasible;
use crate::job_state::JobState;
use crate::pass::{Assignment, PassOptions, Picky, Plan};
use crate::queue::Queue;
use crate::snapshot::{DISK_UNSTATED, Demand, Slot, Snapshot};

/// The extended resource that represents GPUs.
const GPU: &str = "nvidia.com/gpu";
/// The label that identifies the pods of a job with rules about its own placements.
const JOB_LABEL: &str = "cell/job";
/// Labels for a machine's failure domains.
const RACK: &str = "cell/rack";
const POWER: &str = "cell/power";
/// Resources that represent the limits of production tasks, if these have an account of
/// their own (Borg §5.5).
const PROD: [&str; 2] = ["cell/production-cpu", "cell/production-memory"];

/// Plans the tasks as kube-scheduler would place them.
pub(crate) fn run<'c>(
    profile: &Profile,
    snapshot: Snapshot<'c>,
    tasks: &[TaskId],
    options: &PassOptions<'_>,
) -> Plan<'c> {
    let cell = snapshot.cell;
    let picky = Picky::of(cell, options);
    let mut world = World::new(profile, snapshot, options);
    // kube-scheduler takes pods of one priority in the order of submission, so any other queue
    // order is expressed by submitting in that order.
    let mut order = Queue::new(cell, tasks, options.queue);
    while let Some(task) = order.pop() {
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

/// Returns the filters' rejections of each node for a task without a place; none for nodes where it
/// fits. Returns `None` for a task in an alloc set, because Kubernetes has no alloc sets.
pub(crate) fn rejections(
    profile: &Profile,
    snapshot: &Snapshot<'_>,
    task: TaskId,
) -> Option<Vec<Vec<Rejection>>> {
    if snapshot.cell.job(task.job).alloc_set.is_some() {
        return None;
    }
    let options = PassOptions {
        policy: crate::Policy::kubernetes("kubernetes", profile.clone()),
        queue: crate::QueueOrder::Fifo,
        seed: 0,
        speed: crate::Speed::default(),
        pending_limit: None,
    };
    let mut world = World::new(profile, snapshot.clone(), &options);
    let pod = world.pod(task);
    Some(world.scheduler.rejections(pod))
}

/// Result of an attempt to place a pod.
pub(super) enum Tried {
    /// The pod was placed on this row.
    Placed(usize),
    /// These tasks were evicted to make room for the pod, which waits for its node. They are back
    /// in the queue.
    Preempted(Vec<TaskId>),
    /// The pod fits nowhere.
    Rejected,
}

/// The state of a pass: the scheduler's cluster and the snapshot, which change together.
pub(super) struct World<'c> {
    pub scheduler: Scheduler,
    pub snapshot: Snapshot<'c>,
    translation: Translation<'c>,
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
    pub(super) fn new(
        profile: &Profile,
        snapshot: Snapshot<'c>,
        options: &PassOptions<'_>,
    ) -> Self {
        let cell = snapshot.cell;
        let translation = Translation::new(cell);
        let nodes = (0..snapshot.machine_count())
            .map(|row| translation.node(snapshot.slot(row), &snapshot, row))
            .collect();
        let namespaces =
            cell.kube.as_ref().map_or_else(BTreeMap::new, |kube| kube.namespaces.clone());
        let mut cluster = Cluster::new(nodes, namespaces);
        cluster.set_budgets(cell.kube.as_ref().map_or_else(Vec::new, |kube| kube.budgets.clone()));
        let mut node_of_row = vec![0; snapshot.machine_count()];
        for node in 0..cluster.node_count() {
            node_of_row[cluster.source(node)] = node;
        }
        let mut world = Self {
            node_of_row,
            is_standing: false,
            requeues: true,
            scheduler: Scheduler::new(profile.clone(), cluster, options.seed, options.speed),
            snapshot,
            translation,
            task_of: Vec::new(),
            pod_of: vec![Vec::new(); cell.jobs.len()],
            waiting_counts: Vec::new(),
            victims_for: BTreeMap::new(),
            started_count: 0,
        };
        for (task, _, _) in cell.tasks() {
            let Some(placement) = world.snapshot.placement(task) else { continue };
            if placement.row < world.snapshot.machine_count() {
                // The task was running before this pass, so it started earlier than all others.
                world.bind(task, placement.row, 0);
            }
        }
        world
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
    pub(super) fn put(&mut self, task: TaskId, row: usize, devices: Option<u16>) {
        self.snapshot.place_recorded(task, row, devices);
        self.started_count += 1;
        self.bind(task, row, self.started_count);
    }

    /// Returns the node of a machine's row.
    pub(super) fn node(&self, row: usize) -> NodeIndex {
        self.node_of_row[row]
    }

    /// Tries to place a pod that was taken off the queue, and carries out what follows.
    pub(super) fn try_to_place(&mut self, pod: PodIndex, now_ms: u64) -> Tried {
        let outcome = self.scheduler.attempt(pod);
        self.scheduler.settle(pod, &outcome, now_ms);
        if let Outcome::Bound(_) = outcome {
            self.no_longer_waits(pod);
        }
        self.carry_out(pod, outcome, now_ms)
    }

    /// Follows the outcome of an attempt on the snapshot.
    pub(super) fn carry_out(&mut self, pod: PodIndex, outcome: Outcome, now_ms: u64) -> Tried {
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
                        if self.requeues {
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
    pub(super) fn no_longer_waits(&mut self, pod: PodIndex) {
        let template = self.scheduler.cluster().pod(pod).template;
        self.waiting_counts[template] -= 1;
        if self.waiting_counts[template] == 0 && !self.is_standing {
            self.scheduler.forget(template);
        }
    }

    pub(super) fn enqueue(&mut self, task: TaskId, now_ms: u64) {
        let pod = self.pod(task);
        self.scheduler.cluster_mut().set_start(pod, None);
        let template = self.scheduler.cluster().pod(pod).template;
        if template >= self.waiting_counts.len() {
            self.waiting_counts.resize(template + 1, 0);
        }
        self.waiting_counts[template] += 1;
        self.scheduler.enqueue(pod, now_ms);
    }

    pub(super) fn pod(&mut self, task: TaskId) -> PodIndex {
        let (job, position) = (task.job.index(), task.position as usize);
        if let Some(&Some(known)) = self.pod_of[job].get(position) {
            return known;
        }
        let template = self.template(task);
        let pod = self.scheduler.cluster_mut().create("", template, None);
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

/// The job of a template, the demand of its tasks, the machines that they avoid, and the only one that they may
/// be placed on.
type TemplateKey<'c> = (JobId, Demand, &'c [MachineId], Option<MachineId>);

/// Translates machines, tasks and rules of a cell into nodes, pods and rules of a cluster.
struct Translation<'c> {
    cell: &'c Cell,
    /// Templates made so far.
    by_job: BTreeMap<TemplateKey<'c>, TemplateIndex>,
    /// The template that was needed last. Tasks of a job mostly come together and are identical.
    last: Option<(TemplateKey<'c>, TemplateIndex)>,
    /// Rules made so far, by constraints and machines to avoid.
    rules: BTreeMap<(&'c [Constraint], &'c [MachineId]), RuleIndex>,
    /// The highest priority among the jobs that run in each alloc set.
    highest_inside: BTreeMap<JobId, i32>,
}

impl<'c> Translation<'c> {
    fn new(cell: &'c Cell) -> Self {
        let mut highest_inside: BTreeMap<JobId, i32> = BTreeMap::new();
        for job in &cell.jobs {
            if let Some(alloc_set) = job.alloc_set {
                let highest = highest_inside.entry(alloc_set).or_insert(i32::MIN);
                *highest = i32::from(job.priority.get()).max(*highest);
            }
        }
        Self { cell, by_job: BTreeMap::new(), last: None, rules: BTreeMap::new(), highest_inside }
    }

    fn node(&self, slot: Slot, snapshot: &Snapshot<'_>, row: usize) -> Node {
        let machine = self.cell.machine(slot.machine);
        let host = &snapshot.hosts[row];
        let mut node = match &self.cell.kube {
            Some(kube) => kube.nodes[slot.machine.index()].clone(),
            None => node_of(machine, host.gpus.count),
        };
        if self.cell.kube.is_none() {
            // A machine that does not state its disk has enough.
            node.allocatable.ephemeral = Some(host.capacity.disk.min(DISK_UNSTATED));
        }
        // As in Kubernetes, pods that tolerate this can still be placed there.
        node.unschedulable |= snapshot.is_closed(row);
        if snapshot.accounting.keeps_limits_apart() {
            let limits = [host.prod_capacity.cpu, host.prod_capacity.ram];
            for (name, limit) in PROD.iter().zip(limits) {
                node.allocatable.scalar.insert((*name).to_owned(), limit);
            }
        }
        if slot.clone > 0 {
            // Copies of a machine share no failure domain.
            let suffix = format!("#{}", slot.clone);
            node.name.push_str(&suffix);
            for key in [HOSTNAME, ZONE, RACK, POWER] {
                if let Some(value) = node.labels.get_mut(key) {
                    value.push_str(&suffix);
                }
            }
        }
        node
    }

    fn template(
        &mut self,
        snapshot: &Snapshot<'_>,
        cluster: &mut Cluster,
        task: TaskId,
        demand: &Demand,
    ) -> TemplateIndex {
        let of_task = self.cell.task(task);
        let avoid = of_task.avoid.as_slice();
        let key = (task.job, *demand, avoid, of_task.only_on);
        if let Some((last, known)) = self.last
            && last == key
        {
            return known;
        }
        if let Some(&known) = self.by_job.get(&key) {
            self.last = Some((key, known));
            return known;
        }
        let job = self.cell.job(task.job);
        let pod = match &self.cell.kube {
            Some(kube) => {
                let pod = kube.pods[task.job.index()].clone();
                match snapshot.accounting {
                    Accounting::Limits => pod,
                    Accounting::Reclaimed(_) | Accounting::RightSized(_) | Accounting::Recorded => {
                        let scalar = pod.requests().scalar;
                        Pod { containers: vec![container(demand, scalar)], ..without_requests(pod) }
                    }
                }
            }
            None => {
                let priority = self.highest_inside.get(&task.job).copied().unwrap_or(i32::MIN);
                Pod {
                    priority: priority.max(i32::from(job.priority.get())),
                    node_name: of_task.only_on.map(|id| self.cell.machine(id).name.clone()),
                    ..pod_of(job, demand)
                }
            }
        };
        let constraints = if self.cell.kube.is_none() { job.constraints.as_slice() } else { &[] };
        let rule = (!constraints.is_empty() || !avoid.is_empty())
            .then(|| self.rule(snapshot, cluster, constraints, avoid));
        let template = cluster.template_under(&pod, false, rule);
        self.by_job.insert(key, template);
        self.last = Some((key, template));
        template
    }

    fn rule(
        &mut self,
        snapshot: &Snapshot<'_>,
        cluster: &mut Cluster,
        constraints: &'c [Constraint],
        avoid: &'c [MachineId],
    ) -> RuleIndex {
        if let Some(&known) = self.rules.get(&(constraints, avoid)) {
            return known;
        }
        let by_node = (0..cluster.node_count())
            .map(|node| {
                let slot = snapshot.slot(cluster.source(node));
                let attributes = &self.cell.machine(slot.machine).attributes;
                let mut preference = 0;
                let mut is_kept = avoid.binary_search(&slot.machine).is_err();
                for constraint in constraints {
                    is_kept &= constraint.allows(attributes);
                    if let Strength::Soft { weight } = constraint.strength
                        && constraint.holds(attributes)
                    {
                        preference += i64::from(weight);
                    }
                }
                (is_kept, preference)
            })
            .collect();
        let rule = cluster.add_rule(by_node);
        self.rules.insert((constraints, avoid), rule);
        rule
    }
}

fn node_of(machine: &Machine, gpu_count: u32) -> Node {
    let signed = |amount: u64| i64::try_from(amount).expect("quantities are below 2^53");
    let own = || machine.name.clone();
    let mut allocatable = Amounts {
        cpu: Some(signed(machine.capacity.cpu.0)),
        memory: Some(signed(machine.capacity.ram.0)),
        ..Amounts::default()
    };
    if gpu_count > 0 {
        allocatable.scalar.insert(GPU.to_owned(), i64::from(gpu_count));
    }
    Node {
        name: own(),
        labels: [
            (HOSTNAME.to_owned(), own()),
            // A machine without a rack is in a rack of its own.
            (RACK.to_owned(), machine.rack.clone().unwrap_or_else(own)),
            (POWER.to_owned(), machine.power.clone().unwrap_or_else(own)),
        ]
        .into(),
        allocatable,
        ..Node::default()
    }
}

fn without_requests(pod: Pod) -> Pod {
    Pod {
        init_containers: Vec::new(),
        overhead: Amounts::default(),
        pod_level: Amounts::default(),
        ..pod
    }
}

fn container(demand: &Demand, scalar: BTreeMap<String, i64>) -> Container {
    let charge = &demand.charge;
    let stated = |amount: i64, unstated: bool| (!unstated).then_some(amount);
    let mut requests = Amounts {
        cpu: stated(charge.cpu, demand.unstated.cpu),
        memory: stated(charge.ram, demand.unstated.ram),
        ephemeral: (charge.disk > 0).then_some(charge.disk),
        scalar,
    };
    if let Some(limit) = demand.prod_limit {
        for (name, amount) in PROD.iter().zip([limit.cpu, limit.ram]) {
            requests.scalar.insert((*name).to_owned(), amount);
        }
    }
    Container { requests, ..Container::default() }
}

fn pod_of(job: &Job, demand: &Demand) -> Pod {
    let mut scalar = BTreeMap::new();
    if demand.gpu.count > 0 {
        // Kubernetes counts devices, so a share takes a whole one.
        scalar.insert(GPU.to_owned(), i64::from(demand.gpu.count));
    }
    let port =
        |&port: &u16| HostPort { ip: "0.0.0.0".to_owned(), protocol: "TCP".to_owned(), port };
    let host_ports = job.ports.iter().map(port).collect();
    let container = Container { host_ports, ..container(demand, scalar) };
    let mut pod = Pod { containers: vec![container], ..Pod::default() };
    if !job.different_machines && job.spread.is_empty() {
        return pod;
    }
    pod.labels.insert(JOB_LABEL.to_owned(), job.name.clone());
    let own = || Some(Selector(vec![Requirement::is_in(JOB_LABEL, [job.name.as_str()])]));
    if job.different_machines {
        pod.anti_affinity.required.push(AffinityTerm {
            topology_key: HOSTNAME.to_owned(),
            selector: own(),
            ..AffinityTerm::default()
        });
    }
    for spread in &job.spread {
        let key = match spread.domain {
            DomainKind::Machine => HOSTNAME,
            DomainKind::Rack => RACK,
            DomainKind::Power => POWER,
        };
        pod.spread.push(match spread.max_per_domain {
            // With more required domains than can exist, the lowest count is always 0, so the
            // maximum skew is a maximum for each domain.
            Some(most) => SpreadConstraint {
                min_domains: i64::from(i32::MAX),
                node_affinity_policy: InclusionPolicy::Ignore,
                ..SpreadConstraint::new(
                    i64::from(most),
                    key,
                    UnsatisfiableAction::DoNotSchedule,
                    own(),
                )
            },
            None => SpreadConstraint::new(1, key, UnsatisfiableAction::ScheduleAnyway, own()),
        });
    }
    pod
}
