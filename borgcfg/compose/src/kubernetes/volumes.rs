//! A pod's volumes: ConfigMaps travel with the job, and claims become local persistent volumes.

use cell::container::FILES_BYTES_MAX;

use super::Draft;
use super::container::{NO_SECRETS, config_map, quantity};
use super::objects::Workload;
use crate::Level::{Changed, Impossible, Noted};
use crate::draft::VOLUME_SIZE_DEFAULT;
use crate::service::absolute;
use crate::tree::Node;
use crate::{Error, units};

pub(super) fn translate(draft: &mut Draft<'_>) -> Result<(), Error> {
    let volumes = draft.service.pod.list("volumes")?;
    let templates = draft.node.list("spec.volumeClaimTemplates")?;
    let mut mounted = Vec::new();
    for mount in draft.service.container.list("volumeMounts")? {
        let name = mount.need("name")?.text()?;
        let target = absolute(mount, mount.need("mountPath")?.text()?)?;
        let is_read_only = mount.detail_truth("readOnly")? == Some(true);
        let has_name = |path| {
            move |it: &&Node| it.get(path).is_ok_and(|it| it.and_then(Node::as_text) == Some(name))
        };
        mounted.push(name);
        if let Some(template) = templates.iter().find(has_name("metadata.name")) {
            claim(draft, mount, name, Some(template), &target)?;
            continue;
        }
        let volume = volumes.iter().find(has_name("name"));
        let volume =
            volume.ok_or_else(|| mount.error(format!("the pod has no volume `{name}`")))?;
        if let Some(reference) = volume.get("configMap")? {
            files(draft, mount, reference, &target)?;
            continue;
        }
        if let Some(name) = claim_name(volume) {
            let has_it = |it: &&Workload<'_>| {
                let mut volumes =
                    it.pod.child("volumes").ok().flatten().into_iter().flat_map(Node::children);
                it.job != draft.service.job
                    && it.object.namespace == draft.service.object.namespace
                    && volumes.any(|other| claim_name(other) == Some(name))
            };
            let object = draft.project.take(draft.service, "PersistentVolumeClaim", name);
            if let Some(other) = draft.project.workloads.iter().find(has_it) {
                let text =
                    format!("`{}` has the claim too, and jobs cannot share a volume", other.job);
                draft.say(Impossible, mount, text);
            } else {
                claim(draft, mount, name, object.map(|it| &it.node), &target)?;
            }
            if draft.count() > 1 || draft.is_global() || is_read_only {
                draft.say(Changed, mount, "each task has a volume of its own, and may write to it");
            }
        } else if volume.child("emptyDir")?.is_some() && target == "/tmp" {
            draft.say(Noted, mount, "a task has its own /tmp anyway");
        } else if volume.child("emptyDir")?.is_some() && target == "/dev/shm" {
            draft.say(Noted, mount, "a task's /dev/shm may grow up to its RAM limit anyway");
        } else if volume.child("emptyDir")?.is_some() {
            draft.say(
                Changed,
                mount,
                "left out: the program finds the image's own folder, if there is one",
            );
        } else if volume.child("secret")?.is_some() {
            draft.say(Impossible, mount, NO_SECRETS);
        } else {
            draft.say(Impossible, mount, "a job mounts only ConfigMaps and claims");
        }
        volume.cover();
    }
    for (list, path) in [(volumes, "name"), (templates, "metadata.name")] {
        for volume in list {
            if !mounted.contains(&volume.need(path)?.text()?) {
                volume.cover();
                draft.say(Noted, volume, "left out: the container does not mount it");
            }
        }
    }
    Ok(())
}

fn claim_name(volume: &Node) -> Option<&str> {
    volume.child("persistentVolumeClaim").ok()??.child("claimName").ok()??.as_text()
}

fn claim(
    draft: &mut Draft<'_>,
    mount: &Node,
    name: &str,
    claim: Option<&Node>,
    target: &str,
) -> Result<(), Error> {
    let size = claim.map(|it| it.get("spec.resources.requests.storage")).transpose()?.flatten();
    let size = size.map(|it| quantity("storage", it)).transpose()?;
    let name = units::label(name);
    if draft.add_volume(&name, size.map_or(VOLUME_SIZE_DEFAULT.into(), units::size), target) {
        let text = format!(
            "becomes `container.kept.{name}`, which begins empty, and ties the task to its machine"
        );
        draft.say(Noted, mount, text);
    } else {
        draft.say(Impossible, mount, format!("the volume `{name}` has another path already"));
    }
    Ok(())
}

fn files(draft: &mut Draft<'_>, mount: &Node, reference: &Node, target: &str) -> Result<(), Error> {
    let only = mount.detail_text("subPath")?;
    let Some(mut entries) = config_map(draft, reference)? else { return Ok(()) };
    let items = reference.list("items")?;
    if !items.is_empty() {
        let mut chosen = Vec::new();
        for item in items {
            let key = item.need("key")?;
            let entry = entries.iter().find(|(name, _)| Some(*name) == key.as_text());
            let (_, value) = entry.ok_or_else(|| key.error("the ConfigMap has no such key"))?;
            chosen.push((item.need("path")?.text()?, *value));
        }
        entries = chosen;
    }
    let entries = entries.into_iter().filter(|(name, _)| only.is_none_or(|only| only == *name));
    let file = |(name, value): (&str, &Node)| {
        let path = if only.is_some() { target.to_owned() } else { format!("{target}/{name}") };
        (path, value.as_text().unwrap_or_default().to_owned())
    };
    let files: Vec<_> = entries.map(file).collect();
    if files.is_empty() {
        draft.say(Changed, mount, "left out: the ConfigMap has no text for it");
    } else if draft.add_files(files) {
        draft.say(Noted, mount, "becomes `container.files`, beside the image's own files there");
    } else {
        let text =
            format!("a job carries only {} KiB of files: use a package", FILES_BYTES_MAX >> 10);
        draft.say(Impossible, mount, text);
    }
    Ok(())
}
