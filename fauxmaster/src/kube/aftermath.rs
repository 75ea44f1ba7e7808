//! Whether a cluster still works after a drain: its Deployments can roll out, and it has the headroom that the user asked for.
//!
//! The full plans of `fauxmaster removable` and `optimizer repack`, and each trial of the safe drain, end with this check.
//! If the check fails, it names the drained nodes that should stay.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use cell::{Cell, TaskId};
use rand::seq::SliceRandom;
use rand_chacha::ChaCha8Rng;
use scheduler::{Accounting, Draft, PassOptions, Policy, Session, Slot, Snapshot};

use super::eviction::movers;
use super::headroom::{Headroom, LOSS_COUNT_MAX, Loss, zone_of};
use super::move_limits::for_draining;
use super::rollouts::{Hang, Rollout, Rollouts, add_next_revisions, fits};
use super::shown_name;
use super::trial::lift;
use super::weak_spots::{Redundancy, WeakSpots};
use crate::PackOptions;
use crate::workload::{Purpose, generator, waiting};

/// In so many rounds of the check, each node is lost at least once. A plan has to pass so many. Our own choice.
pub(super) const ROUND_COUNT: usize = 10;

/// A cluster with the pods of its next rollouts, and the model of its scheduler.
#[derive(Debug)]
pub struct Testbed {
    pub(super) cell: Cell,
    rollouts: Vec<Rollout>,
    pub(super) options: PassOptions<'static>,
    pub(super) headroom: Vec<Headroom>,
    pub(super) seed: u64,
    known_weak_spots: WeakSpots,
}

impl Testbed {
    /// Prepares a cluster for checks under a scheduler.
    #[must_use]
    pub fn new(cell: &Cell, scheduler: &Policy, headroom: &[Headroom], seed: u64) -> Self {
        let mut cell = for_draining(cell);
        let rollouts = add_next_revisions(&mut cell);
        let options = PackOptions::new(scheduler.clone(), seed).pass(seed);
        let known_weak_spots = WeakSpots::of_unmodelled(&cell, &rollouts, headroom);
        Self { cell, rollouts, options, headroom: headroom.to_vec(), seed, known_weak_spots }
    }

    /// Returns the rollouts of the cluster, for checks on other nodes than its own.
    #[must_use]
    pub fn rollouts(&self) -> Rollouts<'_> {
        Aftermath::new(self).rollouts
    }
}

/// Drained nodes that the cluster cannot do without.
#[derive(Clone, Debug)]
pub struct Need {
    /// The rows of these nodes. There is at least one.
    pub rows: Vec<usize>,
    /// What fails without them.
    pub shortage: Shortage,
}

/// What fails in a drained cluster.
#[derive(Clone, Debug)]
pub enum Shortage {
    /// A rolling update hangs.
    Rollout {
        /// `Deployment/NAMESPACE/NAME`.
        deployment: String,
    },
    /// A pod stays pending after a failure.
    Headroom {
        /// `NAMESPACE/NAME`.
        pod: String,
        /// `node NAME` or `zone NAME`.
        lost: String,
    },
}

impl Shortage {
    /// Says why a node has to stay.
    #[must_use]
    pub fn reason(&self) -> String {
        match self {
            Self::Rollout { deployment } => {
                format!("without it, the next rollout of {deployment} would hang")
            }
            Self::Headroom { pod, lost } => {
                format!("without it, the loss of {lost} would leave {pod} pending")
            }
        }
    }
}

/// Checks the states in which drains leave a cluster.
#[derive(Debug)]
pub struct Aftermath<'a> {
    pub(super) testbed: &'a Testbed,
    /// The state that is checked.
    pub(super) session: Session<'a, 'a>,
    /// The state of the dump.
    pub(super) recorded: Snapshot<'a>,
    /// The state once the pending pods that fit have their nodes. They will soon run, and then need a node like all others.
    pub(super) start: Snapshot<'a>,
    /// The pending pods that fit nowhere.
    pub(super) unplaced: Vec<TaskId>,
    /// The weak spots of the states that passed since the last [`Aftermath::enter`].
    pub(super) weak_spots: WeakSpots,
    redundancy: Redundancy<'a>,
    rollouts: Rollouts<'a>,
    /// The most CPU and the most memory that a pod of a rollout requests.
    largest_new_pod: [i64; 2],
    random: ChaCha8Rng,
}

