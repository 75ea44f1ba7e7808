//! Simulated against measured: the table, the ranking, the scatter plot, and their files.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use anyhow::{Context, ensure};
use cell::queue::QueueSettings;
use serde::Serialize;
use warnings::problem;

use super::args::Variant;
use super::outcome::{COMPLETION, JobOutcome, MAKESPAN, METRICS, Outcome};
use super::workload::Workload;
use crate::chart::table::Table;
use crate::chart::{Axis, Chart, Datum, ENDINGS, Mark, Panel, Series};
use crate::interrupt::Unfinished;
use crate::manifest::OwnPolicies;
use crate::number::counted;
use crate::output::Output;
use crate::{folder, output};

const PREDICTION: &str = "prediction.json";
/// The name of the prediction while the folder still holds an earlier report.
const NEXT_PREDICTION: &str = "next-prediction.json";
const RESULTS: [&str; 4] = ["results.json", "jobs.csv", "table.csv", "table.tex"];
const SCATTER: &str = "scatter";

/// The result of `experiments fidelity --trace`. All times are real ones.
#[derive(Debug, Serialize)]
pub struct Report {
    trace: String,
    speed_up: f64,
    machine_count: usize,
    job_count: usize,
    task_count: usize,
    replay_options: String,
    /// How the played workload differs from the trace.
    notes: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    own_policies: Option<OwnPolicies>,
    pub(super) has_cgroups: bool,
    pub(super) rows: Vec<Row>,
    /// Pairs of rows whose live runs do not overlap in the mean job completion time.
    told_apart: Vec<Pair>,
    /// The most by which a submission missed its time.
    submission_error_s: Option<f64>,
    /// Whether that is above a tenth of a mean job completion time, so that the cell did not get the predicted workload.
    has_fallen_behind: bool,
    /// The id of each job, and when it was to be submitted.
    #[serde(skip)]
    jobs: Vec<(String, f64)>,
}

#[derive(Debug, Serialize)]
pub(super) struct Row {
    name: String,
    policy: String,
    queue: QueueSettings,
    simulated: Side,
    measured: Side,
}

#[derive(Debug, Default, Serialize)]
struct Side {
    #[serde(flatten)]
    metrics: BTreeMap<&'static str, Spread>,
    #[serde(skip)]
    runs: Vec<Outcome>,
}

#[derive(Debug, Serialize)]
struct Spread {
    mean: f64,
    min: f64,
    max: f64,
    runs: Vec<f64>,
}

#[derive(Debug, PartialEq, Serialize)]
struct Pair {
    faster: String,
    slower: String,
    is_as_predicted: bool,
}

impl Spread {
    fn of(runs: impl Iterator<Item = f64>) -> Self {
        let runs: Vec<f64> = runs.collect();
        let [min, max] =
            [f64::min, f64::max].map(|pick| runs.iter().copied().reduce(pick).unwrap_or(0.0));
        Self { mean: runs.iter().sum::<f64>() / runs.len() as f64, min, max, runs }
    }

    fn text(&self) -> String {
        let Self { mean, min, max, .. } = self;
        match self.runs.iter().all(|it| it.fract() == 0.0) {
            true => format!("{mean:.1} ({min} to {max})"),
            false => format!("{mean:.2} ({min:.2} to {max:.2})"),
        }
    }
}

impl Side {
    fn of(runs: Vec<Outcome>) -> Self {
        Self {
            metrics: METRICS
                .map(|(key, _, of)| (key, Spread::of(runs.iter().map(|it| of(it)))))
                .into(),
            runs,
        }
    }

    fn completion(&self) -> &Spread {
        &self.metrics[COMPLETION.0]
    }
}

impl Row {
    pub(super) fn new(variant: &Variant, predicted: Vec<Outcome>) -> Self {
        let Variant { name, policy, queue, .. } = variant.clone();
        Self { name, policy, queue, simulated: Side::of(predicted), measured: Side::default() }
    }

