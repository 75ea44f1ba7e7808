//! The end of a replay, and its report.

use scheduler::{Accounting, Ordering, QueueOrder};
use traces_model::sample::Pair;

use super::warnings::warnings;
use crate::kernel::tasks::Phase;
use crate::kernel::{Kernel, Setup};
use crate::metrics::collectors::Collectors;
use crate::metrics::event::Event;
use crate::metrics::{Metrics, Source};
use crate::offered_load::OfferedLoad;
use crate::options::AfterEviction;
use crate::records::seconds;
use crate::report::{self, Allocation, Report, TaskCounts, Unbalanced, ratio};
use crate::scenario::Scenario;

impl Kernel<'_, '_> {
    /// Checks that no task was lost, censors what has not ended, and returns the report.
    pub(crate) fn finish(&mut self) -> Result<Report, Unbalanced> {
        self.session.flush_events();
        self.read_usage();
        if self.record.points.last().is_none_or(|point| point.time_us < self.now_us) {
            let _ = self.sample();
        }
        let tasks = count_tasks(self)?;
        self.close_all();
        for machine in self.machines.rented().collect::<Vec<_>>() {
            self.write_rental_row(machine, None);
        }
        self.follow_up(self.session.unfinished(self.now_us));

        let mut report = make_report(self, tasks);
        report.samples = std::mem::take(&mut self.record.points);
        report.warnings = warnings(self, &report);
        self.emit(Event::Reported(&report.metrics));
        Ok(report)
    }
}

fn count_tasks(kernel: &Kernel<'_, '_>) -> Result<TaskCounts, Unbalanced> {
    let mut counts = TaskCounts {
        begun: kernel.record.begun_count,
        ended: kernel.record.ended_count,
        ..TaskCounts::default()
    };
    for task in kernel.tasks.iter() {
        match task.phase() {
            Phase::Absent | Phase::Between | Phase::Gone => {}
            Phase::Held | Phase::Stranded { .. } => counts.held += task.load.count,
            Phase::Waiting { .. } | Phase::Starting { .. } => counts.waiting += task.load.count,
            Phase::Running { .. } => counts.running += task.load.count,
        }
    }
    if counts.begun != counts.ended + counts.running + counts.waiting + counts.held {
        return Err(Unbalanced(counts));
    }
    if !kernel.setup.scenario.is_of_0_6 {
        counts.begun -= kernel.record.requeued_count;
        counts.ended -= kernel.record.requeued_count;
    }
    Ok(counts)
}

fn source_of_metrics<'k>(kernel: &'k Kernel<'_, '_>) -> Source<'k> {
    let setup = &kernel.setup;
    Source {
        all: &kernel.record.collectors,
        cell: &setup.history.cell,
        log: &setup.history.log,
        is_gpu_cluster: setup.history.is_gpu_cluster(),
        scenario: &setup.scenario,
        window_us: kernel.now_us.saturating_sub(kernel.clock().warm_us),
        end_us: kernel.now_us,
        knows_jobs: kernel.books.keeps_ledger,
        knows_machines: kernel.books.keeps_ledger && setup.knows_machines,
        has_time_limits: setup.has_time_limits(),
        has_timer: kernel.session.timing().is_some(),
        has_speeds: setup.speed_classes.is_some(),
        has_autoscaler: kernel.machines.has_market(),
        measures_harm: setup.models_usage()
            || setup.measured_usage().is_some() && setup.knows_machines,
        is_pool: kernel.books.pool.is_some(),
    }
}

