//! Rents and returns machines, as the cluster autoscaler or the hook `provision` proposes.
//!
//! `leases` has what follows from a rental by itself: the end of its boot, its replacement, and the spot market.
//! `churn` ends a consolidation that goes round in circles.

mod churn;
mod leases;
#[cfg(test)]
mod tests;

use std::cell::Cell;
use std::collections::BTreeSet;

use cell::MachineId;
use scheduler::ClusterAutoscaler;
use scheduler::provision::{Binding, Fleet, Outlook, Proposal, Situation, WaitingTask};
use serde::{Deserialize, Serialize};
use traces_model::history::TaskNumber;
use warnings::Warning;

use self::churn::Churn;
use super::{Action, Controller, Prospect, Refused, Saved, Wake};
use crate::kernel::agenda::{Moment, Turn, next_multiple};
use crate::kernel::command::{BoundTask, Command, Refusal};
use crate::kernel::tasks::{Phase, Task};
use crate::kernel::view::{Notice, View};
use crate::kernel::{Kernel, checks};
use crate::records::ReturnCause;

/// The state that outlasts a pause.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct State {
    pub fleet: Fleet,
    lease_count: u64,
    /// The time of the next action.
    wakes_at_us: Option<u64>,
    /// When the next machine reaches its maximum age. It is apart from `wakes_at_us`, because a drain does not wait for it.
    #[serde(default)]
    expiry_at_us: Option<u64>,
    /// Whether an expired machine was kept for a task that could not end otherwise.
    #[serde(default)]
    has_outlived_expiry: bool,
    #[serde(default)]
    churn: Churn,
    /// The time of the last decision.
    decided_us: Option<u64>,
    /// The time of the last pass. The policy has tried the tasks that waited then.
    passed_us: Option<u64>,
    /// The proposals of the hook that the kernel has refused.
    refused: Option<Refused>,
}

/// Who decides about the machines.
#[derive(Clone, Copy)]
enum Decider {
    Autoscaler(ClusterAutoscaler),
    Hook { period_us: u64, is_called_at_events: bool },
}

/// The steps of one action. Each step sees the result of the one before.
#[derive(Clone, Copy)]
enum Step {
    FollowLeases,
    InterruptAtRandom,
    FollowSupply,
    Decide,
    SetTimer,
}

struct Provisioning {
    state: State,
    decider: Decider,
    next_step: Step,
    /// The rows of the leases that have a time at which something happens to them, and of some that no longer have one.
    timed: BTreeSet<usize>,
    /// The rows of the rented machines that are up and empty, and of some other machines.
    vacant: BTreeSet<usize>,
    /// The tasks that wait, and some that no longer do, ascending. Each decision walks them all, so they are not a tree.
    waiting: Vec<TaskNumber>,
    /// The commands that take back a plan which the kernel has refused.
    repairs: Vec<Command>,
}

pub(super) fn make(kernel: &Kernel<'_, '_>, saved: Option<&Saved>) -> Option<Box<dyn Controller>> {
    if !kernel.machines().has_market() {
        return None;
    }

    let hook = kernel.setup().hooks.and_then(|hooks| {
        let period_us = hooks.provisions_every()?.as_micros().try_into().ok()?;
        Some(Decider::Hook { period_us, is_called_at_events: hooks.is_timed_by_events() })
    });
    let decider = hook.or(kernel.setup().scenario.autoscaler.map(Decider::Autoscaler))?;

    let state = match saved {
        Some(saved) => saved.provisioning.clone(),
        None => State { wakes_at_us: Some(kernel.now_us()), ..State::default() },
    };
    let rented: BTreeSet<usize> = state.fleet.leases.keys().copied().collect();
    let tasks = kernel.tasks();
    Some(Box::new(Provisioning {
        state,
        decider,
        next_step: Step::FollowLeases,
        timed: rented.clone(),
        vacant: rented,
        waiting: tasks.numbers().filter(|&task| tasks[task].is_waiting()).collect(),
        repairs: Vec::new(),
    }))
}

impl Controller for Provisioning {
    fn wake(&self) -> Wake {
        let turn = if self.precedes_pass() { Turn::BeforePass } else { Turn::AfterPass };
        let time_us = self.state.wakes_at_us.into_iter().chain(self.state.expiry_at_us).min();
        time_us.map_or(Wake::Never, |time_us| Wake::At(Moment { time_us, turn }))
    }

