//! `fauxmaster.compare` and `fauxmaster.verify`: reports of `experiments` with functions in them.

use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::sync::Arc;

use clap::Args;
use experiments::compat::verify_comparison;
use experiments::manifest::{Experiment, OwnPolicies, experiment};
use experiments::plan::{CompareFlags, Plan};
use experiments::program::Comparison;
use experiments::run::{Progress, Watch};
use experiments::verify::Outcome;
use pyo3::prelude::*;
use scheduler::own::add_policy;
use serde::Serialize;
use traces::Trace;

use crate::apart::apart;
use crate::judge::Function;
use crate::meter::Meter;
use crate::options::{read, wrong};
use crate::policy::Wish;

/// A finished comparison, as a dictionary.
#[derive(IntoPyObject)]
pub(crate) struct Compared {
    results: String,
    summary: String,
}

/// A file or a run that a verification has checked, as a dictionary.
#[derive(IntoPyObject, Serialize)]
pub(crate) struct Check {
    name: String,
    /// The outcome in words.
    outcome: String,
    passes: bool,
}

impl From<(String, Outcome)> for Check {
    fn from((name, outcome): (String, Outcome)) -> Self {
        Self { name, outcome: outcome.to_string(), passes: outcome.holds() }
    }
}

#[derive(Args)]
struct CompareShape {
    #[command(flatten)]
    flags: CompareFlags,
    #[arg(long)]
    threads: Option<NonZeroUsize>,
    #[arg(long)]
    out: PathBuf,
}

/// Makes functions known by their names, so that a plan finds them.
fn add(py: Python<'_>, wishes: &[Wish], meter: &Arc<Meter>) -> PyResult<Vec<Arc<Function>>> {
    let mut judges = Vec::new();
    for wish in wishes {
        wish.check()?;
        if let Some(judge) = wish.judge(py, None, meter)? {
            add_policy(wish.policy(&judge)?).map_err(wrong)?;
            judges.push(judge);
        }
    }
    Ok(judges)
}

/// Runs work that may ask functions on threads of its own.
fn ask_apart<T: Send + 'static>(
    py: Python<'_>,
    meter: &Arc<Meter>,
    judges: Vec<Arc<Function>>,
    work: impl FnOnce() -> PyResult<T> + Send + 'static,
) -> PyResult<T> {
    let of_worker = judges.clone();
    let result = apart(py, meter, move || Function::run_all(&of_worker, work))??;
    judges.iter().try_for_each(|judge| judge.warn(py))?;
    result
}

fn watch(meter: &Meter) -> impl Fn(Progress<'_>) + Sync + '_ {
    |progress| {
        meter.expect(progress.total as u64);
        meter.set(progress.done as u64);
        meter.go_on();
    }
}

pub(crate) fn compare(
    py: Python<'_>,
    trace: &Arc<Trace>,
    wishes: &[Wish],
    given: &[String],
    own_policies: Option<&str>,
    show: Option<Py<PyAny>>,
) -> PyResult<Compared> {
    let CompareShape { flags, threads, out } = read(given)?;
    let own_policies: Option<OwnPolicies> =
        own_policies.map(serde_json::from_str).transpose().map_err(wrong)?;
    let meter = Arc::new(Meter::new(show));
    let judges = add(py, wishes, &meter)?;
    let plan = Plan::new(flags).map_err(wrong)?;
    let (trace, of_worker) = (Arc::clone(trace), Arc::clone(&meter));
    ask_apart(py, &meter, judges, move || {
        let progress = watch(&of_worker);
        let comparison = Comparison::new(plan, threads, &out).map_err(wrong)?;
        let compared = comparison
            .run(&trace, own_policies, None, Watch::progress(&progress))
            .map_err(wrong)?;
        let results = serde_json::to_string(&compared.results).map_err(wrong)?;
        Ok(Compared { results, summary: compared.summary })
    })
}

/// Returns each file of a report with what a new run says about it. `note` is called with each line for the user.
pub(crate) fn check(
    py: Python<'_>,
    folder: PathBuf,
    wishes: &[Wish],
    threads: Option<NonZeroUsize>,
    show: Option<Py<PyAny>>,
    note: Py<PyAny>,
) -> PyResult<Vec<Check>> {
    if experiment(&folder).map_err(wrong)? != Experiment::Compare {
        let text = "the report is of another kind: use the program `experiments verify`";
        return Err(wrong(anyhow::Error::msg(text)));
    }
    let meter = Arc::new(Meter::new(show));
    let judges = add(py, wishes, &meter)?;
    let of_worker = Arc::clone(&meter);
    ask_apart(py, &meter, judges, move || {
        let progress = watch(&of_worker);
        // The result does not depend on a note that cannot be shown.
        let note = |text: &str| Python::attach(|py| drop(note.call1(py, (text,))));
        let outcomes = verify_comparison(&folder, threads, &progress, &note).map_err(wrong)?;
        Ok(outcomes.into_iter().map(Check::from).collect())
    })
}
