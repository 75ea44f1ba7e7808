//! Gives a workload the [fewest machines](replay::fewest) that it needs.

use cell::Cell;
use replay::fewest::{HarmLimits, clearly_fewer};
use replay::fewest::{Probe, probe, search_thoroughly};
use replay::offered_load::resize_cell;
use replay::synthetic::Synthetic;
use replay::{Options, Report};
use warnings::{Warning, problem};

use super::Work;
use super::load::MACHINES_MAX;
use crate::run::values::ShareArg;

/// Whether a replay of a search had enough machines.
pub(crate) fn is_enough(report: &Report) -> bool {
    report.metrics.rows().iter().any(|it| it.metric.key == "machines" && !it.is_lower_bound)
}

impl Work {
    /// Draws all of a synthetic trace, and measures the demand of which `share` may wait.
    #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "a million")]
    pub(crate) fn measure_demand(
        &mut self,
        options: &Options,
        share: ShareArg,
    ) -> anyhow::Result<Probe> {
        if let Some(spec) = self.synthetic.take() {
            let mut synthetic = Synthetic::new(self.recording.clone(), &spec);
            synthetic.end_at(self.until_us);
            self.recording = synthetic.whole();
        }
        let probe = probe(&self.recording, options, share.value(), MACHINES_MAX as usize)?
            .ok_or_else(|| problem!(
                UnfitTrace,
                "{--fewest-machines}: no number of these machines has the resources that the tasks ask for{lacking}",
                lacking = missing_resource(&self.recording.cell).unwrap_or_default()
            ))?;
        let probe = probe.within(self.harm_limits, &self.recording, options);
        Ok(if self.scenario.usage_follows_progress { probe.with_unbounded_demand() } else { probe })
    }

    /// Returns the work on the machines that a search with this seed tries for a number.
    pub(crate) fn on_machines(&self, count: usize, probe: Probe, seed: u64) -> Self {
        let mut work = self.clone();
        resize_cell(&mut work.recording, count, seed);
        work.even_out_racks();
        work.scenario.probe = Some(probe);
        work
    }

    /// Searches, and keeps the machines that it has found, or the most that it has tried. `replay` replays the work on
    /// some. Returns the number of machines if they are enough.
    pub(crate) fn take_fewest_machines(
        &mut self,
        options: &Options,
        share: ShareArg,
        mut replay: impl FnMut(&Self) -> anyhow::Result<Report>,
    ) -> anyhow::Result<Option<usize>> {
        let probe = self.measure_demand(options, share)?;
        let on = |count, probe, measures_load| Self {
            measures_load,
            ..self.on_machines(count, probe, options.seed)
        };
        let (most, mut failure) = (probe.machines_max(), None);
        let found = search_thoroughly(probe.lower_bound(), most, |count| {
            failure.is_some()
                || replay(&on(count, probe, false))
                    .map(|report| is_enough(&report))
                    .map_err(|it| failure = Some(it))
                    .unwrap_or(true)
        });
        failure.map_or(Ok(()), Err)?;

        let count = found.unwrap_or(most);
        let mut result = on(count, probe.to_the_end(), self.measures_load);
        let limits_harm = self.harm_limits != HarmLimits::default();
        if let Some(fewer) = clearly_fewer(count, probe.lower_bound()).filter(|_| !limits_harm) {
            let report = replay(&on(fewer, probe.seeking_deciding_task(), false))?;
            result.warnings.extend(
                report
                    .warnings
                    .into_iter()
                    .find(|warning| matches!(warning, Warning::DecidingTask { .. })),
            );
        }
        if found.is_none() {
            result.warnings.push(Warning::SearchExhausted {
                tolerance: share.to_string(),
                machine_count: most,
                limits_harm,
            });
        }
        *self = result;
        Ok(found)
    }
}

/// Names a resource that no machine has, with the first task that asks for it.
fn missing_resource(cell: &Cell) -> Option<String> {
    let has_memory = cell.machines.iter().any(|machine| machine.capacity.ram.0 > 0);
    let has_gpus = cell.machines.iter().any(|machine| machine.capacity.gpu_count > 0);
    cell.tasks().find_map(|(id, _, task)| {
        let memory = (task.limit.ram.0 > 0 && !has_memory).then_some("memory");
        let gpus = (task.limit.gpu.count > 0 && !has_gpus).then_some("a GPU");
        Some(format!(": no machine has {}, which {} needs", memory.or(gpus)?, cell.task_name(id)))
    })
}
