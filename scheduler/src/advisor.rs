//! A policy that advises another scheduler of a Kubernetes cluster, one pod at a time.
//!
//! A [`Session`](crate::Session) borrows a cell that has all tasks from the start. An advisor keeps only the occupancy, as a
//! master does, so its owner may add pods to the cell at any time. Each question begins the policy's stages again, with what the
//! policy has learned so far.

use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, PoisonError, RwLock, RwLockWriteGuard};
use std::thread;

use cell::{Cell, TaskId};

use crate::policy::{PassOptions, Policy, Uncarried};
use crate::speed::Speed;
use crate::stage::{Advice, Costs, SavedLearner, SavedPass, SavedPlace};
use crate::state::accounting::Accounting;
use crate::state::occupancy::Occupancy;
use crate::state::snapshot::{Slot, Snapshot};
use crate::state::view::{Past, Timeline};

/// A policy, with its view of a cluster. All methods take the cell as it is now.
#[derive(Debug)]
pub struct Advisor {
    options: PassOptions<'static>,
    occupancy: Occupancy,
    timeline: Arc<RwLock<Timeline>>,
    waiting: BTreeSet<TaskId>,
    learned: Option<SavedLearner>,
    decision_count: u64,
}

fn no_machines() -> Occupancy {
    Occupancy::new(Accounting::Limits, 0, false)
}

impl Advisor {
    /// Makes an advisor that knows no machines yet.
    ///
    /// # Errors
    /// If the policy has a hook other than `score` and `victims`.
    pub fn new(policy: &Policy, seed: u64) -> Result<Self, Uncarried> {
        // An index would serve only one decision.
        let speed = Speed { index: false, ..Speed::default() };
        Ok(Self {
            options: PassOptions {
                policy: policy.for_advice()?,
                queue: policy.order_in_cell(),
                seed,
                speed,
                pending_limit: None,
            },
            occupancy: no_machines(),
            timeline: Arc::default(),
            waiting: BTreeSet::new(),
            learned: None,
            decision_count: 0,
        })
    }

    /// Begins again with the machines of a cell that has no tasks. The policy keeps what it has learned.
    pub fn set_machines(&mut self, cell: &Cell) {
        self.occupancy =
            Snapshot::recorded(cell, &Slot::all(cell), Accounting::Limits).into_rooms();
        self.timeline().tasks.clear();
        self.waiting.clear();
    }

    /// Returns the machines with their tasks.
    #[must_use]
    pub fn occupancy(&self) -> &Occupancy {
        &self.occupancy
    }

    /// Sets the time that hooks see, in seconds.
    pub fn set_time(&mut self, now: f64) {
        self.timeline().now = now;
    }

    /// Adds or updates a task. It runs on the row of [`Past::start`], whether or not it fits, or else it waits.
    ///
    /// # Panics
    /// If the task is not a pod with a spec of its own.
    pub fn set_task(&mut self, cell: &Cell, task: TaskId, past: Past) {
        self.remove(task);
        let spec = cell.kube.as_ref().and_then(|kube| kube.spec_of(task));
        self.occupancy.describe_pod(task, spec.expect("the task is a pod"));
        match past.start {
            Some((_, row)) => self.occupancy.place_recorded(cell, task, row, None),
            None => _ = self.waiting.insert(task),
        }
        self.timeline().tasks.insert(task, past);
    }

    /// Forgets a task.
    pub fn remove(&mut self, task: TaskId) {
        if self.occupancy.placement(task).is_some() {
            self.occupancy.remove(task);
        }
        self.waiting.remove(&task);
        self.timeline().tasks.remove(&task);
    }

    /// Chooses one of the offered rows for a waiting task. The policy first learns of the tasks that have `arrived`.
    ///
    /// # Errors
    /// If the policy panics, which is how hooks report their mistakes. The advisor stays usable.
    pub fn advise(
        &mut self,
        cell: &Cell,
        task: TaskId,
        is_offered: &[bool],
        arrived: &[TaskId],
    ) -> thread::Result<Advice> {
        self.occupancy.focus_on(task);
        // What was learned replaces the count of all placed tasks with which a pass would begin.
        self.occupancy.arrivals = self.learned.is_some().then(Arc::default);
        let snapshot = self.lend(cell);
        let (mut stage, _) = self.options.begin(snapshot);

        let learns = self.options.policy.abilities().learns;
        let saved = SavedPlace {
            waiting: if learns { self.waiting.iter().copied().collect() } else { Vec::new() },
            decision_count: self.decision_count,
            pass: Some(SavedPass { learner: self.learned.take(), ..SavedPass::default() }),
            ..SavedPlace::default()
        };
        stage.restore(saved, &Some, 0);
        for &arrival in arrived {
            stage.learn(arrival);
        }

        let advice = catch_unwind(AssertUnwindSafe(|| {
            stage.advising().map(|advising| advising.advise(task, is_offered)).unwrap_or_default()
        }));
        self.decision_count += 1;
        self.learned = learns.then(|| stage.save().pass?.learner).flatten();
        self.occupancy = stage.run(&[]).end.into_rooms();
        advice
    }

    /// Whether the policy has the hook `victims`.
    #[must_use]
    pub fn ranks_victims(&self) -> bool {
        self.options.policy.victims().is_some()
    }

    /// Returns the cost of evicting each set of victims for a task. The cost is infinite if the policy spares a victim.
    ///
    /// # Errors
    /// As [`Advisor::advise`].
    pub fn costs(
        &mut self,
        cell: &Cell,
        task: TaskId,
        sets: &[Vec<TaskId>],
    ) -> thread::Result<Vec<f64>> {
        let snapshot = self.lend(cell);
        let costs = catch_unwind(AssertUnwindSafe(|| {
            let costs = Costs::of(
                self.options.policy.victims(),
                &snapshot,
                task,
                sets.iter().flatten().copied(),
            );
            sets.iter().map(|victims| costs.sum(victims)).collect()
        }));
        self.occupancy = snapshot.into_rooms();
        costs
    }

    /// Moves the occupancy into a snapshot. The caller puts it back.
    fn lend<'c>(&mut self, cell: &'c Cell) -> Snapshot<'c> {
        let mut snapshot =
            Snapshot::resume(cell, std::mem::replace(&mut self.occupancy, no_machines()));
        snapshot.set_timeline(Arc::clone(&self.timeline));
        snapshot
    }

    fn timeline(&self) -> RwLockWriteGuard<'_, Timeline> {
        self.timeline.write().unwrap_or_else(PoisonError::into_inner)
    }
}
