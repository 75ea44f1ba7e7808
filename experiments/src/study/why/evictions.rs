//! Explains a loss in delay or lost work: which band pays, which evictions cost the most, and what the winner did instead.

use std::collections::BTreeMap;

use cell::Band;
use fauxmaster::metrics::amount;
use replay::metrics::Unit;
use replay::records::AttemptRecord;
use serde::Serialize;

use super::explanation::Section;
use super::observer::Observed;
use super::rerun::Round;
use super::waiting::{Resource, Weight, clock, short};
use crate::chart::table::Table;
use crate::number::{counted, percent};
use crate::study::store::key_of;

/// The number of evictions that an explanation lists.
const LISTED_COUNT: usize = 5;

/// Two runs do something at the same moment if the times differ by no more than this.
const SAME_MOMENT_S: f64 = 60.0;

/// The metrics that count waiting as well as lost work.
const DELAYS: [&str; 3] = ["delay_share", "delay_core_hours", "delay_gpu_hours"];

/// The metrics that count only evictions, or their lost work.
const OF_EVICTIONS: [&str; 6] = [
    "lost_work_core_hours",
    "lost_work_gpu_hours",
    "preemptions",
    "cascades",
    "most_evictions",
    "evictions_per_task_week",
];

/// Whether evictions affect a metric directly.
pub(super) fn affect(metric: &str) -> bool {
    DELAYS.contains(&key_of(metric)) || OF_EVICTIONS.contains(&key_of(metric))
}

/// Returns the resource in whose hours such a metric is explained.
pub(super) fn resource_of(round: &Round, metric: &str) -> Resource {
    let is_in_cores = ["delay_core_hours", "lost_work_core_hours"].contains(&key_of(metric));
    let has_gpus = round.loser.numbers.contains_key("delay_gpu_hours");
    if has_gpus && !is_in_cores { Resource::Gpu } else { Resource::Cpu }
}

/// The delay of some tasks under one policy, in resource-hours.
#[derive(Clone, Copy, Default)]
struct Delay {
    waited: f64,
    lost: f64,
}

impl Delay {
    fn of(observed: &Observed, resource: Resource, band: Option<Band>) -> Option<Self> {
        let unit = if resource == Resource::Gpu { "gpu" } else { "core" };
        let suffix = band.map_or(String::new(), |band| format!(".{}", band.name()));
        let number =
            |key: &str| observed.numbers.get(&format!("{key}_{unit}_hours{suffix}")).copied();
        let lost = number("lost_work")?;
        Some(Self { waited: (number("delay")? - lost).max(0.0), lost })
    }

    fn total(self) -> f64 {
        self.waited + self.lost
    }
}

/// The delay of one band, or of all, under both policies.
struct BandDelay {
    band: Option<Band>,
    loser: Delay,
    winner: Delay,
}

/// The attempts of one job that ended early at one time. A gang that loses one task stops as a whole.
struct Eviction<'a> {
    time_s: f64,
    attempts: Vec<&'a AttemptRecord>,
    lost_hours: f64,
}

/// An eviction under the loser. `docs/reference/why.md` describes the JSON keys.
#[derive(Clone, Debug, Serialize)]
pub(super) struct CostlyEviction {
    time_s: f64,
    victim: String,
    band: Band,
    task_count: usize,
    cause: &'static str,
    lost: f64,
    preemptor: Option<String>,
    /// What the winner did with the preemptor or, if there is none, with the victim.
    winner_did: String,
}

/// The waiting and the lost work of both runs.
pub(super) struct Losses {
    resource: Resource,
    /// The band that the metric is about; `None` for all tasks.
    band: Option<Band>,
    counts_waiting: bool,
    /// All tasks, and then each band from the highest.
    delays: Vec<BandDelay>,
    eviction_count: usize,
    pub costliest: Vec<CostlyEviction>,
}

impl Losses {
    /// Returns `None` unless the runs have recorded their attempts.
    pub(super) fn of(round: &Round, metric: &str) -> Option<Self> {
        let resource = resource_of(round, metric);
        let band =
            Band::ALL.into_iter().find(|band| metric.rsplit('.').next() == Some(band.name()));
        let band_delay = |band| {
            let [loser, winner] =
                [&round.loser, &round.winner].map(|run| Delay::of(run, resource, band));
            loser.or(winner)?;
            Some(BandDelay {
                band,
                loser: loser.unwrap_or_default(),
                winner: winner.unwrap_or_default(),
            })
        };
        let groups = [None].into_iter().chain(Band::ALL.into_iter().rev().map(Some));

        let winner_attempts = round.winner.attempts.as_deref()?;
        let of_winner = evictions(winner_attempts, resource);
        let mut of_loser = evictions(round.loser.attempts.as_deref()?, resource);
        let warm_s = round.loser.warm_us as f64 / 1e6;
        of_loser.retain(|eviction| {
            eviction.lost_hours > 0.0
                && eviction.time_s >= warm_s
                && band.is_none_or(|band| eviction.attempts[0].band == band)
        });
        of_loser.sort_by(|a, b| b.lost_hours.total_cmp(&a.lost_hours));

        let winner = Winner { attempts: winner_attempts, evictions: &of_winner, resource };
        Some(Self {
            resource,
            band,
            counts_waiting: DELAYS.contains(&key_of(metric)),
            delays: groups.filter_map(band_delay).collect(),
            eviction_count: of_loser.len(),
            costliest: of_loser
                .iter()
                .take(LISTED_COUNT)
                .map(|eviction| winner.compared_with(eviction))
                .collect(),
        })
    }

