//! Short partitions, cordons, failovers and restarts of borglets discard no batch work.
//!
//! Work is discarded when a borglet stops the program of a batch task. The log says why each placement had to end, and the
//! machines say which programs were really stopped. Every fault of the simulation is far shorter than the silence that the
//! batch tasks of a new cell survive, so no such task may be stopped because its machine was lost. A cell that began under
//! older rules replaces its tasks sooner, but has to keep a copy that returns before its replacement starts.

use std::collections::BTreeMap;

use cell::MachineId;
use cell::borglet::{Incarnation, TaskKey, WantedTask};
use cell::live::{EvictCause, ExtendedOp, JobRecord, Op, Phase, State, TaskStep, Timestamp, What};
use cell::spec::RestartPolicy;

use super::Step;

const NAME: &str = "short faults discard no batch work";

/// A program that a machine has started.
#[derive(Debug)]
struct Run {
    task: TaskKey,
    name: String,
    machine: MachineId,
    started_ms: u64,
    stops_without_master: bool,
    /// Why the log has ended the placement.
    ending: Option<Ending>,
}

#[derive(Clone, Copy, Debug)]
enum Ending {
    /// A user, an operator or a task of higher priority has asked for the end.
    Wanted(&'static str),
    /// The task was rightly given up on a silent machine, when its job had this version.
    Replaceable { version: u32 },
    /// The task should have gone on.
    Needless(&'static str),
}

/// Counts the batch work that is discarded, and checks its causes.
#[derive(Debug)]
pub(crate) struct DiscardedWork {
    runs: BTreeMap<Incarnation, Run>,
    /// The cordons that operators have asked for, each with its deadline.
    cordons: BTreeMap<MachineId, Option<Timestamp>>,
    /// The newest rules that any replica knows.
    newest_rules: u32,
    /// Whether the cell went straight to the newest rules; `None` before its first adoption. Rules before version 5 never
    /// count, so that their known bug shows in its own invariant.
    is_new_cell: Option<bool>,
    /// Run time of the stopped programs in milliseconds, by cause.
    pub discarded_ms: BTreeMap<&'static str, u64>,
    /// Number of runs that came back with a silent machine.
    pub returned_count: u64,
}

fn is_batch(job: &JobRecord) -> bool {
    job.spec.run.restart != RestartPolicy::Always && !job.spec.run.every_machine
}

impl DiscardedWork {
    pub(crate) const fn new(newest_rules: u32) -> Self {
        Self {
            runs: BTreeMap::new(),
            cordons: BTreeMap::new(),
            newest_rules,
            is_new_cell: None,
            discarded_ms: BTreeMap::new(),
            returned_count: 0,
        }
    }

    /// Notes that a machine has started a program.
    pub(crate) fn started(&mut self, now_ms: u64, machine: MachineId, task: &WantedTask) {
        let ending = self.runs.get(&task.incarnation).and_then(|run| run.ending);
        let run = Run {
            task: task.key,
            name: task.name.clone(),
            machine,
            started_ms: now_ms,
            stops_without_master: task.stop_after_disconnect_ms.is_some(),
            ending,
        };
        self.runs.insert(task.incarnation, run);
    }

    /// Notes that an update has changed a running task in place.
    pub(crate) fn adjusted(&mut self, task: &WantedTask) {
        if let Some(run) = self.runs.get_mut(&task.incarnation) {
            run.stops_without_master = task.stop_after_disconnect_ms.is_some();
        }
    }

    /// Notes why an entry of the log ends placements.
    pub(crate) fn follow(&mut self, step: &Step<'_>) {
        let commands = step.entry.into_iter().flat_map(|entry| &entry.commands);
        for (command, (_, outcome)) in commands.zip(&step.applied.answers) {
            if outcome.is_ok() {
                self.follow_op(step.state, &command.op);
            }
        }

        for event in &step.applied.events {
            if matches!(event.what, What::Restored { .. }) {
                self.follow_restore(step.state);
            }
            let What::Task { incarnation: Some(incarnation), step: task_step, .. } = &event.what
            else {
                continue;
            };
            let Some(run) = self.runs.get(incarnation) else { continue };
            let ending = match task_step {
                TaskStep::Scheduled | TaskStep::Chosen(_) => {
                    self.returned_count += 1;
                    None
                }
                _ if run.ending.is_some() => continue,
                TaskStep::Evicted(_) if step.state.fault_behind(event).is_some() => {
                    Some(Ending::Needless("it was believed to be gone"))
                }
                TaskStep::Notified(cause) | TaskStep::Evicted(cause) => {
                    Some(self.judge_eviction(step.state, run, *cause))
                }
                TaskStep::Died(_) | TaskStep::Exited(_) => Some(Ending::Wanted("ended")),
                TaskStep::Started | TaskStep::Health(_) | TaskStep::Unassigned => continue,
            };
            self.runs.entry(*incarnation).and_modify(|run| run.ending = ending);
        }
    }

    fn follow_op(&mut self, state: &State, op: &Op) {
        if let Op::Adopt { rules } = op {
            self.is_new_cell.get_or_insert(*rules == self.newest_rules && *rules >= 5);
        } else if let Op::Restart { job, .. } = op {
            let uid = state.job(job).map(|job| job.uid);
            for run in self.runs.values_mut().filter(|run| Some(run.task.job) == uid) {
                if matches!(run.ending, Some(Ending::Replaceable { .. })) {
                    run.ending = Some(Ending::Wanted(EvictCause::Updated.name()));
                }
            }
        } else if let Op::Drain { machine } | Op::Repair { machine } = op {
            // A repeated request is answered again, but changes nothing.
            if let Some(id) = state.machine(machine).filter(|&id| state.cordon_status(id).is_none())
            {
                self.cordons.remove(&id);
            }
        } else if let Some(ExtendedOp::Cordon { machine, .. }) = op.extended()
            && let Some(id) = state.machine(&machine)
            && let Some(cordon) = state.cordon_status(id)
        {
            self.cordons.insert(id, cordon.deadline);
        }
        self.cordons.retain(|&id, _| !state.machine_at(id).is_removed);
    }

    fn follow_restore(&mut self, state: &State) {
        let deadline = |id| Some((id, state.cordon_status(id)?.deadline));
        self.cordons = state.machines().filter_map(|(id, _)| deadline(id)).collect();
        for (&incarnation, run) in &mut self.runs {
            let place = state.task_id(run.task).and_then(|id| state.task_place(id));
            if place.is_none_or(|place| place.incarnation != incarnation) {
                run.ending = Some(Ending::Wanted("restored"));
            }
        }
    }

    /// Returns whether an operator has told batch tasks to leave a machine by now.
    fn is_emptied(&self, state: &State, machine: MachineId) -> bool {
        match self.cordons.get(&machine) {
            Some(deadline) => deadline.is_some_and(|deadline| deadline <= state.now()),
            None => state.machine_at(machine).is_drained,
        }
    }

    fn judge_eviction(&self, state: &State, run: &Run, cause: EvictCause) -> Ending {
        let wanted = Ending::Wanted(cause.name());
        let Some(job) = state.job_of(run.task.job) else { return wanted };
        // An alloc may leave because of a service beside the task.
        if !is_batch(job) || job.alloc_set.is_some() || self.is_emptied(state, run.machine) {
            return wanted;
        }
        if cause == EvictCause::MachineDrained {
            return Ending::Needless("its machine is only cordoned");
        }
        if cause != EvictCause::MachineLost || job.spec.run.stop_after_disconnect_seconds.is_some()
        {
            return wanted;
        }
        if self.is_new_cell == Some(true) {
            return Ending::Needless("its machine was silent for a short time");
        }
        let may_be_outdated = job.restart_below > 1;
        if state.rules() < 6 || job.spec.run.gang || may_be_outdated {
            return wanted;
        }
        Ending::Replaceable { version: job.version }
    }

    /// Checks that a borglet had a reason to stop a program, and counts the work that is lost.
    pub(crate) fn stopped(
        &mut self,
        now_ms: u64,
        state: &State,
        incarnation: Incarnation,
    ) -> Result<(), String> {
        let Some(run) = self.runs.remove(&incarnation) else { return Ok(()) };
        if !state.job_of(run.task.job).is_some_and(is_batch) {
            return Ok(());
        }
        let ran_ms = now_ms - run.started_ms;
        match self.judge_stop(state, incarnation, &run) {
            Ok(cause) => {
                *self.discarded_ms.entry(cause).or_default() += ran_ms;
                Ok(())
            }
            Err(how) => Err(format!("{NAME}: {} was stopped after {ran_ms} ms: {how}", run.name)),
        }
    }

    /// Returns the cause of a stop, or what is wrong with the stop.
    fn judge_stop(
        &self,
        state: &State,
        incarnation: Incarnation,
        run: &Run,
    ) -> Result<&'static str, &'static str> {
        let Some(id) = state.task_id(run.task) else { return Ok("ended") };
        let (job, record) = (state.job_at(id.job), state.record(id));
        match run.ending {
            Some(Ending::Wanted(cause)) => Ok(cause),
            _ if run.stops_without_master => Ok("disconnected"),
            Some(Ending::Needless(how)) => Err(how),
            Some(Ending::Replaceable { version }) => {
                let has_own_rules = job.spec.different_machines || !job.spec.spread.is_empty();
                let could_go_on = state.is_eligible(run.task, state.now())
                    && record.last_run().is_some_and(|last| last.incarnation == incarnation)
                    && job.version == version
                    && job.spec.auto.is_none()
                    && !has_own_rules
                    && !self.is_emptied(state, run.machine);
                if could_go_on {
                    return Err("its machine is back, and no replacement has started");
                }
                Ok(EvictCause::MachineLost.name())
            }
            None => match record.phase {
                Phase::Running { place, .. } if place.incarnation == incarnation => {
                    Err("the cell still wants it")
                }
                // Kills and time limits have no event until the task has gone, and a late order may start a placement
                // that has already ended.
                Phase::Running { .. }
                | Phase::Waiting { .. }
                | Phase::Assigned(_)
                | Phase::Stopping { .. }
                | Phase::Dead { .. } => Ok("ended"),
            },
        }
    }
}
