//! OCI bundles, run by a runtime such as `runc` or `crun`.
//!
//! In: a task, and the bundle that its job names. Out: a bundle of the task's own, in its folder,
//! and the command that runs it. The job's bundle is only read, with one exception: the runtime
//! creates missing mount points inside its root filesystem.
//!
//! The author of a bundle need not be trusted with the machine, but a runtime does as root whatever
//! its configuration says. So the task gets a new configuration that contains only settings known
//! to be harmless. Harmful settings that a container cannot do without make the task fail. Hooks,
//! annotations, resource limits and the network are up to the machine, so the bundle's are ignored.
//!
//! Sources: the OCI runtime specification, `config.md`, `config-linux.md` and `runtime.md`;
//! capabilities(7).

mod bundle;
mod groups;
mod source;

use std::cell::RefCell;
use std::fs;
use std::io;
use std::ops::RangeInclusive;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context, ensure};
use borglet_init::Pinned;

pub(super) use self::bundle::KEPT_CAPABILITIES;
use self::bundle::{Additions, words};
use self::groups::{CONTAINER_GROUP, Groups};
use self::source::Source;
use super::{Contained, make_tmp};
use crate::cgroup::{Group, Limits};
use crate::users::Reader;
use crate::{files, folder};

/// The call of a runtime that starts a container.
#[derive(Debug)]
pub(super) struct Prepared {
    /// File to which the runtime writes the program's process id.
    pub pid_file: PathBuf,
    /// Parts of the job's bundle, at the places where the runtime expects them.
    pub pinned: Vec<Pinned>,
    /// The command. It ends once the program runs.
    pub command: Vec<String>,
    /// Control groups that the first process has to join.
    pub cgroups: Vec<PathBuf>,
}

/// Number of processes and threads, and RAM in bytes, that suffice a runtime. Our guess: runc fails
/// with 4 processes and 8 MiB, and needs more threads on machines with more CPUs.
const RUNTIME_PROCESS_COUNT: u32 = 64;
const RUNTIME_RAM_BYTES: u64 = 64 << 20;

/// Returns the limits of a task while a runtime makes its container, because the runtime works in
/// the task's control group.
pub(super) fn limits_with_runtime(limits: &Limits) -> Limits {
    Limits {
        processes_max: limits.processes_max.max(RUNTIME_PROCESS_COUNT),
        ram_bytes: limits.ram_bytes.map(|bytes| bytes.max(RUNTIME_RAM_BYTES)),
        ram_high: limits.ram_high.map(|bytes| bytes.max(RUNTIME_RAM_BYTES)),
        ..limits.clone()
    }
}

/// Makes the task's own bundle and its control groups.
///
/// # Errors
/// What is wrong with the bundle, or why the machine cannot run any.
pub(super) fn prepare(
    task: &Contained,
    uids: Option<&RangeInclusive<u32>>,
    bundle: &Path,
    runtime: &Path,
) -> Result<Prepared, String> {
    if !rustix::process::geteuid().is_root() {
        return Err("only a borglet that runs as root can run bundles".to_owned());
    }
    let named = |problem: String| format!("bundle {}: {problem}", bundle.display());
    let own = own_bundle(task);
    let groups = Groups::of(&task.group).map_err(|error| format!("{error:#}"))?;
    let tmp = absolute(&task.folder).join("home/tmp");
    let packages = task.packages.iter().map(|(name, from)| (name.clone(), absolute(from)));
    let packages: Vec<_> = packages.collect();
    let kept = task.kept.iter().map(|(name, from)| (name.clone(), absolute(from)));
    let kept: Vec<_> = kept.collect();
    let files = files::mounts(task).into_iter().map(|(from, to)| (absolute(&from), to));
    let files: Vec<_> = files.collect();
    let reader = Reader::of(&task.record).map_err(|error| named(error.to_string()))?;
    let source = Source::open(bundle, uids, &reader).map_err(named)?;
    // Root in the container could read whatever the bundle's author has managed to get into its folder.
    let user = task.record.given.ids.filter(|_| !source.is_roots);
    // The volumes may have files from when the program ran as the bundle's user.
    for ((_, place), ids) in kept.iter().filter_map(|it| Some(it).zip(user)) {
        crate::kept::give(place, ids).map_err(|error| format!("{error:#}"))?;
    }
    let additions = Additions {
        files: &files,
        devices: &task.devices.allowed,
        user,
        task: &task.record.task,
        env: &task.env,
        packages: &packages,
        kept: &kept,
        secrets: task.secrets.as_deref(),
        hosts: task.hosts.as_ref().map(|file| &*file.path),
        tmp: &tmp,
        cgroup: &groups.path.join(CONTAINER_GROUP),
    };

    let failed = |path: &Path| {
        let path = path.display().to_string();
        move |error: io::Error| format!("{path}: {error}")
    };
    fs::create_dir_all(&own).map_err(failed(&own))?;
    fs::set_permissions(&own, fs::Permissions::from_mode(0o700)).map_err(failed(&own))?;
    let pinned = RefCell::new(Vec::new());
    let pin = |path: &Path| {
        let at = own.join(format!("part-{}", pinned.borrow().len()));
        let part = source.pin(path, at.clone())?;
        pinned.borrow_mut().push(part);
        Ok(at)
    };
    let spec = bundle::translate(&source.config, &additions, &pin).map_err(named)?;
    if spec.root().as_ref().is_some_and(|root| !root.path().is_dir()) {
        return Err(named("root.path: is not a folder".to_owned()));
    }
    let config = own.join("config.json");
    let written = serde_json::to_vec(&spec).map_err(|error| error.to_string())?;
    fs::write(&config, written).map_err(failed(&config))?;
    make_tmp(&tmp).map_err(failed(&tmp))?;
    let cgroups = groups.make().map_err(|error| error.to_string())?;

    let pid_file = own.join("pid");
    let mut command = call(task, runtime);
    command.extend(words(&["run", "--detach", "--pid-file"]));
    command.extend([text(&pid_file), "--bundle".to_owned(), text(&own), id(task)]);
    Ok(Prepared { pid_file, pinned: pinned.into_inner(), command, cgroups })
}

