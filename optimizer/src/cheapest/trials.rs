//! Whether a cluster's own scheduler fills a mix.
//!
//! A trial begins with the kept nodes as they are, and with the daemons on the new nodes. All other pods then arrive in some
//! order, and each Deployment rolls out. With headroom, nodes or zones fail one at a time, and their pods have to find new places.

use std::cell::RefCell;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use cell::kube::{HOSTNAME, UnsatisfiableAction};
use cell::{Cell, JobId, MachineId, Task, TaskId};
use fauxmaster::PackOptions;
use fauxmaster::kube::headroom::{LOSS_COUNT_MAX, Loss, TRIALS_PER_SESSION, zone_of};
use fauxmaster::kube::rollouts::{Hang, Rollouts};
use fauxmaster::kube::trial::{lift, place_all, trial_count};
use fauxmaster::workload::{Purpose, generator};
use rand::seq::SliceRandom;
use scheduler::state::rule_summary::{Coupling, PodFilters};
use scheduler::{Accounting, Draft, PassOptions, Placement, Session, Slot, Snapshot};

use super::Market;
use super::advice::{AdviceOptions, Headroom};
use super::cluster::Cluster;
use crate::interrupt;

/// The number of nodes of each offer.
pub(super) type Counts = Vec<usize>;

pub(super) struct Trials<'m> {
    market: &'m Market,
    cluster: &'m Cluster,
    /// The cluster's cell, in which each daemon has as many tasks as there have been nodes.
    cell: Cell,
    /// One empty node of each offer.
    offers: Snapshot<'m>,
    pass: PassOptions<'static>,
    accounting: Accounting,
    headroom: &'m [Headroom],
    /// A trial changes them while its session borrows the other fields.
    rollouts: RefCell<Rollouts<'m>>,
    /// The orders of arrival. The one that failed last is tried first.
    pub orders: Vec<Vec<TaskId>>,
}

/// A mix passed all trials.
#[derive(Default)]
pub(super) struct Success {
    /// Pods that the loss of a zone leaves pending however much room the other zones have.
    pub exposed: BTreeSet<TaskId>,
    /// The places of the first trial, in which the kept nodes have the first rows.
    pub places: Vec<(TaskId, Placement)>,
}

/// The end of a trial that left pods pending.
#[derive(Default)]
pub(super) struct Failure {
    /// Empty if the trials were interrupted.
    pub stranded: Vec<TaskId>,
    places: Vec<(TaskId, Placement)>,
    lost_zone: Option<String>,
    pub rollout: Option<HangingRollout>,
}

/// A rollout that hung.
pub(super) struct HangingRollout {
    pub deployment: String,
    /// The new pod that found no node. Only the cell of the trials has it, so an old pod stands for it in [`Failure::stranded`].
    new_pod: TaskId,
}

/// Returns the offer of each node of a mix.
pub(super) fn nodes_of(counts: &[usize]) -> Vec<usize> {
    counts
        .iter()
        .enumerate()
        .flat_map(|(offer, &count)| std::iter::repeat_n(offer, count))
        .collect()
}

/// Returns the order of arrival in a trial. Pods that are large or have few choices fit worst when they come last.
fn order(offers: &Snapshot<'_>, tasks: &[TaskId], seed: u64, number: usize) -> Vec<TaskId> {
    let mut random = generator(seed, Purpose::Arrivals, number as u64);
    let mut arrivals =
        Vec::from_iter(tasks.chunk_by(|one, next| number.is_multiple_of(2) && one.job == next.job));
    arrivals.shuffle(&mut random);
    let mut order = arrivals.concat();
    match number {
        0 | 1 => order.sort_by_cached_key(|&task| offers.charged(task)[number]),
        2 => order.sort_by_cached_key(|&task| {
            let filters = PodFilters(offers, task);
            let choice_count =
                (0..offers.machine_count()).filter(|&row| filters.allow_node(row)).count();
            (
                offers.cell().task(task).limit.gpu.count,
                Reverse(choice_count),
                filters.coupling() != Coupling::None,
                offers.charged(task),
            )
        }),
        _ => {}
    }
    order
}

impl<'m> Trials<'m> {
    pub(super) fn new(
        market: &'m Market,
        cluster: &'m Cluster,
        rollouts: Rollouts<'m>,
        options: &'m AdviceOptions,
    ) -> Self {
        let AdviceOptions { seed, accounting, .. } = *options;
        let offers = Snapshot::empty(
            market.cell(),
            &Slot::all(market.cell())[..market.rented_count],
            accounting,
        );
        Self {
            market,
            cluster,
            cell: cluster.cell.clone(),
            orders: (0..trial_count(market.tasks.len()))
                .map(|number| order(&offers, &market.tasks, seed, number))
                .collect(),
            offers,
            pass: PackOptions::new(options.scheduler.clone(), seed).pass(seed),
            accounting,
            headroom: &options.headroom,
            rollouts: RefCell::new(rollouts),
        }
    }

