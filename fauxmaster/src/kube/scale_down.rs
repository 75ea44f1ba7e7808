//! Which nodes of a cluster could be removed, and where their pods would find room.
//!
//! Nodes are drained by trial, the least allocated first, as the Cluster Autoscaler does. Nobody is preempted, no
//! pod moves twice, and a disruption budget sets the pace of the evictions.
//! The search of `optimizer repack` then looks for a plan that frees more nodes, perhaps by moving pods between nodes that
//! stay. The policy's filters and the Eviction API's rules check each of its moves again.
//! Both plans then give back the nodes that the cluster needs for its next rollouts, or as headroom.

use std::collections::{BTreeMap, BTreeSet};

use cell::{Cell, TaskId};
use optimizer_search::budget::Budget;
use optimizer_search::repack::{self, Goal, Limit, Scope, Stage};
use scheduler::{Accounting, PassOptions, Policy, Session, Slot, Snapshot, Step};
use serde::Serialize;

use super::aftermath::{Aftermath, Need, Testbed};
use super::capacity::ruled_out;
use super::eviction::{Consent, Evictions, goes_with_node, movers, why_node_stays};
use super::move_limits::{for_draining, pace_budgets};
use super::trial::lift;
use super::weak_spots::WeakSpots;
use crate::interrupt;
use crate::{PackOptions, workload};

/// Steps of the search, as in `fauxmaster removable` by default.
pub(super) const SEARCH_STEPS: u64 = 20;

/// The nodes that can go together, and those that cannot.
#[derive(Clone, Debug, Default, Serialize)]
pub struct ScaleDown {
    /// The policy that placed the evicted pods.
    pub policy: String,
    /// The nodes that could be removed, in the order of their drains.
    pub removable: Vec<String>,
    /// If the search chose the new places: the numbers of nodes and of moves in the policy's own plan. The policy may
    /// choose other places, so the pods have to be steered there.
    pub without_search: Option<(usize, usize)>,
    /// The moves that empty them, in their order.
    pub moves: Vec<Move>,
    /// The other nodes, each with the reason.
    pub kept: Vec<(String, String)>,
    /// Number of pods that wait, for which no room is kept.
    pub pending_count: usize,
    /// How the plan leaves the cluster more fragile.
    pub(crate) after_plan: WeakSpots,
}

/// The eviction of a pod, and the place of its replacement.
#[derive(Clone, Debug, Serialize)]
pub struct Move {
    /// `NAMESPACE/NAME`.
    pub pod: String,
    /// The node that the move helps to empty.
    pub frees: String,
    /// The node that the pod leaves: that one, or one on which it makes room.
    pub from: String,
    /// The node that has room.
    pub to: String,
}

/// Plans the drains. Pods without a controller keep their node unless `moves_bare_pods`.
///
/// # Panics
/// If the cell is not a Kubernetes cluster.
#[must_use]
pub fn scale_down(cell: &Cell, policy: &Policy, seed: u64, moves_bare_pods: bool) -> ScaleDown {
    let consent = Consent { force: moves_bare_pods, ..Consent::default() };
    let testbed = Testbed::new(cell, policy, &[], seed);
    let budget = Budget::Steps(SEARCH_STEPS);
    scale_down_within(cell, policy, &consent, budget, &mut Aftermath::new(&testbed))
}

pub(crate) fn scale_down_within(
    cell: &Cell,
    policy: &Policy,
    consent: &Consent,
    budget: Budget,
    aftermath: &mut Aftermath<'_>,
) -> ScaleDown {
    let mut cell = for_draining(cell);
    pace_budgets(&mut cell, consent);
    let snapshot = Snapshot::recorded(&cell, &Slot::all(&cell), Accounting::Limits);
    let seed = aftermath.testbed.seed;
    let options = PackOptions::new(policy.clone(), seed).pass(seed);
    let evictions = Evictions::none(&cell, consent);
    let begin = || Drains::new(snapshot.clone(), &options, evictions.clone());
    let greedy = plan(&begin, &[], aftermath);
    if budget.is_zero() {
        return greedy;
    }

    let stages = repack::plan(
        snapshot.clone(),
        Goal::Machines,
        Limit::Moves(usize::MAX),
        begin().scope(),
        &mut interrupt::meter(budget),
    );
    let without_search = Some((greedy.removable.len(), greedy.moves.len()));
    let searched =
        stages.ok().map(|stages| ScaleDown { without_search, ..plan(&begin, &stages, aftermath) });
    searched.filter(|it| it.removable.len() > greedy.removable.len()).unwrap_or(greedy)
}

