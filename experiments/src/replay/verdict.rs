//! What a comparison says about a job log or a GPU cluster, and how far the record bears the replay out.

use fauxmaster::focus::{Focus, Measure};
use fauxmaster::metrics::{amount, distinct};
use replay::Report;
use replay::metrics::{Row, Unit};
use traces::Reading;
use traces::history::History;

use super::effects::{CONTROL, Conclusion, Effect, RELATIVE_MIN};
use super::results::LoadResults;

/// A job that waits no longer has only waited for the next pass.
pub(crate) const QUEUED_S_MIN: f64 = 2.0;

const NOBODY_QUEUED: &str = "no job ever queued, so waits cannot tell schedulers apart: check the cluster, or raise the load with --offered-load";

/// Greatest factor between the mean waits, and least rank correlation, of a replay that is close to its record and of one
/// that resembles it. Our choices; a model of Slurm reaches 0.88 against itself with slightly other run times.
const CLOSE: (f64, f64) = (1.25, 0.75);
const SIMILAR: (f64, f64) = (2.5, 0.5);

/// Greatest share of censored jobs with which times still decide, and the fewest jobs whose record checks a replay. Our choices.
const CENSORED_MAX: f64 = 0.05;
const JOB_COUNT_MIN: usize = 100;

/// Rows within this share of the best are named with it.
const TIED: f64 = 0.02;

/// Below this recorded mean, waits are those of the real scheduler's own latency.
const RECORDED_S_MIN: f64 = 30.0;

/// Follows a verdict whose difference has no confidence interval.
pub(super) const NEEDS_RESAMPLES: &str = "A significance test needs more resamples (--seeds).";

/// Returns a number of the whole cell.
pub(crate) fn row_of(report: &Report, [key, statistic]: Measure) -> Option<Row<'_>> {
    report.metrics.rows().into_iter().find(|it| it.id() == [key, statistic, "all", "all"])
}

/// Returns the metric that decides.
pub(crate) fn decisive(focus: Focus, loads: &[LoadResults]) -> Measure {
    if focus == Focus::Nodes {
        return super::fewest_nodes::measure(&loads[0].rows[0]);
    }
    let [first, other] = focus.decisive();
    let is_sound = |it: &Report| {
        let is_rare = it.metrics.value("censored_jobs").is_some_and(|it| it <= CENSORED_MAX);
        row_of(it, first).is_some_and(|it| is_rare || !it.is_lower_bound)
    };
    if loads.iter().flat_map(|it| &it.rows).all(is_sound) { first } else { other }
}

/// Whether a difference is large enough to name, and whether chance is ruled out.
fn weight(effect: &Effect) -> (bool, bool) {
    let is_large = effect.is_large && effect.difference.abs() >= RELATIVE_MIN * effect.values[0];
    (is_large, is_large && effect.interval.is_some_and(|it| !it.spans_zero()))
}

fn noun([key, _]: Measure) -> &'static str {
    match key {
        "wait_s" => "mean wait",
        "nodes" => "number of nodes",
        "nodes_in_use" => "number of nodes in use",
        "completion_time_s" => "mean job completion time",
        "gpu_waiting" => "share of GPU demand that waits",
        _ => "share of CPU demand that waits",
    }
}

/// Names the best row of a load, and says what censoring does to that.
pub(super) fn headline(load: &LoadResults, measure: Measure) -> Option<String> {
    let usual = load.focus.decisive()[0];
    let is_bound = load.rows.iter().filter_map(|it| row_of(it, usual)).any(|it| it.is_lower_bound);
    let caveat = match (measure == usual, is_bound) {
        (true, false) => String::new(),
        (true, true) => {
            " A few jobs were cut off or never fit, so these times are lower bounds.".to_owned()
        }
        (false, _) => {
            format!(" Too many jobs were cut off or never fit to judge by the {}.", noun(usual))
        }
    };
    Some(best(load, measure)? + &caveat)
}

fn best(load: &LoadResults, measure: Measure) -> Option<String> {
    let longest_s =
        load.rows.iter().filter_map(|it| row_of(it, ["wait_s", "max"])).map(|it| it.value);
    if longest_s.reduce(f64::max)? <= QUEUED_S_MIN {
        return Some(format!("There is no verdict: {NOBODY_QUEUED}."));
    }
    let (first, noun) = (&load.rows[0], noun(measure));
    let Row { value, metric, .. } = row_of(first, measure)?;
    let effects =
        load.effects.iter().filter(|it| it.is(&it.policy, [measure[0], measure[1], "all"]));
    let least = effects.clone().map(|it| it.values[1]).fold(f64::INFINITY, f64::min);
    let mut tied = effects.filter(|it| it.values[1] <= least * (1.0 + TIED));
    let Some(best) = tied.next() else {
        return Some(format!(
            "Under {}, the {noun} is {}.",
            first.policy,
            amount(value, metric.unit)
        ));
    };
    let [theirs, own] = best.amounts();
    if best.difference >= 0.0 || !weight(best).0 {
        return Some(format!(
            "None of the others does noticeably better than {}, whose {noun} is {theirs}.",
            first.policy
        ));
    }
    let [agreeing, all] = best.agreeing;
    let mut certainty = match best.interval {
        _ if weight(best).1 => "The difference is statistically significant.".to_owned(),
        None => NEEDS_RESAMPLES.to_owned(),
        Some(_) => format!(
            "It is also better in {agreeing} of {all} resamples of the jobs, but the difference varies so much that the confidence interval includes 0."
        ),
    };
    if load.rows.iter().any(|it| it.policy == best.policy && it.oracle) {
        certainty += " It saw true run times, which a real scheduler does not know.";
    }
    let others = Vec::from_iter(tied.map(|it| &*it.policy)).join(", ");
    let others = if others.is_empty() { others } else { format!(" About as good: {others}.") };
    let percent = amount((-best.difference / best.values[0] * 100.0).round(), Unit::Number);
    Some(format!(
        "{} does best: the {noun} is {own}, {percent} % less than the {theirs} of {}. {certainty}{others}",
        best.policy, first.policy
    ))
}

