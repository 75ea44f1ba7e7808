//! Replays of histories that come in stretches, because they are too long for the memory, or because
//! the replay is to go on another day.

use std::collections::BTreeMap;

use scheduler::internal::{SavedSerial, SavedShared};
use serde::{Deserialize, Serialize};
use traces::history::{History, TaskNumber};

use super::carried::Carried;
use super::tasks::{Phase, Task};
use super::{Engine, Record, Watch};
use crate::due::{Due, DueKind};
use crate::options::Options;
use crate::pool::{Pool, Shares};
use crate::report::{Report, Unbalanced};
use crate::scenario::Scenario;

/// A part of a history.
#[derive(Clone, Copy, Debug)]
pub struct Stretch<'a> {
    /// The history: at least all tasks that are there during the stretch, and what happens to them.
    pub history: &'a History,
    /// Time at which the stretch ends. What happens at this time is part of it.
    pub until_us: u64,
}

/// A history in stretches.
pub trait Stretches {
    /// Returns the next stretch; `None` after the last. The state at the end of the stretch before
    /// gets the numbers that its tasks have in the new one.
    fn next(&mut self, paused: Option<&mut Paused>) -> Option<Stretch<'_>>;

    /// Returns the names of the groups of jobs in the present stretch, if it has some of many only.
    fn groups(&self) -> Vec<[u64; 2]> {
        Vec::new()
    }

    /// Whether each stretch has the whole history, so that a drain knows in each whether more arrives.
    #[doc(hidden)]
    fn is_whole(&self) -> bool {
        false
    }
}

/// A whole history, with a pause after every `pause_every_us`.
#[derive(Clone, Copy, Debug)]
pub struct Whole<'a> {
    /// The history.
    pub history: &'a History,
    /// Time from pause to pause; `None` for none.
    pub pause_every_us: Option<u64>,
}

impl Stretches for Whole<'_> {
    fn is_whole(&self) -> bool {
        true
    }

    fn next(&mut self, paused: Option<&mut Paused>) -> Option<Stretch<'_>> {
        let History { begin_us, end_us, .. } = *self.history;
        let now_us = match paused {
            None => begin_us,
            Some(paused) if paused.now_us < end_us => paused.now_us,
            Some(_) => return None,
        };
        let until_us = match self.pause_every_us {
            Some(every_us) => begin_us + ((now_us - begin_us) / every_us + 1) * every_us,
            None => end_us,
        };
        Some(Stretch { history: self.history, until_us: until_us.min(end_us) })
    }
}

/// A replay between two stretches of its history.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Paused {
    pub(super) now_us: u64,
    /// All tasks that have arrived, or were changed before.
    pub(super) tasks: Vec<(TaskNumber, Task)>,
    /// `None` in the checkpoints of `c19999f` and before.
    #[serde(default)]
    pub(super) carried: Option<Box<Carried>>,
    /// GPU devices of running tasks, one bit each; only in those.
    pub(super) devices: BTreeMap<TaskNumber, u16>,
    pub(super) due: Vec<Due>,
    pub(super) pass_at: Option<u64>,
    #[serde(default)]
    pub(super) deciding: SavedSerial,
    #[serde(default)]
    pub(super) shared: SavedShared,
    /// The nodes of the running jobs of a pool.
    #[serde(default)]
    pub(super) nodes: Shares,
    pub(super) is_up: Vec<bool>,
    pub(super) record: Record,
    /// [`Stretches::groups`] at the end of the stretch.
    pub(crate) groups: Vec<[u64; 2]>,
}

impl Paused {
    /// Returns the time on the trace's clock.
    #[must_use]
    pub fn now_us(&self) -> u64 {
        self.now_us
    }

    /// Returns the numbers of the tasks that have arrived and not ended for good.
    pub fn alive(&self) -> impl Iterator<Item = TaskNumber> {
        let is_alive = |task: &Task| !matches!(task.phase, Phase::Absent | Phase::Gone);
        self.tasks.iter().filter(move |(_, task)| is_alive(task)).map(|&(number, _)| number)
    }

