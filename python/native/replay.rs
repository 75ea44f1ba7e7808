//! `fauxmaster.replay`: replays the work of a trace.

use std::sync::Arc;

use clap::Args;
use fauxmaster::QueueChoice;
use fauxmaster::args::PolicyArgs;
use fauxmaster::replay::{ReplayArgs, of_replay};
use fauxmaster::work::Work;
use pyo3::prelude::*;
use replay::{Options, Report, Watch};
use traces::ReadOptions;
use traces::events::Happened;
use traces::history::History;

use crate::apart::apart;
use crate::judge::{Function, Refused};
use crate::meter::Meter;
use crate::now::Clock;
use crate::options::{read, wrong};
use crate::policy::Wish;

/// A finished replay, as a dictionary.
#[derive(IntoPyObject)]
pub(crate) struct Replayed {
    report: String,
    summary: String,
    refused_count: usize,
    refused: Vec<String>,
}

/// The work of a trace, read once for many replays.
#[pyclass(frozen, module = "fauxmaster._native")]
pub(crate) struct Recording(Arc<Work>);

#[pymethods]
impl Recording {
    /// Number of machines that a function may see, numbered from 0.
    #[getter]
    fn machine_count(&self) -> usize {
        self.0.recording.cell.machines.len()
    }
}

/// Reads the work of the trace that the options name.
pub(crate) fn record(
    py: Python<'_>,
    given: &[String],
    show: Option<Py<PyAny>>,
) -> PyResult<Recording> {
    let shape = read::<ReplayShape>(given)?;
    let meter = Arc::new(Meter::new(show));
    Ok(Recording(Arc::new(apart(py, &meter, move || shape.work())??)))
}

#[derive(Args, Clone)]
struct ReplayShape {
    #[command(flatten)]
    policy: PolicyArgs,
    #[command(flatten)]
    replay: ReplayArgs,
    #[arg(long)]
    trace: String,
    #[arg(long)]
    lenient: bool,
}

impl ReplayShape {
    fn work(&self) -> PyResult<Work> {
        self.replay.read(&self.trace, ReadOptions { lenient: self.lenient }).map_err(wrong)
    }
}

/// Follows a replay: turns the clock of the function, and notices Ctrl-C.
struct Onlooker<'a> {
    meter: &'a Meter,
    /// The function that places tasks, if one does.
    judge: Option<&'a Function>,
    clock: Option<&'a Clock>,
    began_us: u64,
}

impl Watch for Onlooker<'_> {
    fn happened(&mut self, event: Happened, history: &History) {
        if let Some(clock) = self.clock {
            clock.note(event, history);
        }
    }

    fn passes(&mut self, time_us: u64) {
        if let Some(clock) = self.clock {
            clock.set(time_us);
        }
        self.meter.set(minutes(time_us - self.began_us));
    }

    fn is_over(&mut self) -> bool {
        if let Some(judge) = self.judge {
            judge.look_up();
        }
        self.meter.is_stopped()
    }
}

fn minutes(us: u64) -> u64 {
    us / 60_000_000
}

pub(crate) fn replay(
    py: Python<'_>,
    wish: &Wish,
    mut given: Vec<String>,
    show: Option<Py<PyAny>>,
    recording: Option<&Recording>,
) -> PyResult<Replayed> {
    let recorded = recording.map(|Recording(work)| Arc::clone(work));
    given.extend(wish.option()?);
    let shape = read::<ReplayShape>(&given)?;
    let meter = Arc::new(Meter::new(show));
    let clock = Arc::new(Clock::default());
    let Some(judge) = wish.judge(py, Some(&clock), &meter)? else {
        let policy = shape.policy.policy().map_err(wrong)?;
        let options = shape.replay.options(policy, shape.policy.accounting()).map_err(wrong)?;
        let of_worker = Arc::clone(&meter);
        return apart(py, &meter, move || {
            let work = load(&shape, recorded)?;
            replayed(&shape, &work, options, &of_worker, None)
        })?;
    };
    // The function would be asked by two replays in turn, and its clock follows only one.
    if shape.replay.autoscaling().is_some() {
        return Err(wrong(anyhow::anyhow!("--scale and --auto-limits need a built-in policy")));
    }
    let policy = wish.policy(&judge);
    let options = shape.replay.options(policy, shape.policy.accounting()).map_err(wrong)?;
    let of_worker = shape.clone();
    let work = apart(py, &meter, move || load(&of_worker, recorded))??;
    let asked = Some((&*judge, wish.takes_now().then_some(&*clock)));
    let replay = py.detach(|| judge.run(|| replayed(&shape, &work, options, &meter, asked)))??;
    let Refused { count, names } = judge.refused();
    Ok(Replayed { refused_count: count, refused: names, ..replay })
}

/// Reads the work, or draws other jobs of the same kind from what was read before.
fn load(shape: &ReplayShape, recorded: Option<Arc<Work>>) -> PyResult<Work> {
    let seed = shape.policy.seed;
    let mut work = match recorded {
        None => shape.work()?,
        Some(recorded) => {
            let mut work = Work::clone(&recorded);
            work.draw_jobs(seed);
            work
        }
    };
    shape.replay.change(&mut work, seed);
    Ok(work)
}

/// Replays the work. `asked` is the function that places tasks, if one does, with the clock that it reads.
fn replayed(
    shape: &ReplayShape,
    work: &Work,
    options: Options,
    meter: &Meter,
    asked: Option<(&Function, Option<&Clock>)>,
) -> PyResult<Replayed> {
    let PolicyArgs { seed, .. } = shape.policy;
    let queue = match shape.policy.queue() {
        QueueChoice::Policy => options.queue,
        QueueChoice::Order(order) => order,
    };
    let options = Options { queue, seed, speed: shape.policy.speed(), ..options };
    let (began_us, end_us) = work.window_us();
    meter.expect(minutes(end_us - began_us));
    let (judge, clock) = asked.unzip();
    let mut onlooker = Onlooker { meter, judge, clock: clock.flatten(), began_us };
    let report: Report = work.replay(&options, &mut onlooker, false, None).map_err(wrong)?;
    Ok(Replayed {
        report: serde_json::to_string(&report).map_err(wrong)?,
        summary: of_replay(&report),
        refused_count: 0,
        refused: Vec::new(),
    })
}
