//! Voluntary disruptions stay within a job's disruption budget: migrations, a hook's evictions, and drains of rented machines.
//!
//! Preemptions are not checked here. A higher band ignores the budget, and Kubernetes only prefers to keep it.

use std::collections::BTreeSet;

use traces_model::history::TaskNumber;

use super::{Invariant, Observed, Verdict};
use crate::metrics::event::{Event, TaskEvent};
use crate::records::EndCause;

#[derive(Default)]
pub(super) struct Budgets {
    /// The tasks that have migrated in this instant.
    migrated: BTreeSet<TaskNumber>,
}

impl Invariant for Budgets {
    fn name(&self) -> &'static str {
        "disruption budgets"
    }

    fn check(&mut self, event: &Event<'_>, cell: &Observed<'_>) -> Verdict {
        if let Event::InstantEnds { .. } = event {
            self.migrated.clear();
        }
        let Event::Task { number, what: TaskEvent::Stopped { cause, .. }, .. } = *event else {
            return Ok(());
        };
        let Some(budget) = cell.job_of(number).max_disrupted else { return Ok(()) };
        match cause {
            EndCause::Migrated => _ = self.migrated.insert(number),
            EndCause::Evicted | EndCause::Drained => {}
            _ => return Ok(()),
        }

        let is_down = |&other: &TaskNumber| {
            let task = cell.task(other);
            other == number || self.migrated.contains(&other) || task.is_waiting && task.was_evicted
        };
        let down_count = cell.tasks_of(cell.task(number).id.job).filter(is_down).count();
        if down_count > budget as usize {
            return Err(format!(
                "with task {}, {down_count} tasks of its job are disrupted, and its budget is {budget}",
                cell.name(number)
            ));
        }
        Ok(())
    }
}
