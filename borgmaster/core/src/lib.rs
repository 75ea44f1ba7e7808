//! The decisions of the leading master: admission, placement, evictions, rolling updates, and the
//! tasks that each machine has to run.
//!
//! In: client requests, machines' reports, committed log entries, finished scheduling passes, and
//! the time ([`Input`]). Out: entries to propose, answers, wanted tasks, and passes to run
//! ([`Output`]). The crate does no I/O, reads no clock and draws no random number, so the
//! simulation and the daemon run the same code.
//!
//! Every replica applies committed entries to its [`State`]; only the leader proposes entries. Each
//! proposal is checked again when it is applied, so a plan made on an outdated state does no harm.
//! What a leader keeps beside the replicated state (when it last heard each machine, which
//! proposals are under way) is lost with its leadership. Its successor recovers it, because every
//! loop here compares the actual state with the wanted one and acts on the difference.
//!
//! Requests and time:
//! - `request`: admits client requests, and answers those that need no log entry.
//! - `codec`: encodes log entries as bytes.
//! - `clock`: the cell's time. It goes on from the log's time even if the machine's clock is
//!   behind.
//! - `stats`: counts of conflicts, wasted work and staleness since this replica became leader.
//!
//! Scheduling:
//! - `backlog`: which waiting tasks the next pass looks at. New tasks go alone until room appears;
//!   then the queue is scanned, in parts if it is longer than a pass.
//! - `plan`: starts passes and proposes their plans. A pass borrows the cell and its occupancy
//!   without a copy. Later changes of the cell copy only the part that they touch (`cell::CowVec`);
//!   changes of the occupancy wait until the pass is over.
//! - `live_pass`: the passes themselves, in which lower bands give way to higher ones.
//! - `job_queue`: the passes of the batch queue, for gangs and for jobs under a discipline.
//! - `hidden_rules`: what both have to heed beside the cell. `reassign`: the pass for tasks that wait behind stopping ones.
//! - `migration`: the pass that moves running tasks so that waiting ones can start, if an operator turns it on.
//! - `stakes`: how long each task has waited or run, for these passes. `preemptions`: the alternatives of the latest evictions.
//! - `occupancy`: the scheduler's view of the cell, kept current by the changes of each applied
//!   entry.
//! - `outside`: leaves waiting tasks to the optimiser while it does its work. `mirror` is the optimiser's side.
//! - [`ask`]: answers questions about a cell, running or from its file: its status, why a task is
//!   pending, and how many more tasks of a job would fit.
//!
//! Periodic rounds of the leader:
//! - `health`: marks machines up or down, and evicts tasks from lost machines.
//! - `broken_machines`: closes machines whose disks are full or on which starts fail, and opens them again.
//! - `time_limits`: stops tasks that have run for as long as their jobs allow.
//! - `drain`: moves tasks off machines that are taken out of service.
//! - `rollout`: restarts tasks that run an older version of their job. `trial` gives up updates that stall.
//! - `autoscale`: lets the number of tasks and their limits follow the load.
//! - `schedule`: sets the next times of scheduled jobs.
//! - `reclaim`: lowers reservations to what tasks use, so that the rest can be lent.
//! - `usage_log`: the past usage of each job, for a policy that reads it.
//! - `evictions`: the evictions of these rounds as a function of the state, for replays of a saved
//!   cell.
//!
//! Machines:
//! - `link`: the link shard, which polls machines, sends them their wanted tasks and passes on only
//!   the differences between reports.
//! - `publisher`: the directory of services, which machines and users follow.
//! - `wanted`: the tasks that a machine has to run, all of them or the changes.
//! - `observations`: reported changes of tasks on their way into the log, each proposed once.
//!
//! For simulation and tests:
//! - `single_replica`: a master that is the whole cell, with its link shard.
//!
//! Source: Borg (EuroSys '15) §3.1 to §3.4, §4 and §5.5.

