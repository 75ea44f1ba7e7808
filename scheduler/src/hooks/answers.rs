//! Hooks as stages: asks them, and checks their answers.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use cell::TaskId;

use super::Hooks;
use crate::maintain::Maintain;
use crate::queue::{Round, Schedule};
use crate::random::mix;
use crate::score::judge::{Asked, Judge, Scene, Stopped, Wanted};
use crate::stage::{Admit, Costs, Event, Listen, Move, Order, Rental, Resize, Victims, sort};
use crate::state::amounts::UNITS;
use crate::state::snapshot::Snapshot;
use crate::state::view::View;

/// What the numbers of an answer have to be, in words and as a test.
type Rule = (&'static str, fn(f64) -> bool);
const NUMBER: Rule = ("a number", |it| !it.is_nan());
const FINITE: Rule = ("a finite number", f64::is_finite);
const COST: Rule = ("a cost of at least 0", |it| it >= 0.0);
const AMOUNT: Rule = ("an amount of at least 0", |it| it >= 0.0 || it.is_nan());

impl Admit for Hooks {
    #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "saturates")]
    fn held_until_ms(&self, snapshot: &Snapshot<'_>, tasks: &[TaskId]) -> Vec<u64> {
        let Some(hook) = self.admit.as_ref().filter(|_| !tasks.is_empty()) else {
            return Vec::new();
        };
        let view = View::of(snapshot);
        let times = hook(&self.state, &view, tasks);
        self.check_tasks("admit", times.iter().copied(), NUMBER, snapshot, tasks);
        // Rounding to the clock's microseconds keeps the error of a sum from costing a millisecond.
        let us = |seconds: f64| (seconds * 1e6).round();
        times
            .into_iter()
            .map(|it| if us(it) > us(view.now()) { (us(it) / 1e3).ceil() as u64 } else { 0 })
            .collect()
    }
}

impl Order for Hooks {
    fn keys(&self, snapshot: &Snapshot<'_>, tasks: &[TaskId]) -> Vec<f64> {
        let Some(hook) = &self.order else { return vec![0.0; tasks.len()] };
        let keys = hook(&self.state, &View::of(snapshot), tasks);
        self.check_tasks("order", keys.iter().copied(), NUMBER, snapshot, tasks);
        keys
    }
}

/// With an order alone, whatever fits starts.
impl Schedule for Hooks {
    fn schedule(&self, round: &mut Round<'_, '_, '_>) {
        if self.schedule.is_none() && round.is_hopeless() {
            return;
        }
        let mut jobs = round.waiting();
        jobs.retain(|&job| round.is_possible(job));
        sort(self, round.snapshot(), &mut jobs, |job| round.tasks(job)[0]);
        match &self.schedule {
            Some(schedule) if !jobs.is_empty() => schedule(&self.state, round, &jobs),
            _ => jobs.into_iter().for_each(|job| _ = round.start(job)),
        }
    }
}

/// [`Hooks::score`] as a judge.
pub(crate) struct Scorer(pub Arc<Hooks>);

impl Judge for Scorer {
    fn asked(&self) -> Asked {
        Asked::EachTask
    }

    fn score(&self, task: Wanted<'_>, rows: &[u32], scene: Scene<'_>) -> Result<Vec<f64>, Stopped> {
        self.rescore(task, rows, &[], scene)
    }

    fn reads_base(&self) -> bool {
        self.0.reads_base
    }

    fn rescore(
        &self,
        task: Wanted<'_>,
        rows: &[u32],
        base: &[f64],
        scene: Scene<'_>,
    ) -> Result<Vec<f64>, Stopped> {
        let (hook, snapshot) = (self.0.score.as_ref().ok_or(Stopped)?, scene.snapshot);
        let rows: Vec<usize> = rows.iter().map(|&row| row as usize).collect();
        let scores = hook(&self.0.state, &View::of(snapshot), task.id, &rows, base);
        self.0.check("score", scores.iter().copied(), FINITE, (rows.len(), "machine"), |at| {
            let machine = snapshot.cell.machine(snapshot.slot(rows[at]).machine);
            format!("{} (task {})", machine.name, snapshot.cell.task_name(task.id))
        });
        Ok(scores)
    }

    fn plan(&self, _: &[Wanted<'_>], _: Scene<'_>) -> Result<Vec<Option<u32>>, Stopped> {
        Err(Stopped)
    }

    fn refused(&self, _: Wanted<'_>, _: u32) {}
}

impl Victims for Hooks {
    fn costs(&self, snapshot: &Snapshot<'_>, preemptor: TaskId, tasks: &[TaskId]) -> Costs {
        let Some(hook) = &self.victims else { return Costs::Equal };
        let costs = hook(&self.state, &View::of(snapshot), preemptor, tasks);
        self.check_tasks("victims", costs.iter().copied(), COST, snapshot, tasks);
        Costs::Summed(tasks.iter().copied().zip(costs).collect())
    }
}

impl Maintain for Arc<Hooks> {
    fn reservations(&self, snapshot: &Snapshot<'_>) -> BTreeMap<TaskId, [Option<u64>; 2]> {
        Hooks::reservations(self, snapshot)
    }

    fn timing(&self) -> Option<(Duration, Duration)> {
        Hooks::timing(self)
    }

    fn moves(&self, snapshot: &Snapshot<'_>) -> Vec<Move> {
        Hooks::moves(self, snapshot)
    }

    fn rentals(&self, snapshot: &Snapshot<'_>) -> Vec<Rental> {
        let view = View::of(snapshot);
        let rentals = self.provision.as_ref().map_or(Vec::new(), |it| it.1(&self.state, &view));
        if let Some((row, _)) = rentals
            .iter()
            .find(|it| it.0 >= snapshot.machine_count() || !view.terms(it.0).is_for_rent)
        {
            self.mistake(
                "provision",
                &format!("returned the row {row}, which is of no machine for rent"),
            );
        }
        rentals
    }

    fn resizes(&self, snapshot: &Snapshot<'_>) -> Vec<Resize> {
        let view = View::of(snapshot);
        let mut sizes = self.resize.as_ref().map_or(Vec::new(), |it| it.2(&self.state, &view));
        let mut seen = BTreeMap::new();
        sizes.retain(|&(task, count)| {
            if !view.has(task) {
                self.mistake("resize", "returned an id that no task has, or whose job has ended");
            }
            let (earlier, [least, now, most]) =
                (seen.insert(task.job, count), view.task_counts(task));
            let problem = match earlier {
                Some(other) if other != count => format!("also {other}"),
                _ if view.machine(task).is_none() => "it does not run".to_owned(),
                _ if !(least..=most).contains(&count) => {
                    format!("its bounds are {least} and {most}")
                }
                _ => return earlier.is_none() && count != now,
            };
            self.mistake(
                "resize",
                &format!("gave job {} {count} tasks, but {problem}", view.job(task).name),
            );
        });
        // Jobs that shrink make the room for those that grow.
        sizes.sort_by_key(|&(task, count)| count > view.task_counts(task)[1]);
        sizes
    }
}

impl Listen for Hooks {
    fn hear(&self, snapshot: &Snapshot<'_>, events: &[Event]) {
        self.on_events.iter().for_each(|hook| hook(&self.state, &View::of(snapshot), events));
    }
}

impl Hooks {
    fn mistake(&self, hook: &str, what: &str) -> ! {
        self.fail(format!("{} {what}", self.first_of(&[hook]).unwrap_or(hook)))
    }

    fn check(
        &self,
        hook: &str,
        values: impl ExactSizeIterator<Item = f64>,
        (needed, is_right): Rule,
        (count, kind): (usize, &str),
        name: impl Fn(usize) -> String,
    ) {
        if values.len() != count {
            self.mistake(
                hook,
                &format!(
                    "returned {} numbers for {count} {kind}s, from {} on: one for each is needed",
                    values.len(),
                    name(0)
                ),
            );
        }
        if let Some((at, value)) = values.enumerate().find(|it| !is_right(it.1)) {
            self.mistake(
                hook,
                &format!("returned {value} for {kind} {}: {needed} is needed", name(at)),
            );
        }
    }

    fn check_tasks(
        &self,
        hook: &str,
        values: impl ExactSizeIterator<Item = f64>,
        rule: Rule,
        snapshot: &Snapshot<'_>,
        tasks: &[TaskId],
    ) {
        self.check(hook, values, rule, (tasks.len(), "task"), |at| {
            snapshot.cell.task_name(tasks[at])
        });
    }

    /// Returns the milli-cores and bytes that [`Hooks::reserve`] and [`Hooks::peak`] give to running tasks.
    #[must_use]
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "from 0 to the limit"
    )]
    pub fn reservations(&self, snapshot: &Snapshot<'_>) -> BTreeMap<TaskId, [Option<u64>; 2]> {
        let (view, mut all) = (View::of(snapshot), BTreeMap::<TaskId, [Option<u64>; 2]>::new());
        let tasks = view.running();
        if tasks.is_empty() {
            return all;
        }
        let mut set = |task, at: usize, amount: f64| {
            if !amount.is_nan() {
                // Rounding down keeps the shares of a peak within it.
                all.entry(task).or_default()[at] =
                    Some((amount.min(view.limit(task)[at]) * UNITS[at] + 1e-6) as u64);
            }
        };
        let amounts = self.reserve.as_ref().map(|hook| hook(&self.state, &view, &tasks));
        let peaks = self.peak.as_ref().map(|hook| hook(&self.state, &view));
        for at in 0..2 {
            if let Some(amounts) = &amounts {
                self.check_tasks(
                    "reserve",
                    amounts.iter().map(|it| it[at]),
                    AMOUNT,
                    snapshot,
                    &tasks,
                );
                tasks.iter().zip(amounts).for_each(|(&task, it)| set(task, at, it[at]));
            }
            let Some(peaks) = &peaks else { continue };
            let name = |row| snapshot.cell.machine(snapshot.slot(row).machine).name.clone();
            self.check(
                "peak",
                peaks.iter().map(|it| it[at]),
                AMOUNT,
                (snapshot.machine_count(), "machine"),
                name,
            );
            for (row, peak) in peaks.iter().enumerate() {
                let limits = || snapshot.tasks_on(row).iter().map(|&it| (it, view.limit(it)[at]));
                let sum: f64 = limits().map(|it| it.1).sum();
                limits().for_each(|(task, limit)| set(task, at, peak[at] * limit / sum));
            }
        }
        all
    }

    /// Returns the moves of [`Hooks::timer`], each of another running task.
    #[must_use]
    pub fn moves(&self, snapshot: &Snapshot<'_>) -> Vec<Move> {
        let view = View::of(snapshot);
        let moves = self.timer.as_ref().map_or(Vec::new(), |it| it.2(&self.state, &view));
        let mut seen = BTreeSet::new();
        for &(task, row) in &moves {
            if !view.has(task) {
                self.mistake("timer", "returned an id that no task has, or whose job has ended");
            }
            let problem = match row {
                _ if view.machine(task).is_none() => "it does not run".to_owned(),
                _ if !seen.insert(task) => "it is named twice".to_owned(),
                Some(row) if row >= snapshot.machine_count() => format!("there is no row {row}"),
                _ => continue,
            };
            self.mistake(
                "timer",
                &format!("moved task {}, but {problem}", snapshot.cell.task_name(task)),
            );
        }
        moves
    }

    /// Returns the factor by which the oracle errs for a random number; `None` without an oracle.
    #[must_use]
    pub fn oracle_factor(&self, draw: u64) -> Option<f64> {
        let noise = self.noise()?;
        let [u, v] =
            [mix(draw), mix(!draw)].map(|it| ((it >> 11) + 1) as f64 / (1_u64 << 53) as f64);
        // The Box-Muller transform.
        Some(libm::exp(noise * (-2.0 * libm::log(u)).sqrt() * libm::cos(std::f64::consts::TAU * v)))
    }
}
