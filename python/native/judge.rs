//! A Python function as a judge of machines: calls it, and checks what it answers.

use std::any::Any;
use std::ops::Deref;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use numpy::{PyArray1, PyArrayMethods, PyUntypedArrayMethods};
use pyo3::exceptions::{PyException, PyValueError};
use pyo3::intern;
use pyo3::prelude::*;
use scheduler::own::{Asked, Judge, Scene, Stopped, Wanted};
use warnings::{Spelling, Warning};

use crate::class_check::{ClassCheck, Scored};
use crate::extra::Extra;
use crate::gil::{attach_briefly, with_thread_state};
use crate::ids::Ids;
use crate::lens::{Lens, Source};
use crate::machines::{Asker, Machines};
use crate::memo::Memo;
use crate::meter::Meter;
use crate::now::Clock;
use crate::task::{Queue, Task};

/// Number of refused tasks that are named.
const NAMED_MAX: usize = 10;

/// A Python function that scores machines or plans a queue.
pub(crate) struct Function {
    function: Py<PyAny>,
    /// Name, file and line, for messages.
    place: String,
    asked: Asked,
    /// Number of tasks that a plan answers for; it may see more.
    batch: usize,
    /// The time, if the function wants to know it.
    clock: Option<Arc<Clock>>,
    /// Earlier answers, if the function is asked by class and does not want to know the time.
    memo: Option<Memo>,
    /// Whether it is a method of a class, which also gets the cell.
    pub sees_cell: bool,
    /// As [`Judge::reads_base`].
    pub reads_base: bool,
    /// As [`Judge::reads_time`].
    pub reads_time: bool,
    /// Whether a replay calls the function, and not a packing or a live cell.
    pub is_in_replay: bool,
    /// The spot checks of a function that is asked by class, if they are wanted.
    pub class_check: Option<ClassCheck>,
    /// What these checks have found.
    class_warning: OnceLock<Warning>,
    pub on_failed_check: OnFailedCheck,
    /// The extra columns of the replay's job table.
    pub extra: OnceLock<Arc<Extra>>,
    pub ids: Arc<Ids>,
    meter: Arc<Meter>,
    failure: Mutex<Option<PyErr>>,
    refused: Mutex<Refused>,
}

/// What follows if a spot check finds that cached scores are wrong.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum OnFailedCheck {
    /// The caller finds it in [`Function::warnings`], and knows whether the run is lenient.
    Report,
    /// A live cell goes on, with a Python warning.
    Warn,
    /// A packing ends with an error.
    Raise,
}

/// Tasks that did not fit where a plan put them.
#[derive(Clone, Debug, Default)]
pub(crate) struct Refused {
    pub count: usize,
    /// The first ones.
    pub names: Vec<String>,
}

/// Payload of the panic after the function failed: a search that asks it again and again has no other way to
/// end.
struct Failed;

pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Function {
    pub(crate) fn new(
        function: Py<PyAny>,
        place: String,
        asked: Asked,
        batch: usize,
        clock: Option<Arc<Clock>>,
        meter: Arc<Meter>,
    ) -> Self {
        let has_memo = matches!(asked, Asked::EachClass) && clock.is_none();
        Self {
            function,
            place,
            asked,
            batch,
            clock,
            memo: has_memo.then(Memo::default),
            meter,
            failure: Mutex::default(),
            sees_cell: false,
            reads_base: false,
            reads_time: false,
            is_in_replay: false,
            class_check: None,
            class_warning: OnceLock::new(),
            on_failed_check: OnFailedCheck::Raise,
            extra: OnceLock::new(),
            ids: Arc::default(),
            refused: Mutex::default(),
        }
    }

    pub(crate) fn refused(&self) -> Refused {
        lock(&self.refused).clone()
    }

    /// Returns the warnings about the function that have not been raised yet.
    pub(crate) fn warnings(&self) -> Vec<Warning> {
        let Refused { count, names } = self.refused();
        let refused = names.first().map(|first| Warning::PlacementsRefused {
            hook: self.place.to_string(),
            count: count as u64,
            first: first.clone(),
        });
        self.class_warning
            .get()
            .filter(|_| self.on_failed_check == OnFailedCheck::Report)
            .cloned()
            .into_iter()
            .chain(refused)
            .collect()
    }

    /// Raises these as Python warnings.
    pub(crate) fn warn(&self, py: Python<'_>) -> PyResult<()> {
        self.warnings().iter().try_for_each(|warning| warn(py, warning))
    }

    /// Checks now and then that the answers of a function that is asked by class may be cached.
    fn check_class(&self, py: Python<'_>, scored: Scored<'_>) -> PyResult<()> {
        let Some(check) = &self.class_check else { return Ok(()) };
        let score = |rows: &[u32]| match self.ask(py, scored.task, rows, &[], scored.scene) {
            Err(error) if error.is_instance_of::<PyException>(py) => Ok(None),
            answer => answer.map(|(scores, _)| Some(scores)),
        };
        let Some(difference) = check.check(scored, score)? else { return Ok(()) };
        let warning = self.class_warning.get_or_init(|| Warning::CachedScoreDiffers {
            hook: self.place.to_string(),
            difference: difference.to_string(),
        });
        match self.on_failed_check {
            OnFailedCheck::Report => Ok(()),
            OnFailedCheck::Warn => warn(py, warning),
            OnFailedCheck::Raise => Err(PyValueError::new_err(warning.text(Spelling::Python))),
        }
    }

    /// Runs work that asks the function. The error is the function's own, if it failed.
    pub(crate) fn run<T>(&self, work: impl FnOnce() -> T) -> PyResult<T> {
        with_thread_state(|| catch_unwind(AssertUnwindSafe(work)))
            .map_err(|thrown| Self::failure_among(&[self], thrown))
    }

    /// Returns the error with which one of these functions has ended some work. Any other panic goes on.
    pub(crate) fn failure_among(
        all: &[impl Deref<Target = Self>],
        thrown: Box<dyn Any + Send>,
    ) -> PyErr {
        match all.iter().find_map(|function| function.take_failure()) {
            Some(failure) if thrown.is::<Failed>() => failure,
            _ => resume_unwind(thrown),
        }
    }

    /// Returns the error with which the function has failed. The function can then be asked again.
    pub(crate) fn take_failure(&self) -> Option<PyErr> {
        lock(&self.failure).take()
    }

    /// Shows how far the run is, and ends it if the user has pressed Ctrl-C. For work that may go on for long
    /// without a call of the function.
    pub(crate) fn look_up(&self) {
        if self.meter.is_due()
            && let Err(error) = Python::attach(|py| self.meter.asked(py, 0))
        {
            self.fail(error);
        }
    }

    /// Returns the answer of a hook, unless it has failed, or another one that it has caused to be asked.
    pub(crate) fn or_fail<T>(&self, answer: PyResult<T>) -> T {
        if lock(&self.failure).is_some() {
            resume_unwind(Box::new(Failed))
        }
        answer.unwrap_or_else(|error| self.fail(error))
    }

    /// Ends the run with an error.
    fn fail(&self, error: PyErr) -> ! {
        lock(&self.failure).get_or_insert(error);
        resume_unwind(Box::new(Failed))
    }

    /// Asks for the scores of some machines. Also returns whether they may depend on which machines these
    /// are, and not only on their state.
    fn ask(
        &self,
        py: Python<'_>,
        task: Wanted<'_>,
        rows: &[u32],
        base: &[f64],
        scene: Scene<'_>,
    ) -> PyResult<(Vec<f64>, bool)> {
        let wanted = Task::of(task, scene);
        let asker = match self.asked {
            Asked::EachClass => Asker::Class(wanted.amounts()),
            Asked::EachTask | Asked::Queue(_) => Asker::Task(task.id.job, wanted.amounts()),
        };
        Machines::lend(py, scene, rows, asker, |machines| {
            let is_class = matches!(self.asked, Asked::EachClass);
            let wanted = if is_class { wanted.for_class() } else { wanted };
            let answer = self.call(py, wanted, machines, base, (&[task], scene))?;
            Ok((
                self.numbers(&answer, machines.get(), rows.len())?,
                machines.get().are_told_apart(),
            ))
        })
    }

    fn call<'py>(
        &self,
        py: Python<'py>,
        wanted: impl IntoPyObject<'py>,
        machines: &Bound<'py, Machines>,
        base: &[f64],
        (tasks, scene): (&[Wanted<'_>], Scene<'_>),
    ) -> PyResult<Bound<'py, PyAny>> {
        let function = self.function.bind(py);
        if self.sees_cell {
            let ids = self.ids.of(py, &tasks.iter().map(|it| it.id).collect::<Vec<_>>())?;
            return Lens::lend(py, Source::Cell(scene.snapshot), self, |lens| {
                match self.reads_base {
                    true => function.call1((
                        wanted,
                        machines,
                        lens,
                        ids,
                        PyArray1::from_slice(py, base),
                    )),
                    false => function.call1((wanted, machines, lens, ids)),
                }
            });
        }
        match &self.clock {
            None => function.call1((wanted, machines)),
            Some(clock) => function.call1((wanted, machines, clock.now(py)?)),
        }
    }

    /// Reads an answer that has a finite number for each machine.
    fn numbers(
        &self,
        answer: &Bound<'_, PyAny>,
        machines: &Machines,
        count: usize,
    ) -> PyResult<Vec<f64>> {
        let py = answer.py();
        if answer.is_none() {
            return Err(self.wrong("returned None: a number for each machine is needed"));
        }
        let converted;
        let array = match answer.cast::<PyArray1<f64>>() {
            Ok(array) => array,
            Err(_) => {
                let array = py
                    .import(intern!(py, "numpy"))?
                    .call_method1(intern!(py, "asarray"), (answer, intern!(py, "float64")))
                    .map_err(|error| {
                        self.wrong(&format!(
                            "returned what cannot be read as numbers: {}",
                            error.value(py)
                        ))
                    })?;
                converted = array.cast_into::<PyArray1<f64>>().map_err(|error| {
                    let shape = error.into_inner().getattr("shape").map(|shape| shape.to_string());
                    self.wrong(&format!(
                        "returned an array of shape {}; {count} numbers in one dimension are needed, one for \
                         each machine",
                        shape.unwrap_or_default()
                    ))
                })?;
                &converted
            }
        };
        if array.len() != count {
            return Err(self.wrong(&format!(
                "returned {} for {}: one for each machine is needed",
                counted(array.len(), "number"),
                counted(count, "machine")
            )));
        }
        let scores = array.to_vec()?;
        if let Some(at) = scores.iter().position(|score| !score.is_finite()) {
            let odd = scores.iter().filter(|score| !score.is_finite()).count();
            return Err(self.wrong(&format!(
                "returned {} for {odd} of {}, first at position {at}: scores have to be finite{}",
                scores[at],
                counted(count, "machine"),
                machines.zero_capacity(at).map(|it| format!(". {it}")).unwrap_or_default()
            )));
        }
        Ok(scores)
    }

    fn wrong(&self, what: &str) -> PyErr {
        PyValueError::new_err(format!("{} {what}", self.place))
    }

    fn plan_rows(
        &self,
        py: Python<'_>,
        tasks: &[Wanted<'_>],
        scene: Scene<'_>,
    ) -> PyResult<Vec<Option<u32>>> {
        self.meter.asked(py, tasks.len() as u64)?;
        let is_open = |row: &u32| !scene.snapshot.is_closed(*row as usize);
        let rows: Vec<u32> = (0..).take(scene.machines.task_count.len()).filter(is_open).collect();
        let queue = Queue::of(tasks, scene);
        let answered_count = tasks.len().min(self.batch);
        let answer = Machines::lend(py, scene, &rows, Asker::Queue, |machines| {
            let answer = self.call(py, queue, machines, &[], (tasks, scene))?;
            self.positions(&answer, answered_count)
        })?;
        let chosen = |(at, position): (usize, i64)| match usize::try_from(position) {
            Ok(position) if position < rows.len() => Ok(Some(rows[position])),
            Err(_) if position == -1 => Ok(None),
            _ => {
                let Wanted { job, task, .. } = tasks[at];
                Err(self.wrong(&format!(
                    "returned row {position} for task {}/{}: rows are 0 to {}, or -1 for none",
                    job.name,
                    task.index,
                    rows.len().saturating_sub(1)
                )))
            }
        };
        answer.into_iter().enumerate().map(chosen).collect()
    }

    /// Reads an answer that has a whole number for each task.
    fn positions(&self, answer: &Bound<'_, PyAny>, count: usize) -> PyResult<Vec<i64>> {
        let py = answer.py();
        let array = py.import(intern!(py, "numpy"))?.call_method1("asarray", (answer,))?;
        let kind: String = array.getattr("dtype")?.getattr("kind")?.extract()?;
        let is_whole = matches!(kind.as_str(), "i" | "u") || count == 0;
        let shape: Vec<usize> = array.getattr("shape")?.extract()?;
        if !is_whole || shape != [count] {
            return Err(self.wrong(&format!(
                "returned an array of {} with shape {}; whole numbers are needed, one for each of {}",
                array.getattr("dtype")?,
                array.getattr("shape")?,
                counted(count, "task")
            )));
        }
        array
            .call_method1("astype", ("int64",))?
            .cast::<PyArray1<i64>>()?
            .to_vec()
            .map_err(Into::into)
    }
}

