//! The native part of the Python package `fauxmaster`.
//!
//! In: a cell, a policy by name or as a function, and options as the command line has them. Out: figures
//! and columns, which the Python part makes into tables. The GIL is released while Rust works, and taken
//! for each call of a user's function.
//!
//! - `cell`: a cell that was read.
//! - `pack`, `compact`, `replay`, `study`, `fidelity`, `serve` and `extender`: what the functions of the package do.
//! - `commands`: the programs `fauxmaster` and `experiments`.
//! - `episode`, `agent` and `mailbox`: the environments of `fauxmaster.gym`.
//! - `records`: the jobs, tasks and events of a replay.
//! - `policy`: policies as Python names them.
//! - `judge` and `memo`: calls a function, checks its answers and remembers them.
//! - `class_check`: checks that the answers of a score may be remembered.
//! - `machines`, `task` and `now`: what a function sees.
//! - `hooks`, `lens` and `columns`: the same for the methods of a class. `extra`: the extra columns of a job table.
//! - `ids`: the ids of tasks, which do not depend on whether the trace is on disk.
//! - `gil`: makes frequent calls from Rust's threads cheap.
//! - `options`: options with the checks of the command line.
//! - `meter` and `apart`: progress and Ctrl-C.

mod agent;
mod apart;
mod cell;
mod class_check;
mod columns;
mod commands;
mod compact;
mod episode;
mod extender;
mod extra;
#[cfg(target_os = "linux")]
mod fidelity;
mod gil;
mod hooks;
mod ids;
mod judge;
mod lens;
mod machines;
mod mailbox;
mod memo;
mod meter;
mod now;
mod options;
mod pack;
mod policy;
mod records;
mod replay;
#[cfg(target_os = "linux")]
mod serve;
mod study;
mod task;

use pyo3::prelude::*;

#[pymodule]
mod _native {
    use pyo3::prelude::*;

    #[pymodule_export]
    const DEFAULT_POLICY: &str = fauxmaster::run::POLICY;

    #[pymodule_export]
    use crate::cell::Cell;
    #[pymodule_export]
    use crate::commands::run_program;
    #[pymodule_export]
    use crate::episode::{Episode, Replays, Step};
    #[pymodule_export]
    use crate::extender::serve_kubernetes;
    #[cfg(target_os = "linux")]
    #[pymodule_export]
    use crate::fidelity::fidelity;
    #[pymodule_export]
    use crate::lens::Lens;
    #[pymodule_export]
    use crate::machines::Machines;
    #[pymodule_export]
    use crate::now::{Events, Now};

    #[pymodule_export]
    use crate::replay::Recording;
    #[cfg(target_os = "linux")]
    #[pymodule_export]
    use crate::serve::serve;
    #[pymodule_export]
    use crate::study::{
        check_stored_report, study_benchmark, study_gather, study_run, study_verify, study_why,
        study_work,
    };
    #[pymodule_export]
    use crate::task::{Queue, Task};

    use std::path::PathBuf;

    use crate::compact::Compacted;
    use crate::pack::Packed;
    use crate::policy::Wish;
    use crate::replay::Replayed;

    #[pymodule_init]
    fn init(_module: &Bound<'_, PyModule>) -> PyResult<()> {
        traces::cache::use_cache();
        traces::jobs::extra_columns::keep_extra_columns();
        Ok(())
    }

    /// Reads the cell that a trace's name stands for.
    #[pyfunction]
    fn load(py: Python<'_>, source: &str, lenient: bool) -> PyResult<Cell> {
        Cell::load(py, source, lenient)
    }

    /// Keeps the running command from replacing a file that Python code has read.
    #[pyfunction]
    fn note_input(path: PathBuf) {
        user_files::note_input(&path);
    }

    /// Returns name and description of each built-in policy.
    #[pyfunction]
    fn policies() -> Vec<(String, &'static str)> {
        let of = |policy: &scheduler::Policy| (policy.name().to_owned(), policy.about());
        scheduler::policies().iter().filter(|policy| !policy.is_own()).map(of).collect()
    }

    /// Packs a cell.
    #[pyfunction]
    fn pack(
        py: Python<'_>,
        cell: &Cell,
        policy: Wish,
        options: Vec<String>,
        show: Option<Py<PyAny>>,
    ) -> PyResult<Packed> {
        crate::pack::pack(py, &cell.trace, &policy, options, show)
    }

    /// Compacts a cell.
    #[pyfunction]
    fn compact(
        py: Python<'_>,
        cell: &Cell,
        policy: Wish,
        options: Vec<String>,
        show: Option<Py<PyAny>>,
    ) -> PyResult<Compacted> {
        crate::compact::compact(py, &cell.trace, &policy, options, show)
    }

    /// Reads the work of a trace.
    #[pyfunction]
    fn record(
        py: Python<'_>,
        options: Vec<String>,
        show: Option<Py<PyAny>>,
    ) -> PyResult<Recording> {
        crate::replay::record(py, &options, show)
    }

    /// Replays the work of a trace.
    #[pyfunction]
    fn replay(
        py: Python<'_>,
        policy: Wish,
        options: Vec<String>,
        show: Option<Py<PyAny>>,
    ) -> PyResult<Replayed> {
        let _protection = user_files::Protection::begin();
        crate::replay::replay(py, &policy, options, show)
    }
}
