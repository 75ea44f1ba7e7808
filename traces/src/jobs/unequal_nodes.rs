//! Divides a job among nodes of which some are too small for an even part.
//!
//! Each resource rises to one level on all chosen nodes, or fills a node that has less (water-filling). A part then fits the
//! node of another part only if that part is at least as large. So any policy that places the largest parts first can start
//! the job on idle nodes.

use std::cmp::Reverse;

use super::span::{Amounts, CPU, DISK, GPU, Part, RAM, Sizes, amounts};

/// Divides a job among exactly `node_count` nodes, the largest parts first; `None` if no such nodes are found.
pub(super) fn among(job: Amounts, node_count: u64, sizes: &Sizes) -> Option<Vec<Part>> {
    let job = with_whole_gpus(job);
    let by_one_resource = [GPU, CPU, RAM, DISK].into_iter().filter(|&resource| job[resource] > 0);
    let mut choices = by_one_resource
        .map(|resource| largest(resource, node_count, sizes))
        .chain(std::iter::once_with(|| complementary(job, node_count, sizes)));
    let nodes = choices.find(|nodes| {
        Part::count_all(nodes) == node_count
            && (0..4).all(|resource| sum_up_to(u64::MAX, resource, nodes) >= job[resource])
    })?;
    Some(fill(job, nodes))
}

/// Divides a job among few nodes, and at least `least_count`.
pub(super) fn among_few(job: Amounts, least_count: u64, sizes: &Sizes) -> Option<Vec<Part>> {
    let node_count: u64 = sizes.iter().map(|(_, count)| count).sum();
    let too_few = last_where(least_count.saturating_sub(1), node_count, |count| {
        among(job, count, sizes).is_none()
    });
    among(job, too_few + 1, sizes)
}

fn with_whole_gpus(mut job: Amounts) -> Amounts {
    job[GPU] = job[GPU].next_multiple_of(1000);
    job
}

/// Bisects for the last number up to `high` for which something holds. It is taken to hold for `low`.
fn last_where(mut low: u64, mut high: u64, holds: impl Fn(u64) -> bool) -> u64 {
    while low < high {
        let middle = low + (high - low).div_ceil(2);
        if holds(middle) { low = middle } else { high = middle - 1 }
    }
    low
}

/// Returns the nodes with the most of a resource, each as a part that fills it.
fn largest(resource: usize, mut node_count: u64, sizes: &Sizes) -> Vec<Part> {
    let mut nodes: Vec<Part> =
        sizes.iter().map(|(size, count)| Part { count: *count, each: amounts(size) }).collect();
    nodes.sort_by_key(|node| Reverse((node.each[resource], node.each)));
    for node in &mut nodes {
        node.count = node.count.min(node_count);
        node_count -= node.count;
    }
    nodes
}

/// Chooses nodes one by one, each for the resources that the job still lacks most. This finds one node with many cores and
/// one with many GPUs for a job that needs both.
fn complementary(job: Amounts, node_count: u64, sizes: &Sizes) -> Vec<Part> {
    let mut nodes: Vec<Part> =
        sizes.iter().map(|(size, _)| Part { count: 0, each: amounts(size) }).collect();
    let mut lacking = job;
    for _ in 0..node_count {
        let lacking_after = |node: &Part| -> Amounts {
            std::array::from_fn(|resource| lacking[resource].saturating_sub(node.each[resource]))
        };
        let distance = |node: &Part| -> f64 {
            lacking_after(node)
                .into_iter()
                .zip(job)
                .map(|(left, all)| (left as f64 / all.max(1) as f64).powi(2))
                .sum()
        };
        let available =
            nodes.iter_mut().zip(sizes).filter(|(node, (_, count))| node.count < *count);
        let Some(best) = available
            .map(|(node, _)| node)
            .min_by(|one, other| distance(one).total_cmp(&distance(other)))
        else {
            break;
        };
        best.count += 1;
        lacking = lacking_after(best);
    }
    nodes
}

/// Adds up a resource of the nodes, but no more than `level` of each.
fn sum_up_to(level: u64, resource: usize, nodes: &[Part]) -> u64 {
    nodes
        .iter()
        .map(|node| node.each[resource].min(level).saturating_mul(node.count))
        .fold(0, u64::saturating_add)
}

fn fill(job: Amounts, nodes: Vec<Part>) -> Vec<Part> {
    let levels: Amounts = std::array::from_fn(|resource| {
        let step = if resource == GPU { 1000 } else { 1 };
        step * last_where(0, job[resource] / step, |steps| {
            sum_up_to(steps * step, resource, &nodes) <= job[resource]
        })
    });
    // GPUs stay whole, so some nodes get one above the level.
    let mut gpus_left = (job[GPU] - sum_up_to(levels[GPU], GPU, &nodes)) / 1000;
    let mut parts = Vec::new();
    for node in nodes {
        let each: Amounts =
            std::array::from_fn(|resource| node.each[resource].min(levels[resource]));
        let mut larger = Part {
            count: if node.each[GPU] > levels[GPU] { node.count.min(gpus_left) } else { 0 },
            each,
        };
        larger.each[GPU] += 1000;
        gpus_left -= larger.count;
        parts.extend([larger, Part { count: node.count - larger.count, each }]);
    }
    parts.retain(|part| part.count > 0);
    parts.sort_by_key(|part| Reverse([CPU, RAM, DISK, GPU].map(|resource| part.each[resource])));
    parts
}

#[cfg(test)]
mod tests {
    use cell::{Bytes, Capacity, MilliCpu};
    use proptest::prelude::*;

    use super::*;

    fn size(cores: u64, ram: u64, gpu_count: u32) -> Capacity {
        Capacity { cpu: MilliCpu(cores * 1000), ram: Bytes(ram), disk: None, gpu_count }
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: proptest::test_runner::RngSeed::Fixed(1), ..Default::default() })]
        #[test]
        fn the_parts_add_up_and_start_in_any_order_of_the_nodes(
            nodes in prop::collection::vec((1..5_u64, 1..5_u64, 0..9_u32), 2..7),
            percents in [30..=100_u64, 30..=100, 30..=100],
        ) {
            let mut sizes = Vec::from_iter(nodes.iter().map(|&(cores, ram, gpus)| (size(cores * 16, ram << 30, gpus), 1)));
            let share = |resource: usize| sizes.iter().map(|(size, _)| amounts(size)[resource]).sum::<u64>() * percents[resource] / 100;
            let job = with_whole_gpus([share(CPU), share(RAM), share(GPU), 0]);
            let parts = among(job, nodes.len() as u64, &sizes).unwrap();
            for resource in [CPU, RAM, GPU] {
                prop_assert!(job[resource] - sum_up_to(u64::MAX, resource, &parts) < nodes.len() as u64);
            }
            for part in parts.iter().flat_map(|part| (0..part.count).map(move |_| part)) {
                sizes.remove(sizes.iter().position(|(size, _)| part.fits(size)).unwrap());
            }
            prop_assert!(sizes.is_empty());
        }
    }

    #[test]
    fn a_job_may_need_the_cores_of_one_node_and_the_gpus_of_another() {
        let sizes = [(size(64, 0, 2), 10), (size(16, 0, 8), 10)];
        let parts = among([80_000, 0, 10_000, 0], 2, &sizes).unwrap();
        assert_eq!(
            Vec::from_iter(parts.iter().map(|part| part.each)),
            [[64_000, 0, 2000, 0], [16_000, 0, 8000, 0]]
        );
        assert!(among([81_000, 0, 10_000, 0], 2, &sizes).is_none());
    }
}
