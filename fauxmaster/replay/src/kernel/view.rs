//! What a controller learns from the kernel: notices of what has happened, and a view of the cell.

use std::collections::BTreeMap;
use std::ops::Deref;

use cell::{MachineId, TaskId};
use scheduler::maintain::{JobKey, JobUse, Size};
use scheduler::migration::{Clearing, MoveLimits};
use scheduler::own::{Move, Rental, Resize};
use traces_model::history::TaskNumber;

use super::Kernel;
use super::tasks::Tasks;
use crate::harm::Harm;
use crate::metrics::event::Event;
use crate::tally::CpuAndMemory;

/// What hooks want a task to reserve. A resource about which they have no opinion is `None`.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ProposedReservation {
    pub milli_cpu: Option<u64>,
    pub bytes: Option<u64>,
}

/// What one running task has used during a window.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TaskUsage {
    pub machine: MachineId,
    pub used: CpuAndMemory,
}

/// Something that has happened. Controllers hear it in the same instant, after the step or the command that caused it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Notice {
    /// A task has begun to wait for the policy.
    Waits(TaskNumber),
    /// A task was killed or scaled down while it waited.
    Withdrawn,
    /// A task has been submitted for the first time, or has ended for good.
    ArrivedOrGone,
    Started {
        task: TaskNumber,
        machine: MachineId,
    },
    /// The capacity of a machine has changed, or the limits of a task on it.
    SizeChanged(MachineId),
    Stopped {
        task: TaskNumber,
        machine: MachineId,
    },
    /// A victim of a pass was moved instead of evicted.
    VictimMoved(TaskNumber),
    /// A machine has come up, or has lost a task that had not started.
    RoomFreed(MachineId),
    Rented(MachineId),
    Returned(MachineId),
    /// A machine has failed at random.
    Failed,
    /// The policy has tried to place the waiting tasks.
    PassEnded,
    /// The reservations of all running tasks have been reviewed.
    Reviewed,
}

/// The kernel as a controller sees it when it acts. It can read everything and ask the policy, and cannot change the cell.
pub(crate) struct View<'k, 'a, 'w> {
    kernel: &'k mut Kernel<'a, 'w>,
}

impl<'a, 'w> Deref for View<'_, 'a, 'w> {
    type Target = Kernel<'a, 'w>;

    fn deref(&self) -> &Self::Target {
        self.kernel
    }
}

impl<'k, 'a, 'w> View<'k, 'a, 'w> {
    pub(crate) fn new(kernel: &'k mut Kernel<'a, 'w>) -> Self {
        Self { kernel }
    }

    /// Calls the hook `provision`.
    pub(crate) fn proposed_rentals(&mut self) -> Vec<Rental> {
        self.kernel.show_rentals();
        self.kernel.session.rentals()
    }

    /// Plans at most `move_count_max` migrations that let waiting tasks start.
    ///
    /// `movable_count` says how many tasks of a running task's job may move, given how many have moved in this instant.
    pub(crate) fn plan_migrations(
        &mut self,
        move_count_max: usize,
        movable_count: impl Fn(&Tasks<'_>, TaskId, usize) -> usize,
    ) -> Vec<Clearing> {
        let Kernel { session, tasks, moved_now, .. } = &mut *self.kernel;
        let spare_count = |task: TaskId, _| {
            movable_count(tasks, task, moved_now.get(&task.job).copied().unwrap_or(0))
        };
        session.make_room(MoveLimits { move_count_max, spare_count: &spare_count })
    }

    /// Calls the hook `timer`.
    pub(crate) fn proposed_moves(&mut self) -> Vec<Move> {
        let moves = self.kernel.session.moves();
        if !moves.is_empty() {
            self.kernel.count_disruption_round();
        }
        moves
    }

    /// Calls the hook `resize`.
    pub(crate) fn proposed_resizes(&mut self) -> Vec<Resize> {
        let resizes = self.kernel.session.resizes();
        if !resizes.is_empty() {
            self.kernel.count_disruption_round();
        }
        resizes
    }

    /// Calls the hooks `reserve` and `peak`.
    pub(crate) fn proposed_reservations(&mut self) -> BTreeMap<TaskId, ProposedReservation> {
        let proposals = self.kernel.session.reservations().into_iter();
        proposals
            .map(|(task, [milli_cpu, bytes])| (task, ProposedReservation { milli_cpu, bytes }))
            .collect()
    }

    /// Tells the rules of autoscaling what jobs have used, and returns the sizes that the jobs should have.
    pub(crate) fn proposed_sizes(
        &mut self,
        jobs: &BTreeMap<JobKey, JobUse>,
    ) -> Vec<(JobKey, Size)> {
        self.kernel.session.sizes(jobs)
    }

    /// Adds up by machine what the running tasks have used in the window that ends now, and gives the collectors the harm.
    ///
    /// Does nothing if the kernel measures usage itself.
    pub(crate) fn measure_machines(&mut self, tasks: impl IntoIterator<Item = TaskUsage>) {
        if self.setup.metered_usage().is_some() {
            return;
        }

        let mut used_by_row = vec![CpuAndMemory::default(); self.machines.row_count()];
        for TaskUsage { machine, used } in tasks {
            used_by_row[machine.index()].milli_cpu += used.milli_cpu;
            used_by_row[machine.index()].bytes += used.bytes;
        }

        let mut harm = Harm::default();
        for &row in self.machines.up_rows() {
            harm += Harm::of_window(
                used_by_row[row],
                (&self.setup.history.cell.machines[row].capacity).into(),
            );
        }
        self.measure(Event::Harmed(&harm));
    }

    /// Gives the collectors a measurement that the controller has made.
    pub(crate) fn measure(&mut self, event: Event<'_>) {
        self.kernel.emit(event);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::Fixture;
    use crate::usage::WINDOW_US;

    #[test]
    fn a_machine_is_short_of_what_its_own_tasks_use_together() {
        let fixture = Fixture::new("name,cpu,ram a,4,4Gi b,4,4Gi", "submit,duration,cpu 0,900,1");
        fixture.with_kernel(|kernel| {
            let used = CpuAndMemory { milli_cpu: 3000, bytes: 3 << 30 };
            let tasks = [0, 1, 0].map(|row| TaskUsage { machine: MachineId(row), used });
            View::new(kernel).measure_machines(tasks);

            // Machine a has 4 of the 6 cores that its tasks use. The spare core of b does not help.
            let expected = Harm {
                demanded_milli_cpu_us: 9000 * u128::from(WINDOW_US),
                unserved_milli_cpu_us: 2000 * u128::from(WINDOW_US),
                window_count: 2,
                cpu_shortage_count: 1,
                memory_shortage_count: 1,
            };
            assert_eq!(kernel.collectors().harm.total, expected);
        });
    }
}
