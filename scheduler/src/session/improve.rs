//! The stage that improves the decisions of the others.

use cell::{Bytes, MilliCpu, TaskId};
use serde::{Deserialize, Serialize};

use super::Session;
use crate::stage::{Assignment, Costs, Preemption, Renamed, Step};
use crate::state::snapshot::{Placement, Snapshot};

/// What a search keeps over a pause.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct SavedSearch {
    /// Time of the first pass.
    pub began_ms: Option<u64>,
    /// Tasks that have started since, each with the time that had elapsed then.
    pub started_ms: Vec<(TaskId, u64)>,
    /// The running tasks, in the order that each machine has in the search's copy of the cell.
    pub running: Vec<TaskId>,
}

/// How a search changes what the last pass did to a task.
#[derive(Clone, Copy, Debug)]
pub enum Correction {
    /// The task had no place before the pass, and starts here.
    Starts(Placement),
    /// The task waits, although the pass gave it a place. It may be a victim to which the pass gave a new place.
    Waits,
    /// The task is evicted, although the pass let it run.
    IsEvicted,
    /// The task runs on as before, although the pass evicted it.
    Stays {
        /// Its place before the pass.
        at: Placement,
        /// Its charge of CPU there.
        cpu: MilliCpu,
        /// Its charge of RAM there.
        ram: Bytes,
    },
}

