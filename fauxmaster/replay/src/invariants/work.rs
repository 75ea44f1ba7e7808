//! Work is conserved: a segment of a task's life ends exactly when the task has done the segment's work.
//!
//! This integrates each task's speed over its attempts, leaves out pauses, and takes back what evictions throw away.

use std::collections::BTreeMap;

use cell::JobId;
use traces_model::history::TaskNumber;

use super::{Invariant, Observed, Verdict};
use crate::metrics::event::{Event, TaskEvent};
use crate::records::EndCause;

#[derive(Default)]
pub(super) struct Work {
    segments: BTreeMap<TaskNumber, Segment>,
}

/// The current segment of a task.
#[derive(Default)]
struct Segment {
    /// Whether the segment has work that no event told of, for example from before a pause of the replay.
    has_unknown_work: bool,
    /// The speed of the current attempt; `None` between attempts.
    speed: Option<f64>,
    counted_until_us: u64,
    pause_left_us: u64,
    /// What the task has done and not lost.
    kept: Effort,
    /// The part of `kept` that is not in a checkpoint.
    unsaved: Effort,
    /// The engine rounds to microseconds at each change, so each event adds to the tolerance.
    tolerance_us: f64,
}

#[derive(Clone, Copy, Default)]
struct Effort {
    /// Running time without pauses.
    time_us: u64,
    /// The time that the same work takes at speed 1.
    work_us: f64,
}

impl Effort {
    fn add(&mut self, time_us: u64, speed: f64) {
        self.time_us += time_us;
        self.work_us += time_us as f64 * speed;
    }
}

impl Segment {
    fn count_until_now(&mut self, cell: &Observed<'_>) {
        let elapsed_us = cell.now_us - std::mem::replace(&mut self.counted_until_us, cell.now_us);
        let Some(speed) = self.speed else { return };

        let active_us = elapsed_us.saturating_sub(self.pause_left_us);
        self.pause_left_us -= elapsed_us - active_us;
        self.kept.add(active_us, speed);
        self.unsaved.add(active_us, speed);
        self.tolerance_us += 1.0 + speed;

        if let Some(interval_us) = cell.input.scenario.checkpoint_every_us
            && self.unsaved.time_us >= interval_us.get()
        {
            let since_checkpoint_us = std::mem::take(&mut self.unsaved).time_us % interval_us;
            self.unsaved.add(since_checkpoint_us, speed);
        }
    }

    fn lose_unsaved_work(&mut self) {
        let lost = std::mem::take(&mut self.unsaved);
        self.kept.time_us -= lost.time_us;
        self.kept.work_us -= lost.work_us;
    }

    /// Compares the segment with the work that the trace has for it, and with the running time that the metrics count.
    fn check_end(&self, work_us: u64, active_us: u64) -> Verdict {
        if self.has_unknown_work {
            return Ok(());
        }
        if (self.kept.work_us - work_us as f64).abs() > self.tolerance_us {
            return Err(format!("has done {:.0} µs of work, not {work_us}", self.kept.work_us));
        }
        if self.kept.time_us.abs_diff(active_us) as f64 > self.tolerance_us {
            return Err(format!(
                "has run for {} µs, but counts with {active_us}",
                self.kept.time_us
            ));
        }
        Ok(())
    }
}

impl Invariant for Work {
    fn name(&self) -> &'static str {
        "work"
    }

    fn check(&mut self, event: &Event<'_>, cell: &Observed<'_>) -> Verdict {
        let Event::Task { number, what, .. } = *event else { return Ok(()) };
        let id = cell.task(number).id;
        // The other tasks of an elastic job take over the progress of the first when they join.
        if id.position > 0 && cell.input.history.profile(id.job).task_counts.is_some() {
            return Ok(());
        }

        let segment = self.segments.entry(number).or_default();
        segment.count_until_now(cell);
        match what {
            TaskEvent::Restored { .. } | TaskEvent::Credited => segment.has_unknown_work = true,
            TaskEvent::Started => segment.speed = Some(1.0),
            TaskEvent::SpeedSet(speed) => segment.speed = Some(speed),
            TaskEvent::Paused(pause_us) => segment.pause_left_us += pause_us,
            TaskEvent::Stopped { cause, pause_us, .. } => {
                segment.speed = None;
                segment.pause_left_us += pause_us;
                if loses_work(cell, id.job, cause) {
                    segment.lose_unsaved_work();
                }
            }
            TaskEvent::SegmentEnded { end: Some(_), work_us, active_us, .. } => {
                let verdict = std::mem::take(segment).check_end(work_us, active_us);
                verdict.map_err(|problem| format!("task {} {problem}", cell.name(number)))?;
            }
            TaskEvent::Closed(_) => _ = self.segments.remove(&number),
            _ => {}
        }
        Ok(())
    }
}

fn loses_work(cell: &Observed<'_>, job: JobId, cause: EndCause) -> bool {
    if cause == EndCause::Migrated {
        return cell.input.scenario.move_restarts(cell.input.history, job);
    }
    cell.input.options.after_eviction.restarts(cause)
        && !cell.input.scenario.is_recorded
        && cell.input.scenario.has_progress(cell.input.history, job)
}
