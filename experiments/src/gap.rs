//! Splits the gap in machines between Borg's rules and Kubernetes' into score, queue order and
//! reclamation, and shows what it depends on: the pending allowance and the reservation ratio.
//!
//! In: a trace. Out: compactions on the same orders of machines, as tables and as one figure.

use cell::{Band, TaskId};
use fauxmaster::args::TraceArgs;
use fauxmaster::stats::{Interval, paired_difference};
use fauxmaster::{CompactOptions, Compaction, PENDING_ALLOWANCE, QueueChoice, compact};
use scheduler::QueueOrder::{self, Fifo, RoundRobin};
use scheduler::{Accounting, Policy, UsageRatio};
use serde::{Deserialize, Serialize};
use traces::Trace;

use crate::chart::{Axis, Chart, Mark, Series};
use crate::number::{decimal, percent, signed};
use crate::plan::Ratio;
use crate::presets::{Preset, Spec};
use crate::run::Progress;
use crate::study::runner::Runner;
use crate::svg::Colour;

const BORG: &str = "borg-hybrid";
const KUBERNETES: &str = "kube-default";
const ALLOWANCES: [f64; 2] = [PENDING_ALLOWANCE, 0.01];

const fn ratio(cpu_permille: u32, ram_permille: u32) -> UsageRatio {
    UsageRatio { cpu_permille, ram_permille }
}

/// Points of the curve, in thousandths of both limits.
const CURVE: [u32; 4] = [600, 700, 800, 900];

/// Ratios with a source; `docs/reference/packing.md` says what each is.
const MARKS: [(&str, UsageRatio); 4] = [
    ("usage of 677 tasks", UsageRatio::GOOGLE_2011_SAMPLE),
    ("usage of 10,000 tasks", ratio(283, 686)),
    ("Borg paper, mean reservation", ratio(750, 730)),
    ("Borg paper, median reservation", ratio(850, 880)),
];

/// What tasks are charged.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Charge {
    Limits,
    Reclaimed(UsageRatio),
    /// Production its limits, all other work its reservations.
    Guaranteed(UsageRatio),
    RightSized(UsageRatio),
}

/// Policy, queue order, accounting and pending allowance.
type Setup = (&'static str, QueueOrder, Charge, f64);

/// A compaction.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Row {
    policy: &'static str,
    queue: &'static str,
    accounting: String,
    pending_allowance: f64,
    machines_mean: f64,
    machines_by_trial: Vec<usize>,
    /// What stays pending on the fewest machines of the first trial.
    pending_tasks: usize,
    pending_production_tasks: usize,
    pending_cpu_share: f64,
}

/// Machines that one setup needs more than another.
#[derive(Debug, Serialize)]
struct Step {
    what: String,
    machines: f64,
    interval: Option<Interval>,
}

/// The results.
#[derive(Debug, Serialize)]
pub(crate) struct Gap {
    rows: Vec<Row>,
    differences: Vec<Step>,
    #[serde(skip)]
    usage: Option<UsageRatio>,
    /// That of each row.
    #[serde(skip)]
    setups: Vec<Setup>,
}

const fn name(queue: QueueOrder) -> &'static str {
    match queue {
        RoundRobin => "round-robin",
        Fifo => "fifo",
    }
}

const fn borg(charge: Charge) -> Setup {
    (BORG, RoundRobin, charge, PENDING_ALLOWANCE)
}

const fn kubernetes(charge: Charge) -> Setup {
    (KUBERNETES, Fifo, charge, PENDING_ALLOWANCE)
}

