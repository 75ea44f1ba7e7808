//! The work of a replay: a recorded history, or a synthetic one that is drawn from a recording.

use std::sync::Arc;

use anyhow::{Context, bail};
use replay::steady::Steady;
use replay::synthetic::{Spec, Synthetic};
use replay::what_if::{self, Factor};
use replay::{
    Options, Paused, Report, Stretches, Unbalanced, Watch, Whole, replay_autoscaled,
    replay_in_stretches,
};
use traces::ReadOptions;
use traces::history::{History, HistoryOptions};

/// Simulated time between the pauses of a recorded history.
const PAUSE_EVERY_US: u64 = 3_600_000_000;

/// The work of a replay.
#[derive(Clone, Debug)]
pub struct Work {
    /// The recording.
    pub recording: History,
    synthetic: Option<Spec>,
    /// The steady cell that `recording` is, with the recording that it was drawn from.
    steady: Option<(Steady, Arc<History>)>,
    until_us: u64,
}

impl Work {
    /// Takes a recording as it is, or as what a synthetic trace is drawn from.
    #[must_use]
    pub fn new(recording: History, synthetic: Option<Spec>) -> Self {
        Self { recording, synthetic, steady: None, until_us: u64::MAX }
    }

    /// Reads the work that a trace's name stands for.
    ///
    /// # Errors
    /// If the trace cannot be read, does not say when its tasks came, or has a wrong name.
    pub fn read(trace: &str, options: ReadOptions, of: HistoryOptions) -> anyhow::Result<Self> {
        if trace.starts_with(Steady::PREFIX) {
            let steady: Steady = trace.parse().map_err(anyhow::Error::msg)?;
            let from = traces::history(&steady.from, options, HistoryOptions::default())
                .context(trace.to_owned())?;
            let recording = steady.history(&from, of.until_us);
            if recording.lives.is_empty() {
                bail!(
                    "{trace}: nothing runs at the beginning of {}, from which it is drawn",
                    steady.from
                );
            }
            return Ok(Self {
                steady: Some((steady, Arc::new(from))),
                ..Self::new(recording, None)
            });
        }
        if !trace.starts_with(Spec::PREFIX) {
            let recording = traces::history(trace, options, of)?;
            return Ok(Self::new(recording, None));
        }
        let spec: Spec = trace.parse()?;
        let whole = HistoryOptions { until_us: u64::MAX, ..of };
        let recording = traces::history(&spec.from, options, whole).context(trace.to_owned())?;
        if recording.end_us <= recording.begin_us {
            bail!("{trace}: nothing happens in {}, from which it is drawn", spec.from);
        }
        Ok(Self { until_us: of.until_us, ..Self::new(recording, Some(spec)) })
    }

    /// Returns when the work begins and ends on the trace's clock, in microseconds.
    #[must_use]
    pub fn window_us(&self) -> (u64, u64) {
        let History { begin_us, end_us, .. } = self.recording;
        let end_us = match &self.synthetic {
            Some(spec) => begin_us.saturating_add(spec.duration_us),
            None => end_us,
        };
        (begin_us, end_us.min(self.until_us))
    }

    /// Draws other jobs of the same kind, as many as arrived.
    pub fn draw_jobs(&mut self, seed: u64) {
        if let Some((steady, from)) = &mut self.steady {
            steady.seed = scheduler::mix(steady.seed) ^ seed;
            self.recording = steady.history(from, self.recording.end_us);
            return;
        }
        match &mut self.synthetic {
            Some(spec) => spec.seed = scheduler::mix(spec.seed) ^ seed,
            None => what_if::draw_jobs(&mut self.recording, seed),
        }
    }

    /// Changes the work that arrives to `factor` times as much.
    pub fn change_load(&mut self, factor: Factor, seed: u64) {
        match &mut self.synthetic {
            Some(spec) => spec.load *= factor.value(),
            None => what_if::change_load(&mut self.recording, factor, seed),
        }
    }

    /// Replays the work under a policy. With `pauses`, the observer now and then gets a state from
    /// which the replay can go on, as `paused`. A replay under the autoscaler has no such states, and begins anew.
    ///
    /// # Errors
    /// If tasks were lost or counted twice, which would be an error of this program.
    pub fn replay(
        &self,
        options: &Options,
        watch: &mut dyn Watch,
        pauses: bool,
        paused: Option<Paused>,
    ) -> Result<Report, Unbalanced> {
        if options.autoscaling.is_some() {
            let (mut first, mut second) =
                (self.stretches(false, None), self.stretches(false, None));
            return replay_autoscaled([first.as_mut(), second.as_mut()], options, watch);
        }
        let mut stretches = self.stretches(pauses, paused.as_ref());
        replay_in_stretches(stretches.as_mut(), options, watch, paused)
    }

    /// Returns the work in stretches, from the beginning or from a pause.
    #[must_use]
    pub fn stretches(&self, pauses: bool, paused: Option<&Paused>) -> Box<dyn Stretches + '_> {
        let Some(spec) = &self.synthetic else {
            let pause_every_us = pauses.then_some(PAUSE_EVERY_US);
            return Box::new(Whole { history: &self.recording, pause_every_us });
        };
        let mut synthetic = Synthetic::new(self.recording.clone(), spec);
        synthetic.end_at(self.until_us);
        if let Some(paused) = paused {
            synthetic.go_to(paused);
        }
        Box::new(synthetic)
    }
}
