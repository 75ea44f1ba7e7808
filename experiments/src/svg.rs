//! Small writer of SVG.
//!
//! In: shapes in pixels. Out: one SVG file, which can also be part of an HTML page. Colours are
//! given twice: as attributes for a light background, which every renderer understands, and as
//! classes, which a dark colour scheme overrides. Text is escaped and numbers are rounded. The same
//! shapes always give the same bytes.

use std::fmt::Write as _;

/// Height of text in the figures, in pixels.
pub(crate) const FONT_SIZE: f64 = 13.0;

/// Colour by its purpose.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Colour {
    /// Background of the figure.
    Ground,
    /// Main text and important lines.
    Ink,
    /// Explanatory text and lines.
    Muted,
    /// Grid lines.
    Grid,
    /// Areas that stay in the background.
    Shade,
    /// Colour that tells a policy from others, by the policy's index.
    Policy(usize),
}

/// Colours of policies, on a light and on a dark background. The first seven are Okabe and Ito's
/// without the yellow ("Color Universal Design", 2008), which is invisible on white; the eighth is a
/// grey. `chart::look` names them all.
const POLICY_COLOURS: [(&str, &str); 14] = [
    ("#0072b2", "#4ba3dd"),
    ("#d55e00", "#f08243"),
    ("#009e73", "#2fbf95"),
    ("#b8588f", "#d98ebb"),
    ("#c98a00", "#e8b340"),
    ("#3a9fd8", "#86ccf5"),
    ("#6a51a3", "#a894d6"),
    ("#6b7280", "#a3abb8"),
    ("#882255", "#d9739f"),
    ("#117733", "#5cc07a"),
    ("#332288", "#9b90f0"),
    ("#7f8c00", "#c2cf3d"),
    ("#8c510a", "#cf9a55"),
    ("#cc1122", "#ff6f77"),
];

/// Number of different colours for policies. Further policies begin again with the first.
pub(crate) const POLICY_COLOUR_COUNT: usize = POLICY_COLOURS.len();

impl Colour {
    /// Lists all colours, for the style sheet.
    fn all() -> impl Iterator<Item = Self> {
        [Self::Ground, Self::Ink, Self::Muted, Self::Grid, Self::Shade]
            .into_iter()
            .chain((0..POLICY_COLOUR_COUNT).map(Self::Policy))
    }

    /// Returns the colour for a light and for a dark background.
    #[must_use]
    pub(crate) fn values(self) -> (&'static str, &'static str) {
        match self {
            Self::Ground => ("#ffffff", "#15181d"),
            Self::Ink => ("#1c2128", "#e7eaee"),
            Self::Muted => ("#5a6470", "#a0a9b4"),
            Self::Grid => ("#e4e7eb", "#2c323a"),
            Self::Shade => ("#eef0f3", "#22272e"),
            Self::Policy(index) => POLICY_COLOURS[index % POLICY_COLOUR_COUNT],
        }
    }

    fn class(self) -> String {
        match self {
            Self::Ground => "ground".to_owned(),
            Self::Ink => "ink".to_owned(),
            Self::Muted => "muted".to_owned(),
            Self::Grid => "grid".to_owned(),
            Self::Shade => "shade".to_owned(),
            Self::Policy(index) => format!("p{}", index % POLICY_COLOUR_COUNT),
        }
    }

    fn fill(self) -> String {
        format!("class=\"f-{}\" fill=\"{}\"", self.class(), self.values().0)
    }

    fn stroke(self, width: f64) -> String {
        format!(
            "class=\"s-{}\" stroke=\"{}\" stroke-width=\"{}\" fill=\"none\"",
            self.class(),
            self.values().0,
            Number(width)
        )
    }
}

/// Position of a text relative to its point.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Anchor {
    /// The text begins at the point.
    Start,
    /// The middle of the text is at the point.
    Middle,
    /// The text ends at the point.
    End,
}

/// Look of a text.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TextStyle {
    /// Colour of the text.
    pub colour: Colour,
    /// Height in pixels.
    pub size: f64,
    /// Whether it is bold.
    pub bold: bool,
    /// Position relative to the text's point.
    pub anchor: Anchor,
}

/// A point, in pixels from the upper left.
pub(crate) type Point = (f64, f64);

/// Rectangle, in pixels.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Area {
    /// Left edge.
    pub x: f64,
    /// Upper edge.
    pub y: f64,
    /// Width.
    pub width: f64,
    /// Height.
    pub height: f64,
}

/// Figure that is being drawn.
#[derive(Clone, Debug)]
pub(crate) struct Svg {
    width: f64,
    height: f64,
    title: String,
    description: String,
    body: String,
}

impl Svg {
    /// Begins an empty figure of this size. Screen readers read title and description out.
    #[must_use]
    pub(crate) fn new(width: f64, height: f64, title: &str, description: &str) -> Self {
        let (title, description) = (title.to_owned(), description.to_owned());
        let mut svg = Self { width, height, title, description, body: String::new() };
        svg.rectangle(Area { x: 0.0, y: 0.0, width, height }, Colour::Ground, 1.0);
        svg
    }

    /// Draws a filled rectangle.
    pub(crate) fn rectangle(&mut self, area: Area, colour: Colour, opacity: f64) {
        let _ = writeln!(
            self.body,
            "<rect x=\"{}\" y=\"{}\" width=\"{}\" height=\"{}\" {}{}/>",
            Number(area.x),
            Number(area.y),
            Number(area.width.max(0.0)),
            Number(area.height.max(0.0)),
            colour.fill(),
            opacity_attribute(opacity)
        );
    }

