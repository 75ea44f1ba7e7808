//! A restored cell is the saved one, except for what cannot go back.
//!
//! - Jobs, quota, capabilities, settings and drained machines are those of the saved state.
//! - The cell's name and administrators, its sessions, numbers and time, and the machines
//!   themselves stay as they are.
//! - A task that still runs exactly where the saved state has it continues. Other tasks that had a
//!   place are pending, and no earlier placement comes back.
//! - The rest of a gang that has lost tasks in this way is stopped, which [`super::gang`] checks.
//!   From version 4 of the rules on, its finished tasks are pending again too.
//! - A restore is carried out if all its parts arrived in order and undamaged. Otherwise it changes
//!   nothing.
//!
//! This module follows the operations alone, and assembles the parts once more by itself.

use cell::borglet::TaskKey;
use cell::live::{
    AfterStop, Capability, DeathCause, Entry, Health, JobRecord, Left, Op, Phase, Rejected,
    Settings, State, TaskRecord, What, restore_checksum,
};
use cell::{Host, Priority};

use super::{Invariant, Step};

/// The parts of a restore that have arrived, and the state before an entry.
#[derive(Debug, Default)]
pub struct Restore {
    /// The restore's number, and its parts so far.
    staged: Option<(u64, Vec<u8>)>,
    /// The state before the entry, if the entry may restore another one.
    before: Option<State>,
    /// Whether the entry has a request that was carried out before.
    is_repeated: bool,
}

impl Restore {
    /// Returns the assembled bytes if their length and checksum are those of the operation.
    fn whole(&mut self, restore: u64, length: u64, checksum: u64) -> Option<Vec<u8>> {
        let (_, bytes) = self.staged.take_if(|(number, _)| *number == restore)?;
        (bytes.len() as u64 == length && restore_checksum(&bytes) == checksum).then_some(bytes)
    }

    /// Appends a part if it follows the parts so far, and returns whether it did. A part at offset
    /// 0 begins a new restore.
    fn part(&mut self, restore: u64, offset: u64, data: &[u8]) -> bool {
        if offset == 0 {
            self.staged = Some((restore, data.to_vec()));
            return true;
        }
        let staged = self.staged.as_mut();
        let bytes = staged
            .filter(|(number, bytes)| *number == restore && bytes.len() as u64 == offset)
            .map(|(_, bytes)| bytes);
        bytes.map(|bytes| bytes.extend_from_slice(data)).is_some()
    }
}

impl Invariant for Restore {
    fn name(&self) -> &'static str {
        "a restored cell is the saved one"
    }

    fn prepare(&mut self, entry: &Entry, state: &State) {
        let mut finishes = false;
        self.is_repeated = false;
        for command in &entry.commands {
            let is_finish = matches!(command.op, Op::RestoreFinish { .. });
            if is_finish || matches!(command.op, Op::RestorePart { .. }) {
                finishes |= is_finish;
                let request = command.request.as_ref();
                self.is_repeated |=
                    request.is_some_and(|request| state.answer_now(request, &command.op).is_some());
            }
        }
        self.before = finishes.then(|| state.clone());
    }

    fn check(&mut self, step: &Step<'_>) -> Result<(), String> {
        let Some(entry) = step.entry else { return Ok(()) };
        for (command, (_, outcome)) in entry.commands.iter().zip(&step.applied.answers) {
            let was_not_carried_out = self.is_repeated
                || matches!(
                    outcome,
                    Err(Rejected::Answered(_)
                        | Rejected::Forbidden { .. }
                        | Rejected::NoSession(_)
                        | Rejected::TooManyAnswers(_))
                );
            if was_not_carried_out || command.op.extended().is_some() {
                continue;
            }
            if let Op::RestorePart { restore, offset, data } = &command.op {
                let follows = self.part(*restore, *offset, data.bytes());
                if follows != outcome.is_ok() {
                    return Err(format!(
                        "the part at offset {offset} of restore {restore} {}, but was answered \
                         with {outcome:?}",
                        if follows { "follows" } else { "does not follow" }
                    ));
                }
            }
            let Op::RestoreFinish { restore, length, checksum } = &command.op else { continue };
            let restored = self.whole(*restore, *length, *checksum);
            if entry.commands.len() > 1 {
                return Err(
                    "a restore shares its entry with other operations, so the state before it is \
                     unknown"
                        .to_owned(),
                );
            }
            match (restored, outcome, self.before.take()) {
                (Some(bytes), Ok(_), Some(before)) => {
                    let saved = State::from_bytes(&bytes).map_err(|error| error.to_string())?;
                    compare(&before, &saved, step)?;
                }
                (None, Err(_), _) => {}
                (restored, outcome, _) => {
                    let came = restored.map(|bytes| bytes.len());
                    return Err(format!(
                        "complete bytes of the restore: {came:?}, but it was answered with \
                         {outcome:?}"
                    ));
                }
            }
        }
        let is_told = |what: &What| matches!(what, What::Restored { .. });
        let was_restored = step.applied.events.iter().any(|event| is_told(&event.what));
        let may_be = |op: &Op| matches!(op, Op::RestoreFinish { .. });
        if was_restored && !entry.commands.iter().any(|command| may_be(&command.op)) {
            return Err("the cell was restored by an entry without a restore".to_owned());
        }
        Ok(())
    }
}

