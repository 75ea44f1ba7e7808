//! A pass that goes on after its queue is empty: the owner of a changing cell reports what happens,
//! and the pass keeps its tables from one queue to the next.

use std::collections::BTreeMap;

use cell::{Bytes, MilliCpu, TaskId};

use super::backlog::has_local_rules;
use super::desk::Desk;
use super::learner::Learner;
use super::{Decisions, Examine, Pass};
use crate::score::judge::Asked;
use crate::speed::Speed;
use crate::stage::{
    Advice, Advising, Assignment, Place, Plan, Planner, QueueOrder, Reclaiming, RecordedCluster,
    Renamed, Rota, SavedPass, SavedPlace, Step, Turns,
};
use crate::state::feasible;
use crate::state::snapshot::{Placement, Snapshot};

/// Maximum number of journal entries for each machine. Beyond it, a standing pass forgets its
/// tables and begins its journals anew. Our choice: seldom enough to cost nothing.
const JOURNAL_PER_MACHINE_MAX: usize = 16;

/// A pass with its queue.
pub(super) struct Standing<'a, 'c> {
    pass: Pass<'a, 'c>,
    /// Waiting tasks in the order in which they began to wait.
    waiting: BTreeMap<u64, TaskId>,
    /// Keys of `waiting`.
    turn_of: BTreeMap<TaskId, u64>,
    turn_count: u64,
    /// Whether the pass keeps the queue too; `None` before the first pass.
    has_backlog: Option<bool>,
    /// Whether a batch queue places tasks too.
    has_job_queue: bool,
}

/// Under the master's rules, turns below this one are the owner's.
const FIRST_OWN_TURN: u64 = 1 << 62;

impl<'a, 'c> Standing<'a, 'c> {
    pub(super) fn new(pass: Pass<'a, 'c>) -> Self {
        let (waiting, turn_of) = Default::default();
        Self { pass, waiting, turn_of, turn_count: 0, has_backlog: None, has_job_queue: false }
    }

    /// Decides about tasks that all arrive now.
    fn decide_once(&mut self, tasks: &[TaskId]) -> Decisions {
        for &task in tasks {
            self.pass.learn(task);
            self.pass.learn_waiting(task, true);
        }
        self.pass.decide(tasks)
    }

    /// Prepares the pass for its first decision, and returns whether it keeps the queue.
    fn stand(&mut self) -> bool {
        *self.has_backlog.get_or_insert_with(|| {
            let has_backlog = self.pass.stand() && !self.has_job_queue;
            for (&turn, &task) in self.waiting.iter().filter(|_| has_backlog) {
                self.pass.set_waiting(turn, task, true);
            }
            has_backlog
        })
    }
}

