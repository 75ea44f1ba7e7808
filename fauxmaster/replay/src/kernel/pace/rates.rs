//! The speed of a running task: that of the table, times a factor for each other job on its machine, times its share of the
//! CPU that it demands. A gang has that of its slowest task.

use std::collections::BTreeMap;
use std::sync::Arc;

use cell::{MachineId, TaskId};
use traces::history::TaskNumber;

use crate::kernel::Kernel;
use crate::kernel::tasks::Phase;
use crate::speeds::classes::{Class, Classes};
use crate::speeds::{Shared, Span, cpu};
use crate::what_if::original;

/// A job's kind, size, machine type, span and whether it has GPUs; its neighbour's kind, and what they share.
pub(super) type Pair = (u32, u32, usize, Span, bool, u32, Shared);

/// What is known about the machines that were looked at in this instant.
#[derive(Default)]
struct Seen<'c> {
    /// Their [fair levels](cpu::fair_level).
    levels: BTreeMap<MachineId, f64>,
    jobs: BTreeMap<MachineId, Vec<Neighbour<'c>>>,
}

/// A job's number in the trace, its class, and its GPU devices on a machine.
type Neighbour<'c> = (u64, &'c Class, u16);

/// Returns the rates of a [`Pace`](super::Pace). Only a recorded or pinned place can have no speed; it has the recorded one.
pub(super) fn of(speed: f64, class: &Class, unit_speed: f64) -> [u64; 2] {
    [if speed > 0.0 { speed } else { unit_speed }, class.best].map(|it| (it / unit_speed).to_bits())
}

impl Kernel<'_, '_> {
    /// Whether demands for CPU, and so speeds, change every five minutes.
    pub(in crate::kernel) fn speeds_follow_usage(&self) -> bool {
        self.pacing.is_some()
            && self.setup.scenario.has_cpu_contention
            && (self.setup.history.usage.is_some() || self.models_usage())
    }

    fn models_usage(&self) -> bool {
        self.setup.options.reclaim.is_some() || self.setup.options.autoscaling.is_some()
    }

    /// Notes that the speeds on a machine may have changed, or on all.
    pub(in crate::kernel) fn outdate_speeds(&mut self, on: Option<MachineId>) {
        if let Some(pacing) = &mut self.pacing {
            let rows = on.map_or(0..self.machines.row_count(), |it| it.index()..it.index() + 1);
            pacing.machines.extend(rows.map(MachineId::from_index));
        }
    }

    pub(in crate::kernel) fn has_outdated_speeds(&self) -> bool {
        self.pacing
            .as_ref()
            .is_some_and(|pacing| !pacing.machines.is_empty() || !pacing.gangs.is_empty())
    }

    /// Brings speeds up to date once all events of an instant have happened.
    pub(in crate::kernel) fn update_speeds(&mut self) {
        let Some(pacing) = &mut self.pacing else { return };
        let (machines, mut gangs) =
            (std::mem::take(&mut pacing.machines), std::mem::take(&mut pacing.gangs));
        let classes = Arc::clone(&pacing.classes);
        let mut seen = Seen::default();
        for on in machines {
            for (id, number) in self.running_on(on).collect::<Vec<_>>() {
                match self.setup.history.is_gang(id.job) {
                    true => _ = gangs.insert(id.job),
                    false => self.update_group(&[(number, on)], &classes, &mut seen),
                }
            }
        }
        for job in gangs {
            let place = |number: TaskNumber| {
                let Phase::Running { on, .. } = self.tasks[number].phase() else {
                    return None;
                };
                Some((number, on))
            };
            let tasks: Vec<_> = self.tasks.of_job(job).filter_map(place).collect();
            self.update_group(&tasks, &classes, &mut seen);
        }
    }

    fn running_on(&self, on: MachineId) -> impl Iterator<Item = (TaskId, TaskNumber)> {
        let tasks = self.session.snapshot().tasks_on(on.index()).iter();
        tasks.map(|&id| (id, self.tasks.number(id))).filter(|it| self.tasks[it.1].is_running())
    }

