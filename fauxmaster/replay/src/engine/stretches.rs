//! Replays of histories that come in stretches, because they are too long for the memory, or because
//! the replay is to go on another day.

use scheduler::PassOptions;
use traces_model::history::History;
use traces_model::history::pieces::LargeRequest;
use warnings::Problem;

use super::paused::Paused;
use super::{End, Engine};
use crate::failure::Failure;
use crate::kernel::{Kernel, Setup};
use crate::metrics::collectors::efficiency::Efficiency;
use crate::metrics::packing::LargeTask;
use crate::options::Options;
use crate::report::Report;
use crate::scenario::Scenario;
use crate::watch::Watch;

/// A part of a history.
#[derive(Clone, Copy, Debug)]
pub struct Stretch<'a> {
    /// The history: at least all tasks that are there during the stretch, and what happens to them.
    pub history: &'a History,
    /// Time at which the stretch ends. What happens at this time is part of it.
    pub until_us: u64,
}

/// A history in stretches.
pub trait Stretches {
    /// Returns the next stretch; `None` after the last. The state at the end of the stretch before
    /// gets the numbers that its tasks have in the new one.
    fn next(&mut self, paused: Option<&mut Paused>) -> Option<Stretch<'_>>;

    /// Returns the names of the groups of jobs in the present stretch, if it has some of many only.
    fn groups(&self) -> Vec<[u64; 2]> {
        Vec::new()
    }

    /// Returns the size of a large task, if the first stretch does not stand for all tasks.
    fn large_request(&self) -> Option<LargeRequest> {
        None
    }

    /// Does the same as [`Stretches::next`], and says what is known about later stretches.
    fn next_known(&mut self, paused: Option<&mut Paused>) -> Option<KnownStretch<'_>> {
        Some(KnownStretch { stretch: self.next(paused)?, has_all_arrivals: false, failure: None })
    }
}

/// A stretch, and what is known about the later ones.
#[derive(Clone, Copy, Debug)]
pub struct KnownStretch<'a> {
    /// The stretch.
    pub stretch: Stretch<'a>,
    /// Whether no later stretch has tasks that this one lacks, so that a drain may end in it.
    pub has_all_arrivals: bool,
    /// Why there is no next stretch. This is then the stretch before, and the replay ends where it is.
    pub failure: Option<&'a Problem>,
}

/// A whole history, with a pause after every `pause_every_us`.
#[derive(Clone, Copy, Debug)]
pub struct Whole<'a> {
    /// The history.
    pub history: &'a History,
    /// Time from pause to pause; `None` for none.
    pub pause_every_us: Option<u64>,
}

impl Stretches for Whole<'_> {
    fn next_known(&mut self, paused: Option<&mut Paused>) -> Option<KnownStretch<'_>> {
        Some(KnownStretch { stretch: self.next(paused)?, has_all_arrivals: true, failure: None })
    }

    fn next(&mut self, paused: Option<&mut Paused>) -> Option<Stretch<'_>> {
        let History { begin_us, end_us, .. } = *self.history;
        let now_us = match paused {
            None => begin_us,
            Some(paused) if paused.now_us() < end_us => paused.now_us(),
            Some(_) => return None,
        };
        let until_us = match self.pause_every_us {
            Some(every_us) => begin_us + ((now_us - begin_us) / every_us + 1) * every_us,
            None => end_us,
        };
        Some(Stretch { history: self.history, until_us: until_us.min(end_us) })
    }
}

/// Replays a history under a policy.
///
/// # Errors
/// If the replay loses tasks, makes no progress or breaks an invariant.
pub fn replay(
    history: &History,
    options: &Options,
    watch: &mut dyn Watch,
) -> Result<Report, Failure> {
    let mut whole = Whole { history, pause_every_us: None };
    replay_in_stretches(&mut whole, options, &Scenario::default(), watch, None)
}

