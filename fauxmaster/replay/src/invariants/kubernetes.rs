//! In a Kubernetes cluster, every placement passes the filters, and every voluntary eviction keeps the disruption budgets.
//!
//! The filters are the plain ones that count everything again, on a cluster that has only the nodes that are up.

use std::collections::BTreeMap;

use cell::MachineId;
use cell::kube::Objects;
use scheduler::kube::{Cluster, NodeIndex, PodIndex, Profile, framework};
use traces_model::history::TaskNumber;

use super::{Invariant, Observed, Verdict};
use crate::metrics::event::{Event, TaskEvent};
use crate::records::EndCause;

/// The CPU and memory of every node here. These depend on the accounting, and the invariant `capacity` checks them.
const AMPLE: i64 = 1 << 60;

#[derive(Default)]
pub(super) struct Kubernetes {
    /// `None` after a change that the mirror does not follow.
    mirror: Option<Mirror>,
}

/// The nodes that are up, with their pods.
struct Mirror {
    cluster: Cluster,
    nodes: BTreeMap<MachineId, NodeIndex>,
    pods: BTreeMap<TaskNumber, PodIndex>,
}

impl Mirror {
    /// Mirrors the cell as it was before a task got its place.
    fn without(number: TaskNumber, cell: &Observed<'_>, kube: &Objects) -> Self {
        let rows: Vec<usize> =
            (0..cell.machines.len()).filter(|&row| cell.machines[row].is_up).collect();
        let mut nodes: Vec<_> = rows.iter().map(|&row| kube.nodes[row].clone()).collect();
        for node in &mut nodes {
            node.allocatable.cpu = Some(AMPLE);
            node.allocatable.memory = Some(AMPLE);
        }
        let cluster = Cluster::new(nodes, kube.namespaces.clone());
        let nodes = (0..rows.len())
            .map(|node| (MachineId::from_index(rows[cluster.source(node)]), node))
            .collect();
        let mut mirror = Self { cluster, nodes, pods: BTreeMap::new() };
        for row in rows {
            for &task in cell.machines[row].tasks.iter().filter(|&&task| task != number) {
                let pod = mirror.create(task, cell, kube);
                mirror.cluster.bind(pod, mirror.nodes[&MachineId::from_index(row)]);
            }
        }
        mirror
    }

    fn create(&mut self, number: TaskNumber, cell: &Observed<'_>, kube: &Objects) -> PodIndex {
        let spec = kube.spec_of(cell.task(number).id).expect("each task of a recording is a pod");
        let template = self.cluster.live_template(spec);
        let pod = self.cluster.create("", template, None);
        self.pods.insert(number, pod);
        pod
    }

    fn place(
        &mut self,
        number: TaskNumber,
        machine: MachineId,
        cell: &Observed<'_>,
        kube: &Objects,
    ) -> Verdict {
        let pod = self.create(number, cell, kube);
        let node = self.nodes[&machine];
        let reasons = framework::filter(
            &Profile::v1_36(),
            &self.cluster,
            self.cluster.pod(pod).template,
            None,
        );
        self.cluster.bind(pod, node);
        // A scheduler configuration may switch filters off.
        match reasons[node].first().filter(|_| cell.input.options.policy.has_usual_filters()) {
            Some(reason) => Err(format!(
                "pod {} is placed on node {}: {reason}",
                cell.name(number),
                cell.machine(machine).name
            )),
            None => Ok(()),
        }
    }
}

impl Invariant for Kubernetes {
    fn name(&self) -> &'static str {
        "Kubernetes"
    }

    fn check(&mut self, event: &Event<'_>, cell: &Observed<'_>) -> Verdict {
        let Some(kube) =
            cell.input.history.cell.kube.as_deref().filter(|kube| kube.live.recording.is_some())
        else {
            return Ok(());
        };
        match *event {
            Event::Task {
                number, what: TaskEvent::Assigned { machine, is_given: false }, ..
            } => {
                self.mirror.take_if(|mirror| mirror.pods.contains_key(&number));
                self.mirror
                    .get_or_insert_with(|| Mirror::without(number, cell, kube))
                    .place(number, machine, cell, kube)?;
            }
            Event::Task { number, what: TaskEvent::Stopped { cause, .. }, .. } => {
                if let Some(mirror) = &mut self.mirror
                    && let Some(pod) = mirror.pods.remove(&number)
                {
                    mirror.cluster.unbind(pod);
                }
                if matches!(cause, EndCause::Drained | EndCause::Evicted) {
                    check_budgets(number, cell)?;
                }
            }
            Event::Task {
                what: TaskEvent::Assigned { .. } | TaskEvent::Unassigned | TaskEvent::Updated { .. },
                ..
            }
            | Event::MachineUp { .. }
            | Event::MachineDown(_) => self.mirror = None,
            _ => {}
        }
        Ok(())
    }
}

/// Checks the budgets of a pod that has just been evicted, and does not wait yet.
fn check_budgets(evicted: TaskNumber, cell: &Observed<'_>) -> Verdict {
    let input = &cell.input.history.cell;
    let Some(recording) = input.kube_recording() else { return Ok(()) };
    let budgets_of =
        |number| input.recorded_spec(cell.task(number).id).map_or(&[][..], |spec| &spec.budgets);
    for budget in budgets_of(evicted) {
        let is_selected = |&number: &TaskNumber| i64::from(budgets_of(number).contains(budget));
        let placed = cell.machines.iter().flat_map(|machine| &machine.tasks);
        let running: i64 =
            placed.filter(|&&number| !cell.task(number).is_waiting).map(is_selected).sum();
        let waiting: i64 = cell.waiting.iter().map(is_selected).sum();
        let required = recording.budgets[*budget].required_at(cell.now_us, running + waiting + 1);
        if running < required {
            return Err(format!(
                "without pod {}, {running} pods of its disruption budget run, and not {required}",
                cell.name(evicted)
            ));
        }
    }
    Ok(())
}
