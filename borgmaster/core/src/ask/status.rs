//! Answers questions about the status of a running cell.

use cell::borglet::{Incarnation, Usage};
use cell::live::Rejected;
use cell::live::view::{Answer, OptimizerStatus, PlanningStatus, Question};

use crate::Core;

impl Core {
    /// Answers a question from the replicated state. If this replica leads, the status of the cell
    /// includes its counts of scheduling passes, and that of tasks what they use; `replica` is its
    /// number.
    ///
    /// # Errors
    /// If the question names a job that does not exist.
    pub fn status(&self, replica: u64, question: &Question) -> Result<Answer, Rejected> {
        let mut answer = self.state.answer(question)?;
        let Some(leader) = &self.leader else { return Ok(answer) };
        match &mut answer {
            Answer::Cell(cell) => {
                let is_present = leader.outside.was_present();
                let optimizer =
                    leader.stats.optimizer.map(|it| OptimizerStatus { is_present, ..it });
                cell.planning =
                    Some(PlanningStatus { replica, term: leader.term, optimizer, ..leader.stats });
            }
            Answer::Tasks(page) => {
                for task in &mut page.items {
                    task.usage = task.incarnation.and_then(|it| leader.estimates.used(it));
                }
            }
            Answer::Jobs(_)
            | Answer::Job(_)
            | Answer::Machines(_)
            | Answer::Quotas(_)
            | Answer::Spec(_) => {}
        }
        Ok(answer)
    }

    /// Lists the usage of all placements, by ascending number; `None` unless this replica leads. Placements that
    /// ended a moment ago may be among them.
    #[must_use]
    pub fn usage(&self) -> Option<Vec<(Incarnation, Usage)>> {
        self.leader.as_ref().map(|leader| leader.estimates.all_used())
    }

    /// Returns the counts of passes and assignments since this replica leads; `None` unless it does.
    #[must_use]
    pub fn planning(&self) -> Option<PlanningStatus> {
        self.leader.as_ref().map(|leader| leader.stats)
    }
}
