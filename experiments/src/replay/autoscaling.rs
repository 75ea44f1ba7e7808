//! The page's table of figures as submitted and under the autoscaler.

use fauxmaster::autoscaling::rows;
use fauxmaster::run::Run;
use replay::Report;
use serde::Serialize;

/// The table, with what is said around it.
#[derive(Debug, Serialize)]
pub(super) struct AutoscalingView {
    /// Name of each figure, with two values for each policy.
    rows: Vec<(String, Vec<String>)>,
    caveats: Vec<&'static str>,
    changes: String,
}

impl AutoscalingView {
    /// Returns the table of the policies' reports; `None` if nothing was autoscaled.
    pub(super) fn of(run: &Run, reports: &[Report]) -> Option<Self> {
        let of_policy = |report: &Report| report.autoscaling.as_ref().map(rows);
        let tables = reports.iter().map(of_policy).collect::<Option<Vec<_>>>()?;
        let rows = tables.first()?.iter().enumerate().map(|(index, [name, ..])| {
            (name.clone(), tables.iter().flat_map(|table| &table[index][1..]).cloned().collect())
        });
        Some(Self {
            rows: rows.collect(),
            caveats: run.caveats(reports.first()?.accounting),
            changes: run.changes().trim().to_owned(),
        })
    }
}
