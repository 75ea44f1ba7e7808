//! Divides a job among nodes.

use cell::{Bytes, Capacity, GpuRequest, MilliCpu, MilliGpu, Resources, Unstated};

/// Milli-CPU, RAM, milli-GPU and disk.
pub(super) type Amounts = [u64; 4];
const CPU: usize = 0;
const GPU: usize = 2;

#[inline]
fn amounts(node: &Capacity) -> Amounts {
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

/// The parts of a job: how many of each size.
pub(super) type Parts = [(u64, Amounts); 2];

/// Divides a job evenly. Cores and GPUs stay whole where every part gets one.
pub(super) fn evenly(job: Amounts, count: u64) -> Parts {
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
    [(more_count, more), (count - more_count, less)]
}

/// Divides a job of `count` nodes into larger and smaller parts, if too few nodes can hold even parts but the largest nodes
/// together can hold the job. Where two sizes are not enough, there are more parts than nodes, and they may share a node.
pub(super) fn on_unequal_nodes(
    job: Amounts,
    count: u64,
    sizes: &[(Capacity, u64)],
) -> Option<Parts> {
    let holds = |node: Amounts, part: Amounts| (0..4).all(|at| part[at] <= node[at]);
    let count_for = |part| {
        sizes
            .iter()
            .filter(|(node, _)| holds(amounts(node), part))
            .map(|(_, count)| count)
            .sum::<u64>()
    };
    let can_start = |[(large_count, large), (_, small)]: Parts| {
        count_for(large) >= large_count && count_for(small) >= count
    };
    let even = evenly(job, count);
    if sizes.len() < 2 || can_start(even) {
        return None;
    }

    // The smaller parts fill one size of node, and the nodes that could hold an even part share the rest.
    let [_, (_, even_part)] = even;
    let large_count =
        Some(count_for(even_part)).filter(|large_count| (1..count).contains(large_count))?;
    let small_count = count - large_count;
    let divisions = sizes.iter().rev().map(|(node, _)| {
        let small: Amounts = std::array::from_fn(|at| even_part[at].min(amounts(node)[at]));
        let large: Amounts =
            std::array::from_fn(|at| job[at].saturating_sub(small[at] * small_count) / large_count);
        [(large_count, large), (small_count, small)]
    });
    let of_two_sizes = divisions
        .filter(|[(_, large), _]| large[GPU].is_multiple_of(1000))
        .find(|&parts| can_start(parts));
    of_two_sizes.or_else(|| in_small_parts(job, count, sizes))
}

/// Divides a job into parts so small that they fill every size of node, if `node_count` nodes can hold them.
fn in_small_parts(job: Amounts, node_count: u64, sizes: &[(Capacity, u64)]) -> Option<Parts> {
    let lead = if job[GPU] > 0 { GPU } else { CPU };
    let common_divisor = |mut left: u64, mut right: u64| {
        while right > 0 {
            (left, right) = (right, left % right);
        }
        left
    };
    let step =
        sizes.iter().map(|(node, _)| amounts(node)[lead]).fold(job[lead], common_divisor).max(1000);
    let part_count = Some(job[lead].div_ceil(step)).filter(|&count| count > node_count)?;
    let parts @ [_, (_, part)] = evenly(job, part_count);

    let parts_on =
        |node| (0..4).filter_map(|at| amounts(node)[at].checked_div(part[at])).min().unwrap_or(0);
    let mut rooms: Vec<u64> = sizes
        .iter()
        .flat_map(|(node, count)| (0..node_count.min(*count)).map(|_| parts_on(node)))
        .collect();
    rooms.sort_unstable();
    let room = rooms
        .into_iter()
        .rev()
        .take(usize::try_from(node_count).ok()?)
        .fold(0, u64::saturating_add);
    (room >= part_count).then_some(parts)
}

/// Divides a job among the fewest nodes of one size: whole nodes, and one part for the rest, as the simulators of
/// Helios and Lucid do. A job that no node can take a part of stays whole.
pub(super) fn by_nodes(job: Amounts, sizes: &[(Capacity, u64)]) -> Parts {
    if sizes
        .iter()
        .any(|(node, _)| amounts(node).iter().zip(job).all(|(has, wanted)| wanted <= *has))
    {
        return [(1, job), (0, job)];
    }
    let choices = sizes.iter().filter_map(|(node, have)| {
        let count = count_on(job, amounts(node))?;
        Some((count > *have, count, amounts(node)))
    });
    let Some((_, count @ 2.., node)) = choices.min() else { return [(1, job), (0, job)] };
    let lead = [GPU, CPU, 1, 3]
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
    [
        (count - 1, whole),
        (1, std::array::from_fn(|at| job[at].saturating_sub(whole[at] * (count - 1)))),
    ]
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
            let count = parts[0].0 + parts[1].0;
            prop_assert_eq!(Some(count), count_on(job, amounts(&node)));
            for at in 0..4 {
                prop_assert!(parts.iter().all(|(count, part)| *count == 0 || part[at] <= amounts(&node)[at]));
                let sum: u64 = parts.iter().map(|(count, part)| count * part[at]).sum();
                prop_assert!(sum.abs_diff(job[at]) < count, "{parts:?}");
            }
        }
    }
}