    pub(super) fn add(&mut self, measured: Outcome) {
        self.measured.runs.push(measured);
        self.measured = Side::of(std::mem::take(&mut self.measured.runs));
    }

    pub(super) fn predicted_length_s(&self) -> f64 {
        self.simulated.metrics[MAKESPAN.0].mean
    }

    const fn sides(&self) -> [(&'static str, &Side); 2] {
        [("simulated", &self.simulated), ("measured", &self.measured)]
    }
}

/// Refuses a folder with anything but an earlier report of this kind.
pub(super) fn check_folder(out: &Path) -> anyhow::Result<()> {
    let is_empty = || out.read_dir().is_ok_and(|mut it| it.next().is_none());
    ensure!(
        !out.exists() || is_empty() || out.join(PREDICTION).is_file(),
        problem!(
            BadValue,
            "{--out}: `{out}` is no empty folder, and has no {prediction}; choose another",
            out,
            prediction = PREDICTION
        )
    );
    Ok(())
}

/// Returns the paths of all files of a report but the prediction.
fn result_paths(out: &Path) -> impl Iterator<Item = PathBuf> {
    let figures = ENDINGS.map(|ending| format!("{SCATTER}{ending}"));
    RESULTS.map(str::to_owned).into_iter().chain(figures).map(|name| out.join(name))
}

/// Removes the results that belong to an earlier prediction, and gives the new prediction its place.
fn remove_earlier_report(out: &Path) -> anyhow::Result<()> {
    let next = out.join(NEXT_PREDICTION);
    if next.exists() {
        result_paths(out).try_for_each(|path| folder::remove(&path))?;
        std::fs::rename(&next, out.join(PREDICTION))
            .with_context(|| format!("cannot rename `{}`", next.display()))?;
    }
    Ok(())
}

/// One live run has no spread, and so tells nothing apart.
fn told_apart(rows: &[Row]) -> Vec<Pair> {
    let pairs = rows
        .iter()
        .filter(|it| it.measured.runs.len() > 1)
        .flat_map(|one| rows.iter().map(move |other| (one, other)));
    let apart = pairs
        .filter(|(one, other)| one.measured.completion().max < other.measured.completion().min);
    let pair = |(one, other): (&Row, &Row)| Pair {
        faster: one.name.clone(),
        slower: other.name.clone(),
        is_as_predicted: one.simulated.completion().mean < other.simulated.completion().mean,
    };
    apart.map(pair).collect()
}

impl Report {
    pub(super) fn new(
        trace: &str,
        workload: &Workload,
        replay_options: String,
        own_policies: Option<OwnPolicies>,
    ) -> Self {
        let jobs = &workload.jobs;
        Self {
            trace: trace.to_owned(),
            speed_up: workload.speed_up,
            machine_count: workload.machines.len(),
            job_count: jobs.len(),
            task_count: jobs.iter().map(|it| it.runs_ms.len()).sum(),
            replay_options,
            notes: workload.notes.clone(),
            own_policies,
            has_cgroups: true,
            rows: Vec::new(),
            told_apart: Vec::new(),
            submission_error_s: None,
            has_fallen_behind: false,
            jobs: jobs
                .iter()
                .map(|it| (it.id.clone(), (it.at_ms - jobs[0].at_ms) as f64 / 1e3))
                .collect(),
        }
    }

    /// Writes the prediction, and returns its path. Nothing changes the file's content later.
    ///
    /// An earlier report stays whole until [`Report::write`] has results to replace it with.
    pub(super) fn write_prediction(&self, out: &Path) -> anyhow::Result<PathBuf> {
        let _unfinished = Unfinished::begin();
        let predictions = [PREDICTION, NEXT_PREDICTION].map(|name| out.join(name));
        user_files::check_outputs(result_paths(out).chain(predictions))?;

        folder::remove(&out.join(NEXT_PREDICTION))?;
        let has_earlier_report = result_paths(out).any(|path| path.exists());
        let path = out.join(if has_earlier_report { NEXT_PREDICTION } else { PREDICTION });
        folder::replace(&path, &output::json(self))?;
        Ok(path)
    }