    fn hear(&mut self, notice: Notice, kernel: &Kernel<'_, '_>) {
        match notice {
            Notice::Waits(task) => {
                if let Err(position) = self.waiting.binary_search(&task) {
                    self.waiting.insert(position, task);
                }
            }
            Notice::Failed => {
                self.state.churn.reset();
                self.notice_change(kernel, kernel.tasks().any_waiting());
            }
            Notice::Withdrawn | Notice::Reviewed => self.notice_change(kernel, false),
            Notice::Stopped { machine, .. } => {
                self.note_if_vacant(machine, kernel);
                self.notice_change(kernel, false);
            }
            Notice::ArrivedOrGone => self.state.churn.reset(),
            Notice::RoomFreed(machine) => self.note_if_vacant(machine, kernel),
            Notice::Rented(machine) => self.begin_lease(machine, kernel),
            Notice::Returned(machine) => self.end_lease(machine),
            Notice::PassEnded => {
                self.state.passed_us = Some(kernel.now_us());
                self.notice_change(kernel, kernel.tasks().any_waiting());
            }
            _ => {}
        }
    }

    fn act(&mut self, view: &mut View<'_, '_, '_>) -> Action {
        if !self.repairs.is_empty() {
            return Action::and_continue(std::mem::take(&mut self.repairs));
        }

        match std::mem::replace(&mut self.next_step, Step::FollowLeases) {
            Step::FollowLeases => {
                self.next_step = Step::InterruptAtRandom;
                let tasks = view.tasks();
                self.waiting.retain(|&task| tasks[task].is_waiting());
                Action::and_continue(self.follow_leases(view))
            }
            Step::InterruptAtRandom => {
                self.next_step = Step::FollowSupply;
                self.interrupt(self.interrupt_at_random(view))
            }
            Step::FollowSupply => {
                self.next_step = Step::Decide;
                self.interrupt(self.follow_supply(view))
            }
            // The policy gets the first try on new machines. The timer stays due, so the decision follows the pass.
            Step::Decide
                if view.agenda().next_pass_us() == Some(view.now_us()) && !self.precedes_pass() =>
            {
                Action::default()
            }
            Step::Decide => {
                self.next_step = Step::SetTimer;
                Action::and_continue(self.decide(view))
            }
            Step::SetTimer => {
                if let Some(time_us) = self.next_lease_event_us(view) {
                    self.wake_at(time_us);
                }
                Action::default()
            }
        }
    }

    fn handle_refusal(
        &mut self,
        command: &Command,
        refusal: Refusal,
        kernel: &Kernel<'_, '_>,
    ) -> bool {
        match *command {
            // During the boot the tasks got larger, or other tasks of their job changed places.
            Command::StartBound(ref tasks) => {
                self.repairs.extend(tasks.iter().map(|bound| Command::Unbind(bound.task)));
            }
            // The machine got a reason to stay while its replacement booted.
            Command::Return { machine, cause: ReturnCause::Replaced } => {
                let reopen = self.cordon(machine.index(), None);
                self.repairs.push(reopen);
            }
            Command::Rent(machine) | Command::Return { machine, .. }
                if matches!(self.decider, Decider::Hook { .. }) =>
            {
                let name = || kernel.setup().history.cell.machine(machine).name.clone();
                Refused::add(&mut self.state.refused, name, refusal);
            }
            _ => return refusal == Refusal::DisruptionsAreOff,
        }
        true
    }

    fn prospect(&self, kernel: &Kernel<'_, '_>) -> Prospect {
        if !self.could_ever_start_a_task(kernel) {
            Prospect::Hopeless
        // Checkpoints of version 0.4 have the maximum time for "never".
        } else if self.state.wakes_at_us.is_none_or(|time_us| time_us == u64::MAX) {
            Prospect::Nothing
        } else if self.precedes_pass()
            || !kernel.setup().scenario.spot_supply.is_empty()
            || self.has_gang_that_needs_luck(kernel)
        {
            Prospect::Eventually
        } else {
            Prospect::Soon
        }
    }

    fn save(&self, saved: &mut Saved) {
        saved.provisioning = self.state.clone();
    }

    fn warnings(&self, kernel: &Kernel<'_, '_>) -> Vec<Warning> {
        let mut warnings = Vec::new();
        if let Some(machine_type) = &self.state.fleet.exhausted {
            warnings.push(Warning::TypeExhausted { machine_type: machine_type.clone() });
        }
        if let Some(Refused { count, first, .. }) = &self.state.refused
            && let Some(hook) = kernel.setup().hook(&["provision"])
        {
            warnings.push(Warning::OrdersRefused {
                hook: hook.to_owned(),
                count: *count,
                first_refusal: first.clone(),
            });
        }
        let is_abandoned = |task: &Task| task.is_waiting() && task.is_abandoned;
        if kernel.tasks().any_waiting()
            && !kernel.tasks().iter().any(is_abandoned)
            && !self.could_ever_start_a_task(kernel)
        {
            warnings.push(Warning::TasksBeyondMarket);
        }
        warnings.extend(self.state.churn.warning());
        if self.state.has_outlived_expiry {
            warnings.push(Warning::ExpiryIgnored);
        }
        if kernel.disruptions_are_off() {
            warnings.push(Warning::InterruptionsSwitchedOff);
        }
        warnings
    }
}