impl<'c> Place<'c> for Standing<'_, 'c> {
    fn run(mut self: Box<Self>, tasks: &[TaskId]) -> Plan<'c> {
        let Decisions { assignments, pending, is_complete, .. } = self.decide_once(tasks);
        Plan { assignments, pending, is_complete, end: self.pass.snapshot }
    }

    fn learn(&mut self, task: TaskId) {
        self.pass.learn(task);
    }

    fn remember_turns(&mut self) {
        self.pass.rota = (self.pass.options.queue == QueueOrder::RoundRobin).then(Rota::default);
    }

    fn snapshot(&self) -> &Snapshot<'c> {
        &self.pass.snapshot
    }

    fn submit(&mut self, task: TaskId, now_ms: u64) {
        self.turn_count += 1;
        self.submit_in_turn(task, self.turn_count, now_ms);
    }

    fn withdraw(&mut self, task: TaskId) {
        let turn = self.turn_of.remove(&task).expect("the task is in the queue");
        self.waiting.remove(&turn);
        self.pass.end_patience(task);
        self.pass.learn_waiting(task, false);
        if self.has_backlog == Some(true) {
            self.pass.set_waiting(turn, task, false);
        }
    }

    fn put(&mut self, task: TaskId, row: usize, devices: Option<u16>, _now_ms: u64) {
        self.pass.snapshot.place_recorded(task, row, devices);
        self.pass.placed(task, row);
    }

    fn remove(&mut self, task: TaskId) -> Vec<TaskId> {
        // A task of the queue had its place only by trial.
        if self.pass.traits.learns && self.turn_of.contains_key(&task) {
            self.pass.learn_waiting(task, true);
        }
        self.pass.remove(task)
    }

    fn set_open(&mut self, row: usize, is_open: bool, _now_ms: u64) {
        let pass = &mut self.pass;
        if is_open {
            pass.snapshot.open(row);
            pass.news_count += 1;
            pass.freed.push(row);
        } else {
            pass.snapshot.close(row);
        }
        pass.changed(row);
    }

    fn pass(&mut self, now_ms: u64) -> Vec<Step> {
        self.pass.follow_starts();
        self.pass.begin_weighing();
        if self.waiting.is_empty() {
            return Vec::new();
        }
        let has_backlog = self.stand();
        let cell = self.pass.snapshot.cell;
        let mut queue: Option<Vec<TaskId>> = (!has_backlog).then(|| self.waiting());
        if let Some((rota, queue)) = self.pass.rota.as_ref().zip(queue.as_mut()) {
            rota.sort(cell, queue);
        }
        let Decisions { assignments, evicted, .. } = self.pass.decide_again(queue.as_deref());
        let mut steps = Vec::with_capacity(assignments.len() + evicted.len());
        let mut evicted = evicted.into_iter().peekable();
        for (index, assignment) in assignments.into_iter().enumerate() {
            let by = assignment.task;
            while let Some((_, task)) = evicted.next_if(|(for_index, _)| *for_index == index) {
                steps.push(Step::Evicted { task, by });
                if self.pass.requeues {
                    self.submit(task, now_ms);
                }
            }
            if let Some(rota) = &mut self.pass.rota {
                rota.serve(cell.job(by.job));
            }
            self.withdraw(by);
            steps.push(Step::Placed { task: by, row: assignment.row });
        }
        steps
    }

    fn save(&self) -> SavedPlace {
        let Pass { installed, decision_count, .. } = &self.pass;
        let installed =
            installed.iter().map(|(&row, it)| (row, it.iter().map(ToString::to_string).collect()));
        let mut pass = SavedPass { installed: installed.collect(), ..SavedPass::default() };
        self.pass.save_shuffle(&mut pass);
        pass.learner = self.pass.learner.as_ref().map(|it| it.save());
        pass.patience = self.pass.weighing.save();
        let skips_order = self.has_backlog == Some(true) && self.pass.options.order.is_some();
        pass.failures = skips_order.then(|| self.pass.save_failures());
        let (waiting, decision_count) = (self.waiting(), *decision_count);
        let given =
            self.waiting.range(..FIRST_OWN_TURN).take_while(|_| self.turn_count >= FIRST_OWN_TURN);
        let turns = given.map(|(&turn, &task)| (task, turn)).collect();
        let (pass, rota) = (Some(pass), self.pass.rota.clone());
        SavedPlace { waiting, turns, decision_count, pass, rota, ..SavedPlace::default() }
    }

    fn restore(&mut self, saved: SavedPlace, renamed: Renamed<'_>, now_ms: u64) {
        if let Some((rota, saved)) = self.pass.rota.as_mut().zip(saved.rota) {
            *rota = saved;
        }
        let turns = BTreeMap::from_iter(saved.turns);
        for old in saved.waiting {
            match (renamed(old), turns.get(&old)) {
                (Some(task), Some(&turn)) => self.submit_in_turn(task, turn, now_ms),
                (Some(task), None) => self.submit(task, now_ms),
                (None, _) => {}
            }
        }
        let (pass, own) = (&mut self.pass, saved.pass.unwrap_or_default());
        pass.decision_count = saved.decision_count;
        // The shuffle has to count from the restored rows.
        own.failures.iter().for_each(|failures| pass.restore_freed(failures));
        pass.restore_shuffle(&own);
        if let Some((learner, saved)) = pass.learner.as_mut().zip(own.learner) {
            learner.restore(saved);
        }
        if let Some(patience) = own.patience {
            pass.restore_patience(patience, renamed);
        }
        for (row, packages) in own.installed {
            pass.installed.entry(row).or_default().extend(packages.into_iter().map(Into::into));
            pass.changed(row);
        }
        if let Some(failures) = own.failures.filter(|_| self.stand()) {
            self.pass.restore_failures(failures, renamed);
        }
    }

    fn waiting(&self) -> Vec<TaskId> {
        self.waiting.values().copied().collect()
    }

    fn wakes_at_ms(&self) -> Option<u64> {
        self.pass.weighing.review_at_ms
    }

    fn take_held_back(&mut self) -> Vec<TaskId> {
        std::mem::take(&mut self.pass.held_back)
    }

    fn keep_victims_out(&mut self) -> bool {
        (self.pass.requeues, self.has_job_queue) = (false, true);
        self.has_backlog = self.has_backlog.map(|_| false);
        true
    }

    fn planner(&mut self) -> Option<&mut dyn Planner<'c>> {
        Some(self)
    }

    fn advising(&mut self) -> Option<&mut dyn Advising> {
        Some(self)
    }

    fn reclaiming(&mut self) -> Option<&mut dyn Reclaiming> {
        Some(self)
    }

    fn turns(&mut self) -> Option<&mut dyn Turns> {
        Some(self)
    }

    fn recorded_cluster(&mut self) -> Option<&mut dyn RecordedCluster> {
        Some(self)
    }
}

