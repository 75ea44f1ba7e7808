//! `experiments traces`: lists the public traces, and downloads one.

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
        let list: String =
            PUBLIC_TRACES.iter().map(|it| described(it, it.paths_in(&folder).is_ok())).collect();
        return print(format!("{list}data folder: {}\n", folder.display()).as_bytes());
    };
    let known = || PUBLIC_TRACES.iter().map(|it| it.name).collect::<Vec<_>>().join(", ");
    let trace = PUBLIC_TRACES.iter().find(|it| it.name == name);
    let trace = trace
        .with_context(|| format!("--download: unknown trace {name:?}; known are {}", known()))?;
    let paths = trace.download(args.mirror.as_deref().unwrap_or(ORIGIN), &folder)?;
    let paths: String = paths.iter().map(|it| format!("{}\n", it.display())).collect();
    print(format!("{paths}licence: {}; see {}\n", trace.licence, trace.page).as_bytes())
}

fn described(trace: &PublicTrace, is_there: bool) -> String {
    let PublicTrace { name, about, licence, page, files, extracted_from } = trace;
    let state = if is_there { "there" } else { "missing or damaged" };
    let mut text = format!("{name} ({state}): {about}\n  licence  {licence}\n  page     {page}\n");
    if let Some(source) = extracted_from {
        return format!("{text}  convert  scripts/extract-usage.py {name} {source}\n\n");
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
