//! Lets machines and racks fail at random, and repairs them.
//!
//! The failures of all machines together are one Poisson process, and so are those of all racks. Each failure hits a random
//! machine or rack, and does nothing if that is down. The draws depend only on the seed and the cell, so all policies meet the
//! same failures.

use std::collections::BTreeMap;

use cell::MachineId;
use serde::{Deserialize, Serialize};
use warnings::Warning;

use super::{Action, Controller, Saved, Wake};
use crate::draw::Draw;
use crate::kernel::Kernel;
use crate::kernel::agenda::{EventKind, Moment, Turn};
use crate::kernel::command::Command;
use crate::kernel::view::View;
use crate::metrics::event::Event;

/// The streams of random numbers.
const MACHINE_STREAM: u64 = 41;
const RACK_STREAM: u64 = 42;

/// The state that outlasts a pause: the next failure of each process.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct State {
    next_failures: Vec<Failure>,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct Failure {
    serial_number: u64,
    time_us: u64,
}

/// The failures of all machines, or of all racks.
struct Process {
    is_of_racks: bool,
    /// The machines that fail together.
    domains: Vec<Vec<MachineId>>,
    mtbf_us: u64,
    draw: Draw,
    next: Failure,
}

impl Process {
    /// Returns the machines that the next failure hits.
    fn victims(&self) -> &[MachineId] {
        let position = self.draw.below(self.next.serial_number, self.domains.len() as u64);
        &self.domains[usize::try_from(position).expect("a position")]
    }

    /// Draws the failure after the next one.
    #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "a positive time")]
    fn advance(&mut self) {
        self.next.serial_number += 1;
        let gap_us = self.draw.exponential(self.next.serial_number) * self.mtbf_us as f64
            / self.domains.len() as f64;
        self.next.time_us = self.next.time_us.saturating_add((gap_us as u64).max(1));
    }
}

struct Outages {
    processes: Vec<Process>,
    repair_us: u64,
    next_repair_us: Option<u64>,
}

pub(super) fn make(kernel: &Kernel<'_, '_>, saved: Option<&Saved>) -> Option<Box<dyn Controller>> {
    let setup = kernel.setup();
    let outages = setup.scenario.outages.filter(|_| setup.has_policy())?;
    let mut racks: BTreeMap<&str, Vec<MachineId>> = BTreeMap::new();
    for machine in kernel.machines().ids() {
        if let Some(rack) = &setup.history.cell.machine(machine).rack {
            racks.entry(rack).or_default().push(machine);
        }
    }

    let mut processes = Vec::new();
    let mut add = |stream, mtbf_us: Option<u64>, domains: Vec<Vec<MachineId>>| {
        let Some(mtbf_us) = mtbf_us.filter(|_| !domains.is_empty()) else { return };
        let mut process = Process {
            is_of_racks: stream == RACK_STREAM,
            domains,
            mtbf_us,
            draw: Draw::new(setup.options.seed, stream),
            next: Failure { serial_number: 0, time_us: kernel.now_us() },
        };
        match saved.and_then(|saved| saved.outages.next_failures.get(processes.len())) {
            Some(&next) => process.next = next,
            None => process.advance(),
        }
        processes.push(process);
    };
    add(
        MACHINE_STREAM,
        outages.machine_mtbf_us,
        kernel.machines().ids().map(|machine| vec![machine]).collect(),
    );
    add(RACK_STREAM, outages.rack_mtbf_us, racks.into_values().collect());
    Some(Box::new(Outages {
        processes,
        repair_us: outages.repair_us,
        next_repair_us: next_repair_us(kernel),
    }))
}

fn next_repair_us(kernel: &Kernel<'_, '_>) -> Option<u64> {
    kernel.machines().repairs_us().values().copied().min()
}

/// Whether machines still fail. After the end of the trace they do only while a finite task runs, so that a drain can end.
fn may_fail(kernel: &Kernel<'_, '_>) -> bool {
    let runs_finite_task = || {
        kernel.agenda().expected().any(|event| {
            event.kind == EventKind::End
                && kernel.tasks().is_valid(event)
                && kernel.setup().is_finite(event.task)
        })
    };
    kernel.now_us() <= kernel.setup().history.end_us
        || !kernel.disruptions_are_off() && runs_finite_task()
}

impl Controller for Outages {
    fn wake(&self) -> Wake {
        let failures_us = self.processes.iter().map(|process| process.next.time_us);
        let time_us = failures_us.chain(self.next_repair_us).min();
        time_us.map_or(Wake::Never, |time_us| Wake::At(Moment { time_us, turn: Turn::First }))
    }

    fn act(&mut self, view: &mut View<'_, '_, '_>) -> Action {
        let now_us = view.now_us();
        self.next_repair_us = next_repair_us(view);
        if self.next_repair_us.is_some_and(|time_us| time_us <= now_us) {
            let due =
                view.machines().repairs_us().iter().filter(|(_, time_us)| **time_us <= now_us);
            return Action::and_continue(
                due.map(|(&row, _)| Command::Repair(MachineId::from_index(row))).collect(),
            );
        }

        let Some(process) =
            self.processes.iter_mut().find(|process| process.next.time_us <= now_us)
        else {
            return Action::default();
        };
        let victims = process
            .victims()
            .iter()
            .filter(|&&machine| view.machines().is_up(machine) && may_fail(view));
        let commands: Vec<Command> =
            victims.map(|&machine| Command::Fail { machine, repair_us: self.repair_us }).collect();
        if !commands.is_empty() {
            view.measure(Event::Failed { is_rack: process.is_of_racks });
        }
        process.advance();
        Action::and_continue(commands)
    }

