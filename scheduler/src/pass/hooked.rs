//! Where a pass asks hooks: for the order of its queue, and for victims.

use cell::TaskId;

use super::Pass;
use crate::equivalence::ClassIndex;
use crate::evictable;
use crate::own::Costs;
use crate::preempt::{self, Eviction};
use crate::queue::Queue;
use crate::score::RowScore;

impl<S: RowScore> Pass<'_, '_, S> {
    pub(super) fn next(&self, queue: &mut Queue) -> Option<TaskId> {
        if let Some(hooks) = self.options.policy.hooks() {
            hooks.sort(&self.snapshot, queue.unsorted(), |task| task);
        }
        queue.pop()
    }

    /// Returns the cheapest preemption on some rows.
    pub(super) fn preempt_by_cost(
        &mut self,
        class: ClassIndex,
        task: TaskId,
        rows: Vec<usize>,
    ) -> Option<Eviction> {
        let hooks = self.options.policy.hooks();
        if self.snapshot.cluster.is_none() {
            return preempt::cheapest(self, hooks, class, task, rows);
        }
        let priority = self.snapshot.cell.job(task.job).priority;
        let all = rows.iter().flat_map(|&row| evictable::on(&self.snapshot, row));
        let costs = Costs::of(
            hooks,
            &self.snapshot,
            task,
            all.filter(|it| it.importance < priority).map(|it| it.task),
        );
        self.preempt_in_cluster(class, task, rows.into_iter(), &costs)
    }
}
