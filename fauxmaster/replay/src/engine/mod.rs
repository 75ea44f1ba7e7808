//! The events of a replay, in their order, and what follows from each.
//!
//! Events of one time happen in this order: ends of acts, kills, machines that leave, machines that
//! join or change, updates of tasks, submissions, a scheduling pass. So an end and a start in one
//! instant never overlap.

pub(crate) mod autoscale;
mod begin;
mod machines;
mod passes;
mod reclaim;
mod stretches;
mod tasks;

use std::collections::BTreeMap;
use std::ops::ControlFlow;

use cell::{MachineId, TaskId};
use optimizer_search::session::Session;
use scheduler::Accounting;
use serde::{Deserialize, Serialize};
use traces::events::{Happened, TaskEventKind};
use traces::history::{History, Outside, TaskNumber, What};
use traces::sample::{ByBand, EventCounts};

pub use self::stretches::{Paused, Stretch, Stretches, Whole, replay, replay_in_stretches};
use self::tasks::{Children, Phase, Task};
use crate::due::{self, Due, DueKind, Queue, Rank};
use crate::options::Options;
use crate::report::{self, End, Point, Report, TaskCounts, Unbalanced};
use crate::tally::{self, Load, Tally};

/// An observer of a replay.
pub trait Watch {
    /// Is called at the beginning of each stretch of the history.
    fn begins(&mut self, _history: &History) {}

    /// Is called at the end of each stretch of the history but the last.
    fn paused(&mut self, _paused: &Paused) {}

    /// Is called for everything that happens to a task that is offered to the policy. The time is 0
    /// for the state at the beginning.
    fn happened(&mut self, _event: Happened, _history: &History) {}

    /// Is called before each scheduling pass, with its time.
    fn passes(&mut self, _time_us: u64) {}

    /// Is asked after each scheduling pass. True ends the replay there.
    fn is_over(&mut self) -> bool {
        false
    }

    /// Is called for each sample. To break ends the replay there.
    fn sampled(&mut self, _point: &Point) -> ControlFlow<()> {
        ControlFlow::Continue(())
    }
}

impl Watch for () {}

struct Engine<'a, 'w> {
    history: &'a History,
    /// Time at which this stretch of the history ends.
    end_us: u64,
    options: &'a Options,
    watch: &'w mut dyn Watch,
    session: Session<'a, 'a>,
    /// The id of each version of a task.
    ids: Vec<TaskId>,
    /// The first version of each version's task. A task has its number, here and in the history.
    first_of: Vec<TaskNumber>,
    /// Tasks by the numbers of their first versions. Other entries are not used.
    tasks: Vec<Task>,
    now_us: u64,
    outside_count: usize,
    due: Queue,
    /// Time of the next pass, if one is wanted.
    pass_at: Option<u64>,
    children: BTreeMap<TaskNumber, Children>,
    /// Number of tasks of each family's parent that have not ended.
    parents_left: Vec<u32>,
    stranded: BTreeMap<MachineId, Vec<TaskNumber>>,
    is_up: Vec<bool>,
    /// Whether the state at the beginning is complete.
    has_begun: bool,
    capacity: Load,
    record: Record,
}

/// The figures of a replay so far.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct Record {
    /// Time at which the replay began.
    began_us: u64,
    #[serde(with = "tally::of_bands")]
    tallies: ByBand<Tally>,
    events: EventCounts,
    /// Number of submissions, with the tasks that were there at the beginning, and of ends.
    begun_count: u64,
    ended_count: u64,
    /// The capacity over time, after the warm-up.
    capacity_us: [u128; 2],
    points: Vec<Point>,
    /// Number of times that the tasks on a machine used more memory than it has.
    memory_shortages: u64,
}

