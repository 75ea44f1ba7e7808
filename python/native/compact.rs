//! `fauxmaster.compact`: finds the fewest machines that a workload needs.

use std::sync::Arc;

use fauxmaster::args::CompactShape;
use fauxmaster::transform::{TransformArgs, compact_transformed};
use fauxmaster::{CompactOptions, table};
use pyo3::prelude::*;
use rayon::{ThreadPool, ThreadPoolBuilder};
use traces::Trace;

use crate::apart::apart;
use crate::meter::Meter;
use crate::options::{read, wrong};
use crate::policy::Wish;

/// A finished compaction, as a dictionary.
#[derive(IntoPyObject)]
pub(crate) struct Compacted {
    report: String,
    summary: String,
}

#[derive(clap::Args)]
struct Arguments {
    #[command(flatten)]
    shape: CompactShape,
    #[command(flatten)]
    changes: TransformArgs,
}

pub(crate) fn compact(
    py: Python<'_>,
    trace: &Arc<Trace>,
    wish: &Wish,
    mut given: Vec<String>,
    show: Option<Py<PyAny>>,
) -> PyResult<Compacted> {
    given.extend(wish.option());
    let Arguments { shape, changes } = read(&given)?;
    let meter = Arc::new(Meter::new(show));
    meter.expect(shape.trials as u64);
    let judge = wish.judge(py, None, &meter)?;
    let custom = judge.as_ref().map(|judge| wish.policy(judge)).transpose()?;
    let options = shape.options(custom).map_err(wrong)?;
    changes.check(&options).map_err(wrong)?;
    changes.rules.check_for(trace, &options).map_err(wrong)?;
    let Some(judge) = judge else {
        let (trace, of_worker) = (Arc::clone(trace), Arc::clone(&meter));
        return apart(py, &meter, move || compacted(&trace, &options, changes, &of_worker))?;
    };
    let trials = || compacted(trace, &options, changes, &meter);
    let compacted = py.detach(|| judge.run(|| ALONE.with(|alone| alone.install(trials))))?;
    judge.warn(py)?;
    compacted
}

thread_local! {
    /// The caller's thread as a pool of its own. Python runs one function at a time, so more threads would
    /// only wait for each other, and Ctrl-C reaches functions only here. Made once: a thread cannot leave
    /// such a pool.
    static ALONE: ThreadPool = ThreadPoolBuilder::new()
        .num_threads(1)
        .use_current_thread()
        .build()
        .expect("Python's threads are in no pool");
}

fn compacted(
    trace: &Trace,
    options: &CompactOptions,
    changes: TransformArgs,
    meter: &Meter,
) -> PyResult<Compacted> {
    let progress = |done: usize| {
        meter.set(done as u64);
        meter.go_on();
    };
    let report = compact_transformed(trace, options, changes, &progress)
        .map_err(|it| wrong(changes.rules.explain(it)))?
        .report;
    Ok(Compacted {
        report: changes.rules.beside(&report).map_err(wrong)?.to_string(),
        summary: table::of_compact(&report, changes.rules),
    })
}