/// Replays a history that comes in stretches, in any scenario, from the beginning or from a pause.
///
/// # Errors
/// As [`replay`].
///
/// # Panics
/// If the history has no stretch left, or the options ask for autoscaling.
pub fn replay_in_stretches(
    stretches: &mut dyn Stretches,
    options: &Options,
    scenario: &Scenario,
    watch: &mut dyn Watch,
    paused: Option<Paused>,
) -> Result<Report, Failure> {
    assert!(options.autoscaling.is_none(), "autoscaling needs `replay_autoscaled`");
    let mut replay = Replay::new(stretches, options, scenario, paused);
    loop {
        match replay.go_on(None, watch)? {
            Some((report, _)) => return Ok(report),
            None => replay.paused.iter().for_each(|paused| watch.paused(paused)),
        }
    }
}

/// A replay from stretch to stretch.
pub(super) struct Replay<'s> {
    stretches: &'s mut dyn Stretches,
    options: &'s Options,
    scenario: &'s Scenario,
    pass_options: PassOptions<'static>,
    /// `None` before the first stretch and after the last.
    pub(super) paused: Option<Paused>,
    pub(super) now_us: u64,
}

impl<'s> Replay<'s> {
    pub(super) fn new(
        stretches: &'s mut dyn Stretches,
        options: &'s Options,
        scenario: &'s Scenario,
        paused: Option<Paused>,
    ) -> Self {
        Self { stretches, options, scenario, pass_options: options.of_passes(), paused, now_us: 0 }
    }

    /// Goes through the next stretch, at most up to `end_us`. Returns the results if the replay has ended.
    pub(super) fn go_on(
        &mut self,
        end_us: Option<u64>,
        watch: &mut dyn Watch,
    ) -> Result<Option<(Report, Efficiency)>, Failure> {
        let large_request = self.stretches.large_request();
        let KnownStretch { stretch, has_all_arrivals, failure } =
            self.stretches.next_known(self.paused.as_mut()).expect("the history goes on");
        let original = stretch.history;
        let end_us = end_us.unwrap_or(u64::MAX);
        let until_us = stretch.until_us.min(end_us);
        let large_task = (self.paused.is_none() && !self.options.is_unlimited).then(|| {
            let request = large_request.unwrap_or_else(|| LargeRequest::of(&original.cell));
            LargeTask::of(request, self.options.accounting)
        });
        watch.begins(original);

        // A session borrows its cell, so each change of limits needs a new engine on a changed copy of the history.
        let mut copy =
            self.options.autoscaling.and_then(|rules| rules.limits).map(|_| original.clone());
        let mut watchdog = None;
        loop {
            if let Some((copy, paused)) = copy.as_mut().zip(self.paused.as_ref()) {
                paused.write_limits(copy, original);
            }
            let history = copy.as_ref().unwrap_or(original);
            let setup = Setup::new(history, original, self.options, self.scenario);
            let mut engine = match self.paused.take() {
                None => Engine::begin(Kernel::new(setup, &self.pass_options, watch, large_task)),
                Some(paused) => Engine::resume(setup, &self.pass_options, watch, paused),
            };
            if let Some(watchdog) = watchdog.take() {
                engine.kernel.inherit_watchdog(watchdog);
            }

            engine.failure = failure.cloned();
            let end = if failure.is_some() {
                End::Replay
            } else {
                engine.run(until_us, has_all_arrivals)
            };
            self.now_us = engine.kernel.now_us();
            if end == End::Replay || end == End::Stretch && until_us >= original.end_us.min(end_us)
            {
                let windows = engine.kernel.collectors().efficiency.clone();
                let evictions = engine.kernel.collectors().evictions.clone();
                let report = engine.finish()?;
                let efficiency = windows.efficiency(&report, &evictions);
                return Ok(Some((report, efficiency)));
            }
            watchdog = Some(engine.kernel.watchdog().clone());
            let paused = self.paused.insert(engine.pause());
            if end == End::Stretch {
                paused.groups = self.stretches.groups();
                return Ok(None);
            }
        }
    }
}
