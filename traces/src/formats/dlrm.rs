//! The instances of Alibaba's recommendation services of 2025. Each service is a job.
//!
//! Source: the README of `cluster-trace-gpu-v2025` in `alibaba/clusterdata`.

use traces_model::error::TraceError;
use traces_model::submissions::Run;
use traces_tables::rows::rounded;

use crate::format::Format;
use crate::jobs::{self, Extra, JobRow, Preset};

pub(super) const FORMAT: Format = Format::of_jobs(
    [
        "alibaba-dlrm",
        "alibaba-dlrm:[MACHINES,]INSTANCES",
        "the instances in Alibaba's 2025 trace of recommendation services",
    ],
    |it| it.has_columns(&["instance_sn", "app_name"]),
    |reader| jobs::history(reader, &PRESET),
);

pub(crate) const PRESET: Preset = Preset {
    columns: &[
        "id=instance_sn",
        "service=app_name",
        "user=app_name",
        "start=scheduled_time",
        "end=deletion_time",
        "ram=memory_request:GiB",
        "disk=disk_request:GiB",
    ],
    extra: &["max_instance_per_node"],
    adjust,
    spans: false,
    ..Preset::PLAIN
};

/// An empty time is before the beginning of the trace, or after its end.
fn adjust(instance: &mut JobRow, extra: &mut Extra<'_>) -> Result<bool, TraceError> {
    instance.per_machine = extra.number(0)?.and_then(|it| rounded(it).try_into().ok()).unwrap_or(0);
    if instance.submit.is_none() {
        (instance.submit, instance.start) = (Some(0), instance.start.or(Some(0)));
    }
    instance.otherwise = if instance.start.is_some() { Run::Endless } else { Run::Never };
    Ok(true)
}