    /// Gives all tasks the numbers of the next stretch. Tasks without one are forgotten.
    pub fn renumber(&mut self, new: impl Fn(TaskNumber) -> Option<TaskNumber>) {
        self.tasks.retain_mut(|(number, task)| {
            let numbers = new(*number).zip(new(task.version));
            if let Some(numbers) = numbers {
                (*number, task.version) = numbers;
            }
            numbers.is_some()
        });
        let devices = std::mem::take(&mut self.devices).into_iter();
        self.devices = devices.filter_map(|(task, devices)| Some((new(task)?, devices))).collect();
        let nodes = std::mem::take(&mut self.nodes).into_iter();
        self.nodes = nodes.filter_map(|(task, nodes)| Some((new(task)?, nodes))).collect();
        self.deciding.renumber(&new);
        self.shared.renumber(&new);
        self.carried.iter_mut().for_each(|it| it.renumber(&new));
        self.due.retain_mut(|due| {
            let number = new(due.task);
            due.task = number.unwrap_or(due.task);
            number.is_some()
        });
    }
}

/// Replays a history under a policy.
///
/// # Errors
/// If tasks were lost or counted twice, which would be an error of this program.
pub fn replay(
    history: &History,
    options: &Options,
    watch: &mut dyn Watch,
) -> Result<Report, Unbalanced> {
    replay_in_stretches(&mut Whole { history, pause_every_us: None }, options, watch, None)
}

/// Replays a history that comes in stretches, from the beginning or from a pause.
///
/// # Errors
/// As [`replay`].
///
/// # Panics
/// If the history has no stretch left, or the options ask for autoscaling.
pub fn replay_in_stretches(
    stretches: &mut dyn Stretches,
    options: &Options,
    watch: &mut dyn Watch,
    paused: Option<Paused>,
) -> Result<Report, Unbalanced> {
    replay_scenario(stretches, options, Scenario::default(), watch, paused)
}

/// Does the same as [`replay_in_stretches`] in any scenario.
///
/// # Errors
/// As [`replay`].
///
/// # Panics
/// As [`replay_in_stretches`].
pub fn replay_scenario(
    stretches: &mut dyn Stretches,
    options: &Options,
    scenario: Scenario,
    watch: &mut dyn Watch,
    mut paused: Option<Paused>,
) -> Result<Report, Unbalanced> {
    assert!(options.autoscaling.is_none(), "autoscaling needs `replay_autoscaled`");
    let pass_options = options.of_passes();
    let is_whole = stretches.is_whole();
    let mut stretch = stretches.next(paused.as_mut()).expect("there is a first stretch");
    loop {
        let is_last = stretch.until_us >= stretch.history.end_us;
        watch.begins(stretch.history);
        let mut engine = match paused.take() {
            None => Engine::new(stretch, (options, &scenario), &pass_options, watch),
            Some(paused) => {
                Engine::resume(stretch, (options, &scenario), &pass_options, watch, paused)
            }
        };
        let is_over = engine.run(is_whole);
        engine.session.flush_events();
        if is_over || is_last {
            return engine.finish();
        }
        let now = paused.insert(engine.pause());
        now.groups = stretches.groups();
        watch.paused(now);
        stretch = stretches.next(Some(now)).expect("the history goes on");
    }
}

impl Engine<'_, '_> {
    pub(super) fn pause(mut self) -> Paused {
        self.record.finished =
            self.timeline().map_or(Vec::new(), |mut it| std::mem::take(&mut it.finished));
        let carried = Some(Box::new(self.carry()));
        let (deciding, shared) = self.session.save_dispatch();
        let tasks = self.tasks;
        let is_valid =
            |due: &Due| due.what == DueKind::Kill || tasks[due.task as usize].stamp == due.stamp;
        let mut due: Vec<Due> = self.due.into_events().filter(is_valid).collect();
        due.sort_unstable();
        let is_new = |number: TaskNumber, task: &Task| {
            task.phase == Phase::Absent && task.version == number && !task.is_blocked
        };
        let tasks = (0..).zip(tasks).filter(|(number, task)| !is_new(*number, task)).collect();
        let Self { now_us, pass_at, is_up, record, .. } = self;
        Paused {
            deciding,
            shared,
            nodes: self.pool.map(Pool::save).unwrap_or_default(),
            now_us,
            tasks,
            carried,
            devices: BTreeMap::new(),
            due,
            pass_at,
            is_up,
            record,
            groups: Vec::new(),
        }
    }
}
