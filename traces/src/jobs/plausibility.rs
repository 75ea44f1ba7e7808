//! What a table of jobs says but hardly means. Each check tells the user; only a zero among dates is changed.

use traces_model::examiner::Examiner;
use traces_model::finding::FindingKind;
use traces_model::submissions::Run;
use traces_tables::mapped::{look_like_day_numbers, pasteable};
use warnings::{Counted, Note};

use super::build::{DATE_US_MIN, DAY_US};
use super::preset::Extra;
use super::read::{JobRow, Jobs};
use super::rows::{JobRows, RowIndex};

const SECOND_US: u64 = 1_000_000;
const HOUR_US: u64 = 3600 * SECOND_US;

/// What the checks have to know of the columns.
#[derive(Debug, Default)]
pub(super) struct Columns {
    pub(super) has_ids: bool,
    /// What to say if the arrivals look like day numbers; `None` if their unit is stated.
    pub(super) day_number_advice: Option<Note>,
    pub(super) requested: Option<String>,
    /// Whether nothing states the unit of that column.
    pub(super) has_bare_limits: bool,
    /// The column of the durations, if nothing states its unit.
    pub(super) bare_duration: Option<String>,
    pub(super) is_of_workbook: bool,
}

const ZERO_DATES: &str = "jobs with a time of 0 among dates, taken as no time";

/// Whether a time is 0, also as a local time.
fn is_zero(time: Option<u64>) -> bool {
    time.is_some_and(|it| it < DAY_US)
}

/// Takes a start or an end of 0 beside a date for one that has not come, as databases store it.
pub(super) fn forget_zero_dates(job: &mut JobRow, extra: &mut Extra<'_>) {
    let has_date = job.submit.max(job.start).max(job.end) >= Some(DATE_US_MIN);
    if !has_date || !(is_zero(job.start) || is_zero(job.end)) {
        return;
    }
    extra.remark(FindingKind::MissingValue, ZERO_DATES, job);
    if is_zero(job.start) {
        (job.start, job.duration, job.otherwise) = (None, None, Run::Never);
    }
    job.end = job.end.filter(|_| !is_zero(job.end));
}

/// Counts a job whose run time is not its end minus its start. Each of the three may be rounded to seconds.
pub(super) fn compare_duration(job: &JobRow, extra: &mut Extra<'_>) {
    let (Some(duration), Some(start), Some(end)) = (job.duration, job.start, job.end) else {
        return;
    };
    if (start + duration).abs_diff(end) <= SECOND_US {
        return;
    }
    let detail = || {
        let has_wait = job.submit.is_some_and(|it| (it + duration).abs_diff(end) <= SECOND_US);
        let cause = if has_wait { ", so it includes the wait" } else { "" };
        let between = (i128::from(end) - i128::from(start)) / i128::from(SECOND_US);
        format!("job {} has {} s instead of {between} s{cause}", job.name, duration / SECOND_US)
    };
    let rows = Counted::ContradictedDurations;
    extra.examiner.remark(FindingKind::UnlikelyAmount, rows, &extra.records.place(), detail);
}

/// Checks a whole table.
pub(super) fn check(jobs: &mut Jobs, columns: &Columns, examiner: &mut Examiner) {
    forget_zero_arrivals(jobs, examiner);
    if columns.has_ids {
        count_repeated_rows(jobs, examiner);
    }
    let (rows, Columns { day_number_advice, requested, bare_duration, .. }) = (&jobs.rows, columns);
    let in_days = || bare_duration.as_deref().filter(|_| has_days(rows));
    let mut day_numbers = day_number_advice.clone().filter(|_| has_day_numbers(rows));
    if let Some(Note::DayNumbers { duration, .. }) = &mut day_numbers {
        *duration = in_days().map(pasteable);
    }
    let runs =
        || rows.iter().filter(|it| !it.has_failed).filter_map(|it| it.duration.zip(it.requested));
    let doubts = [
        day_numbers,
        requested.as_ref().and_then(|column| {
            overrun_limits(runs, column, pasteable(column), columns.has_bare_limits)
        }),
        columns.is_of_workbook.then(in_days).flatten().map(|column| Note::DurationsInDays {
            column: column.to_owned(),
            pasteable: pasteable(column),
        }),
        lead_in(rows),
    ];
    doubts.into_iter().flatten().for_each(|note| examiner.tell(&jobs.file, note));
}

