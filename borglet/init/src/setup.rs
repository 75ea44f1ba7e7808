//! Sets up the container of a program that runs with the machine's files: namespaces, a home of its
//! own, and no way to gain rights.
//!
//! Sources: namespaces(7), user_namespaces(7), pid_namespaces(7), cgroup_namespaces(7), prctl(2)
//! `PR_SET_NO_NEW_PRIVS`.

use std::fs;
use std::path::{Path, PathBuf};

use borglet_init::Process;
use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, unshare};
use nix::unistd::Pid;
use rustix::process::{Resource, Rlimit};
use rustix::thread::{CapabilitySet, CapabilitySets};

use crate::run::{At, Step};
use crate::seccomp;

/// The place where programs expect control groups.
const CGROUPS: &str = "/sys/fs/cgroup";

/// Returns whether the machine has control groups of version 2 only.
fn has_version_2() -> bool {
    Path::new(CGROUPS).join("cgroup.controllers").exists()
}

/// Leaves the machine's namespaces. The next child becomes the first process of the new ones.
/// Without root (`has_user` is `false`) a new user namespace is needed too.
pub(crate) fn leave(has_user: bool) -> Step<()> {
    let mut flags = CloneFlags::CLONE_NEWNS
        | CloneFlags::CLONE_NEWPID
        | CloneFlags::CLONE_NEWIPC
        | CloneFlags::CLONE_NEWUTS;
    // Java, Go and others find their limits by the path in `/proc/self/cgroup`. A new namespace
    // shortens that path to `/`, so the mounts have to change with it: `enter` does that for
    // version 2. In version 1 the machine's mounts and its paths stay.
    if !has_user || has_version_2() {
        flags |= CloneFlags::CLONE_NEWCGROUP;
    }
    if has_user {
        return unshare(flags).at("namespaces");
    }
    own_users(flags).map_err(|why| {
        let setting = fs::read_to_string("/proc/sys/kernel/apparmor_restrict_unprivileged_userns");
        why + hint(&setting.unwrap_or_default())
    })
}

/// Leaves the machine's namespaces as a user other than root, who needs a new user namespace too.
fn own_users(flags: CloneFlags) -> Step<()> {
    let (uid, gid) = (rustix::process::getuid().as_raw(), rustix::process::getgid().as_raw());
    let flags = flags | CloneFlags::CLONE_NEWUSER;
    unshare(flags).at("namespaces (of users too, without root)")?;
    fs::write("/proc/self/setgroups", "deny").at("/proc/self/setgroups")?;
    fs::write("/proc/self/uid_map", format!("{uid} {uid} 1")).at("/proc/self/uid_map")?;
    fs::write("/proc/self/gid_map", format!("{gid} {gid} 1")).at("/proc/self/gid_map")
}

/// Explains a failure by AppArmor's `setting` for user namespaces. Where it is 1, as on Ubuntu
/// since 23.10, only programs with a profile may use theirs.
fn hint(setting: &str) -> &'static str {
    match setting.trim() {
        "1" => " (AppArmor restricts user namespaces here: load deploy/borglet-init.apparmor)",
        _ => "",
    }
}

const NO_DEVICES: MsFlags = MsFlags::MS_NOSUID.union(MsFlags::MS_NODEV);

