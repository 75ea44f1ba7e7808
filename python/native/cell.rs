//! A cell that was read, with its machines and tasks as columns.

use std::sync::Arc;

use cell::{Host, JobKind, TaskState};
use pyo3::prelude::*;
use pyo3::types::PyDict;
use traces::{ReadOptions, Trace};
use warnings::Spelling;

use crate::options::wrong;

const GIB: f64 = (1_u64 << 30) as f64;

/// A cell at one moment: machines, jobs and tasks.
#[pyclass(frozen, module = "fauxmaster._native")]
pub(crate) struct Cell {
    pub(crate) trace: Arc<Trace>,
    /// Anomalies found in the trace, one line per kind; empty for a bundled trace.
    #[pyo3(get)]
    notes: Vec<String>,
}

impl Cell {
    pub(crate) fn load(py: Python<'_>, source: &str, lenient: bool) -> PyResult<Self> {
        let load = || fauxmaster::work::load(source, ReadOptions { lenient });
        let trace = py.detach(load).map_err(wrong)?;
        let notes = fauxmaster::notes::spelled(&trace, Spelling::Python);
        Ok(Self { trace: Arc::new(trace), notes })
    }
}

#[pymethods]
impl Cell {
    #[getter]
    fn source(&self) -> &str {
        &self.trace.source
    }

    /// Numbers of machines, jobs, tasks and running tasks.
    #[getter]
    fn counts(&self) -> [usize; 4] {
        let cell = &self.trace.cell;
        let jobs = cell.jobs.iter().filter(|job| job.kind == JobKind::Job).count();
        let tasks = cell.task_count(|_, _| true);
        [cell.machines.len(), jobs, tasks, cell.task_count(|_, task| task.is_running())]
    }

    /// The machines as columns.
    fn machines<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyDict>> {
        let machines = || self.trace.cell.machines.iter();
        let columns = PyDict::new(py);
        let names: Vec<&str> = machines().map(|machine| machine.name.as_str()).collect();
        columns.set_item("machine", names)?;
        let cpu: Vec<f64> = machines().map(|machine| cores(machine.capacity.cpu.0)).collect();
        columns.set_item("cpu", cpu)?;
        let ram: Vec<f64> = machines().map(|machine| gib(machine.capacity.ram.0)).collect();
        columns.set_item("ram", ram)?;
        let disk = machines().map(|machine| machine.capacity.disk.map(|disk| gib(disk.0)));
        columns.set_item("disk", disk.collect::<Vec<_>>())?;
        let gpu: Vec<u32> = machines().map(|machine| machine.capacity.gpu_count).collect();
        columns.set_item("gpu", gpu)?;
        let racks: Vec<Option<&str>> = machines().map(|machine| machine.rack.as_deref()).collect();
        columns.set_item("rack", racks)?;
        let power: Vec<Option<&str>> = machines().map(|machine| machine.power.as_deref()).collect();
        columns.set_item("power", power)?;
        Ok(columns)
    }

    /// The tasks as columns, without allocs.
    fn tasks<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyDict>> {
        let cell = &self.trace.cell;
        let tasks = || cell.tasks().filter(|(_, job, _)| job.kind == JobKind::Job);
        let columns = PyDict::new(py);
        let jobs: Vec<&str> = tasks().map(|(_, job, _)| job.name.as_str()).collect();
        columns.set_item("job", jobs)?;
        columns.set_item("index", tasks().map(|(.., task)| task.index).collect::<Vec<_>>())?;
        let users: Vec<&str> = tasks().map(|(_, job, _)| cell.user(job.user)).collect();
        columns.set_item("user", users)?;
        let priorities: Vec<u16> = tasks().map(|(_, job, _)| job.priority.get()).collect();
        columns.set_item("priority", priorities)?;
        let bands: Vec<&str> = tasks().map(|(_, job, _)| job.priority.band().name()).collect();
        columns.set_item("band", bands)?;
        let limits = || tasks().map(|(.., task)| task.limit);
        columns.set_item("cpu", limits().map(|limit| cores(limit.cpu.0)).collect::<Vec<_>>())?;
        columns.set_item("ram", limits().map(|limit| gib(limit.ram.0)).collect::<Vec<_>>())?;
        columns.set_item("disk", limits().map(|limit| gib(limit.disk.0)).collect::<Vec<_>>())?;
        let gpu: Vec<f64> = limits().map(|limit| cores(limit.gpu.total().0)).collect();
        columns.set_item("gpu", gpu)?;
        let devices: Vec<u32> = limits().map(|limit| limit.gpu.count).collect();
        columns.set_item("gpu_devices", devices)?;
        let running: Vec<bool> = tasks().map(|(.., task)| task.is_running()).collect();
        columns.set_item("running", running)?;
        let machine = |host| match host {
            TaskState::Running { on: Some(Host::Machine(id)) } => {
                Some(cell.machine(id).name.as_str())
            }
            TaskState::Running { .. } | TaskState::Pending => None,
        };
        let machines: Vec<Option<&str>> = tasks().map(|(.., task)| machine(task.state)).collect();
        columns.set_item("machine", machines)?;
        Ok(columns)
    }
}

/// Makes cores or devices of thousandths.
#[expect(clippy::cast_precision_loss, reason = "far below 2^53")]
fn cores(thousandths: u64) -> f64 {
    thousandths as f64 / 1000.0
}

#[expect(clippy::cast_precision_loss, reason = "far below 2^53")]
fn gib(bytes: u64) -> f64 {
    bytes as f64 / GIB
}
