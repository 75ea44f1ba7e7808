//! Sets the speeds of running tasks whenever their places, their neighbours or their demands for CPU change.
//!
//! The speed of a task is that of the table, times a factor for its `neighbours`, times a factor for CPU `contention`. A gang has
//! the speed of its slowest task. The kernel starts each task at the speed that it would have alone.

mod contention;
mod neighbours;

use std::collections::BTreeSet;
use std::sync::Arc;

use cell::{JobId, MachineId};
use traces_model::history::TaskNumber;

use self::contention::Contention;
use self::neighbours::{Neighbours, PairFactors};
use super::{Action, Controller, Saved, Wake};
use crate::kernel::Kernel;
use crate::kernel::agenda::{Moment, Turn, next_multiple};
use crate::kernel::command::Command;
use crate::kernel::view::{Notice, View};
use crate::kernel::work::{JobSize, Speed};
use crate::speeds::Span;
use crate::speeds::classes::Classes;
use crate::usage::WINDOW_US;

/// The controller saves nothing: after a pause it looks at all machines.
struct Speeds {
    classes: Arc<Classes>,
    /// Whether the speed of a task depends on the other tasks on its machine.
    is_coupled: bool,
    outdated_machines: BTreeSet<MachineId>,
    outdated_gangs: BTreeSet<JobId>,
    /// The time of the last notice.
    now_us: u64,
    /// When the demands for CPU change next, if they follow usage.
    next_window_us: Option<u64>,
    pair_factors: PairFactors,
}

/// A running task.
#[derive(Clone, Copy)]
struct Runner {
    task: TaskNumber,
    machine: MachineId,
}

pub(super) fn make(kernel: &Kernel<'_, '_>, saved: Option<&Saved>) -> Option<Box<dyn Controller>> {
    let setup = kernel.setup();
    let has_neighbours = setup.scenario.speeds.as_ref().is_some_and(|table| table.has_neighbours());
    Some(Box::new(Speeds {
        classes: setup.speed_classes.clone()?,
        is_coupled: setup.scenario.has_cpu_contention || has_neighbours,
        outdated_machines: if saved.is_some() { busy_machines(kernel) } else { BTreeSet::new() },
        outdated_gangs: BTreeSet::new(),
        now_us: kernel.now_us(),
        next_window_us: contention::follows_usage(setup)
            .then(|| next_multiple(kernel.now_us(), WINDOW_US)),
        pair_factors: PairFactors::default(),
    }))
}

fn busy_machines(kernel: &Kernel<'_, '_>) -> BTreeSet<MachineId> {
    kernel.machines().ids().filter(|&machine| kernel.tasks_on(machine).next().is_some()).collect()
}

fn running_on(kernel: &Kernel<'_, '_>, machine: MachineId) -> impl Iterator<Item = TaskNumber> {
    kernel.tasks_on(machine).filter(|&task| kernel.tasks()[task].is_running())
}

impl Speeds {
    fn is_up_to_date(&self) -> bool {
        self.outdated_machines.is_empty() && self.outdated_gangs.is_empty()
    }
}

impl Controller for Speeds {
    fn wake(&self) -> Wake {
        if !self.is_up_to_date() {
            return Wake::At(Moment { time_us: self.now_us, turn: Turn::First });
        }
        self.next_window_us
            .map_or(Wake::Never, |time_us| Wake::At(Moment { time_us, turn: Turn::BeforePass }))
    }

    fn hear(&mut self, notice: Notice, kernel: &Kernel<'_, '_>) {
        self.now_us = kernel.now_us();
        match notice {
            Notice::Started { task, machine } | Notice::Stopped { task, machine } => {
                let job = kernel.tasks().id(task).job;
                if kernel.setup().history.is_gang(job) {
                    self.outdated_gangs.insert(job);
                }
                if self.is_coupled {
                    self.outdated_machines.insert(machine);
                }
            }
            Notice::SizeChanged(machine) => _ = self.outdated_machines.insert(machine),
            _ => {}
        }
    }

