//! What the name of a metric or of a file says about its values.

use traces_model::error::{TraceError, quoted};
use traces_tables::input::{InputFile, unpacked};
use traces_tables::mapped::mapping::unknown_unit_in;
use traces_tables::mapped::units::Kind;
use traces_tables::mapped::{names_provision, names_share, words};
use warnings::problem;

use super::layout::{field_of, option_name};
use super::prometheus::VALUE;
use super::samples::Resource;

/// The endings that are not a part of the subject in a file's name.
const ENDINGS: [&str; 7] = ["csv", "tsv", "txt", "json", "jsonl", "parquet", "xlsx"];

/// Returns the name of a file without its folder and its endings.
pub(super) fn stem(file: &InputFile) -> &str {
    let name = unpacked(file.name());
    let is_ending = |ending: &str| ENDINGS.iter().any(|known| known.eq_ignore_ascii_case(ending));
    name.rsplit_once('.').filter(|(_, ending)| is_ending(ending)).map_or(name, |(stem, _)| stem)
}

/// Separates the words of a name such as CloudWatch's `CPUUtilization`.
fn spaced(name: &str) -> String {
    name.replace("CPU", "CPU ")
}

/// Returns the resource that a name mentions, if it mentions one.
pub(super) fn resource_in(name: &str) -> Option<Resource> {
    let words = words(&spaced(name));
    // The files of several periods may be numbered, as `cpu2.json` is.
    let unnumbered =
        || words.iter().map(|word| word.trim_end_matches(|sign: char| sign.is_ascii_digit()));
    let mentions = |names: &[&str]| unnumbered().any(|word| names.contains(&word));
    match (mentions(&["cpu", "cores", "millicores"]), mentions(&["memory", "mem", "ram", "rss"])) {
        (true, false) => Some(Resource::Cpu),
        (false, true) => Some(Resource::Memory),
        _ => None,
    }
}

/// Returns the resource that the name of a file mentions, or else that of its folder.
pub(super) fn resource_of_file(file: &InputFile) -> Option<Resource> {
    resource_in(stem(file)).or_else(|| resource_in(file.label.rsplit('/').nth(1)?))
}

/// Whether a metric is a limit, a request or the throttling that a limit causes.
pub(super) fn is_no_usage(metric: &str) -> bool {
    names_provision(metric)
        || words(metric).iter().any(|word| word == "throttled" || word == "spec")
}

/// Returns the resource whose usage a metric is; `None` also for a limit or a request.
pub(super) fn used_resource(metric: &str) -> Option<Resource> {
    resource_in(metric).filter(|_| !is_no_usage(metric))
}

/// Refuses a Prometheus counter, whose values are the sums of all usage so far.
pub(super) fn refuse_counter(metric: &str, file: &InputFile) -> Result<(), TraceError> {
    if !metric.ends_with("_seconds_total") {
        return Ok(());
    }
    let problem =
        format!("{} is a counter, and not a usage: export irate(METRIC[2m])", quoted(metric));
    Err(TraceError::Unreadable { file: file.label.to_string(), problem: problem.into() })
}

/// Returns the unit that the name of a metric states. An unknown unit, or a share of something unnamed, is an error.
pub(super) fn unit_of(
    metric: &str,
    resource: Resource,
    file: &InputFile,
) -> Result<Option<&'static str>, TraceError> {
    let origin = || format!("the metric {}", quoted(metric));
    if names_share(&spaced(metric)) {
        return Err(ask_for_share(&origin(), resource, file));
    }
    match (kind_of(resource).unit_in_name(metric), unknown_unit_in(metric)) {
        (Some((unit, _)), _) => Ok(Some(unit)),
        (None, Some(unknown)) => Err(ask_for_unit(unknown, &origin(), resource, file)),
        (None, None) => Ok(None),
    }
}

/// Returns the unit that the name of a file states in brackets or as its last word, as the title of a Grafana panel may.
pub(super) fn unit_of_file(
    resource: Resource,
    file: &InputFile,
) -> Result<Option<&'static str>, TraceError> {
    // Another name may be that of a pod or a machine.
    let Some(name) = Some(stem(file)).filter(|name| resource_in(name) == Some(resource)) else {
        return Ok(None);
    };
    let title = name.split_once("-data-").map_or(name, |(title, _)| title);
    let bracketed =
        title.split(['(', '[']).skip(1).filter_map(|rest| rest.split([')', ']']).next());
    // A single letter more likely tells files apart.
    let last_word =
        title.rsplit([' ', '_', '-']).next().filter(|word| word.len() > 1 || *word == "%");

    // Most words in the name of a file are not meant as units.
    let is_unit = |text: &&str| {
        is_percentage(text)
            || kind_of(resource).unit(text).is_some()
            || unknown_unit_in(text) == Some(text)
    };
    let unit = bracketed.chain(last_word).find(is_unit);
    unit.map(|unit| stated_unit(unit, "the file's name", resource, file)).transpose()
}

/// Returns the usual name of a unit, which `origin` states.
pub(super) fn stated_unit(
    unit: &str,
    origin: &str,
    resource: Resource,
    file: &InputFile,
) -> Result<&'static str, TraceError> {
    if is_percentage(unit) {
        return Err(ask_for_share(
            &format!("the unit {} in {origin}", quoted(unit)),
            resource,
            file,
        ));
    }
    let known = kind_of(resource).unit(unit).map(|(name, _)| name);
    known.ok_or_else(|| ask_for_unit(unit, origin, resource, file))
}

fn is_percentage(unit: &str) -> bool {
    ["%", "percent", "percentage", "pct"].iter().any(|known| known.eq_ignore_ascii_case(unit))
}

const fn kind_of(resource: Resource) -> Kind {
    match resource {
        Resource::Cpu => Kind::Devices,
        Resource::Memory => Kind::Bytes,
    }
}

fn ask_for_share(origin: &str, resource: Resource, file: &InputFile) -> TraceError {
    let others = match resource {
        Resource::Cpu => "share-of-request, or percent for a percentage of one core",
        Resource::Memory => "share-of-request",
    };
    let problem = problem!(
        UnclearUnit,
        "{origin} does not say of what it is a share: add {--columns=<field>=<value>:percent-of-request} if that guess is right, \
         or state another unit, such as {others}",
        field = option_name(field_of(resource)),
        origin,
        value = VALUE,
        others
    );
    TraceError::Unreadable { file: file.label.to_string(), problem }
}

fn ask_for_unit(unit: &str, origin: &str, resource: Resource, file: &InputFile) -> TraceError {
    let problem = problem!(
        UnclearUnit,
        "the unit {unit:?} in {origin} is not understood: convert the values, or add {--columns=<field>=<value>:UNIT}, where UNIT is \
         one of {units}",
        unit,
        field = option_name(field_of(resource)),
        units = kind_of(resource).unit_names(),
        origin,
        value = VALUE
    );
    TraceError::Unreadable { file: file.label.to_string(), problem }
}
