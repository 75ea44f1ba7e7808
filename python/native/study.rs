//! `fauxmaster.study`: the studies of `experiments`, with functions among their policies.

use std::collections::BTreeMap;
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use anyhow::{anyhow, bail};
use experiments::manifest::OwnPolicies;
use experiments::progress::Progress;
use experiments::study::code::{Call, Code};
use experiments::study::why::{WhyArgs, why};
use experiments::study::{self, BenchmarkArgs, Bundle, Host, Source, StudyArgs, WithPolicy};
use experiments::verify::Outcome;
use fauxmaster::measure::Measured;
use pyo3::prelude::*;
use warnings::Spelling;

use crate::apart::apart;
use crate::commands::in_python;
use crate::meter::Meter;
use crate::now::Clock;
use crate::options::{read, wrong};
use crate::policy::Wish;
use crate::replay::Onlooker;

/// What the Python part provides, as `_host.Host` has it.
#[derive(FromPyObject)]
pub(crate) struct Interpreter {
    /// The file of this module.
    program: PathBuf,
    /// The command that runs a bundle.
    worker: Vec<String>,
    /// [`OwnPolicies`] as JSON.
    own_policies: Option<String>,
    /// [`Code`] as JSON.
    code: Option<String>,
    /// A hash of all that each custom policy consists of, and the same of the metric functions.
    policy_keys: BTreeMap<String, String>,
    metrics_key: Option<String>,
    /// The source of the metric functions and their modules.
    metrics_source: String,
    /// Why no other process can run the code, if none can.
    obstacle: Option<String>,
    frame_folder: Option<PathBuf>,
    /// Returns a `_host.Run`, from the name of a policy and its parameters as JSON.
    begin_run: Py<PyAny>,
    /// Returns a host that also has the policies in some files.
    with_files: Py<PyAny>,
    /// Returns a host that also has the code in a study's folder.
    with_stored_code: Py<PyAny>,
    shares_functions: bool,
    /// Shows a line.
    note: Py<PyAny>,
}

/// An interpreter with its JSON parsed.
struct Loaded {
    interpreter: Interpreter,
    own_policies: Option<OwnPolicies>,
    code: Option<Code>,
}

pub(crate) struct Embedded {
    initial: Loaded,
    /// Takes the place of `initial`, once a study or a folder has said which code it needs.
    replacement: OnceLock<Loaded>,
    meter: Arc<Meter>,
    /// That of Python if the user has called a function, and not a command.
    spelling: Spelling,
}

impl std::fmt::Debug for Embedded {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Embedded")
    }
}

/// Returns an exception with the line of the user's code at which it was raised.
pub(crate) fn described(error: &PyErr) -> anyhow::Error {
    let text = Python::attach(|py| -> PyResult<String> {
        let arguments = (error.value(py), error.traceback(py));
        py.import("fauxmaster._warnings")?.call_method1("described", arguments)?.extract()
    });
    anyhow!(text.unwrap_or_else(|_| error.to_string()))
}

impl Loaded {
    fn new(interpreter: Interpreter) -> PyResult<Self> {
        let own_policies = interpreter
            .own_policies
            .as_deref()
            .map(serde_json::from_str)
            .transpose()
            .map_err(wrong)?;
        let code =
            interpreter.code.as_deref().map(serde_json::from_str).transpose().map_err(wrong)?;
        Ok(Self { interpreter, own_policies, code })
    }
}

impl Embedded {
    pub(crate) fn new(interpreter: Interpreter, meter: &Arc<Meter>) -> PyResult<Self> {
        Ok(Self {
            initial: Loaded::new(interpreter)?,
            replacement: OnceLock::new(),
            meter: Arc::clone(meter),
            spelling: Spelling::CommandLine,
        })
    }

    pub(crate) fn replace(&self, interpreter: Interpreter) -> PyResult<()> {
        self.replacement
            .set(Loaded::new(interpreter)?)
            .map_err(|_| wrong(anyhow!("the code was loaded twice")))
    }

    fn loaded(&self) -> &Loaded {
        self.replacement.get().unwrap_or(&self.initial)
    }

    /// Returns a fresh instance of one of its policies.
    pub(crate) fn make(&self, py: Python<'_>, name: &str) -> PyResult<Wish> {
        self.loaded()
            .interpreter
            .begin_run
            .call1(py, (name, "{}"))?
            .call_method0(py, "policy")?
            .extract(py)
    }

    /// Does a run with fresh instances of the user's code. The outer error is an exception of that code.
    fn run_code(
        &self,
        call: Call<'_>,
        run: WithPolicy<'_>,
        meter: &Arc<Meter>,
    ) -> PyResult<anyhow::Result<Measured>> {
        let parameters = serde_json::to_string(call.parameters).map_err(wrong)?;
        let clock = call.is_replay.then(|| Arc::new(Clock::default()));
        let of_python = Python::attach(|py| {
            self.loaded().interpreter.begin_run.call1(py, (call.policy, parameters))
        })?;
        let wish: Wish = Python::attach(|py| of_python.call_method0(py, "policy")?.extract(py))?;
        let judge = Python::attach(|py| wish.judge(py, clock.as_ref(), meter))?;

        let clock = clock.as_deref().filter(|_| wish.takes_now());
        let mut onlooker = Onlooker::new(meter, judge.as_deref(), clock)
            .with_records(self.loaded().interpreter.metrics_key.is_some());
        let result = match &judge {
            Some(judge) => {
                judge.run(|| run(Some(wish.policy_of(judge, call.edition)?), &mut onlooker))?
            }
            None => run(None, &mut onlooker),
        };
        let Ok(mut measured) = result else { return Ok(result) };
        let is_measured = |column: &str| {
            self.loaded().interpreter.metrics_source.contains(&format!("extra_{column}"))
        };
        measured.warn(onlooker.warnings(is_measured));

        if let Some(report) = onlooker.report.take().filter(|_| !meter.is_stopped()) {
            let replayed = onlooker.into_replayed(&report, &[])?;
            let numbers: Vec<(String, f64)> = Python::attach(|py| {
                of_python.call_method1(py, "measure", (replayed,))?.extract(py)
            })?;
            // A function replaces a built-in metric of its name.
            let functions = self.code().map_or(&[][..], |code| &code.metrics);
            measured.numbers.retain(|number| {
                functions.iter().all(|function| number.name.split('.').next() != Some(function))
            });
            numbers.into_iter().for_each(|(name, value)| measured.add(name, value));
        }
        let reads: String = Python::attach(|py| of_python.call_method0(py, "finish")?.extract(py))?;
        call.reads
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .add(serde_json::from_str(&reads).map_err(wrong)?);
        Ok(Ok(measured))
    }
}

