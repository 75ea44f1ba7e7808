//! How long the tasks of a silent machine are waited for, from version 6 of the rules on.
//!
//! A service loses little by a restart and much by an outage, so it is replaced as soon as its machine is down. A batch task
//! would start from the beginning, beside a copy that may still write to the same files, so it has a limit of its own.

use super::account::Account;
use super::{JobRecord, Phase, Settings, State, TaskRecord, Timestamp};
use crate::borglet::TaskKey;
use crate::id::{JobId, MachineId, TaskId};
use crate::job::{Host, JobKind};
use crate::resources::GPU_DEVICE;
use crate::spec::RestartPolicy;

/// Silence that the batch tasks of a new cell survive. It equals the default of Slurm's `SlurmdTimeout`.
const NEW_CELL_BATCH_SILENCE_MS: u64 = 300_000;

impl JobRecord {
    /// Returns whether the job's tasks run to completion and serve nobody, so that a restart discards their work.
    #[doc(hidden)]
    #[must_use]
    pub fn is_batch(&self) -> bool {
        self.kind == JobKind::Job
            && self.spec.run.restart != RestartPolicy::Always
            && !self.spec.run.every_machine
            && !self.spec.has_ports()
    }
}

impl State {
    /// Returns the silence after which batch tasks are replaced, in milliseconds.
    pub(super) fn batch_silent_after_ms(&self) -> u64 {
        let wanted_ms = match self.extended.settings.batch_silent_after_ms {
            0 if self.extended.has_new_silence_default => NEW_CELL_BATCH_SILENCE_MS,
            stated_ms => stated_ms,
        };
        wanted_ms.max(self.settings.silent_after_ms)
    }

    /// Returns whether a placed task is a batch task, or an alloc that holds batch tasks and no others.
    pub(super) fn holds_only_batch_work(&self, id: TaskId) -> bool {
        match self.envelopes.get(&id) {
            Some(alloc) => {
                !alloc.tasks.is_empty()
                    && alloc.tasks.iter().all(|task| self.job_at(task.job).is_batch())
            }
            None => self.job_at(id.job).is_batch(),
        }
    }

    /// Returns whether a placed task gets more patience than a service when its machine is silent.
    #[doc(hidden)]
    #[must_use]
    pub fn is_waited_for(&self, id: TaskId) -> bool {
        // A drain is how an operator says that a silent machine will not come back.
        self.rules >= 6 && self.holds_only_batch_work(id) && !self.is_drained_off(id, self.now)
    }

    /// Returns for how much longer than `silent_after_ms` the machine of a placed task may be silent, in milliseconds.
    #[doc(hidden)]
    #[must_use]
    pub fn extra_silence_ms(&self, id: TaskId) -> u64 {
        if !self.is_waited_for(id) {
            return 0;
        }
        // Nothing is left to wait for once the borglet has stopped the task.
        let run = &self.job_at(id.job).spec.run;
        let stopped_after_ms = run
            .stop_after_disconnect_seconds
            .map_or(u64::MAX, |seconds| (u64::from(seconds) + u64::from(run.grace_seconds)) * 1000);
        let limit_ms = self.batch_silent_after_ms().min(stopped_after_ms);
        limit_ms.saturating_sub(self.settings.silent_after_ms)
    }

    /// Returns whether the machine of a task has been down for long enough to replace the task, by the times in the log.
    #[doc(hidden)]
    #[must_use]
    pub fn is_task_given_up(&self, id: TaskId, now: Timestamp) -> bool {
        self.task_place(id).is_some_and(|place| {
            self.is_given_up(
                place.machine,
                Timestamp(now.0.saturating_sub(self.extra_silence_ms(id))),
            )
        })
    }

    /// Returns whether a job is a gang that is left running while one of its machines is silent, and that may start again.
    pub(super) fn waits_as_gang(&self, slot: JobId) -> bool {
        let job = self.job_at(slot);
        self.rules >= 6
            && job.spec.run.gang
            && job.is_batch()
            && !job.spec.run.extended().at_most_once
    }

    /// Returns whether such a gang could not go on without its tasks on silent machines.
    pub(super) fn is_gang_broken_by_silence(&self, slot: JobId) -> bool {
        if self.down_count == 0 || !self.waits_as_gang(slot) {
            return false;
        }
        let job = self.job_at(slot);
        let is_silent = |task: &&TaskRecord| matches!(task.phase, Phase::Running { place, .. } if self.machine_at(place.machine).is_down());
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
    #[doc(hidden)]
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

    /// Gives a new cell its default, unless its operator has already chosen a silence.
    pub(super) fn use_new_silence_default(&mut self) {
        if self.settings.silent_after_ms == Settings::default().silent_after_ms {
            std::sync::Arc::make_mut(&mut self.extended).has_new_silence_default = true;
        }
    }

    /// Replaces the settings. Programs that change `silent_after_ms` expect it to govern all tasks.
    pub(super) fn put_settings(&mut self, settings: Settings) {
        if self.extended.has_new_silence_default
            && settings.silent_after_ms != self.settings.silent_after_ms
        {
            std::sync::Arc::make_mut(&mut self.extended).has_new_silence_default = false;
        }
        self.settings = settings;
    }
}
