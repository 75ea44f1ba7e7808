//! Rented machines: asks the cluster autoscaler or the policy's hook, and carries out their orders.
//!
//! Every machine that can be had is a row of the cell, which is down until it is asked for. `leases` has its life from then on.

mod leases;

use std::collections::{BTreeMap, BTreeSet};

use cell::{Cell, DomainKind, JobId, Machine};
use scheduler::internal::{Fleet, MachineType, Order, Situation};
use scheduler::own::view::MachineState;
use serde::{Deserialize, Serialize};
use traces::history::TaskNumber;

use super::Engine;
use super::tasks::Phase;
use super::timer::down_count;
use crate::metrics::event::TaskEvent;

/// The part of the state that outlasts a pause.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Renting {
    pub fleet: Fleet,
    lease_count: u64,
    /// The time of the next decision, and that of the last one.
    wakes_at_us: Option<u64>,
    decided_us: Option<u64>,
    /// The time of the last pass: tasks that waited then have had their try.
    passed_us: Option<u64>,
    /// Number of the hook's orders that were refused, and the first one.
    refused: Option<(u64, String)>,
}

/// The part that follows from the cell.
#[derive(Debug, Default)]
pub(super) struct Market {
    /// By rising price, each with all its rows.
    types: Vec<(MachineType, Vec<usize>)>,
    /// The rows of each type that are not rented.
    spare: Vec<BTreeSet<usize>>,
    /// The rented rows that boot or have a time to go, those that are empty, and some of which that is no longer so.
    timed: BTreeSet<usize>,
    vacant: BTreeSet<usize>,
    owned: Vec<usize>,
    /// The tasks that wait, and some that no longer do.
    waiting: BTreeSet<TaskNumber>,
}

impl Market {
    fn of(cell: &Cell, fleet: &Fleet) -> Self {
        let (mut market, mut last) = (Self::default(), None);
        let has_prices =
            cell.machines.iter().map(Machine::terms).any(|it| it.is_for_rent && it.price.is_some());
        for (row, machine) in cell.machines.iter().enumerate() {
            let (mut model, mut terms) =
                (Machine { name: String::new(), ..machine.clone() }, machine.terms());
            if !terms.is_for_rent {
                market.owned.push(row);
                continue;
            }
            terms.is_spare = false;
            model.set_terms(terms);
            if last.as_ref() != Some(&model) {
                let price = terms.price.unwrap_or(if has_prices {
                    0.0
                } else {
                    model.capacity.cpu.0 as f64
                });
                market.types.push((
                    MachineType { row, price, is_spot: terms.is_spot, spare_count: 0 },
                    Vec::new(),
                ));
                last = Some(model);
            }
            market.types.last_mut().into_iter().for_each(|it| it.1.push(row));
        }
        market.types.sort_by(|a, b| a.0.price.total_cmp(&b.0.price));
        market.timed = fleet.leases.keys().copied().collect();
        let spare =
            |rows: &[usize]| rows.iter().copied().filter(|it| !market.timed.contains(it)).collect();
        Self { spare: market.types.iter().map(|it| spare(&it.1)).collect(), ..market }
    }

    fn type_of(&self, row: usize) -> Option<usize> {
        self.types.iter().position(|it| it.1.binary_search(&row).is_ok())
    }
}

impl Renting {
    /// Whether a machine is up, but takes no task from the policy.
    pub(super) fn closes(&self, row: usize) -> bool {
        self.fleet.leases.get(&row).is_some_and(|it| it.is_dedicated || it.leaves_us.is_some())
    }

    pub(super) fn next_us(&self) -> u64 {
        self.wakes_at_us.unwrap_or(u64::MAX)
    }

    fn wake_at(&mut self, at_us: u64) {
        self.wakes_at_us = Some(self.next_us().min(at_us));
    }
}

impl Engine<'_, '_> {
    pub(super) fn has_autoscaler(&self) -> bool {
        !self.market.types.is_empty()
    }

    fn hook_period_us(&self) -> Option<u64> {
        self.hooks?.provisions_every().and_then(|it| it.as_micros().try_into().ok())
    }

    /// Begins a stretch, whose tasks are there.
    pub(super) fn open_market(&mut self, is_first: bool) {
        if self.scenario.autoscaler.is_none() && self.hook_period_us().is_none() {
            return;
        }
        self.market = Market::of(&self.history.cell, &self.record.renting.fleet);
        self.market.waiting =
            (0..).zip(&self.tasks).filter(|it| waits(it.1.phase)).map(|it| it.0).collect();
        if is_first && self.has_autoscaler() {
            for row in 0..self.is_up.len() {
                if let Some(of_type) = self.market.type_of(row).filter(|_| self.is_up[row]) {
                    self.lease(row, of_type, self.now_us, false);
                }
            }
            self.record.renting.wake_at(self.now_us);
        }
        self.show_machines();
    }

