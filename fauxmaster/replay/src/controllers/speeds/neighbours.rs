//! The factor by which the other jobs on its machine change a task's speed: the product of the table's factors for each pair.

use std::collections::BTreeMap;

use cell::MachineId;

use super::{Runner, running_on};
use crate::kernel::Kernel;
use crate::speeds::classes::{Class, Classes};
use crate::speeds::{Shared, Span};

/// The factors that have been looked up in the table.
#[derive(Default)]
pub(super) struct PairFactors(BTreeMap<Pair, f64>);

/// All that decides the factor of a job next to another job.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Pair {
    kind: u32,
    size: u32,
    machine_type: usize,
    span: Span,
    has_gpus: bool,
    neighbour_kind: u32,
    shared: Shared,
}

/// A job on one machine.
#[derive(Clone, Copy)]
struct Tenant<'c> {
    /// The job's id in the trace.
    job: u64,
    class: &'c Class,
    /// The GPU devices, one bit each.
    devices: u16,
}

/// The neighbours in one instant.
pub(super) struct Neighbours<'c> {
    classes: &'c Classes,
    known: &'c mut BTreeMap<Pair, f64>,
    /// The jobs on each machine that has been looked at.
    tenants: BTreeMap<MachineId, Vec<Tenant<'c>>>,
}

impl<'c> Neighbours<'c> {
    pub(super) fn new(classes: &'c Classes, PairFactors(known): &'c mut PairFactors) -> Self {
        Self { classes, known, tenants: BTreeMap::new() }
    }

    pub(super) fn factor(
        &mut self,
        Runner { task, machine }: Runner,
        class: &Class,
        span: Span,
        kernel: &Kernel<'_, '_>,
    ) -> f64 {
        let Some(table) =
            kernel.setup().scenario.speeds.as_deref().filter(|table| table.has_neighbours())
        else {
            return 1.0;
        };
        let classes = self.classes;
        let machine_type = classes.type_of[machine.index()];
        let mut look_up = |of: Tenant<'_>, span: Span, beside: Tenant<'_>| {
            let shared =
                if of.devices & beside.devices == 0 { Shared::Machine } else { Shared::Gpu };
            let has_gpus = of.devices > 0;
            let neighbour_kind = beside.class.kind;
            let pair = Pair {
                kind: of.class.kind,
                size: of.class.size,
                machine_type,
                span,
                has_gpus,
                neighbour_kind,
                shared,
            };
            *self.known.entry(pair).or_insert_with(|| {
                table.beside(
                    classes.place(of.class, machine_type, span),
                    has_gpus,
                    classes.name(neighbour_kind),
                    shared,
                )
            })
        };

        let own = Tenant {
            job: kernel.setup().life(task).key.job,
            class,
            devices: kernel.gpu_devices(kernel.tasks().id(task)),
        };
        let tenants =
            self.tenants.entry(machine).or_insert_with(|| tenants_of(machine, classes, kernel));
        let mut product = 1.0;
        for &other in tenants.iter().filter(|other| other.job != own.job) {
            let factor = look_up(own, span, other);
            // Of two jobs that cannot run at once, only the later one stands still, so that there is no deadlock.
            let exclude_each_other = factor == 0.0 || look_up(other, Span::Machine, own) == 0.0;
            product *= if exclude_each_other { f64::from(own.job < other.job) } else { factor };
        }
        product
    }
}

/// Returns each job on a machine once, with the class of its smallest task and the devices of all its tasks.
fn tenants_of<'c>(
    machine: MachineId,
    classes: &'c Classes,
    kernel: &Kernel<'_, '_>,
) -> Vec<Tenant<'c>> {
    let tenant = |task| {
        let id = kernel.tasks().id(task);
        Tenant {
            job: kernel.setup().life(task).key.job,
            class: classes.of(id, None),
            devices: kernel.gpu_devices(id),
        }
    };
    let mut tenants: Vec<_> = running_on(kernel, machine).map(tenant).collect();
    tenants.sort_unstable_by_key(|tenant| (tenant.job, tenant.class.size));
    tenants.dedup_by(|next, kept| {
        if next.job == kept.job {
            kept.devices |= next.devices;
        }
        next.job == kept.job
    });
    tenants
}
