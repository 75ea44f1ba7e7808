//! Runs a fork: repeats the recorded actions of users and machines, and makes the master's
//! decisions afresh.

use std::collections::{BTreeMap, BTreeSet};

use borgmaster_core::{LiveOccupancy, LivePass, TimeZones, evictions, next_times};
use cell::borglet::{ExitCause, Incarnation, TaskKey};
use cell::live::closure::ClosureChange;
use cell::live::{
    Applied, Assignment, Change, Command, DeathCause, Done, Entry, ExtendedOp, MachineStep, Needs,
    Observation, Op, Outcome, Phase, Rejected, Request, Seen, State, Target, TaskStep, Timestamp,
    What,
};
use cell::spec::MachineSpec;
use cell::{Host, JobKind, MachineId, TaskId};
use scheduler::loss::objective::PATIENCE_MS;
use scheduler::{PassOptions, Speed};

use super::ForkOptions;
use super::clock::{Begun, Watch};
use super::lives::{Lives, Recording, number_of};
use super::side::Side;

/// Delay in milliseconds between a change that may let more tasks be placed and the pass for it,
/// unless the recording has a pass sooner. Our guess at how long a master takes to plan.
const PASS_AFTER_MS: u64 = 100;

/// Interval at which evictions are looked for, in milliseconds, as in a master.
const ROUND_EVERY_MS: u64 = 500;

/// Interval at which a task that has chosen to wait decides again, in milliseconds, as in a master.
const REVIEW_EVERY_MS: u64 = 1000;

/// An observation that a borglet will report later.
#[derive(Clone, Debug)]
struct Prediction {
    task: TaskKey,
    incarnation: Incarnation,
    seen: Seen,
}

/// A fork in progress.
#[derive(Debug)]
pub(super) struct Replay<'a> {
    pub side: Side,
    pub refused_operations: usize,
    options: &'a ForkOptions,
    occupancy: LiveOccupancy,
    lives: Lives,
    watch: Watch,
    /// Observations to come, by their time and then in the order in which they were predicted.
    due: BTreeMap<(Timestamp, u64), Prediction>,
    predicted_count: u64,
    /// Observations that were held back because their machine was down.
    held_back: BTreeMap<MachineId, Vec<Prediction>>,
    /// Times of the passes to come.
    passes: BTreeSet<Timestamp>,
    pass_count: u64,
    /// Whose turn it is, as the leader remembers it.
    rota: scheduler::Rota,
    last_round: Timestamp,
    last_migration: Timestamp,
    /// Numbers of sessions and jobs: from the recording to the fork, and back.
    to_fork: BTreeMap<u64, u64>,
    to_recorded: BTreeMap<u64, u64>,
    /// Names of machines by their ids in the recording.
    machine_names: Vec<String>,
    /// Machines that were removed in the recording but still hold tasks in the fork.
    leaving: BTreeSet<String>,
}

impl<'a> Replay<'a> {
    /// Replays the log from this state on.
    pub(super) fn run(
        start: State,
        log: &[(u64, Option<Entry>)],
        recording: &Recording,
        options: &'a ForkOptions,
    ) -> Self {
        let (begin, end) = (recording.side.begin, recording.side.state.now());
        let mut replay = Self {
            refused_operations: 0,
            last_migration: Timestamp::default(),
            options,
            occupancy: LiveOccupancy::default(),
            lives: recording.lives.clone(),
            watch: Watch::default(),
            due: BTreeMap::new(),
            predicted_count: 0,
            held_back: BTreeMap::new(),
            passes: BTreeSet::new(),
            pass_count: 0,
            rota: scheduler::Rota::default(),
            last_round: begin,
            // Up to here, recording and fork are the same cell, with the same numbers.
            to_fork: BTreeMap::new(),
            to_recorded: BTreeMap::new(),
            machine_names: start.machines().map(|(_, m)| m.spec.name.clone()).collect(),
            leaving: BTreeSet::new(),
            side: Side::new(start, begin, end),
        };
        replay.begin();
        for (index, entry) in log {
            let Some(entry) = entry else { continue };
            let at = entry.at.max(replay.state().now());
            replay.run_until(at);
            replay.entry(at, entry, recording.answers.get(index));
        }
        replay.run_until(end);
        replay.side.finish();
        replay
    }

    const fn state(&self) -> &State {
        &self.side.state
    }

