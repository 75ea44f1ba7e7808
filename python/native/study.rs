//! `fauxmaster.study`: the studies of `experiments`, with functions among their policies.

use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{anyhow, ensure};
use experiments::manifest::OwnPolicies;
use experiments::run::Progress;
use experiments::study::{self, BenchmarkArgs, Bundle, Host, Source, StudyArgs, WithPolicy};
use fauxmaster::measure::Measured;
use pyo3::prelude::*;

use crate::apart::apart;
use crate::meter::Meter;
use crate::now::Clock;
use crate::options::{read, wrong};
use crate::policy::Wish;
use crate::replay::Onlooker;

/// What the Python part provides, as `_study.Host` has it.
#[derive(FromPyObject)]
pub(crate) struct Interpreter {
    /// The file of this module.
    program: PathBuf,
    /// The command that runs a bundle.
    worker: Vec<String>,
    /// [`OwnPolicies`] as JSON.
    own_policies: Option<String>,
    /// Returns a fresh instance of one of these by its name.
    make: Py<PyAny>,
    /// Shows a line.
    note: Py<PyAny>,
}

pub(crate) struct Embedded {
    interpreter: Interpreter,
    own_policies: Option<OwnPolicies>,
    meter: Arc<Meter>,
}

impl std::fmt::Debug for Embedded {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Embedded")
    }
}

/// Returns an exception with the line at which it was raised.
pub(crate) fn described(error: &PyErr) -> anyhow::Error {
    let traceback = Python::attach(|py| error.traceback(py)?.format().ok()).unwrap_or_default();
    let place = traceback.lines().map(str::trim).rfind(|line| line.starts_with("File "));
    anyhow!("{error}{}", place.map_or(String::new(), |place| format!(" ({place})")))
}

impl Embedded {
    pub(crate) fn new(interpreter: Interpreter, meter: &Arc<Meter>) -> PyResult<Self> {
        let own_policies = interpreter
            .own_policies
            .as_deref()
            .map(serde_json::from_str)
            .transpose()
            .map_err(wrong)?;
        Ok(Self { interpreter, own_policies, meter: Arc::clone(meter) })
    }

    /// Returns a fresh instance of one of its policies.
    pub(crate) fn make(&self, py: Python<'_>, name: &str) -> PyResult<Wish> {
        self.interpreter.make.call1(py, (name,))?.extract(py)
    }
}

impl Host for Embedded {
    fn program(&self) -> anyhow::Result<PathBuf> {
        Ok(self.interpreter.program.clone())
    }

    fn worker(&self, _folder: &Path) -> anyhow::Result<Vec<String>> {
        for (name, policy) in self.own_policies.iter().flat_map(|own| &own.policies) {
            let missing = policy.missing.join(", ");
            ensure!(
                missing.is_empty(),
                "{name} cannot run in another process: {missing} cannot be written down"
            );
        }
        Ok(self.interpreter.worker.clone())
    }

    fn own_policies(&self) -> Option<OwnPolicies> {
        self.own_policies.clone()
    }

    fn with_policy(
        &self,
        name: &str,
        is_replay: bool,
        run: WithPolicy<'_>,
    ) -> anyhow::Result<Measured> {
        // The meter of the study counts runs, and this one only stops with it.
        let meter = Arc::new(Meter::below(&self.meter));
        if !self.own_policies.as_ref().is_some_and(|own| own.policies.contains_key(name)) {
            return run(None, &mut Onlooker::new(&meter, None, None));
        }
        let clock = is_replay.then(|| Arc::new(Clock::default()));
        let made = Python::attach(|py| {
            let wish = self.make(py, name)?;
            let judge = wish.judge(py, clock.as_ref(), &meter)?;
            Ok(judge.map(|judge| (wish, judge)))
        });
        let Some((wish, judge)) = made.map_err(|error: PyErr| described(&error))? else {
            return run(None, &mut ());
        };
        let mut onlooker =
            Onlooker::new(&meter, Some(&judge), clock.as_deref().filter(|_| wish.takes_now()));
        let mut measured = judge
            .run(|| run(Some(wish.policy(&judge)?), &mut onlooker))
            .map_err(|error| described(&error))??;
        if let count @ 1.. = judge.refused().count {
            measured
                .warnings
                .push(format!("{count} of the plan's placements did not fit, and were refused"));
        }
        Ok(measured)
    }

