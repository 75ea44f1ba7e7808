//! The chart of one resource over time: SVG that stretches to any width, with its labels in HTML.

use std::fmt::Write as _;

use client::show;
use maud::{Html, html};

use crate::history::{LINES, Point};
use crate::parts::{Resource, time};

/// Width and height in the units of paths.
const SIZE: u64 = 1_000;

/// Renders points, of which the last is the present.
pub(crate) fn chart(resource: &Resource, points: &[Point]) -> Html {
    let (Some(first), Some(last)) = (points.first(), points.last()) else { return html! {} };
    let span_ms = last.at.since_ms(first.at).max(1);
    let values: Vec<_> = points.iter().map(|point| point.values(resource.of)).collect();
    let top = values.iter().flatten().flatten().copied().max().unwrap_or(0);
    let path = |line: usize| {
        let (mut path, mut is_down) = (String::new(), false);
        for (point, values) in points.iter().zip(&values) {
            if let Some(value) = values[line] {
                let x = point.at.since_ms(first.at) * SIZE / span_ms;
                let y = SIZE.saturating_sub(value.saturating_mul(SIZE) / top.max(1));
                let _ = write!(path, "{}{x} {y}", if is_down { 'L' } else { 'M' });
                if points.len() == 1 {
                    let _ = write!(path, "H{SIZE}");
                }
            }
            is_down = values[line].is_some();
        }
        path
    };
    let line_count = if resource.is_measured { LINES.len() } else { LINES.len() - 1 };
    let now = last.values(resource.of);
    let amount = |value| resource.amount(value);
    let label = format!("{} over the last {}", resource.title, show::since(first.at, last.at));
    html! {
        figure.chart {
            figcaption { b { (resource.title) } span { "0 to " (amount(top)) } }
            svg viewBox={ "0 0 " (SIZE) " " (SIZE) } preserveAspectRatio="none" role="img" aria-label=(label) {
                @for (line, name) in LINES.iter().enumerate().take(line_count) { path class=(name) d=(path(line)) {} }
            }
            div.axis { span { (time(first.at)) " UTC" } span { "now" } }
            ul.key {
                @for (name, value) in LINES.iter().zip(now).take(line_count) {
                    li class=(name) { (name) " " b { (value.map_or_else(|| "unknown".to_owned(), amount)) } }
                }
            }
        }
    }
}
