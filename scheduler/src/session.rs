//! A scheduler that stays while its cell changes.
//!
//! The owner reports what happens: tasks that want a place or no longer want one, tasks that end,
//! machines that open and close. Now and then it asks for a pass. The session keeps the queue, and
//! everything that the scheduler computed and that still holds. Its passes decide as [`crate::pass()`]
//! would for the same queue on the same hosts, with two differences: random draws go on from pass to
//! pass, and machines keep the packages of tasks that have ended. Under a Kubernetes policy a session
//! decides as kube-scheduler would, with its own queue and back-off; there, a cell has no allocs.

use std::collections::BTreeMap;

use cell::{Bytes, MilliCpu, TaskId};

use crate::kube;
use crate::pass::{self, AnyPass, Decisions, PassOptions};
use crate::policy::Base;
use crate::snapshot::Snapshot;
use crate::unlimited::Unlimited;

/// A step of a pass. Steps are in the order in which they happen.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// A task lost its place to another one. It is in the queue again.
    Evicted {
        /// The task.
        task: TaskId,
        /// The task that needs the room.
        by: TaskId,
    },
    /// A task got a place.
    Placed {
        /// The task.
        task: TaskId,
        /// The row of its host in [`Session::snapshot`].
        row: usize,
    },
}

/// A scheduler with its queue and its view of the cell.
pub struct Session<'a, 'c>(Kind<'a, 'c>);

enum Kind<'a, 'c> {
    Borg(Box<Standing<'a, 'c>>),
    Kube(Box<kube::session::Standing<'c>>),
    Unlimited(Box<Unlimited<'c>>),
}

impl std::fmt::Debug for Session<'_, '_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Session").finish_non_exhaustive()
    }
}

