//! Tasks as a Python function sees them: one at a time, or a queue as columns.

use std::sync::OnceLock;

use pyo3::exceptions::PyRuntimeError;
use pyo3::prelude::*;
use scheduler::own::{Scene, Wanted};

use crate::columns::pod_labels;
use crate::machines::array;
use crate::now::names;

pub(crate) const GIB: f64 = (1_u64 << 30) as f64;

/// Returns what a task is charged: cores, GiB of RAM and of disk, and GPUs.
pub(crate) fn request_of(Wanted { ask, .. }: &Wanted<'_>) -> [f64; 4] {
    [ask.cpu / 1000.0, ask.ram / GIB, ask.disk / GIB, ask.gpu / 1000.0]
}

/// A task to be placed. Its resource amounts are what the run's accounting mode charges for it.
///
/// If a function is called once per class of identical tasks, its result applies to the whole
/// class. Such a function can read only the resource amounts and `different_machines`.
#[pyclass(frozen, module = "fauxmaster")]
#[derive(Clone, Debug)]
pub(crate) struct Task {
    /// Whether the task stands for its class.
    is_class: bool,
    /// CPU in cores.
    #[pyo3(get)]
    cpu: f64,
    /// RAM in GiB.
    #[pyo3(get)]
    ram: f64,
    /// Disk in GiB.
    #[pyo3(get)]
    disk: f64,
    /// Total GPU request, in devices: 0.5 is half of one GPU.
    #[pyo3(get)]
    gpu: f64,
    /// Number of GPU devices, 0 to 16.
    #[pyo3(get)]
    gpu_devices: u32,
    job: String,
    index: u32,
    user: String,
    priority: u16,
    band: &'static str,
    tasks_in_job: usize,
    labels: cell::kube::Labels,
    /// Whether each machine may run at most one task of the job.
    #[pyo3(get)]
    different_machines: bool,
}

impl Task {
    pub(crate) fn of(wanted: Wanted<'_>, scene: Scene<'_>) -> Self {
        let Wanted { job, task, ask, .. } = wanted;
        let [cpu, ram, disk, gpu] = request_of(&wanted);
        Self {
            is_class: false,
            cpu,
            ram,
            disk,
            gpu,
            gpu_devices: ask.gpu_request.count,
            job: job.name.clone(),
            index: task.index,
            user: scene.snapshot.cell().user(job.user).to_owned(),
            priority: job.priority.get(),
            band: job.priority.band().name(),
            tasks_in_job: job.tasks.len(),
            labels: pod_labels(scene.snapshot, wanted.id).cloned().unwrap_or_default(),
            different_machines: job.different_machines,
        }
    }
}

impl Task {
    pub(crate) const fn amounts(&self) -> [f64; 4] {
        [self.cpu, self.ram, self.disk, self.gpu]
    }

    /// Returns the task as one that stands for its class.
    pub(crate) fn for_class(self) -> Self {
        Self { is_class: true, ..self }
    }

    fn label<'a>(&'a self, key: &str, default: &'a str) -> &'a str {
        self.labels.get(key).map_or(default, String::as_str)
    }

    /// Returns a value that tells equal tasks apart.
    fn own<T>(&self, name: &str, value: T) -> PyResult<T> {
        if self.is_class {
            let text = format!(
                "a function that is asked by class cannot know `task.{name}`, because equal tasks share its \
                 answer: remove @by_class, or do without `{name}`"
            );
            return Err(PyRuntimeError::new_err(text));
        }
        Ok(value)
    }
}

#[pymethods]
impl Task {
    fn __repr__(&self) -> String {
        let Self { cpu, ram, job, index, band, .. } = self;
        if self.is_class {
            return format!("<fauxmaster.Task: {cpu} cores, {ram:.3} GiB>");
        }
        format!("<fauxmaster.Task {job}/{index}: {cpu} cores, {ram:.3} GiB, {band}>")
    }

    /// Name of the job.
    #[getter]
    fn job(&self) -> PyResult<&str> {
        self.own("job", &self.job)
    }

    /// Index of the task within its job, from 0 in most traces.
    #[getter]
    fn index(&self) -> PyResult<u32> {
        self.own("index", self.index)
    }

    /// Name of the user.
    #[getter]
    fn user(&self) -> PyResult<&str> {
        self.own("user", &self.user)
    }

    /// Priority, 0 to 450; larger is more important.
    #[getter]
    fn priority(&self) -> PyResult<u16> {
        self.own("priority", self.priority)
    }

    /// Priority band: free, batch, mid, production or monitoring.
    #[getter]
    fn band(&self) -> PyResult<&'static str> {
        self.own("band", self.band)
    }

    /// Number of tasks in the job.
    #[getter]
    fn tasks_in_job(&self) -> PyResult<usize> {
        self.own("tasks_in_job", self.tasks_in_job)
    }

    /// Return the value of a Kubernetes pod's label, or `default` if the task has no such label.
    #[pyo3(signature = (key, default = ""))]
    fn pod_label(&self, key: &str, default: &str) -> PyResult<String> {
        self.own("pod_label", self.label(key, default).to_owned())
    }
}

