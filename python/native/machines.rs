//! Machines as a Python function sees them: columns of numbers, each made when it is asked for.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};
use std::thread::{self, ThreadId};

use cell::{GPU_DEVICE_COUNT_MAX, JobId};
use numpy::{Element, PyArray1, PyArrayMethods};
use pyo3::prelude::*;
use scheduler::own::Scene;

/// A column, by its place among those that were made.
#[derive(Clone, Copy, Debug)]
enum Column {
    /// Free CPU, RAM, disk or GPUs.
    Free(usize),
    /// The same of an empty machine.
    Capacity(usize),
    /// What is free over the capacity, and the same after the task.
    FreeShare(usize),
    LeftShare(usize),
    DeviceFree,
    TaskCount,
    OfJob,
    Rack,
    Power,
    Row,
    /// The price, the idle or the peak watts.
    Term(usize),
}

const COLUMNS: [Column; 25] = [
    Column::Free(0),
    Column::Free(1),
    Column::Free(2),
    Column::Free(3),
    Column::Capacity(0),
    Column::Capacity(1),
    Column::Capacity(2),
    Column::Capacity(3),
    Column::DeviceFree,
    Column::TaskCount,
    Column::OfJob,
    Column::Rack,
    Column::Power,
    Column::Row,
    Column::FreeShare(0),
    Column::FreeShare(1),
    Column::FreeShare(2),
    Column::FreeShare(3),
    Column::LeftShare(0),
    Column::LeftShare(1),
    Column::LeftShare(2),
    Column::LeftShare(3),
    Column::Term(0),
    Column::Term(1),
    Column::Term(2),
];

const RESOURCES: [&str; 4] = ["cpu", "ram", "disk", "gpu"];

impl Column {
    fn place(self) -> usize {
        match self {
            Self::Free(resource) => resource,
            Self::Capacity(resource) => 4 + resource,
            Self::DeviceFree => 8,
            Self::TaskCount => 9,
            Self::OfJob => 10,
            Self::Rack => 11,
            Self::Power => 12,
            Self::Row => 13,
            Self::FreeShare(resource) => 14 + resource,
            Self::LeftShare(resource) => 18 + resource,
            Self::Term(at) => 22 + at,
        }
    }
}

/// Source of the columns.
#[derive(Clone, Copy)]
struct Source {
    scene: Scene<'static>,
    /// The machines that the function is asked about, by their rows in the scene.
    rows: &'static [u32],
    asker: Asker,
    /// The thread of the pass, on which alone `scene.fitting` may be called.
    thread: ThreadId,
}

/// The task or the queue that wants a place on the machines.
#[derive(Clone, Copy)]
pub(crate) enum Asker {
    /// A task of this job, with its amounts.
    Task(JobId, [f64; 4]),
    /// A class of equal tasks, of any job.
    Class([f64; 4]),
    Queue,
}

// SAFETY: everything but `scene.fitting` may be shared, and `fits` calls that on its own thread only.
unsafe impl Send for Source {}

/// The candidate machines, as read-only numpy arrays with one value per machine.
///
/// A score function receives the machines on which the task fits. A plan function receives all
/// machines that accept tasks. Each column is computed on first access, so unused columns cost
/// nothing.
#[pyclass(frozen, module = "fauxmaster")]
pub(crate) struct Machines {
    /// Present while the function runs.
    source: Mutex<Option<Source>>,
    len: usize,
    made: [OnceLock<Py<PyAny>>; COLUMNS.len()],
    fits: OnceLock<Py<PyAny>>,
    has_read_labels: AtomicBool,
}

/// Takes the source away again, also if the function raises or the program unwinds.
struct Lent<'a>(&'a Machines);

impl Drop for Lent<'_> {
    fn drop(&mut self) {
        *self.0.source() = None;
    }
}