/// Raises a Python warning at the user's line.
pub(crate) fn warn(py: Python<'_>, warning: &Warning) -> PyResult<()> {
    py.import("fauxmaster._warnings")?
        .call_method1("warn", (warning.text(Spelling::Python),))
        .map(drop)
}

fn counted(count: usize, what: &str) -> String {
    format!("{count} {what}{}", if count == 1 { "" } else { "s" })
}

/// Adds to an error the task about which the function was asked.
fn note(py: Python<'_>, error: PyErr, text: &str) -> PyErr {
    // A note that cannot be added must not hide the error.
    let _ = error.value(py).call_method1("add_note", (text,));
    error
}

impl Judge for Function {
    fn reads_time(&self) -> bool {
        self.reads_time
    }

    fn asked(&self) -> Asked {
        self.asked
    }

    fn score(&self, task: Wanted<'_>, rows: &[u32], scene: Scene<'_>) -> Result<Vec<f64>, Stopped> {
        self.rescore(task, rows, &[], scene)
    }

    fn reads_base(&self) -> bool {
        self.reads_base
    }

    fn rescore(
        &self,
        task: Wanted<'_>,
        rows: &[u32],
        base: &[f64],
        scene: Scene<'_>,
    ) -> Result<Vec<f64>, Stopped> {
        // Another trial of a compaction may have failed.
        self.or_fail(Ok(()));
        let ask = |rows: &[u32]| {
            let answer = attach_briefly(|py| {
                let checked = self.meter.asked(py, 1).and_then(|()| {
                    let (scores, are_told_apart) = self.ask(py, task, rows, base, scene)?;
                    self.check_class(py, Scored { task, scene, rows, scores: &scores })?;
                    Ok((scores, are_told_apart))
                });
                checked.map_err(|error| {
                    let name = format!("{}/{}", task.job.name, task.task.index);
                    note(py, error, &format!("This happened when task {name} was to be placed."))
                })
            });
            answer.unwrap_or_else(|error| self.fail(error))
        };
        let Some(recalled) = self.memo.as_ref().and_then(|memo| memo.recall(task, rows, scene))
        else {
            return Ok(ask(rows).0);
        };
        if recalled.unknown.is_empty() {
            self.look_up();
            return Ok(recalled.complete(Vec::new(), false));
        }
        let (scores, are_told_apart) = ask(&recalled.unknown);
        Ok(recalled.complete(scores, !are_told_apart))
    }

    fn plan(&self, tasks: &[Wanted<'_>], scene: Scene<'_>) -> Result<Vec<Option<u32>>, Stopped> {
        self.or_fail(Ok(()));
        let answer = Python::attach(|py| {
            self.plan_rows(py, tasks, scene).map_err(|error| {
                let first =
                    tasks.first().map(|first| format!("{}/{}", first.job.name, first.task.index));
                let text = format!(
                    "This happened when {} were to be placed, from {} on.",
                    counted(tasks.len(), "task"),
                    first.unwrap_or_default()
                );
                note(py, error, &text)
            })
        });
        Ok(answer.unwrap_or_else(|error| self.fail(error)))
    }

    fn refused(&self, task: Wanted<'_>, _row: u32) {
        let mut refused = lock(&self.refused);
        refused.count += 1;
        if refused.names.len() < NAMED_MAX {
            refused.names.push(format!("{}/{}", task.job.name, task.task.index));
        }
    }
}
