//! Measures the modelled usage of each machine once per window, in a replay in which reclamation does not measure it.

use super::{Action, Controller, Saved, Wake};
use crate::kernel::Kernel;
use crate::kernel::agenda::{Moment, Turn, next_multiple};
use crate::kernel::tasks::Phase;
use crate::kernel::view::{TaskUsage, View};
use crate::usage::WINDOW_US;

struct UsageModel {
    next_us: u64,
}

pub(super) fn make(kernel: &Kernel<'_, '_>, _: Option<&Saved>) -> Option<Box<dyn Controller>> {
    let setup = kernel.setup();
    if !setup.scenario.models_usage || setup.options.reclaim.is_some() || setup.options.is_unlimited
    {
        return None;
    }
    Some(Box::new(UsageModel { next_us: next_multiple(kernel.now_us(), WINDOW_US) }))
}

impl Controller for UsageModel {
    fn wake(&self) -> Wake {
        Wake::At(Moment { time_us: self.next_us, turn: Turn::BeforePass })
    }

    fn act(&mut self, view: &mut View<'_, '_, '_>) -> Action {
        let in_last_window_us = view.now_us() - 1;
        let mut usage = Vec::new();
        for (number, task) in (0..).zip(view.tasks().iter()) {
            let Phase::Running { machine, .. } = task.phase() else { continue };
            let used = view.setup().usage(number, task.limit(), in_last_window_us);
            usage.push(TaskUsage { machine, used });
        }
        view.measure_machines(usage);

        self.next_us = next_multiple(view.now_us(), WINDOW_US);
        Action::last(Vec::new())
    }
}
