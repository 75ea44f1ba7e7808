//! Jobs that follow other jobs.

use traces_model::error::TraceError;
use traces_model::examiner::Examiner;
use traces_model::finding::FindingKind;
use traces_model::keys::small;

use crate::jobs::read::Jobs;
use crate::jobs::rows::RowIndex;

/// For each row, the positions of the rows that it follows. A table may have many millions, so they share one list.
#[derive(Debug, Default)]
pub(super) struct Dependencies {
    /// Where the positions of each row end; empty if no row follows another.
    ends: Vec<u32>,
    positions: Vec<u32>,
}

impl Dependencies {
    /// Finds the rows that the column `after` names.
    pub(super) fn of(jobs: &Jobs, examiner: &mut Examiner) -> Result<Self, TraceError> {
        let mut all = Self::default();
        if jobs.rows.iter().all(|job| job.after.is_empty()) {
            return Ok(all);
        }
        let index = RowIndex::of(&jobs.rows, |_| 0);
        let is_id = |name: &str| index.named(name).next().is_some();
        all.ends.reserve_exact(jobs.rows.len());
        for job in jobs.rows.iter() {
            // Blanks separate ids too, unless they are part of one.
            let part_count =
                |name: &str| if name.contains(' ') && !is_id(name) { usize::MAX } else { 1 };
            let names = job.after.iter().flat_map(|name| name.splitn(part_count(name), ' '));
            for name in names.filter(|name| !name.is_empty()) {
                // pandas makes floats of a column of numbers that has gaps.
                let id = name.strip_suffix(".0").filter(|_| !is_id(name)).unwrap_or(name);
                let mut found = index.named(id);
                match (found.next(), found.next()) {
                    (Some(other), None) => all.positions.push(small(other)),
                    (Some(_), Some(_)) => {
                        return Err(jobs
                            .place(&job)
                            .field("after", format!("several jobs have the id {name:?}")));
                    }
                    (None, _) => {
                        let rows = "dependencies on jobs that are not there, taken as finished";
                        let said = || format!("job {} after {name}", job.name);
                        examiner.remark(FindingKind::OrphanTask, rows, &jobs.place(&job), said);
                    }
                }
            }
            all.ends.push(small(all.positions.len()));
        }
        match all.in_order(&mut |_| {}) {
            Ok(()) => Ok(all),
            Err(row) => Err(jobs
                .place(&jobs.rows.get(row))
                .field("after", "the job waits for a cycle of dependencies")),
        }
    }

    pub(super) const fn is_empty(&self) -> bool {
        self.positions.is_empty()
    }

    /// Iterates over the rows that a row follows.
    pub(super) fn before(&self, row: usize) -> impl Iterator<Item = usize> + Clone {
        let start = row.checked_sub(1).and_then(|above| self.ends.get(above));
        let own = start.map_or(0, |&start| start as usize)
            ..self.ends.get(row).map_or(0, |&end| end as usize);
        self.positions[own].iter().map(|&other| other as usize)
    }

    /// Visits each row after those that it follows. The error is the first row that waits for a cycle.
    fn in_order(&self, visit: &mut dyn FnMut(usize)) -> Result<(), usize> {
        #[derive(Clone, Copy, PartialEq, Eq)]
        enum Mark {
            New,
            Open,
            Visited,
        }
        let (mut marks, mut path) = (vec![Mark::New; self.ends.len()], Vec::new());
        for first in 0..self.ends.len() {
            if marks[first] == Mark::New {
                marks[first] = Mark::Open;
                path.push((first, self.before(first)));
            }
            while let Some((row, others)) = path.last_mut() {
                match others.find(|&other| marks[other] != Mark::Visited) {
                    Some(other) if marks[other] == Mark::Open => return Err(first),
                    Some(other) => {
                        marks[other] = Mark::Open;
                        path.push((other, self.before(other)));
                    }
                    None => {
                        marks[*row] = Mark::Visited;
                        visit(*row);
                        path.pop();
                    }
                }
            }
        }
        Ok(())
    }

    /// Returns when each row can arrive at the earliest: not before the rows that it follows.
    pub(super) fn earliest_us(&self, jobs: &Jobs, origin_us: u64) -> Vec<u64> {
        self.starts_us(jobs, origin_us, |_| 0)
    }

    /// Returns when each row starts if nobody waits.
    pub(super) fn unhindered_us(&self, jobs: &Jobs, origin_us: u64) -> Vec<u64> {
        self.starts_us(jobs, origin_us, |row| jobs.rows.get(row).duration.unwrap_or(0))
    }

    fn starts_us(
        &self,
        jobs: &Jobs,
        origin_us: u64,
        duration_us: impl Fn(usize) -> u64,
    ) -> Vec<u64> {
        let mut earliest_us = Vec::with_capacity(jobs.rows.len());
        earliest_us.extend(jobs.rows.iter().map(|job| job.submit.unwrap_or_default() - origin_us));
        let mut delay = |row: usize| {
            let end_us = |other: usize| earliest_us[other].saturating_add(duration_us(other));
            earliest_us[row] = self.before(row).map(end_us).fold(earliest_us[row], u64::max);
        };
        self.in_order(&mut delay).expect("a table with a cycle was refused");
        earliest_us
    }

    /// Returns for each row the first of the rows that are connected with it by dependencies or by their `leaders`.
    pub(super) fn roots(&self, leaders: &[u32]) -> Vec<u32> {
        fn root(roots: &mut [u32], mut row: usize) -> usize {
            while roots[row] as usize != row {
                roots[row] = roots[roots[row] as usize];
                row = roots[row] as usize;
            }
            row
        }
        let mut roots = leaders.to_vec();
        for row in 0..self.ends.len() {
            for other in self.before(row) {
                let (own, others) = (root(&mut roots, row), root(&mut roots, other));
                roots[own.max(others)] = small(own.min(others));
            }
        }
        for row in 0..roots.len() {
            roots[row] = roots[roots[row] as usize];
        }
        roots
    }
}
