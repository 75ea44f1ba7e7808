//! Where a task runs decides how fast it runs: a table by the job's kind, its size, the machine's type and its neighbours.
//!
//! In: the rows of [`traces_model::speeds`], or a function. [`Speeds::apply`] prepares a history, and
//! [`Scenario::speeds`](crate::Scenario::speeds) gives the table to its replay.
//!
//! - `classes`: the table, looked up for all tasks of a history. `apply`: what it changes there.
//! - `cpu`: the shares of an overcommitted machine.
//!
//! Sources: Gavel (OSDI '20) for types, sizes and spread; Eva (EuroSys '25) for the product of pairs.

mod apply;
pub(crate) mod classes;
pub(crate) mod cpu;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use traces_model::history::History;
pub use traces_model::speeds::{Row, Shared, Span};
use warnings::Problem;

use self::classes::Classes;

const SPANS: [Span; 3] = [Span::Machine, Span::Machines, Span::Racks];

/// A table of speeds. Of the rows that hold for a place, the one that names its kind wins, then its type, then its size.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Speeds {
    rows: BTreeMap<Row, f64>,
    /// The kinds that have speeds of their own; `None` is any.
    kinds: BTreeSet<Option<String>>,
    has_neighbours: bool,
}

/// No number of a table is NaN.
impl Eq for Speeds {}

/// A line for each row. Checkpoints hold its hash, so it must not change.
impl fmt::Display for Speeds {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.rows.iter().try_for_each(|(row, number)| {
            let Row { kind, machine_type, size, span, beside, shared, is_factor, .. } = row;
            writeln!(f, "{kind:?} {machine_type:?} {size:?} {span:?} {beside:?} {shared:?} {is_factor} {number}")
        })
    }
}

/// A job on machines of a type.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Place<'a> {
    /// The job's kind; empty if it has none.
    pub kind: &'a str,
    /// The machine's type; empty if it has none.
    pub machine_type: &'a str,
    /// The GPUs of a gang or of a single task, or without any its cores, rounded up.
    pub size: u32,
    /// How far apart the tasks of a gang are.
    pub span: Span,
}

impl Place<'_> {
    /// Returns the spans whose rows hold here, the best first: a gang in several racks is on several machines.
    fn spans(&self) -> Vec<Option<Span>> {
        let narrower = SPANS[1..].iter().rev().copied().filter(|&it| it < self.span);
        [self.span].into_iter().chain(narrower).map(Some).collect()
    }

    /// Returns the row for this place alone.
    #[must_use]
    pub fn row(&self) -> Row {
        let mut row = Row::default();
        (row.kind, row.machine_type) =
            (Some(self.kind.to_owned()), Some(self.machine_type.to_owned()));
        (row.size, row.span) = (Some(self.size), Some(self.span));
        row
    }
}

impl Speeds {
    /// Makes a table of rows.
    ///
    /// # Errors
    /// If a number is out of range.
    pub fn new(rows: BTreeMap<Row, f64>) -> Result<Self, Problem> {
        for (row, &number) in &rows {
            let [kind, of_type] =
                [&row.kind, &row.machine_type].map(|it| it.as_deref().unwrap_or("*"));
            traces_model::speeds::check(number).map_err(|it| {
                Problem::from(format!("{number} for kind {kind:?} on type {of_type:?} {it}"))
            })?;
        }
        let kinds = rows
            .keys()
            .filter(|it| !it.is_factor && it.beside.is_none())
            .map(|it| it.kind.clone())
            .collect();
        Ok(Self { kinds, has_neighbours: rows.keys().any(|it| it.beside.is_some()), rows })
    }

    /// Makes the table of a function, which is asked once about each place that a job of the history could have.
    ///
    /// # Errors
    /// If a speed is out of range.
    pub fn of_function(
        history: &History,
        mut speed: impl FnMut(Place<'_>) -> f64,
    ) -> Result<Self, Problem> {
        Self::new(Classes::new(history, None).places().map(|it| (it.row(), speed(it))).collect())
    }

    pub(crate) const fn has_neighbours(&self) -> bool {
        self.has_neighbours
    }

    /// Whether some row gives a kind a speed. Such a kind cannot run where none does, and any other has speed 1.
    fn knows(&self, kind: &str) -> bool {
        self.kinds.contains(&None) || self.kinds.contains(&Some(kind.to_owned()))
    }

    /// Returns the best row for a place among those that are like one of `patterns` otherwise and have one of these spans, and
    /// whether it is a factor.
    fn find(
        &self,
        place: Place<'_>,
        patterns: &mut [Row],
        spans: &[Option<Span>],
    ) -> Option<(f64, bool)> {
        for wildcards in 0..8 {
            for row in &mut *patterns {
                row.kind = (wildcards & 4 == 0).then(|| place.kind.to_owned());
                row.machine_type = (wildcards & 2 == 0).then(|| place.machine_type.to_owned());
                row.size = (wildcards & 1 == 0).then_some(place.size);
                for &span in spans {
                    row.span = span;
                    if let Some(&number) = self.rows.get(row) {
                        return Some((number, row.is_factor));
                    }
                }
            }
        }
        None
    }

    /// Returns the speed of a job without neighbours; 0 if it cannot run there.
    #[must_use]
    pub fn alone(&self, place: Place<'_>) -> f64 {
        let number = |is_factor, spans: &[Option<Span>]| {
            let pattern = Row { is_factor, ..Row::default() };
            self.find(place, &mut [pattern], spans).map(|it| it.0)
        };
        let spans = place.spans();
        let speed = number(false, &[&spans[..], &[None, Some(Span::Machine)]].concat());
        let factor: f64 =
            [number(true, &spans), number(true, &[None])].into_iter().flatten().product();
        speed.unwrap_or(if self.knows(place.kind) { 0.0 } else { 1.0 }) * factor
    }

    /// Returns the factor by which a neighbour of some kind changes that speed.
    pub(crate) fn beside(
        &self,
        place: Place<'_>,
        has_gpus: bool,
        kind: &str,
        shared: Shared,
    ) -> f64 {
        let all = [Some(Shared::Gpu), None, Some(Shared::Machine)];
        let first = if shared == Shared::Gpu { 0 } else { 1 + usize::from(has_gpus) };
        let mut patterns = Vec::new();
        for (beside, &shared) in [Some(kind), None]
            .into_iter()
            .flat_map(|kind| all[first..].iter().map(move |it| (kind, it)))
        {
            patterns.extend([false, true].map(|is_factor| {
                let mut row = Row::default();
                (row.beside, row.shared, row.is_factor) =
                    (Some(beside.map(str::to_owned)), shared, is_factor);
                row
            }));
        }
        match (
            self.find(place, &mut patterns, &[place.spans(), vec![None]].concat()),
            self.alone(Place { span: Span::Machine, ..place }),
        ) {
            (Some((factor, true)), _) => factor,
            (Some((speed, false)), alone) if alone > 0.0 => speed / alone,
            _ => 1.0,
        }
    }
}
