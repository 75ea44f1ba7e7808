//! The access of a Python hook to the cell and the batch queue, which lasts for one call.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::{self, ThreadId};

use numpy::PyReadonlyArray1;
use pyo3::exceptions::{PyIndexError, PyRuntimeError, PyValueError};
use pyo3::prelude::*;
use scheduler::Snapshot;
use scheduler::own::View;
use scheduler::queue::{Queued, Round};

use crate::columns::{self, Column};
use crate::extra::Extra;
use crate::ids::Ids;
use crate::judge::Function;
use crate::now::names;

/// What a hook is asked about.
pub(crate) enum Source<'s, 'r, 'a, 'c> {
    Cell(&'s Snapshot<'c>),
    Queue(&'s mut Round<'r, 'a, 'c>, &'s [Queued]),
}

type Erased = Source<'static, 'static, 'static, 'static>;

struct Lent(Erased, ThreadId);

// SAFETY: `Lens::with` uses the source on its own thread only.
unsafe impl Send for Lent {}

/// Makes the columns of `fauxmaster.CellView`.
#[pyclass(frozen, module = "fauxmaster._native")]
pub(crate) struct Lens {
    lent: Mutex<Option<Lent>>,
    extra: Option<Arc<Extra>>,
    ids: Arc<Ids>,
}

/// Takes the source away again, also if the program unwinds.
struct Loan<'a>(&'a Lens);

impl Drop for Loan<'_> {
    fn drop(&mut self) {
        *self.0.lent() = None;
    }
}

impl Lens {
    pub(crate) fn lend<'py, T>(
        py: Python<'py>,
        source: Source<'_, '_, '_, '_>,
        function: &Function,
        use_it: impl FnOnce(&Bound<'py, Self>) -> PyResult<T>,
    ) -> PyResult<T> {
        // SAFETY: `Loan` removes the source before the borrowed values can go away, and nothing borrowed leaves `with`.
        let source = unsafe { std::mem::transmute::<Source<'_, '_, '_, '_>, Erased>(source) };
        let lent = Mutex::new(Some(Lent(source, thread::current().id())));
        let lens = Bound::new(
            py,
            Self { lent, extra: function.extra.get().cloned(), ids: Arc::clone(&function.ids) },
        )?;
        let _loan = Loan(lens.get());
        use_it(&lens)
    }

    fn lent(&self) -> MutexGuard<'_, Option<Lent>> {
        self.lent.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The source is out meanwhile, because a start asks other hooks, which must not reach it.
    fn with<T>(
        &self,
        work: impl FnOnce(&mut Source<'_, '_, '_, '_>) -> PyResult<T>,
    ) -> PyResult<T> {
        let Some(mut lent) = self.lent().take_if(|it| it.1 == thread::current().id()) else {
            return Err(PyRuntimeError::new_err(
                "the cell can be read only during the call that got it: keep columns instead",
            ));
        };
        // Such a hook has stored its own exception, which wins over this one.
        let result = catch_unwind(AssertUnwindSafe(|| work(&mut lent.0)))
            .map_err(|_| PyRuntimeError::new_err("the scheduler has stopped"))?;
        *self.lent() = Some(lent);
        result
    }

