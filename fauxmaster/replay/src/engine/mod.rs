//! The engine: the one simulation loop. It takes the next entry of the agenda, delivers it to the kernel or to a controller, and
//! has the kernel apply the controller's commands.
//!
//! - `drain`: when a replay that runs on after its trace is over.
//! - `stretches`: the public functions, which run one engine per stretch of a history. `baseline`: the two replays of autoscaling.
//! - `paused`: the state between two stretches. `stored`: that state as earlier versions stored it.

pub mod baseline;
mod drain;
pub(crate) mod paused;
mod stored;
pub mod stretches;

use std::ops::ControlFlow;

use scheduler::PassOptions;
use warnings::{Problem, Warning, problem};

use self::drain::Drain;
use self::paused::Paused;
use crate::controllers::{self, CONTROLLERS, Controller, Refused, Wake};
use crate::failure::Failure;
use crate::kernel::agenda::{Item, Moment, Timer, Turn};
use crate::kernel::view::View;
use crate::kernel::{Kernel, Setup};
use crate::records::seconds;
use crate::report::Report;
use crate::watch::Watch;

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
    /// The controllers whose features the replay has.
    controllers: Vec<Box<dyn Controller>>,
    drain: Drain,
    /// The commands that a controller should not have given. The cell stays valid, because the kernel has refused them.
    mistakes: Option<Refused>,
    /// Why the replay had to be stopped.
    failure: Option<Problem>,
}

impl<'a, 'w> Engine<'a, 'w> {
    /// Begins a replay.
    fn begin(kernel: Kernel<'a, 'w>) -> Self {
        let mut engine = Self::assemble(kernel, None);
        engine.kernel.advance(engine.kernel.now_us());
        engine.run_controllers_that(Wake::AtBeginning);
        engine
    }

    /// Goes on from a pause.
    fn resume(
        setup: Setup<'a>,
        pass_options: &'a PassOptions<'a>,
        watch: &'w mut dyn Watch,
        paused: Paused,
    ) -> Self {
        let kernel = Kernel::resume(setup, pass_options, watch, paused.kernel);
        let mut engine = Self::assemble(kernel, Some(&paused.controllers));
        engine.drain.idle_since_us = paused.idle_since_us;
        engine.mistakes = paused.mistakes;
        engine
    }

    fn assemble(kernel: Kernel<'a, 'w>, saved: Option<&controllers::Saved>) -> Self {
        let controllers = CONTROLLERS.iter().filter_map(|make| make(&kernel, saved)).collect();
        Self { drain: Drain::new(&kernel), kernel, controllers, mistakes: None, failure: None }
    }

    /// Runs up to the end of a stretch. `knows_all_arrivals` says that no later stretch has tasks that this history lacks.
    fn run(&mut self, until_us: u64, knows_all_arrivals: bool) -> End {
        let is_last_stretch = until_us >= self.kernel.setup().history.end_us;
        let drains = self.kernel.setup().scenario.drains && (is_last_stretch || knows_all_arrivals);
        loop {
            self.kernel.settle();
            self.deliver_notices();
            self.set_timers();

            let is_drained = drains && self.drain.is_over(&self.kernel, &self.controllers);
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
                return if self.kernel.violation().is_some() { End::Replay } else { End::Stretch };
            }

            self.kernel.advance_to(&next);
            if self.deliver(next.item).is_break() || self.must_stop(next.item) {
                break;
            }
            if self.kernel.has_new_limits() {
                return End::Limits;
            }
        }

        // A window of measurement that ends with the replay still counts.
        self.run_controllers_that(Wake::At(Moment {
            time_us: self.kernel.now_us(),
            turn: Turn::Last,
        }));
        End::Replay
    }

    /// Lets an item of the agenda happen. To break ends the replay.
    fn deliver(&mut self, item: Item) -> ControlFlow<()> {
        match item {
            Item::Trace(event) => self.kernel.on_trace_event(event),
            Item::Expected(event) => self.kernel.on_expected_event(event),
            Item::Timer(Timer::Decision) => self.kernel.decide()?,
            Item::Timer(Timer::Pass) => {
                let moves_left =
                    self.controllers.iter().map(|controller| controller.moves_left(&self.kernel));
                self.kernel.pass(moves_left.sum());
                self.run_controllers_that(Wake::InEachPass);
                self.kernel.end_pass()?;
            }
            Item::Timer(Timer::Sample) => self.kernel.sample()?,
            Item::Timer(Timer::Controller(position)) => self.run_controller(position),
        }
        ControlFlow::Continue(())
    }

    fn run_controllers_that(&mut self, wake: Wake) {
        self.deliver_notices();
        for position in 0..self.controllers.len() {
            if self.controllers[position].wake() == wake {
                self.run_controller(position);
            }
        }
    }

    /// Lets a controller act until it is done, and applies its commands.
    fn run_controller(&mut self, position: usize) {
        loop {
            let action = self.controllers[position].act(&mut View::new(&mut self.kernel));
            for command in &action.commands {
                if let Err(refusal) = self.kernel.apply(command)
                    && !self.controllers[position].handle_refusal(command, refusal, &self.kernel)
                {
                    let subject = || format!("{command:?} at {} s", seconds(self.kernel.now_us()));
                    Refused::add(&mut self.mistakes, subject, refusal);
                }
                self.deliver_notices();
            }
            if !action.continues {
                return;
            }
        }
    }

    fn deliver_notices(&mut self) {
        while let Some(notice) = self.kernel.next_notice() {
            for controller in &mut self.controllers {
                controller.hear(notice, &self.kernel);
            }
        }
    }

    fn set_timers(&mut self) {
        for (position, controller) in self.controllers.iter().enumerate() {
            let due = if let Wake::At(moment) = controller.wake() { Some(moment) } else { None };
            self.kernel.set_controller_timer(position, due);
        }
    }

    /// Whether the replay makes no progress or has broken an invariant, after a step that delivered this item.
    fn must_stop(&mut self, item: Item) -> bool {
        if let Some(cause) = self.kernel.check_progress(item) {
            let now_s = seconds(self.kernel.now_us());
            self.failure = Some(problem!(
                Stuck,
                "the replay makes no progress at {now_s} s: {cause}",
                now_s,
                cause
            ));
        }
        self.failure.is_some() || self.kernel.violation().is_some()
    }

    fn pause(mut self) -> Paused {
        self.deliver_notices();
        let mut controllers = controllers::Saved::default();
        for controller in &self.controllers {
            controller.save(&mut controllers);
        }
        Paused {
            kernel: self.kernel.save(),
            controllers,
            idle_since_us: self.drain.idle_since_us,
            mistakes: self.mistakes,
            groups: Vec::new(),
            baseline: None,
        }
    }

    /// Ends the replay, and returns its report.
    fn finish(mut self) -> Result<Report, Failure> {
        let mut report = self.kernel.finish()?;
        let of_controllers =
            self.controllers.iter().flat_map(|controller| controller.warnings(&self.kernel));
        report.warnings.splice(..0, of_controllers);

        let mut failure = self.kernel.violation().map(Problem::from).or(self.failure);
        if let Some(Refused { count, first, .. }) = self.mistakes {
            let warning = Warning::CommandsRefused { count, first_refusal: first };
            if self.kernel.setup().scenario.checks_invariants {
                failure.get_or_insert(warning.to_string().into());
            } else {
                report.warnings.push(warning);
            }
        }
        match failure {
            Some(problem) => Err(Failure::Stopped(problem)),
            None => Ok(report),
        }
    }
}
