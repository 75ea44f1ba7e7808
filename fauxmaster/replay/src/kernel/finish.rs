//! The end of a replay: when a drain is over, and the report.

use scheduler::{Accounting, Ordering, QueueOrder};
use traces::sample::Pair;

use super::Kernel;
use super::tasks::Phase;
use crate::AfterEviction;
use crate::metrics::event::Event;
use crate::metrics::{Metrics, Source};
use crate::offered_load::OfferedLoad;
use crate::records::seconds;
use crate::report::{self, Allocation, Report, TaskCounts, Unbalanced, ratio};
use crate::scenario::Scenario;
use crate::tally::Integral;

impl Kernel<'_, '_> {
    /// Checks that no task was lost, and makes the report.
    pub(crate) fn finish(&mut self) -> Result<Report, Unbalanced> {
        self.session.flush_events();
        if self.record.points.last().is_none_or(|point| point.time_us < self.now_us) {
            let _ = self.sample();
        }
        let tasks = self.count_tasks()?;
        self.close_all();
        self.follow_up(self.session.unfinished(self.now_us));
        let samples = std::mem::take(&mut self.record.points);
        let report = Report { samples, ..self.report(tasks) };
        let report = Report { warnings: self.warnings(&report), ..report };
        self.emit(Event::Reported(&report.metrics));
        Ok(report)
    }

