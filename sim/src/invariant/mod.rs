//! The invariants, one file each. Those of the cell's state are checked after each log entry, when
//! the first replica applies it; the others check what borglets do, or the end of the run.

pub mod agreement;
pub mod belonging;
pub mod capacity;
pub mod convergence;
pub(crate) mod discarded_work;
pub mod disruption;
pub mod eviction_rate;
pub mod fencing;
pub mod gang;
pub mod incarnation;
pub mod life;
pub mod preemption;
pub mod quota;
pub mod replay;
pub mod restore;
pub mod rights;
pub mod rollout;
pub mod sound;
pub mod survival;

use cell::live::{Applied, Assignment, Entry, ExtendedOp, State};

use crate::Mutations;

/// A log entry and its effects.
#[derive(Debug)]
pub struct Step<'a> {
    /// The entry's index.
    pub index: u64,
    /// The entry; `None` if it has no operations for the cell.
    pub entry: Option<&'a Entry>,
    /// The effects of the entry.
    pub applied: &'a Applied,
    /// Figures from the state before the entry.
    pub before: &'a Totals,
    /// The state after the entry.
    pub state: &'a State,
}

impl Step<'_> {
    /// Iterates over the assignments that the entry asks for, reassignments included.
    pub(crate) fn assignments(&self) -> impl Iterator<Item = Assignment> {
        let commands = self.entry.into_iter().flat_map(|entry| &entry.commands);
        commands.flat_map(|command| match command.op.extended() {
            Some(ExtendedOp::Reassign(tasks)) => tasks.into_iter().map(|it| it.1).collect(),
            Some(_) | None => command.op.assignments().cloned().collect::<Vec<_>>(),
        })
    }
}

/// Figures from the state before an entry.
#[derive(Clone, Copy, Debug, Default)]
pub struct Totals {
    /// Number of machines, and of those that are down.
    pub machines: (u32, u32),
    /// Whether so many machines were down that no task could be evicted from lost ones.
    pub is_mass_loss: bool,
}

/// A condition that must hold after each entry.
pub trait Invariant: std::fmt::Debug {
    /// Returns the condition in words.
    fn name(&self) -> &'static str;

    /// Prepares the check of an entry that is about to be applied to this state.
    fn prepare(&mut self, _entry: &Entry, _state: &State) {}

    /// Checks the condition after an entry.
    ///
    /// # Errors
    /// If the condition does not hold; the text says how.
    fn check(&mut self, step: &Step<'_>) -> Result<(), String>;
}

/// Returns all invariants of the cell's state.
#[must_use]
pub fn all(mutations: &Mutations) -> Vec<Box<dyn Invariant>> {
    vec![
        Box::new(sound::Sound::default()),
        Box::new(capacity::Capacity),
        Box::new(quota::Quota::default()),
        Box::new(preemption::Preemption),
        Box::new(gang::WholeGangs),
        Box::new(disruption::Disruption::default()),
        Box::new(rollout::Rollout::default()),
        Box::new(eviction_rate::EvictionRate::default()),
        Box::new(incarnation::OnePlacement::default()),
        Box::new(life::NoTaskLost::default()),
        Box::new(survival::Survival),
        Box::new(belonging::Belonging::default()),
        Box::new(rights::Rights::default()),
        Box::new(restore::Restore::default()),
        Box::new(replay::Replay::new(mutations.clone())),
    ]
}
