//! The pod and container configurations that a container runtime is given.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use super::{logs, wire};
use crate::container::Contained;
use crate::container::command::filled;
use crate::container::oci::KEPT_CAPABILITIES;
use crate::container::shim::oom_score_adj;

/// Namespace of our pods. It cannot clash with one of Kubernetes, because no kubelet shares the
/// runtime.
const NAMESPACE: &str = "cell-manager";
pub(super) const MACHINE_LABEL: &str = "cell-manager/machine";
const INCARNATION_LABEL: &str = "cell-manager/incarnation";
/// Annotation with the task's folder, which is too long for a label.
pub(super) const FOLDER_ANNOTATION: &str = "cell-manager/folder";

/// Variables that images define themselves.
const OF_THE_IMAGE: [&str; 4] = ["PATH", "HOME", "TMPDIR", "USER"];

/// Returns the labels by which a task's pod and container are found again.
pub(super) fn labels(machine: &str, task: &Contained) -> BTreeMap<String, String> {
    BTreeMap::from([
        (MACHINE_LABEL.to_owned(), machine.to_owned()),
        (INCARNATION_LABEL.to_owned(), task.record.task.incarnation.0.to_string()),
    ])
}

/// Returns the configuration of a task's pod, inside its control group. `users` are the ids of its
/// user namespace, if it gets one.
pub(super) fn pod(
    machine: &str,
    task: &Contained,
    group: &str,
    users: Option<wire::IdMapping>,
) -> Result<wire::PodSandboxConfig, String> {
    let folder = text(&task.folder)?;
    let incarnation = task.record.task.incarnation.0.to_string();
    Ok(wire::PodSandboxConfig {
        metadata: Some(wire::PodSandboxMetadata {
            // Tests run several machines on one runtime, and two cells may use the same numbers.
            uid: format!("{}.{incarnation}", machine),
            name: incarnation,
            namespace: NAMESPACE.to_owned(),
            attempt: 0,
        }),
        labels: labels(machine, task),
        annotations: BTreeMap::from([(FOLDER_ANNOTATION.to_owned(), folder.clone())]),
        log_directory: folder,
        linux: Some(wire::LinuxPodSandboxConfig {
            cgroup_parent: group.to_owned(),
            security_context: Some(wire::LinuxSandboxSecurityContext {
                namespace_options: Some(namespaces(users)),
                seccomp: Some(wire::SecurityProfile::default()),
            }),
        }),
    })
}

/// Returns the configuration of a task's container. `image` is the image's id, and `users` are those
/// of the pod.
pub(super) fn container(
    machine: &str,
    task: &Contained,
    image: &str,
    users: Option<wire::IdMapping>,
) -> Result<wire::ContainerConfig, String> {
    let wanted = &task.record.task;
    let own_env = wanted.container.as_ref().map(|it| it.env.clone()).unwrap_or_default();
    let tmp = (tmp(task), "/tmp".to_owned(), false);
    let packages = task.packages.iter();
    let packages = packages.map(|(name, from)| (from.clone(), format!("/packages/{name}"), true));
    let kept = task.kept.iter().flat_map(|(name, from)| {
        crate::container::kept_paths(wanted, name).into_iter().map(|to| (from.clone(), to, false))
    });
    let hosts = task.hosts.iter().map(|file| (file.path.clone(), "/etc/hosts".to_owned(), true));
    let secrets = task.secrets.iter().map(|from| (from.clone(), "/secrets".to_owned(), true));
    let shared = task.shared_memory.iter().map(|from| (from.clone(), "/dev/shm".to_owned(), false));
    let files = crate::files::mounts(task).into_iter().map(|(from, to)| (from, to, true));
    let mounts = std::iter::once(tmp).chain(packages).chain(kept).chain(secrets).chain(hosts);
    let mounts = mounts.chain(shared).chain(files);
    let devices = task.devices.allowed.iter().map(|device| {
        let path = text(device)?;
        Ok(wire::Device {
            container_path: path.clone(),
            host_path: path,
            permissions: "rw".to_owned(),
        })
    });
    let mounts = mounts.map(|(from, to, readonly)| {
        // Everybody in the container can read the secrets, and older kernels cannot map ids in memory.
        let users = users.filter(|_| to != "/secrets" && to != "/dev/shm");
        Ok(wire::Mount {
            container_path: to,
            host_path: text(&from)?,
            readonly,
            uid_mappings: users.into_iter().collect(),
            gid_mappings: users.into_iter().collect(),
        })
    });
    let envs = envs(&task.env, &own_env);
    let value_of = |name: &str| envs.iter().find(|it| it.key == name).map(|it| it.value.clone());
    Ok(wire::ContainerConfig {
        metadata: Some(wire::ContainerMetadata { name: "task".to_owned(), attempt: 0 }),
        image: Some(wire::ImageSpec { image: image.to_owned() }),
        command: filled(wanted, value_of),
        args: wanted.container.as_ref().map(|it| it.arguments.clone()).unwrap_or_default(),
        envs,
        mounts: mounts.collect::<Result<_, String>>()?,
        devices: devices.collect::<Result<_, String>>()?,
        labels: labels(machine, task),
        log_path: logs::LOG_FILE.to_owned(),
        linux: Some(wire::LinuxContainerConfig {
            resources: Some(wire::LinuxContainerResources {
                oom_score_adj: oom_score_adj(wanted).into(),
            }),
            security_context: Some(wire::LinuxContainerSecurityContext {
                capabilities: Some(wire::Capability {
                    add_capabilities: KEPT_CAPABILITIES.iter().map(ToString::to_string).collect(),
                    drop_capabilities: vec!["ALL".to_owned()],
                }),
                privileged: false,
                namespace_options: Some(namespaces(users)),
                no_new_privs: true,
                seccomp: Some(wire::SecurityProfile::default()),
            }),
        }),
    })
}

