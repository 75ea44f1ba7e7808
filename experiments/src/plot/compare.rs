//! Figures and tables of a comparison by compaction.

use super::{FigureKind, row_name};
use crate::chart::table::Table as TextTable;
use crate::chart::{Axis, Chart, Datum, Mark, Panel, Series};
use crate::fill::{BIN_COUNT, Bin, CDF_STEPS};
use crate::number::{count, percent, share, signed_percent};
use crate::plan::TableKind;
use crate::results::{Machines, Results, RowResult, Table};
use crate::svg::Colour;

/// Returns a figure, if the results have what it shows.
pub(super) fn chart(results: &Results, kind: FigureKind) -> Option<Chart> {
    let table = |wanted| results.tables.iter().find(|table| table.kind == wanted);
    Some(match kind {
        FigureKind::Machines(of) => machines(table(of)?, results.trace.machine_count),
        FigureKind::Utilisation(of) => utilisation(table(of)?),
        FigureKind::Free(of) => free(table(of)?),
        FigureKind::Sweep if results.sweep.is_empty() => return None,
        FigureKind::Sweep => sweep(results, table(TableKind::Reclaimed)?),
    })
}

/// Returns the machines needed, for a paper.
pub(crate) fn table(table: &Table) -> TextTable {
    let mut text = TextTable::new(1, ["Policy", "Machines", "Over best", "Over bound"]);
    text.rows.extend(table.rows.iter().map(|row| {
        let [best, bound] =
            [row.overhead_over_best, row.gap_to_bound].map(|it| signed_percent(it, 1));
        vec![row_name(table, row), count(row.machines.p90), best, bound]
    }));
    text.note = format!("90th percentile of the trials, {}.", rules(table));
    text
}

const fn rules(table: &Table) -> &'static str {
    match table.kind {
        TableKind::Limits => "with tasks charged their limits",
        TableKind::Reclaimed => "with each system’s own queue and accounting",
    }
}

fn range(machines: &Machines) -> Option<[f64; 2]> {
    Some([machines.min as f64, machines.max as f64])
}

/// A bar begins at the lower bound, so that its length means something although the axis does not begin at 0.
fn machines(table: &Table, cell_size: usize) -> Chart {
    let bars = (0_u32..).zip(&table.rows).map(|(at, row)| {
        let (x_error, value) = (range(&row.machines), Some(row.lower_bound.p90 as f64));
        let bar = Datum { x_error, value, ..Datum::at(row.machines.p90 as f64, at.into()) };
        Series::new("", Mark::Bars, [bar]).of_policy(&row.policy)
    });
    let least = table.rows.iter().map(|row| row.lower_bound.p90).min().unwrap_or(0);
    let most = table.rows.iter().map(|row| row.machines.max).max().unwrap_or(0);
    // The cell's own size is shown only if the axis does not have to grow much for it.
    let is_near = cell_size + most >= 2 * least && cell_size + least <= 2 * most;
    let own = Series::new(
        format!("the cell itself: {}", count(cell_size)),
        Mark::VerticalRule,
        [(cell_size as f64, 0.0)],
    );
    let names = Axis::of("", table.rows.iter().map(|row| row_name(table, row)));
    let series = bars.chain(is_near.then(|| own.coloured(Colour::Muted)));
    Chart {
        title: format!("Machines needed per policy, {}", rules(table)),
        note: "Bars: from the lower bound to the 90th percentile. Whiskers: range of the trials."
            .to_owned(),
        ..Chart::single(Axis::linear("Machines needed"), names, series)
    }
}

fn utilisation(table: &Table) -> Chart {
    let panel = |name: &str, cdf: fn(&RowResult) -> &Vec<f64>| {
        let series = table.rows.iter().map(|row| {
            let point = |(step, share): (usize, &f64)| {
                (100.0 * step as f64 / CDF_STEPS as f64, 100.0 * share)
            };
            Series::new(row_name(table, row), Mark::Line, cdf(row).iter().enumerate().map(point))
                .of_policy(&row.policy)
        });
        Panel::new(
            name,
            Axis::percent("Allocated (% of the machine’s capacity)"),
            Axis::percent("Machines at or below (%)"),
            series,
        )
    };
    Chart::new(
        format!("Allocation of machines at the cell’s own size, {}", rules(table)),
        [panel("CPU", |row| &row.fill.cdf_cpu), panel("RAM", |row| &row.fill.cdf_ram)],
    )
}

fn free(table: &Table) -> Chart {
    let middle = |index: usize| 100.0 * (index as f64 + 0.5) / BIN_COUNT as f64;
    let panels = table.rows.iter().map(|row| {
        let stranded = |name| percent(row.pack.stranding.get(name).copied().unwrap_or(0.0), 1);
        let cell = |bin: &Bin| Datum {
            value: Some(bin.machine_count as f64),
            ..Datum::at(middle(bin.cpu_index), middle(bin.ram_index))
        };
        let width = u32::try_from(100_000 / BIN_COUNT).expect("a constant");
        let series = [
            Series::new("", Mark::Heat(width), row.fill.bins.iter().map(cell)),
            Series::new("nothing stranded", Mark::Line, [(0.0, 0.0), (100.0, 100.0)])
                .coloured(Colour::Muted),
        ];
        let title = format!(
            "{}; stranded: CPU\u{a0}{}, RAM\u{a0}{}",
            row_name(table, row),
            stranded("cpu"),
            stranded("ram")
        );
        Panel::new(title, Axis::percent("Free CPU (%)"), Axis::percent("Free RAM (%)"), series)
    });
    Chart {
        shade: Some(Axis::log("Machines in a square of 2 % × 2 %")),
        ..Chart::new(
            format!("Machines by free CPU and free RAM at the cell’s own size, {}", rules(table)),
            panels,
        )
    }
}

fn sweep(results: &Results, table: &Table) -> Chart {
    let series = table.rows.iter().map(|row| {
        let data = (0_u32..).zip(&results.sweep).map(|(at, point)| {
            // A row that charges limits ran once, because it does not depend on the ratio.
            let own = point.rows.iter().find(|other| other.id == row.id);
            let machines = own.map_or(&row.machines, |own| &own.machines);
            Datum { y_error: range(machines), ..Datum::at(at.into(), machines.p90 as f64) }
        });
        Series::new(row_name(table, row), Mark::Line, data).of_policy(&row.policy)
    });
    let ratios = results
        .sweep
        .iter()
        .map(|it| format!("{}, {}", share(it.usage_ratio_cpu), share(it.usage_ratio_ram)));
    Chart {
        note: "90th percentile. Shading: range of the trials.".to_owned(),
        ..Chart::single(
            Axis::of("Reservation / limit (CPU, RAM)", ratios),
            Axis::linear("Machines needed"),
            series,
        )
    }
}
