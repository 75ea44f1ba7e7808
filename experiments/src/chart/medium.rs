//! Where a chart is shown, and how much room its texts take there.

use crate::svg::FONT_SIZE;

/// Widths of the characters from the space to `~` in DejaVu Sans, in hundredths of an em. A page has the reader's
/// font, and this is the widest of the common ones.
const WIDTHS: [u8; 95] = [
    32, 40, 46, 84, 64, 95, 78, 27, 39, 39, 50, 84, 32, 36, 32, 34, 64, 64, 64, 64, 64, 64, 64, 64,
    64, 64, 34, 34, 84, 84, 84, 53, 100, 68, 69, 70, 77, 63, 58, 77, 75, 29, 29, 66, 56, 86, 75,
    79, 60, 79, 69, 63, 61, 73, 68, 99, 69, 61, 69, 39, 34, 39, 84, 50, 50, 61, 63, 55, 63, 62, 35,
    63, 63, 28, 28, 58, 28, 97, 63, 61, 63, 63, 41, 52, 39, 63, 59, 82, 59, 59, 52, 64, 34, 64, 84,
];

/// A page or a column of a paper.
#[derive(Clone, Copy, Debug)]
pub(super) struct Medium {
    pub width: f64,
    /// Size of the text.
    pub em: f64,
    /// Height of the tallest panel, in em.
    pub panel_max: f64,
    /// Returns the width of a text in em.
    pub measure: fn(&str) -> f64,
}

fn on_screen(text: &str) -> f64 {
    let hundredths = |character: char| match character {
        ' '..='~' => WIDTHS[character as usize - ' ' as usize],
        '\u{a0}' | '’' => WIDTHS[0],
        // From here on, characters are square.
        '\u{2e80}'.. => 100,
        _ => 84,
    };
    text.chars().map(|it| f64::from(hundredths(it)) / 100.0).sum()
}

impl Medium {
    pub(super) const SCREEN: Self =
        Self { width: 960.0, em: FONT_SIZE, panel_max: 24.0, measure: on_screen };

    pub(super) fn width_of(&self, text: &str) -> f64 {
        (self.measure)(text) * self.em
    }

    pub(super) fn widest<'t>(&self, texts: impl IntoIterator<Item = &'t String>) -> f64 {
        texts.into_iter().map(|text| self.width_of(text)).fold(0.0, f64::max)
    }

    /// Breaks a text into lines: after spaces and hyphens, and anywhere in a word that is too long.
    pub(super) fn wrap(&self, text: &str, width: f64) -> Vec<String> {
        let mut lines: Vec<String> = Vec::new();
        for word in text.replace(" %", "\u{a0}%").split_inclusive([' ', '-', '/']) {
            let is_long = self.width_of(word.trim_end()) > width;
            for part in word.split_inclusive(|_| is_long) {
                match lines.last_mut() {
                    Some(line) if self.width_of(format!("{line}{part}").trim_end()) <= width => {
                        line.push_str(part)
                    }
                    _ => lines.push(part.to_owned()),
                }
            }
        }
        lines.into_iter().map(|line| line.trim_end().to_owned()).collect()
    }
}
