//! Builds a cell from the objects of a dump.
//!
//! - `owners` decides which object counts for which, so that pods and their controllers are counted
//!   once.
//! - A controller is a job of as many tasks as the controller wants or has live pods, whichever is
//!   more; during a rolling update there are more pods. Live pods fill the tasks in the order of
//!   their names, or by their ordinals in a StatefulSet, and keep what they ask for themselves.
//!   Replicas without a pod ask for what the template says, with the defaults of their namespace.
//!   Pods that ask for something else than the first ones are a job of their own:
//!   `KIND/NAMESPACE/NAME@2` and so on.
//! - A DaemonSet is a job of one task, `DaemonSet/NAMESPACE/NAME@NODE`, for each node that its
//!   controller would choose. Each job is pinned by an affinity to the node's name, and tied to its
//!   machine.
//! - A pod without an owner in the dump is a job of one task. If a kubelet runs the pod by itself,
//!   the job is tied to its machine, and the pod names its node and tolerates everything, since no
//!   scheduler is asked.
//! - Finished and gated pods do not count. A pod that is being deleted counts as long as it is
//!   bound. A pod on a node that is not in the dump counts, unless it exists for that node alone.

mod budgets;
mod eviction;
mod live;
mod services;

use std::collections::{BTreeMap, BTreeSet};

use cell::kube::eviction::DrainedNode;
use cell::kube::{
    Labels, NODE_NAME_FIELD, NodeTerm, Objects, Pod, Requirement, Selector, Toleration,
    TolerationOperator,
};
use cell::{Cell, Host, Job, JobKind, MachineId, Task, TaskState, UserId};
use traces_model::error::{TraceError, quoted};
use traces_model::examiner::Examiner;
use traces_model::finding::FindingKind;
use traces_model::place::Place;

use self::budgets::budgets;
use super::admission::request_by_default;
use super::asks::{AlikeTasks, Numbered, grouped_by_request};
use super::borg::{InBorg, LabelFacts, in_borg, priorities};
use super::daemon;
use super::dump::{Controller, Dump, Identity, LivePod, Maker, Origin, PriorityClass, Shape};
use super::fault::Fault;
use super::kind::Kind;
use super::node::{machine, report};
use super::owners::Owners;
use super::pile::Pile;
use super::pod::Template;
use super::selector::equal_to;
use super::told::GroupedFindings;
use super::unmodelled::{Unmodelled, UnmodelledPods};

/// Maximum number of tasks in a cell, as in `cell_folder`.
const TASK_COUNT_MAX: u64 = 10_000_000;
/// Smaller numbers of bytes probably lack their unit, as in `cell_folder`, or have the wrong one:
/// `128m`.
const BYTES_MIN: i64 = 1 << 20;
/// Label that contains a namespace's name, so that selectors can use it. The API server sets it.
pub(super) const NAMESPACE_NAME: &str = "kubernetes.io/metadata.name";

/// Returns the error for a wrong field of an object.
pub(super) fn entry(place: &Place, line: u64, identity: &Identity, fault: &Fault) -> TraceError {
    let name = match identity.namespace.as_str() {
        "" => identity.name.clone(),
        namespace => format!("{namespace}/{}", identity.name),
    };
    TraceError::Entry {
        file: place.file.to_string(),
        line,
        entry: traces_model::error::one_line(&format!("{} {name}", identity.kind.name())),
        field: fault.field(),
        problem: fault.problem.clone().into(),
    }
}

