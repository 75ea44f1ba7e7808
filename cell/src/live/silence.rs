//! How long the tasks of a silent machine are waited for, from version 6 of the rules on.
//!
//! A service loses little by a restart and much by an outage, so it is replaced as soon as its machine is down. A batch task
//! would start from the beginning, beside a copy that may still write to the same files, so it has a limit of its own.

use super::{JobRecord, Settings, State, Timestamp};
use crate::id::TaskId;
use crate::job::JobKind;
use crate::spec::RestartPolicy;

/// Silence that the batch tasks of a new cell survive. It equals the default of Slurm's `SlurmdTimeout`.
const NEW_CELL_BATCH_SILENCE_MS: u64 = 300_000;

impl JobRecord {
    /// Returns whether the job's tasks run to completion and serve nobody, so that a restart discards their work.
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
    #[must_use]
    pub fn is_waited_for(&self, id: TaskId) -> bool {
        // A drain is how an operator says that a silent machine will not come back.
        self.rules >= 6 && self.holds_only_batch_work(id) && !self.is_drained_off(id, self.now)
    }

    /// Returns for how much longer than `silent_after_ms` the machine of a placed task may be silent, in milliseconds.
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
    #[must_use]
    pub fn is_task_given_up(&self, id: TaskId, now: Timestamp) -> bool {
        self.task_place(id).is_some_and(|place| {
            self.is_given_up(
                place.machine,
                Timestamp(now.0.saturating_sub(self.extra_silence_ms(id))),
            )
        })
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
