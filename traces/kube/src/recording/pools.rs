//! Lets an autoscaler rent the nodes of a recording. The recorded joins, drains and deletions of these nodes followed from the
//! recorded scheduler, so they are dropped.
//!
//! A *node group* is the nodes of one pool, zone and size. It gets spare rows, each with the daemons of a recorded node.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use cell::kube::recording::{RecordedNode, Recording};
use cell::kube::{Amounts, Node, Objects};
use cell::{Host, Machine, MachineId, TaskState};
use traces_model::catalogue::{self, Listed};
use traces_model::history::daemons::{Daemon, rename};
use traces_model::history::{History, What};
use warnings::{Note, Problem, problem};

use super::{NEVER, nodes};
use crate::node::machine;
use crate::offered::kept::{is_control_plane, may_run_with_volumes};
use crate::offered::keys_of_workload;
use crate::offered::pools::{as_model, groups, is_spot, shared_labels, type_of};

/// The time from the request for a node to its first pod, unless a catalogue states it. Our choice.
const BOOT_S: f64 = 60.0;

/// A node group can grow to twice its recorded peak, and this many nodes more. Our choice.
const EXTRA_NODE_COUNT: usize = 10;

/// Nodes of one type differ a little in their memory and disk, so these are compared in steps of this size.
const SIZE_STEP_BYTES: i64 = 1 << 28;

/// A recorded node that an autoscaler could have made.
struct Member {
    rows: Range<usize>,
    /// The row of the node's longest healthy state.
    usual_row: usize,
    daemons: Vec<Daemon>,
}

/// The rows of the new cell.
#[derive(Default)]
struct NewRows {
    machines: Vec<Machine>,
    nodes: Vec<Node>,
    recorded: Vec<RecordedNode>,
    daemons: Vec<Daemon>,
    of_old_row: BTreeMap<usize, MachineId>,
}

impl NewRows {
    fn push(&mut self, machine: Machine, node: Node, recorded: RecordedNode) -> MachineId {
        self.machines.push(machine);
        self.nodes.push(node);
        self.recorded.push(recorded);
        MachineId::from_index(self.nodes.len() - 1)
    }
}

struct Pools<'a> {
    history: &'a History,
    kube: &'a Objects,
    recording: &'a Recording,
}

/// Makes the worker nodes of a recording rentable, and adds spare nodes. Any other history stays as it is.
///
/// # Errors
/// If the recording has no healthy worker.
pub fn rent_from_pools(history: &mut History) -> Result<(), &'static str> {
    let Some((kube, recording)) = history.cell.kube.as_deref().zip(history.cell.kube_recording())
    else {
        return Ok(());
    };
    if recording.nodes.iter().any(|node| node.node_group.is_some()) {
        return Ok(());
    }
    let new = Pools { history, kube, recording }
        .new_rows()
        .ok_or("the recording has no healthy worker on which to model new nodes")?;

    history
        .outside
        .retain(|event| matches!(event.what, What::Submit(_) | What::Kill(_) | What::Update(..)));
    history.outside.extend(nodes::events(&new.recorded, history.begin_us));
    history.absent = nodes::absent(&new.recorded, history.begin_us);
    history.decisions = Default::default();
    history.cell.machines = new.machines.into();
    for task in history.cell.jobs.iter_mut().flat_map(|job| job.tasks.iter_mut()) {
        if let TaskState::Running { on: Some(Host::Machine(old)) } = task.state {
            task.state = TaskState::Running {
                on: new.of_old_row.get(&old.index()).copied().map(Host::Machine),
            };
        }
    }
    if let Some(kube) = &mut history.cell.kube
        && let Some(recording) = &mut kube.live.recording
    {
        kube.nodes = new.nodes;
        recording.nodes = new.recorded;
    }
    history.set_daemons(new.daemons);
    history.end_at(history.end_us);
    Ok(())
}

/// Whether a history is a recording with nodes that their provider may take away.
#[must_use]
pub fn has_spot_nodes(history: &History) -> bool {
    history.cell.kube.as_ref().is_some_and(|kube| kube.nodes.iter().any(is_spot))
}

