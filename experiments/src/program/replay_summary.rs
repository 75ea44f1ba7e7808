//! What `experiments replay` prints when it has written its report.

use std::path::Path;

use fauxmaster::autoscaling::of_autoscaled;
use fauxmaster::detail::{Detail, Printed, shortened};
use fauxmaster::focus::{ASKED_FOR, Measure};
use fauxmaster::run::Run;
use fauxmaster::units::Units;

use crate::chart::table::Table;
use crate::number;
use crate::output::PAGE;
use crate::replay::results::ReplayResults;
use crate::replay::table;
use crate::replay::verdict::{decisive, row_of};

/// Lines of a table that are not rows: two lines of headings and three rules.
const TABLE_FRAME_LINES: usize = 5;

/// Maximum number of lines that brief output spends on warnings.
const BRIEF_WARNINGS_MAX: usize = 4;

/// Maximum number of columns that brief output adds for the metrics that options ask for.
const ASKED_COLUMNS_MAX: usize = 3;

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
        // Two lines stand above the table.
        let room =
            line_count.saturating_sub(2 + TABLE_FRAME_LINES + closing.len() + warnings.len());

        let mut main = self.brief_table();
        let row_count = main.rows.len();
        let mut remarks = Vec::new();
        if row_count > room {
            main.rows = self.leading_rows(&main, room.saturating_sub(1));
            remarks.push(format!("The table shows {} of {row_count} rows.", main.rows.len()));
        }
        let room = room.saturating_sub(main.rows.len() + remarks.len());
        // Verdicts that go through several loads are long, and the closing verdict sums them up.
        if room > 0 && (results.loads.len() == 1 || results.highest().verdict.is_none()) {
            let verdicts = results.conclusions.iter().map(|conclusion| conclusion.verdict.clone());
            remarks.extend(shortened(verdicts.collect(), room, "more comparison"));
        }

        let mut setting = results.highest().setting();
        if results.loads.len() > 1 {
            setting += &format!(" This is the highest of {} loads.", results.loads.len());
        }
        let what = format!("Replayed {}.", results.trace.source.replace(char::is_control, " "));
        let lines = [vec![what, setting, narrow(&main)], remarks, closing].concat();
        Printed { text: lines.join("\n") + "\n", warnings }
    }

    fn deciding_metric(&self) -> Measure {
        decisive(self.results.highest().focus, &self.results.loads)
    }

    /// Returns the main table, with the metric of the verdict and with what the options asked for.
    fn brief_table(&self) -> Table {
        let results = self.results;
        let metrics = &results.highest().rows[0].metrics;
        // The recorded schedule has a row of its own.
        let asked = ASKED_FOR
            .iter()
            .filter(|&&key| key != "recorded_wait_s" && metrics.value(key).is_some());
        let mut extra: Vec<Measure> =
            asked.take(ASKED_COLUMNS_MAX).map(|&key| [key, "value"]).collect();
        extra.push(self.deciding_metric());
        let mut main = table::main_with(results, Units::PerColumn, &extra);

        if results.rows.iter().any(|report| report.autoscaling.is_some()) {
            let reports = results.loads.iter().flat_map(|load| results.shown(load));
            for (row, report) in main.rows.iter_mut().zip(reports) {
                let saved = report.autoscaling.map(|both| number::decimal(both.machines_saved, 1));
                row.resize(main.columns.len(), String::new());
                row.push(saved.unwrap_or("–".to_owned()));
            }
            main.columns.push("Machines saved by autoscaling".to_owned());
        }
        main
    }

    /// Chooses `count` rows of the highest load, where policies differ most: the baseline, and the best other rows.
    fn leading_rows(&self, main: &Table, count: usize) -> Vec<Vec<String>> {
        let reports = self.results.shown(self.results.highest());
        let rows = &main.rows[main.rows.len() - reports.len()..];
        let measure = self.deciding_metric();
        let value =
            |index: usize| row_of(reports[index], measure).map_or(f64::INFINITY, |row| row.value);

        let mut chosen: Vec<usize> = (0..rows.len()).collect();
        chosen[1..].sort_by(|&left, &right| value(left).total_cmp(&value(right)));
        chosen.truncate(count);
        chosen.sort_unstable();
        chosen.into_iter().map(|index| rows[index].clone()).collect()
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