/// Returns the report without its samples and warnings.
fn make_report(kernel: &Kernel<'_, '_>, tasks: TaskCounts) -> Report {
    let Setup { history, options, scenario, .. } = &kernel.setup;
    let collectors = &kernel.record.collectors;
    let source = source_of_metrics(kernel);
    let mut metrics = Metrics::of(&source);
    if let Some((all, end_us)) =
        kernel.record.at_end_of_averages.as_deref().zip(scenario.averages_end_us)
    {
        metrics.take_averages_from(&Source {
            all,
            window_us: end_us - kernel.clock().warm_us,
            ..source
        });
    }
    let share = |key| metrics.value(key).unwrap_or(0.0);
    let charged = charged_shares(collectors);
    let placed_milli_cpu_us = collectors.allocation.placed_milli_cpu_us.0.iter().sum();
    let ran_milli_cpu_us = collectors.allocation.ran.0.iter().map(|band| band.milli_cpu_us).sum();

    Report {
        trace: history.source.clone(),
        trace_sha256: history.sha256.clone(),
        policy: if scenario.is_recorded { Scenario::RECORDED.to_owned() } else { options.name() },
        accounting: match options.reclaim {
            Some(_) if kernel.session.reclaims() => "usage",
            Some(_) => Accounting::Limits.name(),
            None => options.accounting.name(),
        },
        usage_ratio: match options.accounting {
            Accounting::Reclaimed(ratio) | Accounting::RightSized(ratio) => Some(Pair {
                cpu: f64::from(ratio.cpu_permille) / 1e3,
                memory: f64::from(ratio.ram_permille) / 1e3,
            }),
            Accounting::Limits | Accounting::Recorded => None,
        },
        start: scenario.start.name(),
        queue: queue_name(&kernel.setup),
        oracle: kernel.record.is_oracle,
        drain: scenario.drains,
        offered_load: options
            .is_unlimited
            .then(|| OfferedLoad::of(charged, &collectors.allocation.overload)),
        warnings: Vec::new(),
        seed: options.seed,
        begin_s: seconds(kernel.began_us()),
        end_s: seconds(kernel.now_us),
        warm_up_s: seconds(options.warm_up_us),
        pass_every_s: seconds(options.pass_every_us),
        after_eviction: match options.after_eviction {
            AfterEviction::Continue => "continue",
            AfterEviction::Restart => "restart",
            AfterEviction::Suspend => "suspend",
        },
        allocation: Allocation {
            cpu: share("cpu_allocation"),
            memory: share("memory_allocation"),
            gpu: metrics.value("gpu_allocation"),
        },
        charged,
        job_slowdowns: collectors.jobs.outcomes.iter().map(|job| job.slowdown()).collect(),
        schedule: collectors.jobs.schedule(),
        placed_by_policy: ratio(placed_milli_cpu_us, ran_milli_cpu_us),
        bands: report::bands(&source),
        autoscaling: None,
        samples: Vec::new(),
        metrics,
        tasks,
    }
}

/// Returns [`Report::charged`].
fn charged_shares(collectors: &Collectors) -> [f64; 5] {
    let capacity = collectors.allocation.capacity;
    let [cpu, memory, _disk, gpu, production_cpu, production_memory] =
        collectors.allocation.charged_us;
    [
        ratio(cpu, capacity.milli_cpu_us),
        ratio(memory, capacity.byte_us),
        ratio(gpu, capacity.milli_gpu_us),
        ratio(production_cpu, capacity.milli_cpu_us),
        ratio(production_memory, capacity.byte_us),
    ]
}

fn queue_name(setup: &Setup<'_>) -> &'static str {
    let Setup { history, options, scenario, .. } = setup;
    let is_fifo = history.gangs
        || scenario.queueing.settings.discipline.is_some()
        || options.queue == QueueOrder::Fifo
        || options.policy.abilities().has_own_queue && !scenario.has_master_rules;
    if scenario.is_recorded {
        Scenario::RECORDED
    } else if setup.hook(&["order", "schedule"]).is_some() {
        "custom"
    } else if options.policy.ordering() == Some(Ordering::LargestFirst) {
        "largest-first"
    } else if is_fifo && !scenario.queueing.takes_turns {
        setup.discipline.name
    } else {
        "round-robin"
    }
}
