//! Calls the hooks `timer` and `resize` of a policy, and turns their proposals into commands.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cell::{JobId, MachineId};
use serde::{Deserialize, Serialize};
use traces_model::history::TaskNumber;
use warnings::Warning;

use super::{Action, Controller, Prospect, Refused, Saved, Wake};
use crate::kernel::Kernel;
use crate::kernel::agenda::{Moment, Turn, next_multiple};
use crate::kernel::command::{Command, Refusal};
use crate::kernel::view::{Notice, View};
use crate::records::EndCause;

/// The state that outlasts a pause.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct State {
    /// Whether a task has arrived or ended in this instant, and the hooks are called at such events.
    pub is_due_now: bool,
    /// The proposals that the kernel has refused.
    pub refused: Option<Refused>,
}

/// The steps of one call. Each step sees the result of the one before.
enum Step {
    Move,
    /// Has the machines that the tasks of gangs had before their proposed moves.
    StallGangs(BTreeMap<TaskNumber, MachineId>),
    Resize,
    SetTimer,
}

struct HookTimer {
    period_us: u64,
    move_pause_us: u64,
    /// `None` without the hook `resize`.
    resize_pause_us: Option<u64>,
    is_called_at_events: bool,
    next_call_us: Option<u64>,
    next_step: Step,
    refused: Option<Refused>,
    is_due_now: bool,
}

fn micros(time: Duration) -> u64 {
    u64::try_from(time.as_micros()).expect("a hook's times are at most a year")
}

pub(super) fn make(kernel: &Kernel<'_, '_>, saved: Option<&Saved>) -> Option<Box<dyn Controller>> {
    let hooks = kernel.setup().hooks?;
    let (period, move_pause) = kernel.session().timing()?;
    let State { is_due_now, refused } =
        saved.map(|saved| saved.hook_timer.clone()).unwrap_or_default();
    let mut timer = HookTimer {
        period_us: micros(period),
        move_pause_us: micros(move_pause),
        resize_pause_us: hooks.resize_cost().map(micros),
        is_called_at_events: hooks.is_timed_by_events(),
        next_call_us: None,
        next_step: Step::Move,
        refused,
        is_due_now,
    };
    timer.set_timer(kernel);
    Some(Box::new(timer))
}

impl Controller for HookTimer {
    fn wake(&self) -> Wake {
        self.next_call_us
            .map_or(Wake::Never, |time_us| Wake::At(Moment { time_us, turn: Turn::BeforePass }))
    }

    fn hear(&mut self, notice: Notice, kernel: &Kernel<'_, '_>) {
        if notice == Notice::ArrivedOrGone && self.is_called_at_events {
            self.is_due_now = true;
            self.set_timer(kernel);
        }
    }

    fn act(&mut self, view: &mut View<'_, '_, '_>) -> Action {
        match std::mem::replace(&mut self.next_step, Step::Move) {
            Step::Move => Action::and_continue(self.moves(view)),
            Step::StallGangs(old_machines) => {
                self.next_step = Step::Resize;
                Action::and_continue(self.stall_gangs(&old_machines, view))
            }
            Step::Resize => {
                self.next_step = Step::SetTimer;
                Action::and_continue(self.resizes(view))
            }
            Step::SetTimer => {
                self.is_due_now = false;
                self.set_timer(view);
                // The policy may also have changed its mind about tasks that it holds back.
                Action::last(vec![Command::RetryWaiting])
            }
        }
    }

    fn handle_refusal(
        &mut self,
        command: &Command,
        refusal: Refusal,
        kernel: &Kernel<'_, '_>,
    ) -> bool {
        let (Command::Move { task, .. }
        | Command::Evict { task, .. }
        | Command::ResizeJob { task, .. }) = *command
        else {
            return false;
        };
        Refused::add(&mut self.refused, || kernel.tasks().name(task), refusal);
        true
    }

    fn prospect(&self, kernel: &Kernel<'_, '_>) -> Prospect {
        // Each call brings a pass, in which the hook `admit` may release a task.
        if self.next_call_us.is_some() && kernel.session().unadmitted_count() > 0 {
            Prospect::Eventually
        } else {
            Prospect::Nothing
        }
    }

    fn save(&self, saved: &mut Saved) {
        saved.hook_timer = State { is_due_now: self.is_due_now, refused: self.refused.clone() };
    }

    fn warnings(&self, kernel: &Kernel<'_, '_>) -> Vec<Warning> {
        let hooks: Vec<&str> = ["timer", "resize"]
            .into_iter()
            .filter_map(|name| kernel.setup().hook(&[name]))
            .collect();
        let mut warnings = Vec::new();
        if let Some(Refused { count, first, is_of_production }) = &self.refused
            && let Some(hook) = kernel.setup().hook(&["timer", "resize"])
        {
            warnings.push(Warning::ProposalsRefused {
                hook: hook.to_owned(),
                count: *count,
                first_refusal: first.clone(),
                has_sizes: self.resize_pause_us.is_some(),
                needs_priorities: *is_of_production,
            });
        }
        if kernel.disruptions_are_off() {
            for hook in hooks {
                warnings.push(Warning::HookSwitchedOff { hook: hook.to_owned() });
            }
        }
        warnings
    }
}