impl Machines {
    /// Lends the machines of a scene to `use_them`. If Python still holds them afterwards, they keep
    /// all columns.
    pub(crate) fn lend<T>(
        py: Python<'_>,
        scene: Scene<'_>,
        rows: &[u32],
        asker: Asker,
        use_them: impl FnOnce(&Bound<'_, Self>) -> PyResult<T>,
    ) -> PyResult<T> {
        // SAFETY: `Lent` removes the source before the borrowed values can go away. Columns are read
        // under the lock only, and nothing that was borrowed leaves it.
        let (scene, rows) = unsafe {
            (
                std::mem::transmute::<Scene<'_>, Scene<'static>>(scene),
                std::mem::transmute::<&[u32], &'static [u32]>(rows),
            )
        };
        let machines = Self {
            source: Mutex::new(Some(Source { scene, rows, asker, thread: thread::current().id() })),
            len: rows.len(),
            made: [const { OnceLock::new() }; COLUMNS.len()],
            fits: OnceLock::new(),
            has_read_labels: AtomicBool::new(false),
        };
        let machines = Bound::new(py, machines)?;
        let _lent = Lent(machines.get());
        let result = use_them(&machines)?;
        // SAFETY: the object is alive.
        let holders = unsafe { pyo3::ffi::Py_REFCNT(machines.as_ptr()) };
        if holders > 1 {
            for column in COLUMNS {
                if !matches!(
                    (asker, column),
                    (Asker::Class(_), Column::OfJob) | (Asker::Queue, Column::LeftShare(_))
                ) {
                    machines.get().column(py, column)?;
                }
            }
        }
        Ok(result)
    }

    /// Whether the function has read what tells apart machines of the same state.
    pub(crate) fn are_told_apart(&self) -> bool {
        let columns = [
            Column::Rack,
            Column::Power,
            Column::Row,
            Column::Term(0),
            Column::Term(1),
            Column::Term(2),
        ];
        self.has_read_labels.load(Ordering::Relaxed)
            || columns.iter().any(|column| self.made[column.place()].get().is_some())
    }

    /// Says which capacity that the function has read is 0 on a machine, and so may have been divided by.
    pub(crate) fn zero_capacity(&self, position: usize) -> Option<String> {
        let source = (*self.source())?;
        let capacity = &source.scene.machines.capacity;
        let is_zero = |&at: &usize| {
            let is_read = self.made[Column::Capacity(at).place()].get().is_some();
            is_read && capacity[at][source.rows[position] as usize] == 0.0
        };
        let at = (0..RESOURCES.len()).find(is_zero)?;
        let (name, is_absent) = (RESOURCES[at], capacity[at].iter().all(|&it| it == 0.0));
        let place =
            if is_absent { "every machine, since the trace states none" } else { "that machine" };
        Some(format!(
            "`machines.{name}` is 0 on {place}; `free_{name}_share` and `left_{name}_share` need no division"
        ))
    }

    fn source(&self) -> MutexGuard<'_, Option<Source>> {
        self.source.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn column(&self, py: Python<'_>, column: Column) -> PyResult<Py<PyAny>> {
        let made = &self.made[column.place()];
        if let Some(array) = made.get() {
            return Ok(array.clone_ref(py));
        }
        let array = self.make(py, column)?;
        Ok(made.get_or_init(|| array).clone_ref(py))
    }

    fn make(&self, py: Python<'_>, column: Column) -> PyResult<Py<PyAny>> {
        // The lock is free again before an array is made, because that may run other Python code.
        match column {
            Column::Free(resource) => {
                array(py, self.read(|of| pick(&of.scene.machines.free[resource], of.rows))?)
            }
            Column::Capacity(resource) => {
                array(py, self.read(|of| pick(&of.scene.machines.capacity[resource], of.rows))?)
            }
            Column::FreeShare(resource) => array(py, self.read(|of| shares(of, resource, 0.0))?),
            Column::LeftShare(resource) => {
                let asker = self.read(|of| vec![of.asker])?[0];
                let (Asker::Task(_, amounts) | Asker::Class(amounts)) = asker else {
                    let text = "what is left depends on the task, and a plan has many: use `free_cpu_share` and so on";
                    return Err(pyo3::exceptions::PyRuntimeError::new_err(text));
                };
                array(py, self.read(|of| shares(of, resource, amounts[resource]))?)
            }
            Column::TaskCount => {
                array(py, self.read(|of| pick(&of.scene.machines.task_count, of.rows))?)
            }
            Column::Rack => array(py, self.read(|of| pick(&of.scene.machines.rack, of.rows))?),
            Column::Power => array(py, self.read(|of| pick(&of.scene.machines.power, of.rows))?),
            Column::Term(at) => array(
                py,
                self.read(|of| {
                    let view = scheduler::own::View::of(of.scene.snapshot);
                    of.rows
                        .iter()
                        .map(|&row| crate::columns::terms(view.terms(row as usize))[at])
                        .collect()
                })?,
            ),
            Column::Row => {
                array(py, self.read(|of| of.rows.iter().map(|&row| i64::from(row)).collect())?)
            }
            Column::OfJob => {
                let asker = self.source().as_ref().map(|source| source.asker);
                if matches!(asker, Some(Asker::Class(_))) {
                    let text = "a function that is asked by class cannot know the task's job";
                    return Err(pyo3::exceptions::PyRuntimeError::new_err(text));
                }
                array(py, self.read(tasks_of_job)?)
            }
            Column::DeviceFree => {
                let devices = self.read(|of| {
                    let free = &of.scene.machines.device_free;
                    let of_row = |&row: &u32| &free[row as usize * DEVICES..][..DEVICES];
                    of.rows.iter().flat_map(of_row).copied().collect()
                })?;
                let flat = PyArray1::from_vec(py, devices);
                let devices = flat.reshape([self.len, DEVICES])?;
                Ok(devices.readwrite().make_nonwriteable().as_any().clone().unbind())
            }
        }
    }

    fn read<T>(&self, read: impl FnOnce(&Source) -> Vec<T>) -> PyResult<Vec<T>> {
        let source = self.source();
        let over = || {
            let text = "these machines can no longer be read: the function has returned";
            pyo3::exceptions::PyRuntimeError::new_err(text)
        };
        source.as_ref().map(read).ok_or_else(over)
    }
}

const DEVICES: usize = GPU_DEVICE_COUNT_MAX;

fn pick<T: Copy>(column: &[T], rows: &[u32]) -> Vec<T> {
    if rows.len() == column.len() {
        // Rows are in order and differ, so these are all.
        return column.to_vec();
    }
    rows.iter().map(|&row| column[row as usize]).collect()
}

/// Returns what is free after `taken` over the capacity; 0 where there is none.
fn shares(of: &Source, resource: usize, taken: f64) -> Vec<f64> {
    let (free, capacity) =
        (&of.scene.machines.free[resource], &of.scene.machines.capacity[resource]);
    let share =
        |row: usize| if capacity[row] > 0.0 { (free[row] - taken) / capacity[row] } else { 0.0 };
    of.rows.iter().map(|&row| share(row as usize)).collect()
}

fn tasks_of_job(of: &Source) -> Vec<i64> {
    let snapshot = of.scene.snapshot;
    let mut counts = vec![0; of.scene.machines.task_count.len()];
    if let Asker::Task(job, _) = of.asker {
        let positions = 0..u32::try_from(snapshot.cell().job(job).tasks.len()).unwrap_or(u32::MAX);
        for position in positions {
            let placement = snapshot.placement(cell::TaskId { job, position });
            if let Some(count) = placement.and_then(|placement| counts.get_mut(placement.row)) {
                *count += 1;
            }
        }
    }
    pick(&counts, of.rows)
}

/// Returns for each task of the question and each machine whether the task fits there.
fn fits(of: &Source) -> Vec<bool> {
    let fitting = of.scene.fitting;
    let mut fits = vec![false; fitting.task_count() * of.rows.len()];
    for (position, of_task) in fits.chunks_mut(of.rows.len().max(1)).enumerate() {
        let mut places = of.rows.iter().zip(of_task);
        // Both lists of rows are in order.
        for row in fitting.rows(position) {
            if let Some((_, fits)) = places.find(|(place, _)| **place == row) {
                *fits = true;
            }
        }
    }
    fits
}

/// Makes a read-only array.
pub(crate) fn array<T: Element>(py: Python<'_>, values: Vec<T>) -> PyResult<Py<PyAny>> {
    let array = PyArray1::from_vec(py, values);
    Ok(array.readwrite().make_nonwriteable().as_any().clone().unbind())
}

#[pymethods]
impl Machines {
    fn __len__(&self) -> usize {
        self.len
    }

