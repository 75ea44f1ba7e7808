//! The factor by which a lack of CPU slows a task: the CPU that it gets over the CPU that it demands.

use std::collections::BTreeMap;

use cell::MachineId;
use traces_model::history::TaskNumber;

use super::{Runner, running_on};
use crate::kernel::{Kernel, Setup};
use crate::speeds::cpu::{self, Claim};

/// Whether the demands for CPU, and so the speeds, change with each window of usage.
pub(super) fn follows_usage(setup: &Setup<'_>) -> bool {
    setup.scenario.has_cpu_contention && (setup.history.usage.is_some() || models_usage(setup))
}

/// Whether tasks without measured usage have that of the model, and not their limits.
fn models_usage(setup: &Setup<'_>) -> bool {
    setup.models_usage() || setup.options.autoscaling.is_some()
}

/// The contention in one instant.
#[derive(Default)]
pub(super) struct Contention {
    /// The [fair level](cpu::fair_level) of each machine that has been looked at.
    levels: BTreeMap<MachineId, f64>,
}

impl Contention {
    pub(super) fn factor(
        &mut self,
        Runner { task, machine }: Runner,
        kernel: &Kernel<'_, '_>,
    ) -> f64 {
        if !kernel.setup().scenario.has_cpu_contention {
            return 1.0;
        }
        let demand = demand_milli_cpu(task, kernel);
        if demand == 0 {
            return 1.0;
        }

        let level = *self.levels.entry(machine).or_insert_with(|| {
            let claim_of = |other| claim(other, demand_milli_cpu(other, kernel), kernel);
            let mut claims: Vec<Claim> = running_on(kernel, machine).map(claim_of).collect();
            cpu::fair_level(
                kernel.setup().history.cell.machine(machine).capacity.cpu.0,
                &mut claims,
            )
        });
        let own = claim(task, demand, kernel);
        (level * own.weight as f64).min(own.milli_cpu as f64) / demand as f64
    }
}

/// Returns what a task with a demand claims under the limit that is in force.
fn claim(number: TaskNumber, demand: u64, kernel: &Kernel<'_, '_>) -> Claim {
    let task = &kernel.tasks()[number];
    Claim {
        milli_cpu: capped(demand, task.load.milli_cpu, kernel.setup()),
        weight: cpu::weight(task.band, task.load.milli_cpu),
    }
}

/// Returns a task's usage up to its submitted limit, or that limit if its usage is unknown.
fn demand_milli_cpu(number: TaskNumber, kernel: &Kernel<'_, '_>) -> u64 {
    let setup = kernel.setup();
    let limit = setup.submitted_limit(kernel.tasks().id(number));
    let used = if models_usage(setup) {
        kernel.usage(number, limit, kernel.now_us())
    } else {
        kernel.measured_usage(number, kernel.now_us()).unwrap_or(limit)
    };
    capped(used.milli_cpu, limit.milli_cpu, setup)
}

/// Caps an amount at a limit, where 0 means no limit.
fn capped(milli_cpu: u64, limit: u64, setup: &Setup<'_>) -> u64 {
    let has_curves = setup.history.usage.as_ref().is_some_and(|usage| usage.has_curves());
    let may_burst =
        setup.scenario.allows_bursts || has_curves && setup.options.autoscaling.is_none();
    if limit == 0 || may_burst { milli_cpu } else { milli_cpu.min(limit) }
}
