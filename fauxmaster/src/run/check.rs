//! Refuses options that would have no effect, that the policy cannot honour, and that the workload cannot give.

use std::time::Duration;

use anyhow::{bail, ensure};
use replay::{Autoscaling, Away, Options};
use scheduler::{Examine, UsageRatio};
use warnings::problem;

use super::choices::{AfterEvictionName, CommitName};
use super::config::DEFAULT;
use super::values::{BandRatioArg, TimeArg};
use super::{Feature, Run, RunConfig, exclude};
use crate::args::AccountingName;
use crate::kube::real;
use crate::problems::OfOption;
use crate::work::Work;

/// The options that the recorded schedule can honour.
const WITH_RECORDED: [&str; 15] = [
    "usage",
    "usage-clock",
    "average-until",
    "check-invariants",
    "ignore-settings",
    "lenient",
    "until",
    "warm-up",
    "sample-every",
    "seed",
    "never-ran",
    "children",
    "no-equivalence",
    "no-cache",
    "no-index",
];

/// Checks that a trace has the decisions of its own scheduler, or is a log that may have them.
///
/// # Errors
/// If it has not.
pub fn check_recorded(trace: &str) -> anyhow::Result<()> {
    let traits = traces::traits(trace);
    ensure!(
        traits.has_decisions || traits.is_job_log,
        "{trace}: the recorded schedule is known only for google-2011-4h, google-2011:DIR and parts of them, for \
         google-2019:DIR, kube-history:FILE, and for logs of jobs with their starts, from their beginning"
    );
    Ok(())
}

impl Run {
    /// Refuses options that exclude each other, or that would have no effect.
    pub(crate) fn check(&self) -> anyhow::Result<()> {
        self.queueing()?;
        // The trace may still choose a discipline.
        if self.queue.is_some() || self.has_master_rules() || self.is_settled {
            self.check_read_by(&[self.queue().to_owned()])?;
        }
        ensure!(
            self.preemption_cost == DEFAULT.preemption_cost
                || self.checkpoint_interval.is_some()
                || self.after_eviction() != AfterEvictionName::Restart,
            problem!(
                MissingOption,
                "{--preemption-cost} needs {--after-eviction=suspend} or `continue`, or {--checkpoint-interval}"
            )
        );
        exclude(&self.features(self.policy_name()))?;
        self.check_accounting()?;
        self.check_schedulers()?;
        self.check_checkpoints()?;
        self.check_usage_options()?;
        self.check_service_options()?;
        self.cluster_autoscaler()?;
        ensure!(
            self.budget == DEFAULT.budget || self.policy_name().ends_with(Options::OPTIMISED),
            problem!(
                MissingOption,
                "{--budget} needs a policy whose name ends in {optimised}",
                optimised = Options::OPTIMISED
            )
        );
        ensure!(
            self.offered_load().is_none_or(|load| load > 0.0),
            problem!(BadValue, "{--offered-load} has to be above 0")
        );
        ensure!(
            self.migration_budget.is_none() || self.migrate.is_some(),
            problem!(MissingOption, "{--migration-budget} needs {--migrate}")
        );
        ensure!(
            self.migrate.is_none_or(|cost| cost.pause.0 <= Duration::from_hours(24)),
            problem!(BadValue, "{--migrate}: a move costs at most 24h")
        );
        for (option, time) in
            [("grace-period", self.grace_period), ("start-delay", self.start_delay)]
        {
            ensure!(
                time.is_none_or(|it| it.0 <= Duration::from_hours(24)),
                problem!(BadValue, "{option:--} is at most 24h", option)
            );
        }
        if self.is_recorded() && !self.is_settled {
            self.check_unchanged()?;
        }
        Ok(())
    }

    pub(super) fn has_fixed_ratios(&self) -> bool {
        self.reclaim.is_none() && self.accounting_name() != AccountingName::Limits
    }

    fn check_accounting(&self) -> anyhow::Result<()> {
        let accounting = self.accounting_name();
        ensure!(
            self.reclaim.is_none() || accounting == AccountingName::Reclaimed,
            problem!(Conflict, "{--reclaim} takes the place of {--accounting}")
        );
        for (at, BandRatioArg { band, .. }) in self.band_ratio.iter().enumerate() {
            ensure!(
                self.band_ratio[..at].iter().all(|it| it.band != *band),
                problem!(BadValue, "{--band-ratio} names {band} twice", band = band.name())
            );
        }
        ensure!(
            self.has_fixed_ratios() || self.ratio() == UsageRatio::GOOGLE_2011_SAMPLE,
            problem!(
                Conflict,
                "{--usage-ratio} has no effect with {--accounting=limits} or {--reclaim}"
            )
        );
        ensure!(
            self.takes_band_ratios() || self.band_ratio.is_empty(),
            problem!(
                MissingOption,
                "{--band-ratio} needs {--accounting=reclaimed}, without {--reclaim}, {--scale} and {--auto-limits}"
            )
        );
        Ok(())
    }

