//! Moves running tasks after a pass, within the budgets, so that tasks can start which the pass has left waiting.

use cell::TaskId;
use scheduler::Placement;
use serde::{Deserialize, Serialize};

use super::{Action, Controller, Saved, Wake};
use crate::kernel::Kernel;
use crate::kernel::agenda::next_multiple;
use crate::kernel::command::{Command, Place};
use crate::kernel::tasks::Tasks;
use crate::kernel::view::{Notice, View};
use crate::scenario;

const HOUR_US: u64 = 3_600_000_000;

/// The pause after a search that has left tasks waiting. Our choice: it bounds the time that a full cell spends on searches.
const PAUSE_US: u64 = 10_000_000;

/// The state that outlasts a pause of the replay.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct State {
    /// The hour of the trace's clock in which `move_count` moves were made.
    hour: u64,
    move_count: u64,
    /// The time before which there is no search.
    pauses_until_us: u64,
    /// The moves that are under way in jobs with a disruption budget, the oldest first.
    moving: Vec<OngoingMove>,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct OngoingMove {
    ends_us: u64,
    /// The job's id in the trace.
    job: u64,
}

#[derive(Clone, Copy)]
enum Step {
    Search,
    PlanNextSearch { has_moved: bool },
}

struct Migration {
    settings: scenario::Migration,
    state: State,
    next_step: Step,
}

pub(super) fn make(kernel: &Kernel<'_, '_>, saved: Option<&Saved>) -> Option<Box<dyn Controller>> {
    let settings = kernel.setup().scenario.migration?;
    let state = saved.map(|saved| saved.migration.clone()).unwrap_or_default();
    Some(Box::new(Migration { settings, state, next_step: Step::Search }))
}

impl Controller for Migration {
    fn wake(&self) -> Wake {
        Wake::InEachPass
    }

    fn act(&mut self, view: &mut View<'_, '_, '_>) -> Action {
        match std::mem::replace(&mut self.next_step, Step::Search) {
            _ if !view.tasks().any_waiting() => Action::default(),
            Step::Search => self.search(view),
            Step::PlanNextSearch { has_moved } => {
                self.state.pauses_until_us = view.now_us() + PAUSE_US;
                // The room that moves have left over may hold other tasks, and a move that ends gives its budget back.
                let next_end_us = self.state.moving.first().map(|ongoing| ongoing.ends_us);
                let from_us = if has_moved { Some(view.now_us()) } else { next_end_us };
                Action::last(
                    from_us.map(|from_us| Command::RequestPass { from_us }).into_iter().collect(),
                )
            }
        }
    }

    fn hear(&mut self, notice: Notice, kernel: &Kernel<'_, '_>) {
        if let Notice::VictimMoved(task) = notice {
            self.count_move(kernel, kernel.tasks().id(task));
        }
    }

    fn moves_left(&self, kernel: &Kernel<'_, '_>) -> usize {
        let budget = self.settings.budget.unwrap_or(kernel.machines().capacity().count);
        let is_same_hour = self.state.hour == kernel.now_us() / HOUR_US;
        let used = if is_same_hour { self.state.move_count } else { 0 };
        usize::try_from(budget.saturating_sub(used)).unwrap_or(usize::MAX)
    }

    fn save(&self, saved: &mut Saved) {
        saved.migration = self.state.clone();
    }
}

impl Migration {
    fn count_move(&mut self, kernel: &Kernel<'_, '_>, task: TaskId) {
        let now_us = kernel.now_us();
        if self.state.hour != now_us / HOUR_US {
            self.state.hour = now_us / HOUR_US;
            self.state.move_count = 0;
        }
        self.state.move_count += 1;

        let history = kernel.setup().history;
        if history.cell.job(task.job).max_disrupted.is_some() {
            let job = history.lives[history.number(task) as usize].key.job;
            self.state.moving.push(OngoingMove { ends_us: now_us + self.settings.cost_us, job });
        }
    }