pub mod ask;
mod autoscale;
mod backlog;
mod broken_machines;
mod clock;
mod codec;
mod drain;
mod evictions;
mod health;
mod hidden_rules;
mod job_queue;
mod link;
mod live_pass;
mod migration;
mod mirror;
mod observations;
mod occupancy;
mod outside;
mod plan;
mod preemptions;
mod publisher;
mod reassign;
mod reclaim;
mod request;
mod rollout;
mod schedule;
mod single_replica;
mod stakes;
mod stats;
mod time_limits;
mod trial;
mod usage_log;
mod wanted;

use std::collections::BTreeMap;

use cell::borglet::{
    ExitCause, Incarnation, ReportedState, TaskKey, TaskReport, Usage, WantedTask,
};
use cell::live::view::PlanningStatus;
use cell::live::{
    Change, Command, Entry, Event, ExtendedOp, Health, Observation, Op, Outcome, RULES_NEWEST,
    Request, State, Timestamp,
};
use cell::{MachineId, TaskId};

pub use codec::{EntryError, decode, encode};
pub use evictions::evictions;
pub use link::{Heard, LinkShard, ShardInput, ShardOutput};
pub use live_pass::{LivePass, Planned};
pub use migration::{MIGRATION_PAUSE_MS, migrations};
pub use mirror::{Batch, BatchPlan, Mirror};
pub use occupancy::LiveOccupancy;
pub use plan::{PlanRequest, PlanResult};
pub use preemptions::PreemptionNote;
pub use publisher::Published;
pub use reassign::reassignments;
pub use request::check_settings;
pub use schedule::{TimeZones, check_schedule, next_times};
pub use single_replica::{Machines, SingleReplica};
pub use stakes::with_stakes;

use self::autoscale::Autoscale;
use self::clock::Clock;
use self::health::Contacts;
use self::observations::SeenTasks;
use self::plan::Planner;
use self::publisher::Publisher;
use self::reclaim::Estimates;

/// Identifies a client's request in the shell that received it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Token(pub u64);

/// Inputs that advance a master.
#[derive(Debug)]
pub enum Input {
    /// The replica became leader, and has applied all entries that earlier leaders committed.
    Elected {
        /// The new leader's term.
        term: u64,
    },
    /// The replica lost its leadership.
    Deposed,
    /// A client's request.
    Request {
        /// Identifies the client in [`Output::Answer`].
        token: Token,
        /// User, session and sequence number of the request.
        request: Request,
        /// Operation that the client asks for.
        op: Op,
    },
    /// The log refused or lost the proposal of a request. The shell tells the client.
    Dropped {
        /// Token of the request.
        token: Token,
    },
    /// The log committed an entry.
    Committed {
        /// Index of the entry.
        index: u64,
        /// Encoded entry; empty if it holds nothing for the cell.
        data: Vec<u8>,
    },
    /// A snapshot replaced the state.
    Restored(Box<State>),
    /// A machine reported. Holds its usage, and only those tasks that differ from its last report.
    Heard(Heard),
    /// A scheduling pass finished.
    Planned(PlanResult),
    /// Operation to propose in the master's own name; ignored unless the replica leads.
    Own(Op),
    /// Time passed. Expected at least every [`TICK_MS_MAX`] milliseconds.
    Tick,
}

/// Longest time between two ticks, in milliseconds.
pub const TICK_MS_MAX: u64 = 100;

/// Actions that a master asks its shell to carry out.
#[derive(Debug)]
pub enum Output {
    /// Propose an entry to the log.
    Propose {
        /// Request that the entry carries out; `None` for the master's own operations, which it
        /// proposes again if they are lost.
        token: Option<Token>,
        /// The encoded entry.
        data: Vec<u8>,
    },
    /// Answer a client.
    Answer {
        /// Token of the client's request.
        token: Token,
        /// The answer.
        outcome: Outcome,
    },
    /// Publish an event of the cell. Every replica emits it, not only the leader.
    Event(Event),
    /// Send a machine the tasks that it has to run.
    Wanted(WantedSet),
    /// Run a scheduling pass ([`PlanRequest::run`]) on any thread, and return its result as
    /// [`Input::Planned`].
    Plan(Box<PlanRequest>),
    /// Update the links to machines: machines were added, changed or removed, or their poll
    /// interval changed.
    Machines,
    /// Stop the replica: it cannot read an entry, so its state would differ from the others'.
    Stop {
        /// Cause, and what the operator can do about it.
        reason: String,
    },
}

