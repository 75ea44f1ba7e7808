//! The episodes of `fauxmaster.gym`. Each is a packing or a replay on a thread of its own, which waits for each action.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::thread;

use anyhow::ensure;
use fauxmaster::args::PackShape;
use fauxmaster::metrics::distinct;
use fauxmaster::run::Run;
use fauxmaster::work::Work;
use numpy::ndarray::ArrayView2;
use numpy::{PyArray1, PyArray2};
use pyo3::intern;
use pyo3::prelude::*;
use pyo3::types::PyDict;
use scheduler::Policy;
use warnings::problem;

use crate::agent::{Agent, Message, Past, Question, RESOURCE_COUNT, Spaces};
use crate::apart::apart;
use crate::cell::Cell;
use crate::meter::{Meter, SHOW_EVERY};
use crate::now::seconds;
use crate::options::{read, wrong};

/// An episode under way. Dropping it ends its thread.
#[pyclass(frozen, module = "fauxmaster._native")]
pub(crate) struct Episode {
    agent: Arc<Agent>,
    has_time: bool,
}

/// The next question of an episode, or its end.
#[pyclass(frozen, get_all, module = "fauxmaster._native")]
pub(crate) struct Step {
    /// `None` at the end.
    observation: Option<Py<PyDict>>,
    /// The report as JSON, at the end.
    report: Option<String>,
    machine_types: Option<Vec<String>>,
    events: Py<PyDict>,
    waited: Py<PyDict>,
}

impl Drop for Episode {
    fn drop(&mut self) {
        self.agent.close();
    }
}

impl Episode {
    /// Starts `play`, which gets the agent as a policy and returns the report as JSON.
    fn begin(
        spaces: Spaces,
        has_time: bool,
        play: impl FnOnce(Policy, &Agent) -> anyhow::Result<String> + Send + 'static,
    ) -> PyResult<Self> {
        let agent = Arc::new(Agent::new(spaces));
        let episode = Self { agent: Arc::clone(&agent), has_time };
        let policy = Policy::judged(
            if has_time { "agent_in_time" } else { "agent" },
            "an agent",
            agent.clone(),
        );
        thread::Builder::new().name("episode".to_owned()).spawn(move || {
            let played = catch_unwind(AssertUnwindSafe(|| play(policy, &agent)));
            agent.end(played.unwrap_or_else(|thrown| {
                Err(anyhow::Error::msg(
                    thrown.downcast_ref().copied().unwrap_or("the episode has failed"),
                ))
            }));
        })?;
        Ok(episode)
    }

    fn observation(&self, py: Python<'_>, question: &Question) -> PyResult<Py<PyDict>> {
        let table = |amounts: &[f32]| {
            let rows =
                ArrayView2::from_shape((amounts.len() / RESOURCE_COUNT, RESOURCE_COUNT), amounts);
            PyArray2::from_array(py, &rows.expect("each row has all resources"))
        };
        let seen = PyDict::new(py);
        seen.set_item(intern!(py, "free"), table(&question.free))?;
        seen.set_item(intern!(py, "capacity"), table(&question.capacity))?;
        seen.set_item(intern!(py, "waiting"), table(&question.waiting))?;
        seen.set_item(intern!(py, "mask"), PyArray1::from_slice(py, &question.mask))?;
        if self.has_time {
            let hour = seconds(question.past.time_us) / 3600.0;
            seen.set_item(intern!(py, "hour"), PyArray1::from_slice(py, &[hour as f32]))?;
        }
        Ok(seen.unbind())
    }
}

impl Step {
    fn after(py: Python<'_>, past: &Past) -> PyResult<Self> {
        let waited = PyDict::new(py);
        waited.set_item(intern!(py, "task_hours"), past.task_hours_waited)?;
        waited.set_item(intern!(py, "core_hours"), past.core_hours_waited)?;
        waited.set_item(intern!(py, "gib_hours"), past.gib_hours_waited)?;
        waited.set_item(intern!(py, "gpu_hours"), past.gpu_hours_waited)?;
        let events = (&past.events).into_pyobject(py)?.unbind();
        Ok(Self {
            observation: None,
            report: None,
            machine_types: None,
            events,
            waited: waited.unbind(),
        })
    }
}

#[pymethods]
impl Episode {
    /// Begins to pack a cell.
    #[staticmethod]
    fn of_packing(
        cell: &Cell,
        options: Vec<String>,
        machine_count: usize,
        ahead: usize,
    ) -> PyResult<Self> {
        let shape: PackShape = read(&options)?;
        let trace = Arc::clone(&cell.trace);
        Self::begin(Spaces { machine_count, ahead }, false, move |policy, _| {
            let options = shape.options(Some(policy))?;
            ensure!(
                options.clones == 1,
                problem!(Conflict, "{--clone} does not apply to an environment")
            );
            Ok(serde_json::to_string(&fauxmaster::pack(&trace, &options)?.report)?)
        })
    }

