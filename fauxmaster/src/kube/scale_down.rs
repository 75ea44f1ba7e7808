//! Which nodes of a cluster could be removed, and where their pods would find room.
//!
//! Nodes are drained by trial, the least allocated first, as the Cluster Autoscaler does. Nobody is preempted, no
//! pod moves twice, and all evictions together stay within the disruption budgets, so the plan holds at any pace.
//! The search of `optimizer repack` then looks for a plan that frees more nodes, perhaps by moving pods between nodes that
//! stay. The policy's filters and the Eviction API's rules check each of its moves again.

use std::collections::{BTreeMap, BTreeSet};

use cell::{Cell, TaskId};
use optimizer_search::budget::Budget;
use optimizer_search::repack::{self, Goal, Limit, Scope, Stage};
use scheduler::{Accounting, PassOptions, Policy, Session, Slot, Snapshot, Step};
use serde::Serialize;

use super::capacity::ruled_out;
use super::eviction::{Consent, Evictions, goes_with_node, movers, why_node_stays};
use super::move_limits::for_draining;
use crate::internal::interrupt;
use crate::{PackOptions, workload};

/// Steps of the search, as in `fauxmaster removable` by default.
const SEARCH_STEPS: u64 = 20;

/// The nodes that can go together, and those that cannot.
#[derive(Clone, Debug, Default, Serialize)]
#[non_exhaustive]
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
}

/// The eviction of a pod, and the place of its replacement.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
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
    scale_down_within(cell, policy, seed, consent, Budget::Steps(SEARCH_STEPS))
}

pub(crate) fn scale_down_within(
    cell: &Cell,
    policy: &Policy,
    seed: u64,
    consent: Consent,
    budget: Budget,
) -> ScaleDown {
    let cell = &for_draining(cell);
    let snapshot = Snapshot::recorded(cell, &Slot::all(cell), Accounting::Limits);
    let options = PackOptions::new(policy.clone(), seed).pass(seed);
    let begin = || Drains::new(snapshot.clone(), &options, consent);
    let greedy = begin().plan(&[]);
    if budget.is_zero() {
        return greedy;
    }
    let drains = begin();
    let stages = repack::plan(
        snapshot.clone(),
        Goal::Machines,
        Limit::Moves(usize::MAX),
        drains.scope(),
        &mut interrupt::meter(budget),
    );
    let without_search = Some((greedy.removable.len(), greedy.moves.len()));
    let searched = stages.ok().map(|stages| ScaleDown { without_search, ..drains.plan(&stages) });
    searched.filter(|it| it.removable.len() > greedy.removable.len()).unwrap_or(greedy)
}

pub(crate) struct Drains<'a> {
    session: Session<'a, 'a>,
    cell: &'a Cell,

    policy: &'a Policy,
    evictions: Evictions<'a>,
    /// Rows that pods move to or are nominated for.
    receiving: BTreeSet<usize>,
}

impl<'a> Drains<'a> {
    pub(crate) fn new(
        snapshot: Snapshot<'a>,
        options: &'a PassOptions<'a>,
        consent: Consent,
    ) -> Self {
        let cell = snapshot.cell();
        let kube = cell.kube.as_deref().expect("it is a cluster");
        Self {
            session: Session::new(snapshot, options),
            cell,
            policy: &options.policy,
            evictions: Evictions::none(cell, consent),
            receiving: kube
                .live
                .pods
                .values()
                .filter_map(|pod| Some(pod.nominated?.index()))
                .collect(),
        }
    }

    /// Carries out the search's stages as far as they hold, and then drains each other node by trial.
    fn plan(mut self, stages: &[Stage]) -> ScaleDown {
        let (snapshot, cell) = (self.session.snapshot(), self.cell);
        let (policy, pending_count) =
            (self.policy.name().to_owned(), workload::waiting(snapshot).len());
        let mut plan = ScaleDown { policy, pending_count, ..ScaleDown::default() };
        let free =
            |row: usize| snapshot.free_fractions(row).into_iter().flatten().fold(1.0, f64::min);
        let mut rows: Vec<usize> = (0..cell.machines.len()).collect();
        rows.sort_by(|&a, &b| free(b).total_cmp(&free(a)));
        let mut drained: Vec<(usize, Vec<_>)> = Vec::new();
        for (row, stage) in stages.iter().filter_map(|it| Some((it.machine?, it))) {
            if self.follow(row, stage) {
                drained.push((
                    row,
                    stage.moves.iter().map(|it| (it.task, it.from, it.to.row)).collect(),
                ));
                rows.retain(|&it| it != row);
            }
        }
        let name = |row: usize| cell.machines[row].name.clone();
        for row in rows {
            match self.drain(row) {
                Ok(moves) => drained
                    .push((row, moves.into_iter().map(|(task, to)| (task, row, to)).collect())),
                Err(reason) => plan.kept.push((name(row), reason)),
            }
        }
        for (row, moves) in drained {
            plan.removable.push(name(row));
            let describe = |(task, from, to)| Move {
                pod: self.name(task),
                frees: name(row),
                from: name(from),
                to: name(to),
            };
            plan.moves.extend(moves.into_iter().map(describe));
        }
        plan.kept.sort();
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
        let lift = |session: &mut Session<'a, 'a>, task| {
            drop(session.snapshot().placement(task).map(|_| session.remove(task)))
        };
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
    fn drain(&mut self, row: usize) -> Result<Vec<(TaskId, usize)>, String> {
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
            Some(at) => Ok((task, at.row)),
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
        let moves: Result<Vec<_>, String> = movers.iter().map(place).collect();
        if let Ok(moves) = &moves {
            self.evictions = evictions;
            self.receiving.extend(moves.iter().map(|it| it.1));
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
