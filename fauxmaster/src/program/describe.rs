//! `fauxmaster describe`: the figures of a trace over time, to hold two traces side by side.

use std::process::ExitCode;
use std::sync::Arc;

use anyhow::Context;
use clap::Args;
use replay::describe::{
    Autocorrelation, BandFigures, Bursts, Description, Dispersion, Families, HeavyTails, Limits,
    MachineFigures, Observed, Range, Rate, Repetition, RunLengths, RunQuantiles, describe,
};
use scheduler::Policy;
use serde::Serialize;
use terminal::{grouped, table};
use traces::Doctor;
use traces::ReadOptions;
use traces::history::HistoryOptions;
use traces::name::TraceName;
use traces::streamed::Followed;

use super::NAME;
use crate::notes::NoteCode;
use crate::reading::WindowArgs;
use crate::run::values::TimeArg;
use crate::units::ColumnFormat;
use crate::work::Work;
use terminal::{complain, json, say};

#[derive(Args, Debug)]
pub(crate) struct Arguments {
    /// Trace to describe, in any format that can be replayed.
    ///
    /// If the trace records no start times, each task is assumed to start when it arrives.
    #[arg(value_name = "TRACE", default_value = "google-2011-4h")]
    trace: String,
    /// Alternative to the TRACE argument (--help lists the formats).
    #[arg(long = "trace", value_name = "TRACE", conflicts_with = "trace", long_help = traces::Format::help())]
    named: Option<String>,
    #[command(flatten)]
    reading: WindowArgs,
    /// Ignore events after this time on the trace's clock, such as 6h.
    ///
    /// Statistics are comparable only between traces of equal length.
    #[arg(long, value_name = "TIME")]
    until: Option<TimeArg>,
    /// Skip and count invalid trace rows instead of failing.
    #[arg(long)]
    lenient: bool,
    /// Do not print warnings about the trace.
    #[arg(long)]
    quiet: bool,
    /// Print JSON instead of tables.
    #[arg(long)]
    json: bool,
}

/// The JSON output of `describe`.
#[derive(Debug, Serialize)]
struct DescribeJson<'a> {
    trace: &'a str,
    #[serde(flatten)]
    description: &'a Description,
    /// What a limit of 1 stands for, if the trace has real units.
    limit_unit: Option<LimitUnit>,
    /// Number of tasks by the GPUs that each asks for, if any asks for some.
    tasks_by_gpus: &'a [GpuCount],
    /// What the reader took, left out and warns of, as on standard error.
    notes: &'a [String],
    note_codes: Vec<NoteCode<'a>>,
}

#[derive(Clone, Copy, Debug, Serialize)]
struct LimitUnit {
    cores: f64,
    gib: f64,
}

/// Descriptions count in the largest machine of Google's cell, as `traces` sizes it.
const LIMIT_UNIT: LimitUnit = LimitUnit { cores: 32.0, gib: 128.0 };

#[derive(Debug, Serialize)]
struct GpuCount {
    gpus: f64,
    tasks: u64,
}

fn count_gpus(cell: &cell::Cell) -> Vec<GpuCount> {
    let mut counts = std::collections::BTreeMap::new();
    cell.tasks().for_each(|(.., task)| *counts.entry(task.limit.gpu.total().0).or_default() += 1);
    let has_any = counts.keys().any(|&milli| milli > 0);
    let counts = counts.into_iter().filter(|_| has_any);
    counts.map(|(milli, tasks)| GpuCount { gpus: milli as f64 / 1e3, tasks }).collect()
}

pub(crate) fn run(args: &Arguments) -> anyhow::Result<ExitCode> {
    let options = ReadOptions { lenient: args.lenient };
    let until_us = args.until.map_or(u64::MAX, TimeArg::micros);
    let trace = &*args.reading.trace(args.named.as_ref().unwrap_or(&args.trace))?;
    let mut recording = trace.to_owned();
    let name = Arc::new(TraceName::new(trace));
    let mut gpus = Vec::new();
    let (description, doctor) = match name.has_rows() && !name.traits().has_workload_file {
        true => {
            let mut observed = Observed::default();
            let Followed { kinship, doctor, .. } =
                traces::follow(trace, options, until_us, &mut |event| {
                    observed.apply(event);
                })?;
            (observed.describe(&kinship), doctor)
        }
        false => {
            let of = HistoryOptions { until_us, ..HistoryOptions::default() };
            let work = Work::read_named(&name, options, of).or_else(|error| {
                match error.downcast_ref().is_some_and(traces::can_infer_machines) {
                    true => {
                        let inferring =
                            name.with_reading(|reading| reading.cluster.push("infer".to_owned()));
                        Work::read_named(&Arc::new(inferring), options, of)
                    }
                    false => Err(error),
                }
            })?;
            anyhow::ensure!(
                !work.lacks_speeds(),
                "{trace}: its work is in steps, and a description needs run times"
            );
            let any = Policy::by_name("best-fit")?;
            let description = describe(work.stretches(false, None).as_mut(), any)?;
            gpus = count_gpus(&work.recording.cell);
            recording.clone_from(&work.recording.source);
            (description, work.recording.doctor.clone())
        }
    };
    let doctor = if traces::is_bundled(&recording) { Doctor::default() } else { doctor };
    let notes = doctor.lines(|_| true);
    for note in notes.iter().filter(|_| !args.quiet) {
        complain(NAME, &anyhow::Error::msg(note.clone()));
    }
    let description = description
        .with_context(|| format!("{trace}: nothing happens after the trace's beginning"))?;
    let limit_unit = (!crate::run::is_of_google(trace)).then_some(LIMIT_UNIT);
    let text = match args.json {
        true => json(&DescribeJson {
            trace,
            description: &description,
            limit_unit,
            tasks_by_gpus: &gpus,
            notes: &notes,
            note_codes: NoteCode::all_of(&doctor),
        })?,
        false => in_tables(trace, &description, &limits(&description, limit_unit, &gpus)),
    };
    say(NAME, &text);
    Ok(ExitCode::SUCCESS)
}

