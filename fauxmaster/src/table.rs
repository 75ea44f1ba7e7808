//! Formats results as tables for people.

use scheduler::Snapshot;
use scheduler::why::{Explanation, InKubernetes};
use terminal::{Table, counted};
use terminal::{grouped, percent, table};

use crate::compact::{CompactRules, MachineOrder};
use crate::kube::check::{CheckReport, PluginResult};
use crate::kube::decisions::{Agreement, DecisionsReport, Difference};
use crate::report::{CompactReport, PackReport};

/// Formats the results of `kube-check`.
#[must_use]
pub fn of_kube_check(report: &CheckReport) -> String {
    let mut plugins = table(["plugin", "pass", "fail", "not run"]);
    let row = |name: &str, result: &PluginResult| {
        [name.to_owned(), grouped(result.passed), grouped(result.failed), grouped(result.not_run)]
    };
    for (name, result) in &report.plugins {
        plugins.add_row(row(name, result));
    }
    let total = report.total();
    plugins.add_row(row("all", &total));
    let mut text = plugins.to_string();
    if total.not_run > 0 {
        text.push_str(
            "\nnot run: cases of the horizontal pod autoscaler, which is not modelled yet",
        );
    }
    for failure in &report.failures {
        text.push_str(&format!("\n{} {}: {}", failure.plugin, failure.id, failure.found));
    }
    text
}

/// Maximum number of differences that are listed one by one.
const DIFFERENCES_LISTED: usize = 20;

/// Formats the results of `kube-decisions`.
#[must_use]
pub fn of_kube_decisions(report: &DecisionsReport) -> String {
    let mut decisions = table(["decision", "agree", "compared"]);
    let mut add = |name: &str, agreement: &Agreement| {
        if agreement.compared > 0 {
            let (agreeing, compared) = (grouped(agreement.agreeing), grouped(agreement.compared));
            decisions.add_row([name.to_owned(), agreeing, compared]);
        }
    };
    add("placed on one of the best nodes", &report.placements);
    add("unschedulable", &report.unschedulable);
    add("failed attempts with the same message", &report.messages);
    add("preempted the same victims", &report.preemptions);
    for (name, agreement) in &report.scores {
        add(&format!("scores of all feasible nodes: {name}"), agreement);
    }
    let mut text = format!(
        "kube-scheduler {}, percentageOfNodesToScore {}: {} pods on {} nodes\n{decisions}",
        report.kube_scheduler,
        report.percentage_of_nodes_to_score,
        grouped(report.pod_count),
        grouped(report.node_count),
    );
    for difference in report.differences.iter().take(DIFFERENCES_LISTED) {
        let Difference { order, pod, found } = difference;
        text.push_str(&format!("\n{order} {pod}: {found}"));
    }
    let more = report.differences.len().saturating_sub(DIFFERENCES_LISTED);
    if more > 0 {
        text.push_str(&format!("\nand {} more", grouped(more)));
    }
    text
}

/// Formats the figures of a packing.
#[must_use]
pub fn of_pack(report: &PackReport) -> String {
    let mut bands = table(["band", "placed", "pending"]);
    for band in cell::Band::ALL.iter().rev() {
        let count = |by_band: &crate::report::ByBand| by_band.get(band.name()).copied();
        let (placed, pending) = (count(&report.placed_by_band), count(&report.pending_by_band));
        if placed.is_some() || pending.is_some() {
            let shown = |count: Option<usize>| grouped(count.unwrap_or(0));
            bands.add_row([band.name().to_owned(), shown(placed), shown(pending)]);
        }
    }
    bands.add_row(["all".to_owned(), grouped(report.placed_count), grouped(report.pending_count)]);
    let mut resources = table(["resource", "allocated", "stranded"]);
    for (name, allocated) in &report.allocation {
        let stranded = report.stranding.get(name).copied().unwrap_or(0.0);
        resources.add_row([(*name).to_owned(), percent(*allocated), percent(stranded)]);
    }
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "a rate to be shown"
    )]
    let rate = grouped(report.decisions_per_second as usize);
    let memory = report.peak_memory_bytes.map(|bytes| format!("{} MiB", bytes >> 20));
    let preempted = match report.preempted_count {
        0 => String::new(),
        count => format!("{} preempted\n", counted(count, "running task")),
    };
    format!(
        "{policy}, by {accounting}: {tasks} on {machines}, seed {seed}\n\
         {bands}\n{resources}\n\
         {preempted}{empty} left empty\n\
         {seconds:.3} s, {rate} decisions per second, peak memory {memory}\n\
         assignment {hash}",
        policy = report.policy,
        accounting = report.accounting,
        tasks = counted(report.task_count, "task"),
        machines = counted(report.machine_count, "machine"),
        seed = report.seed,
        empty = counted(report.machines_empty, "machine"),
        seconds = report.seconds,
        memory = memory.unwrap_or_else(|| "unknown".to_owned()),
        hash = report.assignment_hash,
    )
}

