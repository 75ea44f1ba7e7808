//! The smallest cluster that a table of jobs shows: `--cluster infer`.
//!
//! If the jobs name their nodes, each node gets the most CPUs and GPUs that were in use on it at once, and the partitions,
//! features and GPU types of its jobs.
//! Otherwise all nodes are as large as the largest part of a job, and as many as the peak needs. Nodes that stayed
//! idle are not seen. Memory is left out: jobs rarely fill it, so its peak would constrain what the real nodes did not.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use cell::host_list::expand_host_list;
use cell::{Capacity, Machine, MilliCpu};
use traces_model::submissions::{Run, TASK_COUNT_MAX};
use traces_tables::rows::items;
use warnings::Note;

use super::read::{JobRow, Jobs};
use crate::machines::{COUNT_MAX, add_alike, add_node, features, gpu_types, join_partition};

/// GPUs of a node, where nothing else tells: those of the usual servers.
const GPUS_OF_A_NODE: u64 = 8;

/// Most sizes of machine in a message.
const SIZE_COUNT_MAX: usize = 6;

/// Milli-CPU and milli-GPU.
type Amounts = [u64; 2];

pub(super) struct Inferred {
    pub(super) machines: Vec<Machine>,
    /// Whether they were inferred from the nodes that the jobs name, and not only from their sizes.
    has_node_names: bool,
    /// Whether the schedule is a recorded one, which needed at least these. Otherwise it is one in which nobody waits.
    pub(super) is_least: bool,
}

/// Uses of some machines over time.
#[derive(Default)]
struct Uses(Vec<(u64, bool, Amounts)>);

impl Uses {
    fn add(&mut self, job: &JobRow, amounts: Amounts) {
        let from = job.start.or(job.submit).unwrap_or_default();
        let length = job.duration.unwrap_or(if job.run() == Run::Endless { u64::MAX } else { 0 });
        self.0
            .extend([(from, true, amounts), (from.saturating_add(length.max(1)), false, amounts)]);
    }

    fn peak(mut self) -> Amounts {
        // What ends at a time leaves before anything begins then.
        self.0.sort_unstable();
        let (mut now, mut peak) = ([0_u64; 2], [0; 2]);
        for (_, begins, amounts) in self.0 {
            let step = if begins { u64::saturating_add } else { u64::saturating_sub };
            now = [0, 1].map(|at| step(now[at], amounts[at]));
            peak = [0, 1].map(|at| peak[at].max(now[at]));
        }
        peak
    }
}

/// Returns what a whole job takes. Without CPUs and GPUs, that is a core on each node.
fn amounts(job: &JobRow) -> Amounts {
    let cpu = job.milli_cpu.unwrap_or(if job.milli_gpu > 0 {
        job.milli_gpu
    } else {
        1000 * u64::from(job.nodes)
    });
    [cpu, job.milli_gpu].map(|it| it.saturating_mul(job.tasks.into()))
}

fn capacity([cpu, gpu]: Amounts) -> Capacity {
    let gpu_count = u32::try_from(gpu.div_ceil(1000)).unwrap_or(u32::MAX);
    Capacity {
        cpu: MilliCpu(cpu.div_ceil(1000).max(1).saturating_mul(1000)),
        gpu_count,
        ..Capacity::default()
    }
}

impl Inferred {
    /// The error completes a sentence about the table.
    pub(super) fn of(jobs: &Jobs) -> Result<Self, String> {
        let ran = || jobs.rows.iter().filter(|it| it.run() != Run::Never);
        let ran_count = ran().count();
        if ran_count == 0 {
            return Err("has no job that ran".to_owned());
        } else if ran().any(|it| it.steps.is_some()) {
            return Err("has work in steps, and no run times".to_owned());
        }
        let is_least = ran().any(|it| it.start.is_some());
        if ran().filter(|it| it.hosts > 0).count() * 10 >= ran_count * 9 {
            return Ok(Self { machines: named(jobs, ran())?, has_node_names: true, is_least });
        }
        let (mut uses, mut size, mut count) = (Uses::default(), [1000, 0], 1);
        for job in ran() {
            let job = &*job;
            let all = amounts(job);
            let least = u64::from(job.nodes.max(job.tasks));
            let parts = if job.nodes > 1 {
                least
            } else {
                least.max(all[1].div_ceil(1000 * GPUS_OF_A_NODE))
            };
            size = [0, 1].map(|at| size[at].max(all[at].div_ceil(parts).next_multiple_of(1000)));
            count = count.max(job.nodes.into());
            uses.add(job, all);
        }
        let needed =
            uses.peak().into_iter().zip(size).map(|(peak, size)| peak.div_ceil(size.max(1)));
        let mut machines = Vec::new();
        let count = needed.fold(count, u64::max);
        add_alike(
            &mut machines,
            count,
            &Machine { capacity: capacity(size), ..Machine::default() },
        )?;
        Ok(Self { machines, has_node_names: false, is_least })
    }

