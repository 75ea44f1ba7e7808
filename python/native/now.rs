//! The time of a replay, and what has happened, as a Python function sees them.

use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};

use pyo3::prelude::*;
use traces::events::{Happened, TaskEventKind};
use traces::history::History;

use crate::machines::array;

/// An event of a task.
#[derive(Clone, Debug)]
struct Event {
    seconds: f64,
    kind: &'static str,
    job: String,
    index: u32,
    /// Row of the machine, or -1.
    row: i64,
}

/// The clock of a replay, which the replay turns and a function reads.
#[derive(Default)]
pub(crate) struct Clock(Mutex<Moment>);

#[derive(Default)]
struct Moment {
    seconds: f64,
    /// Events since the function was last called.
    events: Vec<Event>,
}

impl Clock {
    fn moment(&self) -> MutexGuard<'_, Moment> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn reset(&self) {
        *self.moment() = Moment::default();
    }

    pub(crate) fn set(&self, time_us: u64) {
        self.moment().seconds = seconds(time_us);
    }

    /// Notes an event. Those that make up the state at the beginning are left out.
    pub(crate) fn note(&self, happened: Happened, history: &History) {
        let Happened { time_us, id, kind, machine, .. } = happened;
        if time_us == 0 {
            return;
        }
        let event = Event {
            seconds: seconds(time_us),
            kind: name(kind),
            job: history.cell.job(id.job).name.clone(),
            index: history.cell.task(id).index,
            row: machine.and_then(|id| i64::try_from(id.index()).ok()).unwrap_or(-1),
        };
        self.moment().events.push(event);
    }

    /// Returns the time, and what happened since this was last asked.
    pub(crate) fn now(&self, py: Python<'_>) -> PyResult<Now> {
        let mut moment = self.moment();
        let (seconds, events) = (moment.seconds, std::mem::take(&mut moment.events));
        drop(moment);
        let events = Events { events, made: [const { OnceLock::new() }; 5] };
        Ok(Now { seconds, events: Py::new(py, events)? })
    }
}

#[expect(clippy::cast_precision_loss, reason = "exact below 2^53 microseconds")]
pub(crate) fn seconds(time_us: u64) -> f64 {
    time_us as f64 / 1e6
}

pub(crate) fn name(kind: TaskEventKind) -> &'static str {
    match kind {
        TaskEventKind::Submit => "submit",
        TaskEventKind::Schedule => "schedule",
        TaskEventKind::Evict => "evict",
        TaskEventKind::Fail => "fail",
        TaskEventKind::Finish => "finish",
        TaskEventKind::Kill => "kill",
        TaskEventKind::Lost => "lost",
        TaskEventKind::UpdatePending => "update-pending",
        TaskEventKind::UpdateRunning => "update-running",
    }
}

/// The current time and recent events of a replay, as passed to a policy function.
#[pyclass(frozen, get_all, module = "fauxmaster")]
pub(crate) struct Now {
    /// Simulated time in seconds, on the trace's clock.
    seconds: f64,
    /// Task events since the function was last called.
    events: Py<Events>,
}

#[pymethods]
impl Now {
    fn __repr__(&self) -> String {
        format!("<fauxmaster.Now: {} s, {} events>", self.seconds, self.events.get().events.len())
    }
}

/// Task events, oldest first, as read-only numpy arrays with one value per event.
#[pyclass(frozen, module = "fauxmaster")]
pub(crate) struct Events {
    events: Vec<Event>,
    made: [OnceLock<Py<PyAny>>; 5],
}

impl Events {
    fn column(
        &self,
        py: Python<'_>,
        place: usize,
        make: impl FnOnce(&[Event]) -> PyResult<Py<PyAny>>,
    ) -> PyResult<Py<PyAny>> {
        if let Some(made) = self.made[place].get() {
            return Ok(made.clone_ref(py));
        }
        let column = make(&self.events)?;
        Ok(self.made[place].get_or_init(|| column).clone_ref(py))
    }
}

/// Makes a read-only array of names.
pub(crate) fn names<'a>(
    py: Python<'_>,
    names: impl ExactSizeIterator<Item = &'a str>,
) -> PyResult<Py<PyAny>> {
    // numpy's strings are UTF-32 of one width. Filling that in makes no Python object for each name.
    let names: Vec<&str> = names.collect();
    let length = |name: &&str| if name.is_ascii() { name.len() } else { name.chars().count() };
    let width = names.iter().map(length).max().unwrap_or(0).max(1);
    let mut all = vec![0_u32; names.len() * width];
    for (name, place) in names.iter().zip(all.chunks_exact_mut(width)) {
        place.iter_mut().zip(name.chars()).for_each(|(place, it)| *place = it.into());
    }
    array(py, all)?.call_method1(py, pyo3::intern!(py, "view"), (format!("U{width}"),))
}

#[pymethods]
impl Events {
    fn __len__(&self) -> usize {
        self.events.len()
    }

    fn __repr__(&self) -> String {
        format!("<fauxmaster.Events: {}>", self.events.len())
    }

    /// Simulated time in seconds, on the trace's clock.
    #[getter]
    fn seconds(&self, py: Python<'_>) -> PyResult<Py<PyAny>> {
        self.column(py, 0, |events| array(py, events.iter().map(|event| event.seconds).collect()))
    }

    /// Kinds of the events: `submit`, `schedule`, `evict`, `fail`, `finish`, `kill`, `lost`,
    /// `update-pending` or `update-running`.
    #[getter]
    fn kind(&self, py: Python<'_>) -> PyResult<Py<PyAny>> {
        self.column(py, 1, |events| names(py, events.iter().map(|event| event.kind)))
    }

    /// Name of the task's job.
    #[getter]
    fn job(&self, py: Python<'_>) -> PyResult<Py<PyAny>> {
        self.column(py, 2, |events| names(py, events.iter().map(|event| event.job.as_str())))
    }

    /// Index of the task within its job.
    #[getter]
    fn index(&self, py: Python<'_>) -> PyResult<Py<PyAny>> {
        let indices =
            |events: &[Event]| events.iter().map(|event| i64::from(event.index)).collect();
        self.column(py, 3, |events| array(py, indices(events)))
    }

    /// Index of the machine, as in `machines.row`; -1 if the task had no machine.
    #[getter]
    fn row(&self, py: Python<'_>) -> PyResult<Py<PyAny>> {
        self.column(py, 4, |events| array(py, events.iter().map(|event| event.row).collect()))
    }
}