/// Builds the cell. The pod that `probe` describes becomes its last job.
pub(super) fn assemble(
    pile: Pile,
    probe: Option<Dump>,
    examiner: &mut Examiner,
) -> Result<Cell, TraceError> {
    let cause_of_nothing = pile.cause_of_nothing();
    let (mut dump, findings) = pile.sorted();
    if let Some(probe) = probe {
        dump.add_probe(probe);
    }
    let mut cell = Cell::default();
    let mut kube = Objects::default();
    kube.live.kubelet_versions = dump.kubelet_versions.iter().cloned().collect();
    kube.live.node_capacities = std::mem::take(&mut dump.capacities);
    for (place, node) in std::mem::take(&mut dump.nodes) {
        let (machine, gpus_clipped) = machine(&node);
        report(&node, gpus_clipped, &place, examiner);
        cell.machines.push(machine);
        let drained = DrainedNode {
            protection: dump.protections.remove(&node.name),
            attach_limits: dump.attach_limits.get(&node.name).cloned().unwrap_or_default(),
        };
        if drained != DrainedNode::default() {
            kube.live.drained_nodes.insert(node.name.clone(), drained);
        }
        kube.nodes.push(node);
    }
    let machine_ids: BTreeMap<String, MachineId> = cell
        .machines
        .iter()
        .enumerate()
        .map(|(index, machine)| (machine.name.clone(), MachineId::from_index(index)))
        .collect();
    let owners = Owners::of(&dump);
    let mut assembly = Assembly {
        facts: LabelFacts::of(&kube.nodes),
        dump: &dump,
        owners: &owners,
        first_unready: eviction::first_unready_ordinals(&dump),
        machine_ids,
        cell,
        kube,
        task_count: 0,
        examiner,
        findings,
        unmodelled: UnmodelledPods::default(),
        services_of_replicas: BTreeMap::new(),
    };
    let mut pods_of: Vec<Vec<&LivePod>> = dump.controllers.iter().map(|_| Vec::new()).collect();
    let mut gated_of = vec![0_u32; dump.controllers.len()];
    let mut alone: BTreeSet<usize> = BTreeSet::new();
    for (index, pod) in dump.pods.iter().enumerate() {
        let owner = owners.of_pod(pod);
        if !assembly.is_live(pod) {
            if let Some(owner) = owner.filter(|_| pod.template.is_gated && !pod.is_finished) {
                gated_of[owner] += 1;
            }
            continue;
        }
        match owner {
            Some(owner) => pods_of[owner].push(pod),
            None => {
                alone.insert(index);
            }
        }
    }
    for pods in &mut pods_of {
        pods.sort_by(|a, b| a.origin.identity.cmp(&b.origin.identity));
    }
    for maker in &dump.makers {
        let (origin, made) = match maker {
            Maker::Controller(index) if owners.is_counted_elsewhere(*index) => continue,
            Maker::Controller(index) => {
                let controller = &dump.controllers[*index];
                let made = assembly.controller(controller, &pods_of[*index], gated_of[*index]);
                (&controller.origin, made)
            }
            Maker::Pod(index) if !alone.contains(index) => continue,
            Maker::Pod(index) => (&dump.pods[*index].origin, assembly.single(&dump.pods[*index])),
        };
        let made =
            made.map_err(|fault| entry(&origin.place, origin.place.line, &origin.identity, &fault));
        assembly.examiner.skip_if_lenient(made)?;
    }
    let Assembly { mut cell, mut kube, examiner, findings, unmodelled, .. } = assembly;
    findings.report(examiner);
    unmodelled.report(examiner, false);
    if let Some(cause) = cause_of_nothing
        && (cell.machines.is_empty() || cell.jobs.is_empty())
    {
        return Err(cause);
    }
    set_bands(&mut cell, &kube);
    kube.namespaces = namespaces(&dump.namespaces, &kube.pods);
    let live: Vec<&LivePod> =
        pods_of.into_iter().flatten().chain(alone.iter().map(|&at| &dump.pods[at])).collect();
    (kube.budgets, kube.live.budgets_evicting_unready) =
        budgets(&dump.budgets, &dump.controllers, &owners, &live);
    cell.kube = Some(Box::new(kube));
    Ok(cell)
}

struct Assembly<'d, 'e> {
    dump: &'d Dump,
    owners: &'d Owners<'d>,
    /// For each StatefulSet that creates its pods in order, the ordinal at which it waits.
    first_unready: BTreeMap<&'d Identity, u32>,
    facts: LabelFacts,
    machine_ids: BTreeMap<String, MachineId>,
    cell: Cell,
    kube: Objects,
    task_count: u64,
    examiner: &'e mut Examiner,
    findings: GroupedFindings,
    unmodelled: UnmodelledPods,
    /// For each controller that only its pods name, its position among the cell's services.
    services_of_replicas: BTreeMap<String, usize>,
}