/// Tasks that a machine has to run: all of them, or the changes since an earlier set.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WantedSet {
    /// The machine.
    pub machine: MachineId,
    /// Term of the leader that sends the set.
    pub term: u64,
    /// Rises with each change of the machine's tasks.
    pub generation: u64,
    /// Whether `tasks` holds all tasks of the machine, not only the new and changed ones.
    pub is_whole: bool,
    /// Tasks to run, by ascending incarnation.
    pub tasks: Vec<WantedTask>,
    /// Placements that the machine no longer has to run; always empty if `is_whole`.
    pub gone: Vec<Incarnation>,
    /// Why the machine must only be polled for now, and not be sent its tasks.
    pub withheld: Option<Withheld>,
}

/// A reason not to send a machine its tasks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Withheld {
    /// The state may have placements that the machine has already run and forgotten. Its report has to show which it lacks.
    AfterRecovery,
    /// The machine would stop the tasks that were evicted in its absence, and marking it as up may take the evictions back.
    WhileDown,
}

/// Decisions of one replica, with its copy of the replicated state.
#[derive(Debug)]
pub struct Core {
    state: State,
    planner: Planner,
    publisher: Publisher,
    leader: Option<Leader>,
    config: Config,
}

/// Settings of this master alone; they are not replicated.
#[derive(Clone, Debug)]
pub struct Config {
    /// Seed of scheduling passes, and of the numbers of requests that open a session.
    pub seed: u64,
    /// Number of schedulers that plan at the same time (Omega, EuroSys '13); at least 1.
    pub scheduler_count: u32,
    /// Maximum number of queued tasks that one pass looks at; new tasks have the same limit of
    /// their own. At least 2.
    pub pass_task_count_max: usize,
    /// Newest version of the rules ([`State::rules`]) that this replica takes part in. Below the newest
    /// one, it stands for a replica of an older version.
    pub rules_max: u32,
    /// Rules of the time zones of cron jobs.
    pub time_zones: TimeZones,
    /// Whether this version has founded the cell, which then gets the defaults of the newest rules.
    pub is_founder: bool,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            seed: 1,
            scheduler_count: 1,
            pass_task_count_max: plan::PASS_TASK_COUNT_MAX,
            rules_max: RULES_NEWEST,
            time_zones: TimeZones::default(),
            is_founder: false,
        }
    }
}

/// State that only a leader keeps, and that is lost with its leadership.
#[derive(Debug)]
struct Leader {
    term: u64,
    clock: Clock,
    /// Clients that wait for the answer to a proposed request, by its session, sequence number and user.
    asked: BTreeMap<request::Name, Vec<Token>>,
    contacts: Contacts,
    broken_machines: broken_machines::BrokenMachines,
    run_times: time_limits::RunTimes,
    estimates: Estimates,
    usage_log: usage_log::UsageLog,
    preemptions: preemptions::Preemptions,
    autoscale: Autoscale,
    trials: trial::Trials,
    outside: outside::Outside,
    seen: SeenTasks,
    rounds: Rounds,
    /// Counts of passes; replica and term are not filled in.
    stats: PlanningStatus,
}

/// Time at which the leader last ran each of its periodic rounds.
#[derive(Debug, Default)]
struct Rounds {
    health: Timestamp,
    rollout: Timestamp,
    reclaim: Timestamp,
    expire: Timestamp,
    schedule: Timestamp,
    seen: Timestamp,
}

/// Time after which a proposal that did not come back counts as lost, in milliseconds. Our guess:
/// well above the time that a commit takes.
const PROPOSE_AGAIN_MS: u64 = 2_000;

/// Maximum number of observations in one entry. Applying them takes a replica about a millisecond,
/// in which it answers no question.
const OBSERVATION_COUNT_MAX: usize = 256;

/// Number of observations that the leader proposes at once, without waiting for the next tick.
/// Replicas work better in many small steps than in a few large ones that hit them all at the same
/// time.
const OBSERVATION_COUNT_DUE: usize = 128;