/// Mounts the program's view of the files and sets its limit of open files. Called by the first
/// process, while the program's process waits in the same namespaces.
pub(crate) fn enter(process: &Process, cgroups: &[PathBuf], program: Pid) -> Step<()> {
    let none = None::<&str>;
    // Mounts of the container stay inside it; new mounts of the machine still appear in it.
    mount(none, "/", none, MsFlags::MS_REC | MsFlags::MS_SLAVE, none).at("mounts")?;
    let within = |kind: &str, name: &str| process.home.join(kind).join(name);
    let packages = process.packages.iter();
    let packages = packages.map(|(name, at)| (within("packages", name), at, MsFlags::MS_RDONLY));
    let kept = process.kept.iter();
    let kept = kept.map(|(name, at)| (within("kept", name), at, MsFlags::empty()));
    // The place that secrets come from may be mounted so, which a user namespace cannot undo.
    let no_programs = MsFlags::MS_RDONLY | MsFlags::MS_NOEXEC;
    let secrets = process.secrets.iter().map(|at| (process.home.join("secrets"), at, no_programs));
    for (to, from, flags) in packages.chain(kept).chain(secrets) {
        fs::create_dir_all(&to).at(&to.to_string_lossy())?;
        bind(from, &to)?;
        let flags = flags | MsFlags::MS_BIND | MsFlags::MS_REMOUNT | NO_DEVICES;
        mount(none, &to, none, flags, none).at(&to.to_string_lossy())?;
    }
    let hosts = Path::new("/etc/hosts");
    if let Some(from) = process.hosts.as_ref().filter(|_| hosts.is_file()) {
        bind(from, hosts)?;
        let flags = no_programs | MsFlags::MS_BIND | MsFlags::MS_REMOUNT | NO_DEVICES;
        mount(none, hosts, none, flags, none).at("/etc/hosts")?;
    }
    bind(&process.home, Path::new("/tmp"))?;
    for shared in ["/var/tmp", "/dev/shm"] {
        if Path::new(shared).is_dir() {
            mount(Some("tmpfs"), shared, Some("tmpfs"), NO_DEVICES, Some("size=64m,mode=1777"))
                .at(shared)?;
        }
    }
    let flags = NO_DEVICES | MsFlags::MS_NOEXEC;
    // A folder is gone already if it lies in one that was hidden before.
    for folder in process.hidden.iter().filter(|folder| folder.is_dir()) {
        mount(Some("tmpfs"), folder, Some("tmpfs"), flags | MsFlags::MS_RDONLY, none)
            .at(&folder.to_string_lossy())?;
    }
    mount(Some("proc"), "/proc", Some("proc"), flags, none).at("/proc")?;
    if let [group] = cgroups
        && has_version_2()
    {
        // Not mounted anew: the kernel refuses a file system where it is mounted already.
        bind(group, Path::new(CGROUPS))?;
        let flags = flags | MsFlags::MS_BIND | MsFlags::MS_REMOUNT | MsFlags::MS_RDONLY;
        mount(none, CGROUPS, none, flags, none).at(CGROUPS)?;
    }
    let files_max = Some(process.files_max);
    let limit = Rlimit { current: files_max, maximum: files_max };
    let program = rustix::process::Pid::from_raw(program.as_raw());
    rustix::process::prlimit(program, Resource::Nofile, limit).at("files_max").map(drop)
}

/// Drops the first process's capabilities, except the one to kill the program, which has another
/// user.
pub(crate) fn stay() -> Step<()> {
    drop_rights(CapabilitySet::KILL)
}

/// Sets what the first process and the program's process have in common, before the fork.
pub(crate) fn begin() -> Step<()> {
    let none = Rlimit { current: Some(0), maximum: Some(0) };
    rustix::process::setrlimit(Resource::Core, none).at("core files")?;
    rustix::process::umask(rustix::fs::Mode::from_raw_mode(0o022));
    rustix::thread::set_no_new_privs(true).at("no_new_privs")
}

/// Drops the capabilities of the program's process. `has_user`: it still has to become another
/// user.
pub(crate) fn restrict(has_user: bool) -> Step<()> {
    drop_rights(if has_user {
        CapabilitySet::SETUID | CapabilitySet::SETGID
    } else {
        CapabilitySet::empty()
    })?;
    seccomp::apply()
}

/// Makes a folder, with everything mounted inside it, appear at a second place.
fn bind(from: &Path, to: &Path) -> Step<()> {
    let none = None::<&str>;
    mount(Some(from), to, none, MsFlags::MS_BIND | MsFlags::MS_REC, none).at(&format!(
        "{} at {}",
        from.display(),
        to.display()
    ))
}

/// Gives up all capabilities except `kept`.
fn drop_rights(kept: CapabilitySet) -> Step<()> {
    let sets =
        CapabilitySets { effective: kept, permitted: kept, inheritable: CapabilitySet::empty() };
    rustix::thread::set_capabilities(None, sets).at("capabilities")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn apparmor_is_named_only_where_it_restricts_namespaces() {
        assert!(hint("1\n").contains("AppArmor"));
        assert_eq!([hint("0\n"), hint("")], ["", ""]);
    }
}
