//! A cell with the nodes of a mirror, to which pods are added one by one. Its jobs are those that a recording would have.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use cell::kube::{LivePod, LiveSpec, Objects, Selector, Volume};
use cell::{Cell, Constraint, Job, JobId, Priority, Resources, Task, TaskId, UserId};
use traces_model::keys::small;
use traces_model::submissions::job_of_alike;

use super::mirror::{Mirror, MirroredPod};
use super::pods::{Owner, Spec, selector_of_services};
use crate::assemble::{namespaces, set_bands};
use crate::borg::{LabelFacts, in_borg};
use crate::node::machine;
use crate::selector::equal_to;

/// The labels in which the pods of a StatefulSet differ. A pod's other labels stand for its controller's selector.
const OWN_LABELS: [&str; 3] = [
    "statefulset.kubernetes.io/pod-name",
    "apps.kubernetes.io/pod-index",
    "controller-revision-hash",
];

/// A cell may have this many jobs and specs more than its pods need before it counts as wasteful.
const SLACK: usize = 1000;

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct JobKey {
    owner: Owner,
    priority: i32,
    is_daemon: bool,
    constraints: Vec<Constraint>,
}

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct SpecKey {
    spec: Rc<Spec>,
    selector: Selector,
    volumes: Vec<Volume>,
    is_terminating: bool,
}

/// A cell that grows. Its tasks have no places, which are the scheduler's to keep.
#[derive(Debug)]
pub struct MirrorCell {
    cell: Cell,
    facts: LabelFacts,
    jobs: BTreeMap<JobKey, JobId>,
    specs: BTreeMap<SpecKey, usize>,
    users: BTreeMap<String, UserId>,
    /// A job of each of Kubernetes' priorities.
    job_by_priority: BTreeMap<i32, JobId>,
    /// The tasks of pods that are gone, which later pods of the same jobs take over.
    vacant: BTreeSet<TaskId>,
}

fn kube(cell: &mut Cell) -> &mut Objects {
    cell.kube.as_mut().expect("the cell is a cluster")
}

impl MirrorCell {
    /// Makes a cell without pods. Its machines are in the order of their names.
    #[must_use]
    pub fn new(mirror: &Mirror) -> Self {
        let nodes = Vec::from_iter(mirror.nodes.values().cloned());
        Self {
            facts: LabelFacts::of(&nodes),
            cell: Cell {
                machines: nodes.iter().map(|node| machine(node).0).collect(),
                kube: Some(Box::new(Objects {
                    nodes,
                    namespaces: namespaces(&mirror.namespaces, &[]),
                    ..Objects::default()
                })),
                ..Cell::default()
            },
            jobs: BTreeMap::new(),
            specs: BTreeMap::new(),
            users: BTreeMap::new(),
            job_by_priority: BTreeMap::new(),
            vacant: BTreeSet::new(),
        }
    }

    /// Returns the cell.
    #[must_use]
    pub fn cell(&self) -> &Cell {
        &self.cell
    }

    /// Whether so much of the cell belongs to pods that are gone that a new cell should replace it.
    #[must_use]
    pub fn is_wasteful(&self, mirror: &Mirror) -> bool {
        self.specs.len().max(self.vacant.len()) > 2 * mirror.pods().len() + SLACK
    }

    /// Gives up the task of a pod.
    pub fn remove(&mut self, task: TaskId) {
        self.vacant.insert(task);
    }

    /// Adds a pod, or describes it again if it is already a `known` task. Returns its task.
    pub fn put(&mut self, mirror: &Mirror, pod: &MirroredPod, known: Option<TaskId>) -> TaskId {
        let task = known.unwrap_or_else(|| self.new_task(pod));
        self.cell.jobs[task.job.index()].tasks[task.position as usize].limit = pod.requests;
        let mut live = LivePod::default();
        live.spec = self.spec_of(mirror, pod);
        kube(&mut self.cell).live.pods.insert(task, live);
        task
    }

    fn new_task(&mut self, pod: &MirroredPod) -> TaskId {
        let job = self.job_of(pod);
        let of_job = TaskId { job, position: 0 }..=TaskId { job, position: u32::MAX };
        self.vacant.extract_if(of_job, |_| true).next().unwrap_or_else(|| {
            let tasks = &mut self.cell.jobs[job.index()].tasks;
            let position = small(tasks.len());
            tasks.push(Task::new(position, pod.requests));
            TaskId { job, position }
        })
    }

    fn job_of(&mut self, MirroredPod { owner, spec, .. }: &MirroredPod) -> JobId {
        let constraints = in_borg(&spec.pod, &[], &spec.annotated, &self.facts)
            .expect("the mirror has checked the pod")
            .constraints;
        let key = JobKey {
            owner: owner.clone(),
            priority: spec.pod.priority,
            is_daemon: spec.is_daemon,
            constraints,
        };
        if let Some(&job) = self.jobs.get(&key) {
            return job;
        }

        let cell = &mut self.cell;
        let job = JobId::from_index(cell.jobs.len());
        let user = *self.users.entry(owner.namespace.clone()).or_insert_with(|| {
            cell.users.push(owner.namespace.clone());
            UserId::from_index(cell.users.len() - 1)
        });
        cell.jobs.push(Job {
            constraints: key.constraints.clone(),
            tied_to_machines: key.is_daemon,
            ..job_of_alike(owner.job_name(), user, Priority::MAX, 0, Resources::default())
        });
        kube(cell).pods.push(spec.pod.clone());

        match self.job_by_priority.insert(key.priority, job) {
            Some(peer) => cell.jobs[job.index()].priority = cell.job(peer).priority,
            None => {
                // This renumbers the priorities within a band, but moves no job to another band.
                let objects = std::mem::take(kube(cell));
                set_bands(cell, &objects);
                *kube(cell) = objects;
            }
        }
        self.jobs.insert(key, job);
        job
    }

    fn spec_of(
        &mut self,
        mirror: &Mirror,
        MirroredPod { owner, spec, is_terminating, .. }: &MirroredPod,
    ) -> usize {
        let selector = if owner.is_replicated() {
            Selector(equal_to(
                spec.pod.labels.iter().filter(|(key, _)| !OWN_LABELS.contains(&key.as_str())),
            ))
        } else {
            selector_of_services(&mirror.services, &spec.pod)
        };
        let key = SpecKey {
            spec: Rc::clone(spec),
            selector,
            volumes: mirror.volumes_of(spec),
            is_terminating: *is_terminating,
        };
        *self.specs.entry(key).or_insert_with_key(|key| {
            let mut live = LiveSpec::default();
            live.pod = spec.pod.clone();
            live.pod.owner_selector = key.selector.clone();
            live.volumes = key.volumes.clone();
            live.is_terminating = key.is_terminating;
            let specs = &mut kube(&mut self.cell).live.specs;
            specs.push(live);
            specs.len() - 1
        })
    }
}
