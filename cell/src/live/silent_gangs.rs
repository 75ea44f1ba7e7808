//! Gangs that have a task on a silent machine, from version 6 of the rules on.
//!
//! The eviction of a single task can be taken back when its machine returns. But a gang that loses a task is stopped on all of
//! its other machines, so the leader puts that off for as long as it would help nobody.

use super::account::Account;
use super::{Phase, State, TaskRecord};
use crate::borglet::TaskKey;
use crate::id::{JobId, MachineId, TaskId};
use crate::job::Host;
use crate::resources::GPU_DEVICE;

impl State {
    /// Returns whether a job is a gang that is left running while one of its machines is silent, and that may start again.
    fn waits_as_gang(&self, slot: JobId) -> bool {
        let job = self.job_at(slot);
        self.rules >= 6
            && job.spec.run.gang
            && job.is_batch()
            && !job.spec.run.extended().at_most_once
    }

    /// Returns whether a machine is silent, and a gang that waits for it runs or last ran on another machine too.
    pub(super) fn is_cut_off_from_gang(&self, slot: JobId, machine: MachineId) -> bool {
        let machine_of = |task: &TaskRecord| {
            let present = task.phase.place().map(|place| place.machine);
            present.or_else(|| Some(task.last_run()?.machine))
        };
        self.machine_at(machine).is_down()
            && self.waits_as_gang(slot)
            && self.job_at(slot).tasks.iter().filter_map(machine_of).any(|other| other != machine)
    }

    /// Returns whether a gang waits for tasks on silent machines, and could not go on without them.
    pub(super) fn is_gang_broken_by_silence(&self, slot: JobId) -> bool {
        if self.down_count == 0 || !self.waits_as_gang(slot) {
            return false;
        }
        let job = self.job_at(slot);
        let is_down = |machine| self.machine_at(machine).is_down();
        let is_silent = |task: &&TaskRecord| matches!(task.phase, Phase::Running { place, .. } if is_down(place.machine));
        let runs = |task: &&TaskRecord| matches!(task.phase, Phase::Running { .. });
        let silent_count = job.tasks.iter().filter(is_silent).count();
        let heard_count = job.tasks.iter().filter(runs).count() - silent_count;
        silent_count > 0
            && heard_count > 0
            && (job.tasks.first().filter(is_silent).is_some()
                || heard_count < job.gang_min_left() as usize)
    }

    /// Returns whether nobody would gain if the task of a gang were given up on its silent machine. That would stop the rest of
    /// the gang, which cannot be undone, although the gang could not start again and no other task needs its room.
    #[must_use]
    pub fn is_gang_better_left(&self, id: TaskId) -> bool {
        let job = self.job_at(id.job);
        // With `stop_after_disconnect_seconds`, the silent borglet has already stopped the task.
        if !self.is_gang_broken_by_silence(id.job)
            || !self.is_waited_for(id)
            || job.spec.run.stop_after_disconnect_seconds.is_some()
        {
            return false;
        }
        let places = job.tasks.iter().filter_map(|task| task.phase.place());
        let mut heard: Vec<MachineId> = places.map(|place| place.machine).collect();
        heard.retain(|&machine| !self.machine_at(machine).is_down());
        let needs_the_room = |key: TaskKey| {
            self.is_eligible(key, self.now)
                && self
                    .task_id(key)
                    .is_some_and(|other| heard.iter().copied().any(self.is_possible_for(other)))
        };
        !self.waiting().any(needs_the_room)
            && !self.machines().any(|(machine, _)| self.could_take(machine, id))
    }

    /// Returns whether a machine would have room for a placed task after all tasks of lower priority had left.
    fn could_take(&self, machine: MachineId, id: TaskId) -> bool {
        let (record, job) = (self.machine_at(machine), self.job_at(id.job));
        let old_machine = self.task_place(id).map(|place| place.machine);
        if !record.is_open()
            || !self.is_possible_for(id)(machine)
            || self.check_own_rules(id.job, machine, old_machine).is_err()
        {
            return false;
        }
        let mut staying = Account::default();
        for &(_, other) in record.tasks() {
            if let Phase::Running { place, .. } | Phase::Assigned(place) = self.record(other).phase
                && place.on == Host::Machine(machine)
                && self.job_at(other.job).spec.priority >= job.spec.priority
            {
                staying.add(&self.need(other, place.gpu_devices));
            }
        }
        let (limit, size) = (self.record(id).limit, self.size(Host::Machine(machine)));
        let is_free =
            |&device: &usize| staying.gpu[device] + limit.gpu.milli_each.0 <= GPU_DEVICE.0;
        let devices = (0..size.gpu_count as usize).filter(is_free).take(limit.gpu.count as usize);
        let mut need = self.need(id, devices.map(|device| 1 << device).sum());
        need.reservation = limit;
        staying.lacks(&need, &size).is_none()
    }
}
