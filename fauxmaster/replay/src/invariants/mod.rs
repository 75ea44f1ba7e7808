//! The invariants of a replay: what must hold whichever features are combined.
//!
//! The invariants hear the same [events](Event) as the collectors, and never read the engine or the scheduler. From the
//! events and the input they build their own [`Observed`] cell, so a mistake in the engine's books cannot hide itself.
//!
//! To add an invariant, write a file here and add a line to [`Invariants::new`].

#![expect(
    clippy::wildcard_enum_match_arm,
    reason = "a new event is no reason to edit an invariant"
)]

mod bounds;
mod budgets;
mod capacity;
mod completion;
mod gangs;
mod hard_rules;
mod kubernetes;
mod observed;
mod rentals;
#[cfg(test)]
mod tests;
mod work;

pub(crate) use self::observed::Input;
use self::observed::Observed;
use crate::metrics::event::Event;
use crate::records::seconds;

/// The result of a check. The error says what is wrong, and names the task or the machine.
type Verdict = Result<(), String>;

/// A property that every replay has.
trait Invariant {
    /// Returns the name of the invariant in messages and in the manual.
    fn name(&self) -> &'static str;

    /// Checks an event. `cell` already includes the effect of the event.
    fn check(&mut self, event: &Event<'_>, cell: &Observed<'_>) -> Verdict;
}

/// All invariants of one stretch of a replay.
pub(crate) struct Invariants<'a> {
    cell: Observed<'a>,
    all: Vec<Box<dyn Invariant>>,
    first_violation: Option<String>,
}

impl<'a> Invariants<'a> {
    pub(crate) fn new(input: Input<'a>) -> Self {
        let all: Vec<Box<dyn Invariant>> = vec![
            Box::new(capacity::Capacity),
            Box::new(hard_rules::HardRules),
            Box::new(kubernetes::Kubernetes::default()),
            Box::new(gangs::Gangs::default()),
            Box::new(budgets::Budgets::default()),
            Box::new(rentals::Rentals),
            Box::new(work::Work::default()),
            Box::new(completion::Completion),
            Box::new(bounds::Bounds),
        ];
        Self { cell: Observed::new(input), all, first_violation: None }
    }

    /// Checks an event, unless an invariant is already broken.
    pub(crate) fn hear(&mut self, event: &Event<'_>, now_us: u64) {
        if self.first_violation.is_some() {
            return;
        }

        self.cell.follow(event, now_us);
        for invariant in &mut self.all {
            if let Err(problem) = invariant.check(event, &self.cell) {
                self.first_violation = Some(format!(
                    "the replay broke the invariant `{}` at {} s: {problem}",
                    invariant.name(),
                    seconds(now_us)
                ));
                return;
            }
        }
    }

    /// Returns the message about the first event that broke an invariant.
    pub(crate) fn violation(&self) -> Option<&str> {
        self.first_violation.as_deref()
    }
}