    fn deciding_delay(&self) -> Option<&BandDelay> {
        self.delays.iter().find(|delay| delay.band == self.band)
    }

    /// Returns the time of the costliest eviction, if lost work explains more of the loss than waiting does.
    #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "times below 2^53")]
    pub(super) fn deciding_eviction_us(&self) -> Option<u64> {
        let BandDelay { loser, winner, .. } = self.deciding_delay()?;
        let more_lost = loser.lost - winner.lost;
        let decides = !self.counts_waiting || more_lost > (loser.waited - winner.waited).max(0.0);
        self.costliest
            .first()
            .filter(|_| decides)
            .map(|eviction| (eviction.time_s * 1e6).round() as u64)
    }

    pub(super) fn sections(&self, loser: &str, winner: &str) -> Vec<Section> {
        self.who_pays(loser, winner)
            .into_iter()
            .chain([self.costliest_evictions(loser, winner)])
            .collect()
    }

    fn who_pays(&self, loser: &str, winner: &str) -> Option<Section> {
        let unit = unit_of(self.resource);
        let BandDelay { loser: own, winner: other, .. } = self.deciding_delay()?;
        let tasks = self
            .band
            .map_or("Tasks".to_owned(), |band| format!("Tasks of the band {}", band.name()));
        let mut sentences = vec![
            format!(
                "{tasks} lose {} {unit} of work under {loser}, and {} under {winner}.",
                short(own.lost),
                short(other.lost)
            ),
            format!(
                "They wait for {} {unit} under {loser}, and {} under {winner}.",
                short(own.waited),
                short(other.waited)
            ),
        ];
        let increase = |delay: &&BandDelay| delay.loser.total() - delay.winner.total();
        let bands =
            self.delays.iter().filter(|delay| delay.band.is_some() && increase(delay) > 0.0);
        let payer =
            bands.max_by(|a, b| increase(a).total_cmp(&increase(b))).and_then(|delay| delay.band);
        if let Some(payer) = payer.filter(|_| self.band.is_none()) {
            sentences.push(format!("The delay grows the most in the band {}.", payer.name()));
        }

        let mut table = Table::new(2, ["band", "delay", loser, winner]);
        for BandDelay { band, loser, winner } in &self.delays {
            let name = band.map_or("all", Band::name).to_owned();
            table.rows.push(vec![
                name.clone(),
                "waiting".to_owned(),
                short(loser.waited),
                short(winner.waited),
            ]);
            table.rows.push(vec![
                name,
                "lost work".to_owned(),
                short(loser.lost),
                short(winner.lost),
            ]);
        }
        table.note = format!(
            "The table is in {unit}. A task's delay is the sum of its waiting and its lost work."
        );
        Some(Section { heading: "Who pays", sentences, table: Some(table) })
    }

    fn costliest_evictions(&self, loser: &str, winner: &str) -> Section {
        let heading = "Which evictions cost the most";
        let lost = self.deciding_delay().map_or(0.0, |delay| delay.loser.lost);
        if self.costliest.is_empty() || lost == 0.0 {
            let victims =
                self.band.map_or(String::new(), |band| format!(" of the band {}", band.name()));
            let sentence = format!("No eviction discards any work{victims} under {loser}.");
            return Section { heading, sentences: vec![sentence], table: None };
        }

        let listed: f64 = self.costliest.iter().map(|eviction| eviction.lost).sum();
        let mut sentences = vec![format!(
            "Under {loser}, work is lost in {}. The following account for {} of that work.",
            counted(self.eviction_count, "eviction"),
            percent((listed / lost).min(1.0), 0),
        )];
        for eviction in &self.costliest {
            sentences.push(eviction.describe(self.resource, loser, winner));
        }
        Section { heading, sentences, table: None }
    }
}

fn unit_of(resource: Resource) -> String {
    format!("{}-hours", Weight::Of(resource).unit())
}

