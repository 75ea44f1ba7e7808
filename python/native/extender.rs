//! `fauxmaster.serve_kubernetes`: a policy places the pods of a Kubernetes cluster.

use std::cell::OnceCell;
use std::collections::BTreeMap;

use fauxmaster::kube::serve::ServeArgs;
use fauxmaster::kube::serve::running::Audience;
use fauxmaster::policy_files::Recoverable;
use pyo3::exceptions::PyValueError;
use pyo3::prelude::*;
use scheduler::policy::Uncarried;

use crate::options::{read, wrong};
use crate::policy::Wish;
use crate::study::described;

/// Returns a custom policy for an extender; `None` if the policy is built in.
pub(crate) fn recoverable(py: Python<'_>, wish: &Wish) -> PyResult<Option<Recoverable>> {
    // Outside a replay this method does not become a hook, so the scheduler would not refuse it.
    if let Some(place) = wish.place_of("provision") {
        return Err(PyValueError::new_err(Uncarried(place.to_owned()).to_string()));
    }
    let Some(function) = wish.live_judge(py)? else {
        return Ok(None);
    };
    Ok(Some(Recoverable {
        policy: wish.policy(&function)?,
        take_failure: Box::new(move || Some(described(&function.take_failure()?).to_string())),
    }))
}

/// The Python program that has started the extender.
struct Caller {
    is_over: Py<PyAny>,
    /// The first exception, which ends the extender.
    raised: OnceCell<PyErr>,
}

impl Caller {
    fn call<T>(&self, call: impl FnOnce(Python<'_>) -> PyResult<T>) -> Option<T> {
        Python::attach(call).map_err(|error| self.raised.set(error)).ok()
    }
}

impl Audience for Caller {
    fn tell(&self, note: &str) {
        let note = note.replace(char::is_control, " ");
        self.call(|py| py.import("fauxmaster._warnings")?.call_method1("note", (note,)).map(drop));
    }

    fn print(&self, line: &str) {
        self.call(|py| py.import("builtins")?.call_method1("print", (line,)).map(drop));
    }

    fn end_policy(&self, thread: std::os::unix::thread::RawPthread) {
        self.call(|py| {
            py.import("fauxmaster._serve")?.call_method1("interrupt", (thread,)).map(drop)
        });
    }

    fn wants_end(&self) -> bool {
        let is_over = |py: Python<'_>| {
            py.check_signals().and_then(|()| self.is_over.call0(py)?.is_truthy(py))
        };
        self.raised.get().is_some() || self.call(is_over).unwrap_or(true)
    }
}

/// Runs an extender until `is_over` says so, and returns the number of decisions by their outcome.
#[pyfunction]
pub(crate) fn serve_kubernetes(
    py: Python<'_>,
    policy: Option<Wish>,
    options: Vec<String>,
    is_over: Py<PyAny>,
) -> PyResult<BTreeMap<&'static str, u64>> {
    let _protection = user_files::Protection::begin();
    let args: ServeArgs = read(&options)?;
    let custom = policy.map(|wish| recoverable(py, &wish)).transpose()?.flatten();
    py.detach(|| {
        let caller = Caller { is_over, raised: OnceCell::new() };
        let counts = fauxmaster::kube::serve::running::serve(&args, custom, &caller);
        caller.raised.into_inner().map_or(counts.map_err(wrong), Err)
    })
}
