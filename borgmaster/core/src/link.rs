//! The link shard: exchanges messages between the leader and the borglets of some machines.
//!
//! It polls each machine in turn, and sends changes of its wanted tasks at once, as differences to
//! what the machine holds. Borglets report their full state; only what differs from the last report
//! goes on to the core. The shard is pure: the daemon or the simulation carries the messages.
//!
//! Source: Borg (EuroSys '15) §3.3: "Each Borgmaster replica runs a stateless link shard … for
//! resiliency, the Borglet always reports its full state, but the link shards aggregate and
//! compress this information by reporting only differences to the state machines".

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use cell::MachineId;
use cell::borglet::{
    Details, ExitCause, Fence, Incarnation, Poll, Refusal, RefusalReason, ReportedState, TaskKey,
    TaskReport, Wanted, WantedTask,
};
use cell::ending::{CellFault, EndFacts, ExtendedReport};
use cell::live::{Observation, Phase, Seen, State, Timestamp};

use crate::{UsageSample, WantedSet, Withheld};

/// News from a machine's report for the core.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Heard {
    /// The machine.
    pub machine: MachineId,
    /// Tasks whose state or health differs from the last report.
    pub changed: Vec<TaskReport>,
    /// Tasks that the machine was sent and does not have.
    pub missing: Vec<(TaskKey, Incarnation)>,
    /// All placements that the machine has, if it is down and its borglet has started anew. It may then have lost its records.
    pub after_restart: Option<BTreeSet<Incarnation>>,
    /// Usage of the running tasks, and for how long each has run.
    pub usages: Vec<UsageSample>,
    /// What the machine knows about its exited tasks.
    pub ends: BTreeMap<Incarnation, EndFacts>,
    /// Whether the machine's disk has no room for new tasks.
    pub is_disk_full: bool,
}

/// Inputs that advance a link shard.
#[derive(Debug)]
pub enum ShardInput {
    /// New wanted tasks of a machine, from the core.
    Wanted(WantedSet),
    /// A machine's report arrived.
    Report(MachineId, ExtendedReport),
    /// A machine refused a message.
    Refused(MachineId, Refusal),
    /// The stream to a machine's borglet broke, so messages may be lost.
    Broken(MachineId),
    /// Time passed.
    Tick,
}

/// Messages that a link shard asks its shell to carry.
#[derive(Debug)]
pub enum ShardOutput {
    /// Poll a machine.
    Poll(MachineId, Poll),
    /// Send a machine its wanted tasks.
    Wanted(MachineId, Wanted),
    /// Pass news from a machine to the core.
    Heard(Heard),
    /// Step down: a borglet has heard of a leader with a later term, or of another cell's leader with
    /// the same one.
    Deposed {
        /// Term to join; always later than the shard's own.
        term: u64,
    },
}

/// The links to some machines, under one leader.
#[derive(Debug)]
pub struct LinkShard {
    term: u64,
    poll_interval_ms: u64,
    links: BTreeMap<MachineId, Link>,
}

#[derive(Debug)]
struct Link {
    /// Generation of `tasks`.
    generation: u64,
    tasks: BTreeMap<Incarnation, WantedTask>,
    /// Why the machine is only polled, from [`WantedSet::withheld`].
    withheld: Option<Withheld>,
    /// Last message to the machine; `None` if it is unknown what the machine holds.
    sent: Option<Sent>,
    /// Time and generation of the last message with all tasks, until the machine confirms it.
    whole: Option<(Timestamp, u64)>,
    polled_at: Option<Timestamp>,
    reported: BTreeMap<Incarnation, (ReportedState, bool, Option<Arc<Details>>)>,
}

#[derive(Debug)]
struct Sent {
    at: Timestamp,
    generation: u64,
    /// Placements that changed since the message; `true` if the machine knows of the placement.
    stale: BTreeMap<Incarnation, bool>,
}

/// Time after which a message that the machine's reports do not reflect counts as lost, in
/// milliseconds. Our guess: a few times what a message and its answer take.
const SENT_AGAIN_MS: u64 = 1_000;

/// Time after which an unconfirmed message with all tasks is sent again, in milliseconds.
const WHOLE_AGAIN_MS: u64 = 1_000;

impl LinkShard {
    /// Creates a shard without links.
    #[must_use]
    pub fn new(term: u64, poll_interval_ms: u64) -> Self {
        Self { term, poll_interval_ms, links: BTreeMap::new() }
    }

    /// Sets the time between two polls of a machine.
    pub const fn poll_every(&mut self, interval_ms: u64) {
        self.poll_interval_ms = interval_ms;
    }

