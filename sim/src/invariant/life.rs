//! No task is lost. A job keeps all its tasks until it is removed, and it is removed only after its
//! end. A dead task stays dead, unless an update, a restart or a new machine brings it back. A task that runs at most once
//! may also come back with its own machine.

use std::collections::{BTreeMap, BTreeSet};

use cell::borglet::TaskKey;
use cell::live::{Op, Phase, TaskStep, What};

use super::{Invariant, Step};

/// The tasks that jobs had after the last entry.
#[derive(Debug, Default)]
pub struct NoTaskLost {
    /// Number of tasks and whether the job has ended, by job.
    counts: BTreeMap<u64, (usize, bool)>,
    dead: BTreeSet<TaskKey>,
}

fn may_return(step: &Step<'_>, task: TaskKey) -> bool {
    let mut commands = step.entry.into_iter().flat_map(|entry| &entry.commands);
    step.state.rules() >= 6
        && commands.any(|command| matches!(command.op, Op::Health { .. }))
        && step.state.job_of(task.job).is_some_and(|job| job.spec.run.extended().at_most_once)
}

impl Invariant for NoTaskLost {
    fn name(&self) -> &'static str {
        "no task is lost"
    }

    fn check(&mut self, step: &Step<'_>) -> Result<(), String> {
        // A machine that comes brings the tasks of jobs that have one on every machine, and an expiry the extra
        // tasks of surge updates.
        let brings_back = |op: &Op| {
            matches!(
                op,
                Op::Update { .. }
                    | Op::Undo { .. }
                    | Op::Restart { .. }
                    | Op::AddMachines { .. }
                    | Op::Scale { .. }
                    | Op::Release { .. }
                    | Op::Expire
            )
        };
        let may_come_back =
            step.entry.is_some_and(|entry| entry.commands.iter().any(|it| brings_back(&it.op)));
        if may_come_back {
            let is_dead = |task: &TaskKey| {
                let id = step.state.task_id(*task);
                id.is_none_or(|id| matches!(step.state.record(id).phase, Phase::Dead { .. }))
            };
            self.dead.retain(is_dead);
        }
        for event in &step.applied.events {
            if matches!(event.what, What::Restored { .. }) {
                // The jobs are now those of the saved state: [`super::restore`] checks that they
                // are complete.
                self.counts.clear();
                self.dead.clear();
                for (_, job) in step.state.jobs() {
                    let dead = (0..).zip(&job.tasks);
                    let dead = dead.filter(|(_, task)| matches!(task.phase, Phase::Dead { .. }));
                    self.dead.extend(dead.map(|(index, _)| TaskKey { job: job.uid, index }));
                }
                // Later events are those of gangs that it has broken, and the state has their outcome.
                break;
            }
            let What::Task { job, task, step: what, .. } = &event.what else { continue };
            // A gang starts again with its finished tasks.
            if step.state.rules() >= 4
                && step.state.job_of(task.job).is_some_and(|it| it.spec.run.gang)
            {
                self.dead.remove(task);
            }
            if *what == TaskStep::Scheduled && may_return(step, *task) {
                self.dead.remove(task);
            }
            let is_dead = self.dead.contains(task);
            if matches!(what, TaskStep::Died(_)) {
                // A task that comes back to a gang that stays too small dies again in the same entry.
                let is_gang = step.state.job_of(task.job).is_none_or(|it| it.spec.run.gang);
                if !(self.dead.insert(*task) || may_come_back && is_gang) {
                    return Err(format!("{job}/{} died twice", task.index));
                }
            } else if is_dead {
                return Err(format!("{job}/{} is dead, but has the event {what:?}", task.index));
            }
        }
        let mut counts = BTreeMap::new();
        for (_, job) in step.state.jobs() {
            counts.insert(job.uid, (job.tasks.len(), job.ended.is_some()));
            let is_paused = job.spec.count == 0 && !job.is_killed;
            if job.ended.is_none()
                && !is_paused
                && !job.is_on_every_machine()
                && job.tasks.iter().all(|task| matches!(task.phase, Phase::Dead { .. }))
            {
                return Err(format!(
                    "all tasks of {} are dead, but the job has not ended",
                    job.name()
                ));
            }
        }
        for (uid, (count, has_ended)) in &self.counts {
            match counts.get(uid) {
                None if !has_ended => return Err(format!("job {uid} was removed before its end")),
                Some((now, _)) if now < count => {
                    return Err(format!("job {uid} had {count} tasks, but has only {now}"));
                }
                None | Some(_) => {}
            }
        }
        self.dead.retain(|task| counts.contains_key(&task.job));
        self.counts = counts;
        Ok(())
    }
}
