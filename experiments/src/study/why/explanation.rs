//! The sentences and tables of an explanation, for a terminal, a page and other programs.

use std::collections::BTreeSet;

use fauxmaster::measure::names::custom_quantity;
use fauxmaster::measure::{Command, Quantity, quantity};
use fauxmaster::metrics::{amount, distinct};
use fauxmaster::units::ColumnFormat;
use replay::watch::Wait;
use serde::Serialize;
use serde_json::json;

use super::choice::{Duel, Side};
use super::evictions::{CostlyEviction, Losses};
use super::observer::{Observed, Stuck};
use super::pages;
use super::ranking::{MACHINES, is_negligible, measures_packing, measures_waiting, threshold_of};
use super::rerun::{LastStep, Rerun, Round};
use super::waiting::{Resource, Shape, clock, shapes, short};
use crate::chart::table::Table;
use crate::explorer;
use crate::number::{count, counted, percent};
use crate::study::file::Run;

/// The maximum number of rows in the table of shapes. The last row then sums up the remaining shapes.
const SHAPE_ROWS_MAX: usize = 7;

/// A sentence mentions a difference between two shares only if it is at least this large.
const NOTABLE_SHARE: f64 = 0.001;

/// The metrics of both runs that an explanation shows, unless both are 0.
const SHOWN_METRICS: [&str; 11] = [
    "gpu_waiting",
    "cpu_waiting",
    "ram_waiting",
    "stranded_gpu",
    "stranded_cpu",
    "stranded_memory",
    "fragmentation",
    "empty_machines",
    "preemptions",
    "cpu_unserved",
    "memory_shortage_share",
];

/// Why a policy loses a case. `docs/reference/why.md` describes the JSON keys.
#[derive(Clone, Debug, Serialize)]
pub struct Explanation {
    pub(super) title: String,
    pub(super) headline: String,
    case: String,
    loser: String,
    winner: String,
    seed: u64,
    metric: String,
    machine_count: usize,
    same_machines: bool,
    pub(super) reproduced: bool,
    unit: String,
    shapes: Vec<Compared>,
    metrics: Vec<Compared>,
    stranded: Option<&'static str>,
    divergence_s: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    evictions: Option<Vec<CostlyEviction>>,
    /// The path of the page within the study's folder.
    pub(crate) page: String,
    pub(crate) text: String,
    #[serde(skip)]
    pub(super) html: String,
}

/// One number under both policies.
#[derive(Clone, Debug, Serialize)]
struct Compared {
    name: String,
    loser: f64,
    winner: f64,
}

/// A part of the text.
#[derive(Serialize)]
pub(super) struct Section {
    pub heading: &'static str,
    pub sentences: Vec<String>,
    pub table: Option<Table>,
}

