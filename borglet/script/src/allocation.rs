//! Decides which nodes, ranks and GPUs a job step gets.
//!
//! A step goes to the nodes and GPUs that the running steps use least. `queue` decides when a step starts.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::syntax::even_shares;

/// The options of `srun` that bear on a step's resources.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StepRequest {
    pub process_count: Option<u32>,
    /// The number of processes if no option determines it: `SLURM_NTASKS`.
    pub default_process_count: Option<u32>,
    pub processes_per_node: Option<u32>,
    pub node_count: Option<u32>,
    pub cpus_per_process: Option<u32>,
    pub gpus: Option<GpuRequest>,
    pub required_nodes: Vec<String>,
    pub excluded_nodes: Vec<String>,
    /// The index of the first node to use.
    pub first_node: Option<usize>,
    /// Whether ranks are dealt to the nodes in turn, instead of in blocks.
    pub is_cyclic: bool,
    pub sharing: Sharing,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum GpuRequest {
    InAll(u32),
    PerNode(u32),
    PerProcess(u32),
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Sharing {
    /// The step may come to share its cores and GPUs with any other step.
    #[default]
    Shared,
    /// The step never shares its cores and GPUs with another exclusive step.
    Exclusive,
}

/// The running steps whose cores and GPUs a new step must not get.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Avoiding {
    /// All steps that hold their resources, which are those without `--overlap`.
    Holders,
    /// Only what the step's [`Sharing`] rules out.
    Minimum,
}

/// How a step treats other steps.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Claim {
    pub avoiding: Avoiding,
    /// Whether later steps wait for this step's cores and GPUs.
    pub holds_resources: bool,
}

/// The running steps that count as users of a core or a GPU.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Rivals {
    All,
    Holders,
    Exclusive,
}

/// A step that may start.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Step {
    pub id: u32,
    pub parts: Vec<Part>,
    pub job_node_count: usize,
    /// Whether each node has its own copy of the script, whose `srun` starts that node's part.
    pub is_started_by_each_node: bool,
}

/// What a step has on one node.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Part {
    /// The index of the node in the job.
    pub node: usize,
    pub name: String,
    pub ranks: Vec<u32>,
    pub cpus: u64,
    /// The GPUs, counted from 0 among those that the job has on the node.
    pub gpus: Vec<u32>,
}

#[derive(Debug)]
struct Running {
    parts: Vec<Part>,
    sharing: Sharing,
    holds_resources: bool,
}

/// The resources of a job, and the steps that use them.
#[derive(Debug, Default)]
pub(crate) struct Allocator {
    nodes: Vec<String>,
    cpus_per_node: u32,
    gpus_per_node: u32,
    is_on_each_node: bool,
    next_id: u32,
    running: BTreeMap<u32, Running>,
}

impl Allocator {
    pub(crate) fn new(nodes: Vec<String>, settings: &crate::Settings) -> Self {
        Self {
            is_on_each_node: nodes.len() > 1
                && settings.runs_on == cell::spec::script::ScriptOn::Each,
            nodes,
            cpus_per_node: settings.cpus_per_node,
            gpus_per_node: settings.gpus_per_node,
            ..Self::default()
        }
    }

    /// Gives a step its resources; `None` if it has to wait for the end of another step.
    pub(crate) fn begin(
        &mut self,
        request: &StepRequest,
        Claim { avoiding, holds_resources }: Claim,
    ) -> Result<Option<Step>, String> {
        let rivals = match (avoiding, request.sharing) {
            (Avoiding::Holders, _) => Rivals::Holders,
            (Avoiding::Minimum, Sharing::Exclusive) => Rivals::Exclusive,
            (Avoiding::Minimum, Sharing::Shared) => Rivals::All,
        };
        let parts = self.parts(request, rivals)?;
        if rivals != Rivals::All && !parts.iter().all(|part| self.is_free(part, rivals)) {
            return Ok(None);
        }
        let id = self.next_id;
        self.next_id += 1;
        // The copies of a script cannot see each other's steps, and must still agree on the nodes.
        if !self.is_on_each_node {
            let running =
                Running { parts: parts.clone(), sharing: request.sharing, holds_resources };
            self.running.insert(id, running);
        }
        Ok(Some(Step {
            id,
            parts,
            job_node_count: self.nodes.len(),
            is_started_by_each_node: self.is_on_each_node,
        }))
    }