impl<'a> Aftermath<'a> {
    /// Begins with the state of the dump.
    #[must_use]
    pub fn new(testbed: &'a Testbed) -> Self {
        let Testbed { cell, options, seed, .. } = testbed;
        let recorded = Snapshot::recorded(cell, &Slot::all(cell), Accounting::Limits);
        let future: BTreeSet<&TaskId> =
            testbed.rollouts.iter().flat_map(Rollout::new_pods).collect();
        let mut unplaced = waiting(&recorded);
        unplaced.retain(|pod| !future.contains(pod));

        let largest_new_pod = [0, 1].map(|resource| {
            future.iter().map(|&&pod| recorded.charged(pod)[resource]).max().unwrap_or(0)
        });

        let mut session = Session::new(recorded.clone(), options);
        for placed in session.plan(&unplaced) {
            session.put(placed.task, placed.row, Some(placed.gpu_devices), 0);
        }
        let start = session.snapshot().clone();
        unplaced.retain(|&pod| start.placement(pod).is_none());
        Self {
            testbed,
            session,
            redundancy: Redundancy::of(&recorded),
            recorded,
            unplaced,
            weak_spots: WeakSpots::default(),
            rollouts: Rollouts::new(&testbed.rollouts, start.clone(), *seed),
            start,
            largest_new_pod,
            random: generator(*seed, Purpose::Search, 0),
        }
    }

    /// Returns the number of zones with workers.
    pub(crate) fn zone_count(&self) -> usize {
        self.redundancy.zones.len()
    }

    /// Checks the end of a plan for the same cluster, which has drained the nodes in these rows.
    pub fn check_plan(&mut self, end: &Snapshot<'_>, drained: &[usize]) -> Option<Need> {
        self.enter(end, drained);
        (0..ROUND_COUNT).find_map(|round| self.check(drained, round))
    }

    /// Gives all pods their places in another state of the cluster, and closes exactly the drained nodes.
    pub(super) fn enter(&mut self, state: &Snapshot<'_>, drained: &[usize]) {
        let mut changed = Vec::from_iter(state.cell().tasks().map(|(pod, ..)| pod));
        changed.retain(|&pod| self.session.snapshot().placement(pod) != state.placement(pod));
        changed.iter().for_each(|&pod| lift(&mut self.session, pod));

        let drained = BTreeSet::from_iter(drained);
        for row in 0..state.machine_count() {
            let is_open = !drained.contains(&row);
            if self.session.snapshot().is_closed(row) == is_open {
                self.session.set_open(row, is_open, 0);
            }
        }
        for pod in changed {
            if let Some(place) = state.placement(pod) {
                self.session.put(pod, place.row, Some(place.gpu_devices), 0);
            }
        }
        self.weak_spots = if drained.is_empty() {
            WeakSpots::default()
        } else {
            self.testbed.known_weak_spots.clone()
        };
    }

    /// Checks the session's state once, and leaves that state as it is.
    pub(super) fn check(&mut self, drained: &[usize], round: usize) -> Option<Need> {
        let last = *drained.last()?;
        let mut draft = Draft::of(self.session.snapshot().clone());
        if let Some(Hang { rollout, pod }) = self.rollouts.first_hang(&mut draft) {
            let shortage = Shortage::Rollout { deployment: rollout.name.clone() };
            // If no drained node could take the pod, the replacements have used up its room elsewhere.
            let row = self.refuge(&mut draft, pod, drained, &[]).unwrap_or(last);
            return Some(Need { rows: vec![row], shortage });
        }

        let period = self.start.machine_count().div_ceil(LOSS_COUNT_MAX).min(ROUND_COUNT);
        let is_due = |row: usize| (row + round).is_multiple_of(period);
        for loss in Loss::all(&self.testbed.headroom, self.session.snapshot(), is_due) {
            let state = self.session.snapshot();
            let mut pods = Vec::from_iter(loss.rows.iter().flat_map(|&row| movers(state, row)));
            pods.shuffle(&mut self.random);
            let displaced = loss.strike(&mut self.session, pods.clone());
            let need = self.need_after(&loss, &pods, &displaced.stranded, drained);
            loss.undo(&mut self.session, &displaced);
            if need.is_some() {
                return need;
            }
        }
        self.weak_spots.add(&self.redundancy, self.session.snapshot());
        None
    }

