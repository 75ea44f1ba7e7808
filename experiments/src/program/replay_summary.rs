//! What `experiments replay` prints when it has written its report.

use std::path::Path;

use fauxmaster::autoscaling::of_autoscaled;
use fauxmaster::internal::{Detail, Printed, Run, Units, shortened};

use crate::chart::table::Table;
use crate::number;
use crate::output::PAGE;
use crate::replay::results::ReplayResults;
use crate::replay::table;
use crate::replay::verdict::for_display;

/// Lines of a table that are not rows: two lines of headings and three rules.
const TABLE_FRAME_LINES: usize = 5;

/// Maximum number of lines that brief output spends on warnings.
const BRIEF_WARNINGS_MAX: usize = 5;

/// A finished comparison of replays.
pub(super) struct ReplaySummary<'a> {
    pub(super) results: &'a ReplayResults,
    /// The options that all replays share.
    pub(super) shared: &'a Run,
    pub(super) out: &'a Path,
    pub(super) seconds: f64,
}

impl ReplaySummary<'_> {
    /// Returns the main table, and each conclusion with its evidence.
    pub(super) fn full(&self, detail: Detail) -> Printed {
        let results = self.results;
        let mut parts: Vec<String> = results.loads.iter().map(|load| load.setting()).collect();
        parts.push(table::main(results, detail.units()).text());
        for conclusion in &results.conclusions {
            parts.push(conclusion.verdict.clone());
            parts.extend(conclusion.evidence.iter().map(|line| format!("  {line}")));
        }
        parts.extend(self.verdict());
        for report in &results.rows {
            parts.extend(report.autoscaling.map(|both| of_autoscaled(&report.policy, &both)));
        }
        parts.extend(self.caveats().into_iter().map(str::to_owned));
        let text = format!(
            "{}\n\nWith the recorded arrivals; {} for the 95 % confidence intervals in brackets, {} s; the page: {}\n",
            parts.join("\n"),
            number::counted(results.draw_count, "resample"),
            number::decimal(self.seconds, 1),
            self.out.join(PAGE).display()
        );
        let text = if detail == Detail::Piped { text } else { for_display(&text) };
        Printed { text, warnings: self.warnings() }
    }

    /// Returns the main table and the verdict, which have at most `line_count` lines together with the warnings.
    pub(super) fn brief(&self, line_count: usize) -> Printed {
        let results = self.results;
        let mut warnings = self.warnings();
        warnings.extend(self.caveats().iter().map(|caveat| format!("note: {caveat}")));
        let warnings = shortened(warnings, BRIEF_WARNINGS_MAX, "more warning");

        let mut closing = self.verdict();
        closing.push(format!(
            "Add --full to see the differences with confidence intervals, or open {}",
            self.out.join(PAGE).display()
        ));
        // One line stands above the table.
        let room =
            line_count.saturating_sub(1 + TABLE_FRAME_LINES + closing.len() + warnings.len());

        let mut main = table::main(results, Units::PerColumn);
        let row_count = main.rows.len();
        let mut remarks = Vec::new();
        if row_count > room {
            // Policies differ most at the highest load, which is the last one.
            main.rows.drain(..row_count - results.shown(results.highest()).len());
            main.rows.truncate(room.saturating_sub(1));
            remarks.push(format!("The table shows {} of {row_count} rows.", main.rows.len()));
        }
        let room = room.saturating_sub(main.rows.len() + remarks.len());
        if room > 0 {
            let verdicts = results.conclusions.iter().map(|conclusion| conclusion.verdict.clone());
            remarks.extend(shortened(verdicts.collect(), room, "more comparison"));
        }

        let mut setting = results.highest().setting();
        if results.loads.len() > 1 {
            setting += &format!(" This is the highest of {} loads.", results.loads.len());
        }
        let lines = [vec![setting, narrow(&main)], remarks, closing].concat();
        Printed { text: for_display(&lines.join("\n")) + "\n", warnings }
    }

    /// Returns which row is best, and how far the replay can be trusted, if the workload allows either.
    fn verdict(&self) -> Vec<String> {
        let load = self.results.highest();
        load.verdict.iter().chain(&load.trust).cloned().collect()
    }

    fn caveats(&self) -> Vec<&'static str> {
        self.shared.caveats(self.results.rows.first().map_or("", |report| report.accounting))
    }

    fn warnings(&self) -> Vec<String> {
        self.results.warnings().iter().map(|warning| format!("warning: {warning}")).collect()
    }
}

/// Draws the main table for a narrow screen: headings take two lines, and a load that all rows share is left out.
fn narrow(main: &Table) -> String {
    let has_one_load = main.rows.iter().all(|row| row[0] == main.rows[0][0]);
    let first_column = usize::from(has_one_load);
    let in_two_lines = |heading: &String| {
        let blanks = heading.match_indices(' ').map(|(position, _)| position);
        match blanks.min_by_key(|position| position.abs_diff(heading.len() / 2)) {
            Some(middle) => format!("{}\n{}", &heading[..middle], &heading[middle + 1..]),
            None => heading.clone(),
        }
    };
    let mut table = ::terminal::table(main.columns[first_column..].iter().map(in_two_lines));
    for row in &main.rows {
        table.add_row(row[first_column..].iter().map(|cell| cell.replace(char::is_control, " ")));
    }
    table.to_string()
}
