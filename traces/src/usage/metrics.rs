//! What the name of a metric or of a file says about its values.

use traces_model::error::{TraceError, quoted};
use traces_tables::input::{InputFile, unpacked};
use traces_tables::mapped::units::Kind;
use traces_tables::mapped::{names_provision, names_share, words};

use super::samples::Resource;

/// The endings that are not a part of the subject in a file's name.
const ENDINGS: [&str; 7] = ["csv", "tsv", "txt", "json", "jsonl", "parquet", "xlsx"];

/// Returns the name of a file without its folder and its endings.
pub(super) fn stem(file: &InputFile) -> &str {
    let name = unpacked(file.name());
    let is_ending = |ending: &str| ENDINGS.iter().any(|known| known.eq_ignore_ascii_case(ending));
    name.rsplit_once('.').filter(|(_, ending)| is_ending(ending)).map_or(name, |(stem, _)| stem)
}

/// Returns the resource that a name mentions, if it mentions one.
pub(super) fn resource_in(name: &str) -> Option<Resource> {
    let words = words(name);
    let mentions = |names: &[&str]| words.iter().any(|word| names.contains(&&**word));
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

/// Returns the resource whose usage a metric is; `None` also for a limit or a request.
pub(super) fn used_resource(metric: &str) -> Option<Resource> {
    resource_in(metric).filter(|_| !names_provision(metric))
}

/// Refuses a Prometheus counter, whose values are the sums of all usage so far.
pub(super) fn refuse_counter(metric: &str, file: &InputFile) -> Result<(), TraceError> {
    if !metric.ends_with("_seconds_total") {
        return Ok(());
    }
    let problem = format!(
        "{} is a counter, and not a usage: export sum by (namespace, pod) (rate(METRIC[5m]))",
        quoted(metric)
    );
    Err(TraceError::Unreadable { file: file.label.to_string(), problem })
}

/// Returns the unit that the name of a metric states. A share of something unnamed is an error.
pub(super) fn unit_of(
    metric: &str,
    resource: Resource,
    file: &InputFile,
) -> Result<Option<&'static str>, TraceError> {
    let (kind, field) = match resource {
        Resource::Cpu => (Kind::Devices, "cpu"),
        Resource::Memory => (Kind::Bytes, "ram"),
    };
    if !names_share(metric) {
        return Ok(kind.unit_in_name(metric).map(|(name, _)| name));
    }
    let problem = format!(
        "the metric {} does not say of what it is a share: add --columns usage.{field}=value:percent-of-request if that \
         guess is right, or state another unit, such as share-of-request",
        quoted(metric)
    );
    Err(TraceError::Unreadable { file: file.label.to_string(), problem })
}