    /// Sets the speed of tasks that run in step.
    fn update_group<'c>(
        &mut self,
        tasks: &[(TaskNumber, MachineId)],
        classes: &'c Classes,
        seen: &mut Seen<'c>,
    ) {
        let Some(&(first, home)) = tasks.first() else { return };
        let (id, rack) = (self.tasks.id(first), |on| &self.setup.history.cell.machine(on).rack);
        let others = tasks.iter().filter(|it| it.1 != home);
        let span = others
            .map(|it| if rack(it.1) == rack(home) { Span::Machines } else { Span::Racks })
            .max()
            .unwrap_or_default();
        let counts = classes
            .profile(id.job)
            .task_counts
            .map_or([1; 2], |it| [it[1], self.tasks.elastic_size(id.job)]);
        let (class, unit_speed, mut slowest) =
            (classes.of(id, Some(counts[1])), classes.unit_speed(id.job), f64::INFINITY);
        for &(number, on) in tasks {
            let alone = Some(class.speeds[classes.type_of[on.index()]][span as usize])
                .filter(|&it| it > 0.0);
            let factor = self.neighbours_factor(number, on, (classes, class, span), seen)
                * self.cpu_factor(number, on, seen);
            slowest = slowest.min((alone.unwrap_or(unit_speed) * factor).max(f64::MIN_POSITIVE));
        }
        tasks.iter().for_each(|it| self.set_rates(it.0, of(slowest, class, unit_speed), counts));
    }

    fn jobs_on<'c>(&self, on: MachineId, classes: &'c Classes) -> Vec<Neighbour<'c>> {
        let of = |(id, number): (TaskId, TaskNumber)| {
            (
                self.setup.history.lives[number as usize].key.job,
                classes.of(id, None),
                self.devices_of(id).unwrap_or(0),
            )
        };
        let mut jobs: Vec<_> = self.running_on(on).map(of).collect();
        jobs.sort_unstable_by_key(|it| (it.0, it.1.size));
        jobs.dedup_by(|next, kept| {
            kept.2 |= if next.0 == kept.0 { next.2 } else { 0 };
            next.0 == kept.0
        });
        jobs
    }

    fn neighbours_factor<'c>(
        &mut self,
        number: TaskNumber,
        on: MachineId,
        (classes, class, span): (&'c Classes, &Class, Span),
        seen: &mut Seen<'c>,
    ) -> f64 {
        let Some(table) = self.setup.scenario.speeds.as_deref().filter(|it| it.has_neighbours())
        else {
            return 1.0;
        };
        let (own, key) = (
            self.devices_of(self.tasks.id(number)).unwrap_or(0),
            self.setup.history.lives[number as usize].key.job,
        );
        let jobs = seen.jobs.entry(on).or_insert_with(|| self.jobs_on(on, classes));
        let (Some(pacing), of_type) = (&mut self.pacing, classes.type_of[on.index()]) else {
            return 1.0;
        };
        let mut factor = |class: &Class, span, has_gpus, kind, shared| {
            let known = pacing
                .pair_factors
                .entry((class.kind, class.size, of_type, span, has_gpus, kind, shared));
            *known.or_insert_with(|| {
                table.beside(
                    classes.place(class, of_type, span),
                    has_gpus,
                    classes.name(kind),
                    shared,
                )
            })
        };
        let factors = jobs.iter().filter(|it| it.0 != key).map(|&(job, other, devices)| {
            let (shared, has_gpus) =
                (if devices & own == 0 { Shared::Machine } else { Shared::Gpu }, devices > 0);
            match [
                factor(class, span, own > 0, other.kind, shared),
                factor(other, Span::Machine, has_gpus, class.kind, shared),
            ] {
                // Of two jobs that cannot run at once, only the later one stands still, so that there is no deadlock.
                [0.0, _] | [_, 0.0] => f64::from(key < job),
                [own, _] => own,
            }
        });
        factors.product()
    }

    /// Returns the CPU that a task gets over what it demands.
    fn cpu_factor(&self, number: TaskNumber, on: MachineId, seen: &mut Seen<'_>) -> f64 {
        if !self.setup.scenario.has_cpu_contention {
            return 1.0;
        }
        let claim = |number: TaskNumber, demand: u64| {
            let task = &self.tasks[number];
            (capped(demand, task.load.milli_cpu), cpu::weight(task.band, task.load.milli_cpu))
        };
        let level = *seen.levels.entry(on).or_insert_with(|| {
            let mut claims: Vec<_> =
                self.running_on(on).map(|it| claim(it.1, self.cpu_demand(it.1))).collect();
            cpu::fair_level(self.setup.history.cell.machine(on).capacity.cpu.0, &mut claims)
        });
        let demand = self.cpu_demand(number);
        let (allowed, weight) = claim(number, demand);
        if demand == 0 { 1.0 } else { (level * weight as f64).min(allowed as f64) / demand as f64 }
    }

    /// Returns a task's usage up to its submitted limit, or that limit if nothing tells its usage.
    fn cpu_demand(&self, number: TaskNumber) -> u64 {
        let (limit, key) =
            (self.submitted_limit(number), self.setup.history.lives[number as usize].key);
        let used = match self.models_usage() {
            true => self.demand_of(number, limit, self.now_us),
            false => self
                .setup
                .history
                .usage
                .as_ref()
                .and_then(|it| it.of(original(key), self.now_us))
                .unwrap_or(limit),
        };
        capped(used[0], limit[0])
    }
}

/// A limit of 0 is none.
fn capped(milli_cpu: u64, limit: u64) -> u64 {
    if limit == 0 { milli_cpu } else { milli_cpu.min(limit) }
}
