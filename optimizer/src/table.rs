//! Formats reports for people: tables, and below them facts, each with its label.

use fauxmaster::report::CompactReport;
use fauxmaster::run::values::ShareArg;
use terminal::{Table, counted, grouped, percent, table};

pub use crate::cheapest::text::of_cheapest;
use crate::report::{
    AgainstReport, BatchesReport, BoundReport, Fewer, ImprovedReport, PackedReport, ParetoReport,
    PlanReport, PolicyReport, PreemptReport, RepackReport,
};
use crate::shrink::HeldCount;

/// Label of a fact, and the fact. An empty one is not shown.
pub(crate) type Fact<'l> = (&'l str, String);

/// Draws a table and the facts below it.
pub(crate) fn draw(table: &Table, facts: &[Fact<'_>]) -> String {
    let shown = || facts.iter().filter(|(_, fact)| !fact.is_empty());
    let width = shown().map(|(label, _)| label.len()).max().unwrap_or(0);
    let lines = shown().map(|(label, fact)| format!("\n{label:width$}  {fact}"));
    format!("{table}{}", lines.collect::<String>())
}

/// Formats lower bounds, by method.
#[must_use]
pub fn of_bound(report: &BoundReport) -> String {
    let mut methods = table(["method", "machines (median)", "min", "max", "seconds"]);
    for method in &report.methods {
        let by_trial = &method.machines_lower_bound.by_trial;
        let edge = |edge: Option<&usize>| grouped(edge.copied().unwrap_or(0));
        methods.add_row([
            method.method.clone(),
            grouped(method.machines_lower_bound.median),
            edge(by_trial.iter().min()),
            edge(by_trial.iter().max()),
            format!("{:.2}", method.seconds),
        ]);
    }
    let BoundReport { machines_lower_bound: bound, cell_fraction_lower_bound: share, .. } = report;
    let machines = grouped(bound.median);
    let trials = counted(bound.by_trial.len(), "trial");
    let facts = [
        (
            "machines",
            format!("at least {machines}, {} of the cell (median of {trials})", percent(*share)),
        ),
        (
            "tasks",
            tasks(
                report.task_count,
                report.accounting,
                report.pending_allowed,
                report.pending_share,
            ),
        ),
        ("drawn from", drawn(report.clones, report.seed)),
        ("certificates", format!("{}; every bound was verified", report.certificate)),
    ];
    draw(&methods, &facts)
}

fn tasks(count: usize, accounting: &str, allowed: usize, share: Option<ShareArg>) -> String {
    let pending = match share {
        Some(share) => format!("{share} of each resource's demand"),
        None => grouped(allowed),
    };
    format!("{}, by {accounting}; {pending} may stay pending", grouped(count))
}

fn drawn(clones: usize, seed: u64) -> String {
    format!("{} of the cell, seed {seed}", copies(clones))
}

/// Formats an improved compaction.
#[must_use]
pub fn of_improved(report: &ImprovedReport) -> String {
    let compact = &report.compact;
    let mut trials =
        table(["trial", "greedy", "improved", "lower bound", "gap", "steps", "seconds"]);
    for trial in 0..compact.trials {
        trials.add_row([
            trial.to_string(),
            grouped(report.greedy_by_trial[trial]),
            grouped(compact.machines_by_trial[trial]),
            grouped(compact.lower_bound_by_trial[trial]),
            if report.is_optimal_by_trial[trial] {
                "optimal".to_owned()
            } else {
                percent(report.gap_by_trial[trial])
            },
            grouped(report.steps_by_trial[trial]),
            format!("{:.1}", report.search_seconds_by_trial[trial]),
        ]);
    }
    let [p90, median, min, max] =
        [compact.machines_p90, compact.machines_median, compact.machines_min, compact.machines_max]
            .map(grouped);
    let of = counted(compact.trials, "trial");
    let mut facts = vec![
        ("machines", format!("{p90} (90th percentile of {of}; median {median}, {min} to {max})")),
        ("gap", format!("{} to the bound by {} (median)", percent(report.gap), report.method)),
        ("budget", format!("{} per trial", report.budget)),
    ];
    facts.extend(of_search(report));
    let against = report.against.as_ref().map(|against| of_against(compact, against));
    draw(&trials, &facts) + &against.unwrap_or_default()
}

/// Returns the facts about a search over trials that do not depend on its budget.
fn of_search(report: &ImprovedReport) -> [Fact<'static>; 6] {
    let compact = &report.compact;
    [
        ("policy", compact.policy.clone()),
        (
            "tasks",
            tasks(
                compact.task_count,
                compact.accounting,
                compact.pending_allowed,
                report.pending_share,
            ),
        ),
        ("not moved", held(report.held)),
        ("drawn from", drawn(compact.clones, compact.seed)),
        ("seconds", format!("{:.1}", compact.seconds)),
        ("certificates", report.certificate.clone()),
    ]
}

/// Formats the comparison with other policies on the same trials.
fn of_against(compact: &CompactReport, report: &AgainstReport) -> String {
    let others = || report.against.iter();
    let header = std::iter::once("trial").chain(others().map(|other| other.policy.as_str()));
    let mut trials = table(header);
    let mut add = |name: String, figure: &dyn Fn(&PolicyReport) -> String| {
        trials.add_row(std::iter::once(name).chain(others().map(figure)));
    };
    for trial in 0..compact.trials {
        add(trial.to_string(), &|other| grouped(other.machines_by_trial[trial]));
    }
    add("median".to_owned(), &|other| grouped(other.machines_median));
    add(format!("saved by {}", compact.policy), &|other| fewer(other.greedy_fewer_percent));
    add("saved by improved".to_owned(), &|other| fewer(other.fewer_percent));
    let clones = report.clones_needed_by.as_ref().map(|policy| {
        let clones = copies(compact.clones);
        format!("; all policies draw from {clones} of the cell, because {policy} needs them")
    });
    format!(
        "\nmachines that other policies need on the same trials\n{trials}\n\
         saved: mean paired difference in per cent of the other policy's machines, {interval}{clones}",
        interval = match compact.trials {
            1 => "without a confidence interval, which needs two trials",
            _ => "with its 95 % confidence interval",
        },
        clones = clones.unwrap_or_default(),
    )
}

fn fewer(fewer: Fewer) -> String {
    let Fewer { mean, low, high } = fewer;
    match low.zip(high) {
        Some((low, high)) => format!("{mean:.2} % ({low:.2} to {high:.2})"),
        None => format!("{mean:.2} %"),
    }
}

/// Headings of [`plan_cells`].
const PLAN: [&str; 6] =
    ["placed", "waiting", "net utility", "victims", "placed again", "machine hours lost"];

fn plan_cells(plan: &PlanReport) -> [String; 6] {
    [
        grouped(plan.placed_count),
        grouped(plan.pending_count),
        format!("{:.3}", plan.net_worth_machines),
        grouped(plan.victim_count),
        grouped(plan.placed_again_count),
        format!("{:.3}", plan.work_lost_machine_hours),
    ]
}

/// Explains a heading of [`PLAN`].
const NET_WORTH: &str = "placed tasks less evicted ones without another place, in mean machines";

/// Formats the plans for batches that arrive in running cells.
#[must_use]
pub fn of_batches(report: &BatchesReport) -> String {
    let search = ["seconds", "MILPs solved", "improvements"];
    let mut plans = table(["batch", "plan"].into_iter().chain(PLAN).chain(search));
    for (number, batch) in report.batches.iter().enumerate() {
        let none = String::new;
        let greedy = [format!("{:.3}", batch.greedy_seconds), none(), none()];
        let improved = [
            format!("{:.3}", batch.seconds),
            batch.solves.to_string(),
            batch.improvements.to_string(),
        ];
        for (name, plan, search) in
            [("greedy", &batch.greedy, greedy), ("improved", &batch.plan, improved)]
        {
            let names = [number.to_string(), name.to_owned()];
            plans.add_row(names.into_iter().chain(plan_cells(plan)).chain(search));
        }
    }
    let (better, of) = (report.better_count, report.batches.len());
    let facts = [
        ("better than greedy", format!("in {better} of {of} batches; worse in none")),
        ("net utility", NET_WORTH.to_owned()),
        ("policy", format!("{}, by {}", report.policy, report.accounting)),
        ("machines", grouped(report.machine_count)),
        ("budget", format!("{} per batch", report.budget)),
        ("seed", report.seed.to_string()),
    ];
    draw(&plans, &facts)
}

/// Formats greedy's preemption and the improved one.
#[must_use]
pub fn of_preempt(report: &PreemptReport) -> String {
    let evictions = ["victims by band", "evictions", "cascade depth"];
    let mut plans = table(["plan"].into_iter().chain(PLAN).chain(evictions));
    for (name, of) in [("greedy", &report.greedy), ("improved", &report.improved)] {
        let bands: Vec<String> =
            of.victims_by_band.iter().map(|(band, count)| format!("{band} {count}")).collect();
        let evictions =
            [bands.join(", "), grouped(of.eviction_count), of.cascade_depth.to_string()];
        plans.add_row([name.to_owned()].into_iter().chain(plan_cells(&of.plan)).chain(evictions));
    }
    let gap = report.gap.map_or(String::new(), |gap| format!("; improved: {} more", percent(gap)));
    let bound = report.work_lost_lower_bound.map_or(String::new(), |bound| {
        format!("{bound:.3} machine hours in any plan that places all tasks{gap}")
    });
    let mut facts = vec![("lost at least", bound)];
    let blame = report.why_pending.iter();
    facts.extend(blame.map(|(group, &count)| {
        ("waiting", format!("{} because of {group}", counted(count, "task")))
    }));
    facts.extend([
        ("net utility", NET_WORTH.to_owned()),
        ("policy", format!("{}, by {}", report.policy, report.accounting)),
        ("machines", grouped(report.machine_count)),
        ("arriving", counted(report.task_count, "task")),
        ("budget", report.budget.clone()),
        ("seconds", format!("{:.3}, of which greedy {:.3}", report.seconds, report.greedy_seconds)),
        ("seed", report.seed.to_string()),
    ]);
    draw(&plans, &facts)
}

/// Formats an improved packing.
#[must_use]
pub fn of_packed(report: &PackedReport) -> String {
    let machines = |worth: u64| match worth / 100_000 {
        0..100 => format!("{}.{:02}", worth / 100_000, worth % 100_000 / 1000),
        machines => grouped(machines),
    };
    let mut levels =
        table(["bands down to", "greedy", "improved", "upper bound", "gap of greedy", "gap"]);
    for level in &report.gap_by_level {
        levels.add_row([
            level.down_to.to_owned(),
            machines(level.greedy_placed),
            machines(level.placed),
            machines(level.placed_upper_bound),
            percent(level.greedy_gap),
            percent(level.gap),
        ]);
    }
    let pack = &report.pack;
    let greedy = grouped(report.greedy.pending_count);
    let unplaced = report.unplaced.iter().map(|(resource, &share)| {
        let greedy = percent(report.greedy_unplaced[resource]);
        format!("{resource} {} (greedy {greedy})", percent(share))
    });
    let facts = [
        ("table", "utility of the placed tasks, in mean machines".to_owned()),
        ("placed", format!("{} of {} tasks", grouped(pack.placed_count), grouped(pack.task_count))),
        ("waiting", format!("{} (greedy {greedy})", grouped(pack.pending_count))),
        ("requests without a place", unplaced.collect::<Vec<_>>().join(", ")),
        ("policy", format!("{}, by {}", pack.policy, pack.accounting)),
        ("machines", grouped(pack.machine_count)),
        ("budget", format!("{}; {} taken", report.budget, counted(report.steps, "step"))),
        ("seconds", format!("{:.1}", pack.seconds)),
        ("seed", pack.seed.to_string()),
        ("certificates", report.certificate.clone()),
    ];
    draw(&levels, &facts)
}

/// Formats the machines needed with each budget, and the gains from evictions and moves.
#[must_use]
pub fn of_pareto(report: &ParetoReport) -> String {
    let mut points = table(["budget per trial", "machines (median)", "above the bound"]);
    for point in &report.points {
        points.add_row([point.name.clone(), grouped(point.machines_median), percent(point.gap)]);
    }
    let mut text = draw(&points, &of_search(&report.improved));
    let mut add = |what: &str, limit: &str, [each, bound]: [&str; 2], rows: Vec<Vec<String>>| {
        if rows.is_empty() {
            return;
        }
        let budgets = report.trade_budgets.iter().map(|budget| format!("{budget}: {each}"));
        let ends = [limit.to_owned(), format!("greedy {each}")];
        let mut trade = table(ends.into_iter().chain(budgets).chain([bound.to_owned()]));
        trade.add_rows(rows);
        text.push_str(&format!("\n{what}:\n{trade}"));
    };
    let evictions = report.evictions.iter().map(|point| {
        let of = |worth: f64, victims: usize| format!("{worth:.2} ({})", grouped(victims));
        let mut row = vec![
            point.max_victims.map_or_else(|| "any".to_owned(), grouped),
            of(point.greedy_net_worth, point.greedy_victims),
        ];
        let by_budget = point.net_worth_by_budget.iter().zip(&point.victims_by_budget);
        row.extend(by_budget.map(|(&worth, &victims)| of(worth, victims)));
        row.push(point.net_worth_upper_bound.map_or_else(String::new, |most| format!("{most:.2}")));
        row
    });
    add(
        "a batch of 1,000 tasks arrives in a cell that is 99 % full; net utility in mean machines",
        "evictions allowed",
        ["net utility (evicted)", "upper bound"],
        evictions.collect(),
    );
    let moves = report.moves.iter().map(|point| {
        let freed = [point.greedy_freed].into_iter().chain(point.freed_by_budget.iter().copied());
        let all = freed.chain([point.freed_upper_bound]).map(|freed| format!("{freed:.0}"));
        [grouped(point.max_moves)].into_iter().chain(all).collect()
    });
    add(
        "a packed cell that has lost a tenth of its tasks is repacked",
        "moves allowed",
        ["machines freed", "upper bound"],
        moves.collect(),
    );
    text
}

/// Maximum number of moves in a table; the plan's file and the JSON output have all.
const MOVES_SHOWN: usize = 20;

/// Formats a plan of moves.
#[must_use]
pub fn of_repack(report: &RepackReport) -> String {
    let mut moves = table(["move", "task", "from", "to", "cost", "gain"]);
    for (number, step) in (1..=MOVES_SHOWN).zip(&report.moves) {
        moves.add_row([
            number.to_string(),
            step.task.clone(),
            step.from.clone(),
            step.to.clone(),
            format!("{:.3}", step.cost),
            format!("{:.3}", step.gain),
        ]);
    }
    let rest = match report.move_count.saturating_sub(MOVES_SHOWN) {
        0 => String::new(),
        rest => format!("and {}\n", counted(rest, "more move")),
    };
    let mut states = table(["", "before", "after"]);
    let (before, after) = (&report.before, &report.after);
    states.add_row([
        "empty machines".to_owned(),
        grouped(before.machines_empty),
        grouped(after.machines_empty),
    ]);
    for (resource, share) in &before.stranding {
        let now = after.stranding.get(resource).copied().unwrap_or(0.0);
        states.add_row([format!("{resource} stranded"), percent(*share), percent(now)]);
    }
    let goal = match report.goal {
        "machines" => "freed",
        "overload" => "relieved",
        _ => "no longer stranded",
    };
    let left = if report.goal == "overload" { "still overloaded" } else { "still in use" };
    let bounds: Vec<String> =
        report.upper_bounds.iter().map(|(name, bound)| format!("{name} {bound:.1}")).collect();
    let mut facts = vec![
        (
            "moves",
            format!("{} at a cost of {:.1} machines", grouped(report.move_count), report.cost),
        ),
        (
            "gain",
            format!("{:.1} machines {goal}, {:.3} per move", report.gain, report.gain_per_move),
        ),
        ("gain of greedy", format!("{:.1}", report.greedy_gain)),
        (
            "possible",
            format!(
                "at most {:.1} ({}), of which {} is missing",
                report.upper_bound,
                bounds.join(", "),
                percent(report.gap)
            ),
        ),
    ];
    let blocked = report.blocked.iter();
    facts.extend(blocked.map(|(group, &count)| {
        (left, format!("{} blocked by {group}", counted(count, "machine")))
    }));
    let over = grouped(report.machines_overcommitted);
    facts.extend([
        ("start", format!("{}, by {}", report.start, report.accounting)),
        ("machines", format!("{}, {over} of them over-committed", grouped(report.machine_count))),
        ("tasks", grouped(report.task_count)),
        ("seconds", format!("{:.1}, {}", report.seconds, counted(report.steps, "step"))),
        ("seed", report.seed.to_string()),
    ]);
    format!("{moves}\n{rest}{}", draw(&states, &facts))
}

/// Formats the number of tasks that the search could not move, by reason; empty if there are none.
fn held(held: HeldCount) -> String {
    let HeldCount { allocs, tied, kubernetes } = held;
    let reasons = [
        (allocs, "allocs or in allocs"),
        (tied, "tied to machines"),
        (kubernetes, "under a profile that changes the filters"),
    ];
    let some = reasons.into_iter().filter(|&(count, _)| count > 0);
    some.map(|(count, why)| format!("{} {why}", grouped(count))).collect::<Vec<_>>().join(", ")
}

/// Formats a number of copies: `1 copy`, `2 copies`.
pub(crate) fn copies(clones: usize) -> String {
    format!("{clones} {}", if clones == 1 { "copy" } else { "copies" })
}
