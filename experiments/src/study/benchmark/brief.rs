//! The result that `--brief` prints: the rankings, whatever went wrong, and one line about skipped cases.

use super::Benchmark;
use crate::chart::table::Table;
use crate::number::counted;

/// Returns the text. `scope` says what was run, and each of the `caveats` is a sentence that qualifies the ranking.
pub(super) fn text(
    benchmark: &Benchmark,
    scope: &str,
    legend: &str,
    rankings: &[Table],
    caveats: impl Iterator<Item = String>,
) -> String {
    let line = |sentence: &str| format!("{}\n", sentence.replace(char::is_control, " "));
    let mut text = line(scope);
    let shown = rankings.iter().filter(|ranking| !ranking.rows.is_empty());
    let tables: String = shown.map(|ranking| format!("{}\n\n", ranking.text())).collect();
    if !tables.is_empty() {
        text += &format!("{legend}\n{tables}");
    }
    text.extend(caveats.chain(skipped_cases(benchmark)).map(|sentence| line(&sentence)));
    text
}

/// Names the skipped cases in one line, grouped by reason; `None` if every case was run.
fn skipped_cases(benchmark: &Benchmark) -> Option<String> {
    let without_trace: Vec<String> =
        benchmark.skipped.iter().map(|(name, _)| name.clone()).collect();
    let groups = [
        (&benchmark.printing.cases_without_quick_version, "without a quick version"),
        (&without_trace, "without a usable trace (see `experiments traces`)"),
    ];
    let parts: Vec<String> = groups
        .into_iter()
        .filter(|(names, _)| !names.is_empty())
        .map(|(names, reason)| {
            format!("{} {reason}: {}", counted(names.len(), "case"), names.join(", "))
        })
        .collect();
    (!parts.is_empty()).then(|| format!("Skipped {}.", parts.join("; and ")))
}
