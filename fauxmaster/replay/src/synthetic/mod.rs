//! Work for days or months, like that of a recording of some hours.
//!
//! In: a recording ([`History`]), a duration, a seed. Out: a history in [`Stretches`], so that memory
//! does not grow with its duration. The cell begins as the recording does. Then whole jobs are drawn
//! from it, with replacement: with their limits, their runs and failures, their controllers and their
//! workers. Users and programs therefore keep their shares.
//!
//! - `recording`: the groups of jobs that are drawn, and how tasks end.
//! - `lifetimes`: how long tasks live that outlive the recording.
//! - `arrivals`: when groups arrive.
//! - `machines`: machines that leave and come back.
//! - `spec`: the name of such a trace.

mod arrivals;
mod lifetimes;
mod machines;
mod recording;
mod spec;

use std::collections::{BTreeMap, BTreeSet};

use cell::CowChunks;
use traces_model::history::{
    Act, ActEnd, Arrival, Family, History, Life, Outside, TaskNumber, What,
};
use traces_model::keys::TaskKey;
use traces_model::kinship::Kinship;

use self::arrivals::Arrivals;
use self::machines::Machines;
use self::recording::{Fate, Group, Recording};
pub use self::spec::{BadSpec, Spec};
use crate::draw::Draw;
use crate::groups::small;
use crate::{Paused, Stretch, Stretches};

/// Duration of a stretch. Longer ones take more memory, and shorter ones more time.
const STRETCH_US: u64 = 6 * 3_600_000_000;

/// The first id of an arriving group's jobs, and the distance from one group to the next, as powers of
/// two. The ids of recorded jobs are below the first.
const IDS: (u32, u32) = (40, 16);

/// A synthetic history.
#[derive(Debug)]
pub struct Synthetic {
    recording: Recording,
    draw: Draw,
    arrivals: Arrivals,
    machines: Machines,
    /// The present stretch.
    stretch: History,
    stretch_us: u64,
    /// Groups in the present stretch, each with the number of its first task.
    present: Vec<(Drawn, TaskNumber)>,
}

/// A group in the synthetic history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Drawn {
    group: u32,
    /// Number among all arrivals; `None` if the group has tasks at the beginning.
    arrival: Option<u64>,
    at_us: u64,
}

impl Synthetic {
    /// Begins a synthetic history.
    #[must_use]
    pub fn new(mut recording: History, spec: &Spec) -> Self {
        // Synthetic jobs are no rows of a table.
        recording.log.extra_columns = Default::default();
        let mut stretch = recording.clone();
        stretch.cell.jobs = CowChunks::default();
        stretch.decisions = Default::default();
        stretch.end_us = stretch.begin_us.saturating_add(spec.duration_us);
        stretch.source = spec.to_string();
        let machines = Machines::new(&recording, spec.seed);
        let recording = Recording::new(recording);
        Self {
            draw: Draw::new(spec.seed, 7),
            arrivals: Arrivals::new(&recording, spec.load, spec.seed),
            machines,
            recording,
            stretch,
            stretch_us: STRETCH_US,
            present: Vec::new(),
        }
    }

    /// Returns when the history ends.
    #[must_use]
    pub fn end_us(&self) -> u64 {
        self.stretch.end_us
    }

    /// Ends the history at this time, if it would end later.
    pub fn end_at(&mut self, end_us: u64) {
        self.stretch.end_us = self.stretch.end_us.min(end_us).max(self.stretch.begin_us);
    }

    /// Returns the whole history in one piece, whose memory grows with its duration.
    #[must_use]
    pub fn whole(mut self) -> History {
        self.stretch_us = u64::MAX;
        self.next(None);
        self.stretch
    }

    /// Puts a new history of the same recording and name at the end of a stretch.
    pub fn go_to(&mut self, paused: &Paused) {
        let arrivals = self.arrivals.until(paused.now_us(), &self.recording);
        self.machines.until(paused.now_us());
        let mut groups: Vec<Drawn> = self.at_beginning();
        groups.extend(arrivals.into_iter().map(Drawn::from));
        let names: BTreeSet<[u64; 2]> = paused.groups.iter().copied().collect();
        groups.retain(|drawn| names.contains(&drawn.name()));
        let mut first = 0;
        self.present = groups
            .into_iter()
            .map(|drawn| {
                let at = first;
                first += self.recording.groups[drawn.group as usize].task_count;
                (drawn, at)
            })
            .collect();
    }

