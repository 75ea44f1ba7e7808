//! What the options of a run mean to the trace: how it is read, and how its workload changes.

use replay::Report;
use replay::priorities::draw_priorities;
use replay::{Options, Watch, what_if};
use scheduler::Policy;
use traces::history::{HistoryOptions, What};
use traces::input::TableOptions;
use traces::memory::Cause;
use traces::reading::MachineForm;
use traces::remarks::take_doubts;
use traces::stream::{Holding, Sizes};
use traces::{ReadOptions, TraceError};
use warnings::{Problem, Warning};

use super::choices::{AveragesEnd, ChildrenName};
use super::defaults::WARM_UP;
use super::values::{FactorArg, TimeArg};
use super::{Edition, Run};

use crate::kube::real;
use crate::policy_files;
use crate::problems::OfOption;
use crate::progress::Display;
use crate::work::Work;

impl Run {
    /// Reads the trace.
    ///
    /// # Errors
    /// If it cannot be read.
    pub fn read(&self) -> anyhow::Result<Work> {
        self.read_as(MachineForm::Complete, Holding::Whole(None))
    }

    /// Does the same for something that needs the whole trace, which an error about memory names.
    pub(crate) fn read_whole(&self, cause: &'static str) -> anyhow::Result<Work> {
        self.read_as(MachineForm::Complete, Holding::Whole(Some(cause)))
    }

    /// Does the same, but leaves a long trace on disk unless an option needs it whole.
    ///
    /// The tasks then have other numbers in each stretch of a replay.
    pub fn read_streamed(&self, sizes: Sizes) -> anyhow::Result<Work> {
        self.read_as(MachineForm::Complete, Holding::Streamed(sizes))
    }

    /// Does the same for one replay that neither saves its state nor writes its workload. A catalogue's spare machines stay
    /// [bare](traces::history::History::bare_rows) unless an option changes the workload.
    pub(crate) fn read_for_one_replay(&self) -> anyhow::Result<Work> {
        let changes = self.load.is_some()
            || self.cells.is_some()
            || self.machines_fail.is_some()
            || self.draw_priorities.is_some()
            || self.spread
            || self.has_service_options()
            || self.has_speeds()
            || !self.band_ratio.is_empty()
            || self.fewest_machines.is_some()
            || self.offered_load().is_some();
        let is_complete = changes || self.autoscaling().is_some() || self.is_recorded();
        self.read_as(
            if is_complete { MachineForm::Complete } else { MachineForm::Bare },
            Holding::Streamed(Sizes::USUAL),
        )
    }

    fn read_as(&self, form: MachineForm, holding: Holding) -> anyhow::Result<Work> {
        let (options, of) = (ReadOptions { lenient: self.lenient }, self.history_options());
        // Usage can stay on disk even if the jobs cannot.
        let sizes = holding.sizes();
        let holding = self
            .option_that_needs_all_jobs()
            .map_or(holding, |option| Holding::Whole(Some(option)));
        let _display = Display::begin("reading the trace");
        let read = |form| {
            let mut work = Work::read_as(&self.trace_name, options, of, form, holding)?;
            (work.edition, work.is_lenient) = (self.edition, self.lenient);
            self.strictness().check_notes(&work.recording.doctor)?;
            anyhow::Ok(work)
        };
        if self.pools() {
            return read(MachineForm::Pooled);
        }
        let work = read(form)?;
        let mut work = self.add_usage(self.add_speeds(work)?, sizes)?;
        self.check_inputs(&work)?;
        work.warnings.extend(take_doubts(&mut work.recording.doctor));
        work.warnings.extend(crate::notes::newer_release(&work.recording.cell));
        Ok(work)
    }

    /// Refuses the guesses and the missing assumptions that the work has noted so far.
    fn check_inputs(&self, work: &Work) -> Result<(), Problem> {
        self.strictness().check_notes(&work.recording.doctor)?;
        self.strictness().check_warnings(&work.warnings)
    }

    /// Refuses the inputs that [`Run::prepare`] would refuse, without preparing the work.
    pub(crate) fn check_ahead(&self, work: &Work, options: &Options) -> anyhow::Result<()> {
        let run = self.settled(work, &options.policy)?;
        run.check_assumptions(work, options)?;
        run.oversized(work).map(drop)
    }