    /// Makes all views of the collectors.
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "metrics that are counts"
    )]
    fn report(&self, tasks: TaskCounts) -> Report {
        let Self { setup: super::Setup { history, options, scenario, .. }, record, .. } = self;
        let source = Source {
            all: &record.collectors,
            cell: &history.cell,
            log: &history.log,
            is_gpu_cluster: history.is_gpu_cluster(),
            options,
            scenario,
            window_us: self.now_us.saturating_sub(self.warm_us()),
            end_us: self.now_us,
            knows_jobs: self.keeps_ledger,
            knows_machines: self.keeps_ledger && self.setup.knows_machines,
            has_time_limits: self.setup.has_time_limits(),
            has_timer: self.session.timing().is_some(),
            has_speeds: self.setup.speed_classes.is_some(),
            has_autoscaler: self.machines.has_market(),
            is_pool: self.pool.is_some(),
        };
        let (metrics, all) = (Metrics::of(&source), source.all);
        let count = |key| metrics.value(key).map(|it| it as u64);
        let [cpu, memory] =
            ["cpu_allocation", "memory_allocation"].map(|key| metrics.value(key).unwrap_or(0.0));
        let Integral { milli_cpu_us, byte_us, milli_gpu_us, .. } = all.allocation.capacity;
        let accounts =
            [(0, milli_cpu_us), (1, byte_us), (3, milli_gpu_us), (4, milli_cpu_us), (5, byte_us)];
        let ran = all.allocation.ran.0.iter().map(|it| it.milli_cpu_us);
        let charged = accounts.map(|(at, capacity)| ratio(all.allocation.charged_us[at], capacity));
        Report {
            trace: history.source.clone(),
            trace_sha256: history.sha256.clone(),
            policy: if scenario.is_recorded {
                Scenario::RECORDED.to_owned()
            } else {
                options.name()
            },
            accounting: match options.reclaim {
                Some(_) if self.session.reclaims() => "usage",
                Some(_) => Accounting::Limits.name(),
                None => options.accounting.name(),
            },
            usage_ratio: match options.accounting {
                Accounting::Reclaimed(it) | Accounting::RightSized(it) => Some(Pair {
                    cpu: f64::from(it.cpu_permille) / 1e3,
                    memory: f64::from(it.ram_permille) / 1e3,
                }),
                Accounting::Limits | Accounting::Recorded => None,
            },
            start: scenario.start.name(),
            queue: self.queue_name(),
            oracle: record.is_oracle,
            drain: scenario.drains,
            offered_load: options
                .is_unlimited
                .then(|| OfferedLoad::of(charged, &all.allocation.overload)),
            warnings: Vec::new(),
            seed: options.seed,
            begin_s: seconds(record.began_us),
            end_s: seconds(self.now_us),
            warm_up_s: seconds(options.warm_up_us),
            pass_every_s: seconds(options.pass_every_us),
            after_eviction: match options.after_eviction {
                AfterEviction::Continue => "continue",
                AfterEviction::Restart => "restart",
            },
            allocation: Pair { cpu, memory },
            allocation_by_resource: Allocation {
                pair: Pair { cpu, memory },
                gpu: metrics.value("gpu_allocation"),
            },
            charged,
            job_slowdowns: all.jobs.outcomes.iter().map(|job| job.slowdown()).collect(),
            schedule: all.jobs.schedule(),
            placed_by_policy: ratio(all.allocation.placed_milli_cpu_us.0.iter().sum(), ran.sum()),
            bands: report::bands(&source, history),
            memory_shortages: count("memory_shortages"),
            cpu_shortages: count("cpu_shortages"),
            migrations: count("migrations"),
            autoscaling: None,
            samples: Vec::new(),
            metrics,
            tasks,
        }
    }

    fn queue_name(&self) -> &'static str {
        let is_fifo = self.setup.history.gangs
            || self.setup.scenario.queueing.settings.discipline.is_some()
            || self.setup.options.queue == QueueOrder::Fifo
            || self.setup.options.policy.abilities().has_own_queue
                && !self.setup.scenario.has_master_rules;
        if self.setup.scenario.is_recorded {
            Scenario::RECORDED
        } else if self.setup.hooks.is_some_and(|it| it.first_of(&["order", "schedule"]).is_some()) {
            "custom"
        } else if self.setup.options.policy.ordering() == Some(Ordering::LargestFirst) {
            "largest-first"
        } else if is_fifo && !self.setup.scenario.queueing.takes_turns {
            self.setup.discipline.name
        } else {
            "round-robin"
        }
    }

    fn count_tasks(&self) -> Result<TaskCounts, Unbalanced> {
        let (begun, ended) = (self.record.begun_count, self.record.ended_count);
        let mut found = TaskCounts { begun, ended, ..TaskCounts::default() };
        for task in self.tasks.iter() {
            match task.phase() {
                Phase::Absent | Phase::Between | Phase::Gone => {}
                Phase::Held | Phase::Stranded { .. } => found.held += task.load.count,
                Phase::Waiting { .. } | Phase::Starting { .. } => found.waiting += task.load.count,
                Phase::Running { .. } => found.running += task.load.count,
            }
        }
        let is_balanced = begun == ended + found.running + found.waiting + found.held;
        if is_balanced { Ok(found) } else { Err(Unbalanced(found)) }
    }

    fn warnings(&self, report: &Report) -> Vec<String> {
        let mut warnings = Vec::new();
        if let Some(hook) = self.setup.hook(&["provision"]).filter(|_| !self.machines.has_market())
        {
            warnings.push(format!("{hook} is not called: it needs machines for rent, from --catalogue or max= in --cluster"));
        }
        let last_two = self.setup.scenario.carbon.as_ref().and_then(|series| series.0.last_chunk());
        if last_two
            .is_some_and(|[(before_us, _), (last_us, _)]| 2 * last_us - before_us < self.now_us)
        {
            warnings.push(
                "the replay outlasts the series of carbon, whose last value holds on".to_owned(),
            );
        }
        if self.now_us <= self.warm_us() && self.setup.options.warm_up_us > 0 {
            warnings.push(
                "the replay ended within the warm-up, so nothing counts: shorten --warm-up"
                    .to_owned(),
            );
        }
        if let Some(hook) =
            self.setup.hook(&["admit"]).filter(|_| self.session.unadmitted_count() > 0)
        {
            warnings.push(format!("{hook} still held tasks back at the end"));
        }
        if let Some(noise) = self.setup.hooks.and_then(|it| it.noise()) {
            let noise = if noise > 0.0 {
                format!(", with log-normal noise of σ = {noise}")
            } else {
                String::new()
            };
            warnings
                .push(format!("{} is an oracle: it saw the true run times{noise}", report.policy));
        } else if report.oracle {
            let jobs = if self.setup.scenario.queueing.is_oracle {
                ""
            } else {
                " of jobs without a requested time"
            };
            warnings.push(format!(
                "{} is an oracle here: it saw the true run times{jobs}",
                report.queue
            ));
        }
        if report.placed_by_policy < 0.5
            && report.allocation.cpu > 0.0
            && !self.setup.scenario.is_recorded
        {
            warnings.push(format!(
                "the policy placed only {:.1} % of the running CPU, so the metrics say little about it; \
                 with --start empty it places all but pinned tasks",
                report.placed_by_policy * 100.0
            ));
        }
        let tasks = |count| format!("{count} task{}", if count == 1 { "" } else { "s" });
        if report.tasks.waiting > 0 {
            let can_drain = !self.setup.scenario.drains && !self.setup.scenario.is_recorded;
            let hint = if can_drain { "; --drain runs on" } else { "" };
            let waiting = tasks(report.tasks.waiting);
            warnings.push(format!(
                "a queue of {waiting} was left at the end, with censored waits{hint}"
            ));
        }
        let blocked: u64 = self
            .tasks
            .iter()
            .filter(|it| it.is_blocked && it.phase() == Phase::Absent)
            .map(|it| it.load.count)
            .sum();
        if blocked > 0 {
            warnings.push(format!(
                "{} never arrived, because jobs before them have not ended",
                tasks(blocked)
            ));
        }
        let is_offered = self.setup.options.never_ran == crate::NeverRan::Offer;
        if is_offered && self.setup.history.holds_never_ran && report.tasks.held > 0 {
            warnings.push("tasks that the first replay held back are not among its events, and cannot be offered".to_owned());
        }
        if let (count @ 1.., names) = &self.record.jobs.unplaceable {
            let what = if self.setup.history.gangs {
                "the cell is too small for the gangs of"
            } else {
                "no machine fits"
            };
            let more = if *count > names.len() as u64 { " and others" } else { "" };
            warnings.push(format!("{what} {}: {}{more}", tasks(*count), names.join(", ")));
        }
        let abandoned: u64 =
            self.record.collectors.schedulers.0.iter().map(|it| it.abandoned_count).sum();
        if abandoned > 0 {
            warnings.push(format!(
                "the schedulers abandoned {abandoned} of the jobs, whose tasks wait on"
            ));
        }
        if !self.keeps_ledger && !self.setup.options.is_unlimited {
            warnings.push(
                "the checkpoint has no past of jobs and machines, so their metrics are missing"
                    .to_owned(),
            );
        }
        warnings
    }
}