impl Provisioning {
    fn autoscaler(&self) -> Option<ClusterAutoscaler> {
        let Decider::Autoscaler(autoscaler) = self.decider else { return None };
        Some(autoscaler)
    }

    fn precedes_pass(&self) -> bool {
        self.autoscaler().is_some_and(ClusterAutoscaler::precedes_pass)
    }

    fn wake_at(&mut self, time_us: u64) {
        self.state.wakes_at_us = Some(self.state.wakes_at_us.unwrap_or(u64::MAX).min(time_us));
    }

    /// Sets the timer to when the decider wants to see a change of the cell.
    fn notice_change(&mut self, kernel: &Kernel<'_, '_>, has_queue: bool) {
        match self.decider {
            Decider::Autoscaler(autoscaler) => {
                let time_us =
                    autoscaler.notice_change(&mut self.state.fleet, kernel.now_us(), has_queue);
                self.wake_at(time_us);
            }
            Decider::Hook { is_called_at_events: true, .. } => self.wake_at(kernel.now_us()),
            Decider::Hook { .. } => {}
        }
    }

    /// Returns the action in which the spot market takes machines away.
    fn interrupt(&mut self, returns: Vec<Command>) -> Action {
        if !returns.is_empty() {
            self.state.churn.reset();
        }
        Action::and_continue(returns)
    }

    fn note_if_vacant(&mut self, machine: MachineId, kernel: &Kernel<'_, '_>) {
        if is_vacant(machine, kernel) {
            self.vacant.insert(machine.index());
        }
    }

    fn decide(&mut self, view: &mut View<'_, '_, '_>) -> Vec<Command> {
        let now_us = view.now_us();
        let is_repeated = self.state.decided_us.replace(now_us) == Some(now_us);
        self.state.wakes_at_us = None;
        match self.decider {
            Decider::Autoscaler(autoscaler) => self.ask_autoscaler(autoscaler, view),
            Decider::Hook { period_us, is_called_at_events } => {
                self.wake_at(next_multiple(now_us, period_us));
                let is_due = is_called_at_events
                    || now_us.is_multiple_of(period_us)
                    || now_us == view.began_us();
                if is_due && !is_repeated { ask_hook(view) } else { Vec::new() }
            }
        }
    }

    fn ask_autoscaler(
        &mut self,
        autoscaler: ClusterAutoscaler,
        kernel: &Kernel<'_, '_>,
    ) -> Vec<Command> {
        let tasks = kernel.tasks();
        let mut waiting = Vec::with_capacity(self.waiting.len());
        let mut bound = Vec::new();
        for &number in &self.waiting {
            if let Some(machine) = tasks[number].bound_to {
                bound.push(Binding { task: tasks.id(number), row: machine.index() });
            } else if let Some(described) = self.describe_waiting(number, kernel)
                && !kernel.session().holds_back(described.task)
            {
                waiting.push(described);
            }
        }
        self.vacant.retain(|&row| is_vacant(MachineId::from_index(row), kernel));

        let has_spared = Cell::new(false);
        let churn = &self.state.churn;
        let is_spared = |row| {
            let machine = MachineId::from_index(row);
            if autoscaler != ClusterAutoscaler::Consolidating
                || !leases::has_expired(machine, kernel)
            {
                return churn.protects(machine, kernel);
            }
            let is_spared = leases::must_outlive_expiry(machine, kernel);
            has_spared.set(has_spared.get() || is_spared);
            is_spared
        };
        let situation = Situation {
            now_us: kernel.now_us(),
            market: kernel.machines().market(),
            vacant: &self.vacant,
            waiting: &waiting,
            bound: &bound,
            may_drain: &|rows| {
                checks::drain(kernel, rows).is_ok() && !rows.iter().any(|&row| is_spared(row))
            },
        };
        let decision = kernel.session().provision(autoscaler, &situation, &mut self.state.fleet);
        self.state.has_outlived_expiry |= has_spared.get();
        self.state.wakes_at_us = decision.wakes_at_us;
        self.state.expiry_at_us = decision.expiry_at_us;
        decision
            .proposals
            .into_iter()
            .flat_map(|proposal| self.commands_for(proposal, kernel))
            .collect()
    }

