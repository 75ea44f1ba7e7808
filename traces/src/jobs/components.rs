//! The GPU type of a heterogeneous job, whose components become one gang with one set of constraints.

use super::gpu_types::NO_GPUS;
use super::read::JobRow;
use super::span::{self, Amounts, Part, Sizes};

/// The note about the jobs that lose their type.
pub(crate) const WITHOUT_TYPE: &str = "heterogeneous jobs whose components cannot all be held to one GPU type, and which may use any GPU";

/// Returns the request that holds for all components: the one type of those with GPUs, and machines without GPUs for the others.
pub(crate) fn shared_gpu_type(components: &[&JobRow]) -> Option<Box<str>> {
    let mut with_gpus = components.iter().filter(|job| job.milli_gpu > 0);
    let request = with_gpus.next()?.gpu_type.as_ref()?;
    with_gpus.all(|job| job.gpu_type.as_ref() == Some(request)).then(|| {
        match components.iter().all(|job| job.milli_gpu > 0) {
            true => request.clone(),
            false => format!("{request}|{NO_GPUS}").into(),
        }
    })
}

/// Whether the components can start on idle machines, wherever a policy puts those without GPUs.
pub(super) fn are_sure_to_start(components: &[&JobRow], sizes: &Sizes) -> bool {
    let has_ram = sizes.iter().any(|(size, _)| size.ram.0 > 0);
    let request = |job: &JobRow| -> Amounts {
        [
            job.milli_cpu.unwrap_or(1000),
            job.ram.filter(|_| has_ram).unwrap_or(0),
            job.milli_gpu,
            job.disk,
        ]
    };
    let parts: Vec<Part> = components
        .iter()
        .flat_map(|job| span::evenly(request(job), job.nodes.max(1).into()))
        .collect();
    let sum = std::array::from_fn(|resource| {
        components.iter().map(|job| request(job)[resource]).fold(0, u64::saturating_add)
    });
    Part { count: 1, each: sum }.holder_count(sizes) > 0
        || parts.iter().all(|part| part.holder_count(sizes) >= Part::count_all(&parts))
}
