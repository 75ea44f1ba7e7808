//! What the options of a run mean to the engine.

use anyhow::{bail, ensure};
use cell::live::estimate::Estimator;
use replay::{
    AfterEviction, Away, BackOff, Commit, Conflicts, Migration, NeverRan, Options, Queueing,
    Scenario, Schedulers, Start,
};
use scheduler::queue::{Rack, discipline_of};
use scheduler::{Accounting, Policy, QueueOrder, Speed};
use warnings::problem;

use super::Run;
use super::choices::{
    AfterEvictionName, CommitName, ConflictsName, InitialState, NeverRanName, RackName,
};
use super::defaults::Edition;
use super::values::TimeArg;
use crate::QueueChoice;
use crate::args::{QueueName, choose_policy};
use crate::kube::real::RealScheduler;
use crate::policy_files;
use crate::problems::OfOption;
use crate::work::Work;

fn micros(time: Option<TimeArg>) -> u64 {
    time.map_or(0, TimeArg::micros)
}

impl Run {
    /// Starts the real kube-scheduler, if the policy names one. Its [policy](RealScheduler::policy) then is a custom one.
    ///
    /// # Errors
    /// If it does not run, is too old, or cannot honour an option.
    pub fn real_scheduler(&self) -> anyhow::Result<Option<RealScheduler>> {
        RealScheduler::named(self.policy_name(), self.sample, true)
    }

    /// Returns the engine's options for the named policy, which may be `NAME+optimizer` or `recorded`, or for a custom one
    /// in its place.
    ///
    /// # Errors
    /// If there is no such policy or a time is out of range.
    pub fn options(&self, custom: Option<Policy>) -> anyhow::Result<Options> {
        let name = self.policy_name();
        match custom {
            // The policy is never asked, and the trace has no reservations.
            None if self.is_recorded() => {
                self.options_of(Policy::by_name("best-fit")?, Accounting::Limits)
            }
            None if policy_files::is_named(name) => {
                self.options(Some(policy_files::policy(name, true)?))
            }
            None => self.options_by(name, |it| choose_policy(it, self.sample, None), self.charge()),
            Some(_) => self.options_of(choose_policy(name, self.sample, custom)?, self.charge()),
        }
    }

    /// Returns the options for a name that may end in `+optimizer`. `find` gets the rest of the name.
    pub(crate) fn options_by(
        &self,
        name: &str,
        find: impl FnOnce(&str) -> anyhow::Result<Policy>,
        accounting: Accounting,
    ) -> anyhow::Result<Options> {
        let base = name.strip_suffix(Options::OPTIMISED);
        let policy = find(base.unwrap_or(name))?;
        let search_steps = base.map(|_| self.budget);
        Ok(Options { search_steps, ..self.options_of(policy, accounting)? })
    }

    pub(crate) fn options_of(
        &self,
        policy: Policy,
        accounting: Accounting,
    ) -> anyhow::Result<Options> {
        self.check_times()?;
        let master = cell::live::Settings::default();
        let options = Options {
            seed: self.seed,
            speed: Speed {
                equivalence: !self.no_equivalence,
                cache: !self.no_cache,
                index: !self.no_index,
            },
            reclaim: self.reclaim.map(|reclaim| Estimator {
                hold_ms: master.reservation_hold_ms,
                margin_permille: reclaim.margin_permille(),
            }),
            pass_every_us: micros(self.pass_every),
            after_eviction: match self.after_eviction() {
                AfterEvictionName::Continue => AfterEviction::Continue,
                AfterEvictionName::Restart => AfterEviction::Restart,
                AfterEvictionName::Suspend => AfterEviction::Suspend,
            },
            never_ran: match self.never_ran {
                NeverRanName::Hold => NeverRan::Hold,
                NeverRanName::Offer => NeverRan::Offer,
            },
            back_off: self.back_off.then_some(BackOff {
                first_us: master.back_off_first_ms * 1000,
                max_us: master.back_off_max_ms * 1000,
            }),
            away: self.master_away.map(Away::from),
            autoscaling: self.autoscaling(),
            warm_up_us: self.warm_up_time().micros(),
            sample_every_us: self.sample_every.micros(),
            ..Options::new(policy, accounting)
        };
        Ok(self.ordered_and_charged(options))
    }

    /// Gives the options of a policy the settings that were not known before the trace was read.
    pub(super) fn complete(&self, mut options: Options, work: &Work) -> anyhow::Result<Options> {
        // On one machine with all processors, a policy would only add its own limits, such as Kubernetes' number of pods.
        if !work.recording.nodes.is_empty() && !options.policy.is_own() {
            options.policy =
                Policy::by_name("borg-hybrid")?.named(options.policy.name().to_owned());
        }
        Ok(self
            .ordered_and_charged(Options { warm_up_us: self.warm_up_time().micros(), ..options }))
    }