    /// Writes the results so far. All rows have the same number of live runs.
    pub(super) fn write(&mut self, out: &Path) -> anyhow::Result<()> {
        self.told_apart = told_apart(&self.rows);
        let jobs = self
            .rows
            .iter()
            .flat_map(|it| &it.measured.runs)
            .flat_map(|it| it.iter().zip(&self.jobs));
        self.submission_error_s =
            jobs.map(|(job, planned)| (job.submitted_s - planned.1).abs()).reduce(f64::max);
        self.has_fallen_behind = self
            .rows
            .iter()
            .any(|it| self.submission_error_s > Some(it.simulated.completion().mean / 10.0));
        let contents = [
            output::json(self),
            self.jobs_csv(),
            self.table_csv(),
            self.table().latex("table").bytes,
        ];
        let files =
            RESULTS.into_iter().zip(contents).map(|(name, bytes)| Output::fixed(name, bytes));
        let _unfinished = Unfinished::begin();
        remove_earlier_report(out)?;
        Ok(files
            .chain(self.scatter().files(SCATTER))
            .try_for_each(|it| folder::replace(&out.join(it.name), &it.bytes))?)
    }

    fn spreads(&self) -> String {
        let [replays, runs] = self.rows[0].sides().map(|it| it.1.runs.len());
        format!(
            "Mean and range of {} and of {}, in real time.",
            counted(replays, "replay"),
            counted(runs, "live run")
        )
    }

    fn table(&self) -> Table {
        let mut table = Table::new(2, ["metric", "scheduler", "simulated", "measured", "error"]);
        for ((key, title, _), row) in
            METRICS.iter().flat_map(|it| self.rows.iter().map(move |row| (it, row)))
        {
            let [simulated, measured] = row.sides().map(|it| &it.1.metrics[key]);
            let error = (measured.mean > 0.0)
                .then(|| format!("{:+.1} %", 100.0 * (simulated.mean / measured.mean - 1.0)));
            table.rows.push(vec![
                (*title).to_owned(),
                row.name.clone(),
                simulated.text(),
                measured.text(),
                error.unwrap_or_default(),
            ]);
        }
        table.note = self.spreads();
        table
    }

    fn table_csv(&self) -> Vec<u8> {
        #[derive(Serialize)]
        struct Line<'a> {
            scheduler: &'a str,
            side: &'a str,
            metric: &'a str,
            mean: f64,
            min: f64,
            max: f64,
        }
        let mut lines = Vec::new();
        for (scheduler, (side, of)) in
            self.rows.iter().flat_map(|row| row.sides().map(|it| (&row.name, it)))
        {
            lines.extend(of.metrics.iter().map(|(metric, &Spread { mean, min, max, .. })| Line {
                scheduler,
                side,
                metric,
                mean,
                min,
                max,
            }));
        }
        output::csv(&lines)
    }

    fn jobs_csv(&self) -> Vec<u8> {
        #[derive(Serialize)]
        struct Key<'a> {
            scheduler: &'a str,
            side: &'a str,
            run: usize,
            job_id: String,
        }
        let mut lines: Vec<(Key<'_>, &JobOutcome)> = Vec::new();
        for (scheduler, (side, of)) in
            self.rows.iter().flat_map(|row| row.sides().map(|it| (&row.name, it)))
        {
            for (run, jobs) in (1..).zip(&of.runs) {
                lines.extend(
                    self.jobs
                        .iter()
                        .map(|it| Key { scheduler, side, run, job_id: it.0.clone() })
                        .zip(jobs),
                );
            }
        }
        lines.iter_mut().for_each(|it| terminal::table::defuse(&mut it.0.job_id));
        output::csv(&lines)
    }