fn in_tables(trace: &str, of: &Description, limits: &str) -> String {
    format!(
        "{trace}, {begin:.2} h to {end:.2} h: {jobs} jobs and {tasks} tasks arrive\n\
         {arrivals}\n{limits}\n{runs}\n{others}",
        begin = of.begin_s / 3600.0,
        end = of.end_s / 3600.0,
        jobs = grouped(of.jobs),
        tasks = grouped(of.new_tasks),
        arrivals = arrivals(of),
        runs = runs(of),
        others = others(of),
    )
}

fn bands(of: &Description) -> impl Iterator<Item = (String, &BandFigures)> {
    of.bands.iter().map(|band| (band.band.name().to_owned(), band))
}

fn arrivals(of: &Description) -> terminal::Table {
    let mut rows = table([
        "band",
        "jobs/h",
        "of one task",
        "tasks a job: mean",
        "90 %",
        "99 %",
        "most",
        "new tasks/h",
        "run at the beginning",
        "wait",
    ]);
    for (name, band) in bands(of) {
        let size = |of: fn(&replay::describe::Sizes) -> u64| {
            band.tasks_per_job.as_ref().map(of).map_or_else(none, grouped)
        };
        rows.add_row([
            name,
            format!("{:.0}", band.jobs_per_hour),
            percent(band.one_task_share),
            number(band.tasks_per_job.map(|sizes| sizes.mean), 1),
            size(|sizes| sizes.p90),
            size(|sizes| sizes.p99),
            size(|sizes| sizes.max),
            format!("{:.0}", band.new_tasks_per_hour),
            grouped(of.running_at_beginning[band.band]),
            grouped(of.waiting_at_beginning[band.band]),
        ]);
    }
    rows
}

fn limits(of: &Description, unit: Option<LimitUnit>, gpus: &[GpuCount]) -> String {
    let names = if unit.is_some() { ["cores", "GiB"] } else { ["largest machines"; 2] };
    let title = |resource, unit| format!("{resource} limit in {unit}: 25/50/75/99 %");
    let mut rows = table(["band".to_owned(), title("CPU", names[0]), title("memory", names[1])]);
    for (name, band) in bands(of) {
        let quantiles = |limits: Option<Limits>, unit: Option<f64>| {
            let shown = |limit| number(Some(limit * unit.unwrap_or(1.0)), unit.map_or(4, |_| 2));
            limits.map_or_else(none, |Limits { p25, p50, p75, p99 }| {
                series([p25, p50, p75, p99].map(shown))
            })
        };
        rows.add_row([
            name,
            quantiles(band.cpu_limit, unit.map(|it| it.cores)),
            quantiles(band.memory_limit, unit.map(|it| it.gib)),
        ]);
    }
    let mut asked = table(["GPUs of a task", "tasks"]);
    asked.add_rows(gpus.iter().map(|it| [it.gpus.to_string(), grouped(it.tasks)]));
    if gpus.is_empty() { rows.to_string() } else { format!("{rows}\n{asked}") }
}

fn runs(of: &Description) -> terminal::Table {
    let mut rows = table([
        "band",
        "a run ends after: 25/50/75 %",
        "FAIL per task-hour",
        "CPU with memory",
        "memory with run length",
        "size with run length",
    ]);
    let lengths = bands(of).flat_map(|(_, band)| [band.run_s.p25, band.run_s.p50, band.run_s.p75]);
    let format = ColumnFormat::of_durations(lengths.flatten());
    for (name, band) in bands(of) {
        let RunQuantiles { count, p25, p50, p75 } = band.run_s;
        let length = |length: Option<f64>| match length {
            None if count == 0 => none(),
            None => "not reached".to_owned(),
            Some(length) => format.quantile(length),
        };
        let correlations = &band.correlations;
        rows.add_row([
            name,
            series([p25, p50, p75].map(length)),
            number(band.failures_per_task_hour, 3),
            number(correlations.cpu_with_memory, 2),
            number(correlations.memory_with_run, 2),
            number(correlations.tasks_with_run, 2),
        ]);
    }
    rows
}

