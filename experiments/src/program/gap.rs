//! `experiments gap`.

use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};

use anyhow::{Context, ensure};
use fauxmaster::args::TraceArgs;
use scheduler::UsageRatio;

use super::report::{answer, run_preset};
use super::terminal::Bar;
use crate::chart::ENDINGS;
use crate::folder::replace;
use crate::gap::{Gap, GapFlags, Gaps, gap};
use crate::plan::Ratio;
use crate::study::runner::{EngineArgs, Runner};

#[derive(Debug, clap::Args)]
pub(super) struct Arguments {
    #[command(flatten)]
    trace: TraceArgs,
    /// Fraction of its limit that each task reserves
    ///
    /// For the bundled Google snapshot, the default is cpu=0.27,ram=0.79. By default, other traces are compared by
    /// their limits only.
    #[arg(long, value_name = "cpu=R,ram=R")]
    usage_ratio: Option<Ratio>,
    /// Number of trials, each with a different random machine order
    #[arg(long, value_name = "N", default_value = "3")]
    trials: NonZeroUsize,
    /// Random seed
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Plot the machines needed against the usage ratio in this SVG file
    ///
    /// CSV and PDF versions are written to the same folder.
    #[arg(long, value_name = "FILE")]
    figure: Option<PathBuf>,
    /// Print JSON instead of tables
    #[arg(long)]
    json: bool,
    /// Keep finished runs in this folder, so that the command can resume
    ///
    /// The runs are kept until all of them have finished. To resume after an interruption, repeat the command.
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
    #[command(flatten)]
    engine: EngineArgs,
}

pub(super) fn run(args: &Arguments) -> anyhow::Result<()> {
    ensure!(
        args.figure.as_ref().is_none_or(|it| it.extension().is_some_and(|end| end == "svg")),
        "--figure names an SVG file, such as reclamation.svg"
    );
    let trace = args.trace.load_aloud("experiments")?;
    user_files::check_outputs(args.figure.iter().flat_map(|svg| figure_files(svg)))?;
    let default = traces::is_bundled(&trace.source).then_some(UsageRatio::GOOGLE_2011_SAMPLE);
    let usage = args.usage_ratio.map(Ratio::get).or(default);
    ensure!(
        usage.is_some() || args.figure.is_none(),
        "--figure needs --usage-ratio for this trace"
    );
    let TraceArgs { trace: name, manifests, lenient, .. } = args.trace.clone();
    let (usage, trials, seed) = (usage.map(Ratio::from), args.trials.get(), args.seed);
    let gaps =
        Gaps { flags: GapFlags { trace: name, manifests, lenient, usage, trials, seed }, trace };
    let run = |runner: &Runner<'_>, bar: &Bar| gap(&gaps, runner, &|it| bar.show(it));
    run_preset(
        &gaps,
        (args.out.as_deref(), None, &args.engine),
        Bar::new("compactions"),
        run,
        |it| write(args, &it),
    )
}

/// Returns the files of a figure in all formats.
fn figure_files(svg: &Path) -> impl Iterator<Item = PathBuf> {
    let name = svg.file_stem().unwrap_or_default().to_string_lossy();
    ENDINGS.into_iter().map(move |ending| svg.with_file_name(format!("{name}{ending}")))
}

fn write(args: &Arguments, gap: &Gap) -> anyhow::Result<()> {
    answer(args.json, gap, || gap.tables())?;
    let Some((path, chart)) = args.figure.as_deref().zip(gap.figure()) else { return Ok(()) };
    let name = path.file_stem().context("--figure names no file")?.to_string_lossy();
    let folder = path.parent().unwrap_or(Path::new(""));
    replace(path, chart.svg().as_bytes())?;
    chart
        .files_beside_svg(&name)
        .iter()
        .try_for_each(|it| Ok(replace(&folder.join(&it.name), &it.bytes)?))
}
