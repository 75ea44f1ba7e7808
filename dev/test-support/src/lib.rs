//! What the tests of all crates share: skipping a test, ports, a check of imports, and files that may not be redistributed.
//!
//! Test runners hide the output of a test that passes, so a skipped test also appends a line to the
//! file that `SKIPPED_TESTS` names. `scripts/test.sh` lists these lines after the run.

mod imports;
mod ports;

use std::fs::{self, OpenOptions};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::{env, thread};

pub use imports::assert_no_import_cycle;
pub use ports::reserve_ports;

/// The setting with which a master waits a day for a silent machine, as a line of TOML or an argument of `borgcfg settings`.
///
/// On a busy host a healthy borglet can miss any shorter timeout, and the master then restarts its tasks. So every test
/// cell has this setting, except while its test keeps a machine cut off.
pub const NO_MACHINE_TIMEOUT: &str = "silent_after_ms=86400000";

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

/// Returns whether this process may mount file systems and create cgroups, or skips the test as [`requires`] does. Root in an
/// unprivileged container may not.
pub fn requires_root() -> bool {
    /// The number of this capability, from capabilities(7).
    const CAP_SYS_ADMIN: u32 = 21;
    let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
    let capabilities = status.lines().find_map(|line| line.strip_prefix("CapEff:"));
    let capabilities = capabilities.and_then(|hex| u64::from_str_radix(hex.trim(), 16).ok());
    let may_mount = capabilities.is_some_and(|bits| bits & (1 << CAP_SYS_ADMIN) != 0);
    // The file of cgroup v2, or that of v1. Opening one changes nothing.
    let may_write_cgroups = ["/sys/fs/cgroup/cgroup.procs", "/sys/fs/cgroup/memory/cgroup.procs"]
        .iter()
        .any(|path| OpenOptions::new().write(true).open(path).is_ok());
    requires("root with the right to mount and to create cgroups", may_mount && may_write_cgroups)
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
/// test as [`shared`] does.
pub fn outside_trace(name: &str) -> Option<PathBuf> {
    let Some(folder) = env::var_os("CELL_TRACES_DIR") else {
        return shared(&format!("traces/{name}"));
    };
    let path = Path::new(&folder).join(name);
    requires(&format!("{name} in CELL_TRACES_DIR"), path.exists()).then_some(path)
}

/// Returns a path in `../shared`, or skips the test.
///
/// A public clone has no such folder, so its absence is no failure in CI. If the folder exists and lacks the path, the test
/// is skipped as by [`requires`].
pub fn shared(name: &str) -> Option<PathBuf> {
    if !beside("").is_dir() {
        skip("needs data in ../shared, which is not part of the repository");
        return None;
    }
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