/// A search that makes each pass of a session better. It keeps its own copy of the cell.
pub trait Improve<'c> {
    /// Lets `greedy`, which is the session without this stage, place the admitted tasks, and corrects it.
    fn pass<'a>(&mut self, greedy: &mut Session<'a, 'c>, now_ms: u64) -> Vec<Step>
    where
        'c: 'a;

    /// Returns a better plan for these tasks that evicts nobody, if it finds one. The cell stays as it is.
    fn plan(&mut self, tasks: &[TaskId], greedy: &[Assignment]) -> Option<Vec<Assignment>>;

    /// Is told that the place or the reservation of a task has changed between passes.
    fn follow(&mut self, snapshot: &Snapshot<'c>, task: TaskId);

    /// Is told that a machine has opened or closed.
    fn set_open(&mut self, row: usize, is_open: bool);

    /// Is told that a node has joined or left a recorded cluster.
    fn set_present(&mut self, _row: usize, _is_present: bool) {}

    /// Returns what its decisions depend on, beside the places of tasks.
    fn save(&self) -> SavedSearch;

    /// Goes on from a saved state. It has been told of the places already.
    fn restore(&mut self, saved: SavedSearch, renamed: Renamed<'_>);
}

impl<'a, 'c: 'a> Session<'a, 'c> {
    /// Adds the stage that improves passes.
    pub fn improve_by(&mut self, stage: impl Improve<'c> + 'a) {
        self.improve = Some(Box::new(stage));
    }

    /// Whether the policy's hard rules allow all these places together.
    pub fn admits_all(&mut self, plan: &[Assignment]) -> bool {
        if plan.is_empty() {
            return true;
        }
        let now_ms = self.now_ms;
        let placer = self.planner();
        let place = |it: &Assignment| Some((it.task, placer.snapshot().placement(it.task)?));
        let before: Vec<_> = plan.iter().filter_map(place).collect();
        before.iter().for_each(|it| drop(placer.remove(it.0)));
        let is_taken = |&&Assignment { task, row, gpu_devices, .. }: &&Assignment| {
            let is_admitted = placer.admits(task, Placement { row, gpu_devices });
            if is_admitted {
                placer.put(task, row, Some(gpu_devices), now_ms);
            }
            is_admitted
        };
        let count = plan.iter().take_while(is_taken).count();
        plan[..count].iter().for_each(|it| drop(placer.remove(it.task)));
        for (task, at) in before {
            placer.put(task, at.row, Some(at.gpu_devices), now_ms);
        }
        count == plan.len()
    }

    /// Whether the stage that chooses victims spares one of these that still runs.
    #[must_use]
    pub fn spares(&self, Assignment { task, victims, .. }: &Assignment) -> bool {
        let snapshot = self.placer.snapshot();
        let running = victims.iter().copied().filter(|&it| snapshot.placement(it).is_some());
        let costs = Costs::of(self.stages.victims.as_deref(), snapshot, *task, running);
        costs.sum(victims).is_infinite()
    }

    /// Whether a search may choose victims, which it may not if a named rule of preemption or the policy's objective does.
    #[must_use]
    pub fn leaves_victims_to_search(&self) -> bool {
        self.stages.preemption == Preemption::Policy && self.stages.objective.is_none()
    }

    /// Whether the policy's objective chooses the victims.
    #[must_use]
    pub fn weighs_losses(&self) -> bool {
        self.stages.objective.is_some()
    }

    /// Whether a victim has to stop before it can get another place.
    #[must_use]
    pub fn holds_victims(&self) -> bool {
        self.master.is_some()
    }

    /// Returns the gangs and single tasks that had their turn in the last pass, and still wait.
    #[must_use]
    pub fn passed_over(&self) -> Vec<Vec<TaskId>> {
        let queued = self.jobs.iter().flat_map(|jobs| jobs.passed_over());
        self.waiting().into_iter().map(|task| vec![task]).chain(queued).collect()
    }

    /// Corrects the last pass. All tasks of a gang must have the same kind of correction.
    pub fn correct(&mut self, corrections: &[(TaskId, Correction)], now_ms: u64) {
        // All tasks leave before any is placed, so that each finds its GPU devices free.
        for &(task, correction) in corrections {
            let is_placed = self.snapshot().placement(task).is_some();
            let is_queued = self.job_queue().is_some_and(|jobs| jobs.ticket(task).is_some());
            if is_placed {
                self.placer.remove(task);
            } else if !is_queued {
                self.placer.withdraw(task);
            }

            match (correction, self.jobs.as_mut().filter(|_| is_queued)) {
                (Correction::Waits, Some(jobs)) => jobs.take_back_start(task),
                (Correction::IsEvicted, Some(jobs)) => _ = jobs.preempted(task),
                (Correction::Waits, None) => self.join_queue(task, now_ms),
                (Correction::IsEvicted, None) => self.placer.submit(task, now_ms),
                (Correction::Starts(_) | Correction::Stays { .. }, _) => {}
            }
        }

        for &(task, correction) in corrections {
            if let Correction::Starts(at) | Correction::Stays { at, .. } = correction {
                self.placer.put(task, at.row, Some(at.gpu_devices), now_ms);
            }
            if let Correction::Stays { cpu, ram, .. } = correction
                && let [charged_cpu, charged_ram, ..] =
                    self.snapshot().charged(task).map(i64::unsigned_abs)
                && (charged_cpu, charged_ram) != (cpu.0, ram.0)
                && let Some(reclaiming) = self.placer.reclaiming()
            {
                reclaiming.reserve(task, cpu, ram);
            }
        }

        // A gang starts with the first of its tasks, so all have to have their places by now.
        let Some(jobs) = &mut self.jobs else { return };
        for &(task, correction) in corrections {
            match correction {
                Correction::Starts(_) => jobs.follow(self.placer.snapshot(), task),
                Correction::Stays { .. } => jobs.take_back_eviction(self.placer.snapshot(), task),
                Correction::Waits | Correction::IsEvicted => {}
            }
        }
    }

    /// Adds a task to the queue again that was admitted before.
    pub fn put_back(&mut self, task: TaskId, now_ms: u64) {
        self.join_queue(task, now_ms);
    }

    pub(super) fn changed(&mut self, task: TaskId) {
        if let Some(stage) = &mut self.improve {
            stage.follow(self.placer.snapshot(), task);
        }
    }
}