/// Lists the comparisons. Score, queue order and reclamation add up to the whole gap.
fn comparisons(usage: Option<UsageRatio>) -> Vec<(String, Setup, Setup)> {
    let limits = Charge::Limits;
    let in_turn = (KUBERNETES, RoundRobin, limits, PENDING_ALLOWANCE);
    let mut all = vec![
        ("score".to_owned(), in_turn, borg(limits)),
        ("queue order".to_owned(), kubernetes(limits), in_turn),
    ];
    if let Some(usage) = usage {
        let others = [
            ("reclamation", borg(limits)),
            ("whole gap", kubernetes(limits)),
            ("gap with guaranteed production", kubernetes(Charge::Guaranteed(usage))),
            ("gap with right-sized requests", kubernetes(Charge::RightSized(usage))),
        ];
        all.extend(others.map(|(what, it)| (what.to_owned(), it, borg(Charge::Reclaimed(usage)))));
    }
    for (allowance, queue) in
        ALLOWANCES.into_iter().flat_map(|it| [(it, RoundRobin), (it, Fifo)]).skip(1)
    {
        let what =
            format!("score, {} for both, {} may stay pending", name(queue), percent(allowance, 1));
        all.push((what, (KUBERNETES, queue, limits, allowance), (BORG, queue, limits, allowance)));
    }
    all
}

/// All that decides the results.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct GapFlags {
    pub trace: String,
    pub manifests: Option<String>,
    pub lenient: bool,
    /// Without it, the cell is compacted by limits alone.
    pub usage: Option<Ratio>,
    pub trials: usize,
    pub seed: u64,
}

impl GapFlags {
    pub(crate) fn trace(&self) -> TraceArgs {
        TraceArgs {
            trace: self.trace.clone(),
            manifests: self.manifests.clone(),
            lenient: self.lenient,
            quiet: true,
        }
    }

    fn setups(&self) -> Vec<Setup> {
        let ratios = CURVE.map(|it| ratio(it, it)).into_iter().chain(MARKS.map(|it| it.1));
        let curve = ratios.filter(|_| self.usage.is_some()).map(|it| borg(Charge::Reclaimed(it)));
        let compared =
            comparisons(self.usage.map(Ratio::get)).into_iter().flat_map(|it| [it.2, it.1]);
        fauxmaster::metrics::distinct(compared.chain(curve))
    }
}

/// The flags with their trace.
pub(crate) struct Gaps {
    pub flags: GapFlags,
    pub trace: Trace,
}

impl Preset for Gaps {
    /// The position of the setup.
    type Part = usize;
    type Outcome = Row;

    fn inputs(&self) -> (Spec, &str, Vec<String>) {
        (Spec::Gap(self.flags.clone()), &self.trace.sha256, Vec::new())
    }

    fn name(&self, part: &usize) -> String {
        format!("compaction {} by {}", part + 1, self.flags.setups()[*part].0)
    }

    fn run(&self, part: &usize) -> anyhow::Result<Row> {
        row(&self.trace, self.flags.setups()[*part], self.flags.trials, self.flags.seed)
    }
}

