//! Runs the reader of a trace over time, or takes its result from the cache.

use std::ops::Range;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use traces_model::doctor::ReadOptions;
use traces_model::error::TraceError;
use traces_model::extra_columns::ExtraColumns;
use traces_model::history::stored::StoredHistory;
use traces_model::history::{History, HistoryOptions};
use warnings::problem;

use crate::cache::{Cache, Files};
use crate::format::{Format, Parents, Reader};
use crate::machines::{catalogue, slurm_conf};
use crate::source::Source;
use crate::stream::{Contents, Holding, Recording, Stream, Writer};
use crate::{formats, jobs};

/// What a reader makes of a trace. The encoding lasts as long as the readers' code.
#[derive(Serialize, Deserialize)]
struct Parsed {
    #[serde(with = "StoredHistory")]
    history: History,
    parents: Parents,
    /// The [bare rows](History::bare_rows), which the stored form of a history leaves out.
    bare_rows: Vec<Range<usize>>,
    /// The stored form leaves these out too.
    extra_columns: Arc<ExtraColumns>,
    is_long: bool,
    /// The jobs, if they are in the entry's file.
    stream: Option<Contents>,
}

/// Reads a trace without cutting a window out of it.
pub(crate) fn uncut(
    source: &Source,
    options: ReadOptions,
    of: HistoryOptions,
    holding: Holding,
) -> Result<Recording, TraceError> {
    let read = formats::of(source)?.history.ok_or_else(|| {
        let known = Format::all().iter().filter(|it| it.history.is_some()).map(|it| format!("`{}`", it.syntax));
        source.error(problem!(
            UnfitTrace,
            "it does not say when its tasks came; these do: {formats}, `synthetic:DAYS`, and parts of them such as \
             `part:200:google-2011-4h`",
            formats = known.collect::<Vec<_>>().join(", ")
        ))
    })?;
    let parse = || {
        let mut reader = Reader { holding, ..Reader::new(source, options, of) };
        let slurm = slurm_conf::read(&mut reader)?;
        let mut history = read(&mut reader)?;
        history.log.bare_rows = reader.bare_rows.as_slice().into();
        catalogue::keep_spare_out(&mut history);
        slurm_conf::tell_unused_nodes(&mut reader);
        // The workload of `--events` brings the settings that it was written with.
        history.log.slurm = slurm.or(reader.slurm_settings).map(Into::into).or(history.log.slurm);
        history.doctor = reader.examiner.finish();
        history.sha256 = reader.hash.finish();
        let (files, stream) = reader.stream.map(Writer::finish).transpose()?.unzip();
        let parsed = Parsed {
            extra_columns: std::mem::take(&mut history.log.extra_columns),
            history,
            parents: reader.parents,
            bare_rows: reader.bare_rows,
            is_long: reader.is_long,
            stream,
        };
        Ok((parsed, files.unwrap_or_default()))
    };

    // A short trace has one entry, however the caller holds it.
    let variant = |is_long: bool, has_any_parents: bool| {
        let of = HistoryOptions { follows_parents: of.follows_parents || has_any_parents, ..of };
        let held = is_long.then_some(holding.is_whole());
        format!(
            "{} {has_any_parents} {of:?} {:?} {held:?}",
            jobs::extra_columns::are_kept(),
            holding.sizes()
        )
    };
    let variant_of = |parsed: &Parsed, _: &Files| {
        Some(variant(parsed.is_long, !matches!(parsed.parents, Parents::AsAsked)))
    };
    let cache = Cache::of(source, options)?;
    let mut variants = [false, true]
        .into_iter()
        .flat_map(|is_long| [variant(is_long, true), variant(is_long, false)]);
    let cached = variants.find_map(|variant| cache.get_with_files(&variant));
    let (Parsed { mut history, parents, bare_rows, extra_columns, stream, .. }, files) =
        cached.map_or_else(|| cache.fill_with_files(parse, variant_of), Ok)?;

    history.log.bare_rows = bare_rows.into();
    history.log.extra_columns = extra_columns;
    if let (Parents::Followed(of_children), false) = (parents, of.follows_parents) {
        history.forget_parents(of_children);
    }
    source.given.clone_into(&mut history.source);
    match stream {
        Some(contents) => Recording::streamed(history, Stream::of(files, contents)),
        None => Ok(history.into()),
    }
}