    fn progress(&self, progress: Progress<'_>) {
        self.meter.expect(progress.total as u64);
        self.meter.set(progress.done as u64);
    }

    fn note(&self, text: &str) {
        // A line that cannot be shown is in the result too.
        Python::attach(|py| drop(self.interpreter.note.call1(py, (text,))));
    }

    fn is_stopped(&self) -> bool {
        self.meter.is_stopped()
    }
}

/// Does work with this interpreter as its host, and returns the result as JSON.
fn hosted<T: serde::Serialize>(
    py: Python<'_>,
    interpreter: Interpreter,
    show: Option<Py<PyAny>>,
    work: impl FnOnce(&dyn Host) -> anyhow::Result<T> + Send + 'static,
) -> PyResult<String> {
    let meter = Arc::new(Meter::new(show));
    let host = Embedded::new(interpreter, &meter)?;
    apart(py, &meter, move || serde_json::to_string(&work(&host).map_err(wrong)?).map_err(wrong))?
}

/// Runs the study in a file, or else in a text.
#[pyfunction]
pub(crate) fn study_run(
    py: Python<'_>,
    file: Option<PathBuf>,
    text: String,
    options: Vec<String>,
    host: Interpreter,
    show: Option<Py<PyAny>>,
) -> PyResult<String> {
    let args: StudyArgs = read(&options)?;
    let source = file
        .map_or_else(|| Source::parse(None, text), |file| Source::read(&file))
        .map_err(wrong)?;
    hosted(py, host, show, move |host| study::run(&source, &args, host))
}

#[derive(clap::Args)]
struct BenchmarkArguments {
    #[command(flatten)]
    wanted: BenchmarkArgs,
    #[command(flatten)]
    args: StudyArgs,
}

/// Runs a benchmark.
#[pyfunction]
pub(crate) fn study_benchmark(
    py: Python<'_>,
    options: Vec<String>,
    host: Interpreter,
    show: Option<Py<PyAny>>,
) -> PyResult<String> {
    let BenchmarkArguments { wanted, args } = read(&options)?;
    hosted(py, host, show, move |host| study::benchmark(&wanted, &args, host))
}

/// Writes the files of a study whose runs other processes do.
#[pyfunction]
pub(crate) fn study_gather(
    py: Python<'_>,
    folder: PathBuf,
    waits: bool,
    host: Interpreter,
    show: Option<Py<PyAny>>,
) -> PyResult<String> {
    hosted(py, host, show, move |host| study::gather(&folder, waits, host))
}

/// Repeats the runs of a study, and returns what came out for each file.
#[pyfunction]
pub(crate) fn study_verify(
    py: Python<'_>,
    folder: PathBuf,
    sample: Option<NonZeroUsize>,
    threads: Option<NonZeroUsize>,
    host: Interpreter,
    show: Option<Py<PyAny>>,
) -> PyResult<String> {
    hosted(py, host, show, move |host| {
        let found = study::verify(&folder, sample, threads, host)?;
        Ok(found.into_iter().map(|(name, outcome)| (name, outcome.to_string())).collect::<Vec<_>>())
    })
}

/// Does the runs of a bundle, and returns whether all are done.
#[pyfunction]
pub(crate) fn study_work(py: Python<'_>, bundle: PathBuf, host: Interpreter) -> PyResult<String> {
    hosted(py, host, None, move |host| Bundle::read(&bundle)?.run(host))
}
