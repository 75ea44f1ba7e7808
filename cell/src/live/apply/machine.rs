//! Operations on machines: adding, changing health, closing, draining, repairing and removing them.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::{Context, Tally};
use crate::id::{JobId, MachineId, TaskId};
use crate::live::account::{Account, Size};
use crate::live::closure::{Closure, ClosureChange, ClosureReason};
use crate::live::cordon::Cordon;
use crate::live::outcome::{Change, Done, MachineStep, Outcome, Rejected, What};
use crate::live::record::{AfterStop, Health, MachineRecord, Phase};
use crate::live::{DataOf, EvictCause, State, hash};
use crate::spec::{MachineSpec, SpecError, read_machine};

impl State {
    pub(super) fn add_machines(
        &mut self,
        context: &mut Context,
        user: Option<&str>,
        machines: &[(MachineSpec, String)],
    ) -> Outcome {
        if user.is_some_and(|user| user.starts_with("machine/")) {
            self.check_own_addresses(machines)?;
        }
        self.check_machines(machines)?;
        self.put_machines(context, machines);
        Ok(Done::Done)
    }

    /// Checks that a machine that adds itself does not take another one's address. Machines at one address share a
    /// link, on which each could speak for the other.
    fn check_own_addresses(&self, machines: &[(MachineSpec, String)]) -> Result<(), SpecError> {
        let claims: BTreeSet<_> = machines.iter().map(|(spec, at)| (at, &spec.name)).collect();
        if claims.len() > 1 {
            return Err(SpecError::new("address", "a machine has only one"));
        }
        let Some(&(address, name)) = claims.first() else { return Ok(()) };
        if self.machine(name).is_some_and(|id| self.machine_at(id).address == *address) {
            return Ok(());
        }
        match self.machines.iter().find(|it| !it.is_removed && it.address == *address) {
            Some(other) => {
                let problem =
                    format!("is that of machine {:?}: remove that one first", other.spec.name);
                Err(SpecError::new("address", problem))
            }
            None => Ok(()),
        }
    }

    fn check_machines(&self, machines: &[(MachineSpec, String)]) -> Result<(), SpecError> {
        for (i, (spec, _)) in machines.iter().enumerate() {
            if spec.count.is_some() {
                let problem = "give each machine by itself";
                return Err(in_machine(i, &SpecError::new("count", problem)));
            }
            let machine = read_machine(spec).expect("its form was checked");
            if let Some(id) = self.machine(&spec.name) {
                let present = &self.machines[id.index()].present;
                let future = &self.machines[id.index()].future;
                let size = Size::of_machine(&machine.capacity);
                if let Some(resource) = present.over(&size).or_else(|| future.over(&size)) {
                    let problem = format!("its tasks need more {resource}");
                    return Err(in_machine(i, &SpecError::new(resource, problem)));
                }
            }
        }
        Ok(())
    }

    fn put_machines(&mut self, context: &mut Context, machines: &[(MachineSpec, String)]) {
        // For each machine, which jobs with a task on every machine had one there.
        let jobs = self.jobs_on_every_machine();
        let mut had: Vec<(MachineId, Vec<bool>)> = Vec::new();
        for (spec, address) in machines {
            let machine = read_machine(spec).expect("checked");
            let number = self.machine_names.get(&spec.name).map_or(u32::MAX, |id| id.0);
            let was_taken =
                jobs.iter().map(|&job| self.is_taken(&self.cell.job(job).constraints, number));
            let was_taken = was_taken.collect();
            let spec_hash = hash::of_machine_spec(spec);
            let id = match self.machine_names.get(&spec.name) {
                Some(&id) => {
                    let was_removed = self.machines[id.index()].is_removed;
                    if was_removed {
                        self.machine_count += 1;
                    }
                    self.change_machine(id, |machine| {
                        machine.spec = Arc::new(spec.clone());
                        machine.spec_hash = spec_hash;
                        machine.address.clone_from(address);
                        machine.is_removed = false;
                        if was_removed {
                            machine.health = Health::Unknown;
                            machine.is_drained = false;
                        }
                    });
                    self.cell.machines[id.index()] = machine;
                    id
                }
                None => {
                    let id = MachineId::from_index(self.machines.len());
                    self.machines.push(MachineRecord {
                        spec: Arc::new(spec.clone()),
                        address: address.clone(),
                        health: Health::Unknown,
                        is_drained: false,
                        is_removed: false,
                        generation: 0,
                        is_closed: false,
                        spec_hash,
                        hash: 0,
                        tasks: Vec::new(),
                        present: Account::default(),
                        future: Account::default(),
                    });
                    self.count_machine(id, machine);
                    id
                }
            };
            self.machine_event(context, id, MachineStep::Added);
            had.push((id, was_taken));
        }
        jobs.iter().for_each(|&job| self.grow_to_machines(job));
        for (id, was_taken) in had {
            self.follow_on(context, id, &jobs, &was_taken);
        }
        let hosts = machines.iter().filter_map(|(_, address)| address.rsplit_once(':'));
        let hosts: BTreeSet<&str> = hosts.map(|(host, _)| host).collect();
        self.share_ports(|host| hosts.contains(host));
        self.notice_gpu_only_machines(machines.iter().map(|(spec, _)| spec));
        context.change(Change::Machines);
    }