    /// Removes the link to a machine.
    pub fn forget(&mut self, machine: MachineId) {
        self.links.remove(&machine);
    }

    /// Advances by one input.
    pub fn step(&mut self, now: Timestamp, input: ShardInput) -> Vec<ShardOutput> {
        let mut out = Vec::new();
        match input {
            ShardInput::Wanted(wanted) => self.wanted(now, wanted, &mut out),
            ShardInput::Report(machine, report) => self.report(now, machine, report, &mut out),
            ShardInput::Refused(machine, refusal) => self.refused(machine, &refusal, &mut out),
            ShardInput::Broken(machine) => {
                if let Some(link) = self.links.get_mut(&machine) {
                    link.sent = None;
                    link.whole = None;
                    link.polled_at = None;
                }
            }
            ShardInput::Tick => self.tick(now, &mut out),
        }
        out
    }

    fn wanted(&mut self, now: Timestamp, wanted: WantedSet, out: &mut Vec<ShardOutput>) {
        if wanted.term != self.term {
            return; // The set is from another term.
        }
        let machine = wanted.machine;
        let link = match self.links.entry(machine) {
            Entry::Occupied(link) => link.into_mut(),
            // Changes are useless without the set that they build on.
            Entry::Vacant(_) if !wanted.is_whole => return,
            Entry::Vacant(place) => place.insert(Link {
                generation: wanted.generation,
                tasks: BTreeMap::new(),
                withheld: None,
                sent: None,
                whole: None,
                polled_at: None,
                reported: BTreeMap::new(),
            }),
        };
        if wanted.generation >= link.generation {
            link.take(wanted);
        }
        link.bring_up_to_date(machine, self.term, now, out);
    }

    fn tick(&mut self, now: Timestamp, out: &mut Vec<ShardOutput>) {
        for (&machine, link) in &mut self.links {
            let is_due = link.polled_at.is_none_or(|at| now.since_ms(at) >= self.poll_interval_ms);
            if is_due {
                // Polls are spread over the interval by the machine's number.
                let spread = u64::from(machine.0).wrapping_mul(7919) % self.poll_interval_ms;
                link.polled_at = Some(match link.polled_at {
                    None => Timestamp(now.0.saturating_sub(spread)),
                    Some(_) => now,
                });
                let fence = Fence { term: self.term, generation: link.generation };
                out.push(ShardOutput::Poll(machine, Poll { fence }));
            }
            link.bring_up_to_date(machine, self.term, now, out);
        }
    }

    fn refused(&mut self, machine: MachineId, refusal: &Refusal, out: &mut Vec<ShardOutput>) {
        let Some(link) = self.links.get_mut(&machine) else { return };
        match refusal.reason {
            RefusalReason::Older if refusal.highest.term > self.term => {
                out.push(ShardOutput::Deposed { term: refusal.highest.term });
            }
            // Generations only rise, so this leader never sent that fence: it is from a cell whose machines
            // this one took over, and only a later term gets past it.
            RefusalReason::Older
                if refusal.highest > (Fence { term: self.term, generation: link.generation }) =>
            {
                link.sent = None;
                out.push(ShardOutput::Deposed { term: self.term + 1 });
            }
            RefusalReason::Older
            | RefusalReason::Busy
            | RefusalReason::NotPersisted
            | RefusalReason::TooManyTasks
            | RefusalReason::Malformed => {
                // It is unknown what the machine holds now, so it will be sent all tasks.
                link.sent = None;
            }
        }
    }