impl<'c> Planner<'c> for Standing<'_, 'c> {
    fn plan(&mut self, tasks: &[TaskId]) -> Vec<Assignment> {
        self.stand();
        let pass = &mut self.pass;
        pass.preempts = false;
        let assignments = pass.decide_again(Some(tasks)).assignments;
        pass.preempts = true;
        for assignment in assignments.iter().rev() {
            pass.remove(assignment.task);
        }
        // What was hopeless without victims may not be with them.
        pass.news_count += 1;
        assignments
    }

    fn admits(&mut self, task: TaskId, Placement { row, gpu_devices }: Placement) -> bool {
        let pass = &mut self.pass;
        let class = pass.class_of(task);
        pass.follow_job(class, task);
        let class = &pass.classes.all[class];
        pass.obeys_rules(class, row)
            && feasible::fits(&pass.snapshot, &class.demand, row)
            && pass.snapshot.gpus(row).fits_on(gpu_devices, class.demand.gpu)
    }

    fn place_one(
        &mut self,
        task: TaskId,
        preempts: bool,
        _now_ms: u64,
        victims: &mut Vec<TaskId>,
    ) -> Option<usize> {
        let pass = &mut self.pass;
        pass.trim_journals();
        let class = pass.class_of(task);
        // Such a class scores all machines in any case. If it keeps the keys, the other tasks of a gang score no block again.
        if pass.class(class).is_own && pass.is_wide_for(pass.class(class)) {
            pass.tables.favour(class);
        }
        pass.preempts = preempts;
        let Decisions { assignments, evicted, .. } = pass.decide(&[task]);
        pass.preempts = true;
        if !preempts && assignments.is_empty() {
            // What was hopeless without victims may not be with them.
            pass.hopeless[class] = None;
        }
        victims.extend(evicted.into_iter().map(|it| it.1));
        assignments.first().map(|it| it.row)
    }

    fn renew_budgets(&mut self) {
        self.stand();
        self.pass.renew_budgets();
    }

    fn resized(&mut self, _task: TaskId, _now_ms: u64) {
        self.pass.shuffle.forget_failures();
    }

    fn speed(&self) -> Speed {
        self.pass.options.speed
    }

    fn draws(&self) -> bool {
        self.pass.draws()
    }