impl<'a, 'c: 'a> Session<'a, 'c> {
    /// Begins a session with an empty queue. Tasks that have a place in the snapshot keep it.
    ///
    /// `options.pending_limit` has no effect.
    #[must_use]
    pub fn new(snapshot: Snapshot<'c>, options: &'a PassOptions<'a>) -> Self {
        Self(match &options.policy.base {
            Base::Kube(profile) => {
                Kind::Kube(Box::new(kube::session::Standing::new(profile, snapshot, options)))
            }
            Base::Hybrid | Base::BestFit | Base::EPvm | Base::Peer(_) | Base::Own(_) => {
                Kind::Borg(Box::new(Standing {
                    pass: pass::begin(snapshot, options),
                    waiting: BTreeMap::new(),
                    turn_of: BTreeMap::new(),
                    turn_count: 0,
                    restores_shuffle: false,
                    has_backlog: None,
                }))
            }
        })
    }

    /// Begins a session for which there is always room: every task gets a place in the next pass,
    /// whether or not it fits.
    #[must_use]
    pub fn unlimited(snapshot: Snapshot<'c>) -> Self {
        Self(Kind::Unlimited(Box::new(Unlimited::new(snapshot))))
    }

    /// Makes the session give all waiting tasks of a job their places at once, or none: jobs of
    /// parallel processes need that. Such jobs evict nobody.
    pub fn place_gangs(&mut self) {
        match &mut self.0 {
            Kind::Borg(standing) => {
                standing.pass.place_gangs();
                standing.has_backlog = standing.has_backlog.map(|_| false);
            }
            Kind::Kube(standing) => standing.place_gangs(),
            Kind::Unlimited(_) => {}
        }
    }

    /// Makes the random order in which a policy visits machines independent of earlier attempts, so
    /// that hopeless ones can be skipped. With a long queue that is many times as fast, but the same
    /// seed gives other, equally random choices. Has to be called before the first pass.
    pub fn shuffle_independently(&mut self) {
        if let Kind::Borg(standing) = &mut self.0 {
            standing.restores_shuffle = true;
        }
    }

    /// Returns the hosts and what is on them.
    #[must_use]
    pub fn snapshot(&self) -> &Snapshot<'c> {
        match &self.0 {
            Kind::Borg(standing) => standing.pass.snapshot(),
            Kind::Kube(standing) => standing.snapshot(),
            Kind::Unlimited(unlimited) => &unlimited.snapshot,
        }
    }

    /// Returns the queue, oldest first. Empty under a Kubernetes policy, and if there is always room.
    #[must_use]
    pub fn waiting(&self) -> Vec<TaskId> {
        match &self.0 {
            Kind::Borg(standing) => standing.waiting.values().copied().collect(),
            Kind::Kube(_) | Kind::Unlimited(_) => Vec::new(),
        }
    }

    /// Adds a task without a place to the queue.
    pub fn submit(&mut self, task: TaskId, now_ms: u64) {
        match &mut self.0 {
            Kind::Borg(standing) => standing.submit(task),
            Kind::Kube(standing) => standing.submit(task, now_ms),
            Kind::Unlimited(unlimited) => unlimited.submit(task),
        }
    }

    /// Takes a task out of the queue.
    ///
    /// # Panics
    /// If the task is not in the queue.
    pub fn withdraw(&mut self, task: TaskId) {
        match &mut self.0 {
            Kind::Borg(standing) => standing.withdraw(task),
            Kind::Kube(standing) => standing.withdraw(task),
            Kind::Unlimited(unlimited) => unlimited.withdraw(task),
        }
    }

    /// Places a task that is not in the queue, whether or not it fits. `devices` are its GPU devices,
    /// one bit each; with `None` they are chosen.
    ///
    /// # Panics
    /// If the task has a place already.
    pub fn put(&mut self, task: TaskId, row: usize, devices: Option<u16>, now_ms: u64) {
        match &mut self.0 {
            Kind::Borg(standing) => standing.pass.put(task, row, devices),
            Kind::Kube(standing) => standing.put(task, row, devices, now_ms),
            Kind::Unlimited(unlimited) => unlimited.snapshot.place_recorded(task, row, devices),
        }
    }

    /// Removes a task that has ended from its host; with an alloc, also all tasks inside it. Returns
    /// all removed tasks.
    ///
    /// # Panics
    /// If the task has no place.
    pub fn remove(&mut self, task: TaskId) -> Vec<TaskId> {
        match &mut self.0 {
            Kind::Borg(standing) => standing.pass.take(task),
            Kind::Kube(standing) => standing.remove(task),
            Kind::Unlimited(unlimited) => unlimited.snapshot.remove(task),
        }
    }

    /// Returns whether tasks can be charged what they are expected to use. Kubernetes does not do so:
    /// requests stay as they are.
    #[must_use]
    pub fn reclaims(&self) -> bool {
        matches!(self.0, Kind::Borg(_))
    }

    /// Charges a placed task as much as it is expected to use, if the session
    /// [reclaims](Self::reclaims) the rest.
    ///
    /// # Panics
    /// If the task has no place.
    pub fn reserve(&mut self, task: TaskId, cpu: MilliCpu, ram: Bytes) {
        match &mut self.0 {
            Kind::Borg(standing) => standing.pass.reserve(task, cpu, ram),
            Kind::Kube(_) | Kind::Unlimited(_) => {}
        }
    }

    /// Opens a machine to new tasks, or closes it. Its tasks stay.
    ///
    /// # Panics
    /// If there is no such row.
    pub fn set_open(&mut self, row: usize, is_open: bool, now_ms: u64) {
        match &mut self.0 {
            Kind::Borg(standing) => standing.pass.set_open(row, is_open),
            Kind::Kube(standing) => standing.set_open(row, is_open, now_ms),
            Kind::Unlimited(unlimited) if is_open => unlimited.snapshot.open(row),
            Kind::Unlimited(unlimited) => unlimited.snapshot.close(row),
        }
    }

    /// Returns the next time at which a pass may place a task although nothing has happened: when a
    /// pause of kube-scheduler ends.
    #[must_use]
    pub fn wakes_at_ms(&self) -> Option<u64> {
        match &self.0 {
            Kind::Borg(_) | Kind::Unlimited(_) => None,
            Kind::Kube(standing) => standing.wakes_at_ms(),
        }
    }

    /// Tries to place the tasks in the queue. Those that find no place stay in it.
    pub fn pass(&mut self, now_ms: u64) -> Vec<Step> {
        match &mut self.0 {
            Kind::Borg(standing) => standing.pass(),
            Kind::Kube(standing) => standing.pass(now_ms),
            Kind::Unlimited(unlimited) => unlimited.pass(),
        }
    }
}

/// A standing pass with its queue.
struct Standing<'a, 'c> {
    pass: Box<dyn AnyPass<'c> + 'a>,
    /// Waiting tasks in the order in which they began to wait.
    waiting: BTreeMap<u64, TaskId>,
    /// Keys of `waiting`.
    turn_of: BTreeMap<TaskId, u64>,
    turn_count: u64,
    restores_shuffle: bool,
    /// Whether the pass keeps the queue too; `None` before the first pass.
    has_backlog: Option<bool>,
}

impl Standing<'_, '_> {
    fn submit(&mut self, task: TaskId) {
        self.turn_count += 1;
        self.waiting.insert(self.turn_count, task);
        self.turn_of.insert(task, self.turn_count);
        if self.has_backlog == Some(true) {
            self.pass.set_waiting(self.turn_count, task, true);
        }
    }