    /// Enters a new machine into everything that is derived from the records: names, the
    /// schedulers' cell, counts and hash.
    pub(in crate::live) fn count_machine(&mut self, id: MachineId, machine: crate::Machine) {
        self.machine_names.insert(machine.name.clone(), id);
        self.cell.machines.push(machine);
        let record = &self.machines[id.index()];
        let (is_removed, is_down) = (record.is_removed, record.is_down());
        self.machine_count += u32::from(!is_removed);
        self.down_count += u32::from(!is_removed && is_down);
        let hash = self.machine_hash(id);
        self.machines[id.index()].hash = hash;
        self.sum.add(hash);
    }

    fn machine_event(&self, context: &mut Context, machine: MachineId, step: MachineStep) {
        context.event(self.now, What::Machine { machine, step });
    }

    pub(super) fn set_health(
        &mut self,
        context: &mut Context,
        machines: &[(MachineId, bool)],
    ) -> Outcome {
        let mut tally = Tally::default();
        for &(id, is_up) in machines {
            let is_known = self.machines.get(id.index()).is_some_and(|machine| !machine.is_removed);
            tally.count(is_known && self.set_one_health(context, id, is_up));
        }
        tally.outcome()
    }

    fn set_one_health(&mut self, context: &mut Context, id: MachineId, is_up: bool) -> bool {
        let record = &self.machines[id.index()];
        let was_down = record.is_down();
        if (is_up && record.health == Health::Up) || (!is_up && was_down) {
            return false;
        }
        let health = if is_up { Health::Up } else { Health::Down { since: self.now } };
        self.change_machine(id, |machine| machine.health = health);
        self.down_count = self.down_count + u32::from(!is_up) - u32::from(was_down);
        let is_open = self.machines[id.index()].is_open();
        context.change(Change::Open(id, is_open));
        let step = if is_up { MachineStep::Up } else { MachineStep::Down };
        self.machine_event(context, id, step);
        if is_up {
            self.take_back_lost_runs(context, id);
        } else {
            self.clear_unstarted(context, id);
        }
        true
    }

    /// Clears a machine that fell silent: tasks that wait for room there are pending again, and
    /// stopping tasks count as gone.
    fn clear_unstarted(&mut self, context: &mut Context, id: MachineId) {
        let tasks: Vec<TaskId> =
            self.machines[id.index()].tasks.iter().map(|&(_, id)| id).collect();
        // Newest first: a task that waits for a place in an alloc goes before the alloc.
        for &task in tasks.iter().rev() {
            if matches!(self.record(task).phase, Phase::Assigned(_)) {
                self.stop(context, task, AfterStop::Requeue(EvictCause::MachineLost));
            }
        }
        for task in tasks {
            self.finish_stop(context, task);
        }
    }

    pub(super) fn change_closures(&mut self, context: &mut Context, changes: Vec<ClosureChange>) {
        for ClosureChange { machine, closure } in changes {
            if self.machines.get(machine.index()).is_some_and(|record| !record.is_removed) {
                self.put_closure(context, machine, closure);
            }
        }
    }

    pub(super) fn put_closure(
        &mut self,
        context: &mut Context,
        id: MachineId,
        closure: Option<Closure>,
    ) {
        if self.closure(id) == closure.as_ref() {
            return;
        }
        self.machines[id.index()].is_closed =
            closure.as_ref().is_some_and(Closure::keeps_everyone_out);
        let closures = &mut Arc::make_mut(&mut self.extended).closures;
        if let Some(closure) = closure {
            closures.insert(id.0, closure);
        } else if closures
            .remove(&id.0)
            .is_some_and(|lifted| lifted.reason == ClosureReason::FailedStarts)
        {
            self.forgive_failed_starts(context, id);
        }
        context.change(Change::Open(id, self.machine_at(id).is_open()));
    }

    fn known_machine(&self, name: &str) -> Result<MachineId, Rejected> {
        self.machine(name)
            .ok_or_else(|| Rejected::Unknown { kind: "machine".to_owned(), name: name.to_owned() })
    }

