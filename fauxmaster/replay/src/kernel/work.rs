//! The work of a task that runs at changing speeds.
//!
//! The rest of the kernel counts running time. A speed therefore shows in a task's [`Progress`] as the time that it saves: what
//! it has saved so far, and what it will save if it stays.
#![expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "times are positive and below 2^53"
)]

use std::num::NonZeroU64;

use serde::{Deserialize, Serialize};

use crate::metrics::event::{Clock, Worked};
use crate::progress::Progress;
use crate::speeds::classes::Class;
use crate::usage_clock::ProgressClock;

/// The longest time that the rest of a segment takes, however slow its task is: a century.
const LEFT_US_MAX: f64 = 3.2e15;

/// The work that a task does per unit of time. The floats are kept as bits, so that a checkpoint has them exactly.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Speed {
    current_bits: u64,
    best_bits: u64,
}

impl Speed {
    /// Converts a speed in the units of the table. `unit_speed` is the speed at which the task's duration was recorded.
    ///
    /// Only a recorded or a pinned task can be in a place without a speed, and there it runs as recorded.
    pub(crate) fn from_table(speed: f64, class: &Class, unit_speed: f64) -> Self {
        let current = if speed > 0.0 { speed / unit_speed } else { 1.0 };
        Self { current_bits: current.to_bits(), best_bits: (class.best / unit_speed).to_bits() }
    }

    pub(crate) const fn current(self) -> f64 {
        f64::from_bits(self.current_bits)
    }

    /// Returns the speed that the task would have alone on its fastest machine type.
    const fn best(self) -> f64 {
        f64::from_bits(self.best_bits)
    }
}

/// The numbers of tasks of an elastic job.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct JobSize {
    pub submitted: u32,
    pub current: u32,
}

impl JobSize {
    /// Stands for any job that is not elastic, since only the ratio of the two numbers counts.
    pub(crate) const RIGID: Self = Self { submitted: 1, current: 1 };
}

/// What a task has done in some period, without pauses.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Effort {
    /// The running time by which the task's progress has advanced.
    time_us: u64,
    /// The work done in `time_us`, as a time at speed 1.
    work_us: u64,
    /// The running time as the metrics count it. In an elastic job, a task that joins has none yet, and the first task also has
    /// that of the tasks that have left.
    counted_time_us: u64,
    /// The work as the metrics count it: after the warm-up, and as this task's share of an elastic job.
    counted_work_us: u64,
}

/// What an eviction has thrown away, as the metrics count it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Loss {
    pub time_us: u64,
    pub work_us: u64,
    /// The time that `work_us` takes on the fastest machine type.
    pub best_time_us: u64,
}

/// The running time since a running task's last checkpoint.
#[derive(Clone, Copy, Debug)]
pub(super) struct Unsaved {
    /// The time from which the task works without a pause.
    pub since_us: u64,
    /// The unsaved running time at `since_us`.
    pub time_us: u64,
}

/// The speed of a task, and its work in the current segment up to the last change.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct WorkCounter {
    #[serde(alias = "rates")]
    pub speed: Speed,
    #[serde(alias = "task_counts")]
    pub size: JobSize,
    #[serde(alias = "at_us")]
    counted_until_us: u64,
    /// The running time that speeds have saved up to `counted_until_us`.
    pub saved_us: i64,
    /// The part of the segment's pauses that has passed. No speed shortens a pause.
    paused_us: u64,
    /// The effort since the task's last checkpoint.
    #[serde(alias = "unsaved_us")]
    unsaved: Effort,
    /// If usage follows progress: the work from the beginning of a window of usage up to `counted_until_us`.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub work_in_window_us: u64,
}

const fn is_zero(time_us: &u64) -> bool {
    *time_us == 0
}

fn scaled(time_us: u64, factor: f64) -> u64 {
    (time_us as f64 * factor + 0.5) as u64
}

impl WorkCounter {
    pub(super) fn begin_attempt(&mut self, speed: Speed, progress: &Progress, now_us: u64) {
        self.speed = speed;
        self.size = JobSize::RIGID;
        self.counted_until_us = now_us;
        self.saved_us = progress.saved_us;
    }