impl Host for Embedded {
    fn program(&self) -> anyhow::Result<PathBuf> {
        Ok(self.loaded().interpreter.program.clone())
    }

    fn worker(&self, _folder: &Path) -> anyhow::Result<Vec<String>> {
        if let Some(obstacle) = &self.loaded().interpreter.obstacle {
            bail!("{obstacle}");
        }
        Ok(self.loaded().interpreter.worker.clone())
    }

    fn load_policies(&self, names: &[String], stores_inputs: bool) -> anyhow::Result<()> {
        let with_files = &self.loaded().interpreter.with_files;
        in_python(|py| self.replace(with_files.call1(py, (names, stores_inputs))?.extract(py)?))
    }

    fn load_stored_code(
        &self,
        folder: &Path,
        text: &str,
        names: &[String],
        stores_inputs: bool,
    ) -> anyhow::Result<()> {
        let with_stored_code = &self.loaded().interpreter.with_stored_code;
        in_python(|py| {
            self.replace(
                with_stored_code.call1(py, (folder, text, names, stores_inputs))?.extract(py)?,
            )
        })
    }

    fn shares_functions(&self) -> bool {
        self.loaded().interpreter.shares_functions
    }

    fn own_policies(&self) -> Option<OwnPolicies> {
        self.loaded().own_policies.clone()
    }

    fn code(&self) -> Option<&Code> {
        self.loaded().code.as_ref()
    }

    fn code_key(&self, policy: &str) -> Option<String> {
        let Interpreter { policy_keys, metrics_key, .. } = &self.loaded().interpreter;
        policy_keys
            .get(policy)
            .into_iter()
            .chain(metrics_key)
            .cloned()
            .reduce(|first, second| first + &second)
    }

    fn frame_folder(&self) -> Option<PathBuf> {
        self.loaded().interpreter.frame_folder.clone()
    }

    fn with_policy(
        &self,
        name: &str,
        is_replay: bool,
        run: WithPolicy<'_>,
    ) -> anyhow::Result<Measured> {
        self.with_code(
            Call {
                policy: name,
                parameters: &serde_json::Map::new(),
                is_replay,
                edition: Default::default(),
                reads: &Mutex::default(),
            },
            run,
        )
    }

    fn with_code(&self, call: Call<'_>, run: WithPolicy<'_>) -> anyhow::Result<Measured> {
        // The meter of the study counts runs, and this one only stops with it.
        let meter = Arc::new(Meter::below(&self.meter));
        if self.code_key(call.policy).is_none() {
            return run(None, &mut Onlooker::new(&meter, None, None));
        }
        self.run_code(call, run, &meter).map_err(|error| described(&error))?
    }

    fn spelling(&self) -> Spelling {
        self.spelling
    }

    fn progress(&self, progress: Progress<'_>) {
        self.meter.expect(progress.total as u64);
        self.meter.set(progress.done as u64);
    }

    fn note(&self, text: &str) {
        // A line that cannot be shown is in the result too.
        Python::attach(|py| drop(self.loaded().interpreter.note.call1(py, (text,))));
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
    let host = Embedded { spelling: Spelling::Python, ..Embedded::new(interpreter, &meter)? };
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

/// A file or a run that a verification has checked.
#[derive(serde::Serialize)]
struct Check {
    name: String,
    /// The outcome in words.
    outcome: String,
    passes: bool,
}

fn checks(outcomes: Vec<(String, Outcome)>) -> Vec<Check> {
    outcomes
        .into_iter()
        .map(|(name, outcome)| Check {
            name,
            outcome: outcome.to_string(),
            passes: outcome.holds(),
        })
        .collect()
}

/// Compares the files of a report that is no study with its manifest, and returns what came out for each.
#[pyfunction]
pub(crate) fn check_stored_report(py: Python<'_>, folder: PathBuf) -> PyResult<String> {
    let outcomes = py.detach(|| experiments::stored::check(&folder)).map_err(wrong)?;
    serde_json::to_string(&checks(outcomes)).map_err(wrong)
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
    hosted(py, host, show, move |host| study::verify(&folder, sample, threads, host).map(checks))
}

/// Explains why a policy loses a case.
#[pyfunction]
pub(crate) fn study_why(
    py: Python<'_>,
    folder: PathBuf,
    options: Vec<String>,
    host: Interpreter,
) -> PyResult<String> {
    let wanted: WhyArgs = read(&options)?;
    hosted(py, host, None, move |host| why(&folder, &wanted, host))
}

/// Does the runs of a bundle, and returns whether all are done.
#[pyfunction]
pub(crate) fn study_work(py: Python<'_>, bundle: PathBuf, host: Interpreter) -> PyResult<String> {
    hosted(py, host, None, move |host| Bundle::read(&bundle)?.run(host))
}
