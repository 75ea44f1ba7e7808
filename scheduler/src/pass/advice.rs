//! Scores the machines that another scheduler offers for a task.

use cell::TaskId;

use super::equivalence::ClassIndex;
use super::score_table::score_of;
use super::{Examine, Pass, desk};
use crate::stage::{Advice, ScoredRow};

impl Pass<'_, '_> {
    pub(super) fn advise(&mut self, task: TaskId, is_offered: &[bool]) -> Advice {
        self.decision_count += 1;
        let class = self.class_of(task);
        self.follow_job(class, task);
        self.prepare_shapes(task);
        // A key says both whether the task fits and how well, so the rules are checked only once.
        let keys =
            Vec::from_iter((0..self.snapshot.machine_count()).map(|row| self.key(class, row)));
        let feasible_rows = (0..).zip(&keys).filter_map(|(row, &key)| (key != 0).then_some(row));
        let (rows, withheld): (Vec<u32>, Vec<u32>) =
            feasible_rows.partition(|&row| is_offered[row as usize]);
        let by_keys = || rows.iter().map(|&row| score_of(keys[row as usize])).collect();

        let scores = match self.traits.judge.clone() {
            Some(judge) => desk::scores(self, &*judge, class, task, &rows).unwrap_or_default(),
            None => self.scores_by_shapes(class, task, &rows).unwrap_or_else(by_keys),
        };
        let scores =
            rows.iter().zip(scores).map(|(&row, score)| ScoredRow { row: row as usize, score });
        let mut advice =
            Advice::of(scores.collect(), rows.len() + withheld.len(), |row| self.tie(class, row));
        if self.examine != Examine::All && self.traits.judge.is_none() {
            advice.row = self.sample_without(class, task, &withheld);
        }
        advice
    }

    /// Returns the choice of a policy that looks at only a sample of the machines.
    fn sample_without(
        &mut self,
        class: ClassIndex,
        task: TaskId,
        withheld: &[u32],
    ) -> Option<usize> {
        for &row in withheld {
            self.snapshot.close(row as usize);
            self.changed(row as usize);
        }
        let best = self.choose(class, task);
        for &row in withheld {
            self.snapshot.open(row as usize);
            self.changed(row as usize);
        }
        best.map(|best| best.row)
    }
}
