//! `fauxmaster.serve`: a policy places the tasks of a live cell.

use std::sync::{Arc, RwLock};
use std::time::Duration;

use cell::live::{Choice, Proposal};
use proposer::{Batch, Mirror, Server};
use pyo3::exceptions::PyValueError;
use pyo3::prelude::*;
use scheduler::PassOptions;

use crate::options::wrong;
use crate::policy::Wish;

/// Time between two batches, and between two looks for the end.
const EVERY: Duration = Duration::from_millis(100);

/// Serves a cell until `is_over` says so, or an exception is raised.
#[pyfunction]
pub(crate) fn serve(
    py: Python<'_>,
    policy: Wish,
    cell: Vec<String>,
    user: Option<String>,
    patience: f64,
    is_over: Py<PyAny>,
) -> PyResult<()> {
    serve_until(py, &policy, (&cell, user), patience, &|py| is_over.call0(py)?.is_truthy(py))
}

pub(crate) fn serve_until(
    py: Python<'_>,
    policy: &Wish,
    (cell, user): (&[String], Option<String>),
    patience: f64,
    is_over: &(dyn Fn(Python<'_>) -> PyResult<bool> + Sync),
) -> PyResult<()> {
    let most = Proposal::PATIENCE_MS_MAX as f64 / 1e3;
    if !(0.5..=most).contains(&patience) {
        return Err(PyValueError::new_err(format!("patience is from 0.5 to {most} seconds")));
    }
    let Some(judge) = policy.live_judge(py)? else {
        return Err(PyValueError::new_err(
            "a built-in policy is a setting of the cell: serve a function or an fm.Policy",
        ));
    };
    let policy = policy.policy(&judge)?;
    if let Some(place) = policy.hooks().and_then(|it| it.needs_replay()) {
        return Err(PyValueError::new_err(format!(
            "{place} needs a replay: a live cell asks order, score, plan and victims"
        )));
    }
    if !policy.abilities().plans {
        return Err(PyValueError::new_err(
            "a Kubernetes base preempts by rules that the master would refuse",
        ));
    }
    let server = Server::new(policy.name(), cell, user, EVERY, Duration::from_secs_f64(patience))
        .map_err(wrong)?;
    let plan = |batch: Batch, mirror: &Mirror, now| {
        batch.plan(|mut snapshot, tasks, options| {
            snapshot.set_timeline(Arc::new(RwLock::new(mirror.timeline(now))));
            let options =
                PassOptions { policy: policy.clone(), queue: policy.order_in_cell(), ..*options };
            let plan = scheduler::pass_on(snapshot, tasks, &options);
            plan.assignments.into_iter().map(|it| (it, Choice::BestScore)).collect()
        })
    };
    let stop = async {
        while !Python::attach(|py| py.check_signals().and_then(|()| is_over(py)))? {
            tokio::time::sleep(EVERY).await;
        }
        Ok(())
    };
    py.detach(|| judge.run(|| server.serve(&plan, stop)))?.map_err(wrong)?
}