/// Returns the figures of all bands together.
fn others(of: &Description) -> terminal::Table {
    let mut rows = table(["all bands", "value"]);
    let figures = [
        rate(&of.rate),
        bursts(&of.bursts),
        shares(&of.heavy_tails, &of.run_lengths),
        repetition(&of.repetition),
        families(&of.families),
        machines(&of.machines),
    ];
    for (name, figure) in figures.into_iter().flatten() {
        rows.add_row([name.to_owned(), figure]);
    }
    rows
}

type Figures = Vec<(&'static str, String)>;

fn rate(of: &Rate) -> Figures {
    let value = |of: &Autocorrelation| number(of.value, 2);
    let range = |range: Option<Range>| {
        range.map_or_else(none, |Range { least, most }| format!("{least:.2} to {most:.2}"))
    };
    vec![
        ("jobs in an hour: mean", number(of.jobs_per_hour, 0)),
        ("  standard deviation over mean", number(of.variation, 2)),
        ("  autocorrelation after 1/2/6/24 h", series(of.autocorrelation.iter().map(value))),
        ("  hours of the day over mean", range(of.hours_of_day)),
        ("  days of the week over mean", range(of.weekdays)),
        ("  single days over mean", range(of.days)),
    ]
}

fn bursts(of: &Bursts) -> Figures {
    let windows = |value: fn(&Dispersion) -> Option<f64>| {
        series(of.windows.iter().map(|window| number(value(window), 0)))
    };
    vec![
        ("time between jobs: mean", of.gap_s.map_or_else(none, seconds)),
        ("  standard deviation over mean", number(of.gap_variation, 2)),
        ("  below 10 ms", percent(of.gaps_below_10_ms)),
        ("variance over mean of counts in 1 s/1 min/10 min/1 h: jobs", windows(|of| of.jobs)),
        ("  tasks", windows(|of| of.tasks)),
        ("jobs of several tasks", grouped(of.jobs_of_several_tasks)),
        ("  that take over a minute to arrive", grouped(of.slow_to_arrive)),
        ("most placements in 1 s", grouped(of.placements_in_a_second)),
        ("  in 1 min", grouped(of.placements_in_a_minute)),
    ]
}

fn shares(tails: &HeavyTails, runs: &RunLengths) -> Figures {
    vec![
        ("the top 1 % of jobs have, of new tasks", percent(tails.new_tasks)),
        ("  of the CPU-hours asked for", percent(tails.cpu_hours)),
        ("placements for the job that fails or restarts most", percent(tails.returns_of_one_job)),
        ("variance of log run length that is between jobs", percent(runs.between_jobs)),
        (
            "  standard deviation over mean within a job: 50/90 %",
            series([runs.within_p50, runs.within_p90].map(|of| number(of, 2))),
        ),
    ]
}

fn repetition(of: &Repetition) -> Figures {
    let users = [of.first_user, of.first_5_users, of.first_10_users];
    let same = [of.same_size, of.same_limits, of.same_priority];
    vec![
        ("users", grouped(of.users)),
        ("  jobs of the first 1/5/10", series(users.map(percent))),
        ("jobs with a name that comes more than once", percent(of.repeated_name)),
        ("  the next one has the same size/limits/priority", series(same.map(percent))),
        ("pairs of limits", grouped(of.pairs_of_limits)),
    ]
}

fn families(of: &Families) -> Figures {
    let counts = [of.children_p50, of.children_max].map(|count| count.map_or_else(none, grouped));
    vec![
        ("jobs that end with another one", grouped(of.children)),
        ("  parents", grouped(of.parents)),
        ("  children of a parent: median/most", series(counts)),
    ]
}

fn machines(of: &MachineFigures) -> Figures {
    let down = [of.down_s_p10, of.down_s_p50, of.down_s_p90];
    vec![
        ("machines at the beginning", grouped(of.at_beginning)),
        ("  removals a day", format!("{:.0}", of.removals_per_day)),
        (
            "  removals a day, of all machines",
            of.share_per_day.map_or_else(none, terminal::percent),
        ),
        ("  down for: 10/50/90 %", series(down.map(|time| time.map_or_else(none, seconds)))),
    ]
}

fn none() -> String {
    "-".to_owned()
}

fn series(values: impl IntoIterator<Item = String>) -> String {
    values.into_iter().collect::<Vec<_>>().join(" / ")
}

fn number(value: Option<f64>, decimals: usize) -> String {
    value.map_or_else(none, |value| format!("{value:.decimals$}"))
}

fn percent(share: Option<f64>) -> String {
    share.map_or_else(none, |share| format!("{:.0} %", share * 100.0))
}

fn seconds(value: f64) -> String {
    ColumnFormat::default().quantile(value)
}
