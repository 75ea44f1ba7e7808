//! Translates the machines, tasks and rules of a cell into the nodes, pods and rules of a cluster.

use std::collections::BTreeMap;

use cell::kube::{
    AffinityTerm, Amounts, Container, HOSTNAME, HostPort, InclusionPolicy, Node, Pod, Requirement,
    Selector, SpreadConstraint, UnsatisfiableAction, ZONE,
};
use cell::{Cell, Constraint, DomainKind, Job, JobId, Machine, MachineId, Strength, TaskId};

use crate::kube::cluster::{Cluster, RuleIndex, TemplateIndex};
use crate::state::accounting::Accounting;
use crate::state::cluster_rules::{POWER, RACK, copy_of};
use crate::state::snapshot::{DISK_UNSTATED, Demand, Slot, Snapshot};

/// The extended resource that represents GPUs.
const GPU: &str = "nvidia.com/gpu";
/// The label that identifies the pods of a job with rules about its own placements.
const JOB_LABEL: &str = "cell/job";
/// Resources that represent the limits of production tasks, if these have an account of
/// their own (Borg §5.5).
const PROD: [&str; 2] = ["cell/production-cpu", "cell/production-memory"];

/// The job of a template, the demand of its tasks, the machines that they avoid, the only one that they may
/// be placed on, and their live spec.
type TemplateKey<'c> = (JobId, Demand, &'c [MachineId], Option<MachineId>, Option<usize>);

/// What was translated so far.
pub(super) struct Translation<'c> {
    cell: &'c Cell,
    has_default_spreading: bool,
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
    pub(super) fn new(cell: &'c Cell, has_default_spreading: bool) -> Self {
        let mut highest_inside: BTreeMap<JobId, i32> = BTreeMap::new();
        for job in &cell.jobs {
            if let Some(alloc_set) = job.alloc_set {
                let highest = highest_inside.entry(alloc_set).or_insert(i32::MIN);
                *highest = i32::from(job.priority.get()).max(*highest);
            }
        }
        Self {
            cell,
            has_default_spreading,
            by_job: BTreeMap::new(),
            last: None,
            rules: BTreeMap::new(),
            highest_inside,
        }
    }

    pub(super) fn node(&self, slot: Slot, snapshot: &Snapshot<'_>, row: usize) -> Node {
        let machine = self.cell.machine(slot.machine);
        let host = &snapshot.hosts[row];
        let mut node = match &self.cell.kube {
            Some(kube) => kube.nodes[slot.machine.index()].clone(),
            None => node_of(machine, host.gpus.count),
        };
        if self.cell.kube.is_none() {
            // A machine that does not state its disk has enough.
            node.allocatable.ephemeral = Some(host.capacity.disk.min(DISK_UNSTATED));
            if let Some(rack) = machine.rack.as_ref().filter(|_| self.has_default_spreading) {
                node.labels.insert(ZONE.to_owned(), rack.clone());
            }
        }
        // As in Kubernetes, pods that tolerate this can still be placed there.
        node.unschedulable |= snapshot.is_closed(row);
        if snapshot.accounting.keeps_limits_apart() {
            let limits = [host.prod_capacity.cpu, host.prod_capacity.ram];
            for (name, limit) in PROD.iter().zip(limits) {
                node.allocatable.scalar.insert((*name).to_owned(), limit);
            }
        }
        copy_of(node, slot.clone)
    }

    pub(super) fn template(
        &mut self,
        snapshot: &Snapshot<'_>,
        cluster: &mut Cluster,
        task: TaskId,
        demand: &Demand,
    ) -> TemplateIndex {
        let of_task = self.cell.task(task);
        let avoid = of_task.avoid.as_slice();
        let live = self.cell.kube.as_ref().and_then(|kube| kube.live.pods.get(&task));
        let key = (task.job, *demand, avoid, of_task.only_on, live.map(|live| live.spec));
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
        let spec = self.cell.kube.as_ref().and_then(|kube| kube.spec_of(task));
        let pod = match &self.cell.kube {
            Some(kube) => {
                let is_by_spec = snapshot.is_recorded && !cluster.release().charges_resizes();
                let desired = spec.and_then(|spec| spec.desired.as_deref()).filter(|_| is_by_spec);
                let pod = desired.unwrap_or(kube.pod_of(task)).clone();
                match snapshot.accounting {
                    Accounting::Limits => pod,
                    Accounting::Reclaimed(_) | Accounting::RightSized(_) | Accounting::Recorded => {
                        let scalar = pod.requests().scalar;
                        let host_ports = crate::kube::node_ports::wanted(&pod).cloned().collect();
                        Pod {
                            containers: vec![Container { host_ports, ..container(demand, scalar) }],
                            ..without_requests(pod)
                        }
                    }
                }
            }
            None => {
                let priority = self.highest_inside.get(&task.job).copied().unwrap_or(i32::MIN);
                Pod {
                    priority: priority.max(i32::from(job.priority.get())),
                    node_name: of_task.only_on.map(|id| self.cell.machine(id).name.clone()),
                    ..pod_of(job, demand, self.has_default_spreading)
                }
            }
        };
        let constraints = if self.cell.kube.is_none() { job.constraints.as_slice() } else { &[] };
        let rule = (!constraints.is_empty() || !avoid.is_empty())
            .then(|| self.rule(snapshot, cluster, constraints, avoid));
        let is_terminating = snapshot.is_recorded && spec.is_some_and(|spec| spec.is_terminating);
        let volumes = spec.map_or(&[][..], |spec| &spec.volumes);
        let template = cluster.template_under(&pod, is_terminating, rule, volumes);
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

fn pod_of(job: &Job, demand: &Demand, has_default_spreading: bool) -> Pod {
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
    // Kubernetes applies its default constraints only to a pod that has none of its own.
    let only_prefers = job.spread.iter().all(|spread| spread.max_per_domain.is_none());
    if has_default_spreading && !job.spread.is_empty() && only_prefers {
        pod.owner_selector = own().unwrap_or_default();
        return pod;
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
