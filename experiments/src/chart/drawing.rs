//! A chart as shapes, in pixels or points from the upper left.

use std::fmt::Write as _;

use crate::number::rounded;
use crate::svg::{Anchor, Colour, Point, Svg, TextStyle};

/// Something that is drawn.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Shape {
    /// Lines. `dash` has lengths of dashes and gaps in turn.
    Stroke { paths: Vec<Vec<Point>>, colour: Colour, width: f64, dash: Vec<f64> },
    /// Polygons.
    Fill { paths: Vec<Vec<Point>>, colour: Colour, opacity: f64 },
    /// A line of text; `at` is on its base line. Turned text is read from the bottom up.
    Text { at: Point, text: String, colour: Colour, anchor: Anchor, is_turned: bool },
}

/// All shapes of a chart.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Drawing {
    pub width: f64,
    pub height: f64,
    /// The size of all text, by which everything else is measured.
    pub em: f64,
    pub shapes: Vec<Shape>,
}

/// Returns the corners of a rectangle.
pub(super) fn rectangle((left, top): Point, (right, bottom): Point) -> Vec<Point> {
    vec![(left, top), (right, top), (right, bottom), (left, bottom)]
}

impl Drawing {
    /// Draws a line; its width and dashes are in em.
    pub(super) fn stroke(&mut self, path: Vec<Point>, colour: Colour, width: f64, dash: &[f64]) {
        let (width, dash) =
            (width * self.em, dash.iter().map(|it| it * self.em).collect::<Vec<_>>());
        match self.shapes.last_mut() {
            Some(Shape::Stroke { paths, colour: c, width: w, dash: d })
                if (*c, *w, &*d) == (colour, width, &dash) =>
            {
                paths.push(path);
            }
            _ => self.shapes.push(Shape::Stroke { paths: vec![path], colour, width, dash }),
        }
    }

    pub(super) fn fill(&mut self, path: Vec<Point>, colour: Colour, opacity: f64) {
        match self.shapes.last_mut() {
            Some(Shape::Fill { paths, colour: c, opacity: o }) if (*c, *o) == (colour, opacity) => {
                paths.push(path)
            }
            _ => self.shapes.push(Shape::Fill { paths: vec![path], colour, opacity }),
        }
    }

    pub(super) fn text(&mut self, at: Point, text: &str, anchor: Anchor) {
        self.shapes.push(Shape::Text {
            at,
            text: text.to_owned(),
            colour: Colour::Ink,
            anchor,
            is_turned: false,
        });
    }

    pub(super) fn svg(&self, title: &str, description: &str) -> String {
        let mut svg = Svg::new(self.width, self.height, title, description);
        for shape in &self.shapes {
            match shape {
                Shape::Stroke { paths, colour, width, dash } => {
                    svg.stroke(&data(paths, ""), *colour, *width, dash)
                }
                Shape::Fill { paths, colour, opacity } => {
                    svg.path(&data(paths, "z"), *colour, *opacity)
                }
                Shape::Text { at, text, colour, anchor, is_turned } => {
                    let style =
                        TextStyle { colour: *colour, size: self.em, bold: false, anchor: *anchor };
                    svg.text_turned(*at, text, style, if *is_turned { -90.0 } else { 0.0 });
                }
            }
        }
        svg.finish()
    }
}

/// Returns SVG's path data.
fn data(paths: &[Vec<Point>], end: &str) -> String {
    let mut data = String::new();
    for path in paths {
        for (index, &(x, y)) in path.iter().enumerate() {
            let _ = write!(
                data,
                "{}{} {}",
                if index == 0 { 'M' } else { ' ' },
                rounded(x, 1),
                rounded(y, 1)
            );
        }
        data.push_str(end);
    }
    data
}
