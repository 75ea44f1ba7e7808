//! The objects of all manifests, and how they refer to each other.

use std::cell::Cell;
use std::path::PathBuf;
use std::rc::Rc;

use cell::spec::is_label;
use traces::manifests::{Spot, Tree};

use super::Options;
use crate::input::Budget;
use crate::tree::{Node, Scope, Source, Value};
use crate::{Error, units};

/// Maximum number of workloads. Our own limit: each job names the others' Services, so output grows fast.
const WORKLOAD_COUNT_MAX: usize = 1000;

pub(crate) struct Object {
    pub(super) kind: String,
    pub(super) name: String,
    pub(super) namespace: String,
    pub(super) node: Node,
    /// Whether some job has taken something from the object.
    pub(super) is_used: Cell<bool>,
}

impl Object {
    /// Returns the path of the pod template, if objects of this kind make pods; it is empty for a pod.
    fn template_path(&self) -> Option<&'static str> {
        match self.kind.as_str() {
            "Deployment" | "StatefulSet" | "DaemonSet" | "ReplicaSet" | "Job" => {
                Some("spec.template")
            }
            "CronJob" => Some("spec.jobTemplate.spec.template"),
            "Pod" => Some(""),
            _ => None,
        }
    }

    /// Returns whether the object becomes a job. In a dump, what a controller has made does not.
    pub(super) fn is_workload(&self) -> bool {
        let metadata = self.node.child("metadata").ok().flatten();
        let owners = metadata.and_then(|it| it.child("ownerReferences").ok().flatten());
        let mut owners = owners.into_iter().flat_map(Node::children);
        let is_controller = |owner: &Node| {
            let kind = owner.child("kind").ok().flatten().and_then(Node::as_text);
            kind.is_some_and(|it| it.ends_with("Set") || it.ends_with("Job") || it == "Deployment")
        };
        self.template_path().is_some() && !owners.any(is_controller)
    }
}

/// An object that becomes a job.
pub(crate) struct Workload<'a> {
    pub(super) object: &'a Object,
    pub(super) job: String,
    labels: Option<&'a Node>,
    /// The pod's `spec`.
    pub(super) pod: &'a Node,
    /// The pod's first container.
    pub(super) container: &'a Node,
}

impl Workload<'_> {
    /// Returns whether the labels at `path` of another object select this workload's pods.
    pub(super) fn is_selected(&self, by: &Object, path: &str) -> Result<bool, Error> {
        let wanted = by.node.entries(path)?;
        let has = |(key, value): &(&str, &Node)| {
            let own = self.labels.and_then(|labels| labels.child(key).ok().flatten());
            own.is_some_and(|own| own.equals(value))
        };
        Ok(by.namespace == self.object.namespace && !wanted.is_empty() && wanted.iter().all(has))
    }
}

pub(crate) struct Manifests<'a> {
    pub(super) options: &'a Options,
    pub(super) budget: Budget,
    objects: &'a [Object],
    pub(super) workloads: Vec<Workload<'a>>,
    /// Services that select a workload, each with the indexes of all that it selects.
    pub(super) services: Vec<(&'a Object, Vec<usize>)>,
}

impl<'a> Manifests<'a> {
    pub(super) fn new(options: &'a Options, objects: &'a [Object]) -> Result<Self, Error> {
        let mut workloads: Vec<Workload<'a>> = Vec::new();
        for object in objects.iter().filter(|it| it.is_workload()) {
            let (node, job) = (&object.node, units::label(&object.name));
            if !is_label(&job) {
                return Err(node.error("the name is no DNS label of up to 63 characters"));
            }
            if let Some(other) = workloads.iter().find(|other| other.job == job) {
                let Node { source, line, .. } = &other.object.node;
                return Err(
                    node.error(format!("{}:{line} becomes the job `{job}` too", source.name))
                );
            }
            if workloads.len() == WORKLOAD_COUNT_MAX {
                return Err(
                    node.error(format!("there are more than {WORKLOAD_COUNT_MAX} workloads"))
                );
            }
            let path = object.template_path().filter(|path| !path.is_empty());
            let template = path.map_or(Ok(node), |path| node.need(path))?;
            let labels = template.get("metadata.labels")?.inspect(|labels| labels.cover());
            let pod = template.need("spec")?;
            let container = pod.list("containers")?.first();
            let container = container.ok_or_else(|| pod.error("`containers` is missing"))?;
            workloads.push(Workload { object, job, labels, pod, container });
        }
        let mut services = Vec::new();
        for service in objects.iter().filter(|it| it.kind == "Service") {
            let mut selected = Vec::new();
            for (index, workload) in workloads.iter().enumerate() {
                selected.extend(workload.is_selected(service, "spec.selector")?.then_some(index));
            }
            services.extend((!selected.is_empty()).then_some((service, selected)));
        }
        Ok(Self { options, budget: Budget::new(), objects, workloads, services })
    }