    fn check_schedulers(&self) -> anyhow::Result<()> {
        if self.schedulers.is_none() {
            for (option, is_given) in [
                ("service-decision-time", self.service_decision_time.is_some()),
                ("conflicts", self.conflicts != DEFAULT.conflicts),
                ("commit", self.commit.is_some()),
            ] {
                ensure!(
                    !is_given,
                    problem!(MissingOption, "{option:--} needs {--schedulers}", option)
                );
            }
        }
        Ok(())
    }

    /// Returns the options of the recorded schedule of this trace if no other is given.
    pub(super) fn unchanged(&self) -> RunConfig {
        let (edition, trace) = (self.edition, self.trace.clone());
        let mut plain =
            RunConfig { edition, trace, recorded: true, ..RunConfig::default() }.unchecked().config;
        plain.drain.get_or_insert(false);
        plain
    }

    /// Refuses what the recorded scheduler did not do.
    fn check_unchanged(&self) -> anyhow::Result<()> {
        check_recorded(&self.trace)?;
        let differences = self.differences(&self.unchanged().to_json());
        let traits = self.trace_name.traits();
        let is_log = traits.is_job_log || !traits.has_decisions;
        let is_honoured = |name: &str| {
            WITH_RECORDED.contains(&name) || is_log && ["drain", "per-processor"].contains(&name)
        };
        match differences.iter().find(|(name, _)| !is_honoured(name)) {
            Some((name, _)) => {
                bail!(problem!(Conflict, "{name:--} cannot change the {--recorded} schedule", name))
            }
            None => Ok(()),
        }
    }

    /// Refuses times that leave no sample or no pass.
    pub(super) fn check_times(&self) -> anyhow::Result<()> {
        ensure!(
            self.sample_every.0 >= Duration::from_secs(1),
            problem!(BadValue, "{--sample-every} is below 1s")
        );
        let has_pass = |Away { for_us, every_us }: Away| {
            for_us.saturating_add(self.pass_every.map_or(0, TimeArg::micros)) <= every_us
        };
        ensure!(
            self.master_away.is_none_or(|it| has_pass(it.into())),
            problem!(
                BadValue,
                "{--master-away} leaves no time for a pass: there is one every {--pass-every}"
            )
        );
        Ok(())
    }

    /// Refuses what the policy cannot honour, and what the workload cannot give.
    ///
    /// # Errors
    /// If there is such an option.
    pub fn check_for(&self, work: &Work, options: &Options) -> anyhow::Result<()> {
        let run = self.settled(work, &options.policy)?;
        run.check_policy(options, work)?;
        run.check_workload(work)
    }

    /// Refuses what a policy cannot honour, or cannot on this workload.
    pub(crate) fn check_policy(&self, options: &Options, work: &Work) -> anyhow::Result<()> {
        let (name, has_gangs) = (options.name(), work.recording.gangs);
        let abilities = options.policy.abilities();
        self.exclude_for(options, has_gangs.then_some(Feature::Gangs))?;
        ensure!(
            !(abilities.has_own_sampling
                && matches!(options.policy.examine, Examine::Relaxed { .. })),
            problem!(
                Conflict,
                "{--sample}: {name} samples by percentageOfNodesToScore, which kube:FILE can set",
                name
            )
        );
        ensure!(
            !self.spread || abilities.spreads,
            problem!(
                Conflict,
                "{--spread}, which a {--preset} includes: {name} gives no weight to spreading",
                name
            )
        );
        self.check_renting(options, work)?;
        self.check_speeds(options, work)?;
        real::check_cell(&name, &work.recording.cell)?;
        let hook = options.policy.hooks().and_then(|it| it.first_of(&["reserve", "peak"]));
        if let Some(place) = hook.filter(|_| options.reclaim.is_none()) {
            bail!(problem!(
                MissingOption,
                "{place} needs {--reclaim}, with which reservations follow usage",
                place
            ));
        }
        Ok(())
    }