    /// Predicts what follows from the state at the beginning: starts, stops, ends of tasks, and
    /// passes.
    fn begin(&mut self) {
        let now = self.side.begin;
        for number in self.side.state.jobs().map(|(_, job)| job.uid) {
            self.to_fork.insert(number, number);
            self.to_recorded.insert(number, number);
        }
        let begun = self.watch.begin(&self.side.state);
        self.predict(begun);
        let mut running = Vec::new();
        for (_, machine) in self.state().machines() {
            for &(incarnation, id) in machine.tasks() {
                if let Phase::Running { started_at: Some(at), .. } = self.state().record(id).phase {
                    running.push((self.state().key(id), incarnation, at));
                }
            }
        }
        for (key, incarnation, at) in running {
            self.predict_end(key, incarnation, at);
        }
        self.passes.insert(now.plus_ms(PASS_AFTER_MS));
        self.schedule(now);
        let state = &self.side.state;
        let back_offs = state.waiting().filter_map(|key| not_before(state, key));
        self.passes.extend(back_offs.filter(|&at| at > now));
    }

    /// Delivers observations and makes passes that are due up to a time.
    fn run_until(&mut self, until: Timestamp) {
        loop {
            let prediction = self.due.first_key_value().map(|(&(at, _), _)| at);
            let pass = self.passes.first().copied();
            match (prediction, pass) {
                (Some(at), pass) if at <= until && pass.is_none_or(|pass| at <= pass) => {
                    if let Some((_, prediction)) = self.due.pop_first() {
                        self.see(at, prediction);
                    }
                }
                (_, Some(at)) if at <= until => self.pass(at),
                _ => return,
            }
        }
    }

    fn see(&mut self, at: Timestamp, prediction: Prediction) {
        let state = self.state();
        let place =
            state.task_id(prediction.task).and_then(|id| state.record(id).phase.place().copied());
        let Some(place) = place.filter(|place| place.incarnation == prediction.incarnation) else {
            return; // The task has left this place.
        };
        if state.machine_at(place.machine).is_down() {
            self.held_back.entry(place.machine).or_default().push(prediction);
            return;
        }
        let Prediction { task, incarnation, seen } = prediction;
        let observations = vec![Observation { task, incarnation, seen }];
        self.apply(at, vec![master_command(Op::Observe { observations })]);
    }

    /// Applies an entry, and predicts what follows from it.
    fn apply(&mut self, at: Timestamp, commands: Vec<Command>) -> Applied {
        let index = self.state().index() + 1;
        let applied = self.side.apply(index, &Entry { at, commands });
        let now = self.state().now();
        let waits = |change: &Change| matches!(change, Change::Job(_) | Change::Waits(_));
        if self.occupancy.follow(&self.side.state, &applied.changes)
            || applied.changes.iter().any(waits)
        {
            self.passes.insert(now.plus_ms(PASS_AFTER_MS));
        }
        for event in &applied.events {
            match &event.what {
                What::Task { task, incarnation: Some(incarnation), step, .. } => match step {
                    TaskStep::Started => self.predict_end(*task, *incarnation, now),
                    TaskStep::Exited(_)
                    | TaskStep::Died(DeathCause::Finished | DeathCause::Failed(_)) => {
                        if let Some(recorded) = self.recorded(*task) {
                            self.lives.has_run(recorded);
                        }
                        let back_off = not_before(&self.side.state, *task);
                        self.passes.extend(back_off.filter(|&at| at > now));
                    }
                    TaskStep::Scheduled
                    | TaskStep::Chosen(_)
                    | TaskStep::Notified(_)
                    | TaskStep::Evicted(_)
                    | TaskStep::Died(DeathCause::Killed)
                    | TaskStep::Health(_)
                    | TaskStep::Unassigned => {}
                },
                What::Machine { machine, step: MachineStep::Up } => {
                    for prediction in self.held_back.remove(machine).unwrap_or_default() {
                        self.put(now, prediction);
                    }
                }
                What::Task { .. }
                | What::Machine { .. }
                | What::Submitted { .. }
                | What::Updated { .. }
                | What::Scaled { .. }
                | What::Ended { .. }
                | What::Restored { .. } => {}
            }
        }
        let begun = self.watch.follow(&self.side.state, &applied.changes);
        self.predict(begun);
        let is_cron = |change: &Change| {
            let (Change::Job(job) | Change::Waits(TaskId { job, .. })) = *change else {
                return false;
            };
            self.state().has_task(TaskId { job, position: 0 })
                && self.state().job_at(job).spec.run.schedule.is_some()
        };
        if applied.changes.iter().any(is_cron) {
            self.schedule(now);
        }
        applied
    }

