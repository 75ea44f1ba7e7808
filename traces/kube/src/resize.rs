//! In-place resizes: until the kubelet has acted, a container holds the larger of what its spec and its status say.
//! If the resize is infeasible, the status alone counts.
//!
//! Source: `component-helpers/resource.PodRequests` with `UseStatusResources`, v1.34.

use cell::kube::{Amounts, Pod};
use k8s_openapi::api::core::v1 as core;

use super::fault::Fault;
use super::pod::amounts;

/// Returns a pod with the requests that it holds, unless these are the ones of its spec.
pub(super) fn resized(
    pod: &Pod,
    spec: &core::PodSpec,
    status: &core::PodStatus,
) -> Result<Option<Pod>, Fault> {
    let is_infeasible = status
        .conditions
        .iter()
        .flatten()
        .any(|it| it.type_ == "PodResizePending" && it.reason.as_deref() == Some("Infeasible"));
    let mut held = pod.clone();
    let inits = held.init_containers.iter_mut().zip(spec.init_containers.iter().flatten());
    let sidecars = inits
        .filter(|(init, _)| init.restart_always)
        .map(|(init, named)| (&mut init.container, named));
    for (container, named) in held.containers.iter_mut().zip(&spec.containers).chain(sidecars) {
        let mut statuses =
            status.container_statuses.iter().chain(&status.init_container_statuses).flatten();
        let Some(own) = statuses.find(|it| it.name == named.name) else { continue };
        let Some(resources) = &own.resources else { continue };
        // Only CPU and memory can be resized.
        let Amounts { cpu, memory, .. } = &mut container.requests;
        if is_infeasible {
            (*cpu, *memory) = (None, None);
        }
        for quantities in [&resources.requests, &own.allocated_resources] {
            let has = amounts(quantities.as_ref())
                .map_err(|fault| fault.within("status.containerStatuses"))?;
            (*cpu, *memory) = (has.cpu.max(*cpu), has.memory.max(*memory));
        }
    }
    Ok((held != *pod).then_some(held))
}