    pub(super) fn set_drained(
        &mut self,
        context: &mut Context,
        name: &str,
        is_drained: bool,
        cordon: Option<Cordon>,
    ) -> Outcome {
        let id = self.known_machine(name)?;
        self.put_cordon(id, cordon);
        // An operator can vouch for a machine's starts, but only its borglet knows about the disk and the tasks.
        if !is_drained
            && self.closure(id).is_some_and(|closure| closure.reason == ClosureReason::FailedStarts)
        {
            self.put_closure(context, id, None);
        }
        if !is_drained {
            self.forget_streaks(context, |_, machine| machine == id);
        }
        if self.machines[id.index()].is_drained == is_drained {
            return Ok(Done::Done);
        }
        self.change_machine(id, |machine| machine.is_drained = is_drained);
        self.note_drain(id, is_drained);
        context.change(Change::Open(id, self.machines[id.index()].is_open()));
        let step = if is_drained { MachineStep::Drained } else { MachineStep::Repaired };
        self.machine_event(context, id, step);
        Ok(Done::Done)
    }

    fn put_cordon(&mut self, id: MachineId, cordon: Option<Cordon>) {
        if let Some(cordon) = cordon {
            Arc::make_mut(&mut self.extended).cordons.insert(id.0, cordon);
        } else if self.cordon(id).is_some() {
            Arc::make_mut(&mut self.extended).cordons.remove(&id.0);
        }
    }

    fn note_drain(&mut self, id: MachineId, is_drained: bool) {
        if is_drained && self.has_rules_5() {
            Arc::make_mut(&mut self.extended).drained_at.insert(id.0, self.now);
        } else if self.extended.drained_at.contains_key(&id.0) {
            Arc::make_mut(&mut self.extended).drained_at.remove(&id.0);
        }
    }

    pub(super) fn remove_machine(&mut self, context: &mut Context, name: &str) -> Outcome {
        let id = self.known_machine(name)?;
        let was_down = self.machines[id.index()].is_down();
        // Tasks that belong to a silent machine stay there until somebody gives the machine up.
        let goes = |id: TaskId| was_down && self.job_at(id.job).is_on_every_machine();
        if self.machines[id.index()].tasks.iter().any(|&(_, task)| !goes(task)) {
            let count = self.task_count_on(id);
            return Err(Rejected::InUse { machine: name.to_owned(), count });
        }
        self.give_data_up(id)?;
        self.forget_lost_runs_on(id);
        self.note_drain(id, false);
        self.put_cordon(id, None);
        self.put_closure(context, id, None);
        let jobs = self.jobs_on_every_machine();
        let was_taken: Vec<bool> =
            jobs.iter().map(|&job| self.is_taken(&self.cell.job(job).constraints, id.0)).collect();
        self.change_machine(id, |machine| machine.is_removed = true);
        self.follow_on(context, id, &jobs, &was_taken);
        self.machine_count -= 1;
        self.down_count -= u32::from(was_down);
        context.change(Change::Open(id, false));
        self.machine_event(context, id, MachineStep::Removed);
        Ok(Done::Done)
    }
}

impl State {
    /// Starts and ends the tasks of jobs that have one on every machine, after a machine came, changed or
    /// went. `was_taken` says for each job whether the machine was there for it before.
    fn follow_on(
        &mut self,
        context: &mut Context,
        machine: MachineId,
        jobs: &[JobId],
        was_taken: &[bool],
    ) {
        for (&job, &was_taken) in jobs.iter().zip(was_taken) {
            self.follow_machine(context, TaskId { job, position: machine.0 }, was_taken);
            self.hold_back_waiting(job);
            context.change(Change::Job(job));
        }
    }

    /// Forgets the data on a machine that is removed, unless a job still needs it.
    fn give_data_up(&mut self, machine: MachineId) -> Result<(), SpecError> {
        let there = self.kept_data().filter(|&(_, on)| on == machine);
        let there: Vec<DataOf> = there.map(|(of, _)| of.clone()).collect();
        let needs = |of: &&DataOf| {
            let job = self.job(&of.job).filter(|job| job.ended.is_none());
            job.is_some_and(|job| job.spec.user == of.user && of.index < job.spec.count)
        };
        if let Some(DataOf { job, index, .. }) = there.iter().find(needs) {
            let problem = format!(
                "{} has the data of {job}/{index}; `borgcfg restart {job}/{index} --leave-data` lets the task go elsewhere without it",
                self.machines[machine.index()].spec.name
            );
            return Err(SpecError::new("machine", problem));
        }
        there.into_iter().for_each(|of| self.leave_data(of));
        Ok(())
    }
}

/// Returns the error in a machine's spec as an error in a list of machines.
pub(super) fn in_machine(number: usize, error: &SpecError) -> SpecError {
    SpecError::new(format!("machines[{number}].{}", error.field), error.problem.as_str())
}
