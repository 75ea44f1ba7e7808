//! The data, charts and tables of a report, and the files that they become.

use crate::chart::table::Table;
use crate::output::{Output, svgs};
use crate::plot::{Charts, Figure};

/// What an experiment returns apart from its page. Writing and verifying a report both start from it.
#[derive(Debug)]
pub(crate) struct Contents {
    /// The results as JSON and CSV.
    pub data: Vec<Output>,
    pub charts: Charts,
    pub tables: Vec<NamedTable>,
    /// Further files, such as the timings or the explorer.
    pub attachments: Vec<Output>,
}

/// A table for a paper, which is written as `NAME.tex`.
#[derive(Debug)]
pub(crate) struct NamedTable {
    pub name: String,
    pub table: Table,
}

/// The files of a report, without its page and its manifest.
#[derive(Debug)]
pub(crate) struct Drawn {
    /// All files, in the order of the manifest.
    pub outputs: Vec<Output>,
    /// The SVG files among them, which the page embeds.
    pub figures: Vec<Figure>,
}

impl Contents {
    /// Draws each chart as SVG, CSV and PDF, and each table as LaTeX.
    pub(crate) fn draw(self) -> Drawn {
        let figures = self.charts.figures();
        let mut outputs = self.data;
        outputs.extend(svgs(&figures));
        outputs.extend(self.charts.other_files());
        outputs.extend(self.tables.iter().map(|NamedTable { name, table }| table.latex(name)));
        outputs.extend(self.attachments);
        Drawn { outputs, figures }
    }
}
