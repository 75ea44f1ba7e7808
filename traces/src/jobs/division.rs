//! Chooses how a job is divided into tasks that fit its machines.

use std::cmp::Reverse;

use cell::Capacity;

use super::mixed_nodes::WholeNodes;
use super::read::JobRow;
use super::span::{self, Amounts, CPU, GPU, Part, Sizes};
use super::unequal_nodes;

/// Divides the jobs of one table.
pub(super) struct Divider {
    /// Whether a job that is larger than a node spans nodes.
    pub(super) spans: bool,
    /// Whether it does so even if it states its nodes, or if only its memory or disk is too large.
    pub(super) splits_all: bool,
    pub(super) whole_nodes: WholeNodes,
}

pub(super) struct Division {
    pub(super) parts: Vec<Part>,
    pub(super) adjustment: Option<Adjustment>,
}

/// What happens to a job that fits nodes with several GPU types, but not the machines that they became.
#[derive(Clone, Copy)]
pub(super) enum Adjustment {
    /// It runs on more machines than it had nodes.
    Spread,
    /// It gets only the cores, memory and disk that its machines have.
    Reduced,
}

impl Divider {
    /// Divides the `request` of a job among machines of some sizes.
    pub(super) fn divide(&self, job: &JobRow, request: Amounts, sizes: &Sizes) -> Division {
        let parts = self.among_nodes(job, request, sizes);
        self.adjusted(job, request, &parts, sizes).unwrap_or(Division { parts, adjustment: None })
    }

    fn among_nodes(&self, job: &JobRow, request: Amounts, sizes: &Sizes) -> Vec<Part> {
        if job.nodes > 1 {
            let even = span::evenly(request, job.nodes.into());
            if can_start(&even, sizes) {
                return even;
            }
            if let Some(uneven) = unequal_nodes::among(request, job.nodes.into(), sizes) {
                return uneven;
            }
            let is_one = |part: &Part| Part::count_all(&span::by_nodes(part.each, sizes)) == 1;
            if !self.splits_all || even.iter().all(is_one) {
                return even;
            }
        }
        let devices = Part { count: 1, each: [request[CPU], 0, request[GPU], 0] };
        let may_split = self.splits_all || !job.states_nodes && devices.holder_count(sizes) == 0;
        span::by_nodes(request, if self.spans && may_split { sizes } else { &[] })
    }

    /// Returns another division if the `usual` one suffers from nodes that were divided by GPU type.
    fn adjusted(
        &self,
        job: &JobRow,
        request: Amounts,
        usual: &[Part],
        sizes: &Sizes,
    ) -> Option<Division> {
        // `components` has made heterogeneous jobs fit as a whole.
        if job.is_component || !sizes.iter().any(|(size, _)| self.whole_nodes.contains_key(size)) {
            return None;
        }
        let undivided = Vec::from_iter(
            sizes.iter().map(|(size, count)| (self.with_cores_of_its_node(size), *count)),
        );
        let on_nodes = self.among_nodes(job, request, &undivided);
        // One ordinary node must not become the only place for jobs that many divided nodes could run.
        let loses_most_machines = on_nodes
            .iter()
            .any(|part| part.holder_count(sizes) * 2 < part.holder_count(&undivided));
        if can_start(usual, sizes) && !loses_most_machines {
            return None;
        }

        // All tasks of a job share its constraints, so a job for one type cannot borrow the cores next to another type.
        // Spreading would also make one gang of independent tasks.
        let may_spread = job.tasks == 1 && job.bounds.is_none() && job.service == 0;
        let spread = || {
            let divided = Vec::from_iter(
                sizes.iter().filter(|(size, _)| self.whole_nodes.contains_key(size)).cloned(),
            );
            let parts = [&divided[..], sizes]
                .into_iter()
                .find_map(|sizes| unequal_nodes::among_few(request, job.nodes.into(), sizes))?;
            (Part::count_all(&parts) > 1)
                .then_some(Division { parts, adjustment: Some(Adjustment::Spread) })
        };
        if may_spread && job.gpu_type.is_none() {
            return spread();
        }
        let on_nodes = match can_start(&on_nodes, &undivided) {
            true => on_nodes,
            false => unequal_nodes::among_few(request, job.nodes.into(), &undivided)
                .filter(|_| may_spread)?,
        };
        let parts = self.reduced(&on_nodes, sizes);
        // Dividing again may round away a unit for each part.
        let mut losses = Part::sum(&on_nodes)
            .into_iter()
            .zip(Part::sum(&parts))
            .map(|(asked, given)| asked.saturating_sub(given));
        let adjustment =
            losses.any(|loss| loss >= Part::count_all(&parts)).then_some(Adjustment::Reduced);
        Some(Division { parts, adjustment })
    }

    /// Returns the size that a machine would have with its own GPUs, and all other resources of its node.
    fn with_cores_of_its_node(&self, size: &Capacity) -> Capacity {
        Capacity { gpu_count: size.gpu_count, ..self.whole_nodes.get(size).unwrap_or(size).clone() }
    }

    /// Shrinks parts until the job can start, and each part fits half of the machines whose nodes could run it.
    fn reduced(&self, parts: &[Part], sizes: &Sizes) -> Vec<Part> {
        let reduce = |&(mut part): &Part| {
            let mut candidates = Vec::from_iter(
                sizes.iter().filter(|(size, _)| part.fits(&self.with_cores_of_its_node(size))),
            );
            candidates.sort_by_key(|(size, _)| Reverse((part.fits(size), span::amounts(size))));
            let candidate_count: u64 = candidates.iter().map(|(_, count)| count).sum();
            let mut wanted_count = candidate_count.div_ceil(2).max(Part::count_all(parts));
            for (size, count) in candidates {
                if wanted_count > 0 {
                    part.each = std::array::from_fn(|resource| {
                        part.each[resource].min(span::amounts(size)[resource])
                    });
                }
                wanted_count = wanted_count.saturating_sub(*count);
            }
            part
        };
        let parts: Vec<Part> = parts.iter().map(reduce).collect();
        // Parts that shrank in different resources could take each other's machines.
        let sum = Part::sum(&parts);
        (parts.len() > 1)
            .then(|| unequal_nodes::among(sum, Part::count_all(&parts), sizes))
            .flatten()
            .unwrap_or(parts)
    }
}

/// Whether there is a machine for each part, after the parts that are at least as large have taken theirs.
fn can_start(parts: &[Part], sizes: &Sizes) -> bool {
    parts.iter().all(|part| {
        let rivals = parts
            .iter()
            .filter(|other| (0..4).all(|resource| other.each[resource] >= part.each[resource]));
        part.holder_count(sizes) >= rivals.map(|other| other.count).sum()
    })
}
