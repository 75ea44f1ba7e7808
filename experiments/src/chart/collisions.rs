//! Finds texts of a drawing that touch each other or leave the sheet.

use super::drawing::{Drawing, Shape};
use super::medium::Medium;
use crate::svg::Anchor;

/// How far letters reach above and below their base line, and the least room beside a text; in em.
const ASCENT: f64 = 0.76;
const DESCENT: f64 = 0.2;
const ROOM: f64 = 0.4;

/// What rounding may add to a length.
const SLACK: f64 = 0.01;

/// A text with its left and right, and its upper and lower edge.
type Extent<'a> = (&'a str, [f64; 2], [f64; 2]);

/// Describes the first collision.
pub(super) fn first(drawing: &Drawing, medium: &Medium) -> Option<String> {
    let (all, em) = (extents(drawing, medium), medium.em);
    let is_within = |[low, high]: [f64; 2], size: f64| low >= -SLACK && high <= size + SLACK;
    let gap = |a: [f64; 2], b: [f64; 2]| (a[0] - b[1]).max(b[0] - a[1]) + SLACK;
    for (index, &(text, x, y)) in all.iter().enumerate() {
        if !is_within(x, drawing.width) || !is_within(y, drawing.height) {
            return Some(format!("{text:?} is cut off at a width of {}", drawing.width));
        }
        let touches = |other: &&Extent<'_>| {
            // The lines of a turned label lie side by side.
            let is_turned = |y: [f64; 2]| (y[1] - y[0] - (ASCENT + DESCENT) * em).abs() > SLACK;
            let room = if is_turned(y) && is_turned(other.2) { 0.0 } else { ROOM * em };
            gap(x, other.1) < room && gap(y, other.2) < 0.0
        };
        if let Some((other, ..)) = all[..index].iter().find(touches) {
            return Some(format!("{text:?} touches {other:?} at a width of {}", drawing.width));
        }
    }
    None
}

fn extents<'a>(drawing: &'a Drawing, medium: &Medium) -> Vec<Extent<'a>> {
    let extent = |shape: &'a Shape| {
        let Shape::Text { at: (x, y), text, anchor, is_turned, .. } = shape else { return None };
        let length = medium.width_of(text);
        let before = match anchor {
            Anchor::Start => 0.0,
            Anchor::Middle => length / 2.0,
            Anchor::End => length,
        };
        let across = |base: f64| [base - ASCENT * medium.em, base + DESCENT * medium.em];
        (length > 0.0).then(|| match is_turned {
            true => (text.as_str(), across(*x), [y + before - length, y + before]),
            false => (text.as_str(), [x - before, x - before + length], across(*y)),
        })
    };
    drawing.shapes.iter().filter_map(extent).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn labels_that_touch_or_leave_the_sheet_are_found() {
        let found = |second_x: f64| {
            let mut drawing = Drawing { width: 100.0, height: 20.0, em: 13.0, shapes: Vec::new() };
            drawing.text((20.0, 15.0), "100", Anchor::Middle);
            drawing.text((second_x, 15.0), "0", Anchor::Middle);
            first(&drawing, &Medium::SCREEN).unwrap_or_default()
        };
        // The halves of the two are 16.6 px wide.
        assert_eq!(found(37.0), "\"0\" touches \"100\" at a width of 100");
        assert_eq!(found(45.0), "");
        assert_eq!(found(97.0), "\"0\" is cut off at a width of 100");
    }
}