    /// Gives the task of the last question a row, or lets it wait, and returns what comes next.
    fn answer(&self, py: Python<'_>, row: Option<u32>) -> PyResult<Step> {
        self.agent.actions.put(row);
        self.next(py)
    }

    /// Waits for the next question or the end.
    fn next(&self, py: Python<'_>) -> PyResult<Step> {
        loop {
            match py.detach(|| self.agent.messages.take_within(SHOW_EVERY)) {
                Some(Message::Question(question)) => {
                    let observation = Some(self.observation(py, &question)?);
                    return Ok(Step {
                        observation,
                        machine_types: question.machine_types,
                        ..Step::after(py, &question.past)?
                    });
                }
                Some(Message::End { report, past }) => {
                    return Ok(Step {
                        report: Some(report.map_err(wrong)?),
                        ..Step::after(py, &past)?
                    });
                }
                None => py.check_signals()?,
            }
        }
    }
}

/// The work of a trace, read once. Each episode draws other jobs of the same kind.
#[pyclass(frozen, module = "fauxmaster._native")]
pub(crate) struct Replays {
    run: Run,
    /// Its machines do not depend on the jobs.
    work: Arc<Work>,
    /// The time at which all episodes end, if the replay would otherwise go on until nothing runs.
    end_us: Option<u64>,
    /// Whether some jobs are held until others end.
    #[pyo3(get)]
    has_dependencies: bool,
    #[pyo3(get)]
    machine_count: usize,
    /// The types that machines may have.
    #[pyo3(get)]
    machine_types: Vec<String>,
}

fn row_count(work: &Work) -> usize {
    work.recording.cell.machines.len()
}

impl Replays {
    /// All episodes have the same machines and the same end, so that their returns can be compared.
    fn read(run: Run) -> anyhow::Result<Self> {
        ensure!(
            run.fewest_machines.is_none(),
            problem!(Conflict, "{--fewest-machines} takes many replays, and an episode is one")
        );
        ensure!(!run.is_recorded(), "the recorded schedule leaves nothing for an agent to decide");
        let mut work = run.read()?;
        work.skip_measuring_load();
        let types = distinct(work.recording.cell.machines.iter().map(cell::Machine::machine_type));
        let machine_types = types.into_iter().map(str::to_owned).collect();

        let best_fit = Policy::by_name("best-fit")?;
        let (run, mut prepared) = (run.settled(&work, &best_fit)?, work.clone());
        let best_fit = run.prepare(&mut prepared, run.options(Some(best_fit))?)?;
        // A drain ends when nothing runs, so an agent could end its episode early by placing nothing.
        let end_us = if run.drains() {
            Some((prepared.replay(&best_fit, &mut (), false, None)?.end_s * 1e6) as u64)
        } else {
            None
        };

        work.keep_machines_of(&prepared, run.seed);
        Ok(Self {
            run,
            end_us,
            has_dependencies: !work.recording.dependencies.is_empty(),
            machine_count: row_count(&prepared),
            machine_types,
            work: Arc::new(work),
        })
    }
}

#[pymethods]
impl Replays {
    #[new]
    fn new(py: Python<'_>, options: Vec<String>) -> PyResult<Self> {
        let (run, _) = crate::replay::resolve(&options, true)?;
        apart(py, &Arc::new(Meter::new(None)), move || Self::read(run))?.map_err(wrong)
    }

    /// Begins to replay the jobs that a seed draws.
    fn begin(&self, seed: u64, ahead: usize) -> PyResult<Episode> {
        let run = self.run.with_seed(seed);
        let work = Arc::clone(&self.work);
        let Self { machine_count, end_us, .. } = *self;
        Episode::begin(Spaces { machine_count, ahead }, true, move |policy, mut agent| {
            let mut work = Work::clone(&work);
            work.draw_jobs(run.seed)?;
            let options = run.prepare_for(&mut work, run.options(Some(policy))?)?;
            ensure!(
                row_count(&work) <= machine_count,
                "the options give this episode more than the {machine_count} machines of the action space"
            );
            if let Some(end_us) = end_us {
                work.end_drain_at(end_us);
            }
            Ok(serde_json::to_string(&work.replay(&options, &mut agent, false, None)?)?)
        })
    }
}