    /// Says what was inferred.
    pub(super) fn note(&self) -> Note {
        let Sizes { commonest, other_node_count } = self.sizes();
        Note::InferredCluster {
            cluster: commonest,
            other_node_count,
            has_node_names: self.has_node_names,
            is_lower_bound: self.is_least,
        }
    }

    /// Returns what the machines were inferred from, for an error.
    pub(super) const fn evidence(&self) -> &'static str {
        if self.has_node_names {
            "the peak of each node that its jobs name"
        } else {
            "its largest job and its peak, since it names no nodes"
        }
    }

    /// Returns the sizes of the machines, for an error.
    pub(super) fn written(&self) -> String {
        match self.sizes() {
            Sizes { commonest, other_node_count: 0 } => commonest,
            Sizes { commonest, other_node_count } => {
                format!("{commonest} and {other_node_count} other nodes")
            }
        }
    }

    fn sizes(&self) -> Sizes {
        let mut counts: BTreeMap<&Capacity, usize> = BTreeMap::new();
        self.machines.iter().for_each(|it| *counts.entry(&it.capacity).or_default() += 1);
        let mut sizes = Vec::from_iter(counts);
        sizes.sort_by_key(|it| std::cmp::Reverse(it.1));
        let (named, others) = sizes.split_at(sizes.len().min(SIZE_COUNT_MAX));
        let group = |(size, count): &(&Capacity, usize)| match size.gpu_count {
            0 => format!("{count}:cpu={}", size.cpu.0.div_ceil(1000)),
            gpus => format!("{count}:cpu={},gpu={gpus}", size.cpu.0.div_ceil(1000)),
        };
        Sizes {
            commonest: named.iter().map(group).collect::<Vec<_>>().join(","),
            other_node_count: others.iter().map(|(_, count)| count).sum(),
        }
    }
}

/// The sizes of some machines.
struct Sizes {
    /// The commonest sizes, as `--cluster` takes them.
    commonest: String,
    other_node_count: usize,
}

/// What the jobs on one node show of it.
#[derive(Default)]
struct SeenNode {
    uses: Uses,
    /// The numbers of their partitions and features.
    kinds: BTreeSet<[u32; 2]>,
    gpu_requests: BTreeSet<Box<str>>,
}

/// Gives a node the types that its jobs asked for. A request for one of several adds nothing if the node has one already.
fn add_gpu_types(node: &mut Machine, requests: &BTreeSet<Box<str>>) {
    let types_in =
        |request| Vec::from_iter(items(request).filter(|name| *name != gpu_types::NO_GPUS));
    let mut requests = Vec::from_iter(requests.iter().map(Box::as_ref).map(types_in));
    requests.sort_by_key(Vec::len);
    for types in requests {
        if !gpu_types::of(node).any(|known| types.contains(&known)) {
            types.into_iter().for_each(|name| gpu_types::add(node, name));
        }
    }
}

fn named<'a>(
    jobs: &Jobs,
    ran: impl Iterator<Item = Cow<'a, JobRow>>,
) -> Result<Vec<Machine>, String> {
    let mut nodes: BTreeMap<String, SeenNode> = BTreeMap::new();
    let mut use_count = 0;
    for job in ran.filter(|it| it.hosts > 0) {
        let job = &*job;
        let list = &jobs.hosts.all[job.hosts as usize];
        let hosts = expand_host_list(list)
            .map_err(|error| format!("has a value in line {} that {error}", job.line))?;
        let share = amounts(job).map(|it| it / hosts.len() as u64);
        use_count += hosts.len() as u64;
        for host in hosts {
            let SeenNode { uses, kinds, gpu_requests } = nodes.entry(host).or_default();
            uses.add(job, share);
            kinds.insert([job.partition, job.features]);
            gpu_requests.extend(job.gpu_type.clone().filter(|_| job.milli_gpu > 0));
        }
        if use_count > TASK_COUNT_MAX || nodes.len() as u64 > COUNT_MAX {
            return Err("names too many nodes".to_owned());
        }
    }
    let mut machines = Vec::new();
    for (name, SeenNode { uses, kinds, gpu_requests }) in nodes {
        let mut machine = Machine { name, capacity: capacity(uses.peak()), ..Machine::default() };
        for [partition, wanted] in kinds.into_iter().map(|it| it.map(|it| it as usize)) {
            if partition > 0 && jobs.partitions.all.len() > 2 {
                join_partition(&mut machine, &jobs.partitions.all[partition]);
            }
            features::add(&mut machine, &jobs.features.all[wanted]);
        }
        add_gpu_types(&mut machine, &gpu_requests);
        add_node(&mut machines, machine)?;
    }
    Ok(machines)
}