    fn __repr__(&self) -> String {
        format!("<fauxmaster.Machines: {}>", self.len)
    }

    /// CPU available to the task under the run's accounting mode, in cores, 0 to `cpu`.
    #[getter]
    fn free_cpu(&self, py: Python<'_>) -> PyResult<Py<PyAny>> {
        self.column(py, Column::Free(0))
    }

    /// Free RAM in GiB, 0 to `ram`.
    #[getter]
    fn free_ram(&self, py: Python<'_>) -> PyResult<Py<PyAny>> {
        self.column(py, Column::Free(1))
    }

    /// Free disk in GiB, 0 to `disk`; 0 if the trace does not state it.
    #[getter]
    fn free_disk(&self, py: Python<'_>) -> PyResult<Py<PyAny>> {
        self.column(py, Column::Free(2))
    }

    /// Number of free GPUs, 0 to `gpu`. Free fractions of shared devices count, as in 1.5.
    #[getter]
    fn free_gpu(&self, py: Python<'_>) -> PyResult<Py<PyAny>> {
        self.column(py, Column::Free(3))
    }

    /// CPU capacity in cores.
    #[getter]
    fn cpu(&self, py: Python<'_>) -> PyResult<Py<PyAny>> {
        self.column(py, Column::Capacity(0))
    }