impl Pools<'_> {
    fn new_rows(&self) -> Option<NewRows> {
        let mut daemons = self.history.daemons();
        daemons.sort_by_key(|daemon| daemon.home);
        let daemons_of = |rows: &Range<usize>| {
            let [start, end] = [rows.start, rows.end]
                .map(|row| daemons.partition_point(|daemon| daemon.home.index() < row));
            &daemons[start..end]
        };
        let all_rows = nodes::rows_by_node(&self.recording.nodes);
        let members: Vec<Member> =
            all_rows.iter().filter_map(|rows| self.member(rows, daemons_of(rows))).collect();
        let node_groups = self.node_groups(&members);
        let templates: Vec<Node> =
            node_groups.iter().map(|members| self.template(members)).collect();
        let needed = self.rows_without_substitute(&templates);
        let is_rented = |member: &Member| {
            !self.recording.nodes[member.usual_row].is_protected
                && needed.range(member.rows.clone()).next().is_none()
        };

        let mut new = NewRows::default();
        let rented: BTreeSet<usize> = members
            .iter()
            .filter(|member| is_rented(member))
            .map(|member| member.rows.start)
            .collect();
        for rows in all_rows.iter().filter(|rows| !rented.contains(&rows.start)) {
            for row in rows.clone() {
                let id = new.push(
                    self.history.cell.machines[row].clone(),
                    self.kube.nodes[row].clone(),
                    self.recording.nodes[row].clone(),
                );
                new.of_old_row.insert(row, id);
            }
            new.daemons.extend(daemons_of(rows).iter().map(|daemon| Daemon {
                home: new.of_old_row[&daemon.home.index()],
                ..daemon.clone()
            }));
        }

        for (group, (members, template)) in node_groups.iter().zip(templates).enumerate() {
            let first_row = new.nodes.len();
            for member in members.iter().filter(|member| {
                is_rented(member) && self.lifetime_us(member).contains(&self.history.begin_us)
            }) {
                let id = self.add_rented(
                    &mut new,
                    self.kube.nodes[member.usual_row].clone(),
                    member,
                    group,
                    false,
                );
                new.of_old_row.extend(member.rows.clone().map(|row| (row, id)));
            }
            let model = self.model(members);
            for number in
                1..=2 * self.peak_count(members) + EXTRA_NODE_COUNT - (new.nodes.len() - first_row)
            {
                let mut node = template.clone();
                rename(&mut node, &format!("{}+{number}", self.kube.nodes[model.usual_row].name));
                self.add_rented(&mut new, node, model, group, true);
            }
        }
        (!members.is_empty()).then_some(new)
    }

    /// Returns the part of a state's time that is replayed.
    fn replayed_us(&self, row: usize) -> Range<u64> {
        let History { begin_us, end_us, .. } = *self.history;
        let time_us = &self.recording.nodes[row].time_us;
        time_us.start.max(begin_us)..time_us.end.min(end_us)
    }

    fn length_us(&self, row: usize) -> u64 {
        let time_us = self.replayed_us(row);
        time_us.end.saturating_sub(time_us.start)
    }

    fn lifetime_us(&self, member: &Member) -> Range<u64> {
        self.recording.nodes[member.rows.start].time_us.start
            ..self.recording.nodes[member.rows.end - 1].time_us.end
    }

    /// Whether a state has a taint with which its node joined, and which the node loses later.
    fn is_starting(&self, row: usize, rows: &Range<usize>) -> bool {
        let taints = |row: usize| &self.kube.nodes[row].taints;
        self.recording.nodes[rows.start].time_us.start > self.history.begin_us
            && taints(row).iter().any(|taint| {
                taints(rows.start).contains(taint) && !taints(rows.end - 1).contains(taint)
            })
    }

    fn member(&self, rows: &Range<usize>, daemons: &[Daemon]) -> Option<Member> {
        let is_healthy_worker = |&row: &usize| {
            let node = &self.kube.nodes[row];
            let is_healthy = node.pods > 0
                && !node.unschedulable
                && as_model(node).taints.len() == node.taints.len();
            is_healthy && self.length_us(row) > 0 && !is_control_plane(node)
        };
        let usual_row = rows
            .clone()
            .filter(is_healthy_worker)
            .max_by_key(|&row| (!self.is_starting(row, rows), self.length_us(row)))?;

        // During a rollout, a daemon is missing or doubled. So the longest time without a change counts.
        let Range { start, end } = self.replayed_us(usual_row);
        let changes_us =
            daemons.iter().flat_map(|daemon| [daemon.time_us.start, daemon.time_us.end]);
        let mut changes_us =
            Vec::from_iter(changes_us.chain([start, end]).map(|us| us.clamp(start, end)));
        changes_us.sort_unstable();
        let calm_us = changes_us.windows(2).max_by_key(|pair| pair[1] - pair[0])?[0];
        Some(Member {
            rows: rows.clone(),
            usual_row,
            daemons: daemons
                .iter()
                .filter(|daemon| daemon.time_us.contains(&calm_us))
                .cloned()
                .collect(),
        })
    }

    /// Returns the node groups in the order of their first nodes, which does not depend on names.
    fn node_groups<'m>(&self, members: &'m [Member]) -> Vec<Vec<&'m Member>> {
        let keys = keys_of_workload(&self.history.cell, self.kube);
        let anonymous = |member: &Member| {
            let mut node = self.kube.nodes[member.usual_row].clone();
            rename(&mut node, "");
            as_model(&node)
        };
        let models: Vec<Node> = members.iter().map(anonymous).collect();
        let mut all = Vec::new();
        for group in groups(&models, &keys) {
            let mut by_type: BTreeMap<_, Vec<&Member>> = BTreeMap::new();
            for node in group.nodes {
                let coarse = |bytes: Option<i64>| bytes.map(|bytes| bytes / SIZE_STEP_BYTES);
                let size = Amounts {
                    memory: coarse(node.allocatable.memory),
                    ephemeral: coarse(node.allocatable.ephemeral),
                    ..node.allocatable.clone()
                };
                let labels: Vec<_> = keys.iter().map(|key| node.labels.get(*key)).collect();
                let position = models.element_offset(node).expect("a group refers to the models");
                by_type
                    .entry((type_of(node), size, node.pods, labels))
                    .or_default()
                    .push(&members[position]);
            }
            all.extend(by_type.into_values());
        }
        all.sort_by_key(|members| members[0].rows.start);
        all
    }

    /// Returns the member that was healthy for the longest time.
    fn model<'m>(&self, members: &[&'m Member]) -> &'m Member {
        members
            .iter()
            .rev()
            .max_by_key(|member| self.length_us(member.usual_row))
            .expect("a group has members")
    }

    /// Returns a new node of a group, without a name.
    fn template(&self, members: &[&Member]) -> Node {
        let node_of = |member: &&Member| &self.kube.nodes[member.usual_row];
        let mut node = Node {
            labels: shared_labels(&Vec::from_iter(members.iter().map(node_of))),
            ..node_of(&self.model(members)).clone()
        };
        rename(&mut node, "");
        node
    }

    /// Returns the rows that some pod needs, because no new node could run it.
    fn rows_without_substitute(&self, templates: &[Node]) -> BTreeSet<usize> {
        let mut seen = BTreeSet::new();
        let mut rows = BTreeSet::new();
        for (&task, pod) in &self.kube.live.pods {
            let may_run = |node: &Node| may_run_with_volumes(self.kube, task, node);
            if seen.insert(pod.spec)
                && !self.history.cell.is_daemon(task)
                && !templates.iter().any(may_run)
            {
                rows.extend(
                    (0..self.kube.nodes.len()).filter(|&row| may_run(&self.kube.nodes[row])),
                );
            }
        }
        rows
    }

    fn peak_count(&self, members: &[&Member]) -> usize {
        let lifetimes_us: Vec<_> = members.iter().map(|member| self.lifetime_us(member)).collect();
        let count_at =
            |time_us| lifetimes_us.iter().filter(|lifetime| lifetime.contains(&time_us)).count();
        lifetimes_us.iter().map(|lifetime| count_at(lifetime.start)).max().unwrap_or(0)
    }

    fn add_rented(
        &self,
        new: &mut NewRows,
        node: Node,
        model: &Member,
        group: usize,
        is_spare: bool,
    ) -> MachineId {
        let mut terms = self.history.cell.machines[model.usual_row].terms();
        terms.is_for_rent = true;
        terms.is_spare = is_spare;
        terms.is_spot = is_spot(&node);
        terms.boot_s = if terms.boot_s > 0.0 { terms.boot_s } else { BOOT_S };
        let (mut machine, _) = machine(&node);
        machine.set_terms(terms);

        let time_us = if is_spare { NEVER..NEVER } else { 0..NEVER };
        let home = new.push(
            machine,
            node,
            RecordedNode { time_us, node_group: Some(group), ..RecordedNode::default() },
        );
        new.daemons.extend(model.daemons.iter().map(|daemon| Daemon {
            task: daemon.task,
            home,
            time_us: 0..NEVER,
        }));
        home
    }
}