    /// Counts the work of a running task up to now, and returns the part of it after the warm-up.
    pub(super) fn count(
        &mut self,
        progress: &Progress,
        clock: Clock,
        checkpoint_every_us: Option<NonZeroU64>,
    ) -> Worked {
        let held_us = clock.now_us - std::mem::replace(&mut self.counted_until_us, clock.now_us);
        let pause_left_us = progress.added_us.saturating_sub(self.paused_us);
        let active_us = held_us.saturating_sub(pause_left_us);
        self.paused_us += held_us - active_us;

        let since_warm_up_us = clock.now_us.saturating_sub(clock.warm_us);
        let done = self.effort_of(active_us, since_warm_up_us);
        self.saved_us += done.work_us.cast_signed() - active_us.cast_signed();
        self.unsaved.time_us += done.time_us;
        self.unsaved.work_us += done.work_us;
        self.unsaved.counted_time_us += done.counted_time_us;
        self.unsaved.counted_work_us += done.counted_work_us;
        if let Some(interval_us) = checkpoint_every_us
            && self.unsaved.time_us >= interval_us.get()
        {
            self.unsaved = self.effort_of(self.unsaved.time_us % interval_us, since_warm_up_us);
        }

        let ran_us = active_us.min(since_warm_up_us);
        Worked {
            held_us: held_us.min(since_warm_up_us),
            ran_us,
            best_us: scaled(ran_us, self.speed.current() / self.speed.best()),
            work_us: done.counted_work_us,
        }
    }

    pub(super) fn unsaved(&self, progress: &Progress) -> Unsaved {
        let pause_left_us = progress.added_us.saturating_sub(self.paused_us);
        Unsaved { since_us: self.counted_until_us + pause_left_us, time_us: self.unsaved.time_us }
    }

    /// Returns the clock of a task that has run since `since_us`, in a segment whose first reading is `segment_us`.
    pub(super) fn clock(
        &self,
        progress: &Progress,
        since_us: u64,
        segment_us: u64,
    ) -> ProgressClock {
        let attempt_us = self.counted_until_us.saturating_sub(since_us);
        let active_us = (progress.ran_us + attempt_us).saturating_sub(self.paused_us);
        let reading_us = segment_us + active_us.saturating_add_signed(self.saved_us);
        ProgressClock {
            at_us: self.counted_until_us,
            reading_us,
            pause_us: progress.added_us.saturating_sub(self.paused_us),
            speed: self.speed.current(),
            window_reading_us: reading_us.saturating_sub(self.work_in_window_us),
        }
    }

    /// Returns the effort of the last `time_us` of running at the current speed.
    fn effort_of(&self, time_us: u64, since_warm_up_us: u64) -> Effort {
        let speed = self.speed.current();
        let own_share = speed * f64::from(self.size.submitted) / f64::from(self.size.current);
        Effort {
            time_us,
            work_us: scaled(time_us, speed),
            counted_time_us: time_us,
            counted_work_us: scaled(time_us.min(since_warm_up_us), own_share),
        }
    }

    /// Sets a task's progress so that its segment ends when the current speed has done the rest of `work_us`.
    ///
    /// The work has to be counted up to now. `attempt_us` is the length of the current attempt so far.
    pub(super) fn project(&self, progress: &mut Progress, attempt_us: u64, work_us: u64) {
        let active_us = (progress.ran_us + attempt_us).saturating_sub(self.paused_us);
        let work_left_us = work_us.saturating_sub(active_us.saturating_add_signed(self.saved_us));
        let time_left_us =
            (work_left_us as f64 / self.speed.current() + 0.5).min(LEFT_US_MAX) as u64;
        progress.saved_us = work_us.cast_signed() - (active_us + time_left_us).cast_signed();
    }

    /// Takes a task that does not run back to its last checkpoint, or without checkpoints to the beginning of its segment.
    pub(super) fn lose_unsaved_work(
        &mut self,
        progress: &mut Progress,
        has_checkpoints: bool,
    ) -> Loss {
        let lost = std::mem::take(&mut self.unsaved);
        if has_checkpoints {
            progress.ran_us = progress.ran_us.saturating_sub(lost.time_us);
            progress.pause_ends_us = progress.pause_ends_us.saturating_sub(lost.time_us);
            progress.saved_us -= lost.work_us.cast_signed() - lost.time_us.cast_signed();
        } else {
            progress.lose();
            self.paused_us = 0;
        }
        Loss {
            time_us: lost.counted_time_us,
            work_us: lost.counted_work_us,
            best_time_us: scaled(lost.counted_work_us, 1.0 / self.speed.best()),
        }
    }

    /// Returns the counter for a task that joins the elastic job whose first task has this counter.
    pub(super) fn for_joining_task(self) -> Self {
        Self { unsaved: Effort { counted_time_us: 0, counted_work_us: 0, ..self.unsaved }, ..self }
    }

    /// Takes over what an eviction would have cost a task that leaves this elastic job.
    pub(super) fn inherit_from(&mut self, leaving: Self) {
        self.unsaved.counted_time_us += leaving.unsaved.counted_time_us;
        self.unsaved.counted_work_us += leaving.unsaved.counted_work_us;
    }
}