    /// Returns the objects of a kind in a workload's namespace.
    pub(super) fn beside(&self, workload: &Workload<'_>, kind: &str) -> Vec<&'a Object> {
        let all = self.objects.iter();
        all.filter(|it| it.kind == kind && it.namespace == workload.object.namespace).collect()
    }

    /// Returns the object that a workload names, and marks it as used.
    pub(super) fn take(&self, by: &Workload<'_>, kind: &str, name: &str) -> Option<&'a Object> {
        let object = self.beside(by, kind).into_iter().rfind(|it| it.name == name)?;
        object.is_used.set(true);
        Some(object)
    }
}

/// Reads all objects of files and folders. Their fields are named `KIND/NAME.spec.…`.
pub(super) fn read(paths: &[PathBuf]) -> Result<Vec<Object>, Error> {
    let mut objects = Vec::new();
    for path in paths {
        let documents = traces::manifests::documents(path);
        for (name, spot) in documents.map_err(|error| unreadable(path, &error))? {
            let scope = Scope { folder: PathBuf::new(), variables: Rc::default() };
            let source = Rc::new(Source { identity: name.as_str().into(), name, scope });
            add(node(&source, &spot), None, &mut objects)?;
        }
    }
    Ok(objects)
}

fn unreadable(path: &std::path::Path, error: &traces::TraceError) -> Error {
    if let traces::TraceError::Row { file, line, problem } = error {
        return Error::at(file, *line, "", problem);
    }
    let (path, problem) = (path.display().to_string(), error.to_string());
    Error::about(&path, problem.strip_prefix(&format!("{path}: ")).unwrap_or(&problem))
}

/// Adds an object, or those of a list. `of_list` is the kind of a typed list's items, which do not repeat it.
fn add(mut node: Node, of_list: Option<&str>, objects: &mut Vec<Object>) -> Result<(), Error> {
    node.name_fields(String::new());
    let kind = match of_list.filter(|_| matches!(node.child("kind"), Ok(None))) {
        Some(kind) => kind.to_owned(),
        None => node.need("kind")?.text()?.to_owned(),
    };
    if let Some(of) =
        kind.strip_suffix("List").filter(|_| matches!(node.child("items"), Ok(Some(_))))
    {
        let of = Some(of).filter(|of| !of.is_empty());
        return node.list("items")?.iter().try_for_each(|item| add(item.clone(), of, objects));
    }
    let name = node.get("metadata.name")?.or(node.get("metadata.generateName")?);
    let name = name.map(Node::text).transpose()?.unwrap_or_default().to_owned();
    node.name_fields(format!("{kind}/{name}"));
    for path in ["apiVersion", "kind", "metadata.name", "metadata.generateName"] {
        node.get(path)?;
    }
    let namespace = node.get("metadata.namespace")?.map(Node::text).transpose()?;
    let namespace = namespace.filter(|it| !it.is_empty()).unwrap_or("default").to_owned();
    objects.push(Object { kind, name, namespace, node, is_used: Cell::new(false) });
    Ok(())
}

fn node(source: &Rc<Source>, spot: &Spot) -> Node {
    let value = match &spot.tree {
        Tree::Null => Value::Null,
        Tree::Bool(truth) => Value::Text(truth.to_string()),
        Tree::Signed(number) => Value::Text(number.to_string()),
        Tree::Unsigned(number) => Value::Text(number.to_string()),
        Tree::Float(number) => Value::Text(number.to_string()),
        Tree::Text(text) => Value::Text(text.clone()),
        Tree::List(items) => Value::List(items.iter().map(|it| node(source, it)).collect()),
        Tree::Map(map) => {
            Value::Map(map.iter().map(|(key, it)| (key.clone(), node(source, it))).collect())
        }
    };
    Node::new(source, spot.line, value)
}
