//! Figures over plain series, and tables, for pages and papers.
//!
//! In: a [`Chart`] in the units of its data. Out: an SVG for pages, PDFs for one and for two columns of
//! a paper, and a CSV of what is drawn. Series differ in dashes, markers or hatching as well as in
//! colour, so they survive grey print. The same chart always gives the same bytes.
//!
//! - `scale`: from values to lengths, with ticks.
//! - `layout`: legend, panels and labels for one `medium`, without `collisions`; `marks`: the series in a panel.
//!   `look`: their colours and markers.
//! - `drawing`: the shapes that these make, and their SVG; `pdf`: their PDF.
//! - `data`: the CSV. [`table`]: tables as CSV and LaTeX.
//!
//! No plotting library is used: `plotters` writes no PDF without Cairo and has no hatching, and those
//! that convert their SVG bring some fifty crates. Libraries do write the PDF and subset its font.

mod collisions;
mod data;
mod drawing;
mod layout;
pub(crate) mod look;
mod marks;
mod medium;
#[cfg(feature = "pdf")]
mod pdf;
mod scale;
pub(crate) mod table;

use self::look::Choice;
use self::medium::Medium;
use self::table::caption_file;
use crate::output::Output;
use crate::svg::Colour;

/// Whether this build writes PDF: the Cargo feature `pdf`.
pub const HAS_PDF: bool = cfg!(feature = "pdf");

/// Endings of the files of a figure.
pub(crate) const ENDINGS: [&str; 5] = [".svg", ".csv", ".pdf", "-wide.pdf", ".caption.tex"];

/// Panels whose largest values differ by more than this factor get their own scales. Our choice.
const SPREAD_MAX: f64 = 20.0;

/// A figure.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Chart {
    /// Title, for screen readers and the PDF's properties. It is not drawn: papers have captions.
    pub title: String,
    /// The panels. Those with equal axes have equal scales.
    pub panels: Vec<Panel>,
    /// The scale of a heat map's shades.
    pub shade: Option<Axis>,
    /// What a reader has to know, such as the meaning of error bands. An SVG has it below the panels, and a PDF leaves it
    /// to the caption.
    pub note: String,
    /// The part of the note that stays in a PDF too, because the figure would mislead without it.
    pub(crate) warning: String,
}

/// A pair of axes with its series.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Panel {
    /// Title above it; may be empty.
    pub title: String,
    /// The horizontal axis.
    pub x: Axis,
    /// The vertical axis.
    pub y: Axis,
    /// What is drawn. Series of one name look alike in all panels.
    pub series: Vec<Series>,
}

/// An axis.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Axis {
    /// Label, with the unit.
    pub label: String,
    /// Whether it is logarithmic. Values up to 0 are then left out, and counted in the note.
    pub is_log: bool,
    /// Names of categories, which are at 0, 1 and so on; empty for an axis of numbers.
    pub categories: Vec<String>,
    /// Its ends, if the data does not decide them.
    pub range: [Option<f64>; 2],
    /// The only values that the data has, which are the ticks if they fit; may be empty.
    pub(crate) levels: Vec<f64>,
    /// Tells it from an otherwise equal axis, whose scale it then does not share.
    pub(crate) group: usize,
}

/// How a series is drawn.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mark {
    /// A line, with errors as a band.
    Line,
    /// A line that keeps each value up to the next point, as a CDF does.
    Steps,
    /// Markers, with errors as whiskers.
    Points,
    /// Bars on the axis of categories, with errors as whiskers.
    Bars,
    /// Horizontal bars over [`Datum::x_error`], one unit apart.
    Spans,
    /// Cells of this many thousandths of a unit, shaded by [`Datum::value`].
    Heat(u32),
    /// A vertical line at each x.
    VerticalRule,
    /// A horizontal line at each y.
    HorizontalRule,
}

/// Values that belong together.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Series {
    /// Name in the legend; may be empty.
    pub name: String,
    /// How it is drawn.
    pub mark: Mark,
    /// Its colour, if not that of its place in the legend.
    pub colour: Option<Colour>,
    /// Its values.
    pub data: Vec<Datum>,
    /// What is written after each bar or point in a row; may be empty.
    pub(crate) texts: Vec<String>,
    /// The number of its marker, dashes and hatching, if not that of its place in the legend.
    pub(crate) pattern: Option<usize>,
}

/// A point of a series.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) struct Datum {
    /// Horizontal value.
    pub x: f64,
    /// Vertical value.
    pub y: f64,
    /// Ends of an interval around x.
    pub x_error: Option<[f64; 2]>,
    /// Ends of an interval around y.
    pub y_error: Option<[f64; 2]>,
    /// The value of a heat map's cell, or that at which a bar begins instead of 0.
    pub value: Option<f64>,
    /// The look of a bar, where it is not that of its series.
    pub(crate) look: Choice,
}

impl Datum {
    /// Makes a point without errors.
    #[must_use]
    pub(crate) fn at(x: f64, y: f64) -> Self {
        Self { x, y, ..Self::default() }
    }
}

impl From<(f64, f64)> for Datum {
    fn from((x, y): (f64, f64)) -> Self {
        Self::at(x, y)
    }
}

impl Axis {
    /// Makes a linear axis.
    #[must_use]
    pub(crate) fn linear(label: impl Into<String>) -> Self {
        Self { label: label.into(), ..Self::default() }
    }

    /// Makes a logarithmic axis.
    #[cfg(test)]
    pub(crate) fn log(label: impl Into<String>) -> Self {
        Self { is_log: true, ..Self::linear(label) }
    }

