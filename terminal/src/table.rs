//! Tables.

use std::io::{self, IsTerminal};

pub use comfy_table::Table;
use comfy_table::{Cell, CellAlignment, presets};

/// Returns an empty table with lines, whose columns are right-aligned for numbers, except the first.
pub fn table<H: Into<Cell>>(header: impl IntoIterator<Item = H>) -> Table {
    let mut table = Table::new();
    table.load_style(presets::UTF8_FULL_CONDENSED).set_header(header);
    for column in table.column_iter_mut().skip(1) {
        column.set_cell_alignment(CellAlignment::Right);
    }
    table
}

/// Column of a list, with its heading.
#[derive(Clone, Copy, Debug)]
pub enum Column {
    /// Words, aligned left.
    Words(&'static str),
    /// Numbers, aligned right.
    Numbers(&'static str),
}

/// Draws a list: with lines on a terminal, plain for a pipe.
pub fn list(columns: &[Column], rows: impl IntoIterator<Item = Vec<String>>) -> String {
    draw(columns, rows, io::stdout().is_terminal())
}

fn draw(
    columns: &[Column],
    rows: impl IntoIterator<Item = Vec<String>>,
    is_terminal: bool,
) -> String {
    let parts = columns.iter().map(|column| match *column {
        Column::Words(name) => (name, CellAlignment::Left),
        Column::Numbers(name) => (name, CellAlignment::Right),
    });
    let mut table = table(parts.clone().map(|(name, _)| name));
    if !is_terminal {
        table.load_style(presets::NOTHING);
    }
    for (column, (_, alignment)) in table.column_iter_mut().zip(parts) {
        column.set_cell_alignment(alignment);
        if !is_terminal {
            column.set_padding((0, 2));
        }
    }
    table.add_rows(rows);
    let lines: Vec<String> = table.lines().map(|line| line.trim_end().to_owned()).collect();
    lines.join("\n")
}

/// Puts `'` before a text that a spreadsheet would take for a formula.
pub fn defuse(text: &mut String) {
    if text.starts_with(['=', '+', '-', '@', '\t', '\r']) {
        text.insert(0, '\'');
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pipe_gets_a_plain_list() {
        let rows =
            || [vec!["web".to_owned(), "3".to_owned()], vec!["b".to_owned(), "12".to_owned()]];
        let columns = [Column::Words("job"), Column::Numbers("tasks")];
        assert_eq!(draw(&columns, rows(), false), "job  tasks\nweb      3\nb       12");
        assert!(draw(&columns, rows(), true).contains('│'));
    }
}
