//! Replaces the state by a saved one.
//!
//! The saved state provides the jobs, tasks, quota, capabilities and settings (except the cell's
//! name and admins), and which machines are drained. The current state keeps its index and time,
//! its sessions with their answers (so that every request is still carried out once), its members
//! with their keys, and what the machines are: ids, specs, addresses and health. Numbers of jobs and of placements go on from the
//! higher of both states, so that none is ever given out twice. If the saved state is another cell's, the
//! numbers that this other cell may have given out since are skipped.
//!
//! A task that still runs exactly where the saved state has it goes on undisturbed. All other tasks
//! that have a place in the saved state are pending again, because nobody knows what became of
//! them. Tasks that run now but are not in the saved state are no longer wanted, and end.
//!
//! Source: Borg (EuroSys '15) §3.1: a checkpoint is there for "restoring a Borgmaster's state to an
//! arbitrary point in the past".

use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;

use std::sync::Arc;

use super::Context;
use super::dependencies::lets_start;
use crate::borglet::TaskKey;
use crate::cow::CowChunks;
use crate::id::{JobId, MachineId, TaskId};
use crate::job::{Host, JobKind};
use crate::live::Settings;
use crate::live::outcome::{Change, Done, Outcome, Rejected, What};
use crate::live::record::{
    AfterStop, DeathCause, Health, JobRecord, Left, MachineRecord, Phase, Place, TaskRecord,
};
use crate::live::staged::invalid;
use crate::live::{SavedError, State};
use crate::spec::read_machine;

/// Numbers of tasks of the saved state that go on, and that are pending again.
#[derive(Default)]
struct Tally {
    kept: u32,
    pending: u32,
}

/// Ids of the saved state's machines in the current state, by their saved ids; `None`: a removed
/// machine that is unknown here.
type MachineOf = [Option<MachineId>];

impl State {
    pub(super) fn restore(
        &mut self,
        context: &mut Context,
        restore: u64,
        length: u64,
        checksum: u64,
    ) -> Outcome {
        let bytes = self.unstage(restore, length, checksum)?;
        // Replicas that know only the present rules have to come to the same answer.
        let saved = Self::from_bytes_under(self.rules, &bytes).map_err(|error| unusable(&error))?;
        drop(bytes);
        let from_index = saved.index;
        let (state, tally) =
            self.replaced_by(context.index, saved).map_err(|error| unusable(&error))?;
        // A state that could be read should have no faults; if it has one, it is refused.
        if let Some(fault) = state.faults().into_iter().next() {
            return Err(unusable(&fault));
        }
        *self = state;
        let Tally { kept: kept_count, pending: pending_count } = tally;
        context.change(Change::Restored);
        context.event(self.now, What::Restored { from_index, kept_count, pending_count });
        Ok(Done::Done)
    }

