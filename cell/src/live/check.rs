//! Checks a state against itself: computes everything that is derived from the records again, and
//! compares.
//!
//! The check is slow and simple. It is for tests, for the simulation, and for a state that came
//! from elsewhere.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use super::account::{Account, Size};
use super::record::{JobRecord, Phase};
use super::{QueuePlace, State, hash};
use crate::borglet::TaskKey;
use crate::job::{Host, JobKind, TaskState};
use crate::spec::JobSpec;

/// Contradiction in a state.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Fault(pub String);

/// Specs of jobs with their hashes, as computed by the last check. A check of a later state need
/// not hash an unchanged spec again.
#[derive(Debug, Default)]
pub struct KnownSpecs {
    /// Newest spec, the spec before it, and the hash of both, by job number.
    of: BTreeMap<u64, (JobSpec, Option<JobSpec>, u64)>,
}

impl KnownSpecs {
    /// Returns the hash of a job's specs.
    fn hash(&mut self, job: &JobRecord) -> u64 {
        let (spec, previous) = (&*job.spec, job.previous.as_deref());
        match self.of.get(&job.uid) {
            Some((known, before, hash)) if (known, before.as_ref()) == (spec, previous) => *hash,
            Some(_) | None => {
                let hash = hash::of_specs(job);
                self.of.insert(job.uid, (spec.clone(), previous.cloned(), hash));
                hash
            }
        }
    }
}

impl State {
    /// Returns everything that is wrong: sums that do not match the tasks, hosts that hold more
    /// than they have, lists that contradict each other. Empty for every state that
    /// [`State::apply`] led to.
    #[must_use]
    pub fn faults(&self) -> Vec<Fault> {
        self.faults_since(&mut KnownSpecs::default())
    }

    /// Does the same as [`State::faults`], but faster if an earlier state was checked with the same
    /// `known` specs.
    #[must_use]
    pub fn faults_since(&self, known: &mut KnownSpecs) -> Vec<Fault> {
        let mut faults = Vec::new();
        self.check_hosts(&mut faults);
        self.check_jobs(known, &mut faults);
        faults.extend(self.fault_of_choices());
        known.of.retain(|uid, _| self.slots.contains_key(uid));
        if !self.are_charges_right() {
            faults.push(Fault("quota in use is not that of the jobs".to_owned()));
        }
        if self.task_counts_afresh() != self.task_counts {
            faults.push(Fault("the users' living tasks are not those of their jobs".to_owned()));
        }
        let mut dependents: BTreeMap<u64, BTreeSet<u64>> = BTreeMap::new();
        for (_, job) in self.jobs() {
            for &before in job.waits_for.iter().chain(&job.alloc_set) {
                dependents.entry(before).or_default().insert(job.uid);
                if !self.slots.contains_key(&before) {
                    faults.push(Fault(format!("{} names a job that is not there", job.name)));
                }
            }
        }
        if dependents != self.dependents {
            faults.push(Fault("who depends on whom is not as the jobs say".to_owned()));
        }
        if self.sum_afresh() != self.sum {
            faults.push(Fault("the hash is not that of the records".to_owned()));
        }
        faults
    }

    /// Checks that only tasks with a place have a reason for it, and only stopping tasks a destination.
    pub(super) fn fault_of_choices(&self) -> Option<Fault> {
        let phase = |id| self.has_task(id).then(|| &self.record(id).phase);
        let is_sound = self.choices.keys().all(|&id| phase(id).and_then(Phase::place).is_some())
            && self.moves.iter().all(|(&id, to)| {
                matches!(phase(id), Some(Phase::Stopping { .. }))
                    && to.machine.index() < self.machines.len()
            });
        (!is_sound).then(|| Fault("a choice or a move belongs to no placement".to_owned()))
    }