    /// Draws the lines of a path, with these lengths of dashes and gaps.
    pub(crate) fn stroke(&mut self, path: &str, colour: Colour, width: f64, dash: &[f64]) {
        let dash: Vec<String> = dash.iter().map(|&length| Number(length).to_string()).collect();
        let dash = if dash.is_empty() {
            String::new()
        } else {
            format!(" stroke-dasharray=\"{}\"", dash.join(" "))
        };
        let _ = writeln!(
            self.body,
            "<path d=\"{path}\" {} stroke-linejoin=\"round\"{dash}/>",
            colour.stroke(width)
        );
    }

    /// Draws a filled path; `path` is the attribute `d`.
    pub(crate) fn path(&mut self, path: &str, colour: Colour, opacity: f64) {
        let _ = writeln!(
            self.body,
            "<path d=\"{path}\" {}{}/>",
            colour.fill(),
            opacity_attribute(opacity)
        );
    }

    /// Writes a line of text, turned by `degrees` around `at`.
    pub(crate) fn text_turned(&mut self, at: Point, text: &str, style: TextStyle, degrees: f64) {
        let anchor = match style.anchor {
            Anchor::Start => "",
            Anchor::Middle => " text-anchor=\"middle\"",
            Anchor::End => " text-anchor=\"end\"",
        };
        let weight = if style.bold { " font-weight=\"600\"" } else { "" };
        let turn = if degrees == 0.0 {
            String::new()
        } else {
            format!(" transform=\"rotate({} {} {})\"", Number(degrees), Number(at.0), Number(at.1))
        };
        let _ = writeln!(
            self.body,
            "<text x=\"{}\" y=\"{}\" font-size=\"{}\" {}{anchor}{weight}{turn}>{}</text>",
            Number(at.0),
            Number(at.1),
            Number(style.size),
            style.colour.fill(),
            escape(text)
        );
    }

    /// Ends the figure and returns its file.
    #[must_use]
    pub(crate) fn finish(self) -> String {
        let mut dark = String::new();
        for colour in Colour::all() {
            let (class, value) = (colour.class(), colour.values().1);
            let _ = write!(dark, ".f-{class}{{fill:{value}}}.s-{class}{{stroke:{value}}}");
        }
        let (width, height) = (Number(self.width), Number(self.height));
        let (title, description) = (escape(&self.title), escape(&self.description));
        format!(
            "<svg xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"0 0 {width} {height}\" \
             width=\"{width}\" height=\"{height}\" role=\"img\" aria-label=\"{title}\" \
             font-family=\"system-ui, -apple-system, 'Segoe UI', 'Helvetica Neue', Arial, sans-serif\">\n\
             <title>{title}</title>\n<desc>{description}</desc>\n\
             <style>@media (prefers-color-scheme: dark) {{{dark}}}</style>\n{}</svg>\n",
            self.body
        )
    }
}

fn opacity_attribute(opacity: f64) -> String {
    if opacity >= 1.0 { String::new() } else { format!(" opacity=\"{}\"", Number(opacity)) }
}

/// Escapes the characters that have a meaning in XML.
#[must_use]
pub(crate) fn escape(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for c in text.chars() {
        match c {
            '&' => escaped.push_str("&amp;"),
            '<' => escaped.push_str("&lt;"),
            '>' => escaped.push_str("&gt;"),
            '"' => escaped.push_str("&quot;"),
            // XML allows none of these, not even as references.
            c if c.is_control() || matches!(c, '\u{fffe}' | '\u{ffff}') => escaped.push(' '),
            c => escaped.push(c),
        }
    }
    escaped
}

/// Number with at most two decimals and no trailing zeros.
struct Number(f64);

impl std::fmt::Display for Number {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let text = format!("{:.2}", self.0);
        let text = text.trim_end_matches('0').trim_end_matches('.');
        f.write_str(if text == "-0" { "0" } else { text })
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    /// Panics unless every element is closed in order and every attribute is quoted.
    pub(crate) fn assert_well_formed(xml: &str) {
        let mut open: Vec<&str> = Vec::new();
        let mut rest = xml;
        while let Some(start) = rest.find('<') {
            assert!(!rest[..start].contains('>'), "stray > in {:?}", &rest[..start]);
            let end = start + rest[start..].find('>').expect("a tag ends");
            let tag = &rest[start + 1..end];
            assert!(tag.matches('"').count().is_multiple_of(2), "{tag}");
            if let Some(name) = tag.strip_prefix('/') {
                assert_eq!(open.pop(), Some(name), "closed out of order");
            } else if !tag.ends_with('/') {
                open.push(tag.split_whitespace().next().expect("a tag has a name"));
            }
            rest = &rest[end + 1..];
        }
        assert!(open.is_empty(), "left open: {open:?}");
        assert!(!xml.contains("NaN") && !xml.contains("inf\""), "a coordinate is no number");
    }

    #[test]
    fn a_figure_is_well_formed_whatever_the_text() {
        let mut svg = Svg::new(100.0, 50.0, "a < b & \"c\"", "it's > so\u{7}");
        let style = TextStyle {
            colour: Colour::Policy(POLICY_COLOUR_COUNT + 1),
            size: 12.0,
            bold: true,
            anchor: Anchor::End,
        };
        svg.text_turned((1.0, 2.0), "<script>", style, -90.0);
        svg.path("M0 0h1v1z", Colour::Shade, 0.5);
        let text = svg.finish();
        assert_well_formed(&text);
        assert!(text.contains("&lt;script&gt;"));
        assert!(text.contains("\"f-p1\""), "the colours of policies repeat");
    }

    #[test]
    fn numbers_are_short() {
        let check = |value, expected| assert_eq!(Number(value).to_string(), expected);
        check(1.0, "1");
        check(0.126, "0.13");
        check(10.0, "10");
        check(-0.001, "0");
        check(2.5, "2.5");
    }
}
