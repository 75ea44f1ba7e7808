//! A snapshot for searches that place tasks, remove them and place them again.
//!
//! Every placement is checked for room, except by [`Draft::restore`], which undoes a trial. The
//! rules of a task's job are checked only by [`Draft::obeys_rules`].

use std::collections::BTreeMap;

use cell::{Bytes, JobId, MilliCpu, TaskId};

use crate::state::feasible::{self, HardRules};
use crate::state::job_state::{self, JobState};
use crate::state::snapshot::{Placement, Snapshot};

/// A snapshot with the placements that jobs' own rules depend on.
#[derive(Clone, Debug)]
pub struct Draft<'c> {
    snapshot: Snapshot<'c>,
    states: BTreeMap<JobId, JobState>,
}

impl<'c> Draft<'c> {
    /// Makes a draft of a snapshot.
    #[must_use]
    pub fn of(snapshot: Snapshot<'c>) -> Self {
        Self { snapshot, states: BTreeMap::new() }
    }

    /// Returns the snapshot in its present state.
    #[must_use]
    pub fn snapshot(&self) -> &Snapshot<'c> {
        &self.snapshot
    }

    /// Ends the draft and returns the snapshot.
    #[must_use]
    pub fn into_snapshot(self) -> Snapshot<'c> {
        self.snapshot
    }

    /// Whether a host takes new tasks and satisfies the hard rules of a task: its alloc set,
    /// machines that it avoids, and its job's constraints on attributes, different machines and
    /// spread; in a Kubernetes cluster also its filters. Does not check for room.
    pub fn obeys_rules(&mut self, task: TaskId, row: usize) -> bool {
        // A pod that moves has to keep its spread and affinity also once it has left its old place.
        if let Some(from) =
            self.snapshot.cluster.as_ref().and_then(|_| self.snapshot.placement(task))
        {
            self.snapshot.cluster_mut().into_iter().for_each(|it| it.count(task, from.row, -1));
            let is_broken = self
                .snapshot
                .cluster
                .iter()
                .any(|it| it.by_domains(&self.snapshot, task, row, &[]).next().is_some());
            self.snapshot.cluster_mut().into_iter().for_each(|it| it.count(task, from.row, 1));
            if is_broken {
                return false;
            }
        }
        let snapshot = &self.snapshot;
        let job = snapshot.cell.job(task.job);
        if snapshot.hosts[row].alloc.map(|alloc| alloc.job) != job.alloc_set {
            return false;
        }
        let placed = job_state::has_own_rules(job).then(|| {
            &*self.states.entry(task.job).or_insert_with(|| JobState::of(snapshot, task.job))
        });
        let own = snapshot.cell.task(task);
        HardRules { job, task, avoid: &own.avoid, only_on: own.only_on, placed }
            .allow(snapshot, row)
    }

    /// Whether a host has room for a task after the tasks in `without` have left it.
    #[must_use]
    pub fn has_room(&self, task: TaskId, row: usize, without: &[TaskId]) -> bool {
        feasible::fits_without(&self.snapshot, &self.snapshot.demand(task), row, without)
    }

    /// Removes the victims from the list that a task does not need on a host, the last ones first. Returns whether
    /// the task has room without the others.
    pub fn spare(&self, task: TaskId, row: usize, victims: &mut Vec<TaskId>) -> bool {
        for position in (0..victims.len()).rev() {
            let victim = victims.remove(position);
            if !self.has_room(task, row, victims) {
                victims.insert(position, victim);
            }
        }
        self.has_room(task, row, victims)
    }

    /// Returns how well a host meets the task's preferences, 0..=3, larger is better:
    /// [`Snapshot::preference`], plus a term that is larger the fewer of the job's tasks are in the
    /// same failure domain.
    pub fn preference(&mut self, task: TaskId, row: usize) -> f64 {
        let of_machine = self.snapshot.preference(task, row);
        let job = self.snapshot.cell.job(task.job);
        if job.spread.is_empty() {
            return of_machine + 1.0;
        }
        let snapshot = &self.snapshot;
        let state = self.states.entry(task.job).or_insert_with(|| JobState::of(snapshot, task.job));
        of_machine + state.spread_term(snapshot, job, row)
    }

    /// Places a task.
    ///
    /// # Panics
    /// If the task has a place already or does not fit.
    pub fn place(&mut self, task: TaskId, row: usize) {
        self.snapshot.place(task, row);
        self.note_placed(task, row);
    }

    /// Places a task on these GPU devices, one bit each.
    ///
    /// # Panics
    /// If the task has a place already or does not fit there.
    pub fn place_on(&mut self, task: TaskId, row: usize, gpu_devices: u16) {
        self.snapshot.place_on(task, row, Some(gpu_devices));
        self.note_placed(task, row);
    }

    /// Places a task on these GPU devices, or on others if they are taken. Returns the devices.
    ///
    /// # Panics
    /// If the task has a place already or does not fit.
    pub fn place_preferring(&mut self, task: TaskId, row: usize, gpu_devices: u16) -> u16 {
        let (gpus, asked) = (self.snapshot.gpus(row), self.snapshot.demand(task).gpu);
        let devices = if gpus.fits_on(gpu_devices, asked) {
            gpu_devices
        } else {
            gpus.choose(asked).unwrap_or_default()
        };
        self.place_on(task, row, devices);
        devices
    }

    /// Places a task where it was before a trial, on the same GPU devices. Does not check whether
    /// it fits, because a recorded state may be over-committed.
    ///
    /// # Panics
    /// If the task has a place, or if other tasks took its GPU devices in the meantime.
    pub fn restore(&mut self, task: TaskId, placement: Placement) {
        self.snapshot.restore(task, placement);
        self.note_placed(task, placement.row);
    }

    /// Removes a task from its host; with an alloc, also all tasks inside it. Returns all removed
    /// tasks, the given one last.
    ///
    /// # Panics
    /// If the task has no place.
    pub fn remove(&mut self, task: TaskId) -> Vec<TaskId> {
        let row = self.snapshot.placement(task).map(|placement| placement.row);
        let removed = self.snapshot.remove(task);
        for &gone in &removed {
            match (gone == task, row, self.states.get_mut(&gone.job)) {
                (true, Some(row), Some(state)) => {
                    state.remove(&self.snapshot, self.snapshot.cell.job(gone.job), row);
                }
                // The row of a task inside an alloc is unknown here, so its job's state is computed
                // anew when it is needed next.
                (_, _, Some(_)) => {
                    self.states.remove(&gone.job);
                }
                (_, _, None) => {}
            }
        }
        removed
    }

    /// Charges a task as [`crate::Occupancy::reserve`] does.
    ///
    /// # Panics
    /// If the task has no place.
    pub fn reserve(&mut self, task: TaskId, cpu: MilliCpu, ram: Bytes) {
        self.snapshot.reserve(task, cpu, ram);
    }

    /// Opens a machine to new tasks, or closes it.
    ///
    /// # Panics
    /// If there is no such row.
    pub fn set_open(&mut self, row: usize, is_open: bool) {
        if is_open { self.snapshot.open(row) } else { self.snapshot.close(row) }
    }

    /// Lets a node join or leave a recorded cluster.
    pub fn set_present(&mut self, row: usize, is_present: bool) {
        self.snapshot.set_present(row, is_present);
    }

    fn note_placed(&mut self, task: TaskId, row: usize) {
        if let Some(state) = self.states.get_mut(&task.job) {
            state.add(&self.snapshot, self.snapshot.cell.job(task.job), row);
            // Only passes read the journal, and a search places without end.
            state.journal.clear();
        }
    }
}