impl Explanation {
    /// `warnings` are those of the whole study.
    pub(super) fn of(duel: &Duel<'_>, rerun: &Rerun, warnings: &[String]) -> Self {
        let Round { loser, winner, .. } = &rerun.round;
        let writer = Writer {
            duel,
            rerun,
            loser: duel.loser.name,
            winner: duel.winner.name,
            is_replay: duel.loser.sample.request.run == Run::Replay,
        };
        let shapes = writer.shapes();
        let metrics = writer.metrics();
        let title = writer.title();
        let mut setting = writer.setting();
        setting
            .extend(warnings.iter().map(|warning| format!("Warning about the study: {warning}.")));
        let mut sections: Vec<Section> = rerun
            .losses
            .iter()
            .flat_map(|losses| losses.sections(writer.loser, writer.winner))
            .collect();
        let mut causes = [writer.waiting(&shapes), writer.stranding(&metrics)];
        if measures_packing(duel.metric) {
            causes.reverse();
        }
        sections.extend(causes.into_iter().chain([writer.divergence()]));

        let lines = |sentences: &[String]| -> String {
            sentences
                .iter()
                .map(|sentence| sentence.replace(char::is_control, " ") + "\n")
                .collect()
        };
        let mut text = lines(std::slice::from_ref(&title));
        // The page outlives a change of the seeds, so only the text counts them.
        if duel.seed_count > 1 {
            text += &lines(&[format!(
                "{} is behind in {} of {} seeds.",
                writer.loser, duel.lost_count, duel.seed_count
            )]);
        }
        text += &lines(&setting);
        for Section { heading, sentences, table } in &sections {
            text += &format!("\n{heading}\n{}", lines(sentences));
            text.extend(table.iter().map(|table| format!("{}\n{}\n", table.text(), table.note)));
        }

        let data = |observed: &Observed, name| {
            observed.recorder.as_ref().map(|recorder| recorder.data(name)).unwrap_or_default()
        };
        let context = json!({
            "trace": short_source(&duel.loser.sample.request.trace),
            "policies": [writer.loser, writer.winner],
            "why": { "title": title, "setting": setting, "sections": sections, "job": loser.stuck.as_ref().map_or("", |stuck| &stuck.job), "start_s": writer.opening_us() as f64 / 1e6 },
        });
        Self {
            title,
            headline: sections[0].sentences.join(" "),
            case: duel.case.clone(),
            loser: writer.loser.to_owned(),
            winner: writer.winner.to_owned(),
            seed: duel.loser.sample.seed,
            metric: duel.metric.to_owned(),
            machine_count: winner.machines.len(),
            same_machines: loser.machines == winner.machines
                && !loser.is_rented
                && !winner.is_rented,
            reproduced: rerun.is_reproduced,
            unit: writer.unit(),
            shapes,
            metrics,
            stranded: writer.stranded_resource().map(Resource::name),
            divergence_s: rerun
                .divergence_us
                .filter(|_| writer.is_replay)
                .map(|us| us as f64 / 1e6),
            evictions: rerun.losses.as_ref().map(|losses| losses.costliest.clone()),
            page: pages::path_of(duel),
            text,
            html: explorer::page(
                &[data(loser, writer.loser), data(winner, writer.winner)],
                context,
            ),
        }
    }
}

struct Writer<'a> {
    duel: &'a Duel<'a>,
    rerun: &'a Rerun,
    loser: &'a str,
    winner: &'a str,
    is_replay: bool,
}

