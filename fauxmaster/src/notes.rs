//! Notes on a trace for stderr: one line for each kind of oddity that its reader found.
//!
//! Oddities that do not concern the policies in use are left out. A bundled trace has no notes: its
//! README describes what is odd about it.

use scheduler::Policy;
use traces::{Concerns, FindingKind, Trace};

use crate::cli::complain;
use crate::kube;
use crate::pack::Start;

/// Returns the notes that concern a packing by these policies from this start; without policies,
/// all notes.
#[must_use]
pub fn notes(trace: &Trace, policies: &[&Policy], start: Start) -> Vec<String> {
    if traces::is_bundled(&trace.source) {
        return Vec::new();
    }
    let has = |reads_pods: bool| {
        policies.is_empty()
            || policies.iter().any(|policy| policy.abilities().reads_pods == reads_pods)
    };
    let (has_kubernetes, has_others) = (has(true), has(false));
    let ignores_soft_rules =
        policies.is_empty() || policies.iter().any(|policy| !policy.abilities().honours_soft_rules);
    let mut lines = trace.doctor.lines(|kind| match kind.concerns() {
        // A packing from the recorded state places waiting tasks too.
        _ if kind == FindingKind::WaitingTask && start == Start::Recorded => false,
        _ if kind == FindingKind::UnseenRule && !ignores_soft_rules => false,
        Concerns::Everyone => true,
        Concerns::Borg => has_others,
        Concerns::Kubernetes => has_kubernetes,
    });
    lines.extend(policies.iter().filter_map(|policy| version_hint(trace, policy)));
    lines
}

/// Says so if a policy models another version of Kubernetes than the cluster has.
pub(crate) fn version_hint(trace: &Trace, policy: &Policy) -> Option<String> {
    let (own, modelled, name) = (kube::release_of(&trace.cell)?, policy.release()?, policy.name());
    let advice = match name.split_once(':') {
        _ if own.minor() == modelled.minor() || kube::real::is_named(name) => return None,
        _ if !own.is_modelled() && own.minor() != 20 => "which is not modelled".to_owned(),
        Some((_, file)) if own.is_modelled() => {
            format!("for which there is --policy kube-{own}:{file}")
        }
        _ => format!("for which there is --policy kube-{own}"),
    };
    Some(format!(
        "{name} models Kubernetes {modelled}, but the newest kubelet of the cluster is {own}, {advice}"
    ))
}

/// Prints the notes to stderr, under the name `program`.
pub fn tell(program: &str, trace: &Trace, policies: &[&Policy], start: Start) {
    for line in notes(trace, policies, start) {
        complain(program, &anyhow::Error::msg(crate::warnings::readable(&line)));
    }
}