impl Snapshot<'_> {
    /// Returns how well a machine meets the task's preferences, 0..=2: the weighted share of the
    /// job's soft constraints that hold, plus the share of its packages that are installed. Each
    /// term is 1 if the job asks for nothing.
    #[must_use]
    pub fn preference(&self, task: TaskId, row: usize) -> f64 {
        let job = self.cell.job(task.job);
        let machine = self.cell.machine(self.hosts.slot(row).machine);
        let soft = feasible::soft_satisfied(&job.constraints, &machine.attributes);
        let here =
            job.packages.iter().filter(|package| machine.packages.contains(*package)).count();
        #[expect(clippy::cast_precision_loss, reason = "a few packages")]
        let part =
            if job.packages.is_empty() { 1.0 } else { here as f64 / job.packages.len() as f64 };
        soft + part
    }
}

#[cfg(test)]
mod tests {
    use cell::spec::CellBuilder;

    use super::*;
    use crate::{Accounting, Slot};

    #[test]
    fn rules_of_a_job_follow_what_is_placed_and_removed() {
        let mut builder = CellBuilder::default();
        let machine = r#"{"name": "m", "count": 2, "cpu": 8, "ram": 8, "rack": "r"}"#;
        builder.add_machine(&serde_json::from_str(machine).unwrap()).unwrap();
        let apart = r#"{"name": "apart", "user": "u", "priority": 200, "count": 2,
            "limit": {"cpu": 1, "ram": 1}, "different_machines": true}"#;
        let spread = r#"{"name": "spread", "user": "u", "priority": 200, "count": 2,
            "limit": {"cpu": 1, "ram": 1}, "spread": [{"domain": "rack", "max_per_domain": 1}]}"#;
        for job in [apart, spread] {
            builder.add_job(&serde_json::from_str(job).unwrap()).unwrap();
        }
        let cell = builder.finish();
        let empty = Snapshot::empty(&cell, &Slot::all(&cell), Accounting::Limits);
        let mut draft = Draft::of(empty);
        let task = |name: &str| cell.find_task(name).unwrap();
        assert!(draft.obeys_rules(task("apart/1"), 0));
        draft.place(task("apart/0"), 0);
        assert!(!draft.obeys_rules(task("apart/1"), 0));
        assert!(draft.obeys_rules(task("apart/1"), 1));
        draft.place(task("spread/0"), 0);
        assert!(!draft.obeys_rules(task("spread/1"), 1), "one rack");
        assert_eq!(draft.remove(task("spread/0")), [task("spread/0")]);
        draft.remove(task("apart/0"));
        assert!(draft.obeys_rules(task("spread/1"), 1) && draft.obeys_rules(task("apart/1"), 0));
        assert!(draft.has_room(task("apart/0"), 0, &[]));
    }

    #[test]
    fn a_trial_is_taken_back_where_its_host_is_over_committed() {
        let mut builder = CellBuilder::default();
        let machine = r#"{"name": "m", "count": 2, "cpu": 8, "ram": 8}"#;
        builder.add_machine(&serde_json::from_str(machine).unwrap()).unwrap();
        let job = r#"{"name": "j", "user": "u", "priority": 200, "different_machines": true,
            "limit": {"cpu": 6, "ram": 1}, "tasks": [{"index": 0, "machine": "m-0"}]}"#;
        let other = r#"{"name": "other", "user": "u", "priority": 200,
            "limit": {"cpu": 6, "ram": 1}, "tasks": [{"index": 0, "machine": "m-0"}]}"#;
        for job in [job, other] {
            builder.add_job(&serde_json::from_str(job).unwrap()).unwrap();
        }
        let cell = builder.finish();
        let recorded = Snapshot::recorded(&cell, &Slot::all(&cell), Accounting::Limits);
        let mut draft = Draft::of(recorded);
        let task = cell.find_task("j/0").unwrap();
        let from = draft.snapshot().placement(task).unwrap();
        assert!(draft.snapshot().free(from.row)[0] < 0 && draft.obeys_rules(task, 1));
        draft.remove(task);
        draft.place(task, 1);
        draft.remove(task);
        draft.restore(task, from);
        assert_eq!(draft.snapshot().placement(task), Some(from));
        assert_eq!(draft.snapshot().free(from.row)[0], -4000);
        assert_eq!(draft.snapshot().check_sums(), None);
        assert!(!draft.obeys_rules(task, from.row), "its job is there again");
    }
}
