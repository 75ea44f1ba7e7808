//! The warnings of a report that no controller gives.

use warnings::Warning;

use super::unplaceable::Unplaceable;
use crate::kernel::Kernel;
use crate::kernel::tasks::Phase;
use crate::offered_load::machine_count;
use crate::options::NeverRan;
use crate::report::Report;

pub(super) fn warnings(kernel: &Kernel<'_, '_>, report: &Report) -> Vec<Warning> {
    let mut warnings = about_settings(kernel);
    warnings.extend(about_oracle(kernel, report));
    warnings.extend(about_tasks(kernel, report));
    warnings.extend(about_deciding_task(kernel));
    if !kernel.books.keeps_ledger && !kernel.setup.options.is_unlimited {
        warnings.push(Warning::CheckpointWithoutLedger);
    }
    warnings
}

fn about_deciding_task(kernel: &Kernel<'_, '_>) -> Option<Warning> {
    let probe = kernel.setup.scenario.probe.filter(|probe| probe.seeks_deciding_task)?;
    let number = kernel.tasks.numbers().find(|&number| {
        let task = &kernel.tasks[number];
        let warm_up_us = kernel.clock().warm_us.saturating_sub(task.arrived_us);
        probe.is_decided_by(
            kernel.collectors(),
            task.load,
            task.log.waited_us.saturating_sub(warm_up_us),
        )
    })?;
    Some(Warning::DecidingTask {
        task: kernel.tasks.name(number),
        machine_count: machine_count(kernel.setup.history),
    })
}

fn about_settings(kernel: &Kernel<'_, '_>) -> Vec<Warning> {
    let setup = &kernel.setup;
    let mut warnings = Vec::new();
    if let Some(hook) = setup.hook(&["provision"]).filter(|_| !kernel.machines.has_market()) {
        warnings.push(Warning::HookWithoutMarket { hook: hook.to_owned() });
    }
    if let Some([(before_us, _), (last_us, _)]) =
        setup.scenario.carbon.as_ref().and_then(|series| series.0.last_chunk())
        && last_us + (last_us - before_us) < kernel.now_us
    {
        warnings.push(Warning::CarbonOutlasted);
    }
    if kernel.now_us <= kernel.clock().warm_us && setup.options.warm_up_us > 0 {
        warnings.push(Warning::EndedInWarmUp);
    }
    if let Some(hook) = setup.hook(&["admit"]).filter(|_| kernel.session.unadmitted_count() > 0) {
        warnings.push(Warning::HookHeldTasks { hook: hook.to_owned() });
    }
    warnings
}

fn about_oracle(kernel: &Kernel<'_, '_>, report: &Report) -> Option<Warning> {
    if let Some(noise) = kernel.setup.hooks.and_then(|hooks| hooks.noise()) {
        return Some(Warning::Oracle { policy: report.policy.clone(), noise });
    }
    let sees_all_jobs = kernel.setup.scenario.queueing.is_oracle;
    report.oracle.then(|| Warning::QueueOracle { queue: report.queue.to_string(), sees_all_jobs })
}

fn about_tasks(kernel: &Kernel<'_, '_>, report: &Report) -> Vec<Warning> {
    let setup = &kernel.setup;
    let mut warnings = Vec::new();

    if report.tasks.waiting > 0 {
        let can_drain = !setup.scenario.drains && !setup.scenario.is_recorded;
        warnings.push(Warning::TasksLeftWaiting { count: report.tasks.waiting, can_drain });
    }

    let blocked =
        kernel.tasks.iter().filter(|task| task.is_blocked && task.phase() == Phase::Absent);
    let blocked_count: u64 = blocked.map(|task| task.load.count).sum();
    if blocked_count > 0 {
        warnings.push(Warning::TasksNeverArrived { count: blocked_count });
    }

    if setup.options.never_ran == NeverRan::Offer
        && setup.history.holds_never_ran
        && report.tasks.held > 0
    {
        warnings.push(Warning::HeldTasksMissing);
    }

    let Unplaceable { task_count, names, .. } = &kernel.record.jobs.unplaceable;
    if *task_count > 0 {
        warnings.push(Warning::UnplaceableTasks {
            count: *task_count,
            names: names.clone(),
            has_more: *task_count > names.len() as u64,
            are_gangs: setup.history.gangs,
            left_out_job_count: None,
        });
    }

    let abandoned_count: u64 =
        kernel.record.collectors.schedulers.0.iter().map(|class| class.abandoned_count).sum();
    if abandoned_count > 0 {
        warnings.push(Warning::JobsAbandoned { count: abandoned_count });
    }
    warnings
}
