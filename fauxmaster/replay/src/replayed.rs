//! A report with its warnings as values.

use std::ops::Deref;

use serde::{Deserialize, Serialize};
use warnings::Warning;

use crate::report::Report;

/// A finished replay. The released [`Report`] has only the sentences of its warnings, which this type keeps up to date.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(bound(deserialize = "'de: 'static"))]
pub struct Replayed {
    /// The report. Add warnings through [`Replayed::warn`], and not to its own list.
    pub report: Report,
    /// One warning for each sentence of the report.
    pub warnings: Vec<Warning>,
}

impl Replayed {
    /// Gives a report its warnings.
    pub(crate) fn new(mut report: Report, warnings: Vec<Warning>) -> Self {
        report.warnings = warnings::texts(&warnings);
        Self { report, warnings }
    }

    /// Returns what JSON output has of the replay: the keys of the report, and `warning_codes`.
    #[must_use]
    pub fn for_json(&self) -> impl Serialize {
        #[derive(Serialize)]
        struct WithCodes<'a> {
            #[serde(flatten)]
            report: &'a Report,
            warning_codes: &'a [Warning],
        }

        WithCodes { report: &self.report, warning_codes: &self.warnings }
    }

    /// Adds a warning after the others.
    pub fn warn(&mut self, warning: Warning) {
        self.report.warnings.push(warning.to_string());
        self.warnings.push(warning);
    }
}

impl Deref for Replayed {
    type Target = Report;

    fn deref(&self) -> &Report {
        &self.report
    }
}