    /// Refuses what this workload cannot give, as far as that is known without replaying it.
    fn check_workload(&self, work: &Work) -> anyhow::Result<()> {
        self.check_usage(work)?;
        self.check_services(work)?;
        let history = &work.recording;
        ensure!(
            !(history.gangs && self.commit == Some(CommitName::Incremental)),
            problem!(Conflict, "{--commit=incremental}: the gangs of a job log start as a whole")
        );
        let has_racks = || self.racks.is_some() || crate::operations::has_racks(&history.cell);
        ensure!(
            self.gang_rack.is_none() || history.gangs && has_racks(),
            problem!(
                UnfitTrace,
                "{--gang-rack} needs a trace with gangs, whose machines name their racks"
            )
        );
        let weights = self.queueing()?.settings.weights;
        let accounts = if self.queue() == "slurm" { &*history.log.accounts } else { &[] };
        if let Some(name) = weights.keys().find(|it| {
            !history.cell.users.contains(it)
                && !accounts.contains(it)
                && !self.weighted_by_trace().contains(it)
        }) {
            bail!(problem!(
                BadValue,
                "{--weights}: the trace has no user {or_account}{name:#?}",
                or_account = if accounts.is_empty() { "" } else { "or account " },
                name
            ));
        }
        let fair_share_weight = history.log.slurm.as_ref().map_or(0, |it| it.fair_share_weight);
        ensure!(
            self.queue() != "slurm"
                || weights.keys().eq(&self.weighted_by_trace())
                || weights.is_empty()
                || fair_share_weight > 0,
            problem!(
                Conflict,
                "{--weights} has no effect under {--queue=slurm} without a {--slurm-conf} that has PriorityWeightFairshare"
            )
        );
        let changes_clock = self.offered_load().is_some() && work.scales_arrivals();
        let is_cut = !work.is_generated() && history.end_us >= self.until_us();
        ensure!(
            !(is_cut && self.drains() && traces::traits(&history.source).is_google_2011),
            problem!(
                UnfitTrace,
                "{--drain} needs the rows after {--until}, which say when tasks end"
            )
        );
        ensure!(
            !is_cut || self.drains() || !changes_clock,
            problem!(
                UnfitTrace,
                "{--offered-load} changes the clock of a job log: add {--drain=true}, and {--until} chooses its jobs"
            )
        );
        if self.offered_load().is_some() {
            work.check_offered_load(self.initial_state()).of_option("offered-load")?;
        }
        if self.fewest_machines.is_some() {
            work.check_resizable(self.initial_state()).of_option("fewest-machines")?;
        }
        // An offered load changes the length of a job log.
        if self.drains() || changes_clock {
            return self.check_samples(work.window_us());
        }
        self.check_window(work, work.window_until_us(self.until.map(TimeArg::micros)))
    }

    /// Checks that something is left to measure between a beginning and an end on the trace's clock.
    pub(crate) fn check_window(
        &self,
        work: &Work,
        (begin_us, end_us): (u64, u64),
    ) -> anyhow::Result<()> {
        let warm_up = self.warm_up_time();
        ensure!(
            begin_us < end_us,
            problem!(
                BadValue,
                "{source}: nothing happens between its beginning, at {begin}, and {option:--}",
                option = if self.trace_name.options().length.is_some() { "for" } else { "until" },
                source = work.recording.source,
                begin = TimeArg(Duration::from_micros(begin_us))
            )
        );
        ensure!(
            warm_up.micros() < end_us - begin_us,
            problem!(
                WarmUpTooLong,
                "{--warm-up=<warm_up>} leaves out all of the {replayed} that are replayed: shorten it",
                warm_up,
                replayed = TimeArg(Duration::from_secs((end_us - begin_us) / 1_000_000))
            )
        );
        self.check_samples((begin_us, end_us))?;
        let last_window_us = end_us - end_us % Autoscaling::EVERY_US;
        ensure!(
            self.autoscaling().is_none() || last_window_us > begin_us + warm_up.micros(),
            problem!(
                MissingOption,
                "{--scale} and {--auto-limits} need five minutes after {--warm-up=<warm_up>}",
                warm_up
            )
        );
        Ok(())
    }

    /// Checks that the samples of a span of time fit into memory.
    fn check_samples(&self, (begin_us, end_us): (u64, u64)) -> anyhow::Result<()> {
        ensure!(
            end_us.saturating_sub(begin_us) / self.sample_every.micros().max(1) <= 10_000_000,
            problem!(
                TooLarge,
                "{--until} and {--sample-every} ask for more than ten million samples"
            )
        );
        Ok(())
    }
}