/// Runs all compactions.
pub(crate) fn gap(
    gaps: &Gaps,
    runner: &Runner<'_>,
    progress: &(dyn Fn(Progress<'_>) + Sync),
) -> anyhow::Result<Gap> {
    let (usage, setups) = (gaps.flags.usage.map(Ratio::get), gaps.flags.setups());
    let rows = runner.outcomes(gaps, &Vec::from_iter(0..setups.len()), progress)?;
    let (comparisons, mut gap) =
        (comparisons(usage), Gap { rows, differences: Vec::new(), usage, setups });
    for (what, more, fewer) in comparisons {
        let [more, fewer] = [more, fewer].map(|setup| &gap.row(setup).machines_by_trial);
        let difference = paired_difference(more, fewer);
        gap.differences.push(Step {
            what,
            machines: difference.mean,
            interval: difference.interval,
        });
    }
    Ok(gap)
}

fn row(trace: &Trace, setup: Setup, trials: usize, seed: u64) -> anyhow::Result<Row> {
    let (policy, queue, charge, pending_allowance) = setup;
    let mut trace = trace.clone();
    let named = |name: &str, ratio| format!("{name}, {}", Ratio::from(ratio));
    let (accounting, label) = match charge {
        Charge::Limits => (Accounting::Limits, "limits".to_owned()),
        Charge::Reclaimed(it) => (Accounting::Reclaimed(it), named("reclaimed", it)),
        Charge::RightSized(it) => (Accounting::RightSized(it), named("right-sized", it)),
        Charge::Guaranteed(it) => {
            let of_band = |band: Band| if band.is_prod() { ratio(1000, 1000) } else { it };
            replay::what_if::reserve_by_band(&mut trace.cell, &of_band);
            (Accounting::Recorded, named("guaranteed production", it))
        }
    };
    let options = CompactOptions {
        accounting,
        queue: QueueChoice::Order(queue),
        trials,
        pending_allowance,
        ..CompactOptions::new(Policy::by_name(policy)?, seed)
    };
    let report = compact(&trace, &options, &|_| ())?;
    let problem = Compaction::new(&trace, &options)?;
    let pending =
        problem.plan(&problem.order(report.clones, 0)[..report.machines_by_trial[0]], 0).pending;
    let cell = problem.cell();
    let cpu = |tasks: &[TaskId]| tasks.iter().map(|&it| cell.task(it).limit.cpu.0).sum::<u64>();
    Ok(Row {
        policy,
        queue: name(queue),
        accounting: label,
        pending_allowance,
        machines_mean: report.machines_by_trial.iter().sum::<usize>() as f64 / trials as f64,
        machines_by_trial: report.machines_by_trial,
        pending_tasks: pending.len(),
        pending_production_tasks: pending
            .iter()
            .filter(|it| cell.job(it.job).priority.band().is_prod())
            .count(),
        pending_cpu_share: cpu(&pending) as f64 / cpu(problem.tasks()).max(1) as f64,
    })
}

impl Gap {
    fn row(&self, setup: Setup) -> &Row {
        &self.rows[self.setups.iter().position(|it| *it == setup).expect("every setup was run")]
    }

    pub(crate) fn tables(&self) -> String {
        let mut rows = terminal::table([
            "policy",
            "queue",
            "accounting",
            "allowance",
            "machines",
            "pending",
            "of production",
            "of CPU",
        ]);
        rows.add_rows(self.rows.iter().map(|row| {
            [
                row.policy.to_owned(),
                row.queue.to_owned(),
                row.accounting.clone(),
                percent(row.pending_allowance, 1),
                decimal(row.machines_mean, 0),
                terminal::grouped(row.pending_tasks),
                terminal::grouped(row.pending_production_tasks),
                percent(row.pending_cpu_share, 2),
            ]
        }));
        let mut steps =
            terminal::table(["Kubernetes − Borg", "machines", "95 % confidence interval"]);
        steps.add_rows(self.differences.iter().map(|step| {
            let interval =
                step.interval.map(|it| format!("{} to {}", signed(it.low, 0), signed(it.high, 0)));
            [step.what.clone(), signed(step.machines, 0), interval.unwrap_or_default()]
        }));
        format!(
            "{rows}\n{steps}\nMeans over the trials; the intervals cover the order of machines and ties alone.\n"
        )
    }

    /// Draws the machines that Borg's rule needs over the reservation ratio, if there is one.
    pub(crate) fn figure(&self) -> Option<Chart> {
        self.usage?;
        let point = |it: UsageRatio| {
            (f64::from(it.ram_permille) / 10.0, self.row(borg(Charge::Reclaimed(it))).machines_mean)
        };
        let mut curve = CURVE.map(|it| point(ratio(it, it))).to_vec();
        curve.push((100.0, self.row(borg(Charge::Limits)).machines_mean));
        let level = self.row(kubernetes(Charge::Limits)).machines_mean;
        let lines = [
            Series::new(format!("{BORG}, reclaiming"), Mark::Line, curve).of_policy(BORG),
            Series::new(format!("{KUBERNETES}, by limits"), Mark::HorizontalRule, [(0.0, level)])
                .of_policy(KUBERNETES),
        ];
        let marks = MARKS.map(|(name, it)| {
            Series::new(
                format!("{name} (CPU {} %)", it.cpu_permille / 10),
                Mark::Points,
                [point(it)],
            )
            .coloured(Colour::Ink)
        });
        Some(Chart::single(
            Axis::linear(
                "Reservation (% of the memory limit; along the curve, of the CPU limit too)",
            ),
            Axis::linear("Machines needed"),
            lines.into_iter().chain(marks),
        ))
    }
}