/// The tasks to be placed, in queue order, as read-only numpy arrays with one value per task.
/// Resource amounts are what the run's accounting mode charges for each task.
#[pyclass(frozen, module = "fauxmaster")]
pub(crate) struct Queue {
    tasks: Vec<Task>,
    made: [OnceLock<Py<PyAny>>; 12],
}

impl Queue {
    pub(crate) fn of(wanted: &[Wanted<'_>], scene: Scene<'_>) -> Self {
        let tasks = wanted.iter().map(|&wanted| Task::of(wanted, scene)).collect();
        Self { tasks, made: [const { OnceLock::new() }; 12] }
    }

    fn numbers<T: numpy::Element>(
        &self,
        py: Python<'_>,
        place: usize,
        of: impl Fn(&Task) -> T,
    ) -> PyResult<Py<PyAny>> {
        if let Some(made) = self.made[place].get() {
            return Ok(made.clone_ref(py));
        }
        let column = array(py, self.tasks.iter().map(of).collect())?;
        Ok(self.made[place].get_or_init(|| column).clone_ref(py))
    }

    fn names(
        &self,
        py: Python<'_>,
        place: usize,
        of: impl Fn(&Task) -> &str,
    ) -> PyResult<Py<PyAny>> {
        if let Some(made) = self.made[place].get() {
            return Ok(made.clone_ref(py));
        }
        let column = names(py, self.tasks.iter().map(of))?;
        Ok(self.made[place].get_or_init(|| column).clone_ref(py))
    }
}

#[pymethods]
impl Queue {
    fn __len__(&self) -> usize {
        self.tasks.len()
    }

    fn __getitem__(&self, position: isize) -> PyResult<Task> {
        let len = self.tasks.len();
        let at = if position < 0 { position.checked_add_unsigned(len) } else { Some(position) };
        let task = at.and_then(|at| usize::try_from(at).ok()).and_then(|at| self.tasks.get(at));
        let error =
            || pyo3::exceptions::PyIndexError::new_err(format!("the queue has {len} tasks"));
        task.cloned().ok_or_else(error)
    }

    fn __repr__(&self) -> String {
        format!("<fauxmaster.Queue: {} tasks>", self.tasks.len())
    }

    /// CPU in cores.
    #[getter]
    fn cpu(&self, py: Python<'_>) -> PyResult<Py<PyAny>> {
        self.numbers(py, 0, |task| task.cpu)
    }

    /// RAM in GiB.
    #[getter]
    fn ram(&self, py: Python<'_>) -> PyResult<Py<PyAny>> {
        self.numbers(py, 1, |task| task.ram)
    }

    /// Disk in GiB.
    #[getter]
    fn disk(&self, py: Python<'_>) -> PyResult<Py<PyAny>> {
        self.numbers(py, 2, |task| task.disk)
    }

    /// Total GPU request, in devices: 0.5 is half of one GPU.
    #[getter]
    fn gpu(&self, py: Python<'_>) -> PyResult<Py<PyAny>> {
        self.numbers(py, 3, |task| task.gpu)
    }

    /// Number of GPU devices, 0 to 16.
    #[getter]
    fn gpu_devices(&self, py: Python<'_>) -> PyResult<Py<PyAny>> {
        self.numbers(py, 4, |task| i64::from(task.gpu_devices))
    }

    /// Name of the job.
    #[getter]
    fn job(&self, py: Python<'_>) -> PyResult<Py<PyAny>> {
        self.names(py, 5, |task| &task.job)
    }

    /// Index of the task within its job.
    #[getter]
    fn index(&self, py: Python<'_>) -> PyResult<Py<PyAny>> {
        self.numbers(py, 6, |task| i64::from(task.index))
    }

    /// Name of the user.
    #[getter]
    fn user(&self, py: Python<'_>) -> PyResult<Py<PyAny>> {
        self.names(py, 7, |task| &task.user)
    }

    /// Priority, 0 to 450; larger is more important.
    #[getter]
    fn priority(&self, py: Python<'_>) -> PyResult<Py<PyAny>> {
        self.numbers(py, 8, |task| i64::from(task.priority))
    }

    /// Priority band: free, batch, mid, production or monitoring.
    #[getter]
    fn band(&self, py: Python<'_>) -> PyResult<Py<PyAny>> {
        self.names(py, 9, |task| task.band)
    }

    /// Number of tasks in the job, whether or not they are in the queue.
    #[getter]
    fn tasks_in_job(&self, py: Python<'_>) -> PyResult<Py<PyAny>> {
        self.numbers(py, 10, |task| i64::try_from(task.tasks_in_job).unwrap_or(i64::MAX))
    }

    /// Whether each machine may run at most one task of the job.
    #[getter]
    fn different_machines(&self, py: Python<'_>) -> PyResult<Py<PyAny>> {
        self.numbers(py, 11, |task| task.different_machines)
    }

    /// Return the value of a Kubernetes pod's label for each task, or `default` where there is no such label.
    #[pyo3(signature = (key, default = ""))]
    fn pod_label(&self, py: Python<'_>, key: &str, default: &str) -> PyResult<Py<PyAny>> {
        names(py, self.tasks.iter().map(|task| task.label(key, default)))
    }
}