    /// Makes an axis of categories.
    #[must_use]
    pub(crate) fn of(
        label: impl Into<String>,
        categories: impl IntoIterator<Item = String>,
    ) -> Self {
        Self { categories: categories.into_iter().collect(), ..Self::linear(label) }
    }
}

impl Series {
    /// Makes a series.
    #[must_use]
    pub(crate) fn new(
        name: impl Into<String>,
        mark: Mark,
        data: impl IntoIterator<Item: Into<Datum>>,
    ) -> Self {
        Self {
            name: name.into(),
            mark,
            colour: None,
            data: data.into_iter().map(Into::into).collect(),
            texts: Vec::new(),
            pattern: None,
        }
    }

    /// Returns the series in this colour.
    #[must_use]
    pub(crate) fn coloured(self, colour: Colour) -> Self {
        Self { colour: Some(colour), ..self }
    }

    /// Returns the series in the colour and with the marker of a policy.
    pub(crate) fn of_policy(self, name: &str) -> Self {
        self.with_look(Choice::of_policy(name))
    }

    pub(crate) fn with_look(self, Choice { colour, pattern }: Choice) -> Self {
        Self { colour, pattern, ..self }
    }

    const fn choice(&self) -> Choice {
        Choice { colour: self.colour, pattern: self.pattern }
    }
}

impl Panel {
    /// Makes a panel.
    #[must_use]
    pub(crate) fn new(
        title: impl Into<String>,
        x: Axis,
        y: Axis,
        series: impl IntoIterator<Item = Series>,
    ) -> Self {
        Self { title: title.into(), x, y, series: series.into_iter().collect() }
    }

    const fn axis(&self, is_y: bool) -> &Axis {
        if is_y { &self.y } else { &self.x }
    }

    /// Returns the largest amount along an axis.
    fn magnitude(&self, is_y: bool) -> f64 {
        let across = if is_y { Mark::VerticalRule } else { Mark::HorizontalRule };
        let data = self.series.iter().filter(|it| it.mark != across).flat_map(|it| &it.data);
        data.map(|it| if is_y { it.y } else { it.x }.abs()).fold(0.0, f64::max)
    }
}

impl Chart {
    /// Makes a chart of several panels.
    #[must_use]
    pub(crate) fn new(title: impl Into<String>, panels: impl IntoIterator<Item = Panel>) -> Self {
        Self { title: title.into(), panels: panels.into_iter().collect(), ..Self::default() }
    }

    /// Makes a chart of one panel.
    #[cfg(test)]
    pub(crate) fn single(x: Axis, y: Axis, series: impl IntoIterator<Item = Series>) -> Self {
        Self::new(format!("{} over {}", y.label, x.label), [Panel::new("", x, y, series)])
    }

    /// Gives panels their own scale along an axis that they share: always with `is_forced`, and else if one
    /// panel's values would vanish beside another's. Returns whether any has got one.
    pub(crate) fn part_scales(&mut self, is_y: bool, is_forced: bool) -> bool {
        let is_parted = |panel: &Panel| {
            let axis = panel.axis(is_y);
            let sharing = self.panels.iter().filter(|it| it.axis(is_y) == axis);
            let sizes: Vec<f64> = sharing.map(|it| it.magnitude(is_y)).collect();
            let dwarfs = |&large: &f64| sizes.iter().any(|&it| it > 0.0 && large > SPREAD_MAX * it);
            let is_free = axis.categories.is_empty() && axis.range[1].is_none() && sizes.len() > 1;
            is_free && (is_forced || !axis.is_log && sizes.iter().any(dwarfs))
        };
        let parted: Vec<bool> = self.panels.iter().map(is_parted).collect();
        for (index, panel) in self.panels.iter_mut().enumerate().filter(|it| parted[it.0]) {
            if is_y { &mut panel.y } else { &mut panel.x }.group = index + 1;
        }
        parted.contains(&true)
    }

    /// Draws the chart for a page, light or dark.
    #[must_use]
    pub(crate) fn svg(&self) -> String {
        layout::draw(self, &self.note, &Medium::SCREEN).svg(&self.title, &self.note)
    }

    /// Makes `NAME.svg`, `NAME.csv`, and with [`HAS_PDF`] `NAME.pdf` for one column and `NAME-wide.pdf` for two.
    /// A note becomes `NAME.caption.tex`.
    #[must_use]
    pub(crate) fn files(&self, name: &str) -> Vec<Output> {
        [vec![self.svg_file(name)], self.files_beside_svg(name)].concat()
    }

    pub(crate) fn files_beside_svg(&self, name: &str) -> Vec<Output> {
        let caption = (self.note != self.warning).then(|| caption_file(name, &self.note));
        [vec![self.csv_file(name)], self.pdf_files(name, &self.warning), Vec::from_iter(caption)]
            .concat()
    }

    pub(crate) fn svg_file(&self, name: &str) -> Output {
        Output::fixed(format!("{name}.svg"), self.svg().into_bytes())
    }

    pub(crate) fn csv_file(&self, name: &str) -> Output {
        Output::fixed(format!("{name}.csv"), data::csv(self))
    }

    /// Makes the PDFs, with a `note` below the panels.
    #[cfg(feature = "pdf")]
    pub(crate) fn pdf_files(&self, name: &str, note: &str) -> Vec<Output> {
        let file = |(end, medium)| {
            let bytes = pdf::write(&layout::draw(self, note, &medium), &self.title);
            Output::fixed(format!("{name}{end}.pdf"), bytes)
        };
        [("", pdf::COLUMN), ("-wide", pdf::TWO_COLUMNS)].map(file).into()
    }

    #[cfg(not(feature = "pdf"))]
    pub(crate) const fn pdf_files(&self, _: &str, _: &str) -> Vec<Output> {
        Vec::new()
    }
}

#[cfg(test)]
mod tests;
