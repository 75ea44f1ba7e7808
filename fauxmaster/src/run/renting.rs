//! The options about cluster autoscalers, spot machines, power and carbon.

use anyhow::{Context, bail, ensure};
use cell::Machine;
use cell::cost::Terms;
use clap::ValueEnum;
use replay::Options;
use replay::scenario::PowerLoad;
use scheduler::ClusterAutoscaler;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use traces::Doctor;
use traces::input::input_path;
use traces::remarks::Remarks;
use traces::series::SeriesOptions;
use traces::series::carbon::read_carbon;
use traces::series::spot::read_spot_supply;
use warnings::{Problem, Spelling, Warning, problem};

use super::exclusions::Feature;
use super::values::TimeArg;
use super::{Edition, Run};
use crate::problems::OfOption;
use crate::reading::read_input;
use crate::work::Work;

/// A cluster autoscaler.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum AutoscalerName {
    /// For each task that fits nowhere, rent a dedicated machine of the cheapest type that is large enough.
    PerTask,
    /// Like per-task, but rent only after the task has waited for --rent-after.
    WaitThenRent,
    /// A model of Kubernetes' Cluster Autoscaler.
    ClusterAutoscalerStyle,
    /// A model of Karpenter.
    KarpenterStyle,
}

/// A model of power.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum PowerModelName {
    /// Power rises linearly with the higher of the CPU load and the allocated share of GPUs.
    Busier,
    /// Power rises with the square root of that load.
    Sqrt,
    /// Power rises linearly with the CPU load alone.
    Linear,
    /// Power rises linearly with the allocated share of GPUs, if there are any. Only stored runs of release 0.6 have this.
    #[value(skip)]
    Gpu,
}

impl Work {
    /// Returns the name and place of the policy's hook `provision`, if the replay calls it.
    ///
    /// Without machines for rent the hook is not called: a policy for version 0.3 may have a helper method of this name.
    fn provision_hook<'o>(&self, options: &'o Options) -> Option<&'o str> {
        let place = options.policy.hooks()?.first_of(&["provision"])?;
        self.has_machines_for_rent().then_some(place)
    }

    /// The nodes of a Kubernetes recording become rentable when a replay is prepared.
    fn has_machines_for_rent(&self) -> bool {
        self.recording.cell.kube_recording().is_some() || self.has_terms(|terms| terms.is_for_rent)
    }

    /// Whether a replay rents machines, and so has no fixed capacity.
    pub(crate) fn rents(&self, options: &Options) -> bool {
        self.scenario.autoscaler.is_some() || self.provision_hook(options).is_some()
    }

    /// Whether some machine costs money or energy until the replay ends, however little it is used.
    pub(crate) fn has_standing_costs(&self, options: &Options) -> bool {
        let rents = self.rents(options);
        self.distinct_terms().iter().any(|terms| {
            (terms.price.is_some() || terms.power.is_some()) && !(rents && terms.is_for_rent)
        })
    }

    /// Returns the terms of the machines, once for each run of machines with equal terms.
    fn distinct_terms(&self) -> Vec<Terms> {
        let mut distinct = Vec::new();
        for terms in self.recording.machine_models().map(Machine::terms) {
            if distinct.last() != Some(&terms) {
                distinct.push(terms);
            }
        }
        distinct
    }

    fn has_terms(&self, is_so: fn(Terms) -> bool) -> bool {
        self.recording.machine_models().map(Machine::terms).any(is_so)
    }
}

impl Run {
    pub(super) fn cluster_autoscaler(&self) -> anyhow::Result<Option<ClusterAutoscaler>> {
        Ok(Some(match (self.autoscaler, &self.rent_after) {
            (Some(AutoscalerName::WaitThenRent), Some(text)) => {
                let (time, unit) = text.split_once('/').unwrap_or((text, ""));
                let us =
                    time.parse().ok().map(TimeArg::micros).filter(|&us| us <= 31 * 86_400_000_000);
                let found = us.zip(["", "core", "gpu"].iter().position(|it| *it == unit));
                let (us, at) = found.ok_or_else(|| {
                    problem!(
                        BadValue,
                        "{--rent-after=<text>}: write up to 31 days, as 1h, 45m/gpu or 1m/core",
                        text
                    )
                })?;
                ClusterAutoscaler::Dedicated(std::array::from_fn(
                    |it| if it == at { us } else { 0 },
                ))
            }
            (Some(AutoscalerName::WaitThenRent), None) | (_, Some(_)) => {
                bail!(problem!(
                    MissingOption,
                    "{--autoscaler=wait-then-rent} and {--rent-after} need each other"
                ))
            }
            (Some(AutoscalerName::PerTask), None) => ClusterAutoscaler::Dedicated([0; 3]),
            (Some(AutoscalerName::ClusterAutoscalerStyle), None) => ClusterAutoscaler::NodeGroups,
            (Some(AutoscalerName::KarpenterStyle), None) => ClusterAutoscaler::Consolidating,
            (None, None) => return Ok(None),
        }))
    }

