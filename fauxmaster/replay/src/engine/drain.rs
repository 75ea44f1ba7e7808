//! Decides when a drain is over: when nothing arrives any more, and no finite task runs or can start.

use traces_model::history::What;

use crate::controllers::{Controller, Prospect};
use crate::kernel::Kernel;
use crate::kernel::agenda::{EventKind, ExpectedEvent, Timer};
use crate::kernel::tasks::Phase;

/// The longest time that a drain waits for a start while no finite task runs. Endless tasks that fail again and again could keep
/// the scheduler busy for ever.
const DAY_US: u64 = 86_400_000_000;

/// The longest such time if a hook keeps tasks out of the queue, or if tasks wait for the right time to rent.
const MONTH_US: u64 = 31 * DAY_US;

#[derive(Debug)]
pub(super) struct Drain {
    /// The number of the trace's events after its last submission or kill.
    trailing_event_count: usize,
    /// The latest event of a finite task when the agenda was last searched. No search is needed while it is ahead.
    awaited: Option<ExpectedEvent>,
    /// Since when no finite task has run.
    pub idle_since_us: Option<u64>,
}

impl Drain {
    pub(super) fn new(kernel: &Kernel<'_, '_>) -> Self {
        let trace = kernel.agenda().rest_of_trace().iter().rev();
        let trailing =
            trace.take_while(|event| !matches!(event.what, What::Submit(_) | What::Kill(_)));
        Self { trailing_event_count: trailing.count(), awaited: None, idle_since_us: None }
    }

    pub(super) fn is_over(
        &mut self,
        kernel: &Kernel<'_, '_>,
        controllers: &[Box<dyn Controller>],
    ) -> bool {
        let rest_of_trace = kernel.agenda().rest_of_trace();
        if rest_of_trace.len() > self.trailing_event_count {
            return false;
        }
        if self.awaits_event(kernel) {
            self.idle_since_us = None;
            return false;
        }

        // A waiting task may need a machine that is being repaired.
        if !kernel.machines().repairs_us().is_empty() && kernel.tasks().any_waiting() {
            self.idle_since_us = None;
            return false;
        }

        let idle_us = kernel.now_us() - *self.idle_since_us.get_or_insert(kernel.now_us());
        if !kernel.tasks().any_waiting() {
            return true;
        }
        // A machine may still join in the rest of the trace.
        rest_of_trace.is_empty() && idle_us >= patience_us(kernel, controllers)
    }

    /// Whether the agenda has an event that the drain has to wait for.
    fn awaits_event(&mut self, kernel: &Kernel<'_, '_>) -> bool {
        let now_us = kernel.now_us();
        if self.awaited.is_some_and(|event| event.time_us > now_us && is_awaited(&event, kernel)) {
            return true;
        }

        let agenda = kernel.agenda();
        let due_now = agenda
            .first_expected()
            .filter(|event| event.time_us == now_us && is_awaited(event, kernel));
        let latest = || agenda.expected().filter(|event| is_awaited(event, kernel)).max();
        self.awaited = due_now.or_else(latest).copied();
        self.awaited.is_some()
    }
}

fn is_awaited(event: &ExpectedEvent, kernel: &Kernel<'_, '_>) -> bool {
    let tasks = kernel.tasks();
    let task = &tasks[tasks.number_of_version(event.task)];
    match event.kind {
        EventKind::Kill => task.phase() != Phase::Gone,
        _ if !tasks.is_valid(event) => false,
        EventKind::Submits => true,
        EventKind::Vacated | EventKind::Start if task.log.started_us.is_none() => true,
        EventKind::End | EventKind::Return | EventKind::Vacated | EventKind::Start => {
            kernel.setup().is_finite(event.task)
        }
    }
}

/// Returns for how long an idle cell may wait for the start of a task; 0 if nobody is going to try.
fn patience_us(kernel: &Kernel<'_, '_>, controllers: &[Box<dyn Controller>]) -> u64 {
    let is_scheduler_due = [Timer::Pass, Timer::Decision]
        .into_iter()
        .any(|timer| kernel.agenda().timer(timer).is_some());
    let of_scheduler = if is_scheduler_due { Prospect::Soon } else { Prospect::Nothing };
    // The most patient prospect counts, unless one controller knows that waiting is hopeless.
    match controllers
        .iter()
        .map(|controller| controller.prospect(kernel))
        .fold(of_scheduler, Ord::max)
    {
        Prospect::Nothing | Prospect::Hopeless => 0,
        _ if kernel.setup().scenario.is_recorded => u64::MAX,
        Prospect::Soon if kernel.session().unadmitted_count() == 0 => DAY_US,
        Prospect::Soon | Prospect::Eventually => MONTH_US,
    }
}