    fn report(
        &mut self,
        now: Timestamp,
        machine: MachineId,
        report: ExtendedReport,
        out: &mut Vec<ShardOutput>,
    ) {
        let Some(link) = self.links.get_mut(&machine) else { return };
        if report.term > self.term {
            out.push(ShardOutput::Deposed { term: report.term });
            return;
        }
        let (changed, missing, usages) = (Vec::new(), Vec::new(), Vec::new());
        let ExtendedReport { report, ends, is_disk_full } = report;
        let after_restart = (link.withheld == Some(Withheld::WhileDown) && report.needs_whole)
            .then(|| report.tasks.iter().map(|task| task.incarnation).collect());
        let mut heard =
            Heard { machine, changed, missing, after_restart, usages, ends, is_disk_full };
        let before = std::mem::take(&mut link.reported);
        for task in &report.tasks {
            if task.state == ReportedState::Running {
                heard.usages.push((
                    task.key,
                    task.incarnation,
                    task.usage,
                    task.age_ms,
                    task.metric_milli,
                ));
            }
            let seen = (task.state.clone(), task.healthy, task.details.clone());
            if before.get(&task.incarnation) != Some(&seen) {
                heard.changed.push(task.clone());
            }
            link.reported.insert(task.incarnation, seen);
        }
        let is_current = report.term == self.term && report.generation == link.generation;
        let is_recovering = link.withheld == Some(Withheld::AfterRecovery);
        // A machine that has not heard this term yet may still get orders from an earlier master.
        if is_recovering && report.term < self.term {
            link.reported.clear();
            return;
        }
        if is_recovering || (is_current && !report.needs_whole) {
            let missing = |task: &&WantedTask| !link.reported.contains_key(&task.incarnation);
            let tasks = link.tasks.values().filter(missing);
            heard.missing = tasks.map(|task| (task.key, task.incarnation)).collect();
            link.whole = None;
        }
        // The machine lacks a message that was sent long ago, so the message was lost.
        let is_behind = !is_current
            && link.sent.as_ref().is_some_and(|sent| now.since_ms(sent.at) >= SENT_AGAIN_MS);
        if report.needs_whole || is_behind {
            link.sent = None;
        }
        out.push(ShardOutput::Heard(heard));
        link.bring_up_to_date(machine, self.term, now, out);
    }
}

impl Link {
    fn take(&mut self, wanted: WantedSet) {
        let WantedSet { machine: _, term: _, generation, is_whole, tasks, mut gone, withheld } =
            wanted;
        self.withheld = withheld;
        self.generation = generation;
        if is_whole {
            let is_wanted = |incarnation: &&Incarnation| {
                tasks.binary_search_by_key(*incarnation, |task| task.incarnation).is_err()
            };
            gone = self.tasks.keys().filter(is_wanted).copied().collect();
        }
        for task in tasks {
            let incarnation = task.incarnation;
            let before = self.tasks.get(&incarnation);
            if before == Some(&task) {
                continue;
            }
            if let Some(sent) = &mut self.sent {
                sent.stale.entry(incarnation).or_insert(before.is_some());
            }
            // If the task comes back with its machine, the core has ignored the reports about it so far.
            if before.is_none() {
                self.reported.remove(&incarnation);
            }
            self.tasks.insert(incarnation, task);
        }
        for incarnation in gone {
            let was_there = self.tasks.remove(&incarnation).is_some();
            let Some(sent) = &mut self.sent else { continue };
            // The machine never heard of this placement, so it need not hear that it is gone.
            if !*sent.stale.entry(incarnation).or_insert(was_there) {
                sent.stale.remove(&incarnation);
            }
        }
    }

    /// Sends the changes that the machine lacks, or all tasks if it is unknown what the machine
    /// holds.
    fn bring_up_to_date(
        &mut self,
        machine: MachineId,
        term: u64,
        now: Timestamp,
        out: &mut Vec<ShardOutput>,
    ) {
        if self.withheld.is_some() {
            return;
        }
        let generation = self.generation;
        let fence = Fence { term, generation };
        let message = match &self.sent {
            Some(sent) if sent.generation == generation => return,
            Some(sent) => {
                let stale = || sent.stale.keys();
                let tasks = stale().filter_map(|incarnation| self.tasks.get(incarnation).cloned());
                let gone = stale().filter(|incarnation| !self.tasks.contains_key(incarnation));
                let (tasks, gone) = (tasks.collect(), gone.copied().collect());
                Wanted { fence, base: Some(sent.generation), tasks, gone }
            }
            None => {
                // A poll may cross that message, so its answer can say that the machine lacks the tasks.
                // Later changes are sent all the same: a new task must not wait for this.
                let is_on_its_way = |&(at, sent): &(Timestamp, u64)| {
                    sent == generation && now.since_ms(at) < WHOLE_AGAIN_MS
                };
                if self.whole.as_ref().is_some_and(is_on_its_way) {
                    return;
                }
                self.whole = Some((now, generation));
                let tasks = self.tasks.values().cloned().collect();
                Wanted { fence, base: None, tasks, gone: Vec::new() }
            }
        };
        self.sent = Some(Sent { at: now, generation, stale: BTreeMap::new() });
        out.push(ShardOutput::Wanted(machine, message));
    }
}

/// Converts a task's report into observations.
pub(crate) fn observations(
    task: TaskKey,
    incarnation: Incarnation,
    reported: &ReportedState,
    is_healthy: bool,
) -> Vec<Observation> {
    let seen = match reported {
        ReportedState::Starting | ReportedState::Stopping => return Vec::new(),
        ReportedState::Running => vec![Seen::Started, Seen::Health(is_healthy)],
        ReportedState::Exited(cause) => vec![Seen::Exited(cause.clone())],
    };
    seen.into_iter().map(|seen| Observation { task, incarnation, seen }).collect()
}

