//! The trace's own scheduler in the place of a policy: its placements and evictions happen at their
//! recorded times. Everything else follows as in any replay, so the metrics mean the same.

use cell::MachineId;
use traces::history::{DecisionKind, History, TaskNumber};

use super::Engine;
use super::tasks::Phase;
use crate::records::EndCause;

/// Whether the machines of nearly all placements are in the cell. Those of a part's are not.
pub(super) fn knows_machines(history: &History) -> bool {
    let unknown = history.decisions.iter().filter(|it| it.kind == DecisionKind::Place(None));
    unknown.count() * 100 <= history.decisions.len()
}

impl Engine<'_, '_> {
    /// Carries out the next recorded decision.
    pub(super) fn decide_as_recorded(&mut self) {
        let decision = self.history.decisions[self.decision_count];
        self.decision_count += 1;
        self.pass_at = self.history.decisions.get(self.decision_count).map(|next| next.time_us);
        let number = self.first_of[decision.task as usize];
        let phase = self.tasks[number as usize].phase;
        if let DecisionKind::Place(machine) = decision.kind {
            // The controller of a closed loop may be late.
            if phase == Phase::Absent {
                self.submit(number);
            }
            if matches!(self.tasks[number as usize].phase, Phase::Waiting { .. }) {
                self.session.withdraw(self.id(number));
                let on = self.put_as_recorded(number, machine);
                self.placed(number, on.index());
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
        let on = on.unwrap_or_else(|| MachineId::from_index(number as usize % self.is_up.len()));
        self.session.put(self.id(number), on.index(), None, self.now_ms());
        on
    }
}
