//! Builds the history of a recording. The pods of one controller are a job.

use std::collections::{BTreeMap, BTreeSet};

use cell::kube::recording::{RecordedSpec, Recording};
use cell::kube::{Labels, LivePod, LiveSpec, NODE_NAME_FIELD, Objects, Selector, Volume};
use cell::{Cell, Host, Job, JobId, Priority, Resources, Task, TaskId, TaskState, UserId};
use traces_model::error::TraceError;
use traces_model::examiner::Examiner;
use traces_model::finding::FindingKind;
use traces_model::history::{
    Act, Arrival, Decision, History, Life, Outside, PodStart, ReplacementPod, Start, What,
};
use traces_model::keys::{TaskKey, small};
use warnings::Note;

use super::demand::{Demand, End, path};
use super::log::Log;
use super::nodes::{self, Rows};
use super::pods::{Owner, Spec, selector_of_services};
use crate::assemble::{entry, namespaces, set_bands};
use crate::borg::{InBorg, LabelFacts, in_borg};
use crate::dump::Identity;
use crate::kind::Kind;
use crate::node::{machine, report};
use crate::selector::equal_to;

/// What the tasks of a job share.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct JobKey<'a> {
    owner: &'a Owner,
    priority: i32,
    is_daemon: bool,
    constraints: &'a [cell::Constraint],
}

struct Builder<'a> {
    log: &'a Log,
    /// Each of the log's specs in Borg's terms.
    in_borg: &'a BTreeMap<usize, InBorg>,
    cell: Cell,
    kube: Objects,
    recording: Recording,
    lives: Vec<Life>,
    acts: Vec<Act>,
    outside: Vec<Outside>,
    decisions: Vec<Decision>,
    services: BTreeSet<u64>,
    replacement_pods: Vec<ReplacementPod>,
    pod_starts: Vec<PodStart>,
    users: BTreeMap<&'a str, UserId>,
    name_counts: BTreeMap<String, u32>,
}

/// The job that is being built.
struct OpenJob<'a> {
    tasks: Vec<Task>,
    /// The selector for default spreading, if the owner has one.
    selector: Option<Selector>,
    /// The position in the cell's specs, by the position in the log's specs and the names of the volumes.
    specs: BTreeMap<(usize, Vec<&'a String>), usize>,
}

pub(super) fn history(
    log: &Log,
    file: &str,
    examiner: &mut Examiner,
) -> Result<History, TraceError> {
    let rows = Rows::of(log);
    for node in &log.nodes {
        let last = &node.states[node.states.len() - 1].value;
        report(last, machine(last).1, &node.place, examiner);
    }
    let demands = Demand::all(log, &rows, examiner);
    let pod_count: usize = demands.iter().map(|demand| demand.stays.len()).sum();
    let replacement_count = pod_count - demands.len();
    examiner.tell(
        file,
        Note::RecordedObjects { node_count: log.nodes.len(), pod_count, replacement_count },
    );

    let in_borg = specs_in_borg(log, &LabelFacts::of(&rows.nodes))?;
    let mut by_key: BTreeMap<JobKey<'_>, Vec<usize>> = BTreeMap::new();
    for (position, demand) in demands.iter().enumerate() {
        let pod = demand.stays[0].pod;
        let spec = &log.pods.specs[pod.specs[0].value];
        let key = JobKey {
            owner: &pod.owner,
            priority: spec.pod.priority,
            is_daemon: spec.is_daemon,
            constraints: &in_borg[&pod.specs[0].value].constraints,
        };
        by_key.entry(key).or_default().push(position);
    }
    // The order of jobs breaks ties, and must not depend on names, which may be hashed.
    let mut jobs: Vec<_> = by_key.into_iter().collect();
    jobs.sort_by_key(|(_, positions)| positions[0]);

    let mut builder = Builder::new(log, rows, &in_borg);
    for (key, positions) in jobs {
        builder.add_job(
            &key,
            &Vec::from_iter(positions.into_iter().map(|position| &demands[position])),
            examiner,
        );
    }
    Ok(builder.finish())
}

fn specs_in_borg(log: &Log, facts: &LabelFacts) -> Result<BTreeMap<usize, InBorg>, TraceError> {
    let mut all = BTreeMap::new();
    for pod in &log.pods.all {
        for position in pod.specs.iter().map(|spec| spec.value) {
            if all.contains_key(&position) {
                continue;
            }
            let spec = &log.pods.specs[position];
            let mut described =
                in_borg(&spec.pod, &[], &spec.annotated, facts).map_err(|fault| {
                    let identity = Identity {
                        kind: Kind::Pod,
                        namespace: pod.owner.namespace.clone(),
                        name: pod.name.clone(),
                    };
                    entry(&pod.place, pod.place.line, &identity, &fault.within("spec"))
                })?;
            if spec.unmodelled.is_some() {
                // The name of its node would make each such pod a job of its own. Every policy obeys the pod's affinity anyway.
                described.constraints.retain(|constraint| constraint.attribute != NODE_NAME_FIELD);
            }
            all.insert(position, described);
        }
    }
    Ok(all)
}

