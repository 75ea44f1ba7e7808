//! A project as a whole: which services are active, in which order, and what they share.
//!
//! In: the merged tree. Out: what the translation of one service has to know about the others.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use cell::spec::is_label;

use crate::input::Budget;
use crate::load::Loaded;
use crate::service::{Mount, Ports, aliases, guess_ports, host_name, link};
use crate::tree::Node;
use crate::{Error, Finding, Level, Options, units};

/// Maximum number of services. Our own limit: each job names the others, so output grows fast.
const SERVICE_COUNT_MAX: usize = 1000;

pub(crate) struct Project<'a> {
    pub(crate) options: &'a Options,
    pub(crate) budget: &'a Budget,
    pub(crate) name: &'a str,
    root: &'a Node,
    /// Active services, each after those that it needs.
    pub(crate) services: Vec<Service<'a>>,
    /// Host names of the services that have ports, each with its job.
    pub(crate) hosts: BTreeMap<&'a str, String>,
    /// Ports that tasks listen on, each with its services.
    pub(crate) listeners: BTreeMap<u16, BTreeSet<&'a str>>,
    /// Published ports, each with the first service that asks for it, and its port there.
    pub(crate) publishers: BTreeMap<u16, (&'a str, u16)>,
    /// Named volumes, each with the services that mount it.
    pub(crate) mounters: BTreeMap<&'a str, BTreeSet<&'a str>>,
    /// Paths of the host, each with the services that bind it.
    pub(crate) binders: BTreeMap<PathBuf, BTreeSet<&'a str>>,
}

pub(crate) struct Service<'a> {
    pub(crate) name: &'a str,
    pub(crate) job: String,
    pub(crate) node: &'a Node,
    pub(crate) ports: Vec<Ports<'a>>,
    /// Active services that this one depends on or links to, each with the field that says so.
    pub(crate) needs: BTreeMap<&'a str, &'a Node>,
}

impl Service<'_> {
    pub(crate) fn is_reachable(&self) -> bool {
        self.ports.iter().any(Ports::is_tcp)
    }
}

impl<'a> Project<'a> {
    pub(crate) fn new(
        options: &'a Options,
        budget: &'a Budget,
        Loaded { name, root }: &'a Loaded,
        findings: &mut Vec<Finding>,
    ) -> Result<Self, Error> {
        check_top(root, findings)?;
        let active = active(options, root, findings)?;
        let mut services: Vec<Service<'a>> = Vec::new();
        for (&service, &node) in &active {
            let job = format!("{name}-{}", units::label(host_name(node, service)?));
            if !is_label(&job) {
                return Err(node.error(format!(
                    "the job's name `{job}` is no DNS label of up to 63 characters: rename the \
                     service or the project"
                )));
            }
            if let Some(other) = services.iter().find(|other| other.job == job) {
                return Err(node.error(format!("`{}` becomes the job `{job}` too", other.name)));
            }
            let (ports, needs) = (Ports::of(node)?, needs(root, &active, node)?);
            services.push(Service { name: service, job, node, ports, needs });
        }
        guess_ports(&mut services);
        let mut project = Self {
            options,
            budget,
            name,
            root,
            services: in_order(services)?,
            hosts: BTreeMap::new(),
            listeners: BTreeMap::new(),
            publishers: BTreeMap::new(),
            mounters: BTreeMap::new(),
            binders: BTreeMap::new(),
        };
        project.index()?;
        Ok(project)
    }

    pub(crate) fn service(&self, name: &str) -> Option<&Service<'a>> {
        self.services.iter().find(|service| service.name == name)
    }

    /// Returns the declaration of a volume or a secret, which the field `by` refers to.
    pub(crate) fn declared(&self, part: &str, name: &str, by: &Node) -> Result<&'a Node, Error> {
        let node = self.root.get(part)?.map(|all| all.child(name)).transpose()?.flatten();
        node.ok_or_else(|| by.error(format!("the project's `{part}` have none called `{name}`")))
    }

    fn index(&mut self) -> Result<(), Error> {
        for service in &self.services {
            if service.is_reachable() {
                // A service's own name beats an alias of another.
                self.hosts.insert(service.name, service.job.clone());
                for (alias, _) in aliases(service.node)? {
                    self.hosts.entry(alias).or_insert_with(|| service.job.clone());
                }
            }
            for ports in service.ports.iter().filter(|ports| ports.is_tcp()) {
                for (target, published) in ports.pairs() {
                    self.listeners.entry(target).or_default().insert(service.name);
                    if let Some(published) = published.filter(|_| !ports.is_local()) {
                        self.publishers.entry(published).or_insert((service.name, target));
                    }
                }
            }
            for item in service.node.list("volumes")? {
                match Mount::read(item)? {
                    Mount { kind: "volume", source: Some(volume), .. } => {
                        self.mounters.entry(volume).or_default().insert(service.name);
                    }
                    Mount { kind: "bind", source: Some(source), .. } => {
                        self.binders.entry(item.resolve(source)).or_default().insert(service.name);
                    }
                    _ => {}
                }
            }
        }
        Ok(())
    }
}