    fn forgets_failures(&self, preempts: bool) -> bool {
        let pass = &self.pass;
        // A learner refits in the next attempt, unless a failed preemption has marked the class as hopeless. A failure
        // without preemption clears such a mark, also one from a higher priority.
        let has_marks = || {
            pass.last_hopeless_news == Some(pass.news_count)
                && pass.hopeless.iter().flatten().any(|&(_, news)| news == pass.news_count)
        };
        let learner_forgets = |learner: &Learner| {
            learner.grid.is_none() && !learner.is_refit_due() && !preempts && !has_marks()
        };
        pass.examine == Examine::All
            && !(pass.draws_devices && pass.snapshot.is_wide)
            && pass.traits.judge.is_none()
            && pass.snapshot.cluster.is_none()
            && pass.learner.as_deref().is_none_or(learner_forgets)
    }

    fn shuffle_independently(&mut self) {
        self.pass.shuffle.is_restored |= self.has_backlog.is_none();
    }
}

impl Advising for Standing<'_, '_> {
    fn advise(&mut self, task: TaskId, is_offered: &[bool]) -> Advice {
        self.pass.advise(task, is_offered)
    }

    fn explain(&mut self, tasks: &[TaskId], task: TaskId) -> Vec<String> {
        self.pass.explained = Some((task, Vec::new()));
        self.decide_once(tasks);
        self.pass.explained.take().map(|it| it.1).unwrap_or_default()
    }
}

impl Reclaiming for Standing<'_, '_> {
    fn reserve(&mut self, task: TaskId, cpu: MilliCpu, ram: Bytes) {
        let pass = &mut self.pass;
        let row = pass.snapshot.placement(task).expect("the task has a place").row;
        pass.snapshot.reserve(task, cpu, ram);
        pass.news_count += 1;
        pass.freed.push(row);
        pass.changed(row);
    }
}

impl Turns for Standing<'_, '_> {
    fn follow_master(&mut self) {
        (self.pass.requeues, self.turn_count) = (false, FIRST_OWN_TURN);
    }

    fn submit_in_turn(&mut self, task: TaskId, turn: u64, _now_ms: u64) {
        self.waiting.insert(turn, task);
        self.turn_of.insert(task, turn);
        // A victim is submitted after the pass, in which it may have found a place already.
        let waits = self.pass.traits.learns && self.pass.snapshot.placement(task).is_none();
        self.pass.learn_waiting(task, waits);
        if self.has_backlog == Some(true) {
            self.pass.set_waiting(turn, task, true);
        }
    }
}

impl RecordedCluster for Standing<'_, '_> {
    fn set_present(&mut self, row: usize, is_present: bool, _now_ms: u64) {
        self.pass.snapshot.set_present(row, is_present);
        self.pass.forget_domains();
    }

    fn set_disruptions_allowed(&mut self, allowed: Vec<i64>) {
        self.pass.snapshot.set_disruptions_allowed(allowed);
    }
}

impl Pass<'_, '_> {
    /// Makes the pass a standing one. Returns whether it can keep a backlog: that skips hopeless
    /// attempts, which a judge who plans the queue would see, and which reorder a shuffle.
    fn stand(&mut self) -> bool {
        self.is_standing = true;
        let Speed { cache, equivalence, .. } = self.options.speed;
        self.has_local_rules = cache && equivalence && has_local_rules(self.snapshot.cell);
        let draws = matches!(self.examine, Examine::Shuffled(_));
        let plans =
            self.traits.judge.as_ref().is_some_and(|it| matches!(it.asked(), Asked::Queue(_)));
        self.has_local_rules && !plans && (self.shuffle.is_restored || !draws)
    }

    /// Decides about a queue of tasks, or else the backlog, as a new pass would.
    fn decide_again(&mut self, tasks: Option<&[TaskId]>) -> Decisions {
        self.renew_budgets();
        self.trim_journals();
        match tasks {
            Some(tasks) => self.decide(tasks),
            None => self.decide_backlog(),
        }
    }

    /// Gives every job its full disruption budget again.
    fn renew_budgets(&mut self) {
        let has_new_limits = self.evictions.as_mut().is_some_and(|ledger| ledger.renew_limits());
        self.news_count += u64::from(has_new_limits);
    }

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
