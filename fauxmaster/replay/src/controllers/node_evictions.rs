//! Evicts pods from the nodes of a recorded Kubernetes cluster: for drains, and for `NoExecute` taints.
//!
//! The recording says when a node is drained or tainted. Which pods that hits depends on the policy.

use std::collections::BTreeSet;

use cell::MachineId;
use cell::internal::RecordedNode;
use cell::kube::{Taint, TaintEffect};
use scheduler::kube::taint_toleration::tolerates;
use traces_model::history::TaskNumber;

use super::{Action, Controller, Refused, Saved, Wake};
use crate::kernel::Kernel;
use crate::kernel::agenda::{Moment, Turn};
use crate::kernel::command::{Command, Refusal};
use crate::kernel::view::View;
use crate::records::EndCause;

/// The time after which `kubectl drain` repeats an eviction that a budget has refused.
const RETRY_US: u64 = 5_000_000;

/// A look at the pods of a node.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Visit {
    time_us: u64,
    machine: MachineId,
    purpose: Purpose,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Purpose {
    Taints,
    Drain,
}

struct NodeEvictions {
    visits: BTreeSet<Visit>,
    /// The evictions that a budget still refused just before their node was deleted.
    unfinished: Option<Refused>,
}

pub(super) fn make(kernel: &Kernel<'_, '_>, saved: Option<&Saved>) -> Option<Box<dyn Controller>> {
    let recording =
        kernel.setup().history.cell.kube_recording().filter(|_| kernel.setup().has_policy())?;
    let earliest_us = kernel.now_us() + u64::from(saved.is_some());
    let mut visits = BTreeSet::new();
    for (row, node) in recording.nodes.iter().enumerate() {
        for purpose in [Purpose::Taints, Purpose::Drain] {
            let Some(first_us) = first_visit_us(node, purpose) else { continue };
            let time_us =
                first_us + earliest_us.saturating_sub(first_us).next_multiple_of(RETRY_US);
            if time_us < node.time_us.end {
                visits.insert(Visit { time_us, machine: MachineId::from_index(row), purpose });
            }
        }
    }
    Some(Box::new(NodeEvictions {
        visits,
        unfinished: saved.and_then(|saved| saved.unfinished_drains.clone()),
    }))
}

fn first_visit_us(node: &RecordedNode, purpose: Purpose) -> Option<u64> {
    match purpose {
        Purpose::Taints => (!node.tainted_since_us.is_empty()).then_some(node.time_us.start),
        Purpose::Drain => node.drained_from_us,
    }
}

fn node_of<'a>(kernel: &Kernel<'a, '_>, machine: MachineId) -> &'a RecordedNode {
    &kernel
        .setup()
        .history
        .cell
        .kube_recording()
        .expect("only a recording has this controller")
        .nodes[machine.index()]
}

/// Returns when the `NoExecute` taints of its node evict a pod; `None` if the pod tolerates them for ever.
fn taint_deadline_us(
    kernel: &Kernel<'_, '_>,
    number: TaskNumber,
    machine: MachineId,
) -> Option<u64> {
    let cell = &kernel.setup().history.cell;
    let kube = cell.kube.as_ref()?;
    let task = kernel.tasks().id(number);
    let all_seconds = &cell.recorded_spec(task)?.toleration_seconds;
    let tolerated_seconds = |taint: &Taint| {
        let first = kube
            .pod_of(task)
            .tolerations
            .iter()
            .position(|toleration| tolerates(toleration, taint));
        first.map_or(Some(0), |position| all_seconds[position])
    };
    let taints = kube.nodes[machine.index()]
        .taints
        .iter()
        .filter(|taint| taint.effect == TaintEffect::NoExecute);
    let since_us = &node_of(kernel, machine).tainted_since_us;
    taints
        .filter_map(|taint| {
            Some(since_us.get(&taint.key)? + u64::from(tolerated_seconds(taint)?) * 1_000_000)
        })
        .min()
}

impl Controller for NodeEvictions {
    fn wake(&self) -> Wake {
        self.visits.first().map_or(Wake::Never, |visit| {
            Wake::At(Moment { time_us: visit.time_us, turn: Turn::First })
        })
    }

    fn act(&mut self, view: &mut View<'_, '_, '_>) -> Action {
        let visit = self.visits.pop_first().expect("a visit is due");
        let node = node_of(view, visit.machine);
        let mut commands = Vec::new();
        let mut has_candidates = false;
        for task in view.workload_on(visit.machine) {
            // A pod that has come since tolerates the cordon or the taints, and would come back after each eviction.
            if view.tasks()[task].placed_us() > first_visit_us(node, visit.purpose) {
                continue;
            }
            let (due_us, cause) = match visit.purpose {
                Purpose::Taints => {
                    (taint_deadline_us(view, task, visit.machine), EndCause::MachineFailed)
                }
                Purpose::Drain => {
                    let spec = view.setup().history.cell.recorded_spec(view.tasks().id(task));
                    let is_spared =
                        node.is_closed_by_autoscaler && spec.is_some_and(|spec| spec.keeps_node);
                    ((!is_spared).then_some(visit.time_us), EndCause::Drained)
                }
            };
            has_candidates |= due_us.is_some();
            if due_us.is_some_and(|due_us| due_us <= visit.time_us) {
                commands.push(Command::Evict { task, cause });
            }
        }
        if has_candidates && visit.time_us + RETRY_US < node.time_us.end {
            self.visits.insert(Visit { time_us: visit.time_us + RETRY_US, ..visit });
        }
        Action::last(commands)
    }

    fn handle_refusal(
        &mut self,
        command: &Command,
        refusal: Refusal,
        kernel: &Kernel<'_, '_>,
    ) -> bool {
        if let Command::Evict { task, .. } = *command
            && let Some(node) =
                kernel.tasks()[task].machine().map(|machine| node_of(kernel, machine))
            && node.is_deleted
            && node.time_us.end <= kernel.now_us() + RETRY_US
        {
            Refused::add(&mut self.unfinished, || kernel.tasks().name(task), refusal);
        }
        refusal == Refusal::BudgetOfTask
    }

    fn save(&self, saved: &mut Saved) {
        saved.unfinished_drains.clone_from(&self.unfinished);
    }

    fn warnings(&self, _kernel: &Kernel<'_, '_>) -> Vec<String> {
        let warning = |Refused { count, first }: &Refused| {
            format!(
                "drains could not evict {count} of the pods before their nodes were deleted, first {first}"
            )
        };
        self.unfinished.iter().map(warning).collect()
    }
}