/// Gives each node of a recording the price, the boot time and the power of its type.
///
/// # Errors
/// If a worker is of none of the types.
pub fn price_nodes(types: &[Listed], history: &mut History) -> Result<(), Problem> {
    let Some(kube) = &history.cell.kube else { return Ok(()) };
    let type_by_name: BTreeMap<_, _> =
        kube.nodes.iter().filter_map(|node| Some((&node.name, type_of(node)?))).collect();
    for (node, machine) in kube.nodes.iter().zip(history.cell.machines.iter_mut()) {
        // A node may get its label a moment after it has joined.
        let name = type_of(node).or(type_by_name.get(&node.name).copied());
        let Some(listed) = name.and_then(|name| catalogue::find(types, name)) else {
            if is_control_plane(node) {
                continue;
            }
            return Err(problem!(
                UnfitTrace,
                "{--catalogue} has no row for node {node}, whose instance type is {instance_type}",
                node = node.name,
                instance_type = name.unwrap_or("not stated")
            ));
        };
        let mut terms = listed.machine.terms();
        terms.is_for_rent = false;
        terms.is_spare = false;
        machine.set_terms(terms);
    }
    history.examine(|examiner| examiner.tell_of_option("catalogue", Note::KeptNodeTypes));
    Ok(())
}
