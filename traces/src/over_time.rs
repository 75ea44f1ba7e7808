//! Reads a trace over time: its whole history, a window of it, or a part.

use traces_kube::recording::pools::price_nodes;
use traces_model::doctor::ReadOptions;
use traces_model::error::TraceError;
use traces_model::history::{History, HistoryOptions};
use warnings::{Code, Problem, problem};

use crate::format::Format;
use crate::machines::catalogue::{Catalogue, demand};
use crate::parsed::uncut;
use crate::reading::{self, MachineForm};
use crate::recognise::{resolve, tell_format};
use crate::source::Source;
use crate::stream::{Holding, Recording};
use crate::{formats, part};

pub(crate) fn only_tables() -> Problem {
    problem!(
        UnfitTrace,
        "the events of a synthetic trace can only be cut as tables: write `google-2011:DIR --tables`"
    )
}

/// Reads what happened from outside in the trace that `source` names.
///
/// # Errors
/// As [`load`](crate::load()), and if the trace does not say when its tasks came.
pub fn history(
    source: &str,
    options: ReadOptions,
    of: HistoryOptions,
) -> Result<History, TraceError> {
    Ok(read_recording(
        Source::new(source),
        options,
        of,
        MachineForm::Complete,
        Holding::Whole(None),
    )?
    .history)
}

/// Returns whether an error says that a table of jobs has no machines, and that `--cluster infer` would give it some.
#[must_use]
pub fn can_infer_machines(error: &TraceError) -> bool {
    matches!(error, TraceError::BadSource { problem, .. } if problem.code() == Code::InferableMachines)
}

pub(crate) fn read_recording(
    source: Source,
    options: ReadOptions,
    of: HistoryOptions,
    form: MachineForm,
    holding: Holding,
) -> Result<Recording, TraceError> {
    let source = resolve(source)?;
    let reading = &source.reading;
    // A pool has no machines that could cost anything, and power follows usage.
    let has = |key| {
        reading.catalogue.is_some()
            || reading.cluster.iter().any(|option| option.replace(' ', "").contains(key))
    };
    let form = match form {
        MachineForm::Pooled if ["price=", "peak=", "max="].into_iter().any(has) => {
            MachineForm::Complete
        }
        MachineForm::Bare if reading.catalogue.is_none() => MachineForm::Complete,
        MachineForm::Complete | MachineForm::Pooled | MachineForm::Bare => form,
    };
    let of = HistoryOptions { reads_usage: of.reads_usage || has("peak="), ..of };
    let Some(path) = &reading.catalogue else {
        return read_window(source, options, of, form, holding);
    };

    let catalogue = Catalogue::read(path, &source.table_options(options))?;
    // The reader of openb builds machines only for `--cluster`, and otherwise reads its node list.
    let builds_machines = |format: &Format| {
        format.takes_cluster && (format.name != "openb" || !reading.cluster.is_empty())
    };
    let open_counts = |recording: &Recording| match of.is_of_0_6 {
        true => Ok(Vec::new()),
        false => demand::open_counts(&catalogue.types, recording),
    };
    let mut recording;
    if formats::of(&source).is_ok_and(builds_machines) {
        recording = read_window(source.clone(), options, of, form, holding)?;
        let counts = open_counts(&recording)?;
        // The reader needs the machines before the jobs, from which their number follows.
        if !counts.is_empty() {
            drop(recording);
            let mut with_counts = source;
            with_counts.reading.open_counts = counts;
            recording = read_window(with_counts, options, of, form, holding)?;
        }
    } else {
        recording = read_window(
            source.with_reading(|reading| reading.catalogue = None),
            options,
            of,
            MachineForm::Complete,
            Holding::Whole(Some("{--catalogue} with this format")),
        )?;
        let applied = if recording.history.cell.kube.is_some() {
            price_nodes(&catalogue.types, &mut recording.history)
        } else {
            let counts = open_counts(&recording)?;
            catalogue.replace_machines(&mut recording.history, form, &counts)
        };
        applied.map_err(|problem| source.error(problem))?;
        recording.history.source = source.given;
    }
    catalogue.sign(&mut recording.history);
    Ok(recording)
}

fn read_window(
    mut named: Source,
    options: ReadOptions,
    of: HistoryOptions,
    form: MachineForm,
    holding: Holding,
) -> Result<Recording, TraceError> {
    if let Some(part) = part::Wish::read(&named) {
        return part_over_time(&named, part?, options, of, holding);
    }
    named.reading.machine_form = form;
    let wrong = |problem: Problem| named.error(problem);
    if named.reading.at.is_some() {
        return Err(named.error(problem!(
            Conflict,
            "{--at} is for packing; {--from} and {--for} choose a window"
        )));
    }
    let length_us = named.reading.length_us().map_err(wrong)?;
    let from_us = |begin_us| {
        named
            .reading
            .from
            .as_ref()
            .map_or(Ok(begin_us), |it| reading::time_us("from", it, begin_us))
    };
    if length_us.is_some() && of.until_us < u64::MAX {
        return Err(named.error(problem!(Conflict, "{--for} and {--until} exclude each other")));
    }
    let mut recording = uncut(&named, options, of, holding)?;
    let history = &recording.history;
    if history.generator.is_some() && (length_us.is_some() || named.reading.from.is_some()) {
        return Err(named.error(only_tables()));
    }
    let from_us = from_us(history.begin_us).map_err(wrong)?;
    if named.reading.from.is_some() {
        if history.has_steps() {
            return Err(named.error(problem!(
                UnfitTrace,
                "{--from} needs run times, and its work is in steps; {--warm-up} leaves a beginning out"
            )));
        }
        check_within("from", from_us, history).map_err(wrong)?;
    }
    if named.reading.from.is_some() || length_us.is_some() {
        recording = recording.change(&mut |mut piece| {
            if named.reading.from.is_some() {
                piece.begin_at(from_us);
            }
            length_us.into_iter().for_each(|us| piece.history.end_at(from_us.saturating_add(us)));
            piece
        })?;
    }
    recording.history.examine(|examiner| tell_format(examiner, &named));
    Ok(recording)
}

/// Reads what happened from outside in a part of a trace.
fn part_over_time(
    source: &Source,
    part: part::Wish<'_>,
    options: ReadOptions,
    of: HistoryOptions,
    holding: Holding,
) -> Result<Recording, TraceError> {
    let of = HistoryOptions { follows_parents: false, ..of };
    // A part may fit the memory although the whole does not.
    let of_whole = Holding::Streamed(holding.sizes());
    let whole = read_recording(part.of.clone(), options, of, MachineForm::Complete, of_whole)?;
    if whole.history.generator.is_some() {
        return Err(source.error(only_tables()));
    }
    if whole.history.cell.kube.is_some() {
        return Err(source.error("a Kubernetes cluster cannot be divided"));
    }
    part.check(source, &whole.history.cell.machines)?;
    let mut drawn = part::draw_over_time(whole, part.machine_count, part.seed)?;
    source.given.clone_into(&mut drawn.history.source);
    drawn.held_as(holding)
}

pub(crate) fn hours(time_us: u64) -> String {
    format!("{:.2} h", time_us as f64 / 3.6e9)
}

pub(crate) fn check_within(option: &str, time_us: u64, history: &History) -> Result<(), Problem> {
    if (history.begin_us..=history.end_us).contains(&time_us) {
        return Ok(());
    }
    let (begin, end) = (hours(history.begin_us), hours(history.end_us));
    Err(problem!(
        BadValue,
        "{option:--} is not within {begin} to {end} on the trace's clock; begin+TIME counts from the first",
        option,
        begin,
        end
    ))
}