impl Core {
    /// Creates a master with this state. It does not lead yet.
    #[must_use]
    pub fn new(state: State, config: Config) -> Self {
        Self {
            state,
            planner: Planner::default(),
            publisher: Publisher::default(),
            leader: None,
            config,
        }
    }

    /// Returns the replicated state, as far as it is applied.
    #[must_use]
    pub const fn state(&self) -> &State {
        &self.state
    }

    /// Returns the state for changes, so that the simulation can plant known bugs in it.
    #[cfg(debug_assertions)]
    pub fn state_mut(&mut self) -> &mut State {
        &mut self.state
    }

    /// Returns the newest version of the rules that this replica takes part in.
    #[must_use]
    pub const fn rules_max(&self) -> u32 {
        self.config.rules_max
    }

    /// Returns the term in which the replica leads; `None` if it does not lead.
    #[must_use]
    pub fn term(&self) -> Option<u64> {
        self.leader.as_ref().map(|leader| leader.term)
    }

    /// Advances by one input. `now` is the time of this machine's clock, the only source of time.
    pub fn step(&mut self, now: Timestamp, input: Input) -> Vec<Output> {
        let mut out = Vec::new();
        let logged = self.state.now();
        let now = self.leader.as_mut().map_or(now, |leader| leader.clock.read(now, logged));
        match input {
            Input::Elected { term } => self.elected(now, term, &mut out),
            Input::Deposed => {
                self.leader = None;
                self.planner.forget();
            }
            Input::Request { token, request, op } => self.ask(now, token, request, op, &mut out),
            Input::Dropped { token } => self.forget_token(token),
            Input::Committed { index, data } => self.committed(index, &data, &mut out),
            Input::Restored(state) => {
                self.state = *state;
                self.planner.start_over();
                self.publisher.start_over();
                out.push(Output::Machines);
            }
            Input::Heard(heard) => self.heard(now, heard, &mut out),
            Input::Planned(result) => self.planned(now, result, &mut out),
            Input::Own(op) if self.leader.is_some() => self.propose_own(now, op, &mut out),
            Input::Own(_) => {}
            Input::Tick => self.tick(now, &mut out),
        }
        out
    }

    fn elected(&mut self, now: Timestamp, term: u64, out: &mut Vec<Output>) {
        let clock = Clock::new(now, self.state.now());
        self.leader = Some(Leader {
            term,
            clock,
            asked: BTreeMap::new(),
            contacts: Contacts::new(self.state.cell().machines.len()),
            broken_machines: broken_machines::BrokenMachines::default(),
            run_times: time_limits::RunTimes::default(),
            estimates: Estimates::default(),
            usage_log: usage_log::UsageLog::default(),
            preemptions: preemptions::Preemptions::default(),
            autoscale: Autoscale::default(),
            trials: trial::Trials::new(),
            outside: outside::Outside::default(),
            seen: SeenTasks::default(),
            rounds: Rounds::default(),
            stats: PlanningStatus::default(),
        });
        self.planner.forget();
        out.push(Output::Machines);
        for (id, machine) in self.state.machines() {
            if !machine.is_removed {
                out.push(Output::Wanted(wanted::of(&self.state, id, term)));
            }
        }
    }

    fn tick(&mut self, now: Timestamp, out: &mut Vec<Output>) {
        let Some(leader) = &mut self.leader else { return };
        leader.usage_log.tick(&self.state, now);
        self.closure_round(now, out);
        self.propose_seen(now, out);
        self.plan(now, out);
        self.health_round(now, out);
        self.rollout_round(now, out);
        self.time_limit_round(now, out);
        self.schedule_round(now, out);
        self.reclaim_round(now, out);
        self.autoscale_round(now, out);
        self.expire_round(now, out);
    }

    fn expire_round(&mut self, now: Timestamp, out: &mut Vec<Output>) {
        const EVERY_MS: u64 = 10_000;
        let Some(leader) = &mut self.leader else { return };
        if now.since_ms(leader.rounds.expire) >= EVERY_MS {
            leader.rounds.expire = now;
            self.propose(now, Op::Expire, out);
        }
    }