    /// RAM capacity in GiB; 0 if the trace does not state it, which is usual for job logs.
    #[getter]
    fn ram(&self, py: Python<'_>) -> PyResult<Py<PyAny>> {
        self.column(py, Column::Capacity(1))
    }

    /// Disk capacity in GiB; 0 if the trace does not state it.
    #[getter]
    fn disk(&self, py: Python<'_>) -> PyResult<Py<PyAny>> {
        self.column(py, Column::Capacity(2))
    }

    /// Number of GPU devices, 0 to 16.
    #[getter]
    fn gpu(&self, py: Python<'_>) -> PyResult<Py<PyAny>> {
        self.column(py, Column::Capacity(3))
    }

    /// `free_cpu` divided by `cpu`, 0 to 1; 0 on a machine without CPU.
    #[getter]
    fn free_cpu_share(&self, py: Python<'_>) -> PyResult<Py<PyAny>> {
        self.column(py, Column::FreeShare(0))
    }

    /// `free_ram` divided by `ram`, 0 to 1; 0 on a machine without RAM.
    #[getter]
    fn free_ram_share(&self, py: Python<'_>) -> PyResult<Py<PyAny>> {
        self.column(py, Column::FreeShare(1))
    }

    /// `free_disk` divided by `disk`, 0 to 1; 0 on a machine without disk.
    #[getter]
    fn free_disk_share(&self, py: Python<'_>) -> PyResult<Py<PyAny>> {
        self.column(py, Column::FreeShare(2))
    }

    /// `free_gpu` divided by `gpu`, 0 to 1; 0 on a machine without GPUs.
    #[getter]
    fn free_gpu_share(&self, py: Python<'_>) -> PyResult<Py<PyAny>> {
        self.column(py, Column::FreeShare(3))
    }

    /// The value of `free_cpu_share` after placing the task. Not available to a plan function.
    #[getter]
    fn left_cpu_share(&self, py: Python<'_>) -> PyResult<Py<PyAny>> {
        self.column(py, Column::LeftShare(0))
    }

    /// The value of `free_ram_share` after placing the task. Not available to a plan function.
    #[getter]
    fn left_ram_share(&self, py: Python<'_>) -> PyResult<Py<PyAny>> {
        self.column(py, Column::LeftShare(1))
    }

    /// The value of `free_disk_share` after placing the task. Not available to a plan function.
    #[getter]
    fn left_disk_share(&self, py: Python<'_>) -> PyResult<Py<PyAny>> {
        self.column(py, Column::LeftShare(2))
    }