impl<'d> Assembly<'d, '_> {
    /// Returns whether a pod counts. Reports gated pods and those that are being deleted to the
    /// doctor.
    fn is_live(&mut self, pod: &LivePod) -> bool {
        let Origin { place, identity, .. } = &pod.origin;
        if pod.is_finished {
            return false;
        }
        if pod.template.is_gated {
            self.examiner.note(FindingKind::GatedPod, place, || identity.path());
            return false;
        }
        if pod.is_terminating {
            self.examiner.note(FindingKind::TerminatingPod, place, || identity.path());
        }
        !pod.is_terminating || pod.node.is_some()
    }

    /// Adds the jobs of a controller.
    fn controller(
        &mut self,
        controller: &'d Controller,
        pods: &[&'d LivePod],
        gated: u32,
    ) -> Result<(), Fault> {
        let origin = &controller.origin;
        let template = &controller.template;
        let mut pod = self.admitted(template, Some(controller))?;
        let wanted = |count: u32| if template.is_gated { 0 } else { count.saturating_sub(gated) };
        if template.is_gated {
            self.examiner.note(FindingKind::GatedPod, &origin.place, || origin.identity.path());
        }
        let mut name = origin.identity.path();
        if let Some(part) = controller.part.as_ref().filter(|part| !part.is_empty()) {
            name = format!("{name}@{part}");
        }
        if controller.is_gang {
            let note = "gangs of another scheduler, whose pods are placed one by one";
            self.examiner.remark(FindingKind::OtherScheduler, note, &origin.place, || name.clone());
        }
        if let Some(assumed) = controller.assumed {
            let detail = format!("{name}: {assumed}");
            self.findings.add(FindingKind::AssumedCount, origin.place.clone(), detail);
        }
        let tasks = match controller.shape {
            Shape::Replicas(count) => in_order(wanted(count), pods),
            Shape::LiveOnly => in_order(0, pods),
            Shape::Ordinals { first, count } => {
                by_ordinal(first, wanted(count), pods, &origin.identity.name)
            }
            Shape::EachNode => {
                pod.tolerations.extend(daemon::tolerations(template.on_host_network));
                if !template.is_gated {
                    self.kube.live.daemon_sets.insert(origin.identity.path(), pod.clone());
                }
                return self.on_each_node(controller, &pod, pods);
            }
        };
        let first_job = self.cell.jobs.len();
        self.push(origin, name, grouped_by_request(pod, template, tasks), false)?;
        self.list_service(controller, pods, first_job);
        Ok(())
    }

    /// Adds a job for a pod that belongs to no controller.
    fn single(&mut self, live: &'d LivePod) -> Result<(), Fault> {
        let template = &live.template;
        let mut pod = if live.is_admitted {
            self.finished(template, None)?
        } else {
            self.admitted(template, None)?
        };
        if live.is_mirror
            && let Some(node) = &live.node
        {
            if !self.machine_ids.contains_key(node) {
                self.note_missing_node(live, node);
                return Ok(());
            }
            pod.node_name = Some(node.clone());
            pod.tolerations =
                vec![Toleration { operator: TolerationOperator::Exists, ..Toleration::default() }];
        }
        let group = AlikeTasks { pod, template, tasks: vec![(0, Some(live))], is_changed: false };
        self.push(&live.origin, live.origin.identity.path(), vec![group], live.is_mirror)?;
        self.list_replica(live);
        Ok(())
    }

    /// Returns a template's pod with everything that admission adds.
    fn admitted(&self, template: &Template, owner: Option<&Controller>) -> Result<Pod, Fault> {
        let mut pod = self.finished(template, owner)?;
        if let Some(default) = self.dump.default_requests.get(&pod.namespace) {
            request_by_default(&mut pod, default);
        }
        let runtime = template.runtime_class.as_ref().and_then(|name| self.dump.runtimes.get(name));
        if let Some(runtime) = runtime {
            runtime.admit(&mut pod);
        }
        Ok(pod)
    }

    /// Returns a template's pod with its priority and owner selector, which depend on other
    /// objects.
    fn finished(&self, template: &Template, owner: Option<&Controller>) -> Result<Pod, Fault> {
        let mut pod = template.pod.clone();
        let class = match &template.priority_class {
            Some(name) => match (self.dump.classes.get(name), name.as_str(), template.priority) {
                (Some(class), ..) => Some(*class),
                (None, "system-cluster-critical", _) => Some(system_class(2_000_000_000)),
                (None, "system-node-critical", _) => Some(system_class(2_000_001_000)),
                // The priority is known, but not its class, which is not in the dump.
                (None, _, Some(_)) => None,
                (None, _, None) => {
                    let path = owner.map_or("spec", |owner| &owner.spec_path);
                    let problem = format!("no PriorityClass is called {}", quoted(name));
                    return Err(Fault::of("priorityClassName", problem).within(path));
                }
            },
            None => self.dump.default_class,
        };
        pod.priority = template.priority.or(class.map(|class| class.value)).unwrap_or(0);
        pod.preemption =
            template.preemption.or(class.map(|class| class.preemption)).unwrap_or_default();
        pod.owner_selector =
            self.owner_selector(&pod, owner.and_then(|owner| owner.selector.as_ref()));
        Ok(pod)
    }

    /// Merges the selectors of the services that select a pod with that of its controller, as
    /// kube-scheduler's default spreading does. A Deployment's selector stands for those of its
    /// ReplicaSets: their hash is not in the template.
    fn owner_selector(&self, pod: &Pod, owner: Option<&Selector>) -> Selector {
        let services = self.dump.services.get(&pod.namespace).into_iter().flatten();
        let mut merged = Labels::new();
        for selector in services {
            if selector.iter().all(|(key, value)| pod.labels.get(key) == Some(value)) {
                merged.extend(selector.clone());
            }
        }
        let mut requirements = equal_to(&merged);
        for requirement in owner.iter().flat_map(|s| &s.0) {
            if !requirements.contains(requirement) {
                requirements.push(requirement.clone());
            }
        }
        Selector(requirements)
    }

    fn note_missing_node(&mut self, live: &LivePod, node: &str) {
        let Origin { place, identity, .. } = &live.origin;
        self.examiner.note(FindingKind::MissingNode, place, || {
            format!("{} is on node {}", identity.path(), quoted(node))
        });
    }

    /// Returns a live pod's state: pending, or running on the machine of its node.
    fn state(&mut self, live: &LivePod) -> TaskState {
        let Some(node) = &live.node else { return TaskState::Pending };
        let on = self.machine_ids.get(node).map(|&id| Host::Machine(id));
        if on.is_none() {
            self.note_missing_node(live, node);
        }
        TaskState::Running { on }
    }

    fn on_each_node(
        &mut self,
        controller: &'d Controller,
        pod: &Pod,
        pods: &[&'d LivePod],
    ) -> Result<(), Fault> {
        let mut on: BTreeMap<&str, Vec<&'d LivePod>> = BTreeMap::new();
        for &live in pods {
            let pinned_to = || daemon::pinned_to(&live.template.pod);
            let Some(node) = live.node.as_deref().or_else(pinned_to) else { continue };
            if self.machine_ids.contains_key(node) {
                on.entry(node).or_default().push(live);
            } else {
                self.note_missing_node(live, node);
            }
        }
        // Without all of its rules, only the live pods show which nodes the controller chooses.
        let has_all_rules = !matches!(controller.template.unmodelled, Some(Unmodelled::Value(_)));
        let nodes = self.kube.nodes.iter();
        let nodes = nodes
            .filter(|node| {
                on.contains_key(node.name.as_str()) || has_all_rules && daemon::may_run(pod, node)
            })
            .map(|node| node.name.clone());
        for node in nodes.collect::<Vec<_>>() {
            let live = on.get(node.as_str()).map_or(&[][..], Vec::as_slice);
            let wanted = u32::from(!controller.template.is_gated);
            let mut pinned = pod.clone();
            let name = Requirement::is_in(NODE_NAME_FIELD, [node.clone()]);
            pinned.node_affinity.required =
                Some(vec![NodeTerm { fields: vec![name], ..NodeTerm::default() }]);
            let name = format!("{}@{node}", controller.origin.identity.path());
            let groups = grouped_by_request(pinned, &controller.template, in_order(wanted, live));
            self.push(&controller.origin, name, groups, true)?;
        }
        Ok(())
    }

    /// Adds a job for each group of tasks that ask for the same.
    fn push(
        &mut self,
        origin: &Origin,
        name: String,
        groups: Vec<AlikeTasks<'d>>,
        tied_to_machines: bool,
    ) -> Result<(), Fault> {
        for (number, group) in (1..).zip(groups) {
            for live in
                group.tasks.iter().filter_map(|(_, live)| *live).filter(|_| group.is_changed)
            {
                let Origin { place, identity, .. } = &live.origin;
                self.examiner.note(FindingKind::UnlikeTemplate, place, || identity.path());
            }
            let name = if number == 1 { name.clone() } else { format!("{name}@{number}") };
            self.push_one(origin, name, group, tied_to_machines)?;
        }
        Ok(())
    }

    fn push_one(
        &mut self,
        origin: &Origin,
        name: String,
        group: AlikeTasks<'d>,
        tied_to_machines: bool,
    ) -> Result<(), Fault> {
        self.task_count = self.task_count.saturating_add(group.tasks.len() as u64);
        if self.task_count > TASK_COUNT_MAX {
            return Err(Fault::of("spec", format!("above {TASK_COUNT_MAX} tasks in all")));
        }
        let is_pod = origin.identity.kind == Kind::Pod;
        let path = if is_pod { "spec" } else { "spec.template.spec" };
        let specs = self.specs(&group, tied_to_machines);
        let pods: Vec<&Pod> = specs.all.iter().map(|spec| &spec.pod).collect();
        let each: Result<Vec<InBorg>, Fault> = pods
            .iter()
            .map(|pod| in_borg(pod, &pods, &group.template.annotated, &self.facts))
            .collect();
        let each = each.map_err(|fault| fault.within(path))?;
        let limits: Vec<_> = specs.of_task.iter().map(|&spec| each[spec].limit).collect();
        let borg = each.into_iter().reduce(InBorg::shared).expect("a group has tasks");
        self.report(origin, &name, &group, &borg, specs.unbound_count);
        if !tied_to_machines {
            self.count_unmodelled(origin, &name, &group);
        }
        self.keep(&group, specs);
        let AlikeTasks { pod, tasks, .. } = group;
        let next = UserId::from_index(self.cell.users.len());
        let known = self.cell.users.iter().position(|user| *user == pod.namespace);
        let user = known.map_or(next, UserId::from_index);
        if known.is_none() {
            self.cell.users.push(pod.namespace.clone());
        }
        let tasks = tasks.into_iter().zip(limits).map(|((index, live), limit)| {
            let state = live.map_or(TaskState::Pending, |live| self.state(live));
            Task { state, ..Task::new(index, limit) }
        });
        let tasks = tasks.collect();
        self.cell.jobs.push(Job {
            name,
            kind: JobKind::Job,
            user,
            // `set_bands` sets it, when the priorities of all pods are known.
            priority: cell::Priority::MAX,
            constraints: borg.constraints,
            different_machines: borg.different_machines,
            spread: borg.spread,
            packages: BTreeSet::new(),
            ports: Vec::new(),
            alloc_set: None,
            tied_to_machines,
            // A budget may cover pods of several jobs: see `cell::kube::Objects::budgets`.
            max_disrupted: None,
            service: None,
            tasks,
        });
        self.kube.pods.push(pod);
        Ok(())
    }

    /// Counts the tasks of a job that are not modelled, or whose replacements would not be.
    fn count_unmodelled(&mut self, origin: &Origin, name: &str, group: &AlikeTasks<'_>) {
        for (_, live) in &group.tasks {
            let own = live.and_then(|live| Some((live, self.dump.unmodelled(&live.template)?)));
            if let Some((live, unmodelled)) = own {
                let Origin { place, identity, .. } = &live.origin;
                self.unmodelled.add(&place.file, &identity.path(), unmodelled);
            } else if let Some(unmodelled) = &group.template.unmodelled {
                self.unmodelled.add(&origin.place.file, name, unmodelled);
            }
        }
    }

    /// Reports to the doctor what policies ignore of a job or do not model, and what is probably a
    /// mistake.
    fn report(
        &mut self,
        origin: &Origin,
        name: &str,
        group: &AlikeTasks<'_>,
        borg: &InBorg,
        unbound_count: usize,
    ) {
        let AlikeTasks { pod, template, tasks, .. } = group;
        let place = &origin.place;
        let mut note = |kind, detail: &dyn Fn() -> String| {
            self.examiner.note(kind, place, || format!("{name}: {}", detail()));
        };
        if !borg.unseen_rules.is_empty() {
            note(FindingKind::UnseenRule, &|| borg.unseen_rules.join(", "));
        }

        if borg.gpus_clipped {
            note(FindingKind::ClippedValue, &|| "GPUs".to_owned());
        }
        if unbound_count > 0 {
            note(FindingKind::UnmodelledVolume, &|| format!("{unbound_count} volumes"));
        }
        if template.claim_count > 0 {
            note(FindingKind::UnmodelledClaim, &|| format!("{} claims", template.claim_count));
        }
        let memory = pod.containers.iter().filter_map(|container| container.requests.memory);
        if let Some(bytes) = memory.filter(|bytes| (1..BYTES_MIN).contains(bytes)).min() {
            note(FindingKind::UnlikelyAmount, &|| {
                format!(
                    "{bytes} bytes of memory; write Mi or Gi behind the number if you mean that"
                )
            });
        }
        if let Some(scheduler) = &template.other_scheduler {
            note(FindingKind::OtherScheduler, &|| quoted(scheduler));
        }
        for _ in tasks.iter().filter(|_| template.annotated.is_some()) {
            note(FindingKind::OtherRequest, &|| template.annotated.to_string());
        }
    }
}

/// Returns the live pods as tasks, followed by tasks without a pod until there are `wanted`.
fn in_order<'d>(wanted: u32, pods: &[&'d LivePod]) -> Vec<Numbered<'d>> {
    let mut tasks: Vec<Numbered<'d>> = (0..).zip(pods.iter().copied().map(Some)).collect();
    let from = u32::try_from(tasks.len()).unwrap_or(u32::MAX);
    tasks.extend((from..wanted).map(|index| (index, None)));
    tasks
}