    /// Lets the autoscaler look at the cell when it wants to after a change.
    pub(super) fn alert_autoscaler(&mut self, has_queue: bool) {
        let at_events =
            || self.hooks.is_some_and(|it| it.is_timed_by_events()).then_some(self.now_us);
        let at_us = self
            .scenario
            .autoscaler
            .map(|it| it.reacts_at_us(self.now_us, has_queue))
            .or_else(at_events);
        at_us
            .filter(|_| self.has_autoscaler())
            .into_iter()
            .for_each(|it| self.record.renting.wake_at(it));
    }

    pub(super) fn tell_autoscaler(&mut self, number: TaskNumber, what: TaskEvent) {
        self.market.waiting.extend(matches!(what, TaskEvent::Submitted).then_some(number));
        if matches!(what, TaskEvent::Stopped { .. } | TaskEvent::KilledWaiting) {
            self.alert_autoscaler(false);
        }
    }

    pub(super) fn tell_autoscaler_of_pass(&mut self) {
        if self.has_autoscaler() {
            self.record.renting.passed_us = Some(self.now_us);
            self.alert_autoscaler(self.has_queue());
        }
    }

    /// Has to be called before the gauge forgets its changes.
    pub(super) fn note_vacancies(&mut self) {
        if self.has_autoscaler() {
            self.market.vacant.extend(
                self.gauge
                    .changes()
                    .iter()
                    .filter(|&&row| self.session.snapshot().tasks_on(row).is_empty()),
            );
        }
    }

    pub(super) fn autoscaler_precedes_pass(&self) -> bool {
        self.scenario.autoscaler.is_some_and(|it| it.precedes_pass())
    }

    /// Lets machines come and go whose time it is, and asks for orders.
    pub(super) fn provision(&mut self) {
        self.market.waiting.retain(|&it| waits(self.tasks[it as usize].phase));
        self.follow_leases();
        self.show_machines();
        if self.pass_at == Some(self.now_us) && !self.autoscaler_precedes_pass() {
            return;
        }
        self.record.renting.wakes_at_us = None;
        let is_again = self.record.renting.decided_us.replace(self.now_us) == Some(self.now_us);
        match self.hook_period_us() {
            Some(every_us) => {
                self.record.renting.wake_at((self.now_us / every_us + 1) * every_us);
                let is_due =
                    self.now_us.is_multiple_of(every_us) || self.now_us == self.record.began_us;
                if !is_again && (is_due || self.hooks.is_some_and(|it| it.is_timed_by_events())) {
                    self.ask_hook();
                }
            }
            None => self.ask_autoscaler(is_again),
        }
        self.show_machines();
        self.record.renting.wake_at(self.next_lease_event());
    }

    fn ask_autoscaler(&mut self, is_again: bool) {
        let Some(autoscaler) = self.scenario.autoscaler else { return };
        // One that scans does so once in an instant.
        if is_again && !matches!(autoscaler, scheduler::ClusterAutoscaler::Dedicated(_)) {
            return self
                .record
                .renting
                .wake_at(autoscaler.reacts_at_us(self.now_us + 1, self.has_queue()));
        }
        let tried = self.market.waiting.iter().filter_map(|&number| {
            let (task, id) = (&self.tasks[number as usize], self.id(number));
            let Phase::Waiting { since } = task.phase else { return None };
            let is_queued = !task.is_undecided || self.scenario.schedulers.is_some();
            let is_tried = is_queued
                && Some(since) <= self.record.renting.passed_us
                && !self.session.holds_back(id);
            is_tried.then(|| (id, since, self.history.is_gang(id.job)))
        });
        let waiting: Vec<_> = tried.collect();
        let types = self.market.types.iter().zip(self.spare_counts());
        let types: Vec<_> =
            types.map(|(it, spare_count)| MachineType { spare_count, ..it.0.clone() }).collect();
        let mut fleet = std::mem::take(&mut self.record.renting.fleet);
        self.note_vacancies();
        self.market.vacant.retain(|&row| {
            self.is_up[row]
                && fleet.leases.contains_key(&row)
                && self.session.snapshot().tasks_on(row).is_empty()
        });
        let cell = Situation {
            vacant: &self.market.vacant,
            snapshot: self.session.snapshot(),
            now_us: self.now_us,
            types: &types,
            owned: &self.market.owned,
            waiting: &waiting,
            may_drain: &|rows| self.check_drain(rows).is_ok(),
        };
        let decision = autoscaler.decide(&cell, &mut fleet);
        self.record.renting.fleet = fleet;
        decision.wakes_at_us.into_iter().for_each(|it| self.record.renting.wake_at(it));
        for order in decision.orders {
            match order {
                Order::Rent(of_type) => _ = self.rent(of_type, self.ready_us(of_type), false),
                Order::Dedicate(tasks) => self.dedicate(&tasks),
                Order::Return(rows, None) => {
                    rows.into_iter().for_each(|row| self.give_back(row, false))
                }
                Order::Return(rows, Some(of_type)) => self.replace(&rows, of_type),
            }
        }
    }

