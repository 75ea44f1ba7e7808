//! The engine: the one simulation loop. It takes the next entry of the kernel's agenda, and delivers it.

pub(crate) mod baseline;
pub(crate) mod stretches;

use std::ops::ControlFlow;

use crate::kernel::Kernel;
use crate::kernel::agenda::{Item, Timer};

/// Why the engine has stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum End {
    /// Autoscaling has changed limits, so the scheduler needs a new session.
    Limits,
    Stretch,
    /// The whole replay is over: it has drained, it has failed, or the observer says so.
    Replay,
}

/// A replay during one stretch of its history.
struct Engine<'a, 'w> {
    kernel: Kernel<'a, 'w>,
}

impl Engine<'_, '_> {
    /// Runs up to the end of a stretch. `knows_all_arrivals` says that no later stretch has tasks that this history lacks.
    fn run(&mut self, until_us: u64, knows_all_arrivals: bool) -> End {
        let is_last_stretch = until_us >= self.kernel.setup().history.end_us;
        let drains = self.kernel.setup().scenario.drains && (is_last_stretch || knows_all_arrivals);
        self.kernel.start_timers();
        loop {
            self.kernel.settle();

            let is_drained = drains && self.kernel.is_drained();
            // Endless tasks run at least to the end of the history.
            if is_drained && (!self.kernel.tasks().any_running() || self.kernel.now_us() > until_us)
            {
                self.kernel.end_drain();
                break;
            }

            let next = self.kernel.agenda().first().expect("the next sample is always due");
            let may_run_on = drains && is_last_stretch && !is_drained;
            if next.time_us > until_us && !may_run_on {
                self.kernel.advance(until_us);
                return End::Stretch;
            }

            self.kernel.advance_to(&next);
            if self.deliver(next.item).is_break() || self.kernel.must_stop() {
                break;
            }
            if self.kernel.has_new_limits() {
                return End::Limits;
            }
        }
        self.kernel.close_last_window();
        End::Replay
    }

    /// Lets an item of the agenda happen. To break ends the replay.
    fn deliver(&mut self, item: Item) -> ControlFlow<()> {
        match item {
            Item::Trace(event) => self.kernel.on_trace_event(event),
            Item::Expected(event) => self.kernel.on_expected_event(event),
            Item::Timer(Timer::Decision) => self.kernel.decide()?,
            Item::Timer(Timer::Pass) => {
                self.kernel.pass();
                self.kernel.make_room();
                self.kernel.end_pass()?;
            }
            Item::Timer(Timer::Sample) => self.kernel.sample()?,
            Item::Timer(Timer::Controller(position)) => self.kernel.on_timer(position),
        }
        ControlFlow::Continue(())
    }
}