    fn check_hosts(&self, faults: &mut Vec<Fault>) {
        let mut sums: BTreeMap<Host, (Account, Account)> = BTreeMap::new();
        let mut running = 0;
        for (slot, job) in self.jobs() {
            for (task, position) in job.tasks.iter().zip(0..) {
                let id = crate::TaskId { job: slot, position };
                let Some(place) = task.phase.place() else { continue };
                let need = self.need(id, place.gpu_devices);
                let (present, future) = sums.entry(place.on).or_default();
                if matches!(task.phase, Phase::Running { .. } | Phase::Stopping { .. }) {
                    present.add(&need);
                    running += u64::from(job.kind == JobKind::Job);
                }
                if matches!(task.phase, Phase::Running { .. } | Phase::Assigned(_)) {
                    future.add(&need);
                }
                let listed = &self.machines[place.machine.index()].tasks;
                if !listed.contains(&(place.incarnation, id)) {
                    faults.push(Fault(format!(
                        "{} is not in its machine's list",
                        self.task_name(id)
                    )));
                }
            }
        }
        if running != self.running_count {
            faults.push(Fault(format!("{running} tasks run, not {}", self.running_count)));
        }
        for (id, machine) in self.machines() {
            let host = Host::Machine(id);
            let (present, future) = sums.remove(&host).unwrap_or_default();
            let name = &machine.spec.name;
            if (&present, &future) != (&machine.present, &machine.future) {
                faults
                    .push(Fault(format!("the sums of machine {name} are not those of its tasks")));
            }
            let size = Size::of_machine(&self.cell.machine(id).capacity);
            if let Some(resource) = present.over(&size).filter(|_| !self.is_over_by_usage(id)) {
                faults.push(Fault(format!("machine {name} holds more {resource} than it has")));
            }
            if let Some(resource) = future.over(&size) {
                faults.push(Fault(format!("machine {name} will hold more {resource} than it has")));
            }
            let placed = machine.tasks.iter().filter(|(incarnation, task)| {
                self.record(*task).phase.place().is_some_and(|p| p.incarnation == *incarnation)
            });
            if placed.count() != machine.tasks.len() {
                faults.push(Fault(format!("machine {name} lists tasks that are not there")));
            }
        }
        for (alloc, envelope) in &self.envelopes {
            let (present, future) = sums.remove(&Host::Alloc(*alloc)).unwrap_or_default();
            if (&present, &future) != (&envelope.present, &envelope.future) {
                let name = self.task_name(*alloc);
                faults.push(Fault(format!("the sums of alloc {name} are not those of its tasks")));
            }
        }
        if let Some(host) = sums.keys().next() {
            faults.push(Fault(format!("tasks are on {host:?}, which is not there")));
        }
    }

    /// Returns whether a machine may hold more than it has, because tasks are on their way out:
    /// reservations rose, and the tasks that must go for it were told, but have not gone yet.
    fn is_over_by_usage(&self, id: crate::MachineId) -> bool {
        let tasks = &self.machines[id.index()].tasks;
        tasks.iter().any(|&(_, task)| matches!(self.record(task).phase, Phase::Stopping { .. }))
    }

    fn check_jobs(&self, known: &mut KnownSpecs, faults: &mut Vec<Fault>) {
        let mut waiting = BTreeSet::new();
        for (slot, job) in self.jobs() {
            let view = self.cell.job(slot);
            let is_alike = view.name == *job.name && view.priority.get() == job.spec.priority;
            if view.tasks.len() != job.tasks.len() || !is_alike {
                faults.push(Fault(format!("job {} is not as schedulers see it", job.name)));
                continue;
            }
            let count = |test: &dyn Fn(&super::TaskRecord) -> bool| {
                u32::try_from(job.tasks.iter().filter(|task| test(task)).count())
                    .unwrap_or(u32::MAX)
            };
            if count(&|task| !matches!(task.phase, Phase::Dead { .. })) != job.alive {
                faults.push(Fault(format!("job {} counts its living tasks wrongly", job.name)));
            }
            if count(&|task| task.is_disrupted) != job.disrupted {
                faults.push(Fault(format!("job {} counts its disrupted tasks wrongly", job.name)));
            }
            if job.is_over() != job.ended.is_some() {
                faults
                    .push(Fault(format!("job {} has ended, or not, against its tasks", job.name)));
            }
            if known.hash(job) != job.spec_hash {
                faults.push(Fault(format!("job {} has another spec than it was", job.name)));
            }
            for ((task, position), seen) in job.tasks.iter().zip(0..).zip(&view.tasks) {
                let id = crate::TaskId { job: slot, position };
                let state = match task.phase {
                    Phase::Running { place, .. } | Phase::Assigned(place) => {
                        TaskState::Running { on: Some(place.on) }
                    }
                    Phase::Waiting { .. } | Phase::Stopping { .. } | Phase::Dead { .. } => {
                        TaskState::Pending
                    }
                };
                // An update may give a task its volume back while it runs elsewhere.
                let is_at_home = self
                    .home(id)
                    .filter(|_| job.version == 1 || job.is_on_every_machine())
                    .is_none_or(|home| {
                        self.task_place(id).is_none_or(|place| place.machine == home)
                    });
                if seen.only_on != self.home(id) || !is_at_home {
                    let name = self.task_name(id);
                    faults.push(Fault(format!("{name} is not on its machine, or seen elsewhere")));
                }
                if seen.state != state
                    || (seen.reservation, &seen.avoid) != (task.reservation, &task.avoid)
                    || (seen.limit != task.limit
                        && job.ended.is_none()
                        && position < job.spec.count)
                {
                    let name = self.task_name(id);
                    faults.push(Fault(format!("{name} is {task:?}, and schedulers see {seen:?}")));
                }
                if matches!(task.phase, Phase::Waiting { .. }) {
                    waiting.insert(QueuePlace {
                        rank: Reverse(view.priority),
                        task: TaskKey { job: job.uid, index: position },
                    });
                }
            }
        }
        if waiting != self.waiting {
            faults.push(Fault("the queue is not of the tasks that wait".to_owned()));
        }
    }
}