    fn at_beginning(&self) -> Vec<Drawn> {
        let begin_us = self.stretch.begin_us;
        let drawn = |group| Drawn { group, arrival: None, at_us: begin_us };
        self.recording.present().map(drawn).collect()
    }
}

impl Drawn {
    /// Returns a name that no other group of the history has.
    fn name(&self) -> [u64; 2] {
        [self.arrival.map_or(0, |number| number + 1), self.group.into()]
    }
}

impl From<arrivals::Arrival> for Drawn {
    fn from(arrival: arrivals::Arrival) -> Self {
        let arrivals::Arrival { number, group, at_us } = arrival;
        Self { group, arrival: Some(number), at_us }
    }
}

impl Stretches for Synthetic {
    fn next(&mut self, mut paused: Option<&mut Paused>) -> Option<Stretch<'_>> {
        let now_us = paused.as_ref().map(|paused| paused.now_us());
        let from_us = now_us.unwrap_or(self.stretch.begin_us);
        if now_us.is_some_and(|now_us| now_us >= self.stretch.end_us) {
            return None;
        }
        let until_us = from_us.saturating_add(self.stretch_us).min(self.stretch.end_us);
        let before = std::mem::take(&mut self.present);
        let mut groups: Vec<Drawn> = match &paused {
            None => self.at_beginning(),
            Some(paused) => self.going_on(&before, paused),
        };
        let arrivals = self.arrivals.until(until_us, &self.recording);
        groups.extend(arrivals.into_iter().map(Drawn::from));
        let stretch = &mut self.stretch;
        stretch.cell.jobs = CowChunks::default();
        stretch.lives.clear();
        stretch.acts.clear();
        stretch.families.clear();
        stretch.dependencies.clear();
        stretch.kinship = Kinship::default();
        stretch.outside = self.machines.until(until_us);
        let times = (now_us.map_or(from_us, |now_us| now_us + 1), until_us);
        for drawn in groups {
            self.present.push((drawn, small(stretch.lives.len())));
            add(&self.recording, drawn, self.draw, times, stretch);
        }
        stretch.outside.sort_unstable();
        stretch.renumber();
        if let Some(paused) = &mut paused {
            renumber(paused, &before, &self.present);
        }
        Some(Stretch { history: &self.stretch, until_us })
    }

    fn groups(&self) -> Vec<[u64; 2]> {
        self.present.iter().map(|(drawn, _)| drawn.name()).collect()
    }
}

impl Synthetic {
    /// Returns the groups of which something is left at the end of a stretch.
    fn going_on(&self, before: &[(Drawn, TaskNumber)], paused: &Paused) -> Vec<Drawn> {
        let mut goes_on: Vec<bool> = before
            .iter()
            .map(|(drawn, _)| {
                let group = &self.recording.groups[drawn.group as usize];
                let last_us = group.outside.last().map_or(0, |outside| outside.time_us);
                drawn.at_us + last_us.saturating_sub(group.first_us) > paused.now_us()
            })
            .collect();
        for task in paused.alive() {
            goes_on[position(before, task)] = true;
        }
        let groups = before.iter().zip(goes_on).filter(|(_, goes_on)| *goes_on);
        groups.map(|((drawn, _), _)| *drawn).collect()
    }
}

/// Returns the position of the group of a task.
fn position(groups: &[(Drawn, TaskNumber)], task: TaskNumber) -> usize {
    groups.partition_point(|&(_, first)| first <= task) - 1
}

/// Gives the tasks of a stretch their numbers in the next one. Groups that go on keep their order.
fn renumber(paused: &mut Paused, before: &[(Drawn, TaskNumber)], now: &[(Drawn, TaskNumber)]) {
    let mut now = now.iter().peekable();
    let firsts: Vec<Option<TaskNumber>> = before
        .iter()
        .map(|(drawn, _)| now.next_if(|(other, _)| other == drawn).map(|&(_, first)| first))
        .collect();
    paused.renumber(|task| {
        let at = position(before, task);
        firsts[at].map(|first| first + task - before[at].1)
    });
}

