//! Figures of the GPU experiment: a measure against the GPU demand that has arrived. Each policy
//! has a line, the mean over seeds, in a band from the lowest to the highest value of any seed.

use super::{Charts, Figure};
use crate::chart::{Axis, Chart, Datum, Mark, Series};
use crate::gpu::results::{GpuResults, Over, Point};
use crate::svg::Colour;

/// Percentage at which the figure of unallocated GPUs begins. Up to about here all policies place
/// everything.
const LATE_PERCENT: usize = 80;

/// Measure that a figure shows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Measure {
    /// Unallocated GPUs over capacity (figure 9a of the paper).
    Unallocated,
    /// Fragments over capacity (figure 7a of the paper).
    Fragments,
    /// Fragments over free GPUs (figure 7b of the paper).
    FragmentRate,
}

impl Measure {
    /// All measures.
    pub const ALL: [Self; 3] = [Self::Unallocated, Self::Fragments, Self::FragmentRate];

    /// Returns the name of the figure's file.
    #[must_use]
    pub fn file_name(self) -> String {
        match self {
            Self::Unallocated => "gpu-unallocated.svg",
            Self::Fragments => "gpu-fragments.svg",
            Self::FragmentRate => "gpu-fragment-rate.svg",
        }
        .to_owned()
    }

    /// Describes the figure for its caption.
    #[must_use]
    pub fn caption(self) -> &'static str {
        match self {
            Self::Unallocated => {
                "Unallocated GPUs as a share of the cell’s capacity. Lines are means over seeds; bands reach \
                 from the lowest to the highest value of any seed. Figure 9a of the paper shows medians \
                 and the middle half of the seeds instead."
            }
            Self::Fragments => {
                "Fragments as a share of the cell’s capacity. The lines begin above zero, because every \
                 free GPU counts as a fragment for tasks that need no GPU. Lower is better. \
                 This is figure 7a of the paper."
            }
            Self::FragmentRate => {
                "Fragments as a share of the free GPUs. At 100 % no typical task can use any free GPU. This \
                 is figure 7b of the paper."
            }
        }
    }

    fn axis_name(self) -> &'static str {
        match self {
            Self::Unallocated => "Unallocated GPUs (% of capacity)",
            Self::Fragments => "Fragments (% of capacity)",
            Self::FragmentRate => "Fragments (% of free GPUs)",
        }
    }

    /// Returns the measure at a point, in percent.
    fn of(self, point: &Point) -> Over {
        let percent = |over: &Over, from: f64, sign: f64| Over {
            mean: from + sign * over.mean * 100.0,
            min: from + sign * over.min * 100.0,
            max: from + sign * over.max * 100.0,
        };
        match self {
            Self::Unallocated => percent(&point.allocated, 100.0, -1.0),
            Self::Fragments => percent(&point.fragments, 0.0, 1.0),
            Self::FragmentRate => percent(&point.fragment_rate, 0.0, 1.0),
        }
    }

    fn first_percent(self, until: usize) -> usize {
        match self {
            Self::Unallocated => LATE_PERCENT.min(until),
            Self::Fragments | Self::FragmentRate => 0,
        }
    }
}

/// Draws all figures of the results.
#[must_use]
pub fn figures(results: &GpuResults) -> Vec<Figure> {
    charts(results).figures()
}

pub(crate) fn charts(results: &GpuResults) -> Charts {
    Charts(Measure::ALL.map(|measure| (measure.file_name(), chart(results, measure))).into())
}

fn chart(results: &GpuResults, measure: Measure) -> Chart {
    let until = results.method.until_percent as usize;
    let from = measure.first_percent(until);
    let series = results.rows.iter().map(|row| {
        let data = row.points[from..].iter().map(|point| {
            let Over { mean, min, max } = measure.of(point);
            Datum {
                y_error: Some([min.min(max), max.max(min)]),
                ..Datum::at(point.arrived_percent as f64, mean)
            }
        });
        Series::new(&row.policy, Mark::Line, data).of_policy(&row.policy)
    });
    // Everything that arrives is placed until nothing is free.
    let ideal = [from, 100, until].map(|at| (at as f64, 100_usize.saturating_sub(at) as f64));
    let ideal = Series::new("ideal", Mark::Line, ideal).coloured(Colour::Muted);
    Chart {
        note: "Lines: mean over the seeds. Shading: minimum to maximum.".to_owned(),
        ..Chart::single(
            Axis::linear("GPU demand that has arrived (% of capacity)"),
            Axis::linear(measure.axis_name()),
            series.chain((measure == Measure::Unallocated).then_some(ideal)),
        )
    }
}
