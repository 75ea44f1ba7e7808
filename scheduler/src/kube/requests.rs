//! Requests that scores assume for a pod that states none.
//!
//! Only the scores of `NodeResourcesFit` read these *non-zero* requests. A container that states no
//! CPU counts as 100 m, and one that states no memory as 200 MiB; a stated zero stays zero.

use cell::kube::{Amounts, Pod};

use super::Release;

/// CPU assumed for a container that states none, in milli-cores.
const DEFAULT_MILLI_CPU: i64 = 100;
/// Memory assumed for a container that states none, in bytes.
const DEFAULT_MEMORY_BYTES: i64 = 200 * 1024 * 1024;

/// Returns the pod's requests with these defaults: `[cpu, memory]`.
#[must_use]
pub fn non_zero(pod: &Pod) -> [i64; 2] {
    let total = pod.requests_where(|container| Amounts {
        cpu: container.requests.cpu.or(Some(DEFAULT_MILLI_CPU)),
        memory: container.requests.memory.or(Some(DEFAULT_MEMORY_BYTES)),
        ..Amounts::default()
    });
    [total.cpu, total.memory].map(Option::unwrap_or_default)
}

/// Returns the non-zero requests of the pod that is being scored.
pub(super) fn non_zero_incoming(pod: &Pod, release: Release) -> [i64; 2] {
    if release.scores_pod_level() {
        non_zero(pod)
    } else {
        non_zero(&Pod { pod_level: Amounts::default(), ..pod.clone() })
    }
}

/// Returns what a pod adds to the non-zero requests of its node. Before v1.32 that is the larger of its
/// containers' sum and of each init container with the sidecars before it.
pub(super) fn non_zero_running(pod: &Pod, release: Release) -> [i64; 2] {
    if release.scores_running_sidecars() {
        return non_zero(pod);
    }
    let total = |of: fn(&Amounts) -> Option<i64>, default: i64| {
        let mut most: i64 =
            pod.containers.iter().map(|it| of(&it.requests).unwrap_or(default)).sum();
        let mut sidecars = None;
        for init in &pod.init_containers {
            let together = sidecars
                .into_iter()
                .chain(of(&init.container.requests))
                .reduce(i64::saturating_add);
            most = most.max(together.unwrap_or(default));
            if init.restart_always {
                sidecars = together;
            }
        }
        most + of(&pod.overhead).unwrap_or(0)
    };
    [total(|it| it.cpu, DEFAULT_MILLI_CPU), total(|it| it.memory, DEFAULT_MEMORY_BYTES)]
}

#[cfg(test)]
mod tests {
    use cell::kube::Container;

    use super::*;

    fn container(cpu: Option<i64>, memory: Option<i64>) -> Container {
        let requests = Amounts { cpu, memory, ..Amounts::default() };
        Container { requests, ..Container::default() }
    }

    #[test]
    fn only_what_is_not_stated_gets_a_default() {
        let pod = |containers| Pod { containers, ..Pod::default() };
        let check = |containers: Vec<Container>, expected: [i64; 2]| {
            assert_eq!(non_zero(&pod(containers.clone())), expected, "{containers:?}");
        };
        check(vec![], [0, 0]);
        check(vec![container(Some(0), Some(0))], [0, 0]);
        check(vec![container(None, Some(7))], [100, 7]);
        check(vec![container(None, None), container(Some(1), None)], [101, 419_430_400]);
    }
}