    pub(crate) fn end(&mut self, id: u32) {
        self.running.remove(&id);
    }

    /// Iterates over the parts of the running steps on a node.
    fn rival_parts(&self, node: usize, rivals: Rivals) -> impl Iterator<Item = &Part> {
        let steps = self.running.values().filter(move |step| match rivals {
            Rivals::All => true,
            Rivals::Holders => step.holds_resources || step.sharing == Sharing::Exclusive,
            Rivals::Exclusive => step.sharing == Sharing::Exclusive,
        });
        steps.flat_map(|step| &step.parts).filter(move |part| part.node == node)
    }

    /// Returns whether a part's cores and GPUs are free. A part that is larger than its node gets the node to itself.
    fn is_free(&self, part: &Part, rivals: Rivals) -> bool {
        let rivals = || self.rival_parts(part.node, rivals);
        let used_cpus: u64 = rivals().map(|rival| rival.cpus).sum();
        (used_cpus == 0 || used_cpus + part.cpus <= self.cpus_per_node.into())
            && !rivals().flat_map(|rival| &rival.gpus).any(|gpu| part.gpus.contains(gpu))
    }

    /// Returns the nodes that a step may use: first the required ones, and then the least used.
    fn candidates(&self, request: &StepRequest, rivals: Rivals) -> Result<Vec<usize>, String> {
        let mut nodes: Vec<usize> = (request.first_node.unwrap_or(0)..self.nodes.len()).collect();
        nodes.retain(|&node| !request.excluded_nodes.contains(&self.nodes[node]));
        if let Some(name) = request
            .required_nodes
            .iter()
            .find(|name| nodes.iter().all(|&node| self.nodes[node] != **name))
        {
            return Err(format!(
                "the step cannot use the node {name}; the job has {}",
                self.nodes.join(",")
            ));
        }
        if request.first_node.is_none() {
            nodes.sort_by_cached_key(|&node| {
                let rivals = || self.rival_parts(node, rivals);
                let used_gpus =
                    request.gpus.map(|_| rivals().map(|rival| rival.gpus.len()).sum::<usize>());
                (used_gpus, rivals().map(|rival| rival.cpus).sum::<u64>())
            });
        }
        nodes.sort_by_key(|&node| !request.required_nodes.contains(&self.nodes[node]));
        Ok(nodes)
    }

    fn parts(&self, request: &StepRequest, rivals: Rivals) -> Result<Vec<Part>, String> {
        let mut nodes = self.candidates(request, rivals)?;
        let node_count =
            request.node_count.unwrap_or(u32::try_from(nodes.len()).unwrap_or(u32::MAX)).max(1);
        if node_count as usize > nodes.len() {
            return Err(format!(
                "the step asks for more nodes ({node_count}) than the job has for it ({})",
                nodes.len()
            ));
        }
        let most = request.processes_per_node.map(|each| each.saturating_mul(node_count));
        let process_count =
            request.process_count.or(most).or(request.default_process_count).unwrap_or(node_count);
        let node_count = node_count.min(process_count);
        nodes.truncate(node_count as usize);
        nodes.sort_unstable();

        let mut parts = Vec::new();
        let mut next_rank = 0;
        for ((position, node), count) in
            (0..).zip(nodes).zip(even_shares(process_count, node_count))
        {
            let rank = |local: u32| {
                if request.is_cyclic { position + local * node_count } else { next_rank + local }
            };
            let gpu_count = match request.gpus {
                None => 0,
                Some(GpuRequest::InAll(gpus)) => gpus.div_ceil(node_count),
                Some(GpuRequest::PerNode(gpus)) => gpus,
                // More processes than the job has planned for share its GPUs.
                Some(GpuRequest::PerProcess(gpus)) => {
                    gpus.saturating_mul(count).min(self.gpus_per_node).max(gpus)
                }
            };
            parts.push(Part {
                node,
                name: self.nodes[node].clone(),
                ranks: (0..count).map(rank).collect(),
                cpus: u64::from(count) * u64::from(request.cpus_per_process.unwrap_or(1)),
                gpus: self.least_used_gpus(node, gpu_count, rivals)?,
            });
            next_rank += count;
        }
        Ok(parts)
    }

