//! Figures, one file each, as SVG.
//!
//! In: [`Results`]. Out: a name and an SVG for each figure. A policy has the same colour in all
//! figures; rows of the same policy in a table differ by the dashes of their lines. Figures depend
//! on neither time nor host nor speed, so every run gives the same files.

pub mod arrivals;
pub mod over_time;

mod axis;
mod bars;
mod cdf;
pub(crate) mod lines;
mod scatter;
mod sweep;

use crate::answer::detail;
use crate::plan::TableKind;
use crate::results::{Results, RowResult, Table};
use crate::svg::{Colour, Dash, POLICY_COLOUR_COUNT};

/// Width of all figures, in pixels.
const WIDTH: f64 = 960.0;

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
    figures_in(results, &Palette::of(results))
}

pub(crate) fn figures_in(results: &Results, palette: &Palette) -> Vec<Figure> {
    let mut figures = Vec::new();
    for kind in FigureKind::ALL {
        let table = |wanted| results.tables.iter().find(|table| table.kind == wanted);
        let svg = match kind {
            FigureKind::Machines(wanted) => {
                table(wanted).map(|table| bars::draw(table, results.trace.machine_count, palette))
            }
            FigureKind::Utilisation(wanted) => table(wanted).map(|table| cdf::draw(table, palette)),
            FigureKind::Free(wanted) => table(wanted).map(|table| scatter::draw(table, palette)),
            FigureKind::Sweep => sweep::draw(results, palette),
        };
        figures.extend(svg.map(|svg| Figure { name: kind.file_name(), svg }));
    }
    figures
}

/// Colours of policies.
#[derive(Clone, Debug)]
pub struct Palette {
    /// By the index of their colour; empty for a colour that nobody has.
    policies: Vec<String>,
}

/// The policies that have a colour of their own on all pages, by its index. The control is grey.
const OWNERS: [&str; POLICY_COLOUR_COUNT] = [
    "borg-hybrid",
    "best-fit",
    "kube-default",
    "e-pvm",
    "kube-most-allocated",
    "borg-hybrid+optimizer",
    "fgd",
    "random-fit",
];

impl Palette {
    /// Gives a colour to every policy in the results.
    #[must_use]
    pub fn of(results: &Results) -> Self {
        Self::by_name(results.policies())
    }

    /// Gives the usual policies their own colours, and others those that are left over.
    pub(crate) fn by_name<'a>(names: impl IntoIterator<Item = &'a str>) -> Self {
        let names: Vec<&str> =
            names.into_iter().filter(|&name| name != replay::Scenario::RECORDED).collect();
        let mut others = names.iter().copied().filter(|name| !OWNERS.contains(name));
        let mut policies = OWNERS.map(|name| if names.contains(&name) { name } else { "" });
        // Those of the best known policies are taken last.
        for index in [6, 3, 4, 5, 7, 1, 2, 0] {
            if policies[index].is_empty() {
                policies[index] = others.next().unwrap_or_default();
            }
        }
        Self::in_order(policies.into_iter().chain(others))
    }

    /// Gives colours in turn, as the reports of released versions have them.
    pub(crate) fn in_order<'a>(names: impl IntoIterator<Item = &'a str>) -> Self {
        Self { policies: names.into_iter().map(str::to_owned).collect() }
    }

    /// Returns the colour of a policy, or that of the first policy if the name is not in the
    /// results.
    #[must_use]
    pub fn colour(&self, policy: &str) -> Colour {
        if policy == replay::Scenario::RECORDED {
            return Colour::Ink;
        }
        Colour::Policy(self.policies.iter().position(|name| name == policy).unwrap_or(0))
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
        let others = Palette::by_name(["kube-default", "mine", "borg-hybrid"]);
        assert_eq!(
            ["kube-default", "mine", "borg-hybrid"].map(|it| others.colour(it)),
            [2, 6, 0].map(Colour::Policy)
        );
        let systems = &results.tables[1];
        let dashes: Vec<Dash> =
            systems.rows.iter().map(|row| Palette::dash(systems, row)).collect();
        assert_eq!(dashes, [Dash::Solid, Dash::Solid, Dash::Dashed]);
    }
}