impl<'a> Builder<'a> {
    fn new(log: &'a Log, rows: Rows, in_borg: &'a BTreeMap<usize, InBorg>) -> Self {
        Self {
            log,
            in_borg,
            cell: Cell {
                machines: rows.nodes.iter().map(|node| machine(node).0).collect(),
                ..Cell::default()
            },
            kube: Objects {
                nodes: rows.nodes,
                budgets: log.budgets.iter().map(|logged| logged.budget.clone()).collect(),
                ..Objects::default()
            },
            outside: nodes::events(&rows.recorded, log.begin_us),
            recording: Recording {
                nodes: rows.recorded,
                specs: Vec::new(),
                budgets: log.budgets.iter().map(|logged| logged.recorded.clone()).collect(),
            },
            lives: Vec::new(),
            acts: Vec::new(),
            decisions: Vec::new(),
            services: BTreeSet::new(),
            replacement_pods: Vec::new(),
            pod_starts: Vec::new(),
            users: BTreeMap::new(),
            name_counts: BTreeMap::new(),
        }
    }

    fn add_job(&mut self, key: &JobKey<'a>, demands: &[&Demand<'_>], examiner: &mut Examiner) {
        let namespace = &key.owner.namespace;
        let mut open = OpenJob { tasks: Vec::new(), selector: None, specs: BTreeMap::new() };
        if key.owner.is_replicated() {
            self.services.insert(self.cell.jobs.len() as u64);
            open.selector = Some(Selector(equal_to(&self.shared_labels(demands))));
        }
        let first_spec = self.kube.live.specs.len();
        for (index, demand) in (0..).zip(demands) {
            self.add_task(&mut open, index, demand, examiner);
        }

        let name = key.owner.job_name();
        let count =
            *self.name_counts.entry(name.clone()).and_modify(|count| *count += 1).or_insert(1);
        let name = if count == 1 { name } else { format!("{name}@{count}") };
        let user = *self.users.entry(namespace).or_insert_with(|| {
            self.cell.users.push(namespace.clone());
            UserId::from_index(self.cell.users.len() - 1)
        });
        self.kube.pods.push(self.kube.live.specs[first_spec].pod.clone());
        self.cell.jobs.push(Job {
            constraints: key.constraints.to_vec(),
            tied_to_machines: key.is_daemon,
            tasks: open.tasks.into(),
            ..traces_model::submissions::job_of_alike(
                name,
                user,
                Priority::MAX,
                0,
                Resources::default(),
            )
        });
    }

    /// Returns the labels that all pods of a controller have. They stand for its selector, which is a part of them.
    fn shared_labels(&self, demands: &[&Demand<'_>]) -> Labels {
        let specs = demands.iter().flat_map(|demand| demand.versions());
        let mut all = specs.map(|spec| &self.log.pods.specs[spec.value].pod.labels);
        let mut shared = all.next().cloned().unwrap_or_default();
        for labels in all {
            shared.retain(|key, value| labels.get(key) == Some(value));
        }
        shared
    }

    fn add_task(
        &mut self,
        job: &mut OpenJob<'a>,
        index: u32,
        demand: &Demand<'_>,
        examiner: &mut Examiner,
    ) {
        let log = self.log;
        let stay = &demand.stays[0];
        let mut versions = demand.versions();
        let spec = &log.pods.specs[versions[0].value];
        let volumes = log.volumes_of(spec, demand.first_bound_us());
        let is_modelled = report_unmodelled(spec, volumes.len(), demand, examiner);
        let first = small(self.lives.len());
        let first_act = small(self.acts.len());
        match demand.end() {
            End::AfterWork(act) => self.acts.push(act),
            End::DeletedAt(time_us) => {
                self.outside.push(Outside { time_us, what: What::Kill(first) })
            }
            End::Never => {}
        }
        if spec.is_daemon {
            versions.truncate(1);
        } else {
            self.decisions.extend(demand.decisions().into_iter().map(|decision| Decision {
                time_us: decision.time_us,
                task: first,
                kind: decision.value,
            }));
        }

        let key = TaskKey { job: self.cell.jobs.len() as u64, index };
        for later in &demand.stays[1..] {
            self.replacement_pods.push(ReplacementPod { task: key, name: later.pod.name.clone() });
        }
        if let Some(start_us) = demand.work_start_us().filter(|&start_us| start_us > log.begin_us) {
            let start = Start::new(key.job, start_us, start_us.saturating_sub(stay.arrived_us));
            self.pod_starts.push(PodStart { task: key, start });
        }

        for (number, version) in (first..).zip(versions) {
            let mut task = Task::new(index, self.in_borg[&version.value].limit);
            task.only_on = stay.seat.filter(|_| spec.is_daemon).map(|seat| seat.machine);
            let mut pod = LivePod::default();
            pod.name.clone_from(&stay.pod.name);
            pod.spec = *job.specs.entry((version.value, volumes.clone())).or_insert_with(|| {
                self.add_spec(&log.pods.specs[version.value], &volumes, job.selector.as_ref())
            });

            let arrival = if number > first {
                self.outside.push(Outside {
                    time_us: version.time_us,
                    what: What::Update(number - 1, number),
                });
                Arrival::ByUpdate
            } else if stay.arrived_us > log.begin_us {
                self.outside.push(Outside { time_us: stay.arrived_us, what: What::Submit(number) });
                Arrival::FromOutside
            } else {
                if let Some(seat) = stay.seat.filter(|seat| seat.from_us == log.begin_us) {
                    task.state = TaskState::Running { on: Some(Host::Machine(seat.machine)) };
                    pod.start = stay.pod.start;
                }
                Arrival::AtBeginning
            };
            self.kube.live.pods.insert(
                TaskId {
                    job: JobId::from_index(self.cell.jobs.len()),
                    position: small(job.tasks.len()),
                },
                pod,
            );
            job.tasks.push(task);
            self.lives.push(Life {
                key,
                arrival,
                acts: first_act..small(self.acts.len()),
                repeated_count: 0,
                // A pod that never got a node is demand like any other, unless the model cannot see why it waited.
                has_run: is_modelled || demand.first_bound_us().is_some(),
                parent_in: None,
            });
        }
    }

    fn add_spec(&mut self, spec: &Spec, volumes: &[&String], selector: Option<&Selector>) -> usize {
        let pod = &spec.pod;
        let of_services = || selector_of_services(&self.log.services, pod);
        let mut live = LiveSpec::default();
        live.pod = pod.clone();
        live.pod.owner_selector = selector.cloned().unwrap_or_else(of_services);
        live.volumes = volumes
            .iter()
            .map(|&name| self.log.volumes[name].clone())
            .filter(|volume| *volume != Volume::default())
            .collect();
        self.kube.live.specs.push(live);

        let selects = |&position: &usize| {
            let budget = &self.kube.budgets[position];
            !spec.is_daemon
                && budget.namespace == pod.namespace
                && budget.selector.as_ref().is_some_and(|selector| selector.matches(&pod.labels))
        };
        self.recording.specs.push(RecordedSpec {
            budgets: (0..self.kube.budgets.len()).filter(selects).collect(),
            toleration_seconds: spec.toleration_seconds.clone(),
            keeps_node: spec.keeps_node,
        });
        self.recording.specs.len() - 1
    }

    fn finish(self) -> History {
        let Self {
            log,
            mut cell,
            mut kube,
            recording,
            lives,
            acts,
            mut outside,
            mut decisions,
            services,
            replacement_pods,
            pod_starts,
            ..
        } = self;
        set_bands(&mut cell, &kube);
        let absent = nodes::absent(&recording.nodes, log.begin_us);
        kube.namespaces = namespaces(&log.namespaces, &kube.pods);
        kube.live.kubelet_versions = log.kubelet_versions.iter().cloned().collect();
        kube.live.recording = Some(recording);
        cell.kube = Some(Box::new(kube));
        outside.sort_unstable();
        decisions.sort_by_key(|decision| decision.time_us);
        let mut history = History::new("", cell);
        history.begin_us = log.begin_us;
        // The last line may be a placement, which needs a moment after it.
        history.end_us = log.now_us + 1;
        history.lives = lives;
        history.acts = acts;
        history.outside = outside;
        history.absent = absent;
        history.decisions = decisions.into();
        history.log.origin_us = log.origin_us.unwrap_or(0).max(0).unsigned_abs();
        history.log.services = services.into();
        history.log.replacement_pods = replacement_pods.into();
        history.log.pod_starts = pod_starts.into();
        history
    }
}

/// Reports what the model does not know about a pod, and returns whether there is nothing.
fn report_unmodelled(
    spec: &Spec,
    volume_count: usize,
    demand: &Demand<'_>,
    examiner: &mut Examiner,
) -> bool {
    let pod = demand.stays[0].pod;
    let mut is_modelled = spec.unmodelled.is_none();
    for (applies, kind, note) in [
        (
            volume_count < spec.claims.len(),
            FindingKind::UnmodelledVolume,
            "pods with a claim that has no volume in the recording, and so does not limit their nodes",
        ),
        (
            spec.claims_device,
            FindingKind::UnmodelledClaim,
            "pods that claim a device, which is not modelled",
        ),
        (
            spec.has_other_scheduler,
            FindingKind::OtherScheduler,
            "pods of another scheduler, which the policy places like all others",
        ),
    ] {
        if applies {
            examiner.remark(kind, note, &pod.place, || path(pod));
            is_modelled = false;
        }
    }
    is_modelled
}
