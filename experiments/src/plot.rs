//! The figures of `compare`, `gpu` and `replay`, as [charts](crate::chart).
//!
//! In: their results. Out: a name and a chart for each figure. A policy has the same colour in all
//! figures. Figures depend on neither time nor host nor speed, so every run gives the same files.

pub mod arrivals;
pub(crate) mod compare;
pub mod over_time;

use crate::answer::detail;
use crate::chart::Chart;
use crate::chart::look::Look;
use crate::output::Output;
use crate::plan::TableKind;
use crate::results::{Results, RowResult, Table};
use crate::svg::{Colour, Dash};

/// Charts by the names of their SVG files.
#[derive(Debug)]
pub(crate) struct Charts(Vec<(String, Chart)>);

impl Charts {
    pub(crate) fn of(results: &Results) -> Self {
        let chart = |kind: FigureKind| Some((kind.file_name(), compare::chart(results, kind)?));
        Self(FigureKind::ALL.into_iter().filter_map(chart).collect())
    }

    pub(crate) fn figures(&self) -> Vec<Figure> {
        self.0.iter().map(|(name, chart)| Figure { name: name.clone(), svg: chart.svg() }).collect()
    }

    /// Makes the CSV and the PDFs of each.
    pub(crate) fn other_files(&self) -> impl Iterator<Item = Output> {
        self.0
            .iter()
            .flat_map(|(name, chart)| chart.files_beside_svg(name.trim_end_matches(".svg")))
    }
}

/// Figure with its file name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Figure {
    /// Name of the figure's file.
    pub name: String,
    /// Content of the file.
    pub svg: String,
}

/// Kind of figure, for code that decides where a figure goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FigureKind {
    /// Machines needed, as bars with whiskers.
    Machines(TableKind),
    /// Cumulative distribution of machine utilisation.
    Utilisation(TableKind),
    /// Machines by what is free on them.
    Free(TableKind),
    /// Machines needed at each usage ratio.
    Sweep,
}

impl FigureKind {
    /// All figures that a report can have.
    pub const ALL: [Self; 7] = [
        Self::Machines(TableKind::Limits),
        Self::Utilisation(TableKind::Limits),
        Self::Free(TableKind::Limits),
        Self::Machines(TableKind::Reclaimed),
        Self::Utilisation(TableKind::Reclaimed),
        Self::Free(TableKind::Reclaimed),
        Self::Sweep,
    ];

    /// Returns the name of the figure's file.
    #[must_use]
    pub fn file_name(self) -> String {
        match self {
            Self::Machines(table) => format!("machines-{}.svg", table.name()),
            Self::Utilisation(table) => format!("utilisation-{}.svg", table.name()),
            Self::Free(table) => format!("free-{}.svg", table.name()),
            Self::Sweep => "sweep.svg".to_owned(),
        }
    }
}

/// Draws all figures of the results.
#[must_use]
pub fn figures(results: &Results) -> Vec<Figure> {
    Charts::of(results).figures()
}

/// Colours of policies. A policy's colour follows from its name, so it is the same in all reports.
#[derive(Clone, Debug)]
pub struct Palette {}

impl Palette {
    /// Gives a colour to every policy in the results.
    #[must_use]
    pub fn of(_results: &Results) -> Self {
        Self {}
    }

    /// Returns the colour of a policy.
    #[must_use]
    pub fn colour(&self, policy: &str) -> Colour {
        Look::of_policy(policy).colour
    }

    /// Returns the dashes of a row's line: solid for the first row of its policy in the table.
    #[must_use]
    pub fn dash(table: &Table, row: &RowResult) -> Dash {
        let before = table.rows.iter().take_while(|other| other.id != row.id);
        Dash::nth(before.filter(|other| other.policy == row.policy).count())
    }
}

/// Returns the name of a row in one line: the policy, and the kind of requests if rows differ in
/// that.
#[must_use]
pub fn row_name(table: &Table, row: &RowResult) -> String {
    match detail(table.kind, row) {
        Some(what) => format!("{}, {what}", row.policy),
        None => row.policy.clone(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::tests::flags;
    use crate::run::example;
    use crate::svg::tests::assert_well_formed;

    #[test]
    fn all_figures_are_there_well_formed_small_and_the_same_every_time() {
        let results = Results::of(&example::run());
        let figures = figures(&results);
        let names: Vec<&str> = figures.iter().map(|figure| figure.name.as_str()).collect();
        let expected: Vec<String> = FigureKind::ALL.iter().map(|kind| kind.file_name()).collect();
        assert_eq!(names, expected);
        for figure in &figures {
            assert_well_formed(&figure.svg);
            assert!(figure.svg.len() < 200_000, "{}: {}", figure.name, figure.svg.len());
        }
        assert_eq!(super::figures(&Results::of(&example::run())), figures);
    }

    #[test]
    fn without_a_sweep_there_is_no_such_figure() {
        let mut flags = flags();
        flags.sweep = false;
        let figures = figures(&Results::of(&example::run_with(flags)));
        assert!(figures.iter().all(|figure| figure.name != FigureKind::Sweep.file_name()));
    }

    #[test]
    fn a_policy_has_one_colour_and_its_rows_different_dashes() {
        let results = Results::of(&example::run());
        let palette = Palette::of(&results);
        assert_eq!(palette.colour("kube-default"), Colour::Policy(2));
        let systems = &results.tables[1];
        let dashes: Vec<Dash> =
            systems.rows.iter().map(|row| Palette::dash(systems, row)).collect();
        assert_eq!(dashes, [Dash::Solid, Dash::Solid, Dash::Dashed]);
    }
}