/// Removes the runtime's state of the container and the task's own bundle. The container's
/// processes must be gone.
///
/// # Errors
/// If something could not be removed.
pub(super) fn clean(task: &Contained, runtime: &Path) -> anyhow::Result<()> {
    let state = state(task);
    // Without state the runtime never got as far as making the container.
    let deleted = if state.join(id(task)).exists() { delete(task, runtime) } else { Ok(()) };
    folder::remove(&state)?;
    folder::remove(&own_bundle(task))?;
    remove_groups(&task.group)?;
    deleted
}

/// Removes the groups that a runtime made in hierarchies that the borglet does not use. They must
/// be empty.
///
/// # Errors
/// If something could not be removed.
pub(crate) fn remove_groups(group: &Group) -> anyhow::Result<()> {
    Groups::of(group)?.remove().context("cgroup")
}

fn delete(task: &Contained, runtime: &Path) -> anyhow::Result<()> {
    let words = call(task, runtime);
    let output = Command::new(runtime)
        .args(&words[1..])
        .args(["delete", "--force", &id(task)])
        .env_clear()
        .stdin(Stdio::null())
        .output()
        .with_context(|| format!("{}", runtime.display()))?;
    let said = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{} delete: {}", runtime.display(), said.trim());
    Ok(())
}

/// Returns the runtime's path and the options that every call needs.
fn call(task: &Contained, runtime: &Path) -> Vec<String> {
    let mut words = vec![text(runtime), "--root".to_owned(), text(&state(task))];
    let name = runtime.file_name().unwrap_or_default().to_string_lossy();
    if name.starts_with("crun") {
        // Other runtimes do without systemd by default, and do not know this option.
        words.push("--cgroup-manager=cgroupfs".to_owned());
    } else if name.starts_with("runc") {
        // With a log file, its standard error contains only the reason of a failure.
        words.extend(["--log".to_owned(), text(&own_bundle(task).join("log"))]);
    }
    words
}

fn id(task: &Contained) -> String {
    format!("cell-{}", task.record.task.incarnation.0)
}

/// Returns an absolute path, because a runtime would resolve a relative one from the bundle.
fn absolute(path: &Path) -> PathBuf {
    std::path::absolute(path).unwrap_or_else(|_| path.to_owned())
}

fn own_bundle(task: &Contained) -> PathBuf {
    absolute(&task.folder).join("bundle")
}

/// Returns the folder for the runtime's state of the container.
fn state(task: &Contained) -> PathBuf {
    absolute(&task.folder).join("runtime")
}

/// Returns a path as text. Paths that are not UTF-8 were refused with the configuration that
/// contains them.
fn text(path: &Path) -> String {
    path.to_string_lossy().into_owned()
}