    /// Sets the next times of cron jobs as a master would. The recorded ones would miss a run that ends later here.
    fn schedule(&mut self, now: Timestamp) {
        let times = next_times(self.state(), now, TimeZones::default());
        for op in &times {
            if let Op::Schedule { at, .. } = op {
                self.passes.insert(*at);
            }
        }
        if !times.is_empty() {
            self.apply(now, times.into_iter().map(master_command).collect());
        }
    }

    fn put(&mut self, at: Timestamp, prediction: Prediction) {
        self.predicted_count += 1;
        self.due.insert((at, self.predicted_count), prediction);
    }

    fn predict(&mut self, begun: Vec<Begun>) {
        let now = self.state().now();
        for begun in begun {
            match begun {
                Begun::Starting(task, incarnation) => {
                    let ms = self.recorded(task).map_or(0, |task| self.lives.next_start(task));
                    self.put(
                        now.plus_ms(ms),
                        Prediction { task, incarnation, seen: Seen::Started },
                    );
                }
                Begun::Stopping(task, incarnation) => {
                    let ms = self.recorded(task).map_or(0, |task| self.lives.next_stop(task));
                    let seen = Seen::Exited(ExitCause::Stopped);
                    self.put(now.plus_ms(ms), Prediction { task, incarnation, seen });
                }
            }
        }
    }

    fn predict_end(&mut self, task: TaskKey, incarnation: Incarnation, started_at: Timestamp) {
        let run = self.recorded(task).and_then(|task| self.lives.next_run(task));
        if let Some((ms, cause)) = run {
            let seen = Seen::Exited(cause.clone());
            let at = started_at.plus_ms(*ms).max(self.state().now());
            self.put(at, Prediction { task, incarnation, seen });
        }
    }

    /// Returns the task's key in the recording.
    fn recorded(&self, task: TaskKey) -> Option<TaskKey> {
        let job = *self.to_recorded.get(&task.job)?;
        Some(TaskKey { job, ..task })
    }

    /// Returns the fork's key and placement of a recorded task, if it runs in the fork.
    fn running(&self, task: TaskKey) -> Option<(TaskKey, Incarnation)> {
        let task = TaskKey { job: *self.to_fork.get(&task.job)?, ..task };
        match self.state().record(self.state().task_id(task)?).phase {
            Phase::Running { place, .. } => Some((task, place.incarnation)),
            Phase::Waiting { .. }
            | Phase::Assigned(_)
            | Phase::Stopping { .. }
            | Phase::Dead { .. } => None,
        }
    }

    /// Repeats what users and machines did in an entry of the recording, and makes a pass if the
    /// entry assigned tasks.
    fn entry(&mut self, at: Timestamp, entry: &Entry, answers: Option<&Vec<Option<Outcome>>>) {
        let mut makes_pass = false;
        for (number, command) in entry.commands.iter().enumerate() {
            let answer = answers.and_then(|answers| answers.get(number)?.as_ref());
            // The optimiser's plans and moves are about places that the fork does not have.
            let places = matches!(command.op, Op::Propose(_) | Op::Move { .. });
            if command.op.needs() != Needs::Master && !places {
                if let Some(answer @ Ok(_)) = answer {
                    self.redo(at, command, answer);
                }
                continue;
            }
            makes_pass |= matches!(command.op, Op::Assign { .. } | Op::Propose(_));
            if let Some(op) = self.translated(&command.op) {
                self.apply(at, vec![master_command(op)]);
            }
        }
        if at.since_ms(self.last_round) >= ROUND_EVERY_MS {
            self.last_round = at;
            self.round(at);
        }
        if makes_pass {
            self.pass(at);
        }
    }

