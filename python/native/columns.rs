//! The columns of tasks, machines and finished jobs by their names. `_view.py` describes them.

use cell::TaskId;
use cell::kube::Labels;
use pyo3::exceptions::{PyAttributeError, PyRuntimeError};
use pyo3::prelude::*;
use scheduler::Snapshot;
use scheduler::own::View;

use crate::machines::array;
use crate::now::names;

type Made = PyResult<Py<PyAny>>;

/// The rows of a column that is to be made.
pub(crate) struct Column<'a, R>(pub Python<'a>, pub &'a [R]);

impl<R: Copy> Column<'_, R> {
    fn of<T: numpy::Element>(&self, value: impl Fn(R) -> T) -> Made {
        array(self.0, self.1.iter().copied().map(value).collect())
    }

    fn text<'t>(&self, value: impl Fn(R) -> &'t str) -> Made {
        names(self.0, self.1.iter().copied().map(value))
    }

    fn index(&self, value: impl Fn(R) -> Option<usize>) -> Made {
        self.of(|row| value(row).map_or(-1, |it| it as i64))
    }

    fn time(&self, value: impl Fn(R) -> Option<f64>) -> Made {
        self.of(|row| value(row).unwrap_or(f64::NAN))
    }
}

fn resource(name: &str) -> PyResult<usize> {
    ["cpu", "ram", "disk", "gpu"]
        .iter()
        .position(|it| *it == name)
        .ok_or_else(|| PyAttributeError::new_err(name.to_owned()))
}

pub(crate) fn of_tasks(view: &View<'_>, name: &str, column: Column<'_, TaskId>) -> Made {
    let cell = view.snapshot.cell();
    match name {
        "job" => column.text(|it| &view.job(it).name),
        "index" => column.of(|it| i64::from(cell.task(it).index)),
        "user" => column.text(|it| cell.user(view.job(it).user)),
        "logical_name" => column.index(|it| view.past(it).logical_name),
        "priority" => column.of(|it| i64::from(view.job(it).priority.get())),
        "band" => column.text(|it| view.job(it).priority.band().name()),
        "tasks_in_job" => column.of(|it| view.job(it).tasks.len() as i64),
        "kind" => column.text(|it| view.kind(it)),
        "speed" => column.of(|it| view.speed(it)),
        "min_tasks" => column.of(|it| i64::from(view.task_counts(it)[0])),
        "tasks_now" => column.of(|it| i64::from(view.task_counts(it)[1])),
        "max_tasks" => column.of(|it| i64::from(view.task_counts(it)[2])),
        "pinned" => column.of(|it| view.job(it).tied_to_machines),
        "cpu_limit" => column.of(|it| view.limit(it)[0]),
        "ram_limit" => column.of(|it| view.limit(it)[1]),
        "machine" => column.index(|it| view.machine(it)),
        "initial" => column.of(|it| view.past(it).is_initial),
        "submitted" => column.of(|it| view.past(it).submitted),
        "requested" => column.time(|it| view.past(it).requested),
        "age" => column.of(|it| view.age(it)),
        "progress" => column.of(|it| view.progress(it)),
        "remaining" if column.1.first().is_some_and(|&it| view.remaining(it).is_none()) => {
            Err(PyRuntimeError::new_err(
                "`remaining` is the future: declare `oracle = True` in the policy",
            ))
        }
        "remaining" => column.time(|it| view.remaining(it)),
        _ => resource(name).and_then(|at| column.of(|it| view.charged(it)[at])),
    }
}

/// Returns the price, and the idle and the peak watts; 0 for what is not stated.
pub(crate) fn terms(of: cell::cost::Terms) -> [f64; 3] {
    let [idle, peak] = of.power.unwrap_or_default();
    [of.price.unwrap_or(0.0), idle, peak]
}

pub(crate) fn of_machines(view: &View<'_>, name: &str, column: Column<'_, usize>) -> Made {
    let snapshot = view.snapshot;
    match (name, name.strip_prefix("free_")) {
        ("row", _) => column.index(Some),
        ("name", _) => column.text(|row| &snapshot.cell().machine(snapshot.slot(row).machine).name),
        ("type", _) => column.text(|row| view.machine_type(row)),
        ("state", _) => column.text(|row| view.machine_state(row).name()),
        ("price", _) => column.of(|row| terms(view.terms(row))[0]),
        ("idle_watts", _) => column.of(|row| terms(view.terms(row))[1]),
        ("peak_watts", _) => column.of(|row| terms(view.terms(row))[2]),
        ("boot", _) => column.of(|row| view.terms(row).boot_s),
        ("spot", _) => column.of(|row| view.terms(row).is_spot),
        ("up", _) => column.of(|row| !snapshot.is_closed(row)),
        ("tasks", _) => column.of(|row| snapshot.tasks_on(row).len() as i64),
        (_, Some(name)) => resource(name).and_then(|at| column.of(|row| view.free(row)[at])),
        (_, None) => resource(name).and_then(|at| column.of(|row| view.capacity(row)[at])),
    }
}

pub(crate) fn of_finished(view: &View<'_>, name: &str, column: Column<'_, usize>) -> Made {
    let jobs = view.finished();
    match name {
        "job" => column.text(|at| &jobs[at].job),
        "user" => column.text(|at| &jobs[at].user),
        "logical_name" => column.index(|at| jobs[at].logical_name),
        "submitted" => column.of(|at| jobs[at].submitted),
        "started" => column.time(|at| jobs[at].started),
        "finished" => column.of(|at| jobs[at].finished),
        "requested" => column.time(|at| jobs[at].requested),
        "success" => column.of(|at| jobs[at].success),
        _ => Err(PyAttributeError::new_err(name.to_owned())),
    }
}

/// Returns the labels of a task that is a Kubernetes pod.
pub(crate) fn pod_labels<'c>(snapshot: &Snapshot<'c>, task: TaskId) -> Option<&'c Labels> {
    Some(&snapshot.cell().kube.as_ref()?.pod_of(task).labels)
}

/// Returns a label of a Kubernetes node, or an attribute of any other machine.
pub(crate) fn node_label<'c>(snapshot: &Snapshot<'c>, row: usize, key: &str) -> Option<&'c str> {
    Some(snapshot.cell().machine(snapshot.slot(row).machine).attributes.get(key)?)
}