    /// Proposes an operation of the shell. A new cell gets its defaults in the entry that adopts their rules, so that no
    /// change of leader comes between the two.
    fn propose_own(&self, now: Timestamp, op: Op, out: &mut Vec<Output>) {
        let is_founding = self.config.is_founder
            && self.state.rules() == 1
            && matches!(op, Op::Adopt { rules: 6.. });
        let ops = [op].into_iter().chain(is_founding.then(|| ExtendedOp::UseNewDefaults.into()));
        let entry =
            Entry { at: now, commands: ops.map(|op| Command { request: None, op }).collect() };
        out.push(Output::Propose { token: None, data: encode(&entry) });
    }

    /// Proposes an operation in the master's own name.
    fn propose(&self, now: Timestamp, op: Op, out: &mut Vec<Output>) {
        out.push(self.proposal(now, None, None, op));
    }

    fn proposal(
        &self,
        now: Timestamp,
        token: Option<Token>,
        request: Option<Request>,
        op: Op,
    ) -> Output {
        let entry = Entry { at: now, commands: vec![Command { request, op }] };
        Output::Propose { token, data: encode(&entry) }
    }

    fn committed(&mut self, index: u64, data: &[u8], out: &mut Vec<Output>) {
        if data.is_empty() {
            self.state.skip(index);
            return;
        }
        let newest = u8::try_from(self.config.rules_max).unwrap_or(u8::MAX);
        let entry = match codec::decode_up_to(newest, data) {
            Ok(entry) => entry,
            Err(error) => {
                out.push(Output::Stop { reason: format!("log entry {index}: {error}") });
                return;
            }
        };
        let applied = self.state.apply(index, &entry);
        self.planner.follow(&self.state, &applied.changes);
        self.publisher.follow(&self.state, &entry, &applied);
        if let Some(leader) = &mut self.leader {
            stats::count_entry(&mut leader.stats, index, &entry, &applied);
            for (request, outcome) in &applied.answers {
                let Some(request) = request else { continue };
                let tokens = leader.asked.remove(&request::name(request));
                for token in tokens.unwrap_or_default() {
                    out.push(Output::Answer { token, outcome: outcome.clone() });
                }
            }
            let count = self.config.scheduler_count.max(1);
            self.planner.entry_applied(&self.state, &entry, &applied, count);
            leader.seen.entry_applied(&entry);
            leader.autoscale.follow(&applied.events);
            leader.broken_machines.follow(&self.state, &applied.events, leader.clock.steady_ms());
        }
        let is_configured = |command: &Command| matches!(command.op, Op::Configure(_));
        let mut has_machines = entry.commands.iter().any(is_configured);
        let mut is_restored = false;
        let mut touched: BTreeMap<MachineId, BTreeMap<Incarnation, TaskId>> = BTreeMap::new();
        for change in &applied.changes {
            match *change {
                Change::Wanted(machine, incarnation, task) => {
                    touched.entry(machine).or_default().insert(incarnation, task);
                }
                Change::Machines => has_machines = true,
                Change::Open(id, _) if self.state.machine_at(id).is_removed => has_machines = true,
                // The machine's tasks may have been withheld until now.
                Change::Open(id, _) => _ = touched.entry(id).or_default(),
                Change::Restored => {
                    // Passes and proposals under way belong to the state before the restore.
                    self.planner.forget();
                    is_restored = true;
                    has_machines = true;
                }
                Change::Job(_)
                | Change::JobGone(_)
                | Change::Placed(_)
                | Change::Removed(_)
                | Change::Recharged(..)
                | Change::Waits(_) => {}
            }
        }
        if let Some(term) = self.term() {
            for (machine, touched) in touched {
                let wanted = wanted::changed(&self.state, machine, term, &touched);
                out.push(Output::Wanted(wanted));
            }
        }
        if has_machines {
            if let Some(leader) = &mut self.leader {
                leader.contacts.grow(leader.clock.steady_ms(), self.state.cell().machines.len());
                let term = leader.term;
                for (id, machine) in self.state.machines() {
                    let is_new = machine.health == Health::Unknown;
                    if (is_new || is_restored) && !machine.is_removed {
                        out.push(Output::Wanted(wanted::of(&self.state, id, term)));
                    }
                }
            }
            out.push(Output::Machines);
        }
        out.extend(applied.events.into_iter().map(Output::Event));
    }