    fn carbon_source(&self) -> Option<(&str, Option<&str>)> {
        let whole = self.carbon.as_deref()?;
        let parts = whole.rsplit_once(':').filter(|_| !input_path(whole).exists());
        Some(parts.map_or((whole, None), |(path, column)| (path, Some(column))))
    }

    fn series_options(&self) -> SeriesOptions {
        SeriesOptions { table: self.table_options(), start: self.series_start.clone() }
    }

    /// Says what is odd about the series, before any replay is prepared.
    #[must_use]
    pub fn series_notes(&self, work: &Work) -> Vec<String> {
        let lines = |(doctor, _)| crate::notes::spelled_lines(&doctor, Spelling::CommandLine);
        self.series_remarks(work).flat_map(lines).collect()
    }

    /// Refuses a doubtful series and a missing assumption, before any replay is prepared.
    pub(super) fn check_assumptions(&self, work: &Work, options: &Options) -> anyhow::Result<()> {
        let strictness = self.strictness();
        for (doctor, warnings) in self.series_remarks(work) {
            strictness.check_notes(&doctor)?;
            strictness.check_warnings(&warnings)?;
        }
        Ok(strictness.check_warnings(&self.assumptions(work, options))?)
    }

    /// Reads the series for their notes and warnings. Errors are left to the replays.
    fn series_remarks(&self, work: &Work) -> impl Iterator<Item = (Doctor, Vec<Warning>)> {
        let (history, reading) = (&work.recording, self.series_options());
        let of_carbon = self
            .carbon_source()
            .and_then(|(path, column)| Some(read_carbon(path, column, history, &reading).ok()?.1));
        let of_spot = self
            .spot_series
            .as_ref()
            .and_then(|path| Some(read_spot_supply(path, history, &reading).ok()?.1));
        of_carbon.into_iter().chain(of_spot).map(Remarks::into_parts)
    }

    /// Returns a hash of the files of the series, if there are any.
    pub(super) fn series_sha256(&self) -> anyhow::Result<Option<String>> {
        let mut hash = None;
        for path in
            self.carbon_source().map(|it| it.0).into_iter().chain(self.spot_series.as_deref())
        {
            hash.get_or_insert_with(Sha256::new)
                .update(read_input(path).with_context(|| format!("cannot read {path}"))?);
        }
        Ok(hash.map(|it| it.finalize().iter().map(|byte| format!("{byte:02x}")).collect()))
    }

    /// Refuses options for which no machine has terms.
    pub(super) fn check_renting(&self, options: &Options, work: &Work) -> anyhow::Result<()> {
        let hook = work.provision_hook(options);
        self.exclude_for(options, hook.map(|_| Feature::ProvisionHook))?;
        let renter =
            hook.map(Problem::from).or_else(|| self.autoscaler.map(|_| problem!("{--autoscaler}")));
        match &renter {
            Some(renter) => ensure!(
                work.has_machines_for_rent(),
                problem!(
                    UnfitTrace,
                    "{renter} needs machines for rent: {--catalogue}, or max= in {--cluster}",
                    renter
                )
            ),
            None => ensure!(
                work.has_terms(|it| !it.is_spare) || !work.has_terms(|_| true),
                problem!(
                    MissingOption,
                    "all machines are yet to be rented, which needs {--autoscaler}"
                )
            ),
        }
        let any_hook = options.policy.hooks().and_then(|hooks| hooks.first_of(&["provision"]));
        let idle_hook = any_hook.filter(|_| hook.is_none());
        let warning = idle_hook.map(|hook| Warning::HookWithoutMarket { hook: hook.to_owned() });
        self.strictness().check_warnings(&warning)?;
        ensure!(
            self.spot_rate.is_none() && self.spot_series.is_none()
                || renter.is_some()
                    && (work.has_terms(|it| it.is_spot)
                        || traces::kube::has_spot_nodes(&work.recording)),
            problem!(
                MissingOption,
                "{--spot-rate} and {--spot-series} need {--autoscaler}, and a type with spot=true"
            )
        );
        ensure!(
            self.carbon.is_none()
                && matches!(
                    self.power_model,
                    None | Some(PowerModelName::Busier | PowerModelName::Linear)
                )
                || work.has_terms(|it| it.power.is_some()),
            problem!(
                UnfitTrace,
                "{--carbon} and {--power-model} need machines with idle= and peak="
            )
        );
        ensure!(
            self.series_start.is_none() || self.carbon.is_some() || self.spot_series.is_some(),
            problem!(MissingOption, "{--series-start} needs {--carbon} or {--spot-series}")
        );
        Ok(())
    }

