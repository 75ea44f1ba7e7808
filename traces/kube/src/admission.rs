//! Adds to pods of a template what the API server would add: the default requests of the
//! namespace's LimitRanges, and the overhead and placement rules of a RuntimeClass.
//!
//! Live pods of a dump have already passed admission and are left as they are. What other admission
//! changes (webhooks, plugins of a cloud) is visible in live pods only; see `asks`.
//!
//! Source: `plugin/pkg/admission/{limitranger,runtimeclass}` and the defaults of `core/v1`, v1.36.

use cell::kube::{Amounts, Labels, Pod, Toleration};
use k8s_openapi::api::{core::v1 as core, node::v1 as node};

use super::fault::{Fault, each};
use super::pod::{amounts, or, toleration};
use super::unknown_values::UnknownValues;

/// Returns the requests that a LimitRange gives to containers that state neither a request nor a
/// limit.
pub(super) fn default_requests(range: &core::LimitRange) -> Result<Amounts, Fault> {
    let items = range.spec.as_ref().map(|spec| spec.limits.as_slice()).unwrap_or_default();
    let each_item = each("limits", items, |item| {
        if item.type_ != "Container" {
            return Ok(Amounts::default());
        }
        let read = |key: &str, of: &Option<_>| amounts(of.as_ref()).map_err(|f| f.within(key));
        // Without a default request, the default limit counts, then the maximum, then the minimum.
        let request = read("defaultRequest", &item.default_request)?;
        let limit = or(read("default", &item.default)?, read("max", &item.max)?);
        Ok(or(or(request, limit), read("min", &item.min)?))
    })
    .map_err(|fault| fault.within("spec"))?;
    // If several items of a range state a resource, the last one counts.
    Ok(each_item.into_iter().rev().fold(Amounts::default(), or))
}

/// Gives each container the default requests for resources that it does not request itself.
pub(super) fn request_by_default(pod: &mut Pod, default: &Amounts) {
    let init_containers = pod.init_containers.iter_mut().map(|init| &mut init.container);
    for container in pod.containers.iter_mut().chain(init_containers) {
        container.requests = or(std::mem::take(&mut container.requests), default.clone());
    }
}

/// A class of container runtimes, such as one that runs pods in virtual machines.
#[derive(Clone, Debug, Default)]
pub(super) struct RuntimeClass {
    overhead: Amounts,
    node_selector: Labels,
    tolerations: Vec<Toleration>,
}

impl RuntimeClass {
    pub(super) fn of(class: &node::RuntimeClass, values: &UnknownValues) -> Result<Self, Fault> {
        let overhead = class.overhead.as_ref().and_then(|overhead| overhead.pod_fixed.as_ref());
        let scheduling = class.scheduling.as_ref();
        let tolerations = scheduling.and_then(|scheduling| scheduling.tolerations.as_ref());
        Ok(Self {
            overhead: amounts(overhead).map_err(|fault| fault.within("overhead.podFixed"))?,
            node_selector: scheduling
                .and_then(|scheduling| scheduling.node_selector.clone())
                .unwrap_or_default(),
            tolerations: values.each_known(
                "scheduling.tolerations",
                tolerations.into_iter().flatten(),
                toleration,
            )?,
        })
    }

    /// Adds the class's overhead, node selector and tolerations to a pod of this class.
    pub(super) fn admit(&self, pod: &mut Pod) {
        pod.overhead = self.overhead.clone();
        pod.node_selector.extend(self.node_selector.clone());
        for toleration in &self.tolerations {
            if !pod.tolerations.contains(toleration) {
                pod.tolerations.push(toleration.clone());
            }
        }
    }
}

/// Raises a pod's requests to at least these amounts, by adding to its overhead.
pub(super) fn grow_to(pod: &mut Pod, wanted: &Amounts) {
    let (held, overhead) = (pod.requests(), &mut pod.overhead);
    let growth =
        |wanted: Option<i64>, held: Option<i64>| (wanted.unwrap_or(0) - held.unwrap_or(0)).max(0);
    *overhead.cpu.get_or_insert(0) += growth(wanted.cpu, held.cpu);
    *overhead.memory.get_or_insert(0) += growth(wanted.memory, held.memory);
    *overhead.ephemeral.get_or_insert(0) += growth(wanted.ephemeral, held.ephemeral);
    for (name, &amount) in &wanted.scalar {
        *overhead.scalar.entry(name.clone()).or_default() +=
            growth(Some(amount), held.scalar.get(name).copied());
    }
}
