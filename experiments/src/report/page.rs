//! The page of a report: one HTML file that holds its style and figures, and loads nothing.
//!
//! In: a [`Page`] with an experiment's own content, and the report's [`Provenance`]. Out: HTML in the layout of
//! `templates/layout.html`. The macros in `templates/parts.html` show figures and tables.

use minijinja::Value;
use minijinja::value::Serde;
use serde::Serialize;

use super::Provenance;
use super::template::{environment, style};
use crate::output::{Output, PAGE};

/// The maximum length of a list of warnings, missing runs or input files on a page.
pub(crate) const LINES_MAX: usize = 20;

/// What an experiment shows on its page.
#[derive(Debug)]
pub(crate) struct Page {
    template: &'static str,
    values: Value,
    /// The warnings without which the results would mislead. The layout shows them below the title.
    pub warnings: Vec<String>,
    pub missing_runs: Vec<MissingRun>,
}

/// A run that has failed or is not finished.
#[derive(Debug, Serialize)]
pub(crate) struct MissingRun {
    pub name: String,
    pub reason: String,
}

impl Page {
    /// Makes a page from a template that extends `layout.html`. The fields of `values` are the template's variables.
    pub(crate) fn new(template: &'static str, values: &impl Serialize) -> Self {
        Self {
            template,
            values: Value::from(Serde(values)),
            warnings: Vec::new(),
            missing_runs: Vec::new(),
        }
    }

    fn html(&self, provenance: &Provenance<'_>) -> String {
        let mut environment = environment();
        environment.add_global("style", style());
        environment.add_global("lines_max", LINES_MAX);
        environment.add_global("provenance", Serde(provenance));
        environment.add_global("top_warnings", Serde(&self.warnings));
        environment.add_global("missing_runs", Serde(&self.missing_runs));
        environment
            .add_template("layout.html", include_str!("../../templates/layout.html"))
            .and_then(|()| {
                environment.add_template("parts.html", include_str!("../../templates/parts.html"))
            })
            .and_then(|()| environment.render_named_str(PAGE, self.template, self.values.clone()))
            .expect("the template fits its values, as the tests of each kind of report show")
    }

    /// Renders the page as the file `index.html`. It states times, so verification ignores it.
    pub(crate) fn output(&self, provenance: &Provenance<'_>) -> Output {
        let bytes = self.html(provenance).into_bytes();
        Output { name: PAGE.to_owned(), bytes, deterministic: false }
    }
}

/// A figure as the macro `figure` shows it.
#[derive(Debug, Serialize)]
pub(crate) struct ShownFigure {
    svg: String,
    /// The names of the files to which the caption links.
    files: Vec<String>,
}

impl ShownFigure {
    /// Shows a figure whose first file is the SVG. Returns `None` if there are no files.
    pub(crate) fn of_files(files: &[Output]) -> Option<Self> {
        Some(Self {
            svg: String::from_utf8_lossy(&files.first()?.bytes).into_owned(),
            files: files.iter().map(|file| file.name.clone()).collect(),
        })
    }
}