    /// Lets the autoscaler or the hook `provision` rent the nodes of a Kubernetes recording.
    pub(super) fn open_pools(&self, work: &mut Work, options: &Options) -> anyhow::Result<()> {
        let rents = self.autoscaler.is_some() || work.provision_hook(options).is_some();
        if work.recording.cell.kube_recording().is_none() || !rents {
            return Ok(());
        }
        traces::kube::rent_from_pools(&mut work.recording).map_err(anyhow::Error::msg)
    }

    /// Completes the scenario, with the series on the trace's clock.
    #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "a positive time")]
    pub(super) fn add_renting(&self, work: &mut Work, options: &Options) -> anyhow::Result<()> {
        let Work { scenario, recording, warnings, .. } = work;
        scenario.autoscaler = self.cluster_autoscaler()?;
        scenario.has_sqrt_power = self.power_model == Some(PowerModelName::Sqrt);
        scenario.power_load = match self.power_model {
            Some(PowerModelName::Gpu) => PowerLoad::Gpus,
            Some(PowerModelName::Linear) => PowerLoad::Cpu,
            Some(PowerModelName::Sqrt) if self.edition == Edition::V0_6 => PowerLoad::Cpu,
            Some(PowerModelName::Busier | PowerModelName::Sqrt) | None => PowerLoad::Busier,
        };
        scenario.spot_life_us = self
            .spot_rate
            .map(|it| it.0.value())
            .filter(|&it| it > 0.0)
            .map(|it| (3.6e9 / it) as u64);
        let reading = self.series_options();
        if let Some((path, column)) = self.carbon_source() {
            let (series, remarks) =
                read_carbon(path, column, recording, &reading).of_option("carbon")?;
            warnings.extend(remarks.note_in(recording));
            scenario.carbon = Some(series.into());
        }
        if let Some(path) = &self.spot_series {
            let (all, remarks) =
                read_spot_supply(path, recording, &reading).of_option("spot-series")?;
            warnings.extend(remarks.note_in(recording));
            for (name, series) in &all {
                ensure!(
                    series.0.iter().all(|it| it.1.fract() == 0.0),
                    problem!(
                        BadValue,
                        "{--spot-series=<path>}: the column {name:#?} has fractions of machines",
                        path,
                        name
                    )
                );
            }
            scenario.spot_supply = std::sync::Arc::new(all.into_iter().collect());
        }
        let assumptions = self.assumptions(work, options);
        work.warnings.extend(assumptions);
        Ok(())
    }

    /// Returns what a replay has to assume about the machines' terms, because nothing states it.
    fn assumptions(&self, work: &Work, options: &Options) -> Vec<Warning> {
        let rents = self.autoscaler.is_some() || work.provision_hook(options).is_some();
        let has_market = self.spot_rate.is_some() || self.spot_series.is_some();
        let all_terms = work.distinct_terms();
        let has_terms = |is_so: fn(&Terms) -> bool| all_terms.iter().any(is_so);
        let doubts = [
            (!rents && has_terms(|terms| terms.is_spare), Warning::NoAutoscaler),
            (rents && !has_market && has_terms(|terms| terms.is_spot), Warning::NoSpotMarket),
            (
                has_terms(|terms| terms.power.is_some())
                    && has_terms(|terms| terms.power.is_none()),
                Warning::MachinesWithoutPower,
            ),
            (
                has_terms(|terms| terms.price.is_some())
                    && has_terms(|terms| terms.price.is_none()),
                Warning::MachinesWithoutPrice,
            ),
        ];
        doubts.into_iter().filter_map(|(applies, warning)| applies.then_some(warning)).collect()
    }
}
