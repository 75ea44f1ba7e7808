//! The warnings of a report that no controller gives.

use super::unplaceable::Unplaceable;
use crate::fewest::deciding_task_warning;
use crate::kernel::Kernel;
use crate::kernel::tasks::Phase;
use crate::offered_load::machine_count;
use crate::options::NeverRan;
use crate::report::Report;

pub(super) fn warnings(kernel: &Kernel<'_, '_>, report: &Report) -> Vec<String> {
    let mut warnings = about_settings(kernel);
    warnings.extend(about_oracle(kernel, report));
    warnings.extend(about_tasks(kernel, report));
    warnings.extend(about_deciding_task(kernel));
    if !kernel.books.keeps_ledger && !kernel.setup.options.is_unlimited {
        warnings.push(
            "the checkpoint has no past of jobs and machines, so their metrics are missing"
                .to_owned(),
        );
    }
    warnings
}

fn about_deciding_task(kernel: &Kernel<'_, '_>) -> Option<String> {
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
    Some(deciding_task_warning(&kernel.tasks.name(number), machine_count(kernel.setup.history)))
}

fn about_settings(kernel: &Kernel<'_, '_>) -> Vec<String> {
    let setup = &kernel.setup;
    let mut warnings = Vec::new();
    if let Some(hook) = setup.hook(&["provision"]).filter(|_| !kernel.machines.has_market()) {
        warnings.push(format!("{hook} is not called: it needs machines for rent, from --catalogue or max= in --cluster"));
    }
    if let Some([(before_us, _), (last_us, _)]) =
        setup.scenario.carbon.as_ref().and_then(|series| series.0.last_chunk())
        && last_us + (last_us - before_us) < kernel.now_us
    {
        warnings
            .push("the replay outlasts the series of carbon, whose last value holds on".to_owned());
    }
    if kernel.now_us <= kernel.clock().warm_us && setup.options.warm_up_us > 0 {
        warnings.push(
            "the replay ended within the warm-up, so nothing counts: shorten --warm-up".to_owned(),
        );
    }
    if let Some(hook) = setup.hook(&["admit"]).filter(|_| kernel.session.unadmitted_count() > 0) {
        warnings.push(format!("{hook} still held tasks back at the end"));
    }
    warnings
}

fn about_oracle(kernel: &Kernel<'_, '_>, report: &Report) -> Option<String> {
    if let Some(noise) = kernel.setup.hooks.and_then(|hooks| hooks.noise()) {
        let noise = if noise > 0.0 {
            format!(", with log-normal noise of σ = {noise}")
        } else {
            String::new()
        };
        return Some(format!("{} is an oracle: it saw the true run times{noise}", report.policy));
    }
    let jobs = if kernel.setup.scenario.queueing.is_oracle {
        ""
    } else {
        " of jobs without a requested time"
    };
    report
        .oracle
        .then(|| format!("{} is an oracle here: it saw the true run times{jobs}", report.queue))
}

fn about_tasks(kernel: &Kernel<'_, '_>, report: &Report) -> Vec<String> {
    let setup = &kernel.setup;
    let tasks = |count| format!("{count} task{}", if count == 1 { "" } else { "s" });
    let mut warnings = Vec::new();

    if report.placed_by_policy < 0.5 && report.allocation.cpu > 0.0 && !setup.scenario.is_recorded {
        warnings.push(format!(
            "the policy placed only {:.1} % of the running CPU, so the metrics say little about it; \
             with --start empty it places all but pinned tasks",
            report.placed_by_policy * 100.0
        ));
    }

    if report.tasks.waiting > 0 {
        let hint = if setup.scenario.drains || setup.scenario.is_recorded {
            ""
        } else {
            "; --drain runs on"
        };
        let waiting = tasks(report.tasks.waiting);
        warnings
            .push(format!("a queue of {waiting} was left at the end, with censored waits{hint}"));
    }

    let blocked =
        kernel.tasks.iter().filter(|task| task.is_blocked && task.phase() == Phase::Absent);
    let blocked_count: u64 = blocked.map(|task| task.load.count).sum();
    if blocked_count > 0 {
        warnings.push(format!(
            "{} never arrived, because jobs before them have not ended",
            tasks(blocked_count)
        ));
    }

    if setup.options.never_ran == NeverRan::Offer
        && setup.history.holds_never_ran
        && report.tasks.held > 0
    {
        warnings.push(
            "tasks that the first replay held back are not among its events, and cannot be offered"
                .to_owned(),
        );
    }

    let Unplaceable { task_count, names } = &kernel.record.jobs.unplaceable;
    if *task_count > 0 {
        let problem = if setup.history.gangs {
            "the cell is too small for the gangs of"
        } else {
            "no machine fits"
        };
        let more = if *task_count > names.len() as u64 { " and others" } else { "" };
        warnings.push(format!("{problem} {}: {}{more}", tasks(*task_count), names.join(", ")));
    }

    let abandoned_count: u64 =
        kernel.record.collectors.schedulers.0.iter().map(|class| class.abandoned_count).sum();
    if abandoned_count > 0 {
        warnings.push(format!(
            "the schedulers abandoned {abandoned_count} of the jobs, whose tasks wait on"
        ));
    }
    warnings
}