    /// The value of `free_gpu_share` after placing the task. Not available to a plan function.
    #[getter]
    fn left_gpu_share(&self, py: Python<'_>) -> PyResult<Py<PyAny>> {
        self.column(py, Column::LeftShare(3))
    }

    /// Free share of each GPU device, 0 to 1, with one row per machine and 16 columns. The value is
    /// 0 for devices that the machine does not have.
    #[getter]
    fn device_free(&self, py: Python<'_>) -> PyResult<Py<PyAny>> {
        self.column(py, Column::DeviceFree)
    }

    /// Total number of tasks that run on the machine.
    #[getter]
    fn tasks(&self, py: Python<'_>) -> PyResult<Py<PyAny>> {
        self.column(py, Column::TaskCount)
    }

    /// Number of tasks on the machine that belong to the job being placed; 0 in a plan function.
    /// Not available to a function that is called once per class of identical tasks.
    #[getter]
    fn tasks_of_job(&self, py: Python<'_>) -> PyResult<Py<PyAny>> {
        self.column(py, Column::OfJob)
    }

    /// Index of the machine's rack, from 0; -1 if the trace names no rack.
    #[getter]
    fn rack(&self, py: Python<'_>) -> PyResult<Py<PyAny>> {
        self.column(py, Column::Rack)
    }

    /// Index of the machine's power domain, from 0; -1 if the trace names no power domain.
    #[getter]
    fn power(&self, py: Python<'_>) -> PyResult<Py<PyAny>> {
        self.column(py, Column::Power)
    }

    /// Price per hour; 0 if the machine has no price.
    #[getter]
    fn price(&self, py: Python<'_>) -> PyResult<Py<PyAny>> {
        self.column(py, Column::Term(0))
    }

    /// Power draw when idle, in watts; 0 if it is not stated.
    #[getter]
    fn idle_watts(&self, py: Python<'_>) -> PyResult<Py<PyAny>> {
        self.column(py, Column::Term(1))
    }

    /// Power draw at full load, in watts.
    #[getter]
    fn peak_watts(&self, py: Python<'_>) -> PyResult<Py<PyAny>> {
        self.column(py, Column::Term(2))
    }

    /// Whether each queued task fits on each machine, given the free resources and all hard
    /// constraints. This Boolean array has one row per task and one column per machine. It does not
    /// reflect the placements of the plan being built. Read it before the plan function returns.
    #[getter]
    fn fits(&self, py: Python<'_>) -> PyResult<Py<PyAny>> {
        if let Some(array) = self.fits.get() {
            return Ok(array.clone_ref(py));
        }
        let is_here = |of: &Source| vec![of.thread == thread::current().id()];
        if self.read(is_here)? == [false] {
            let text = "read `machines.fits` in the function itself, not in another thread";
            return Err(pyo3::exceptions::PyRuntimeError::new_err(text));
        }
        let fits = self.read(fits)?;
        let shape = [fits.len() / self.len.max(1), self.len];
        let fits = PyArray1::from_vec(py, fits).reshape(shape)?;
        let fits = fits.readwrite().make_nonwriteable().as_any().clone().unbind();
        Ok(self.fits.get_or_init(|| fits).clone_ref(py))
    }

    /// Index of the machine, from 0. A machine keeps its index throughout a run.
    #[getter]
    fn row(&self, py: Python<'_>) -> PyResult<Py<PyAny>> {
        self.column(py, Column::Row)
    }

    /// Return the value of a Kubernetes node's label for each machine, or `default` where there is no
    /// such label. Other machines give their attributes. Call this before your function returns.
    #[pyo3(signature = (key, default = ""))]
    fn node_label(&self, py: Python<'_>, key: &str, default: &str) -> PyResult<Py<PyAny>> {
        self.has_read_labels.store(true, Ordering::Relaxed);
        let values = self.read(|source| {
            let label =
                |&row: &u32| crate::columns::node_label(source.scene.snapshot, row as usize, key);
            source.rows.iter().map(|row| label(row).unwrap_or(default).to_owned()).collect()
        })?;
        crate::now::names(py, values.iter().map(String::as_str))
    }
}