/// Lets a job that was submitted at 0 among dates arrive at its start, or leaves it out.
fn forget_zero_arrivals(jobs: &mut Jobs, examiner: &mut Examiner) {
    let is_date = |time: Option<u64>| time >= Some(DATE_US_MIN);
    let is_dated = |job: &JobRow| is_date(job.submit.max(job.start));
    if !jobs.rows.iter().any(|job| is_dated(&job))
        || !jobs.rows.iter().all(|it| is_dated(&it) || is_zero(it.submit))
    {
        return;
    }
    for job in jobs.rows.iter().filter(|it| is_zero(it.submit)) {
        let rows = if is_dated(&job) {
            ZERO_DATES
        } else {
            "jobs whose only time is 0 among dates, left out"
        };
        jobs.remark(examiner, FindingKind::MissingValue, rows, &job);
    }
    jobs.rows.retain_mut(|job| {
        let is_kept = is_dated(job);
        job.submit = if is_zero(job.submit) { job.start } else { job.submit };
        is_kept
    });
}

fn count_repeated_rows(jobs: &Jobs, examiner: &mut Examiner) {
    let times = |job: &JobRow| {
        let bytes = [job.submit, job.start].map(|time| time.unwrap_or(u64::MAX).to_le_bytes());
        xxhash_rust::xxh3::xxh3_64(bytes.as_flattened())
    };
    for position in RowIndex::of(&jobs.rows, times).repeated() {
        let rows = "rows with the same id, submission and start as an earlier one, which occur twice in the replay too";
        jobs.remark(examiner, FindingKind::RepeatedObject, rows, &jobs.rows.get(position));
    }
}

fn has_day_numbers(rows: &JobRows) -> bool {
    let times = || rows.iter().filter_map(|job| job.submit);
    // The unit of one single time changes no result.
    let has_more_times = || rows.iter().any(|job| job.start.or(job.end).is_some());
    let span =
        times().min().zip(times().max()).filter(|(first, last)| first < last || has_more_times());
    span.is_some_and(|(first, last)| look_like_day_numbers(first, last))
}

/// Whether most durations are under ten seconds and some have fractions. pandas writes a duration to a workbook in days.
fn has_days(rows: &JobRows) -> bool {
    let durations = || rows.iter().filter_map(|job| job.duration);
    let are_short = durations().filter(|&us| us < 10 * SECOND_US).count() * 2 > durations().count();
    are_short && durations().any(|us| us % SECOND_US != 0)
}

/// Warns if four of five jobs that finished ran a tenth longer than their limits. In a tiny table that may be meant, unless
/// they ran many times as long. `pairs` gives the run time and the limit of each such job.
pub(crate) fn overrun_limits<I: Iterator<Item = (u64, u64)>>(
    pairs: impl Fn() -> I,
    column: &str,
    pasteable: String,
    is_bare: bool,
) -> Option<Note> {
    let beyond = |factor: u64| {
        pairs().filter(|&(ran, limit)| ran - ran / 11 > limit.saturating_mul(factor)).count()
    };
    let (all, count) = (pairs().count(), beyond(1));
    let unit = if beyond(60) * 5 <= all { "min" } else { "h" };
    (count > 0 && count * 5 >= all * 4).then(|| Note::OverrunLimits {
        job_count: count,
        finished_count: all,
        column: column.to_owned(),
        pasteable,
        likely_unit: unit.to_owned(),
        is_unit_unclear: is_bare && (count >= 5 || beyond(10) * 2 > all),
    })
}

/// Warns of a long time with few arrivals before the first job ends. A query for a period also gives the old jobs that
/// still ran in it, but not those that had ended.
fn lead_in(rows: &JobRows) -> Option<Note> {
    let (mut submits_us, mut window) = (Vec::with_capacity(rows.len()), None);
    for job in rows.iter().filter(|job| job.run() != Run::Never) {
        submits_us.extend(job.submit);
        let end_us = job.end.or_else(|| Some(job.start.or(job.submit)? + job.duration?));
        window = window.into_iter().chain(end_us).min();
    }
    let (window, times) = (window?, || submits_us.iter().copied());
    let (lead_us, rest_us) =
        (window.checked_sub(times().min()?)?, times().max()?.checked_sub(window)?);
    let early_count = times().filter(|&it| it < window).count();
    let late_count = times().count() - early_count;
    let is_thin = 4.0 * early_count as f64 * (rest_us as f64) < late_count as f64 * lead_us as f64;
    (late_count >= 4 && lead_us >= HOUR_US && lead_us * 4 >= rest_us && is_thin)
        .then_some(Note::LeadIn { hours: lead_us / HOUR_US, arrival_count: early_count })
}
