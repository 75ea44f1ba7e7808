//! Policies as Python names them: built-in ones by name, and functions.

use std::sync::Arc;

use fauxmaster::run::Edition;
use pyo3::exceptions::PyTypeError;
use pyo3::prelude::*;
use scheduler::Policy;
use scheduler::own::Asked;

use crate::judge::{Function, OnFailedCheck};
use crate::meter::Meter;
use crate::now::Clock;

/// A policy as the Python part of the package describes it.
#[derive(FromPyObject)]
pub(crate) struct Wish {
    name: String,
    function: Option<Py<PyAny>>,
    /// Name, file and line of the function.
    place: String,
    /// Number of tasks in a part of the queue; 0 for a function that scores.
    batch: usize,
    /// Number of tasks that a plan sees behind its part.
    ahead: usize,
    by_class: bool,
    takes_now: bool,
    /// Whether a plan is asked again about what it holds back.
    retries: bool,
    methods: Option<crate::hooks::Methods>,
    /// Whether a function that is asked by class gets spot checks.
    checks_class: bool,
    /// Whether a study stores the function's warnings with its run.
    is_in_study: bool,
}

impl Wish {
    /// Returns the function as a judge; `None` if the policy is built in. The clock is that of a replay.
    ///
    /// # Errors
    /// If the function wants to know the time, and there is none.
    pub(crate) fn judge(
        &self,
        py: Python<'_>,
        clock: Option<&Arc<Clock>>,
        meter: &Arc<Meter>,
    ) -> PyResult<Option<Arc<Function>>> {
        Ok(self.function(py, clock, meter)?.map(Arc::new))
    }

    /// Does the same for a live cell or cluster.
    pub(crate) fn live_judge(&self, py: Python<'_>) -> PyResult<Option<Arc<Function>>> {
        let function = self.function(py, None, &Arc::new(Meter::new(None)))?;
        Ok(function.map(|mut function| {
            function.on_failed_check = OnFailedCheck::Warn;
            Arc::new(function)
        }))
    }

    fn function(
        &self,
        py: Python<'_>,
        clock: Option<&Arc<Clock>>,
        meter: &Arc<Meter>,
    ) -> PyResult<Option<Function>> {
        let Some(function) = &self.function else { return Ok(None) };
        if self.takes_now && clock.is_none() {
            let text = format!("{} takes `now`, which only replays have", self.place);
            return Err(PyTypeError::new_err(text));
        }
        let is_in_replay = clock.is_some();
        if !is_in_replay && let Some(methods) = &self.methods {
            methods.warn_of_unused_provision(py)?;
        }
        let asked = match (self.batch, self.by_class) {
            (0, false) => Asked::EachTask,
            (0, true) => Asked::EachClass,
            (batch, _) => Asked::Queue(batch + self.ahead),
        };
        let clock = clock.filter(|_| self.takes_now).cloned();
        let function = self.methods.as_ref().and_then(|it| it.judge.as_ref()).unwrap_or(function);
        let mut function = Function::new(
            function.clone_ref(py),
            self.place.clone(),
            asked,
            self.batch,
            clock,
            Arc::clone(meter),
        );
        function.sees_cell = self.methods.is_some() && !self.by_class;
        function.reads_base = self.methods.as_ref().is_some_and(|methods| methods.reads_base);
        function.reads_time = self.retries;
        function.is_in_replay = is_in_replay;
        // Another call would take events away from a function that reads the clock.
        function.class_check =
            (self.by_class && self.checks_class && !self.takes_now).then(Default::default);
        if is_in_replay || self.is_in_study {
            function.on_failed_check = OnFailedCheck::Report;
        }
        Ok(Some(function))
    }

    /// Returns name, file and line of a method, if the policy has it.
    pub(crate) fn place_of(&self, hook: &str) -> Option<&str> {
        Some(self.methods.as_ref()?.places.get(hook)?)
    }

    /// Whether the function takes the time as a third parameter.
    pub(crate) fn takes_now(&self) -> bool {
        self.takes_now
    }

    /// Returns the policy that asks a judge.
    pub(crate) fn policy(&self, judge: &Arc<Function>) -> PyResult<Policy> {
        self.policy_of(judge, Edition::Current)
    }

    /// Does the same for a study, which may have the defaults of an earlier release.
    pub(crate) fn policy_of(&self, judge: &Arc<Function>, edition: Edition) -> PyResult<Policy> {
        let judged = Policy::judged(self.name.clone(), "a Python function", judge.clone());
        let policy = match &self.methods {
            Some(methods) => methods.policy(judged, judge, edition)?,
            None => judged,
        };
        // The `Onlooker` of a replay tells the function.
        Ok(policy.told_of_stretches())
    }

    /// Returns the option that names a built-in policy.
    pub(crate) fn option(&self) -> Option<String> {
        self.function.is_none().then(|| format!("--policy={}", self.name))
    }
}
