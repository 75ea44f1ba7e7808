//! Keeps the daemons of a recording on their nodes when its history gets other rows, or another beginning.

use std::collections::BTreeMap;
use std::ops::Range;

use cell::kube::{HOSTNAME, Node};
use cell::{Host, Job, MachineId, Task, TaskId, TaskState};

use crate::history::timeline::NEVER;
use crate::history::{Arrival, History, Life, Outside, What};
use crate::keys::{TaskKey, small};

/// A daemon on a node.
#[derive(Clone, Debug)]
pub struct Daemon {
    /// The task that describes the pod.
    pub task: TaskId,
    /// The row that the node has when the daemon starts.
    pub home: MachineId,
    /// When the daemon exists.
    pub time_us: Range<u64>,
}

impl History {
    /// Returns the tasks that are tied to one machine, each with the time in which it exists.
    pub fn daemons(&self) -> Vec<Daemon> {
        let mut all = BTreeMap::new();
        for (number, (id, _, task)) in (0..).zip(self.cell.tasks()) {
            let start_us = if self.lives[number as usize].arrival == Arrival::AtBeginning {
                self.begin_us
            } else {
                NEVER
            };
            all.extend(
                task.only_on
                    .map(|home| (number, Daemon { task: id, home, time_us: start_us..NEVER })),
            );
        }
        for &Outside { time_us, what } in &self.outside {
            if let What::Submit(number) = what
                && let Some(daemon) = all.get_mut(&number)
            {
                daemon.time_us.start = time_us;
            } else if let What::Kill(number) = what
                && let Some(daemon) = all.get_mut(&number)
            {
                daemon.time_us.end = time_us;
            }
        }
        all.into_values().filter(|daemon| !daemon.time_us.is_empty()).collect()
    }

    /// Replaces all daemons. The history has its new rows already.
    pub fn set_daemons(&mut self, mut daemons: Vec<Daemon>) {
        let mut is_kept: Vec<bool> =
            self.cell.tasks().map(|(_, job, _)| !job.tied_to_machines).collect();
        daemons.sort_by_key(|daemon| daemon.task.job);
        for of_job in daemons.chunk_by(|a, b| a.task.job == b.task.job) {
            let job = of_job[0].task.job;
            let tasks =
                (0..).zip(of_job).map(|(index, daemon)| self.add_daemon(index, daemon)).collect();
            self.cell.jobs.push(Job { tasks, ..self.cell.job(job).clone() });
            if let Some(kube) = &mut self.cell.kube {
                kube.copy_job(job, of_job.iter().map(|daemon| daemon.task.position));
            }
        }
        is_kept.resize(self.lives.len(), true);
        self.retain_tasks(&is_kept);
        self.outside.sort_unstable();
    }

    /// Adds the life and the events of a daemon, and returns its task.
    fn add_daemon(&mut self, index: u32, Daemon { task, home, time_us }: &Daemon) -> Task {
        let number = small(self.lives.len());
        let is_initial = time_us.start <= self.begin_us;
        let model = self.lives[self.number(*task) as usize].clone();
        self.lives.push(Life {
            key: TaskKey { index, ..model.key },
            arrival: if is_initial { Arrival::AtBeginning } else { Arrival::FromOutside },
            ..model
        });
        self.outside.extend(
            (!is_initial).then_some(Outside { time_us: time_us.start, what: What::Submit(number) }),
        );
        self.outside.extend(
            (time_us.end < NEVER)
                .then_some(Outside { time_us: time_us.end, what: What::Kill(number) }),
        );

        let runs = is_initial && self.absent.binary_search(home).is_err();
        let state = if runs {
            TaskState::Running { on: Some(Host::Machine(*home)) }
        } else {
            TaskState::Pending
        };
        Task { index, state, only_on: Some(*home), ..self.cell.task(*task).clone() }
    }

    /// Moves each daemon to the row that its node has just before a time, which is to be the new beginning.
    pub(crate) fn advance_daemons(&mut self, time_us: u64) {
        let Some(recording) = self.cell.kube.as_ref().and_then(|kube| kube.live.recording.as_ref())
        else {
            return;
        };
        for task in self
            .cell
            .jobs
            .iter_mut()
            .filter(|job| job.tied_to_machines)
            .flat_map(|job| job.tasks.iter_mut())
        {
            let is_current = |&row: &usize| {
                recording.nodes[row].is_deleted || time_us <= recording.nodes[row].time_us.end
            };
            task.only_on = task
                .only_on
                .and_then(|home| (home.index()..recording.nodes.len()).find(is_current))
                .map(MachineId::from_index);
            task.state = TaskState::Pending;
        }
    }
}

/// Gives a recording whose machines were removed or cloned the matching nodes and daemons. `copies` has the new rows of each
/// old row. Any other history stays as it is.
pub fn follow_copied_nodes(history: &mut History, copies: &[Vec<MachineId>]) {
    let Some(kube) = history.cell.kube.as_deref_mut() else { return };
    let Some(recording) = &mut kube.live.recording else { return };
    let mut sources = vec![0; history.cell.machines.len()];
    for (row, copies) in copies.iter().enumerate() {
        for copy in copies {
            sources[copy.index()] = row;
        }
    }
    recording.nodes = sources.iter().map(|&row| recording.nodes[row].clone()).collect();
    kube.nodes = sources.iter().map(|&row| kube.nodes[row].clone()).collect();
    for (node, machine) in kube
        .nodes
        .iter_mut()
        .zip(history.cell.machines.iter_mut())
        .filter(|(node, machine)| node.name != machine.name)
    {
        rename(node, &machine.name);
        for key in [HOSTNAME, cell::kube::NODE_NAME_FIELD] {
            machine.attributes.insert(key.to_owned(), node.name.clone());
        }
    }

    let copied = |daemon: Daemon| {
        copies[daemon.home.index()].iter().map(move |&home| Daemon { home, ..daemon.clone() })
    };
    let daemons = history.daemons().into_iter().flat_map(copied).collect();
    history.set_daemons(daemons);
}

/// Makes a node another host. The drivers of local volumes have labels of their own for a node's name.
pub fn rename(node: &mut Node, name: &str) {
    let old_names =
        [Some(std::mem::replace(&mut node.name, name.to_owned())), node.labels.remove(HOSTNAME)];
    node.labels
        .retain(|_, value| value.is_empty() || !old_names.iter().flatten().any(|old| old == value));
    node.labels.insert(HOSTNAME.to_owned(), name.to_owned());
}
