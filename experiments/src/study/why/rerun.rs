//! Repeats the two runs of a duel. A first round finds the moment of divergence, and a second round records the cells.

use std::collections::BTreeSet;
use std::sync::{Mutex, PoisonError};

use anyhow::{Context, ensure};
use fauxmaster::measure::observe::Stage;
use replay::watch::Wait;

use super::choice::{Duel, Side};
use super::evictions::{self, Losses};
use super::observer::{Observed, Question};
use super::ranking::MACHINES;
use super::waiting::{Resource, Weight, divergence_us, shapes};
use crate::study::confounders::{self, Confounder};
use crate::study::file::Run;
use crate::study::lab::{Lab, Request};
use crate::study::store::key_of;

/// The number of evenly spaced moments that the explorer shows.
const LOOK_COUNT: u64 = 50;

/// Above this ratio of machines, the tasks that wait on the winner's machines may not be those that decide the loser's result.
const FAR_BEHIND: f64 = 1.1;

/// The two runs of a duel.
pub(super) struct Round {
    pub loser: Observed,
    pub winner: Observed,
    /// The trial of a compaction.
    pub trial: u64,
}

pub(super) struct LastStep {
    pub machine_count: usize,
    pub waits: Vec<Wait>,
}

pub(super) struct Rerun {
    pub round: Round,
    pub trial_count: u64,
    /// Whether the stored runs were searches, so that both policies now have the winner's machines.
    pub is_search: bool,
    pub weight: Weight,
    /// The loser of a search on one machine fewer than it needs, if it needs far more than the winner.
    pub last_step: Option<LastStep>,
    /// `None` unless more waits under the loser, or more work is lost.
    pub divergence_us: Option<u64>,
    /// The lost work of both runs, if the metric depends on evictions.
    pub losses: Option<Losses>,
    /// Whether the runs agree with the first round, and with the stored runs as far as these can be compared.
    pub is_reproduced: bool,
    /// The settings in which the loser (0) and the winner (1) differ, although their options do not ask for that.
    pub confounders: Vec<Confounder>,
}

#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "a number of machines")]
pub(super) fn both(lab: &Lab<'_>, duel: &Duel<'_>) -> anyhow::Result<Rerun> {
    let of_loser = lab.again(duel.loser.sample.request)?;
    let of_winner = lab.again(duel.winner.sample.request)?;
    let machine_count = duel.winner.sample.record.number(MACHINES).map(|count| count as usize);
    let observe =
        |side: Side<'_>, request: &Request, machine_count, trial, mut observed: Observed| {
            let stage = Stage {
                seed: side.sample.seed,
                machine_count,
                trial,
                decisions: side.sample.record.decisions(),
            };
            let reads = Mutex::default();
            let measured =
                lab.observe(request, stage, &mut observed, &reads).context(side.name.to_owned())?;
            observed.reads = reads.into_inner().unwrap_or_else(PoisonError::into_inner);
            check_files(side, &observed)?;
            observed
                .numbers
                .extend(measured.numbers.into_iter().map(|number| (number.name, number.value)));
            anyhow::Ok(observed)
        };
    let play = |Round { loser, winner, trial }| {
        anyhow::Ok(Round {
            loser: observe(duel.loser, &of_loser, machine_count, trial, loser)?,
            winner: observe(duel.winner, &of_winner, machine_count, trial, winner)?,
            trial,
        })
    };

    let trial_count = lab.setup_of(&of_winner).trial_count();
    let needs_attempts = evictions::affect(duel.metric);
    let recording = || Observed { attempts: needs_attempts.then(Vec::new), ..Observed::default() };
    let trials = (0..trial_count)
        .rev()
        .map(|trial| play(Round { loser: recording(), winner: recording(), trial }));
    let extra_count =
        |round: &Round| round.loser.waits.len().saturating_sub(round.winner.waits.len());
    let first = trials
        .collect::<anyhow::Result<Vec<_>>>()?
        .into_iter()
        .max_by_key(extra_count)
        .context("the run has no trial")?;

    let weight = first.weight(duel);
    let losses = Losses::of(&first, duel.metric);
    let eviction_us = losses.as_ref().and_then(Losses::deciding_eviction_us);
    let question = first.question(weight).filter(|_| eviction_us.is_none());
    let divergence_us = eviction_us.or(question.map(|question| question.time_us));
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

    let loser_on =
        |count| observe(duel.loser, &of_loser, Some(count), round.trial, Observed::default());
    let own_count = duel.loser.sample.record.number(MACHINES).map(|count| count as usize);
    let is_far_behind =
        duel.metric == MACHINES && duel.loser.value > FAR_BEHIND * duel.winner.value + 1.0;
    let last_step = match own_count.filter(|_| is_far_behind) {
        Some(count) => {
            Some(LastStep { machine_count: count - 1, waits: loser_on(count - 1)?.waits })
        }
        None => None,
    };

    let loser_agrees = match own_count {
        None => agrees_with_record(duel.loser, &round.loser, duel.metric),
        Some(count) if lab.follows_records => {
            agrees_with_record(duel.loser, &loser_on(count)?, duel.metric)
        }
        // This process has just done the run, or found it current.
        Some(_) => true,
    };
    let is_reproduced = loser_agrees
        && agrees_with_record(duel.winner, &round.winner, duel.metric)
        && first.loser.waits == round.loser.waits
        && first.winner.waits == round.winner.waits;
    Ok(Rerun {
        round,
        trial_count,
        is_search: machine_count.is_some(),
        weight,
        last_step,
        divergence_us,
        losses,
        is_reproduced,
        confounders: confounders::among(&[of_loser, of_winner], lab),
    })
}

/// Refuses a run that has read other contents than the stored run did.
fn check_files(side: Side<'_>, observed: &Observed) -> anyhow::Result<()> {
    for (path, then) in &side.sample.record.header().reads.files {
        let is_same = observed.reads.files.get(path).is_none_or(|now| now == then);
        ensure!(is_same, "`{path}` has changed since {} read it: run the study again", side.name);
    }
    Ok(())
}

fn agrees_with_record(side: Side<'_>, observed: &Observed, metric: &str) -> bool {
    [metric, "cpu_waiting", "stranded_cpu", "spread"].into_iter().all(|key| {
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
        let mut arguments = request.arguments.iter().chain(&request.settings);
        let limits_demand = request.run == Run::Replay
            || arguments.any(|argument| argument.starts_with("--pending-share"));
        let excess = |resource: &Resource| self.excess(resource.waiting_key());
        let resource = match key_of(duel.metric) {
            MACHINES | "demand_waiting" if limits_demand => Resource::ALL
                .into_iter()
                .rev()
                .filter(|resource| excess(resource) > 0.0)
                .max_by(|a, b| excess(a).total_cmp(&excess(b))),
            key if evictions::affect(key) => Some(evictions::resource_of(self, key)),
            "wait_s" | "bounded_slowdown" => return Weight::Jobs,
            "task_hours_waited" => return Weight::LaterTasks,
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