    fn read<T>(&self, read: impl FnOnce(&View<'_>) -> PyResult<T>) -> PyResult<T> {
        self.with(|source| match source {
            Source::Cell(snapshot) => read(&View::of(snapshot)),
            Source::Queue(round, _) => read(&View::of(round.snapshot())),
        })
    }

    fn act<T>(
        &self,
        position: usize,
        act: impl FnOnce(&mut Round<'_, '_, '_>, Queued) -> T,
    ) -> PyResult<T> {
        self.with(|source| match source {
            Source::Queue(round, jobs) if position < jobs.len() => Ok(act(round, jobs[position])),
            _ => Err(PyIndexError::new_err(format!("the queue has no job {position}"))),
        })
    }

    fn tasks_of(
        &self,
        view: &View<'_>,
        ids: &PyReadonlyArray1<'_, i64>,
    ) -> PyResult<Vec<cell::TaskId>> {
        let known = |&id: &i64| Some(self.ids.task(id)).filter(|&it| view.has(it));
        ids.as_array()
            .iter()
            .map(known)
            .collect::<Option<_>>()
            .ok_or_else(|| PyValueError::new_err("no task has this id"))
    }
}

#[pymethods]
impl Lens {
    fn now(&self) -> PyResult<f64> {
        self.read(|view| Ok(view.now()))
    }

    fn ids(&self, py: Python<'_>, running: bool) -> PyResult<Py<PyAny>> {
        self.read(|view| self.ids.of(py, &if running { view.running() } else { view.waiting() }))
    }

    fn counts(&self) -> PyResult<(usize, usize)> {
        self.read(|view| Ok((view.snapshot.machine_count(), view.finished().len())))
    }

    fn column(
        &self,
        py: Python<'_>,
        table: &str,
        name: &str,
        ids: PyReadonlyArray1<'_, i64>,
    ) -> PyResult<Py<PyAny>> {
        let rows = || ids.as_array().iter().map(|&it| it as usize).collect::<Vec<_>>();
        self.read(|view| match table {
            "machines" => columns::of_machines(view, name, Column(py, &rows())),
            "finished" => columns::of_finished(view, name, Column(py, &rows())),
            _ => columns::of_tasks(view, name, Column(py, &self.tasks_of(view, &ids)?)),
        })
    }

    fn pod_label(
        &self,
        py: Python<'_>,
        ids: PyReadonlyArray1<'_, i64>,
        key: &str,
        default: &str,
    ) -> PyResult<Py<PyAny>> {
        self.read(|view| {
            let label = |task| columns::pod_labels(view.snapshot, task)?.get(key);
            names(
                py,
                self.tasks_of(view, &ids)?
                    .into_iter()
                    .map(|task| label(task).map_or(default, String::as_str)),
            )
        })
    }

    fn node_label(
        &self,
        py: Python<'_>,
        rows: Vec<usize>,
        key: &str,
        default: &str,
    ) -> PyResult<Py<PyAny>> {
        self.read(|view| {
            names(
                py,
                rows.iter()
                    .map(|&row| columns::node_label(view.snapshot, row, key).unwrap_or(default)),
            )
        })
    }

    fn extra_names(&self) -> Vec<&str> {
        self.extra
            .iter()
            .flat_map(|extra| extra.columns())
            .map(|column| column.name.as_str())
            .collect()
    }

    /// Returns an extra column of the job table, or `None` if it has none of this name.
    fn extra(
        &self,
        py: Python<'_>,
        name: &str,
        ids: PyReadonlyArray1<'_, i64>,
    ) -> PyResult<Option<Py<PyAny>>> {
        let position = self.extra_names().iter().position(|&known| known == name);
        let Some((extra, position)) = self.extra.as_ref().zip(position) else { return Ok(None) };
        self.read(|view| extra.values(py, position, &self.tasks_of(view, &ids)?)).map(Some)
    }

    /// Returns so many windows for each task, the latest first.
    fn usage(
        &self,
        py: Python<'_>,
        ids: PyReadonlyArray1<'_, i64>,
        of_ram: bool,
        count: usize,
    ) -> PyResult<Py<PyAny>> {
        self.read(|view| {
            let of = |task| {
                view.usage(task)
                    .map(|it| it[usize::from(of_ram)])
                    .chain(std::iter::repeat(f64::NAN))
                    .take(count)
            };
            crate::machines::array(
                py,
                self.tasks_of(view, &ids)?.into_iter().flat_map(of).collect(),
            )
        })
    }

    /// Returns the CPU and RAM of each past hour for each task, the latest hour first.
    fn hourly_peaks(&self, py: Python<'_>, ids: PyReadonlyArray1<'_, i64>) -> PyResult<Py<PyAny>> {
        self.read(|view| {
            let peaks =
                self.tasks_of(view, &ids)?.into_iter().flat_map(|task| view.hourly_peaks(task));
            crate::machines::array(
                py,
                peaks.flat_map(|peak| peak.unwrap_or([f64::NAN; 2])).collect(),
            )
        })
    }

    /// Returns for each task, whose job has so many tasks, the speeds on these machines at a span.
    fn speeds(
        &self,
        py: Python<'_>,
        ids: PyReadonlyArray1<'_, i64>,
        task_counts: PyReadonlyArray1<'_, i64>,
        rows: PyReadonlyArray1<'_, i64>,
        span: usize,
    ) -> PyResult<Py<PyAny>> {
        self.read(|view| {
            let known = |&row: &i64| {
                let at = usize::try_from(row).ok().filter(|&it| it < view.snapshot.machine_count());
                at.ok_or_else(|| PyIndexError::new_err(format!("no machine has the row {row}")))
            };
            let rows: Vec<usize> = rows.as_array().iter().map(known).collect::<PyResult<_>>()?;
            let speeds =
                self.tasks_of(view, &ids)?.into_iter().zip(task_counts.as_array()).flat_map(
                    |(task, &count)| {
                        rows.iter().map(move |&row| {
                            view.speeds_on(task, row, count.try_into().unwrap_or(0))[span]
                        })
                    },
                );
            crate::machines::array(py, speeds.collect())
        })
    }

    fn carbon(&self, seconds: Vec<f64>) -> PyResult<Vec<f64>> {
        let all = self.read(|view| {
            Ok(seconds.into_iter().map(|it| view.carbon(it)).collect::<Option<_>>())
        })?;
        all.ok_or_else(|| {
            PyValueError::new_err("the replay has no series of carbon: pass carbon=FILE")
        })
    }

    fn size(&self, job: usize) -> PyResult<usize> {
        self.act(job, |round, job| round.tasks(job).len())
    }

    fn start(&self, job: usize) -> PyResult<bool> {
        self.act(job, |round, job| round.start(job))
    }

    fn protect(&self, job: usize) -> PyResult<()> {
        self.act(job, |round, job| round.protect(job))
    }

    fn reserve(&self, job: usize) -> PyResult<Option<f64>> {
        self.act(job, |round, job| {
            round.reserve(job).inspect(|_| round.wake_for(job)).map(|ms| ms as f64 / 1e3)
        })
    }

    fn block(&self) -> PyResult<()> {
        self.act(0, |round, _| round.block())
    }

    fn wake_at(&self, ms: u64) -> PyResult<()> {
        self.act(0, |round, _| round.wake_at(ms))
    }
}
