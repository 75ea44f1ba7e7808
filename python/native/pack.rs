//! `fauxmaster.pack`: packs a cell once.

use std::sync::Arc;

use fauxmaster::args::PackShape;
use fauxmaster::kube::real::{RealScheduler, check_cell};
use fauxmaster::{PackOptions, table};
use pyo3::prelude::*;
use traces::Trace;

use crate::apart::apart;
use crate::judge::Refused;
use crate::meter::Meter;
use crate::options::{read, wrong};
use crate::policy::Wish;

/// A finished packing, as a dictionary.
#[derive(IntoPyObject)]
pub(crate) struct Packed {
    report: String,
    summary: String,
    /// The tasks that were to be placed, and their machines.
    job: Vec<String>,
    index: Vec<u32>,
    machine: Vec<Option<String>>,
    refused_count: usize,
    refused: Vec<String>,
}

pub(crate) fn pack(
    py: Python<'_>,
    trace: &Arc<Trace>,
    wish: &Wish,
    mut given: Vec<String>,
    show: Option<Py<PyAny>>,
) -> PyResult<Packed> {
    given.extend(wish.option());
    let shape: PackShape = read(&given)?;
    let meter = Arc::new(Meter::of_tasks(show));
    let Some(judge) = wish.judge(py, None, &meter)? else {
        let trace = Arc::clone(trace);
        return apart(py, &meter, move || {
            let real = RealScheduler::for_packing(&shape.policy).map_err(wrong)?;
            let options = shape.options(real.as_ref().map(RealScheduler::policy));
            check_cell(&shape.policy.policy, &trace.cell).map_err(wrong)?;
            let packed = packed(&trace, &options.map_err(wrong)?, Refused::default())?;
            real.map(|real| real.finish()).transpose().map_err(wrong)?;
            Ok(packed)
        })?;
    };
    let options = shape.options(Some(wish.policy(&judge)?)).map_err(wrong)?;
    meter.expect(trace.cell.task_count(|_, _| true) as u64);
    let packing = py.detach(|| judge.run(|| packed(trace, &options, Refused::default())))??;
    judge.warn(py)?;
    let Refused { count, names } = judge.refused();
    Ok(Packed { refused_count: count, refused: names, ..packing })
}

fn packed(trace: &Trace, options: &PackOptions, refused: Refused) -> PyResult<Packed> {
    let packing = fauxmaster::pack(trace, options).map_err(wrong)?;
    let (cell, end) = (&trace.cell, &packing.plan.end);
    let machine = |row: usize| cell.machine(end.slot(row).machine).name.clone();
    let tasks = || packing.tasks.iter().copied();
    Ok(Packed {
        report: serde_json::to_string(&packing.report).map_err(wrong)?,
        summary: table::of_pack(&packing.report),
        job: tasks().map(|task| cell.job(task.job).name.clone()).collect(),
        index: tasks().map(|task| cell.task(task).index).collect(),
        machine: tasks().map(|task| end.placement(task).map(|at| machine(at.row))).collect(),
        refused_count: refused.count,
        refused: refused.names,
    })
}
