//! `--speeds`, `--cpu-contention` and `--checkpoint-interval`: their tables, and what has no meaning beside them.

use std::collections::BTreeMap;

use anyhow::{bail, ensure};
use replay::Options;
use replay::speeds::Speeds;
use scheduler::queue::DISCIPLINES;
use sha2::{Digest, Sha256};
use traces::events::original_job;
use traces::remarks::Remarks;
use warnings::{Warning, problem};

use super::choices::AfterEvictionName;
use super::{Run, RunConfig};
use crate::args::AccountingName;
use crate::problems::OfOption;
use crate::work::Work;

impl RunConfig {
    /// Whether the options let a task's run time depend on its place.
    pub(super) fn has_speeds(&self) -> bool {
        !self.speeds.is_empty() || self.cpu_contention
    }
}

impl Run {
    /// Reads the tables as one, with what there is to say about their files.
    fn speed_table(&self) -> anyhow::Result<(Speeds, Vec<Remarks>)> {
        let (mut rows, mut notes) = (BTreeMap::new(), Vec::new());
        for path in &self.speeds {
            notes.push(
                traces::speeds::read(path, &mut rows, &self.table_options()).of_option("speeds")?,
            );
        }
        Ok((Speeds::new(rows)?, notes))
    }

    /// Returns a hash of what the tables say, if there are any.
    pub(super) fn speeds_sha256(&self) -> anyhow::Result<Option<String>> {
        let table = (!self.speeds.is_empty()).then(|| self.speed_table()).transpose()?;
        Ok(table.map(|it| {
            Sha256::digest(it.0.to_string()).iter().map(|byte| format!("{byte:02x}")).collect()
        }))
    }

    pub(super) fn add_speeds(&self, mut work: Work) -> anyhow::Result<Work> {
        if !self.speeds.is_empty() {
            let (table, notes) = self.speed_table()?;
            for remarks in notes {
                work.warnings.extend(remarks.note_in(&mut work.recording));
            }
            if let Some(machine_type) = &self.speeds_relative_to {
                table
                    .measure_work_on(machine_type, &mut work.recording)
                    .of_option("speeds-relative-to")?;
            }
            let known_count = work.warnings.len();
            work.set_speeds(table).of_option("speeds")?;
            let checked = self.strictness().check_warnings(&work.warnings[known_count..]);
            checked.map_err(|cause| {
                problem!("{file}: {cause}", file = self.speeds.join(", "), cause)
            })?;
            work.recording.end_us = work.recording.end_us.min(self.until_us());
        }
        Ok(work)
    }

    pub(super) fn check_checkpoints(&self) -> anyhow::Result<()> {
        let Some(interval) = self.checkpoint_interval else { return Ok(()) };
        ensure!(
            interval.micros() > 0 && self.after_eviction() != AfterEvictionName::Continue,
            problem!(
                BadValue,
                "{--checkpoint-interval} is above 0s, and does not go with {--after-eviction=continue}, which loses no work"
            )
        );
        Ok(())
    }

    /// Refuses what needs speeds without them, and what needs fixed run times with them.
    pub(super) fn check_speeds(&self, options: &Options, work: &Work) -> anyhow::Result<()> {
        let (history, has_table) = (&work.recording, work.scenario.speeds.is_some());
        ensure!(
            self.speeds_relative_to.is_none() || !self.speeds.is_empty(),
            problem!(MissingOption, "{--speeds-relative-to} needs {--speeds}")
        );
        ensure!(
            !work.lacks_speeds(),
            problem!(
                MissingOption,
                "{source}: its work is in steps, which needs {--speeds}",
                source = history.source
            )
        );
        if let Some(place) = options.policy.hooks().and_then(|it| it.first_of(&["resize"])) {
            let is_elastic = history.log.profiles.values().any(|it| it.task_counts.is_some());
            ensure!(
                has_table && is_elastic,
                problem!(
                    MissingOption,
                    "{place} needs {--speeds}, and elastic jobs: {--columns=min-tasks=…,max-tasks=…}",
                    place
                )
            );
        }
        // `sjf` only ranks jobs, for which their work does as well.
        let plans = DISCIPLINES
            .iter()
            .any(|it| it.name == self.queue() && it.reads_times && it.name != "sjf");
        let has_limit =
            |job| history.requested_us.get(&original_job(job)).is_some_and(|&us| us > 0);
        let lacks_limits =
            || !self.has_master_rules() && !history.lives.iter().all(|it| has_limit(it.key.job));
        if plans && (has_table || self.cpu_contention) && (self.oracle || lacks_limits()) {
            bail!(problem!(
                Conflict,
                "{--queue=<queue>} would plan by true run times, which with speeds nobody knows beforehand: give every job a time \
                 limit, without {--oracle}",
                queue = self.queue()
            ));
        }
        Ok(())
    }

    pub(super) fn contention_warning(&self, work: &Work) -> Option<Warning> {
        let is_modelled = self.models_usage() || self.autoscaling().is_some();
        match work.recording.usage {
            _ if !self.cpu_contention || self.right_size.is_some() => None,
            Some(ref usage) if usage.has_curves() => None,
            _ if self.accounting_name() == AccountingName::Limits && !is_modelled => {
                Some(Warning::NoOvercommitment)
            }
            None => Some(Warning::DemandAssumed { is_modelled }),
            Some(_) => None,
        }
    }
}
