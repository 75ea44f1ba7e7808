//! What the scheduler and the queues in front of it carry over a pause, so that it changes no decision.

use std::collections::BTreeMap;

use cell::{MachineId, TaskId};
use scheduler::internal::{Saved, SavedDispatch};
use serde::{Deserialize, Serialize};
use traces::events::TaskEventKind;
use traces::history::TaskNumber;

use super::Kernel;
use super::dispatch::undecided;
use super::pace::Pace;
use super::tasks::Phase;

/// The session, and the order of the kernel's own lists. Tasks keep their ids and numbers from before the pause.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Carried {
    session: Saved,
    stranded: Vec<(MachineId, Vec<TaskNumber>)>,
    /// Tasks that wait for other jobs, in the order of their arrival within each job.
    blocked: Vec<TaskNumber>,
    drain: (Option<u64>, u32),
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    paces: Vec<(TaskNumber, Pace)>,
    /// The number of each job's first task, and then the number of all tasks.
    starts: Vec<TaskNumber>,
    /// The number that each task has now; `None` if all have kept theirs.
    numbers: Option<Vec<Option<TaskNumber>>>,
    /// Tasks whose limits have changed. The replay goes on from such a pause at once, so it is never stored.
    #[serde(skip)]
    resized: Vec<TaskNumber>,
}

impl Carried {
    /// Does the same as [`super::Paused::renumber`].
    pub(super) fn renumber(&mut self, new: &impl Fn(TaskNumber) -> Option<TaskNumber>) {
        let count = self.starts.last().copied().unwrap_or(0);
        let numbers = self.numbers.get_or_insert_with(|| (0..count).map(Some).collect());
        numbers.iter_mut().for_each(|it| *it = it.and_then(new));
    }
}

impl Kernel<'_, '_> {
    pub(super) fn carry(&self) -> Carried {
        let counts = self.setup.history.cell.jobs.iter().map(|job| job.tasks.len());
        let ends = counts.scan(0, |end: &mut TaskNumber, count| {
            *end += TaskNumber::try_from(count).expect("each task has a number");
            Some(*end)
        });
        Carried {
            session: self.session.save(),
            stranded: self.stranded.clone().into_iter().collect(),
            blocked: self.dependencies.blocked.values().flatten().copied().collect(),
            drain: (self.drain.idle_since_us, self.drain.futile_tick_count),
            starts: std::iter::once(0).chain(ends).collect(),
            paces: (0..)
                .zip(self.pacing.iter().flat_map(|it| &it.paces).copied())
                .filter(|it| it.1 != Pace::default())
                .collect(),
            numbers: None,
            resized: self.resized.clone(),
        }
    }

    /// Goes on from what was carried. The kernel has its tasks already.
    pub(super) fn take_over(&mut self, carried: Carried, dispatch: SavedDispatch) {
        let Carried { session, stranded, blocked, drain, paces, starts, numbers, resized } =
            carried;
        let number = |old: TaskNumber| numbers.as_ref().map_or(Some(old), |it| it[old as usize]);
        let all = |old: Vec<TaskNumber>| old.into_iter().filter_map(number).collect::<Vec<_>>();
        let ids = self.setup.history.ids();
        let renamed =
            |old: TaskId| Some(ids[number(starts[old.job.index()] + old.position)? as usize]);
        self.session.restore(session, &renamed, self.now_ms());
        self.session.restore_dispatch(dispatch, &renamed, &undecided(&self.tasks));
        self.stranded = stranded.into_iter().map(|(on, tasks)| (on, all(tasks))).collect();
        let turns: BTreeMap<TaskNumber, usize> = all(blocked).into_iter().zip(0..).collect();
        for tasks in self.dependencies.blocked.values_mut() {
            tasks.sort_by_key(|task| turns.get(task));
        }
        (self.drain.idle_since_us, self.drain.futile_tick_count) = drain;
        if let Some(pacing) = &mut self.pacing {
            let kept = paces.into_iter().filter_map(|(old, pace)| Some((number(old)?, pace)));
            kept.for_each(|(new, pace)| pacing.paces[new as usize] = pace);
        }
        self.outdate_speeds(None);
        for task in resized {
            let id = self.tasks.id(task);
            self.session.resized(id, self.now_ms());
            if self.setup.options.reclaim.is_some()
                && matches!(self.tasks[task].phase(), Phase::Running { .. })
            {
                self.reserve(task, self.tasks[task].reserved.into());
            }
            match self.tasks[task].phase() {
                Phase::Running { .. } => self.count(task, TaskEventKind::UpdateRunning, None),
                Phase::Waiting { .. } | Phase::Starting { .. } => {
                    self.count(task, TaskEventKind::UpdatePending, None)
                }
                Phase::Absent
                | Phase::Held
                | Phase::Stranded { .. }
                | Phase::Between
                | Phase::Gone => {}
            }
        }
    }
}