    fn save(&self, saved: &mut Saved) {
        saved.outages.next_failures = self.processes.iter().map(|process| process.next).collect();
    }

    fn warnings(&self, kernel: &Kernel<'_, '_>) -> Vec<Warning> {
        kernel.disruptions_are_off().then_some(Warning::FailuresSwitchedOff).into_iter().collect()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::controllers::testing::{Bench, TimedCommand};
    use crate::fixtures::{Fixture, SECOND_US};
    use crate::scenario;

    const END_SECOND: u64 = 100_000;
    const MACHINE_FAILURES: scenario::Outages = scenario::Outages {
        machine_mtbf_us: Some(1000 * SECOND_US),
        rack_mtbf_us: None,
        repair_us: 10 * SECOND_US,
    };

    /// Returns two racks that are idle from the first second until a task arrives at the end of the trace.
    fn fixture(outages: scenario::Outages) -> Fixture {
        let machines = "name,cpu,rack a,4,left b,4,left c,4,right d,4,right";
        let jobs = format!("submit,duration,cpu 0,1,1 {END_SECOND},2000,1");
        let mut fixture = Fixture::new(machines, &jobs);
        fixture.history.end_us = END_SECOND * SECOND_US;
        fixture.scenario.outages = Some(outages);
        fixture
    }

    /// Returns the machines that fail in each second.
    fn failures(commands: &[TimedCommand]) -> BTreeMap<u64, Vec<MachineId>> {
        let mut failures: BTreeMap<u64, Vec<MachineId>> = BTreeMap::new();
        for timed in commands {
            if let Command::Fail { machine, .. } = timed.command {
                failures.entry(timed.second).or_default().push(machine);
            }
        }
        failures
    }

    #[test]
    fn each_machine_fails_about_once_per_mtbf() {
        fixture(MACHINE_FAILURES).with_kernel(|kernel| {
            let failures = failures(&Bench::new(kernel, make).run_until(END_SECOND));
            for machine in kernel.machines().ids() {
                // 100,000 s / 1,000 s = 100 failures, with a standard deviation of 10.
                let count =
                    failures.values().flatten().filter(|&&failed| failed == machine).count();
                assert!((70..=130).contains(&count), "{machine:?} failed {count} times");
            }
        });
    }

    #[test]
    fn a_failed_machine_is_left_alone_until_its_repair_time_is_over() {
        let outages = scenario::Outages { repair_us: 50_000 * SECOND_US, ..MACHINE_FAILURES };
        fixture(outages).with_kernel(|kernel| {
            let mut bench = Bench::new(kernel, make);
            let failures = failures(&bench.run_until(50_000));
            assert_eq!(failures.values().flatten().count(), 4);

            let (&failed_second, machines) = failures.first_key_value().unwrap();
            let second = failed_second + 50_000;
            bench.save_and_restore();
            assert_eq!(
                bench.run_until(second),
                [TimedCommand { second, command: Command::Repair(machines[0]) }]
            );
            assert!(bench.kernel.machines().is_up(machines[0]));
        });
    }

    #[test]
    fn the_machines_of_a_rack_fail_together() {
        let outages = scenario::Outages {
            machine_mtbf_us: None,
            rack_mtbf_us: Some(10_000 * SECOND_US),
            ..MACHINE_FAILURES
        };
        fixture(outages).with_kernel(|kernel| {
            let failures = failures(&Bench::new(kernel, make).run_until(END_SECOND));
            let racks = [[0, 1], [2, 3]].map(|rows| rows.map(MachineId).to_vec());
            assert_eq!(BTreeSet::from_iter(failures.into_values()), BTreeSet::from(racks));
        });
    }

    #[test]
    fn the_failures_depend_on_the_seed_and_not_on_pauses() {
        let commands = |seed, pause_seconds: &[u64]| {
            let mut fixture = fixture(scenario::Outages {
                rack_mtbf_us: Some(2000 * SECOND_US),
                ..MACHINE_FAILURES
            });
            fixture.options.seed = seed;
            let mut commands = Vec::new();
            fixture.with_kernel(|kernel| {
                let mut bench = Bench::new(kernel, make);
                for &second in pause_seconds {
                    commands.extend(bench.run_until(second));
                    bench.save_and_restore();
                }
                commands.extend(bench.run_until(10_000));
            });
            commands
        };
        assert_eq!(commands(1, &[]), commands(1, &[2500, 5000]));
        assert_ne!(commands(1, &[]), commands(2, &[]));
    }

    #[test]
    fn after_the_trace_machines_fail_only_while_a_finite_task_runs() {
        let mut fixture = fixture(MACHINE_FAILURES);
        fixture.history.end_us = 0;
        fixture.with_kernel(|kernel| {
            let mut bench = Bench::new(kernel, make);
            bench.pass_at(0);
            assert_eq!(bench.run_until(END_SECOND), []);
            assert!(!failures(&bench.run_until(END_SECOND + 2000)).is_empty());
        });
    }
}