    fn search(&mut self, view: &mut View<'_, '_, '_>) -> Action {
        let now_us = view.now_us();
        if now_us < self.state.pauses_until_us {
            return Action::last(vec![Command::RequestPass {
                from_us: self.state.pauses_until_us,
            }]);
        }

        let moves_left = self.moves_left(view);
        if moves_left == 0 {
            return Action::last(vec![Command::RequestPass {
                from_us: next_multiple(now_us, HOUR_US),
            }]);
        }

        let commands = self.plan(view, moves_left);
        self.next_step = Step::PlanNextSearch { has_moved: !commands.is_empty() };
        Action::and_continue(commands)
    }

    fn plan(&mut self, view: &mut View<'_, '_, '_>, moves_left: usize) -> Vec<Command> {
        let now_us = view.now_us();
        let history = view.setup().history;
        let job_in_trace = |task: TaskId| history.lives[history.number(task) as usize].key.job;
        self.state.moving.retain(|ongoing| ongoing.ends_us > now_us);

        let movable_count = |tasks: &Tasks<'_>, task: TaskId, moved_now_count: usize| {
            // A move would stall the whole gang.
            if history.is_gang(task.job) {
                return 0;
            }
            let Some(budget) = history.cell.job(task.job).max_disrupted else { return usize::MAX };
            let moving_count = self
                .state
                .moving
                .iter()
                .filter(|ongoing| ongoing.job == job_in_trace(task))
                .count();
            (budget as usize)
                .saturating_sub(tasks.disrupted_count(task.job) + moving_count.max(moved_now_count))
        };
        let clearings = view.plan_migrations(moves_left, movable_count);

        let pause_us = self.settings.cost_us;
        for &(task, _) in clearings.iter().flat_map(|clearing| &clearing.moves) {
            self.count_move(view, task);
        }

        let places = |planned: Vec<(TaskId, Placement)>| {
            planned
                .into_iter()
                .map(|(id, at)| Place { task: view.tasks().number(id), at })
                .collect()
        };
        clearings
            .into_iter()
            .map(|clearing| Command::Rearrange {
                moves: places(clearing.moves),
                starts: places(clearing.starts),
                pause_us,
            })
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use scheduler::Policy;

    use super::*;
    use crate::controllers::testing::Bench;
    use crate::fixtures::Fixture;

    /// Two small tasks that the policy spreads, and then two large tasks that each need an empty machine.
    fn fragmented() -> Fixture {
        let mut fixture =
            Fixture::new("name,count,cpu m,2,4", "submit,duration,cpu,tasks 0,900,1,2 5,900,4,2");
        fixture.options.policy = Policy::by_name("e-pvm").unwrap();
        fixture.scenario.migration =
            Some(scenario::Migration { cost_us: 7, budget: Some(1), restarts: false });
        fixture
    }

    #[test]
    fn a_move_makes_room_and_the_next_search_waits_for_its_pause_and_its_budget() {
        fragmented().with_kernel(|kernel| {
            let mut bench = Bench::new(kernel, make);
            bench.pass_at(0);
            assert_eq!(bench.act(), []);

            bench.pass_at(5);
            let commands = bench.act();
            let Command::Rearrange { moves, starts, pause_us: 7 } = &commands[0] else {
                panic!("{commands:?}")
            };
            assert_eq!((moves.len(), starts.len()), (1, 1));
            assert!(bench.kernel.tasks()[2].is_running());

            bench.save_and_restore();
            assert_eq!(bench.act(), [Command::RequestPass { from_us: 15_000_000 }]);
            bench.pass_at(15);
            assert_eq!(bench.act(), [Command::RequestPass { from_us: HOUR_US }]);
        });
    }

    #[test]
    fn a_job_without_a_disruption_budget_left_is_not_moved() {
        let mut fixture = fragmented();
        fixture.history.cell.jobs[0].max_disrupted = Some(0);
        fixture.with_kernel(|kernel| {
            let mut bench = Bench::new(kernel, make);
            bench.pass_at(0);
            bench.pass_at(5);
            assert_eq!(bench.act(), []);
        });
    }
}