impl CostlyEviction {
    #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "times below 2^53")]
    fn describe(&self, resource: Resource, loser: &str, winner: &str) -> String {
        let Self { victim, band, task_count, cause, winner_did, .. } = self;
        let victim =
            format!("{} of the {} job {victim}", counted(*task_count, "task"), band.name());
        let action = match &self.preemptor {
            Some(preemptor) => format!("{loser} evicts {victim} for {preemptor}"),
            None => format!("the run of {victim} ends with the cause `{cause}`"),
        };
        let time = clock((self.time_s * 1e6) as u64);
        format!(
            "At {time}, {action}, which discards {} {}. Under {winner}, {winner_did}.",
            short(self.lost),
            unit_of(resource)
        )
    }
}

/// Returns the evictions and migrations among some attempts, in the order of their times.
fn evictions(attempts: &[AttemptRecord], resource: Resource) -> Vec<Eviction<'_>> {
    let mut by_moment: BTreeMap<_, Eviction<'_>> = BTreeMap::new();
    for attempt in attempts {
        let is_evicted = attempt.lost_work > 0.0 || attempt.preemptor_job_id.is_some();
        let Some(time_s) = attempt.end.filter(|_| is_evicted) else { continue };
        let size =
            if resource == Resource::Gpu { attempt.requested_gpus } else { attempt.requested_cpu };
        let eviction = by_moment.entry((time_s.to_bits(), &attempt.job_id)).or_insert(Eviction {
            time_s,
            attempts: Vec::new(),
            lost_hours: 0.0,
        });
        eviction.attempts.push(attempt);
        eviction.lost_hours += size * attempt.lost_work / 3600.0;
    }
    by_moment.into_values().collect()
}

/// A task, as the table of attempts names it.
#[derive(Clone, Copy, PartialEq, Eq)]
struct TaskName<'a> {
    job: &'a str,
    index: u32,
}

impl<'a> TaskName<'a> {
    fn of(attempt: &'a AttemptRecord) -> Self {
        Self { job: &attempt.job_id, index: attempt.task_index }
    }

    fn of_preemptor(attempt: &'a AttemptRecord) -> Option<Self> {
        Some(Self {
            job: attempt.preemptor_job_id.as_deref()?,
            index: attempt.preemptor_task_index?,
        })
    }
}

impl std::fmt::Display for TaskName<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}/{}", self.job, self.index)
    }
}

/// The run of the winner.
struct Winner<'a> {
    attempts: &'a [AttemptRecord],
    evictions: &'a [Eviction<'a>],
    resource: Resource,
}

impl Winner<'_> {
    fn compared_with(&self, eviction: &Eviction<'_>) -> CostlyEviction {
        let first = eviction.attempts[0];
        let preemptor =
            eviction.attempts.iter().find_map(|attempt| TaskName::of_preemptor(attempt));
        CostlyEviction {
            time_s: eviction.time_s,
            victim: first.job_id.clone(),
            band: first.band,
            task_count: eviction.attempts.len(),
            cause: first.cause,
            lost: eviction.lost_hours,
            preemptor: preemptor.map(|task| task.to_string()),
            winner_did: self.fate_of(preemptor.unwrap_or(TaskName::of(first)), eviction.time_s),
        }
    }

    /// Says what a task does at a time, or how it next starts.
    fn fate_of(&self, task: TaskName<'_>, time_s: f64) -> String {
        let own = || self.attempts.iter().filter(|attempt| TaskName::of(attempt) == task);
        let Some(next) = own().find(|attempt| attempt.end.is_none_or(|end| end > time_s)) else {
            return match own().next_back() {
                Some(last) if last.lost_work == 0.0 && last.preemptor_job_id.is_none() => {
                    format!("{task} has already ended")
                }
                Some(_) | None => format!("{task} does not get a machine from then on"),
            };
        };
        if next.start < time_s - SAME_MOMENT_S {
            return format!("{task} is already running");
        }

        let when = match next.start - time_s {
            later_s if later_s > SAME_MOMENT_S => {
                format!("{} later", amount(later_s, Unit::Seconds))
            }
            _ => "at that time".to_owned(),
        };
        let is_for_task = |eviction: &&Eviction<'_>| {
            (next.queued..=next.start).contains(&eviction.time_s)
                && eviction
                    .attempts
                    .iter()
                    .any(|attempt| TaskName::of_preemptor(attempt) == Some(task))
        };
        let victims: Vec<&Eviction<'_>> = self.evictions.iter().filter(is_for_task).collect();
        if victims.is_empty() {
            return format!("{task} starts {when} without an eviction");
        }
        format!(
            "{task} starts {when} and evicts {}, which discards {} {}",
            counted(victims.iter().map(|victim| victim.attempts.len()).sum::<usize>(), "task"),
            short(victims.iter().map(|victim| victim.lost_hours).sum()),
            unit_of(self.resource)
        )
    }
}
