//! Tables for papers: LaTeX with `booktabs`, in which every name stays text.

use serde::Serialize;

use crate::output::Output;

/// Most characters in a line of a column's head.
const HEAD_MAX: usize = 12;

/// Widths of a column and of the page in ACM's and USENIX's templates, and of the narrowest note; in pt.
const COLUMN: f64 = 240.0;
const PAGE: f64 = 504.0;
const NOTE_MIN: f64 = 170.0;

/// LaTeX's names of the small Greek letters, in the order of Unicode. Omicron is a Latin o there.
const GREEK: &str = "alpha beta gamma delta epsilon zeta eta theta iota kappa lambda mu nu xi o pi rho varsigma sigma tau upsilon phi chi psi omega";

/// A size of text in a paper of 10 pt, with the room on each side of a table's column.
#[derive(Clone, Copy, Debug)]
struct Size {
    command: &'static str,
    /// Computer Modern's em, which is wider than that of Times or Libertine.
    em: f64,
    padding: f64,
}

/// The sizes that are tried in turn.
const SIZES: [Size; 3] = [
    Size { command: "", em: 10.0, padding: 6.0 },
    Size { command: "\\small", em: 9.25, padding: 4.0 },
    Size { command: "\\footnotesize", em: 8.5, padding: 3.0 },
];

/// A table of formatted values.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub(crate) struct Table {
    /// Heads of the columns.
    pub columns: Vec<String>,
    /// Number of columns at the left that name the row. The others hold numbers.
    pub name_count: usize,
    /// The rows.
    pub rows: Vec<Vec<String>>,
    /// What is printed below, such as the meaning of intervals.
    pub note: String,
    /// For each of the first rows, the columns in which it has the best value.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) winners: Vec<Vec<usize>>,
    /// The names of the rows and columns that are about the user's own policies.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) highlighted: Vec<String>,
}

impl Table {
    /// Makes a table without rows.
    #[must_use]
    pub(crate) fn new(name_count: usize, columns: impl IntoIterator<Item: Into<String>>) -> Self {
        Self {
            columns: columns.into_iter().map(Into::into).collect(),
            name_count,
            ..Self::default()
        }
    }

    /// Formats the table for a terminal.
    #[must_use]
    pub(crate) fn text(&self) -> String {
        let printable = |cell: &String, is_winner: bool| {
            let mark = if self.highlighted.contains(cell) {
                "▶ "
            } else if is_winner {
                "★ "
            } else {
                ""
            };
            format!("{mark}{}", cell.replace(char::is_control, " "))
        };
        let mut shown = terminal::table(self.columns.iter().map(|head| printable(head, false)));
        shown.add_rows(self.formatted_rows(printable));
        shown.to_string()
    }

    /// Formats each cell, given whether it is a winner.
    fn formatted_rows(
        &self,
        format: impl Fn(&String, bool) -> String,
    ) -> impl Iterator<Item = Vec<String>> {
        self.rows.iter().enumerate().map(move |(row, cells)| {
            let is_winner =
                |column| self.winners.get(row).is_some_and(|columns| columns.contains(&column));
            cells.iter().enumerate().map(|(column, cell)| format(cell, is_winner(column))).collect()
        })
    }

    fn heads(&self) -> impl Iterator<Item = Vec<String>> {
        self.columns.iter().map(|head| lines(head, |line| line.chars().count() <= HEAD_MAX))
    }

    /// Estimates the width in pt, from above.
    fn width(&self, size: Size) -> f64 {
        let of_column = |(at, head): (usize, Vec<String>)| {
            let cells = self.rows.iter().filter_map(|row| row.get(at));
            cells.chain(&head).map(|it| width_em(it)).fold(0.0, f64::max) * size.em
        };
        let between = 2.0 * size.padding * self.columns.len().saturating_sub(1) as f64;
        self.heads().enumerate().map(of_column).sum::<f64>() + between
    }

    /// Says where the table goes, if no size of text lets it fit a column.
    pub(crate) fn wideness(&self) -> Option<&'static str> {
        match self.width(SIZES[2]) {
            ..=COLUMN => None,
            ..=PAGE => Some("wider than a column of a paper: put it in a table*"),
            _ => Some("wider than a page: rotate it, or show fewer columns"),
        }
    }

    /// Makes `NAME.tex`: a `tabular` to `\input` in a float, in the largest size of text that fits.
    #[must_use]
    pub(crate) fn latex(&self, name: &str) -> Output {
        let room = if self.wideness().is_some() { PAGE } else { COLUMN };
        let size = SIZES.into_iter().find(|&it| self.width(it) <= room).unwrap_or(SIZES[2]);
        let sides: String = (0..self.columns.len())
            .map(|at| if at < self.name_count { 'l' } else { 'r' })
            .collect();
        let head = self.heads().zip(sides.chars()).map(|(lines, side)| {
            let text = lines.iter().map(|it| escape(it)).collect::<Vec<_>>().join("\\\\");
            match lines.len() {
                ..=1 => text,
                _ => format!("\\begin{{tabular}}[b]{{@{{}}{side}@{{}}}}{text}\\end{{tabular}}"),
            }
        });
        let underlined = |cell: &String, latex: String| {
            if self.highlighted.contains(cell) { format!("\\underline{{{latex}}}") } else { latex }
        };
        let head = head.zip(&self.columns).map(|(latex, column)| underlined(column, latex));
        let row = |cells: Vec<String>| format!("{} \\\\\n", cells.join(" & "));
        let body = self
            .formatted_rows(|cell, is_winner| {
                if is_winner {
                    format!("\\textbf{{{}}}", escape(cell))
                } else {
                    underlined(cell, escape(cell))
                }
            })
            .map(row);
        let note_em = self.width(size).clamp(NOTE_MIN, room) / SIZES[2].em;
        let note = lines(&self.note, |line| width_em(line) <= note_em).into_iter().map(|line| {
            let (count, line) = (self.columns.len(), escape(&line));
            row(vec![format!("\\multicolumn{{{count}}}{{@{{}}l@{{}}}}{{\\footnotesize {line}}}")])
        });
        let tabular = format!(
            "\\begin{{tabular}}{{@{{}}{sides}@{{}}}}\n\\toprule\n{}\\midrule\n{}\\bottomrule\n{}\\end{{tabular}}",
            row(head.collect()),
            body.collect::<String>(),
            note.collect::<String>(),
        );
        let sized = match size {
            Size { command: "", .. } => tabular,
            Size { command, padding, .. } => {
                format!("{{{command}\\setlength{{\\tabcolsep}}{{{padding}pt}}%\n{tabular}}}")
            }
        };
        let wide = self.wideness().map(|it| format!("% This table is {it}.\n")).unwrap_or_default();
        let text = format!("% Needs \\usepackage{{booktabs}}.\n{wide}{sized}\n");
        Output::fixed(format!("{name}.tex"), text.into_bytes())
    }
}