    /// Returns the drained node that should stay for a pod. That is one of those that `stay` already, or else the roomiest one.
    /// An empty node comes after the nodes that have room for any rollout besides their own pods, whose evictions are then saved.
    fn refuge(
        &self,
        draft: &mut Draft<'_>,
        pod: TaskId,
        drained: &[usize],
        stay: &[usize],
    ) -> Option<usize> {
        let room =
            |row: usize| self.start.free_fractions(row).into_iter().flatten().fold(1.0, f64::min);
        let saves_evictions = |row: usize| {
            !movers(&self.start, row).is_empty()
                && self
                    .start
                    .free(row)
                    .iter()
                    .zip(self.largest_new_pod)
                    .all(|(&free, asked)| free >= asked)
        };
        let mut rows = drained.to_vec();
        rows.sort_by_cached_key(|&row| {
            Reverse((stay.contains(&row), saves_evictions(row), room(row).max(0.0).to_bits()))
        });
        rows.into_iter().find(|&row| {
            draft.set_open(row, true);
            fits(draft, pod, row)
        })
    }

    /// Finds the drained nodes that would take the pods which a loss has stranded, out of all the `displaced` ones.
    fn need_after(
        &mut self,
        loss: &Loss,
        displaced: &[TaskId],
        stranded: &[TaskId],
        drained: &[usize],
    ) -> Option<Need> {
        if stranded.is_empty() {
            return None;
        }
        let is_lost = |row: usize| {
            loss.rows.contains(&row)
                || loss.zone.is_some() && zone_of(&self.start, row) == loss.zone.as_ref()
        };
        let spared = Vec::from_iter(drained.iter().copied().filter(|&row| !is_lost(row)));

        let mut draft = Draft::of(self.session.snapshot().clone());
        let (mut rows, mut first_pod) = (Vec::new(), None);
        for &pod in stranded {
            let row = if let Some(row) = self.refuge(&mut draft, pod, &spared, &rows) {
                draft.place(pod, row);
                row
            } else if self.survives_without_drain(pod, displaced, &is_lost) {
                *drained.last()?
            } else {
                self.weak_spots.exposed_pods.insert(shown_name(&self.testbed.cell, pod));
                continue;
            };
            first_pod.get_or_insert(pod);
            if !rows.contains(&row) {
                rows.push(row);
            }
        }

        let pod = shown_name(&self.testbed.cell, first_pod?);
        let lost = match &loss.zone {
            Some(zone) => format!("zone {zone}"),
            None => format!("node {}", self.testbed.cell.machines[loss.rows[0]].name),
        };
        Some(Need { rows, shortage: Shortage::Headroom { pod, lost } })
    }

    /// Whether the displaced pods of one job would all find nodes after the same loss if nothing were drained.
    fn survives_without_drain(
        &self,
        pod: TaskId,
        displaced: &[TaskId],
        is_lost: &dyn Fn(usize) -> bool,
    ) -> bool {
        let mut draft = Draft::of(self.start.clone());
        let mut pods = BTreeSet::from_iter(displaced.iter().copied());
        for row in (0..self.start.machine_count()).filter(|&row| is_lost(row)) {
            draft.set_open(row, false);
            pods.extend(movers(&self.start, row));
        }
        pods.retain(|other| other.job == pod.job && self.start.placement(*other).is_some());
        pods.iter().for_each(|&pod| drop(draft.remove(pod)));
        pods.into_iter().all(|pod| {
            let found = (0..self.start.machine_count()).find(|&row| fits(&mut draft, pod, row));
            found.inspect(|&row| draft.place(pod, row)).is_some()
        })
    }
}