impl Writer<'_> {
    fn title(&self) -> String {
        let Self { duel, loser, winner, .. } = self;
        let case = if duel.case.is_empty() { String::new() } else { format!(" in {}", duel.case) };
        if duel.loser.value == duel.winner.value {
            format!("{loser} ties with {winner}{case}")
        } else {
            format!("Why {loser} is behind {winner}{case}")
        }
    }

    fn quantity(&self, metric: &str) -> Quantity {
        let own = quantity(self.duel.loser.sample.request.run.command(), metric);
        own.or_else(|_| quantity(Command::Replay, metric))
            .unwrap_or_else(|_| custom_quantity(metric))
    }

    /// Says what the stored runs have measured, and what was repeated.
    fn setting(&self) -> Vec<String> {
        let Self { duel, rerun, loser, winner, .. } = self;
        let Quantity { title, unit, .. } = self.quantity(duel.metric);
        let format = ColumnFormat::of_durations([duel.loser.value, duel.winner.value]);
        let value = |side: Side<'_>| {
            let record = side.sample.record;
            let is_bound = record
                .names()
                .split(' ')
                .zip(record.values())
                .any(|(name, (_, is_bound))| name == duel.metric && is_bound);
            format!(
                "{}{}",
                if is_bound { "at least " } else { "" },
                format.amount(side.value, unit)
            )
        };
        let direction = match duel.higher_is_better {
            true => ", where higher is better",
            false if measures_waiting(duel.metric) => "",
            false => ", where lower is better",
        };
        let mut sentences = Vec::new();
        if let Some(own) = duel.unexplained {
            sentences.push(format!(
                "This does not explain the study's metric {own}, because it is not known whether less of it is better. \
                 Add --metric {own} if so, and otherwise --higher-is-better."
            ));
        }
        if duel.is_reversed {
            sentences.push(format!(
                "{winner} does not lose here, so this explains the result of {loser}."
            ));
        }
        sentences.push(format!(
            "{title} with seed {}{direction}: {} under {loser}, and {} under {winner}.",
            duel.loser.sample.seed,
            value(duel.loser),
            value(duel.winner)
        ));
        let threshold = threshold_of(duel.metric);
        let difference = (duel.loser.value - duel.winner.value).abs();
        if difference > 0.0 && is_negligible(difference, threshold) {
            sentences.push(format!(
                "A difference below {} is too small to matter.",
                amount(threshold, unit)
            ));
        }
        if !(measures_waiting(duel.metric)
            || measures_packing(duel.metric)
            || rerun.losses.is_some())
        {
            sentences.push(format!(
                "This page cannot explain {} itself. It shows how the runs differ in waiting and in packing.",
                duel.metric
            ));
        }
        let own_machines =
            [duel.loser, duel.winner].map(|side| side.sample.record.number(MACHINES));
        if let [Some(of_loser), Some(of_winner)] = own_machines
            && duel.metric != MACHINES
        {
            sentences.push(format!("These values come from the {of_loser} and {of_winner} machines that the two policies need."));
        }

        sentences.push(self.machines());
        sentences.extend(self.other_options());
        let names =
            |runs: &BTreeSet<usize>| runs.iter().map(|&run| [*loser, *winner][run]).collect();
        sentences.extend(rerun.confounders.iter().map(|confounder| {
            format!("The runs also differ in {}.", confounder.description(names))
        }));
        if rerun.trial_count > 1 {
            sentences.push(format!(
                "Of the {} trials, this is number {}, in which the pending tasks differ the most.",
                rerun.trial_count,
                rerun.round.trial + 1
            ));
        }
        if !rerun.is_reproduced {
            sentences.push("Warning: a repeated run gave other results, so a policy is not deterministic, or its code or inputs have changed.".to_owned());
        }
        sentences
    }

    /// Says on which machines the runs were repeated.
    fn machines(&self) -> String {
        let Self { rerun, loser, winner, .. } = self;
        let Round { loser: of_loser, winner: of_winner, .. } = &rerun.round;
        let machines = counted(of_winner.machines.len(), "machine");
        if of_loser.is_rented || of_winner.is_rented {
            "Machines are rented as the runs go, so the two cells differ. A machine that is not rented is shown as down.".to_owned()
        } else if of_loser.machines != of_winner.machines {
            format!(
                "The study gives the two runs different machines: {} under {loser}, and {} under {winner}.",
                count(of_loser.machines.len()),
                count(of_winner.machines.len())
            )
        } else if of_winner.is_pool {
            "Below, both run on the same pool of processors, which the explorer shows as one machine.".to_owned()
        } else if rerun.is_search {
            format!("Below, both run on the {machines} that {winner} needs.")
        } else {
            format!("Below, both run on the same {machines}.")
        }
    }

    /// Names the options beside the policy in which the runs differ.
    fn other_options(&self) -> impl Iterator<Item = String> {
        let Duel { loser, winner, .. } = self.duel;
        [[loser, winner], [winner, loser]].into_iter().filter_map(|[own, other]| {
            let differs = |argument: &&String| {
                let is_in_name = argument
                    .split_once('=')
                    .is_some_and(|(_, value)| own.name.rsplit(' ').next() == Some(value));
                !is_in_name
                    && !argument.starts_with("--policy=")
                    && !other.sample.request.arguments.contains(argument)
            };
            let options: Vec<&str> =
                own.sample.request.arguments.iter().filter(differs).map(String::as_str).collect();
            (!options.is_empty()).then(|| format!("Only {} has {}.", own.name, options.join(" ")))
        })
    }

    fn unit(&self) -> String {
        let weight = self.rerun.weight;
        if self.is_replay { format!("{}-hours", weight.unit()) } else { weight.plural() }
    }

    fn shapes(&self) -> Vec<Compared> {
        let Rerun { round, weight, .. } = self.rerun;
        let row = |shape: &Shape| Compared {
            name: shape.label(),
            loser: weight.hours(&shape.of_loser),
            winner: weight.hours(&shape.of_winner),
        };
        shapes(&round.loser.waits, &round.winner.waits, *weight).iter().map(row).collect()
    }

    fn waiting(&self, shapes: &[Compared]) -> Section {
        let Self { duel, rerun, loser, winner, .. } = self;
        let heading = "Which tasks wait";
        let total = |waits: &[Wait]| rerun.weight.hours(waits);
        let Some(first) = shapes.first() else {
            let sentence =
                "No task waits under either policy, so waiting does not explain the result.";
            return Section { heading, sentences: vec![sentence.to_owned()], table: None };
        };

        let of_loser = total(&rerun.round.loser.waits);
        let of_winner = total(&rerun.round.winner.waits);
        let measure =
            format!("{} {}", self.unit(), if self.is_replay { "waited" } else { "left pending" });
        let mut sentences = vec![format!(
            "The {measure} are {} under {loser}, and {} under {winner}.",
            short(of_loser),
            short(of_winner)
        )];
        if of_loser > of_winner {
            sentences.push(format!(
                "The increase is largest for tasks with {}, which make up {} of the total under {loser}.",
                first.name,
                percent(first.loser / of_loser, 0)
            ));
            sentences.extend(self.last_step());
            if !measures_waiting(duel.metric) {
                sentences.push(format!(
                    "The metric {} may have other causes than waiting.",
                    duel.metric
                ));
            }
        } else if measures_waiting(duel.metric) {
            sentences.push(format!(
                "The total is not higher under {loser}, but the table shows how it is distributed."
            ));
        } else {
            sentences.push("So the total waiting does not explain the result.".to_owned());
        }

        let mut table = Table::new(1, ["task shape", loser, winner]);
        let listed_count =
            if shapes.len() > SHAPE_ROWS_MAX { SHAPE_ROWS_MAX - 1 } else { shapes.len() };
        let (listed, others) = shapes.split_at(listed_count);
        table.rows.extend(
            listed
                .iter()
                .map(|shape| vec![shape.name.clone(), short(shape.loser), short(shape.winner)]),
        );
        if !others.is_empty() {
            let sum = |of: fn(&Compared) -> f64| short(others.iter().map(of).sum());
            table.rows.push(vec![
                counted(others.len(), "other shape"),
                sum(|shape| shape.loser),
                sum(|shape| shape.winner),
            ]);
        }
        table.note = format!("The table shows the {measure}, with the largest increase first.");
        Section { heading, sentences, table: Some(table) }
    }

    /// Names the shape that keeps the loser from doing with one machine fewer.
    fn last_step(&self) -> Option<String> {
        let LastStep { machine_count, waits } = self.rerun.last_step.as_ref()?;
        let weight = self.rerun.weight;
        let shape = shapes(waits, &[], weight).into_iter().next()?;
        Some(format!(
            "On {}, one fewer than {} needs, tasks with {} make up {}.",
            counted(*machine_count, "machine"),
            self.loser,
            shape.label(),
            percent(weight.hours(&shape.of_loser) / weight.hours(waits), 0)
        ))
    }

    fn metrics(&self) -> Vec<Compared> {
        let Round { loser, winner, .. } = &self.rerun.round;
        let row = |key: &str| {
            Some(Compared {
                name: key.to_owned(),
                loser: *loser.numbers.get(key)?,
                winner: *winner.numbers.get(key)?,
            })
        };
        let keys = distinct(
            [self.duel.metric].into_iter().filter(|&key| key != MACHINES).chain(SHOWN_METRICS),
        );
        keys.into_iter()
            .filter_map(row)
            .filter(|row| row.loser != 0.0 || row.winner != 0.0)
            .collect()
    }

    /// Returns the scarce resource of which the loser strands the most beyond the winner. Nobody misses the others.
    fn stranded_resource(&self) -> Option<Resource> {
        let round = &self.rerun.round;
        let excess = |resource: &Resource| round.excess(resource.stranded_key());
        let rarest = round.loser.stuck.as_ref().and_then(Stuck::rarest_resource);
        let matters = |resource: &Resource| {
            excess(resource) >= NOTABLE_SHARE
                && excess(resource) >= round.winner.numbers[resource.stranded_key()] / 10.0
                && (round.loser.is_scarce(*resource) || rarest == Some(*resource))
        };
        Resource::ALL
            .into_iter()
            .filter(|_| self.has_comparable_packing())
            .filter(matters)
            .max_by(|a, b| excess(a).total_cmp(&excess(b)))
    }

    /// Whether the metrics of packing cover the machines that run tasks. An autoscaler may rent a machine for one task alone.
    fn has_comparable_packing(&self) -> bool {
        let Round { loser, winner, .. } = &self.rerun.round;
        [loser, winner].iter().all(|observed| !(observed.is_rented && observed.has_closed_hosts))
    }

    fn stranding(&self, metrics: &[Compared]) -> Section {
        let Self { loser, winner, rerun: Rerun { round, .. }, .. } = self;
        let both = |key: &str| {
            [&round.loser, &round.winner].map(|observed| percent(observed.numbers[key], 1))
        };
        let mut sentences = vec![match self.stranded_resource() {
            Some(resource) => {
                let [own, other] = both(resource.stranded_key());
                format!(
                    "{loser} strands {own} of the {} capacity, and {winner} strands {other}.",
                    resource.name()
                )
            }
            None if self.has_comparable_packing() => format!("{loser} does not strand notably more of a scarce resource than {winner}."),
            None => "Some rented machines take no further tasks. The metrics of packing leave these out, so they cannot be compared.".to_owned(),
        }];
        if round.excess("empty_machines").abs() >= 10.0 * NOTABLE_SHARE
            && self.has_comparable_packing()
            && !round.loser.is_pool
        {
            let [own, other] = both("empty_machines");
            sentences.push(format!(
                "{loser} leaves {own} of the machines empty, and {winner} leaves {other}."
            ));
        }

        let mut table = Table::new(1, ["metric", loser, winner]);
        for row in metrics {
            let Quantity { title, unit, .. } = self.quantity(&row.name);
            table.rows.push(vec![title, amount(row.loser, unit), amount(row.winner, unit)]);
        }
        table.note = "A resource is stranded where a machine has a larger share of it free than of its scarcest resource.".to_owned();
        Section {
            heading: "Which resource is stranded",
            sentences,
            table: (!metrics.is_empty()).then_some(table),
        }
    }

    /// Returns the time at which the explorer opens: the divergence, or else the largest difference in empty machines.
    fn opening_us(&self) -> u64 {
        let Round { loser, winner, .. } = &self.rerun.round;
        let difference = |time_us: &u64| {
            winner
                .empty_shares
                .get(time_us)
                .map_or(0.0, |share| (share - loser.empty_shares[time_us]).abs())
        };
        let most_different = || {
            loser
                .empty_shares
                .keys()
                .copied()
                .max_by(|a, b| difference(a).total_cmp(&difference(b)))
        };
        self.rerun.divergence_us.or_else(most_different).unwrap_or(0)
    }

    fn divergence(&self) -> Section {
        let time = clock(self.opening_us());
        let opens_at_eviction =
            self.rerun.losses.as_ref().and_then(Losses::deciding_eviction_us).is_some();
        let mut sentences = vec![match self.rerun.divergence_us {
            _ if !self.is_replay => {
                "A packing has no clock, so the explorer shows the finished packings.".to_owned()
            }
            Some(_) if opens_at_eviction => {
                format!(
                    "The explorer opens at {time}, just after the costliest eviction under {}.",
                    self.loser
                )
            }
            Some(_) => format!(
                "The explorer opens at {time}, when the queue starts to grow longer under {}.",
                self.loser
            ),
            None => format!(
                "The explorer opens at {time}, when the numbers of empty machines differ the most."
            ),
        }];
        sentences.extend(self.rerun.round.loser.stuck.iter().flat_map(Stuck::sentences));
        if self.rerun.round.loser.is_rented && self.rerun.round.loser.stuck.is_some() {
            sentences.push(
                "This does not count the machines that are booting, or that could be rented."
                    .to_owned(),
            );
        }
        Section { heading: "Where the policies diverge", sentences, table: None }
    }
}

/// Returns the source of a trace without the folders of its files, for headings.
fn short_source(source: &str) -> String {
    let (name, reading) = traces::Reading::split(source);
    let Some((format, paths)) = name.split_once(':') else {
        return source.to_owned();
    };
    let names: Vec<&str> = paths
        .split(',')
        .map(|path| path.trim_end_matches('/').rsplit('/').next().unwrap_or(path))
        .collect();
    reading.join(&format!("{format}: {}", names.join(", ")))
}