    /// Sets the order of the queue, and charges tasks their own reservations if they have any.
    pub(crate) fn ordered_and_charged(&self, mut options: Options) -> Options {
        options.queue = QueueChoice::from(self.order()).for_policy(&options.policy);
        // The master lets users take turns under every built-in policy, and whatever its discipline.
        let has_no_order = self.order().is_none_or(|order| order == QueueName::Policy);
        if self.has_master_rules()
            && !options.policy.is_own()
            && (has_no_order || self.discipline().is_some())
        {
            options.queue = QueueOrder::RoundRobin;
        } else if self.has_master_rules() && has_no_order {
            options.queue = options.policy.order_in_cell();
        }
        if let Some(ordering) = self.ordering() {
            options.policy = options.policy.in_order(ordering);
        }
        if let Some(rule) = self.preemption {
            options.policy = options.policy.with_preemption(rule.into());
        }
        if self.spreads_services() {
            options.policy = options.policy.with_default_spreading();
        }
        if self.reclaim.is_some() || !self.band_ratio.is_empty() {
            options.accounting = Accounting::Recorded;
        }
        options
    }

    pub(super) fn initial_state(&self) -> Start {
        match self.start {
            Some(InitialState::Recorded) | None => Start::Recorded,
            Some(InitialState::Empty) => Start::Empty,
        }
    }

    /// Returns the engine's settings beside its options.
    ///
    /// # Errors
    /// If a setting of the batch queue is wrong.
    pub fn scenario(&self) -> anyhow::Result<Scenario> {
        Ok(Scenario {
            start: self.initial_state(),
            checks_invariants: self.check_invariants,
            is_job_table: self.trace_name.traits().is_job_table,
            drains: self.drains(),
            decision_time: self.decision_time.map(Into::into).unwrap_or_default(),
            has_master_rules: self.has_master_rules(),
            has_rules_6: self.rules == Some(super::choices::RulesName::Master6),
            grace_us: micros(self.grace_period),
            start_delay_us: micros(self.start_delay),
            has_cpu_contention: self.cpu_contention,
            checkpoint_every_us: micros(self.checkpoint_interval).try_into().ok(),
            allows_bursts: self.right_size.is_some(),
            usage_follows_progress: self.usage_follows_progress(),
            models_usage: self.has_usage_model(),
            outages: self.outages(),
            measures_exposure: self.outages().is_some()
                || self.racks.is_some()
                || self.spreads_services(),
            schedulers: self.omega(),
            queueing: self.queueing()?,
            migration: self.migrate.map(|cost| Migration {
                cost_us: cost.pause.micros(),
                restarts: cost.restarts,
                budget: self.migration_budget,
            }),
            is_of_0_6: self.edition == Edition::V0_6,
            ..Scenario::default()
        })
    }

    fn omega(&self) -> Option<Schedulers> {
        let mut schedulers = Schedulers::default();
        schedulers.batch_count = self.schedulers?.0;
        schedulers.service_time = self.service_decision_time.map(Into::into);
        if self.conflicts == ConflictsName::Coarse {
            schedulers.conflicts = Conflicts::Coarse;
        }
        if self.commit == Some(CommitName::AllOrNothing) {
            schedulers.commit = Commit::AllOrNothing;
        }
        Some(schedulers)
    }

    pub(super) fn queueing(&self) -> anyhow::Result<Queueing> {
        let mut queueing = Queueing::default();
        let settings = &mut queueing.settings;
        // In a live cell `fifo` is a discipline, under which single tasks queue with the gangs.
        let is_live_fifo = self.has_master_rules() && self.queue() == "fifo";
        settings.discipline =
            self.discipline().or(is_live_fifo.then_some("fifo")).map(str::to_owned);
        discipline_of(settings).map_err(anyhow::Error::msg).of_option("queue")?;
        for text in &self.weights {
            let parsed =
                text.rsplit_once('=').and_then(|(user, weight)| Some((user, weight.parse().ok()?)));
            let (user, weight) = parsed.ok_or_else(|| {
                problem!(BadValue, "{--weights=<text>}: write USER=N, such as ann=2", text)
            })?;
            ensure!(
                settings.weights.insert(user.to_owned(), weight).is_none(),
                problem!(BadValue, "{--weights} names {user} twice", user)
            );
        }
        settings.half_life_ms = micros(self.half_life) / 1000;
        settings.thresholds_ms = self.thresholds.iter().map(|it| it.micros() / 1000).collect();
        if let Err(error) = settings.check() {
            let option = error.field.trim_end_matches("_ms").replace('_', "-");
            bail!(problem!(BadValue, "{option:--}: {reason}", option, reason = error.problem));
        }
        queueing.takes_turns = self.order() == Some(QueueName::RoundRobin);
        queueing.is_oracle = self.oracle;
        queueing.preemption_us = micros(self.preemption_cost);
        ensure!(
            queueing.preemption_us <= 86_400_000_000,
            problem!(BadValue, "{--preemption-cost} is at most 24h")
        );
        queueing.rack = self.gang_rack.map(|name| match name {
            RackName::Required => Rack::Required,
            RackName::Preferred => Rack::Preferred,
        });
        Ok(queueing)
    }
}