    /// Returns the state in which the saved one has replaced this one, by the log entry at this
    /// index.
    fn replaced_by(&self, index: u64, saved: Self) -> Result<(Self, Tally), SavedError> {
        // The cell keeps its name and its admins: the saved state may be of another cell, or of a
        // time before any admin was named.
        let Settings { cell_name, admins, .. } = self.settings.clone();
        let mut state = Self::new(Settings { cell_name, admins, ..saved.settings });
        state.rules = self.rules;
        state.index = index;
        state.now = self.now.max(saved.now);
        state.next_uid = self.next_uid.max(saved.next_uid);
        state.next_incarnation = self.next_incarnation.max(saved.next_incarnation);
        state.allowance = self.allowance;
        if self.has_rules_5() && saved.extended.lineage != self.extended.lineage {
            state.skip_lost_numbers(saved.now);
        }
        #[cfg(debug_assertions)]
        {
            state.set_mutations(self.mutations.clone());
            if self.is_mutated(crate::live::Mutation::RestoreNumbers) {
                state.next_incarnation = saved.next_incarnation;
            }
        }
        for (&id, session) in &self.sessions {
            state.change_session(id, |entry| *entry = Some(session.clone()));
        }
        for (&id, user) in &self.session_users {
            state.put_session_user(id, Some(user.clone()));
        }
        state.put_roster(&self.roster);
        self.revoked_machines.iter().for_each(|name| state.put_revoked(name, true));
        for quota in saved.quotas.into_values() {
            state.put_quota(quota);
        }
        for (user, capabilities) in saved.capabilities {
            state.put_capabilities(user, capabilities);
        }
        if saved.rules < 2 && state.has_rules_2() {
            state.split_machines();
        }
        let (machines, machine_of) = self.merged_machines(index, &saved.machines);
        for (number, record) in machines.into_iter().enumerate() {
            let machine = read_machine(&record.spec)
                .map_err(|error| SavedError::Contradiction(format!("machine: {error}")))?;
            state.machines.push(record);
            state.count_machine(MachineId::from_index(number), machine);
        }

        let slot_count = saved.jobs.len();
        let slots = (0..slot_count).map(JobId::from_index).zip(&saved.jobs);
        let mut jobs: Vec<(JobId, JobRecord)> =
            slots.filter_map(|(slot, job)| Some((slot, job.clone()?))).collect();
        let mut tally = Tally::default();
        let mut kept_allocs = BTreeSet::new();
        // Allocs first: a task in an alloc can only go on if the alloc does.
        for kind in [JobKind::AllocSet, JobKind::Job] {
            for (slot, job) in jobs.iter_mut().filter(|(_, job)| job.kind == kind) {
                self.settle_job(*slot, job, &machine_of, &mut kept_allocs, &mut tally)?;
            }
        }
        self.settle_ends(&mut jobs);
        // Data is where it is now. For tasks that only the saved state knows it says where it was.
        let there = saved.kept.iter().filter(|(of, _)| !self.kept.contains_key(of));
        let there = there.filter_map(|(of, id)| Some((of, machine_of.get(id.index()).copied()??)));
        for (of, machine) in self.kept.iter().map(|(of, &id)| (of, id)).chain(there) {
            state.put_kept(of.clone(), Some(machine));
        }
        state.enter_jobs(slot_count, jobs)?;
        for (slot, history) in saved.histories {
            state.put_history(slot, Some(history));
        }
        let mut queue = Arc::unwrap_or_clone(saved.queue);
        queue.held.retain(|&uid| state.job_of(uid).is_some_and(|job| job.ended.is_none()));
        // Replicas under older rules know no batch queue.
        state.queue = Arc::new(if state.has_rules_3() { queue } else { Default::default() });
        // What migration has cost and used up has happened, whichever state follows.
        state.extended = Arc::clone(&self.extended);
        let extended = Arc::make_mut(&mut state.extended);
        extended.settings = saved.extended.settings.clone();
        extended.lost_runs.clear();
        extended.quick_failures.clear();
        if state.settings.silent_after_ms != self.settings.silent_after_ms {
            extended.has_new_silence_default = saved.extended.has_new_silence_default;
        }
        // A cordon goes with its drain, which is that of the saved state for the machines that it knows.
        for (saved_id, id) in (0..).zip(&machine_of) {
            let Some(id) = id.filter(|_| !saved.machines[saved_id as usize].is_removed) else {
                continue;
            };
            match saved.extended.cordons.get(&saved_id) {
                Some(&cordon) => extended.cordons.insert(id.0, cordon),
                None => extended.cordons.remove(&id.0),
            };
        }
        state.mark_closed_machines();
        state.notice_all_gpu_only_machines();
        state.keep_jobs_off_gpu_machines();
        state.share_ports(|_| true);
        state.enter_places()?;
        state.settle_on_machines(index);
        for (slot, _) in state.trials().collect::<Vec<_>>() {
            state.hold_back_waiting(slot);
        }
        for &id in self.details.keys().chain(self.choices.keys()) {
            let incarnation = |of: &Self, id| of.task_place(id).map(|place| place.incarnation);
            let goes_on = |there: &TaskId| {
                incarnation(&state, *there).is_some_and(|it| incarnation(self, id) == Some(it))
            };
            if let Some(there) = state.task_id(self.key(id)).filter(goes_on) {
                state.put_details(there, self.details.get(&id).cloned());
                state.put_choice(there, self.choice(id));
            }
        }
        Ok((state, tally))
    }

