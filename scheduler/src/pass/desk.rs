//! The part of a pass that asks a judge: keeps the columns current, lists the machines on which a task
//! fits, and checks answers.

use std::cell::RefCell;
use std::collections::BTreeMap;

use cell::TaskId;

use super::fitting_rows::FittingRows;
use super::ranking::Ranking;
use crate::pass::Pass;
use crate::pass::equivalence::ClassIndex;
use crate::pass::score_cache::Fresh;
use crate::pass::score_table::{Best, score_of};
use crate::score::HostView;
use crate::score::columns::Machines;
use crate::score::judge::{Asked, Fitting, Judge, Scene, Stopped, Wanted};

/// The columns, and the scores that classes keep.
#[derive(Debug, Default)]
pub(crate) struct Desk {
    machines: Machines,
    /// The same in the account of production's limits, if there is one.
    promised: Option<Machines>,
    /// Position in the journal up to which the columns are current; `None` if they are empty.
    seen: Option<usize>,
    kept: BTreeMap<ClassIndex, Kept>,
    fitting: FittingRows,
}

/// The scores of a class, and how current they are.
#[derive(Debug)]
struct Kept {
    ranking: Ranking,
    fresh_until: Fresh,
}

impl Desk {
    pub(crate) fn forget_scores(&mut self) {
        self.kept.clear();
        self.fitting = FittingRows::default();
    }

    /// Brings the columns up to date.
    fn follow(&mut self, pass: &Pass<'_, '_>) {
        let count = pass.snapshot.machine_count();
        let has_promises = pass.snapshot.accounting().keeps_limits_apart();
        let journal = pass.journal_end();
        if self.seen.is_none() {
            self.machines = Machines::of(&pass.snapshot);
            self.promised = has_promises.then(|| self.machines.clone());
            (0..count).for_each(|row| self.set(pass, row));
        } else {
            for row in pass.journal_since(self.seen.unwrap_or(0)) {
                if row < count {
                    self.set(pass, row);
                }
            }
        }
        self.seen = Some(journal);
    }

    fn set(&mut self, pass: &Pass<'_, '_>, row: usize) {
        let host = &pass.snapshot.hosts[row];
        self.machines.set(row, &HostView::of(&pass.snapshot.hosts, row), host.tasks.len());
        if let Some(promised) = &mut self.promised {
            promised.set(row, &HostView::promised(&pass.snapshot.hosts, row), host.tasks.len());
        }
    }

    /// Returns the columns in the account by which tasks of a class are scored.
    fn machines_for(&self, is_promised: bool) -> &Machines {
        self.promised.as_ref().filter(|_| is_promised).unwrap_or(&self.machines)
    }
}

/// Chooses the host for a task as a judge says; `None` if it fits nowhere, or the judge stopped.
pub(crate) fn choose(
    pass: &mut Pass<'_, '_>,
    judge: &dyn Judge,
    class: ClassIndex,
    task: TaskId,
) -> Option<Best> {
    let mut desk = std::mem::take(&mut pass.desk);
    desk.follow(pass);
    let best = match judge.asked() {
        Asked::EachClass => by_class(pass, &mut desk, judge, class, task),
        Asked::EachTask | Asked::Queue(_) => {
            let rows = pass.feasible_rows(class);
            ask(pass, &desk, judge, class, task, &rows).map(|scores| {
                best_of(pass, class, rows.iter().map(|&row| row as usize).zip(scores))
            })
        }
    };
    pass.desk = desk;
    pass.is_stopped |= best.is_err();
    best.ok().flatten().map(|row| Best { row, key: 1 })
}

/// Returns a judge's score of each machine, on all of which the task fits.
pub(super) fn scores(
    pass: &Pass<'_, '_>,
    judge: &dyn Judge,
    class: ClassIndex,
    task: TaskId,
    rows: &[u32],
) -> Result<Vec<f64>, Stopped> {
    let mut desk = Desk::default();
    desk.follow(pass);
    ask(pass, &desk, judge, class, task, rows)
}

/// Asks only about what has changed since the class's last turn.
fn by_class(
    pass: &Pass<'_, '_>,
    desk: &mut Desk,
    judge: &dyn Judge,
    class: ClassIndex,
    task: TaskId,
) -> Result<Option<usize>, Stopped> {
    let count = pass.snapshot.machine_count();
    let kept = desk.kept.remove(&class);
    let kept = kept.filter(|kept| pass.has_few_changes(class, kept.fresh_until));
    let (mut ranking, rows) = match kept {
        Some(Kept { mut ranking, fresh_until }) => {
            let mut changed = pass.changed_since(class, fresh_until);
            changed.retain(|&row| row < count);
            changed.sort_unstable();
            changed.dedup();
            changed.iter().for_each(|&row| ranking.set(row, f64::NEG_INFINITY));
            let fits = |row: &usize| pass.key(class, *row) != 0;
            let number = |row: usize| u32::try_from(row).expect("fewer than 2^32 machines");
            (ranking, changed.into_iter().filter(fits).map(number).collect())
        }
        None => (Ranking::new(count), pass.feasible_rows(class)),
    };
    let scores = ask(pass, desk, judge, class, task, &rows)?;
    for (&row, score) in rows.iter().zip(scores) {
        ranking.set(row as usize, score);
    }
    let best = ranking.best(|row| pass.tie(class, row));
    // The last task of a class needs no scores for the next one.
    if pass.is_expected(class) {
        desk.kept.insert(class, Kept { ranking, fresh_until: pass.now(class) });
    }
    Ok(best)
}