/// Carries out the search's stages as far as they hold, drains each other node by trial, and spares the nodes that are needed.
fn plan<'a>(
    begin: &dyn Fn() -> Drains<'a>,
    stages: &[Stage],
    aftermath: &mut Aftermath<'_>,
) -> ScaleDown {
    let mut drains = begin();
    let order = drains.emptiest_first();
    drains.follow_all(stages);
    let mut kept = drains.drain_others(&order, &mut |_, _| None);

    // A check after each drain would take too long, and most plans pass as a whole.
    let mut spared = BTreeMap::new();
    while let Some(Need { rows, shortage }) = drains.check(aftermath) {
        spared.extend(rows.into_iter().map(|row| (row, shortage.reason())));
        let mut stages = drains.done;
        stages.retain(|stage| stage.machine.is_some_and(|row| !spared.contains_key(&row)));
        drains = begin();
        drains.follow_all(&stages);
    }
    let mut after_plan = aftermath.weak_spots.clone();
    if !spared.is_empty() {
        // Other nodes may now go in the place of the spared ones.
        let others = Vec::from_iter(order.into_iter().filter(|row| !spared.contains_key(row)));
        kept = drains.drain_others(&others, &mut |end, drained| {
            let need = aftermath.check_plan(end, drained);
            if need.is_none() {
                after_plan = aftermath.weak_spots.clone();
            }
            need
        });
        kept.extend(spared);
    }
    ScaleDown { after_plan, ..drains.describe(kept) }
}

/// Checks the end of a plan, which has drained the nodes in these rows.
type Check<'f> = dyn FnMut(&Snapshot<'_>, &[usize]) -> Option<Need> + 'f;

pub(crate) struct Drains<'a> {
    session: Session<'a, 'a>,
    cell: &'a Cell,

    policy: &'a Policy,
    evictions: Evictions<'a>,
    /// Rows that pods move to or are nominated for.
    receiving: BTreeSet<usize>,
    pending_count: usize,
    /// The drains so far.
    done: Vec<Stage>,
}

impl<'a> Drains<'a> {
    pub(crate) fn new(
        snapshot: Snapshot<'a>,
        options: &'a PassOptions<'a>,
        evictions: Evictions<'a>,
    ) -> Self {
        let cell = snapshot.cell();
        let kube = cell.kube.as_deref().expect("it is a cluster");
        Self {
            pending_count: workload::waiting(&snapshot).len(),
            done: Vec::new(),
            session: Session::new(snapshot, options),
            cell,
            policy: &options.policy,
            evictions,
            receiving: kube
                .live
                .pods
                .values()
                .filter_map(|pod| Some(pod.nominated?.index()))
                .collect(),
        }
    }

    fn emptiest_first(&self) -> Vec<usize> {
        let snapshot = self.session.snapshot();
        let free =
            |row: usize| snapshot.free_fractions(row).into_iter().flatten().fold(1.0, f64::min);
        let mut rows: Vec<usize> = (0..snapshot.machine_count()).collect();
        rows.sort_by(|&a, &b| free(b).total_cmp(&free(a)));
        rows
    }

    fn drained(&self) -> Vec<usize> {
        self.done.iter().filter_map(|stage| stage.machine).collect()
    }

    fn check(&self, aftermath: &mut Aftermath<'_>) -> Option<Need> {
        aftermath.check_plan(self.session.snapshot(), &self.drained())
    }

    /// Carries out those stages that hold.
    fn follow_all(&mut self, stages: &[Stage]) {
        for stage in stages {
            if stage.machine.is_some_and(|row| self.follow(row, stage)) {
                self.done.push(stage.clone());
            }
        }
    }

    /// Drains each of these nodes that is still there and can go. Returns for each other row why it stays.
    fn drain_others(&mut self, rows: &[usize], check: &mut Check<'_>) -> BTreeMap<usize, String> {
        let drained = BTreeSet::from_iter(self.drained());
        let mut kept = BTreeMap::new();
        for &row in rows.iter().filter(|row| !drained.contains(row)) {
            match self.drain(row, check) {
                Ok(moves) => self.done.push(Stage { moves, machine: Some(row), gain: 1.0 }),
                Err(reason) => _ = kept.insert(row, reason),
            }
        }
        kept
    }

    fn describe(&self, kept: BTreeMap<usize, String>) -> ScaleDown {
        let name = |row: usize| self.cell.machines[row].name.clone();
        let mut plan = ScaleDown {
            policy: self.policy.name().to_owned(),
            pending_count: self.pending_count,
            kept: kept.into_iter().map(|(row, reason)| (name(row), reason)).collect(),
            ..ScaleDown::default()
        };
        plan.kept.sort();
        for (row, stage) in self.drained().into_iter().zip(&self.done) {
            plan.removable.push(name(row));
            plan.moves.extend(stage.moves.iter().map(|step| Move {
                pod: self.name(step.task),
                frees: name(row),
                from: name(step.from),
                to: name(step.to.row),
            }));
        }
        plan
    }

    pub(crate) fn scope(&self) -> Scope {
        let tasks = || self.cell.tasks().map(|it| it.0);
        let mut scope = Scope {
            kept: self.receiving.clone(),
            pinned: tasks().filter(|&it| self.evictions.and(&[it]).is_err()).collect(),
            resident: tasks().filter(|&it| self.goes_with_node(it)).collect(),
            ..Scope::default()
        };
        scope.kept.extend(
            (0..self.session.snapshot().machine_count())
                .filter(|&row| self.why_node_stays(row).is_some()),
        );
        scope
    }

