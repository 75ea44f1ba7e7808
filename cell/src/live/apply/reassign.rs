//! Reassignment: a task that waits for the room at its place gives that up for one where it starts sooner.

use super::{Context, Tally};
use crate::borglet::Incarnation;
use crate::live::{AfterStop, Assignment, EvictCause, Left, Outcome, Phase, State, TaskStep};

impl State {
    pub(super) fn reassign(
        &mut self,
        context: &mut Context,
        tasks: &[(Incarnation, Assignment)],
    ) -> Outcome {
        let mut tally = Tally::default();
        for (incarnation, assignment) in tasks {
            tally.count(self.reassign_one(context, *incarnation, assignment).is_some());
        }
        tally.outcome()
    }

    fn reassign_one(
        &mut self,
        context: &mut Context,
        incarnation: Incarnation,
        to: &Assignment,
    ) -> Option<()> {
        let id = self.task_id(to.task)?;
        let Phase::Assigned(place) = self.record(id).phase else { return None };
        let is_due = place.incarnation == incarnation && self.lacks_its_room(id);
        // The state may have changed since the leader looked.
        let found = self.sooner_on(id, to.on, self.has_waited_long(id, self.now));
        let found =
            found.filter(|it| is_due && it.victims.iter().all(|it| to.victims.contains(it)))?;
        let (_, host, victims) = self.check_place(id, &found).ok()?;
        self.stop_inside(context, id, AfterStop::Requeue(EvictCause::Moved));
        self.task_event(context, id, TaskStep::Unassigned);
        self.leave(context, id, place, false);
        let phase = Phase::Waiting {
            since: place.since,
            not_before: self.now,
            after: Some(Left::NotStarted),
        };
        self.change_task(id, |record| {
            (record.phase, record.placed_count) = (phase, record.placed_count - 1)
        });
        for victim in victims {
            self.stop(context, victim, AfterStop::Requeue(EvictCause::Preempted));
        }
        self.place(context, id, host, found.gpu_devices, None);
        self.start_gang(context, id.job);
        Some(())
    }
}