    fn act(&mut self, view: &mut View<'_, '_, '_>) -> Action {
        let kernel: &Kernel<'_, '_> = view;
        if self.is_up_to_date() && self.next_window_us == Some(kernel.now_us()) {
            self.next_window_us = Some(kernel.now_us() + WINDOW_US);
            self.outdated_machines = busy_machines(kernel);
        }

        let tasks = kernel.tasks();
        let mut update = Update {
            classes: &self.classes,
            neighbours: Neighbours::new(&self.classes, &mut self.pair_factors),
            contention: Contention::default(),
            commands: Vec::new(),
        };
        for machine in std::mem::take(&mut self.outdated_machines) {
            for task in running_on(kernel, machine) {
                let job = tasks.id(task).job;
                if kernel.setup().history.is_gang(job) {
                    self.outdated_gangs.insert(job);
                } else {
                    update.add_group(&[Runner { task, machine }], kernel);
                }
            }
        }
        for job in std::mem::take(&mut self.outdated_gangs) {
            let running = tasks.of_job(job).filter(|&task| tasks[task].is_running());
            let gang: Vec<_> = running
                .filter_map(|task| Some(Runner { task, machine: tasks[task].machine()? }))
                .collect();
            update.add_group(&gang, kernel);
        }
        Action::last(update.commands)
    }
}

/// The new speeds of one instant.
struct Update<'c> {
    classes: &'c Classes,
    neighbours: Neighbours<'c>,
    contention: Contention,
    commands: Vec<Command>,
}

impl Update<'_> {
    /// Computes the speed of tasks that run in step, and adds a command for each task whose speed changes.
    fn add_group(&mut self, group: &[Runner], kernel: &Kernel<'_, '_>) {
        let Some(first) = group.first() else { return };
        let id = kernel.tasks().id(first.task);
        let size = match self.classes.profile(id.job).task_counts {
            Some([_, submitted, _]) => {
                JobSize { submitted, current: kernel.tasks().elastic_size(id.job) }
            }
            None => JobSize::RIGID,
        };
        let class = self.classes.of(id, Some(size.current));
        let unit_speed = self.classes.unit_speed(id.job);
        let span = span_of(group, kernel);

        let mut slowest = f64::INFINITY;
        for &runner in group {
            let in_table =
                class.speeds[self.classes.type_of[runner.machine.index()]][span as usize];
            let alone = if in_table > 0.0 { in_table } else { unit_speed };
            let factor = self.neighbours.factor(runner, class, span, kernel)
                * self.contention.factor(runner, kernel);
            slowest = slowest.min((alone * factor).max(f64::MIN_POSITIVE));
        }

        let speed = Speed::from_table(slowest, class, unit_speed);
        for &Runner { task, .. } in group {
            if kernel.work_of(task).is_some_and(|old| old.speed != speed || old.size != size) {
                self.commands.push(Command::SetSpeed { task, speed, size });
            }
        }
    }
}

/// Returns how widely a group of at least one task is spread.
fn span_of(group: &[Runner], kernel: &Kernel<'_, '_>) -> Span {
    let rack = |runner: &Runner| &kernel.setup().history.cell.machine(runner.machine).rack;
    if group.iter().all(|runner| runner.machine == group[0].machine) {
        Span::Machine
    } else if group.iter().all(|runner| rack(runner) == rack(&group[0])) {
        Span::Machines
    } else {
        Span::Racks
    }
}

#[cfg(test)]
mod tests {
    use scheduler::{Accounting, UsageRatio};

    use super::*;
    use crate::controllers::testing::Bench;
    use crate::fixtures::Fixture;

    /// Returns the commands as `task:speed`, by task.
    fn speeds(commands: &[Command]) -> Vec<String> {
        let describe = |command: &Command| match command {
            Command::SetSpeed { task, speed, .. } => format!("{task}:{}", speed.current()),
            other => panic!("{other:?}"),
        };
        commands.iter().map(describe).collect::<BTreeSet<_>>().into_iter().collect()
    }

    #[test]
    fn a_neighbour_slows_a_whole_gang_until_it_ends() {
        // The second job can only go to machine `a`, where it takes half of the CPU from one task of the gang.
        let mut fixture = Fixture::new(
            "name,cpu,features a,4,x b,4,",
            "submit,duration,cpu,nodes,priority,features 0,900,8,2,100, 10,20,4,1,100,x",
        );
        fixture.options.accounting =
            Accounting::Reclaimed(UsageRatio { cpu_permille: 500, ram_permille: 500 });
        fixture.scenario.has_cpu_contention = true;
        fixture.with_kernel(|kernel| {
            let mut bench = Bench::new(kernel, make);
            bench.pass_at(0);
            assert_eq!(bench.act(), []);

            bench.pass_at(10);
            bench.save_and_restore();
            assert_eq!(speeds(&bench.act()), ["0:0.5", "1:0.5", "2:0.5"]);
            bench.pass_at(49);
            assert_eq!(bench.controller.wake(), Wake::Never);

            bench.pass_at(50);
            assert_eq!(speeds(&bench.act()), ["0:1", "1:1"]);
        });
    }
}
