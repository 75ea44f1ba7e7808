//! The format of a Kubernetes cluster over time.

use traces_kube::recording::{self, RecordingText};
use traces_model::error::TraceError;
use traces_model::history::History;
use traces_tables::input::Text;

use crate::format::{Format, Probe, Reader};

pub(crate) const FORMAT: Format = Format {
    history: Some(read),
    recognises,
    ..Format::new(
        "kube-history",
        "kube-history:FILE",
        "a Kubernetes cluster over time, recorded by `fauxmaster kube record` or by kube-scheduler-simulator",
    )
};

pub(crate) fn recognises(probe: &Probe) -> bool {
    recording::begins_recording(&probe.start)
}

fn read(reader: &mut Reader<'_>) -> Result<History, TraceError> {
    let file = reader.read(&reader.source.path("FILE")?)?;
    let Text { bytes, broken_off } = file.text()?;
    let text =
        RecordingText { source: &reader.source.given, file: file.label.clone(), bytes, broken_off };
    let mut history = recording::history(text, &mut reader.examiner)?;
    history.end_at(history.end_us.min(reader.options.until_us));
    Ok(history)
}
