//! `experiments traces`: lists the public traces, and downloads one.

use std::path::Path;

use ::traces::formats::not_found::PUBLIC_NAMES;
use anyhow::Context;

use super::terminal::print;
use crate::public_traces::{DataArgs, ORIGIN, PUBLIC_TRACES, PublicTrace};

#[derive(Debug, clap::Args)]
pub(super) struct Arguments {
    /// Download this trace into the data folder (read its licence first)
    #[arg(long, value_name = "NAME")]
    download: Option<String>,
    /// Download from this server, using the paths of the listed URLs
    #[arg(long, value_name = "URL", requires = "download")]
    mirror: Option<String>,
    #[command(flatten)]
    data: DataArgs,
}

pub(super) fn run(args: &Arguments) -> anyhow::Result<()> {
    let folder = args.data.folder()?;
    let Some(name) = &args.download else {
        let list: String = PUBLIC_TRACES.iter().map(|it| described(it, &folder)).collect();
        return print(format!("{list}data folder: {}\n", folder.display()).as_bytes());
    };
    let known = || PUBLIC_TRACES.iter().map(|it| it.name).collect::<Vec<_>>().join(", ");
    let trace = PUBLIC_TRACES.iter().find(|it| it.name == name);
    let trace = trace
        .with_context(|| format!("--download: unknown trace {name:?}; known are {}", known()))?;
    let paths = trace.download(args.mirror.as_deref().unwrap_or(ORIGIN), &folder)?;
    if let Some(option) = trace_option(trace, &folder) {
        ::terminal::note("experiments", &format!("to read this trace, write {option}"));
    }
    let paths: String = paths.iter().map(|it| format!("{}\n", it.display())).collect();
    print(format!("{paths}licence: {}; see {}\n", trace.licence, trace.page).as_bytes())
}

fn described(trace: &PublicTrace, folder: &Path) -> String {
    let PublicTrace { name, about, licence, page, files, extracted_from } = trace;
    let state = match trace.paths_in(folder) {
        Ok(_) => "there",
        Err(_) if folder.join(name).read_dir().is_ok_and(|mut files| files.next().is_some()) => {
            "incomplete or damaged"
        }
        Err(_) => "not downloaded",
    };
    let mut text = format!("{name} ({state}): {about}\n  licence  {licence}\n  page     {page}\n");
    if let Some(option) = trace_option(trace, folder) {
        text += &format!("  use      {option}\n");
    } else if files.iter().all(|file| file.published.is_some()) {
        text += &format!("  get      experiments traces --download {name}\n");
    }
    if let Some(source) = extracted_from {
        return format!(
            "{text}  by hand  {} the folder {name} of the data folder\n\n",
            source.step
        );
    }
    for file in *files {
        text += &match &file.published {
            Some(it) => format!("  address  {ORIGIN}/{}\n  sha256   {}\n", it.address, it.sha256),
            None => format!(
                "  by hand  put it at {name}/{} in the data folder; it may be gzipped\n",
                file.names[0]
            ),
        };
    }
    text + "\n"
}

/// Returns the option that reads a trace, if its files are in the data folder.
fn trace_option(trace: &PublicTrace, folder: &Path) -> Option<String> {
    Some(format!("--trace {}:{}", format_of(trace), trace.paths_in(folder).ok()?))
}

/// Returns the format that reads a trace. A trace that the reader does not list has the name of its format.
fn format_of(trace: &PublicTrace) -> &'static str {
    let public = PUBLIC_NAMES.iter().find(|public| public.name == trace.name);
    public.map_or(trace.name, |public| public.format)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_trace_reader_knows_each_public_trace_and_whether_it_can_be_downloaded() {
        for public in PUBLIC_NAMES {
            let trace = PUBLIC_TRACES.iter().find(|trace| trace.name == public.name).unwrap();
            assert_eq!(
                public.is_downloadable,
                trace.files.iter().all(|file| file.published.is_some())
            );
        }
        for trace in PUBLIC_TRACES {
            let in_suite = format!("{}:${{{}}}", format_of(trace), trace.name);
            assert!(include_str!("../../suite.yaml").contains(&in_suite), "{in_suite}");
        }
    }

    #[test]
    fn a_trace_that_was_never_downloaded_is_not_called_damaged() {
        let folder = tempfile::tempdir().unwrap();
        let trace = &PUBLIC_TRACES[0];
        let text = described(trace, folder.path());
        assert!(text.contains("(not downloaded)") && text.contains("traces --download"), "{text}");

        let file = folder.path().join(trace.name).join(trace.files[0].names[0]);
        crate::folder::replace(&file, b"cut off").unwrap();
        assert!(described(trace, folder.path()).contains("(incomplete or damaged)"));
    }
}
