//! Gives a workload the [fewest machines](replay::fewest) that it needs.

use anyhow::Context;
use replay::fewest::{most_for, probe, search_thoroughly};
use replay::offered_load::resize_cell;
use replay::synthetic::Synthetic;
use replay::{Options, Report};

use super::Work;
use super::load::MACHINES_MAX;
use crate::run::values::ShareArg;

/// Whether a replay of a search had enough machines.
pub(crate) fn is_enough(report: &Report) -> bool {
    report.metrics.rows().iter().any(|it| it.metric.key == "machines" && !it.is_lower_bound)
}

impl Work {
    /// Searches, and keeps the machines that it has found, or the most that it has tried. `is_enough` replays the work on
    /// some. Returns whether they are enough.
    #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "a million")]
    pub(crate) fn take_fewest_machines(
        &mut self,
        options: &Options,
        share: ShareArg,
        mut is_enough: impl FnMut(&Self) -> anyhow::Result<bool>,
    ) -> anyhow::Result<bool> {
        if let Some(spec) = self.synthetic.take() {
            let mut synthetic = Synthetic::new(self.recording.clone(), &spec);
            synthetic.end_at(self.until_us);
            self.recording = synthetic.whole();
        }
        let probe = probe(&self.recording, options, share.value(), MACHINES_MAX as usize)?
            .context("--fewest-machines: no number of these machines has the resources that the tasks ask for")?;
        let on = |count, probe, measures_load| {
            let mut work = Self { measures_load, ..self.clone() };
            resize_cell(&mut work.recording, count, options.seed);
            work.scenario.probe = Some(probe);
            work
        };
        let (most, mut failure) = (most_for(probe.lower_bound()), None);
        let found = search_thoroughly(probe.lower_bound(), most, |count| {
            failure.is_some()
                || is_enough(&on(count, probe, false))
                    .map_err(|it| failure = Some(it))
                    .unwrap_or(true)
        });
        failure.map_or(Ok(()), Err)?;
        *self = on(found.unwrap_or(most), probe.to_the_end(), self.measures_load);
        if found.is_none() {
            self.warnings.push(format!(
                "more than {share} of the demand waits even on {most} machines, where the search ends"
            ));
        }
        Ok(found.is_some())
    }
}
