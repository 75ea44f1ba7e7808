//! The options about how services are run: spreading, deployments, and the failures of machines and racks.

use std::time::Duration;

use anyhow::ensure;
use cell::JobId;

use replay::redeploy::redeploy;
use replay::scenario::Outages;
use traces::history::History;
use warnings::{Warning, problem};

use super::defaults::REPAIR_TIME;
use super::values::TimeArg;
use super::{Run, RunConfig};
use crate::operations::{Operations, has_racks};
use crate::problems::OfOption;
use crate::work::Work;

/// The maximum number of failures that a replay is expected to draw.
const FAILURES_MAX: u64 = 100_000_000;

fn services(history: &History) -> impl Iterator<Item = JobId> {
    (0..history.cell.jobs.len()).map(JobId::from_index).filter(|&job| history.is_service(job))
}

impl RunConfig {
    pub(super) fn operations(&self) -> Operations {
        let Self { racks, taint_gpu_nodes, whole_gpus, .. } = *self;
        Operations { racks, spread_services: self.spreads_services(), taint_gpu_nodes, whole_gpus }
    }

    pub(super) fn outages(&self) -> Option<Outages> {
        self.machine_mtbf.or(self.rack_mtbf)?;
        Some(Outages {
            machine_mtbf_us: self.machine_mtbf.map(TimeArg::micros),
            rack_mtbf_us: self.rack_mtbf.map(TimeArg::micros),
            repair_us: self.repair_time.unwrap_or(REPAIR_TIME).micros(),
        })
    }

    /// Whether an option about services or usage reads the attributes of each machine.
    pub(super) fn has_service_options(&self) -> bool {
        self.operations().changes_cell()
            || self.outages().is_some()
            || self.redeploy.is_some()
            || !self.usage.is_empty()
    }
}

impl Run {
    pub(super) fn check_service_options(&self) -> anyhow::Result<()> {
        for (option, time) in [("machine-mtbf", self.machine_mtbf), ("rack-mtbf", self.rack_mtbf)] {
            ensure!(
                time.is_none_or(|time| time.0 >= Duration::from_mins(1)),
                problem!(BadValue, "{option:--} is at least 1m", option)
            );
        }
        if let Some(TimeArg(time)) = self.repair_time {
            ensure!(
                self.outages().is_some(),
                problem!(MissingOption, "{--repair-time} needs {--machine-mtbf} or {--rack-mtbf}")
            );
            ensure!(
                time <= Duration::from_hours(24 * 365),
                problem!(BadValue, "{--repair-time} is at most 365d")
            );
        }
        ensure!(
            self.redeploy.is_none_or(|time| time.0 >= Duration::from_mins(10)),
            problem!(BadValue, "{--redeploy} is at least 10m")
        );
        Ok(())
    }

    pub(super) fn check_services(&self, work: &Work) -> anyhow::Result<()> {
        let history = &work.recording;
        self.operations().check(&history.cell)?;
        ensure!(
            self.rack_mtbf.is_none() || self.racks.is_some() || has_racks(&history.cell),
            problem!(
                UnfitTrace,
                "{--rack-mtbf} needs racks: add {--racks=N}, or a column `rack` to the table of machines"
            )
        );

        let (begin_us, end_us) = work.window_until_us(self.until.map(TimeArg::micros));
        for mtbf in self.machine_mtbf.into_iter().chain(self.rack_mtbf) {
            let per_machine = end_us.saturating_sub(begin_us) / mtbf.micros();
            ensure!(
                per_machine.saturating_mul(history.cell.machines.len() as u64) <= FAILURES_MAX,
                problem!(
                    TooLarge,
                    "{--machine-mtbf} or {--rack-mtbf=<mtbf>} makes more than {failures_max} failures",
                    mtbf,
                    failures_max = FAILURES_MAX
                )
            );
        }

        if self.redeploy.is_some() {
            let is_elastic =
                history.log.profiles.values().any(|profile| profile.task_counts.is_some());
            ensure!(
                self.trace_name.traits().is_job_table
                    && !history.totals().has_dependencies
                    && !is_elastic
                    && self.speeds.is_empty(),
                problem!(
                    UnfitTrace,
                    "{--redeploy} needs a job table without dependencies, elastic jobs and {--speeds}"
                )
            );
        }
        Ok(())
    }

    /// Gives the workload its deployments, and the cell its operators' configuration.
    pub(super) fn operate(&self, work: &mut Work, seed: u64) -> anyhow::Result<()> {
        if self.operations().changes_cell() {
            work.change_history(&mut |history| {
                let services: Vec<JobId> = services(history).collect();
                self.operations().apply(&mut history.cell, &services);
            })?;
            work.rack_count = self.racks;
        }

        if let Some(mean) = self.redeploy {
            let history = &mut work.recording;
            if services(history).next().is_none() {
                work.warnings.push(Warning::NothingToRedeploy);
            }
            redeploy(history, mean.micros(), seed)
                .map_err(anyhow::Error::msg)
                .of_option("redeploy")?;
        }
        Ok(())
    }
}
