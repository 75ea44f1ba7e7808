//! A pass that goes on after its queue is empty: the owner of a changing cell reports what happens,
//! and the pass keeps its tables from one queue to the next.

use cell::{Bytes, MilliCpu, TaskId};

use super::backlog::has_local_rules;
use super::desk::Desk;
use super::{Assignment, Decisions, Pass, Plan};
use crate::policy::Examine;
use crate::score::RowScore;
use crate::speed::Speed;
use crate::state::feasible;
use crate::state::snapshot::{Placement, Snapshot};

/// Maximum number of journal entries for each machine. Beyond it, a standing pass forgets its
/// tables and begins its journals anew. Our choice: seldom enough to cost nothing.
const JOURNAL_PER_MACHINE_MAX: usize = 16;

/// A pass whose score is known only when the program runs.
pub(crate) trait AnyPass<'c> {
    /// Decides about a queue of tasks, and ends the pass.
    fn run(self: Box<Self>, tasks: &[TaskId]) -> Plan<'c>;
    /// Makes the pass a standing one. Returns whether it can keep a backlog: that skips hopeless
    /// attempts, which a judge would see, and which reorder a [`Shuffle`](super::shuffle::Shuffle).
    fn stand(&mut self, restores_shuffle: bool) -> bool;
    /// Adds a task to the backlog, or takes it out.
    fn set_waiting(&mut self, turn: u64, task: TaskId, waits: bool);
    /// Decides about a queue of tasks, or else the backlog, as a new pass would.
    fn decide_again(&mut self, tasks: Option<&[TaskId]>) -> Decisions;
    /// Does the same as [`crate::Session::plan`].
    fn plan(&mut self, tasks: &[TaskId]) -> Vec<Assignment>;
    /// Does the same as [`crate::Session::admits`].
    fn admits(&mut self, task: TaskId, at: Placement) -> bool;
    fn snapshot(&self) -> &Snapshot<'c>;
    /// Places a task as [`crate::Occupancy::place_recorded`] does.
    fn put(&mut self, task: TaskId, row: usize, devices: Option<u16>);
    /// Removes a task as [`crate::Occupancy::remove`] does.
    fn take(&mut self, task: TaskId) -> Vec<TaskId>;
    /// Charges a task as [`crate::Occupancy::reserve`] does.
    fn reserve(&mut self, task: TaskId, cpu: MilliCpu, ram: Bytes);
    /// Opens or closes a machine to new tasks.
    fn set_open(&mut self, row: usize, is_open: bool);
    /// Returns the tasks that a plan has held back since the last call.
    fn take_held_back(&mut self) -> Vec<TaskId>;

    /// Leaves victims to the caller.
    fn keep_victims_out(&mut self);
    /// Gives every job its full disruption budget again.
    fn renew_budgets(&mut self);
    /// Places one task that is not in the queue, and returns its row.
    fn place_one(
        &mut self,
        task: TaskId,
        preempts: bool,
        victims: &mut Vec<TaskId>,
    ) -> Option<usize>;
}

impl<'c, S: RowScore> AnyPass<'c> for Pass<'_, 'c, S> {
    fn run(mut self: Box<Self>, tasks: &[TaskId]) -> Plan<'c> {
        let Decisions { assignments, pending, is_complete, .. } = self.decide(tasks);
        Plan { assignments, pending, is_complete, end: self.snapshot }
    }

    fn stand(&mut self, restores_shuffle: bool) -> bool {
        self.is_standing = true;
        self.shuffle.is_restored = restores_shuffle;
        let Speed { cache, equivalence, .. } = self.options.speed;
        self.has_local_rules = cache && equivalence && has_local_rules(self.snapshot.cell);
        let draws = matches!(self.options.policy.examine, Examine::Shuffled(_));
        let asks = self
            .options
            .policy
            .hooks()
            .is_some_and(|it| it.order.is_some() || it.victims.is_some());
        self.has_local_rules
            && self.requeues
            && !asks
            && !S::IS_JUDGED
            && (restores_shuffle || !draws)
    }

    fn set_waiting(&mut self, turn: u64, task: TaskId, waits: bool) {
        Pass::set_waiting(self, turn, task, waits);
    }

    fn decide_again(&mut self, tasks: Option<&[TaskId]>) -> Decisions {
        self.renew_budgets();
        self.trim_journals();
        match tasks {
            Some(tasks) => self.decide(tasks),
            None => self.decide_backlog(),
        }
    }

    fn plan(&mut self, tasks: &[TaskId]) -> Vec<Assignment> {
        self.preempts = false;
        let assignments = self.decide_again(Some(tasks)).assignments;
        self.preempts = true;
        for assignment in assignments.iter().rev() {
            self.remove(assignment.task);
        }
        // What was hopeless without victims may not be with them.
        self.news_count += 1;
        assignments
    }

    fn admits(&mut self, task: TaskId, Placement { row, gpu_devices }: Placement) -> bool {
        let class = self.class_of(task);
        self.follow_job(class, task);
        let class = &self.classes.all[class];
        self.obeys_rules(class, row)
            && feasible::fits(&self.snapshot, &class.demand, row)
            && self.snapshot.gpus(row).fits_on(gpu_devices, class.demand.gpu)
    }

    fn snapshot(&self) -> &Snapshot<'c> {
        &self.snapshot
    }

    fn put(&mut self, task: TaskId, row: usize, devices: Option<u16>) {
        self.snapshot.place_recorded(task, row, devices);
        self.placed(task, row);
    }

    fn take(&mut self, task: TaskId) -> Vec<TaskId> {
        self.remove(task)
    }

    fn reserve(&mut self, task: TaskId, cpu: MilliCpu, ram: Bytes) {
        let row = self.snapshot.placement(task).expect("the task has a place").row;
        self.snapshot.reserve(task, cpu, ram);
        self.news_count += 1;
        self.freed.push(row);
        self.changed(row);
    }

    fn set_open(&mut self, row: usize, is_open: bool) {
        if is_open {
            self.snapshot.open(row);
            self.news_count += 1;
            self.freed.push(row);
        } else {
            self.snapshot.close(row);
        }
        self.changed(row);
    }

    fn take_held_back(&mut self) -> Vec<TaskId> {
        std::mem::take(&mut self.held_back)
    }

    fn keep_victims_out(&mut self) {
        self.requeues = false;
    }

    fn renew_budgets(&mut self) {
        let has_new_limits = self.evictions.as_mut().is_some_and(|ledger| ledger.renew_limits());
        self.news_count += u64::from(has_new_limits);
    }

    fn place_one(
        &mut self,
        task: TaskId,
        preempts: bool,
        victims: &mut Vec<TaskId>,
    ) -> Option<usize> {
        self.trim_journals();
        self.preempts = preempts;
        let Decisions { assignments, evicted, .. } = self.decide(&[task]);
        self.preempts = true;
        if !preempts && assignments.is_empty() {
            // What was hopeless without victims may not be with them.
            let class = self.class_of(task);
            self.hopeless[class] = None;
        }
        victims.extend(evicted.into_iter().map(|it| it.1));
        assignments.first().map(|it| it.row)
    }
}

impl<S: RowScore> Pass<'_, '_, S> {
    fn trim_journals(&mut self) {
        if self.journal.len() <= self.snapshot.machine_count() * JOURNAL_PER_MACHINE_MAX {
            return;
        }
        self.forget_scores();
        self.desk = Desk::default();
        self.journal.clear();
        self.job_states.values_mut().for_each(|state| state.journal.clear());
        if self.blocks.is_some() {
            self.lay_out();
        }
    }
}
