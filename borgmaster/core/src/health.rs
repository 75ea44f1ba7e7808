//! Marks machines up or down, and evicts the tasks of machines that are down.
//!
//! A machine that was silent for too long is marked down. Its tasks are evicted once all machines
//! have been polled once more, at a limited rate, highest priority first. Batch tasks are waited for
//! longer. If too large a share of machines falls silent at once, nothing is evicted: the cause is
//! more likely our network. Source: Borg (EuroSys '15) §3.3 and §4.

use std::collections::BTreeMap;

use cell::MachineId;
use cell::live::{EvictCause, Health, JobRecord, Op, Phase, State, Timestamp};

use crate::drain::drained_tasks;
use crate::{Core, Output};

/// Time between two rounds, in milliseconds.
const EVERY_MS: u64 = 500;

/// Maximum number of tasks evicted in one round, whatever the rate allows.
const EVICTION_COUNT_MAX: usize = 2_000;

/// Number of machines that a new leader connects to in about a second, by `scripts/measure/reconnect.sh`.
const CONNECTED_PER_SECOND: u64 = 1_000;

/// Steady time at which this leader last heard each machine.
#[derive(Debug)]
pub(crate) struct Contacts {
    heard_at: Vec<u64>,
    /// Whether the machine was heard since this leader took over. Only then is it certain to be up.
    is_heard: Vec<bool>,
    /// The times at which silences have recently ended, by the times at which they began.
    returns: BTreeMap<u64, u64>,
}

impl Contacts {
    /// Creates the contacts of a new leader, which gives every machine the full time to be heard. That time begins
    /// when the leader can have connected to all: the last ones of a large cell are silent only because it has not.
    pub(crate) fn new(machine_count: usize) -> Self {
        let connected = machine_count as u64 / CONNECTED_PER_SECOND * 1_000;
        Self {
            heard_at: vec![connected; machine_count],
            is_heard: vec![false; machine_count],
            returns: BTreeMap::new(),
        }
    }

    pub(crate) fn grow(&mut self, now: u64, machine_count: usize) {
        self.heard_at.resize(machine_count, now);
        self.is_heard.resize(machine_count, false);
    }

    pub(crate) fn heard(&mut self, machine: MachineId, now: u64, silent_after_ms: u64) {
        if let Some(at) = self.heard_at.get_mut(machine.index()) {
            if now.saturating_sub(*at) > silent_after_ms {
                self.returns.insert(*at, now);
            }
            let was_heard = std::mem::replace(&mut self.is_heard[machine.index()], true);
            *at = if was_heard { (*at).max(now) } else { now };
        }
    }

    /// Returns whether a gang has a task on a machine that is marked as down, but has just been heard or is about to be.
    pub(crate) fn is_gang_returning(&self, state: &State, job: &JobRecord, now: u64) -> bool {
        let silent_after_ms = state.settings().silent_after_ms;
        let is_returning = |machine: MachineId| {
            let is_heard = self.is_heard[machine.index()]
                && now.saturating_sub(self.heard_at[machine.index()]) <= silent_after_ms;
            state.machine_at(machine).is_down()
                && (is_heard || self.is_expected_back(machine, silent_after_ms))
        };
        let mut places = job.tasks.iter().filter_map(|task| task.phase.place());
        state.rules() >= 6 && job.spec.run.gang && places.any(|place| is_returning(place.machine))
    }

    /// Returns whether a machine fell silent together with one that has just come back. Both were then probably behind the same
    /// broken switch.
    fn is_expected_back(&self, machine: MachineId, silent_after_ms: u64) -> bool {
        let since = self.heard_at[machine.index()];
        let together =
            since.saturating_sub(silent_after_ms)..=since.saturating_add(silent_after_ms);
        self.returns.range(together).next().is_some()
    }
}

impl Core {
    pub(crate) fn health_round(&mut self, now: Timestamp, out: &mut Vec<Output>) {
        let Some(leader) = &mut self.leader else { return };
        if now.since_ms(leader.rounds.health) < EVERY_MS {
            return;
        }
        leader.rounds.health = now;
        let silent_after = self.state.settings().silent_after_ms;
        let steady_ms = leader.clock.steady_ms();
        leader
            .contacts
            .returns
            .retain(|_, back_at| steady_ms.saturating_sub(*back_at) <= silent_after);
        let silence_of =
            |id: MachineId| steady_ms.saturating_sub(leader.contacts.heard_at[id.index()]);
        let mut changed = Vec::new();
        for (id, machine) in self.state.machines() {
            if machine.is_removed {
                continue;
            }
            let is_silent = silence_of(id) > silent_after;
            let is_heard = leader.contacts.is_heard[id.index()] && !is_silent;
            match machine.health {
                Health::Up if is_silent => changed.push((id, false)),
                Health::Unknown | Health::Down { .. } if is_heard => changed.push((id, true)),
                Health::Up | Health::Unknown | Health::Down { .. } => {}
            }
        }
        let is_expected_back = |id| leader.contacts.is_expected_back(id, silent_after);
        let lost = lost_tasks(&self.state, now, silence_of, is_expected_back);
        if !changed.is_empty() {
            self.propose(now, Op::Health { machines: changed }, out);
        }
        if !lost.is_empty() {
            self.propose(now, Op::Evict { tasks: lost, cause: EvictCause::MachineLost }, out);
        }
        let drained = drained_tasks(&self.state, now);
        if !drained.is_empty() {
            self.propose(now, Op::Evict { tasks: drained, cause: EvictCause::MachineDrained }, out);
        }
    }
}

/// Returns the tasks to evict now because their machines are down, the most important first.
///
/// `silence_of` is the steady time for which the leader has not heard a machine. The times in the log are not enough for the
/// long wait of batch tasks, because they include jumps of clocks, and times without a leader.
pub(crate) fn lost_tasks(
    state: &State,
    now: Timestamp,
    silence_of: impl Fn(MachineId) -> u64,
    is_expected_back: impl Fn(MachineId) -> bool,
) -> Vec<(cell::borglet::TaskKey, cell::borglet::Incarnation)> {
    let allowed = (state.evictions_allowed(now) as usize).min(EVICTION_COUNT_MAX);
    if state.is_mass_loss() || allowed == 0 || state.machine_counts().1 == 0 {
        return Vec::new();
    }
    let mut lost = Vec::new();
    for (machine_id, machine) in state.machines().filter(|&(id, _)| state.is_given_up(id, now)) {
        let extra_silence_ms =
            silence_of(machine_id).saturating_sub(state.settings().silent_after_ms);
        for &(incarnation, id) in machine.tasks() {
            // Tasks inside an alloc are evicted together with the alloc. Those that belong to the machine
            // could run nowhere else.
            let is_inside = state.cell().job(id.job).alloc_set.is_some();
            let is_free = state.home(id).is_none();
            let is_over =
                state.is_task_given_up(id, now) && extra_silence_ms >= state.extra_silence_ms(id);
            if matches!(state.record(id).phase, Phase::Running { .. })
                && !is_inside
                && is_free
                && is_over
                && !(is_expected_back(machine_id) && state.is_waited_for(id))
                && !state.is_gang_better_left(id)
            {
                let priority = state.cell().job(id.job).priority;
                lost.push((std::cmp::Reverse(priority), incarnation, state.key(id)));
            }
        }
    }
    lost.sort_unstable();
    lost.truncate(allowed);
    lost.into_iter().map(|(_, incarnation, key)| (key, incarnation)).collect()
}