/// Concludes for each row how it differs from the first.
pub(super) fn conclude(first: &str, focus: Focus, loads: &[LoadResults]) -> Vec<Conclusion> {
    let measure = decisive(focus, loads);
    let at = |load: &LoadResults| {
        if loads.len() > 1 { format!(" at offered load {}", load.name()) } else { String::new() }
    };
    let conclude_on = |name: &str| {
        let effects = |[key, statistic]: Measure| -> Vec<(String, &Effect)> {
            let found = loads
                .iter()
                .map(|it| (it, it.effects.iter().find(|it| it.is(name, [key, statistic, "all"]))));
            found.filter_map(|(load, effect)| Some((at(load), effect?))).collect()
        };
        let clauses = effects(measure).into_iter().map(|(at, it)| {
            let (noun, way) = (noun(measure), if it.difference > 0.0 { "higher" } else { "lower" });
            match weight(it) {
                (true, _) if it.interval.is_none() => {
                    format!("has a {way} {noun}{at} with these jobs")
                }
                (_, true) => format!("has a {way} {noun}{at}"),
                (true, false) => format!(
                    "has a {way} {noun}{at} with these jobs, but the confidence interval includes 0"
                ),
                (false, false) => format!("has about the same {noun}{at}"),
            }
        });
        let role = if name == CONTROL { ", the control," } else { "" };
        let shown =
            distinct([measure].into_iter().chain(focus.main())).into_iter().flat_map(effects);
        Conclusion {
            verdict: format!(
                "Compared with {first}, {name}{role} {}.",
                Vec::from_iter(clauses).join("; it ")
            ),
            evidence: shown.map(|(at, it)| format!("{}{at}: {}", it.label, it.against())).collect(),
        }
    };
    loads[0].rows[1..].iter().map(|it| conclude_on(&it.policy)).collect()
}

/// Says how far the rows of a load can be trusted, by the one that comes closest to the record.
pub(super) fn trust(load: &LoadResults, history: &History, recorded: Option<&Report>) -> String {
    let fullest = ["cpu_allocation", "gpu_allocation"].map(|key| recorded?.metrics.value(key));
    let caveat = match fullest.into_iter().flatten().find(|&it| it > 1.0) {
        Some(share) => format!(
            " The recorded schedule takes {} of these machines, so the real cluster was larger.",
            amount(share, Unit::Share)
        ),
        None if Reading::split(&history.source).1.cluster == ["infer"] => {
            " The machines were inferred from the same log.".to_owned()
        }
        None => String::new(),
    };
    closeness(load, history.log.starts.len()) + &caveat
}

fn closeness(load: &LoadResults, start_count: usize) -> String {
    let Some(recorded_s) = load.rows[0].metrics.value("recorded_wait_s") else {
        let why = if start_count > 0 {
            "The load is not the recorded one"
        } else {
            "The trace has no recorded starts"
        };
        return format!(
            "{why}, so the replay cannot be checked against the real cluster. Compare the rows with each other, and do not treat them as a forecast."
        );
    };
    let recorded = amount(recorded_s, Unit::Seconds);
    if recorded_s < RECORDED_S_MIN {
        return format!(
            "Jobs hardly waited in the recorded schedule, {recorded} on average, so it cannot check the replay. Long waits here mean that the real cluster was larger."
        );
    }
    if start_count < JOB_COUNT_MIN {
        return format!(
            "The recorded schedule has {start_count} jobs, which waited {recorded} on average: too few to check the replay."
        );
    }
    let grade = |report: &Report| {
        let ratio = report.metrics.value("wait_over_recorded").unwrap_or(0.0);
        let (factor, correlation) =
            (ratio.max(1.0 / ratio), report.metrics.value("wait_rank_correlation"));
        let missed =
            [CLOSE, SIMILAR].iter().filter(|it| factor > it.0 || correlation < Some(it.1)).count();
        (missed, factor, ratio, correlation)
    };
    let graded = load.rows.iter().map(|it| (grade(it), &it.policy));
    let closest = graded.min_by(|a, b| a.0.0.cmp(&b.0.0).then(a.0.1.total_cmp(&b.0.1)));
    let ((missed, _, ratio, correlation), name) = closest.expect("a load has rows");
    let [judgement, advice] = [
        [
            "The replay closely matches the recorded schedule.",
            "The other rows are predictions, which only the real cluster could confirm.",
        ],
        [
            "The replay only roughly matches the recorded schedule.",
            "Trust the direction of large differences, and not the times.",
        ],
        [
            "The replay does not match the recorded schedule.",
            "The real cluster probably had other machines or rules, such as limits for users, reservations or outages. The rows compare schedulers on these jobs, and do not forecast the real cluster’s waits.",
        ],
    ][missed];
    let correlation = correlation.map_or("undefined".to_owned(), |it| format!("{it:.2}"));
    format!(
        "{judgement} Under {name}, which comes closest, the mean wait is {ratio:.2} times the recorded {recorded}, and the rank correlation of the jobs’ waits is {correlation}. {advice}"
    )
}
