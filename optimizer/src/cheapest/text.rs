//! The cheapest cell as a table for people.

use terminal::{counted, grouped, percent, table};

use super::advice::{Advice, Headroom};
use super::{CheapestReport, TypeReport};
use crate::table::{Fact, draw};

/// The most pods that a line names.
const NAME_COUNT_MAX: usize = 3;

fn money(amount: f64) -> String {
    ((amount * 1e4).round() / 1e4).to_string()
}

/// Formats the cheapest cell.
#[must_use]
pub fn of_cheapest(report: &CheapestReport) -> String {
    if let Some(advice) = &report.advice {
        return of_cluster(report, advice);
    }
    let mut types = table(["type", "machines", "cost an hour"]);
    types.add_rows(
        report
            .mix
            .iter()
            .map(|row| [row.name.clone(), grouped(row.count), money(row.price * row.count as f64)]),
    );
    let cost = format!(
        "{} for {} on {}",
        money(report.cost),
        counted(report.task_count, "task"),
        counted(report.machines, "machine")
    );
    draw(&types, &[vec![("cost", cost)], comparisons(report)].concat())
}

fn comparisons(report: &CheapestReport) -> Vec<Fact<'static>> {
    let [cpu, ram, pods] = report.daemons;
    let daemons =
        (pods > 0).then(|| format!("a node sets aside up to {cpu}m CPU and {} MiB", ram >> 20));
    vec![
        ("lower bound", format!("{}, a gap of {}", money(report.lower_bound), percent(report.gap))),
        ("before the search", money(report.greedy_cost)),
        ("present machines", report.present_cost.map(money).unwrap_or_default()),
        ("DaemonSets", daemons.unwrap_or_default()),
    ]
}

fn of_cluster(report: &CheapestReport, advice: &Advice) -> String {
    let advised = advice.advised.as_ref().map_or(&[][..], |advised| &advised.mix);
    let mut types = table(["type", "advised", "optimum", "price an hour"]);
    for offer in &advice.offers {
        let is_own = |row: &&TypeReport| row.name == offer.name;
        let count = |mix: &[TypeReport]| {
            mix.iter().find(is_own).map_or(String::new(), |row| grouped(row.count))
        };
        let price = advised.iter().chain(&report.mix).find(is_own).map_or(0.0, |row| row.price);
        types.add_row([offer.name.clone(), count(advised), count(&report.mix), money(price)]);
    }
    let mut facts = verdict(report, advice);
    facts.push((
        "optimum",
        format!(
            "{} on {}, if each pod is steered to its node",
            money(report.cost),
            counted(report.machines, "node")
        ),
    ));
    facts.extend(comparisons(report));
    let mut text = draw(&types, &facts);
    text.extend(
        advice
            .kept
            .iter()
            .map(|(node, reason)| format!("\nkeep {node}, which no cost includes: {reason}")),
    );
    text.extend(advice.notes.iter().map(|note| format!("\nnote: {note}")));
    text
}

/// Says what is advised, and on which evidence.
fn verdict(report: &CheapestReport, advice: &Advice) -> Vec<Fact<'static>> {
    let scheduler = &advice.cluster_scheduler;
    let Some(advised) = &advice.advised else {
        let reason = match (&advice.hanging_rollout, &advice.stranded_pod) {
            (Some(deployment), _) => {
                format!(
                    "no mix that was tried had room for all rollouts, such as that of {deployment}"
                )
            }
            (None, Some(pod)) => {
                format!("{scheduler} left pods pending in every mix that was tried, such as {pod}")
            }
            (None, None) => "the trials were interrupted".to_owned(),
        };
        return vec![("advised", format!("none: {reason}"))];
    };
    let cost = format!(
        "{} on {}{}",
        money(advised.cost),
        counted(advised.machines, "node"),
        advised
            .ratio_to_optimum
            .map_or(String::new(), |ratio| format!(", {ratio:.2} times the optimum"))
    );
    let loss = Headroom::in_words(&advice.headroom);
    let trials = match advised.trial_count {
        0 => format!(
            "no cheaper mix passed under {scheduler}, so the advice is to keep the present nodes"
        ),
        count => format!(
            "{scheduler} placed {} in all {count} orders, with room for rollouts",
            counted(report.task_count, "pod")
        ),
    };
    let exposed = &advised.exposed_pods;
    let headroom = match loss {
        None => "none".to_owned(),
        Some(loss) if exposed.is_empty() => format!("all pods found room after losing {loss}"),
        Some(loss) => format!(
            "incomplete: after losing {loss}, volumes or rules may strand {}, such as {}",
            counted(exposed.len(), "pod"),
            exposed[..exposed.len().min(NAME_COUNT_MAX)].join(", ")
        ),
    };
    vec![
        ("advised", cost),
        ("trials", trials),
        ("left pending", advice.stranded_pod.clone().unwrap_or_default()),
        ("headroom", headroom),
    ]
}