    /// Makes the moves of a stage and removes its node, or changes nothing. Returns which.
    fn follow(&mut self, row: usize, stage: &Stage) -> bool {
        let movers: Vec<TaskId> = stage.moves.iter().map(|it| it.task).collect();
        let snapshot = self.session.snapshot();
        let is_emptied = snapshot
            .tasks_on(row)
            .iter()
            .all(|&it| movers.contains(&it) || self.goes_with_node(it));
        let Some(evictions) = self.evictions.and(&movers).ok().filter(|_| is_emptied) else {
            return false;
        };
        let touched = snapshot.tasks_on(row).iter().chain(&movers);
        let before: BTreeMap<_, _> =
            touched.filter_map(|&it| Some((it, snapshot.placement(it)?))).collect();
        let session = &mut self.session;
        session.set_open(row, false, 0);
        before.iter().filter(|it| it.1.row == row).for_each(|it| lift(session, *it.0));
        let is_done = stage.moves.iter().all(|it| {
            lift(session, it.task);
            session
                .admits(it.task, it.to)
                .then(|| session.put(it.task, it.to.row, Some(it.to.gpu_devices), 0))
                .is_some()
        });
        if is_done {
            self.evictions = evictions;
            self.receiving.extend(stage.moves.iter().map(|it| it.to.row));
        } else {
            before.keys().for_each(|&task| lift(session, task));
            before
                .into_iter()
                .for_each(|(task, at)| session.put(task, at.row, Some(at.gpu_devices), 0));
            session.set_open(row, true, 0);
        }
        is_done
    }

    fn why_node_stays(&self, row: usize) -> Option<String> {
        why_node_stays(self.session.snapshot(), row)
    }

    fn goes_with_node(&self, task: TaskId) -> bool {
        goes_with_node(self.session.snapshot(), task)
    }

    fn name(&self, task: TaskId) -> String {
        super::shown_name(self.cell, task)
    }

    /// Empties a node and returns the moves, or changes nothing and says why.
    fn drain(&mut self, row: usize, check: &mut Check<'_>) -> Result<Vec<repack::Move>, String> {
        if let Some(reason) = self.why_node_stays(row) {
            return Err(reason);
        }
        if self.receiving.contains(&row) {
            return Err("pods move there".to_owned());
        }
        let snapshot = self.session.snapshot();
        let before: Vec<_> = snapshot
            .tasks_on(row)
            .iter()
            .map(|&it| (it, snapshot.placement(it).map(|at| at.gpu_devices)))
            .collect();
        let mut movers = movers(snapshot, row);
        movers.sort_by_key(|&task| std::cmp::Reverse(snapshot.charged(task)));
        let evictions = self.evictions.and(&movers)?;

        self.session.set_open(row, false, 0);
        before.iter().for_each(|it| drop(self.session.remove(it.0)));
        movers.iter().for_each(|&task| self.session.submit(task, 0));
        let steps = self.session.pass(0);
        // Affinity and spread can depend on the order of the moves.
        movers.sort_by_key(|mover| {
            steps.iter().position(|it| matches!(it, Step::Placed { task, .. } if task == mover))
        });
        let snapshot = self.session.snapshot();
        let place = |&task: &TaskId| match snapshot.placement(task) {
            Some(at) if snapshot.is_closed(at.row) => {
                Err(format!("{} tolerates the cordon", self.name(task)))
            }
            Some(to) => Ok(repack::Move { task, from: row, to }),
            None => {
                let reasons = ruled_out(self.policy, snapshot, task)
                    .into_iter()
                    .map(|(why, count)| format!("{why} ({count})"));
                Err(format!(
                    "{} fits nowhere else: {}",
                    self.name(task),
                    reasons.collect::<Vec<_>>().join(", ")
                ))
            }
        };
        let moves = movers.iter().map(place).collect::<Result<Vec<_>, _>>().and_then(|moves| {
            let drained = [self.drained(), vec![row]].concat();
            check(snapshot, &drained).map_or(Ok(moves), |need| Err(need.shortage.reason()))
        });
        if let Ok(moves) = &moves {
            self.evictions = evictions;
            self.receiving.extend(moves.iter().map(|step| step.to.row));
        } else {
            for task in movers {
                match self.session.snapshot().placement(task) {
                    Some(_) => drop(self.session.remove(task)),
                    None => self.session.withdraw(task),
                }
            }
            before.into_iter().for_each(|(task, devices)| self.session.put(task, row, devices, 0));
            self.session.set_open(row, true, 0);
        }
        moves
    }
}

/// Returns the pods and nodes of a cluster that a drain leaves alone, as `removable` has them.
#[must_use]
pub fn drain_scope(start: &Snapshot<'_>, options: &PassOptions<'_>, consent: &Consent) -> Scope {
    start
        .cell()
        .kube
        .as_ref()
        .map(|_| {
            Drains::new(start.clone(), options, Evictions::none(start.cell(), consent)).scope()
        })
        .unwrap_or_default()
}
