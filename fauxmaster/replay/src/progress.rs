//! A task's way through its acts. The acts say how long the task has to run until it ends; the
//! scheduler decides when it does.

use serde::{Deserialize, Serialize};
use traces_model::history::{Act, Life};

/// The work that a task has done.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Progress {
    /// Position of the present act among those of the task's life.
    act: u32,
    /// Running time in the present act that counts.
    pub(crate) ran_us: u64,
    /// Running time in all runs.
    pub(crate) ran_in_all_us: u64,
    /// Running time that preemptions have added to the present act.
    #[serde(default)]
    pub(crate) added_us: u64,
    /// Running time that speeds other than 1 have saved in the present act, with what the present speed will save until its end.
    #[serde(default)]
    pub(crate) saved_us: i64,
    /// The value of `ran_us` at which all added time has passed, so that the task works again.
    #[serde(default)]
    pub(crate) pause_ends_us: u64,
}

impl Progress {
    /// Returns the progress of a task that has not run.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Returns the time that the task has to run until its present act ends; `None` if it runs until
    /// something else ends it.
    #[must_use]
    pub fn left_us(&self, life: &Life, acts: &[Act]) -> Option<u64> {
        self.left_within(life, acts, None)
    }

    /// Does the same if acts have a time limit.
    pub(crate) fn left_within(
        &self,
        life: &Life,
        acts: &[Act],
        limit_us: Option<u64>,
    ) -> Option<u64> {
        let work_us = self.work_us(life, acts).map(|us| us.saturating_add_signed(-self.saved_us));
        work_us.into_iter().chain(limit_us).min().map(|us| self.left_of(us))
    }

    /// Returns the whole work of the present act.
    pub(crate) fn work_us(&self, life: &Life, acts: &[Act]) -> Option<u64> {
        self.act(life, acts).map(|act| act.work_us)
    }

    /// Returns the time that the acts before the present one take if the task never waits; `None` for an endless task.
    pub(crate) fn earlier_acts_us(&self, life: &Life, acts: &[Act]) -> Option<u64> {
        let own = &acts[life.acts.start as usize..life.acts.end as usize];
        let earlier = own.iter().take(self.act as usize);
        let durations = earlier.map(|act| act.work_us + act.back_after_us.unwrap_or(0));
        own.last()?.back_after_us.is_none().then(|| durations.sum())
    }

    /// Returns what is left of an amount of work in the present act.
    pub(crate) fn left_of(&self, work_us: u64) -> u64 {
        work_us.saturating_add(self.added_us).saturating_sub(self.ran_us)
    }

    /// Returns the present act.
    #[inline]
    pub(crate) fn act(&self, life: &Life, acts: &[Act]) -> Option<Act> {
        life.act(self.act).map(|act| acts[act as usize])
    }

    /// Adds running time in which the task does no work. `attempt_us` is the length of the current attempt so far.
    pub(crate) fn add_pause(&mut self, pause_us: u64, attempt_us: u64) {
        self.added_us += pause_us;
        self.pause_ends_us = self.pause_ends_us.max(self.ran_us + attempt_us) + pause_us;
    }

    /// Returns the added time that has not passed yet, for a task that does not run.
    pub(crate) fn pause_left_us(&self) -> u64 {
        self.pause_ends_us.saturating_sub(self.ran_us)
    }

    /// Returns the running time in the present act without pauses, for a task that does not run.
    pub(crate) fn active_us(&self) -> u64 {
        (self.ran_us + self.pause_left_us()).saturating_sub(self.added_us)
    }

    /// Returns the work done in the present act as a time at speed 1, for a task that does not run.
    pub(crate) fn work_done_us(&self) -> u64 {
        self.active_us().saturating_add_signed(self.saved_us)
    }

    /// Adds a run that was interrupted or is over.
    pub fn run(&mut self, us: u64) {
        self.ran_us += us;
        self.ran_in_all_us += us;
    }

    /// Forgets the work in the present act, and returns its running time. A pause that has not passed yet is still to be paid.
    pub fn lose(&mut self) -> u64 {
        let lost_us = self.active_us();
        self.added_us = self.pause_left_us();
        self.pause_ends_us = self.added_us;
        self.ran_us = 0;
        self.saved_us = 0;
        lost_us
    }

    /// Ends the present act, and returns it.
    ///
    /// # Panics
    /// If the task has no act left.
    pub fn end_act(&mut self, life: &Life, acts: &[Act]) -> Act {
        let act = life.act(self.act).expect("the task has an act left");
        let act = acts[act as usize];
        self.act += 1;
        (self.ran_us, self.added_us, self.saved_us) = (0, 0, 0);
        self.pause_ends_us = 0;
        act
    }
}