/// Checks the state after a restore against the saved state and the one before.
fn compare(before: &State, saved: &State, step: &Step<'_>) -> Result<(), String> {
    let after = step.state;
    let must = |is_so: bool, what: &str| match is_so {
        true => Ok(()),
        false => Err(format!("restored from {}: {what}", saved.index())),
    };
    let Settings { cell_name, admins, .. } = before.settings().clone();
    let settings = Settings { cell_name, admins, ..saved.settings().clone() };
    must(*after.settings() == settings, "the settings differ from the saved ones")?;
    must(after.quotas().eq(saved.quotas()), "the quotas differ from the saved ones")?;
    // Under version 1 of the rules, `machines` included two capabilities that have names now.
    let rights = |state: &State| -> Vec<_> {
        let of = |user: &str| (user.to_owned(), Capability::ALL.map(|it| state.may(user, it)));
        state.all_capabilities().map(|(user, _)| of(user)).collect()
    };
    must(rights(after) == rights(saved), "the capabilities differ from the saved ones")?;
    must(after.session_count() == before.session_count(), "the sessions have changed")?;
    must(after.now() >= before.now(), "the time goes back")?;
    let (numbers, old) = (before.next_numbers(), saved.next_numbers());
    let highest = (numbers.0.max(old.0), numbers.1.max(old.1));
    let next = after.next_numbers();
    must(
        next.0 >= highest.0 && next.1 >= highest.1,
        "numbers of placements or jobs would be used twice",
    )?;
    compare_machines(before, saved, after)?;

    let slots = |state: &State| state.jobs().map(|(slot, job)| (slot, job.uid)).collect::<Vec<_>>();
    must(slots(after) == slots(saved), "the jobs are not the saved ones")?;
    let (mut kept, mut pending) = (0, 0);
    let (mut is_on_every_machine, mut has_broken_gang) = (false, false);
    for (_, job) in saved.jobs() {
        let now = after.job_of(job.uid).ok_or("a saved job is missing")?;
        // Jobs on every machine get a task for each that there is now. The state's own check finds those that
        // are on the wrong one.
        if job.is_on_every_machine() {
            is_on_every_machine = true;
            continue;
        }
        let is_same = fixed(job) == fixed(now) && job.tasks.len() == now.tasks.len();
        must(is_same, &format!("{} differs from the saved job", job.name()))?;
        let is_about = |what: &What| matches!(what, What::Task { task, .. } if task.job == job.uid);
        if job.spec.run.gang
            && (step.applied.events.iter().any(|event| is_about(&event.what))
                || now.tasks.iter().any(|task| matches!(task.phase, Phase::Stopping { .. }))
                || (after.rules() >= 4 && starts_again(job, now)))
        {
            has_broken_gang = true;
            continue;
        }
        for (index, (then, now)) in (0..).zip(job.tasks.iter().zip(&now.tasks)) {
            let id = before.task_id(TaskKey { job: job.uid, index });
            let own = id.map(|id| (before.job_at(id.job), before.record(id)));
            if !is_settled(job, then, own, now, saved.rules()) {
                return Err(format!(
                    "{}/{index} was {:?} before the restore and {then:?} in the saved state, but \
                     is now {now:?}",
                    job.name(),
                    own.map(|(_, own)| own)
                ));
            }
            kept += u32::from(matches!(now.phase, Phase::Running { .. }));
            let is_pending = matches!(now.phase, Phase::Waiting { .. });
            pending += u32::from(is_pending && then.phase.place().is_some());
        }
    }
    let told =
        What::Restored { from_index: saved.index(), kept_count: kept, pending_count: pending };
    let events: Vec<&What> = step.applied.events.iter().map(|event| &event.what).collect();
    if has_broken_gang {
        let is_told = matches!(events.first(), Some(What::Restored { .. }));
        return must(is_told, &format!("the events are {events:?}"));
    }
    if is_on_every_machine {
        return must(events.len() == 1, &format!("the events are {events:?}"));
    }
    must(events == [&told], &format!("the events are {events:?} instead of {told:?}"))
}

/// Returns whether a gang starts anew: it had finished tasks and living ones in the saved state, and has now none that
/// is finished or has a place.
fn starts_again(saved: &JobRecord, now: &JobRecord) -> bool {
    let has = |job: &JobRecord, is: fn(&Phase) -> bool| {
        job.tasks.iter().take(job.spec.count as usize).any(|task| is(&task.phase))
    };
    let has_finished = |it: &Phase| matches!(it, Phase::Dead { cause: DeathCause::Finished, .. });
    has(saved, has_finished)
        && has(saved, |it| !matches!(it, Phase::Dead { .. }))
        && !has(now, has_finished)
        && !has(now, |it| it.place().is_some())
}

