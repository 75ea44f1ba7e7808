//! The parts of a pass that a judge from outside needs: decisions about several tasks together, and
//! which machines fit or have changed. [`super::desk`] asks the judge.

use std::collections::VecDeque;

use cell::TaskId;

use super::desk::Answer;
use super::{Decisions, Pass};
use crate::pass::equivalence::ClassIndex;
use crate::pass::preempt::Eviction;
use crate::pass::score_cache::Fresh;
use crate::score::judge::Judge;
use crate::stage::Queue;

impl Pass<'_, '_> {
    /// Lets a judge plan the queue, so many tasks at a time.
    pub(super) fn decide_in_parts(
        &mut self,
        queue: &mut Queue,
        judge: &dyn Judge,
        size: usize,
    ) -> Decisions {
        let mut decisions = Decisions::default();
        let preempts = self.preempts && self.judge_preempts;
        let may_evict = preempts && self.options.may_preempt;
        let mut part: VecDeque<TaskId> = VecDeque::new();
        while !self.is_stopped {
            let missing = size.max(1) - part.len();
            part.extend(std::iter::from_fn(|| self.next(queue)).take(missing));
            if part.is_empty() {
                break;
            }
            // Allocs have no columns, so the pass chooses among them, as it does for scores.
            let is_judged = |task: &TaskId| self.snapshot.cell.job(task.job).alloc_set.is_none();
            let judged: Vec<TaskId> = part.iter().copied().take_while(is_judged).collect();
            let answers = match judged.is_empty() {
                true => vec![Answer::Alloc],
                false => self.plan_by(judge, &judged),
            };
            for (task, answer) in part.drain(..answers.len()).zip(answers) {
                let class = self.class_of(task);
                self.waiting[class] -= 1;
                let is_machine = |row: u32| (row as usize) < self.snapshot.machine_count();
                let fits_somewhere =
                    || (0..self.snapshot.machine_count()).any(|row| self.key(class, row) != 0);
                let free = |row| Eviction { row, victims: Vec::new() };
                let place = match answer {
                    Answer::Alloc => self.choose(class, task).map(|best| free(best.row)),
                    Answer::Row(row) => {
                        let needs_victims =
                            may_evict && is_machine(row) && self.key(class, row as usize) == 0;
                        let eviction = needs_victims
                            .then(|| self.preempt_by_cost(class, task, vec![row as usize]));
                        eviction
                            .flatten()
                            .or_else(|| self.checked(judge, class, task, row).map(free))
                    }
                    Answer::Nowhere if (preempts || judge.reads_time()) && fits_somewhere() => {
                        self.held_back.extend(judge.reads_time().then_some(task));
                        None
                    }
                    Answer::Nowhere => preempts.then(|| self.preempt(class, task)).flatten(),
                };
                let Some(Eviction { row, victims }) = place else {
                    decisions.pending.push(task);
                    continue;
                };
                let known = decisions.evicted.len();
                self.assign(task, row, victims, &mut decisions);
                self.requeue(&decisions.evicted[known..], queue);
            }
        }
        Decisions { is_complete: !self.is_stopped, ..decisions }
    }

    /// Returns the machines on which tasks of a class fit, in the order of their rows.
    pub(crate) fn feasible_rows(&self, class: ClassIndex) -> Vec<u32> {
        let machine_count = self.snapshot.machine_count();
        let of_class = &self.classes.all[class];
        if self.needs_care(of_class) || of_class.excludes {
            let rows = (0..).take(machine_count);
            return rows.filter(|&row| self.key(class, row as usize) != 0).collect();
        }
        let mut rows = self.scorer.with_room(&self.needs[class], machine_count);
        if of_class.is_own {
            // The only rule of such a class is different machines.
            let mut used = self.job_states[&of_class.job].machine_rows().peekable();
            rows.retain(|&row| {
                while used.next_if(|&used| used < row as usize).is_some() {}
                used.peek() != Some(&(row as usize))
            });
        }
        rows
    }

    /// Returns the end of the journal of changes.
    pub(crate) fn journal_end(&self) -> usize {
        self.journal.len()
    }

    /// Returns the rows that changed since a position in the journal; may repeat.
    pub(crate) fn journal_since(&self, seen: usize) -> impl Iterator<Item = usize> {
        self.journal[seen..].iter().copied()
    }

    /// Whether a class has missed so few changes that following them is worth it.
    pub(crate) fn has_few_changes(&self, class: ClassIndex, seen: Fresh) -> bool {
        let now = self.now(class);
        (now.all - seen.all) + (now.own - seen.own) < self.snapshot.machine_count() / 2
    }

    /// Whether more tasks of a class may come.
    pub(crate) fn is_expected(&self, class: ClassIndex) -> bool {
        self.is_standing || self.waiting[class] > 0
    }
}
