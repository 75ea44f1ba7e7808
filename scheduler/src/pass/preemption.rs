//! Preemption in a pass: which search chooses the victims, and their way back into the queue.

use cell::TaskId;

use super::Pass;
use crate::pass::equivalence::ClassIndex;
use crate::pass::evictable;
use crate::pass::preempt::{self, Eviction};
use crate::stage::{Costs, Queue};

impl Pass<'_, '_> {
    /// Returns the best preemption for a task that fits nowhere.
    pub(super) fn preempt(&mut self, class: ClassIndex, task: TaskId) -> Option<Eviction> {
        if self.stays_patient(class, task) {
            return None;
        }
        let priority = self.snapshot.cell.job(task.job).priority;
        let machines = 0..self.snapshot.machine_count();
        let eviction = if self.is_stopped || !self.preempts || !self.options.may_preempt {
            None
        } else if self.snapshot.cluster.is_some() {
            self.preempt_in_cluster(class, task, machines.clone(), &Costs::default())
        } else {
            preempt::choose(self, class, task)
        };
        if eviction.is_none() {
            self.hopeless[class] = Some((priority, self.news_count));
            self.last_hopeless_news = Some(self.news_count);
        } else if self.options.victims.is_some() {
            let rows = self.few_rows(class, task).unwrap_or_else(|| machines.collect());
            let cheapest = self.preempt_by_cost(class, task, rows);
            self.held_back.extend(cheapest.is_none().then_some(task).filter(|_| self.is_standing));
            return cheapest;
        } else if let Some(objective) = self.options.objective {
            return self.preempt_with_least_loss(&objective, class, task, eviction?);
        }
        eviction
    }

    /// Notes a placed task whose start is going to change its rank as a victim.
    pub(super) fn await_start(&mut self, task: TaskId) {
        let may_be_victim = !self.snapshot.cell.job(task.job).priority.band().is_prod();
        if may_be_victim && self.snapshot.stakes().is_some() {
            self.starting.push(task);
        }
    }

    /// Forgets what is known about the victims on the hosts of tasks that may have started since the last pass.
    pub(super) fn follow_starts(&mut self) {
        for task in std::mem::take(&mut self.starting) {
            let Some(at) = self.snapshot.placement(task) else { continue };
            self.changed(at.row);
            if evictable::started_s(&self.snapshot, task) == evictable::NOT_STARTED {
                self.starting.push(task);
            }
        }
    }

    pub(super) fn requeue(&mut self, victims: &[(usize, TaskId)], queue: &mut Queue) {
        for &(_, victim) in victims {
            if self.requeues && !self.snapshot.is_terminating(victim) {
                let class = self.class_of(victim);
                self.waiting[class] += 1;
                queue.push(self.snapshot.cell, victim);
            }
        }
    }

    /// Returns the cheapest preemption on some rows.
    pub(super) fn preempt_by_cost(
        &mut self,
        class: ClassIndex,
        task: TaskId,
        rows: Vec<usize>,
    ) -> Option<Eviction> {
        if self.snapshot.cluster.is_none() {
            return preempt::cheapest(self, class, task, rows);
        }
        let priority = self.snapshot.cell.job(task.job).priority;
        let all = rows.iter().flat_map(|&row| evictable::on(&self.snapshot, row));
        let costs = Costs::of(
            self.options.victims.as_deref(),
            &self.snapshot,
            task,
            all.filter(|it| it.importance < priority).map(|it| it.task),
        );
        self.preempt_in_cluster(class, task, rows.into_iter(), &costs)
    }
}