/// Completes what a borglet has told about an exit. Borglets before version 0.5 tell only the cause and the age.
pub(crate) fn end_facts(exit: &ExitCause, age_ms: u64, told: Option<&EndFacts>) -> EndFacts {
    let told = told.copied().unwrap_or_default();
    let evident_fault = match exit {
        // `Stopped` is news only if the order to stop was lost with a part of the log.
        ExitCause::Lost | ExitCause::Stopped => Some(CellFault::Vanished),
        ExitCause::Disconnected => Some(CellFault::Disconnected),
        ExitCause::Finished
        | ExitCause::Failed { .. }
        | ExitCause::Signal { .. }
        | ExitCause::OutOfMemory
        | ExitCause::Unhealthy
        | ExitCause::StartFailed { .. } => None,
    };
    EndFacts {
        fault: told.fault.or(evident_fault),
        ran_ms: told.ran_ms.or((age_ms > 0).then_some(age_ms)),
        ..told
    }
}

/// Returns the observation of what a borglet tells about a task; `None` if the state has it, or if the
/// present rules have no such observations.
pub(crate) fn told(state: &State, report: &TaskReport) -> Option<Observation> {
    let id = state.task_id(report.key).filter(|_| state.rules() >= 2)?;
    let nothing = Details::default();
    let details = report.details.as_deref().unwrap_or(&nothing);
    if state.details(id).unwrap_or(&nothing) == details {
        return None;
    }
    let seen = Seen::Details(report.details.clone().unwrap_or_default());
    Some(Observation { task: report.key, incarnation: report.incarnation, seen })
}

/// Returns a number for the kind of an observation. Of each kind only the newest observation is
/// kept. The observations of a task go into the log in the order of these numbers: its ports make it
/// an endpoint, so they follow its health.
pub(crate) const fn kind(seen: &Seen) -> u8 {
    match seen {
        Seen::Started => 0,
        Seen::Health(_) => 1,
        Seen::Details(_) => 2,
        Seen::Exited(_) => 3,
    }
}

/// Returns whether the state does not have an observation yet.
pub(crate) fn is_news(state: &State, observation: &Observation) -> bool {
    let Observation { task, incarnation, seen } = observation;
    let Some(id) = state.task_id(*task) else { return false };
    match &state.record(id).phase {
        Phase::Running { place, started_at, is_healthy } if place.incarnation == *incarnation => {
            match seen {
                Seen::Started => started_at.is_none(),
                Seen::Details(details) => {
                    **details != state.details(id).cloned().unwrap_or_default()
                }
                Seen::Health(is_now) => is_now != is_healthy,
                Seen::Exited(_) => true,
            }
        }
        Phase::Stopping { place, .. } if place.incarnation == *incarnation => {
            matches!(seen, Seen::Exited(_))
        }
        Phase::Running { .. }
        | Phase::Stopping { .. }
        | Phase::Assigned(_)
        | Phase::Waiting { .. }
        | Phase::Dead { .. } => state.ends_lost_run(observation),
    }
}

/// Returns the observation that a task is gone and nobody saw its exit.
pub(crate) const fn lost() -> Seen {
    Seen::Exited(ExitCause::Lost)
}

#[cfg(test)]
mod tests {
    use cell::Resources;
    use cell::borglet::{MachineCapacity, Report};

    use super::*;

    const MACHINE: MachineId = MachineId(3);

    fn task(incarnation: u64, grace_ms: u64) -> WantedTask {
        WantedTask {
            key: TaskKey { job: 1, index: 0 },
            incarnation: Incarnation(incarnation),
            name: "web/0".to_owned(),
            priority: 0,
            limit: Resources::default(),
            gpu_devices: 0,
            user: String::new(),
            command: Vec::new(),
            grace_ms,
            latency_sensitive: false,
            stop_after_disconnect_ms: None,
            container: None,
            stop: None,
        }
    }

    fn whole(generation: u64, tasks: Vec<WantedTask>) -> WantedSet {
        let (machine, term, gone) = (MACHINE, 1, Vec::new());
        WantedSet { machine, term, generation, is_whole: true, tasks, gone, withheld: None }
    }

    fn changed(generation: u64, tasks: Vec<WantedTask>, gone: &[u64]) -> WantedSet {
        let gone = gone.iter().map(|&number| Incarnation(number)).collect();
        WantedSet { is_whole: false, gone, ..whole(generation, tasks) }
    }

