//! `experiments run`, `benchmark`, `why`, `paper`, `gather` and `work`, with this program as the host of a study.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::Context;
use fauxmaster::measure::Measured;

use super::interpreter::{interpreter, restore};
use super::terminal::{Bar, print};
use crate::folder::replace_with_mode;
use crate::manifest::OwnPolicies;
use crate::paper::{self, Paper};
use crate::progress::Progress;
use crate::study::code::{Call, Code};
use crate::study::why::WhyArgs;
use crate::study::{self, BenchmarkArgs, Bundle, Host, Source, Status, StudyArgs, WithPolicy};

#[derive(Debug, clap::Args)]
pub(super) struct RunArguments {
    /// Study file in YAML or JSON (`experiments schema` lists the fields)
    #[arg(value_name = "FILE")]
    file: PathBuf,
    #[command(flatten)]
    args: StudyArgs,
}

#[derive(Debug, clap::Args)]
#[command(mut_arg("quick", |arg| arg.help("Run small versions of the cases that need no download")))]
pub(super) struct BenchmarkArguments {
    #[command(flatten)]
    wanted: BenchmarkArgs,
    #[command(flatten)]
    args: StudyArgs,
}

#[derive(Debug, clap::Args)]
pub(super) struct WhyArguments {
    /// Output folder of the benchmark or study
    #[arg(value_name = "DIR")]
    folder: PathBuf,
    #[command(flatten)]
    wanted: WhyArgs,
    /// Print JSON instead of text
    #[arg(long)]
    json: bool,
}

#[derive(Debug, clap::Args)]
pub(super) struct PaperArguments {
    /// Paper to reproduce
    #[arg(value_enum)]
    paper: Paper,
    /// CSV file with the Borg paper's published values for all 15 cells
    ///
    /// The columns are figure, series and percent. Without such a file, the figures show only the minimum, median and
    /// maximum of each published curve.
    #[arg(long, value_name = "FILE")]
    published: Option<PathBuf>,
    #[command(flatten)]
    data: study::DataArgs,
    #[command(flatten)]
    args: StudyArgs,
}

#[derive(Debug, clap::Args)]
pub(super) struct GatherArguments {
    /// Output folder of the study
    #[arg(value_name = "DIR")]
    folder: PathBuf,
    /// Resubmit lost runs, print how many are left, and exit
    #[arg(long)]
    no_wait: bool,
}

#[derive(Debug)]
pub(super) struct Program(pub Bar);

impl Program {
    pub(super) fn new() -> Self {
        Self(Bar::new("runs"))
    }
}

impl Host for Program {
    fn program(&self) -> anyhow::Result<PathBuf> {
        if let Some(interpreter) = interpreter() {
            return interpreter.program();
        }
        // That is this very build, even if another one has taken its path meanwhile.
        let own = Some(PathBuf::from("/proc/self/exe")).filter(|path| path.exists());
        Ok(own.map_or_else(std::env::current_exe, Ok)?)
    }

    /// Slurm copies a script but not its program, so a new build would change the runs that wait.
    fn worker(&self, folder: &Path) -> anyhow::Result<Vec<String>> {
        if let Some(interpreter) = interpreter() {
            return interpreter.worker(folder);
        }
        let copy = folder.join("experiments");
        if !copy.exists() {
            replace_with_mode(
                &copy,
                &fs::read(self.program()?).context("cannot read this program")?,
                0o777,
            )?;
        }
        Ok(vec![copy.to_string_lossy().into_owned(), "work".to_owned()])
    }

    fn load_policies(&self, names: &[String], stores_inputs: bool) -> anyhow::Result<()> {
        interpreter().map_or(Ok(()), |interpreter| interpreter.load_policies(names, stores_inputs))
    }

    fn load_stored_code(
        &self,
        folder: &Path,
        text: &str,
        names: &[String],
        stores_inputs: bool,
    ) -> anyhow::Result<()> {
        interpreter().map_or(Ok(()), |interpreter| {
            interpreter.load_stored_code(folder, text, names, stores_inputs)
        })
    }

    fn shares_functions(&self) -> bool {
        interpreter().is_some_and(Host::shares_functions)
    }

    fn own_policies(&self) -> Option<OwnPolicies> {
        interpreter()?.own_policies()
    }

    fn code(&self) -> Option<&Code> {
        interpreter()?.code()
    }

    fn code_key(&self, policy: &str) -> Option<String> {
        interpreter()?.code_key(policy)
    }

    fn with_policy(
        &self,
        name: &str,
        is_replay: bool,
        run: WithPolicy<'_>,
    ) -> anyhow::Result<Measured> {
        match interpreter() {
            Some(interpreter) => interpreter.with_policy(name, is_replay, run),
            None => run(None, &mut ()),
        }
    }

    fn with_code(&self, call: Call<'_>, run: WithPolicy<'_>) -> anyhow::Result<Measured> {
        match interpreter() {
            Some(interpreter) => interpreter.with_code(call, run),
            None => run(None, &mut ()),
        }
    }

    fn progress(&self, progress: Progress<'_>) {
        self.0.show(Progress { row: &progress.row.replace(char::is_control, " "), ..progress });
    }

    fn note(&self, text: &str) {
        self.0.aside(|| ::terminal::note("experiments", text));
    }
}

/// Prints how far a study is, once the bar is gone.
fn tell(work: impl FnOnce(&dyn Host) -> anyhow::Result<Status>) -> anyhow::Result<Status> {
    let status = work(&Program::new())?;
    print(status.text.as_bytes())?;
    Ok(status)
}

pub(super) fn run(RunArguments { file, args }: &RunArguments) -> anyhow::Result<bool> {
    let source = Source::read(file)?;
    Ok(tell(|host| study::run(&source, args, host))?.failures.is_empty())
}

pub(super) fn benchmark(
    BenchmarkArguments { wanted, args }: &BenchmarkArguments,
) -> anyhow::Result<bool> {
    let status = tell(|host| study::benchmark(wanted, args, host))?;
    Ok(status.failures.is_empty() && status.failed_controls.is_empty())
}

pub(super) fn why(WhyArguments { folder, wanted, json }: &WhyArguments) -> anyhow::Result<()> {
    let explanation = study::why::why(&restore(folder)?, wanted, &Program(Bar::hidden()))?;
    let page = folder.join(&explanation.page);
    super::terminal::answer(*json, &explanation, || {
        format!("{}The page: {}\n", explanation.text, page.display())
    })
}

pub(super) fn paper(
    PaperArguments { paper, published, data, args }: &PaperArguments,
) -> anyhow::Result<bool> {
    Ok(tell(|host| paper::run(*paper, published.as_deref(), data, args, host))?.failures.is_empty())
}

pub(super) fn gather(
    GatherArguments { folder, no_wait }: &GatherArguments,
) -> anyhow::Result<bool> {
    let status = tell(|host| study::gather(folder, !no_wait, host))?;
    Ok(status.is_written && status.failures.is_empty() && status.failed_controls.is_empty())
}

pub(super) fn work(bundle: &Path) -> anyhow::Result<bool> {
    Bundle::read(&restore(bundle)?)?.run(&Program(Bar::hidden()))
}