    fn daemon_job(&self, daemon: usize) -> JobId {
        JobId::from_index(self.market.cell().jobs.len() + daemon)
    }

    /// Makes sure that the cell has the daemons for these nodes.
    fn create_daemons(&mut self, nodes: &[usize]) {
        let mut counts: BTreeMap<JobId, u32> = BTreeMap::new();
        for &daemon in nodes.iter().flat_map(|&offer| &self.cluster.offering.nodes[offer].daemons) {
            *counts.entry(self.daemon_job(daemon)).or_default() += 1;
        }
        for (job, count) in counts {
            let tasks = &mut self.cell.jobs[job.index()].tasks;
            *tasks = (0..count).map(|index| Task::new(index, tasks[0].limit)).collect();
        }
    }

    /// Returns the kept nodes with their pods, followed by new nodes with their daemons.
    fn start(&self, nodes: &[usize]) -> Session<'_, '_> {
        let offering = &self.cluster.offering;
        let kept_rows: BTreeMap<&MachineId, usize> = offering.kept.nodes.keys().zip(0..).collect();
        let kept = Slot::all(&self.cell).split_off(offering.nodes.len());
        let slots = [kept, self.market.slots_of(nodes)].concat();
        let mut session =
            Session::new(Snapshot::empty(&self.cell, &slots, self.accounting), &self.pass);
        for (&task, home) in &offering.kept.pods {
            home.iter().for_each(|home| session.put(task, kept_rows[home], None, 0));
        }
        let mut started = vec![0; offering.daemons.len()];
        for (row, &offer) in (kept_rows.len()..).zip(nodes) {
            for &daemon in &offering.nodes[offer].daemons {
                session.put(
                    TaskId { job: self.daemon_job(daemon), position: started[daemon] },
                    row,
                    None,
                    0,
                );
                started[daemon] += 1;
            }
        }
        session
    }

    /// Tries a mix in all orders.
    pub(super) fn check(&mut self, counts: &[usize]) -> Result<Success, Failure> {
        let nodes = nodes_of(counts);
        if nodes.is_empty() && self.cluster.offering.kept.nodes.is_empty() {
            return Err(Failure { stranded: self.market.tasks.clone(), ..Failure::default() });
        }
        self.create_daemons(&nodes);
        let (mut session, mut success) = (self.start(&nodes), Success::default());
        let failed = (0..self.orders.len()).find_map(|number| {
            if !self.headroom.is_empty() && (number + 1).is_multiple_of(TRIALS_PER_SESSION) {
                session = self.start(&nodes);
            }
            Some((number, self.trial(&mut session, number, &mut success).err()?))
        });
        drop(session);
        let Some((number, failure)) = failed else { return Ok(success) };
        self.orders[..=number].rotate_right(1);
        Err(failure)
    }