fn check_top(root: &Node, findings: &mut Vec<Finding>) -> Result<(), Error> {
    for (key, node) in root.map()?.into_iter().flatten() {
        match key.as_str() {
            // These are reported where a service uses them.
            "name" | "services" | "volumes" | "secrets" | "configs" | "networks" | "models" => {}
            "version" => findings.push(node.finding(Level::Kept, "has no effect, as in Compose")),
            _ => return Err(node.error("unknown field: services belong under `services`")),
        }
    }
    Ok(())
}

/// Returns the services that have no profile or an active one, at least one.
fn active<'a>(
    options: &Options,
    root: &'a Node,
    findings: &mut Vec<Finding>,
) -> Result<BTreeMap<&'a str, &'a Node>, Error> {
    let wanted: BTreeSet<&str> = match root.source.scope.variables.get("COMPOSE_PROFILES") {
        Some(list) if options.profiles.is_empty() => list.split(',').map(str::trim).collect(),
        _ => options.profiles.iter().map(String::as_str).collect(),
    };
    let (field, all) = (root.need("services")?, root.entries("services")?);
    if !(1..=SERVICE_COUNT_MAX).contains(&all.len()) {
        let problem = format!("expected 1 to {SERVICE_COUNT_MAX} services, not {}", all.len());
        return Err(field.error(problem));
    }
    let mut active = BTreeMap::new();
    for (name, node) in all {
        if let Some(profiles) = node.get("profiles")?.filter(|it| !it.is_empty()) {
            let names: BTreeSet<&str> =
                profiles.items()?.iter().map(Node::text).collect::<Result<_, _>>()?;
            if !wanted.contains("*") && names.is_disjoint(&wanted) {
                let text = "becomes no job: `--profile` names none of its profiles";
                findings.push(node.finding(Level::Noted, text));
                continue;
            }
            findings.push(profiles.finding(Level::Kept, "one of them is active"));
        }
        active.insert(name, node);
    }
    if active.is_empty() {
        return Err(field.error("no service is active: choose a profile with `--profile`"));
    }
    Ok(active)
}

fn needs<'a>(
    root: &Node,
    active: &BTreeMap<&str, &Node>,
    service: &'a Node,
) -> Result<BTreeMap<&'a str, &'a Node>, Error> {
    let mut wanted = service.entries("depends_on")?;
    for item in service.list("links")? {
        wanted.push((link(item)?.0, item));
    }
    let mut needs = BTreeMap::new();
    for (name, by) in wanted {
        let is_required = by.detail_truth("required")? != Some(false);
        if active.contains_key(name) {
            needs.insert(name, by);
        } else if is_required {
            return Err(by.error(match root.need("services")?.child(name)? {
                Some(_) => format!("needs `{name}`, but `--profile` names none of its profiles"),
                None => format!("no service is called `{name}`"),
            }));
        }
    }
    Ok(needs)
}

/// Sorts services so that each comes after those it needs: a cell refuses a job that starts after
/// one that it does not know yet.
fn in_order(mut waiting: Vec<Service<'_>>) -> Result<Vec<Service<'_>>, Error> {
    let (mut sorted, mut done) = (Vec::new(), BTreeSet::new());
    while let Some(index) =
        waiting.iter().position(|it| it.needs.keys().all(|name| done.contains(name)))
    {
        done.insert(waiting[index].name);
        sorted.push(waiting.remove(index));
    }
    match waiting.iter().flat_map(|it| &it.needs).find(|(name, _)| !done.contains(*name)) {
        Some((_, by)) => Err(by.error("leads to services that need each other in a cycle")),
        None => Ok(sorted),
    }
}