/// Adds a group to a stretch, with what happens to it at these times.
fn add(
    recording: &Recording,
    drawn: Drawn,
    draw: Draw,
    (from_us, until_us): (u64, u64),
    stretch: &mut History,
) {
    let Recording { history, groups, offset_of, fates, lifetimes, .. } = recording;
    let group: &Group = &groups[drawn.group as usize];
    let draw = Draw::new(draw.number(drawn.group.into()), drawn.arrival.unwrap_or(u64::MAX));
    let moved_us = |time_us: u64| drawn.at_us + (time_us - group.first_us);
    let first = small(stretch.lives.len());
    let numbered = |task: TaskNumber| first + offset_of[task as usize];
    let mut happens = |time_us: u64, what: What| {
        if (from_us..=until_us).contains(&time_us) {
            stretch.outside.push(Outside { time_us, what });
        }
    };
    for outside in &group.outside {
        let what = match outside.what {
            What::Kill(task) => What::Kill(numbered(task)),
            What::Update(from, to) => What::Update(numbered(from), numbered(to)),
            What::Submit(task) => What::Submit(numbered(task)),
            What::Leave(_) | What::Join(_) | What::Resize(..) => continue,
        };
        happens(moved_us(outside.time_us), what);
    }
    let mut family_of: BTreeMap<u32, u32> = BTreeMap::new();
    for &family in &group.families {
        family_of.insert(family, small(stretch.families.len()));
        let kills = history.families[family as usize].kills.iter();
        let kills = kills.map(|&(lag_us, child)| (lag_us, numbered(child))).collect();
        stretch.families.push(Family { kills });
    }
    let mut id_of: BTreeMap<u64, u64> = BTreeMap::new();
    for &id in &group.jobs {
        let mut job = history.cell.job(id).clone();
        let recorded = history.number(cell::TaskId { job: id, position: 0 });
        let of_trace = history.lives[recorded as usize].key.job;
        let next = id_of.len() as u64;
        let new_id = *id_of.entry(of_trace).or_insert_with(|| match drawn.arrival {
            None => of_trace,
            Some(number) => (1 << IDS.0) + (number << IDS.1) + next,
        });
        if let Some(number) = drawn.arrival {
            job.name = format!("{}+{number}", job.name);
        }
        for task in (recorded..).take(job.tasks.len()) {
            let Life { key, arrival, acts, has_run, parent_in, .. } = &history.lives[task as usize];
            let first_act = small(stretch.acts.len());
            stretch.acts.extend(acts.clone().map(|act| history.acts[act as usize]));
            let mut repeated_count = 0;
            match fates[task as usize] {
                Fate::Ends => {}
                Fate::Runs { arrived_us, age_us, ran_us } => {
                    let length_us = lifetimes.longer(job.priority.band(), age_us, draw, of_trace);
                    if acts.is_empty() || drawn.arrival.is_some() {
                        let last = |length_us: u64| Act {
                            work_us: ran_us + (length_us - age_us),
                            end: ActEnd::Finish,
                            back_after_us: None,
                        };
                        stretch.acts.extend(length_us.map(last));
                    } else {
                        // A service that fails now and then goes on to do so, until somebody ends it.
                        repeated_count = small(acts.len());
                        let again = stretch.acts.len();
                        stretch.acts.extend(acts.clone().map(|act| history.acts[act as usize]));
                        stretch.acts[again].work_us += ran_us;
                        if let Some(length_us) = length_us {
                            let end_us = moved_us(arrived_us).saturating_add(length_us);
                            happens(end_us, What::Kill(numbered(task)));
                        }
                    }
                }
                // Somebody gives up when the recording ends.
                Fate::Waits => happens(moved_us(history.end_us), What::Kill(numbered(task))),
            }
            stretch.lives.push(Life {
                key: TaskKey { job: new_id, ..*key },
                arrival: match *arrival {
                    Arrival::FromParent { parent, after_us } => {
                        Arrival::FromParent { parent: numbered(parent), after_us }
                    }
                    Arrival::AtBeginning | Arrival::FromOutside | Arrival::ByUpdate => *arrival,
                },
                acts: first_act..small(stretch.acts.len()),
                repeated_count,
                has_run: *has_run,
                parent_in: parent_in.map(|family| family_of[&family]),
            });
        }
        stretch.cell.jobs.push(job);
    }
    for (&of_trace, &id) in &id_of {
        let parent = history.kinship.parent_of(of_trace);
        let parent = parent.and_then(|parent| id_of.get(&parent).copied());
        if let Some(before) = history.dependencies.get(&of_trace) {
            stretch
                .dependencies
                .insert(id, before.iter().filter_map(|it| id_of.get(it).copied()).collect());
        }
        stretch.kinship.add(id, history.kinship.name_of(of_trace), parent);
    }
}
