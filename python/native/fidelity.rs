//! `fauxmaster.fidelity`: a replay against a live cell, with functions among the policies.

use std::sync::atomic::Ordering;
use std::sync::{Arc, mpsc};

use cell::live::Proposal;
use experiments::fidelity::play::{FidelityArgs, Served};
use pyo3::prelude::*;

use crate::apart::apart;
use crate::meter::Meter;
use crate::options::{read, wrong};
use crate::serve::serve_until;
use crate::study::{Embedded, Interpreter, described};

/// Returns the report as JSON and as text.
#[pyfunction]
pub(crate) fn fidelity(
    py: Python<'_>,
    options: Vec<String>,
    interpreter: Interpreter,
    show: Option<Py<PyAny>>,
) -> PyResult<(String, String)> {
    let (args, meter) = (read::<FidelityArgs>(&options)?, Arc::new(Meter::new(show)));
    let host = Embedded::new(interpreter, &meter)?;
    let (working, end) = mpsc::channel::<()>();
    let report = apart(py, &meter, move || {
        let _working = working;
        experiments::fidelity::play::fidelity(&args, &host, Some(&|it| serve(&host, it)))
    });
    // After Ctrl-C the work still has to remove its jobs and its cell.
    py.detach(move || _ = end.recv());
    let report = report?.map_err(wrong)?;
    Ok((serde_json::to_string(&report).map_err(wrong)?, report.text()))
}

pub(crate) fn serve(
    host: &Embedded,
    Served { policy, cell, user, is_over }: Served<'_>,
) -> anyhow::Result<()> {
    let cell: Vec<String> = cell.split(',').map(str::to_owned).collect();
    // The master should take over as late as it can.
    let patience = Proposal::PATIENCE_MS_MAX as f64 / 1e3;
    let served = Python::attach(|py| {
        let to = (&cell[..], user.map(str::to_owned));
        serve_until(py, &host.make(py, policy)?, to, patience, &|_| {
            Ok(is_over.load(Ordering::Relaxed))
        })
    });
    served.map_err(|error| described(&error))
}
