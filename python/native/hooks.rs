//! The methods of a `fauxmaster.Policy` as the scheduler's hooks.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use cell::TaskId;
use fauxmaster::kube::config::policy_by_name;
use fauxmaster::run::{Edition, Feature, exclude};
use numpy::{Element, PyArray1, PyArrayMethods};
use pyo3::exceptions::PyValueError;
use pyo3::prelude::*;
use scheduler::Policy;
use scheduler::own::{Asked, Event, Hooks, Judge, View};

use crate::judge::Function;
use crate::lens::{Lens, Source};
use crate::machines::array;
use crate::now::names;
use crate::options::wrong;

/// A policy's methods, as `_hooks.Bound` has them.
#[derive(FromPyObject)]
pub(crate) struct Methods {
    /// `None` if the class names none.
    base: Option<String>,
    /// Its `score` or `plan`.
    pub judge: Option<Py<PyAny>>,
    /// Whether its `score` takes the base policy's scores.
    pub reads_base: bool,
    /// Calls a method with a [`Lens`] and the ids of tasks, and returns a flat array.
    call: Py<PyAny>,
    /// Name, file and line of each method.
    pub places: BTreeMap<String, String>,
    noise: Option<f64>,
    /// The period, and the costs of a migration and of a resize.
    timing: (Duration, Duration, Duration),
    at_events: bool,
}

/// One method.
struct Method {
    name: String,
    call: Py<PyAny>,
    function: Arc<Function>,
}

impl Method {
    fn ask<T: Element>(&self, source: Source<'_, '_, '_, '_>, tasks: &[TaskId]) -> Vec<T> {
        self.function.look_up();
        self.function.or_fail(Python::attach(|py| {
            Lens::lend(py, source, &self.function, |lens| {
                let answer = self.call.bind(py).call1((
                    &self.name,
                    lens,
                    self.function.ids.of(py, tasks)?,
                ))?;
                Ok(answer.cast::<PyArray1<T>>()?.to_vec()?)
            })
        }))
    }

    fn tell(&self, view: &View<'_>, events: &[Event]) {
        self.function.look_up();
        self.function.or_fail(Python::attach(|py| {
            Lens::lend(py, Source::Cell(view.snapshot), &self.function, |lens| {
                let tasks: Vec<TaskId> = events.iter().map(|it| it.task).collect();
                let row =
                    |it: &Event| it.machine.and_then(|row| i64::try_from(row).ok()).unwrap_or(-1);
                let seconds = array(py, events.iter().map(|it| it.time).collect())?;
                let kinds = names(py, events.iter().map(|it| it.kind.name()))?;
                let rows = array(py, events.iter().map(row).collect())?;
                let ids = self.function.ids.of(py, &tasks)?;
                self.call.bind(py).call1((&self.name, lens, ids, seconds, kinds, rows)).map(drop)
            })
        }));
    }

    fn numbers(&self, view: &View<'_>, tasks: &[TaskId]) -> Vec<f64> {
        self.ask(Source::Cell(view.snapshot), tasks)
    }

    fn pairs<T: Element + Copy>(&self, view: &View<'_>, tasks: &[TaskId]) -> Vec<[T; 2]> {
        self.ask(Source::Cell(view.snapshot), tasks).as_chunks().0.to_vec()
    }
}

impl Methods {
    /// Warns that `provision` is not called outside a replay. This is no error, because a policy for version 0.3 may have a
    /// helper method of that name.
    pub(crate) fn warn_of_unused_provision(&self, py: Python<'_>) -> PyResult<()> {
        if let Some(place) = self.places.get("provision") {
            let warning = format!("{place} is not called: only a replay rents machines");
            py.import("warnings")?.call_method1("warn", (warning,))?;
        }
        Ok(())
    }

    /// Returns the base with these hooks. `judged` is the policy that asks `function` for machines.
    pub(crate) fn policy(
        &self,
        mut judged: Policy,
        function: &Arc<Function>,
        edition: Edition,
    ) -> PyResult<Policy> {
        let name = judged.name().to_owned();
        let bad_base = |problem: &str| PyValueError::new_err(format!("{name}.base: {problem}"));
        let base = policy_by_name(self.base.as_deref().unwrap_or(edition.policy()))
            .map_err(|error| bad_base(&format!("{error:#}")))?;
        if base.is_own() {
            return Err(bad_base("it is not built in: inherit from a custom policy instead"));
        }
        let mut hooks = self.noise.into_iter().fold(Hooks::default(), Hooks::oracle);
        // Kubernetes' model keeps its filters, its queue and its preemption, and asks the function among feasible nodes.
        let extends = self.reads_base || !base.abilities().plans && self.judge.is_some();
        if extends {
            let features = [Feature::Kubernetes, Feature::PlanHook];
            let plans = matches!(function.asked(), Asked::Queue(_));
            exclude(&features[..1 + usize::from(plans)]).map_err(|it| bad_base(&it.to_string()))?;
            hooks = hooks.judged_by(Arc::clone(function) as _);
        }
        if self.at_events {
            hooks = hooks.at_events();
        }
        judged = judged.with_queue_of(&base);
        if edition == Edition::Current {
            judged = judged.with_losses_of(&base);
        }
        for name in self.places.keys() {
            let it = Method {
                name: name.clone(),
                call: Python::attach(|py| self.call.clone_ref(py)),
                function: Arc::clone(function),
            };
            hooks = match name.as_str() {
                "order" => hooks.order(move |view, tasks| it.numbers(view, tasks)),
                "admit" => hooks.admit(move |view, tasks| it.numbers(view, tasks)),
                "victims" => hooks.victims(move |view, preemptor, tasks| {
                    it.numbers(view, &[&[preemptor], tasks].concat())
                }),
                "reserve" => hooks.reserve(move |view, tasks| it.pairs(view, tasks)),
                "peak" => hooks.peak(move |view| it.pairs(view, &[])),
                "timer" => hooks.timer(self.timing.0, self.timing.1, move |view| {
                    it.pairs(view, &[])
                        .into_iter()
                        .map(|[id, row]| (it.function.ids.task(id), usize::try_from(row).ok()))
                        .collect()
                }),
                "resize" => hooks.resize(self.timing.0, self.timing.2, move |view| {
                    let sizes = it.pairs(view, &[]).into_iter();
                    sizes
                        .map(|[id, count]| {
                            (it.function.ids.task(id), count.try_into().unwrap_or(u32::MAX))
                        })
                        .collect()
                }),
                "provision" if function.is_in_replay => {
                    hooks.provision(self.timing.0, move |view| {
                        let orders = it.pairs::<i64>(view, &[]).into_iter();
                        orders.map(|[row, is_wanted]| (row as usize, is_wanted > 0)).collect()
                    })
                }
                "schedule" => hooks.schedule(move |round, jobs| {
                    let tasks: Vec<TaskId> = jobs.iter().map(|&job| round.tasks(job)[0]).collect();
                    it.ask::<f64>(Source::Queue(round, jobs), &tasks);
                }),
                "on_events" => hooks.on_events(move |view, events| it.tell(view, events)),
                _ => hooks,
            };
        }
        let function = Arc::clone(function);
        let place =
            |hook: &str| self.places.get(hook).cloned().unwrap_or_else(|| format!("{name}.{hook}"));
        let hooks =
            hooks.foreign(place, move |text| function.or_fail(Err(PyValueError::new_err(text))));
        if self.judge.is_some() && !extends { judged } else { base }
            .with_hooks(name, hooks)
            .map_err(wrong)
    }
}
