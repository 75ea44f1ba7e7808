//! Rented machines: asks the cluster autoscaler or the policy's hook, and carries out their orders.
//!
//! Every machine that can be had is a row of the cell, which is down until it is asked for. `leases` has its life from then on.

mod leases;

use std::collections::{BTreeMap, BTreeSet};

use cell::{DomainKind, JobId};
use scheduler::internal::{self, Binding, Fleet, Proposal, Situation, WaitingTask};
use scheduler::own::view::MachineState;
use serde::{Deserialize, Serialize};
use traces::history::TaskNumber;

use super::Kernel;
use super::tasks::Phase;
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
    offers: internal::Market,
    /// The rented rows that boot or have a time to go, those that are empty, and some of which that is no longer so.
    timed: BTreeSet<usize>,
    vacant: BTreeSet<usize>,
    /// The tasks that wait, and some that no longer do.
    waiting: BTreeSet<TaskNumber>,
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

impl Kernel<'_, '_> {
    pub(super) fn has_autoscaler(&self) -> bool {
        !self.market.offers.types().is_empty()
    }

    fn hook_period_us(&self) -> Option<u64> {
        self.setup.hooks?.provisions_every().and_then(|it| it.as_micros().try_into().ok())
    }

    /// Begins a stretch, whose tasks are there.
    pub(super) fn open_market(&mut self, is_first: bool) {
        if self.setup.scenario.autoscaler.is_none() && self.hook_period_us().is_none() {
            return;
        }
        let fleet = &self.record.renting.fleet;
        self.market = Market {
            offers: internal::Market::new(
                &self.setup.history.cell,
                &self.setup.scenario.spot_supply,
                fleet,
            ),
            timed: fleet.leases.keys().copied().collect(),
            ..Market::default()
        };
        self.market.waiting =
            (0..).zip(self.tasks.iter()).filter(|it| waits(it.1.phase())).map(|it| it.0).collect();
        if is_first && self.has_autoscaler() {
            for row in 0..self.is_up.len() {
                if self.is_up[row] && self.market.offers.type_of(row).is_some() {
                    self.lease(row, self.now_us, false);
                }
            }
            self.record.renting.wake_at(self.now_us);
        }
        self.show_machines();
    }

    /// Lets the autoscaler look at the cell when it wants to after a change.
    pub(super) fn alert_autoscaler(&mut self, has_queue: bool) {
        let at_events =
            || self.setup.hooks.is_some_and(|it| it.is_timed_by_events()).then_some(self.now_us);
        let at_us = self
            .setup
            .scenario
            .autoscaler
            .map(|it| it.notice_change(&mut self.record.renting.fleet, self.now_us, has_queue))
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
            self.alert_autoscaler(self.tasks.any_waiting());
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
        self.setup.scenario.autoscaler.is_some_and(|it| it.precedes_pass())
    }

    /// Lets machines come and go whose time it is, and asks for orders.
    pub(super) fn provision(&mut self) {
        self.market.waiting.retain(|&it| waits(self.tasks[it].phase()));
        self.follow_leases();
        self.show_machines();
        if self.agenda.next_pass_us() == Some(self.now_us) && !self.autoscaler_precedes_pass() {
            return;
        }
        self.record.renting.wakes_at_us = None;
        let is_again = self.record.renting.decided_us.replace(self.now_us) == Some(self.now_us);
        match self.hook_period_us() {
            Some(every_us) => {
                self.record.renting.wake_at((self.now_us / every_us + 1) * every_us);
                let is_due =
                    self.now_us.is_multiple_of(every_us) || self.now_us == self.record.began_us;
                if !is_again
                    && (is_due || self.setup.hooks.is_some_and(|it| it.is_timed_by_events()))
                {
                    self.ask_hook();
                }
            }
            None => self.ask_autoscaler(),
        }
        self.show_machines();
        self.record.renting.wake_at(self.next_lease_event());
    }