/// Names those who saw the future, for a note.
pub(crate) fn oracles_are(names: &str) -> String {
    format!("Oracle (knows true run times): {names}.")
}

/// Makes `NAME.caption.tex`, a text to `\input` in a caption.
pub(crate) fn caption_file(name: &str, text: &str) -> Output {
    let text = format!("{}%\n", escape(&text.replace(" %", "\u{a0}%")));
    Output::fixed(format!("{name}.caption.tex"), text.into_bytes())
}

/// Estimates the width of a text in Computer Modern, from above.
fn width_em(text: &str) -> f64 {
    let of = |character: char| match character {
        '\u{a0}' => 0.17,
        'i' | 'l' | '.' | ',' | '[' | ']' => 0.28,
        ' ' | '-' | 'f' | 'j' => 0.34,
        'r' | 's' | 't' | '(' | ')' | ':' | ';' => 0.4,
        'c' | 'e' | 'z' => 0.45,
        '0'..='9' | 'a' | 'g' | 'o' | '*' | '/' | '–' => 0.5,
        'm' | '%' => 0.84,
        'M' | 'W' | '—' => 1.03,
        'w' => 0.73,
        'a'..='z' | 'à'..='ÿ' => 0.56,
        _ if escape(&character.to_string()).contains("[U+") => 4.6,
        _ => 0.79,
    };
    text.chars().map(of).sum()
}

/// Breaks a text at spaces into lines that fit.
fn lines(text: &str, fits: impl Fn(&str) -> bool) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    for word in text.split(' ').filter(|word| !word.is_empty()) {
        match lines.last_mut() {
            Some(line) if fits(&format!("{line} {word}")) => *line += &format!(" {word}"),
            _ => lines.push(word.to_owned()),
        }
    }
    lines
}

/// Returns LaTeX that prints a text as it is, under pdfLaTeX with no further package. Symbols come from the
/// fonts for mathematics: those for text are bitmaps unless cm-super is installed, and publishers refuse them.
fn escape(text: &str) -> String {
    let mut escaped = String::new();
    for character in text.chars() {
        let meant = match character {
            '&' | '%' | '#' | '_' | '{' | '}' => format!("\\{character}"),
            '\\' => "\\textbackslash{}".to_owned(),
            '~' => "\\textasciitilde{}".to_owned(),
            '^' => "\\textasciicircum{}".to_owned(),
            '<' | '>' | '|' => format!("${character}$"),
            '"' => "\\texttt{\\char34}".to_owned(),
            // After `\\`, the first two would be read as arguments. The others form ligatures.
            '[' | '*' | '`' | '\'' => format!("{{{character}}}"),
            '-' if escaped.ends_with('-') => "{}-".to_owned(),
            '\u{a0}' => "\\,".to_owned(),
            '−' => "$-$".to_owned(),
            '±' => "$\\pm$".to_owned(),
            '$' => "$\\mathdollar$".to_owned(),
            '§' => "$\\mathsection$".to_owned(),
            'µ' => "$\\mu$".to_owned(),
            'Δ' => "$\\Delta$".to_owned(),
            'ο' => "$o$".to_owned(),
            'α'..='ω' => {
                let name = GREEK.split(' ').nth(character as usize - 'α' as usize);
                format!("$\\{}$", name.unwrap_or_default())
            }
            '·' => "$\\cdot$".to_owned(),
            '≤' => "$\\leq$".to_owned(),
            '≥' => "$\\geq$".to_owned(),
            '†' => "\\dag{}".to_owned(),
            '≈' => "$\\approx$".to_owned(),
            '÷' => "$\\div$".to_owned(),
            '×' => "$\\times$".to_owned(),
            _ if character.is_control() => " ".to_owned(),
            // These Latin letters and quotes need the font encoding T1.
            'Ð' | 'ð' | 'Þ' | 'þ' => format!("{{{}}}", code_point(character)),
            ' '..='~' | 'À'..='ÿ' | '–' | '—' | '‘' | '’' | '“' | '”' => {
                character.to_string()
            }
            _ => format!("{{{}}}", code_point(character)),
        };
        escaped.push_str(&meant);
    }
    escaped
}

/// Spells a character that cannot be printed.
pub(super) fn code_point(character: char) -> String {
    format!("[U+{:04X}]", u32::from(character))
}

/// Returns a name for a CSV file, such that no spreadsheet takes it for a formula.
pub(crate) fn text(name: &str) -> String {
    let mut text = name.to_owned();
    if name.parse::<f64>().is_err() {
        terminal::table::defuse(&mut text);
    }
    text
}