    fn ask_hook(&mut self) {
        for (row, is_wanted) in self.session.rentals() {
            let is_change = is_wanted != self.record.renting.fleet.leases.contains_key(&row);
            let Some(of_type) = self.market.type_of(row).filter(|_| is_change) else { continue };
            let done = match is_wanted {
                true => (self.spare_counts()[of_type] > 0)
                    .then(|| self.lease(row, of_type, self.ready_us(of_type), false))
                    .ok_or("the spot market has no more"),
                false => self.check_drain(&[row]).map(|()| self.give_back(row, false)),
            };
            if let Err(reason) = done {
                let first =
                    || (0, format!("{}, because {reason}", self.history.cell.machines[row].name));
                self.record.renting.refused.get_or_insert_with(first).0 += 1;
            }
        }
    }

    /// Says why the tasks of some machines may not be evicted now.
    fn check_drain(&self, rows: &[usize]) -> Result<(), &'static str> {
        let mut down: BTreeMap<JobId, usize> = BTreeMap::new();
        for task in rows.iter().flat_map(|&row| self.session.snapshot().tasks_on(row)) {
            let job = self.history.cell.job(task.job);
            let minds_racks = job
                .spread
                .iter()
                .any(|it| it.max_per_domain.is_some() && it.domain != DomainKind::Machine);
            if job.tied_to_machines || minds_racks || self.history.is_gang(task.job) {
                return Err("a task there is pinned, of a gang, or has a rule about racks");
            } else if self.is_timer_off() {
                return Err("the last tasks did not end");
            } else if let Some(most) = job.max_disrupted {
                let count = down.entry(task.job).or_insert_with(|| {
                    down_count(self.history, &self.first_of, &self.tasks, task.job)
                });
                *count += 1;
                if *count > most as usize {
                    return Err("a disruption budget is used up");
                }
            }
        }
        Ok(())
    }

    /// Brings the states that hooks see up to date.
    fn show_machines(&self) {
        let Some(mut timeline) = self.timeline() else { return };
        timeline.machines.resize(self.is_up.len(), MachineState::Owned);
        for ((_, rows), mut spare_count) in self.market.types.iter().zip(self.spare_counts()) {
            for &row in rows {
                timeline.machines[row] = match self.is_up[row] {
                    true => MachineState::Rented,
                    false if self.record.renting.fleet.leases.contains_key(&row) => {
                        MachineState::Booting
                    }
                    false if spare_count == 0 => MachineState::Unavailable,
                    false => {
                        spare_count -= 1;
                        MachineState::Available
                    }
                };
            }
        }
    }

    pub(super) fn renting_warnings(&self) -> impl Iterator<Item = String> {
        let (Renting { fleet, refused, .. }, hook) =
            (&self.record.renting, self.hooks.and_then(|it| it.first_of(&["provision"])));
        let last_two = self.scenario.carbon.as_ref().and_then(|it| it.0.last_chunk());
        [
            fleet.exhausted.as_ref().map(|it| format!("the autoscaler reached the `max` of {it}")),
            hook.filter(|_| !self.has_autoscaler()).map(|hook| {
                format!("{hook} is not called: it needs machines for rent, from --catalogue or max= in --cluster")
            }),
            hook.zip(refused.as_ref()).map(|(hook, (count, first))| {
                format!("{hook}: {count} of its orders were refused, first that for {first}")
            }),
            (self.has_autoscaler() && self.is_timer_off()).then(|| {
                "the last tasks did not end, so their machines were no longer taken away".to_owned()
            }),
            last_two.filter(|[a, b]| 2 * b.0 - a.0 < self.now_us).map(|_| {
                "the replay outlasts the series of carbon, whose last value holds on".to_owned()
            }),
        ]
        .into_iter()
        .flatten()
    }
}

const fn waits(phase: Phase) -> bool {
    matches!(phase, Phase::Waiting { .. } | Phase::Starting { .. })
}
