//! Reads a trace over time: its whole history, a window of it, or a part.

use traces_kube::recording::pools::price_nodes;
use traces_model::doctor::ReadOptions;
use traces_model::error::TraceError;
use traces_model::history::{History, HistoryOptions};

use crate::cache::{Cache, ParsedHistory};
use crate::format::{Format, Parents, Reader};
use crate::machines::catalogue::Catalogue;
use crate::machines::{self, catalogue, slurm_conf};
use crate::reading::{self, MachineForm};
use crate::recognise::{resolve, tell_format};
use crate::source::Source;
use crate::{formats, jobs, part};

pub(crate) const ONLY_TABLES: &str =
    "the events of a synthetic trace can only be cut as tables: write `google-2011:DIR --tables`";

/// Reads what happened from outside in the trace that `source` names.
///
/// # Errors
/// As [`load`](crate::load), and if the trace does not say when its tasks came.
pub fn history(
    source: &str,
    options: ReadOptions,
    of: HistoryOptions,
) -> Result<History, TraceError> {
    read_history(Source::new(source), options, of, MachineForm::Complete)
}

/// Does the same as [`history()`], but reads an SWF log in which only processors count as one machine, with one task
/// for each job. Its size then follows the jobs and not their processors.
///
/// # Errors
/// As [`history()`].
pub fn pooled_history(
    source: &str,
    options: ReadOptions,
    of: HistoryOptions,
) -> Result<History, TraceError> {
    read_history(Source::new(source), options, of, MachineForm::Pooled)
}

/// Returns whether an error says that a table of jobs has no machines, and that `--cluster infer` would give it some.
#[must_use]
pub fn can_infer_machines(error: &TraceError) -> bool {
    matches!(error, TraceError::BadSource { problem, .. } if problem.contains(machines::PROPOSAL))
}

pub(crate) fn read_history(
    source: Source,
    options: ReadOptions,
    of: HistoryOptions,
    form: MachineForm,
) -> Result<History, TraceError> {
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
        return read_window(source, options, of, form);
    };

    let catalogue = Catalogue::read_with(path, &source.table_options(options))?;
    // The reader of openb builds machines only for `--cluster`, and otherwise reads its node list.
    let builds_machines = |format: &Format| {
        format.takes_cluster && (format.name != "openb" || !reading.cluster.is_empty())
    };
    let mut history;
    if formats::of(&source).is_ok_and(builds_machines) {
        history = read_window(source, options, of, form)?;
    } else {
        history = read_window(
            source.with_reading(|reading| reading.catalogue = None),
            options,
            of,
            MachineForm::Complete,
        )?;
        let applied = if history.cell.kube.is_some() {
            price_nodes(&catalogue.types, &mut history)
        } else {
            catalogue.replace_machines(&mut history, form)
        };
        applied.map_err(|problem| source.error(problem))?;
        history.source = source.given;
    }
    catalogue.sign(&mut history);
    Ok(history)
}

fn read_window(
    mut named: Source,
    options: ReadOptions,
    of: HistoryOptions,
    form: MachineForm,
) -> Result<History, TraceError> {
    if let Some(part) = part::Wish::read(&named) {
        return history_of_part(&named, part?, options, of);
    }
    named.reading.machine_form = form;
    let wrong = |problem: String| named.error(problem);
    if named.reading.at.is_some() {
        return Err(named.error("--at is for packing; --from and --for choose a window"));
    }
    let length_us = named.reading.length_us().map_err(wrong)?;
    let from_us = |begin_us| {
        named
            .reading
            .from
            .as_ref()
            .map_or(Ok(begin_us), |it| reading::time_us("--from", it, begin_us))
    };
    if length_us.is_some() && of.until_us < u64::MAX {
        return Err(named.error("--for and --until exclude each other"));
    }
    let mut history = whole_history(&named, options, of)?;
    if history.generator.is_some() && (length_us.is_some() || named.reading.from.is_some()) {
        return Err(named.error(ONLY_TABLES));
    }
    let from_us = from_us(history.begin_us).map_err(wrong)?;
    if named.reading.from.is_some() {
        if history.has_steps() {
            return Err(named.error("--from needs run times, and its work is in steps; --warm-up leaves a beginning out"));
        }
        check_within("--from", from_us, &history).map_err(wrong)?;
        history.begin_at(from_us);
        (history.decisions, history.log.starts) = Default::default();
    }
    length_us.into_iter().for_each(|us| history.end_at(from_us.saturating_add(us)));
    history.examine(|examiner| tell_format(examiner, &named));
    Ok(history)
}