    fn ask_autoscaler(&mut self) {
        let Some(autoscaler) = self.setup.scenario.autoscaler else { return };
        let mut waiting = Vec::new();
        let mut bound = Vec::new();
        for &number in &self.market.waiting {
            let (task, id) = (&self.tasks[number], self.tasks.id(number));
            let Phase::Waiting { since } = task.phase() else { continue };
            if let Some(machine) = task.bound_to {
                bound.push(Binding { task: id, row: machine.index() });
            } else if !self.session.holds_back(id) {
                let is_queued = !task.is_undecided || self.setup.scenario.schedulers.is_some();
                let is_tried = is_queued && Some(since) <= self.record.renting.passed_us;
                waiting.push(WaitingTask {
                    task: id,
                    since_us: since,
                    gang: self.setup.gang(id),
                    is_tried,
                });
            }
        }
        let mut fleet = std::mem::take(&mut self.record.renting.fleet);
        self.note_vacancies();
        self.market.vacant.retain(|&row| {
            self.is_up[row]
                && fleet.leases.contains_key(&row)
                && self.session.snapshot().tasks_on(row).is_empty()
        });
        let situation = Situation {
            now_us: self.now_us,
            market: &self.market.offers,
            vacant: &self.market.vacant,
            waiting: &waiting,
            bound: &bound,
            may_drain: &|rows| self.check_drain(rows).is_ok(),
        };
        let decision = self.session.provision(autoscaler, &situation, &mut fleet);
        // A drain takes every call of the autoscaler for a chance that a waiting task starts.
        let expiry_at_us = decision.expiry_at_us.filter(|_| waiting.is_empty());
        self.record.renting.fleet = fleet;
        for at_us in decision.wakes_at_us.into_iter().chain(expiry_at_us) {
            self.record.renting.wake_at(at_us);
        }
        for proposal in decision.proposals {
            match proposal {
                Proposal::Rent { row } => self.lease(row, self.ready_us(row), false),
                Proposal::Dedicate(bindings) => self.dedicate(&bindings),
                Proposal::Return { rows, .. } => {
                    rows.into_iter().for_each(|row| self.give_back(row, false))
                }
                Proposal::Replace { rows, new_row } => self.replace(&rows, new_row),
            }
        }
    }

    fn ask_hook(&mut self) {
        for (row, is_wanted) in self.session.rentals() {
            let is_change = is_wanted != self.record.renting.fleet.leases.contains_key(&row);
            if !is_change || self.market.offers.type_of(row).is_none() {
                continue;
            }
            let done = match is_wanted {
                true => self
                    .market
                    .offers
                    .can_rent(row, self.now_us)
                    .then(|| self.lease(row, self.ready_us(row), false))
                    .ok_or("the spot market has no more"),
                false => self.check_drain(&[row]).map(|()| self.give_back(row, false)),
            };
            if let Err(reason) = done {
                let first = || {
                    (0, format!("{}, because {reason}", self.setup.history.cell.machines[row].name))
                };
                self.record.renting.refused.get_or_insert_with(first).0 += 1;
            }
        }
    }

    /// Says why the tasks of some machines may not be evicted now.
    fn check_drain(&self, rows: &[usize]) -> Result<(), &'static str> {
        let mut down: BTreeMap<JobId, usize> = BTreeMap::new();
        for task in rows.iter().flat_map(|&row| self.session.snapshot().tasks_on(row)) {
            let job = self.setup.history.cell.job(task.job);
            let minds_racks = job
                .spread
                .iter()
                .any(|it| it.max_per_domain.is_some() && it.domain != DomainKind::Machine);
            if job.tied_to_machines || minds_racks || self.setup.history.is_gang(task.job) {
                return Err("a task there is pinned, of a gang, or has a rule about racks");
            } else if self.is_timer_off() {
                return Err("the last tasks did not end");
            } else if let Some(most) = job.max_disrupted {
                let count =
                    down.entry(task.job).or_insert_with(|| self.tasks.disrupted_count(task.job));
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
        for &row in self.market.offers.types().iter().flat_map(|of_type| &of_type.rows) {
            timeline.machines[row] = MachineState::Unavailable;
        }
        for row in self.market.offers.available_rows(self.now_us) {
            timeline.machines[row] = MachineState::Available;
        }
        for &row in self.record.renting.fleet.leases.keys() {
            timeline.machines[row] =
                if self.is_up[row] { MachineState::Rented } else { MachineState::Booting };
        }
    }

    pub(super) fn renting_warnings(&self) -> impl Iterator<Item = String> {
        let (Renting { fleet, refused, .. }, hook) =
            (&self.record.renting, self.setup.hook(&["provision"]));
        let last_two = self.setup.scenario.carbon.as_ref().and_then(|it| it.0.last_chunk());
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
