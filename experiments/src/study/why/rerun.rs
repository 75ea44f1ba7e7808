//! Repeats the two runs of a duel. A first round finds the moment of divergence, and a second round records the cells.

use std::collections::BTreeSet;

use anyhow::{Context, ensure};
use fauxmaster::internal::Stage;
use replay::internal::Wait;

use super::choice::{Duel, Side};
use super::observer::{Observed, Question};
use super::ranking::MACHINES;
use super::waiting::{Resource, Weight, divergence_us, shapes};
use crate::study::file::Run;
use crate::study::lab::{Lab, Request};
use crate::study::store::key_of;

/// The number of evenly spaced moments that the explorer shows.
const LOOK_COUNT: u64 = 50;

/// The two runs of a duel.
pub(super) struct Round {
    pub loser: Observed,
    pub winner: Observed,
    /// The trial of a compaction.
    pub trial: u64,
}

pub(super) struct Rerun {
    pub round: Round,
    pub trial_count: u64,
    /// Whether the stored runs were searches, so that both policies now have the winner's machines.
    pub is_search: bool,
    pub weight: Weight,
    /// `None` unless more waits under the loser.
    pub divergence_us: Option<u64>,
    /// Whether the runs agree with the first round, and with the stored runs as far as these can be compared.
    pub is_reproduced: bool,
}

#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "a number of machines")]
pub(super) fn both(lab: &Lab<'_>, duel: &Duel<'_>) -> anyhow::Result<Rerun> {
    let of_loser = lab.again(duel.loser.sample.request)?;
    let of_winner = lab.again(duel.winner.sample.request)?;
    let machine_count = duel.winner.sample.record.number(MACHINES).map(|count| count as usize);
    let observe = |side: Side<'_>, request: &Request, trial, mut observed: Observed| {
        let stage = Stage {
            seed: side.sample.seed,
            machine_count,
            trial,
            decisions: side.sample.record.decisions(),
        };
        let measured = lab.observe(request, stage, &mut observed).context(side.name.to_owned())?;
        observed
            .numbers
            .extend(measured.numbers.into_iter().map(|number| (number.name, number.value)));
        anyhow::Ok(observed)
    };
    let play = |Round { loser, winner, trial }| {
        anyhow::Ok(Round {
            loser: observe(duel.loser, &of_loser, trial, loser)?,
            winner: observe(duel.winner, &of_winner, trial, winner)?,
            trial,
        })
    };

    let trial_count = lab.setup_of(&of_winner).trial_count();
    let trials = (0..trial_count).rev().map(|trial| {
        play(Round { loser: Observed::default(), winner: Observed::default(), trial })
    });
    let extra_count =
        |round: &Round| round.loser.waits.len().saturating_sub(round.winner.waits.len());
    let first = trials
        .collect::<anyhow::Result<Vec<_>>>()?
        .into_iter()
        .max_by_key(extra_count)
        .context("the run has no trial")?;

    let weight = first.weight(duel);
    let question = first.question(weight);
    let divergence_us = question.map(|question| question.time_us);
    let looks_us: BTreeSet<u64> = first.even_times_us().chain(divergence_us).collect();
    let looking = |question| Observed {
        looks_us: looks_us.iter().copied().collect(),
        question,
        ..Observed::default()
    };
    let round =
        play(Round { loser: looking(question), winner: looking(None), trial: first.trial })?;
    for (side, observed) in [(duel.loser, &round.loser), (duel.winner, &round.winner)] {
        ensure!(
            !observed.empty_shares.is_empty(),
            "the run of {} does not say on which machines its tasks are",
            side.name
        );
    }

    let is_search = machine_count.is_some();
    let is_reproduced = first.loser.waits == round.loser.waits
        && first.winner.waits == round.winner.waits
        && agrees_with_record(duel.winner, &round.winner, duel.metric)
        && (is_search || agrees_with_record(duel.loser, &round.loser, duel.metric));
    Ok(Rerun { round, trial_count, is_search, weight, divergence_us, is_reproduced })
}

fn agrees_with_record(side: Side<'_>, observed: &Observed, metric: &str) -> bool {
    [metric, "cpu_waiting", "stranded_cpu"].into_iter().all(|key| {
        side.sample
            .record
            .number(key)
            .zip(observed.numbers.get(key))
            .is_none_or(|(stored, &again)| stored == again)
    })
}

impl Round {
    /// Returns by how much a metric is higher under the loser.
    pub(super) fn excess(&self, key: &str) -> f64 {
        self.loser
            .numbers
            .get(key)
            .zip(self.winner.numbers.get(key))
            .map_or(0.0, |(own, other)| own - other)
    }

    /// Weights waits as the metric does. A search limits each resource, so the resource that waits the most decides.
    fn weight(&self, duel: &Duel<'_>) -> Weight {
        let request = duel.loser.sample.request;
        let limits_demand = request.run == Run::Replay
            || request.arguments.iter().any(|argument| argument.starts_with("--pending-share"));
        let excess = |resource: &Resource| self.excess(resource.waiting_key());
        let resource = match key_of(duel.metric) {
            MACHINES | "demand_waiting" if limits_demand => Resource::ALL
                .into_iter()
                .rev()
                .filter(|resource| excess(resource) > 0.0)
                .max_by(|a, b| excess(a).total_cmp(&excess(b))),
            key => Resource::ALL.into_iter().find(|resource| resource.waiting_key() == key),
        };
        resource.map_or(Weight::Tasks, Weight::Of)
    }

    /// Returns the moment of divergence, with the newest waiting task of the shape that matters most among those which
    /// wait more under the loser at that moment.
    fn question(&self, weight: Weight) -> Option<Question> {
        let Self { loser, winner, .. } = self;
        if weight.hours(&loser.waits) <= weight.hours(&winner.waits) {
            return None;
        }
        let time_us = divergence_us(&loser.waits, &winner.waits, weight)?;
        let at_that_time = |waits: &[Wait]| -> Vec<Wait> {
            waits
                .iter()
                .copied()
                .filter(|wait| (wait.from_us..wait.until_us).contains(&time_us))
                .collect()
        };
        let shapes = shapes(&loser.waits, &winner.waits, weight);
        let shape = shapes.iter().find(|shape| {
            weight.total(&at_that_time(&shape.of_loser))
                > weight.total(&at_that_time(&shape.of_winner))
        })?;
        let wait = at_that_time(&shape.of_loser).into_iter().max_by_key(|wait| wait.from_us)?;
        Some(Question { time_us, wait })
    }

    fn even_times_us(&self) -> impl Iterator<Item = u64> {
        let begin_us = self.loser.window_us.start.max(self.winner.window_us.start);
        let step_us =
            (self.loser.window_us.end.max(self.winner.window_us.end) - begin_us) / LOOK_COUNT;
        (0..LOOK_COUNT).map(move |step| begin_us + step * step_us)
    }
}
