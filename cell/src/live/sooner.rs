//! Where a task that waits for the room at its place could start sooner.
//!
//! Schedulers count the room of stopping tasks as free, so a task may be assigned behind one that takes an hour. It then
//! goes to any host that has the room now. If there is none, it waits for as long as a lower band may hold it up, and then
//! takes the room of lower bands.

use super::account::{Account, Need};
use super::standing::outranks;
use super::{Assignment, GRACE_MS_MAX_IN_THE_WAY, Phase, State, Target, Timestamp};
use crate::id::{JobId, MachineId, TaskId};
use crate::job::Host;
use crate::queue::Rack;
use crate::resources::GPU_DEVICE;

impl State {
    /// Iterates over the tasks that have a place and wait for the room there.
    pub fn assigned(&self) -> impl Iterator<Item = TaskId> + '_ {
        self.assigned.iter().copied()
    }

    /// Iterates over those of one job.
    pub fn assigned_of(&self, slot: JobId) -> impl Iterator<Item = TaskId> + '_ {
        let id = |position| TaskId { job: slot, position };
        self.assigned.range(id(0)..=id(u32::MAX)).copied()
    }

    /// Returns whether an assigned task waits for its own room, and not only for the rest of its gang.
    ///
    /// # Panics
    /// If there is no such task.
    #[must_use]
    pub fn lacks_its_room(&self, id: TaskId) -> bool {
        let Phase::Assigned(place) = self.record(id).phase else { return false };
        let need = self.need(id, place.gpu_devices);
        self.room_now(id, place.on).is_none_or(|it| {
            it.lacks(&need, &self.size(place.on)).is_some()
                || self.is_kept_for_higher_bands(id, place.on, &it, &need)
        }) || self.lacks_port(id, place.machine, super::ports::When::Now, &[])
    }

    /// Returns whether a task would take room from tasks of higher bands that are assigned to a host, and wait there only
    /// for lower bands to stop. Otherwise one task after the other could step in, each with its grace period.
    pub(super) fn is_kept_for_higher_bands(
        &self,
        id: TaskId,
        host: Host,
        present: &Account,
        need: &Need,
    ) -> bool {
        let Host::Machine(machine) = host else { return false };
        if !self.has_rules_4() || self.assigned.len() < 2 {
            return false;
        }
        let here = |is_wanted: fn(&Phase) -> bool| {
            self.machine_at(machine).tasks().iter().filter_map(move |&(_, other)| {
                let phase = &self.record(other).phase;
                let place = phase.place().filter(|it| it.on == host && is_wanted(phase))?;
                Some((self.paid_band(other.job), self.need(other, place.gpu_devices)))
            })
        };
        let higher = || {
            here(|it| matches!(it, Phase::Assigned(_)))
                .filter(|it| outranks(it.0, self.paid_band(id.job)))
        };
        let Some(highest) = higher().map(|it| it.0).max() else { return false };
        // The second account also has the rest of the task's gang, which must not count against the higher bands.
        let (mut soon, size, mut has_kept) = (
            [&self.machine_at(machine).present, present].map(Account::clone),
            self.size(host),
            false,
        );
        for (_, theirs) in
            here(|it| matches!(it, Phase::Stopping { .. })).filter(|it| outranks(highest, it.0))
        {
            soon.iter_mut().for_each(|it| it.remove(&theirs));
        }
        for (_, theirs) in higher() {
            if soon[0].lacks(&theirs, &size).is_none() {
                soon.iter_mut().for_each(|it| it.add(&theirs));
                has_kept = true;
            }
        }
        has_kept && soon[1].lacks(need, &size).is_some()
    }

    /// Returns whether an assigned task has waited so long that it may preempt lower bands elsewhere.
    ///
    /// # Panics
    /// If there is no such task.
    #[must_use]
    pub fn has_waited_long(&self, id: TaskId, now: Timestamp) -> bool {
        self.task_place(id).is_some_and(|it| now.since_ms(it.since) > GRACE_MS_MAX_IN_THE_WAY)
    }

    /// Returns what is on a host if a task starts there now, with the rest of its gang; `None` for an alloc that has not
    /// got its own room.
    fn room_now(&self, id: TaskId, host: Host) -> Option<Account> {
        let machine = match host {
            Host::Machine(machine) => machine,
            Host::Alloc(alloc) => match self.record(alloc).phase {
                Phase::Running { place, .. } => place.machine,
                Phase::Waiting { .. }
                | Phase::Assigned(_)
                | Phase::Stopping { .. }
                | Phase::Dead { .. } => return None,
            },
        };
        let mut present = self.accounts(host)?.0.clone();
        for &(_, other) in
            self.machine_at(machine).tasks().iter().filter(|_| self.job_at(id.job).spec.run.gang)
        {
            if let Phase::Assigned(place) = self.record(other).phase
                && other.job == id.job
                && other != id
            {
                present.add(&self.need(other, place.gpu_devices));
            }
        }
        Some(present)
    }

    /// Iterates over the hosts of a job's tasks, each with its machine.
    ///
    /// # Panics
    /// If no job has the slot.
    pub fn targets(&self, slot: JobId) -> impl Iterator<Item = (Target, MachineId)> + '_ {
        let set = self.cell.job(slot).alloc_set;
        let allocs = set.into_iter().flat_map(move |job| {
            let allocs = (0..)
                .take(self.job_at(job).tasks.len())
                .map(move |position| TaskId { job, position });
            allocs
                .filter_map(|id| Some((Target::Alloc(self.key(id)), self.task_place(id)?.machine)))
        });
        let machines = self.machines().take(if set.is_some() { 0 } else { usize::MAX });
        allocs.chain(machines.map(|(id, _)| (Target::Machine(id), id)))
    }

    /// Returns the assignment by which an assigned task has its room on a host at once; or, if it `preempts`, as soon as
    /// lower bands have given way.
    ///
    /// # Panics
    /// If there is no such task.
    #[must_use]
    pub fn sooner_on(&self, id: TaskId, on: Target, preempts: bool) -> Option<Assignment> {
        let (own, job) = (self.task_place(id)?, self.cell.job(id.job));
        let (host, machine) = self.host(job, on).ok()?;
        let rack = |machine: MachineId| self.cell.machine(machine).rack.as_deref().ok_or(machine);
        if self.job_at(id.job).spec.run.gang_rack == Some(Rack::Required)
            && rack(machine) != rack(own.machine)
        {
            return None;
        }
        let (present, future, size) =
            (self.room_now(id, host)?, self.accounts(host)?.1, self.size(host));
        let near: Vec<TaskId> = match preempts || !job.ports.is_empty() {
            true => self.tasks_at_ports_of(machine).filter(|&it| it != id).collect(),
            false => Vec::new(),
        };
        let yields =
            |it: &TaskId| preempts && outranks(self.paid_band(id.job), self.paid_band(it.job));
        let is_stopping = |it: &TaskId| matches!(self.record(*it).phase, Phase::Stopping { .. });
        let leaving: Vec<TaskId> =
            near.iter().copied().filter(is_stopping).filter(yields).collect();
        let devices_without = |victims: &[TaskId]| {
            let (mut present, mut future) = (present.clone(), future.clone());
            for &gone in victims.iter().chain(&leaving).chain([&id]) {
                let phase = &self.record(gone).phase;
                let Some(place) = phase.place().filter(|it| it.on == host) else { continue };
                let need = self.need(gone, place.gpu_devices);
                if !matches!(phase, Phase::Assigned(_)) {
                    present.remove(&need);
                }
                if !matches!(phase, Phase::Stopping { .. }) {
                    future.remove(&need);
                }
            }
            let holds_port = |it: &TaskId| {
                !job.ports.is_empty()
                    && self.ports_of(*it).iter().any(|port| job.ports.contains(port))
                    && !victims.contains(it)
                    && !leaving.contains(it)
            };
            let gpu = self.record(id).limit.gpu;
            let has_room = |&at: &usize| {
                present.gpu[at].max(future.gpu[at]) + gpu.milli_each.0 <= GPU_DEVICE.0
            };
            let devices = (0..size.gpu_count as usize).filter(has_room).take(gpu.count as usize);
            let need: Need = self.need(id, devices.map(|at| 1 << at).sum());
            let fits = present.lacks(&need, &size).or(future.lacks(&need, &size)).is_none()
                && (!victims.is_empty()
                    || !leaving.is_empty()
                    || !self.is_kept_for_higher_bands(id, host, &present, &need));
            (fits && !near.iter().any(holds_port)).then_some(need.gpu_devices)
        };
        let named = |it: &TaskId| Some((self.key(*it), self.task_place(*it)?.incarnation));
        let may_go = |it: &TaskId| {
            named(it).is_some_and(|it| self.check_victims(id, machine, &[it]).is_ok())
        };
        let mut victims: Vec<TaskId> = near.iter().copied().filter(yields).filter(may_go).collect();
        let mut gpu_devices = devices_without(&victims)?;
        // The most important are spared first.
        victims.sort_by_key(|it| self.cell.job(it.job).priority);
        for at in (0..victims.len()).rev() {
            let spared = victims.remove(at);
            match devices_without(&victims) {
                Some(devices) => gpu_devices = devices,
                None => victims.insert(at, spared),
            }
        }
        let victims = victims.iter().filter_map(named).collect();
        let assignment = Assignment { task: self.key(id), on, gpu_devices, victims };
        self.check_place(id, &assignment).is_ok().then_some(assignment)
    }
}