    /// Runs a trial, and undoes it if it succeeds.
    fn trial<'s>(
        &self,
        session: &mut Session<'s, 's>,
        number: usize,
        success: &mut Success,
    ) -> Result<(), Failure> {
        if interrupt::is_interrupted() {
            return Err(Failure::default());
        }
        let order = &self.orders[number];
        let places_in = |session: &Session<'_, '_>| {
            Vec::from_iter(
                order
                    .iter()
                    .chain(&self.cluster.offering.kept.mobile)
                    .filter_map(|&task| Some((task, session.snapshot().placement(task)?))),
            )
        };
        let mut stranded = order.clone();
        place_all(session, &mut stranded);
        let places = places_in(session);
        if !stranded.is_empty() {
            return Err(Failure { stranded, places, ..Failure::default() });
        }
        self.roll_out(session.snapshot())?;

        // One node of each offer always fails, so that no small pool is missed.
        let filled = session.snapshot();
        let period = filled.machine_count().div_ceil(LOSS_COUNT_MAX);
        let is_due =
            |row: usize| (row + number).is_multiple_of(period) || filled.slot(row).clone == 0;
        for loss in Loss::all(self.headroom, filled, is_due) {
            let lost = places.iter().filter(|(_, place)| loss.rows.contains(&place.row));
            let mut displaced = loss.strike(session, lost.map(|(task, _)| *task).collect());
            let mut stranded = std::mem::take(&mut displaced.stranded);
            if let Some(zone) = loss.zone.as_ref().filter(|_| !stranded.is_empty()) {
                let mut end = Draft::of(session.snapshot().clone());
                success
                    .exposed
                    .extend(stranded.extract_if(.., |task| self.needs_zone(&mut end, *task, zone)));
            }
            if !stranded.is_empty() {
                let places = places_in(session);
                return Err(Failure { stranded, places, lost_zone: loss.zone, rollout: None });
            }
            loss.undo(session, &displaced);
        }
        order.iter().for_each(|&task| lift(session, task));
        if number == 0 {
            success.places = places[..order.len()].to_vec();
        }
        Ok(())
    }

    /// Fails if a Deployment that can roll out on the present nodes cannot do so on a filled mix.
    fn roll_out(&self, filled: &Snapshot<'_>) -> Result<(), Failure> {
        let mut draft = Draft::of(filled.clone());
        let mut rollouts = self.rollouts.borrow_mut();
        let Some(Hang { rollout, pod }) = rollouts.first_hang(&mut draft) else { return Ok(()) };

        let end = draft.snapshot();
        let kept = &self.cluster.offering.kept;
        let stays = |task: &TaskId| kept.pods.contains_key(task) && !kept.mobile.contains(task);
        let tasks = self.cell.tasks().map(|(task, ..)| task);
        let movable = tasks.filter(|task| task.job < self.daemon_job(0) && !stays(task));
        Err(Failure {
            stranded: vec![rollout.old_pods[0]],
            places: movable.filter_map(|task| Some((task, end.placement(task)?))).collect(),
            lost_zone: None,
            rollout: Some(HangingRollout { deployment: rollout.name.clone(), new_pod: pod }),
        })
    }

    /// Whether a pod's volumes or rules keep it pending after the loss of a zone, and not a lack of nodes in the other zones.
    fn needs_zone(&self, end: &mut Draft<'_>, task: TaskId, lost: &String) -> bool {
        let allowed_rows = |snapshot: &Snapshot<'_>| {
            Vec::from_iter((0..snapshot.machine_count()).filter(|&row| {
                zone_of(snapshot, row) != Some(lost) && PodFilters(snapshot, task).allow_node(row)
            }))
        };
        let (offers, survivors) = (allowed_rows(&self.offers), allowed_rows(end.snapshot()));
        let surviving_zones: BTreeSet<_> =
            survivors.iter().map(|&row| zone_of(end.snapshot(), row)).collect();
        let pod = self.cell.kube.as_ref().expect("it is a cluster").pod_of(task);
        let has_wide_rule = !pod.affinity.required.is_empty()
            || pod.anti_affinity.required.iter().any(|term| term.topology_key != HOSTNAME)
            || pod.spread.iter().any(|spread| {
                spread.topology_key != HOSTNAME
                    && spread.when_unsatisfiable == UnsatisfiableAction::DoNotSchedule
            });
        offers.is_empty()
            || has_wide_rule
                && offers
                    .iter()
                    .all(|&offer| surviving_zones.contains(&zone_of(&self.offers, offer)))
                && survivors.iter().all(|&row| !end.obeys_rules(task, row))
    }

    /// Returns for each stranded pod the offers of which one more node would have taken it.
    pub(super) fn remedies(&mut self, counts: &[usize], failure: &Failure) -> Vec<Vec<usize>> {
        let mut nodes = nodes_of(counts);
        let first_spare_row = self.cluster.offering.kept.nodes.len() + nodes.len();
        nodes.extend(0..counts.len());
        self.create_daemons(&nodes);
        let mut session = self.start(&nodes);
        self.cluster.offering.kept.mobile.iter().for_each(|&task| lift(&mut session, task));
        failure
            .places
            .iter()
            .for_each(|&(task, place)| session.put(task, place.row, Some(place.gpu_devices), 0));

        let mut by_class = BTreeMap::new();
        let remedies = failure.stranded.iter().map(|&stranded| {
            let task = failure.rollout.as_ref().map_or(stranded, |rollout| rollout.new_pod);
            let gpu_devices =
                (0..self.cell.task(task).limit.gpu.count).map(|device| 1 << device).sum();
            let helps = |&offer: &usize| {
                (failure.lost_zone.is_none()
                    || zone_of(&self.offers, offer) != failure.lost_zone.as_ref())
                    && session.admits(task, Placement { row: first_spare_row + offer, gpu_devices })
            };
            by_class
                .entry(PodFilters(&self.offers, stranded).class())
                .or_insert_with(|| Vec::from_iter((0..counts.len()).filter(helps)))
                .clone()
        });
        remedies.collect()
    }

    /// Whether an offer's taints and labels allow a pod.
    pub(super) fn allows(&self, task: TaskId, offer: usize) -> bool {
        PodFilters(&self.offers, task).allow_node(offer)
    }
}