impl<'a> Engine<'a, '_> {
    /// Goes through the stretch. Returns whether the observer ended the replay.
    fn run(&mut self) -> bool {
        // Whole hours and the like on the trace's clock.
        let every_us = self.options.sample_every_us;
        let next_sample = |now_us: u64| (now_us / every_us + 1) * every_us;
        let is_first = self.now_us == self.record.began_us;
        let mut sample_at = if is_first { self.now_us } else { next_sample(self.now_us) };
        let mut review_at = self.next_review();
        loop {
            let next = self.next_event();
            let event_at = next.map_or(u64::MAX, |(at, _)| at);
            let pass_at = self.pass_at.unwrap_or(u64::MAX);
            if pass_at.min(event_at).min(sample_at).min(review_at) > self.end_us {
                break;
            }
            if review_at < event_at && review_at <= pass_at.min(sample_at) {
                self.advance(review_at);
                self.review();
                review_at = self.next_review();
            } else if pass_at < event_at && pass_at <= sample_at {
                self.advance(pass_at);
                self.pass();
                if self.watch.is_over() {
                    return true;
                }
            } else if sample_at < event_at {
                self.advance(sample_at);
                if self.sample().is_break() {
                    return true;
                }
                sample_at = next_sample(sample_at);
            } else if let Some((at, _)) = next {
                self.advance(at);
                self.step();
            }
        }
        self.advance(self.end_us);
        false
    }

    /// Returns the time and rank of the next event.
    fn next_event(&self) -> Option<(u64, Rank)> {
        let outside = self.next_outside().map(|outside| (outside.time_us, due::rank(outside)));
        let due = self.due.peek().map(|due| (due.time_us, due.rank()));
        outside.into_iter().chain(due).min()
    }

    fn next_outside(&self) -> Option<&'a Outside> {
        self.history.outside.get(self.outside_count)
    }

    fn step(&mut self) {
        let next = self.next_event();
        match self.next_outside() {
            Some(outside) if next == Some((outside.time_us, due::rank(outside))) => {
                self.outside_count += 1;
                self.happens(outside.what);
            }
            Some(_) | None => {
                if let Some(due) = self.due.pop() {
                    self.falls_due(due);
                }
            }
        }
    }

    /// Lets time pass.
    fn advance(&mut self, to_us: u64) {
        let warm_us = self.warm_us();
        let us = to_us.saturating_sub(self.now_us.max(warm_us));
        if us > 0 {
            self.record.tallies.0.iter_mut().for_each(|tally| tally.advance(us));
            self.record.capacity_us[0] += u128::from(self.capacity.milli_cpu) * u128::from(us);
            self.record.capacity_us[1] += u128::from(self.capacity.bytes) * u128::from(us);
        }
        self.now_us = to_us;
    }

    /// Returns the time at which the warm-up ends.
    fn warm_us(&self) -> u64 {
        self.record.began_us + self.options.warm_up_us
    }

    fn is_warm(&self) -> bool {
        self.now_us >= self.warm_us()
    }

    fn now_ms(&self) -> u64 {
        self.now_us / 1000
    }

    fn happens(&mut self, what: What) {
        match what {
            What::Kill(task) => self.kill(self.first_of[task as usize]),
            What::Leave(machine) => self.leave(machine),
            What::Join(machine) => self.join(machine),
            What::Resize(from, to) => self.resize(from, to),
            What::Update(from, to) => self.update(self.first_of[from as usize], to),
            What::Submit(task) if self.tasks[task as usize].phase == Phase::Absent => {
                self.submit(task);
            }
            // A task that was killed before it came stays away.
            What::Submit(_) => {}
        }
    }

    fn falls_due(&mut self, due: Due) {
        let number = due.task;
        if due.what == DueKind::Kill {
            self.kill(self.first_of[number as usize]);
            return;
        }
        if self.tasks[number as usize].stamp != due.stamp {
            return;
        }
        match due.what {
            DueKind::End => self.end_act(number),
            DueKind::Return => self.submit(number),
            DueKind::Submits => {
                let ran_us = self.tasks[number as usize].ran_in_all_us(self.now_us);
                self.submit_children(number, ran_us);
                self.foresee_submissions(number);
            }
            DueKind::Kill => {}
        }
    }

    /// Counts an event of a task, and tells the observer.
    fn count(&mut self, task: TaskNumber, kind: TaskEventKind, machine: Option<MachineId>) {
        self.record.events.add(kind);
        self.record.ended_count += u64::from(matches!(
            kind,
            TaskEventKind::Evict
                | TaskEventKind::Fail
                | TaskEventKind::Finish
                | TaskEventKind::Kill
                | TaskEventKind::Lost
        ));
        let time_us = if self.has_begun { self.now_us } else { 0 };
        if self.is_held(task) && !self.options.is_unlimited {
            return;
        }
        let task = self.tasks[task as usize].version;
        let id = self.ids[task as usize];
        self.watch.happened(Happened { time_us, task, id, kind, machine }, self.history);
    }

    fn sample(&mut self) -> ControlFlow<()> {
        let point = report::point(
            self.now_us,
            &self.history.cell,
            self.session.snapshot(),
            &self.is_up,
            &self.record.tallies,
            self.record.events,
        );
        let flow = self.watch.sampled(&point);
        self.record.points.push(point);
        flow
    }

    /// Checks that no task was lost, and makes the report.
    fn finish(mut self) -> Result<Report, Unbalanced> {
        if self.record.points.last().is_none_or(|point| point.time_us < self.now_us) {
            let _ = self.sample();
        }
        let warm_us = self.warm_us();
        let mut found = TaskCounts {
            begun: self.record.begun_count,
            ended: self.record.ended_count,
            ..TaskCounts::default()
        };
        for task in &self.tasks {
            match task.phase {
                Phase::Absent | Phase::Between | Phase::Gone => {}
                Phase::Held | Phase::Stranded { .. } => found.held += 1,
                Phase::Waiting { since } => {
                    found.waiting += 1;
                    if since >= warm_us {
                        self.record.tallies[task.band].waits.add_cut_off(self.now_us - since);
                    }
                }
                Phase::Running { .. } => found.running += 1,
            }
        }
        if found.begun != found.ended + found.running + found.waiting + found.held {
            return Err(Unbalanced(found));
        }
        let end = End {
            begin_us: self.record.began_us,
            time_us: self.now_us,
            capacity_us: self.record.capacity_us,
            tasks: found,
            memory_shortages: self.options.reclaim.map(|_| self.record.memory_shortages),
            accounting: match self.options.reclaim {
                Some(_) if self.session.reclaims() => "usage",
                Some(_) => Accounting::Limits.name(),
                None => self.options.accounting.name(),
            },
            samples: self.record.points,
        };
        Ok(report::report(self.history, self.options, &self.record.tallies, end))
    }
}
