//! Fixed ports: a port of a machine belongs to one task at a time.
//!
//! The machines of a local cell are parts of one computer, and share its ports. Their borglets listen at the
//! same host. Fake machines, of which many share a whole address, have no ports that could be taken.
//!
//! Tasks without fixed ports cost nothing here. For the others the tasks on the machine are looked through,
//! of which there are few.

use std::borrow::Cow;
use std::collections::BTreeMap;

use super::record::Phase;
use super::standing::outranks;
use super::{State, TaskRecord};
use crate::band::Band;
use crate::id::{JobId, MachineId, TaskId};

/// Time for which a port is wanted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum When {
    /// At once: a task that is still stopping holds its ports.
    Now,
    /// Once the stopping tasks have gone: a task that has its place holds its ports.
    Later,
}

impl When {
    fn holds(self, task: &TaskRecord) -> bool {
        match task.phase {
            Phase::Running { .. } => true,
            Phase::Stopping { .. } => self == Self::Now,
            Phase::Assigned(_) => self == Self::Later,
            Phase::Waiting { .. } | Phase::Dead { .. } => false,
        }
    }
}

impl State {
    /// Returns the fixed ports of a task. From version 4 of the rules on, one that an update has not restarted yet has those
    /// of its own version.
    ///
    /// # Panics
    /// If there is no such task.
    #[must_use]
    pub fn ports_of(&self, id: TaskId) -> Cow<'_, [u16]> {
        let task = self.record(id);
        let own = || {
            let spec = self
                .histories
                .get(&id.job)?
                .releases
                .iter()
                .rfind(|it| it.version <= task.version)?
                .spec()?;
            let mut ports: Vec<u16> =
                spec.container.iter().flat_map(|it| it.fixed_ports()).map(|it| it.1).collect();
            ports.sort_unstable();
            Some(ports)
        };
        let is_old =
            self.has_rules_4() && When::Now.holds(task) && self.job_at(id.job).is_outdated(task);
        is_old
            .then(own)
            .flatten()
            .map_or(Cow::Borrowed(&self.cell.job(id.job).ports[..]), Cow::Owned)
    }

    /// Returns the versions of a job whose tasks still hold other fixed ports than its spec has, with these.
    ///
    /// # Panics
    /// If no job has the slot.
    #[must_use]
    pub fn old_ports(&self, slot: JobId) -> BTreeMap<u32, Vec<u16>> {
        let (job, mut all) = (self.job_at(slot), BTreeMap::new());
        let tasks = (0..).zip(&job.tasks).take_while(|_| job.version > 1);
        for (position, task) in tasks.filter(|it| job.is_outdated(it.1) && When::Now.holds(it.1)) {
            all.entry(task.version)
                .or_insert_with(|| self.ports_of(TaskId { job: slot, position }).into_owned());
        }
        all.retain(|_, ports| *ports != self.cell.job(slot).ports);
        all
    }

    /// Returns whether another task on the machine holds a fixed port that this task needs. Version 1 of
    /// the rules knows no ports.
    pub(super) fn lacks_port(
        &self,
        id: TaskId,
        machine: MachineId,
        when: When,
        victims: &[TaskId],
    ) -> bool {
        let wanted = &self.cell.job(id.job).ports;
        self.has_rules_2()
            && !wanted.is_empty()
            && self.tasks_at_ports_of(machine).any(|other| {
                other != id
                    && !(self.has_rules_3() && victims.contains(&other))
                    && when.holds(self.record(other))
                    && self.ports_of(other).iter().any(|port| wanted.contains(port))
            })
    }

    /// Returns the machines that share their ports with this one, itself first.
    pub(super) fn port_sharers(&self, machine: MachineId) -> Vec<MachineId> {
        let host = self.cell.port_host(machine);
        let others = self.cell.port_hosts.iter().filter(|&(&id, &of)| of == host && id != machine);
        std::iter::once(machine).chain(others.map(|(&id, _)| id)).collect()
    }

    /// Iterates over the tasks on a machine and on those that share its ports.
    pub(super) fn tasks_at_ports_of(&self, machine: MachineId) -> impl Iterator<Item = TaskId> {
        let machines = self.port_sharers(machine).into_iter();
        machines.flat_map(|id| self.machine_at(id).tasks().iter().map(|&(_, task)| task))
    }

    /// Returns the first of these ports that is taken on every machine of the cell, by tasks that a job of this
    /// band cannot preempt.
    pub(super) fn port_taken_everywhere(&self, ports: &[u16], band: Band) -> Option<u16> {
        let stays = |id: &TaskId| !self.has_rules_3() || !outranks(band, self.paid_band(id.job));
        let is_taken = |port: u16, machine: MachineId| {
            let mut tasks = self.tasks_at_ports_of(machine);
            tasks.any(|id| self.cell.job(id.job).ports.contains(&port) && stays(&id))
        };
        let machines = || self.machines().filter(|(_, machine)| !machine.is_removed);
        let all = |port: &u16| machines().all(|(id, _)| is_taken(*port, id));
        ports.iter().copied().find(|port| machines().next().is_some() && all(port))
    }

    /// Finds out again which machines share their ports, of those at hosts that `concerns` is true for.
    pub(super) fn share_ports(&mut self, concerns: impl Fn(&str) -> bool) {
        let mut hosts: BTreeMap<&str, BTreeMap<&str, Vec<MachineId>>> = BTreeMap::new();
        let machines = self.machines.iter().zip(0..);
        for (machine, id) in machines.filter(|(it, _)| !it.is_removed && concerns(it.host())) {
            let at = hosts.entry(machine.host()).or_default();
            at.entry(&machine.address).or_default().push(MachineId(id));
        }
        for at in hosts.values() {
            for id in at.values().flatten() {
                self.cell.port_hosts.remove(id);
            }
            let alone = at.values().filter(|machines| machines.len() == 1).flatten();
            let first = alone.clone().min().copied();
            if let Some(first) = first.filter(|_| alone.clone().count() > 1) {
                self.cell.port_hosts.extend(alone.map(|&id| (id, first)));
            }
        }
    }
}