/// Formats the figures of a compaction.
#[must_use]
pub fn of_compact(report: &CompactReport, rules: CompactRules) -> String {
    let mut trials = table(["trial", "machines", "lower bound", "above the bound"]);
    for (index, (&machines, &bound)) in
        report.machines_by_trial.iter().zip(&report.lower_bound_by_trial).enumerate()
    {
        #[expect(clippy::cast_precision_loss, reason = "counts of machines")]
        let above = machines as f64 / bound.max(1) as f64 - 1.0;
        trials.add_row([index.to_string(), grouped(machines), grouped(bound), percent(above)]);
    }
    let who = if report.pending_only_picky {
        "picky tasks (few machines can run them) may stay pending"
    } else {
        "tasks may stay pending"
    };
    let allowed = match rules.pending_share {
        Some(share) => format!("{share} of each resource's demand may stay pending"),
        None => format!("{} {who}", grouped(report.pending_allowed)),
    };
    let drawn = match rules.machine_order {
        MachineOrder::Random => "drawn at random",
        MachineOrder::LargestFirst => "taken largest first",
    };
    let softened = match report.jobs_softened {
        0 => String::new(),
        count => format!("; {count} jobs larger than half the cell have soft constraints"),
    };
    format!(
        "{policy}, by {accounting}: {tasks} tasks need {p90} \
         (90th percentile of {count}; median {median}, {min} to {max})\n\
         {trials}\n\
         {allowed}{softened}; result and bound are for machines {drawn} from {clones} {copies} of the cell\n\
         {packings} in {seconds:.1} s, seed {seed}",
        policy = report.policy,
        accounting = report.accounting,
        tasks = grouped(report.task_count),
        p90 = counted(report.machines_p90, "machine"),
        count = counted(report.trials, "trial"),
        median = grouped(report.machines_median),
        min = grouped(report.machines_min),
        max = grouped(report.machines_max),
        clones = report.clones,
        copies = if report.clones == 1 { "copy" } else { "copies" },
        packings = counted(report.packings, "packing"),
        seconds = report.seconds,
        seed = report.seed,
    )
}

/// Formats the compaction of a changed workload.
pub(crate) fn of_transformed(
    compacted: &crate::transform::Transformed,
    rules: CompactRules,
) -> String {
    let unfit = match compacted.unfit_by_trial.iter().max() {
        Some(&most @ 1..) => format!("; up to {} found no room", counted(most, "rounded task")),
        _ => String::new(),
    };
    let (transform, cells) = (&compacted.transform, counted(compacted.cell_count, "cell"));
    format!(
        "changed by --transform {transform}: {cells}{unfit}\n{}",
        of_compact(&compacted.report, rules)
    )
}

/// Formats the reasons why a task is pending, and the changes that would place it.
#[must_use]
pub fn of_why(name: &str, explanation: &Explanation, is_in_alloc: bool) -> String {
    let host = if is_in_alloc { "alloc" } else { "machine" };
    let reasons = table_of_reasons(&explanation.ruled_out, explanation.feasible_count);
    let all = counted(explanation.host_count, host);
    let changes = if explanation.changes.is_empty() {
        "no single change to the task would place it".to_owned()
    } else {
        let lines: Vec<String> = explanation
            .changes
            .iter()
            .map(|change| format!("  {}: {}", change.what, counted(change.host_count, host)))
            .collect();
        format!("single changes that would place the task, smallest first:\n{}", lines.join("\n"))
    };
    format!("{name} is pending; of {all}:\n{reasons}\n{changes}")
}

/// Formats the reasons why a task is pending under a Kubernetes policy.
#[must_use]
pub fn of_why_in_kubernetes(name: &str, explanation: &InKubernetes) -> String {
    let reasons = table_of_reasons(&explanation.ruled_out, explanation.feasible_count);
    let all = counted(explanation.node_count, "node");
    let said = &explanation.message;
    format!("{name} is pending; of {all}:\n{reasons}\nkube-scheduler would say: {said}")
}

pub(crate) fn table_of_reasons(
    ruled_out: &[(impl ToString, usize)],
    feasible_count: usize,
) -> Table {
    let mut reasons = table(["first reason that rules a host out", "hosts"]);
    for (reason, count) in ruled_out {
        reasons.add_row([reason.to_string(), grouped(*count)]);
    }
    if feasible_count > 0 {
        reasons.add_row(["none: the task fits there now".to_owned(), grouped(feasible_count)]);
    }
    reasons
}

/// Formats the place of a task that is not pending.
#[must_use]
pub fn of_placed(name: &str, end: &Snapshot<'_>, row: usize) -> String {
    let slot = end.slot(row);
    let machine = &end.cell().machine(slot.machine).name;
    let inside = end
        .alloc(row)
        .map(|alloc| format!(" in alloc {}", end.cell().task_name(alloc)))
        .unwrap_or_default();
    format!("{name} is not pending: it is placed on machine {machine}{inside}")
}

pub(crate) fn in_words(reasons: &[(impl ToString, usize)]) -> Vec<(String, usize)> {
    reasons.iter().map(|(reason, count)| (reason.to_string(), *count)).collect()
}