fn ask(
    pass: &Pass<'_, '_>,
    desk: &Desk,
    judge: &dyn Judge,
    class: ClassIndex,
    task: TaskId,
    rows: &[u32],
) -> Result<Vec<f64>, Stopped> {
    if rows.is_empty() {
        return Ok(Vec::new());
    }
    let is_promised = pass.class(class).demand.prod_limit.is_some();
    let scene = Scene {
        machines: desk.machines_for(is_promised),
        snapshot: &pass.snapshot,
        fitting: Fitting { task_count: 1, rows: &|_| rows.to_vec() },
    };
    let wanted = wanted(pass, class, task);
    let scores = if judge.reads_base() {
        let base = match &pass.base_judge {
            Some(base) => base.score(wanted, rows, scene)?,
            None => built_in_scores(pass, class, task, rows),
        };
        judge.rescore(wanted, rows, &base, scene)?
    } else {
        judge.score(wanted, rows, scene)?
    };
    let is_usable = scores.len() == rows.len() && scores.iter().all(|score| !score.is_nan());
    if is_usable { Ok(scores) } else { Err(Stopped) }
}

/// Returns the score that the built-in policy gives each of these machines. The task has to fit on all of them.
fn built_in_scores(pass: &Pass<'_, '_>, class: ClassIndex, task: TaskId, rows: &[u32]) -> Vec<f64> {
    let by_keys = || rows.iter().map(|&row| score_of(pass.key(class, row as usize))).collect();
    pass.scores_by_shapes(class, task, rows).unwrap_or_else(by_keys)
}

fn wanted<'p>(pass: &'p Pass<'_, '_>, class: ClassIndex, id: TaskId) -> Wanted<'p> {
    let cell = pass.snapshot.cell;
    Wanted { id, job: cell.job(id.job), task: cell.task(id), ask: pass.class(class).ask }
}

/// Returns the row with the largest score. Ties are broken as everywhere.
fn best_of(
    pass: &Pass<'_, '_>,
    class: ClassIndex,
    scores: impl Iterator<Item = (usize, f64)>,
) -> Option<usize> {
    let mut best: Option<(f64, usize)> = None;
    for (row, score) in scores {
        let is_better = score > f64::NEG_INFINITY
            && best.is_none_or(|(most, other)| {
                score > most || score == most && pass.tie(class, row) > pass.tie(class, other)
            });
        if is_better {
            best = Some((score, row));
        }
    }
    best.map(|(_, row)| row)
}

/// The place of a task in a plan.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Answer {
    /// The judge chose this row, on which the task may not fit.
    Row(u32),
    /// The judge gives it no place.
    Nowhere,
    /// The task runs in an alloc, about which no judge is asked.
    Alloc,
}

impl Pass<'_, '_> {
    /// Lets a judge plan some tasks of the queue. Returns an answer for each of the first ones, at
    /// least one; none if the judge stopped.
    pub(crate) fn plan_by(&mut self, judge: &dyn Judge, tasks: &[TaskId]) -> Vec<Answer> {
        let mut desk = std::mem::take(&mut self.desk);
        desk.follow(self);
        let classes: Vec<ClassIndex> = tasks.iter().map(|&task| self.class_of(task)).collect();
        for (&task, &class) in tasks.iter().zip(&classes) {
            self.follow_job(class, task);
        }
        let both = tasks.iter().zip(&classes);
        let wanted: Vec<Wanted<'_>> =
            both.map(|(&task, &class)| wanted(self, class, task)).collect();
        let known = RefCell::new(&mut desk.fitting);
        let fitting = |position: usize| known.borrow_mut().of(self, classes[position]);
        let scene = Scene {
            machines: &desk.machines,
            snapshot: &self.snapshot,
            fitting: Fitting { task_count: tasks.len(), rows: &fitting },
        };
        let rows = judge.plan(&wanted, scene).unwrap_or_default();
        self.desk = desk;
        if rows.is_empty() || rows.len() > tasks.len() {
            self.is_stopped = true;
            return Vec::new();
        }
        rows.into_iter().map(|row| row.map_or(Answer::Nowhere, Answer::Row)).collect()
    }

    /// Returns the row that a judge chose, if the task fits there now, and tells the judge if not.
    pub(crate) fn checked(
        &self,
        judge: &dyn Judge,
        class: ClassIndex,
        task: TaskId,
        row: u32,
    ) -> Option<usize> {
        let index = row as usize;
        let fits = index < self.snapshot.machine_count() && self.key(class, index) != 0;
        if !fits {
            judge.refused(wanted(self, class, task), row);
        }
        fits.then_some(index)
    }
}
