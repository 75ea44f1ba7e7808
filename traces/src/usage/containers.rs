//! The containers that samples belong to, and how the runs of a container that restarted become one series.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::samples::{Origin, Resource, Sample};

/// The longest time for which the series of a container that has ended may go on. Our choice: Prometheus repeats a last
/// value for five minutes, and a rate lasts for its window.
const STALE_US_MAX: i64 = 15 * 60 * 1_000_000;

/// A container of a subject. The default stands for the subject as a whole.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Container {
    name: Box<str>,
    /// Differs for each run of the container. It is empty unless the samples have cAdvisor's labels.
    cgroup: Box<str>,
}

/// The labels of a series, or the columns of a row, that have these names. A missing one is empty.
#[derive(Clone, Copy)]
pub(super) struct ContainerLabels<'a> {
    pub container: &'a str,
    /// In cAdvisor's series, the path of a cgroup.
    pub id: &'a str,
    /// In cAdvisor's series, the runtime's name of a container. A pod's sandbox has only this name, and a pod has none.
    pub name: &'a str,
}

impl From<ContainerLabels<'_>> for Container {
    fn from(ContainerLabels { container, id, name }: ContainerLabels<'_>) -> Self {
        if !id.starts_with('/') {
            return Self { name: container.into(), ..Self::default() };
        }
        let name = if container.is_empty() { name } else { container };
        Self { name: name.into(), cgroup: id.into() }
    }
}

/// The samples of one subject by their container.
pub(super) type Containers = BTreeMap<Container, Vec<Sample>>;

/// Puts the runs of each container into one series. Returns the samples that are left out because a later run had begun.
///
/// Runs that cannot be restarts keep all their samples, which then contradict each other.
pub(super) fn join_runs(containers: &mut Containers) -> Vec<Origin> {
    let mut runs_by_name: BTreeMap<Box<str>, Vec<Vec<Sample>>> = BTreeMap::new();
    for (container, samples) in std::mem::take(containers) {
        runs_by_name.entry(container.name).or_default().push(samples);
    }

    let mut stale = Vec::new();
    for (name, mut runs) in runs_by_name {
        let mut samples = Vec::new();
        if let [only] = &mut runs[..] {
            samples = std::mem::take(only);
        } else {
            for resource in Resource::ALL {
                stale.extend(add_runs(&runs, resource, &mut samples));
            }
            samples.sort_by_key(|sample| sample.origin);
        }
        containers.insert(Container { name, ..Container::default() }, samples);
    }
    stale
}

/// Adds the samples of one resource to `all`, each run until the next one begins. Returns those that are left out.
fn add_runs(runs: &[Vec<Sample>], resource: Resource, all: &mut Vec<Sample>) -> Vec<Origin> {
    let mut runs: Vec<Run> = runs.iter().filter_map(|run| Run::of(run, resource)).collect();
    runs.sort_by_key(|run| (run.first_us, run.last_us));

    let mut stale = Vec::new();
    for (position, run) in runs.iter().enumerate() {
        let next = runs.get(position + 1).filter(|next| next.may_be_restart_of(run));
        let end_us = next.map_or(i64::MAX, |next| next.first_us);
        for sample in &run.samples {
            if sample.time_us < end_us {
                all.push(*sample);
            } else {
                stale.push(sample.origin);
            }
        }
    }
    stale
}

/// The samples of one resource in one run of a container.
struct Run {
    samples: Vec<Sample>,
    first_us: i64,
    last_us: i64,
}

impl Run {
    fn of(samples: &[Sample], resource: Resource) -> Option<Self> {
        let samples = Sample::all_with_only(samples, resource);
        let times_us = || samples.iter().map(|sample| sample.time_us);
        Some(Self { first_us: times_us().min()?, last_us: times_us().max()?, samples })
    }

    /// Whether this run follows one that began no later. Two pods of one name, or two copies of a series, do not.
    fn may_be_restart_of(&self, earlier: &Self) -> bool {
        let is_later = self.last_us > earlier.last_us
            || self.last_us == earlier.last_us && self.first_us > earlier.first_us;
        is_later && earlier.last_us - self.first_us <= STALE_US_MAX
    }
}