    fn withdraw(&mut self, task: TaskId) {
        let turn = self.turn_of.remove(&task).expect("the task is in the queue");
        self.waiting.remove(&turn);
        if self.has_backlog == Some(true) {
            self.pass.set_waiting(turn, task, false);
        }
    }

    fn pass(&mut self) -> Vec<Step> {
        if self.waiting.is_empty() {
            return Vec::new();
        }
        let has_backlog = *self.has_backlog.get_or_insert_with(|| {
            let has_backlog = self.pass.stand(self.restores_shuffle);
            for (&turn, &task) in self.waiting.iter().filter(|_| has_backlog) {
                self.pass.set_waiting(turn, task, true);
            }
            has_backlog
        });
        let queue: Option<Vec<TaskId>> =
            (!has_backlog).then(|| self.waiting.values().copied().collect());
        let Decisions { assignments, evicted, .. } = self.pass.decide_again(queue.as_deref());
        let mut steps = Vec::with_capacity(assignments.len() + evicted.len());
        let mut evicted = evicted.into_iter().peekable();
        for (index, assignment) in assignments.into_iter().enumerate() {
            let by = assignment.task;
            while let Some((_, task)) = evicted.next_if(|(for_index, _)| *for_index == index) {
                steps.push(Step::Evicted { task, by });
                self.submit(task);
            }
            self.withdraw(by);
            steps.push(Step::Placed { task: by, row: assignment.row });
        }
        steps
    }
}

#[cfg(test)]
mod tests {
    use cell::spec::{CellBuilder, JobSpec, MachineSpec};
    use cell::{Cell, TaskId};
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;
    use crate::pass::pass_on;
    use crate::{Accounting, Policy, QueueOrder, Slot, Speed};

    /// Something that happens between two passes.
    #[derive(Clone, Copy, Debug)]
    enum Change {
        /// A task that neither waits nor runs is submitted.
        Submit(usize),
        /// A task that runs ends, or one that waits gives up.
        End(usize),
        /// A machine opens or closes.
        Turn(usize),
        /// A running task is charged this many quarters of its limit.
        Reserve(usize, u64),
        Pass,
    }

    fn change() -> impl Strategy<Value = Change> {
        prop_oneof![
            4 => (0..100_usize).prop_map(Change::Submit),
            3 => (0..100_usize).prop_map(Change::End),
            1 => (0..100_usize).prop_map(Change::Turn),
            1 => (0..100_usize, 0..5_u64).prop_map(|(task, quarters)| Change::Reserve(task, quarters)),
            3 => Just(Change::Pass),
        ]
    }

    fn cell(machines: &[u32], jobs: &[(u16, u32, u32, bool, bool)]) -> Cell {
        let mut builder = CellBuilder::default();
        for (number, size) in machines.iter().enumerate() {
            let text = format!(r#"{{"name": "m{number}", "cpu": {size}, "ram": {size}}}"#);
            let machine: MachineSpec = serde_json::from_str(&text).unwrap();
            builder.add_machine(&machine).unwrap();
        }
        for (number, (priority, size, count, is_limited, is_spread)) in jobs.iter().enumerate() {
            let limited = if *is_limited { r#", "max_disrupted": 1"# } else { "" };
            let text = format!(
                r#"{{"name": "j{number}", "user": "u{}", "priority": {priority}, "count": {count},
                    "limit": {{"cpu": {size}, "ram": {size}}}, "different_machines": {is_spread}{limited}}}"#,
                number % 2
            );
            let job: JobSpec = serde_json::from_str(&text).unwrap();
            builder.add_job(&job).unwrap();
        }
        builder.finish()
    }

    #[test]
    fn a_gang_gets_all_its_places_or_none() {
        let check = |policy: &str| {
            // Room for two tasks of the first job, which has three, and then for the second job.
            let cell = cell(&[2, 2], &[(100, 2, 3, false, false), (100, 1, 2, false, false)]);
            let options = PassOptions {
                queue: QueueOrder::Fifo,
                policy: Policy::by_name(policy).unwrap(),
                seed: 1,
                speed: Speed::default(),
                pending_limit: None,
            };
            let empty = Snapshot::empty(&cell, &Slot::all(&cell), Accounting::Limits);
            let mut session = Session::new(empty, &options);
            session.place_gangs();
            let tasks: Vec<TaskId> = cell.tasks().map(|(id, ..)| id).collect();
            tasks.iter().for_each(|&task| session.submit(task, 0));
            let mut placed: Vec<TaskId> = Vec::new();
            for now_ms in [0, 1000] {
                placed.extend(session.pass(now_ms).into_iter().map(|step| match step {
                    Step::Placed { task, .. } => task,
                    Step::Evicted { .. } => panic!("a gang evicts nobody"),
                }));
                // The parts of the first gang are out of the way, and it no longer wants a place.
                tasks[..3].iter().filter(|_| now_ms == 0).for_each(|&task| session.withdraw(task));
            }
            assert_eq!(placed, tasks[3..], "{policy}");
        };
        check("best-fit");
        check("kube-default");
    }