/// Returns the folder that becomes the container's `/tmp`.
pub(super) fn tmp(task: &Contained) -> PathBuf {
    task.folder.join("home/tmp")
}

/// Returns the pod's namespaces. Only the network is shared with the machine, because tasks use its
/// ports.
fn namespaces(users: Option<wire::IdMapping>) -> wire::NamespaceOption {
    wire::NamespaceOption {
        userns_options: users.map(|ids| wire::UserNamespace {
            mode: wire::NamespaceMode::Pod.into(),
            uids: vec![ids],
            gids: vec![ids],
        }),
        network: wire::NamespaceMode::Node.into(),
        pid: wire::NamespaceMode::Pod.into(),
        ipc: wire::NamespaceMode::Pod.into(),
    }
}

/// Returns the environment of a program from an image. `all` is the task's environment, `own` the
/// part that its job sets.
fn envs(all: &[(String, String)], own: &BTreeMap<String, String>) -> Vec<wire::KeyValue> {
    let mut env: BTreeMap<String, String> = all.iter().cloned().collect();
    env.retain(|name, _| !OF_THE_IMAGE.contains(&name.as_str()));
    // The job's variables win.
    env.extend(own.clone().into_iter().filter(|(name, _)| name != crate::gpus::TOOLKIT_VARIABLE));
    env.into_iter().map(|(key, value)| wire::KeyValue { key, value }).collect()
}

pub(super) fn text(path: &Path) -> Result<String, String> {
    let path = std::path::absolute(path).map_err(|error| error.to_string())?;
    path.into_os_string().into_string().map_err(|path| format!("{}: is not UTF-8", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_image_keeps_its_own_variables_unless_the_job_says_otherwise() {
        let pairs = |pairs: &[(&str, &str)]| -> Vec<(String, String)> {
            pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
        };
        let all = pairs(&[
            ("BORG_JOB", "b"),
            ("HOME", "/home/ann"),
            ("NVIDIA_VISIBLE_DEVICES", "void"),
            ("PATH", "/usr/bin"),
            ("TMPDIR", "/tmp"),
            ("USER", "ann"),
        ]);
        let check = |own: &[(&str, &str)], expected: &[(&str, &str)]| {
            let found = envs(&all, &pairs(own).into_iter().collect());
            let found: Vec<_> = found.into_iter().map(|it| (it.key, it.value)).collect();
            assert_eq!(found, pairs(expected));
        };
        let gpus = ("NVIDIA_VISIBLE_DEVICES", "void");
        check(&[(gpus.0, "all")], &[("BORG_JOB", "b"), gpus]);
        check(&[("HOME", "/home/ann")], &[("BORG_JOB", "b"), ("HOME", "/home/ann"), gpus]);
    }
}