/// Reads a history without cutting a window out of it.
pub(crate) fn whole_history(
    source: &Source,
    options: ReadOptions,
    of: HistoryOptions,
) -> Result<History, TraceError> {
    let read = formats::of(source)?.history.ok_or_else(|| {
        let known = Format::all().iter().filter(|it| it.history.is_some()).map(|it| format!("`{}`", it.syntax));
        source.error(format!(
            "it does not say when its tasks came; these do: {}, `synthetic:DAYS`, and parts of them such as \
             `part:200:google-2011-4h`",
            known.collect::<Vec<_>>().join(", ")
        ))
    })?;
    let parse = || {
        let mut reader = Reader::new(source, options, of);
        let slurm = slurm_conf::read(&mut reader)?;
        let mut history = read(&mut reader)?;
        history.log.bare_rows = reader.bare_rows.as_slice().into();
        catalogue::keep_spare_out(&mut history);
        slurm_conf::tell_unused_nodes(&mut reader);
        // The workload of `--events` brings the settings that it was written with.
        history.log.slurm = slurm.map(Into::into).or(history.log.slurm);
        history.set_doctor(reader.examiner.finish());
        history.sha256 = reader.hash.finish();
        Ok(ParsedHistory {
            extra_columns: std::mem::take(&mut history.log.extra_columns),
            history,
            parents: reader.parents,
            bare_rows: reader.bare_rows,
        })
    };
    let has_extra_columns = jobs::extra_columns::are_kept();
    let shared = format!(
        "{has_extra_columns} any parents {:?}",
        HistoryOptions { follows_parents: true, ..of }
    );
    let as_asked = format!("{has_extra_columns} {of:?}");
    let variant_of = |parsed: &ParsedHistory| match parsed.parents {
        Parents::AsAsked => as_asked.clone(),
        Parents::None | Parents::Followed(_) => shared.clone(),
    };
    let cache = Cache::of(source, options)?;
    let cached = cache.get(&shared).or_else(|| cache.get(&as_asked));
    let ParsedHistory { mut history, parents, bare_rows, extra_columns } =
        cached.map_or_else(|| cache.fill(parse, variant_of), Ok)?;
    history.log.bare_rows = bare_rows.into();
    history.log.extra_columns = extra_columns;
    if let (Parents::Followed(of_children), false) = (parents, of.follows_parents) {
        history.forget_parents(of_children);
    }
    source.given.clone_into(&mut history.source);
    Ok(history)
}

/// Reads what happened from outside in a part of a trace.
fn history_of_part(
    source: &Source,
    part: part::Wish<'_>,
    options: ReadOptions,
    of: HistoryOptions,
) -> Result<History, TraceError> {
    let of = HistoryOptions { follows_parents: false, ..of };
    let whole = read_history(part.of.clone(), options, of, MachineForm::Complete)?;
    if whole.generator.is_some() {
        return Err(source.error(ONLY_TABLES));
    }
    if whole.cell.kube.is_some() {
        return Err(source.error("a Kubernetes cluster cannot be divided"));
    }
    part.check(source, &whole.cell.machines)?;
    let mut drawn = part::draw_over_time(whole, part.machine_count, part.seed);
    source.given.clone_into(&mut drawn.source);
    Ok(drawn)
}

pub(crate) fn hours(time_us: u64) -> String {
    format!("{:.2} h", time_us as f64 / 3.6e9)
}

pub(crate) fn check_within(option: &str, time_us: u64, history: &History) -> Result<(), String> {
    if (history.begin_us..=history.end_us).contains(&time_us) {
        return Ok(());
    }
    let (begin, end) = (hours(history.begin_us), hours(history.end_us));
    Err(format!(
        "{option} is not within {begin} to {end} on the trace's clock; begin+TIME counts from the first"
    ))
}
