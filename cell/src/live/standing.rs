//! What a job of a lower band cannot keep from one of a higher band, from version 3 of the rules on: its room by a
//! disruption budget or a long grace period, and its fixed ports.

use super::{Amounts, Phase, State};
use crate::band::{Band, Priority};
use crate::id::{JobId, MachineId, TaskId};
use crate::spec::{JobSpec, resources};

/// Longest time from the request to stop until the kill, in milliseconds, while a task of a higher band waits for
/// room on the machine. Our choice: twice the default grace period of Kubernetes.
pub const GRACE_MS_MAX_IN_THE_WAY: u64 = 60_000;

impl State {
    /// Returns the band that quota pays for: the free one for a job with a task that asks for nothing.
    ///
    /// # Panics
    /// If no job has the slot.
    #[must_use]
    pub fn paid_band(&self, slot: JobId) -> Band {
        self.band_paid_by(&self.job_at(slot).spec)
    }

    pub(super) fn band_paid_by(&self, spec: &JobSpec) -> Band {
        let mut limits = spec.tasks.iter().filter_map(|it| it.limit.as_ref()).chain([&spec.limit]);
        let is_charged = |limit| {
            resources("limit", limit).is_ok_and(|it| Amounts::of(&it) != Amounts::default())
        };
        let is_paid = !self.settings.needs_quota || limits.all(is_charged);
        Priority::new(spec.priority).filter(|_| is_paid).map_or(Band::Free, Priority::band)
    }

    /// Returns the priority by which a job's tasks are preempted. A small task must not keep a large alloc from a band
    /// that the alloc's quota does not pay for.
    ///
    /// # Panics
    /// If no job has the slot.
    #[must_use]
    pub fn priority_as_victim(&self, slot: JobId) -> Priority {
        let job = self.cell.job(slot);
        let set =
            job.alloc_set.filter(|_| self.has_rules_4()).map(|set| self.cell.job(set).priority);
        set.filter(|it| it.band() < job.priority.band()).unwrap_or(job.priority)
    }

    /// Returns whether any alloc has a place.
    #[must_use]
    pub fn has_allocs(&self) -> bool {
        !self.envelopes.is_empty()
    }

    /// Returns whether a task may be preempted for one of its own band.
    #[must_use]
    pub fn preempts_within_band(&self) -> bool {
        self.extended.settings.preemption_within_band || !self.has_rules_4()
    }

    /// Returns the machines that a job's rules about its own tasks rule out, if some of these are stopping. Schedulers do
    /// not see those tasks.
    ///
    /// # Panics
    /// If no job has the slot.
    #[must_use]
    pub fn kept_by_stopping_tasks(&self, slot: JobId) -> Vec<MachineId> {
        let job = self.job_at(slot);
        let stops = || job.tasks.iter().any(|it| matches!(it.phase, Phase::Stopping { .. }));
        if !self.has_rules_4() || job.on_machine.is_empty() || !stops() {
            return Vec::new();
        }
        self.machines()
            .map(|it| it.0)
            .filter(|&it| self.check_own_rules(slot, it, None).is_err())
            .collect()
    }

    /// Returns whether a task of one job may be preempted for its fixed ports by a task of another.
    ///
    /// # Panics
    /// If no job has one of the slots.
    #[must_use]
    pub fn yields_ports(&self, holder: JobId, to: JobId) -> bool {
        let wanted = &self.cell.job(to).ports;
        let overlaps = |ports: &Vec<u16>| ports.iter().any(|port| wanted.contains(port));
        self.has_rules_3()
            && !wanted.is_empty()
            && (overlaps(&self.cell.job(holder).ports)
                || self.old_ports(holder).values().any(overlaps))
            && outranks(self.paid_band(to), self.paid_band(holder))
    }

    /// Returns whether a task is stopping on a machine where one of a higher band waits for room.
    ///
    /// # Panics
    /// If there is no such task.
    #[must_use]
    pub fn is_in_the_way(&self, id: TaskId) -> bool {
        let Phase::Stopping { place, .. } = self.record(id).phase else { return false };
        let waits = |other: TaskId| {
            matches!(self.record(other).phase, Phase::Assigned(_))
                && outranks(self.paid_band(other.job), self.paid_band(id.job))
        };
        self.has_rules_3() && self.tasks_at_ports_of(place.machine).any(waits)
    }
}

/// Production and monitoring do not displace each other.
pub(super) fn outranks(band: Band, other: Band) -> bool {
    band > other && !other.is_prod()
}
