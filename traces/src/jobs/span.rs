//! Divides a job among nodes.

use cell::{Bytes, Capacity, GpuRequest, MilliCpu, MilliGpu, Resources, Unstated};

/// Milli-CPU, RAM, milli-GPU and disk.
pub(super) type Amounts = [u64; 4];
pub(super) const CPU: usize = 0;
pub(super) const RAM: usize = 1;
pub(super) const GPU: usize = 2;
pub(super) const DISK: usize = 3;

/// Sizes of machines, each with the number of such machines.
pub(super) type Sizes = [(Capacity, u64)];

#[inline]
pub(super) fn amounts(node: &Capacity) -> Amounts {
    [
        node.cpu.0,
        node.ram.0,
        u64::from(node.gpu_count) * 1000,
        node.disk.map_or(u64::MAX, |it| it.0),
    ]
}

/// Returns the number of such nodes that a job needs; `None` if they lack one of its resources.
fn count_on(job: Amounts, node: Amounts) -> Option<u64> {
    let needs = |at: usize| match (job[at], node[at]) {
        (0, _) => Some(1),
        (_, 0) => None,
        (wanted, has) => Some(wanted.div_ceil(has)),
    };
    (0..4).try_fold(1, |most, at| Some(needs(at)?.max(most)))
}

/// Equal parts of a job, each of which becomes a task.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Part {
    pub(super) count: u64,
    pub(super) each: Amounts,
}

impl Part {
    pub(super) fn count_all(parts: &[Self]) -> u64 {
        parts.iter().map(|part| part.count).sum()
    }

    pub(super) fn sum(parts: &[Self]) -> Amounts {
        std::array::from_fn(|resource| {
            parts.iter().map(|part| part.each[resource] * part.count).sum()
        })
    }

    pub(super) fn fits(&self, machine: &Capacity) -> bool {
        amounts(machine).into_iter().zip(self.each).all(|(has, wanted)| wanted <= has)
    }

    /// Counts the machines that are large enough for one such part.
    pub(super) fn holder_count(&self, sizes: &Sizes) -> u64 {
        sizes.iter().filter(|(size, _)| self.fits(size)).map(|(_, count)| count).sum()
    }
}

/// Divides a job evenly. Cores and GPUs stay whole where every part gets one.
pub(super) fn evenly(job: Amounts, count: u64) -> Vec<Part> {
    let lead = if job[GPU] > 0 { GPU } else { CPU };
    let step = |at: usize| match at {
        GPU => 1000,
        CPU if job[CPU].is_multiple_of(1000) && lead == CPU && job[CPU] >= 1000 * count => 1000,
        _ => 1,
    };
    let less: Amounts = std::array::from_fn(|at| job[at].div_ceil(step(at)) / count * step(at));
    let more_count = if step(lead) == 1 { 0 } else { job[lead].div_ceil(1000) % count };
    let mut more = less;
    more[lead] += step(lead);
    let parts =
        [Part { count: more_count, each: more }, Part { count: count - more_count, each: less }];
    parts.into_iter().filter(|part| part.count > 0).collect()
}

/// Divides a job among the fewest nodes of one size: whole nodes, and one part for the rest, as the simulators of
/// Helios and Lucid do. A job that no node can take a part of stays whole.
pub(super) fn by_nodes(job: Amounts, sizes: &Sizes) -> Vec<Part> {
    let undivided = Part { count: 1, each: job };
    if sizes.iter().any(|(node, _)| undivided.fits(node)) {
        return vec![undivided];
    }
    let choices = sizes.iter().filter_map(|(node, have)| {
        let count = count_on(job, amounts(node))?;
        Some((count > *have, count, amounts(node)))
    });
    let Some((_, count @ 2.., node)) = choices.min() else { return vec![undivided] };
    let lead = [GPU, CPU, RAM, DISK]
        .into_iter()
        .find(|&at| node[at] > 0 && job[at].div_ceil(node[at]) == count);
    let lead = lead.expect("one resource needs so many nodes");
    // Each resource goes in proportion, as far as the node has it and the last part can take the rest.
    let whole: Amounts = std::array::from_fn(|at| {
        let share = u128::from(job[at]) * u128::from(node[lead]) / u128::from(job[lead]);
        let least = job[at].saturating_sub(node[at]).div_ceil(count - 1);
        let share = u64::try_from(share).expect("less than the job").max(least).min(node[at]);
        if at == GPU { share.next_multiple_of(1000) } else { share }
    });
    if whole[GPU] * (count - 1) > job[GPU].next_multiple_of(1000) {
        return evenly(job, count);
    }
    let rest = std::array::from_fn(|at| job[at].saturating_sub(whole[at] * (count - 1)));
    vec![Part { count: count - 1, each: whole }, Part { count: 1, each: rest }]
}

/// Returns a task's limit. More than one GPU means whole ones.
#[inline]
pub(super) fn limit([cpu, ram, gpu, disk]: Amounts, has_ram: bool) -> Resources {
    let count = u32::try_from(gpu.div_ceil(1000)).unwrap_or(u32::MAX);
    Resources {
        cpu: MilliCpu(cpu),
        ram: Bytes(ram),
        disk: Bytes(disk),
        gpu: GpuRequest { count, milli_each: MilliGpu(gpu.min(1000)) },
        unstated: Unstated { cpu: false, ram: !has_ram },
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: proptest::test_runner::RngSeed::Fixed(1), ..Default::default() })]
        #[test]
        fn the_parts_fit_and_add_up(cores in 1..400_u64, ram in 0..4000_u64, gpus in 0..70_u64) {
            let node = Capacity { cpu: MilliCpu(48_000), ram: Bytes(376_000), disk: None, gpu_count: 8 };
            let job = [cores * 1000, ram * 1000, gpus * 1000, 0];
            let parts = by_nodes(job, &[(node.clone(), 100)]);
            let count = Part::count_all(&parts);
            prop_assert_eq!(Some(count), count_on(job, amounts(&node)));
            for (at, asked) in job.into_iter().enumerate() { prop_assert!(parts.iter().all(|part| part.each[at] <= amounts(&node)[at]));
                let sum: u64 = parts.iter().map(|part| part.count * part.each[at]).sum();
                prop_assert!(sum.abs_diff(asked) < count, "{parts:?}");
            }
        }
    }
}