/// Returns `count` tasks from the ordinal `first` on, with each live pod at the ordinal in its
/// name. A pod whose name has no ordinal, or one that is taken, comes after the last task.
fn by_ordinal<'d>(first: u32, count: u32, pods: &[&'d LivePod], name: &str) -> Vec<Numbered<'d>> {
    let ordinals = first..first.saturating_add(count);
    let mut tasks: BTreeMap<u32, Option<&LivePod>> = ordinals.map(|index| (index, None)).collect();
    for live in pods {
        let suffix = live.origin.identity.name.strip_prefix(name);
        let ordinal = suffix.and_then(|suffix| suffix.strip_prefix('-')?.parse().ok());
        let index = ordinal
            .filter(|index| tasks.get(index).is_none_or(Option::is_none))
            .or_else(|| tasks.last_key_value().map_or(Some(0), |(last, _)| last.checked_add(1)));
        if let Some(index) = index {
            tasks.insert(index, Some(live));
        }
    }
    tasks.into_iter().collect()
}

fn system_class(value: i32) -> PriorityClass {
    PriorityClass { value, preemption: cell::kube::PreemptionPolicy::default() }
}

/// Sets the jobs' priorities, which depend on the Kubernetes priorities of all pods.
pub(super) fn set_bands(cell: &mut Cell, kube: &Objects) {
    let priorities = priorities(&kube.pods.iter().map(|pod| pod.priority).collect());
    for (job, pod) in cell.jobs.iter_mut().zip(&kube.pods) {
        job.priority = priorities[&pod.priority];
    }
}

/// Returns the labels of all namespaces that are in the dump or have a pod. The labels include the
/// namespace's name.
pub(super) fn namespaces(
    known: &BTreeMap<String, Labels>,
    pods: &[Pod],
) -> BTreeMap<String, Labels> {
    let mut namespaces = known.clone();
    for pod in pods {
        if !namespaces.contains_key(&pod.namespace) {
            namespaces.insert(pod.namespace.clone(), Labels::new());
        }
    }
    for (name, labels) in &mut namespaces {
        labels.insert(NAMESPACE_NAME.to_owned(), name.clone());
    }
    namespaces
}
