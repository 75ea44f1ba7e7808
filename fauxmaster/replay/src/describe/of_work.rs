//! Describes work that was not recorded with its places, such as a synthetic trace: every task runs as
//! soon as it comes, and nobody is evicted for another.

use std::collections::VecDeque;

use scheduler::{Accounting, Policy};
use traces_model::events::{BEGIN_US, Event, Happened, MachineEvent, machine_events};
use traces_model::history::{Arrival, History};
use traces_model::keys::TimeUs;
use traces_model::kinship::Kinship;

use super::{Description, Observed};
use crate::options::Options;
use crate::{Failure, Scenario, Stretches, Watch, replay_in_stretches};

/// Describes work; `None` if nothing happens after the beginning.
///
/// # Errors
/// As [`crate::replay`].
pub fn describe(work: &mut dyn Stretches, policy: Policy) -> Result<Option<Description>, Failure> {
    let options = Options {
        is_unlimited: true,
        pass_every_us: 0,
        // The samples are not used.
        sample_every_us: 24 * Options::SAMPLE_EVERY_US,
        ..Options::new(policy, Accounting::Limits)
    };
    let mut describer = Describer::default();
    replay_in_stretches(work, &options, &Scenario::default(), &mut describer, None)?;
    let Describer { observed, kinship, began_us, .. } = describer;
    let description = observed.describe(&kinship).map(|of| {
        // Back to the trace's own clock.
        let begin_s = began_us.unwrap_or(BEGIN_US) as f64 / 1e6;
        Description { begin_s, end_s: of.end_s - of.begin_s + begin_s, ..of }
    });
    Ok(description)
}

#[derive(Default)]
struct Describer {
    observed: Observed,
    kinship: Kinship,
    /// Events of machines that are still to come.
    machines: VecDeque<MachineEvent>,
    /// Time at which the work begins.
    began_us: Option<TimeUs>,
}

impl Watch for Describer {
    fn begins(&mut self, history: &History) {
        let is_first = self.began_us.is_none();
        self.began_us.get_or_insert(history.begin_us);
        let events = machine_events(history);
        self.machines.extend(events.into_iter().filter(|event| is_first || event.time > 0));
        self.kinship.extend(&history.kinship);
    }

    fn happened(&mut self, event: Happened, history: &History) {
        let began_us = self.began_us.unwrap_or(BEGIN_US);
        // Figures are about the time since the beginning of Google's trace.
        let moved = |time: TimeUs| if time == 0 { 0 } else { time - began_us + BEGIN_US };
        while let Some(mut machine) =
            self.machines.pop_front_if(|machine| machine.time <= event.time_us)
        {
            machine.time = moved(machine.time);
            self.observed.apply(&Event::Machine(machine));
        }
        // In a job log, time 0 is that of the first arrival.
        let has_arrived = history.lives[event.task as usize].arrival != Arrival::AtBeginning;
        let mut event = event.event(history);
        event.time = moved(event.time).max(if has_arrived { BEGIN_US } else { 0 });
        self.observed.apply(&Event::Task(event));
    }
}
