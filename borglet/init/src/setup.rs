//! Sets up the container of a program that runs with the machine's files: namespaces, a home of its
//! own, and no way to gain rights.
//!
//! Sources: namespaces(7), user_namespaces(7), pid_namespaces(7), cgroup_namespaces(7), prctl(2)
//! `PR_SET_NO_NEW_PRIVS`.

use std::fs;
use std::os::fd::AsRawFd;
use std::os::unix::fs::MetadataExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use borglet_init::{Pinned, Process, UserNamespaces};
use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, unshare};
use nix::unistd::{Gid, Pid, Uid, setgid, setgroups, setuid};
use rustix::fs::{Mode, OFlags};
use rustix::process::{Resource, Rlimit};
use rustix::thread::{CapabilitySet, CapabilitySets};

use crate::run::{At, Step};
use crate::seccomp;

/// The place where programs expect control groups.
const CGROUPS: &str = "/sys/fs/cgroup";

/// What has to be known about a program before its process is made.
#[derive(Clone, Copy)]
pub(crate) struct Rights {
    /// Whether the process still has to become another user.
    pub has_user: bool,
    pub user_namespaces: UserNamespaces,
}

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
    if let Some(script) = &process.script {
        let tools = process.home.join(".slurm");
        fs::create_dir_all(&tools).at(&tools.to_string_lossy())?;
        bind(&script.tools, &tools)?;
        let flags = no_programs | MsFlags::MS_BIND | MsFlags::MS_REMOUNT | NO_DEVICES;
        mount(none, &tools, none, flags, none).at(&tools.to_string_lossy())?;
        bind(&script.launcher, &tools.join("script-launcher"))?;
        if let Some(name) = &script.host_name {
            rustix::system::sethostname(name.as_bytes()).at("host name")?;
        }
    }
    let hosts = Path::new("/etc/hosts");
    if let Some(from) = process.hosts.as_ref().filter(|_| hosts.is_file()) {
        bind(from, hosts)?;
        let flags = no_programs | MsFlags::MS_BIND | MsFlags::MS_REMOUNT | NO_DEVICES;
        mount(none, hosts, none, flags, none).at("/etc/hosts")?;
    }
    // They are root's, so the program cannot change them.
    for (from, to) in process.files.iter().filter(|(_, to)| Path::new(to).is_file()) {
        bind(from, Path::new(to))?;
    }
    for device in &process.denied_devices {
        bind(device, device)?;
        let flags = MsFlags::MS_NOEXEC | MsFlags::MS_BIND | MsFlags::MS_REMOUNT | NO_DEVICES;
        mount(none, device, none, flags, none).at(&device.to_string_lossy())?;
    }
    bind(&process.home, Path::new("/tmp"))?;
    // The pages count against the task's RAM limit.
    let shared_memory = process.shared_memory_bytes.map_or("50%".to_owned(), |it| it.to_string());
    for (folder, size) in [("/var/tmp", "64m"), ("/dev/shm", &shared_memory)] {
        if Path::new(folder).is_dir() {
            let options = format!("size={size},mode=1777");
            mount(Some("tmpfs"), folder, Some("tmpfs"), NO_DEVICES, Some(&*options)).at(folder)?;
        }
    }
    let flags = NO_DEVICES | MsFlags::MS_NOEXEC;
    // A folder is gone already if it lies in one that was hidden before.
    // The cache of the machine's user database does not know the task's user.
    let cache =
        process.files.iter().any(|(_, to)| to == "/etc/passwd").then_some(Path::new("/run/nscd"));
    let hidden = process.hidden.iter().map(PathBuf::as_path).chain(cache);
    for folder in hidden.filter(|folder| folder.is_dir()) {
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

/// Mounts the checked parts of a bundle, in a mount namespace that only the runtime will share.
pub(crate) fn pin(parts: &[Pinned]) -> Step<()> {
    if parts.is_empty() {
        return Ok(());
    }
    let none = None::<&str>;
    unshare(CloneFlags::CLONE_NEWNS).at("namespaces")?;
    mount(none, "/", none, MsFlags::MS_REC | MsFlags::MS_SLAVE, none).at("mounts")?;
    for Pinned { from, device, inode, at } in parts {
        let name = from.to_string_lossy();
        let flags = OFlags::PATH | OFlags::CLOEXEC;
        let part = fs::File::from(rustix::fs::open(from, flags, Mode::empty()).at(&name)?);
        let about = part.metadata().at(&name)?;
        if (about.dev(), about.ino()) != (*device, *inode) {
            return Err(format!("{name} was replaced while the task started"));
        }
        bind(Path::new(&format!("/proc/self/fd/{}", part.as_raw_fd())), at)?;
    }
    Ok(())
}

/// Lets a command run as a user. Its working directory has to be set before.
pub(crate) fn run_as(command: &mut Command, (uid, gid): (u32, u32), groups: &[u32]) {
    if groups.is_empty() {
        command.uid(uid).gid(gid);
        return;
    }
    // The standard library would drop the supplementary groups.
    let groups: Vec<Gid> = groups.iter().copied().map(Gid::from_raw).collect();
    // It would also enter the working directory first, which only the user may.
    let folder = command.get_current_dir().map(Path::to_owned);
    command.current_dir("/");
    let change = move || {
        setgroups(&groups)?;
        setgid(Gid::from_raw(gid))?;
        setuid(Uid::from_raw(uid))?;
        folder.as_ref().map_or(Ok(()), std::env::set_current_dir)
    };
    // SAFETY: the closure only makes system calls, and this program has one thread.
    #[allow(unsafe_code, reason = "see above")]
    unsafe {
        command.pre_exec(change);
    }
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
    rustix::process::umask(Mode::from_raw_mode(0o022));
    rustix::thread::set_no_new_privs(true).at("no_new_privs")
}

/// Drops the capabilities of the program's process, and filters its system calls.
pub(crate) fn restrict(Rights { has_user, user_namespaces }: Rights) -> Step<()> {
    drop_rights(if has_user {
        CapabilitySet::SETUID | CapabilitySet::SETGID
    } else {
        CapabilitySet::empty()
    })?;
    seccomp::apply(user_namespaces)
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
