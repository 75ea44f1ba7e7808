//! What the tests of all crates share: skipping a test, and files that may not be redistributed.
//!
//! Test runners hide the output of a test that passes, so a skipped test also appends a line to the
//! file that `SKIPPED_TESTS` names. `scripts/test.sh` lists these lines after the run.

use std::fs::OpenOptions;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::{env, thread};

/// Returns `is_met`, and reports the test as skipped for lack of `what` if it is `false`.
///
/// # Panics
///
/// If the requirement is not met and `CI` is `true`, so that CI never passes by skipping.
pub fn requires(what: &str, is_met: bool) -> bool {
    if !is_met {
        let is_ci = env::var("CI").is_ok_and(|ci| ci == "true");
        assert!(!is_ci, "the test needs {what}, and with CI=true no test is skipped");
        skip(&format!("needs {what}"));
    }
    is_met
}

/// Reports the test as skipped, also in CI: for what no set-up can change, such as the kernel's
/// cgroup version.
#[expect(clippy::print_stderr, reason = "whoever runs the tests reads it")]
pub fn skip(reason: &str) {
    eprintln!("skipped: {reason}");
    let Some(list) = env::var_os("SKIPPED_TESTS") else { return };
    let package = env::var("CARGO_PKG_NAME").unwrap_or_default();
    // The test harness names each thread after its test.
    let line = format!("{reason}\t{package} {}\n", thread::current().name().unwrap_or_default());
    // One write, so that the lines of parallel tests do not interleave.
    let file = OpenOptions::new().create(true).append(true).open(list);
    file.and_then(|mut file| file.write_all(line.as_bytes()))
        .expect("SKIPPED_TESTS names a writable file");
}

/// Returns the path of a trace in `CELL_TRACES_DIR`, by default `../shared/traces`, or skips the
/// test as [`requires`] does.
pub fn outside_trace(name: &str) -> Option<PathBuf> {
    let folder = env::var_os("CELL_TRACES_DIR").map_or_else(|| beside("traces"), PathBuf::from);
    let path = folder.join(name);
    requires(&format!("{name} in ../shared/traces or CELL_TRACES_DIR"), path.exists())
        .then_some(path)
}

/// Returns a path in `../shared`, or skips the test as [`requires`] does.
pub fn shared(name: &str) -> Option<PathBuf> {
    let path = beside(name);
    requires(&format!("../shared/{name}"), path.exists()).then_some(path)
}

/// Returns the kube-scheduler that `KUBE_SCHEDULER` names, by default the one that `scripts/setup.sh test` installs.
/// Without one the test is skipped; as by [`requires`] where `micromamba` could have installed it.
#[must_use]
pub fn kube_scheduler() -> Option<String> {
    let cache = env::var("XDG_CACHE_HOME")
        .unwrap_or_else(|_| env::var("HOME").unwrap_or_default() + "/.cache");
    let path = env::var("KUBE_SCHEDULER").unwrap_or(cache + "/cell-manager/kube-scheduler-1.34");
    let exists = Path::new(&path).is_file();
    if !exists
        && !env::split_paths(&env::var_os("PATH").unwrap_or_default())
            .any(|it| it.join("micromamba").is_file())
    {
        skip("needs KUBE_SCHEDULER, or micromamba to install kube-scheduler");
        return None;
    }
    requires("kube-scheduler: run scripts/setup.sh test", exists).then_some(path)
}

fn beside(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../shared").join(name)
}
