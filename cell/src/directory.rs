//! The directory of a cell: which services there are, and where their tasks listen.
//!
//! A master works it out from its state; nothing is ever registered, so no entry outlives its task. Copies
//! follow it by [`News`]: first the whole, then differences. Cloning a directory shares its entries.
//!
//! Source: Borg (EuroSys '15) §2.6; *ready*, *serving* and *terminating* as in Kubernetes' endpoint slices.

mod news;

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

pub use self::news::{Follower, GoneService, NEWS_ITEM_COUNT_MAX, News, Scope, ServiceNews};
use crate::spec::is_label;

/// A job with ports.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Service {
    /// Owner of the job.
    pub user: String,
    /// Name of the job.
    pub job: String,
    /// Name that the job may share with others; usually its own.
    pub name: String,
    /// Ports, by ascending name.
    pub ports: Vec<ServicePort>,
    /// Whether all connections of one client machine go to the same task.
    pub has_affinity: bool,
    /// Whether clients connect to the tasks' machines, with no proxy between.
    pub is_headless: bool,
    /// Number of tasks that the job should have.
    pub count: u32,
    /// Tasks that run, by ascending index.
    pub endpoints: Vec<Endpoint>,
}

/// A port of a service.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServicePort {
    /// Name of the port in the job.
    pub name: String,
    /// Number at the service's address; `None`: proxies do not serve the port.
    pub number: Option<u16>,
    /// Number that every task has; `None`: each task is given one.
    pub fixed: Option<u16>,
    /// Number at every machine's own address, for clients outside of the cell.
    pub public: Option<u16>,
}

/// A running task of a service.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Endpoint {
    /// Index of the task in its job.
    pub index: u32,
    /// Number of the task's placement.
    pub incarnation: u64,
    /// Address of the task's machine.
    pub host: String,
    /// The task's own ports, by name.
    pub ports: BTreeMap<String, u16>,
    /// Whether the task passes its checks. A terminating task is no longer checked, and counts as serving.
    pub is_serving: bool,
    /// Whether the task was told to stop.
    pub is_terminating: bool,
    /// Whether the cell has lost sight of the task's machine.
    pub is_unsure: bool,
}

impl Endpoint {
    /// Returns whether the task serves, and is not about to go.
    #[must_use]
    pub const fn is_ready(&self) -> bool {
        self.is_serving && !self.is_terminating
    }
}

impl Service {
    /// Returns whether the service takes connections from outside of the cell.
    #[must_use]
    pub fn is_public(&self) -> bool {
        self.ports.iter().any(|port| port.public.is_some())
    }
}

/// Services of one user, by the names of their jobs.
type OfUser = BTreeMap<String, Arc<Service>>;

/// The services of a cell, or those of them that a follower asked for.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Directory {
    /// Name of the cell.
    pub cell: String,
    /// Index of the log entry as of which the directory holds.
    pub index: u64,
    /// Whether so many machines are silent that the master's own network is the likelier cause.
    pub is_mass_loss: bool,
    users: BTreeMap<String, Arc<OfUser>>,
}

impl Directory {
    /// Iterates over the services, by user and job.
    pub fn services(&self) -> impl Iterator<Item = &Arc<Service>> {
        self.users.values().flat_map(|jobs| jobs.values())
    }

    /// Returns the service that a job is.
    #[must_use]
    pub fn get(&self, user: &str, job: &str) -> Option<&Arc<Service>> {
        self.users.get(user)?.get(job)
    }

    /// Adds or replaces a service. Returns whether that changed anything.
    pub fn put(&mut self, service: Service) -> bool {
        let is_new = self.get(&service.user, &service.job).is_none_or(|old| **old != service);
        if is_new {
            let jobs = self.users.entry(service.user.clone()).or_default();
            Arc::make_mut(jobs).insert(service.job.clone(), Arc::new(service));
        }
        is_new
    }

    /// Removes a service, if it is there.
    pub fn remove(&mut self, user: &str, job: &str) {
        let Some(jobs) = self.users.get_mut(user) else { return };
        Arc::make_mut(jobs).remove(job);
        if jobs.is_empty() {
            self.users.remove(user);
        }
    }

    /// Returns the jobs behind each user and name that clients can ask for. A job has its own name and that of
    /// its service, as far as they are DNS labels.
    #[must_use]
    pub fn by_name(&self) -> BTreeMap<(&str, &str), Vec<&Service>> {
        let mut names: BTreeMap<(&str, &str), Vec<&Service>> = BTreeMap::new();
        for service in self.services() {
            let shared = Some(&service.name).filter(|name| **name != service.job);
            for name in shared.into_iter().chain([&service.job]).filter(|name| is_label(name)) {
                names.entry((&service.user, name)).or_default().push(service);
            }
        }
        names
    }

    /// Returns the tasks of these jobs that get traffic: the ready ones. Without any, those on silent machines
    /// and then those that are about to go are better than a refusal.
    #[must_use]
    pub fn in_traffic<'a>(&self, jobs: &[&'a Service]) -> Vec<(&'a Service, &'a Endpoint)> {
        let all = jobs.iter().flat_map(|&job| job.endpoints.iter().map(move |it| (job, it)));
        let serving = all.filter(|(_, it)| it.is_serving);
        let doubts = |it: &Endpoint| (it.is_terminating, it.is_unsure && !self.is_mass_loss);
        let least = serving.clone().map(|(_, it)| doubts(it)).min();
        serving.filter(|(_, it)| Some(doubts(it)) == least).collect()
    }
}
