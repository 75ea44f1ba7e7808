//! Replays in which the crate `autoscaler` sets limits and numbers of tasks.
//!
//! In: the same work twice, and the rules. Out: the report of the autoscaled replay, with its figures beside those
//! of the work as submitted.
//!
//! A scheduler's session borrows its cell, so limits cannot change under it. The replay therefore pauses every five
//! minutes, writes the limits into a copy of the history, and restores the session on that.
//!
//! - `window`: what tasks used in five minutes, and the order of what follows from it.
//! - `count` and `limits`: feed the autoscaler, as `borgmaster-core` does in a live cell.
//! - `changes`: carries its decisions out.
//! - `figures`: slack, shortages, load not served, and machines.

mod changes;
mod count;
mod figures;
mod limits;
mod window;

use cell::{Bytes, MilliCpu};
use traces::history::History;

pub use self::count::ScaleRule;
pub use self::figures::{Autoscaled, Efficiency};
pub use self::limits::LimitsRule;
use self::window::Pilot;
use super::{Engine, Paused, Stretch, Stretches, Watch};
use crate::options::Options;
use crate::report::{Report, Unbalanced};
use crate::scenario::Scenario;
use crate::usage::WINDOW_US;

/// The rules by which jobs are autoscaled. The default leaves them as submitted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Autoscaling {
    /// Rule for the number of a service's tasks.
    pub scale: Option<ScaleRule>,
    /// Rule for limits.
    pub limits: Option<LimitsRule>,
}

impl Autoscaling {
    /// Time between two measurements, and two decisions.
    pub const EVERY_US: u64 = WINDOW_US;
}

/// Replays two copies of the same work, one under [`Options::autoscaling`] and one as submitted. The observer sees
/// the first, and none of its pauses. Both take turns, so that they cover the same time if the observer ends them.
///
/// # Errors
/// As [`crate::replay`].
///
/// # Panics
/// If the work has no stretch, or the copies differ.
pub fn replay_autoscaled(
    copies: [&mut dyn Stretches; 2],
    options: &Options,
    watch: &mut dyn Watch,
) -> Result<Report, Unbalanced> {
    replay_autoscaled_scenario(copies, options, Scenario::default(), watch)
}

/// Does the same as [`replay_autoscaled`] in any scenario without a drain.
///
/// # Errors
/// As [`crate::replay`].
///
/// # Panics
/// As [`replay_autoscaled`], and if the scenario drains.
pub fn replay_autoscaled_scenario(
    [first, second]: [&mut dyn Stretches; 2],
    options: &Options,
    scenario: Scenario,
    watch: &mut dyn Watch,
) -> Result<Report, Unbalanced> {
    assert!(!scenario.drains, "both replays have to cover the same time");
    let with = |rules| (Options { autoscaling: Some(rules), ..options.clone() }, scenario.clone());
    let mut scaled = Side::new(first, with(options.autoscaling.unwrap_or_default()), watch);
    let mut plain = Side::new(second, with(Autoscaling::default()), &mut ());
    loop {
        let Some(report) = scaled.step(None, watch)? else {
            plain.step(None, &mut ())?;
            continue;
        };
        let submitted = plain.step(Some(scaled.now_us), &mut ())?.expect("told to end");
        let autoscaling = Autoscaled::of([
            plain.pilot.sums.efficiency(&submitted),
            scaled.pilot.sums.efficiency(&report),
        ]);
        return Ok(Report { autoscaling: Some(autoscaling), ..report });
    }
}

/// A replay of the comparison: autoscaled, or as submitted.
struct Side<'s> {
    stretches: &'s mut dyn Stretches,
    options: Options,
    scenario: Scenario,
    /// The present stretch, with the limits in force.
    history: History,
    /// Limits in the trace, by the numbers of the tasks' versions.
    submitted: Vec<[u64; 2]>,
    now_us: u64,
    /// End of the present stretch.
    until_us: u64,
    paused: Option<Paused>,
    pilot: Pilot,
}

impl<'s> Side<'s> {
    fn new(
        stretches: &'s mut dyn Stretches,
        (options, scenario): (Options, Scenario),
        watch: &mut dyn Watch,
    ) -> Self {
        let Stretch { history, until_us } = stretches.next(None).expect("there is a first stretch");
        watch.begins(history);
        Self {
            submitted: limits_in(history),
            now_us: history.begin_us,
            history: history.clone(),
            stretches,
            options,
            scenario,
            until_us,
            paused: None,
            pilot: Pilot::default(),
        }
    }

    /// Goes on to the next pause, or ends at `end_us`. Returns the report if the replay has ended.
    fn step(
        &mut self,
        end_us: Option<u64>,
        watch: &mut dyn Watch,
    ) -> Result<Option<Report>, Unbalanced> {
        let window_end_us = (self.now_us / WINDOW_US + 1) * WINDOW_US;
        let until_us = end_us.unwrap_or(window_end_us.min(self.until_us));
        let stretch = Stretch { history: &self.history, until_us };
        let pass_options = self.options.of_passes();
        let mut engine = match self.paused.take() {
            None => Engine::new(stretch, (&self.options, &self.scenario), &pass_options, watch),
            Some(paused) => Engine::resume(
                stretch,
                (&self.options, &self.scenario),
                &pass_options,
                watch,
                paused,
            ),
        };
        let is_over = engine.run(false);
        self.now_us = engine.now_us;
        if self.now_us == window_end_us {
            self.pilot.close_window(&mut engine, &self.submitted);
        }
        if is_over || end_us.is_some() || self.now_us >= self.history.end_us {
            return engine.finish().map(Some);
        }
        let paused = self.paused.insert(engine.pause());
        if self.now_us == self.until_us {
            let next = self.stretches.next(Some(paused)).expect("the history goes on");
            watch.begins(next.history);
            self.submitted = limits_in(next.history);
            (self.history, self.until_us) = (next.history.clone(), next.until_us);
        }
        write_limits(&mut self.history, paused);
        Ok(None)
    }
}

fn limits_in(history: &History) -> Vec<[u64; 2]> {
    history.cell.tasks().map(|(.., task)| [task.limit.cpu.0, task.limit.ram.0]).collect()
}

/// Writes the limits in force to where the scheduler reads them.
fn write_limits(history: &mut History, paused: &mut Paused) {
    let ids = history.ids();
    for (number, task) in &paused.tasks {
        let id = ids[task.version as usize];
        let old = history.cell.task(id).limit;
        let new = (MilliCpu(task.load.milli_cpu), Bytes(task.load.bytes));
        // A write copies the job's tasks, which are shared with the recording until then.
        if (old.cpu, old.ram) != new {
            let limit = &mut history.cell.jobs[id.job.index()].tasks[id.position as usize].limit;
            (limit.cpu, limit.ram) = new;
            paused.carried.iter_mut().for_each(|it| it.resized.push(*number));
        }
    }
}