    /// Message to a machine: the generation that it builds on, new or changed placements, and
    /// removed ones.
    type Sent = (Option<u64>, Vec<u64>, Vec<u64>);

    fn sent(outputs: Vec<ShardOutput>) -> Vec<Sent> {
        let numbers = |of: Vec<Incarnation>| of.into_iter().map(|it| it.0).collect();
        let one = |output| match output {
            ShardOutput::Wanted(MACHINE, Wanted { base, tasks, gone, .. }) => {
                Some((base, numbers(tasks.iter().map(|t| t.incarnation).collect()), numbers(gone)))
            }
            ShardOutput::Wanted(..)
            | ShardOutput::Poll(..)
            | ShardOutput::Heard(_)
            | ShardOutput::Deposed { .. } => None,
        };
        outputs.into_iter().filter_map(one).collect()
    }

    fn shard_with(tasks: Vec<WantedTask>) -> LinkShard {
        let mut shard = LinkShard::new(1, 1_000);
        let first = shard.step(Timestamp(1), ShardInput::Wanted(whole(5, tasks)));
        assert_eq!(sent(first).len(), 1);
        shard
    }

    #[test]
    fn a_machine_is_sent_the_changes_since_the_last_message() {
        let mut shard = shard_with(vec![task(1, 0), task(2, 0)]);
        let next = changed(6, vec![task(2, 9), task(7, 0)], &[1]);
        let told = sent(shard.step(Timestamp(2), ShardInput::Wanted(next)));
        assert_eq!(told, [(Some(5), vec![2, 7], vec![1])]);
        // One placement is unchanged, and the removed one was never there.
        let next = changed(8, vec![task(7, 0)], &[4]);
        let told = sent(shard.step(Timestamp(3), ShardInput::Wanted(next)));
        assert_eq!(told, [(Some(6), vec![], vec![])]);
    }

    #[test]
    fn a_new_whole_set_is_sent_as_differences() {
        let mut shard = shard_with(vec![task(1, 0), task(2, 0)]);
        let told = sent(shard.step(Timestamp(2), ShardInput::Wanted(whole(9, vec![task(2, 0)]))));
        assert_eq!(told, [(Some(5), vec![], vec![1])]);
        let told = sent(shard.step(Timestamp(3), ShardInput::Broken(MACHINE)));
        assert_eq!(told, []);
        let told = sent(shard.step(Timestamp(4), ShardInput::Tick));
        assert_eq!(told, [(None, vec![2], vec![])]);
    }

    #[test]
    fn a_new_task_does_not_wait_until_the_first_message_is_confirmed() {
        let mut shard = shard_with(Vec::new());
        let crossed = Report {
            machine: String::new(),
            term: 1,
            generation: 0,
            needs_whole: true,
            capacity: MachineCapacity::default(),
            tasks: Vec::new(),
        };
        let told = sent(shard.step(Timestamp(2), ShardInput::Report(MACHINE, crossed.into())));
        assert_eq!(told, []);
        let next = changed(6, vec![task(1, 0)], &[]);
        let told = sent(shard.step(Timestamp(3), ShardInput::Wanted(next)));
        assert_eq!(told, [(None, vec![1], vec![])]);
    }

    #[test]
    fn a_leader_steps_down_for_any_fence_that_it_never_sent() {
        let joins = |term, generation| {
            let (highest, reason) = (Fence { term, generation }, RefusalReason::Older);
            let refusal = Refusal { machine: String::new(), highest, reason };
            let input = ShardInput::Refused(MACHINE, refusal);
            match shard_with(Vec::new()).step(Timestamp(2), input)[..] {
                [] => None,
                [ShardOutput::Deposed { term }] => Some(term),
                ref other => panic!("{other:?}"),
            }
        };
        assert_eq!(joins(1, 5), None, "one of its own messages overtook another");
        assert_eq!(joins(1, 6), Some(2));
        assert_eq!(joins(4, 0), Some(4));
    }

    #[test]
    fn older_sets_and_changes_without_a_base_are_ignored() {
        let mut shard = shard_with(vec![task(1, 0)]);
        let old = changed(4, vec![], &[1]);
        assert_eq!(sent(shard.step(Timestamp(2), ShardInput::Wanted(old))), []);
        let mut empty = LinkShard::new(1, 1_000);
        let alone = changed(4, vec![task(1, 0)], &[]);
        assert_eq!(sent(empty.step(Timestamp(2), ShardInput::Wanted(alone))), []);
        assert_eq!(sent(empty.step(Timestamp(3), ShardInput::Tick)), []);
    }
}
