//! What a chart draws, as CSV.

use super::table::text;
use super::{Axis, Chart, Mark};
use crate::number::significant;

/// Returns a row for each point, in the units of the axes.
pub(super) fn csv(chart: &Chart) -> Vec<u8> {
    let mut writer = csv::Writer::from_writer(Vec::new());
    let mut write = |row: &[String]| writer.write_record(row).expect("memory does not refuse");
    write(
        &["panel", "series", "x", "y", "x_low", "x_high", "y_low", "y_high", "value"]
            .map(str::to_owned),
    );
    let number = |value: Option<f64>| {
        value.filter(|it| it.is_finite()).map_or_else(String::new, significant)
    };
    let on = |axis: &Axis, value: f64| {
        let mut categories = (0_u32..).map(f64::from).zip(&axis.categories);
        categories.find(|it| it.0 == value).map_or_else(|| number(Some(value)), |it| text(it.1))
    };
    for panel in &chart.panels {
        for series in &panel.series {
            for datum in &series.data {
                let [x_low, x_high, y_low, y_high] = [
                    (datum.x_error, 0),
                    (datum.x_error, 1),
                    (datum.y_error, 0),
                    (datum.y_error, 1),
                ]
                .map(|(ends, end)| number(ends.map(|ends| ends[end])));
                let x = if series.mark == Mark::HorizontalRule {
                    String::new()
                } else {
                    on(&panel.x, datum.x)
                };
                let y = if series.mark == Mark::VerticalRule {
                    String::new()
                } else {
                    on(&panel.y, datum.y)
                };
                write(&[
                    text(&panel.title),
                    text(&series.name),
                    x,
                    y,
                    x_low,
                    x_high,
                    y_low,
                    y_high,
                    number(datum.value),
                ]);
            }
        }
    }
    writer.into_inner().expect("memory does not refuse")
}