/// Returns the parts of a job that a restore brings back unchanged.
fn fixed(job: &JobRecord) -> impl PartialEq + '_ {
    (
        (job.kind, job.alloc_set, &job.spec, &job.previous),
        (job.version, job.restart_below, job.submitted_at, job.is_killed),
    )
}

/// Returns whether a task is in the right phase after a restore: it continues the run that it had
/// before, or is as in the saved state, or is pending.
fn is_settled(
    job: &JobRecord,
    then: &TaskRecord,
    own: Option<(&JobRecord, &TaskRecord)>,
    now: &TaskRecord,
    rules: u32,
) -> bool {
    let (then_running, place) = match &then.phase {
        Phase::Waiting { .. } | Phase::Dead { .. } => {
            return (&then.phase, then.is_disrupted) == (&now.phase, now.is_disrupted);
        }
        // A task that is stopped at its time limit has not done its work.
        Phase::Stopping { then: AfterStop::Die, place, deadline }
            if matches!(now.phase, Phase::Waiting { .. }) =>
        {
            let limit_ms = job.spec.run.time_limit_seconds.map(|it| u64::from(it) * 1000);
            // From version 5 of the rules on, the machine's clock decides, which may be ahead of the log's.
            return !job.is_killed
                && limit_ms.is_some_and(|it| rules >= 5 || deadline.since_ms(place.since) >= it);
        }
        Phase::Stopping { then: AfterStop::Die, .. } => {
            return matches!(now.phase, Phase::Dead { cause: DeathCause::Killed, .. })
                && !now.is_disrupted;
        }
        Phase::Stopping { .. } => (false, None),
        Phase::Assigned(place) => (false, Some(place)),
        Phase::Running { place, .. } => (true, Some(place)),
    };
    // The saved placement, if the task was still running in it before the restore.
    let here = own.and_then(|(own_job, own)| match (&own.phase, place) {
        (Phase::Running { place: here, started_at, is_healthy }, Some(place))
            if (here.incarnation, here.machine) == (place.incarnation, place.machine) =>
        {
            Some((own_job, own, here, started_at, is_healthy))
        }
        _ => None,
    });
    match &now.phase {
        Phase::Running { place, started_at, is_healthy } => {
            here.is_some_and(|(_, own, here, was_started_at, was_healthy)| {
                (place.machine, place.incarnation, place.since)
                    == (here.machine, here.incarnation, here.since)
                    && (started_at, is_healthy) == (was_started_at, was_healthy)
                    && (now.limit, now.is_disrupted) == (own.limit, own.is_disrupted)
            })
        }
        Phase::Waiting { after: Some(Left::Restored), .. } => {
            let is_prod = |job: &JobRecord| {
                Priority::new(job.spec.priority).map(|priority| priority.band().is_prod())
            };
            // A run continues only if the task uses the same resources of the machine as in the
            // saved state.
            let goes_on = here.is_some_and(|(own_job, own, here, ..)| {
                matches!(here.on, Host::Machine(_))
                    && own.limit == then.limit
                    && is_prod(own_job) == is_prod(job)
            });
            !goes_on && now.is_disrupted == (then.is_disrupted || then_running)
        }
        Phase::Dead { cause: DeathCause::Failed(_), .. } => {
            job.spec.run.extended().at_most_once && here.is_none()
        }
        Phase::Waiting { .. }
        | Phase::Assigned(_)
        | Phase::Stopping { .. }
        | Phase::Dead { .. } => false,
    }
}

/// Checks the machines after a restore: they stay as they were, except that their drains are those
/// of the saved state, and that saved machines that had been removed are back.
fn compare_machines(before: &State, saved: &State, after: &State) -> Result<(), String> {
    let known = |state: &State, name: &str| {
        state.machines().find(|(_, machine)| machine.spec.name == *name).map(|(id, _)| id)
    };
    for (id, own) in before.machines() {
        let now = after.machine_at(id);
        let name = &own.spec.name;
        let there = saved.machine(name).map(|id| saved.machine_at(id));
        let is_same = (&own.spec, &own.address) == (&now.spec, &now.address);
        let is_as_it_must = match there {
            Some(there) if own.is_removed => {
                (&there.spec, &there.address) == (&now.spec, &now.address)
                    && !now.is_removed
                    && now.is_drained == there.is_drained
                    && matches!(now.health, Health::Down { .. })
            }
            Some(there) => {
                is_same
                    && !now.is_removed
                    && now.is_drained == there.is_drained
                    && now.health == own.health
            }
            None => {
                is_same
                    && (now.is_removed, now.is_drained, now.health)
                        == (own.is_removed, own.is_drained, own.health)
            }
        };
        if !is_as_it_must {
            return Err(format!(
                "machine {name} was {own:?} before the restore and {there:?} in the saved state, \
                 but is now {now:?}"
            ));
        }
    }
    let new = saved
        .machines()
        .filter(|(_, machine)| !machine.is_removed && known(before, &machine.spec.name).is_none());
    if after.machines().count() != before.machines().count() + new.count() {
        return Err("the number of machines is not that of both states together".to_owned());
    }
    Ok(())
}