    /// Gives each machine its task of the jobs that have one on every machine: the saved state may have had
    /// other machines, or others in the same places.
    fn settle_on_machines(&mut self, index: u64) {
        // Nobody needs the changes one by one, because the whole state is new.
        let context = &mut Context::new(index);
        for job in self.jobs_on_every_machine() {
            self.grow_to_machines(job);
            for (position, is_taken) in (0..).zip(self.taken(job)) {
                let id = TaskId { job, position };
                let is_elsewhere = self.task_place(id).is_some_and(|it| it.machine.0 != position);
                if !is_taken || is_elsewhere {
                    self.stop(context, id, AfterStop::Die);
                }
                if is_taken && self.comes_back(job, position) {
                    self.follow_machine(context, id, false);
                }
            }
        }
    }

    /// Returns the current machines, followed by those that only the saved state has, and the ids
    /// of the saved machines among them. Machines that come back from the saved state are down
    /// until they are heard.
    fn merged_machines(
        &self,
        index: u64,
        saved: &CowChunks<MachineRecord>,
    ) -> (Vec<MachineRecord>, Vec<Option<MachineId>>) {
        let down = Health::Down { since: self.now };
        let mut machines: Vec<MachineRecord> =
            self.machines.iter().map(MachineRecord::without_tasks).collect();
        let mut machine_of = Vec::with_capacity(saved.len());
        for record in saved {
            let own = self.machine_names.get(&record.spec.name).copied();
            machine_of.push(match own {
                Some(id) if !record.is_removed => {
                    let machine = &mut machines[id.index()];
                    if machine.is_removed {
                        *machine = MachineRecord { health: down, ..record.without_tasks() };
                    }
                    machine.is_drained = record.is_drained;
                    Some(id)
                }
                None if !record.is_removed => {
                    let record = MachineRecord { health: down, ..record.without_tasks() };
                    machines.push(record);
                    Some(MachineId::from_index(machines.len() - 1))
                }
                Some(_) | None => own,
            });
        }
        for machine in machines.iter_mut().filter(|machine| !machine.is_removed) {
            machine.generation = index;
        }
        (machines, machine_of)
    }

    /// Updates the tasks of a saved job to what has become of them.
    fn settle_job(
        &self,
        slot: JobId,
        job: &mut JobRecord,
        machine_of: &MachineOf,
        kept_allocs: &mut BTreeSet<TaskId>,
        tally: &mut Tally,
    ) -> Result<(), SavedError> {
        job.on_machine.clear();
        let runs_once = job.spec.run.extended().at_most_once;
        let here = |id: MachineId| machine_of.get(id.index()).copied().flatten();
        for position in 0..job.tasks.len() {
            let index = u32::try_from(position).expect("fewer than 2^32 tasks");
            let kept = self.still_running(job, index, machine_of, kept_allocs);
            let version = job.version;
            let limit = crate::spec::task_limit(&job.spec, index);
            // A task that was stopped at its time limit has not done its work, and runs again.
            let is_overdue = matches!(job.tasks[position].phase, Phase::Stopping { place, deadline, .. }
                if job.is_overdue(index, place.since, deadline) || job.has_timed_out(index, &place));
            let task = &mut job.tasks[position];
            task.failed_on = std::mem::take(&mut task.failed_on)
                .into_iter()
                .filter_map(|(id, count)| Some((here(id)?, count)))
                .collect();
            task.avoid = task.avoid.iter().filter_map(|&id| here(id)).collect();
            task.avoid.sort_unstable();
            if task.past.is_some() {
                task.past_mut().translate(here);
            }
            let was_running = matches!(task.phase, Phase::Running { .. });
            match &task.phase {
                Phase::Waiting { .. } | Phase::Dead { .. } => {}
                Phase::Stopping { then: AfterStop::Die, .. } if !is_overdue => {
                    task.phase = Phase::Dead { at: self.now, cause: DeathCause::Killed };
                    task.is_disrupted = false;
                }
                Phase::Assigned(_) | Phase::Running { .. } | Phase::Stopping { .. } => {
                    if let Some(kept) = kept {
                        task.phase = kept.phase.clone();
                        task.reservation = kept.reservation;
                        task.is_disrupted = kept.is_disrupted;
                        if job.kind == JobKind::AllocSet {
                            kept_allocs.insert(TaskId { job: slot, position: index });
                        }
                        tally.kept += 1;
                        continue;
                    }
                    if runs_once {
                        let cause = super::task::not_again("the cell was restored");
                        (task.phase, task.is_disrupted) =
                            (Phase::Dead { at: self.now, cause }, false);
                        continue;
                    }
                    task.phase = Phase::Waiting {
                        since: self.now,
                        not_before: self.now,
                        after: Some(Left::Restored),
                    };
                    task.version = version;
                    task.limit =
                        limit.map_err(|error| SavedError::Contradiction(error.to_string()))?;
                    task.reservation = None;
                    task.is_disrupted |= was_running;
                    tally.pending += 1;
                }
            }
        }
        Ok(())
    }