    /// Returns an option that needs the whole trace in memory, if the run has one.
    fn option_that_needs_all_jobs(&self) -> Option<&'static str> {
        let options = [
            self.fewest_machines.and(Some("{--fewest-machines}")),
            self.has_speeds().then_some("{--speeds}"),
            self.autoscaling().and(Some("{--scale} or {--auto-limits}")),
            self.right_size.and(Some("{--right-size}")),
            self.redeploy.and(Some("{--redeploy}")),
        ];
        options.into_iter().flatten().next()
    }

    /// Reads all jobs into memory if an option or the policy needs them, and checks that a replay fits.
    fn hold_if_needed(&self, work: &mut Work, policy: &Policy) -> anyhow::Result<()> {
        // A real kube-scheduler keeps the ids of tasks.
        let needs_all = real::is_named(policy.name()) || policy.abilities().reads_workload;
        work.expect_policy(policy);
        let of_policy = needs_all.then(|| Cause::Policy(policy.name()));
        let splits_jobs = self.schedulers.is_some() && !work.recording.log.terms.is_empty();
        let of_option = self
            .option_that_needs_all_jobs()
            .or(splits_jobs.then_some("{--schedulers} on an export"));
        if let Some(cause) = of_option.map(Cause::Options).or(of_policy) {
            work.hold_whole(cause)?;
        }
        Ok(work.check_memory(1)?)
    }

    /// Returns a text that is the same for runs that [read](Run::read) the same.
    #[must_use]
    pub fn input_key(&self) -> String {
        let speeds: String = self
            .speeds
            .iter()
            .chain(&self.speeds_relative_to)
            .map(|it| format!(" {it:?}"))
            .collect();
        format!(
            "{:?} {} {} {:?} {:?} {}{speeds}",
            self.edition,
            self.lenient,
            self.pools(),
            self.history_options(),
            self.usage_files(),
            self.trace
        )
    }

    pub(super) fn table_options(&self) -> TableOptions {
        self.trace_name.table_options(ReadOptions { lenient: self.lenient })
    }

    /// Warns of parts of `--columns` for a table that this run lacks. That is no error, because other runs of a study may have it.
    fn warn_of_unused_columns(&self, work: &mut Work) {
        let options = self.table_options();
        for (prefix, option, is_given) in [
            ("catalogue.", "catalogue", self.trace_name.options().catalogue.is_some()),
            ("carbon.", "carbon", self.carbon.is_some()),
            ("spot.", "spot-series", self.spot_series.is_some()),
            ("speeds.", "speeds", !self.speeds.is_empty()),
            ("usage.", "usage", !self.usage_files().is_empty()),
        ] {
            if options.mentions(prefix) && !is_given {
                work.warnings.push(Warning::ColumnsWithoutTable {
                    prefix: prefix.to_owned(),
                    option: option.to_owned(),
                });
            }
        }
    }

    pub(crate) fn history_options(&self) -> HistoryOptions {
        let has_own_usage = || traces::usage::size_with_usage(&self.trace).is_some();
        HistoryOptions {
            until_us: self.until_us(),
            follows_parents: self.children == ChildrenName::Follow,
            reads_usage: self.usage_files().is_empty()
                && (self.edition == Edition::Current && has_own_usage()
                    || self.cpu_contention
                    || self.models_usage()
                    || self.autoscaling().is_some()
                    || self.option_that_needs_usage().is_some()),
            is_of_0_6: self.edition == Edition::V0_6,
        }
    }

    /// Returns the time on the trace's clock at which the replay ends.
    pub(crate) fn until_us(&self) -> u64 {
        self.until.map_or(u64::MAX, TimeArg::micros)
    }

    /// Changes the workload and its machines as the options ask, and returns the policy's options for it.
    ///
    /// # Errors
    /// As [`Run::prepare_for`].
    pub fn prepare(&self, work: &mut Work, options: Options) -> anyhow::Result<Options> {
        let run = self.settled(work, &options.policy)?;
        if run.is_recorded() {
            return run.prepare_record(work, options);
        }
        let options = run.prepare_for(work, options)?;
        if let Some(share) = run.fewest_machines {
            work.take_fewest_machines(&options, share, |candidate| {
                run.replay(candidate, &options, &mut ())
            })?;
        }
        Ok(options)
    }

    fn prepare_record(&self, work: &mut Work, mut options: Options) -> anyhow::Result<Options> {
        options.warm_up_us = self.warm_up_time().micros();
        self.check_usage(work)?;
        self.warn_of_missing_usage(work);
        work.follow_record(self.drains())?;
        work.scenario.checks_invariants = self.check_invariants;
        work.scenario.usage_follows_progress = self.usage_follows_progress();
        self.end_averages(work);
        self.until.into_iter().for_each(|until| work.run_until(until.micros()));
        // A recording of any length can be described.
        if self.warm_up_time() == WARM_UP && self.check_window(work, work.window_us()).is_err() {
            options.warm_up_us = 0;
        }
        Ok(options)
    }

    /// Replays prepared work from its beginning. The options may serve any number of replays.
    ///
    /// # Errors
    /// If the replay had to be stopped, or a policy from a file fails.
    pub fn replay(
        &self,
        work: &Work,
        options: &Options,
        watch: &mut dyn Watch,
    ) -> anyhow::Result<Report> {
        if policy_files::is_named(options.policy.name()) {
            return policy_files::replay(self, work, options, watch);
        }
        Ok(work.replay(options, watch, false, None)?)
    }

    /// Does the same as [`Run::prepare`], but leaves the search for the fewest machines to the caller.
    ///
    /// # Errors
    /// If a policy cannot honour an option, the offered load cannot be set, or the warm-up leaves nothing.
    pub fn prepare_for(&self, work: &mut Work, options: Options) -> anyhow::Result<Options> {
        let run = self.settled(work, &options.policy)?;
        let options = run.complete(options, work)?;
        run.change_for(work, &options)?;
        Ok(options)
    }

    fn change_for(&self, work: &mut Work, options: &Options) -> anyhow::Result<()> {
        if !self.allows_bare_machines(&options.policy) {
            work.recording.complete_machines();
        }
        self.check_for(work, options)?;
        self.hold_if_needed(work, &options.policy)?;
        self.leave_out_oversized(work)?;
        self.warn(work);
        self.change(work, options.seed)?;
        self.open_pools(work, options)?;
        self.operate(work, options.seed)?;
        self.right_size(work);
        let as_read = std::mem::replace(&mut work.scenario, self.scenario()?);
        work.scenario.speeds = as_read.speeds;
        work.scenario.usage_for_metrics = as_read.usage_for_metrics;
        work.scenario.has_time_limits =
            self.edition == Edition::Current && work.survey().limited_count > 0;
        work.harm_limits = self.harm_limits();
        self.add_renting(work, options)?;
        self.check_inputs(work)?;
        if self.schedulers.is_some() {
            work.recording.split_beside_gangs();
        }
        if self.spread {
            work.change_history(&mut |history| what_if::spread_jobs(&mut history.cell))?;
        }
        if !self.band_ratio.is_empty() {
            work.has_band_ratios = true;
            let own = |band| self.band_ratio.iter().find(|it| it.band == band);
            let ratio_of = |band| own(band).map_or(self.ratio(), |it| it.ratio);
            work.change_history(&mut |history| {
                what_if::reserve_by_band(&mut history.cell, &ratio_of)
            })?;
        }
        if let Some(load) = self.offered_load() {
            work.set_offered_load(load, options).of_option("offered-load")?;
        }
        if self.fewest_machines.is_none() {
            work.note_offered_load(options)?;
        }
        self.end_averages(work);
        if self.drains() {
            return Ok(());
        }
        self.until.into_iter().for_each(|until| work.run_until(until.micros()));
        self.check_window(work, work.window_us())
    }

    /// Applies `--average-until` to work whose arrivals are final.
    fn end_averages(&self, work: &mut Work) {
        let ends_early = self.average_until == Some(AveragesEnd::Arrivals);
        work.scenario.averages_end_us = ends_early.then(|| self.arrivals_end_us(work));
    }

    /// Whether nothing but a built-in autoscaler and the metrics reads the types and terms of machines.
    fn allows_bare_machines(&self, policy: &Policy) -> bool {
        let is_built_in = !policy.is_own() && !real::is_named(policy.name());
        self.autoscaler.is_some() && is_built_in && !self.spreads_services()
    }

    /// Gives the warnings that follow from the options and the trace. `--recorded` does not call this function.
    fn warn(&self, work: &mut Work) {
        self.warn_of_unused_columns(work);
        self.warn_of_missing_usage(work);
        work.warnings.extend(self.contention_warning(work));
        let has_failures =
            || work.recording.outside.iter().any(|it| matches!(it.what, What::Leave(_)));
        if self.machines_fail.is_some() && !has_failures() {
            work.warnings.push(Warning::NoFailuresToMultiply);
        }
    }

    /// Changes the load, the priorities, the failures and the number of cells.
    pub(crate) fn change(&self, work: &mut Work, seed: u64) -> Result<(), TraceError> {
        if let Some(FactorArg(factor)) = self.load {
            work.change_load(factor, seed)?;
        }
        if let Some(shares) = &self.draw_priorities {
            work.change_history(&mut |history| draw_priorities(history, &shares.0, seed))?;
        }
        if let Some(FactorArg(factor)) = self.machines_fail {
            what_if::change_failures(&mut work.recording, factor, seed);
        }
        if let Some(cell_count) = self.cells.filter(|&count| count > 1) {
            work.change_numbered(&mut |piece| {
                what_if::split_into_cells(&mut piece.history, cell_count, seed)
            })?;
        }
        Ok(())
    }
}
