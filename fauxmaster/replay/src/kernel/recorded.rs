//! The trace's own scheduler in the place of a policy: its placements and evictions happen at their
//! recorded times. Everything else follows as in any replay, so the metrics mean the same.

use cell::MachineId;
use traces::history::{DecisionKind, TaskNumber};

use super::Kernel;
use super::tasks::Phase;
use crate::records::EndCause;

impl Kernel<'_, '_> {
    /// Carries out the next recorded decision.
    pub(super) fn decide_as_recorded(&mut self) {
        let decision = self.setup.history.decisions[self.decision_count];
        self.decision_count += 1;
        if let Some(next) = self.setup.history.decisions.get(self.decision_count) {
            self.agenda.request_pass(next.time_us);
        }
        let number = self.tasks.number_of_version(decision.task);
        let phase = self.tasks[number].phase();
        if let DecisionKind::Place(machine) = decision.kind {
            // The controller of a closed loop may be late.
            if phase == Phase::Absent {
                self.submit(number);
            }
            if matches!(self.tasks[number].phase(), Phase::Waiting { .. }) {
                self.session.withdraw(self.tasks.id(number));
                let on = self.put_as_recorded(number, machine);
                self.assign(number, on);
            }
        } else if matches!(phase, Phase::Running { .. }) {
            let is_preempted = decision.kind == DecisionKind::Preempt;
            self.evict(
                number,
                if is_preempted { EndCause::Preempted } else { EndCause::MachineFailed },
            );
        }
    }

    /// Puts a task on its recorded machine, or on any if that is not in the cell.
    pub(super) fn put_as_recorded(
        &mut self,
        number: TaskNumber,
        on: Option<MachineId>,
    ) -> MachineId {
        let on = on
            .unwrap_or_else(|| MachineId::from_index(number as usize % self.machines.row_count()));
        self.session.put(self.tasks.id(number), on.index(), None, self.now_ms());
        on
    }
}