    fn least_used_gpus(&self, node: usize, count: u32, rivals: Rivals) -> Result<Vec<u32>, String> {
        if count > self.gpus_per_node {
            return Err(format!(
                "the step asks for more GPUs per node ({count}) than the job has ({})",
                self.gpus_per_node
            ));
        }
        let mut gpus: Vec<u32> = (0..self.gpus_per_node).collect();
        gpus.sort_by_cached_key(|gpu| {
            self.rival_parts(node, rivals).filter(|rival| rival.gpus.contains(gpu)).count()
        });
        gpus.truncate(count as usize);
        gpus.sort_unstable();
        Ok(gpus)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const OVERLAPPING: Claim = Claim { avoiding: Avoiding::Minimum, holds_resources: false };

    impl Allocator {
        /// Returns a job whose nodes `a` and `b` have four cores and two GPUs each.
        pub(crate) fn two_nodes() -> Self {
            Self {
                nodes: vec!["a".to_owned(), "b".to_owned()],
                cpus_per_node: 4,
                gpus_per_node: 2,
                ..Self::default()
            }
        }
    }

    /// Begins a step, and returns its first node with the GPUs there.
    fn begin(allocator: &mut Allocator, request: &StepRequest) -> Option<String> {
        allocator
            .begin(request, OVERLAPPING)
            .unwrap()
            .map(|step| format!("{}{:?}", step.parts[0].name, step.parts[0].gpus))
    }

    #[test]
    fn exclusive_steps_get_a_gpu_each_and_then_wait_while_overlapping_steps_do_not() {
        let shared = StepRequest {
            process_count: Some(1),
            gpus: Some(GpuRequest::PerNode(1)),
            ..StepRequest::default()
        };
        let exclusive = StepRequest { sharing: Sharing::Exclusive, ..shared.clone() };
        let mut allocator = Allocator::two_nodes();
        let places: Vec<String> = (0..9).map_while(|_| begin(&mut allocator, &exclusive)).collect();
        assert_eq!(places, ["a[0]", "b[0]", "a[1]", "b[1]"]);
        allocator.end(1);
        assert_eq!(begin(&mut allocator, &shared).unwrap(), "b[0]");
        assert_eq!(begin(&mut allocator, &exclusive).unwrap(), "b[0]");
        assert!(begin(&mut allocator, &shared).is_some());
    }

    #[test]
    fn an_exclusive_step_that_is_larger_than_its_nodes_runs_alone() {
        let large = StepRequest {
            process_count: Some(20),
            sharing: Sharing::Exclusive,
            ..StepRequest::default()
        };
        let mut allocator = Allocator::two_nodes();
        assert!(begin(&mut allocator, &large).is_some());
        assert!(begin(&mut allocator, &large).is_none());
    }

    #[test]
    fn a_step_gets_nothing_that_the_job_does_not_have() {
        let none = StepRequest::default;
        for (request, problem) in [
            (StepRequest { node_count: Some(3), ..none() }, "more nodes (3)"),
            (StepRequest { first_node: Some(7), ..none() }, "more nodes (1)"),
            (StepRequest { required_nodes: vec!["c".to_owned()], ..none() }, "the job has a,b"),
            (StepRequest { gpus: Some(GpuRequest::InAll(5)), ..none() }, "more GPUs per node (3)"),
        ] {
            assert!(
                Allocator::two_nodes().begin(&request, OVERLAPPING).unwrap_err().contains(problem),
                "{request:?}"
            );
        }
    }
}