    /// Returns the record with which a saved task goes on, if it still runs exactly where it ran in
    /// the saved state.
    fn still_running(
        &self,
        job: &JobRecord,
        index: u32,
        machine_of: &MachineOf,
        kept_allocs: &BTreeSet<TaskId>,
    ) -> Option<TaskRecord> {
        let there = &job.tasks[index as usize];
        let then = there.phase.place()?;
        if matches!(there.phase, Phase::Stopping { .. }) {
            return None;
        }
        let id = self.task_id(TaskKey { job: job.uid, index })?;
        let (record, own) = (self.record(id), self.job_at(id.job));
        let Phase::Running { place, started_at, is_healthy } = record.phase else { return None };
        let on = match (then.on, place.on) {
            (Host::Machine(_), Host::Machine(machine)) => Host::Machine(machine),
            (Host::Alloc(alloc), Host::Alloc(own))
                if kept_allocs.contains(&alloc)
                    && alloc.position == own.position
                    && job.alloc_set == Some(self.job_at(own.job).uid) =>
            {
                Host::Alloc(alloc)
            }
            (Host::Machine(_) | Host::Alloc(_), _) => return None,
        };
        let is_prod = |spec| crate::live::charge::band_of(spec).is_prod();
        let is_same = machine_of.get(then.machine.index()).copied().flatten()
            == Some(place.machine)
            && (then.incarnation, then.since, then.gpu_devices)
                == (place.incarnation, place.since, place.gpu_devices)
            // Equal numbers are not enough: they may be of another cell.
            && (job.name(), job.kind) == (own.name(), own.kind)
            // The task must need exactly what it has on its host.
            && there.limit == record.limit
            && is_prod(&job.spec) == is_prod(&own.spec);
        let phase = Phase::Running { place: Place { on, ..place }, started_at, is_healthy };
        is_same.then(|| TaskRecord { phase, ..record.clone() })
    }

    /// Ends the jobs whose last tasks were about to die, and releases the jobs that waited for them
    /// to finish.
    fn settle_ends(&self, jobs: &mut [(JobId, JobRecord)]) {
        let mut ended = BTreeMap::new();
        for (_, job) in jobs.iter_mut().filter(|(_, job)| job.ended.is_none()) {
            if !job.waits_for_tasks()
                && job.tasks.iter().all(|task| matches!(task.phase, Phase::Dead { .. }))
            {
                job.ended = Some((self.now, job.end(self.rules)));
                ended.insert(job.uid, job.clone());
            }
        }
        for (_, job) in jobs {
            job.waits_for.retain(|uid| !ended.get(uid).is_some_and(|it| lets_start(it, &job.spec)));
        }
    }
}

fn unusable(error: &dyn Error) -> Rejected {
    let source = error.source().map_or_else(String::new, |source| format!(": {source}"));
    invalid("state", format!("{error}{source}"))
}

#[cfg(test)]
mod tests;