    /// Processes a machine's report.
    fn heard(&mut self, now: Timestamp, heard: Heard, out: &mut Vec<Output>) {
        let Some(leader) = &mut self.leader else { return };
        let Heard { machine, changed, mut missing, after_restart, usages, ends, is_disk_full } =
            heard;
        if machine.index() >= self.state.cell().machines.len() {
            return;
        }
        let steady_ms = leader.clock.steady_ms();
        // A borglet starts every task that it does not know. So the machine stays down, and gets no orders, until the state has
        // dropped the runs that the borglet has forgotten.
        let mut forgotten = Vec::new();
        if let Some(known) = after_restart {
            forgotten = self.state.started_runs_on(machine);
            forgotten.retain(|(_, incarnation)| !known.contains(incarnation));
        }
        if forgotten.is_empty() {
            leader.contacts.heard(machine, steady_ms, self.state.settings().silent_after_ms);
        }
        missing.append(&mut forgotten);
        let condition =
            broken_machines::Condition { is_disk_full, has_all_tasks: missing.is_empty() };
        leader.broken_machines.heard(&self.state, machine, condition);
        leader.run_times.sample(&self.state, steady_ms, &usages);
        // Clients of a service should not wait for the next tick to hear of its tasks. What has happened during a silence has to
        // be in the log before the machine is up again.
        let is_urgent = (self.state.rules() >= 6 && self.state.machine_at(machine).is_down())
            || changed.iter().any(|it| it.details.as_ref().is_some_and(|it| !it.ports.is_empty()));
        for report in changed {
            if let Some(observation) = link::told(&self.state, &report) {
                leader.seen.note(&self.state, observation);
            }
            let TaskReport { key, incarnation, state, healthy, age_ms, .. } = report;
            for observation in link::observations(key, incarnation, &state, healthy) {
                leader.seen.note(&self.state, observation);
            }
            if let ReportedState::Exited(exit) = &state {
                leader.seen.describe_end(
                    incarnation,
                    link::end_facts(exit, age_ms, ends.get(&incarnation)),
                );
            }
        }
        for (task, incarnation) in missing {
            let observation = Observation { task, incarnation, seen: link::lost() };
            leader.seen.note(&self.state, observation);
            leader.seen.describe_end(incarnation, link::end_facts(&ExitCause::Lost, 0, None));
        }
        leader.estimates.sample(&self.state, now, &usages);
        leader.usage_log.sample(&self.state, machine, &usages);
        if is_urgent || leader.seen.new_count() >= OBSERVATION_COUNT_DUE {
            self.propose_seen(now, out);
        }
    }

    /// Proposes new observations, and every [`PROPOSE_AGAIN_MS`] those whose proposals were lost.
    fn propose_seen(&mut self, now: Timestamp, out: &mut Vec<Output>) {
        let Some(leader) = &mut self.leader else { return };
        let mut due = leader.seen.take_new(&self.state, now);
        if now.since_ms(leader.rounds.seen) >= PROPOSE_AGAIN_MS {
            leader.rounds.seen = now;
            due.extend(leader.seen.take_lost(&self.state, now));
        }
        for observations in due.chunks(OBSERVATION_COUNT_MAX) {
            let ends = leader.seen.ends_of(observations);
            let description = (self.state.rules() >= 5 && !ends.is_empty())
                .then(|| ExtendedOp::DescribeEnds(ends).into());
            let ops = description
                .into_iter()
                .chain([Op::Observe { observations: observations.to_vec() }]);
            let entry =
                Entry { at: now, commands: ops.map(|op| Command { request: None, op }).collect() };
            out.push(Output::Propose { token: None, data: encode(&entry) });
        }
    }
}

/// Usage of a task in its machine's last report, for how long the task has run, in milliseconds, and the
/// number that it serves, in thousandths.
pub type UsageSample = (TaskKey, Incarnation, Usage, u64, Option<u64>);