    /// Translates an operation of the master into the fork's keys and numbers; `None` if nothing of
    /// it is to be repeated.
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "only what machines and time do is repeated; the master's decisions are made afresh"
    )]
    fn translated(&self, op: &Op) -> Option<Op> {
        let extended = op.extended();
        if extended == Some(ExtendedOp::UseNewDefaults) {
            return Some(op.clone());
        }
        if let Some(ExtendedOp::Close(changes)) = extended {
            let changes = changes.into_iter().filter_map(|change| {
                let machine =
                    self.state().machine(self.machine_names.get(change.machine.index())?)?;
                Some(ClosureChange { machine, ..change })
            });
            return Some(ExtendedOp::Close(changes.collect()).into());
        }
        match op {
            Op::Observe { observations } => {
                let seen = observations.iter().filter_map(|observation| match observation.seen {
                    Seen::Health(is_healthy) => {
                        let (task, incarnation) = self.running(observation.task)?;
                        Some(Observation { task, incarnation, seen: Seen::Health(is_healthy) })
                    }
                    // Starts and exits are predicted from their recorded durations, and ports change
                    // nothing here.
                    Seen::Started | Seen::Exited(_) | Seen::Details(_) => None,
                });
                let observations: Vec<Observation> = seen.collect();
                (!observations.is_empty()).then_some(Op::Observe { observations })
            }
            Op::Health { machines } => {
                let machines = machines.iter().filter_map(|&(id, is_up)| {
                    let name = self.machine_names.get(id.index())?;
                    Some((self.state().machine(name)?, is_up))
                });
                Some(Op::Health { machines: machines.collect() })
            }
            Op::Reserve { reservations } => {
                let reservations = reservations.iter().filter_map(|&(task, _, reservation)| {
                    let (task, incarnation) = self.running(task)?;
                    Some((task, incarnation, reservation))
                });
                let reservations: Vec<_> = reservations.collect();
                (!reservations.is_empty()).then_some(Op::Reserve { reservations })
            }
            Op::Expire | Op::Adopt { .. } | Op::SetLimits { .. } | Op::Release { .. } => {
                Some(op.clone())
            }
            _ => None,
        }
    }

    /// Repeats an operation of a user or an operator that succeeded in the recording.
    fn redo(&mut self, at: Timestamp, command: &Command, recorded: &Outcome) {
        let request = command.request.as_ref().map(|request| {
            let session = self.to_fork.get(&request.session).copied();
            Request { session: session.unwrap_or(request.session), ..request.clone() }
        });
        let command = Command { request, op: command.op.clone() };
        let op = command.op.clone();
        let outcome = self.apply(at, vec![command]).answers.pop().map(|(_, outcome)| outcome);
        if let (Some(from), Some(to)) = (number_of(recorded), outcome.as_ref().and_then(number_of))
        {
            self.to_fork.insert(from, to);
            self.to_recorded.insert(to, from);
        }
        let is_refused = matches!(outcome, Some(Err(_)));
        if let Op::AddMachines { machines } = op {
            self.added(at, machines, is_refused);
        } else if let Op::RemoveMachine { machine } = op
            && matches!(outcome, Some(Err(Rejected::InUse { .. })))
        {
            self.apply(at, vec![master_command(Op::Drain { machine: machine.clone() })]);
            self.leaving.insert(machine);
        } else {
            self.refused_operations += usize::from(is_refused);
        }
    }

    /// Follows up an addition of machines: cancels removals that have not happened yet, and if the
    /// fork refused the addition as a whole, adds the machines one by one.
    fn added(&mut self, at: Timestamp, machines: Vec<(MachineSpec, String)>, is_refused: bool) {
        for (spec, address) in machines {
            if !self.machine_names.contains(&spec.name) {
                self.machine_names.push(spec.name.clone());
            }
            if self.leaving.remove(&spec.name) {
                self.apply(at, vec![master_command(Op::Repair { machine: spec.name.clone() })]);
            }
            // A machine whose tasks do not let it shrink must not prevent the others from being
            // added.
            if is_refused {
                let op = Op::AddMachines { machines: vec![(spec, address)] };
                let applied = self.apply(at, vec![master_command(op)]);
                let refused = applied.answers.iter().filter(|(_, answer)| answer.is_err());
                self.refused_operations += refused.count();
            }
        }
    }

    /// Evicts and migrates tasks as a master would, and removes machines that have become empty.
    fn round(&mut self, at: Timestamp) {
        for op in evictions(&self.side.state, at) {
            self.apply(at, vec![master_command(op)]);
        }
        let state = &self.side.state;
        if state.waiting_count() > 0
            && state.migration_moves_left(at) > 0
            && at.since_ms(self.last_migration) >= borgmaster_core::MIGRATION_PAUSE_MS
        {
            self.last_migration = at;
            let options = self.pass_options();
            let occupancy = scheduler::Occupancy::clone(self.occupancy.get(state));
            let occupancy = borgmaster_core::with_stakes(occupancy, state, at, &options.policy);
            for op in borgmaster_core::migrations(state, at, &occupancy, &options) {
                self.apply(at, vec![master_command(op)]);
            }
        }
        self.reassign(at);
        for machine in self.leaving.clone() {
            let op = Op::RemoveMachine { machine: machine.clone() };
            let applied = self.apply(at, vec![master_command(op)]);
            if applied.answers.iter().all(|(_, answer)| *answer == Ok(Done::Done)) {
                self.leaving.remove(&machine);
            }
        }
    }

    fn pass_options(&self) -> PassOptions<'static> {
        PassOptions {
            policy: self.options.policy.clone(),
            queue: self.options.policy.order_in_cell(),
            seed: scheduler::mix(self.options.seed ^ self.pass_count),
            speed: Speed::default(),
            pending_limit: None,
        }
    }

    /// Makes a scheduling pass over the waiting tasks.
    fn pass(&mut self, at: Timestamp) {
        self.passes.retain(|&wanted| wanted > at);
        let state = &self.side.state;
        let now = at.max(state.now());
        let waiting = state.waiting().filter(|&key| state.is_eligible(key, now));
        let mut queue: Vec<TaskId> = waiting.filter_map(|key| state.task_id(key)).collect();
        if queue.is_empty() {
            return;
        }
        self.rota.sort(state.cell(), &mut queue);
        self.pass_count += 1;
        let options = self.pass_options();
        let occupancy = scheduler::Occupancy::clone(self.occupancy.get(state));
        let occupancy = borgmaster_core::with_stakes(occupancy, state, now, &options.policy);
        let plan = LivePass::new(state, &queue).run(state.cell(), occupancy, &queue, &options);
        let may_have_chosen_to_wait = |&task: &TaskId| {
            let Phase::Waiting { since, not_before, .. } = state.record(task).phase else {
                return false;
            };
            now.since_ms(since.max(not_before)) < PATIENCE_MS
        };
        if options.policy.abilities().weighs_losses && queue.iter().any(may_have_chosen_to_wait) {
            self.passes.insert(at.plus_ms(REVIEW_EVERY_MS));
        }
        let assignments = plan.iter().filter_map(|found| {
            let victims = found.victims.iter().map(|&victim| {
                // A victim that this plan itself has placed has no incarnation yet, so this
                // assignment is left to the next pass.
                Some((state.key(victim), state.task_place(victim)?.incarnation))
            });
            Some(Assignment {
                task: state.key(found.task),
                on: match found.on {
                    Host::Alloc(alloc) => Target::Alloc(state.key(alloc)),
                    Host::Machine(machine) => Target::Machine(machine),
                },
                gpu_devices: found.gpu_devices,
                victims: victims.collect::<Option<_>>()?,
            })
        });
        let assignments: Vec<Assignment> = assignments.collect();
        for task in assignments.iter().filter_map(|assignment| state.task_id(assignment.task)) {
            self.rota.serve(state.cell().job(task.job));
        }
        if !assignments.is_empty() {
            self.apply(at, vec![master_command(Op::Assign { assignments })]);
            self.reassign(at);
        }
    }

    /// Moves tasks that wait for their room to where they start sooner, as long as that helps.
    fn reassign(&mut self, at: Timestamp) {
        while self.side.state.assigned().next().is_some() {
            let (state, options) = (&self.side.state, self.pass_options());
            let Some(op) =
                borgmaster_core::reassignments(state, at, self.occupancy.get(state), &options)
            else {
                return;
            };
            let applied = self.apply(at, vec![master_command(op)]);
            if !matches!(applied.answers[..], [(_, Ok(Done::Some { done: 1.., .. }))]) {
                return;
            }
        }
    }
}

/// Wraps an operation of the master.
const fn master_command(op: Op) -> Command {
    Command { request: None, op }
}

/// Returns until when a waiting task backs off.
fn not_before(state: &State, key: TaskKey) -> Option<Timestamp> {
    let id = state.task_id(key)?;
    match state.record(id).phase {
        Phase::Waiting { not_before, .. } if state.job_at(id.job).kind == JobKind::Job => {
            Some(not_before)
        }
        Phase::Waiting { .. }
        | Phase::Assigned(_)
        | Phase::Running { .. }
        | Phase::Stopping { .. }
        | Phase::Dead { .. } => None,
    }
}
