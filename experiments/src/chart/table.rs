//! Tables for papers: LaTeX with `booktabs`, in which every name stays text.

use serde::Serialize;

use crate::output::Output;

/// Most characters in a line of a column's head, and of the note. The table then fits a column of a paper.
const HEAD_MAX: usize = 12;
const NOTE_MAX: usize = 58;

/// A table of formatted values.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Table {
    /// Heads of the columns.
    pub columns: Vec<String>,
    /// Number of columns at the left that name the row. The others hold numbers.
    pub name_count: usize,
    /// The rows.
    pub rows: Vec<Vec<String>>,
    /// What is printed below, such as the meaning of intervals.
    pub note: String,
}

impl Table {
    /// Makes a table without rows.
    #[must_use]
    pub fn new(name_count: usize, columns: impl IntoIterator<Item: Into<String>>) -> Self {
        Self {
            columns: columns.into_iter().map(Into::into).collect(),
            name_count,
            ..Self::default()
        }
    }

    /// Formats the table for a terminal.
    #[must_use]
    pub fn text(&self) -> String {
        let printable = |row: &Vec<String>| -> Vec<String> {
            row.iter().map(|cell| cell.replace(char::is_control, " ")).collect()
        };
        let mut shown = terminal::table(printable(&self.columns));
        shown.add_rows(self.rows.iter().map(printable));
        shown.to_string()
    }

    /// Makes `NAME.tex`: a `tabular` to `\input` in a float.
    #[must_use]
    pub fn latex(&self, name: &str) -> Output {
        let sides: String = (0..self.columns.len())
            .map(|at| if at < self.name_count { 'l' } else { 'r' })
            .collect();
        let head = self.columns.iter().zip(sides.chars()).map(|(head, side)| {
            match &lines(head, HEAD_MAX)[..] {
                [line] => line.clone(),
                lines => format!(
                    "\\begin{{tabular}}[b]{{@{{}}{side}@{{}}}}{}\\end{{tabular}}",
                    lines.join("\\\\")
                ),
            }
        });
        let row = |cells: Vec<String>| format!("{} \\\\\n", cells.join(" & "));
        let body =
            self.rows.iter().map(|cells| row(cells.iter().map(|cell| escape(cell)).collect()));
        let note = lines(&self.note, NOTE_MAX).into_iter().map(|line| {
            row(vec![format!(
                "\\multicolumn{{{}}}{{@{{}}l@{{}}}}{{\\footnotesize {line}}}",
                self.columns.len()
            )])
        });
        let text = format!(
            "% Needs \\usepackage{{booktabs}}.\n\\begin{{tabular}}{{@{{}}{sides}@{{}}}}\n\\toprule\n{}\\midrule\n{}\\bottomrule\n{}\\end{{tabular}}\n",
            row(head.collect()),
            body.collect::<String>(),
            note.collect::<String>(),
        );
        Output::fixed(format!("{name}.tex"), text.into_bytes())
    }
}

/// Breaks a text at spaces, and escapes each line.
fn lines(text: &str, most: usize) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    for word in text.split(' ').filter(|word| !word.is_empty()) {
        match lines.last_mut() {
            Some(line) if line.chars().count() + 1 + word.chars().count() <= most => {
                *line += &format!(" {word}")
            }
            _ => lines.push(word.to_owned()),
        }
    }
    lines.iter().map(|line| escape(line)).collect()
}

/// Returns LaTeX that prints a text as it is, under pdfLaTeX with no further package.
fn escape(text: &str) -> String {
    let mut escaped = String::new();
    for character in text.chars() {
        let meant = match character {
            '&' | '%' | '$' | '#' | '_' | '{' | '}' => format!("\\{character}"),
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
            '≥' => "$\\geq$".to_owned(),
            '÷' => "$\\div$".to_owned(),
            '×' => "$\\times$".to_owned(),
            _ if character.is_control() => " ".to_owned(),
            // These Latin letters and quotes need the font encoding T1.
            'Ð' | 'ð' | 'Þ' | 'þ' => format!("{{{}}}", code_point(character)),
            ' '..='~' | 'À'..='ÿ' | '–' | '—' | '‘' | '’' | '“' | '”' | '§' | 'µ' => {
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
        fauxmaster::records::defuse(&mut text);
    }
    text
}
