//! The template engine and the style sheet, which the pages of reports and the explorer share.

use minijinja::syntax::SyntaxConfig;
use minijinja::{AutoEscape, Environment, UndefinedBehavior};

use crate::number;

/// The figures' colours as CSS variables, for light and dark colour schemes. The live cell's page reads the same file.
const COLOURS: &str = include_str!("../../templates/colours.css");

/// Returns an engine that escapes every value, refuses unknown variables, and has filters that format numbers.
pub(crate) fn environment() -> Environment<'static> {
    let syntax = SyntaxConfig::builder()
        .trim_blocks(true)
        .lstrip_blocks(true)
        .keep_trailing_newline(true)
        .build()
        .expect("the delimiters are the default ones");
    let mut environment = Environment::new();
    environment.set_syntax(syntax);
    environment.set_auto_escape_callback(|_| AutoEscape::Html);
    environment.set_undefined_behavior(UndefinedBehavior::Strict);
    environment.add_filter("count", |value: u64| number::count(value));
    environment.add_filter("counted", |value: usize, noun: &str| number::counted(value, noun));
    environment.add_filter("decimal", number::decimal);
    environment.add_filter("percent", number::percent);
    environment.add_filter("share", number::share);
    environment.add_filter("signed_percent", number::signed_percent);
    environment
}

/// Returns the style sheet of all pages.
pub(crate) fn style() -> String {
    format!("{}\n{}", COLOURS.trim_end(), include_str!("../../templates/page.css"))
}

#[cfg(test)]
mod tests {
    use std::fmt::Write as _;

    use super::*;
    use crate::svg::{Colour, POLICY_COLOUR_COUNT};

    #[test]
    fn the_style_sheet_has_the_colours_of_the_figures() {
        let mut colours = vec![
            ("ground".to_owned(), Colour::Ground),
            ("ink".to_owned(), Colour::Ink),
            ("muted".to_owned(), Colour::Muted),
            ("rule".to_owned(), Colour::Grid),
            ("shade".to_owned(), Colour::Shade),
        ];
        colours.extend((0..POLICY_COLOUR_COUNT).map(|i| (format!("c{i}"), Colour::Policy(i))));
        let (mut light, mut dark, mut classes) = (String::new(), String::new(), String::new());
        for (name, colour) in &colours {
            let (on_light, on_dark) = colour.values();
            let _ = write!(light, "--{name}:{on_light};");
            let _ = write!(dark, "--{name}:{on_dark};");
        }
        for i in 0..POLICY_COLOUR_COUNT {
            let _ = write!(classes, ".c{i}{{--own:var(--c{i})}}");
        }
        let dark = format!("@media (prefers-color-scheme:dark){{:root{{{dark}}}}}");
        assert_eq!(COLOURS.trim_end(), format!(":root{{{light}}}\n{dark}\n{classes}"));
    }
}