    #[test]
    fn many_gangs_never_keep_room_from_each_other() {
        let check = |policy: &str| {
            let jobs: Vec<_> = (0..12).map(|job| (100, 1, 2 + job % 5, false, false)).collect();
            let cell = cell(&[3, 3, 2], &jobs);
            let options = PassOptions {
                queue: QueueOrder::RoundRobin,
                policy: Policy::by_name(policy).unwrap(),
                seed: 1,
                speed: Speed::default(),
                pending_limit: None,
            };
            let empty = Snapshot::empty(&cell, &Slot::all(&cell), Accounting::Limits);
            let mut session = Session::new(empty, &options);
            session.place_gangs();
            let mut left: Vec<TaskId> = cell.tasks().map(|(id, ..)| id).collect();
            left.iter().for_each(|&task| session.submit(task, 0));
            let mut now_ms = 0;
            while !left.is_empty() {
                let steps = session.pass(now_ms);
                assert!(!steps.is_empty(), "{policy}: {} tasks wait on an empty cell", left.len());
                for step in steps {
                    let Step::Placed { task, .. } = step else { panic!("a gang evicts nobody") };
                    session.remove(task);
                    left.retain(|&other| other != task);
                }
                now_ms += 1000;
            }
        };
        check("borg-hybrid");
        check("kube-default");
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn each_pass_decides_as_a_fresh_one(
            machines in prop::collection::vec(2..9_u32, 1..6),
            jobs in prop::collection::vec(
                (prop::sample::select(vec![0_u16, 100, 200]), 1..4_u32, 1..5_u32, any::<bool>(), any::<bool>()),
                1..8,
            ),
            changes in prop::collection::vec(change(), 1..60),
            policy in prop::sample::select(vec!["borg-hybrid", "best-fit", "e-pvm"]),
            accounting in prop::sample::select(vec![Accounting::Limits, Accounting::Recorded]),
        ) {
            let cell = cell(&machines, &jobs);
            let policy = Policy::by_name(policy).unwrap();
            let options = PassOptions {
                queue: QueueOrder::RoundRobin,
                policy,
                seed: 7,
                speed: Speed::default(),
                pending_limit: None,
            };
            let tasks: Vec<TaskId> = cell.tasks().map(|(id, ..)| id).collect();
            let empty = Snapshot::empty(&cell, &Slot::all(&cell), accounting);
            let mut session = Session::new(empty, &options);
            let mut waiting: Vec<TaskId> = Vec::new();
            for change in changes {
                match change {
                    Change::Submit(number) => {
                        let task = tasks[number % tasks.len()];
                        let is_new = session.snapshot().placement(task).is_none();
                        if is_new && !waiting.contains(&task) {
                            session.submit(task, 0);
                            waiting.push(task);
                        }
                    }
                    Change::End(number) => {
                        let task = tasks[number % tasks.len()];
                        if session.snapshot().placement(task).is_some() {
                            session.remove(task);
                        } else if let Some(at) = waiting.iter().position(|&other| other == task) {
                            session.withdraw(task);
                            waiting.remove(at);
                        }
                    }
                    Change::Turn(number) => {
                        let row = number % machines.len();
                        let is_open = session.snapshot().is_closed(row);
                        session.set_open(row, is_open, 0);
                    }
                    Change::Reserve(number, quarters) => {
                        let task = tasks[number % tasks.len()];
                        if session.snapshot().placement(task).is_some() {
                            let limit = cell.task(task).limit;
                            let (cpu, ram) = (limit.cpu.0 * quarters / 4, limit.ram.0 * quarters / 4);
                            session.reserve(task, MilliCpu(cpu), Bytes(ram));
                        }
                    }
                    Change::Pass => {
                        let plan = pass_on(session.snapshot().clone(), &waiting, &options);
                        let mut expected = Vec::new();
                        for assignment in &plan.assignments {
                            let by = assignment.task;
                            for &task in &assignment.victims {
                                expected.push(Step::Evicted { task, by });
                                waiting.push(task);
                            }
                            waiting.retain(|&other| other != by);
                            expected.push(Step::Placed { task: by, row: assignment.row });
                        }
                        prop_assert_eq!(session.pass(0), expected);
                        let placed = |&task: &TaskId| session.snapshot().placement(task);
                        prop_assert!(tasks.iter().map(placed).eq(
                            tasks.iter().map(|&task| plan.end.placement(task))
                        ));
                    }
                }
            }
        }
    }
}