    /// Describes a task for the autoscaler, if the task waits without a machine and could use one.
    fn describe_waiting(&self, number: TaskNumber, kernel: &Kernel<'_, '_>) -> Option<WaitingTask> {
        let task = &kernel.tasks()[number];
        let Phase::Waiting { since_us } = task.phase() else { return None };
        // Only a dedicated machine starts a task without a scheduler.
        if task.is_abandoned && !matches!(self.autoscaler(), Some(ClusterAutoscaler::Dedicated(_)))
        {
            return None;
        }
        let id = kernel.tasks().id(number);
        let is_queued = !task.is_undecided || kernel.setup().scenario.schedulers.is_some();
        let is_tried = is_queued && Some(since_us) <= self.state.passed_us;
        Some(WaitingTask {
            task: id,
            since_us,
            turn: task.turn,
            gang: kernel.setup().gang(id),
            is_tried,
        })
    }

    fn commands_for(&mut self, proposal: Proposal, kernel: &Kernel<'_, '_>) -> Vec<Command> {
        match proposal {
            Proposal::Rent { row } => vec![Command::Rent(MachineId::from_index(row))],
            Proposal::Dedicate(bindings) => {
                let bound = |binding: Binding| BoundTask {
                    task: kernel.tasks().number(binding.task),
                    machine: MachineId::from_index(binding.row),
                };
                vec![Command::RentDedicated(bindings.into_iter().map(bound).collect())]
            }
            Proposal::Return { rows, cause } => {
                let cause = match cause {
                    scheduler::provision::ReturnCause::Empty => ReturnCause::Empty,
                    scheduler::provision::ReturnCause::Underused => ReturnCause::Underused,
                    scheduler::provision::ReturnCause::Expired => ReturnCause::Expired,
                };
                if cause == ReturnCause::Expired {
                    self.state.churn.reset();
                } else {
                    self.state.churn.count_drain(&rows, kernel);
                }
                returns(rows, cause)
            }
            Proposal::Replace { rows, new_row } => {
                self.state.churn.count_drain(&rows, kernel);
                let replacement = MachineId::from_index(new_row);
                let ready_us = kernel.now_us() + kernel.machines().boot_us(replacement);
                let mut commands = vec![Command::Rent(replacement)];
                commands.extend(rows.into_iter().map(|row| self.cordon(row, Some(ready_us))));
                commands
            }
        }
    }

    /// Whether a gang waits that may lose some spot machines at random while its other machines boot.
    fn has_gang_that_needs_luck(&self, kernel: &Kernel<'_, '_>) -> bool {
        let mut waiting =
            self.waiting.iter().filter_map(|&task| self.describe_waiting(task, kernel));
        kernel.setup().scenario.spot_life_us.is_some() && waiting.any(|task| task.gang.is_some())
    }

    /// Whether some waiting task could start if all machines up to `max` were rented and empty.
    fn could_ever_start_a_task(&self, kernel: &Kernel<'_, '_>) -> bool {
        let has_machine = |&number: &TaskNumber| {
            let task = &kernel.tasks()[number];
            task.is_waiting() && task.machine().or(task.bound_to).is_some()
        };
        if self.waiting.iter().any(has_machine) {
            return true;
        }

        let waiting: Vec<_> =
            self.waiting.iter().filter_map(|&task| self.describe_waiting(task, kernel)).collect();
        let outlook = Outlook {
            autoscaler: self.autoscaler(),
            market: kernel.machines().market(),
            fleet: &self.state.fleet,
            now_us: kernel.now_us(),
        };
        kernel.session().could_ever_start(outlook, &waiting)
    }
}

fn is_vacant(machine: MachineId, kernel: &Kernel<'_, '_>) -> bool {
    kernel.snapshot().workload_count(machine.index()) == 0
        && kernel.machines().is_up(machine)
        && kernel.machines().is_rented(machine)
}

fn returns(rows: Vec<usize>, cause: ReturnCause) -> Vec<Command> {
    rows.into_iter()
        .map(|row| Command::Return { machine: MachineId::from_index(row), cause })
        .collect()
}

/// Calls the hook. It may also name machines that are already as it wants them.
fn ask_hook(view: &mut View<'_, '_, '_>) -> Vec<Command> {
    let mut commands = Vec::new();
    let mut rented: BTreeSet<MachineId> = view.machines().rented().collect();
    for (row, is_wanted) in view.proposed_rentals() {
        let machine = MachineId::from_index(row);
        if is_wanted && view.machines().market().type_of(row).is_some() && rented.insert(machine) {
            commands.push(Command::Rent(machine));
        } else if !is_wanted && rented.remove(&machine) {
            commands.push(Command::Return { machine, cause: ReturnCause::Hook });
        }
    }
    commands
}