impl HookTimer {
    fn set_timer(&mut self, kernel: &Kernel<'_, '_>) {
        self.next_call_us = if self.is_due_now {
            Some(kernel.now_us())
        } else {
            (!kernel.disruptions_are_off()).then(|| next_multiple(kernel.now_us(), self.period_us))
        };
    }

    fn moves(&mut self, view: &mut View<'_, '_, '_>) -> Vec<Command> {
        let mut commands = Vec::new();
        let mut old_machines = BTreeMap::new();
        for (id, row) in view.proposed_moves() {
            let task = view.tasks().number(id);
            if view.setup().history.is_gang(id.job)
                && let Some(machine) = view.tasks()[task].machine()
            {
                old_machines.insert(task, machine);
            }
            commands.push(match row.map(MachineId::from_index) {
                Some(to) => Command::Move { task, to, pause_us: self.move_pause_us },
                None => Command::Evict { task, cause: EndCause::Evicted },
            });
        }
        self.next_step = Step::StallGangs(old_machines);
        commands
    }

    /// Lets the other tasks of each gang pause for as long as the tasks that have moved.
    fn stall_gangs(
        &self,
        old_machines: &BTreeMap<TaskNumber, MachineId>,
        kernel: &Kernel<'_, '_>,
    ) -> Vec<Command> {
        let tasks = kernel.tasks();
        // A task that had not started has moved without a pause.
        let has_moved = |task: TaskNumber| {
            tasks[task].is_running()
                && old_machines.get(&task).is_some_and(|&old| Some(old) != tasks[task].machine())
        };
        let gangs: BTreeSet<JobId> = old_machines
            .keys()
            .filter(|&&task| has_moved(task))
            .map(|&task| tasks.id(task).job)
            .collect();
        gangs
            .into_iter()
            .flat_map(|job| tasks.of_job(job))
            .filter(|&task| tasks[task].is_running() && !has_moved(task))
            .map(|task| Command::Pause { task, pause_us: self.move_pause_us })
            .collect()
    }

    fn resizes(&self, view: &mut View<'_, '_, '_>) -> Vec<Command> {
        let Some(pause_us) = self.resize_pause_us else { return Vec::new() };
        view.proposed_resizes()
            .into_iter()
            .map(|(id, task_count)| Command::ResizeJob {
                task: view.tasks().number(id),
                task_count,
                pause_us,
            })
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use scheduler::own::Hooks;

    use super::*;
    use crate::controllers::testing::Bench;
    use crate::fixtures::{Fixture, SECOND_US};

    const MOVE: Command = Command::Move { task: 0, to: MachineId(1), pause_us: 5 * SECOND_US };

    /// A gang of two on the first machine, and a hook that moves its first task to a second machine with so many cores.
    fn fixture(cores: u32) -> Fixture {
        let hooks =
            Hooks::default().timer(Duration::from_secs(60), Duration::from_secs(5), |view| {
                vec![(view.running()[0], Some(1))]
            });
        Fixture::new(
            &format!("name,cpu a,4 b,{cores}"),
            "submit,duration,cpu,tasks,gang 0,900,2,2,true",
        )
        .with_hooks(hooks)
    }

    fn at(seconds: u64) -> Wake {
        Wake::At(Moment { time_us: seconds * SECOND_US, turn: Turn::BeforePass })
    }

    #[test]
    fn a_move_stalls_the_rest_of_the_gang() {
        fixture(16).with_kernel(|kernel| {
            let mut bench = Bench::new(kernel, make);
            assert_eq!(bench.controller.wake(), at(60));
            bench.pass_at(60);
            let pause = Command::Pause { task: 1, pause_us: 5 * SECOND_US };
            assert_eq!(bench.act(), [MOVE, pause, Command::RetryWaiting]);
            assert_eq!(bench.controller.wake(), at(120));
        });
    }

    #[test]
    fn a_refused_move_stalls_nobody_and_gives_a_warning() {
        fixture(1).with_kernel(|kernel| {
            let mut bench = Bench::new(kernel, make);
            bench.pass_at(60);
            assert_eq!(bench.act(), [MOVE, Command::RetryWaiting]);
            bench.save_and_restore();
            let warning = bench.controller.warnings(bench.kernel)[0].to_string();
            assert!(warning.ends_with("/0, because it does not fit there"), "{warning}");
        });
    }

    #[test]
    fn the_move_of_a_task_that_has_not_started_does_not_start_its_gang() {
        let mut fixture = fixture(16);
        fixture.scenario.start_delay_us = 30 * SECOND_US;
        fixture.with_kernel(|kernel| {
            let mut bench = Bench::new(kernel, make);
            bench.pass_at(60);
            assert_eq!(bench.act(), [MOVE, Command::RetryWaiting]);
            assert!(!bench.kernel.tasks().any_running());
        });
    }
}
