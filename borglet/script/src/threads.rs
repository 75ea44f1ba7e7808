//! The number of threads that a script's programs start by default.
//!
//! A job has a quota of CPU time, and no particular cores. A library that starts one thread per core of the machine would use up
//! that quota in a fraction of each period, and then stall. So variables tell the libraries how many cores they have.

use std::ffi::OsString;

/// OpenMP, OpenBLAS, MKL, PyTorch and `nproc` read the first variable, and Python since 3.13 reads the second.
const COUNT_VARIABLES: [&str; 2] = ["OMP_NUM_THREADS", "PYTHON_CPU_COUNT"];

/// Repeats the default, to tell it from a user's value. Unlike `BORG_…` it is passed on to the jobs that a script submits.
const DEFAULT_VARIABLE: &str = "CELL_THREAD_COUNT";

/// Returns the variables for a process with so many cores, except those that its user has set.
pub(crate) fn variables(
    core_count: u32,
    inherited: impl Fn(&str) -> Option<OsString>,
) -> impl Iterator<Item = (&'static str, String)> {
    let default = inherited(DEFAULT_VARIABLE);
    let names = COUNT_VARIABLES
        .into_iter()
        .filter(move |name| inherited(name).is_none_or(|value| Some(value) == default));
    names.chain([DEFAULT_VARIABLE]).map(move |name| (name, core_count.max(1).to_string()))
}