    fn scatter(&self) -> Chart {
        let points = |row: &Row| -> Vec<Datum> {
            let point = |at: usize| {
                let [y, x] = row
                    .sides()
                    .map(|it| Spread::of(it.1.runs.iter().map(|jobs| jobs[at].completion_s())));
                Datum {
                    x_error: Some([x.min, x.max]),
                    y_error: Some([y.min, y.max]),
                    ..Datum::at(x.mean, y.mean)
                }
            };
            (0..self.jobs.len()).map(point).collect()
        };
        let runs = self.rows.iter().flat_map(Row::sides).flat_map(|it| &it.1.runs);
        let most = runs.flatten().map(JobOutcome::completion_s).fold(0.0, f64::max);
        let panel = |row: &Row| {
            let series = [
                Series::new("job", Mark::Points, points(row)),
                Series::new("equal", Mark::Line, [(0.0, 0.0), (most, most)]),
            ];
            Panel::new(
                &row.name,
                Axis::linear("measured completion time, s"),
                Axis::linear("simulated, s"),
                series,
            )
        };
        Chart {
            note: self.spreads(),
            ..Chart::new("Simulated over measured job completion time", self.rows.iter().map(panel))
        }
    }

    /// Formats the report for a terminal.
    #[must_use]
    pub fn text(&self) -> String {
        let [jobs, tasks, machines] =
            [(self.job_count, "job"), (self.task_count, "task"), (self.machine_count, "machine")]
                .map(|it| counted(it.0, it.1));
        let mut lines = vec![
            format!(
                "{jobs} of {tasks} on {machines}, at {} times the trace's speed",
                self.speed_up
            ),
            self.table().text(),
            self.spreads(),
        ];
        lines.extend(self.told_apart.iter().map(|it| {
            let verdict =
                if it.is_as_predicted { "as predicted" } else { "against the prediction" };
            format!(
                "{} completes jobs sooner than {} in all live runs, {verdict}.",
                it.faster, it.slower
            )
        }));
        if self.told_apart.is_empty() && self.rows.len() > 1 {
            lines.push("The live runs do not tell the schedulers apart.".to_owned());
        }
        lines.extend(
            self.submission_error_s
                .map(|it| format!("Submissions were within {it:.2} s of their times.")),
        );
        lines.extend(
            (!self.has_cgroups)
                .then(|| "Without root, the local cell did not enforce all limits.".to_owned()),
        );
        if self.has_fallen_behind {
            lines.push("warning: the cell did not keep up with the trace, so these runs do not test the prediction: lower --speed-up".to_owned());
        }
        lines.join("\n") + "\n"
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn row(name: &str, simulated: f64, measured: &[f64]) -> Row {
        let run = |&ended_s: &f64| {
            vec![JobOutcome {
                submitted_s: 0.0,
                started_s: 0.0,
                ended_s,
                wait_s: 0.0,
                task_count: 1,
                preemptions: 0,
                lost_work_core_s: 0.0,
            }]
        };
        let [simulated, measured] =
            [&[simulated], measured].map(|it| Side::of(it.iter().map(run).collect()));
        Row {
            name: name.to_owned(),
            policy: String::new(),
            queue: QueueSettings::default(),
            simulated,
            measured,
        }
    }

    #[test]
    fn only_rows_whose_live_runs_do_not_overlap_are_ranked() {
        let rows =
            [row("a", 1.0, &[1.0, 3.0]), row("b", 9.0, &[2.0, 4.0]), row("c", 5.0, &[5.0, 6.0])];
        let pair = |faster: &str, is_as_predicted| Pair {
            faster: faster.to_owned(),
            slower: "c".to_owned(),
            is_as_predicted,
        };
        assert_eq!(told_apart(&rows), [pair("a", true), pair("b", false)]);
        assert_eq!(told_apart(&[row("a", 1.0, &[1.0]), row("b", 2.0, &[2.0])]), []);
    }
}
